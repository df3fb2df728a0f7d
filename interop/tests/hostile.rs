//! Malformed requests, slow clients and stalled subscribers. The agent must continue to serve others.

use std::io::{BufReader, ErrorKind, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};
use serde_json::{Value, json};
use tidings_interop::{Agent, AgentOptions, LargeBodies, Pipeline, Response, Stream, connect};

/// How long a normal client may wait, whatever others do. Only a hang takes this long.
const LATENCY_MAX: Duration = Duration::from_secs(60);

/// Length of a line without an end: far more than the limit of 8 MiB and the socket buffers.
const ENDLESS_LINE_MIB: usize = 256;
/// How much the agent's memory may grow meanwhile: a buffer that doubles until the line reaches its limit, and as much
/// again for everything else.
const ENDLESS_LINE_GROWTH_MAX: u64 = 32 << 20;

fn job(key: &str) -> Value {
    json!({ "Topic": "Job", "Type": "Changed", "Key": key, "Payload": { "ID": key } })
}

/// Publishes and receives events like a normal client. Returns the longest time between the two.
fn normal_traffic(agent: &Agent, rounds: usize) -> Result<Duration> {
    let mut stream = agent.stream("/v1/event/stream?from=now&topic=Normal")?;
    stream.next_line()?;
    let mut longest = Duration::ZERO;
    for round in 0..rounds {
        let started = Instant::now();
        let event = json!({ "Topic": "Normal", "Type": "Published", "Key": round.to_string() });
        let index = agent.publish(&[event])?;
        loop {
            let frame = stream.next_frame()?;
            if frame["Index"] == index {
                break;
            }
        }
        longest = longest.max(started.elapsed());
    }
    Ok(longest)
}

fn assert_responsive(agent: &Agent, rounds: usize) -> Result<()> {
    let longest = normal_traffic(agent, rounds)?;
    ensure!(
        longest < LATENCY_MAX,
        "publishing and receiving an event took {longest:?}"
    );
    Ok(())
}

/// Resident memory of the agent in bytes.
fn resident_bytes(agent: &Agent) -> Result<u64> {
    memory_bytes(agent, "VmRSS:")
}

/// Resets the peak of the resident memory.
fn reset_memory_peak(agent: &Agent) -> Result<()> {
    // proc(5): the value 5 resets the peak resident set size.
    std::fs::write(format!("/proc/{}/clear_refs", agent.pid()), "5")
        .context("cannot reset the peak of the agent's memory")
}

/// The peak of the resident memory since [`reset_memory_peak`].
fn resident_bytes_peak(agent: &Agent) -> Result<u64> {
    memory_bytes(agent, "VmHWM:")
}

fn memory_bytes(agent: &Agent, name: &str) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", agent.pid()))?;
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix(name))
        .with_context(|| format!("no {name}"))?;
    let kib: u64 = line.trim().trim_end_matches("kB").trim().parse()?;
    Ok(kib * 1024)
}

/// The value of a metric.
fn metric(agent: &Agent, name: &str) -> Result<u64> {
    let text = agent.request("GET", "/v1/metrics", &[], b"")?.text();
    text.lines()
        .find_map(|line| line.strip_prefix(name)?.trim().parse().ok())
        .with_context(|| format!("no {name} in the metrics"))
}

