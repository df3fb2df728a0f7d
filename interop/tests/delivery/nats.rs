//! A real NATS server, to which the tests send NATS's text protocol.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use nkeys::KeyPair;
use serde_json::{Value, json};
use tempfile::TempDir;
use tidings_interop::{Agent, installed_program, unused_ip};

use crate::delivery::sinks::{await_error, await_status, deliver, start, webhook};

/// Path in Debian's package.
const PROGRAM: &str = "/usr/sbin/nats-server";
/// How long to wait, far longer than anything takes.
const TIMEOUT: Duration = Duration::from_secs(60);
const JETSTREAM: &str = "jetstream: enabled\n";
const POLL: Duration = Duration::from_millis(20);

/// A server, by default with JetStream. Dropping it kills the process.
struct Nats {
    child: Child,
    ip: Ipv4Addr,
    address: String,
    folder: TempDir,
}

impl Nats {
    fn start() -> Result<Nats> {
        Nats::start_with(JETSTREAM)
    }

    fn start_with(config: &str) -> Result<Nats> {
        let folder = tempfile::tempdir()?;
        fs::write(folder.path().join("nats.conf"), config)?;
        // No other program can take the port before a restart.
        let ip = unused_ip();
        let child = Nats::launch(&folder, ip, "-1")?;
        let mut nats = Nats {
            child,
            ip,
            address: String::new(),
            folder,
        };
        let ports = nats
            .folder
            .path()
            .join(format!("nats-server_{}.ports", nats.child.id()));
        let deadline = Instant::now() + TIMEOUT;
        while nats.address.is_empty() {
            ensure!(
                Instant::now() < deadline,
                "nats-server does not report its address"
            );
            let ports = fs::read(&ports)
                .ok()
                .and_then(|text| serde_json::from_slice::<Value>(&text).ok());
            let url = ports.as_ref().and_then(|ports| ports["nats"][0].as_str());
            nats.address = url
                .and_then(|url| url.strip_prefix("nats://"))
                .unwrap_or_default()
                .to_owned();
            sleep(POLL);
        }
        Ok(nats)
    }

    fn launch(folder: &TempDir, ip: Ipv4Addr, port: &str) -> Result<Child> {
        let child = Command::new(installed_program(PROGRAM)?)
            .arg("-c")
            .arg(folder.path().join("nats.conf"))
            .args(["-a", &ip.to_string(), "-p", port, "-sd"])
            .arg(folder.path())
            .arg("--ports_file_dir")
            .arg(folder.path())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        child.with_context(|| format!("cannot run {PROGRAM}"))
    }

    fn restart(&mut self) -> Result<()> {
        self.child.kill()?;
        self.child.wait()?;
        let port = self
            .address
            .rsplit(':')
            .next()
            .context("the address has no port")?
            .to_owned();
        self.child = Nats::launch(&self.folder, self.ip, &port)?;
        Ok(())
    }

    /// Sends a request to the JetStream API.
    fn request(&self, name: &str, body: &Value) -> Result<Value> {
        let mut socket = TcpStream::connect(&self.address)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        let body = body.to_string();
        write!(
            socket,
            "CONNECT {{\"verbose\":false}}\r\nSUB inbox 1\r\nPUB $JS.API.{name} inbox {}\r\n{body}\r\n",
            body.len()
        )?;
        let mut reader = BufReader::new(socket);
        loop {
            let mut line = String::new();
            ensure!(
                reader.read_line(&mut line)? > 0,
                "the server closed the connection"
            );
            if line.starts_with("MSG ") {
                let length = line
                    .split_whitespace()
                    .last()
                    .context("a message has no length")?
                    .parse()?;
                let mut answer = vec![0; length];
                reader.read_exact(&mut answer)?;
                return Ok(serde_json::from_slice(&answer)?);
            }
        }
    }

