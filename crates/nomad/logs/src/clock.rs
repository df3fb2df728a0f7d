use std::time::{SystemTime, UNIX_EPOCH};

use tidings_vector_config::Time;

/// The time of the system clock, in Unix milliseconds.
pub(crate) fn now() -> Time {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    Time(since.as_millis() as u64)
}
