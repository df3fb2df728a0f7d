//! Command line of the gossip simulator.

use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Parser;
use tidings_gossip_simulator::{Options, Pool, figures};

/// Simulate a pool and print statistics.
#[derive(Debug, Parser)]
#[command(name = "gossip-sim")]
struct Arguments {
    /// Number of nodes
    #[arg(long, default_value_t = 100)]
    nodes: usize,
    /// Number of seconds to simulate
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Number of events per second
    #[arg(long, default_value_t = 0)]
    events: u64,
    /// Seed for all random decisions
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Disable the tidings extension on every nth node: 0 for none, 1 for all
    #[arg(long, default_value_t = 0)]
    plain: usize,
    /// Number of lost datagrams per million
    #[arg(long, default_value_t = 0)]
    loss: usize,
    /// Instead of one pool, simulate those of docs/reference/performance.md: print the tables, and write the plot to this file
    #[arg(long, value_name = "FILE")]
    figures: Option<std::path::PathBuf>,
}

fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse();
    if let Some(file) = &arguments.figures {
        let figures = figures();
        println!("{}", figures.tables);
        return std::fs::write(file, figures.plot)
            .with_context(|| format!("cannot write the plot to {}", file.display()));
    }
    simulate(&arguments);
    Ok(())
}

fn simulate(arguments: &Arguments) {
    let mut options = Options::new(arguments.nodes, arguments.seed);
    options.plain = arguments.plain;
    let began = Instant::now();
    let mut pool = if arguments.nodes > 100 {
        Pool::converged(&options)
    } else {
        Pool::joined(&options)
    };
    pool.network.loss = arguments.loss;
    println!(
        "{} nodes converged after {:?}; this took {:?}",
        arguments.nodes,
        pool.now(),
        began.elapsed()
    );
    let (began, handled) = (Instant::now(), pool.handled);
    let sent: u64 = pool.nodes.iter().map(|node| node.traffic.bytes()).sum();
    for second in 0..arguments.seconds {
        for event in 0..arguments.events {
            pool.event((second * 7 + event) as usize % arguments.nodes, 32);
            pool.run(Duration::from_nanos(1_000_000_000 / arguments.events));
        }
        if arguments.events == 0 {
            pool.run(Duration::from_secs(1));
        }
    }
    let took = began.elapsed();
    pool.run(Duration::from_secs(3));
    let sent = pool
        .nodes
        .iter()
        .map(|node| node.traffic.bytes())
        .sum::<u64>()
        - sent;
    println!(
        "simulated {} s in {took:?}; {} inputs per second; {} bytes per second and node",
        arguments.seconds,
        (pool.handled - handled) / arguments.seconds,
        sent / arguments.seconds / arguments.nodes as u64
    );
    let observations = &pool.observations;
    if !observations.events.is_empty() {
        let events = observations.events.values();
        let mut all: Vec<_> = events
            .filter_map(|event| event.reached(1.0, arguments.nodes))
            .collect();
        all.sort();
        println!(
            "{} of {} events reached all nodes: after {:?} (median), {:?} (maximum)",
            all.len(),
            observations.events.len(),
            all.get(all.len() / 2).copied().unwrap_or_default(),
            all.last().copied().unwrap_or_default(),
        );
        println!(
            "{} duplicate events, {} out of order",
            observations.duplicates, observations.out_of_order
        );
    }
    println!(
        "{} false reports of failed members",
        observations.false_failures.1
    );
}
