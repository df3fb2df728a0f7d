use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

use tidings_events_socket::BindError;
use tidings_raft::{OpenError, TlsError};
use tidings_relay::RelayError;
use tidings_serf_agent::AgentError;
use tidings_tls::ServerTlsError;

use crate::credentials::secret_file::SecretFileError;
use crate::credentials::token::TokenError;

/// Why an agent cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// Settings conflict with each other or with the data directory.
    #[error("{sentence}")]
    Config {
        /// What is wrong and what to change.
        sentence: String,
    },
    /// The configured token cannot be used.
    #[error("cannot use the token of http.token_file")]
    Token {
        /// The reason.
        #[source]
        source: TokenError,
    },
    /// A file with a secret cannot be used.
    #[error("cannot use a file with a secret")]
    Secret {
        /// The reason.
        #[source]
        source: SecretFileError,
    },
    /// The archive has no usable credentials or certificates.
    #[error("cannot use the archive")]
    Archive {
        /// The reason.
        #[source]
        source: Box<tidings_bucket::OpenError>,
    },
    /// The data directory cannot be created.
    #[error(
        "cannot create the data directory {path}; choose one that this user may write with --data-dir, or try --dev"
    )]
    DataDir {
        /// The directory.
        path: String,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// The agent cannot listen on the address of the HTTP API.
    #[error(
        "cannot listen on {address}; choose another address with --http, or stop the program that uses it"
    )]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// The agent cannot listen on the address for other servers.
    #[error(
        "cannot listen on {address} for other servers; choose another address with --peer, or stop the program that uses it"
    )]
    ListenForPeers {
        /// The address.
        address: SocketAddr,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// The agent cannot listen on the address for gossip.
    #[error(
        "cannot listen on {address} for the pool (is a Serf agent running?); choose another address with --gossip, or disable the pool with --gossip off"
    )]
    ListenForGossip {
        /// The address.
        address: SocketAddr,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// The agent cannot listen on the address for the `serf` command.
    #[error(
        "cannot listen on {address} for the serf command (is a Serf agent running?); choose another address with --serf-rpc, or disable it with --serf-rpc off"
    )]
    ListenForSerf {
        /// The address.
        address: SocketAddr,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// The agent's node cannot join the Serf pool.
    #[error("cannot start the node of the pool")]
    Pool {
        /// The reason.
        #[source]
        source: Box<AgentError>,
    },
    /// The certificate of the HTTP API cannot be used.
    #[error("cannot use TLS for the HTTP API; see http.tls_cert")]
    HttpTls {
        /// The reason.
        #[source]
        source: Box<ServerTlsError>,
    },
    /// The certificates for connections between servers cannot be used.
    #[error("cannot use the certificates of peers.tls_cert, peers.tls_key and peers.tls_ca")]
    Tls {
        /// The reason.
        #[source]
        source: Box<TlsError>,
    },
    /// The timeline belongs to a cluster, but the agent was not started as a server.
    #[error(
        "the timeline in {} belongs to a cluster of {servers} servers, but this agent was not started as one; start it with --server",
        path.display()
    )]
    NotAServer {
        /// The data directory.
        path: PathBuf,
        /// Number of servers in the cluster.
        servers: usize,
    },
    /// The timeline cannot be opened.
    #[error("cannot open the timeline in {}", path.display())]
    Timeline {
        /// The data directory.
        path: PathBuf,
        /// The reason.
        #[source]
        source: Box<OpenError>,
    },
    /// The spool of a relay cannot be opened.
    #[error("cannot use the spool in {}", path.display())]
    Relay {
        /// The directory of the spool.
        path: PathBuf,
        /// The reason.
        #[source]
        source: Box<RelayError>,
    },
    /// The agent cannot listen on the address for inboxes.
    #[error(
        "cannot listen on {address}; choose another address with --inbox-listen, or stop the program that uses it"
    )]
    InboxListen {
        /// The address.
        address: SocketAddr,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// The certificate of the port for inboxes cannot be used.
    #[error("cannot use TLS for inboxes; see inboxes.tls_cert")]
    InboxTls {
        /// The reason.
        #[source]
        source: Box<ServerTlsError>,
    },
    /// The spool of deliveries to inboxes cannot be opened.
    #[error("cannot use the spool of the inboxes in {}", path.display())]
    InboxSpool {
        /// The directory that contains the spool.
        path: PathBuf,
        /// The reason.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// A configured local socket cannot be created.
    #[error(
        "cannot create a socket for events of local programs; see socket.paths (flag --socket)"
    )]
    Socket {
        /// The reason.
        #[source]
        source: Box<BindError>,
    },
    /// The agent cannot listen on an address for Gluster's events.
    #[error(
        "cannot receive Gluster's events; stop glustereventsd if it is running, or change gluster.udp (flag --gluster-udp)"
    )]
    Gluster {
        /// The reason.
        #[source]
        source: Box<tidings_gluster::BindError>,
    },
    /// The configuration of a source is invalid.
    #[error("cannot follow {name}; see [{section}] in the configuration")]
    Source {
        /// The name of the source.
        name: &'static str,
        /// The name of its section.
        section: &'static str,
        /// The reason.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The configuration for the logs of Nomad tasks is invalid.
    #[error("cannot collect the logs of Nomad tasks with {}, see nomad.task_logs: {reason}", path.display())]
    Logs {
        /// The configuration file.
        path: PathBuf,
        /// The reason.
        reason: String,
    },
    /// `listening.json` cannot be written.
    #[error("cannot write {}", path.display())]
    ListeningFile {
        /// The file.
        path: PathBuf,
        /// The reason.
        #[source]
        source: io::Error,
    },
}

/// Why a running agent failed.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The timeline cannot accept events any more. All acknowledged events are on disk.
    #[error("the timeline has failed: {reason}; the data is in {}", data_dir.display())]
    Timeline {
        /// The reason.
        reason: String,
        /// The data directory, which is kept even if it is a temporary one.
        data_dir: PathBuf,
    },
    /// The HTTP server has failed.
    #[error("{reason}")]
    Http {
        /// The reason.
        reason: String,
    },
}
