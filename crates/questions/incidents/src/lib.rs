//! Groups failures and alerts into incidents.
//!
//! ```text
//!  warnings, errors ──▶ Inflow ──▶ watching/ ──Failure──▶ grouping/ ──Case──▶ writing/ ──▶ entries of the state
//!                                  what lasts?            what belongs         what is worth
//!                                                         together?            an event?
//! ```
//!
//! The leader calls [`Tracker::step`] about once a second. A step compares what fails with the stored incidents, so a lost
//! proposal needs no retry. The entries are the only durable state: a new leader reads them, and looks back for what fails.
//!
//! Nothing here does I/O of its own or reads a clock, so `cargo xtask causes` replays days in seconds.
//!
//! The crate knows no source. The rules of a source say what an event means for an instance (`Vital`).
//!
//! # Invariants
//!
//! - The tracker's memory can be derived again from the state and the history. The tracker does that on a new leader,
//!   after an erasure, and after an error.
//! - All commands depend on the version of the record `incident/last`, so those of a previous leader are rejected.
//! - The part of a team is computed with the grants of its namespace, never by removing fields from the whole.
//! - The work of a step grows with the things that fail, not with their events. `Inflow` keeps one event and a count
//!   for each key.

mod failure;
mod grouping;
mod inflow;
mod tracker;
mod watching;
mod writing;

pub use inflow::Inflow;
pub use tracker::{Input, Report, Tracker};
