//! Passes events from local sockets and from Gluster to the timeline.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::BoxFuture;
use tidings_api::{
    Backend, CommandResult, ProposeFailure, RequestMemory, gluster_event, parsing_bytes,
    payload_validators, reserved_name_reason, work_on_body,
};
use tidings_api_types::ErrorCode;
use tidings_encoding::{DEFAULT_NAMESPACE, Limits, NewEvent, Payload, tree_bytes};
use tidings_event_types::PayloadValidatorCache;
use tidings_events_socket::{Accepted, EventSink, NotAccepted, Rejection, Submitted};
use tidings_gluster::{GlusterEvent, TextLineError};
use tidings_timeline::{EncodedCommands, Outcome, PayloadEditor};

use crate::sources::gluster::GlusterServerId;

/// Pause before a program's events are submitted again while there is no leader or the spool is full.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// The most memory that a byte of an event needs while the event is validated, or parsed from a text.
const DECODED_BYTES_PER_BYTE: usize = 135;

/// Submits events to the timeline, directly or through a relay.
pub(crate) struct TimelineSink {
    backend: Backend,
    payload_validators: Arc<PayloadValidatorCache>,
    gluster_server: Arc<GlusterServerId>,
    memory: RequestMemory,
    limits: Limits,
    editor: PayloadEditor,
}

impl TimelineSink {
    /// `gluster_server` is the source of Gluster events that arrive as text.
    pub(crate) fn new(
        backend: Backend,
        payload_validators: Arc<PayloadValidatorCache>,
        gluster_server: Arc<GlusterServerId>,
        memory: RequestMemory,
        limits: Limits,
        editor: PayloadEditor,
    ) -> TimelineSink {
        TimelineSink {
            backend,
            payload_validators,
            gluster_server,
            memory,
            limits,
            editor,
        }
    }
}

impl EventSink for TimelineSink {
    fn submit(
        &self,
        commands: EncodedCommands,
    ) -> BoxFuture<'static, Result<Submitted, NotAccepted>> {
        let count = commands.len();
        let submitting = self.backend.submit(commands);
        Box::pin(async move {
            let submitted = match submitting.await {
                Ok(submitted) => submitted,
                // A retry could not succeed either, so this is an error of each event.
                Err(failure @ ProposeFailure::TooLarge { .. }) => {
                    let refused = Rejection {
                        code: failure.code().to_string(),
                        message: failure.to_string(),
                    };
                    let answers = vec![Err(refused); count];
                    return Ok(Box::pin(std::future::ready(Ok(answers))) as Submitted);
                }
                Err(failure) => return Err(not_accepted(&failure)),
            };
            Ok(Box::pin(async move {
                let answers = submitted.await.map_err(|failure| not_accepted(&failure))?;
                Ok(answers.into_iter().map(event_result).collect())
            }) as Submitted)
        })
    }

    fn parse_text(&self, line: &str) -> Result<NewEvent<'static>, Rejection> {
        parse_text(line, now(), self.gluster_server.id())
    }

    fn reserve_memory(
        &self,
        line: &[u8],
    ) -> BoxFuture<'static, Result<Box<dyn Send>, NotAccepted>> {
        // One event at a time is decoded: a payload, or a text with a field for each attribute.
        let attributes = line.iter().filter(|byte| **byte == b';').count();
        let decoded = tree_bytes(line) + 4 * DECODED_BYTES_PER_BYTE * attributes;
        let bytes =
            parsing_bytes(line) + decoded.min(DECODED_BYTES_PER_BYTE * self.limits.event_bytes);
        let memory = self.memory.clone();
        Box::pin(async move {
            let reservation = memory.reserve(bytes).await.ok_or_else(|| NotAccepted {
                code: ErrorCode::Overloaded.to_string(),
                message: "the memory for requests is in use: send the remaining lines again later, or raise limits.buffered_bytes".to_owned(),
                retry_after: None,
            })?;
            Ok(Box::new(reservation) as Box<dyn Send>)
        })
    }

    /// The events of a relay name the relay's token instead.
    fn names_publishers(&self) -> bool {
        self.backend.stores_tokens()
    }

    fn editor(&self) -> PayloadEditor {
        self.editor.clone()
    }

    fn validate(&self, events: &[NewEvent<'_>]) -> Result<(), Rejection> {
        if let Some(message) = events.iter().find_map(reserved_name_reason) {
            let code = ErrorCode::TopicReserved.to_string();
            return Err(Rejection { code, message });
        }
        let validators = payload_validators(&self.backend, &self.payload_validators);
        let bytes = events.iter().map(|it| it.payload.get().len()).sum();
        work_on_body(bytes, || {
            validators.memory_bytes(events, &self.limits)?;
            validators.check(events).map_err(|invalid| Rejection {
                code: ErrorCode::PayloadMisfit.to_string(),
                message: invalid.to_string(),
            })
        })
    }
}

