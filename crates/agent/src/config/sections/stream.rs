use std::time::Duration;

use tidings_settings::{Count, HOUR, OrAuto, OrOff, Section, Setting, Switch, TimeSpan};

/// `[stream]`: streams of events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamConfig {
    /// Whether clients can subscribe to the timeline.
    pub enabled: bool,
    /// Number of recent frames that a stream without an index starts with.
    pub backlog_frames: u64,
    /// Time between heartbeats.
    pub heartbeat: Duration,
    /// Streams open at the same time.
    pub streams_max: u64,
    /// Streams of one token or address. `None`: no limit. `Some(None)`: half of `streams_max`, except for loopback.
    pub streams_per_client_max: Option<Option<usize>>,
    /// `topic=` parameters of one request.
    pub topics_max: usize,
}

impl Default for StreamConfig {
    fn default() -> StreamConfig {
        let stream = tidings_api::StreamConfig::default();
        StreamConfig {
            enabled: stream.enabled,
            backlog_frames: stream.backlog_frames,
            heartbeat: stream.heartbeat,
            streams_max: stream.streams_max,
            streams_per_client_max: Some(None),
            topics_max: stream.topics_max,
        }
    }
}

type Field<T, F> = tidings_settings::Field<StreamConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "stream",
    description: "Streams of events: `/v1/event/stream` and `/v1/events`.",
    instances: None,
    settings: &[
        Setting::reloadable(
            "stream.enabled",
            &Field::new(|c| &mut c.enabled, Switch),
            "Whether clients can subscribe to the timeline. If `false`, streams are answered as \
             by a Nomad agent whose event broker is disabled. Publishing still works.",
        ),
        Setting::reloadable(
            "stream.backlog_frames",
            &Field::new(|c| &mut c.backlog_frames, Count(0..=1_000_000)),
            "Number of recent frames that a stream starts with if the client does not specify an \
             index.",
        ),
        Setting::reloadable(
            "stream.heartbeat",
            &Field::new(
                |c| &mut c.heartbeat,
                TimeSpan(Duration::from_millis(100)..=HOUR),
            ),
            "Time between heartbeats, which keep idle streams open. Clients written for Nomad \
             expect 30 seconds or less.",
        ),
        Setting::reloadable(
            "stream.streams_max",
            &Field::new(|c| &mut c.streams_max, Count(1..=1_000_000)),
            "Streams open at the same time. Further ones are answered with 503.",
        ),
        Setting::reloadable(
            "stream.streams_per_client_max",
            &Field::new(
                |c| &mut c.streams_per_client_max,
                OrOff(OrAuto(Count(1..=1_000_000))),
            ),
            "Streams that one token may have open at the same time, or one address if the requests \
             have no token of their own. Further ones are answered with 503. `\"auto\"` is half of \
             `stream.streams_max`, without a limit for loopback addresses, which all clients of a \
             proxy on this machine have.",
        ),
        Setting::reloadable(
            "stream.topics_max",
            &Field::new(|c| &mut c.topics_max, Count(1..=100_000)),
            "Number of `topic=` parameters in one request.",
        ),
    ],
};
