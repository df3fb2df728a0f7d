//! Ranks the causes of an alert or a failure.
//!
//! ```text
//!  Start ──naming──▶ objects ──edges──▶ Graph ──observations──▶ Trouble, Trouble, …
//!                                         │                        │
//!                                         └──changes──▶ Effect ──▶ evidence ──▶ shares ──▶ Cause
//! ```
//!
//! Each trouble is explained by a change, by an earlier trouble of something that it depends on, or by nothing that was
//! recorded. `ranking/` divides its probability among those, so a cause gets `high` only if it fits and has no rival.
//!
//! Everything is computed at the time of the question, from the state and the indexed history (`reading/`). The
//! [`SourceRules`] know the sources; this crate knows only alerts and the events of applications.
//!
//! The weights are in `ranking/fit.rs` and `ranking/links.rs`. `cargo xtask causes` shows what a change of them does.
//!
//! # Invariants
//!
//! - The crate stores nothing, and keeps nothing in memory between questions. So changed rules also apply to past
//!   incidents.
//! - The rules of a source read only through `World`, which applies the caller's grants. An object that the caller may
//!   not read has no versions, so it is on no path.
//! - Every search has a maximum number of events.

mod answer;
mod examiner;
mod graph;
mod names;
mod question;
mod ranking;
mod reading;
mod sentences;
mod trouble;
mod writer;

pub use answer::{Diagnosis, diagnose};
pub use examiner::{Examiner, Suspects};
pub use question::{ALERT_TOPIC, Start};
pub use reading::Sources;
pub use tidings_cause_rules::SourceRules;
