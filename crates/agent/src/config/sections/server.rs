use tidings_settings::{Count, Switch, section};

section! {
    /// A server stores the timeline together with the other servers of its cluster. An agent that is not a server runs
    /// alone, with a timeline of its own. If such an agent is given the addresses of servers, it becomes a relay
    /// instead: see `[relay]`.
    #[section(server)]
    #[derive(Clone, Debug, PartialEq, Eq)]
    pub struct ServerConfig {
        /// Whether this agent is a server of a cluster. Servers find each other through
        /// `peers.join`. If the data directory contains the timeline of an agent that ran alone,
        /// that timeline becomes a cluster of one server, which others can join.
        #[setting(Switch, flag("--server"))]
        enabled: bool = false,
        /// Number of new servers that form a cluster together, as soon as all of them can reach each other. Set the
        /// same value on all of them. With 1, the server creates a cluster alone, which others can join. With 0, it
        /// only joins an existing cluster. Ignored once the server belongs to a cluster.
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
