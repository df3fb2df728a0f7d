//! Starts tidings agents, and calls their HTTP API.

use std::ffi::OsString;
use std::fs;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use serde_json::Value;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, Stream};

use crate::process::{START_LIMIT, Server};
use crate::tls;

/// How long an agent may take for an answer that does not wait for the disk.
const ANSWER_LIMIT: Duration = Duration::from_secs(5);
/// The pause before a rejected webhook is sent again.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Starts a single agent, and waits until it is ready.
pub fn start(program: &Path, folder: &Path) -> Result<(Server, SocketAddr)> {
    let (mut server, listening) = launch(program, folder, &["--dev".into()])?;
    server.await_ready(|| get(listening.http, "/v1/health/ready").ok())?;
    Ok((server, listening.http))
}

/// Like [`start`], with TLS. Also returns the file with the authority of its certificate.
pub fn start_with_tls(program: &Path, folder: &Path) -> Result<(Server, SocketAddr, PathBuf)> {
    let certificates = folder.join("tls");
    let created = Command::new(program)
        .args(["tls", "init", "--server", "s1", "--dir"])
        .arg(&certificates)
        .output()
        .context("create certificates")?;
    if !created.status.success() {
        let reason = String::from_utf8_lossy(&created.stderr);
        bail!("cannot create certificates: {reason}");
    }
    let (cert, key) = (
        certificates.join("s1/cert.pem"),
        certificates.join("s1/key.pem"),
    );
    let config = folder.join("tls.toml");
    fs::write(
        &config,
        format!("[http]\ntls_cert = {cert:?}\ntls_key = {key:?}\n"),
    )?;
    let arguments = ["--dev".into(), "--config".into(), config.into()];
    let (mut server, listening) = launch(program, folder, &arguments)?;
    let authority = certificates.join("ca.pem");
    let client = tls::client_config(&authority)?;
    server.await_ready(|| {
        is_ready_over_tls(listening.http, &client)
            .ok()?
            .then_some(())
    })?;
    Ok((server, listening.http, authority))
}

fn is_ready_over_tls(address: SocketAddr, client: &Arc<ClientConfig>) -> Result<bool> {
    let mut socket = TcpStream::connect(address)?;
    socket.set_read_timeout(Some(ANSWER_LIMIT))?;
    let mut connection = ClientConnection::new(client.clone(), address.ip().into())?;
    let mut stream = Stream::new(&mut connection, &mut socket);
    write!(
        stream,
        "GET /v1/health/ready HTTP/1.0\r\nHost: {address}\r\n\r\n"
    )?;
    let mut answer = [0; 12];
    stream.read_exact(&mut answer)?;
    Ok(answer.ends_with(b" 200"))
}

/// Starts an agent with a free port and `arguments`, and reads its addresses from the file `listening.json`, which the
/// agent writes.
pub fn launch(
    program: &Path,
    folder: &Path,
    arguments: &[OsString],
) -> Result<(Server, ListenAddresses)> {
    launch_with_data(program, folder, &folder.join("data"), arguments)
}

/// Like [`launch`], with a data directory that can be outside `folder`, and then outlasts the agent.
pub fn launch_with_data(
    program: &Path,
    folder: &Path,
    data: &Path,
    arguments: &[OsString],
) -> Result<(Server, ListenAddresses)> {
    let mut all: Vec<OsString> = vec![
        "agent".into(),
        "--gossip".into(),
        "off".into(),
        "--http".into(),
        "127.0.0.1:0".into(),
        "--data-dir".into(),
        data.into(),
    ];
    all.extend_from_slice(arguments);
    let file = data.join("listening.json");
    // An earlier agent with the same data may have left it.
    let _ = fs::remove_file(&file);
    let mut server = Server::start("tidings", program, &all, folder)?;
    let listening =
        server.await_ready(|| ListenAddresses::read(&fs::read_to_string(&file).ok()?))?;
    Ok((server, listening))
}

/// The addresses on which an agent listens.
#[derive(Debug, PartialEq, Eq)]
pub struct ListenAddresses {
    /// For clients.
    pub http: SocketAddr,
    /// For other servers.
    pub peer: Option<SocketAddr>,
}

impl ListenAddresses {
    fn read(text: &str) -> Option<Self> {
        let value: Value = serde_json::from_str(text).ok()?;
        let address = |name: &str| value.get(name)?.as_str()?.parse().ok();
        Some(Self {
            http: address("http")?,
            peer: address("peer"),
        })
    }
}

