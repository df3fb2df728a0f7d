//! Clusters of servers and relays as processes.
//!
//! All processes use loopback, or each one has its own host ([`Network`]) if this process may create network
//! namespaces. [`Load`] publishes and subscribes while a test causes faults. Then [`fn@verify`] compares what the
//! servers, publishers and subscribers have.

mod load;
mod publisher_log;
mod publishers;
mod subscribers;
mod verify;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::addresses::restartable_address;
use crate::agent::{Agent, AgentOptions};
use crate::http::request_within;
use crate::network::{NamespaceGuard, Network};

pub use load::{Load, LoadResult};
pub use publisher_log::{Acknowledgement, PublisherLog};
pub use verify::{Timeline, verify};

/// How long a test waits for a cluster, far longer than a working one needs.
pub const CLUSTER_TIMEOUT: Duration = Duration::from_secs(180);
/// How long to wait for the status of a server, which may be down.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// Delay between checks of a condition.
const POLL: Duration = Duration::from_millis(20);
/// Settings of all agents. Segments are small, so that a short test seals some. They stay plain, so that
/// those of all servers can be compared.
const CONFIG: &str = "[store]\nsegment_bytes = \"1MiB\"\nreserve_bytes = \"16MiB\"\n\
                      plain_history_bytes = \"1TiB\"\n\
                      [http]\ninsecure = true\n";

/// Default number of rounds.
const ROUNDS: usize = 1;

/// How often a test repeats its faults: `TIDINGS_CLUSTER_ROUNDS`, or once.
///
/// # Errors
/// When the variable is not a number.
pub fn rounds() -> Result<usize> {
    match std::env::var("TIDINGS_CLUSTER_ROUNDS") {
        Ok(text) => text
            .parse()
            .with_context(|| format!("TIDINGS_CLUSTER_ROUNDS is {text:?}, not a number")),
        Err(_) => Ok(ROUNDS),
    }
}

/// How to start a cluster.
pub struct ClusterOptions {
    /// Number of servers.
    pub servers: usize,
    /// Number of relays.
    pub relays: usize,
    /// More TOML for the configuration of all agents.
    pub config: String,
    /// The data directories of the first servers. The others get new temporary ones.
    pub data_dirs: Vec<PathBuf>,
    /// Whether each agent has its own host.
    pub on_hosts: bool,
}

/// Running servers and relays. Dropping it ends all of them, and their network.
pub struct Cluster {
    /// The servers. Each runs on the host with the same number.
    pub servers: Vec<Agent>,
    /// The relays, on the hosts after those of the servers.
    pub relays: Vec<Agent>,
    config: String,
    /// Keeps the test's thread in the network. Dropped before `network`.
    _network_guard: Option<NamespaceGuard>,
    network: Option<Network>,
}

/// Status of a server.
#[derive(Clone, Debug)]
pub struct Status {
    /// `leader`, `follower`, …
    pub role: String,
    /// The Raft term.
    pub term: u64,
    /// Index of the newest frame.
    pub newest: u64,
}

impl Default for ClusterOptions {
    fn default() -> Self {
        Self {
            servers: 3,
            relays: 2,
            config: String::new(),
            data_dirs: Vec::new(),
            on_hosts: false,
        }
    }
}

impl Cluster {
    /// Starts all agents and waits until they are ready.
    ///
    /// # Errors
    /// When one does not start, or this process may not create hosts.
    pub fn start(options: ClusterOptions) -> Result<Self> {
        let relays = options.relays;
        let mut cluster = Self::launch(options)?;
        for server in &mut cluster.servers {
            server.await_ready()?;
        }
        for _ in 0..relays {
            cluster.start_relay()?;
        }
        Ok(cluster)
    }

    /// Starts only the servers, without waiting until they have formed a cluster.
    ///
    /// # Errors
    /// Like [`Cluster::start`].
    pub fn launch(options: ClusterOptions) -> Result<Self> {
        let hosts = options.servers + options.relays;
        let network = options.on_hosts.then(|| Network::new(hosts)).transpose()?;
        let network_guard = network.as_ref().map(Network::enter).transpose()?;
        let mut cluster = Self {
            servers: Vec::new(),
            relays: Vec::new(),
            config: format!("{CONFIG}{}", options.config),
            _network_guard: network_guard,
            network,
        };
        let mut data_dirs = options.data_dirs.into_iter();
        for _ in 0..options.servers {
            cluster.launch_server(options.servers, data_dirs.next())?;
        }
        Ok(cluster)
    }

    /// Adds TOML to the configuration of agents that are started later.
    pub fn add_config(&mut self, config: &str) {
        self.config.push_str(config);
    }

    /// Starts another server with this `--bootstrap-expect`, which joins the existing ones. Does not wait until it
    /// is ready.
    pub fn launch_server(
        &mut self,
        bootstrap_expect: usize,
        data_dir: Option<PathBuf>,
    ) -> Result<()> {
        let name = format!("server-{}", self.servers.len());
        self.launch_server_with(&name, bootstrap_expect, data_dir)
    }

    /// Like [`Cluster::launch_server`], with a name and an empty data directory.
    pub fn launch_server_named(&mut self, name: &str, bootstrap_expect: usize) -> Result<()> {
        self.launch_server_with(name, bootstrap_expect, None)
    }

