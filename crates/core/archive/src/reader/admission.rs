//! Limits how many threads wait for the bucket, and for how long.

use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tidings_timeline::ArchiveFailure;

use super::failure::Failure;

/// Concurrent requests of readers.
const REQUESTS_MAX: usize = 64;
/// How long a reader waits for others' requests to end.
const WAIT_MAX: Duration = Duration::from_secs(10);
/// While the bucket is unreachable, one request at a time finds out whether it is back. The other readers wait for that
/// request this long, and then get the last failure.
const WAIT_MAX_WHILE_FAILING: Duration = Duration::from_secs(1);

/// Admits requests to the bucket.
#[derive(Default)]
pub(super) struct Admission {
    requests: Mutex<Requests>,
    changed: Condvar,
}

#[derive(Default)]
struct Requests {
    running: usize,
    /// Whether a request runs that began while the bucket was unreachable.
    has_probe: bool,
    /// Set if the last request has not reached the bucket.
    failure: Option<Failure>,
}

impl Requests {
    fn is_full(&self) -> bool {
        self.running >= REQUESTS_MAX || (self.failure.is_some() && self.has_probe)
    }
}

impl Admission {
    /// Why the bucket is unreachable, judging by the last request.
    pub(super) fn failure(&self) -> Option<Failure> {
        self.requests.lock().failure.clone()
    }

    /// Runs a request when the limits permit it. Blocks.
    pub(super) fn run<T>(
        &self,
        request: impl FnOnce() -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let is_probe = self.admit()?;
        let result = request();
        let failure = result.as_ref().err();
        let mut requests = self.requests.lock();
        requests.running -= 1;
        requests.has_probe &= !is_probe;
        requests.failure = failure
            .filter(|it| it.kind == ArchiveFailure::Unreachable)
            .cloned();
        self.changed.notify_all();
        result
    }

    /// Returns whether the request is the probe.
    fn admit(&self) -> Result<bool, Failure> {
        let mut requests = self.requests.lock();
        if requests.is_full() {
            let wait = match requests.failure {
                Some(_) => WAIT_MAX_WHILE_FAILING,
                None => WAIT_MAX,
            };
            (self.changed).wait_while_for(&mut requests, |it| it.is_full(), wait);
        }
        if requests.is_full() {
            return Err(requests.failure.clone().unwrap_or_else(|| {
                let cause =
                    format!("{REQUESTS_MAX} requests already wait for the storage; retry later");
                Failure::new(ArchiveFailure::Unreachable, cause)
            }));
        }
        let is_probe = requests.failure.is_some();
        requests.running += 1;
        requests.has_probe |= is_probe;
        Ok(is_probe)
    }
}
