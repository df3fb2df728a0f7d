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
