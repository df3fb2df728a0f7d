use std::time::Duration;

use tidings_raft::QueueLimits;
use tidings_settings::{
    Count, GIB, KIB, MIB, OrAuto, SECOND, Size, Switch, TIB, TimeSpan, YEAR, section,
};
use tidings_timeline::Settings;

section! {
    /// Size of the state, detection of repeated events, and the queue of requests that wait for the
    /// timeline.
    #[section(timeline)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct TimelineConfig {
        /// Memory for the entries of the state, for webhooks and for event types. Each entry counts with 400 bytes of
        /// overhead. At the limit, the server rejects changes that need more memory with 507, but it still accepts
        /// events and deletes entries. Webhooks and their progress may exceed the limit by a quarter. The leader's
        /// setting counts, so set the same value on all servers. `"auto"` allows a third of the memory that the agent
        /// can use.
        #[setting(OrAuto(Size(MIB..=16 * TIB)), reloadable)]
        state_bytes_max: Option<u64> = None,
        /// Number of event ids that are remembered to detect repeats. A repeated event is not
        /// stored again: its publisher gets the index of the first one. Each id takes about 50
        /// bytes of memory. 0 disables the detection.
        #[setting(Count(0..=100_000_000), reloadable)]
        dedupe_ids_max: u64 = Settings::default().dedupe_ids_max,
        /// How long an event id is remembered.
        #[setting(TimeSpan(SECOND..=YEAR), reloadable)]
        dedupe_age: Duration = Duration::from_secs(Settings::default().dedupe_age_s),
        /// Keeps the log readable for earlier versions after an upgrade, so that you can return to
        /// one. Meanwhile, event ids and report keys count for the whole timeline instead of per
        /// namespace, and no incidents are tracked. Set it on all servers, before the last one is
        /// upgraded.
        #[setting(Switch)]
        allow_downgrade: bool = false,
        /// Whether the leader groups failures and alerts into incidents. The leader's setting
        /// counts, so set the same value on all servers.
        #[setting(Switch)]
        track_incidents: bool = true,
        /// Number of requests in the queue. Further ones are answered with 503 and `Retry-After`.
        #[setting(Count(1..=1_000_000))]
        queue_groups_max: usize = QueueLimits::default().groups_max,
        /// Size of all requests in the queue. Further ones are answered with 503 and `Retry-After`.
        #[setting(Size(MIB..=16 * GIB))]
        queue_bytes_max: usize = QueueLimits::default().bytes_max,
        /// Size of the requests that are written to the log with one write and one fsync.
        #[setting(Size(64 * KIB..=GIB))]
        batch_bytes_max: usize = QueueLimits::default().batch_bytes_max,
    }
    other_fields {
        /// Whether the tracking of incidents waits until a demo has stored its day. `--demo` turns it on.
        awaits_demo: bool,
    }
}
