use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tidings_raft::{ProposeError, Replica};
use tokio::time;

use crate::cluster::support::{Cluster, Server, count, in_time, publish, publish_one, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopping_leader_transfers_leadership_without_losing_events() {
    let mut cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    let publisher = cluster.replicas[(leader + 1) % 3].clone();
    let done = Arc::new(AtomicBool::new(false));
    let publishing = tokio::spawn({
        let done = done.clone();
        async move {
            let mut keys = Vec::new();
            while !done.load(Ordering::SeqCst) {
                keys.push(format!("p{}", keys.len()));
                publish_one(&publisher, &keys[keys.len() - 1]).await;
            }
            keys
        }
    });
    let before = cluster.replicas[leader].state().index;
    let grows = |replica: &Replica, from| replica.state().index > from;
    until("events are published", || {
        grows(&cluster.replicas[leader], before)
    })
    .await;

    let stopping = cluster.replicas.remove(leader);
    in_time("shutdown", stopping.shutdown()).await;
    drop(stopping);
    let leads = cluster.replicas.iter().any(Replica::is_leader);
    assert!(
        leads,
        "leadership was transferred, without waiting for an election"
    );
    cluster.servers.remove(leader);
    let new_leader = cluster.leader().await;
    let after = cluster.replicas[new_leader].state().index;
    until("events are published", || {
        grows(&cluster.replicas[new_leader], after)
    })
    .await;
    done.store(true, Ordering::SeqCst);
    let keys = in_time("the publisher ends", publishing).await.unwrap();

    cluster.check_identical_histories().await;
    for key in &keys {
        assert_eq!(count(&cluster.servers[0], key), 1, "{key}");
    }
    cluster.shutdown().await;
}

/// The event can never be committed, but the caller still gets a response.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn publisher_at_a_leader_without_majority_gets_a_response() {
    const ANSWER_WAIT_MAX: Duration = Duration::from_secs(4);
    let servers = ["a", "b", "c"].map(|name| {
        let mut server = Server::new(name);
        server.answer_wait_max = ANSWER_WAIT_MAX;
        server
    });
    let mut cluster = Cluster::of(servers).await;
    let leader = cluster.leader().await;
    let left = cluster.replicas.remove(leader);
    cluster.replicas.clear();
    // The default limit of 30 s must not pass for the configured one.
    let response = time::timeout(Duration::from_secs(29), left.propose(publish("hopeless"))).await;
    assert!(
        matches!(
            response,
            Ok(Err(
                ProposeError::Unknown { .. } | ProposeError::NotLeader { .. }
            ))
        ),
        "{response:?}"
    );
    in_time("shutdown", left.shutdown()).await;
}
