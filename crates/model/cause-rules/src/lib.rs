//! What a source knows about causes, in terms that all sources share.
//!
//! ```text
//!                 ┌─ find ──────▶ ObjectId      which object does an alert or a host name mean?
//!  SourceRules ───┼─ edges ─────▶ Edge          what does an object depend on, and when?
//!       │         ├─ observe ───▶ Observation   what does an event say about its health?
//!       │         ├─ vital ─────▶ Vital         must people act on it?
//!       ▼         └─ effects ───▶ Effect        what can a change break?
//!     World: the versions of objects, as far as the caller may read them
//! ```
//!
//! The crate `tidings-causes` implements [`World`], and weighs the answers of all sources. This crate also has what
//! several sources need: [`find_addresses`], and [`setting_effects`] for variables and configuration files.
//!
//! The implementations are `kubernetes/causes`, `nomad/causes` and a module of `gluster`. They are code instead of rule
//! files, because they compare several objects, such as a network policy with the labels and ports of two workloads.
//!
//! # Invariants
//!
//! - `find_addresses` returns no user or password, because followers store its result for hidden values.

mod address;
mod edge;
mod effect;
mod field;
mod json;
mod object;
mod setting;
mod sign;
mod source_rules;
mod vital;
mod world;

pub use address::{ADDRESSES_MAX, Address, find_addresses};
pub use edge::{Edge, Relation, edges_over_time, is_telemetry};
pub use effect::{Aspect, Delay, Effect, Risk};
pub use field::Field;
pub use json::{Json, after, seconds_between};
pub use object::{Change, ChangeKind, ObjectHistory, ObjectId, Record, cluster_of};
pub use setting::setting_effects;
pub use sign::{Health, Observation, Sign, has_any, has_word};
pub use source_rules::{Name, NameKind, SourceRules, Use};
pub use vital::{Vital, VitalState};
pub use world::{Place, World};
