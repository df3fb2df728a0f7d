//! `/v1/inbox-relay`: gives relays the keys of inboxes, and stores the deliveries that they have authenticated.

use std::fmt::Write as _;
use std::sync::Arc;

use axum::extract::Request;
use data_encoding::HEXLOWER;
use ring::digest::{SHA256, digest};
use serde::de::DeserializeOwned;
use tidings_access::{Grants, Permission};
use tidings_api_types::ErrorCode;
use tidings_api_types::inboxes::{
    DeliveryResult, INBOX_BODY_BYTES_MAX, InboxKeyList, RelayedDeliveries, RelayedResults,
};
use tidings_inboxes::{ActiveInbox, INBOX_PREFIX};

use super::visible::store_of;
use crate::access::caller::Caller;
use crate::app::inboxes::spool::relayed_result;
use crate::app::{App, ServerApp};
use crate::error::{ApiError, ApiResult};
use crate::handling::request_body::read_limited;
use crate::protocol::clock;
use crate::protocol::query_parameters::QueryParameters;
use crate::protocol::response::{json_response, set_no_store};

/// JSON with the largest body in base64, and the smaller deliveries before it in a batch.
const ENCODED_BYTES_MAX: usize = INBOX_BODY_BYTES_MAX / 3 * 4 + (4 << 20);

/// A relay serves the inboxes of the namespaces in which it may publish.
fn may_relay(grants: &Grants, inbox: &ActiveInbox) -> bool {
    grants.permits_any(Permission::Publish, Some(&inbox.stored.namespace), None)
}

/// `GET /v1/inbox-relay/keys`.
pub(crate) async fn keys(app: ServerApp, caller: Caller, query: QueryParameters) -> ApiResult {
    let store = Arc::clone(store_of(&app)?);
    // A relay refuses a secret because of this response, so it must be current.
    store.catch_up().await?;
    let (view, grants) = (app.state(), Arc::clone(caller.grants()));
    // Presets, which name the schemes, can change with the version of the program.
    let mut inputs = serde_json::json!([
        app.config.version,
        *grants,
        view.timeline.map(|it| it.to_string())
    ])
    .to_string();
    for (_, record) in view.records(INBOX_PREFIX) {
        // Writing to a String cannot fail.
        let _ = write!(inputs, " {}", record.version);
    }
    let mut list = InboxKeyList {
        version: HEXLOWER.encode(digest(&SHA256, inputs.as_bytes()).as_ref()),
        inboxes: Vec::new(),
    };
    if query.get("version") != Some(list.version.as_str()) {
        let listing = app.inboxes.work.run(move || {
            let all = store.cache.all(&view, clock::now());
            let permitted = all.iter().filter(|inbox| may_relay(&grants, inbox));
            permitted.map(|inbox| inbox.keys()).collect()
        });
        list.inboxes =
            (listing.await).map_err(|_| ApiError::internal("cannot list the inboxes"))?;
    }
    let mut response = json_response(&list);
    set_no_store(response.headers_mut());
    Ok(response)
}

/// `POST /v1/inbox-relay/deliveries`.
pub(crate) async fn deliveries(app: ServerApp, caller: Caller, request: Request) -> ApiResult {
    let RelayedDeliveries { accepted, refused } = read_encoded(&app, request).await?;
    let (store, grants) = (store_of(&app)?, caller.grants());
    let results = store.store_accepted(accepted, |inbox| may_relay(grants, inbox));
    let results = results.await?.into_iter().map(relayed_result).collect();
    for refusal in refused {
        let inbox = store
            .find(&refusal.inbox)
            .filter(|it| may_relay(grants, it));
        if let Some(inbox) = inbox.filter(|_| refusal.delivery.result == DeliveryResult::Refused) {
            // The relay counts it.
            (app.inboxes.last).record(
                &refusal.inbox,
                &inbox.stored.id,
                Some(refusal.delivery),
                |_| (),
            );
        }
    }
    Ok(json_response(&RelayedResults { results }))
}

/// Reads JSON that contains the bodies of deliveries.
pub(super) async fn read_encoded<T: DeserializeOwned + Send + 'static>(
    app: &App,
    request: Request,
) -> ApiResult<T> {
    let body = read_limited(app, request.into_body(), ENCODED_BYTES_MAX).await?;
    let parsing = (app.inboxes).run_by_size(body.len(), move || serde_json::from_slice(&body));
    (parsing.await?).map_err(|error| ApiError::new(ErrorCode::InboxInvalid, error.to_string()))
}
