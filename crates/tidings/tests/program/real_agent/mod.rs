//! Runs the built binary as an agent and as a client.

pub mod cluster;

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

/// Timeout of a test step, which only a hang exceeds. Beside the other tests, a step takes up to twenty times as long as
/// alone.
const TIMEOUT: Duration = Duration::from_secs(180);

const BINARY: &str = env!("CARGO_BIN_EXE_tidings");

/// Waits until the condition returns a value.
pub fn eventually<T>(what: &str, mut condition: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(value) = condition() {
            return value;
        }
        assert!(started.elapsed() < TIMEOUT, "waited too long for {what}");
        thread::sleep(Duration::from_millis(10));
    }
}

/// Waits for the end of a process. After the timeout, kills it and fails the test.
pub fn wait(child: &mut Child) -> ExitStatus {
    let started = Instant::now();
    loop {
        if let Some(status) = child.try_wait().unwrap() {
            return status;
        }
        if started.elapsed() > TIMEOUT {
            let _ = child.kill();
            let _ = child.wait();
            panic!("waited too long for a command to end");
        }
        thread::sleep(Duration::from_millis(5));
    }
}

/// Waits for the end of a process, and returns its output.
pub fn finish(mut child: Child) -> Output {
    fn read_pipe(pipe: Option<impl Read + Send + 'static>) -> thread::JoinHandle<Vec<u8>> {
        thread::spawn(move || {
            let mut printed = Vec::new();
            if let Some(mut pipe) = pipe {
                pipe.read_to_end(&mut printed).unwrap();
            }
            printed
        })
    }
    let stdout = read_pipe(child.stdout.take());
    let stderr = read_pipe(child.stderr.take());
    Output {
        status: wait(&mut child),
        stdout: stdout.join().unwrap(),
        stderr: stderr.join().unwrap(),
    }
}

/// Runs a command to its end, at most until the timeout.
pub fn output(command: &mut Command) -> Output {
    let piped = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    finish(piped.spawn().unwrap())
}

/// A command that ignores the environment of the test.
pub fn tidings() -> Command {
    let mut command = Command::new(BINARY);
    for name in [
        "TIDINGS_ADDR",
        "TIDINGS_TOKEN",
        "TIDINGS_TOKEN_FILE",
        "TIDINGS_CACERT",
        "TIDINGS_CAPATH",
        "TIDINGS_CLIENT_CERT",
        "TIDINGS_CLIENT_KEY",
        "TIDINGS_TLS_SERVER_NAME",
        "TIDINGS_NAMESPACE",
        "NO_COLOR",
    ] {
        command.env_remove(name);
    }
    // With the default port, agents of unrelated tests would join the same pool. Tests of a pool enable it with
    // --gossip.
    command.env("TIDINGS_SERF_BIND", "off");
    // The receivers of the tests listen on loopback.
    command.env("TIDINGS_DELIVERY_ALLOW", "127.0.0.0/8");
    command
}

/// An agent with its data directory. It is killed on drop, not stopped.
pub struct Agent {
    child: Child,
    data_dir: PathBuf,
    pub address: String,
    /// The address for other servers, if this is a server of a cluster.
    pub peer: Option<String>,
}

impl Agent {
    pub fn start(data_dir: &Path) -> Self {
        Self::start_at(data_dir, "127.0.0.1:0")
    }

    /// Starts an agent at this address. If another process briefly uses the port of an agent that was killed, retries
    /// until it is free.
    pub fn start_at(data_dir: &Path, http: &str) -> Self {
        let started = Instant::now();
        loop {
            match Self::try_start_at(data_dir, http) {
                Ok(agent) => return agent,
                Err(printed)
                    if printed.contains("cannot listen on") && started.elapsed() < TIMEOUT =>
                {
                    thread::sleep(Duration::from_millis(100));
                }
                Err(printed) => panic!("the agent ended: {printed}"),
            }
        }
    }

    /// The error is the log of an agent that failed to start.
    fn try_start_at(data_dir: &Path, http: &str) -> Result<Self, String> {
        let agent = Self::spawn(data_dir, &["--dev", "--http", http])?;
        agent.wait_until_ready();
        Ok(agent)
    }

