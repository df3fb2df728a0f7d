//! Invents the events of a busy cluster. A seed determines all of them.
//!
//! - [`demo_steps`] is the small cluster of `tidings agent --dev --demo`, with complete objects, their state and two
//!   [incidents](incident).
//! - A [`Generator`] yields the requests of one team of a large cluster, for `cargo xtask day` and `cargo xtask bench
//!   history`, and for each event a [`Fact`], which describes its subject.
//! - A [`LargeCluster`] has thousands of workloads of Kubernetes, for `cargo xtask bench causes`.
//!
//! # Invariants
//!
//! - The demo writes only to a new timeline that has no archive, and that no other agent shares.
//! - The generated `Id` of a demo's event has the event's past time, so `at` works as if it had arrived then.

mod demo;
mod fact;
mod generator;
pub mod incident;
mod kubernetes;
mod random;

pub use crate::demo::{Action, Day, INBOXES, Micros, Step, demo_steps};
pub use crate::fact::{Detail, Fact, JOBS, RARE_WORD, Team, Topic, digest, job_name, node_name};
pub use crate::generator::{DAY_SECONDS, Generator, Transaction, rfc3339};
pub use crate::kubernetes::{ClusterEvent, ClusterIncident, ClusterSize, LargeCluster};
pub use crate::random::Random;
