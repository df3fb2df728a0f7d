//! Two nodes with the same name.

use tidings_serf_node::{Pool, PoolConfig, StopReason};

use crate::support::{alive, config, eventually, start};

#[tokio::test]
#[ignore = "not quick"]
async fn second_node_with_a_name_stops() {
    let (first, witness) = (start("twin").await, start("witness").await);
    let address = vec![first.bind_addr().to_string()];
    witness.join(address.clone(), false).await.unwrap();
    eventually(|| async { alive(&witness).await == 2 }).await;

    let second = start("twin").await;
    second
        .join(vec![witness.bind_addr().to_string()], false)
        .await
        .unwrap();
    let StopReason::NameTaken {
        votes,
        votes_for_us,
    } = second.stopped().await
    else {
        panic!("the node stopped for another reason");
    };
    assert!(votes_for_us <= votes / 2, "{votes_for_us} of {votes}");
    assert_eq!(alive(&first).await, 2, "the first node continues");

    let unresolved = PoolConfig {
        resolve_name_conflicts: false,
        ..config("twin")
    };
    let unresolved = Pool::start(unresolved).await.unwrap();
    unresolved
        .join(vec![witness.bind_addr().to_string()], false)
        .await
        .unwrap();
    continues_after_vote(&unresolved).await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn g9_name_conflict_without_votes_stops_neither_node() {
    let (first, second) = (start("twin").await, start("twin").await);
    let address = vec![first.bind_addr().to_string()];
    second.join(address, false).await.unwrap();
    for twin in [&first, &second] {
        continues_after_vote(twin).await;
    }
}

/// The vote is a query and takes as long as any other. A query that starts later also ends later.
async fn continues_after_vote(pool: &Pool) {
    let params = tidings_gossip::serf::QueryParams::default();
    let mut replies = pool.query(params).await.unwrap().unwrap();
    while replies.receiver.recv().await.is_some() {}
    assert!(pool.members().await.is_ok());
}
