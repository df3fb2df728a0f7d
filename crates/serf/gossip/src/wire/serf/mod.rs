//! Serf's messages. Memberlist carries them as user messages, delegate state and node metadata.

mod coordinate;
mod event;
mod extension;
mod keys;
mod kind;
mod lamport_time;
mod member;
mod message;
mod query;
mod relay;
mod state;
mod tags;

pub use coordinate::{COORDINATE_DIMENSIONS, Coordinate};
pub use event::UserEvent;
pub(crate) use extension::EXTENSION_MARK;
pub use extension::{EventRequest, ExtensionMessage, PayloadDigest, SequenceHead, SequencedEvent};
pub use keys::{KeyRequest, KeyResponse};
pub use lamport_time::LamportTime;
pub use member::{ConflictResponse, MemberRecord, MemberStatus};
pub use message::{Intent, SerfMessage};
pub use query::{Filter, Query, QueryFlags, QueryResponse};
pub use relay::Relay;
pub(crate) use state::EncodedStatusTimes;
pub use state::{EventSlot, SerfState};
pub use tags::{META_BYTES_MAX, Tags, TagsError};
