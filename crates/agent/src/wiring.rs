//! Converts the agent's configuration to those of the crates that it starts.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tidings_api::{ApiConfig, ClientShare};
use tidings_delivery::{AllowedNetworks, AllowedPaths, DeliveryConfig, DeliveryPolicy};
use tidings_encoding::{Limits, Timestamp};
use tidings_raft::{DiskLimits, QueueLimits, ReplicaConfig};
use tidings_redaction::SharedRedactor;
use tidings_source::{GROUP_BYTES_MAX, Host};
use tidings_timeline::{RetentionSettings, Settings};

use crate::config::Config;
use crate::credentials::token::TokenText;
use crate::process::usable_memory::usable_memory;

/// Part of the usable memory that the state may take by default. The rest is for changes of the state while a snapshot
/// is saved, for the caches, and for the memory that an allocator cannot reuse.
const STATE_MEMORY_DIVISOR: u64 = 3;

/// The settings that the servers share on the timeline, where zero means no limit.
pub(crate) fn timeline_settings(config: &Config) -> Settings {
    Settings {
        segment_bytes: config.store.segment_bytes,
        dedupe_ids_max: config.timeline.dedupe_ids_max,
        dedupe_age_s: whole_seconds(config.timeline.dedupe_age),
        retention: RetentionSettings {
            age_s: config.retention.age.map_or(0, whole_seconds),
            bytes: config.retention.bytes.unwrap_or(0),
            frames: config.retention.frames.unwrap_or(0),
        },
    }
}

/// The memory limit of the state.
pub(crate) fn state_bytes_max(config: &Config) -> u64 {
    let configured = config.timeline.state_bytes_max;
    configured.unwrap_or_else(|| usable_memory() / STATE_MEMORY_DIVISOR)
}

/// Largest object of a source that is stored completely, in bytes. A Nomad job with embedded templates has a few megabytes.
/// This is half of the default `broker.ring_bytes` and `timeline.queue_bytes_max`.
const OBJECT_BYTES_MAX: usize = 32 << 20;

/// Largest object of a source for this configuration. `limits.transaction_bytes` does not apply, because it limits
/// clients, which can split their data. A source cannot.
fn object_bytes_max(config: &Config) -> usize {
    let room = config
        .broker
        .ring_bytes
        .min(config.timeline.queue_bytes_max);
    let most = OBJECT_BYTES_MAX.min(room / 2);
    most.max(config.limits.event.transaction_bytes)
}

/// What sources need to know about this server.
pub(crate) fn source_host(config: &Config, redactor: SharedRedactor) -> Host {
    Host {
        node_name: config.node.name.clone(),
        limits: Limits {
            transaction_bytes: object_bytes_max(config),
            ..config.limits.event.clone()
        },
        redactor,
    }
}

/// The configuration of the replica with this id and data directory.
pub(crate) fn replica_config(config: &Config, data_dir: &Path, node_id: u64) -> ReplicaConfig {
    let queue = QueueLimits::default();
    ReplicaConfig {
        data_dir: data_dir.to_owned(),
        node_id,
        node_name: config.node.name.clone(),
        settings: Some(timeline_settings(config)),
        allow_downgrade: config.timeline.allow_downgrade,
        queue: QueueLimits {
            groups_max: config.timeline.queue_groups_max,
            bytes_max: config.timeline.queue_bytes_max,
            batch_bytes_max: config.timeline.batch_bytes_max,
            state_bytes_max: state_bytes_max(config),
            // A group must have room for the largest transaction, which is one command, and for the largest
            // object of a source together with the other commands of its group.
            group_bytes_max: queue
                .group_bytes_max
                .max(config.limits.event.transaction_bytes.saturating_mul(2))
                .max(object_bytes_max(config) + 2 * GROUP_BYTES_MAX),
            ..queue
        },
        disk: DiskLimits {
            free_reserve: config.store.reserve_bytes,
            snapshot_log_bytes: config.store.snapshot_log_bytes,
            log_compression: config.store.log_compression,
            history_compression: config.store.history_compression,
            plain_history_bytes: config.store.plain_history_bytes,
            ..DiskLimits::default()
        },
        broker: tidings_timeline::BrokerConfig {
            ring_bytes: config.broker.ring_bytes,
            history_buffer_bytes_max: config.broker.held_bytes,
            history_filters_max: std::thread::available_parallelism()
                .map_or(1, usize::from)
                .max(2),
            ..tidings_timeline::BrokerConfig::default()
        },
        verify: config.store.verify_on_start,
        archive: None,
        detach_archive: None,
        erasure_hooks: Vec::new(),
        clock: Arc::new(|| Timestamp::from(SystemTime::now())),
    }
}

