//! Servers in temporary directories, which know each other's addresses.

use std::{
    future::Future,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use tempfile::TempDir;
use tidings_archive::ArchiveConfig;
use tidings_encoding::{Index, Limits, NewEvent, Timestamp};
use tidings_raft::{
    DiskLimits, OpenError, PeersConfig, PeersLimits, ProposeError, QueueLimits, Replica,
    ReplicaConfig, TcpTransport, VerifyHistory,
};
use tidings_timeline::{CommandGroup, EntryChange, Outcome, Settings, Stamper};
use tokio::{
    net::TcpListener,
    time::{self, Instant},
};

use crate::cluster::proxy::Proxy;

/// Time limit of every step. Generous, because the machine may be slow and busy.
pub const WAIT_MAX: Duration = Duration::from_secs(180);

pub struct Server {
    pub dir: TempDir,
    pub name: String,
    pub settings: Option<Settings>,
    pub allow_downgrade: bool,
    pub disk: DiskLimits,
    pub archive: Option<ArchiveConfig>,
    pub answer_wait_max: Duration,
    /// Time of its clock, in microseconds since 1970. The clock only changes when a test sets it.
    pub clock: Arc<AtomicI64>,
}

/// Initial time of all clocks.
pub const NOW: i64 = 1_800_000_000_000_000;

impl Server {
    pub fn new(name: &str) -> Server {
        Server {
            dir: tempfile::tempdir().unwrap(),
            name: name.to_owned(),
            settings: None,
            allow_downgrade: false,
            archive: None,
            answer_wait_max: QueueLimits::default().answer_wait_max,
            clock: Arc::new(AtomicI64::new(NOW)),
            disk: DiskLimits {
                free_reserve: 0,
                ..DiskLimits::default()
            },
        }
    }

    /// Creates a server with small history segments, which purges all log entries that a snapshot includes.
    pub fn purging(name: &str, segment_bytes: u64) -> Server {
        let mut server = Server::new(name);
        server.settings = Some(Settings {
            segment_bytes,
            ..Settings::default()
        });
        server.disk.log_entries_kept_for_peers = 0;
        server
    }

    pub fn data_dir(&self) -> PathBuf {
        self.dir.path().join("data")
    }

    /// Sets its clock to the given number of seconds after the initial time.
    pub fn set_clock(&self, seconds: i64) {
        self.clock
            .store(NOW + seconds * 1_000_000, Ordering::Relaxed);
    }

    fn config(&self) -> ReplicaConfig {
        let clock = self.clock.clone();
        let clock = move || Timestamp::from_unix_micros(clock.load(Ordering::Relaxed));
        let mut config = ReplicaConfig::new(self.data_dir(), 0, clock);
        config.node_name = self.name.clone();
        config.settings = self.settings.clone();
        config.allow_downgrade = self.allow_downgrade;
        config.queue.answer_wait_max = self.answer_wait_max;
        config.disk = self.disk.clone();
        config.archive = self.archive.clone();
        config.verify = VerifyHistory::All;
        config
    }

    /// Starts the server on a free port, and returns its address as well.
    pub async fn start(&self, expect: u32, join: &[String]) -> (Replica, String) {
        self.try_start(expect, join, |_| {}).await.unwrap()
    }

    /// Like [`Server::start`], with an adjusted configuration.
    pub async fn try_start(
        &self,
        expect: u32,
        join: &[String],
        adjust: impl FnOnce(&mut PeersConfig),
    ) -> Result<(Replica, String), OpenError> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let mut peers = self.peers(listener, &address, expect, join);
        adjust(&mut peers);
        let replica = Replica::open_with_peers(self.config(), peers).await?;
        Ok((replica, address))
    }

    /// Starts the server behind a proxy, through which the other servers connect to it.
    pub async fn start_behind(&self, proxy: &Proxy, join: &[String]) -> Replica {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        proxy.set_target(listener.local_addr().unwrap());
        let peers = self.peers(listener, &proxy.address, 3, join);
        let replica = Replica::open_with_peers(self.config(), peers).await;
        replica.unwrap()
    }

    fn peers(
        &self,
        listener: TcpListener,
        address: &str,
        expect: u32,
        join: &[String],
    ) -> PeersConfig {
        PeersConfig {
            transport: TcpTransport::shared(listener, address),
            tls: None,
            advertise: address.to_owned(),
            http: format!("http-of-{}", self.name),
            bootstrap_expect: expect,
            join: join.to_vec(),
            standby: false,
            replaces: None,
            version_max: None,
            limits: PeersLimits::default(),
        }
    }
}

#[derive(Default)]
pub struct Cluster {
    pub servers: Vec<Server>,
    pub replicas: Vec<Replica>,
    pub addresses: Vec<String>,
}

impl Cluster {
    /// Starts a cluster of three servers. Two of them know the address of the first.
    pub async fn of_three() -> Cluster {
        Cluster::of(["a", "b", "c"].map(Server::new)).await
    }

    /// Starts a cluster of these servers.
    pub async fn of(servers: [Server; 3]) -> Cluster {
        let mut cluster = Cluster::default();
        for server in servers {
            let first: Vec<String> = cluster.addresses.iter().take(1).cloned().collect();
            let (replica, address) = server.start(3, &first).await;
            cluster.add(server, replica, address);
        }
        for replica in &cluster.replicas {
            in_time("the cluster has formed", replica.ready()).await;
        }
        cluster
    }

