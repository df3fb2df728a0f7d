//! Browsing the history: `GET /v1/history` returns pages before or after any index or time, and
//! `GET /v1/history/rates` counts events over time.
//!
//! ```text
//!  oldest                  requested position                      newest
//!    ├──────────────┬─── page ────┼──── page ────┬───────────────────┤
//!                 From ◀─ before ─┴─ after ─▶   To
//! ```
//!
//! Each request searches a bounded part of the history, however few events match its filter. `From` and `To` are
//! the ends of this part, so that the client can continue from there.

mod event_times;
mod page;
mod position;
mod ranges;
mod rates;

pub(crate) use event_times::EventTimes;
pub(crate) use page::page;
pub(crate) use rates::rates;
