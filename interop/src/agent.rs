//! An agent process, alone or in a cluster.

use std::fs::{File, Permissions};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

use crate::http::{Response, Stream, request};
use crate::network::Namespace;

/// How long an agent may take to start or stop.
const LIFECYCLE_TIMEOUT: Duration = Duration::from_secs(180);
/// Delay between checks of a condition.
const POLL: Duration = Duration::from_millis(5);

/// How to start an agent.
#[derive(Default)]
pub struct AgentOptions {
    /// Its configuration file, as TOML.
    pub config: String,
    /// The data directory. By default a new temporary one.
    pub data_dir: Option<PathBuf>,
    /// Its HTTP address. By default a free one. It listens for other servers at the same IP address.
    pub http: Option<SocketAddr>,
    /// The token that clients must send.
    pub token: Option<String>,
    /// Further command-line arguments.
    pub arguments: Vec<String>,
    /// Further environment variables.
    pub variables: Vec<(String, String)>,
    /// Whether it listens for other servers.
    pub has_peers: bool,
    /// The host that it runs on, and its address there. By default loopback on the host of the test.
    pub host: Option<(Arc<Namespace>, String)>,
    /// Its `RLIMIT_DATA`. The agent aborts when an allocation exceeds this limit.
    pub data_bytes_max: Option<u64>,
}

/// A running agent. Dropping it kills the process and deletes its temporary files.
pub struct Agent {
    child: Child,
    address: SocketAddr,
    peer: Option<SocketAddr>,
    data_dir: PathBuf,
    token: Option<String>,
    arguments: Vec<String>,
    variables: Vec<(String, String)>,
    has_peers: bool,
    host: Option<(Arc<Namespace>, String)>,
    data_bytes_max: Option<u64>,
    folder: TempDir,
}

/// The `tidings` binary under test.
///
/// # Errors
/// When the binary does not exist, neither at `TIDINGS_BIN` nor beside this test program.
pub fn tidings() -> Result<PathBuf> {
    if let Some(path) = std::env::var_os("TIDINGS_BIN") {
        let path = PathBuf::from(path);
        ensure!(
            path.is_file(),
            "TIDINGS_BIN names {}, which does not exist",
            path.display()
        );
        return Ok(path);
    }
    // target/debug/deps/this-test → target/debug/tidings
    let test = std::env::current_exe().context("cannot find this test program")?;
    let path = test
        .ancestors()
        .nth(2)
        .map(|folder| folder.join("tidings"))
        .context("this test program is not in a target directory")?;
    ensure!(
        path.is_file(),
        "no agent at {}: run `cargo xtask interop`, or `cargo build -p tidings` first",
        path.display()
    );
    Ok(path)
}

impl Agent {
    /// Starts an agent with default settings, and waits until it is ready.
    pub fn start() -> Result<Self> {
        Self::start_with(AgentOptions::default())
    }

    /// Starts an agent and waits until it is ready.
    ///
    /// # Errors
    /// When it exits or is not ready in time. The error contains the end of its log.
    pub fn start_with(options: AgentOptions) -> Result<Self> {
        let mut agent = Self::launch(options)?;
        agent.await_ready()?;
        Ok(agent)
    }

