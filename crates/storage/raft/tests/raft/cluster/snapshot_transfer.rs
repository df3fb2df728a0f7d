//! Servers that need log entries which the other servers have purged.

use std::time::Duration;

use tidings_encoding::Index;
use tidings_filter::{Filter, Rules};
use tidings_raft::{HistoryCompression, MemberRole, Replica};
use tidings_timeline::{CommandGroup, Subscription, SubscriptionError};
use tokio::time;

use crate::cluster::{
    proxy::Proxy,
    support::{
        Cluster, Server, count, history, in_time, publish_bytes, publish_one, publish_one_sized,
        until,
    },
};

/// Size of one event in a large history.
const LARGE: usize = 64 << 10;

async fn start_purging_cluster(segment_bytes: u64) -> Cluster {
    let servers = ["a", "b", "c"].map(|name| Server::purging(name, segment_bytes));
    let cluster = Cluster::of(servers).await;
    // The leader may record them after the servers are ready. Earlier events would all go into one segment.
    until("the settings apply", || {
        cluster.replicas[0].state().settings.segment_bytes == segment_bytes
    })
    .await;
    cluster
}

/// Publishes several events of about `bytes` bytes concurrently. Repeats those that an election has rejected.
async fn publish_many(replica: &Replica, name: &str, events: usize, bytes: usize) {
    let mut submitted = Vec::new();
    for n in 0..events {
        let group = publish_bytes(&format!("{name}{n}"), bytes);
        submitted.push(replica.submit(group).await.unwrap());
    }
    for (n, outcomes) in submitted.into_iter().enumerate() {
        if in_time("an answer", outcomes).await.is_err() {
            publish_one_sized(replica, &format!("{name}{n}"), bytes).await;
        }
    }
}

