//! Sections of `/v1/status` that only some agents have.

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::archive::ArchiveStatus;
use crate::gluster::GlusterListening;

/// A section with a fixed name. That of a followed source has the source's name, such as `Nomad` or `Kubernetes`, and
/// is a list of [`FollowerSection`].
pub trait Section: Serialize + DeserializeOwned {
    /// Its name in the status.
    const NAME: &'static str;
}

macro_rules! sections {
    ($($name:ident: $section:ty,)*) => {
        $(impl Section for $section {
            const NAME: &'static str = stringify!($name);
        })*

        /// The sections, as the OpenAPI document has them.
        #[cfg(test)]
        #[derive(schemars::JsonSchema)]
        #[expect(dead_code, non_snake_case, reason = "only its schema is used")]
        pub(crate) struct Sections {
            $(#[serde(skip_serializing_if = "Option::is_none")]
            $name: Option<$section>,)*
            #[serde(flatten)]
            sources: BTreeMap<String, Vec<FollowerSection>>,
        }
    };
}

sections! {
    Archive: ArchiveStatus,
    Certificates: Vec<PresentedCertificate>,
    Compression: CompressionSection,
    Gluster: GlusterSection,
    Hidden: HiddenSection,
    HistoryIndex: HistoryIndexSection,
    InboxSpool: InboxSpoolSection,
    Incidents: IncidentsSection,
    NotJoined: Vec<NotJoined>,
    Pool: PoolSection,
    Relay: RelaySection,
    Retention: RetentionSection,
    Socket: SocketSection,
    Spool: SpoolSection,
}

/// The section `Compression` of a server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct CompressionSection {
    /// Whether the server compresses older segments.
    pub enabled: bool,
    /// Compressed segments.
    pub segments: usize,
    /// Size of all local segments before compression.
    pub plain_bytes: u64,
    /// Segments that wait to be compressed.
    pub backlog_segments: usize,
    /// Why a segment could not be compressed.
    pub failure: Option<String>,
}

/// The section `InboxSpool`: deliveries that are only on this agent's disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct InboxSpoolSection {
    /// Their number.
    pub deliveries: u64,
    /// Their size.
    pub bytes: u64,
    /// Limit of their size.
    pub bytes_max: u64,
    /// Deliveries that have passed from the spool to the timeline.
    pub forwarded: u64,
    /// Deliveries that could not be stored.
    pub refused: u64,
    /// Why the spool cannot be written or sent.
    pub problem: Option<String>,
}

/// The section `Spool` of a relay: transactions that no server has acknowledged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct SpoolSection {
    /// Their size.
    pub bytes: u64,
    /// Limit of their size.
    pub bytes_max: u64,
    /// Their number.
    pub transactions: u64,
    /// Why the spool cannot be written.
    pub failed: Option<String>,
    /// Transactions that servers have accepted.
    pub forwarded: u64,
    /// Accepted transactions that were already on the timeline.
    pub repeated: u64,
    /// Transactions that servers have rejected permanently.
    pub refused: u64,
    /// Epochs that began because servers rejected the sequence numbers.
    pub renumbered: u64,
    /// Transactions that were sent again, and may be on the timeline twice.
    pub in_doubt: u64,
    /// The ID under which the relay sends new transactions.
    pub sender: String,
    /// The epoch of the oldest transaction.
    pub epoch: Option<u64>,
}

/// The section `Hidden`: the secrets that this agent has kept out of the timeline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct HiddenSection {
    /// The sources in which it recognises credentials.
    pub recognises_in: Vec<String>,
    /// The values that it has hidden since its start, by source.
    pub values: BTreeMap<String, u64>,
}

/// The section `Relay`: a relay's connection to the servers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct RelaySection {
    /// The address of its current server.
    pub server: Option<String>,
    /// Whether a server accepts transactions.
    pub reached: bool,
    /// Why none does.
    pub not_reached: Option<String>,
    /// Streams from servers that local subscriptions share.
    pub upstreams: usize,
    /// Different filters of these subscriptions.
    pub filters: usize,
    /// Streams that were opened for single subscriptions that had to catch up.
    pub catch_ups: u64,
}

/// The section `Retention`, which a server has while its cluster's retention needs attention.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct RetentionSection {
    /// Which servers have different values.
    pub disagreement: Option<String>,
    /// What a pending change deletes, and when.
    pub pending: Option<String>,
}

/// The section `Incidents` of a server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct IncidentsSection {
    /// `ok` while the leader tracks incidents. Otherwise the reason why it does not.
    pub tracking: String,
    /// Open incidents. Null while tracking is not `ok`, because they may have ended.
    pub open: Option<u64>,
    /// Of the leader: the objects, alerts and services that it watches.
    pub watched: u64,
    /// Of the leader: the frames that it has not examined yet. It examines new ones about once a second.
    pub lag_frames: u64,
    /// Failures that this server has not examined, because too many different things failed at once.
    pub dropped: u64,
    /// Searches for causes that have ended at their time limit.
    pub timeouts: u64,
}

/// An item of the section `NotJoined`: a configured address that the agent could not join yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct NotJoined {
    /// The address.
    pub name: String,
    /// Why the last attempt failed.
    pub reason: String,
}

