//! Counts the events of a timeline for metrics: all of them by topic, type and severity, and those that users select
//! with counters.
//!
//! ```text
//! records counter/NAME ──▶ RunningCounter ◀── history search: the last events before the start
//!                             ▲       │
//! broker, or disk ──▶ Counting        └── the leader writes ──▶ records counter-checkpoint/NAME
//!                             ▼
//!                        EventTotals                Counters::report ──▶ /v1/metrics, /v1/counters
//! ```
//!
//! Every server counts for itself, from zero at its start, as Prometheus expects. [`Counters`] polls the broker in large
//! batches, so publishing neither wakes it for each frame nor waits for it.
//!
//! The same pass hands each new warning and error to a `FailureObserver`, which feeds the tracker of incidents.
//!
//! # Invariants
//!
//! - Publishing neither wakes the counting for each frame nor waits for it.
//! - Counts are never stored, and events from before a server's start never count. Prometheus would take either for a
//!   burst.
//! - After an erasure, a counter reports and stores only the groups that it has found in the history again.

mod archive_search;
mod checkpoint;
mod counters;
mod counting;
mod definition;
mod event_totals;
mod failure_observer;
mod labels;
mod quotes;
mod recent_objects;
mod report;
mod running_counter;
mod source;
mod stored_counter;
mod tally;

pub use counters::Counters;
pub use definition::CounterError;
pub use event_totals::EVENT_KINDS_MAX;
pub use failure_observer::FailureObserver;
pub use labels::label_names;
pub use quotes::CounterQuotes;
pub use report::{CounterReport, GroupReport, KindReport, Report};
pub use source::CounterSource;
pub use stored_counter::{COUNTERS_MAX, StoredCounter};
pub use tally::{ALL_GROUPS_MAX, GROUPS_MAX};
pub use tidings_api_types::counters::CounterDefinition;