/// Waits until a metric has reached `wanted`.
fn await_metric(agent: &Agent, name: &str, wanted: u64) -> Result<()> {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let value = metric(agent, name)?;
        if value >= wanted {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "{name} is {value}, not {wanted}");
        thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn g9_truncated_requests_change_nothing() -> Result<()> {
    let agent = Agent::start()?;
    let before = agent.publish(&[job("before")])?;
    let body = r#"{"Events":[{"Topic":"Job","Type":"Changed","Payload":{"a":1}}]}"#;
    let whole = format!(
        "POST /v1/events HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    for length in 0..whole.len() {
        let mut socket = connect(agent.address())?;
        socket.write_all(&whole.as_bytes()[..length])?;
        socket.shutdown(Shutdown::Write)?;
        let mut answer = Vec::new();
        // The agent may reject the request, or close or reset the connection.
        let _ = socket.read_to_end(&mut answer);
        let answer = String::from_utf8_lossy(&answer);
        ensure!(
            !answer.starts_with("HTTP/1.1 2"),
            "{length} of {} bytes gave {answer}",
            whole.len()
        );
    }
    assert_eq!(
        agent.publish(&[job("after")])?,
        before + 1,
        "a truncated request was accepted"
    );
    Ok(())
}

#[test]
fn g9_bytes_that_are_not_http_are_harmless() -> Result<()> {
    let agent = Agent::start()?;
    let tls_hello = b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03".as_slice();
    let http2 = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\xff\xff\xff\x00\xff\xff\xff\xff\xff".as_slice();
    let zeros = [0_u8; 4096];
    let garbage: Vec<u8> = (0..65_536_u32)
        .map(|n| (n.wrapping_mul(2_654_435_761) >> 13) as u8)
        .collect();
    let smuggled = b"POST /v1/events HTTP/1.1\r\nHost: localhost\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n";
    let huge_chunk = b"POST /v1/events HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\nffffffffffffffff\r\nx";
    for bytes in [tls_hello, http2, &zeros, &garbage, smuggled, huge_chunk] {
        let mut socket = connect(agent.address())?;
        // The agent may close the connection before it has read everything.
        let _ = socket.write_all(bytes);
        let _ = socket.shutdown(Shutdown::Write);
        let mut answer = Vec::new();
        let _ = socket.read_to_end(&mut answer);
        ensure!(
            !answer.starts_with(b"HTTP/1.1 2"),
            "{:?}",
            String::from_utf8_lossy(&answer)
        );
    }
    assert_responsive(&agent, 3)
}

#[test]
fn g9_oversized_input_is_rejected_with_a_reason() -> Result<()> {
    let agent = Agent::start()?;
    let json_type = [("Content-Type", "application/json")];

    let event = json!({ "Events": [{ "Topic": "Job", "Type": "Changed", "Payload": { "Text": "x".repeat(1 << 20) } }] });
    let answer = agent.request(
        "POST",
        "/v1/events",
        &json_type,
        event.to_string().as_bytes(),
    )?;
    assert_eq!(
        (answer.status, answer.error_code()?.as_str()),
        (413, "event_too_large"),
        "{}",
        answer.text()
    );

    let many: Vec<Value> = (0..4_097).map(|number| job(&number.to_string())).collect();
    let answer = agent.request(
        "POST",
        "/v1/events",
        &json_type,
        json!({ "Events": many }).to_string().as_bytes(),
    )?;
    assert_eq!(
        (answer.status, answer.error_code()?.as_str()),
        (413, "too_many_events"),
        "{}",
        answer.text()
    );

    let oversized = vec![b' '; 64 << 20];
    let answer = agent.request("POST", "/v1/events", &json_type, &oversized)?;
    assert_eq!(answer.status, 413, "{}", answer.text());

    let long_query = format!("/v1/event/stream?topic={}", "x".repeat(20_000));
    let answer = agent.request("GET", &long_query, &[], b"")?;
    ensure!(
        (400..500).contains(&answer.status),
        "a long query gave {}: {}",
        answer.status,
        answer.text()
    );

    let mut socket = connect(agent.address())?;
    let header = format!(
        "GET /v1/status HTTP/1.1\r\nHost: localhost\r\nX-Long: {}\r\n\r\n",
        "x".repeat(1 << 20)
    );
    let _ = socket.write_all(header.as_bytes());
    let mut answer = Vec::new();
    let _ = socket.read_to_end(&mut answer);
    ensure!(
        !answer.starts_with(b"HTTP/1.1 2"),
        "a header of 1 MiB was accepted"
    );
    assert_responsive(&agent, 3)
}

#[test]
fn g9_endless_line_is_rejected_and_earlier_lines_are_kept() -> Result<()> {
    let agent = Agent::start()?;
    let mut pipeline = Pipeline::open(agent.address())?;
    pipeline.send(format!("{}\n", job("good")).as_bytes())?;
    let answer = pipeline.next_response()?.context("no answer")?;
    assert!(answer["Index"].is_u64(), "{answer}");
    reset_memory_peak(&agent)?;
    let before = resident_bytes(&agent)?;
    let piece = vec![b'x'; 1 << 20];
    let sent = (0..ENDLESS_LINE_MIB).all(|_| pipeline.send(&piece).is_ok());
    // The agent rejects the line and closes the connection. The response is lost if we still send at that moment.
    match pipeline.next_response() {
        Ok(Some(answer)) => assert_eq!(answer["Error"]["Code"], "line_too_long", "{answer}"),
        Ok(None) => bail!("the agent ignored the line"),
        Err(error) => ensure!(
            !sent,
            "the agent read all {ENDLESS_LINE_MIB} MiB of the line, then: {error:#}"
        ),
    }
    let grown = resident_bytes_peak(&agent)?.saturating_sub(before);
    ensure!(
        grown < ENDLESS_LINE_GROWTH_MAX,
        "the agent's memory grew by {grown} bytes"
    );
    assert_responsive(&agent, 3)
}

#[test]
fn g9_invalid_requests_are_rejected_with_code_and_message() -> Result<()> {
    let agent = Agent::start()?;
    let before = agent.publish(&[job("before")])?;
    let bodies = [
        "",
        "null",
        "[]",
        "7",
        "{",
        "{\"Events\":[]}",
        "{\"Events\":{}}",
        "{\"Events\":[null]}",
        "{\"Events\":[{}]}",
        "{\"Events\":[{\"Topic\":\"Job\"}]}",
        "{\"Events\":[{\"Topic\":7,\"Type\":\"T\"}]}",
        "{\"Events\":[{\"Topic\":\"a:b\",\"Type\":\"T\"}]}",
        "{\"Events\":[{\"Topic\":\"*\",\"Type\":\"T\"}]}",
        "{\"Events\":[{\"Topic\":\"\",\"Type\":\"T\"}]}",
        "{\"Events\":[{\"Topic\":\"Job\",\"Type\":\"T\",\"Payload\":\"text\"}]}",
        "{\"Events\":[{\"Topic\":\"Job\",\"Type\":\"T\",\"Payload\":[1]}]}",
        "{\"Events\":[{\"Topic\":\"Job\",\"Type\":\"T\",\"FilterKeys\":\"web\"}]}",
        "{\"Events\":[{\"Topic\":\"Job\",\"Type\":\"T\",\"FilterKeys\":[1]}]}",
        "{\"Events\":[{\"Topic\":\"Job\",\"Type\":\"T\",\"Time\":\"yesterday\"}]}",
        "{\"Events\":[{\"Topic\":\"Job\",\"Type\":\"T\",\"Unknown\":1}]}",
        "{\"Events\":[{\"Topic\":\"Job\",\"Type\":\"\\ud800\"}]}",
        "{\"Events\":[{\"Topic\":\"Job\",\"Type\":\"T\",\"Id\":\"a\"},{\"Topic\":\"Job\",\"Type\":\"T\",\"Id\":\"a\"}]}",
        "{\"Events\":[{\"Topic\":\"Job\",\"Type\":\"T\"}]} trailing",
    ];
    let deep = format!(
        "{{\"Events\":[{{\"Topic\":\"Job\",\"Type\":\"T\",\"Payload\":{}{}}}]}}",
        "{\"a\":".repeat(100_000),
        "}".repeat(100_000)
    );
    let headers = [("Content-Type", "application/json")];
    for body in bodies.into_iter().chain([deep.as_str()]) {
        let shown = &body[..body.len().min(100)];
        let answer = agent.request("POST", "/v1/events", &headers, body.as_bytes())?;
        assert_eq!(answer.status, 400, "{shown} gave {}", answer.text());
        let body: Value = serde_json::from_slice(&answer.body)?;
        let has_text = |field: &str, length_min: usize| {
            let text = body["Error"][field].as_str();
            text.is_some_and(|text| text.len() >= length_min)
        };
        assert!(
            has_text("Code", 1) && has_text("Message", 10),
            "{shown}: {body}"
        );
    }
    let not_utf8 = b"{\"Events\":[{\"Topic\":\"\xff\xfe\",\"Type\":\"T\"}]}";
    assert_eq!(
        agent
            .request("POST", "/v1/events", &headers, not_utf8)?
            .status,
        400
    );

    let routes: [(&str, &str, u16); 6] = [
        ("GET", "/v1/no/such/route", 404),
        ("GET", "/../../etc/passwd", 404),
        ("DELETE", "/v1/events", 405),
        ("GET", "/v1/event/stream?filter=this+is+not+CEL+((", 400),
        ("GET", "/v1/event/stream?from=sometimes", 400),
        ("GET", "/v1/event/stream?format=xml", 400),
    ];
    for (method, target, status) in routes {
        let answer = agent.request(method, target, &[], b"")?;
        assert_eq!(
            answer.status,
            status,
            "{method} {target}: {}",
            answer.text()
        );
    }
    assert_eq!(
        agent.publish(&[job("after")])?,
        before + 1,
        "an invalid request was accepted"
    );
    Ok(())
}

#[test]
fn g8_thousands_of_slow_connections_do_not_delay_others() -> Result<()> {
    let connections: u64 = 10_000;
    // This process and the agent need some more for other files.
    let needed = connections + 1_000;
    let limit = raise_open_files(needed)?;
    ensure!(
        limit >= needed,
        "this test needs {needed} open files, but only {limit} are allowed: raise the hard limit, which `ulimit -Hn` shows"
    );
    let agent = Agent::start_with(AgentOptions {
        // No connection may time out before the last one is open.
        config: "[http]\nheader_timeout = \"5m\"\n".into(),
        ..AgentOptions::default()
    })?;
    assert_responsive(&agent, 5)?;

    let started = Instant::now();
    let mut slow = Vec::new();
    for number in 0..connections {
        let mut socket = TcpStream::connect_timeout(&agent.address(), LATENCY_MAX)
            .with_context(|| format!("connection {number} of {connections}"))?;
        socket.write_all(b"POST /v1/events HTTP/1.1\r\nHost: localhost\r\nX-")?;
        slow.push(socket);
    }
    println!(
        "{connections} slow connections after {:?}",
        started.elapsed()
    );
    await_metric(&agent, "tidings_http_connections ", connections)?;
    assert_responsive(&agent, 20)?;
    // Each connection sends another byte of its header.
    for socket in &mut slow {
        socket.write_all(b"a")?;
    }
    assert_responsive(&agent, 20)?;
    let open = metric(&agent, "tidings_http_connections ")?;
    ensure!(
        open >= connections,
        "only {open} of {connections} connections are open"
    );
    drop(slow);
    assert_responsive(&agent, 5)
}

/// Raises this process's limit of open files, which the agent inherits, to `wanted` or to the hard limit. Returns the
/// limit.
fn raise_open_files(wanted: u64) -> Result<u64> {
    let now = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        current: Some(wanted),
        // Do not lower the hard limit, or set one where there is none.
        maximum: now.maximum.map(|maximum| maximum.max(wanted)),
    };
    if now.current.is_none_or(|current| current >= wanted)
        || setrlimit(Resource::Nofile, raised).is_ok()
    {
        return Ok(wanted);
    }
    // Only root may raise the hard limit.
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: now.maximum,
            maximum: now.maximum,
        },
    )
    .context("cannot raise the limit of open files")?;
    now.maximum
        .context("the limit was not raised, although there is no hard limit")
}

