use std::collections::BTreeSet;
use std::time::Duration;

use tidings_raft::{MemberRole, Replica};
use tidings_timeline::Outcome;

use crate::cluster::support::{Cluster, Server, count, in_time, publish, publish_one, put, until};

/// G1: every server stores the same bytes under the same index.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_servers_form_one_cluster_with_identical_history() {
    let cluster = Cluster::of_three().await;
    let status: Vec<_> = cluster.replicas.iter().map(|r| r.status()).collect();
    let ids: BTreeSet<u64> = status.iter().map(|status| status.node_id).collect();
    assert_eq!(ids.len(), 3, "random IDs differ");
    let timelines: BTreeSet<_> = cluster
        .replicas
        .iter()
        .map(|r| r.state().timeline)
        .collect();
    assert_eq!(timelines.len(), 1, "created once");
    assert!(cluster.replicas[0].state().ids_per_namespace);
    for status in &status {
        assert_eq!(status.members.len(), 3);
        assert!(
            status
                .members
                .iter()
                .all(|member| member.role == MemberRole::Voter)
        );
    }

    let mut indexes = BTreeSet::new();
    for n in 0..30 {
        let replica = &cluster.replicas[n % 3];
        indexes.insert(publish_one(replica, &format!("e{n}")).await);
    }
    assert_eq!(indexes.len(), 30);
    // Every server recognizes a duplicate.
    let again = publish_one(&cluster.replicas[1], "e0").await;
    assert_eq!(Some(&again), indexes.first());
    cluster.check_identical_histories().await;
    for server in &cluster.servers {
        assert_eq!(count(server, "e7"), 1);
    }
    cluster.shutdown().await;
}

/// The limit of the leader counts, so all servers record the same changes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn servers_with_different_state_limits_stay_identical() {
    let cluster = Cluster::of_three().await;
    let limit_all = |bytes_max| {
        let replicas = cluster.replicas.iter();
        replicas.for_each(|replica| replica.set_state_bytes_max(bytes_max));
    };
    limit_all(u64::MAX);
    for replica in &cluster.replicas {
        in_time("an answer", replica.propose(put("a")))
            .await
            .unwrap();
    }
    limit_all(1);
    let leader = cluster.leader().await;
    let follower = &cluster.replicas[(leader + 1) % 3];
    follower.set_state_bytes_max(u64::MAX);
    let full = in_time("an answer", follower.propose(put("b"))).await;
    // Another server may have become the leader meanwhile, on a slow machine.
    let is_full = full.is_err_and(|error| error.code() == "state_full");
    assert!(is_full || !cluster.replicas[leader].is_leader());
    limit_all(1);
    for replica in &cluster.replicas {
        let full = in_time("an answer", replica.propose(put("c"))).await;
        assert_eq!(full.unwrap_err().code(), "state_full");
    }
    publish_one(follower, "event").await;
    until("all servers have the entry", || {
        let mut replicas = cluster.replicas.iter();
        replicas.all(|replica| replica.state().entry("Node", "default", "a").is_some())
    })
    .await;
    cluster.check_identical_histories().await;
    cluster.shutdown().await;
}

/// Groups that are sent to a follower one after the other keep their order.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forwarded_groups_keep_their_order() {
    let cluster = Cluster::of_three().await;
    let follower = &cluster.replicas[(cluster.leader().await + 1) % 3];
    let mut submitted = Vec::new();
    for n in 0..200 {
        let group = publish(&format!("o{n}"));
        submitted.push(follower.submit(group).await.unwrap());
    }
    let mut last = None;
    for outcomes in submitted {
        let outcomes = in_time("an answer", outcomes).await.unwrap();
        let [Outcome::Published { index }] = outcomes[..] else {
            panic!("not published: {outcomes:?}");
        };
        assert!(last < Some(index));
        last = Some(index);
    }
    cluster.check_identical_histories().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn ids_count_per_namespace_once_the_last_server_is_upgraded() {
    let mut cluster = Cluster::default();
    for (name, version) in [("a", None), ("b", None), ("c", Some(2))] {
        let server = Server::new(name);
        let first: Vec<String> = cluster.addresses.iter().take(1).cloned().collect();
        let started = server.try_start(3, &first, |peers| peers.version_max = version);
        let (replica, address) = started.await.unwrap();
        cluster.add(server, replica, address);
    }
    for replica in &cluster.replicas {
        in_time("the cluster has formed", replica.ready()).await;
    }
    let before = publish_one(&cluster.replicas[0], "before").await;
    cluster.check_identical_histories().await;
    let per_namespace = |replica: &Replica| replica.state().ids_per_namespace;
    assert!(!cluster.replicas.iter().any(per_namespace));

    in_time("shutdown", cluster.replicas[2].shutdown()).await;
    (cluster.replicas[2], _) = cluster.servers[2].start(3, &cluster.addresses).await;
    let all = || cluster.replicas.iter().all(per_namespace);
    until("IDs count per namespace", all).await;
    assert_eq!(publish_one(&cluster.replicas[2], "before").await, before);
    cluster.check_identical_histories().await;

    // An old server would stop at the new command, so it cannot join.
    let late = Server::new("d");
    let started = late.try_start(3, &cluster.addresses, |peers| peers.version_max = Some(2));
    let (late, _) = started.await.unwrap();
    // Longer than several rounds of greetings.
    let ready = tokio::time::timeout(Duration::from_secs(2), late.ready()).await;
    assert!(ready.is_err());
    assert_eq!(cluster.replicas[0].members().len(), 3);
    in_time("shutdown", late.shutdown()).await;
    cluster.shutdown().await;
}

/// Simulates a rolling upgrade, in which each of the three servers can still run the old version.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn servers_with_mixed_protocol_versions_replicate() {
    let mut cluster = Cluster::default();
    for (name, version) in [("a", None), ("b", Some(1)), ("c", Some(2))] {
        let server = Server::new(name);
        let first: Vec<String> = cluster.addresses.iter().take(1).cloned().collect();
        let started = server.try_start(3, &first, |peers| peers.version_max = version);
        let (replica, address) = started.await.unwrap();
        cluster.add(server, replica, address);
    }
    for replica in &cluster.replicas {
        in_time("the cluster has formed", replica.ready()).await;
    }
    for (n, name) in ["b", "c", "a"].iter().enumerate() {
        for replica in &cluster.replicas {
            publish_one(replica, &format!("by {name} {n}")).await;
        }
        // Make each server the leader once. Ask the current leader itself, because servers cannot forward
        // this request to one with version 1.
        let leader = cluster.leader().await;
        let given = cluster.replicas[leader].transfer_leader(Some(name));
        in_time("leadership is transferred", given).await.unwrap();
        until("there is a leader", || {
            cluster.replicas.iter().any(|r| r.is_leader())
        })
        .await;
    }
    cluster.check_identical_histories().await;
    cluster.shutdown().await;
}
