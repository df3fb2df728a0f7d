//! An agent, real or ours, and the command that controls it.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{File, OpenOptions};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;
use tidings_interop::{process, unused_address, unused_ip};

use crate::serf::handler_log::HandlerLog;
use crate::serf::program::Program;
use crate::serf::waiting::await_that;

/// How to start an agent.
pub struct NodeOptions {
    program: Program,
    name: String,
    arguments: Vec<String>,
    rpc_auth: Option<String>,
    address: SocketAddr,
    rpc: SocketAddr,
    folder: TempDir,
    recorder: Option<HandlerLog>,
}

/// A running agent. Dropping it kills the process.
pub struct Node {
    options: NodeOptions,
    child: Child,
}

/// Output and exit code of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommandOutput {
    /// Its exit code.
    pub code: i32,
    /// Its standard output.
    pub stdout: String,
    /// Its standard error.
    pub stderr: String,
}

/// A member, as an agent reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    /// `alive`, `leaving`, `left` or `failed`.
    pub status: String,
    /// `IP:PORT`
    pub address: String,
    /// Its tags.
    pub tags: BTreeMap<String, String>,
}

/// Waits until each of these agents sees all of them alive.
#[track_caller]
pub fn await_pool(nodes: &[&Node]) {
    for node in nodes {
        await_that(&format!("{} sees all members", node.name()), || {
            let members = node.members();
            let is_alive = |node: &&Node| {
                let member = members.get(node.name());
                member.is_some_and(|member| member.status == "alive")
            };
            nodes.iter().all(is_alive)
        });
    }
}

// === impl NodeOptions ===

impl NodeOptions {
    /// An agent at an unused address.
    pub fn new(program: Program, name: &str) -> Self {
        let ip = unused_ip();
        let folder = tempfile::tempdir().unwrap();
        Self {
            program,
            name: name.to_owned(),
            arguments: Vec::new(),
            rpc_auth: None,
            address: unused_address(ip).unwrap(),
            rpc: unused_address(ip).unwrap(),
            folder,
            recorder: None,
        }
    }

    /// Adds flags.
    pub fn with<S: AsRef<str>>(mut self, arguments: &[S]) -> Self {
        self.arguments.extend(
            arguments
                .iter()
                .map(|argument| argument.as_ref().to_owned()),
        );
        self
    }

    /// The agent joins this one when it starts.
    pub fn joining(self, node: &Node) -> Self {
        let address = node.address().to_string();
        self.with(&["-join", &address])
    }

    /// The agent runs a script for these events.
    pub fn handling(self, events: &str, script: &str) -> Self {
        self.with(&["-event-handler", &format!("{events}={script}")])
    }

    /// The agent logs these events, see [`Node::handler_log`].
    pub fn logging(mut self, events: &str) -> Self {
        let recorder = HandlerLog::new(self.folder.path());
        let handler = recorder.handler();
        self.recorder = Some(recorder);
        self.handling(events, &handler)
    }

    /// The agent uses this configuration file.
    pub fn configured(self, config: &Value) -> Self {
        let file = self.folder.path().join("config.json");
        std::fs::write(&file, config.to_string()).unwrap();
        self.with(&["-config-file", file.to_str().unwrap()])
    }

    /// The agent requires this key from RPC clients.
    pub fn with_rpc_key(mut self, rpc_auth: &str) -> Self {
        self.rpc_auth = Some(rpc_auth.to_owned());
        self.configured(&serde_json::json!({ "rpc_auth": rpc_auth }))
    }

    /// The folder for files of the agent.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// The gossip address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Starts the agent, and waits until it has joined.
    #[track_caller]
    pub fn start(self) -> Node {
        let child = self.spawn();
        let mut node = Node {
            options: self,
            child,
        };
        node.await_running();
        node
    }

    /// Starts the agent, and waits until it fails. Returns exit code and log.
    #[track_caller]
    pub fn start_expecting_failure(self) -> CommandOutput {
        let child = self.spawn();
        let mut node = Node {
            options: self,
            child,
        };
        let code = node.await_exit();
        CommandOutput {
            code,
            stdout: node.log(),
            stderr: String::new(),
        }
    }

    fn spawn(&self) -> Child {
        let open = || -> File {
            let log = self.folder.path().join("log");
            OpenOptions::new()
                .create(true)
                .append(true)
                .open(log)
                .unwrap()
        };
        let mut command = self.program.command(self.folder.path());
        command
            .arg("agent")
            .args(["-node", &self.name])
            .args(["-bind", &self.address.to_string()])
            .args(["-rpc-addr", &self.rpc.to_string()])
            .args(&self.arguments)
            .current_dir(self.folder.path())
            .stdin(Stdio::null())
            .stdout(open())
            .stderr(open());
        command.spawn().unwrap()
    }
}

// === impl Node ===

impl Node {
    /// A real agent.
    pub fn real(name: &str) -> NodeOptions {
        NodeOptions::new(Program::Real, name)
    }

    /// Our agent.
    pub fn ours(name: &str) -> NodeOptions {
        NodeOptions::new(Program::Ours, name)
    }

    /// Its name.
    pub fn name(&self) -> &str {
        &self.options.name
    }

    /// The gossip address.
    pub fn address(&self) -> SocketAddr {
        self.options.address
    }

    /// The RPC address.
    pub fn rpc(&self) -> SocketAddr {
        self.options.rpc
    }

    /// The process ID.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// The folder for files of the agent.
    pub fn folder(&self) -> &Path {
        self.options.folder.path()
    }

