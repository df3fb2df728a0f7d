use tidings_settings::{Count, Section, Setting, Switch};

/// `[server]`: whether this agent stores the timeline together with other servers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServerConfig {
    /// Whether this agent is a server of a cluster.
    pub enabled: bool,
    /// Number of servers without data that form a new cluster. 0 only joins existing clusters.
    pub bootstrap_expect: u64,
    /// Whether the server joins without a vote.
    pub standby: bool,
}

/// While a cluster forms, a server remembers at most this many others (`raft/src/peers/known_servers.rs`).
const BOOTSTRAP_EXPECT_MAX: u64 = 64;

type Field<T, F> = tidings_settings::Field<ServerConfig, T, F>;

pub(super) static SECTION: Section = Section {
    name: "server",
    description: "Whether this agent is a server: one of several that store the same timeline. An \
                  agent that is not a server stores a timeline of its own, or is a relay if \
                  servers are configured: see `[relay]`.",
    instances: None,
    settings: &[
        Setting::new(
            "server.enabled",
            &Field::new(|c| &mut c.enabled, Switch),
            "Whether this agent is a server of a cluster. Servers find each other through \
             `peers.join`. If the data directory contains the timeline of an agent that ran \
             alone, that timeline becomes a cluster of one server, which others can join.",
        )
        .flag("--server"),
        Setting::new(
            "server.bootstrap_expect",
            &Field::new(|c| &mut c.bootstrap_expect, Count(0..=BOOTSTRAP_EXPECT_MAX)),
            "Number of servers without data that form a new cluster once all of them see each \
             other. Set the same value on all of them. 1 creates a cluster of one server, which \
             others can join. 0 only joins existing clusters. Ignored once the server belongs to \
             a cluster.",
        )
        .flag("--bootstrap-expect"),
        Setting::new(
            "server.standby",
            &Field::new(|c| &mut c.standby, Switch),
            "Whether the server joins the cluster without a vote. It replicates the timeline, \
             and votes only after `tidings server promote`. Ignored once the server has a vote.",
        ),
    ],
};
