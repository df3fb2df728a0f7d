//! The tables and the plot in `docs/reference/performance.md`, measured in simulated pools. All except the CPU time are reproducible.

use std::time::Duration;

use crate::plot::{Line, plot};
use crate::pool::{Options, Pool, StallCycle};

/// The compared kinds of pools, with their values of `Options::plain`.
const KINDS: [(&str, usize); 2] = [("Serf's rules", 1), ("tidings", 0)];

/// The generated tables and plot.
#[derive(Debug)]
pub struct Figures {
    /// All tables in Markdown.
    pub tables: String,
    /// An SVG plot: the fraction of members that have received an event, over time.
    pub plot: String,
}

/// Runs all simulations, which takes a few minutes.
pub fn figures() -> Figures {
    let mut tables = String::new();
    let mut lines = Vec::new();
    events(&mut tables, &mut lines);
    rates(&mut tables);
    traffic(&mut tables);
    detection(&mut tables);
    false_failures(&mut tables);
    speed(&mut tables);
    let plot = plot(PLOT_TITLE, &lines);
    Figures { tables, plot }
}

const PLOT_TITLE: &str = "Members that have received an event";

fn options(nodes: usize, plain: usize) -> Options {
    Options {
        plain,
        ..Options::new(nodes, 1)
    }
}

fn row(tables: &mut String, cells: &[String]) {
    let row = format!("| {} |\n", cells.join(" | "));
    // Print each row immediately, because some take long.
    eprint!("{row}");
    tables.push_str(&row);
}

fn head(tables: &mut String, title: &str, cells: &[&str]) {
    tables.push_str(&format!("\n**{title}**\n\n"));
    row(
        tables,
        &cells.iter().map(ToString::to_string).collect::<Vec<_>>(),
    );
    row(tables, &vec!["---".to_owned(); cells.len()]);
}

fn millis(time: Option<Duration>) -> String {
    match time {
        Some(time) if time < Duration::from_millis(10) => {
            format!("{:.1} ms", time.as_secs_f64() * 1e3)
        }
        Some(time) => format!("{} ms", time.as_millis()),
        None => "not within 40 s".to_owned(),
    }
}

fn median(mut times: Vec<Option<Duration>>) -> Option<Duration> {
    times.sort_by_key(|time| time.unwrap_or(Duration::MAX));
    times[times.len() / 2]
}

/// Measures how fast an event spreads.
fn events(tables: &mut String, lines: &mut Vec<Line>) {
    // Published by Serf's convergence simulator on its website: for 99.99 % of the members, without loss and with 25 %.
    let published = [
        (20, 1.8, 2.2),
        (100, 2.0, 2.6),
        (1_000, 2.2, 3.0),
        (10_000, 2.6, 3.4),
    ];
    head(
        tables,
        "Median time until 99.99 % of the members have received an event",
        &[
            "members",
            "datagrams lost",
            "published for Serf",
            "Serf's rules",
            "tidings",
        ],
    );
    for (nodes, without, with) in published {
        for (loss, published) in [(0, without), (250_000, with)] {
            if loss > 0 && nodes > 1_000 {
                continue;
            }
            let mut cells = vec![
                nodes.to_string(),
                format!("{} %", loss / 10_000),
                format!("{published} s"),
            ];
            for (kind, plain) in KINDS {
                let mut pool = Pool::converged(&options(nodes, plain));
                pool.network.loss = loss;
                let count = if nodes > 1_000 { 1 } else { 15 };
                for event in 0..count {
                    pool.event(event * 7 % nodes, 32);
                    pool.run(Duration::from_millis(if nodes > 1_000 {
                        4_070
                    } else {
                        2_070
                    }));
                }
                pool.run(Duration::from_secs(if nodes > 100 { 2 } else { 40 }));
                let events = pool.observations.events.values();
                cells.push(millis(median(
                    events.map(|event| event.reached(0.9999, nodes)).collect(),
                )));
                if loss == 0 && [20, 1_000].contains(&nodes) {
                    let events: Vec<_> = pool.observations.events.values().collect();
                    let fractions = (1..=50).map(|step| f64::from(step) / 50.0);
                    let points = fractions.filter_map(|fraction| {
                        let reached = events.iter().map(|event| event.reached(fraction, nodes));
                        Some((median(reached.collect())?, fraction))
                    });
                    lines.push(Line {
                        name: format!("{kind}, {nodes} members"),
                        points: points.collect(),
                    });
                }
            }
            row(tables, &cells);
        }
    }
}

