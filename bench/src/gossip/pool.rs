//! Pools of agents, each on a loopback address of its own.

use std::ffi::OsString;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use futures_util::StreamExt;
use tidings_serf_rpc::wire::EventRecord;
use tidings_serf_rpc::{Client, Records};

use crate::process::{START_LIMIT, Server, free_address_at};

/// How long the members of a new pool may take to find each other.
const TOGETHER_LIMIT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(50);

/// The agents of a pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PoolKind {
    /// Serf agents.
    Serf,
    /// Tidings agents.
    Tidings,
    /// Serf and tidings agents in turn.
    Mixed,
}

impl PoolKind {
    /// The name in reports.
    pub fn name(self) -> &'static str {
        match self {
            PoolKind::Serf => "serf",
            PoolKind::Tidings => "tidings",
            PoolKind::Mixed => "mixed",
        }
    }
}

/// The programs, both named `serf`: by this name tidings behaves like Serf.
pub struct Programs {
    serf: PathBuf,
    tidings: PathBuf,
    folder: PathBuf,
}

impl Programs {
    /// Creates a link named `serf` to the tidings program.
    pub fn new(tidings: &Path, serf: &Path, folder: &Path) -> Result<Programs> {
        let link = folder.join("serf");
        let tidings = fs::canonicalize(tidings).context("find tidings")?;
        symlink(tidings, &link).context("create a link named serf to tidings")?;
        Ok(Programs {
            serf: serf.to_owned(),
            tidings: link,
            folder: folder.to_owned(),
        })
    }

    fn program(&self, kind: PoolKind, number: usize) -> &Path {
        match kind {
            PoolKind::Serf => &self.serf,
            PoolKind::Tidings => &self.tidings,
            PoolKind::Mixed if number.is_multiple_of(2) => &self.serf,
            PoolKind::Mixed => &self.tidings,
        }
    }
}

/// A running agent.
pub struct Member {
    /// The member's name.
    pub name: String,
    /// The RPC connection to the agent.
    pub client: Client,
    /// The agent's process.
    pub server: Server,
    gossip: SocketAddr,
}

/// Agents that have joined each other.
pub struct Pool {
    /// The running members.
    pub members: Vec<Member>,
}

impl Pool {
    /// Starts agents, and waits until each sees all others alive.
    pub async fn start(programs: &Programs, kind: PoolKind, count: usize) -> Result<Pool> {
        let mut pool = Pool {
            members: Vec::new(),
        };
        for number in 0..count {
            let program = programs.program(kind, number);
            let first = pool.members.first().map(|member| member.gossip);
            let folder = programs.folder.join(format!("{}-{number}", kind.name()));
            let member = Member::start(program, number, first, &folder).await?;
            pool.members.push(member);
        }
        pool.await_all_alive(count).await?;
        Ok(pool)
    }

    async fn await_all_alive(&self, count: usize) -> Result<()> {
        let started = Instant::now();
        for member in &self.members {
            loop {
                let seen = member.client.members().await?;
                if seen
                    .iter()
                    .filter(|seen| seen.status.as_ref() == b"alive")
                    .count()
                    == count
                {
                    break;
                }
                if started.elapsed() > TOGETHER_LIMIT {
                    bail!(
                        "{} still sees {} of {count} members",
                        member.name,
                        seen.len()
                    );
                }
                tokio::time::sleep(POLL).await;
            }
        }
        Ok(())
    }

    /// Subscribes to events of one kind at each member.
    pub async fn subscribe(&self, filter: &str) -> Result<Vec<Records<EventRecord>>> {
        let mut streams = Vec::new();
        for member in &self.members {
            streams.push(member.client.stream(filter.into()).await?);
        }
        Ok(streams)
    }
}

impl Member {
    async fn start(
        program: &Path,
        number: usize,
        join: Option<SocketAddr>,
        folder: &Path,
    ) -> Result<Member> {
        let name = format!("n{number}");
        let gossip = free_address(number)?;
        let rpc = free_address(number)?;
        let mut arguments: Vec<OsString> = [
            "agent".to_owned(),
            format!("-node={name}"),
            format!("-bind={gossip}"),
            format!("-rpc-addr={rpc}"),
            "-log-level=err".to_owned(),
        ]
        .map(OsString::from)
        .into();
        if let Some(join) = join {
            arguments.push(format!("-join={join}").into());
        }
        let mut server = Server::start(&name, program, &arguments, folder)?;
        server.await_listening(rpc)?;
        let address = rpc.to_string();
        let client = tokio::time::timeout(START_LIMIT, Client::connect(&address, ""));
        let client = client.await.context("connect to an agent's RPC")??;
        Ok(Member {
            name,
            client,
            server,
            gossip,
        })
    }
}

/// A loopback address for each member and each run of this program, with a port that is free for TCP and UDP.
fn free_address(number: usize) -> Result<SocketAddr> {
    let run = std::process::id();
    let last = u8::try_from(number + 1).context("at most 254 members")?;
    let ip = Ipv4Addr::new(127, 1 + (run >> 8 & 0x7f) as u8, run as u8, last);
    free_address_at(ip)
}

/// Waits for the next event of a stream.
pub async fn next_event(stream: &mut Records<EventRecord>) -> Result<EventRecord> {
    let event = stream.next().await.context("an agent has ended")?;
    Ok(event?)
}
