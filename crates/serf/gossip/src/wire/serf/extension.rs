//! The messages of the tidings extension. Nodes send them only to other tidings nodes, never to Serf agents.
//!
//! ```text
//! type u8 │ {Begins: [sequence, next, ltime] …, Bodies: [digest] …, Body, Events: [sequence, number,
//!            message, digest, length] …, Heads: [sequence, next, ltime] …, Wants: [sequence, from, to, since] …}
//! ```
//!
//! Each node numbers its own events from 1, in a **sequence** with a random ID. A node that receives event 5 first knows
//! that it lacks four events. On the wire, a sequence is called `Stream`.

use bytes::Bytes;

use super::LamportTime;
use crate::wire::WireError;
use crate::wire::msgpack::{Reader, Writer, write_raw};

/// Follows the tags in the metadata of nodes that support this extension: a byte that starts no msgpack value, a name and
/// a version. Serf agents ignore bytes after the tags, and pass them on unchanged.
pub(crate) const EXTENSION_MARK: [u8; 4] = [0xc1, b't', b'd', 1];

/// Maximum number of entries of each kind in a message. A datagram has room for fewer.
const ENTRIES_MAX: usize = 512;

/// SHA-256 digest of a long payload, which is fetched separately.
pub type PayloadDigest = [u8; 32];

/// A position in a sequence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SequenceHead {
    /// ID of the sequence.
    pub sequence: u64,
    /// Number of the next event.
    pub next: u64,
    /// Lamport time of the event before it.
    pub ltime: LamportTime,
}

/// An event with its number.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SequencedEvent {
    /// ID of the sequence.
    pub sequence: u64,
    /// Number of the event in the sequence.
    pub number: u64,
    /// The encoded event, as for Serf agents. Without its payload if that is fetched separately.
    pub message: Bytes,
    /// Digest and length of the payload to fetch.
    pub long_payload: Option<(PayloadDigest, u32)>,
}

/// A request for missing events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventRequest {
    /// ID of the sequence.
    pub sequence: u64,
    /// Number of the first missing event.
    pub from: u64,
    /// One more than the number of the last missing event.
    pub to: u64,
    /// Earlier events are not wanted.
    pub since: LamportTime,
}

/// A message of the extension. All fields are independent of each other.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExtensionMessage {
    /// For each sequence, the first event that the sender still has. The recipient must not request earlier ones.
    pub first_available: Vec<SequenceHead>,
    /// Long payloads that the sender requests.
    pub payload_requests: Vec<PayloadDigest>,
    /// A requested payload.
    pub payload: Option<Bytes>,
    /// Events.
    pub events: Vec<SequencedEvent>,
    /// The positions of the sender.
    pub heads: Vec<SequenceHead>,
    /// Events that the sender requests.
    pub event_requests: Vec<EventRequest>,
}

impl SequenceHead {
    fn read(reader: &mut Reader) -> Result<SequenceHead, WireError> {
        let mut head = SequenceHead::default();
        reader.fields(&mut [
            ("Stream", &mut head.sequence),
            ("Next", &mut head.next),
            ("LTime", &mut head.ltime.0),
        ])?;
        Ok(head)
    }

    fn write(&self, writer: &mut Writer) {
        writer.array(3);
        writer.uint(self.sequence);
        writer.uint(self.next);
        writer.uint(self.ltime.0);
    }
}

impl SequencedEvent {
    /// Upper limit for the encoded length.
    pub(crate) fn bytes_max(&self) -> usize {
        let long_payload = if self.long_payload.is_some() { 40 } else { 0 };
        self.message.len() + 24 + long_payload
    }

    fn read(reader: &mut Reader) -> Result<SequencedEvent, WireError> {
        let (mut event, mut digest, mut length) = (SequencedEvent::default(), Bytes::new(), 0);
        reader.fields(&mut [
            ("Stream", &mut event.sequence),
            ("Number", &mut event.number),
            ("Message", &mut event.message),
            ("Digest", &mut digest),
            ("Length", &mut length),
        ])?;
        if !digest.is_empty() {
            event.long_payload = Some((digest_of(&digest)?, length));
        }
        Ok(event)
    }

    fn write(&self, writer: &mut Writer) {
        writer.array(if self.long_payload.is_some() { 5 } else { 3 });
        writer.uint(self.sequence);
        writer.uint(self.number);
        writer.raw(&self.message);
        if let Some((digest, length)) = &self.long_payload {
            writer.raw(digest);
            writer.uint(*length);
        }
    }
}

impl EventRequest {
    fn read(reader: &mut Reader) -> Result<EventRequest, WireError> {
        let mut request = EventRequest::default();
        reader.fields(&mut [
            ("Stream", &mut request.sequence),
            ("From", &mut request.from),
            ("To", &mut request.to),
            ("Since", &mut request.since.0),
        ])?;
        Ok(request)
    }

    fn write(&self, writer: &mut Writer) {
        writer.array(4);
        for number in [self.sequence, self.from, self.to, self.since.0] {
            writer.uint(number);
        }
    }
}

impl ExtensionMessage {
    pub(super) fn read(reader: &mut Reader) -> Result<ExtensionMessage, WireError> {
        let mut message = ExtensionMessage::default();
        let fields = ["Begins", "Bodies", "Body", "Events", "Heads", "Wants"];
        reader.structure(&fields, |reader, field| {
            match field {
                "Begins" => {
                    message.first_available = reader.list(field, ENTRIES_MAX, SequenceHead::read)?
                }
                "Bodies" => {
                    let digest = |reader: &mut Reader| digest_of(&reader.raw()?);
                    message.payload_requests = reader.list(field, ENTRIES_MAX, digest)?;
                }
                "Body" => message.payload = Some(reader.raw()?),
                "Events" => {
                    message.events = reader.list(field, ENTRIES_MAX, SequencedEvent::read)?
                }
                "Heads" => message.heads = reader.list(field, ENTRIES_MAX, SequenceHead::read)?,
                _ => {
                    message.event_requests = reader.list(field, ENTRIES_MAX, EventRequest::read)?
                }
            }
            Ok(())
        })?;
        Ok(message)
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        let lists = [
            self.first_available.len(),
            self.payload_requests.len(),
            self.events.len(),
            self.heads.len(),
            self.event_requests.len(),
        ];
        let fields = lists.iter().filter(|length| **length > 0).count();
        writer.map(fields + usize::from(self.payload.is_some()));
        list(writer, "Begins", &self.first_available, SequenceHead::write);
        list(writer, "Bodies", &self.payload_requests, write_raw);
        if let Some(payload) = &self.payload {
            writer.key("Body").raw(payload);
        }
        list(writer, "Events", &self.events, SequencedEvent::write);
        list(writer, "Heads", &self.heads, SequenceHead::write);
        list(writer, "Wants", &self.event_requests, EventRequest::write);
    }
}

/// Writes a list with its key. Omits empty lists.
fn list<T>(writer: &mut Writer, key: &'static str, items: &[T], write: fn(&T, &mut Writer)) {
    if !items.is_empty() {
        writer.key(key).list(items, write);
    }
}

fn digest_of(bytes: &Bytes) -> Result<PayloadDigest, WireError> {
    let field = "digest (32 bytes)";
    PayloadDigest::try_from(&bytes[..]).map_err(|_| WireError::OutOfRange { field })
}
