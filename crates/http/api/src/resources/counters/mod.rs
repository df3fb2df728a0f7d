//! Counts of events: `/v1/counters`, and their part of `/v1/metrics`.

mod access;
mod metrics;
mod routes;
mod source;

pub(crate) use metrics::append_metrics;
pub(crate) use routes::{delete, get, list, put};
pub use source::CounterTask;
pub(crate) use source::report;
