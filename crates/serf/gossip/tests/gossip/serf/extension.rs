//! The tidings extension: immediate gossip, reliable events, long payloads and synchronization of diverged clocks.

use bytes::Bytes;
use tidings_gossip::serf::{EventError, Serf};
use tidings_gossip::swim::{Input, StreamEvent, StreamId};
use tidings_gossip::wire::serf::{ExtensionMessage, LamportTime, SerfMessage, SerfState};
use tidings_gossip::wire::{PushPull, StreamMessage, StreamOptions};
use tidings_gossip::{Name, SeededRng};

use crate::serf::pool::{NON_MEMBER_ADDR, Pool, serf, tidings};

/// A pool of these nodes. Discards the outputs of the joins.
fn joined(nodes: Vec<Serf>) -> Pool {
    let count = nodes.len();
    let mut pool = Pool::joined_of(nodes);
    (0..count).for_each(|node| drop(pool.take_outputs(node)));
    pool
}

fn all_tidings(count: usize) -> Pool {
    joined((0..count).map(tidings).collect())
}

/// The events that a node has reported, without their Lamport times.
fn received(pool: &mut Pool, node: usize) -> Vec<String> {
    let outputs = pool.take_outputs(node).into_iter();
    outputs
        .filter_map(|text| text.split_once(' ').map(|(_, event)| event.to_owned()))
        .collect()
}

#[test]
fn events_are_gossiped_immediately() {
    let mut pool = all_tidings(20);
    let mut reached = Vec::new();
    for number in 0..20 {
        pool.event(number, "deploy", &number.to_string());
        pool.run_millis(50);
        let event = format!("deploy {number}");
        reached.push(
            (0..20)
                .filter(|node| received(&mut pool, *node).contains(&event))
                .count(),
        );
        pool.run_seconds(1);
        (0..20).for_each(|node| drop(pool.take_outputs(node)));
    }
    reached.sort_unstable();
    assert_eq!(reached[10], 20, "{reached:?}");
    assert!(reached[0] >= 17, "{reached:?}");
}

#[test]
#[ignore = "not quick"]
fn events_arrive_once_and_in_order_despite_loss() {
    let mut pool = all_tidings(10);
    pool.loss = 10;
    let mut sent = [Vec::new(), Vec::new()];
    // 1,500 events per second from two nodes. Serf's event buffer cannot hold that many.
    for number in 0..4_500 {
        let from = usize::from(number % 3 == 0);
        let payload = number.to_string();
        pool.event(from, if from == 0 { "a" } else { "b" }, &payload);
        sent[from].push(payload);
        if number % 3 == 0 {
            pool.run_millis(2);
        }
    }
    pool.run_seconds(3);
    for node in 0..10 {
        let received = received(&mut pool, node);
        for (name, sent) in ["a ", "b "].iter().zip(&sent) {
            let events = received.iter().filter_map(|event| event.strip_prefix(name));
            assert!(
                events.eq(sent),
                "node {node} received {} events",
                received.len()
            );
        }
        assert_eq!(pool.nodes[node].counters().events_lost, 0);
    }
}

#[test]
fn reconnected_member_receives_missed_events() {
    let mut pool = all_tidings(5);
    pool.down.insert(4);
    for number in 0..2_000 {
        pool.event(0, "e", &number.to_string());
        pool.run_millis(1);
    }
    pool.run_seconds(60);
    pool.down.remove(&4);
    pool.run_seconds(60);
    let received = received(&mut pool, 4);
    let events = received.iter().filter(|event| event.starts_with("e "));
    assert_eq!(events.count(), 2_000);
}

#[test]
#[ignore = "not quick"]
fn long_payloads_reach_every_member() {
    let mut pool = all_tidings(8);
    let payload: String = (0..1 << 17).map(|number| format!("{number:08}")).collect();
    assert_eq!(payload.len(), 1 << 20);
    pool.event(3, "image", &payload);
    pool.event(3, "after", "it");
    pool.run_seconds(2);
    for node in 0..8 {
        let received = received(&mut pool, node);
        assert_eq!(received.len(), 2);
        assert!(received[0] == format!("image {payload}"));
        assert_eq!(received[1], "after it");
    }
    let longer = Bytes::from(vec![b'x'; (1 << 20) + 1]);
    let error = pool.nodes[3].send_event(Name::from("image"), longer, false);
    let text = "user event payload has 1048577 bytes; the limit is 1048576";
    assert_eq!(error.unwrap_err().to_string(), text);
}

#[test]
fn long_payloads_are_rejected_with_a_serf_agent_present() {
    let mut pool = joined(vec![tidings(0), tidings(1), serf(2, |_| {})]);
    let send = |pool: &mut Pool| {
        let payload = Bytes::from(vec![b'x'; 600]);
        pool.nodes[0].send_event(Name::from("e"), payload, false)
    };
    let limit = 512;
    assert_eq!(send(&mut pool), Err(EventError::BeforeEncoding { limit }));
    pool.down.insert(2);
    pool.run_seconds(60);
    assert!(send(&mut pool).is_ok(), "the Serf agent has failed");
}

#[test]
fn unrequested_payload_is_rejected() {
    let mut pool = all_tidings(2);
    let message = ExtensionMessage {
        payload: Some(Bytes::from_static(b"something else")),
        ..ExtensionMessage::default()
    };
    pool.inject(0, &SerfMessage::Extension(message));
    assert_eq!(pool.nodes[0].counters().payloads_rejected, 1);
}

#[test]
fn mixed_pool_delivers_every_event_once() {
    let nodes = (0..12).map(|number| match number % 2 {
        0 => tidings(number),
        _ => serf(number, |_| {}),
    });
    let mut pool = joined(nodes.collect());
    let mut sent = Vec::new();
    for number in 0..60 {
        pool.event(number % 12, "e", &number.to_string());
        sent.push(format!("e {number}"));
        pool.run_millis(100);
    }
    sent.sort();
    pool.run_seconds(40);
    for node in 0..12 {
        let mut received = received(&mut pool, node);
        received.sort();
        assert_eq!(received, sent, "{node}");
    }
}

/// An attacker advances the clock of one member. The events of others are too old for it until their clocks meet.
#[test]
fn diverged_event_clocks_are_synchronized_immediately() {
    let mut pool = joined(vec![tidings(0), serf(1, |_| {}), serf(2, |_| {})]);
    let state = SerfState {
        event_ltime: LamportTime(1 << 40),
        ..SerfState::default()
    };
    let state = StreamMessage::PushPull(PushPull {
        user_state: SerfMessage::State(state).encode(),
        ..PushPull::default()
    });
    let stream = StreamId::Accepted(1 << 60);
    let from = NON_MEMBER_ADDR.parse().unwrap();
    let bytes = state.encode(StreamOptions::default(), &mut SeededRng::seed_from_u64(1));
    for event in [StreamEvent::Accepted { from }, StreamEvent::Bytes(bytes)] {
        pool.inputs.push_back((0, Input::Stream { stream, event }));
    }
    pool.deliver();
    assert_eq!(pool.nodes[0].clocks()[1], LamportTime(1 << 40));
    pool.event(1, "too", "old");
    pool.run_seconds(2);
    assert!(pool.nodes[0].counters().events_too_old > 0);
    pool.event(1, "in", "time");
    pool.run_seconds(2);
    assert_eq!(received(&mut pool, 0), ["in time"]);
}
