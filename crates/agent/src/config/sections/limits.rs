use std::time::Duration;

use tidings_encoding::Limits;
use tidings_settings::{Count, GIB, HOUR, KIB, MIB, SECOND, Section, Setting, Size, TimeSpan};

/// `[limits]`: limits on what clients send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LimitsConfig {
    /// Limits of events and transactions.
    pub event: Limits,
    /// Length of one line of an ndjson request.
    pub line_bytes: usize,
    /// Length of a request's query string.
    pub query_bytes: usize,
    /// How long a client may pause while it sends a body.
    pub body_pause: Duration,
    /// Time for a body, or for a line of an ndjson request, to arrive.
    pub body_timeout: Duration,
    /// Memory for the bodies of all requests together, and for what they become.
    pub buffered_bytes: u64,
    /// Size of one page of the state.
    pub page_bytes: usize,
    /// Size of the state in a snapshot that can be restored.
    pub restore_state_bytes: u64,
}

impl Default for LimitsConfig {
    fn default() -> LimitsConfig {
        let publish = tidings_api::PublishConfig::default();
        let state = tidings_api::StateConfig::default();
        LimitsConfig {
            event: Limits::default(),
            line_bytes: publish.line_bytes,
            query_bytes: tidings_api::HttpConfig::default().query_bytes_max,
            body_pause: publish.body_pause,
            body_timeout: publish.body_timeout,
            buffered_bytes: publish.buffered_bytes,
            page_bytes: state.page_bytes_max,
            restore_state_bytes: state.restore_bytes_max,
        }
    }
}

type Field<T, F> = tidings_settings::Field<LimitsConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "limits",
    description: "Limits on what clients send. A request that exceeds one is rejected with a \
                  message that names the limit. A reload applies new limits to the HTTP API. For the events socket, \
                  Gluster, the pool and Nomad, they apply only after a restart.",
    instances: None,
    settings: &[
        Setting::new(
            "limits.event_bytes",
            &Field::new(|c| &mut c.event.event_bytes, Size(KIB..=64 * MIB)),
            "Size of one event, as encoded in its frame.",
        ).reloadable(),
        Setting::new(
            "limits.transaction_bytes",
            &Field::new(|c| &mut c.event.transaction_bytes, Size(KIB..=256 * MIB)),
            "Size of all events of one transaction together, which is the length of their frame.",
        ).reloadable(),
        Setting::new(
            "limits.transaction_events",
            &Field::new(|c| &mut c.event.transaction_events, Count(1..=1_000_000)),
            "Number of events in one transaction.",
        ).reloadable(),
        Setting::new(
            "limits.name_bytes",
            &Field::new(|c| &mut c.event.name_bytes, Size(16..=4 * KIB)),
            "Length of each `Topic`, `Type` and `Namespace`.",
        ).reloadable(),
        Setting::new(
            "limits.key_bytes",
            &Field::new(|c| &mut c.event.key_bytes, Size(16..=64 * KIB)),
            "Length of each `Key` and each entry of `FilterKeys`.",
        ).reloadable(),
        Setting::new(
            "limits.filter_keys",
            &Field::new(|c| &mut c.event.filter_keys, Count(0..=4_096)),
            "Number of entries in `FilterKeys`.",
        ).reloadable(),
        Setting::new(
            "limits.id_bytes",
            &Field::new(|c| &mut c.event.id_bytes, Size(26..=4 * KIB)),
            "Length of each `Id`, `Node` and `Source`.",
        ).reloadable(),
        Setting::new(
            "limits.payload_depth",
            &Field::new(|c| &mut c.event.payload_depth, Count(1..=120)),
            "Nesting depth of objects and arrays in a payload. Common JSON parsers stop at 128 \
             levels, and the frame around the payload uses some of them.",
        ).reloadable(),
        Setting::new(
            "limits.line_bytes",
            &Field::new(|c| &mut c.line_bytes, Size(KIB..=256 * MIB)),
            "Length of one line of an ndjson request, and size of the body of any other request.",
        ).reloadable(),
        Setting::new(
            "limits.query_bytes",
            &Field::new(|c| &mut c.query_bytes, Size(256..=MIB)),
            "Length of a request's query string.",
        ).reloadable(),
        Setting::new(
            "limits.body_pause",
            &Field::new(|c| &mut c.body_pause, TimeSpan(SECOND..=HOUR)),
            "How long a client may pause while it sends the body of a request. Then the request \
             is answered with 408. Between two lines of an ndjson request, the client may pause \
             for any time.",
        ).reloadable(),
        Setting::new(
            "limits.body_timeout",
            &Field::new(|c| &mut c.body_timeout, TimeSpan(SECOND..=HOUR)),
            "How long the body of a request, or one line of an ndjson request, may take from its \
             first byte to its last. Then the request is answered with 408.",
        ).reloadable(),
        Setting::new(
            "limits.buffered_bytes",
            &Field::new(|c| &mut c.buffered_bytes, Size(MIB..=64 * GIB)),
            "[Memory for the bodies of all requests](details/memory.md#memory-for-requests), including the memory \
             for decompressing, parsing, validating and mapping them. When it is used up, or when a team or an inbox has \
             used up its share, the agent answers with 503 and `Retry-After`. Deliveries to inboxes whose signatures are \
             not verified yet have separate memory: half of this size, but at least 50 MiB.",
        ).reloadable(),
        Setting::new(
            "limits.page_bytes",
            &Field::new(|c| &mut c.page_bytes, Size(64 * KIB..=GIB)),
            "Size of one page of `/v1/state`. If there are more pages, the response contains a \
             token for the next one.",
        ).reloadable(),
        Setting::new(
            "limits.restore_state_bytes",
            &Field::new(|c| &mut c.restore_state_bytes, Size(MIB..=16 * GIB)),
            "Size of the state in a snapshot that can be restored over HTTP. Decoding it takes \
             twice this memory. `tidings snapshot inspect` shows the size of the state in a file.",
        ).reloadable(),
    ],
};
