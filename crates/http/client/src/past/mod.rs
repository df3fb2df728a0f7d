//! Queries the history: pages of events, counts and differences.

pub(crate) mod count;
pub(crate) mod diff;
pub(crate) mod event_pages;
pub(crate) mod history;
pub(crate) mod history_reader;
pub(crate) mod moment;
mod reporters;
pub(crate) mod selection;
