//! Gluster events that wait to be submitted to the timeline.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::time::SystemTime;

use serde_json::json;
use serde_json::value::to_raw_value;
use tidings_api::gluster_event;
use tidings_encoding::{DEFAULT_NAMESPACE, EventError, Limits, NewEvent, Timestamp};
use tidings_gluster::{GlusterEvent, Notice, Tag};
use tidings_timeline::{CommandGroup, EncodedCommands, PayloadEditor, Stamper};
use ulid::{ULID_LEN, Ulid};

/// The `Source` of Gluster's events.
const SOURCE: &str = "gluster";
/// The topic of notices about suppressed events.
const NOTICE_TOPIC: &str = "Gluster";
/// Number of events in a group.
const GROUP_EVENTS_MAX: usize = 1_024;
/// Size at which a group is complete.
const GROUP_BYTES: usize = 256 << 10;

/// A queue of events, divided into groups that are submitted together.
///
/// Each event gets an `Id` when it is added. So a group can be submitted again when the result is unknown, without
/// duplicates on the timeline.
pub(crate) struct Backlog {
    stamper: Stamper,
    limits: Limits,
    bytes_max: usize,
    closed: VecDeque<EncodedCommands>,
    /// The last group, to which events are added.
    open: CommandGroup,
    closed_events: usize,
    closed_bytes: usize,
}

impl Backlog {
    /// Creates an empty backlog that is full at `bytes_max`.
    pub(crate) fn new(node: &str, limits: Limits, bytes_max: usize) -> Backlog {
        Backlog {
            stamper: Stamper::new(node, SOURCE, Ulid::generate().random()),
            limits,
            bytes_max,
            closed: VecDeque::new(),
            open: CommandGroup::new(),
            closed_events: 0,
            closed_bytes: 0,
        }
    }

    /// Edits the payloads of the following events.
    pub(crate) fn set_editor(&mut self, editor: PayloadEditor) {
        self.stamper = self.stamper.clone().with_editor(editor);
    }

