//! An agent with so much data, and so many clients, that it needs more than the usual limits.

use std::ffi::OsString;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::agent::get;
use crate::process::Server;

/// How long an agent may take to start: it first reads its whole state.
const START_LIMIT: Duration = Duration::from_secs(900);
/// The agent adds a segment to the chain of digests within this time.
const CHAIN_PAUSE: Duration = Duration::from_secs(3);
const POLL_PAUSE: Duration = Duration::from_millis(2);

/// Raises the limits that would reject the largest sizes, and keeps the whole history.
const CONFIG: &str = r#"
[http]
connections_max = 200000
http2_streams_max = 100

[stream]
streams_max = 200000

[timeline]
state_bytes_max = "64GiB"

[retention]
bytes = "off"
"#;

/// An agent that can be started again with its data.
pub struct LargeAgent<'a> {
    program: &'a Path,
    folder: PathBuf,
    pub server: Server,
    pub address: SocketAddr,
    /// They remove the data when they are dropped.
    stopped: Vec<Server>,
}

impl<'a> LargeAgent<'a> {
    /// Starts an agent without data.
    pub fn start(program: &'a Path, folder: &Path) -> Result<LargeAgent<'a>> {
        let (server, address) = launch(program, folder)?;
        Ok(LargeAgent {
            program,
            folder: folder.to_owned(),
            server,
            address,
            stopped: Vec::new(),
        })
    }

    /// Starts a new agent after this one was stopped, and waits until it accepts events.
    pub fn start_again(&mut self) -> Result<()> {
        let (server, address) = launch(self.program, &self.folder)?;
        self.stopped
            .push(std::mem::replace(&mut self.server, server));
        self.address = address;
        Ok(())
    }

    /// Waits until the agent has computed the digests of the history. The bench fills it faster than that, so this work
    /// would share the disk with the snapshot of a large history, but not with that of a small one.
    pub fn await_digests(&self) {
        // There is no head before the first segment is sealed.
        let head = || get(self.address, "/v1/history/head").ok();
        let mut before = head();
        loop {
            std::thread::sleep(CHAIN_PAUSE);
            let now = head();
            if now == before {
                return;
            }
            before = now;
        }
    }

    /// Evicts the history from the page cache. Otherwise a small one would be read from memory, and a large one from
    /// the disk.
    pub fn evict_history(&self) -> Result<()> {
        for entry in fs::read_dir(self.folder.join("data/history"))? {
            let file = fs::File::open(entry?.path())?;
            // The kernel keeps pages that are not on disk.
            file.sync_data()?;
            rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed)?;
        }
        Ok(())
    }
}

fn launch(program: &Path, folder: &Path) -> Result<(Server, SocketAddr)> {
    let (data, config) = (folder.join("data"), folder.join("tidings.toml"));
    fs::create_dir_all(&data)?;
    fs::write(&config, CONFIG)?;
    let addresses = data.join("listening.json");
    // The previous agent may have left it.
    let _ = fs::remove_file(&addresses);
    let mut arguments: Vec<OsString> = ["agent", "--dev", "--gossip", "off"].map(Into::into).into();
    arguments.extend(["--http", "127.0.0.1:0", "--data-dir"].map(Into::into));
    arguments.extend([data.into(), "--config".into(), config.into()]);
    let mut server = Server::start("tidings", program, &arguments, folder)?;
    let address = wait(&mut server, || {
        let listening: Value = serde_json::from_slice(&fs::read(&addresses).ok()?).ok()?;
        listening["http"].as_str()?.parse().ok()
    })?;
    wait(&mut server, || get(address, "/v1/health/ready").ok())?;
    Ok((server, address))
}

fn wait<T>(server: &mut Server, mut ready: impl FnMut() -> Option<T>) -> Result<T> {
    let started = Instant::now();
    loop {
        if let Some(found) = ready() {
            return Ok(found);
        }
        let ended = server.exit_report();
        ensure!(ended.is_empty(), "the agent did not start{ended}");
        let seconds = START_LIMIT.as_secs();
        ensure!(
            started.elapsed() < START_LIMIT,
            "the agent did not start within {seconds} s"
        );
        std::thread::sleep(POLL_PAUSE);
    }
}