/// Publishes `count` events with payloads of 8 KiB through one pipeline. Returns the last index.
fn publish_bulk(agent: &Agent, count: usize) -> Result<u64> {
    let text = "x".repeat(8 << 10);
    let line = format!(
        "{}\n",
        json!({ "Topic": "Bulk", "Type": "Written", "Payload": { "Text": text } })
    );
    let mut pipeline = Pipeline::open(agent.address())?;
    let mut last = 0;
    let mut sender = pipeline.sender()?;
    thread::scope(|scope| {
        let sending = scope.spawn(move || -> Result<()> {
            for _ in 0..count {
                sender.send(line.as_bytes())?;
            }
            sender.finish()
        });
        while let Some(answer) = pipeline.next_response()? {
            last = answer["Index"]
                .as_u64()
                .with_context(|| format!("rejected: {answer}"))?;
        }
        sending
            .join()
            .map_err(|_| anyhow::anyhow!("the sender panicked"))?
    })?;
    Ok(last)
}

#[test]
fn g8_stalled_subscribers_are_disconnected_without_affecting_others() -> Result<()> {
    let agent = Agent::start_with(AgentOptions {
        config: "[http]\nwrite_stall = \"1s\"\n\n[broker]\nring_bytes = \"4MiB\"\n".into(),
        ..AgentOptions::default()
    })?;
    assert_responsive(&agent, 5)?;
    let stalled: Vec<Stream> = (0..20)
        .map(|_| {
            let mut stream = agent.stream("/v1/event/stream?from=now")?;
            stream.next_line()?;
            Ok(stream)
        })
        .collect::<Result<_>>()?;
    let before = resident_bytes(&agent)?;

    let done = AtomicBool::new(false);
    thread::scope(|scope| -> Result<()> {
        let normal = scope.spawn(|| -> Result<()> {
            while !done.load(Ordering::Relaxed) {
                assert_responsive(&agent, 5)?;
            }
            Ok(())
        });
        let written = publish_bulk(&agent, 6_000);
        done.store(true, Ordering::Relaxed);
        normal
            .join()
            .map_err(|_| anyhow::anyhow!("the normal client panicked"))??;
        written.map(drop)
    })?;

    // Do not read before the agent has disconnected them: a subscriber that reads again is only slow.
    await_metric(
        &agent,
        "tidings_http_connections_stalled_total",
        stalled.len() as u64,
    )?;
    let grown = resident_bytes(&agent)?.saturating_sub(before);
    ensure!(
        grown < 128 << 20,
        "20 stalled subscribers and 48 MB of events increased the agent's memory by {grown} bytes"
    );
    for mut stream in stalled {
        // The data in the socket buffers still arrives, then reading fails. If the agent had kept the stream open, a
        // heartbeat would follow.
        let is_truncated = loop {
            match stream.next_line() {
                Ok(Some(line)) if line == b"{}" => bail!("a stalled subscriber is still connected"),
                Ok(Some(_)) => {}
                Ok(None) => break false,
                Err(_) => break true,
            }
        };
        ensure!(
            is_truncated,
            "the stream of a stalled subscriber ended normally"
        );
    }
    assert_responsive(&agent, 5)
}