    fn launch_server_with(
        &mut self,
        name: &str,
        bootstrap_expect: usize,
        data_dir: Option<PathBuf>,
    ) -> Result<()> {
        let number = self.servers.len();
        let mut arguments = vec![
            "--server".to_owned(),
            "--bootstrap-expect".to_owned(),
            bootstrap_expect.to_string(),
        ];
        arguments.extend(self.name_and_joins(name));
        self.servers.push(Agent::launch(AgentOptions {
            config: self.config.clone(),
            data_dir,
            arguments,
            http: self.network.is_none().then(restartable_address),
            has_peers: true,
            host: self.host(number),
            ..AgentOptions::default()
        })?);
        Ok(())
    }

    /// Starts another relay. It gets only the peer addresses of the servers, and discovers their HTTP addresses.
    fn start_relay(&mut self) -> Result<()> {
        let number = self.relays.len();
        self.relays.push(Agent::start_with(AgentOptions {
            config: self.config.clone(),
            arguments: self.name_and_joins(&format!("relay-{number}")),
            http: self.network.is_none().then(restartable_address),
            host: self.host(self.servers.len() + number),
            ..AgentOptions::default()
        })?);
        Ok(())
    }

    /// The arguments `--node`, and `--join` for each server.
    fn name_and_joins(&self, name: &str) -> Vec<String> {
        let servers = self.peer_addresses().into_iter();
        let joins = servers.flat_map(|address| ["--join".to_owned(), address]);
        ["--node".to_owned(), name.to_owned()]
            .into_iter()
            .chain(joins)
            .collect()
    }

    fn host(&self, number: usize) -> Option<(std::sync::Arc<crate::Namespace>, String)> {
        let network = self.network.as_ref()?;
        Some((network.host(number), network.ip(number)))
    }

    /// The addresses at which servers connect to each other.
    pub fn peer_addresses(&self) -> Vec<String> {
        let addresses = self.servers.iter().filter_map(Agent::peer_address);
        addresses.map(|address| address.to_string()).collect()
    }

    /// The HTTP addresses of the servers.
    pub fn server_addresses(&self) -> Vec<SocketAddr> {
        self.servers.iter().map(Agent::address).collect()
    }

    /// The HTTP addresses of the relays.
    pub fn relay_addresses(&self) -> Vec<SocketAddr> {
        self.relays.iter().map(Agent::address).collect()
    }

    /// The network between the hosts.
    ///
    /// # Errors
    /// When all agents use loopback.
    pub fn network(&self) -> Result<&Network> {
        self.network.as_ref().context("this cluster has no hosts")
    }

    /// Status of a server, or `None` if it does not respond.
    pub fn status(&self, server: usize) -> Option<Status> {
        let address = self.servers[server].address();
        let status = get(address, "/v1/status").ok()?;
        Some(Status {
            role: status["Role"].as_str()?.to_owned(),
            term: status["Term"].as_u64()?,
            newest: status["Timeline"]["Newest"].as_u64()?,
        })
    }

    /// Waits for a leader. If several servers claim to lead, returns the one with the latest term.
    pub fn leader(&self) -> Result<usize> {
        let all: Vec<usize> = (0..self.servers.len()).collect();
        self.leader_among(&all)
    }

    /// Like [`Cluster::leader`], but considers only these servers.
    pub fn leader_among(&self, servers: &[usize]) -> Result<usize> {
        wait_for("a leader", || {
            let leaders = servers.iter().filter_map(|server| {
                let status = self.status(*server)?;
                (status.role == "leader").then_some((status.term, *server))
            });
            Ok(leaders.max().map(|(_, server)| server))
        })
    }

    /// A server that is not the leader.
    pub fn raft_follower(&self) -> Result<usize> {
        let leader = self.leader()?;
        Ok((leader + 1) % self.servers.len())
    }

    /// Waits until a server has all frames up to `index`.
    pub fn await_frame(&self, server: usize, index: u64) -> Result<()> {
        wait_for(&format!("frame {index} on server {server}"), || {
            let has_frame = self.status(server).is_some_and(|it| it.newest >= index);
            Ok(has_frame.then_some(()))
        })
    }

    /// Sends `SIGTERM` to all agents, the relays first, and checks that each exits successfully.
    pub fn stop(&mut self) -> Result<()> {
        for relay in &mut self.relays {
            relay.stop()?;
        }
        for server in &self.servers {
            server.send_sigterm()?;
        }
        for (number, server) in self.servers.iter_mut().enumerate() {
            let status = server.await_exit()?;
            if !status.success() {
                bail!("server {number} exited with {status}:\n{}", server.log());
            }
        }
        Ok(())
    }
}

/// Sends a `GET` request to an agent that may be down.
pub(crate) fn get(address: SocketAddr, target: &str) -> Result<Value> {
    request_within(STATUS_TIMEOUT, address, "GET", target, &[], b"")?.json()
}

/// Calls `check` until it returns a value.
///
/// # Errors
/// Those of `check`, and when it returns no value in time.
pub fn wait_for<T>(what: &str, check: impl FnMut() -> Result<Option<T>>) -> Result<T> {
    wait_within(CLUSTER_TIMEOUT, what, check)
}

/// Like [`wait_for`], with another time limit.
///
/// # Errors
/// Those of `check`, and when it returns no value in time.
pub fn wait_within<T>(
    limit: Duration,
    what: &str,
    mut check: impl FnMut() -> Result<Option<T>>,
) -> Result<T> {
    let deadline = Instant::now() + limit;
    loop {
        if let Some(value) = check()? {
            return Ok(value);
        }
        if Instant::now() > deadline {
            bail!("waited {limit:?} for {what}");
        }
        sleep(POLL);
    }
}
