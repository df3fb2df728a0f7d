//! Publishers that send one event after another while servers fail.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use serde_json::{Value, json};

use super::CLUSTER_TIMEOUT;
use super::publisher_log::{Acknowledgement, PublisherLog};
use crate::http::request_within;

/// How long to wait for a response before sending the event to the next address.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay after a failed attempt.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// Delay between two events, which leaves processor time for the test.
const PAUSE: Duration = Duration::from_millis(2);
/// Size of the payloads, large enough to fill segments.
const PAYLOAD_BYTES: usize = 4_000;
/// Topic of all events.
pub const TOPIC: &str = "Load";

/// One publisher.
pub struct Publisher {
    /// Its name, with which the IDs of its events begin.
    pub name: String,
    /// The agents that it sends to. After a failure it uses the next one.
    pub addresses: Vec<SocketAddr>,
    /// Stops it.
    pub stop: Arc<AtomicBool>,
    /// Counts the acknowledged events of all publishers, including spooled ones.
    pub accepted: Arc<AtomicU64>,
    /// Counts the events of all publishers that were acknowledged with an index.
    pub recorded: Arc<AtomicU64>,
}

impl Publisher {
    /// Publishes until it is stopped.
    ///
    /// # Errors
    /// When no agent accepts an event in time, or one rejects it as invalid.
    pub fn run(self) -> Result<PublisherLog> {
        let mut log = PublisherLog {
            publisher: self.name.clone(),
            acknowledgements: Vec::new(),
        };
        let mut address = 0;
        while !self.stop.load(Ordering::Relaxed) {
            let id = PublisherLog::event_id(&self.name, log.acknowledgements.len());
            let acknowledgement = publish(&id, &self.addresses, &mut address)?;
            log.acknowledgements.push(acknowledgement);
            // In this order, `recorded` never exceeds `accepted`.
            self.accepted.fetch_add(1, Ordering::Relaxed);
            if acknowledgement != Acknowledgement::Spooled {
                self.recorded.fetch_add(1, Ordering::Release);
            }
            sleep(PAUSE);
        }
        Ok(log)
    }
}

/// Sends an event to one address after another until an agent accepts it. `current` is the number of the address to
/// begin with, and then the one that accepted the event.
///
/// # Errors
/// When no agent accepts the event in time, or one rejects it as invalid.
pub fn publish(id: &str, addresses: &[SocketAddr], current: &mut usize) -> Result<Acknowledgement> {
    let event = json!({ "Topic": TOPIC, "Type": "Published", "Key": id, "Id": id,
                        "Payload": { "Fill": "x".repeat(PAYLOAD_BYTES) } });
    let body = json!({ "Events": [event] }).to_string();
    let deadline = Instant::now() + CLUSTER_TIMEOUT;
    loop {
        let address = addresses[*current % addresses.len()];
        let failure = match attempt(address, body.as_bytes())? {
            Ok(acknowledgement) => return Ok(acknowledgement),
            Err(failure) => failure,
        };
        if Instant::now() > deadline {
            bail!("no agent accepted {id} within {CLUSTER_TIMEOUT:?}; last failure: {failure}");
        }
        *current += 1;
        sleep(RETRY_DELAY);
    }
}

/// Sends an event once. The inner error is a reason to try again.
fn attempt(address: SocketAddr, body: &[u8]) -> Result<Result<Acknowledgement, String>> {
    let headers = [("Content-Type", "application/json")];
    let response = request_within(
        RESPONSE_TIMEOUT,
        address,
        "POST",
        "/v1/events",
        &headers,
        body,
    );
    let response = match response {
        Ok(response) => response,
        Err(error) => return Ok(Err(format!("{address}: {error:#}"))),
    };
    match response.status {
        200 | 202 => {
            let body: Value = serde_json::from_slice(&response.body)
                .with_context(|| format!("not JSON: {}", response.text()))?;
            match body["Index"].as_u64() {
                Some(index) => Ok(Ok(Acknowledgement::Recorded(index))),
                None if body["Spooled"] == true => Ok(Ok(Acknowledgement::Spooled)),
                None => bail!("{address} answered {body}"),
            }
        }
        429 | 500..600 => Ok(Err(format!("{address}: {}", response.text()))),
        status => bail!(
            "{address} rejected an event with status {status}: {}",
            response.text()
        ),
    }
}
