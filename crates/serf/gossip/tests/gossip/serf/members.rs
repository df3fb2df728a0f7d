//! Members: joins, leaves, failures, tags and coordinates.

use std::collections::BTreeMap;
use std::time::Duration;

use tidings_gossip::serf::{SerfCommand, SerfConfig, distance};
use tidings_gossip::swim::Input;
use tidings_gossip::wire::serf::{MemberStatus, Tags};
use tidings_gossip::wire::{Ack, FailureReport, Message, PacketOptions, encode_packet};
use tidings_gossip::{Name, SeededRng};

use crate::serf::pool::{NON_MEMBER_ADDR, Pool, name, serf};

/// Checks that every node considers all nodes alive, and has reported no failure.
fn assert_no_failures(pool: &mut Pool) {
    let count = pool.nodes.len();
    for node in 0..count {
        assert_eq!(pool.nodes[node].roster().count(MemberStatus::Alive), count);
        let outputs = pool.take_outputs(node);
        assert!(!outputs.iter().any(|text| text.ends_with("Failed")));
    }
}

#[test]
#[ignore = "not quick"]
fn idle_pool_has_no_suspicions() {
    let mut pool = Pool::joined(20);
    pool.run_seconds(300);
    assert_no_failures(&mut pool);
    for node in &pool.nodes {
        let swim = node.membership();
        let counters = swim.counters();
        let suspicions = (counters.refutations, counters.probes_failed);
        assert_eq!((suspicions, swim.health_score()), ((0, 0), 0));
        assert_eq!((counters.parts_dropped, counters.streams_failed), (0, 0));
    }
}

#[test]
fn members_reachable_only_by_streams_stay_alive() {
    let mut pool = Pool::joined(5);
    // All datagrams are lost, but no streams.
    pool.loss = 100;
    pool.run_seconds(120);
    assert_no_failures(&mut pool);
}

#[test]
fn g9_forged_messages_cause_no_lasting_change() {
    let mut pool = Pool::joined(8);
    let mut rng = SeededRng::seed_from_u64(15);
    for round in 0..3_000_u32 {
        let node = rng.below(8);
        let message = match rng.below(3) {
            0 => Message::Suspect(FailureReport {
                incarnation: [0, 1, round, 1 << 29, 1 << 30, u32::MAX][rng.below(6)],
                node: name(rng.below(8)),
                from: name(1),
            }),
            1 => Message::Nack { seq: round },
            _ => Message::Ack(Ack {
                seq: round,
                payload: None,
            }),
        };
        let options = PacketOptions::default();
        let bytes = encode_packet(&[message.encode()], options, &mut rng).remove(0);
        let from = NON_MEMBER_ADDR.parse().unwrap();
        pool.inputs
            .push_back((node, Input::Datagram { from, bytes }));
        pool.run_millis(3);
    }
    pool.run_seconds(60);
    assert_no_failures(&mut pool);
}

#[test]
fn members_know_each_others_tags() {
    let mut pool = Pool::joined(5);
    for node in 0..5 {
        assert_eq!(pool.nodes[node].roster().count(MemberStatus::Alive), 5);
        for other in 0..5 {
            let member = pool.nodes[node].roster().get(&name(other)).unwrap();
            assert_eq!(member.tags.get(&Name::from("number")), Some(&name(other)));
        }
    }
    let outputs = pool.take_outputs(1);
    assert_eq!(outputs[0], "n1 Join");
    assert!(outputs.contains(&"joined 1".to_owned()));
    let tags = Tags(BTreeMap::from([(Name::from("new"), Name::from("tag"))]));
    let outputs = pool.nodes[3].set_tags(pool.now, &tags).unwrap();
    pool.execute(3, outputs);
    pool.run_seconds(2);
    assert_eq!(pool.take_outputs(1), ["n3 Update"]);
    assert_eq!(pool.nodes[1].roster().get(&name(3)).unwrap().tags, tags);
}

