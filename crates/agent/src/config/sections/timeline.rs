use std::time::Duration;

use tidings_raft::QueueLimits;
use tidings_settings::{
    Count, GIB, KIB, MIB, OrAuto, SECOND, Section, Setting, Size, Switch, TIB, TimeSpan, YEAR,
};
use tidings_timeline::Settings;

/// `[timeline]`: size of the state, detection of repeated events, and the queue of requests for the timeline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimelineConfig {
    /// Memory of the state. `None` derives it from the machine's memory.
    pub state_bytes_max: Option<u64>,
    /// Number of event ids that are remembered to detect repeats.
    pub dedupe_ids_max: u64,
    /// How long an event id is remembered.
    pub dedupe_age: Duration,
    /// Whether the log stays readable for earlier versions.
    pub allow_downgrade: bool,
    /// Number of requests in the queue.
    pub queue_groups_max: usize,
    /// Size of the requests in the queue.
    pub queue_bytes_max: usize,
    /// Size of one write to the log.
    pub batch_bytes_max: usize,
}

impl Default for TimelineConfig {
    fn default() -> TimelineConfig {
        let settings = Settings::default();
        let queue = QueueLimits::default();
        TimelineConfig {
            state_bytes_max: None,
            dedupe_ids_max: settings.dedupe_ids_max,
            dedupe_age: Duration::from_secs(settings.dedupe_age_s),
            allow_downgrade: false,
            queue_groups_max: queue.groups_max,
            queue_bytes_max: queue.bytes_max,
            batch_bytes_max: queue.batch_bytes_max,
        }
    }
}

type Field<T, F> = tidings_settings::Field<TimelineConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "timeline",
    description: "Size of the state, detection of repeated events, and the queue of requests \
                  that wait for the timeline.",
    instances: None,
    settings: &[
        Setting::reloadable(
            "timeline.state_bytes_max",
            &Field::new(|c| &mut c.state_bytes_max, OrAuto(Size(MIB..=16 * TIB))),
            "Memory for the entries of the state, each with 400 bytes of overhead, and for \
             webhooks and event types. Changes that would need more are answered with 507; events \
             are still accepted, and entries can be deleted. Webhooks and their progress may take \
             a quarter more. The leader's setting counts, so set the same value on all servers. \
             `\"auto\"` allows a third of the memory that the agent can use.",
        ),
        Setting::reloadable(
            "timeline.dedupe_ids_max",
            &Field::new(|c| &mut c.dedupe_ids_max, Count(0..=100_000_000)),
            "Number of event ids that are remembered to detect repeats. A repeated event is not \
             stored again: its publisher gets the index of the first one. Each id takes about 50 \
             bytes of memory. 0 disables the detection.",
        ),
        Setting::reloadable(
            "timeline.dedupe_age",
            &Field::new(|c| &mut c.dedupe_age, TimeSpan(SECOND..=YEAR)),
            "How long an event id is remembered.",
        ),
        Setting::new(
            "timeline.allow_downgrade",
            &Field::new(|c| &mut c.allow_downgrade, Switch),
            "Keeps the log readable for earlier versions after an upgrade, so that you can return \
             to one. Meanwhile, event ids and report keys count for the whole timeline instead of \
             per namespace. Set it on all servers, before the last one is upgraded.",
        ),
        Setting::new(
            "timeline.queue_groups_max",
            &Field::new(|c| &mut c.queue_groups_max, Count(1..=1_000_000)),
            "Number of requests in the queue. Further ones are answered with 503 and \
             `Retry-After`.",
        ),
        Setting::new(
            "timeline.queue_bytes_max",
            &Field::new(|c| &mut c.queue_bytes_max, Size(MIB..=16 * GIB)),
            "Size of all requests in the queue. Further ones are answered with 503 and \
             `Retry-After`.",
        ),
        Setting::new(
            "timeline.batch_bytes_max",
            &Field::new(|c| &mut c.batch_bytes_max, Size(64 * KIB..=GIB)),
            "Size of the requests that are written to the log with one write and one fsync.",
        ),
    ],
};
