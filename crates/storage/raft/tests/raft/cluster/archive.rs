//! Clusters with a bucket in memory.

use std::{
    sync::{Arc, Mutex, mpsc},
    time::Duration,
};

use tidings_archive::{ArchiveConfig, Catalog, MemoryBucket, Operation};
use tidings_encoding::{DigestFilter, Index};
use tidings_raft::{Recovery, Replica};
use tokio::time::timeout;

use crate::cluster::{
    snapshot_transfer::purge_logs,
    support::{Cluster, Server, WAIT_MAX, in_time, publish_one_sized, until},
};

/// Each event of this size fills a segment.
const SEGMENT_BYTES: usize = 16 << 10;

/// A server that keeps no archived segment on its disk.
fn server(name: &str, bucket: &Arc<MemoryBucket>) -> Server {
    let mut server = Server::purging(name, SEGMENT_BYTES as u64);
    server.archive = Some(ArchiveConfig {
        local_bytes_max: Some(1),
        check_interval: Duration::from_millis(10),
        retry_delay_max: Duration::from_millis(50),
        sweep_interval: Duration::from_millis(100),
        ..ArchiveConfig::new(bucket.clone())
    });
    server
}

async fn start(bucket: &Arc<MemoryBucket>) -> Cluster {
    let cluster = Cluster::of(["a", "b", "c"].map(|name| server(name, bucket))).await;
    until_settings_apply(&cluster.replicas[0]).await;
    cluster
}

async fn until_settings_apply(replica: &Replica) {
    let segment_bytes = || replica.state().settings.segment_bytes;
    until("the settings apply", || {
        segment_bytes() == SEGMENT_BYTES as u64
    })
    .await;
}

async fn add_segments(replica: &Replica, name: &str, count: usize) {
    for n in 0..count {
        publish_one_sized(replica, &format!("{name}{n}"), SEGMENT_BYTES).await;
    }
}

async fn until_local_oldest(replicas: &[Replica], frame: u64) {
    let oldest = |replica: &Replica| replica.archive_status().map(|it| it.local_oldest);
    let all = || replicas.iter().all(|it| oldest(it) == Some(Index(frame)));
    until("the archived segments are removed", all).await;
}

/// All lines, from all tiers.
fn read_all(replica: &Replica) -> Vec<u8> {
    let history = replica.broker().history();
    let (mut lines, mut next) = (Vec::new(), Index::FIRST);
    while next <= history.newest() {
        let read = history.read(next, 1 << 20, &DigestFilter::All).unwrap();
        lines.extend_from_slice(&read.bytes);
        next = read.next;
    }
    lines
}

fn objects(bucket: &MemoryBucket) -> Vec<String> {
    let names = bucket.names().into_iter();
    names.filter(|name| name.contains("/events/")).collect()
}