    /// Starts an agent and waits until it listens. It may not be ready, because it still looks for servers.
    ///
    /// # Errors
    /// When it exits or does not listen in time. The error contains the end of its log.
    pub fn launch(options: AgentOptions) -> Result<Self> {
        let folder = tempfile::tempdir().context("cannot make a temporary directory")?;
        let data_dir = options
            .data_dir
            .unwrap_or_else(|| folder.path().join("data"));
        let config = folder.path().join("config");
        std::fs::create_dir(&config)?;
        std::fs::write(config.join("test.toml"), options.config)?;
        if let Some(token) = &options.token {
            let file = folder.path().join("token");
            std::fs::write(&file, token)?;
            // The agent warns about a token file that others can read. Beyond loopback it rejects the file.
            std::fs::set_permissions(&file, Permissions::from_mode(0o600))?;
            let text = format!("[http]\ntoken_file = {file:?}\n");
            std::fs::write(config.join("token.toml"), text)?;
        }
        let process = ProcessOptions {
            folder: folder.path(),
            data_dir: &data_dir,
            arguments: &options.arguments,
            variables: &options.variables,
            has_peers: options.has_peers,
            host: options.host.as_ref(),
            data_bytes_max: options.data_bytes_max,
        };
        let mut agent = Self {
            child: process.spawn(options.http, None)?,
            address: SocketAddr::from(([127, 0, 0, 1], 0)),
            peer: None,
            data_dir,
            token: options.token,
            arguments: options.arguments,
            variables: options.variables,
            has_peers: options.has_peers,
            host: options.host,
            data_bytes_max: options.data_bytes_max,
            folder,
        };
        agent.await_listening()?;
        Ok(agent)
    }

    /// Its HTTP address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Its address for other servers, if it listens for them.
    pub fn peer_address(&self) -> Option<SocketAddr> {
        self.peer
    }

