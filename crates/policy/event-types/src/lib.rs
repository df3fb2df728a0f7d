//! Registered event types: their descriptions and rules, and validation of their payloads.
//!
//! ```text
//! PUT /v1/catalog/Backup/Done ─▶ RegisteredType ─▶ record on all servers ─▶ validators ─▶ reject, or mark
//! ```
//!
//! A type is identified by the topic and type of its events. Its schema is JSON Schema; references to
//! other documents are not fetched. Everything that accepts events from programs validates them with
//! [`PayloadValidatorCache`] before acknowledging them. [`RuleCache`] has the rules for sentences and severities.
//!
//! # Invariants
//!
//! - An acknowledged event is never rejected later. If its payload turns out to be invalid, an event about that follows
//!   it.

mod payload_validators;
mod registered_type;
mod released;
mod rule_cache;
mod type_cache;

pub use payload_validators::{InvalidPayload, PayloadValidatorCache, PayloadValidators};
pub use registered_type::{
    RegisterTypeError, TYPES_MAX, registered_type_records, registered_types_from, rules_records,
    type_record, type_record_name, with_stored_rules,
};
pub use released::RulesRecord;
pub use rule_cache::RuleCache;
pub use tidings_api_types::catalog::RegisteredType;
