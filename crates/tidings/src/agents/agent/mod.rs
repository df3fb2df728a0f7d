//! `tidings agent`: runs an agent until it receives SIGINT or SIGTERM.

mod banner;
mod demo;

use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::Context as _;
use futures_util::StreamExt as _;
use tidings_agent::{Agent, Demo, Layers, LoadedConfig, Logging, StopSignals, reloads};

use crate::options::config_layers::config_layers;
use crate::program::version;
use crate::terminal::printable::printable;
use banner::Protection;
use demo::DemoArgs;

/// Run an agent.
#[derive(Clone, Debug, clap::Args)]
pub struct AgentArgs {
    /// Configuration file, or a directory whose *.toml files are read in alphabetical order
    /// (repeatable; later files override earlier ones)
    #[arg(long, value_name = "FILE|DIR")]
    pub config: Vec<PathBuf>,
    /// Start a server for development: with data in a temporary directory that is deleted on exit, and
    /// with free ports if the default ones are in use
    #[arg(long)]
    pub dev: bool,

    #[command(flatten)]
    pub demo: DemoArgs,

    /// Listen address of the HTTP API; port 0 selects a free port [default: 127.0.0.1:7480]
    #[arg(long, value_name = "ADDR")]
    pub http: Option<String>,

    /// Data directory [default: /var/lib/tidings]
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<String>,

    /// Run as a server: store the timeline, replicated among all servers of the cluster
    #[arg(long)]
    pub server: bool,

    /// Number of new servers that form a cluster together; must be the same on each of them. With 1, the
    /// server starts a cluster alone, and others can join it later
    #[arg(long, value_name = "N", requires = "server")]
    pub bootstrap_expect: Option<String>,

    /// Gossip address of any member of the pool, or peer address of any server; the agent discovers the
    /// others (repeatable). Without --server, the agent becomes a relay: it stores no timeline and
    /// forwards to the servers
    #[arg(long, value_name = "HOST:PORT", num_args = 1..)]
    pub join: Vec<String>,

    /// Listen address for other servers; port 0 selects a free port [default: 127.0.0.1:7481]
    #[arg(long, value_name = "ADDR")]
    pub peer: Option<String>,

    /// Listen address for gossip, which other members join; port 0 selects a free port, "off" disables
    /// the pool [default: 127.0.0.1:7946]
    #[arg(long, value_name = "ADDR")]
    pub gossip: Option<String>,

    /// Listen address of Serf's RPC, for `tidings members`, the serf command and similar clients; "off"
    /// disables it [default: 127.0.0.1:7373]
    #[arg(long, value_name = "ADDR")]
    pub serf_rpc: Option<String>,

    /// Script to run on events of the pool, as in Serf, or of the timeline, for example
    /// user:deploy=./deploy.sh or topic:Volume=./notify.sh (repeatable)
    #[arg(long, value_name = "[FILTER=]SCRIPT")]
    pub event_handler: Vec<String>,

    /// Configuration file of a Serf agent, in JSON
    #[arg(long, value_name = "FILE")]
    pub serf_config: Option<String>,

    /// Unix socket on which local programs submit events; "off" disables it (repeatable)
    /// [default: /run/tidings/events.sock, or events.sock in a non-default data directory]
    #[arg(long, value_name = "PATH")]
    pub socket: Vec<String>,

    /// IP address and port on which to receive events of GlusterFS's daemons, which send to port 55555
    /// (repeatable)
    #[arg(long, value_name = "ADDR")]
    pub gluster_udp: Vec<String>,

    /// Follow the Kubernetes cluster of kubectl's current context, or the one that this Pod runs in
    #[arg(long)]
    pub kubernetes: bool,

    /// Follow the Nomad cluster that the nomad command uses, with NOMAD_ADDR, NOMAD_TOKEN, NOMAD_CACERT and
    /// its other variables; settings in the table nomad override them
    #[arg(long)]
    pub nomad: bool,

    /// Listen address that serves only deliveries to inboxes, so that the HTTP API need not be exposed
    #[arg(long, value_name = "ADDR")]
    pub inbox_listen: Option<String>,

    /// Name of this node [default: the hostname]
    #[arg(long, value_name = "NAME")]
    pub node: Option<String>,
}