    /// `http://host:port`
    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Its data directory.
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// Its process ID.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Its output since the last start.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("log")).unwrap_or_default()
    }

    /// Sends a request, with the token if there is one.
    pub fn request(
        &self,
        method: &str,
        target: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Result<Response> {
        let mut all = headers.to_vec();
        if let Some(token) = &self.token {
            all.push(("X-Nomad-Token", token));
        }
        request(self.address, method, target, &all, body)
    }

    /// Sends a `GET` request and returns the body. Any status except 200 is an error.
    pub fn get_json(&self, target: &str) -> Result<Value> {
        self.request("GET", target, &[], b"")?.json()
    }

    /// Opens a stream, with the token if there is one.
    pub fn stream(&self, target: &str) -> Result<Stream> {
        let token = self.token.as_deref().map(|token| ("X-Nomad-Token", token));
        Stream::open(self.address, target, token.as_slice())
    }

    /// Publishes a transaction of the form `{"Events":[…]}`. Returns its index.
    pub fn publish_text(&self, transaction: &str) -> Result<u64> {
        let headers = [("Content-Type", "application/json")];
        let response = self
            .request("POST", "/v1/events", &headers, transaction.as_bytes())?
            .json()?;
        response["Index"]
            .as_u64()
            .with_context(|| format!("no index in {response}"))
    }

    /// Publishes events as one transaction. Returns its index.
    pub fn publish(&self, events: &[Value]) -> Result<u64> {
        self.publish_text(&serde_json::json!({ "Events": events }).to_string())
    }

    /// Sends `SIGKILL` and waits for the exit.
    pub fn kill(&mut self) -> Result<()> {
        self.child.kill().context("cannot kill the agent")?;
        self.child.wait().context("cannot wait for the agent")?;
        Ok(())
    }

    /// Sends `SIGSTOP`: the process pauses, and its connections stay open.
    pub fn pause(&self) -> Result<()> {
        self.signal(Signal::STOP)
    }

    /// Sends `SIGCONT`.
    pub fn resume(&self) -> Result<()> {
        self.signal(Signal::CONT)
    }

    /// Whether the process has exited.
    pub fn has_exited(&mut self) -> Result<bool> {
        Ok(self.child.try_wait()?.is_some())
    }

    /// Sends `SIGTERM`.
    pub fn send_sigterm(&self) -> Result<()> {
        self.signal(Signal::TERM)
    }

    /// Sends a signal to the process.
    pub fn signal(&self, signal: Signal) -> Result<()> {
        let pid = i32::try_from(self.pid())
            .ok()
            .and_then(Pid::from_raw)
            .context("invalid process ID")?;
        kill_process(pid, signal).context("cannot signal the agent")
    }

    /// Replaces its configuration file.
    pub fn write_config(&self, config: &str) -> Result<()> {
        let file = self.folder.path().join("config/test.toml");
        std::fs::write(file, config).context("cannot write the configuration")
    }

    /// Replaces its configuration file and sends `SIGHUP`.
    pub fn reload(&self, config: &str) -> Result<()> {
        self.write_config(config)?;
        self.signal(Signal::HUP)
    }

    /// Replaces the token in its token file.
    pub fn write_token(&self, token: &str) -> Result<()> {
        std::fs::write(self.folder.path().join("token"), token).context("cannot write the token")
    }

    /// Waits until its log has at least `lines` lines that contain `text`.
    pub fn await_log(&self, text: &str, lines: usize) -> Result<()> {
        let deadline = Instant::now() + LIFECYCLE_TIMEOUT;
        while self
            .log()
            .lines()
            .filter(|line| line.contains(text))
            .count()
            < lines
        {
            ensure!(
                Instant::now() < deadline,
                "its log has fewer than {lines} lines with {text:?}\n{}",
                self.log_tail()
            );
            sleep(POLL);
        }
        Ok(())
    }

    /// Waits for the exit.
    pub fn await_exit(&mut self) -> Result<ExitStatus> {
        let deadline = Instant::now() + LIFECYCLE_TIMEOUT;
        loop {
            if let Some(status) = self.child.try_wait()? {
                return Ok(status);
            }
            if Instant::now() > deadline {
                bail!(
                    "the agent did not exit within {LIFECYCLE_TIMEOUT:?}\n{}",
                    self.log_tail()
                );
            }
            sleep(POLL);
        }
    }

    /// Sends `SIGTERM` and checks that the agent exits successfully.
    pub fn stop(&mut self) -> Result<()> {
        self.send_sigterm()?;
        let status = self.await_exit()?;
        ensure!(
            status.success(),
            "the agent exited with {status}\n{}",
            self.log_tail()
        );
        Ok(())
    }

    /// Starts it again with the same data, after [`Agent::kill`] or [`Agent::stop`], and waits until it is ready.
    pub fn restart(&mut self) -> Result<()> {
        self.respawn(None)?;
        self.await_listening()?;
        self.await_ready()
    }

    /// Like [`Agent::restart`], but with the same addresses, which other processes know. Does not wait until it is
    /// ready. Unless the agent has its own host, start it at a [`restartable_address`](crate::restartable_address).
    pub fn restart_in_place(&mut self) -> Result<()> {
        self.respawn(Some(self.address))?;
        self.await_listening()
    }

    fn respawn(&mut self, address: Option<SocketAddr>) -> Result<()> {
        let process = ProcessOptions {
            folder: self.folder.path(),
            data_dir: &self.data_dir,
            arguments: &self.arguments,
            variables: &self.variables,
            has_peers: self.has_peers,
            host: self.host.as_ref(),
            data_bytes_max: self.data_bytes_max,
        };
        self.child = process.spawn(address, self.peer.filter(|_| address.is_some()))?;
        Ok(())
    }

    /// Starts it again, checks that it fails, and returns its log.
    pub fn restart_expecting_failure(&mut self) -> Result<String> {
        self.respawn(None)?;
        let status = self.await_exit()?;
        ensure!(
            !status.success(),
            "the agent exited successfully instead of failing\n{}",
            self.log_tail()
        );
        Ok(self.log())
    }

    fn await_listening(&mut self) -> Result<()> {
        let listening = self.data_dir.join("listening.json");
        self.await_start("listening", |agent| {
            // A killed agent leaves this file behind, so the process ID must match.
            let Some(addresses) = std::fs::read(&listening)
                .ok()
                .and_then(|text| serde_json::from_slice::<Value>(&text).ok())
                .filter(|file| file["pid"].as_u64() == Some(u64::from(agent.pid())))
            else {
                return Ok(false);
            };
            let address = |name: &str| {
                let address = addresses[name].as_str().map(str::parse).transpose();
                address.with_context(|| format!("invalid address in {addresses}"))
            };
            agent.address =
                address("http")?.with_context(|| format!("no HTTP address in {addresses}"))?;
            agent.peer = address("peer")?;
            Ok(true)
        })
    }

    /// Waits until it accepts and serves events.
    ///
    /// # Errors
    /// When it exits or is not ready in time. The error contains the end of its log.
    pub fn await_ready(&mut self) -> Result<()> {
        self.await_start("ready", |agent| {
            let response = request(agent.address, "GET", "/v1/health/ready", &[], b"");
            Ok(response.is_ok_and(|response| response.status == 200))
        })
    }

    fn await_start(
        &mut self,
        state: &str,
        mut is_reached: impl FnMut(&mut Self) -> Result<bool>,
    ) -> Result<()> {
        let deadline = Instant::now() + LIFECYCLE_TIMEOUT;
        loop {
            if let Some(status) = self.child.try_wait()? {
                bail!(
                    "the agent exited with {status} before it was {state}\n{}",
                    self.log_tail()
                );
            }
            if is_reached(self)? {
                return Ok(());
            }
            if Instant::now() > deadline {
                bail!(
                    "the agent was not {state} within {LIFECYCLE_TIMEOUT:?}\n{}",
                    self.log_tail()
                );
            }
            sleep(POLL);
        }
    }

    /// The last lines of its log, for error messages.
    pub fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(30)..].join("\n")
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        // A test that returns an error does not panic, and its error rarely says why the agent has failed.
        let status = self.child.try_wait().ok().flatten();
        // Tests send SIGKILL themselves. A failed allocation ends the agent with SIGABRT.
        let was_killed = |status: ExitStatus| status.signal() == Some(Signal::KILL.as_raw());
        let has_failed = status.is_some_and(|it| !it.success() && !was_killed(it));
        // These fail if the agent has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if has_failed || std::thread::panicking() {
            eprintln!("--- end of the agent's log ---\n{}", self.log_tail());
        }
    }
}