#[test]
fn leaving_member_is_left_and_vanished_member_failed() {
    let change = |config: &mut SerfConfig| {
        config.timing.tombstone_timeout = Duration::from_secs(600);
    };
    let mut pool = Pool::of((0..4).map(|number| serf(number, change)).collect());
    (1..4).for_each(|number| pool.join(number, 0));
    pool.run_seconds(3);
    (0..4).for_each(|node| drop(pool.take_outputs(node)));
    pool.command(3, SerfCommand::Leave);
    pool.run_seconds(10);
    assert_eq!(pool.take_outputs(3), ["n3 Leave", "left"]);
    for node in 0..3 {
        assert_eq!(pool.status(node, 3), Some(MemberStatus::Left));
        assert_eq!(pool.take_outputs(node), ["n3 Leave"]);
    }
    pool.down.extend([2, 3]);
    pool.run_seconds(60);
    for node in 0..2 {
        assert_eq!(pool.status(node, 2), Some(MemberStatus::Failed));
        assert_eq!(pool.take_outputs(node), ["n2 Failed"]);
    }
    let node = name(2);
    pool.command(
        0,
        SerfCommand::ForceLeave {
            node: node.clone(),
            prune: false,
        },
    );
    pool.run_seconds(3);
    assert_eq!(
        (pool.take_outputs(0), pool.take_outputs(1)),
        (vec!["n2 Leave".into()], vec!["n2 Leave".into()])
    );
    pool.command(1, SerfCommand::ForceLeave { node, prune: true });
    pool.run_seconds(3);
    assert_eq!((pool.status(0, 2), pool.status(1, 2)), (None, None));
    assert_eq!(pool.status(0, 3), Some(MemberStatus::Left));
    pool.run_seconds(600);
    assert_eq!(pool.status(0, 3), None, "reaped");
}

#[test]
fn member_is_left_although_a_state_sync_overtakes_its_leave_intent() {
    let mut pool = Pool::joined(2);
    pool.command(1, SerfCommand::Leave);
    // The first datagram with the intent is lost.
    pool.loss = 100;
    pool.join(0, 1);
    pool.loss = 0;
    assert_eq!(pool.status(0, 1), Some(MemberStatus::Alive));
    pool.take_outputs(0);
    pool.run_seconds(10);
    assert_eq!(pool.take_outputs(0), ["n1 Leave"]);
}

#[test]
fn forced_leave_of_live_member_is_refuted() {
    let mut pool = Pool::joined(3);
    pool.command(
        0,
        SerfCommand::ForceLeave {
            node: name(1),
            prune: false,
        },
    );
    assert_eq!(pool.status(0, 1), Some(MemberStatus::Leaving));
    pool.run_seconds(3);
    for node in 0..3 {
        assert_eq!(pool.status(node, 1), Some(MemberStatus::Alive));
    }
}

#[test]
fn failed_member_is_retried_until_it_returns() {
    let mut pool = Pool::joined(2);
    pool.down.insert(1);
    pool.run_seconds(120);
    assert_eq!(pool.status(0, 1), Some(MemberStatus::Failed));
    pool.down.remove(&1);
    pool.run_seconds(300);
    assert_eq!(
        (pool.status(0, 1), pool.status(1, 0)),
        (Some(MemberStatus::Alive), Some(MemberStatus::Alive))
    );
    assert!(pool.take_outputs(0).contains(&"n1 Join".to_owned()));
}

#[test]
fn members_estimate_round_trip_times() {
    let mut pool = Pool::joined(3);
    pool.run_seconds(120);
    let node = &pool.nodes[0];
    let (here, there) = (
        node.coordinate(&name(0)).unwrap(),
        node.coordinate(&name(1)).unwrap(),
    );
    assert!(distance(here, there) < Duration::from_millis(5));
    assert_eq!(node.coordinate(&Name::from("zz")), None);
}
