//! Decides how often something may happen: [`Backoff`] after a failure, [`RateLimiter`] under a rate limit, and
//! [`warn_rarely`] for a failure that repeats.
//!
//! Callers pass the time and the random numbers, so the simulation can repeat a run exactly. Only the warnings read the
//! real clock, which affects nothing but the log.
//!
//! This crate also reads the header `Retry-After`.

mod backoff;
mod rare_warning;
mod rate_limiter;
pub mod retry_after;

pub use backoff::{Backoff, with_jitter};
pub use rare_warning::{REMINDER_INTERVAL, RepeatedFailures};
pub use rate_limiter::{Rate, RateLimiter};
#[doc(hidden)]
pub use tracing;
