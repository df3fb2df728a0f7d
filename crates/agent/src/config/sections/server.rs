use tidings_settings::{Count, Switch, section};

section! {
    /// Whether this agent is a server: one of several that store the same timeline. An agent that
    /// is not a server stores a timeline of its own, or is a relay if servers are configured: see
    /// `[relay]`.
    #[section(server)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct ServerConfig {
        /// Whether this agent is a server of a cluster. Servers find each other through
        /// `peers.join`. If the data directory contains the timeline of an agent that ran alone,
        /// that timeline becomes a cluster of one server, which others can join.
        #[setting(Switch, flag("--server"))]
        enabled: bool = false,
        /// Number of servers without data that form a new cluster once all of them see each other.
        /// Set the same value on all of them. 1 creates a cluster of one server, which others can
        /// join. 0 only joins existing clusters. Ignored once the server belongs to a cluster.
        #[setting(Count(0..=BOOTSTRAP_EXPECT_MAX), flag("--bootstrap-expect"))]
        bootstrap_expect: u64 = 0,
        /// Whether the server joins the cluster without a vote. It replicates the timeline, and
        /// votes only after `tidings server promote`. Ignored once the server has a vote.
        #[setting(Switch)]
        standby: bool = false,
    }
}

/// While a cluster forms, a server remembers at most this many others (`raft/src/peers/known_servers.rs`).
const BOOTSTRAP_EXPECT_MAX: u64 = 64;
