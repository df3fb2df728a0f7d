//! Whatever a token has started ends with the token, at a server and at a relay.

use std::io::{BufReader, ErrorKind, Read, Write};
use std::net::TcpStream;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tidings_interop::{Agent, Response, connect};

use crate::teams::support::{
    Token, create_token, event, guarded, history, manage, put_policy, rare_heartbeats, revoke,
    send, start_relay, start_server_and_relay, team_token, wait_until,
};

const WEBSOCKET: &str = "Upgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n";
const LINES: &str = "Content-Type: application/x-ndjson\r\nTransfer-Encoding: chunked\r\n";
/// The end of a chunked response.
const LAST_CHUNK: &[u8] = b"\r\n0\r\n\r\n";
/// Each transport with its path, its headers, and the bytes with which it ends.
const TRANSPORTS: [(&str, &str, &[u8]); 3] = [
    ("/v1/event/stream", "", LAST_CHUNK),
    (
        "/v1/event/stream",
        "Accept: text/event-stream\r\n",
        LAST_CHUNK,
    ),
    ("/v1/events", WEBSOCKET, b"the token was revoked"),
];

/// Sends the head of a request.
fn begin(agent: &Agent, token: &Token, request: &str, headers: &str) -> Result<TcpStream> {
    let mut socket = connect(agent.address())?;
    let secret = &token.secret;
    let head = format!(
        "{request} HTTP/1.1\r\nHost: localhost\r\nX-Nomad-Token: {secret}\r\n{headers}\r\n"
    );
    socket.write_all(head.as_bytes())?;
    Ok(socket)
}

/// Reads until these bytes have arrived.
fn read_until(socket: &mut TcpStream, end: &[u8]) -> Result<()> {
    let mut received = Vec::new();
    while !received.ends_with(end) {
        let mut byte = [0];
        let count = socket.read(&mut byte)?;
        ensure!(
            count > 0,
            "closed after {}",
            String::from_utf8_lossy(&received)
        );
        received.extend(byte);
    }
    Ok(())
}

fn send_line(socket: &mut TcpStream, event: &Value) -> Result<()> {
    let line = format!("{event}\n");
    Ok(socket.write_all(format!("{:x}\r\n{line}\r\n", line.len()).as_bytes())?)
}

#[test]
fn streams_that_open_together_all_end_with_their_token() -> Result<()> {
    let server = Agent::start_with(rare_heartbeats(guarded()))?;
    let relay = start_relay(&server, &[&server], rare_heartbeats(guarded()))?;
    server.publish(&[event("a", "before")])?;
    for agent in [&server, &relay.agent] {
        let revoked = team_token(&server, "kept", &["a"])?;
        let changed = team_token(&server, "changed", &["a"])?;
        let mut streams = Vec::new();
        for token in [&revoked, &changed] {
            for (path, headers, end) in TRANSPORTS.iter().cycle().take(9) {
                let request = format!("GET {path}?namespace=a&from=beginning");
                streams.push((begin(agent, token, &request, headers)?, end));
            }
        }
        for (stream, _) in &mut streams {
            read_until(stream, b"before")?;
        }
        revoke(&server, &revoked)?;
        put_policy(&server, "changed", &["other"])?;
        for (stream, end) in &mut streams {
            read_until(stream, end)?;
        }
    }
    Ok(())
}

#[test]
fn open_publisher_follows_its_policy_and_ends_with_its_token() -> Result<()> {
    let (server, relay) = start_server_and_relay()?;
    for agent in [&server, &relay.agent] {
        let team = team_token(&server, "team", &["a"])?;
        let mut publisher = begin(agent, &team, "POST /v1/events", LINES)?;
        send_line(&mut publisher, &event("a", "stored"))?;
        read_until(&mut publisher, b"\"Index\"")?;
        put_policy(&server, "team", &["b"])?;
        wait_until("the agent applies the policy", || {
            let published = send(
                agent,
                &team.secret,
                "POST",
                "/v1/events",
                &event("b", "stored"),
            )?;
            Ok(published.status == 200)
        })?;
        send_line(&mut publisher, &event("a", "denied"))?;
        read_until(&mut publisher, b"permission_denied")?;
        send_line(&mut publisher, &event("b", "stored"))?;
        read_until(&mut publisher, b"\"Index\"")?;
        revoke(&server, &team)?;
        read_until(&mut publisher, b"access_changed")?;
        read_until(&mut publisher, LAST_CHUNK)?;
    }
    let events = history(&server, "T")?;
    assert!(
        events.iter().all(|event| event["Key"] == "stored"),
        "{events:?}"
    );
    Ok(())
}

