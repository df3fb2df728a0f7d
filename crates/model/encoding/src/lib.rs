//! Events and frames, and their encodings.
//!
//! An **event** is one thing that happened; a **frame** is all events of one transaction under one
//! [`Index`]. A frame has exactly one encoded form, its *line*, which is the same bytes on disk, in
//! memory and on the wire:
//!
//! ```text
//! {"Index":7,"Events":[{"Index":7,"Topic":"Job",…,"Payload":{…}},{…}]}\n
//!                                └────────── event body ──────────┘
//! ```
//!
//! [`NewEvent`] is an event from a publisher. It is encoded once, into its *body*: the whole JSON
//! object except the index. A frame is made by joining bodies, without parsing JSON again.
//! [`FrameView`] splits a line into its parts without decoding payloads.
//!
//! [`JsonCursor`] and the functions on JSON text read and write values in place, for the crates that look into payloads.
//! [`Severity`] and [`Description`] are what `tidings-rules` derives from an event. They are here because clients read
//! them without having any rules.
//!
//! Nothing here does I/O, reads a clock, or uses randomness.
//!
//! # Invariants
//!
//! - A frame has exactly one encoded form. `Index` comes first, so a line can be made of a number and encoded events
//!   without parsing them.
//! - A payload keeps its bytes, except white space between tokens.
//! - No code uses a clock, randomness, I/O or the order of a `HashMap`. The `clippy.toml` in this folder enforces that.
//!   The crates `expression`, `rules`, `filter`, `timeline`, `serf/gossip`, `serf/recorder` and `nomad/vector-config`
//!   have the same rule.

mod cloudevents;
mod description;
mod digest;
mod error;
mod frame_filter;
mod frame_view;
mod id_mark;
mod index;
mod json;
mod limits;
mod minified_request;
mod namespace_set;
mod new_event;
mod payload;
mod request_parser;
mod search_text;
mod severity;
mod timestamp;

pub use cloudevents::{from_cloudevent, from_cloudevent_batch, to_cloudevent};
pub use description::{Description, Output, RolloutStep};
pub use digest::{Digest, DigestFilter, RouteHash, RouteKey};
pub use error::{EventError, beginning};
pub use frame_filter::{FrameFilter, Selected, TopicNamespace, Visibility, incident_events};
pub use frame_view::{EventView, FrameError, FrameView, FrameWalk};
pub use id_mark::IdMark;
pub use index::Index;
pub use json::blocks::{BLOCK_BYTES, bits_where};
pub use json::cursor::{
    JsonCursor, Scalar, fields_of, items_of, scalars_of, string_of, text_from_field, unescape,
};
pub use json::readable::{NUMBER_BYTES_MAX, check_readable, make_readable};
pub use json::skip::{ContainerScan, end_of_string};
pub use json::text::{
    escaped, is_plain, may_escape_differently, may_have_optional_escapes, push_json_string,
    push_minified, unescaped, without_optional_escapes,
};
pub use json::tree_bytes::tree_bytes;
pub use limits::Limits;
pub use namespace_set::NamespaceSet;
pub use new_event::{NewEvent, Stamp};
pub use payload::Payload;
pub use search_text::filter_with_search;
pub use severity::{Severity, SeverityError};
pub use timestamp::{TimeText, Timestamp, TimestampError};

/// The line that keeps an idle stream alive; also the first line of every stream.
///
/// Nomad's clients ignore it.
pub const HEARTBEAT: &[u8] = b"{}\n";

/// The namespace of events and subscribers that do not specify one, as in Nomad.
pub const DEFAULT_NAMESPACE: &str = "default";
