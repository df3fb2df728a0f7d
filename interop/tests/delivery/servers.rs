//! Servers that are killed or isolated while they deliver events.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use tidings_interop::Agent;
use tidings_interop::cluster::{Cluster, ClusterOptions, rounds};

use crate::delivery::receiver::{AcceptedEvent, Behavior, Receiver};

/// The limit that `docs/guides/delivery.md` states.
const REPEATS_MAX: usize = 2_000;
/// How long to wait, longer than the longest delay between two attempts.
const TIMEOUT: Duration = Duration::from_secs(90);
/// How long a server is isolated, so that others lead and deliver meanwhile.
const ISOLATION: Duration = Duration::from_secs(5);

fn start() -> Result<Cluster> {
    Cluster::start(ClusterOptions {
        relays: 0,
        config: "[delivery]\nallow = [\"127.0.0.0/8\"]\n".to_owned(),
        ..ClusterOptions::default()
    })
}

/// Publishes events with these numbers, each at any server that acknowledges it.
fn publish(cluster: &Cluster, numbers: Range<u64>) -> Result<()> {
    publish_to(&cluster.servers.iter().collect::<Vec<_>>(), numbers)
}

fn publish_to(servers: &[&Agent], numbers: Range<u64>) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    for number in numbers {
        let event = json!({ "Topic": "T", "Type": "A", "Key": "k", "Id": format!("e{number}"),
            "Payload": { "n": number } });
        let transaction = json!({ "Events": [event] }).to_string();
        // An event that is sent again with the same ID is recorded once.
        for server in servers.iter().cycle() {
            match server.publish_text(&transaction) {
                Ok(_) => break,
                Err(error) if Instant::now() > deadline => {
                    let logs: Vec<String> = servers.iter().map(|it| it.log_tail()).collect();
                    let logs = logs.join("\n\n");
                    return Err(
                        error.context(format!("no server accepted event {number}:\n{logs}"))
                    );
                }
                Err(_) => {}
            }
        }
    }
    Ok(())
}

fn add(cluster: &Cluster, webhook: &Value) -> Result<()> {
    let headers = [("Content-Type", "application/json")];
    let body = webhook.to_string();
    let added = cluster.servers[0].request("PUT", "/v1/webhooks/w", &headers, body.as_bytes())?;
    ensure!(added.status == 200, "not added: {}", added.text());
    Ok(())
}

/// Number of the server that delivers.
fn delivering_server(cluster: &Cluster) -> Result<usize> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        // After an isolation, the server may not know the leader yet.
        let deliveries = cluster.servers[0].get_json("/v1/deliveries");
        let deliveries = deliveries.as_ref().map(|it| &it["Deliveries"][0]["Server"]);
        let name = deliveries.ok().and_then(Value::as_str);
        if let Some(number) = name.and_then(|name| name.strip_prefix("server-")) {
            return Ok(number.parse()?);
        }
        ensure!(
            Instant::now() < deadline,
            "no server delivers: {deliveries:?}"
        );
        sleep(Duration::from_millis(20));
    }
}

fn await_number(receiver: &Receiver, number: u64) -> Result<Vec<AcceptedEvent>> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let accepted = receiver.accepted();
        // Repeated events may follow it.
        if accepted.iter().any(|it| number_of(it) == Some(number)) {
            return Ok(accepted);
        }
        if Instant::now() > deadline {
            let last = accepted.last().and_then(number_of);
            bail!(
                "waited for event {number}: the last one of {} is {last:?}",
                accepted.len()
            );
        }
        sleep(Duration::from_millis(10));
    }
}

fn number_of(event: &AcceptedEvent) -> Option<u64> {
    serde_json::from_str::<Value>(&event.body).ok()?["Payload"]["n"].as_u64()
}

/// Checks that all events arrived, each for the first time after all earlier ones. Returns the number of repeated
/// events. A server that is about to stop may still deliver events while the next server repeats earlier ones.
fn count_repeats(events: &[AcceptedEvent], count: u64) -> Result<usize> {
    let numbers: Vec<u64> = events.iter().filter_map(number_of).collect();
    let mut next = 0;
    for number in &numbers {
        ensure!(*number <= next, "event {number} arrived before {next}");
        next = next.max(number + 1);
    }
    ensure!(next == count, "{next} of {count} events arrived");
    Ok(numbers.len() - count as usize)
}