    /// Starts an agent with these flags, and returns when it listens, ready or not. Its output is in `agent.out` of the
    /// data directory, its log in `agent.log`. The error is the log of an agent that failed to start.
    pub fn spawn(data_dir: &Path, flags: &[&str]) -> Result<Self, String> {
        Self::spawn_with_variables(data_dir, flags, &[])
    }

    /// Like [`spawn`](Self::spawn), with more environment variables.
    pub fn spawn_with_variables(
        data_dir: &Path,
        flags: &[&str],
        variables: &[(&str, &str)],
    ) -> Result<Self, String> {
        std::fs::create_dir_all(data_dir).unwrap();
        let log = data_dir.join("agent.log");
        let mut child = tidings()
            .envs(variables.iter().copied())
            .arg("agent")
            .args(flags)
            .arg("--data-dir")
            .arg(data_dir)
            .stdin(Stdio::null())
            .stdout(File::create(data_dir.join("agent.out")).unwrap())
            .stderr(File::create(&log).unwrap())
            .spawn()
            .unwrap();
        let file = data_dir.join("listening.json");
        let pid = child.id();
        let (address, peer) = eventually("the agent to listen", || {
            if let Some(status) = child.try_wait().unwrap() {
                let printed = std::fs::read_to_string(&log).unwrap_or_default();
                return Some(Err(format!("{status}: {printed}")));
            }
            let text = std::fs::read(&file).ok()?;
            let value: Value = serde_json::from_slice(&text).ok()?;
            // A killed agent leaves its file behind.
            (value["pid"] == pid).then(|| {
                let text = |name: &str| value[name].as_str().map(str::to_owned);
                Ok((text("http").unwrap(), text("peer")))
            })
        })?;
        Ok(Self {
            child,
            data_dir: data_dir.to_owned(),
            address,
            peer,
        })
    }

    pub fn wait_until_ready(&self) {
        eventually("the agent to be ready", || {
            self.run(&["status"])
                .stdout
                .starts_with(self.ready().as_bytes())
                .then_some(())
        });
    }

    /// Waits until the indexer has read the first segment, which is sealed. Otherwise the indexer could find damage
    /// there before the test's request does.
    pub fn wait_for_first_index(&self) {
        let file = self.data_dir().join(format!("index/{:020}.index", 1));
        eventually("the index of the first segment", || {
            file.exists().then_some(())
        });
    }

    /// The output so far.
    pub fn printed(&self) -> String {
        std::fs::read_to_string(self.data_dir.join("agent.out")).unwrap()
    }

    /// Sends SIGTERM, and waits for the agent to end successfully.
    pub fn stop(mut self) {
        let pid = rustix::process::Pid::from_child(&self.child);
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
        let status = wait(&mut self.child);
        assert!(status.success(), "{status}: {}", self.log());
    }

    /// Waits for the agent to end with a failure, and returns its log.
    pub fn wait_for_failure(mut self) -> String {
        let status = wait(&mut self.child);
        assert!(!status.success(), "{status}");
        self.log()
    }