fn not_accepted(failure: &ProposeFailure) -> NotAccepted {
    NotAccepted {
        code: failure.code().to_string(),
        message: failure.to_string(),
        retry_after: match failure {
            ProposeFailure::Overloaded { retry_after } => Some(*retry_after),
            ProposeFailure::NoLeader | ProposeFailure::SpoolFull { .. } => Some(RETRY_DELAY),
            _ => None,
        },
    }
}

fn event_result(answer: CommandResult) -> Result<Accepted, Rejection> {
    match answer {
        CommandResult::Spooled => Ok(Accepted::Spooled),
        CommandResult::Applied(Outcome::Published { index } | Outcome::Duplicate { index }) => {
            Ok(Accepted::Recorded(index))
        }
        CommandResult::Applied(Outcome::Rejected(rejection)) => Err(Rejection {
            code: rejection.code().to_owned(),
            message: rejection.to_string(),
        }),
        CommandResult::Rejected { code, message } => Err(Rejection {
            code: code.to_string(),
            message,
        }),
        CommandResult::Applied(other) => Err(Rejection {
            code: ErrorCode::Internal.to_string(),
            message: format!("the timeline answered {other:?} to an event"),
        }),
    }
}

/// Parses an event from text: one of Gluster, in the format of its daemons or that of its first design, or any
/// other event in the format `Backup.Done=orders`.
fn parse_text(line: &str, now: i64, server: &str) -> Result<NewEvent<'static>, Rejection> {
    let refused = |message: String| Rejection {
        code: "text_form".to_owned(),
        message,
    };
    let line = line.trim();
    if line.starts_with(|first: char| first.is_ascii_digit()) {
        let event = GlusterEvent::from_datagram(line.as_bytes());
        let event = event.map_err(|error| refused(error.to_string()))?;
        return Ok(gluster_event(&event, server));
    }
    match GlusterEvent::from_text_line(line, now) {
        Ok(event) => return Ok(gluster_event(&event, server)),
        Err(TextLineError::Name(_)) => {}
        Err(error) => return Err(refused(error.to_string())),
    }
    let (name, key) = line.split_once('=').unwrap_or((line, ""));
    let Some((topic, happened)) = name.split_once('.') else {
        return Err(refused(format!(
            "{name:?} has no topic and type: write the event as Backup.Done=orders"
        )));
    };
    Ok(NewEvent {
        topic: topic.to_owned().into(),
        r#type: happened.to_owned().into(),
        key: key.to_owned().into(),
        namespace: DEFAULT_NAMESPACE.into(),
        filter_keys: None,
        id: None,
        time: None,
        node: None,
        source: None,
        report_key: None,
        payload: Payload::NULL,
    })
}

/// Seconds since 1970, as in Gluster's events.
fn now() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    i64::try_from(since.unwrap_or_default().as_secs()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_lines_parse_as_gluster_or_other_events() {
        for (line, topic, happened, key) in [
            ("Volume.Create=gv1", "Volume", "VOLUME_CREATE", "gv1"),
            ("7 3 name=gv1;force=0", "Volume", "VOLUME_START", "gv1"),
            ("Georep.State.Faulty=gv1", "Georep", "GEOREP_FAULTY", "gv1"),
            ("Backup.Done=orders=7", "Backup", "Done", "orders=7"),
        ] {
            let event = parse_text(line, 7, "").unwrap();
            let found = (&*event.topic, &*event.r#type, &*event.key);
            assert_eq!(found, (topic, happened, key), "{line}");
        }
        for (line, sentence) in [
            ("Backup", "needs a name and a value"),
            ("Backup=orders", "has no topic and type"),
            ("7", "needs a time"),
            ("7 x y", "event number"),
        ] {
            let rejection = parse_text(line, 7, "").unwrap_err();
            assert!(rejection.message.contains(sentence), "{rejection:?}");
        }
    }
}
