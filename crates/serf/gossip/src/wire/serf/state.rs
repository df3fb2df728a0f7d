//! The Serf state of a node, as sent by push/pull.

use bytes::Bytes;

use super::{LamportTime, kind};
use crate::name::Name;
use crate::wire::msgpack::{Reader, Writer, write_raw};
use crate::wire::{PUSH_PULL_NODES_MAX, WireError};

/// Maximum number of event slots. Serf agents always send 512.
const EVENT_SLOTS_MAX: usize = 8192;

/// Maximum number of events in a slot.
const SLOT_EVENTS_MAX: usize = 1 << 16;

/// The first byte of a msgpack map with all six fields of the state.
const ALL_FIELDS: u8 = 0x86;

/// The events of one Lamport time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventSlot {
    /// The Lamport time.
    pub ltime: LamportTime,
    /// Names and payloads of the events.
    pub events: Vec<(Name, Bytes)>,
}

/// The Serf state of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SerfState {
    /// Lamport clock of members.
    pub ltime: LamportTime,
    /// Lamport time of each member's status.
    pub status_ltimes: Vec<(Name, LamportTime)>,
    /// Members that have left.
    pub left_members: Vec<Name>,
    /// Lamport clock of events.
    pub event_ltime: LamportTime,
    /// Recent events, in the order of the slots in the event buffer.
    pub events: Vec<Option<EventSlot>>,
    /// Lamport clock of queries.
    pub query_ltime: LamportTime,
}

/// The encoded Lamport times of each member's status, which are the last field of the state.
#[derive(Clone, Debug, Default)]
pub(crate) struct EncodedStatusTimes(Bytes);

impl EncodedStatusTimes {
    /// Encodes the times of `members` members.
    pub(crate) fn new<'a>(
        members: usize,
        ltimes: impl Iterator<Item = (&'a Name, LamportTime)>,
    ) -> EncodedStatusTimes {
        let mut writer = Writer::default();
        writer.key("StatusLTimes").map(members);
        for (name, ltime) in ltimes {
            writer.raw(name.as_ref());
            writer.uint(ltime.0);
        }
        EncodedStatusTimes(Bytes::from(writer.into_bytes()))
    }
}

impl SerfState {
    /// Encodes the state with these status times instead of its own.
    pub(crate) fn encode_with(&self, statuses: &EncodedStatusTimes) -> Bytes {
        let mut writer = Writer::with_type(kind::PUSH_PULL);
        writer.reserve(statuses.0.len() + 4096);
        self.write_all_but_statuses(&mut writer);
        writer.verbatim(&statuses.0);
        Bytes::from(writer.into_bytes())
    }

    /// Decodes a state that ends with these status times, and leaves them out. Returns `None` if the status times
    /// differ or the state is invalid.
    pub(crate) fn decode_skipping_known(
        bytes: &Bytes,
        statuses: &EncodedStatusTimes,
    ) -> Option<SerfState> {
        let rest = bytes.strip_suffix(&statuses.0[..])?;
        let [kind::PUSH_PULL, ALL_FIELDS, rest @ ..] = rest else {
            return None;
        };
        // The rest is a map with one field less.
        let mut reader = Reader::new(Bytes::from([&[ALL_FIELDS - 1], rest].concat()));
        let state = SerfState::read(&mut reader).ok()?;
        reader.rest().is_empty().then_some(state)
    }

    pub(super) fn read(reader: &mut Reader) -> Result<SerfState, WireError> {
        let mut state = SerfState::default();
        let fields = [
            "LTime",
            "StatusLTimes",
            "LeftMembers",
            "EventLTime",
            "Events",
            "QueryLTime",
        ];
        reader.structure(&fields, |reader, field| {
            match field {
                "LTime" => state.ltime = LamportTime::read(reader, "LTime")?,
                "StatusLTimes" => {
                    let time = |reader: &mut Reader| LamportTime::read(reader, "StatusLTimes");
                    state.status_ltimes = reader.pairs("members", PUSH_PULL_NODES_MAX, time)?;
                }
                "LeftMembers" => {
                    let (what, limit) = ("members that left", PUSH_PULL_NODES_MAX);
                    state.left_members = reader.list(what, limit, Reader::name)?;
                }
                "EventLTime" => state.event_ltime = LamportTime::read(reader, "EventLTime")?,
                "Events" => {
                    let (what, limit) = ("slots of events", EVENT_SLOTS_MAX);
                    state.events = reader.list(what, limit, EventSlot::read_or_nil)?;
                }
                _ => state.query_ltime = LamportTime::read(reader, "QueryLTime")?,
            }
            Ok(())
        })?;
        Ok(state)
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        self.write_all_but_statuses(writer);
        let ltimes = self
            .status_ltimes
            .iter()
            .map(|(name, ltime)| (name, *ltime));
        writer.verbatim(&EncodedStatusTimes::new(self.status_ltimes.len(), ltimes).0);
    }

    fn write_all_but_statuses(&self, writer: &mut Writer) {
        writer.map(6);
        writer.key("EventLTime").uint(self.event_ltime.0);
        writer.key("Events").array(self.events.len());
        for slot in &self.events {
            match slot {
                Some(slot) => slot.write(writer),
                None => writer.nil(),
            }
        }
        writer.key("LTime").uint(self.ltime.0);
        writer
            .key("LeftMembers")
            .list(&self.left_members, write_raw);
        writer.key("QueryLTime").uint(self.query_ltime.0);
    }
}

impl EventSlot {
    fn read_or_nil(reader: &mut Reader) -> Result<Option<EventSlot>, WireError> {
        if reader.take_nil()? {
            return Ok(None);
        }
        let mut slot = EventSlot::default();
        reader.structure(&["LTime", "Events"], |reader, field| {
            match field {
                "LTime" => slot.ltime = LamportTime::read(reader, "LTime")?,
                _ => slot.events = reader.list("events of a slot", SLOT_EVENTS_MAX, read_event)?,
            }
            Ok(())
        })?;
        Ok(Some(slot))
    }

    fn write(&self, writer: &mut Writer) {
        writer.map(2);
        writer.key("Events").array(self.events.len());
        for (name, payload) in &self.events {
            writer.map(2);
            writer.key("Name").raw(name.as_ref());
            writer.key("Payload").raw(payload);
        }
        writer.key("LTime").uint(self.ltime.0);
    }
}

fn read_event(reader: &mut Reader) -> Result<(Name, Bytes), WireError> {
    let mut event = (Name::default(), Bytes::new());
    reader.fields(&mut [("Name", &mut event.0), ("Payload", &mut event.1)])?;
    Ok(event)
}
