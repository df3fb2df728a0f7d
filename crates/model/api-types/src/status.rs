//! Status, health, metrics and the OpenAPI document.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidings_encoding::Index;

use crate::archive::ArchiveStatus;
use crate::cluster::servers::ServerDetails;
use crate::nullable::present;
use crate::status_sections::{FollowerSection, PoolSection, Section};

/// The status of an agent. Components of the agent add sections: `Pool`, `Gluster`, `Nomad`, `Socket`, `HistoryIndex`
/// and others. A relay has `Spool` and `Relay` instead of the fields of servers. A caller without the right `agents`
/// gets only `Version`, `Commit`, `Node`, `Region`, `Ready` and the ID of the timeline.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Status"))]
#[serde(rename_all = "PascalCase", default)]
pub struct AgentStatus {
    /// The version of tidings, such as `1.0.0`. The versions 0.2.0 and 0.3.0 report `0.1.0`.
    pub version: String,
    /// The first 12 digits of the git commit that the agent was built from. Missing before version 1.0.0, and if the
    /// build could not find the commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<String>,
    /// The agent's name.
    pub node: String,
    /// The agent's region.
    pub region: String,
    /// Whether the agent can accept and serve events.
    pub ready: bool,
    /// Why the agent is not ready; null while it is.
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("x-sends-null" = true)))]
    pub not_ready: Option<Option<String>>,
    /// Time since the agent's start.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uptime_seconds: Option<u64>,
    /// The Raft role of a server, or `agent` for a relay.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// Clients of the HTTP API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpStatus>,
    /// The timeline.
    pub timeline: TimelineStatus,
    /// Of a server: the Raft term.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// Of a server: the leader's name, if known.
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("x-sends-null" = true)))]
    pub leader: Option<Option<String>>,
    /// Of a server: time since its last contact with the leader.
    #[serde(default, deserialize_with = "present")]
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(extend("x-sends-null" = true)))]
    pub last_contact_ms: Option<Option<u64>>,
    /// Of a server: all servers. Needs the right `servers`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub servers: Option<Vec<ServerDetails>>,
    /// Of a server: its Raft log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<LogStatus>,
    /// Of a server: its history on disk and in memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage: Option<StorageStatus>,
    /// Of a server: the webhooks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub webhooks: Option<WebhooksStatus>,
    /// Of a server: the settings that all servers share. Needs the right `servers`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<crate::openapi::Object>"))]
    pub settings: Option<Value>,
    /// The sections of the agent's components and sources, by name. [`AgentStatus::section`] reads one.
    #[serde(flatten)]
    #[cfg_attr(test, schemars(with = "crate::status_sections::Sections"))]
    pub sections: BTreeMap<String, Value>,
}

impl AgentStatus {
    /// A section, if the agent has it. One that this version cannot read counts as absent, and affects no other.
    pub fn section<S: Section>(&self) -> Option<S> {
        S::deserialize(self.sections.get(S::NAME)?).ok()
    }

    /// Adds a section.
    pub fn set_section<S: Section>(&mut self, section: &S) {
        self.sections.insert(S::NAME.to_owned(), json!(section));
    }

    /// Adds the section of a followed source.
    pub fn set_followers(&mut self, source: &str, instances: &[FollowerSection]) {
        self.sections.insert(source.to_owned(), json!(instances));
    }

    /// The address of the agent's Serf RPC, if it has one.
    pub fn serf_rpc_address(&self) -> Option<&str> {
        self.sections.get(PoolSection::NAME)?.get("Rpc")?.as_str()
    }

    /// The section `Archive`, which a server with an archive has.
    pub fn archive(&self) -> Option<ArchiveStatus> {
        self.section()
    }
}

/// Clients of the HTTP API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct HttpStatus {
    /// Open connections.
    pub connections: u64,
    /// Event streams of all kinds.
    pub streams: u64,
    /// Streams of JSON lines.
    pub streams_lines: u64,
    /// Streams of server-sent events.
    pub streams_sse: u64,
    /// Streams over WebSocket.
    pub streams_web_socket: u64,
    /// Requests that wait for a change of the state.
    pub blocking_queries: u64,
}

/// The timeline. A relay has only `Id` and `Newest`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct TimelineStatus {
    /// Its ID, once it has one.
    pub id: Option<String>,
    /// The oldest retained frame.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<u64>"))]
    pub oldest: Option<Index>,
    /// The newest frame.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<u64>"))]
    pub newest: Option<Index>,
    /// The last frame that the state includes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<u64>"))]
    pub state_index: Option<Index>,
    /// Entries of the state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub entries: Option<u64>,
    /// Memory of the state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_bytes: Option<u64>,
    /// Its limit, while this server is the leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_bytes_max: Option<u64>,
    /// Event IDs that are remembered to detect duplicates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dedupe_ids: Option<u64>,
    /// Senders whose sequence numbers are remembered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub senders: Option<u64>,
}

