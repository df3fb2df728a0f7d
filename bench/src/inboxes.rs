//! `inboxes`: signed deliveries to one server, beside publishing the same bytes.

use std::net::SocketAddr;
use std::path::Path;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use data_encoding::HEXLOWER;
use memchr::memmem::find;
use ring::hmac;
use serde_json::{Value, json};

use crate::agent::{self, AgentStatus};
use crate::bound::{Bound, verdict};
use crate::data_folder::Disk;
use crate::delivery::requests::wait_until;
use crate::event_loop::{EventLoop, Handler};
use crate::median::median;
use crate::page::{Page, count};
use crate::process::stop_servers_on_signals;
use crate::protocol::ProtocolError;
use crate::run_options::RunOptions;

const BODY_BYTES: usize = 2_048;
/// Each has one request in flight, as a sender of webhooks has.
const CONNECTIONS: usize = 128;
/// How long the server may take to publish what it has acknowledged.
const SPOOL_LIMIT: Duration = Duration::from_secs(60);
/// How long the server may take for a response.
const RESPONSE_LIMIT: Duration = Duration::from_secs(60);
const RATE_TARGET: Bound = Bound::AtLeast(10_000.0);
/// CPU time of a delivery, relative to publishing.
const COST_TARGET: Bound = Bound::AtMost(2.0);

/// A user's mapping for the same bodies. Unlike the preset, it stores all of their bytes.
const MAPPING: &str = r#"
authentication = [{ scheme = "hmac", header = "X-Hub-Signature-256", prefix = "sha256=" }]
[[event]]
topic = "Commit"
type = "{{ headers['X-GitHub-Event'].camel() }}"
key = "{{ body.repository.full_name }}"
filter_keys = ["{{ body.repository.name }}", "{{ body.after }}"]
id = "{{ headers['X-GitHub-Delivery'] }}"
time = "{{ body.repository.pushed_at }}"
title = "Commit {{ body.after.short() }}: {{ body.head_commit.message.firstLine() }}"
details = ["by {{ body.sender.login }}"]
link = "{{ body.compare }}"
"#;

/// Options of `inboxes`.
#[derive(Args, Debug)]
pub struct Options {
    /// Print the table as Markdown
    #[arg(long)]
    markdown: bool,

    /// Options of every measurement.
    #[command(flatten)]
    run: RunOptions,
}

/// How the bodies reach the timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Publish,
    Mapping,
    Preset,
}

const WAYS: [(Way, &str); 3] = [
    (Way::Publish, "published as payloads, with IDs"),
    (Way::Mapping, "signed, to a mapping that keeps the body"),
    (Way::Preset, "signed, to the preset for GitHub"),
];

struct Figures {
    way: Way,
    per_second: f64,
    cpu_micros: f64,
}

/// Measures each way, and prints a table.
pub fn run(options: &Options) -> Result<ExitCode> {
    stop_servers_on_signals()?;
    let program = options.run.tidings()?;
    let data = options.run.data_folder(Disk::Required)?;
    let requests = CONNECTIONS * if options.run.quick { 10 } else { 800 };
    let mut figures = Vec::new();
    for round in 1..=options.run.rounds() {
        eprintln!("round {round} of {}", options.run.rounds());
        for (way, _) in WAYS {
            let folder = data.path().join(format!("{way:?}-{round}"));
            figures.push(measure(&program, &folder, way, requests)?);
        }
    }
    println!("{}", render(options, &figures));
    Ok(ExitCode::SUCCESS)
}

fn measure(program: &Path, folder: &Path, way: Way, count: usize) -> Result<Figures> {
    let (server, address) = agent::start(program, folder)?;
    let inbox = match way {
        Way::Mapping => json!({ "Mapping": MAPPING }),
        Way::Publish | Way::Preset => json!({ "From": "github" }),
    };
    let inbox = agent::request(address, "PUT", "/v1/inboxes/bench", &inbox.to_string())?;
    let secret = inbox["Secret"]
        .as_str()
        .context("the inbox has no secret")?;
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
    // The server and the bench share the processors, so the requests are signed beforehand.
    let requests: Vec<_> = (0..count)
        .map(|number| request(way, number, address, &key))
        .collect();
    let index_before = AgentStatus::fetch(address)?.newest_index;
    let (cpu_before, started) = (server.precise_cpu_time()?, Instant::now());
    send(address, &requests)?;
    // A delivery that the server has spooled is acknowledged before it is an event.
    let stored =
        || AgentStatus::fetch(address).map_or(0, |status| status.newest_index - index_before);
    wait_until("all events", SPOOL_LIMIT, || stored() >= count as u64)?;
    let (elapsed, cpu) = (
        started.elapsed(),
        server.precise_cpu_time()?.saturating_sub(cpu_before),
    );
    ensure!(
        stored() == count as u64,
        "{count} requests became {} frames",
        stored()
    );
    Ok(Figures {
        way,
        per_second: count as f64 / elapsed.as_secs_f64(),
        cpu_micros: cpu.as_secs_f64() * 1e6 / count as f64,
    })
}

