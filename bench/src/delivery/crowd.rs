//! How much failing webhooks delay the others. Each webhook subscribes to one key. Half of the failing ones refuse
//! connections, the others accept them and never answer.

use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, ensure};
use serde_json::json;

use super::requests::{event, publish, wait_until};
use crate::agent::{self, add_webhook};
use crate::process::free_address;
use crate::webhook_receiver;

/// Threads that add webhooks at the same time.
const CLIENTS: usize = 16;
/// Events published each second.
const RATE: u32 = 1_000;
/// Events published in one request.
const GROUP: u32 = 10;
/// Time limit of each step, longer than any of them needs.
const LIMIT: Duration = Duration::from_secs(300);

/// Turns with the failing webhooks paused, and as many with them retried. Their order alternates, because the machine
/// gets slower or faster during the run.
const TURNS: u32 = 4;

/// The size of the measurement.
#[derive(Clone, Copy, Debug)]
pub struct Crowd {
    /// Number of webhooks.
    pub webhooks: usize,
    /// How many of them fail.
    pub failing: usize,
    /// How long each turn publishes events.
    pub turn: Duration,
}

/// 99th percentile of the delay from publishing to receipt by a healthy webhook.
#[derive(Clone, Copy, Debug)]
pub struct Delays {
    /// While the failing webhooks are paused, and cost nothing.
    pub failing_paused_ms: f64,
    /// While the server retries the failing webhooks.
    pub failing_retried_ms: f64,
}

/// Measures both delays on one agent, in turns.
pub fn measure(program: &Path, folder: &Path, crowd: Crowd) -> Result<Delays> {
    let (_server, address) = agent::start(program, &folder.join("crowd"))?;
    let received = Received::default();
    let recorded = received.clone();
    let healthy = webhook_receiver::start(move |posted| {
        let at = posted.number_behind(b"\"at\":").unwrap_or(0);
        recorded.lock().push(unix_micros().saturating_sub(at));
    })?;
    let failing = FailingEndpoints::new()?;
    add_webhooks(address, crowd, healthy, &failing)?;

    // The first event of each webhook opens its connection, and is not counted.
    let keys: Vec<String> = (0..crowd.webhooks)
        .map(|number| format!("k{number}"))
        .collect();
    for keys in keys.chunks(1_000) {
        let lines: String = keys.iter().map(|key| event(key, unix_micros())).collect();
        publish(address, &lines)?;
    }
    let healthy_count = crowd.webhooks - crowd.failing;
    received.take(healthy_count)?;

    let (mut paused, mut retried) = (Vec::new(), Vec::new());
    for turn in 0..2 * TURNS {
        // Paused, retried, retried, paused, …
        let is_paused = matches!(turn % 4, 0 | 3);
        for number in 0..crowd.failing {
            let webhook = json!({ "Paused": is_paused });
            add_webhook(address, &format!("w{number}"), &webhook)?;
        }
        let expected = publish_for(crowd, address, &keys)?;
        let delays = received.take(expected)?;
        match is_paused {
            true => paused.extend(delays),
            false => retried.extend(delays),
        }
    }
    Ok(Delays {
        failing_paused_ms: p99_ms(paused)?,
        failing_retried_ms: p99_ms(retried)?,
    })
}

/// Publishes events for one turn. Returns how many of them go to healthy webhooks.
fn publish_for(crowd: Crowd, server: SocketAddr, keys: &[String]) -> Result<usize> {
    let (started, mut sent, mut expected) = (Instant::now(), 0, 0);
    while started.elapsed() < crowd.turn {
        // A fixed stride spreads the events over the webhooks, in the same order in each turn.
        let numbers = (0..GROUP).map(|n| (sent + n) as usize * 7_919 % crowd.webhooks);
        expected += numbers
            .clone()
            .filter(|number| *number >= crowd.failing)
            .count();
        let lines: String = numbers
            .map(|number| event(&keys[number], unix_micros()))
            .collect();
        publish(server, &lines)?;
        sent += GROUP;
        let due = started + Duration::from_secs(1) * sent / RATE;
        thread::sleep(due.saturating_duration_since(Instant::now()));
    }
    Ok(expected)
}

fn p99_ms(mut delays: Vec<u64>) -> Result<f64> {
    delays.sort_unstable();
    let p99 = delays.get(delays.len() * 99 / 100);
    Ok(*p99.context("no event was sent")? as f64 / 1e3)
}

/// The delays of the received events, in microseconds.
#[derive(Clone, Default)]
struct Received(Arc<Mutex<Vec<u64>>>);

impl Received {
    fn lock(&self) -> MutexGuard<'_, Vec<u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until all events have arrived, and returns their delays.
    fn take(&self, expected: usize) -> Result<Vec<u64>> {
        wait_until("the last event", LIMIT, || self.lock().len() >= expected)?;
        let delays = std::mem::take(&mut *self.lock());
        let count = delays.len();
        ensure!(
            count == expected,
            "{count} events arrived instead of {expected}"
        );
        Ok(delays)
    }
}

/// Addresses at which deliveries fail.
struct FailingEndpoints {
    refusing: SocketAddr,
    silent: TcpListener,
}

impl FailingEndpoints {
    fn new() -> Result<FailingEndpoints> {
        // The port is not ephemeral, so no other listener gets it, and connections are refused.
        let refusing = free_address()?;
        let silent = TcpListener::bind("127.0.0.1:0")?;
        Ok(FailingEndpoints { refusing, silent })
    }
}

fn add_webhooks(
    server: SocketAddr,
    crowd: Crowd,
    healthy: SocketAddr,
    failing: &FailingEndpoints,
) -> Result<()> {
    let silent = failing.silent.local_addr()?;
    let add = |client: usize| {
        for number in (client..crowd.webhooks).step_by(CLIENTS) {
            let address = match number {
                number if number >= crowd.failing => healthy,
                number if number % 2 == 0 => silent,
                _ => failing.refusing,
            };
            let webhook = json!({ "Url": format!("http://{address}/"), "Topics": [format!("Bench:k{number}")] });
            add_webhook(server, &format!("w{number}"), &webhook)?;
        }
        Ok(())
    };
    thread::scope(|scope| {
        let clients: Vec<_> = (0..CLIENTS)
            .map(|client| scope.spawn(move || add(client)))
            .collect();
        clients.into_iter().try_for_each(|client| {
            client
                .join()
                .ok()
                .context("a thread that adds webhooks panicked")?
        })
    })
}

fn unix_micros() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| since.as_micros() as u64)
}
