//! Converts transactions to commands, after validating payloads against the catalog.
//!
//! An invalid payload is rejected, except if the publisher numbers its transactions: such a publisher has
//! stored the event and acknowledged it to its own clients already. Then the event is published, and an event
//! that describes the problem follows it.

use std::borrow::Cow;

use serde_json::json;
use serde_json::value::to_raw_value;
use tidings_event::{DEFAULT_NAMESPACE, Limits, NewEvent};
use tidings_event_types::{InvalidPayload, PayloadValidators};
use tidings_timeline::{CommandGroup, SequenceNumber, Stamper};

use crate::access::caller::Caller;
use crate::error::{ApiError, ApiResult};

/// Topic and type of the event that follows one with an invalid payload.
const INVALID_PAYLOAD_EVENT: (&str, &str) = ("Catalog", "PayloadMisfit");

/// Adds a transaction to a group. Returns whether a second command follows it, which reports an invalid payload
/// and has its own result.
///
/// # Errors
/// The transaction is invalid, or the caller may not publish it. The group is unchanged.
pub(crate) fn push_transaction(
    group: &mut CommandGroup,
    events: &[NewEvent<'_>],
    sequence: Option<SequenceNumber>,
    caller: &Caller,
    validators: &PayloadValidators,
    stamper: &mut Stamper,
    limits: &Limits,
) -> ApiResult<bool> {
    caller.check_publish(events)?;
    let checked = validators.check(events);
    let Some(sequence) = sequence else {
        checked?;
        group.publish(events, stamper, limits)?;
        return Ok(false);
    };
    group.publish_numbered(sequence, events, stamper, limits)?;
    let Err(invalid) = checked else {
        return Ok(false);
    };
    // If the report cannot be added, the transaction is published without it.
    let reported = push_invalid_payload_event(group, &invalid, sequence, stamper, limits);
    Ok(reported.is_ok())
}

/// Adds an event that reports an invalid payload. Its ID is derived from the transaction's number, so that a
/// repeated transaction is reported once.
fn push_invalid_payload_event(
    group: &mut CommandGroup,
    invalid: &InvalidPayload,
    sequence: SequenceNumber,
    stamper: &mut Stamper,
    limits: &Limits,
) -> ApiResult<()> {
    let payload = json!({
        "Topic": invalid.topic,
        "Type": invalid.r#type,
        "Place": invalid.place,
        "Problem": invalid.problem,
        "Sender": ulid::Ulid(sequence.publisher).to_string(),
        "Number": sequence.number,
    });
    let payload = to_raw_value(&payload).map_err(ApiError::internal)?;
    let id = format!(
        "misfit-{:x}-{:x}-{:x}",
        sequence.publisher, sequence.epoch, sequence.number
    );
    let event = NewEvent {
        topic: INVALID_PAYLOAD_EVENT.0.into(),
        r#type: INVALID_PAYLOAD_EVENT.1.into(),
        key: invalid.r#type.as_str().into(),
        namespace: DEFAULT_NAMESPACE.into(),
        filter_keys: None,
        id: Some(id.into()),
        time: None,
        node: None,
        source: None,
        report_key: None,
        payload: Cow::Owned(payload),
    };
    Ok(group.publish(&[event], stamper, limits)?)
}