    /// The log since the first start.
    pub fn log(&self) -> String {
        let log = std::fs::read(self.folder().join("log")).unwrap_or_default();
        String::from_utf8_lossy(&log).into_owned()
    }

    /// The events that its handler has logged.
    pub fn handler_log(&self) -> &HandlerLog {
        self.options
            .recorder
            .as_ref()
            .expect("the agent logs events")
    }

    /// Runs the real `serf` command for this agent.
    pub fn serf<S: AsRef<str>>(&self, arguments: &[S]) -> CommandOutput {
        self.serf_by(Program::Real, arguments)
    }

    /// Runs a `serf` command for this agent.
    pub fn serf_by<S: AsRef<str>>(&self, program: Program, arguments: &[S]) -> CommandOutput {
        let mut command = self.command(program);
        command.args(arguments.iter().map(AsRef::as_ref));
        CommandOutput::of(&mut command)
    }

    /// A `serf` command with the RPC address of this agent.
    pub fn command(&self, program: Program) -> Command {
        let mut command = program.command(self.folder());
        command.env("SERF_RPC_ADDR", self.rpc().to_string());
        if let Some(key) = &self.options.rpc_auth {
            command.env("SERF_RPC_AUTH", key);
        }
        command
    }

    /// Runs the real command, which must succeed. Returns its standard output.
    #[track_caller]
    pub fn serf_succeeds<S: AsRef<str>>(&self, arguments: &[S]) -> String {
        let output = self.serf(arguments);
        let arguments: Vec<&str> = arguments.iter().map(AsRef::as_ref).collect();
        assert_eq!(
            output.code,
            0,
            "serf {arguments:?} at {}: {output:?}",
            self.name()
        );
        output.stdout
    }

    /// All members that the agent knows.
    #[track_caller]
    pub fn members(&self) -> BTreeMap<String, Member> {
        let text = self.serf_succeeds(&["members", "-format=json"]);
        let output: Value = serde_json::from_str(&text).unwrap();
        let members = output["members"].as_array().into_iter().flatten();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        members
            .map(|member| {
                let tags = member["tags"].as_object().into_iter().flatten();
                let seen = Member {
                    status: text(&member["status"]),
                    address: text(&member["addr"]),
                    tags: tags
                        .map(|(name, value)| (name.clone(), text(value)))
                        .collect(),
                };
                (text(&member["name"]), seen)
            })
            .collect()
    }

    /// The status of a member, or an empty string if the agent does not know it.
    #[track_caller]
    pub fn status_of(&self, member: &str) -> String {
        let members = self.members();
        members
            .get(member)
            .map(|member| member.status.clone())
            .unwrap_or_default()
    }

    /// Waits until the agent reports this status of a member.
    #[track_caller]
    pub fn await_status(&self, member: &str, status: &str) {
        await_that(
            &format!("{} reports {member} as {status:?}", self.name()),
            || self.status_of(member) == status,
        );
    }

    /// Waits until the log contains this text.
    #[track_caller]
    pub fn await_log(&self, text: &str) {
        await_that(&format!("{} logs {text:?}", self.name()), || {
            self.log().contains(text)
        });
    }

    /// A number in the section `serf` of `serf info`.
    #[track_caller]
    pub fn statistic(&self, name: &str) -> u64 {
        let text = self.serf_succeeds(&["info", "-format=json"]);
        let output: Value = serde_json::from_str(&text).unwrap();
        let figure = output["serf"][name]
            .as_str()
            .unwrap_or_else(|| panic!("no {name} in {output}"));
        figure.parse().unwrap()
    }

    /// Sends a signal to the process.
    pub fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.pid())
            .ok()
            .and_then(Pid::from_raw)
            .unwrap();
        kill_process(pid, signal).unwrap();
    }

    /// Kills the agent, so that it cannot notify others.
    pub fn kill(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }

    /// Waits until the agent exits. Returns the exit code.
    #[track_caller]
    pub fn await_exit(&mut self) -> i32 {
        let status = process::wait(&mut self.child).unwrap();
        status.code().expect("the agent was not killed by a signal")
    }

    /// Whether the process is running.
    pub fn is_running(&mut self) -> bool {
        self.child.try_wait().unwrap().is_none()
    }

    /// Starts the agent again at its addresses, after it has exited. It may be another program.
    #[track_caller]
    pub fn restart_as(&mut self, program: Program) {
        self.options.program = program;
        // Keep the log of the previous process apart.
        let log = self.folder().join("log");
        std::fs::rename(&log, log.with_extension("before")).unwrap();
        self.child = self.options.spawn();
        self.await_running();
    }

    #[track_caller]
    fn await_running(&mut self) {
        await_that("the agent runs", || {
            if let Some(status) = self.child.try_wait().unwrap() {
                panic!("{} exited with {status} during its start", self.name());
            }
            // "Serf agent running!" comes before the join, and the agent ignores events from before its join.
            self.log().contains("Log data will now stream")
        });
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // These fail if the agent has already exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            const LINES_SHOWN: usize = 40;
            let log = self.log();
            let lines: Vec<_> = log.lines().collect();
            let mut shown = format!("--- end of the log of {} ---\n", self.name());
            for line in &lines[lines.len().saturating_sub(LINES_SHOWN)..] {
                let _ = writeln!(shown, "{line}");
            }
            eprintln!("{shown}");
        }
    }
}

// === impl CommandOutput ===

impl CommandOutput {
    /// Runs a command to its end.
    pub fn of(command: &mut Command) -> Self {
        let output = process::output(command).unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        Self {
            code: output
                .status
                .code()
                .expect("the command was not killed by a signal"),
            stdout: text(&output.stdout),
            stderr: text(&output.stderr),
        }
    }
}
