//! Converts transactions to commands, after validating payloads against the catalog.
//!
//! An invalid payload is rejected, except if the publisher numbers its transactions: such a publisher has
//! stored the event and acknowledged it to its own clients already. Then the event is published, and an event
//! that describes the problem follows it.

use std::sync::Arc;

use serde_json::json;
use serde_json::value::to_raw_value;
use tidings_access::{QUOTING_TOPIC, QUOTING_TYPE};
use tidings_encoding::{EventError, Limits, NewEvent};
use tidings_event_types::{InvalidPayload, PayloadValidators};
use tidings_timeline::{CommandGroup, SequenceNumber, Stamper};

use crate::access::caller::Caller;
use crate::app::App;
use crate::app::request_memory::Reservation;
use crate::error::{ApiError, ApiResult};
use crate::handling::propose::propose_for;
use crate::protocol::sequence_header::next_number;
use crate::resources::publish::published::Published;
use crate::resources::publish::publisher::use_relayed_publisher;

/// The events of a transaction, or why they cannot be parsed.
type ParsedEvents<'a> = Result<Vec<NewEvent<'a>>, EventError>;

/// Converts the transactions of one request to commands.
pub(crate) struct CommandBuilder {
    pub(super) caller: Caller,
    /// The sequence number of the next transaction, if the publisher numbers them.
    pub(super) sequence: Option<SequenceNumber>,
    pub(super) stamper: Stamper,
    pub(super) validators: Arc<PayloadValidators>,
}

impl CommandBuilder {
    pub(crate) fn new(app: &App, caller: Caller, sequence: Option<SequenceNumber>) -> Self {
        CommandBuilder {
            stamper: app.stamper_for_published(&caller),
            validators: app.payload_validators(),
            caller,
            sequence,
        }
    }

    /// Parses a transaction in the API's own format. A numbered one can name the publisher of its events.
    pub(super) fn parse<'a>(&mut self, json: &'a [u8], limits: &Limits) -> ParsedEvents<'a> {
        if self.sequence.is_some() {
            use_relayed_publisher(&mut self.stamper, json, &self.caller);
        }
        NewEvent::parse_line(json, limits)
    }

    /// The memory that [`push`](CommandBuilder::push) needs to validate these events. They become an error if a payload
    /// is too large for that.
    pub(super) fn validation_bytes(&self, events: &mut ParsedEvents<'_>, limits: &Limits) -> usize {
        let parsed = events.as_deref().unwrap_or_default();
        self.validators
            .memory_bytes(parsed, limits)
            .unwrap_or_else(|error| {
                *events = Err(error);
                0
            })
    }

    /// Adds a transaction to a group. Returns whether a second command follows it, which reports an invalid payload
    /// and has its own result.
    ///
    /// # Errors
    /// The transaction is invalid, or the caller may not publish it. The group is unchanged.
    pub(super) fn push(
        &mut self,
        group: &mut CommandGroup,
        events: ParsedEvents<'_>,
        limits: &Limits,
    ) -> ApiResult<bool> {
        let (sequence, stamper) = (self.sequence, &mut self.stamper);
        // A rejected transaction uses up its number too.
        self.sequence = sequence.map(next_number);
        let events = events?;
        self.caller.check_publish(&events)?;
        let checked = self.validators.check(&events);
        let Some(sequence) = sequence else {
            checked?;
            group.publish(&events, stamper, limits)?;
            return Ok(false);
        };
        group.publish_numbered(sequence, &events, stamper, limits)?;
        let Err(invalid) = checked else {
            return Ok(false);
        };
        // If the report cannot be added, the transaction is published without it.
        let reported = push_invalid_payload_event(group, &invalid, sequence, stamper, limits);
        Ok(reported.is_ok())
    }

    /// Publishes the only transaction of a request. `memory` covers its parsed events.
    pub(crate) async fn publish(
        mut self,
        app: &App,
        mut memory: Reservation,
        mut events: ParsedEvents<'_>,
    ) -> ApiResult<Published> {
        let validation = self.validation_bytes(&mut events, &app.config.limits);
        memory.resize(memory.bytes() + validation).await?;
        let mut group = CommandGroup::new();
        let pushed = self.push(&mut group, events, &app.config.limits);
        pushed.inspect_err(|_| app.metrics.publish_rejected.increment())?;
        memory.resize(group.bytes_len()).await?;
        let result = propose_for(app, self.caller.team(), group)
            .await?
            .into_iter()
            .next();
        let result = result
            .ok_or_else(|| ApiError::internal("the timeline returned no result for a publish"))?;
        Published::from_result(result, &app.metrics)
    }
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
        "Key": invalid.key,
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
        topic: QUOTING_TOPIC.into(),
        r#type: QUOTING_TYPE.into(),
        key: invalid.r#type.as_str().into(),
        // The problem quotes the payload. `QuotedEvent` hides it from those who may not read its topic and key here.
        namespace: invalid.namespace.as_ref().into(),
        filter_keys: None,
        id: Some(id.into()),
        time: None,
        node: None,
        source: None,
        report_key: None,
        payload: payload.into(),
    };
    Ok(group.publish(&[event], stamper, limits)?)
}
