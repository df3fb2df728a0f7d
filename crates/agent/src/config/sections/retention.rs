use std::time::Duration;

use tidings_settings::{Count, MIB, OrOff, Size, TIB, TimeSpan, YEAR, section};
use tidings_timeline::RetentionSettings;

section! {
    /// How much history the servers keep. The history is stored in files called segments. The servers delete whole
    /// segments, oldest first, as soon as one of the three settings requires it. They also seal and delete the newest
    /// segment if it is too old, or if it exceeds a limit while the disk is full. Give all servers the same values. If
    /// they differ, the value that keeps the most applies. A change that keeps less takes effect after a day, or after
    /// `tidings retention confirm`.
    #[section(retention)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct RetentionConfig {
        /// How long the servers keep events. They delete a segment when its newest frame is older than this, by the
        /// leader's clock. Setting that clock back does not make events older; a jump of more than a minute is logged.
        #[setting(OrOff(TimeSpan(Duration::from_secs(60)..=YEAR.saturating_mul(100))), reloadable)]
        age: Option<Duration> = limit(RetentionSettings::default().age_s).map(Duration::from_secs),
        /// How many bytes of history the servers keep. They delete the oldest segments as long as at least this size
        /// remains, so the history can exceed it by one segment. Segments count with their size before compression,
        /// which is the same on all servers.
        #[setting(OrOff(Size(MIB..=1024 * TIB)), reloadable)]
        bytes: Option<u64> = limit(RetentionSettings::default().bytes),
        /// How many frames the servers keep. They delete the oldest segments as long as at least this many frames
        /// remain.
        #[setting(OrOff(Count(1..=1_000_000_000_000)), reloadable)]
        frames: Option<u64> = limit(RetentionSettings::default().frames),
    }
}

/// Zero means no limit in the settings of the timeline.
fn limit(number: u64) -> Option<u64> {
    (number > 0).then_some(number)
}
