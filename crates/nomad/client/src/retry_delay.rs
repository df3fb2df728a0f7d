use std::time::Duration;

use tidings_pacing::Backoff;
use tokio::time::sleep;

/// First and longest delay.
const FIRST: Duration = Duration::from_millis(250);
const MAX: Duration = Duration::from_secs(10);

/// The delay before a failed request is sent again. It doubles with each failure.
#[derive(Debug)]
pub struct RetryDelay(Backoff);

impl Default for RetryDelay {
    fn default() -> RetryDelay {
        RetryDelay(Backoff::new(FIRST, MAX))
    }
}

impl RetryDelay {
    /// Waits after a failure.
    pub async fn wait(&mut self) {
        sleep(self.0.next_delay()).await;
    }

    /// Starts again with the first delay, after a success.
    pub fn reset(&mut self) {
        self.0.reset();
    }
}