#[test]
fn g4_g8_slow_subscriber_continues_from_disk_without_gap() -> Result<()> {
    let agent = Agent::start_with(AgentOptions {
        config: "[broker]\nring_bytes = \"4MiB\"\n".into(),
        ..AgentOptions::default()
    })?;
    let first = agent.publish(&[job("first")])?;
    let mut late = agent.stream("/v1/event/stream?from=beginning")?;
    assert_eq!(late.next_frame()?["Index"], first);
    // 40 MB: more than the ring and all socket buffers.
    let last = publish_bulk(&agent, 5_000)?;
    for expected in first + 1..=last {
        let frame = late.next_frame()?;
        ensure!(
            frame["Index"] == expected,
            "received frame {} instead of {expected}",
            frame["Index"]
        );
    }
    // The stream continues with live events.
    let index = agent.publish(&[job("live")])?;
    assert_eq!(late.next_frame()?["Index"], index);
    Ok(())
}

#[test]
fn g9_publisher_that_reads_no_responses_is_disconnected() -> Result<()> {
    let agent = Agent::start_with(AgentOptions {
        config: "[http]\nwrite_stall = \"1s\"\n".into(),
        ..AgentOptions::default()
    })?;
    let pipeline = Pipeline::open(agent.address())?;
    let mut sender = pipeline.sender()?;
    let done = AtomicBool::new(false);
    thread::scope(|scope| -> Result<()> {
        let sending = scope.spawn(|| {
            let lines = format!("{}\n", job("flood")).repeat(1_000);
            // Ends when the agent stops reading or closes the connection.
            while !done.load(Ordering::Relaxed) {
                if sender.send(lines.as_bytes()).is_err() {
                    return;
                }
            }
        });
        // The agent closes the connection and counts it.
        let end = Instant::now() + Duration::from_secs(60);
        let mut is_disconnected = false;
        let mut outcome = Ok(());
        while outcome.is_ok() && !is_disconnected && Instant::now() < end {
            outcome = assert_responsive(&agent, 3);
            is_disconnected = sending.is_finished()
                || metric(&agent, "tidings_http_connections_stalled_total ")? >= 1;
        }
        done.store(true, Ordering::Relaxed);
        pipeline.abort();
        sending
            .join()
            .map_err(|_| anyhow::anyhow!("the sender panicked"))?;
        outcome?;
        ensure!(
            is_disconnected,
            "the agent did not disconnect a publisher that reads no responses"
        );
        Ok(())
    })?;
    ensure!(
        resident_bytes(&agent)? < 768 << 20,
        "the agent keeps unread responses in memory"
    );
    assert_responsive(&agent, 3)
}