    /// The log so far.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.data_dir.join("agent.log")).unwrap_or_default()
    }

    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// A listen address from the file `listening.json`.
    pub fn listen_address(&self, what: &str) -> String {
        let text = std::fs::read(self.data_dir.join("listening.json")).unwrap();
        let value: Value = serde_json::from_slice(&text).unwrap();
        value[what].as_str().expect(what).to_owned()
    }

    /// The response of `/v1/status`.
    pub fn status(&self) -> Value {
        serde_json::from_str(&self.ok(&["status", "--output", "json"])).unwrap()
    }

    fn ready(&self) -> String {
        format!("http://{} is ready", self.address)
    }

    /// The most memory that the agent has used so far, in bytes.
    pub fn peak_memory(&self) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.child.id())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
        let kib = line.unwrap().trim().trim_end_matches(" kB");
        kib.parse::<u64>().unwrap() * 1024
    }

    /// Kills the agent, and restarts it with the same data directory and port.
    pub fn crash_and_restart(mut self) -> Self {
        self.kill();
        let (data_dir, address) = (self.data_dir.clone(), self.address.clone());
        Self::start_at(&data_dir, &address)
    }

    /// Kills the agent, and starts another one with a new data directory on the same port.
    pub fn crash_and_restart_on(mut self, data_dir: &Path) -> Self {
        self.kill();
        Self::start_at(data_dir, &self.address.clone())
    }

    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// A client command for this agent.
    pub fn client(&self, args: &[&str]) -> Command {
        let mut command = tidings();
        command
            .env("TIDINGS_ADDR", format!("http://{}", self.address))
            .args(args)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Runs a command to its end.
    pub fn run(&self, args: &[&str]) -> Output {
        output(&mut self.client(args))
    }

    /// Runs a command that must succeed, and returns its output.
    pub fn ok(&self, args: &[&str]) -> String {
        let output = self.run(args);
        assert!(output.status.success(), "{args:?}: {}", describe(&output));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs a command with this on standard input.
    pub fn run_with_input(&self, args: &[&str], input: &str) -> Output {
        let mut child = self.client(args).stdin(Stdio::piped()).spawn().unwrap();
        let mut stdin = child.stdin.take().unwrap();
        let input = input.to_owned();
        let writer = std::thread::spawn(move || stdin.write_all(input.as_bytes()));
        let output = finish(child);
        writer.join().unwrap().unwrap();
        output
    }

    pub fn start_stream(&self, args: &[&str]) -> StreamProcess {
        let mut child = self.client(args).spawn().unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        let (sender, lines) = mpsc::channel();
        // Reading a pipe has no timeout, but receiving from a channel does.
        thread::spawn(move || {
            for line in stdout.lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    return;
                }
            }
        });
        StreamProcess { child, lines }
    }
}

impl Drop for Agent {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The exit status and the output of a command, for a failed assertion.
pub fn describe(output: &Output) -> String {
    format!(
        "{}\nstdout: {}\nstderr: {}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

/// A running `tidings stream`. Killed when dropped.
pub struct StreamProcess {
    pub child: Child,
    lines: mpsc::Receiver<String>,
}

impl StreamProcess {
    /// Waits for the next lines.
    pub fn take(&mut self, count: usize) -> Vec<String> {
        let mut lines = Vec::with_capacity(count);
        while lines.len() < count {
            match self.lines.recv_timeout(TIMEOUT) {
                Ok(line) => lines.push(line.trim_end().to_owned()),
                Err(error) => panic!("{error}: {} of {count} lines came", lines.len()),
            }
        }
        lines
    }

    /// Standard error, once the process has ended.
    pub fn stderr(&mut self) -> String {
        let mut text = String::new();
        let mut stderr = self.child.stderr.take().unwrap();
        stderr.read_to_string(&mut text).unwrap();
        text
    }

    pub fn signal(&self, signal: rustix::process::Signal) {
        let pid = rustix::process::Pid::from_child(&self.child);
        rustix::process::kill_process(pid, signal).unwrap();
    }
}

impl Drop for StreamProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The index of each frame, and the key of its first event.
pub fn indexes_and_keys(lines: &[String]) -> Vec<(u64, String)> {
    lines
        .iter()
        .map(|line| {
            let frame: Value = serde_json::from_str(line).unwrap();
            let key = frame["Events"][0]["Key"].as_str().unwrap().to_owned();
            (frame["Index"].as_u64().unwrap(), key)
        })
        .collect()
}

/// Lines of events with these keys, without ids.
pub fn event_lines(keys: impl Iterator<Item = u64>) -> String {
    keys.map(|key| {
        format!("{{\"Topic\":\"Count\",\"Type\":\"Counted\",\"Key\":\"{key}\",\"Payload\":{{\"n\":{key}}}}}\n")
    })
    .collect()
}

/// Runs a command that changes a data directory, and checks that the directory's owner owns all files afterwards.
/// If the test runs as root, that is another user, as under systemd.
pub fn keeps_owner(data_dir: &Path, command: impl FnOnce() -> Output) -> Output {
    std::fs::create_dir_all(data_dir).unwrap();
    if rustix::process::geteuid().is_root() {
        std::os::unix::fs::chown(data_dir, Some(65_534), None).unwrap();
    }
    let done = command();
    assert!(done.status.success(), "{}", describe(&done));
    let owner = data_dir.metadata().unwrap().uid().to_string();
    let foreign = output(
        Command::new("find")
            .arg(data_dir)
            .args(["!", "-user", &owner]),
    );
    assert!(
        foreign.status.success() && foreign.stdout.is_empty(),
        "{}",
        describe(&foreign)
    );
    done
}
