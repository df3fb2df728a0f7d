//! Decoded events and frames, for programs that use `tidings-client`.
//!
//! Servers do not decode events. They use `tidings-encoding`, which reads the fields of a line in place.
//!
//! The default feature `built-in-rules` adds `Event::summary` and `Event::describe`. Without it, the crate compiles neither
//! the rules nor their language.
//!
//! The crate keeps the path `crates/core/event`, because released programs name it.

mod event;
#[cfg(feature = "built-in-rules")]
mod released;

pub use event::{Event, Frame, MARKER_SNAPSHOT_END, OwnedNewEvent};
#[cfg(feature = "built-in-rules")]
pub use tidings_built_in_rules::Summary;
pub use tidings_encoding::{
    DEFAULT_NAMESPACE, Description, Index, Output, Severity, TimeText, Timestamp, TimestampError,
};
