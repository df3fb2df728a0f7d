//! Each kind of data at its usual size and at ten times that size: what grows faster than the data?

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};

use super::large_agent::LargeAgent;
use super::publishing::{percentile_ms, publish};
use super::requests::{add_webhooks, fill_state, publish_frames, read_snapshot};
use super::subscribers::{Subscribers, streams_per_connection};
use crate::agent::{AgentStatus, get_text};
use crate::median::median;
use crate::page::{Page, count};
use crate::webhook_receiver;

/// How many times as much the larger size is.
const TIMES: u32 = 10;
/// Events of one measurement of publishing, and the pause between two.
const EVENTS: usize = 2_000;
const PAUSE: Duration = Duration::from_millis(10);
/// Spreads the events over all keys.
const STRIDE: usize = 7_919;
/// Requests for a page.
const PAGES: usize = 21;
/// How long the last webhook may take until it receives its first event.
const DELIVERY_LIMIT: Duration = Duration::from_secs(300);

/// What grows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Kind {
    /// Entries of the state
    Entries,
    /// Webhooks, each for one key
    Webhooks,
    /// Event streams, each for one key
    Subscribers,
    /// Frames of the history
    History,
}

/// The usual sizes.
#[derive(Args, Clone, Copy, Debug)]
pub struct Sizes {
    /// Usual number of entries of the state; the table also has ten times as many, as of everything else
    #[arg(long, value_name = "N", default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(1_000..=100_000_000))]
    pub entries: u32,

    /// Usual number of webhooks
    #[arg(long, value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(100..=1_000_000))]
    pub webhooks: u32,

    /// Usual number of subscribers
    #[arg(long, value_name = "N", default_value_t = 5_000, value_parser = clap::value_parser!(u32).range(100..=100_000))]
    pub subscribers: u32,

    /// Usual number of frames of the history. Ten times the default needs 22 GB of disk space
    #[arg(long, value_name = "N", default_value_t = 10_000_000, value_parser = clap::value_parser!(u32).range(1_000..=100_000_000))]
    pub frames: u32,
}

/// The figures of one size.
#[derive(Clone, Copy, Debug)]
struct Figures {
    stop_s: f64,
    start_s: f64,
    publish_p50_ms: f64,
    publish_p99_ms: f64,
    page_ms: f64,
    snapshot_s: f64,
    snapshot_bytes: f64,
    memory_bytes: f64,
}

/// The rows of the table, in order, with the figures of each round.
#[derive(Default)]
pub struct Table(Vec<(String, Vec<Figures>)>);

impl Kind {
    pub const ALL: [Kind; 4] = [
        Kind::Entries,
        Kind::Webhooks,
        Kind::Subscribers,
        Kind::History,
    ];

    fn usual(self, sizes: &Sizes) -> u32 {
        match self {
            Kind::Entries => sizes.entries,
            Kind::Webhooks => sizes.webhooks,
            Kind::Subscribers => sizes.subscribers,
            Kind::History => sizes.frames,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Kind::Entries => "entries",
            Kind::Webhooks => "webhooks",
            Kind::Subscribers => "subscribers",
            Kind::History => "frames of history",
        }
    }

    /// The first page that a client requests.
    fn page(self) -> &'static str {
        match self {
            Kind::Entries => "/v1/state/Load?per_page=100",
            Kind::Webhooks => "/v1/webhooks?per_page=100",
            Kind::Subscribers | Kind::History => "/v1/history?limit=100",
        }
    }
}

/// Measures one kind at both sizes on one agent, and adds the figures to the table.
pub fn measure(
    program: &Path,
    folder: &Path,
    kind: Kind,
    sizes: &Sizes,
    table: &mut Table,
) -> Result<()> {
    let usual = kind.usual(sizes);
    let mut agent = LargeAgent::start(program, folder)?;
    let receiver = Receiver::start()?;
    let shared = streams_per_connection((usual * TIMES) as usize);
    let mut filled = 0;
    for size in [usual, usual * TIMES] {
        let mut label = format!("{} {}", count(f64::from(size)), kind.name());
        if kind == Kind::Subscribers && shared > 1 {
            label += &format!(", {shared} on each connection");
        }
        eprintln!("  {label}");
        match kind {
            Kind::Entries => fill_state(agent.address, filled..size)?,
            Kind::Webhooks => add_webhooks(agent.address, &receiver.url, filled..size)?,
            Kind::Subscribers => {}
            Kind::History => publish_frames(agent.address, filled..size)?,
        }
        filled = size;
        let stopping = Instant::now();
        agent.server.stop()?;
        let stop_s = stopping.elapsed().as_secs_f64();
        let started = Instant::now();
        agent.start_again()?;
        let clients = match kind {
            Kind::Subscribers => Some(Subscribers::connect(agent.address, size as usize, shared)?),
            Kind::Webhooks => {
                receiver.await_event(&agent, size as usize - 1)?;
                None
            }
            Kind::Entries | Kind::History => None,
        };
        let start_s = started.elapsed().as_secs_f64();
        let figures = figures(&agent, kind, size as usize, stop_s, start_s)?;
        drop(clients);
        table.add(label, figures);
    }
    Ok(())
}

