//! A real Nomad cluster: servers, and a client node that runs tasks.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tempfile::TempDir;

use crate::{Response, path_from_env, process, request, require_root, unused_address, unused_ip};

/// How long to wait for Nomad, far longer than it needs.
const TIMEOUT: Duration = Duration::from_secs(60);
/// How long the control groups of killed tasks may stay in use.
const CONTROL_GROUPS_TIMEOUT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(50);

/// The variable that names the oldest Nomad that can be installed.
pub const OLDEST_NOMAD: &str = "TIDINGS_OLDEST_NOMAD";

/// How to start the servers.
pub struct NomadOptions {
    /// Variable that names the program.
    pub program: &'static str,
    /// Number of servers.
    pub servers: usize,
    /// Whether ACLs are enabled.
    pub acl_enabled: bool,
    /// Number of events that a server buffers for subscribers.
    pub event_buffer_size: usize,
}

impl Default for NomadOptions {
    fn default() -> NomadOptions {
        NomadOptions {
            program: "TIDINGS_NOMAD",
            servers: 1,
            acl_enabled: false,
            event_buffer_size: 1000,
        }
    }
}

/// A running cluster. Dropping it ends all of its processes and tasks.
pub struct NomadCluster {
    program: PathBuf,
    servers: Vec<NomadProcess>,
    node: Option<NomadProcess>,
    /// The management token, if ACLs are enabled.
    token: Option<String>,
    /// How full the disk must be for the node to delete the files of finished tasks.
    gc_disk_percent: u8,
    folder: TempDir,
}

/// A Nomad process with its addresses.
struct NomadProcess {
    child: Option<Child>,
    name: String,
    http: SocketAddr,
    rpc: SocketAddr,
    serf: SocketAddr,
}

impl NomadProcess {
    fn new(name: String) -> Result<NomadProcess> {
        let ip = unused_ip();
        Ok(NomadProcess {
            child: None,
            name,
            http: unused_address(ip)?,
            rpc: unused_address(ip)?,
            serf: unused_address(ip)?,
        })
    }

    fn configure(&self, folder: &Path, settings: &str) -> Result<()> {
        let (ip, data) = (self.http.ip(), folder.join(&self.name));
        let ports = [&self.http, &self.rpc, &self.serf].map(SocketAddr::port);
        let [http, rpc, serf] = ports;
        let text = format!(
            "name = {:?}\n\
             data_dir = {data:?}\n\
             bind_addr = \"{ip}\"\n\
             advertise {{\n http = \"{ip}\"\n rpc = \"{ip}\"\n serf = \"{ip}\"\n}}\n\
             ports {{\n http = {http}\n rpc = {rpc}\n serf = {serf}\n}}\n\
             disable_update_check = true\n\
             # Otherwise it sends requests to any Consul on this machine.\n\
             consul {{\n address = \"unix:///nonexistent\"\n}}\n\
             {settings}",
            self.name
        );
        fs::write(self.config(folder), text)?;
        Ok(())
    }

    fn config(&self, folder: &Path) -> PathBuf {
        folder.join(format!("{}.hcl", self.name))
    }

    /// Starts the process in its own PID and mount namespaces, so that no task and no mount can outlive it.
    fn launch(&mut self, program: &Path, folder: &Path, programs: &[&Path]) -> Result<()> {
        require_root()?;
        let path = std::env::var_os("PATH").unwrap_or_default();
        let paths = programs.iter().map(|it| it.to_path_buf());
        let paths = std::env::join_paths(paths.chain(std::env::split_paths(&path)))?;
        let log = File::create(folder.join(format!("{}.log", self.name)))?;
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "--pid", "--mount-proc", "--fork", "--kill-child"])
            .arg(program)
            .args(["agent", "-config"])
            .arg(self.config(folder))
            .env("PATH", paths)
            // A killed Nomad leaves the sockets of its plugins there.
            .env("TMPDIR", folder)
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log);
        self.child = Some(command.spawn().context("cannot run unshare")?);
        Ok(())
    }

    fn get(&self, target: &str, token: Option<&str>) -> Result<Value> {
        let token = token.map(|token| ("X-Nomad-Token", token));
        request(self.http, "GET", target, token.as_slice(), b"")?.json()
    }

    fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // These fail if the process has already exited.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for NomadProcess {
    fn drop(&mut self) {
        self.kill();
    }
}

impl NomadCluster {
    /// Starts a server and a client node.
    pub fn start() -> Result<NomadCluster> {
        let mut nomad = NomadCluster::start_servers(&NomadOptions::default())?;
        nomad.start_node(&[], &BTreeMap::new())?;
        Ok(nomad)
    }

    /// Like [`NomadCluster::start`], with a node that regards its disk as full, and deletes the files of an allocation as
    /// soon as it has ended.
    pub fn start_with_full_disk() -> Result<NomadCluster> {
        let mut nomad = NomadCluster::start_servers(&NomadOptions::default())?;
        nomad.gc_disk_percent = 1;
        nomad.start_node(&[], &BTreeMap::new())?;
        Ok(nomad)
    }

