use std::borrow::Cow;

use serde_json::value::RawValue;
use tidings_encoding::{EventError, Limits, NewEvent, Timestamp};
use tidings_gossip::wire::serf::UserEvent;
use tidings_timeline::{CommandGroup, EntryChange, Stamper};

use crate::event_format::{
    MEMBER_TOPIC, SOURCE, USER_EVENT_TOPIC, USER_EVENT_TYPE, event_key, to_json, user_event_payload,
};
use crate::event_id::EventId;
use crate::member::MemberEvent;
use crate::recorder::{Proposal, ProposedChange};

/// Adds the command that records the proposed change to `group`. `time` is when this server received the change,
/// by its own clock.
///
/// # Errors
///
/// The event exceeds a limit of the timeline.
pub fn push_command(
    proposal: &Proposal,
    time: Timestamp,
    stamper: &mut Stamper,
    limits: &Limits,
    group: &mut CommandGroup,
) -> Result<(), EventError> {
    match &proposal.change {
        ProposedChange::Event(id, user_event) => {
            let event = NewEvent {
                time: Some(time),
                ..timeline_event(*id, user_event)
            };
            group.publish(&[event], stamper, limits)
        }
        ProposedChange::Member {
            event: what,
            member,
            cas,
        } => {
            let event = NewEvent {
                time: Some(time),
                ..pool_event(
                    MEMBER_TOPIC,
                    what.as_str(),
                    member.name.clone(),
                    to_json(member),
                )
            };
            let change = EntryChange {
                cas: Some(*cas),
                event: &event,
            };
            match what {
                MemberEvent::Reaped => group.delete_entry(change, stamper, limits),
                _ => group.put_entry(change, stamper, limits),
            }
        }
    }
}

/// A user event as the timeline records it, without a time.
pub fn timeline_event(id: EventId, event: &UserEvent) -> NewEvent<'static> {
    let (key, payload) = (event_key(&event.name), user_event_payload(event));
    NewEvent {
        id: Some(Cow::Owned(id.to_string())),
        ..pool_event(USER_EVENT_TOPIC, USER_EVENT_TYPE, key, payload)
    }
}

fn pool_event<'a>(
    topic: &'a str,
    r#type: &'a str,
    key: String,
    payload: Box<RawValue>,
) -> NewEvent<'a> {
    NewEvent {
        topic: Cow::Borrowed(topic),
        r#type: Cow::Borrowed(r#type),
        key: Cow::Owned(key),
        namespace: Cow::Borrowed(""),
        filter_keys: None,
        id: None,
        time: None,
        node: None,
        source: Some(Cow::Borrowed(SOURCE)),
        report_key: None,
        payload: payload.into(),
    }
}
