//! Waits for checks to pass.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::Result;

/// How long to wait, far longer than anything takes.
const TIMEOUT: Duration = Duration::from_secs(90);
/// The delay between attempts grows with the time waited, so that long waits need little CPU.
const POLL_MIN: Duration = Duration::from_millis(50);
const POLL_MAX: Duration = Duration::from_secs(1);

/// Repeats a check until it passes. After [`TIMEOUT`], returns its last error.
pub fn eventually<T>(check: impl FnMut() -> Result<T>) -> Result<T> {
    within(TIMEOUT, check)
}

/// Like [`eventually`], for a delay that is itself under test.
pub fn within<T>(limit: Duration, mut check: impl FnMut() -> Result<T>) -> Result<T> {
    let begun = Instant::now();
    loop {
        match check() {
            Ok(value) => return Ok(value),
            Err(error) if begun.elapsed() > limit => {
                return Err(error.context(format!("still after {limit:?}")));
            }
            Err(_) => sleep((begun.elapsed() / 5).clamp(POLL_MIN, POLL_MAX)),
        }
    }
}