    /// Starts servers without a client node.
    pub fn start_servers(options: &NomadOptions) -> Result<NomadCluster> {
        let servers =
            (0..options.servers).map(|number| NomadProcess::new(format!("server-{number}")));
        let mut nomad = NomadCluster {
            program: path_from_env(options.program)?,
            servers: servers.collect::<Result<_>>()?,
            node: None,
            token: None,
            gc_disk_percent: 100,
            folder: tempfile::tempdir()?,
        };
        let others: Vec<_> = nomad.servers.iter().map(|it| it.serf.to_string()).collect();
        let settings = format!(
            "server {{\n enabled = true\n bootstrap_expect = {}\n event_buffer_size = {}\n\
             # Otherwise a node that is slow on a busy machine loses its allocations.\n\
             heartbeat_grace = \"10m\"\n\
             server_join {{\n retry_join = {others:?}\n}}\n}}\n\
             acl {{\n enabled = {}\n}}\n",
            options.servers, options.event_buffer_size, options.acl_enabled
        );
        for server in &mut nomad.servers {
            server.configure(nomad.folder.path(), &settings)?;
            server.launch(&nomad.program, nomad.folder.path(), &[])?;
        }
        if options.program == OLDEST_NOMAD {
            nomad.wait_until("a leader", |nomad| {
                let config = nomad.get("/v1/operator/scheduler/configuration");
                match config {
                    Ok(config) => config["SchedulerConfig"].is_object(),
                    // Only a leader checks the token, which does not exist yet.
                    Err(error) => error.to_string().starts_with("status 403"),
                }
            })?;
        } else {
            // Nodes and tasks are accepted only when the servers have signing keys.
            nomad.wait_until("a server with keys", |nomad| {
                let keys = nomad.get("/.well-known/jwks.json");
                keys.is_ok_and(|keys| keys["keys"][0].is_object())
            })?;
        }
        if options.acl_enabled {
            let token = nomad.command(&["acl", "bootstrap", "-json"])?;
            let token: Value = serde_json::from_str(&token)?;
            nomad.token = token["SecretID"].as_str().map(str::to_owned);
        }
        Ok(nomad)
    }

    /// Starts the client node. `programs` are folders to add to its `PATH`. `chroot` maps files of this machine to
    /// their paths in the file system of isolated tasks.
    pub fn start_node(
        &mut self,
        programs: &[&Path],
        chroot: &BTreeMap<String, String>,
    ) -> Result<()> {
        let mut node = NomadProcess::new("node".to_owned())?;
        let servers: Vec<_> = self.servers.iter().map(|it| it.rpc.to_string()).collect();
        let chroot = chroot
            .iter()
            .map(|(from, to)| format!("{from:?} = {to:?}\n"));
        let chroot: String = chroot.collect();
        let settings = format!(
            "client {{\n enabled = true\n servers = {servers:?}\n network_interface = \"lo\"\n\
             gc_max_allocs = 1000\n\
             # Otherwise it deletes logs early on a machine whose disk is nearly full.\n\
             gc_disk_usage_threshold = {}\n gc_inode_usage_threshold = 100\n\
             chroot_env {{\n{chroot}}}\n\
             # Otherwise it sends requests to the metadata services of cloud providers.\n\
             options = {{ \"fingerprint.denylist\" = \"env_aws,env_gce,env_azure,env_digitalocean\" }}\n}}\n\
             plugin \"raw_exec\" {{\n config {{\n enabled = true\n}}\n}}\n\
             acl {{\n enabled = {}\n}}\n",
            self.gc_disk_percent,
            self.token.is_some()
        );
        node.configure(self.folder.path(), &settings)?;
        node.launch(&self.program, self.folder.path(), programs)?;
        self.node = Some(node);
        self.wait_until("a node that is ready", |nomad| {
            let nodes = nomad.get("/v1/nodes");
            nodes.is_ok_and(|nodes| nodes[0]["Status"] == "ready")
        })
    }

    /// The HTTP URLs of the servers.
    pub fn addresses(&self) -> Vec<String> {
        let servers = self.servers.iter();
        servers.map(|it| format!("http://{}", it.http)).collect()
    }

    /// The HTTP URL of the first running server.
    pub fn url(&self) -> Result<String> {
        Ok(format!("http://{}", self.running_server()?.http))
    }

    /// The HTTP URL of the client node.
    pub fn node_address(&self) -> Result<String> {
        let node = self.node.as_ref().context("there is no client node")?;
        Ok(format!("http://{}", node.http))
    }

    /// The folder in which the client node keeps allocations.
    pub fn alloc_dir(&self) -> PathBuf {
        self.folder.path().join("node/alloc")
    }

    /// Kills a server.
    pub fn kill_server(&mut self, number: usize) {
        self.servers[number].kill();
    }