fn recorded_objects(replica: &Replica) -> Vec<String> {
    let catalog = Catalog::of(&replica.state());
    catalog.segments().map(|it| it.object_name()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_leader_continues_while_an_upload_of_the_former_one_hangs() {
    let bucket = Arc::new(MemoryBucket::new("memory://a"));
    let cluster = start(&bucket).await;
    let (release, released) = mpsc::channel::<()>();
    let released = Arc::new(Mutex::new(Some(released)));
    let first_put = released.clone();
    bucket.set_hook(move |operation, _| {
        let hangs = first_put
            .lock()
            .unwrap()
            .take_if(|_| operation == Operation::Put);
        if let Some(released) = hangs {
            let _ = released.recv_timeout(WAIT_MAX);
        }
        None
    });
    add_segments(&cluster.replicas[0], "e", 4).await;
    until("an upload hangs", || released.lock().unwrap().is_none()).await;
    // Repeated, because an election can make the server whose upload hangs the leader again.
    in_time("another leader has archived all", async {
        loop {
            let leader = &cluster.replicas[cluster.leader().await];
            let _ = leader.transfer_leader(None).await;
            let archived = until_local_oldest(&cluster.replicas, 5);
            if timeout(Duration::from_secs(3), archived).await.is_ok() {
                return;
            }
        }
    })
    .await;

    let puts = bucket.traffic().puts;
    drop(release);
    until("the late upload ends", || bucket.traffic().puts > puts).await;
    let recorded = recorded_objects(&cluster.replicas[0]);
    assert_eq!(recorded.len(), 4);
    until("no second object", || objects(&bucket) == recorded).await;
    let lines = read_all(&cluster.replicas[0]);
    assert!(lines.len() > 4 * SEGMENT_BYTES);
    assert!(cluster.replicas.iter().all(|it| read_all(it) == lines));
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn new_server_copies_only_what_the_archive_lacks() {
    let bucket = Arc::new(MemoryBucket::new("memory://a"));
    // These servers keep all segments.
    let mut servers = ["a", "b", "c"].map(|name| server(name, &bucket));
    for server in &mut servers {
        server.archive.as_mut().unwrap().local_bytes_max = None;
    }
    let mut cluster = Cluster::of(servers).await;
    until_settings_apply(&cluster.replicas[0]).await;
    add_segments(&cluster.replicas[0], "archived", 10).await;
    let all = || {
        cluster
            .replicas
            .iter()
            .all(|it| recorded_objects(it).len() == 10)
    };
    until("all is archived", all).await;
    bucket.set_away(true);
    add_segments(&cluster.replicas[0], "local", 1).await;
    cluster.check_identical_histories().await;
    purge_logs(&cluster).await;

    let late = server("d", &bucket);
    let (replica, address) = late.start(3, &cluster.addresses).await;
    // As the indexer does, which keeps its reader.
    let history = replica.broker().history();
    until("it has caught up", || replica.state().index == Index(11)).await;
    let received = replica.status().snapshot_bytes_received;
    assert_eq!(received / SEGMENT_BYTES as u64, 1, "{received}");
    assert_eq!((history.oldest(), history.newest()), (Index(1), Index(11)));
    bucket.set_away(false);
    assert!(read_all(&replica) == read_all(&cluster.replicas[0]));
    cluster.add(late, replica, address);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn archive_begins_once_the_last_server_is_upgraded() {
    let bucket = Arc::new(MemoryBucket::new("memory://a"));
    let mut cluster = Cluster::default();
    for (name, version) in [("a", None), ("b", None), ("c", Some(3))] {
        let server = server(name, &bucket);
        let first: Vec<String> = cluster.addresses.iter().take(1).cloned().collect();
        let started = server.try_start(3, &first, |peers| peers.version_max = version);
        let (replica, address) = started.await.unwrap();
        cluster.add(server, replica, address);
    }
    until_settings_apply(&cluster.replicas[0]).await;
    add_segments(&cluster.replicas[0], "e", 2).await;
    let problem = |replica: &Replica| replica.archive_status().unwrap().problem;
    let names_it = |it: String| it.contains("earlier version") && it.ends_with("or remove c");
    let waits = |replica| problem(replica).is_some_and(names_it);
    until("the leader waits", || cluster.replicas.iter().any(waits)).await;
    assert!(bucket.names().is_empty());

    in_time("shutdown", cluster.replicas[2].shutdown()).await;
    (cluster.replicas[2], _) = cluster.servers[2].start(3, &cluster.addresses).await;
    until_local_oldest(&cluster.replicas, 3).await;

    // As the leader, an old server would remove frames that are not archived, so it cannot join.
    let late = Server::new("d");
    let started = late.try_start(3, &cluster.addresses, |peers| peers.version_max = Some(3));
    let (late, _) = started.await.unwrap();
    let ready = timeout(Duration::from_secs(2), late.ready()).await;
    assert!(ready.is_err());
    assert_eq!(cluster.replicas[0].members().len(), 3);
    in_time("shutdown", late.shutdown()).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn recovered_timeline_reads_the_objects_of_its_predecessor_and_never_deletes_them() {
    let bucket = Arc::new(MemoryBucket::new("memory://a"));
    let mut cluster = start(&bucket).await;
    add_segments(&cluster.replicas[0], "old", 2).await;
    until_local_oldest(&cluster.replicas, 3).await;
    let (lines, inherited) = (read_all(&cluster.replicas[0]), objects(&bucket));
    let mut survivor = cluster.servers.remove(0);
    cluster.shutdown().await;
    let recovery = Recovery::open(&survivor.data_dir()).await.unwrap();
    recovery.complete().await.unwrap();

    survivor.archive.as_mut().unwrap().retention_age = Some(Duration::from_secs(60));
    let (replica, _) = survivor.start(1, &[]).await;
    in_time("it leads", replica.ready()).await;
    add_segments(&replica, "new", 1).await;
    until_local_oldest(std::slice::from_ref(&replica), 4).await;
    assert!(read_all(&replica).starts_with(&lines));
    let timeline = replica.state().timeline.unwrap().to_string();
    assert!(recorded_objects(&replica)[2].starts_with(&timeline));
    assert!(!inherited[0].starts_with(&timeline));

    let pending = || replica.retention().pending;
    until("the change is pending", || pending().is_some()).await;
    let confirmed = replica.confirm_retention(pending().unwrap().id).await;
    assert!(confirmed.unwrap());
    survivor.set_clock(61);
    let is_empty = || Catalog::of(&replica.state()).end().is_none();
    until("all segments have expired", is_empty).await;
    assert_eq!(objects(&bucket), inherited);
    in_time("shutdown", replica.shutdown()).await;
}
