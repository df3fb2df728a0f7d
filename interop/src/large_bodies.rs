//! The largest bodies that an agent accepts, in the shapes that need the most memory.

use std::io::Write as _;
use std::net::SocketAddr;
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow, ensure};
use data_encoding::BASE64;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};

use crate::http::request;

/// A little less than the default limits: of a delivery, of any other body, and of an event.
const DELIVERY_BYTES: usize = (25 << 20) - 100;
const BODY_BYTES: usize = (8 << 20) - 200;
const EVENT_BYTES: usize = (1 << 20) - 1_000;

/// How long requests are repeated after the last accepted one, while the agent asks for that or restarts.
const RETRY_TIME: Duration = Duration::from_secs(240);
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Requests with such bodies. Only the deliveries can add events.
///
/// They need an inbox and a namespace that are both [`NAME`](LargeBodies::NAME), and the
/// [event type](LargeBodies::event_type).
pub struct LargeBodies(Vec<LargeBody>);

struct LargeBody {
    shape: &'static str,
    method: &'static str,
    target: &'static str,
    headers: &'static [(&'static str, &'static str)],
    body: Vec<u8>,
    statuses: &'static [u16],
}

/// A list that needs a hundred times its size once it is decoded. Its last item keeps it out of any event.
fn small_objects(bytes: usize) -> String {
    format!("[{}1e999]", r#"{"":0},"#.repeat(bytes / 7 - 1))
}

/// An event of about this size, whose payload the agent must validate.
fn checked(bytes: usize) -> String {
    let list = small_objects(bytes);
    format!(r#"{{"Topic":"Large","Type":"Checked","Namespace":"large","Payload":{{"a":{list}}}}}"#)
}

impl LargeBodies {
    /// Name of the inbox, and of the namespace.
    pub const NAME: &str = "large";
    /// Secret of the inbox.
    pub const SECRET: &str = "the-secret-of-large-bodies";

    /// The path and the definition of a type whose payloads are validated.
    pub fn event_type() -> (&'static str, Value) {
        let registered = json!({"Check": true, "Schema": {"type": "object"}});
        ("/v1/catalog/Large/Checked", registered)
    }

    /// The largest event of that type. The agent decodes all of it, and then rejects it with 400 or 422.
    pub fn validated_event() -> String {
        checked(EVENT_BYTES)
    }

    /// Makes the bodies, which have 150 MiB.
    pub fn new() -> Result<LargeBodies> {
        const JSON: &[(&str, &str)] = &[("Content-Type", "application/json")];
        const LINES: &[(&str, &str)] = &[("Content-Type", "application/x-ndjson")];
        const GZIP: &[(&str, &str)] = &[("Content-Encoding", "gzip")];
        const CLOUDEVENT: &[(&str, &str)] = &[
            ("Content-Type", "text/plain"),
            ("ce-specversion", "1.0"),
            ("ce-id", "1"),
            ("ce-source", "large"),
            ("ce-type", "Zeros"),
        ];
        let (inbox, events) = ("/v1/inbox/large", "/v1/events");
        let zeros = vec![0; DELIVERY_BYTES];
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(&zeros)?;
        let trial = format!(
            r#"{{"Mapping":"","Body":"{}"}}"#,
            BASE64.encode(&zeros[..BODY_BYTES / 2])
        );
        let quoted = format!(r#"{{"Events":"{}"}}"#, "\x7f".repeat(BODY_BYTES));
        let definition = format!(r#"{{"Options":{}}}"#, small_objects(BODY_BYTES));
        #[rustfmt::skip]
        let bodies: [(_, _, _, &[_], Vec<u8>, &[u16]); 12] = [
            ("compressed zeros", "POST", inbox, GZIP, gzip.finish()?, &[200, 202]),
            ("zeros", "POST", inbox, &[], zeros, &[200, 202]),
            ("binary data", "POST", inbox, &[], vec![0xff; DELIVERY_BYTES], &[200, 202]),
            ("small objects", "POST", inbox, JSON, small_objects(DELIVERY_BYTES).into(), &[200, 202]),
            ("trial of zeros", "POST", "/v1/inboxes/large/try", JSON, trial.into(), &[200]),
            ("validated event", "POST", events, JSON, checked(EVENT_BYTES).into(), &[400, 422]),
            ("validated body", "POST", events, JSON, checked(BODY_BYTES).into(), &[400, 413]),
            ("validated line", "POST", events, LINES, checked(BODY_BYTES).into(), &[200]),
            ("string that an error quotes", "POST", events, JSON, quoted.into(), &[400]),
            ("CloudEvent of zeros", "POST", events, CLOUDEVENT, vec![0; BODY_BYTES], &[413]),
            ("entry", "PUT", "/v1/state/Large/a?namespace=large", JSON, definition.clone().into(), &[400, 413]),
            ("webhook", "PUT", "/v1/webhooks/large", JSON, definition.into(), &[413]),
        ];
        let bodies = bodies.map(
            |(shape, method, target, headers, body, statuses)| LargeBody {
                shape,
                method,
                target,
                headers,
                body,
                statuses,
            },
        );
        Ok(LargeBodies(bodies.into()))
    }

    /// Sends them at once, and checks each status. Returns their number.
    pub fn send(&self, address: SocketAddr, token: &str) -> Result<usize> {
        let progress = &Mutex::new(Instant::now());
        thread::scope(|scope| {
            let mut threads = Vec::new();
            for body in &self.0 {
                threads.push(scope.spawn(move || body.send(address, token, progress)));
            }
            for thread in threads {
                thread
                    .join()
                    .map_err(|_| anyhow!("a sender has panicked"))??;
            }
            Ok(self.0.len())
        })
    }
}

impl LargeBody {
    /// `progress` is the time at which the agent last accepted one of the bodies.
    fn send(&self, address: SocketAddr, token: &str, progress: &Mutex<Instant>) -> Result<()> {
        let secret = format!("Bearer {}", LargeBodies::SECRET);
        let credential = match self.target.starts_with("/v1/inbox/") {
            true => ("Authorization", &*secret),
            false => ("X-Nomad-Token", token),
        };
        let (shape, headers) = (self.shape, [self.headers, &[credential]].concat());
        let progress = || progress.lock().unwrap_or_else(PoisonError::into_inner);
        loop {
            // An agent that refuses a body closes the connection, which can destroy its response.
            let failure = match request(address, self.method, self.target, &headers, &self.body) {
                Err(error) => format!("{error:#}"),
                Ok(response) if matches!(response.status, 503 | 504) => response.text(),
                Ok(response) => {
                    let (status, text) = (response.status, response.text());
                    ensure!(
                        self.statuses.contains(&status),
                        "{shape}: {status} {text:.300}"
                    );
                    *progress() = Instant::now();
                    return Ok(());
                }
            };
            let waited = progress().elapsed();
            ensure!(waited < RETRY_TIME, "{shape} still fails: {failure}");
            thread::sleep(RETRY_DELAY);
        }
    }
}
