//! Events that our agent loses in a pool of real agents, and how fast the others arrive.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use crate::serf::node::{Node, await_pool};
use crate::serf::rpc::{Rpc, entry, map, text};
use crate::serf::waiting::is_long;

/// Number of real agents.
const REAL: usize = 20;

/// How long to wait for lost events. Agents repeat them when they exchange their states, which they do every 30 s.
const REPAIR: Duration = Duration::from_secs(50);

/// Events per second, and for how long. Real agents lose no event at the first rate, but some at the second.
const CALM: (u32, Duration) = (20, Duration::from_secs(8));
const BUSY: (u32, Duration) = (50, Duration::from_secs(20));

/// Lost events and median latency of an agent.
#[derive(Clone, Debug)]
struct Score {
    lost: usize,
    median: Duration,
}

fn median<T: Ord + Copy>(mut values: Vec<T>) -> T {
    values.sort_unstable();
    values[values.len() / 2]
}

#[test]
fn event_loss_and_latency_match_real_agents() {
    let first = Node::real("real-0").start();
    let mut nodes: Vec<Node> = (1..REAL)
        .map(|number| {
            Node::real(&format!("real-{number}"))
                .joining(&first)
                .start()
        })
        .collect();
    nodes.push(Node::ours("ours").joining(&first).start());
    let all: Vec<&Node> = nodes.iter().chain([&first]).collect();
    await_pool(&all);

    let (pace, time) = if is_long() { BUSY } else { CALM };
    let events = usize::try_from(pace * u32::try_from(time.as_secs()).unwrap()).unwrap();
    let (arrivals, arrived) = mpsc::channel();
    for (index, node) in nodes.iter().enumerate() {
        let mut rpc = Rpc::with_handshake(node);
        rpc.stream("user:load");
        let arrivals = arrivals.clone();
        thread::spawn(move || {
            // Ends when the agent exits or the test no longer receives.
            while let Some(record) = rpc.read_record() {
                let number: usize = text(entry(&record, "Payload")).trim().parse().unwrap();
                if arrivals.send((index, number, Instant::now())).is_err() {
                    return;
                }
            }
        });
    }
    drop(arrivals);

    let sent = fire(&first, events, time / u32::try_from(events).unwrap());
    let mut ways = vec![vec![None; events]; nodes.len()];
    let mut missing = events * nodes.len();
    let deadline = Instant::now() + REPAIR;
    while missing > 0 {
        let left = deadline.saturating_duration_since(Instant::now());
        match arrived.recv_timeout(left) {
            Ok((node, number, at)) => {
                let way = &mut ways[node][number];
                assert!(
                    way.is_none(),
                    "{} delivers event {number} twice",
                    nodes[node].name()
                );
                *way = Some(at.saturating_duration_since(sent[number]));
                missing -= 1;
            }
            Err(RecvTimeoutError::Timeout) => break,
            Err(RecvTimeoutError::Disconnected) => panic!("all agents are gone"),
        }
    }

    let mut scores: Vec<Score> = ways
        .into_iter()
        .map(|ways| Score {
            lost: ways.iter().filter(|way| way.is_none()).count(),
            median: median(ways.into_iter().map(|way| way.unwrap_or(REPAIR)).collect()),
        })
        .collect();
    let ours = scores.pop().unwrap();
    let lost = median(scores.iter().map(|score| score.lost).collect());
    let usual = median(scores.iter().map(|score| score.median).collect());
    let slowest = scores.iter().map(|score| score.median).max().unwrap();
    eprintln!(
        "{events} events: ours lost {}, took {:?}; real agents lost {lost}, took {usual:?}, the slowest {slowest:?}",
        ours.lost, ours.median
    );
    // Allow a difference of one percent, since results vary.
    assert!(ours.lost <= lost + events / 100);
    // Only the long run judges speed. The wide margin still shows if events arrive only with the exchange of states.
    let margin = Duration::from_millis(if is_long() { 100 } else { 10_000 });
    assert!(ours.median <= slowest * 2 + margin);
}

/// Sends events at a constant rate. Returns the time of each.
fn fire(node: &Node, events: usize, pause: Duration) -> Vec<Instant> {
    let mut rpc = Rpc::with_handshake(node);
    let begin = Instant::now();
    (0..events)
        .map(|number| {
            let due = begin + pause * u32::try_from(number).unwrap();
            thread::sleep(due.saturating_duration_since(Instant::now()));
            let at = Instant::now();
            let payload = format!("{number:<32}");
            let body = map([
                ("Name", "load".into()),
                ("Payload", rmpv::Value::Binary(payload.into_bytes())),
                ("Coalesce", false.into()),
            ]);
            let header = rpc.ask("event", Some(body));
            assert_eq!(text(entry(&header, "Error")), "");
            at
        })
        .collect()
}