/// The configuration of webhooks and other sinks.
pub(crate) fn delivery_config(config: &Config) -> DeliveryConfig {
    let DeliveryPolicy { networks, paths } = allowed(config);
    DeliveryConfig {
        node_name: config.node.name.clone(),
        networks,
        paths,
    }
}

fn allowed(config: &Config) -> DeliveryPolicy {
    let networks = config.delivery.allow.iter().map(String::as_str);
    DeliveryPolicy {
        // The configuration only contains valid networks. If one were invalid, none would be allowed.
        networks: AllowedNetworks::parse(networks)
            .unwrap_or_default()
            .through(config.delivery.outgoing_proxy()),
        paths: AllowedPaths::new(&config.delivery.exec, &config.delivery.files),
    }
}

/// The configuration of the HTTP API.
pub(crate) fn api_config(config: &Config, token: Option<&TokenText>) -> ApiConfig {
    let mut api = ApiConfig {
        node_name: config.node.name.clone(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        commit: config.node.commit.map(str::to_owned),
        limits: config.limits.event.clone(),
        delivery: allowed(config),
        links: config.links.all(),
        ..ApiConfig::default()
    };
    api.http.token = token.and_then(|token| tidings_api::Token::new(token.as_str()));
    api.http.header_timeout = config.http.header_timeout;
    api.http.connections_max = config.http.connections_max;
    // The setting is "off", "auto" or a number.
    let share = |configured| match configured {
        None => ClientShare::Off,
        Some(None) => ClientShare::Half,
        Some(Some(max)) => ClientShare::Max(max),
    };
    api.http.connections_per_address_max = share(config.http.connections_per_address_max);
    api.http.requests_per_second_max = config.http.requests_per_second_max;
    api.http.request_bytes_per_second_max = config.http.request_bytes_per_second_max;
    api.http.team_bytes_per_second_max = config.http.team_bytes_per_second_max;
    let has_quotas = config.node.installation.has_team_quotas();
    api.http.team_quotas = config.http.team_quotas.unwrap_or(has_quotas);
    api.publish.queue.groups_max = config.timeline.queue_groups_max;
    api.publish.queue.bytes_max = config.timeline.queue_bytes_max;
    api.http.write_stall = config.http.write_stall;
    api.http.shutdown_grace = config.http.shutdown_grace;
    api.http.query_bytes_max = config.limits.query_bytes;
    api.http.host_names.clone_from(&config.http.host_names);
    // The configuration only contains valid origins.
    let origins = config.http.cors_origins.iter();
    api.http.cors_origins = origins.filter_map(|origin| origin.parse().ok()).collect();
    let proxies = config.http.trusted_proxies.iter().map(String::as_str);
    api.http.trusted_proxies = tidings_api::TrustedProxies::parse(proxies).unwrap_or_default();
    api.http.header_bytes_max = config.http.header_bytes_max;
    api.http.http2_streams_max = config.http.http2_streams_max;
    api.stream.enabled = config.stream.enabled;
    api.stream.backlog_frames = config.stream.backlog_frames;
    api.stream.heartbeat = config.stream.heartbeat;
    api.stream.streams_max = config.stream.streams_max;
    api.stream.streams_per_client_max = share(config.stream.streams_per_client_max);
    api.stream.topics_max = config.stream.topics_max;
    api.publish.line_bytes = config.limits.line_bytes;
    api.publish.body_bytes = config.limits.line_bytes;
    api.publish.body_pause = config.limits.body_pause;
    api.publish.body_timeout = config.limits.body_timeout;
    api.publish.buffered_bytes = config.limits.buffered_bytes;
    api.state.page_bytes_max = config.limits.page_bytes;
    api.state.restore_bytes_max = config.limits.restore_state_bytes;
    api
}

/// Seconds, rounded up, so that nothing is deleted or forgotten too early.
fn whole_seconds(duration: Duration) -> u64 {
    duration.as_secs() + u64::from(duration.subsec_nanos() > 0)
}
