//! Turns warnings and errors into the failures that last.

mod alerts;
mod objects;
mod rates;
mod trouble;
mod usual_rate;
mod vitals;
mod watcher;

pub(crate) use rates::RATE_TIME_MAX;
pub(crate) use watcher::Watcher;