impl AgentArgs {
    /// The configuration: flags override environment variables, which override files.
    pub fn layers(&self) -> Layers {
        let mut layers = config_layers(&self.config)
            .dev(self.dev)
            .demo(self.demo.is_demo)
            .nomad(self.nomad);
        let switch = |is_set: bool| is_set.then(|| "true".to_owned());
        let list = |all: &[String], separator| (!all.is_empty()).then(|| all.join(separator));
        let (server, kubernetes) = (switch(self.server), switch(self.kubernetes));
        let (join, handlers) = (list(&self.join, " "), list(&self.event_handler, "\n"));
        let (sockets, udp) = (list(&self.socket, "\n"), list(&self.gluster_udp, "\n"));
        let expect = &self.bootstrap_expect;
        for (flag, key, value) in [
            ("--http", "http.address", &self.http),
            ("--data-dir", "node.data_dir", &self.data_dir),
            ("--node", "node.name", &self.node),
            ("--server", "server.enabled", &server),
            ("--bootstrap-expect", "server.bootstrap_expect", expect),
            ("--kubernetes", "kubernetes.enabled", &kubernetes),
            ("--peer", "peers.address", &self.peer),
            ("--join", "peers.join", &join),
            ("--inbox-listen", "inboxes.address", &self.inbox_listen),
            ("--gossip", "serf.bind", &self.gossip),
            ("--serf-rpc", "serf.rpc_addr", &self.serf_rpc),
            ("--event-handler", "serf.event_handlers", &handlers),
            ("--socket", "socket.paths", &sockets),
            ("--gluster-udp", "gluster.udp", &udp),
            ("--serf-config", "serf.config_file", &self.serf_config),
        ] {
            if let Some(value) = value {
                layers = layers.flag(flag, key, value.clone());
            }
        }
        layers
    }
}

/// Runs the agent until a signal stops it.
///
/// # Errors
///
/// If the configuration is invalid, the agent cannot start, or it fails permanently.
pub fn run(args: AgentArgs) -> anyhow::Result<ExitCode> {
    #[cfg(target_os = "linux")]
    crate::process::program_memory::limit_arenas();
    let layers = args.layers();
    let mut loaded = layers.load()?;
    loaded.config.node.commit = version::commit();
    let demo = args.demo.demo(&loaded)?;
    let logging = Logging::install(&loaded.config.log).context("cannot initialize logging")?;
    loaded.log_warnings();

    // Requests and streams are short tasks that wait for sockets. One core stays free for threads that
    // wait for disks (the flusher of the log, readers of old history) and for the kernel's network
    // stack. With two cores, one worker remains: it carries an event from its connection through the
    // engine to its readers without a thread switch, each of which costs a third of an fsync. Tokio's
    // default intervals are fine: a worker polls for I/O every 61 tasks, and whenever a long task yields.
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let workers = cores.saturating_sub(1).max(1);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(workers)
        .thread_name("tidings")
        .enable_all()
        .build()
        .context("cannot start the runtime")?;
    let result = runtime.block_on(serve(args.dev, demo, layers, loaded, logging));
    // The agent has already shut down everything that matters. Do not wait for threads that still read
    // old history for a disconnected client.
    runtime.shutdown_background();
    result.map(|()| ExitCode::SUCCESS)
}

async fn serve(
    dev: bool,
    demo: Option<Demo>,
    layers: Layers,
    loaded: LoadedConfig,
    logging: Logging,
) -> anyhow::Result<()> {
    // Handle signals before opening any file, so that one during a long recovery still stops cleanly.
    let stop = StopSignals::install().context("cannot install signal handlers")?;
    let reload = reloads(layers).context("cannot install signal handlers")?;
    let mut shutdown = std::pin::pin!(stop.stop());
    let protection = Protection::new(&loaded.config.http);
    let nomad = &loaded.config.nomad;
    let follows_nomad = !nomad.addresses.is_empty() || !nomad.clusters.is_empty();
    let follows_cluster = follows_nomad || loaded.config.kubernetes.enabled == Some(true);
    let agent = tokio::select! {
        agent = Agent::start_with_logging(loaded.config, Some(logging)) => agent?,
        () = &mut shutdown => return Ok(()),
    };
    let banner = banner::render(&agent, dev, follows_cluster, &protection);
    write_stdout(&banner);
    #[cfg(target_os = "linux")]
    crate::process::program_memory::keep_returning();
    let mut progress = std::pin::pin!(agent.startup_progress().fuse());
    let (started, url) = (Instant::now(), banner::client_url(agent.listening()));
    let demo = demo.inspect(|_| write_stdout(demo::FILLING));
    let demo = futures_util::stream::iter(demo.map(|demo| agent.run_demo(demo)));
    let mut demo = std::pin::pin!(demo.flatten().fuse());
    let mut running = std::pin::pin!(agent.run(shutdown, reload));
    loop {
        tokio::select! {
            ended = &mut running => return Ok(ended?),
            Some(stored) = demo.next() => match stored {
                Ok(events) => write_stdout(&demo::stored(events, started.elapsed(), &url)),
                // The agent keeps running, so that the user can still explore the stored events.
                Err(error) => eprintln!("the demo has stopped: {:#}", anyhow::Error::from(error)),
            },
            Some(sentence) = progress.next() => {
                // It can contain the names of other servers.
                write_stdout(&format!("{}\n", printable(&sentence)));
            }
        }
    }
}

/// Ignores errors: the agent keeps running if its standard output is closed.
fn write_stdout(text: &str) {
    let mut out = std::io::stdout().lock();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}