/// An agent with the default limits, which is aborted if it allocates more than 700 MB.
fn start_with_little_memory(config: String) -> Result<Agent> {
    Agent::start_with(AgentOptions {
        config,
        data_bytes_max: Some(700_000_000),
        ..AgentOptions::default()
    })
}

#[test]
fn g9_largest_bodies_at_once_stop_neither_a_server_nor_a_relay() -> Result<()> {
    let server = start_with_little_memory(String::new())?;
    let inbox = json!({ "Namespace": LargeBodies::NAME, "Secret": LargeBodies::SECRET });
    for (path, body) in [("/v1/inboxes/large", inbox), LargeBodies::event_type()] {
        let response = server.request("PUT", path, &[], body.to_string().as_bytes())?;
        ensure!(response.status < 300, "{path}: {}", response.text());
    }
    let relay = start_with_little_memory(format!("[relay]\nservers = [\"{}\"]", server.address()))?;
    let bodies = LargeBodies::new()?;
    for agent in [&relay, &server] {
        bodies.send(agent.address(), "")?;
    }
    let deadline = Instant::now() + Duration::from_secs(600);
    for agent in [&relay, &server] {
        while agent.get_json("/v1/status")?["InboxSpool"]["Deliveries"] != 0 {
            ensure!(Instant::now() < deadline, "the spool is not stored");
            thread::sleep(Duration::from_millis(100));
        }
        assert_eq!(agent.get_json("/v1/status")?["InboxSpool"]["Refused"], 0);
        println!("peak: {} MiB", resident_bytes_peak(agent)? >> 20);
    }
    // The zeros are one event, however they were sent.
    let history = server.get_json("/v1/history?namespace=large&topic=Inbox")?;
    assert_eq!(history["Frames"].as_array().map(Vec::len), Some(3));
    Ok(())
}