/// The Raft log of a server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct LogStatus {
    /// The first entry.
    pub first: u64,
    /// The last entry.
    pub last: u64,
    /// The last committed entry.
    pub committed: u64,
    /// The last applied entry.
    pub applied: u64,
    /// The last entry that the newest snapshot includes.
    pub snapshot: u64,
    /// Groups of commands that wait to be written.
    pub queued_groups: u64,
    /// Size of those groups.
    pub queued_bytes: u64,
}

/// The history of a server, on disk and in memory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct StorageStatus {
    /// Segments on disk.
    pub segments: u64,
    /// Size of the segments.
    pub history_bytes: u64,
    /// Free space on the disk, if known.
    pub disk_free_bytes: Option<u64>,
    /// Size of the frames in memory.
    pub ring_bytes: u64,
    /// The oldest frame in memory.
    #[cfg_attr(test, schemars(with = "u64"))]
    pub ring_oldest: Index,
    /// Reads from disk for subscribers.
    pub history_reads: u64,
    /// Memory of the subscribers that read from disk.
    pub readers_hold_bytes: u64,
}

/// The number of webhooks, and the names of those that are not delivering. A list is null instead of empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase", default)]
pub struct WebhooksStatus {
    /// Number of webhooks.
    pub count: usize,
    /// Those whose last attempt failed.
    pub failing: Option<Vec<String>>,
    /// Those that have asked for no more events.
    pub disabled: Option<Vec<String>>,
    /// Those that are paused.
    pub paused: Option<Vec<String>>,
}

/// The process responds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase")]
pub struct Live {
    /// Always true.
    #[cfg_attr(test, schemars(extend("const" = true)))]
    pub live: bool,
}

/// The agent can accept and serve events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(inline))]
#[serde(rename_all = "PascalCase")]
pub struct Ready {
    /// Always true.
    #[cfg_attr(test, schemars(extend("const" = true)))]
    pub ready: bool,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::openapi::Api) {
    api.get(
        "/v1/status",
        "status",
        "Get the status of the agent, its timeline and its storage.",
    )
    .local()
    .returns::<AgentStatus>();
    api.get(
        "/v1/health/live",
        "live",
        "Check that the process responds. Requires no token.",
    )
    .local()
    .without_token()
    .returns::<Live>();
    api.get(
        "/v1/health/ready",
        "ready",
        "Check that the agent can accept and serve events. Requires no token.",
    )
    .local()
    .without_token()
    .returns::<Ready>()
    .error(
        503,
        "The agent is not ready, or it is stopping; the error's Message says why.",
    );
    api.get(
        "/v1/metrics",
        "metrics",
        "Get metrics in the Prometheus text format, or as OpenMetrics.",
    )
    .local()
    .returns_as::<String>(200, "text/plain", "The metrics.")
    .or_as::<String>("application/openmetrics-text");
    api.get("/v1/openapi.json", "openapi", "Get this description.")
        .local()
        .returns::<crate::openapi::Object>();
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status_sections::{GlusterSection, NotJoined, SpoolSection};

    #[test]
    fn null_fields_absent_fields_and_sections_survive_a_round_trip() {
        let brief = json!({ "Version": "1", "Node": "n", "Region": "r", "Ready": true, "Timeline": { "Id": null } });
        let mut relay = brief.clone();
        relay["NotReady"] = Value::Null;
        relay["Pool"] = json!({ "Rpc": "127.0.0.1:7373" });
        relay["Kubernetes"] = json!([{ "Name": "a" }]);
        for (json, rpc) in [(brief, None), (relay, Some("127.0.0.1:7373"))] {
            let status = AgentStatus::deserialize(&json).unwrap();
            assert_eq!(status.serf_rpc_address(), rpc);
            assert_eq!(json!(status), json);
        }
    }

    #[test]
    fn sections_of_older_and_newer_servers_are_read() {
        let status = AgentStatus::deserialize(json!({
            "Gluster": { "Udp": ["127.0.0.1:24009"], "Received": 7, "Later": true },
            "NotJoined": [{ "Name": "a:1" }],
            "Spool": { "Bytes": "another type" },
        }))
        .unwrap();
        let gluster: GlusterSection = status.section().unwrap();
        assert_eq!((gluster.listening.udp.len(), gluster.received), (1, 7));
        assert_eq!(status.section::<Vec<NotJoined>>().unwrap()[0].name, "a:1");
        assert_eq!(status.section::<SpoolSection>(), None);
        assert_eq!(status.archive(), None);
    }

    #[test]
    fn agent_that_has_left_its_pool_reports_only_that() {
        let mut status = AgentStatus::default();
        status.set_section(&PoolSection {
            left: true,
            membership: None,
        });
        assert_eq!(status.sections["Pool"], json!({ "Left": true }));
    }
}
