//! Every server removes erased bytes, also one that was down.

use std::{fs, time::Duration};

use tidings_raft::{LogCompression, Recovery};
use tidings_timeline::{CommandGroup, ErasureHolder, Erasures};

use crate::{
    cluster::support::{Cluster, Server, in_time, propose, publish_one, until},
    replica::{
        erasure::{SEARCHED, SECRET, check_done, erase, folders_with},
        server::publish,
    },
};

fn server(name: &str) -> Server {
    let mut server = Server::purging(name, 2_000);
    server.disk.log_entries_kept_for_peers = 4096;
    server.disk.log_segment_bytes = 4096;
    server.disk.log_compression = LogCompression::None;
    server.disk.retention_interval = Duration::from_millis(20);
    server
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn server_that_was_down_erases_the_segments_that_the_leader_still_had() {
    let mut cluster = Cluster::of(["a", "b", "c"].map(server)).await;
    let at = cluster.leader().await;
    let (leader, down) = (cluster.replicas[at].clone(), (at + 1) % 3);
    let ids = Vec::from_iter(cluster.replicas.iter().map(|it| it.status().node_id));
    let dirs = Vec::from_iter(cluster.servers.iter().map(Server::data_dir));
    until("the settings apply", || {
        leader.state().settings.segment_bytes == 2_000
    })
    .await;
    for n in 0..30 {
        // Only the key has the secret: the state remembers Ids.
        let key = format!("{SECRET}-{n}");
        propose(&leader, || publish(&key, None)).await;
    }
    cluster.check_identical_histories().await;
    in_time("shutdown", cluster.replicas[down].shutdown()).await;

    // The leader purges its log, but cannot rewrite its first segment.
    let obstacle = dirs[at].join("history/00000000000000000001.idx.erased.tmp");
    fs::create_dir(&obstacle).unwrap();
    let version = erase(&leader, SECRET, SEARCHED).await;
    propose(&leader, || {
        let mut group = CommandGroup::new();
        ErasureHolder::Server(1).record_progress(version, &mut group);
        group
    })
    .await;
    let problem = || leader.status().erasing.problem.unwrap_or_default();
    until("the leader is held up", || {
        problem().contains("cannot create")
    })
    .await;
    publish_one(&leader, "meanwhile").await;
    assert_eq!(folders_with(&dirs[down], SECRET), ["history", "raft"]);

    let (replica, address) = cluster.servers[down].start(3, &cluster.addresses).await;
    (cluster.replicas[down], cluster.addresses[down]) = (replica, address);
    check_done(&leader, ids[down], version, &dirs[down]).await;
    let status = cluster.replicas[down].status();
    assert!(status.snapshot_bytes_received > 0 && status.erasing.rewritten_segments > 0);

    fs::remove_dir(&obstacle).unwrap();
    for (id, dir) in ids.iter().zip(&dirs) {
        check_done(&leader, *id, version, dir).await;
    }
    cluster.check_identical_histories().await;
    let of_former_server = Erasures::of(&leader.state()).progress(ErasureHolder::Server(1));
    assert_eq!(of_former_server, 0);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn recovered_server_completes_an_erasure_of_its_former_cluster() {
    let cluster = Cluster::of(["a", "b", "c"].map(server)).await;
    let at = cluster.leader().await;
    let leader = &cluster.replicas[at];
    let (id, dir) = (leader.status().node_id, cluster.servers[at].data_dir());
    propose(leader, || publish(SECRET, None)).await;
    let obstacle = dir.join("history/00000000000000000001.idx.erased.tmp");
    fs::create_dir(&obstacle).unwrap();
    let version = erase(leader, SECRET, SEARCHED).await;
    for replica in &cluster.replicas {
        in_time("shutdown", replica.shutdown()).await;
    }
    fs::remove_dir(&obstacle).unwrap();
    assert!(folders_with(&dir, SECRET).contains(&"history".to_owned()));

    let recovery = Recovery::open(&dir).await.unwrap();
    recovery.complete().await.unwrap();
    let (recovered, _) = cluster.servers[at].start(1, &[]).await;
    check_done(&recovered, id, version, &dir).await;
    in_time("shutdown", recovered.shutdown()).await;
}