fn figures(
    agent: &LargeAgent<'_>,
    kind: Kind,
    size: usize,
    stop_s: f64,
    start_s: f64,
) -> Result<Figures> {
    let address = agent.address;
    if kind == Kind::Subscribers {
        let streams = AgentStatus::fetch(address)?.streams;
        ensure!(
            streams == size as u64,
            "{streams} of {size} streams are open"
        );
    }
    let page_ms = || -> Result<f64> {
        let started = Instant::now();
        get_text(address, kind.page())?;
        Ok(started.elapsed().as_secs_f64() * 1e3)
    };
    let pages: Vec<f64> = (0..PAGES).map(|_| page_ms()).collect::<Result<_>>()?;
    let key = |number| number * STRIDE % size;
    let delays = publish(address, PAUSE, key, |published| published == EVENTS)?;
    let memory_bytes = agent.server.resident_bytes()? as f64;
    agent.await_digests();
    agent.evict_history()?;
    let (snapshot_bytes, snapshot_time) = read_snapshot(address)?;
    Ok(Figures {
        stop_s,
        start_s,
        publish_p50_ms: percentile_ms(delays.iter(), 50)?,
        publish_p99_ms: percentile_ms(delays.iter(), 99)?,
        page_ms: median(pages.into_iter()).unwrap_or(0.0),
        snapshot_s: snapshot_time.as_secs_f64(),
        snapshot_bytes: snapshot_bytes as f64,
        memory_bytes,
    })
}

/// Receives the events of all webhooks.
struct Receiver {
    url: String,
    received: Arc<AtomicUsize>,
}

impl Receiver {
    fn start() -> Result<Receiver> {
        let received = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&received);
        let address = webhook_receiver::start(move |_| {
            counter.fetch_add(1, Ordering::Relaxed);
        })?;
        let url = format!("http://{address}/");
        Ok(Receiver { url, received })
    }

    /// Publishes an event for one webhook, and waits until it arrives.
    fn await_event(&self, agent: &LargeAgent<'_>, key: usize) -> Result<()> {
        let before = self.received.load(Ordering::Relaxed);
        publish(agent.address, PAUSE, |_| key, |published| published == 1)?;
        let started = Instant::now();
        while self.received.load(Ordering::Relaxed) == before {
            let limit = DELIVERY_LIMIT.as_secs();
            ensure!(
                started.elapsed() < DELIVERY_LIMIT,
                "the last webhook received no event within {limit} s"
            );
            std::thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }
}

impl Table {
    fn add(&mut self, label: String, figures: Figures) {
        match self.0.iter_mut().find(|(other, _)| *other == label) {
            Some((_, rounds)) => rounds.push(figures),
            None => self.0.push((label, vec![figures])),
        }
    }

    /// Adds the table with the medians of all rounds.
    pub fn render(&self, page: &mut Page) {
        let head = [
            "",
            "stop",
            "start",
            "publishing, p50 and p99",
            "first page",
            "snapshot",
            "memory",
        ];
        let rows = self.0.iter().map(|(label, rounds)| {
            let of = |field: fn(&Figures) -> f64| median(rounds.iter().map(field)).unwrap_or(0.0);
            vec![
                label.clone(),
                format!("{:.2} s", of(|it| it.stop_s)),
                format!("{:.2} s", of(|it| it.start_s)),
                format!(
                    "{:.2} and {:.1} ms",
                    of(|it| it.publish_p50_ms),
                    of(|it| it.publish_p99_ms)
                ),
                format!("{:.1} ms", of(|it| it.page_ms)),
                format!(
                    "{:.2} s, {}",
                    of(|it| it.snapshot_s),
                    size(of(|it| it.snapshot_bytes))
                ),
                size(of(|it| it.memory_bytes)),
            ]
        });
        page.table(&head.map(str::to_owned), &rows.collect::<Vec<_>>());
    }
}

fn size(bytes: f64) -> String {
    match bytes >= 1e9 {
        true => format!("{:.1} GB", bytes / 1e9),
        false => format!("{:.0} MB", bytes / 1e6),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_has_a_row_for_each_size_with_the_medians_of_all_rounds() {
        let mut table = Table::default();
        for start_s in [3.0, 1.0, 2.0] {
            let figures = Figures {
                stop_s: 0.5,
                start_s,
                publish_p50_ms: 0.5,
                publish_p99_ms: 2.0,
                page_ms: 1.0,
                snapshot_s: 4.0,
                snapshot_bytes: 3.1e8,
                memory_bytes: 7.9e9,
            };
            table.add("1.00 M entries".to_owned(), figures);
        }
        let mut page = Page::new(true);
        table.render(&mut page);
        let row = page.text.lines().last().unwrap();
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        assert_eq!(
            cells[1..8],
            [
                "1.00 M entries",
                "0.50 s",
                "2.00 s",
                "0.50 and 2.0 ms",
                "1.0 ms",
                "4.00 s, 310 MB",
                "7.9 GB"
            ]
        );
    }
}
