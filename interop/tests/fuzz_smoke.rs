//! A short run of the fuzz targets with seeded inputs, on a stable compiler.
//!
//! `TIDINGS_FUZZ_ROUNDS` sets the number of inputs for each target. A failure prints the input, so that it can become
//! a test.

use std::panic::{AssertUnwindSafe, catch_unwind};

use anyhow::{Context, Result};
use tidings_gossip::{SeededRng, fuzzing as gossip};
use tidings_interop::fuzzing;

/// Default number of inputs for each target.
const ROUNDS: u64 = 4_000;
/// Targets that write files or parse slowly get fewer inputs, divided by this number.
const SLOW: [(&str, u64); 3] = [("segment", 20), ("cel", 8), ("mapping", 4)];
const INPUT_BYTES_MAX: usize = 8 << 10;
/// Fragments that have a meaning for some target.
const FRAGMENTS: [&[u8]; 38] = [
    b"{",
    b"}",
    b"[",
    b"]",
    b"\"",
    b":",
    b",",
    b"\\",
    b"\n",
    b"\0",
    b"\xff",
    b"\\u0000",
    b"\\ud800",
    b"null",
    b"18446744073709551616",
    b"-0.0e-999",
    b"\"Events\":",
    b"\"Index\":",
    b"\"Payload\":",
    b"*",
    b"\xf0\x9f\x98\x80",
    b"\x00\x00\x00\x00\x00\x00\x00\x00",
    b"\xff\xff\xff\xff",
    b"((((((((",
    // MessagePack: containers with a large length, and unusual numbers.
    b"\xdd\xff\xff\xff\xff",
    b"\xdf\xff\xff\xff\xff",
    b"\xdb\xff\xff\xff\xff",
    b"\xdc\xff\xff",
    b"\xc4\xff",
    b"\xc7\x00",
    b"\xcf\xff\xff\xff\xff\xff\xff\xff\xff",
    b"\xcb\x7f\xf8\x00\x00\x00\x00\x00\x00",
    b"\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91\x91",
    // Fields and headers of memberlist's messages.
    b"\xabIncarnation",
    b"\xa5Nodes",
    b"\xa3Buf",
    b"\x07\xff",
    b"\x0c\x00\x00\x00\x00",
];

/// A random seed with a few random changes.
fn input(random: &mut SeededRng, seeds: &[Vec<u8>]) -> Vec<u8> {
    let mut input = match seeds.len() {
        0 => Vec::new(),
        count => seeds[random.below(count)].clone(),
    };
    for _ in 0..random.below(6) {
        let at = random.below(input.len() + 1);
        match random.below(7) {
            0 if at < input.len() => input[at] ^= 1 << random.below(8),
            1 if at < input.len() => input[at] = random.next_u64() as u8,
            2 => input.truncate(at),
            3 => drop(input.splice(
                at..at,
                FRAGMENTS[random.below(FRAGMENTS.len())].iter().copied(),
            )),
            4 => {
                let end = (at + random.below(16)).min(input.len());
                input.drain(at..end);
            }
            5 => {
                let end = (at + random.below(64)).min(input.len());
                let piece = input[at..end].to_vec();
                let to = random.below(input.len() + 1);
                drop(input.splice(to..to, piece));
            }
            _ => {
                let noise: Vec<u8> = (0..random.below(24))
                    .map(|_| random.next_u64() as u8)
                    .collect();
                drop(input.splice(at..at, noise));
            }
        }
    }
    input.truncate(INPUT_BYTES_MAX);
    input
}

fn smoke(name: &str) -> Result<()> {
    let (_, target) = fuzzing::TARGETS
        .into_iter()
        .chain(gossip::TARGETS)
        .find(|(other, _)| *other == name)
        .with_context(|| format!("there is no target {name}"))?;
    let rounds = match std::env::var("TIDINGS_FUZZ_ROUNDS") {
        Ok(text) => text
            .parse()
            .with_context(|| format!("TIDINGS_FUZZ_ROUNDS is {text:?}"))?,
        Err(_) => ROUNDS,
    };
    let divisor = SLOW
        .into_iter()
        .find(|(slow, _)| *slow == name)
        .map_or(1, |(_, divisor)| divisor);
    let seeds = match name.starts_with("gossip_") {
        true => gossip::seeds(name),
        false => fuzzing::seeds(name),
    };
    for seed in &seeds {
        target(seed);
    }
    for round in 0..rounds / divisor {
        let input = input(&mut SeededRng::seed_from_u64(round), &seeds);
        if catch_unwind(AssertUnwindSafe(|| target(&input))).is_err() {
            anyhow::bail!(
                "{name} panicked in round {round} on {:?}",
                String::from_utf8_lossy(&input)
            );
        }
    }
    Ok(())
}

#[test]
fn g9_arbitrary_event_requests_are_parsed_or_rejected() -> Result<()> {
    smoke("event_request")
}

#[test]
fn g9_arbitrary_frame_lines_are_parsed_or_rejected() -> Result<()> {
    smoke("frame_line")
}

#[test]
fn g9_arbitrary_log_entries_are_applied_or_rejected() -> Result<()> {
    smoke("command")
}

#[test]
fn g9_arbitrary_segment_files_are_opened_or_rejected() -> Result<()> {
    smoke("segment")
}

#[test]
fn g9_arbitrary_topic_queries_are_parsed_or_rejected() -> Result<()> {
    smoke("topic_query")
}

#[test]
fn g9_arbitrary_filters_are_evaluated_or_rejected() -> Result<()> {
    smoke("cel")
}

#[test]
fn g9_arbitrary_webhook_bodies_are_mapped_or_rejected() -> Result<()> {
    smoke("mapping")
}

#[test]
fn g9_fuzzed_datagrams_are_read_or_rejected() -> Result<()> {
    smoke("gossip_packet")
}

#[test]
fn g9_fuzzed_streams_are_read_or_rejected() -> Result<()> {
    smoke("gossip_stream")
}

#[test]
fn g9_fuzzed_serf_messages_are_read_or_rejected() -> Result<()> {
    smoke("gossip_serf")
}

#[test]
fn g9_memberlist_node_survives_fuzzed_input() -> Result<()> {
    smoke("gossip_swim")
}

#[test]
fn g9_serf_node_survives_fuzzed_input() -> Result<()> {
    smoke("gossip_machine")
}
