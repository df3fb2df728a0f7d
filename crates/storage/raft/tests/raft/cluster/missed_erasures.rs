//! A server that was down during an erasure does not serve the erased bytes.

use tidings_raft::{MissedErasure, Replica};

use crate::{
    cluster::{
        proxy::Proxy,
        support::{Cluster, in_time},
    },
    replica::{
        erasure::{SEARCHED, SECRET, erase},
        server::publish_one,
    },
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn restarted_server_serves_only_after_a_leader_or_without_a_sign_of_an_erasure() {
    let mut cluster = Cluster::of_three().await;
    let at = cluster.leader().await;
    let (leader, down) = (cluster.replicas[at].clone(), (at + 1) % 3);
    let frame = publish_one(&leader, SECRET).await;
    let has_secret = |replica: &Replica| {
        let (line, _) = replica.broker().history().read_stored(&[frame], 1).unwrap();
        String::from_utf8_lossy(&line).contains(SECRET)
    };
    cluster.check_identical_histories().await;
    in_time("shutdown", cluster.replicas[down].shutdown()).await;
    erase(&leader, SECRET, SEARCHED).await;

    // It reaches the others, but the leader cannot send it the log.
    let proxy = Proxy::new().await;
    proxy.block(true);
    let returned = cluster.servers[down]
        .start_behind(&proxy, &cluster.addresses)
        .await;
    assert_eq!(returned.catch_up_with_erasures().await, Err(MissedErasure));
    assert!(has_secret(&returned));

    proxy.block(false);
    in_time("the server has caught up", async {
        while returned.catch_up_with_erasures().await.is_err() {}
    })
    .await;
    assert!(!has_secret(&returned));

    cluster.replicas[down] = returned;
    for replica in &cluster.replicas {
        in_time("shutdown", replica.shutdown()).await;
    }
    let (alone, _) = cluster.servers[down].start(3, &[]).await;
    assert_eq!(alone.catch_up_with_erasures().await, Ok(()));
    assert!(!alone.has_leader() && !has_secret(&alone));
    alone.shutdown().await;
}
