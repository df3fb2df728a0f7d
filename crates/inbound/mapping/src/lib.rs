//! Maps the body of an inbound webhook to events. `docs/reference/mappings.md` describes the language.
//!
//! ```text
//! TOML ──parse──▶ Mapping: authentication, setup, rules
//!                    │
//! Delivery ──decode──┴─▶ first rule that applies ──templates with CEL──▶ MappedEvent ──decide──▶ Action
//! ```
//!
//! The presets in `presets/` are files in the same language. [`decide`] turns the repeated notifications of an alert
//! into one event when it fires and one when it resolves. Nothing here does I/O, reads a clock, or uses randomness.
//!
//! A mapping stores the sentence of an event in its payload, where the rules of the source `inbox` read it.
//!
//! # Invariants
//!
//! - A stored delivery can be mapped again with the same result.
//! - Every step of an expression, and every byte that escaping adds, is charged to one budget for the body. So the
//!   budget bounds the memory, which callers reserve first.
//! - The timeline accepts every event that a mapping returns.
//! - If a second resolution of the same firing has a later end than the first, it becomes an event too.

mod allowance;
mod alternatives;
mod authentication;
mod body;
mod error;
mod file;
mod mapped_event;
mod mapping;
mod occurrence;
mod payload;
mod presets;
mod reduction;
mod released;
mod rule;
mod sender_time;
mod setup;
#[cfg(test)]
mod tests;
mod text;

pub use allowance::{Allowance, STEPS_MAX};
pub use authentication::{Authentication, Encoding};
pub use error::{MAPPING_BYTES_MAX, MapError, MappingError};
pub use mapped_event::{Delivery, Expiry, MappedEvent, SOURCE, StateChange};
pub use mapping::Mapping;
pub use occurrence::{Action, Decision, Due, Occurrence, decide};
pub use presets::{PRESETS, UnknownPreset};
