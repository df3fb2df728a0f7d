//! `/v1/catalog`: the event types that programs registered, and those of GlusterFS.

use axum::extract::{Path, RawQuery, Request};
use axum::response::Response;
use http::StatusCode;
use serde_json::{Value, json};
use tidings_event::{NewEvent, OwnedNewEvent};
use tidings_event_types::{
    RegisterTypeError, RegisteredType, TYPES_MAX, registered_type_records, registered_types_from,
    type_record_name,
};
use tidings_gluster::Catalog;
use tidings_timeline::StateView;
use tracing::info;

use crate::app::ServerApp;
use crate::error::ApiError;
use crate::freshness::{read_latest_state, read_state};
use crate::item_list::ItemList;
use crate::propose::change_record;
use crate::query_parameters::QueryParameters;
use crate::request_body::read_body;
use crate::response::json_response;

/// `GET /v1/catalog`; with `checked=true` only the types whose payloads relays have to validate.
pub(crate) async fn list(app: ServerApp, RawQuery(query): RawQuery) -> Result<Response, ApiError> {
    let is_checked = QueryParameters::parse(query.as_deref()).first("checked") == Some("true");
    let gluster = || Catalog::get().iter().collect::<Vec<_>>();
    let list = ItemList {
        property: "Types",
        others: match is_checked {
            true => Vec::new(),
            false => vec![("Gluster", json!(gluster()))],
        },
        find: Box::new(move |view, first| {
            find(view, first, |registered| registered.check || !is_checked)
        }),
    };
    list.respond(app, query.as_deref()).await
}

/// The first wanted type whose name is not less than this one.
fn find(
    view: &StateView,
    first: &str,
    is_wanted: impl Fn(&RegisteredType) -> bool,
) -> Option<(String, Value)> {
    let mut types = registered_types_from(view, first);
    let (name, found) = types.find(|(_, registered)| is_wanted(registered))?;
    Some((name.to_owned(), json!(found)))
}

/// `GET /v1/catalog/{topic}/{type}`.
pub(crate) async fn get(
    app: ServerApp,
    Path((topic, r#type)): Path<(String, String)>,
    RawQuery(query): RawQuery,
) -> Result<Response, ApiError> {
    let view = read_state(&app, query.as_deref()).await?;
    let record = view.record(&type_record_name(&topic, &r#type));
    let found = record.and_then(|record| serde_json::from_slice(&record.value).ok());
    let found: RegisteredType = found.ok_or_else(|| not_registered(&topic, &r#type))?;
    Ok(json_response(&json!(found)))
}

/// `PUT /v1/catalog/{topic}/{type}`.
pub(crate) async fn put(
    app: ServerApp,
    Path((topic, r#type)): Path<(String, String)>,
    request: Request,
) -> Result<Response, ApiError> {
    let body = read_body(&app, request.into_body(), app.config.publish.body_bytes).await?;
    let given: RegisteredType = serde_json::from_slice(&body)
        .map_err(|error| ApiError::bad_request("type_invalid", error.to_string()))?;
    for (field, in_body, in_path) in [
        ("Topic", &given.topic, &topic),
        ("Type", &given.r#type, &r#type),
    ] {
        if !in_body.is_empty() && in_body != in_path {
            return Err(ApiError::bad_request(
                "type_invalid",
                format!(
                    "{field} in the body differs from the path: correct one of them, or remove the field"
                ),
            ));
        }
    }
    // An event must be able to have this topic and type.
    let event = OwnedNewEvent::new(&*topic, &*r#type);
    let event =
        serde_json::to_vec(&event).map_err(|error| ApiError::internal(error.to_string()))?;
    NewEvent::parse(&event)?.check(&app.config.limits)?;
    let registered = RegisteredType {
        topic,
        r#type,
        ..given
    };
    let record = registered.to_record()?;
    let name = type_record_name(&registered.topic, &registered.r#type);
    let view = read_latest_state(&app).await?;
    if view.record(&name).is_none() && registered_type_records(&view).count >= TYPES_MAX {
        return Err(RegisterTypeError::TooMany.into());
    }
    change(&app, &name, Some(&record)).await?;
    info!(
        topic = registered.topic,
        r#type = registered.r#type,
        "registered an event type"
    );
    Ok(json_response(&json!(registered)))
}

/// `DELETE /v1/catalog/{topic}/{type}`.
pub(crate) async fn delete(
    app: ServerApp,
    Path((topic, r#type)): Path<(String, String)>,
) -> Result<Response, ApiError> {
    match change(&app, &type_record_name(&topic, &r#type), None).await? {
        true => Ok(json_response(&json!({ "Done": true }))),
        false => Err(not_registered(&topic, &r#type)),
    }
}

/// Changes a record, and waits until this server applies the change: the client may read it next.
async fn change(app: &ServerApp, name: &str, value: Option<&[u8]>) -> Result<bool, ApiError> {
    let is_changed = change_record(app, name, value, "type_invalid").await?;
    if is_changed {
        read_latest_state(app).await?;
    }
    Ok(is_changed)
}

fn not_registered(topic: &str, r#type: &str) -> ApiError {
    ApiError::new(
        StatusCode::NOT_FOUND,
        "no_type",
        format!(
            "the type {type:?} of topic {topic:?} is not registered: GET /v1/catalog lists all types"
        ),
    )
}

impl From<RegisterTypeError> for ApiError {
    fn from(error: RegisterTypeError) -> ApiError {
        let (status, code) = match error {
            RegisterTypeError::Schema { .. } => (StatusCode::BAD_REQUEST, "schema_invalid"),
            RegisterTypeError::NothingToCheck => (StatusCode::BAD_REQUEST, "schema_missing"),
            RegisterTypeError::TooLarge { .. } => (StatusCode::PAYLOAD_TOO_LARGE, "type_too_large"),
            RegisterTypeError::TooMany => (StatusCode::INSUFFICIENT_STORAGE, "too_many_types"),
        };
        ApiError::new(status, code, error.to_string())
    }
}