/// Status of an agent.
#[derive(Clone, Debug)]
pub struct AgentStatus {
    /// Whether the agent is the leader.
    pub is_leader: bool,
    /// The Raft term, which each election increases.
    pub term: u64,
    /// Index of the newest frame that the agent stores.
    pub newest_index: u64,
    /// Size of the history before compression.
    pub history_bytes: u64,
    /// Event streams that the agent serves.
    pub streams: u64,
}

impl AgentStatus {
    /// Requests the status of the agent at `address`.
    pub fn fetch(address: SocketAddr) -> Result<Self> {
        let status = get(address, "/v1/status")?;
        let number = |pointer: &str| {
            let number = status.pointer(pointer).and_then(Value::as_u64);
            number.with_context(|| format!("no number {pointer} in {status}"))
        };
        Ok(Self {
            is_leader: status["Role"] == "leader",
            term: number("/Term")?,
            newest_index: number("/Timeline/Newest")?,
            history_bytes: number("/Compression/PlainBytes")
                .or_else(|_| number("/Storage/HistoryBytes"))?,
            streams: number("/Http/Streams")?,
        })
    }
}

/// Sends a GET request, and returns the JSON of the answer.
///
/// # Errors
///
/// The agent does not answer, or not with status 200.
pub fn get(address: SocketAddr, path: &str) -> Result<Value> {
    request(address, "GET", path, "")
}

/// Sends a request with a JSON body, and returns the JSON of the answer.
///
/// # Errors
///
/// The agent does not answer, or not with status 200.
pub fn request(address: SocketAddr, method: &str, path: &str, body: &str) -> Result<Value> {
    Ok(serde_json::from_str(&request_text(
        address,
        method,
        path,
        body,
        ANSWER_LIMIT,
    )?)?)
}

/// Sends a GET request, and returns the text of the answer.
///
/// # Errors
///
/// As [`get`].
pub fn get_text(address: SocketAddr, path: &str) -> Result<String> {
    get_text_within(address, path, ANSWER_LIMIT)
}

/// Like [`get_text`], for a request that can take long.
pub fn get_text_within(address: SocketAddr, path: &str, limit: Duration) -> Result<String> {
    request_text(address, "GET", path, "", limit)
}

/// Like [`request`], for a request that can take long. Returns the text of the answer.
pub fn request_text(
    address: SocketAddr,
    method: &str,
    path: &str,
    body: &str,
    limit: Duration,
) -> Result<String> {
    let mut socket = TcpStream::connect(address)?;
    socket.set_read_timeout(Some(limit))?;
    // HTTP/1.0, so that the agent does not send the body in chunks.
    write!(
        socket,
        "{method} {path} HTTP/1.0\r\nHost: {address}\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    )?;
    let mut answer = String::new();
    socket.read_to_string(&mut answer)?;
    let (head, body) = answer
        .split_once("\r\n\r\n")
        .context("the answer has no head")?;
    if head.split(' ').nth(1) != Some("200") {
        bail!("{method} {path} failed: {answer}");
    }
    Ok(body.to_owned())
}

/// Adds a webhook. Retries while the server rejects it: a server that has just started may have no leader.
///
/// # Errors
///
/// The server still rejects the webhook after [`START_LIMIT`].
pub fn add_webhook(address: SocketAddr, name: &str, webhook: &Value) -> Result<()> {
    let (path, started) = (format!("/v1/webhooks/{name}"), Instant::now());
    while let Err(error) = request(address, "PUT", &path, &webhook.to_string()) {
        if started.elapsed() > START_LIMIT {
            return Err(error.context("add a webhook"));
        }
        std::thread::sleep(RETRY_PAUSE);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_with_and_without_peers() {
        assert_eq!(
            ListenAddresses::read(r#"{"http":"127.0.0.1:7480","pid":1}"#),
            Some(ListenAddresses {
                http: "127.0.0.1:7480".parse().unwrap(),
                peer: None
            })
        );
        let with_peer = r#"{"http":"127.0.0.1:7480","peer":"127.0.0.1:7481"}"#;
        assert_eq!(
            ListenAddresses::read(with_peer).and_then(|listening| listening.peer),
            Some("127.0.0.1:7481".parse().unwrap())
        );
        assert_eq!(ListenAddresses::read("{"), None);
    }
}