/// Measures how many events are lost at different rates.
fn rates(tables: &mut String) {
    head(
        tables,
        "Events of 32 bytes, sent by one of 20 members for 20 s: highest share that a member still misses after 40 s",
        &[
            "events per second",
            "Serf's rules",
            "tidings",
            "tidings, 5 % of datagrams lost",
        ],
    );
    for rate in [30, 100, 700, 2_000] {
        let mut cells = vec![rate.to_string()];
        for (plain, loss) in [(1, 0), (0, 0), (0, 50_000)] {
            let mut pool = Pool::converged(&options(20, plain));
            pool.network.loss = loss;
            for _ in 0..20 * rate {
                pool.event(3, 32);
                pool.run(Duration::from_secs(1) / rate);
            }
            pool.run(Duration::from_secs(40));
            let sent = pool.observations.events.len();
            let least = pool
                .nodes
                .iter()
                .map(|node| node.events_received)
                .min()
                .unwrap_or(0);
            let missed = 100.0 * (sent - least) as f64 / sent as f64;
            cells.push(if least == sent {
                "nothing".to_owned()
            } else {
                format!("{missed:.1} %")
            });
        }
        row(tables, &cells);
    }
}

/// Measures the traffic of each member.
fn traffic(tables: &mut String) {
    head(
        tables,
        "Traffic that each member sends in kbit/s, including IP headers",
        &[
            "members",
            "Serf's rules, idle",
            "tidings, idle",
            "Serf's rules, 5 events per second",
            "tidings, 5 events per second",
        ],
    );
    for nodes in [20, 100, 1_000] {
        let mut cells = vec![nodes.to_string()];
        for events in [0, 5] {
            for (_, plain) in KINDS {
                let mut pool = Pool::converged(&options(nodes, plain));
                let seconds = if nodes > 100 { 20 } else { 120 };
                for number in 0..seconds * 5 {
                    if events > 0 {
                        pool.event(number * 7 % nodes, 32);
                    }
                    pool.run(Duration::from_millis(200));
                }
                let bytes: u64 = pool.nodes.iter().map(|node| node.traffic.bytes()).sum();
                let kbits = bytes as f64 * 8.0 / 1e3 / seconds as f64 / nodes as f64;
                cells.push(format!("{kbits:.1}"));
            }
        }
        row(tables, &cells);
    }
}

/// Measures how fast the failure of a member is detected.
fn detection(tables: &mut String) {
    head(
        tables,
        "Median time until the crash of one of 22 members is detected, in 21 runs (Serf agents: 7.8 s and 8.0 s)",
        &["", "by the first member", "by all members"],
    );
    for (kind, plain) in KINDS {
        let (mut first, mut last) = (Vec::new(), Vec::new());
        for seed in 0..21 {
            let mut pool = Pool::converged(&Options {
                seed,
                ..options(22, plain)
            });
            pool.run(Duration::from_secs(5));
            pool.crash(7);
            let since = pool.now();
            pool.run(Duration::from_secs(60));
            let known: Vec<_> = pool
                .observations
                .failures
                .values()
                .map(|at| *at - since)
                .collect();
            first.push(known.iter().min().copied());
            last.push(known.iter().max().filter(|_| known.len() == 21).copied());
        }
        row(
            tables,
            &[kind.to_owned(), millis(median(first)), millis(median(last))],
        );
    }
}

/// Counts false failure reports in pools with slow members.
fn false_failures(tables: &mut String) {
    head(
        tables,
        "100 members for 5 minutes, some of which repeatedly stall for 12 s and run for 0.5 s: false failure reports between the other members",
        &[
            "slow members",
            "plain SWIM",
            "with Lifeguard (Serf, tidings)",
        ],
    );
    for slow in [4, 10, 20] {
        let mut cells = vec![slow.to_string()];
        for lifeguard in [false, true] {
            let mut options = options(100, 0);
            if !lifeguard {
                // Disable local health awareness, and the longer timeout of unconfirmed suspicions.
                options.timing.awareness_max = 1;
                options.timing.suspicion_max_mult = 1;
            }
            let mut pool = Pool::converged(&options);
            for node in 0..slow {
                pool.run(Duration::from_millis(170));
                let (stalled, running) = (Duration::from_secs(12), Duration::from_millis(500));
                pool.stall(node * 100 / slow, StallCycle { stalled, running });
            }
            pool.run(Duration::from_secs(300));
            cells.push(pool.observations.false_failures.0.to_string());
        }
        row(tables, &cells);
    }
}

/// Measures the CPU time of the simulation itself.
fn speed(tables: &mut String) {
    head(
        tables,
        "CPU seconds per simulated second, with 10,000 members on one core",
        &["idle", "one event per second"],
    );
    let mut cells = Vec::new();
    for events in [false, true] {
        let mut pool = Pool::converged(&options(10_000, 0));
        let began = cpu_time();
        let seconds = 15;
        for second in 0..seconds {
            if events {
                pool.event(second * 7, 32);
            }
            pool.run(Duration::from_secs(1));
        }
        let took = cpu_time().saturating_sub(began).as_secs_f64();
        cells.push(format!("{:.2}", took / seconds as f64));
    }
    row(tables, &cells);
}

/// CPU time of this process. Linux reports it in nanoseconds.
fn cpu_time() -> Duration {
    let stats = std::fs::read_to_string("/proc/self/schedstat").unwrap_or_default();
    let nanos = stats.split(' ').next().and_then(|nanos| nanos.parse().ok());
    Duration::from_nanos(nanos.unwrap_or_default())
}