    /// Starts a killed server again with its data, and waits until the cluster has a leader.
    pub fn restart_server(&mut self, number: usize) -> Result<()> {
        // The killed process may still be exiting.
        self.wait_until("the server's ports", |nomad| {
            let server = &nomad.servers[number];
            let addresses = [server.http, server.rpc, server.serf];
            addresses.iter().all(|it| TcpListener::bind(it).is_ok())
        })?;
        self.servers[number].launch(&self.program, self.folder.path(), &[])?;
        self.await_leader()
    }

    /// Waits until the cluster has a leader, which the client node reaches.
    pub fn await_leader(&self) -> Result<()> {
        // The first request of a client node that succeeds also ends its backoff of up to a minute.
        let agent = self.node.as_ref().map_or(self.running_server(), Ok)?;
        self.wait_until("a leader", |nomad| {
            agent.get("/v1/nodes", nomad.token.as_deref()).is_ok()
        })
    }

    /// Sends a request to a server. Any status except 200 is an error.
    pub fn request(&self, method: &str, target: &str, body: &[u8]) -> Result<Response> {
        let token = self.token.as_deref().map(|token| ("X-Nomad-Token", token));
        let address = self.running_server()?.http;
        let response = request(address, method, target, token.as_slice(), body)?;
        ensure!(
            response.status == 200,
            "{method} {target}: status {}: {}",
            response.status,
            response.text()
        );
        Ok(response)
    }

    /// Sends a `GET` request to a server.
    pub fn get(&self, target: &str) -> Result<Value> {
        self.running_server()?.get(target, self.token.as_deref())
    }

    /// Runs the `nomad` command and returns its output.
    pub fn command(&self, arguments: &[&str]) -> Result<String> {
        let mut command = Command::new(&self.program);
        command
            .args(arguments)
            .env("NOMAD_ADDR", self.url()?)
            .env("NOMAD_TOKEN", self.token.as_deref().unwrap_or_default());
        let output = process::output(&mut command)?;
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        let stderr = String::from_utf8_lossy(&output.stderr);
        ensure!(
            output.status.success(),
            "nomad {arguments:?}: {stdout}{stderr}"
        );
        Ok(stdout)
    }

    /// Runs a `nomad` command on a file with this text. `job run` returns when the deployment has succeeded.
    pub fn apply(&self, command: &[&str], text: &str) -> Result<()> {
        let mut file = tempfile::NamedTempFile::new()?;
        file.write_all(text.as_bytes())?;
        let file = file.path().to_str().context("the path is not UTF-8")?;
        self.command(&[command, &[file]].concat()).map(|_| ())
    }

    /// Waits until a condition holds.
    pub fn wait_until(&self, what: &str, holds: impl Fn(&NomadCluster) -> bool) -> Result<()> {
        let start = Instant::now();
        while !holds(self) {
            ensure!(
                start.elapsed() < TIMEOUT,
                "waited {TIMEOUT:?} for {what}: {}",
                self.logs()
            );
            sleep(POLL);
        }
        Ok(())
    }

    /// The control groups of the tasks.
    fn control_groups(&self) -> Vec<PathBuf> {
        let allocations = fs::read_dir(self.alloc_dir())
            .into_iter()
            .flatten()
            .flatten();
        let patterns = allocations.flat_map(|it| {
            let name = format!("{}.*", it.file_name().display());
            // Version 1 of control groups has one for each resource.
            ["*/nomad", "nomad.slice/*"].map(|it| format!("/sys/fs/cgroup/{it}/{name}"))
        });
        let found = patterns.filter_map(|it| glob::glob(&it).ok());
        found.flatten().flatten().collect()
    }

    fn running_server(&self) -> Result<&NomadProcess> {
        let mut alive = self.servers.iter().filter(|it| it.child.is_some());
        alive.next().context("no server is running")
    }

    /// The last log lines of each process.
    fn logs(&self) -> String {
        let agents = self.servers.iter().chain(&self.node);
        let end = |agent: &NomadProcess| {
            let log = fs::read_to_string(self.folder.path().join(format!("{}.log", agent.name)));
            let log = log.unwrap_or_default();
            let lines: Vec<_> = log.lines().collect();
            let end = lines[lines.len().saturating_sub(20)..].join("\n");
            format!("\n--- {}\n{end}", agent.name)
        };
        agents.map(end).collect()
    }
}

impl Drop for NomadCluster {
    fn drop(&mut self) {
        if let Some(mut node) = self.node.take() {
            node.kill();
        }
        // A stopped Nomad would remove them, but this one was killed. Its tasks may still be exiting.
        let start = Instant::now();
        loop {
            let left = self.control_groups();
            if left.is_empty() {
                return;
            }
            if start.elapsed() > CONTROL_GROUPS_TIMEOUT {
                eprintln!("cannot remove these control groups: {left:?}");
                return;
            }
            for group in left {
                let _ = fs::remove_dir(group);
            }
            sleep(POLL);
        }
    }
}
