use std::time::Duration;

use tidings_raft::{ChangeError, MemberRole, OpenError, ReadError, Replica, Role, discover};
use tokio::time;

use crate::cluster::support::{Cluster, Server, in_time, publish_one, until};

fn names(replica: &Replica) -> Vec<String> {
    let mut names: Vec<String> = replica.members().into_iter().map(|m| m.name).collect();
    names.sort();
    names
}

fn role_of(replica: &Replica, name: &str) -> Option<MemberRole> {
    let members = replica.members();
    members.iter().find(|m| m.name == name).map(|m| m.role)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn removed_server_stops_and_cannot_rejoin() {
    let mut cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    let (gone, stays) = ((leader + 1) % 3, (leader + 2) % 3);
    let term = cluster.replicas[leader].status().term;
    publish_one(&cluster.replicas[0], "before").await;

    let unknown = cluster.replicas[stays].remove_server("zebra").await;
    let Err(ChangeError::Rejected { sentence }) = unknown else {
        panic!("{unknown:?}");
    };
    assert!(
        sentence.contains("no server") && sentence.contains("zebra"),
        "{sentence}"
    );

    let name = cluster.servers[gone].name.clone();
    // Sent to a follower, which forwards it to the leader.
    in_time("removed", cluster.replicas[stays].remove_server(&name))
        .await
        .unwrap();
    until("two servers are left", || {
        names(&cluster.replicas[stays]).len() == 2
    })
    .await;
    let reason = in_time("it is notified", cluster.replicas[gone].fatal()).await;
    assert!(reason.contains("was removed from its cluster"), "{reason}");
    publish_one(&cluster.replicas[stays], "after").await;

    // Restart with the same data directory.
    let removed = cluster.replicas.remove(gone);
    in_time("shutdown", removed.shutdown()).await;
    drop(removed);
    let server = cluster.servers.remove(gone);
    cluster.addresses.remove(gone);
    let again = server.try_start(3, &cluster.addresses, |_| {}).await;
    assert!(matches!(again, Err(OpenError::Removed { .. })), "rejected");

    // The removed server has caused no election.
    let leader = cluster.leader().await;
    assert_eq!(cluster.replicas[leader].status().term, term);
    cluster.check_identical_histories().await;

    // With an empty data directory, it joins as a new server with the same name.
    let anew = Server::new(&name);
    let (replica, _) = anew.start(3, &cluster.addresses).await;
    let votes = || role_of(&replica, &name) == Some(MemberRole::Voter);
    until("it is a voter", votes).await;
    in_time("shutdown", replica.shutdown()).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removal_that_breaks_the_majority_is_rejected() {
    let mut cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    let (dead, needed) = ((leader + 1) % 3, (leader + 2) % 3);
    let (dead_name, needed_name) = (
        cluster.servers[dead].name.clone(),
        cluster.servers[needed].name.clone(),
    );
    let handle = cluster.replicas[leader].clone();
    drop(cluster.replicas.remove(dead));
    cluster.servers.remove(dead);
    // Wait until the leader has not heard from it for a while.
    let silent = || {
        let members = handle.members();
        let member = members.iter().find(|member| member.name == dead_name);
        member.is_some_and(|member| member.last_contact > Some(Duration::from_secs(2)))
    };
    until("the leader notices that it is down", silent).await;
    let refused = handle.remove_server(&needed_name).await;
    let Err(ChangeError::Rejected { sentence }) = refused else {
        panic!("{refused:?}");
    };
    assert!(sentence.contains("no majority"), "{sentence}");
    in_time(
        "the stopped server is removed",
        handle.remove_server(&dead_name),
    )
    .await
    .unwrap();
    assert_eq!(names(&handle).len(), 2);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_transfers_by_name_and_leader_removes_itself() {
    let mut cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    let next = (leader + 1) % 3;
    let name = cluster.servers[next].name.clone();
    let follower = &cluster.replicas[(leader + 2) % 3];
    in_time("transferred", follower.transfer_leader(Some(&name)))
        .await
        .unwrap();
    until("it is the leader", || cluster.replicas[next].is_leader()).await;
    // Nothing to do the second time.
    in_time(
        "repeated",
        cluster.replicas[next].transfer_leader(Some(&name)),
    )
    .await
    .unwrap();
    in_time(
        "to any server",
        cluster.replicas[next].transfer_leader(None),
    )
    .await
    .unwrap();
    until("there is a new leader", || {
        !cluster.replicas[next].is_leader()
    })
    .await;

    let leader = cluster.leader().await;
    let name = cluster.servers[leader].name.clone();
    in_time("removed", cluster.replicas[leader].remove_server(&name))
        .await
        .unwrap();
    let removed = cluster.replicas.remove(leader);
    cluster.servers.remove(leader);
    in_time("it is notified", removed.fatal()).await;
    until("two servers are left", || {
        cluster.replicas.iter().all(|r| names(r).len() == 2)
    })
    .await;
    publish_one(&cluster.replicas[0], "after").await;
    in_time("shutdown", removed.shutdown()).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn standby_votes_only_after_promotion() {
    let mut cluster = Cluster::of_three().await;
    let server = Server::new("d");
    let started = server.try_start(3, &cluster.addresses, |peers| peers.standby = true);
    let (replica, address) = started.await.unwrap();
    in_time("it is ready", replica.ready()).await;
    cluster.add(server, replica, address);
    publish_one(&cluster.replicas[3], "by the standby").await;
    cluster.check_identical_histories().await;
    // Longer than the leader takes to promote a learner that has caught up.
    time::sleep(Duration::from_secs(1)).await;
    for replica in &cluster.replicas {
        assert_eq!(role_of(replica, "d"), Some(MemberRole::Standby));
    }
    assert_eq!(cluster.replicas[3].status().role, Role::Learner);
    let refused = cluster.replicas[0].transfer_leader(Some("d")).await;
    assert!(
        matches!(&refused, Err(ChangeError::Rejected { sentence }) if sentence.contains("not a voter")),
        "{refused:?}"
    );
    in_time("promoted", cluster.replicas[3].promote("d"))
        .await
        .unwrap();
    for replica in &cluster.replicas {
        until("it is a voter", || {
            role_of(replica, "d") == Some(MemberRole::Voter)
        })
        .await;
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_without_data_rejoins_only_as_explicit_replacement() {
    let mut cluster = Cluster::of_three().await;
    for n in 0..20 {
        publish_one(&cluster.replicas[0], &format!("x{n}")).await;
    }
    let leader = cluster.leader().await;
    let lost = (leader + 1) % 3;
    let old_id = cluster.replicas[lost].status().node_id;
    drop(cluster.replicas.remove(lost));
    let name = cluster.servers.remove(lost).name;
    cluster.addresses.remove(lost);

    // An empty disk with the name of an existing member.
    let stranger = Server::new(&name);
    let (replica, _) = stranger.start(3, &cluster.addresses).await;
    let rejection = || {
        let waits_for = replica.waits_for();
        waits_for
            .map(|waits_for| waits_for.to_string())
            .unwrap_or_default()
    };
    until("it reports the reason", || {
        rejection().contains("tidings server remove")
    })
    .await;
    assert!(rejection().contains("tidings rebuild"), "{}", rejection());
    for other in &cluster.replicas {
        let members = other.members();
        assert_eq!(members.len(), 3);
        assert!(members.iter().any(|member| member.node_id == old_id));
    }
    in_time("shutdown", replica.shutdown()).await;

    let rebuilt = Server::new(&name);
    let started = rebuilt.try_start(3, &cluster.addresses, |peers| {
        peers.replaces = Some(old_id);
    });
    let (replica, address) = started.await.unwrap();
    let new_id = replica.status().node_id;
    cluster.add(rebuilt, replica, address);
    let in_place = |replica: &Replica| {
        let members = replica.members();
        members.len() == 3
            && members
                .iter()
                .all(|m| m.role == MemberRole::Voter && m.node_id != old_id)
            && members
                .iter()
                .any(|m| m.node_id == new_id && m.name == name)
    };
    for replica in &cluster.replicas {
        until("it has replaced the old server", || in_place(replica)).await;
    }
    cluster.check_identical_histories().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_addresses_are_recorded_and_discoverable() {
    let mut cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    let members = cluster.replicas[leader].members();
    assert!(
        members
            .iter()
            .all(|m| m.http == format!("http-of-{}", m.name))
    );
    assert!(
        members
            .iter()
            .all(|m| m.last_contact.is_some() && m.matched.is_some())
    );
    assert!(members.iter().all(|m| m.disk_below_reserve != Some(true)));
    assert_eq!(
        cluster.replicas[leader].last_contact(),
        Some(Duration::ZERO)
    );

    // A follower asks the leader.
    let follower = &cluster.replicas[(leader + 2) % 3];
    let known_here = follower.members();
    assert!(known_here.iter().all(|m| m.matched.is_none()));
    let known_there = in_time("a list", follower.members_from_leader()).await;
    assert_eq!(known_there.len(), 3);
    assert!(
        known_there
            .iter()
            .all(|m| m.last_contact.is_some() && m.matched.is_some()),
        "{known_there:?}"
    );

    // One server changes its address.
    let moved = (leader + 1) % 3;
    until("it has recent contact with the leader", || {
        let contact = cluster.replicas[moved].last_contact();
        contact.is_some_and(|contact| contact < Duration::from_secs(2))
    })
    .await;
    let old = cluster.replicas.remove(moved);
    in_time("shutdown", old.shutdown()).await;
    drop(old);
    let server = cluster.servers.remove(moved);
    cluster.addresses.remove(moved);
    let started = server.try_start(3, &cluster.addresses, |peers| {
        peers.http = "elsewhere:4646".to_owned();
    });
    let (replica, address) = started.await.unwrap();
    cluster.add(server, replica, address.clone());
    let name = cluster.servers[2].name.clone();
    for replica in &cluster.replicas {
        let recorded = || {
            let members = replica.members();
            let member = members.iter().find(|m| m.name == name);
            member.is_some_and(|m| m.address == address && m.http == "elsewhere:4646")
        };
        until("the new address is recorded", recorded).await;
    }

    let found = in_time("an answer", discover(&cluster.addresses[..1], None))
        .await
        .unwrap();
    assert_eq!(found.len(), 3);
    assert_eq!(found.iter().filter(|server| server.leader).count(), 1);
    let server = found.iter().find(|server| server.name == name).unwrap();
    assert_eq!(
        (server.peer.as_str(), server.http.as_str()),
        (address.as_str(), "elsewhere:4646")
    );
    let nowhere = ["127.0.0.1:1".to_owned()];
    let none = in_time("an answer", discover(&nowhere, None))
        .await
        .unwrap_err();
    assert!(
        none.to_string().contains("cannot reach 127.0.0.1:1"),
        "{none}"
    );
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn read_barrier_covers_acknowledged_events_or_fails() {
    let mut cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    for n in 0..20 {
        let index = publish_one(&cluster.replicas[n % 3], &format!("r{n}")).await;
        let reader = &cluster.replicas[(n + 1) % 3];
        in_time("a barrier", reader.read_barrier()).await.unwrap();
        assert!(reader.state().index >= index);
    }
    // Two of three servers are down, so no leader can confirm the newest entry.
    let follower = (leader + 1) % 3;
    let left = cluster.replicas.remove(follower);
    cluster.replicas.clear();
    let refused = in_time("an answer", left.read_barrier()).await;
    assert_eq!(refused, Err(ReadError::NoLeader));
    in_time("shutdown", left.shutdown()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn joining_server_is_not_ready_before_its_log_has_its_admission() {
    let first = Server::new("a");
    let (leader, address) = first.start(1, &[]).await;
    until("it is ready", || leader.waits_for().is_none()).await;
    // The leader needs several messages for these entries.
    for n in 0..60 {
        publish_one(&leader, &format!("x{n}")).await;
    }
    let second = Server::new("b");
    let (joiner, _) = second.start(1, &[address]).await;
    let becomes_ready = async {
        while joiner.waits_for().is_some() {
            tokio::task::yield_now().await;
        }
    };
    in_time("it is ready", becomes_ready).await;
    assert_eq!(names(&joiner), ["a", "b"]);
    in_time("shutdown", joiner.shutdown()).await;
    in_time("shutdown", leader.shutdown()).await;
}
