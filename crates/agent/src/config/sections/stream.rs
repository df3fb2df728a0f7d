use std::time::Duration;

use tidings_api::StreamConfig as Api;
use tidings_settings::{Count, HOUR, OrAuto, OrOff, Switch, TimeSpan, section};

section! {
    /// Streams of events: `/v1/event/stream` and `/v1/events`.
    #[section(stream)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct StreamConfig {
        /// Whether clients can subscribe to the timeline. If `false`, streams are answered as by a
        /// Nomad agent whose event broker is disabled. Publishing still works.
        #[setting(Switch, reloadable)]
        enabled: bool = Api::default().enabled,
        /// Number of recent frames that a stream starts with if the client does not specify an
        /// index.
        #[setting(Count(0..=1_000_000), reloadable)]
        backlog_frames: u64 = Api::default().backlog_frames,
        /// Time between heartbeats, which keep idle streams open. Clients written for Nomad expect
        /// 30 seconds or less.
        #[setting(TimeSpan(Duration::from_millis(100)..=HOUR), reloadable)]
        heartbeat: Duration = Api::default().heartbeat,
        /// Streams open at the same time. Further ones are answered with 503.
        #[setting(Count(1..=1_000_000), reloadable)]
        streams_max: u64 = Api::default().streams_max,
        /// Streams that one token may have open at the same time, or one address if the requests have no token of their
        /// own. Further ones are answered with 503. `"auto"` is half of `stream.streams_max`, and does not limit
        /// loopback addresses, because all clients of a proxy on this machine share such an address.
        #[setting(OrOff(OrAuto(Count(1..=1_000_000))), reloadable)]
        streams_per_client_max: Option<Option<usize>> = Some(None),
        /// Number of `topic=` parameters in one request.
        #[setting(Count(1..=100_000), reloadable)]
        topics_max: usize = Api::default().topics_max,
    }
}