    pub fn add(&mut self, server: Server, replica: Replica, address: String) {
        self.servers.push(server);
        self.replicas.push(replica);
        self.addresses.push(address);
    }

    /// Returns the position of the leader.
    pub async fn leader(&self) -> usize {
        let leads = || self.replicas.iter().position(Replica::is_leader);
        until("there is a leader", || leads().is_some()).await;
        leads().unwrap_or(0)
    }

    /// Waits until all servers have applied everything, and checks that their histories are identical.
    pub async fn check_identical_histories(&self) {
        let newest = |replica: &Replica| replica.state().index;
        let most = self.replicas.iter().map(newest).max().unwrap();
        for replica in &self.replicas {
            until("all servers have caught up", || newest(replica) >= most).await;
        }
        for replica in &self.replicas {
            replica.sync_history().unwrap();
        }
        let first = history(&self.servers[0]);
        assert!(!first.is_empty());
        for server in &self.servers[1..] {
            assert!(history(server) == first, "server {} differs", server.name);
        }
    }

    pub async fn shutdown(self) {
        for replica in &self.replicas {
            in_time("shutdown", replica.shutdown()).await;
        }
    }
}

/// Awaits `future`, and panics after [`WAIT_MAX`].
pub async fn in_time<T>(what: &str, future: impl Future<Output = T>) -> T {
    match time::timeout(WAIT_MAX, future).await {
        Ok(value) => value,
        Err(_) => panic!("{what}: not within {WAIT_MAX:?}"),
    }
}

/// Polls until a condition is true.
pub async fn until(what: &str, condition: impl Fn() -> bool) {
    in_time(what, async {
        while !condition() {
            time::sleep(Duration::from_millis(5)).await;
        }
    })
    .await;
}

/// A group that publishes one event with an ID.
pub fn publish(key: &str) -> CommandGroup {
    publish_bytes(key, 1)
}

/// A group that publishes one event of about `bytes` bytes with an ID.
pub fn publish_bytes(key: &str, bytes: usize) -> CommandGroup {
    let zeros = "0".repeat(bytes);
    let json = format!(
        r#"{{"Topic":"Job","Type":"JobRegistered","Key":"{key}","Id":"{key}","Payload":{{"n":"{zeros}"}}}}"#
    );
    let event = NewEvent::parse(json.as_bytes()).unwrap();
    let mut group = CommandGroup::new();
    let mut stamper = Stamper::new("n", "test", 1);
    group
        .publish(&[event], &mut stamper, &Limits::default())
        .unwrap();
    group
}

/// A group that writes one entry of the state.
pub fn put(key: &str) -> CommandGroup {
    let json = format!(r#"{{"Topic":"Node","Type":"Changed","Key":"{key}"}}"#);
    let event = &NewEvent::parse(json.as_bytes()).unwrap();
    let (mut group, cas) = (CommandGroup::new(), None);
    let mut stamper = Stamper::new("n", "test", 1);
    let change = EntryChange { cas, event };
    group
        .put_entry(change, &mut stamper, &Limits::default())
        .unwrap();
    group
}

/// Publishes one event. Retries while there is no leader.
pub async fn publish_one(replica: &Replica, key: &str) -> Index {
    publish_one_sized(replica, key, 1).await
}

/// Publishes one event of about `bytes` bytes.
pub async fn publish_one_sized(replica: &Replica, key: &str, bytes: usize) -> Index {
    let outcomes = propose(replica, || publish_bytes(key, bytes)).await;
    match outcomes[..] {
        [Outcome::Published { index } | Outcome::Duplicate { index }] => index,
        _ => panic!("not published: {outcomes:?}"),
    }
}

/// Proposes a group. Retries after an election, which a busy machine can cause at any time.
pub async fn propose(replica: &Replica, group: impl Fn() -> CommandGroup) -> Vec<Outcome> {
    let begun = Instant::now();
    loop {
        match in_time("an answer", replica.propose(group())).await {
            Ok(outcomes) => return outcomes,
            Err(ProposeError::NotLeader { .. } | ProposeError::Unknown { .. }) => {
                assert!(begun.elapsed() < WAIT_MAX, "no leader accepts the group");
                time::sleep(Duration::from_millis(20)).await;
            }
            Err(error) => panic!("{error}"),
        }
    }
}

/// Returns the names and contents of a server's history segments.
pub fn history(server: &Server) -> Vec<(String, Vec<u8>)> {
    let mut files: Vec<_> = std::fs::read_dir(server.data_dir().join("history"))
        .unwrap()
        .map(|file| file.unwrap().path())
        .filter(|path| path.extension().is_some_and(|kind| kind == "ndjson"))
        .filter_map(|path| {
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            match std::fs::read(path) {
                Ok(bytes) => Some((name, bytes)),
                // Retention may have removed the file meanwhile.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
                Err(error) => panic!("{error}"),
            }
        })
        .collect();
    files.sort();
    files
}

/// Counts the events with `key` in a server's history.
pub fn count(server: &Server, key: &str) -> usize {
    let key = format!(r#""Key":"{key}""#);
    history(server)
        .iter()
        .map(|(_, bytes)| String::from_utf8_lossy(bytes).matches(&key).count())
        .sum()
}