    /// Adds an event. `at` is the time of its arrival, `tags` are added to its filter keys.
    ///
    /// # Errors
    /// If the event exceeds a limit of the timeline. The backlog is unchanged then.
    pub(crate) fn push<'a>(
        &mut self,
        event: &GlusterEvent,
        tags: impl Iterator<Item = &'a Tag>,
        at: SystemTime,
        server: &str,
    ) -> Result<(), EventError> {
        let mut event = gluster_event(event, server);
        for tag in tags {
            let keys = event.filter_keys.get_or_insert_default();
            let tag = Cow::Owned(tag.as_str().to_owned());
            if !keys.contains(&tag) {
                keys.push(tag);
            }
        }
        self.add(event, at)
    }

    /// Adds an event that says which events are not recorded.
    ///
    /// # Errors
    /// As [`Backlog::push`].
    pub(crate) fn push_notice(
        &mut self,
        notice: &Notice,
        at: SystemTime,
    ) -> Result<(), EventError> {
        let (happened, pattern, payload) = match notice {
            Notice::FloodBegan {
                pattern,
                limit,
                from,
            } => {
                let payload = json!({ "Limit": limit, "From": Timestamp::from(*from).to_string() });
                ("FloodBegan", pattern, payload)
            }
            Notice::FloodEnded {
                pattern,
                limit,
                suppressed,
                from,
                to,
            } => {
                let payload = json!({
                    "Limit": limit,
                    "HeldBack": suppressed,
                    "From": Timestamp::from(*from).to_string(),
                    "To": Timestamp::from(*to).to_string(),
                });
                ("FloodEnded", pattern, payload)
            }
        };
        let payload = to_raw_value(&payload).expect("texts and numbers are always JSON");
        let event = NewEvent {
            topic: NOTICE_TOPIC.into(),
            r#type: happened.into(),
            key: pattern.as_str().into(),
            namespace: DEFAULT_NAMESPACE.into(),
            filter_keys: None,
            id: None,
            time: None,
            node: None,
            source: None,
            report_key: None,
            payload: payload.into(),
        };
        self.add(event, at)
    }

    fn add(&mut self, mut event: NewEvent<'_>, at: SystemTime) -> Result<(), EventError> {
        self.stamper.set_time(Timestamp::from(at));
        let mut text = [0; ULID_LEN];
        event.id = Some(self.stamper.next_id(&mut text).to_owned().into());
        self.open
            .publish(&[event], &mut self.stamper, &self.limits)?;
        if self.open.len() >= GROUP_EVENTS_MAX || self.open.bytes_len() >= GROUP_BYTES {
            self.close_group();
        }
        Ok(())
    }

    /// Removes the oldest group.
    pub(crate) fn next_group(&mut self) -> Option<EncodedCommands> {
        if self.closed.is_empty() && !self.open.is_empty() {
            self.close_group();
        }
        let group = self.closed.pop_front()?;
        self.closed_events -= group.len();
        self.closed_bytes -= group.bytes_len();
        Some(group)
    }

    fn close_group(&mut self) {
        let group = std::mem::take(&mut self.open).complete();
        self.closed_events += group.len();
        self.closed_bytes += group.bytes_len();
        self.closed.push_back(group);
    }

    /// Whether the backlog accepts more events. The limit is soft: one batch may exceed it.
    pub(crate) fn has_room(&self) -> bool {
        self.bytes() < self.bytes_max
    }

    /// Number of events.
    pub(crate) fn len(&self) -> usize {
        self.closed_events + self.open.len()
    }

    /// Size of the events.
    pub(crate) fn bytes(&self) -> usize {
        self.closed_bytes + self.open.bytes_len()
    }
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    fn event(number: usize) -> GlusterEvent {
        let datagram = format!("7 2 name=gv{number}");
        GlusterEvent::from_datagram(datagram.as_bytes()).unwrap()
    }

    #[test]
    fn groups_keep_the_order_of_events() {
        let mut backlog = Backlog::new("n1", Limits::default(), 2 * GROUP_BYTES);
        let mut pushed = 0;
        while backlog.has_room() {
            backlog
                .push(&event(pushed), [].iter(), UNIX_EPOCH, "")
                .unwrap();
            pushed += 1;
        }
        assert_eq!(backlog.len(), pushed);
        assert!(backlog.bytes() < 3 * GROUP_BYTES);

        let mut taken = Vec::new();
        while let Some(group) = backlog.next_group() {
            assert!(group.len() <= GROUP_EVENTS_MAX);
            let lines = group.transaction_lines().unwrap();
            taken.extend(
                lines
                    .iter()
                    .map(|line| String::from_utf8_lossy(line).into_owned()),
            );
        }
        assert_eq!((backlog.len(), backlog.bytes()), (0, 0));
        assert_eq!(taken.len(), pushed);
        for (number, line) in taken.iter().enumerate() {
            assert!(line.contains(&format!("\"gv{number}\"")), "{line}");
            assert!(line.contains("\"Id\""), "{line}");
        }
    }

    #[test]
    fn invalid_event_does_not_affect_others() {
        let limits = Limits {
            event_bytes: 1_000,
            ..Limits::default()
        };
        let mut backlog = Backlog::new("n1", limits, GROUP_BYTES);
        backlog.push(&event(1), [].iter(), UNIX_EPOCH, "").unwrap();
        let long = format!("7 2 name={}", "x".repeat(1_000));
        let long = GlusterEvent::from_datagram(long.as_bytes()).unwrap();
        backlog.push(&long, [].iter(), UNIX_EPOCH, "").unwrap_err();
        backlog.push(&event(2), [].iter(), UNIX_EPOCH, "").unwrap();
        assert_eq!(backlog.next_group().unwrap().len(), 2);
        assert!(backlog.next_group().is_none());
    }
}