/// An agent that sees one processor, and therefore has only one thread that serves requests.
fn start_on_one_processor() -> Result<Agent> {
    let (all, mut one) = (sched_getaffinity(None)?, CpuSet::new());
    one.set(sched_getcpu());
    // The process inherits the affinity of this thread.
    sched_setaffinity(None, &one)?;
    let agent = Agent::start();
    sched_setaffinity(None, &all)?;
    agent
}

/// Publishes an invalid event. Counts the health checks that are answered between its last byte and its response.
fn count_health_checks_during(agent: &Agent, event: &str) -> Result<usize> {
    let check_health = || -> Result<()> {
        let status = agent.request("GET", "/v1/health/live", &[], b"")?.status;
        ensure!(status == 200, "a health check has status {status}");
        Ok(())
    };
    let (length, (start, last_byte)) = (event.len(), event.split_at(event.len() - 1));
    let request = format!(
        "POST /v1/events HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n{start}"
    );
    let mut socket = connect(agent.address())?;
    socket.write_all(request.as_bytes())?;
    // The agent empties the socket's buffers between these checks. After the last byte, only the decoding remains.
    (0..50).try_for_each(|_| check_health())?;
    socket.write_all(last_byte.as_bytes())?;
    socket.set_nonblocking(true)?;
    let (sent, mut count) = (Instant::now(), 0);
    loop {
        check_health()?;
        match socket.peek(&mut [0]) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => count += 1,
            _ => break,
        }
        ensure!(sent.elapsed() < LATENCY_MAX, "the event gets no response");
    }
    socket.set_nonblocking(false)?;
    let response = Response::read(&mut BufReader::new(socket))?;
    let (status, text) = (response.status, response.text());
    ensure!(matches!(status, 400 | 422), "{status} {text:.300}");
    Ok(count)
}

