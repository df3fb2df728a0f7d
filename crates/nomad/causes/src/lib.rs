//! What tidings knows about causes in Nomad. It reads the payloads that the follower has stored.
//!
//! The job is the unit: its allocations are its instances, and its services are its names. `job` reads what a job
//! provides and needs, `relations` makes edges of that, `health` reads symptoms, and `effects` judges changes.

mod effects;
mod fields;
mod health;
mod job;
mod relations;
mod rules;
mod vitals;

pub use rules::NomadRules;
