//! The daemon under test: it receives Gluster's datagrams, and posts them to a webhook.

use std::ffi::OsString;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use serde_json::{Value, json};

use super::arrivals::Arrivals;
use super::recorded::{datagram, datagram_number};
use crate::agent;
use crate::process::{START_LIMIT, Server, kill, resident_bytes_of};
use crate::webhook_receiver;

/// The port to which Gluster's daemons send.
// glusterfs: events.c EVENT_PORT
pub const GLUSTER_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 55_555);
/// The folder from which `glustereventsd` reads its configuration.
const STATE: &str = "/var/lib/glusterd";
/// The pause between two datagrams while the daemon starts.
const PROBE_PAUSE: Duration = Duration::from_millis(100);

/// The daemon to measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DaemonKind {
    /// Gluster's own daemon.
    Glustereventsd,
    /// A tidings agent in its place.
    Tidings,
}

/// The programs of both daemons.
pub struct Programs {
    /// Where the daemon receives datagrams.
    pub address: SocketAddr,
    /// The tidings program.
    pub tidings: PathBuf,
    /// The `glustereventsd` program.
    pub glustereventsd: PathBuf,
}

/// A running daemon whose webhook has received an event.
pub struct Daemon {
    /// Which daemon it is.
    pub kind: DaemonKind,
    /// The events that its webhook has received.
    pub arrivals: Arc<Arrivals>,
    server: Server,
    /// The server with the timeline, if the daemon is a relay.
    _timeline: Option<Server>,
    sender: UdpSocket,
}

impl DaemonKind {
    /// Both, in the order in which they are measured.
    pub const ALL: [DaemonKind; 2] = [DaemonKind::Glustereventsd, DaemonKind::Tidings];

    /// The name in reports.
    pub fn name(self) -> &'static str {
        match self {
            DaemonKind::Glustereventsd => "glustereventsd",
            DaemonKind::Tidings => "tidings",
        }
    }
}

impl Daemon {
    /// Starts a daemon with empty data, and waits until an event has reached the webhook.
    pub fn start(programs: &Programs, kind: DaemonKind, folder: &Path) -> Result<Daemon> {
        let (url, arrivals) = start_webhook()?;
        let server = match kind {
            DaemonKind::Glustereventsd => {
                start_glustereventsd(&programs.glustereventsd, &url, folder)?
            }
            DaemonKind::Tidings => {
                let arguments = [
                    &["--dev".into()],
                    &gluster_port_arguments(programs.address)[..],
                ]
                .concat();
                let folder = folder.join("tidings");
                let (server, listening) = agent::launch(&programs.tidings, &folder, &arguments)?;
                agent::add_webhook(listening.http, "bench", &webhook(&url))?;
                server
            }
        };
        Daemon::new(programs.address.port(), kind, arrivals, server, None)
    }

    /// Starts a relay, and a server that stores the timeline and delivers to the webhook.
    pub fn start_relay(programs: &Programs, folder: &Path) -> Result<Daemon> {
        let (url, arrivals) = start_webhook()?;
        let server = agent::launch(&programs.tidings, &folder.join("server"), &["--dev".into()]);
        let (timeline, at) = server?;
        agent::add_webhook(at.http, "bench", &webhook(&url))?;
        let config = folder.join("agent.toml");
        fs::write(&config, format!("[relay]\nservers = [\"{}\"]\n", at.http))?;
        let arguments = [
            &["--config".into(), config.into()],
            &gluster_port_arguments(programs.address)[..],
        ]
        .concat();
        let folder = folder.join("agent");
        let (agent, _) = agent::launch(&programs.tidings, &folder, &arguments)?;
        Daemon::new(
            programs.address.port(),
            DaemonKind::Tidings,
            arrivals,
            agent,
            Some(timeline),
        )
    }

    fn new(
        port: u16,
        kind: DaemonKind,
        arrivals: Arc<Arrivals>,
        server: Server,
        timeline: Option<Server>,
    ) -> Result<Daemon> {
        let sender = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0))?;
        sender.connect((Ipv4Addr::LOCALHOST, port))?;
        let mut daemon = Daemon {
            kind,
            arrivals,
            server,
            _timeline: timeline,
            sender,
        };
        daemon.await_first_event()?;
        Ok(daemon)
    }

    /// Sends the datagram with this number.
    pub fn send(&self, number: usize) {
        // An error means that the port refused the datagram before. The missing event shows up at the webhook.
        let _ = self.sender.send(datagram(number).as_bytes());
    }

    /// The resident memory of the daemon and its child processes, in bytes.
    pub fn resident_bytes(&self) -> Result<u64> {
        let children = self.server.children()?;
        let of_children: Result<u64> = children.into_iter().map(resident_bytes_of).sum();
        Ok(self.server.resident_bytes()? + of_children?)
    }

    fn await_first_event(&mut self) -> Result<()> {
        self.arrivals.reset(1);
        let started = Instant::now();
        while self.arrivals.wait(PROBE_PAUSE).0 == 0 {
            if started.elapsed() > START_LIMIT {
                let end = self.server.exit_report();
                bail!(
                    "no event reached the webhook through {}{end}",
                    self.kind.name()
                );
            }
            self.send(0);
        }
        // Wait for the events of the other datagrams sent meanwhile.
        std::thread::sleep(5 * PROBE_PAUSE);
        Ok(())
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        // The child process that posts outlives the daemon.
        for pid in self.server.children().unwrap_or_default() {
            kill(pid);
        }
    }
}

fn start_glustereventsd(program: &Path, url: &str, folder: &Path) -> Result<Server> {
    let state = Path::new(STATE);
    fs::create_dir_all(state.join("events"))?;
    let id = "UUID=1b8c85d3-ea42-4e5b-a85b-946c2832593e\noperating-version=100000\n";
    fs::write(state.join("glusterd.info"), id)?;
    let webhooks = json!({ url: { "token": "", "secret": "" } });
    fs::write(state.join("events/webhooks.json"), webhooks.to_string())?;
    Server::start(
        "glustereventsd",
        program,
        &[],
        &folder.join("glustereventsd"),
    )
}

/// The arguments with which an agent receives Gluster's datagrams.
fn gluster_port_arguments(address: SocketAddr) -> [OsString; 2] {
    ["--gluster-udp".into(), address.to_string().into()]
}

fn webhook(url: &str) -> Value {
    json!({ "Url": url, "Format": "gluster" })
}

/// Starts a webhook that records the events that it receives. Returns its URL, and the record.
fn start_webhook() -> Result<(String, Arc<Arrivals>)> {
    let arrivals = Arc::new(Arrivals::default());
    let recorded = Arc::clone(&arrivals);
    let address = webhook_receiver::start(move |posted| {
        recorded.record(datagram_number(posted.body));
    })?;
    Ok((format!("http://{address}/listen"), arrivals))
}
