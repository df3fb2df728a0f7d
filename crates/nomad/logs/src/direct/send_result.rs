use std::time::Duration;

use tidings_pacing::Backoff;

/// First and longest delay before refused lines are sent again.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(250);
pub(crate) const BACKOFF: Backoff = Backoff::new(RETRY_DELAY, Duration::from_secs(30));
/// Longest delay that a target can request with `Retry-After`. Nomad deletes log files meanwhile.
pub(crate) const RETRY_AFTER_MAX: Duration = Duration::from_secs(300);
/// How much of an error message is kept.
const ERROR_CHARS_MAX: usize = 300;

/// The result of sending a batch.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SendResult {
    /// The target has stored the batch, except for some lines.
    Stored(Unstored),
    /// The batch must be sent again.
    Retry(Retry),
    /// The batch exceeds the target's size limit.
    TooLarge,
    /// The target has discarded the lines that are longer than this, in bytes.
    LinesTooLong(usize),
    /// The target does not accept structured metadata.
    MetadataRefused,
}

/// Lines that the target did not store.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Unstored {
    /// Lines that a retry would not help, by their number in the batch.
    pub(crate) rejected: Vec<usize>,
    /// Further lines of this kind, if the target does not say which. `u64::MAX` stands for all of them.
    pub(crate) rejected_unnamed: u64,
    /// Lines that the target may accept later.
    pub(crate) waiting: Vec<usize>,
    /// Why the target did not store the last one.
    pub(crate) reason: String,
}

/// Why and when to send a batch again.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Retry {
    pub(crate) reason: String,
    /// The delay that the target requested.
    pub(crate) after: Option<Duration>,
    /// Whether the target has refused the request, so that another one may succeed.
    pub(crate) is_refused: bool,
}

impl SendResult {
    pub(crate) fn stored() -> SendResult {
        SendResult::Stored(Unstored::default())
    }

    /// No response, so the cause cannot be in the batch.
    pub(crate) fn unreachable(reason: String) -> SendResult {
        SendResult::Retry(Retry {
            reason,
            after: None,
            is_refused: false,
        })
    }
}

/// The beginning of an error message of the target.
pub(crate) fn shortened(text: &str) -> String {
    text.chars().take(ERROR_CHARS_MAX).collect()
}