/// The command line and environment of an agent process.
struct ProcessOptions<'a> {
    folder: &'a Path,
    data_dir: &'a Path,
    arguments: &'a [String],
    variables: &'a [(String, String)],
    has_peers: bool,
    host: Option<&'a (Arc<Namespace>, String)>,
    data_bytes_max: Option<u64>,
}

impl ProcessOptions<'_> {
    /// Starts the process at the given addresses, or at free ones.
    fn spawn(&self, http: Option<SocketAddr>, peer: Option<SocketAddr>) -> Result<Child> {
        let free = match http {
            Some(http) => SocketAddr::new(http.ip(), 0).to_string(),
            None => format!("{}:0", self.host.map_or("127.0.0.1", |(_, ip)| ip)),
        };
        let text = |address: Option<SocketAddr>| {
            address.map_or_else(|| free.clone(), |address| address.to_string())
        };
        let log = File::create(self.folder.join("log"))?;
        let mut command = Command::new(tidings()?);
        if let Some(bytes) = self.data_bytes_max {
            // The shell passes its process and its limit on to the agent.
            let script = format!(r#"ulimit -d {} && exec "$0" "$@""#, bytes / 1024);
            command = Command::new("sh");
            command.args(["-c", &script]).arg(tidings()?);
        }
        command
            .args(["agent", "--http", &text(http), "--config"])
            .arg(self.folder.join("config"))
            .arg("--data-dir")
            .arg(self.data_dir)
            .args(self.arguments)
            .envs(self.variables.iter().cloned())
            // Tests that need a pool enable it with --gossip.
            .env("TIDINGS_SERF_BIND", "off")
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        let config = std::fs::read_to_string(self.folder.join("config/test.toml"))?;
        if !config.contains("[delivery]\nallow = []") {
            // The addresses of the tests' webhooks.
            command.env("TIDINGS_DELIVERY_ALLOW", "127.0.0.0/8\n10.99.0.0/24");
        }
        if self.has_peers {
            command.args(["--peer", &text(peer)]);
        }
        let spawned = match self.host {
            // Nothing else can reach the network of the test.
            Some((namespace, _)) => {
                command.env("TIDINGS_PEERS_INSECURE", "true");
                namespace.run(|| command.spawn())?
            }
            None => command.spawn(),
        };
        spawned.context("cannot start the agent")
    }
}
