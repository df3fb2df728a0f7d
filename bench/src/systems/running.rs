//! The running servers of one system.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio_rustls::rustls::ClientConfig;

use super::cluster::{self, Node};
use super::connection::{Layout, Publisher, Start, Subscriber};
use super::{bare, etcd, nats, redis, tidings};
use crate::agent::{self, AgentStatus};
use crate::deployment::Deployment;
use crate::programs::Programs;
use crate::system::System;
use crate::tls;

/// The running servers of one system, ready for connections.
pub struct RunningSystem {
    system: System,
    program: PathBuf,
    folder: PathBuf,
    nodes: Vec<Node>,
    /// The position of the leader in `nodes`.
    leader: usize,
    /// For connections to a server with TLS.
    tls: Option<Arc<ClientConfig>>,
}

impl RunningSystem {
    /// Starts one server or a cluster with empty data in `folder`.
    ///
    /// `line_bytes` is the length of the lines that the bare broadcaster sends.
    ///
    /// # Errors
    ///
    /// A server does not start. The message contains the end of its log.
    pub fn start(
        system: System,
        deployment: Deployment,
        programs: &Programs,
        folder: &Path,
        line_bytes: usize,
    ) -> Result<Self> {
        let program = programs.path(system);
        // The baseline differs only in its program.
        let system = match system {
            System::Baseline => System::Tidings,
            other => other,
        };
        let mut running = Self {
            system,
            program: program.to_owned(),
            folder: folder.to_owned(),
            nodes: Vec::new(),
            leader: 0,
            tls: None,
        };
        if deployment.is_cluster() {
            running.nodes = cluster::start(system, program, folder, deployment.servers())?;
            running.find_leader()?;
            return Ok(running);
        }
        let (server, address) = match system {
            System::Tidings | System::Baseline => agent::start(program, folder)?,
            System::TidingsTls => {
                let (server, address, authority) = agent::start_with_tls(program, folder)?;
                running.tls = Some(tls::client_config(&authority)?);
                (server, address)
            }
            System::Nats => nats::start(program, folder, false)?,
            System::NatsAlways => nats::start(program, folder, true)?,
            System::RedisAlways => redis::start(program, folder, "always")?,
            System::RedisEverysec => redis::start(program, folder, "everysec")?,
            System::Etcd => etcd::start(program, folder)?,
            System::Bare => bare::start(program, folder, "batch", line_bytes)?,
            System::BareFrame => bare::start(program, folder, "line", line_bytes)?,
        };
        running.nodes.push(Node {
            name: system.to_string(),
            server,
            address,
            peer_address: None,
        });
        Ok(running)
    }

    /// Waits for a leader.
    fn find_leader(&mut self) -> Result<()> {
        self.leader = cluster::await_leader(self.system, &mut self.nodes)?;
        Ok(())
    }

    /// The system that runs.
    pub fn system(&self) -> System {
        self.system
    }

    /// The client address of the server, or of the cluster's leader.
    pub fn address(&self) -> SocketAddr {
        self.nodes[self.leader].address
    }

    /// How to encrypt connections. `None`: not at all.
    pub fn tls(&self) -> Option<&Arc<ClientConfig>> {
        self.tls.as_ref()
    }

