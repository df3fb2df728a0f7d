//! Waits for conditions.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

/// Far longer than a working control plane needs, also on a busy machine.
const WAIT_MAX: Duration = Duration::from_secs(180);
const POLL: Duration = Duration::from_millis(200);

/// Repeats `attempt` until it finds something. Its errors count as not yet.
pub fn wait_for<T>(what: &str, mut attempt: impl FnMut() -> Result<Option<T>>) -> Result<T> {
    let deadline = Instant::now() + WAIT_MAX;
    loop {
        match attempt() {
            Ok(Some(found)) => return Ok(found),
            _ if Instant::now() < deadline => sleep(POLL),
            Ok(None) => bail!("waited in vain for {what}"),
            Err(error) => bail!("waited in vain for {what}: {error:#}"),
        }
    }
}

pub fn wait_until(what: &str, mut is_met: impl FnMut() -> Result<bool>) -> Result<()> {
    wait_for(what, || Ok(is_met()?.then_some(())))
}