#[test]
fn g9_health_checks_are_answered_while_a_large_body_is_decoded() -> Result<()> {
    /// If the decoding blocked the thread that serves requests, only one or two checks could overtake it.
    const CHECKS_MIN: usize = 10;
    let agent = start_on_one_processor()?;
    let (path, event_type) = LargeBodies::event_type();
    let response = agent.request("PUT", path, &[], event_type.to_string().as_bytes())?;
    ensure!(response.status < 300, "{path}: {}", response.text());
    let (event, began) = (LargeBodies::validated_event(), Instant::now());
    // On a busy machine, this thread can miss a whole decoding.
    loop {
        let count = count_health_checks_during(&agent, &event)?;
        if count >= CHECKS_MIN {
            return Ok(());
        }
        ensure!(
            began.elapsed() < LATENCY_MAX,
            "only {count} health checks were answered during the decoding"
        );
    }
}

/// By default, glibc reserves 64 MiB for each thread.
#[test]
#[cfg(target_env = "gnu")]
fn threads_reserve_little_of_a_limited_address_space_or_data_segment() -> Result<()> {
    ["-v", "-d"].into_iter().try_for_each(assert_one_arena)
}

#[cfg(target_env = "gnu")]
fn assert_one_arena(limit: &str) -> Result<()> {
    // The shell passes its process and its limit on to the agent.
    let script =
        format!(r#"ulimit {limit} 1200000 && exec "$0" agent --http 127.0.0.1:0 --data-dir "$1""#);
    let directory = tempfile::tempdir()?;
    let mut agent = std::process::Command::new("sh")
        .args(["-c", &script])
        .args([&tidings_interop::tidings()?, &directory.path().join("data")])
        .env("TIDINGS_SERF_BIND", "off")
        .stdout(std::process::Stdio::null())
        .stderr(std::process::Stdio::null())
        .spawn()?;
    let (listening, began) = (directory.path().join("data/listening.json"), Instant::now());
    while !listening.exists() && began.elapsed() < Duration::from_secs(60) {
        thread::sleep(Duration::from_millis(20));
    }
    let mappings = std::fs::read_to_string(format!("/proc/{}/maps", agent.id()));
    let has_started = listening.exists();
    agent.kill()?;
    agent.wait()?;
    ensure!(has_started, "the agent has not started");
    let mut reserved = 0;
    for line in mappings?.lines().filter(|line| line.contains(" ---p ")) {
        let (start, rest) = line.split_once('-').context("no range")?;
        let end = rest.split(' ').next().context("no end")?;
        reserved += u64::from_str_radix(end, 16)? - u64::from_str_radix(start, 16)?;
    }
    assert!(
        reserved < 64 << 20,
        "{limit}: {reserved} bytes are reserved"
    );
    Ok(())
}