fn request(way: Way, number: usize, address: SocketAddr, key: &hmac::Key) -> String {
    let (push, id) = (
        push(number),
        format!("{number:08x}-5d1e-4c7a-9b3f-2a6e8c0d4f17"),
    );
    let (path, headers, body) = match way {
        Way::Publish => {
            let event = format!(
                r#""Topic":"Commit","Type":"Push","Key":"acme/web","Id":"{id}","Payload":{push}"#
            );
            (
                "events",
                String::new(),
                format!(r#"{{"Events":[{{{event}}}]}}"#),
            )
        }
        Way::Mapping | Way::Preset => {
            let signature = HEXLOWER.encode(hmac::sign(key, push.as_bytes()).as_ref());
            let headers = format!(
                "X-GitHub-Event: push\r\nX-GitHub-Delivery: {id}\r\nX-Hub-Signature-256: sha256={signature}\r\n"
            );
            ("inbox/bench", headers, push)
        }
    };
    format!(
        "POST /v1/{path} HTTP/1.1\r\nHost: {address}\r\nContent-Type: application/json\r\n{headers}Content-Length: {}\r\n\r\n{body}",
        body.len()
    )
}

/// A push in GitHub's format, of [`BODY_BYTES`].
fn push(number: usize) -> String {
    let id = format!(
        "{:040x}",
        (number as u128 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835)
    );
    let name = format!("service-{}", number % 50);
    let url = format!("https://github.example.com/acme/{name}");
    let user = json!({"name": "dev", "email": "dev@example.com", "username": "dev"});
    let commit = json!({
        "id": id, "distinct": true, "message": "Retry failed requests\n\nThe provider drops \"idle\" connections.",
        "timestamp": "2026-12-01T11:58:00Z", "url": format!("{url}/commit/{id}"), "author": user, "committer": user,
        "added": [], "removed": [], "modified": ["src/client.rs", "tests/client.rs"],
    });
    let mut push = json!({
        "ref": "refs/heads/main", "before": id, "after": id, "created": false, "deleted": false, "forced": false,
        "compare": format!("{url}/compare/{id}"), "commits": [commit], "head_commit": commit, "pusher": user,
        "sender": {"login": "dev", "id": 4711, "type": "User", "site_admin": false},
        "repository": {
            "id": 815, "name": name, "full_name": format!("acme/{name}"), "private": true, "html_url": url, "fork": false,
            "default_branch": "main", "pushed_at": 1_796_126_280 + number, "description": "",
        },
    });
    push["repository"]["description"] =
        Value::from("x".repeat(BODY_BYTES - push.to_string().len()));
    push.to_string()
}

/// Sends all requests. Each connection sends its next one after a response.
fn send(address: SocketAddr, requests: &[String]) -> Result<()> {
    let mut event_loop = EventLoop::new()?;
    let mut senders = Senders {
        unsent: requests.iter(),
        answered: 0,
        answered_at: Instant::now(),
    };
    for request in senders.unsent.by_ref().take(CONNECTIONS) {
        let token = event_loop.connect(address, None)?;
        event_loop.out(token).extend_from_slice(request.as_bytes());
        event_loop.flush(token)?;
    }
    while senders.answered < requests.len() {
        event_loop.poll(RESPONSE_LIMIT, &mut senders)?;
        ensure!(
            senders.answered_at.elapsed() < RESPONSE_LIMIT,
            "the server does not respond"
        );
    }
    Ok(())
}

struct Senders<'a> {
    unsent: std::slice::Iter<'a, String>,
    answered: usize,
    answered_at: Instant,
}

impl Handler for Senders<'_> {
    fn receive(
        &mut self,
        _: usize,
        data: &[u8],
        out: &mut Vec<u8>,
    ) -> Result<usize, ProtocolError> {
        let Some(head_end) = find(data, b"\r\n\r\n") else {
            return Ok(0);
        };
        let head = str::from_utf8(&data[..head_end]).unwrap_or_default();
        let length = (head.lines())
            .find_map(|line| line.strip_prefix("content-length: ")?.parse::<usize>().ok())
            .ok_or_else(|| ProtocolError::unexpected("a response with a length", data))?;
        let end = head_end + 4 + length;
        let Some(body) = data.get(head_end + 4..end) else {
            return Ok(0);
        };
        if !head.starts_with("HTTP/1.1 2") {
            return Err(ProtocolError::rejected(body));
        }
        self.answered += 1;
        self.answered_at = Instant::now();
        out.extend_from_slice(self.unsent.next().map_or(&[], |it| it.as_bytes()));
        Ok(end)
    }
}

fn render(options: &Options, figures: &[Figures]) -> String {
    let median_of = |way, figure: fn(&Figures) -> f64| {
        median(figures.iter().filter(|it| it.way == way).map(figure)).unwrap_or(f64::NAN)
    };
    let rows = WAYS.map(|(way, label)| {
        let (rate, cpu) = (
            median_of(way, |it| it.per_second),
            median_of(way, |it| it.cpu_micros),
        );
        let cost = cpu / median_of(Way::Publish, |it| it.cpu_micros);
        let mut row = vec![
            label.to_owned(),
            format!("{}/s", count(rate)),
            format!("{cpu:.1} µs"),
            format!("{cost:.2} ×"),
            String::new(),
        ];
        if way != Way::Publish {
            row[4] = format!(
                "{}/s {}, {} × {}",
                RATE_TARGET.text(count),
                verdict(RATE_TARGET.is_met_by(rate)),
                COST_TARGET.text(|it| it.to_string()),
                verdict(COST_TARGET.is_met_by(cost))
            );
        }
        row
    });
    let mut page = Page::new(options.markdown);
    page.rounds(&options.run);
    page.table(
        &[
            "bodies of 2 KiB",
            "rate",
            "server's CPU time",
            "of publishing",
            "targets",
        ]
        .map(str::to_owned),
        &rows,
    );
    page.text
}
