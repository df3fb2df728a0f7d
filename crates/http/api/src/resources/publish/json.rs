use axum::body::Body;
use tidings_event::{EventError, NewEvent};
use tidings_timeline::{CommandGroup, SequenceNumber, Stamper};

use super::published::Published;
use super::publisher::use_relayed_publisher;
use super::transaction::push_transaction;
use crate::access::caller::Caller;
use crate::app::App;
use crate::error::{ApiError, ApiResult};
use crate::handling::propose::propose;
use crate::handling::request_body::read_body;

/// `application/json`: `{"Events":[…]}`, or a single event.
pub(crate) async fn publish(
    app: &App,
    caller: &Caller,
    sequence: Option<SequenceNumber>,
    body: Body,
) -> ApiResult<Published> {
    let body = read_body(app, body).await?;
    let mut stamper = app.stamper_for(caller);
    if sequence.is_some() {
        use_relayed_publisher(&mut stamper, &body, caller);
    }
    let parse = || NewEvent::parse_line(&body, &app.config.limits);
    publish_stamped(app, caller, sequence, stamper, parse).await
}

/// Publishes events as one transaction.
pub(crate) async fn publish_transaction<'a>(
    app: &App,
    caller: &Caller,
    sequence: Option<SequenceNumber>,
    parse: impl FnOnce() -> Result<Vec<NewEvent<'a>>, EventError>,
) -> ApiResult<Published> {
    publish_stamped(app, caller, sequence, app.stamper_for(caller), parse).await
}

async fn publish_stamped<'a>(
    app: &App,
    caller: &Caller,
    sequence: Option<SequenceNumber>,
    mut stamper: Stamper,
    parse: impl FnOnce() -> Result<Vec<NewEvent<'a>>, EventError>,
) -> ApiResult<Published> {
    let group = parse().map_err(ApiError::from).and_then(|events| {
        let mut group = CommandGroup::new();
        let validators = app.payload_validators();
        let (stamper, limits) = (&mut stamper, &app.config.limits);
        push_transaction(
            &mut group,
            &events,
            sequence,
            caller,
            &validators,
            stamper,
            limits,
        )?;
        Ok(group)
    });
    let group = group.inspect_err(|_| app.metrics.publish_rejected.increment())?;
    let result = propose(app, group).await?.into_iter().next();
    let result = result
        .ok_or_else(|| ApiError::internal("the timeline returned no result for a publish"))?;
    Published::from_result(result, &app.metrics)
}
