//! What tidings knows about each kind of Kubernetes, as data.
//!
//! ```text
//! descriptions/*.toml ──▶ Kinds ──topic──▶ Description ──object──▶ Verdict: state, health, symptom, message
//!                                               └──▶ role, Pod template, references, meaning of fields
//! ```
//!
//! The follower stores the [`Verdict`] in the field `Status` of each version. Severities, the page, causes and incidents
//! read it there. A kind without a description gets the one in `conventions.toml`.
//! `docs/reference/details/kinds.md` explains the format.
//!
//! # Invariants
//!
//! - The names of states are part of stored events. Add states, but do not rename one.
//! - A state that no description knows is never healthy.
//! - The work for one object is proportional to its size, because its expressions share a budget.

mod description;
mod format;
mod kinds;
mod topic;
mod variables;
mod verdict;

pub use description::{Description, Reference};
pub use format::{FieldMeaning, Role};
pub use kinds::{DescriptionError, Kinds};
pub use topic::{group_of, kind_of, topic_of};
pub use verdict::{Health, Symptom, Verdict};