/// Makes all servers purge their whole log.
pub async fn purge_logs(cluster: &Cluster) {
    let replicas = &cluster.replicas;
    in_time("the log is purged", async {
        loop {
            for replica in replicas {
                assert!(in_time("a snapshot", replica.snapshot()).await);
            }
            // Repeat, because a follower may not have applied everything yet, and a leader first stops
            // replicating the entries that it is about to purge.
            if replicas
                .iter()
                .all(|replica| replica.status().log_first.is_none())
            {
                return;
            }
            time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
}

fn history_bytes(server: &Server) -> u64 {
    let files = history(server);
    files.iter().map(|(_, bytes)| bytes.len() as u64).sum()
}

impl Cluster {
    async fn add_behind(&mut self, server: Server, proxy: &Proxy) {
        let replica = server.start_behind(proxy, &self.addresses).await;
        self.add(server, replica, proxy.address.clone());
    }

    async fn restart(&mut self, at: usize) {
        in_time("shutdown", self.replicas[at].shutdown()).await;
        self.start_again(at).await;
    }

    async fn start_again(&mut self, at: usize) {
        let (replica, address) = self.servers[at].start(3, &self.addresses).await;
        self.replicas[at] = replica;
        self.addresses[at] = address;
    }
}

/// Returns the index of each frame up to `last`, and whether the subscription ended before.
async fn read_to(subscription: &mut Subscription, last: Index) -> (Vec<Index>, bool) {
    let mut indexes = Vec::new();
    while indexes.last() < Some(&last) {
        let next = in_time("a frame", subscription.next()).await;
        match next {
            Ok(slice) => {
                let text = String::from_utf8_lossy(&slice.bytes).into_owned();
                indexes.extend(text.lines().map(|line| {
                    let number = line.trim_start_matches(r#"{"Index":"#);
                    let end = number.find(',').unwrap();
                    Index(number[..end].parse().unwrap())
                }));
            }
            Err(SubscriptionError::Closed) => return (indexes, true),
            Err(error) => panic!("{error}"),
        }
    }
    (indexes, false)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn new_servers_receive_a_compressed_history_in_their_own_format() {
    let servers = ["a", "b", "c"].map(|name| {
        let mut server = Server::purging(name, 4000);
        server.disk.history_compression = HistoryCompression::Auto;
        server.disk.plain_history_bytes = 0;
        server
    });
    let mut cluster = Cluster::of(servers).await;
    let segment_bytes = || cluster.replicas[0].state().settings.segment_bytes;
    until("the settings apply", || segment_bytes() == 4000).await;
    for n in 0..5 {
        publish_many(&cluster.replicas[0], &format!("e{n}-"), 20, 20).await;
    }
    let newest = publish_one(&cluster.replicas[0], "last").await;
    until("all sealed segments are compressed", || {
        let mut all = cluster.replicas.iter().map(Replica::status);
        all.all(|it| {
            it.frames_newest >= newest && it.compression.segments == it.history_segments - 1
        })
    })
    .await;
    purge_logs(&cluster).await;

    for (name, setting) in [
        ("d", HistoryCompression::None),
        ("e", HistoryCompression::Auto),
    ] {
        let mut server = Server::purging(name, 4000);
        server.disk.history_compression = setting;
        server.disk.plain_history_bytes = 0;
        let (replica, address) = server.start(3, &cluster.addresses).await;
        until("it has all frames", || replica.state().index >= newest).await;
        in_time("it is ready", replica.ready()).await;
        let compressed = replica.status().compression.segments;
        assert_eq!(compressed > 0, setting == HistoryCompression::Auto);
        let lines = |replica: &Replica| -> Vec<_> {
            let history = replica.broker().history();
            let line = |index| history.read_stored(&[Index(index)], 1).unwrap().0;
            (1..=newest.get()).map(line).collect()
        };
        assert_eq!(lines(&replica), lines(&cluster.replicas[0]));
        cluster.add(server, replica, address);
    }
}

/// G1, G4.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn new_server_receives_snapshot_after_log_purge() {
    let mut cluster = start_purging_cluster(4000).await;
    publish_many(&cluster.replicas[0], "e", 100, 20).await;
    purge_logs(&cluster).await;
    publish_many(&cluster.replicas[1], "f", 10, 20).await;

    let server = Server::purging("d", 4000);
    let (replica, address) = server.start(3, &cluster.addresses[1..]).await;
    in_time("the fourth is ready", replica.ready()).await;
    cluster.add(server, replica, address);
    cluster.check_identical_histories().await;
    assert!(cluster.replicas[3].status().snapshot_bytes_received > 0);
    assert!(!cluster.servers[3].data_dir().join("incoming").exists());
    let votes = |replica: &Replica| {
        let members = replica.status().members;
        members.len() == 4
            && members
                .iter()
                .all(|member| member.role == MemberRole::Voter)
    };
    until("it is a voter", || votes(&cluster.replicas[3])).await;

    let newest = publish_one(&cluster.replicas[3], "by the fourth").await;
    until("it has applied the event", || {
        cluster.replicas[3].state().index >= newest
    })
    .await;
    let mut all = cluster.replicas[3]
        .broker()
        .subscribe(Filter::everything(Rules::none()), Index::FIRST);
    let (indexes, _) = read_to(&mut all, newest).await;
    let expected: Vec<Index> = (1..=newest.get()).map(Index).collect();
    assert_eq!(indexes, expected);
    // The snapshot includes the IDs for deduplication.
    let known = cluster.replicas[3].state().dedupe_ids;
    assert_eq!(known as u64, newest.get());

    // The received files survive a restart.
    cluster.restart(3).await;
    in_time("it has restarted", cluster.replicas[3].ready()).await;
    publish_one(&cluster.replicas[0], "after").await;
    cluster.check_identical_histories().await;
    cluster.shutdown().await;
}

/// The server keeps the segments that it has already.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn returning_server_receives_only_missing_history() {
    let mut cluster = start_purging_cluster(20_000).await;
    publish_many(&cluster.replicas[0], "e", 400, 200).await;
    cluster.check_identical_histories().await;
    let away = (cluster.leader().await + 1) % 3;
    in_time("shutdown", cluster.replicas[away].shutdown()).await;
    let had = history_bytes(&cluster.servers[away]);
    let publisher = (away + 1) % 3;
    publish_many(&cluster.replicas[publisher], "f", 100, 200).await;
    purge_logs_except(&cluster, away).await;
    cluster.start_again(away).await;
    in_time("it has rejoined", cluster.replicas[away].ready()).await;
    publish_one(&cluster.replicas[publisher], "g").await;
    cluster.check_identical_histories().await;
    let total = history_bytes(&cluster.servers[away]);
    let received = cluster.replicas[away].status().snapshot_bytes_received;
    let state = 500 * 40;
    assert!(received > 0, "received as a snapshot");
    assert!(
        received < total - had + 2 * 20_000 + state,
        "received {received} bytes of {total}, had {had} before"
    );
    cluster.shutdown().await;
}

/// G4: the subscriptions end when a snapshot replaces the state. Subscribers reconnect and miss no frame.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn subscribers_miss_nothing_when_a_snapshot_is_installed() {
    let mut cluster = start_purging_cluster(4000).await;
    let proxy = Proxy::new().await;
    cluster.add_behind(Server::purging("d", 4000), &proxy).await;
    in_time("the fourth is ready", cluster.replicas[3].ready()).await;
    publish_many(&cluster.replicas[0], "e", 50, 20).await;
    cluster.check_identical_histories().await;
    let broker = cluster.replicas[3].broker();
    let mut early = broker.subscribe(Filter::everything(Rules::none()), Index::FIRST);
    let leader = cluster.leader().await;
    assert_ne!(leader, 3, "it has just joined");

    proxy.block(true);
    publish_many(&cluster.replicas[leader], "f", 100, 20).await;
    purge_logs_except(&cluster, 3).await;
    proxy.block(false);
    let newest = publish_one(&cluster.replicas[leader], "g").await;
    until("it has caught up", || {
        cluster.replicas[3].state().index >= newest
    })
    .await;
    assert!(cluster.replicas[3].status().snapshot_bytes_received > 0);
    let (mut read, ended) = read_to(&mut early, newest).await;
    assert!(ended && broker.is_closed(), "the subscription ends");
    let next = read.last().map_or(Index::FIRST, |last| last.next());
    let mut late = cluster.replicas[3]
        .broker()
        .subscribe(Filter::everything(Rules::none()), next);
    read.extend(read_to(&mut late, newest).await.0);
    let expected: Vec<Index> = (1..=newest.get()).map(Index).collect();
    assert_eq!(read, expected);
    cluster.check_identical_histories().await;
    cluster.shutdown().await;
}

/// Makes all servers but one purge the entries that this one lacks.
async fn purge_logs_except(cluster: &Cluster, one: usize) {
    let others = || {
        let others = cluster.replicas.iter().enumerate();
        others.filter(|(at, _)| *at != one).map(|(_, other)| other)
    };
    let newest = others().map(|other| other.status().log_last).max().unwrap();
    // Repeat, because a leader first stops replicating the entries that it is about to purge.
    in_time("the log is purged", async {
        for n in 0.. {
            let publisher = others().next().unwrap();
            publish_one(publisher, &format!("forget{n}")).await;
            for other in others() {
                assert!(in_time("a snapshot", other.snapshot()).await);
            }
            let is_gone = |other: &Replica| {
                let first = other.status().log_first;
                first.is_none() || first > newest
            };
            if others().all(is_gone) {
                return;
            }
            time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn interrupted_snapshot_transfer_resumes() {
    let mut cluster = start_purging_cluster(2 << 20).await;
    publish_many(&cluster.replicas[0], "e", 150, LARGE).await;
    purge_logs(&cluster).await;
    let total = history_bytes(&cluster.servers[0]);
    assert!(total > 9 << 20);
    let proxy = Proxy::new().await;
    proxy.cut(2, 4 << 20);
    cluster
        .add_behind(Server::purging("d", 2 << 20), &proxy)
        .await;
    in_time("the fourth is ready", cluster.replicas[3].ready()).await;
    cluster.check_identical_histories().await;
    assert!(proxy.has_injected_all(), "interrupted twice");
    let received = cluster.replicas[3].status().snapshot_bytes_received;
    let states = 3 * 64 * 1024;
    assert!(
        received >= total && received < total + states,
        "received {received} bytes, the history has {total}: each segment once"
    );
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn corrupted_snapshot_data_is_rejected_and_sent_again() {
    let mut cluster = start_purging_cluster(2 << 20).await;
    publish_many(&cluster.replicas[0], "e", 100, LARGE).await;
    purge_logs(&cluster).await;
    let proxy = Proxy::new().await;
    proxy.flip(3, 1 << 20);
    cluster
        .add_behind(Server::purging("d", 2 << 20), &proxy)
        .await;
    in_time("the fourth is ready", cluster.replicas[3].ready()).await;
    cluster.check_identical_histories().await;
    assert!(proxy.has_injected_all());
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn retention_does_not_break_a_snapshot_transfer() {
    let mut cluster = start_purging_cluster(1 << 20).await;
    publish_many(&cluster.replicas[0], "e", 160, LARGE).await;
    purge_logs(&cluster).await;
    let total = history_bytes(&cluster.servers[0]);
    let proxy = Proxy::new().await;
    proxy.slow_down(Duration::from_millis(10));
    proxy.pause_after(total * 2 / 3);
    cluster
        .add_behind(Server::purging("d", 1 << 20), &proxy)
        .await;
    let fourth = cluster.replicas[3].clone();
    until("the transfer has started", || {
        fourth.status().snapshot_bytes_received > total / 4
    })
    .await;
    let mut group = CommandGroup::new();
    group.drop_frames_before(Index(120));
    in_time("retention", cluster.replicas[0].propose(group))
        .await
        .unwrap();
    for n in 0..5 {
        publish_one_sized(&cluster.replicas[1], &format!("f{n}"), LARGE).await;
    }
    assert!(
        fourth.status().snapshot_bytes_received < total,
        "the transfer is still running"
    );
    proxy.resume();
    in_time("the fourth is ready", fourth.ready()).await;
    publish_one(&cluster.replicas[1], "g").await;
    // The servers delete the files at different times.
    until("all servers have deleted the segments", || {
        let mut servers = cluster.servers.iter();
        servers.all(|server| history(server).len() < 5)
    })
    .await;
    cluster.check_identical_histories().await;
    assert_eq!(count(&cluster.servers[3], "e0"), 0);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn new_leader_resumes_a_snapshot_transfer() {
    let mut cluster = start_purging_cluster(1 << 20).await;
    publish_many(&cluster.replicas[0], "e", 160, LARGE).await;
    purge_logs(&cluster).await;
    let total = history_bytes(&cluster.servers[0]);
    let leader = cluster.leader().await;
    let proxy = Proxy::new().await;
    proxy.slow_down(Duration::from_millis(5));
    proxy.pause_after(total * 2 / 3);
    cluster
        .add_behind(Server::purging("d", 1 << 20), &proxy)
        .await;
    let fourth = cluster.replicas[3].clone();
    until("the transfer has started", || {
        fourth.status().snapshot_bytes_received > total / 3
    })
    .await;
    drop(cluster.replicas.remove(leader));
    cluster.servers.remove(leader);
    cluster.addresses.remove(leader);
    assert!(
        fourth.status().snapshot_bytes_received < total,
        "the transfer is still running"
    );
    proxy.resume();
    in_time("the fourth is ready", fourth.ready()).await;
    publish_one(&cluster.replicas[0], "g").await;
    cluster.check_identical_histories().await;
    let received = fourth.status().snapshot_bytes_received;
    assert!(
        received < total + total / 5,
        "received {received} bytes, the history has {total}: the new leader sent only the rest"
    );
    assert!(fourth.broker().newest() >= Index(161));
    drop(fourth);
    cluster.shutdown().await;
}

/// An old server cannot receive a snapshot, so the leader does not send one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_without_snapshot_support_waits_for_upgrade() {
    let mut cluster = Cluster::of(["a", "b", "c"].map(|name| Server {
        allow_downgrade: true,
        ..Server::purging(name, 4000)
    }))
    .await;
    publish_many(&cluster.replicas[0], "e", 50, 20).await;
    purge_logs(&cluster).await;
    let server = Server::purging("d", 4000);
    let addresses = cluster.addresses.clone();
    let started = server.try_start(3, &addresses, |peers| peers.version_max = Some(1));
    let (replica, _) = started.await.unwrap();
    let joined = |replica: &Replica| replica.members().len() == 4;
    until("it is a member", || joined(&cluster.replicas[0])).await;
    // Longer than the leader's pause between two attempts.
    let ready = time::timeout(Duration::from_secs(2), replica.ready()).await;
    assert!(ready.is_err(), "it cannot receive the state");
    for replica in &cluster.replicas {
        assert_eq!(replica.status().snapshot_bytes_sent, 0);
        assert_eq!(replica.status().damaged, None);
    }
    publish_one(&cluster.replicas[1], "meanwhile").await;
    in_time("shutdown", replica.shutdown()).await;
    drop(replica);

    let (replica, address) = server.start(3, &addresses).await;
    in_time("it has caught up", replica.ready()).await;
    cluster.add(server, replica, address);
    cluster.check_identical_histories().await;
    cluster.shutdown().await;
}
