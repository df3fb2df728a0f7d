//! Decides when the next attempt may happen: [`Backoff`] after a failure, and [`RateLimiter`] under a rate limit.
//!
//! Callers pass the time and the random numbers, so the simulation can repeat a run exactly.

mod backoff;
mod rate_limiter;

pub use backoff::{Backoff, with_jitter};
pub use rate_limiter::{Rate, RateLimiter};