    /// Publishes an empty message, and waits until the server has processed it.
    fn publish_empty(&self, subject: &str) -> Result<()> {
        let mut socket = TcpStream::connect(&self.address)?;
        write!(
            socket,
            "CONNECT {{\"verbose\":false}}\r\nPUB {subject} 0\r\n\r\nPING\r\n"
        )?;
        let mut reader = BufReader::new(socket);
        let mut line = String::new();
        while line != "PONG\r\n" {
            line.clear();
            ensure!(
                reader.read_line(&mut line)? > 0,
                "the server closed the connection"
            );
        }
        Ok(())
    }

    /// Waits until the stream has exactly this number of messages.
    fn await_messages(&self, count: u64) -> Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let info = self.request("STREAM.INFO.all", &json!({}));
            let info = info.unwrap_or_default();
            let messages = info["state"]["messages"].as_u64().unwrap_or(0);
            if messages >= count {
                ensure!(messages == count, "{messages} messages for {count} events");
                return Ok(());
            }
            if Instant::now() > deadline {
                bail!("waited for {count} messages: {info}");
            }
            sleep(POLL);
        }
    }
}

impl Drop for Nats {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn publish(agent: &Agent, numbers: std::ops::Range<u64>) -> Result<()> {
    for number in numbers {
        let key = format!("k.{number}");
        agent.publish(&[
            json!({ "Topic": "T", "Type": "A", "Key": key, "Payload": { "n": number } }),
        ])?;
    }
    Ok(())
}

/// The subjects of the first `count` messages in the stream.
fn subjects(nats: &Nats, count: u64) -> Result<Vec<String>> {
    let subject = |number| {
        let message = nats.request("STREAM.MSG.GET.all", &json!({ "seq": number }))?;
        let subject = message["message"]["subject"].as_str();
        Ok(subject.with_context(|| message.to_string())?.to_owned())
    };
    (1..=count).map(subject).collect()
}

#[test]
fn jetstream_stores_events_once_in_order_despite_server_crash() -> Result<()> {
    let mut nats = Nats::start()?;
    let (agent, _folder) = start()?;
    let url = format!("nats://{}/events.{{topic}}.{{key}}", nats.address);
    // An event counts as delivered only when a stream has stored it.
    deliver(
        &agent,
        &[&url, "--name", "nats", "--topic", "T", "--batch", "10"],
    )?;
    publish(&agent, 0..20)?;
    await_error(&agent, "nats", "no stream stores")?;
    // The stream does not accept event 7. The events after it, which are already in flight, must not be stored either.
    let subject = |number: u64| format!("events.T.k_{number}");
    let subjects_but_one: Vec<String> = (0..20).filter(|&it| it != 7).map(subject).collect();
    let stream = json!({ "name": "all", "subjects": subjects_but_one });
    let created = nats.request("STREAM.CREATE.all", &stream)?;
    ensure!(created["error"].is_null(), "{created}");
    nats.await_messages(7)?;
    publish(&agent, 20..25)?;
    nats.await_messages(7)?;
    let stream = json!({ "name": "all", "subjects": ["events.>"] });
    let changed = nats.request("STREAM.UPDATE.all", &stream)?;
    ensure!(changed["error"].is_null(), "{changed}");
    // Other publishers may use the same stream.
    for number in 25..50 {
        publish(&agent, number..number + 1)?;
        nats.publish_empty("events.other")?;
    }
    nats.await_messages(75)?;
    nats.restart()?;
    publish(&agent, 50..100)?;
    nats.await_messages(125)?;
    let mut subjects = subjects(&nats, 125)?;
    subjects.retain(|subject| subject != "events.other");
    ensure!(
        subjects == (0..100).map(subject).collect::<Vec<_>>(),
        "{subjects:?}"
    );
    Ok(())
}

#[test]
fn jetstream_stores_copies_of_two_webhooks_and_replays() -> Result<()> {
    let nats = Nats::start()?;
    let (agent, _folder) = start()?;
    let stream = json!({ "name": "all", "subjects": ["events"] });
    let created = nats.request("STREAM.CREATE.all", &stream)?;
    ensure!(created["error"].is_null(), "{created}");
    let url = format!("nats://{}/events", nats.address);
    for name in ["one", "other"] {
        deliver(&agent, &[&url, "--name", name, "--topic", "T"])?;
    }
    publish(&agent, 0..5)?;
    nats.await_messages(10)?;
    webhook(&agent, &["replay", "one", "--from", "beginning"])?;
    nats.await_messages(15)
}

#[test]
fn nats_subscriber_gets_events_without_jetstream() -> Result<()> {
    let nats = Nats::start()?;
    let (agent, _folder) = start()?;
    let mut subscriber = BufReader::new(TcpStream::connect(&nats.address)?);
    subscriber.get_ref().set_read_timeout(Some(TIMEOUT))?;
    write!(
        subscriber.get_mut(),
        "CONNECT {{\"verbose\":false}}\r\nSUB events.> 1\r\nPING\r\n"
    )?;
    let mut line = String::new();
    while line != "PONG\r\n" {
        line.clear();
        ensure!(
            subscriber.read_line(&mut line)? > 0,
            "the server closed the connection"
        );
    }
    let url = format!("nats://{}/events.{{key}}", nats.address);
    let arguments = [
        "--topic",
        "T",
        "--batch",
        "10",
        "--option",
        "acknowledge=received",
    ];
    deliver(
        &agent,
        &[&[&*url, "--name", "nats"], &arguments[..]].concat(),
    )?;
    publish(&agent, 0..50)?;
    let mut number = 0;
    while number < 50 {
        line.clear();
        ensure!(
            subscriber.read_line(&mut line)? > 0,
            "the server closed the connection"
        );
        if let Some(rest) = line.strip_prefix("MSG events.") {
            ensure!(
                rest.starts_with(&format!("k_{number} ")),
                "received {rest} instead of event {number}"
            );
            number += 1;
        }
    }
    Ok(())
}

#[test]
fn event_above_max_payload_becomes_a_dead_letter() -> Result<()> {
    let nats = Nats::start_with(&format!("{JETSTREAM}max_payload: 4096\n"))?;
    let (agent, _folder) = start()?;
    let stream = json!({ "name": "all", "subjects": ["events.>"] });
    nats.request("STREAM.CREATE.all", &stream)?;
    let event = |bytes| json!({ "Topic": "T", "Type": "A", "Payload": { "x": "x".repeat(bytes) } });
    agent.publish(&[event(1), event(5_000), event(1)])?;
    for name in ["received", "stored"] {
        let url = format!("nats://{}/events.{name}", nats.address);
        let option = format!("acknowledge={name}");
        let what = ["--topic", "T", "--from", "beginning", "--batch", "10"];
        deliver(
            &agent,
            &[&[&*url, "--name", name, "--option", &option], &what[..]].concat(),
        )?;
        await_status(&agent, name, |it| it["Taken"] == 2 && it["DeadEvents"] == 1)?;
        await_error(&agent, name, "max_payload")?;
    }
    nats.await_messages(4)
}

#[test]
fn nats_user_with_few_permissions_works_or_gets_the_permission_error() -> Result<()> {
    let nats = Nats::start_with(&format!(
        r#"{JETSTREAM}
        no_auth_user: admin
        authorization {{ users: [
            {{ user: admin, password: a }}
            {{ user: narrow, password: b, permissions: {{ publish: "events.>", subscribe: "_INBOX_own.>" }} }}
            {{ user: deaf, password: c, permissions: {{ subscribe: {{ deny: ">" }} }} }}
            {{ user: barred, password: d, permissions: {{ publish: {{ deny: "events.>" }} }} }}
        ] }}"#
    ))?;
    let (agent, _folder) = start()?;
    let stream = json!({ "name": "all", "subjects": ["events.>"] });
    nats.request("STREAM.CREATE.all", &stream)?;
    for (name, login, option) in [
        ("stored", "narrow:b", "acknowledge=stored"),
        ("narrow", "narrow:b", "acknowledge=received"),
        ("deaf", "deaf:c", "acknowledge=received"),
        ("barred", "barred:d", "acknowledge=received"),
    ] {
        let url = format!("nats://{login}@{}/events.{name}", nats.address);
        deliver(
            &agent,
            &[&url, "--name", name, "--topic", "T", "--option", option],
        )?;
    }
    publish(&agent, 0..5)?;
    await_error(&agent, "stored", "no permission to subscribe to _INBOX.>")?;
    await_error(&agent, "barred", "Permissions Violation for Publish")?;
    for name in ["narrow", "deaf"] {
        let status = await_status(&agent, name, |it| it["Taken"] == 5)?;
        ensure!(status["LastError"].is_null(), "{status}");
    }
    // No event was sent whose acknowledgement could not arrive.
    nats.await_messages(10)?;
    let options = [
        "--option",
        "user=narrow",
        "--option",
        "inbox-prefix=_INBOX_own",
    ];
    webhook(&agent, &[&["mod", "stored"], &options[..]].concat())?;
    await_status(&agent, "stored", |it| it["Taken"] == 5)?;
    let barred = await_status(&agent, "barred", |_| true)?;
    ensure!(barred["Taken"] == 0, "{barred}");
    nats.await_messages(15)
}

/// A JWT of NATS for an operator, an account or a user, without limits.
fn nats_jwt(kind: &str, subject: &KeyPair, issuer: &KeyPair) -> Result<String> {
    let unlimited = json!({ "subs": -1, "data": -1, "payload": -1, "conn": -1 });
    let mut nats = unlimited.clone();
    (nats["type"], nats["version"], nats["limits"]) = (kind.into(), 2.into(), unlimited);
    let claims =
        json!({ "sub": subject.public_key(), "iss": issuer.public_key(), "iat": 1, "nats": nats });
    let header = json!({ "typ": "JWT", "alg": "ed25519-nkey" });
    let signed = [header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    let signed = signed.join(".");
    let signature = URL_SAFE_NO_PAD.encode(issuer.sign(signed.as_bytes())?);
    Ok(format!("{signed}.{signature}"))
}

#[test]
fn nats_login_with_a_creds_file() -> Result<()> {
    let (operator, account) = (KeyPair::new_operator(), KeyPair::new_account());
    let nats = Nats::start_with(&format!(
        "operator: {:?}\nresolver: MEMORY\nresolver_preload: {{ {}: {:?} }}\n",
        nats_jwt("operator", &operator, &operator)?,
        account.public_key(),
        nats_jwt("account", &account, &operator)?,
    ))?;
    let (agent, folder) = start()?;
    let user = KeyPair::new_user();
    let path = folder.path().join("user.creds");
    let write_creds = |account: &KeyPair| -> Result<()> {
        let (jwt, seed) = (nats_jwt("user", &user, account)?, user.seed()?);
        let text = format!(
            "-----BEGIN NATS USER JWT-----\n{jwt}\n------END NATS USER JWT------\n\n\
             -----BEGIN USER NKEY SEED-----\n{seed}\n------END USER NKEY SEED------"
        );
        Ok(fs::write(&path, text)?)
    };
    let url = format!("nats://{}/events", nats.address);
    let creds = ["--creds", &path.to_string_lossy()];
    let what = [
        "--name",
        "nats",
        "--topic",
        "T",
        "--option",
        "acknowledge=received",
    ];
    write_creds(&KeyPair::new_account())?;
    deliver(&agent, &[&[&*url], &what[..], &creds[..]].concat())?;
    publish(&agent, 0..3)?;
    await_error(&agent, "nats", "authorization violation")?;
    write_creds(&account)?;
    let shown = webhook(
        &agent,
        &[&["mod", "nats", "--output", "json"], &creds[..]].concat(),
    )?;
    ensure!(
        shown.contains("(set)") && !shown.contains(&user.seed()?),
        "{shown}"
    );
    await_status(&agent, "nats", |it| it["Taken"] == 3)?;
    let moved = webhook(
        &agent,
        &["mod", "nats", "--url", "nats://127.0.0.1:1/events"],
    );
    ensure!(moved.is_err_and(|error| error.to_string().contains("Credentials again")));
    Ok(())
}