/// An item of the section `Certificates`: a certificate that the agent presents.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct PresentedCertificate {
    /// The section of its settings: `http`, `inboxes` or `peers`.
    pub name: String,
    /// Time until it expires; 0 if it has expired.
    pub expires_in_seconds: u64,
    /// Present from 30 days before the certificate expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// The section `HistoryIndex` of a server: the indexes of its history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct HistoryIndexSection {
    /// Their size on disk.
    pub bytes: u64,
    /// Their memory.
    pub memory_bytes: u64,
    /// Size of the history that has no index yet.
    pub unindexed_bytes: u64,
    /// How long the oldest of these events have waited for the index. 0 while it keeps up.
    pub lag_seconds: u64,
    /// Size of the history whose index has no dictionary, because it would be too large.
    pub without_words_bytes: u64,
    /// Index files that were damaged, and are built again.
    pub damaged_files: u64,
    /// Why the last attempt to build an index failed.
    pub failure: Option<String>,
}

/// The section `Socket`: all sockets for local programs together.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct SocketSection {
    /// Their paths.
    pub paths: Vec<String>,
    /// Open connections.
    pub connections: u64,
    /// Connections that were rejected because there were too many.
    pub connections_refused: u64,
    /// Connections that were closed because the program did not read its responses.
    pub connections_cut: u64,
    /// Events that were stored on the timeline.
    pub recorded: u64,
    /// Events that were stored in this agent's spool.
    pub spooled: u64,
    /// Lines that were rejected as invalid.
    pub refused: u64,
    /// Lines that the program had to send again.
    pub not_taken: u64,
}

/// The section `Gluster` of an agent that receives the events of GlusterFS daemons.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct GlusterSection {
    /// The state of its sockets.
    #[serde(flatten)]
    pub listening: GlusterListening,
    /// Addresses of the other GlusterFS servers, whose datagrams the agent accepts.
    pub other_servers: Vec<String>,
    /// Datagrams that have arrived.
    pub received: u64,
    /// Events that were stored on the timeline.
    pub recorded: u64,
    /// Events that were stored in this agent's spool.
    pub spooled: u64,
    /// Events in memory that are not stored yet.
    pub waiting: u64,
    /// Their memory.
    pub waiting_bytes: u64,
    /// Events that the settings disable or limit.
    pub held_back: u64,
    /// Invalid datagrams, and events that a server rejected.
    pub refused: u64,
    /// Datagrams that the kernel dropped.
    pub dropped: u64,
    /// Datagrams from senders that `gluster.udp_from` does not contain.
    pub disallowed: u64,
}

/// The section `Pool` of an agent in a Serf pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct PoolSection {
    /// Whether the agent has left the pool. The section then has no other field.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub left: bool,
    /// The pool. Meaningless with `left`.
    #[serde(flatten)]
    pub membership: Option<PoolMembership>,
}

/// A Serf pool, as one member sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct PoolMembership {
    /// The agent's name in the pool.
    pub member: String,
    /// Its advertised address.
    pub gossip: String,
    /// The address of its Serf RPC, if it has one.
    #[cfg_attr(test, schemars(extend("x-sends-null" = true)))]
    pub rpc: Option<String>,
    /// Whether messages are encrypted.
    pub encrypted: bool,
    /// Members that are alive.
    pub members_alive: usize,
    /// Members that have failed.
    pub members_failed: usize,
    /// Members that have left.
    pub members_left: usize,
    /// The health score of memberlist. 0 is healthy.
    pub health_score: u32,
    /// User events in the last minute.
    pub events_per_minute: u64,
    /// Queries in the last minute.
    pub queries_per_minute: u64,
    /// User events that wait to be broadcast.
    pub events_waiting: usize,
    /// Messages that were dropped.
    pub dropped: u64,
    /// User events that the agent has missed and cannot request again.
    pub events_lost: u64,
    /// Of a server: how the pool's changes reach the timeline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recording: Option<PoolRecording>,
    /// The report of each event handler, in the form of `tidings-event-handlers`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(with = "Vec<crate::openapi::Object>"))]
    pub handlers: Vec<Value>,
}

/// The recording of a pool's events and member changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct PoolRecording {
    /// Which server records.
    pub by: String,
    /// Changes that are not on the timeline yet.
    pub waiting: usize,
    /// Their size.
    pub waiting_bytes: usize,
    /// Changes that this server recorded.
    pub recorded: u64,
    /// Changes that were on the timeline already.
    pub repeated: u64,
    /// Changes that were lost because too many were waiting.
    pub dropped: u64,
    /// Changes that the timeline rejected as invalid.
    pub refused: u64,
}

/// One followed instance of a source, such as a Nomad cluster. A list is null instead of empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct FollowerSection {
    /// The name of the instance.
    pub name: String,
    /// Whether this server follows it. Only the leader does.
    pub follows: bool,
    /// The server whose watch is open. Empty if there is none.
    pub address: String,
    /// Events of the stream that were stored.
    pub recorded: u64,
    /// Changes that a comparison found, and that were stored.
    pub reconciled: u64,
    /// Events and changes that were on the timeline already.
    pub repeated: u64,
    /// Events that the timeline rejected as invalid.
    pub refused: u64,
    /// Events that were stored without their object, because it exceeded the size limit.
    pub too_large: u64,
    /// Topics whose lists the token may not read.
    pub unlisted: Option<Vec<String>>,
    /// Namespaces with objects on the timeline that the token may no longer list.
    pub unlisted_namespaces: Option<Vec<String>>,
    /// Followed topics whose events the token may not read.
    pub unstreamed: Option<Vec<String>>,
    /// Reported gaps.
    pub gaps: u64,
    /// Comparisons of the source's objects with the state.
    pub comparisons: u64,
    /// Event streams that ended or could not be opened.
    pub streams_ended: u64,
    /// Why changes do not reach the timeline, or only some.
    pub problem: Option<String>,
    /// The fields that only this source has.
    #[serde(flatten)]
    pub details: BTreeMap<String, Value>,
}
