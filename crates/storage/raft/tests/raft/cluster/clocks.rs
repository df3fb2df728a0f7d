//! Servers with wrong clocks.

use tidings_raft::{MemberRole, Replica};

use crate::cluster::support::{Cluster, Server, history, in_time, publish_one, until};

fn waits_for(replica: &Replica) -> String {
    let waits_for = replica.waits_for();
    waits_for.map(|it| it.to_string()).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn server_with_wrong_clock_joins_after_correction() {
    let cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    publish_one(&cluster.replicas[0], "before").await;
    for (seconds, stands) in [(61, "61 s ahead of"), (-3600, "3600 s behind")] {
        let server = Server::new("d");
        server.set_clock(seconds);
        let (replica, _) = server.start(3, &cluster.addresses).await;
        until("it reports the reason", || {
            waits_for(&replica).contains("the clock of d")
        })
        .await;
        let reason = waits_for(&replica);
        let name = &cluster.servers[leader].name;
        let expected = format!("is {stands} that of the leader, {name}: synchronize the clocks");
        assert!(reason.contains(&expected), "{reason}");
        assert_eq!(
            cluster.replicas[leader].members().len(),
            3,
            "nothing changed"
        );
        let has_nothing = history(&server).iter().all(|(_, bytes)| bytes.is_empty());
        assert!(has_nothing);

        server.set_clock(0);
        in_time("it joins without a restart", replica.ready()).await;
        let joined = || {
            cluster.replicas[leader]
                .members()
                .iter()
                .any(|m| m.name == "d")
        };
        until("it is a member", joined).await;
        // Stop the server first. Until it has stored its membership on disk, it rejoins after a removal.
        in_time("shutdown", replica.shutdown()).await;
        cluster.replicas[leader].remove_server("d").await.unwrap();
    }

    // The largest allowed difference.
    let server = Server::new("e");
    server.set_clock(60);
    let (replica, _) = server.start(3, &cluster.addresses).await;
    in_time("it joins", replica.ready()).await;
    let votes = || {
        let members = replica.members();
        members.len() == 4 && members.iter().all(|m| m.role == MemberRole::Voter)
    };
    until("it is a voter", votes).await;
    in_time("shutdown", replica.shutdown()).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_forms_only_with_synchronized_clocks() {
    let mut cluster = Cluster::default();
    for (name, seconds) in [("a", 0), ("b", 10), ("c", 86_400)] {
        let server = Server::new(name);
        server.set_clock(seconds);
        let first: Vec<String> = cluster.addresses.iter().take(1).cloned().collect();
        let (replica, address) = server.start(3, &first).await;
        cluster.add(server, replica, address);
    }
    for (replica, expected) in cluster
        .replicas
        .iter()
        .zip(["c is", "c is", " behind this"])
    {
        let reports_reason = || {
            let reason = waits_for(replica);
            reason.contains("no cluster is formed: the clock of") && reason.contains(expected)
        };
        until("all servers report the reason", reports_reason).await;
        assert!(replica.members().is_empty());
    }
    cluster.servers[2].set_clock(0);
    for replica in &cluster.replicas {
        in_time("the cluster forms", replica.ready()).await;
    }
    publish_one(&cluster.replicas[2], "first").await;
    cluster.check_identical_histories().await;
    cluster.shutdown().await;
}

/// Returns the times of all frames.
fn times(server: &Server) -> Vec<String> {
    let mut times = Vec::new();
    for (_, bytes) in history(server) {
        for line in String::from_utf8(bytes).unwrap().lines() {
            if let Some((_, time)) = line.split_once(r#""Time":""#) {
                times.push(time[..time.find('"').unwrap()].to_owned());
            }
        }
    }
    times
}

/// Clocks differ in both directions, and each server becomes leader.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn recorded_times_never_decrease_and_clock_drift_is_reported() {
    let cluster = Cluster::of_three().await;
    let seconds = [50, -50, 40_000, -90_000, 10, -10];
    for (n, seconds) in seconds.into_iter().enumerate() {
        let leader = cluster.leader().await;
        cluster.servers[leader].set_clock(seconds);
        publish_one(&cluster.replicas[leader], &format!("x{n}")).await;
        let next = (leader + 1) % 3;
        cluster.servers[next].set_clock(-seconds);
        let name = &cluster.servers[next].name;
        in_time(
            "leadership is transferred",
            cluster.replicas[leader].transfer_leader(Some(name)),
        )
        .await
        .unwrap();
        until("it is the leader", || cluster.replicas[next].is_leader()).await;
        publish_one(&cluster.replicas[next], &format!("y{n}")).await;
    }
    cluster.check_identical_histories().await;
    let times = times(&cluster.servers[0]);
    assert!(times.len() >= 2 * seconds.len(), "{times:?}");
    assert!(times.is_sorted(), "{times:?}");

    let leader = cluster.leader().await;
    let drifts = (leader + 1) % 3;
    let now = cluster.servers[leader]
        .clock
        .load(std::sync::atomic::Ordering::Relaxed);
    let now = (now - crate::cluster::support::NOW) / 1_000_000;
    cluster.servers[drifts].set_clock(now + 7200);
    let name = &cluster.servers[drifts].name;
    let shown = || {
        let members = cluster.replicas[leader].members();
        let member = members.iter().find(|m| m.name == *name);
        member.is_some_and(|m| m.clock_ahead_ms == Some(7_200_000))
    };
    until("the leader reports the difference", shown).await;
    cluster.shutdown().await;
}