#[test]
fn waiting_requests_end_with_their_token_and_change_nothing() -> Result<()> {
    let (server, relay) = start_server_and_relay()?;
    for agent in [&server, &relay.agent] {
        let team = team_token(&server, "team", &["a", ""])?;
        let operator = create_token(&server, &json!({ "Policies": ["management"] }))?;
        let upload =
            "Content-Type: application/json\r\nContent-Length: 100\r\nExpect: 100-continue\r\n";
        let mut waiting = Vec::new();
        for (token, request) in [
            (&team, "POST /v1/events"),
            (&team, "PUT /v1/state/T/k?namespace=a"),
            (&operator, "POST /v1/snapshot"),
        ] {
            let mut socket = begin(agent, token, request, upload)?;
            read_until(&mut socket, b"100 Continue\r\n\r\n")?;
            waiting.push((request, socket));
        }
        let queries = [
            "GET /v1/state/T?namespace=a&index=1",
            "GET /v1/state/T/k?namespace=a&index=1",
        ];
        let blocking_queries = |count: usize| {
            wait_until("the queries wait, or have ended", || {
                Ok(server.get_json("/v1/status")?["Http"]["BlockingQueries"] == count)
            })
        };
        blocking_queries(0)?;
        for request in queries {
            waiting.push((request, begin(agent, &team, request, "")?));
        }
        blocking_queries(queries.len())?;
        revoke(&server, &team)?;
        revoke(&server, &operator)?;
        for (request, socket) in waiting {
            let response = Response::read(&mut BufReader::new(socket))?;
            assert_eq!(response.status, 403, "{request}: {}", response.text());
        }
    }
    assert_eq!(history(&server, "T")?.len(), 0);
    Ok(())
}

#[test]
fn token_that_revokes_itself_gets_the_result() -> Result<()> {
    let (server, relay) = start_server_and_relay()?;
    for agent in [&server, &relay.agent] {
        let token = create_token(&server, &json!({ "Policies": ["management"] }))?;
        let target = format!("/v1/tokens/{}", token.accessor);
        send(agent, &token.secret, "DELETE", &target, &Value::Null)?.json()?;
    }
    Ok(())
}

#[test]
fn token_expires_at_a_relay_without_a_server() -> Result<()> {
    let (mut server, relay) = start_server_and_relay()?;
    put_policy(&server, "team", &["a"])?;
    let team = create_token(&server, &json!({ "Policies": ["team"], "Ttl": "5s" }))?;
    let mut publisher = begin(&relay.agent, &team, "POST /v1/events", LINES)?;
    read_until(&mut publisher, b"200 OK")?;
    server.kill()?;
    read_until(&mut publisher, b"access_changed")?;
    let late = send(
        &relay.agent,
        &team.secret,
        "POST",
        "/v1/events",
        &event("a", "k"),
    )?;
    assert_eq!(late.status, 503, "{}", late.text());
    Ok(())
}

#[test]
fn relay_keeps_its_events_when_its_own_token_is_revoked() -> Result<()> {
    let (server, relay) = start_server_and_relay()?;
    relay.agent.publish(&[event("a", "before")])?;
    revoke(&server, &relay.token)?;
    wait_until("the relay stores events in its spool", || {
        let sent = send(
            &relay.agent,
            crate::teams::TOKEN,
            "POST",
            "/v1/events",
            &event("a", "after"),
        )?;
        ensure!(sent.status < 300, "{}", sent.text());
        Ok(sent.status == 202)
    })?;
    let status = manage(&relay.agent, "GET", "/v1/status", &Value::Null)?;
    assert_eq!(status["Spool"]["Transactions"], 1, "{status}");
    let refused = std::fs::metadata(relay.agent.data_dir().join("spool/refused.ndjson"));
    assert!(refused.is_err_and(|error| error.kind() == ErrorKind::NotFound));
    Ok(())
}