    /// The client addresses of all servers.
    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.nodes.iter().map(|node| node.address).collect()
    }

    /// Kills the leader. Returns the client addresses of the remaining servers.
    ///
    /// # Errors
    ///
    /// The leader had already ended.
    pub fn kill_leader(&mut self) -> Result<Vec<SocketAddr>> {
        self.nodes[self.leader].server.kill()?;
        let others = self.nodes.iter().enumerate();
        let others = others.filter(|(at, _)| *at != self.leader);
        Ok(others.map(|(_, node)| node.address).collect())
    }

    /// Adds a server without data to the cluster, and returns its client address.
    pub fn add_server(&mut self) -> Result<SocketAddr> {
        self.require_tidings()?;
        let node = cluster::tidings_server(
            &self.program,
            &self.folder,
            self.nodes.len(),
            0,
            &self.nodes,
            &[],
        )?;
        let address = node.address;
        self.nodes.push(node);
        Ok(address)
    }

    /// Starts a relay, which runs until the returned value is dropped. Its `--join` names one server, from which it
    /// learns the others.
    pub fn start_relay(&self) -> Result<Node> {
        self.require_tidings()?;
        let first = self.nodes.first().and_then(|node| node.peer_address);
        let source = cluster::RelaySource::Join(first.context("a cluster has servers")?);
        cluster::tidings_relay(&self.program, &self.folder, "agent", &source)
    }

    /// Starts a relay that follows another relay.
    pub fn start_relay_of(&self, relay: &Node) -> Result<Node> {
        self.require_tidings()?;
        let addresses = [relay.address];
        let source = cluster::RelaySource::Clients(&addresses);
        cluster::tidings_relay(&self.program, &self.folder, "second", &source)
    }

    /// The server that a relay follows.
    pub fn server_of(&self, relay: &Node) -> Result<SocketAddr> {
        let status = agent::get(relay.address, "/v1/status")?;
        let url = status["Relay"]["Server"].as_str();
        url.and_then(|url| url.trim_end_matches('/').rsplit('/').next()?.parse().ok())
            .with_context(|| format!("no server in {}", status["Relay"]))
    }

    fn require_tidings(&self) -> Result<()> {
        if self.system != System::Tidings {
            bail!("this workload does not support {}", self.system);
        }
        Ok(())
    }

    /// The status of the server at `address`.
    pub fn status(&self, address: SocketAddr) -> Result<AgentStatus> {
        AgentStatus::fetch(address).with_context(|| format!("get the status of {address}"))
    }

    /// Creates the codec of a new publishing connection.
    pub fn publisher(&self, layout: Layout) -> Box<dyn Publisher> {
        match self.system {
            System::Nats | System::NatsAlways => Box::new(nats::NatsPublisher::new()),
            System::RedisAlways | System::RedisEverysec => {
                Box::new(redis::RedisPublisher::new(layout))
            }
            System::Etcd => Box::new(etcd::EtcdPublisher::new(self.address(), layout)),
            System::Tidings
            | System::TidingsTls
            | System::Baseline
            | System::Bare
            | System::BareFrame => Box::new(tidings::TidingsPublisher::new(self.address())),
        }
    }

    /// Creates the codec of a new subscription, to one key or to all.
    ///
    /// `Start::Beginning` is only supported without a key.
    pub fn subscriber(&self, start: &Start, key: Option<u64>) -> Box<dyn Subscriber> {
        match self.system {
            System::Nats | System::NatsAlways => Box::new(nats::NatsSubscriber::new(start, key)),
            System::RedisAlways | System::RedisEverysec => {
                Box::new(redis::RedisSubscriber::new(start, key))
            }
            System::Etcd => match start {
                Start::Beginning => Box::new(etcd::EtcdReader::new(self.address())),
                Start::After(revision) => {
                    Box::new(etcd::EtcdWatcher::new(self.address(), revision, key))
                }
            },
            System::Tidings
            | System::TidingsTls
            | System::Baseline
            | System::Bare
            | System::BareFrame => {
                Box::new(tidings::TidingsSubscriber::new(self.address(), start, key))
            }
        }
    }

    /// CPU time of all servers together.
    pub fn cpu_time(&self) -> Result<Duration> {
        self.nodes.iter().map(|node| node.server.cpu_time()).sum()
    }

    /// Resident memory of all servers together, in bytes.
    pub fn resident_bytes(&self) -> Result<u64> {
        let nodes = self.nodes.iter();
        nodes.map(|node| node.server.resident_bytes()).sum()
    }

    /// How the servers ended, for an error message. Empty while they run.
    pub fn exit_report(&mut self) -> String {
        let nodes = self.nodes.iter_mut();
        nodes.map(|node| node.server.exit_report()).collect()
    }
}