#[test]
fn g7_killed_delivering_server_loses_no_event_and_repeats_few() -> Result<()> {
    let mut cluster = start()?;
    let receiver = Receiver::start(|_| Behavior::Accept)?;
    add(&cluster, &json!({ "Url": receiver.url(), "Topics": ["T"] }))?;
    publish(&cluster, 0..300)?;
    await_number(&receiver, 299)?;
    let server = delivering_server(&cluster)?;
    publish(&cluster, 300..500)?;
    cluster.servers[server].kill()?;
    let killed = Instant::now();
    publish(&cluster, 500..700)?;
    let events = await_number(&receiver, 699)?;
    let first = events.iter().find(|it| number_of(it) >= Some(500));
    let gap = first
        .context("no event arrived after the kill")?
        .at
        .saturating_duration_since(killed);
    let repeats = count_repeats(&events, 700)?;
    println!("delivery continued after {gap:?} and repeated {repeats} events");
    ensure!(repeats <= REPEATS_MAX, "{repeats} events were repeated");
    Ok(())
}

#[test]
fn g7_failing_webhook_gets_all_events_despite_server_crashes() -> Result<()> {
    let mut cluster = start()?;
    let receiver = Receiver::start(|request| match request % 100 {
        7 => Behavior::Reject("500 Internal Server Error"),
        14 => Behavior::Disconnect,
        21 => Behavior::AcceptSlowly,
        28 => Behavior::Reject("302 Found"),
        35 => Behavior::AcceptAndDisconnect,
        _ => Behavior::Accept,
    })?;
    add(&cluster, &json!({ "Url": receiver.url(), "Topics": ["T"] }))?;
    let rounds = 2 * rounds()? as u64;
    for round in 0..rounds {
        publish(&cluster, 100 * round..100 * round + 60)?;
        let server = delivering_server(&cluster)?;
        cluster.servers[server].kill()?;
        publish(&cluster, 100 * round + 60..100 * round + 100)?;
        cluster.servers[server].restart_in_place()?;
        cluster.servers[server].await_ready()?;
    }
    let events = await_number(&receiver, 100 * rounds - 1)?;
    let repeats = count_repeats(&events, 100 * rounds)?;
    ensure!(
        repeats <= rounds as usize * REPEATS_MAX,
        "{repeats} events were repeated"
    );
    Ok(())
}

/// `TIDINGS_CLUSTER_ROUNDS=30` keeps the webhook down for some minutes.
#[test]
fn g7_unavailable_webhook_gets_all_events_despite_isolated_servers() -> Result<()> {
    let cluster = Cluster::start(ClusterOptions {
        relays: 0,
        on_hosts: true,
        ..ClusterOptions::default()
    })?;
    let network = cluster.network()?;
    let is_down = Arc::new(AtomicBool::new(false));
    let webhook_is_down = Arc::clone(&is_down);
    let receiver = Receiver::start_at(&network.test_ip(), move |_| {
        match webhook_is_down.load(Ordering::SeqCst) {
            true => Behavior::Disconnect,
            false => Behavior::Accept,
        }
    })?;
    add(&cluster, &json!({ "Url": receiver.url(), "Topics": ["T"] }))?;
    publish(&cluster, 0..100)?;
    await_number(&receiver, 99)?;
    let rounds = rounds()? as u64;
    let mut next = 100;
    for round in 0..=rounds {
        let isolated = delivering_server(&cluster)?;
        let all: Vec<usize> = (0..cluster.servers.len()).collect();
        publish(&cluster, next..next + 50)?;
        // The isolated server can still connect to the webhook, but must stop delivering, since another one does so now.
        network.isolate(isolated, &all);
        let others = all.iter().filter(|it| **it != isolated);
        let others: Vec<&Agent> = others.map(|it| &cluster.servers[*it]).collect();
        publish_to(&others, next + 50..next + 100)?;
        if round == 0 {
            await_number(&receiver, next + 99)?;
            is_down.store(true, Ordering::SeqCst);
        }
        sleep(ISOLATION);
        publish_to(&others, next + 100..next + 150)?;
        network.heal();
        next += 150;
    }
    let before = receiver.accepted().len();
    is_down.store(false, Ordering::SeqCst);
    let events = await_number(&receiver, next - 1)?;
    ensure!(before < events.len(), "the webhook was not down");
    let repeats = count_repeats(&events, next)?;
    println!("{repeats} of {next} events were repeated");
    ensure!(
        repeats <= (rounds as usize + 1) * REPEATS_MAX,
        "{repeats} events were repeated"
    );
    Ok(())
}
