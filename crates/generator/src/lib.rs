//! Invents the events of a busy cluster, for `cargo xtask day` and `cargo xtask bench history`.
//!
//! A [`Generator`] yields the requests of one team, and for each event a [`Fact`], which says what the event is about.
//! A seed determines all of them.

mod fact;
mod generator;
mod random;

pub use crate::fact::{Detail, Fact, JOBS, RARE_WORD, Team, Topic, digest, job_name, node_name};
pub use crate::generator::{DAY_SECONDS, Generator, Transaction, rfc3339};
pub use crate::random::Random;
