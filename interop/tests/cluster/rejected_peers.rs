//! Servers and clients that connect to a cluster without belonging to it. The cluster rejects them and does not change,
//! and a server logs how it can join.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tidings_interop::cluster::{Cluster, ClusterOptions};
use tidings_interop::{Agent, AgentOptions};

/// Number of connections that send malformed data.
const HOSTILE_CONNECTIONS: u64 = 150;
/// Maximum length of the data of one connection.
const HOSTILE_BYTES_MAX: usize = 64 * 1024;
/// How long a server may take to answer or close a connection.
const HOSTILE_WAIT: Duration = Duration::from_secs(60);
/// How much the memory of a server may grow meanwhile.
const GROWTH_BYTES_MAX: u64 = 64 << 20;

fn cluster() -> Result<Cluster> {
    Cluster::start(ClusterOptions {
        relays: 0,
        ..ClusterOptions::default()
    })
}

/// Creates the data of another timeline with one event. Returns the stopped server.
fn server_of_other_timeline(name: &str) -> Result<Agent> {
    let mut server = Agent::start_with(server_options(name, 1, &[], None))?;
    server.publish_text(r#"{"Events":[{"Topic":"T","Type":"Theirs"}]}"#)?;
    server.stop()?;
    Ok(server)
}

fn server_options(
    name: &str,
    expects: usize,
    join: &[String],
    data_dir: Option<&Path>,
) -> AgentOptions {
    let mut arguments = ["--server", "--node", name, "--bootstrap-expect"]
        .map(str::to_owned)
        .to_vec();
    arguments.push(expects.to_string());
    let joins = join.iter().flat_map(|it| ["--join".to_owned(), it.clone()]);
    arguments.extend(joins);
    AgentOptions {
        arguments,
        data_dir: data_dir.map(Path::to_owned),
        has_peers: true,
        ..AgentOptions::default()
    }
}

/// The contents of all history files.
fn history(data_dir: &Path) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut files: Vec<_> = std::fs::read_dir(data_dir.join("history"))?
        .map(|entry| Ok(entry?.path()))
        .collect::<Result<_>>()?;
    files.sort();
    for file in files
        .iter()
        .filter(|it| it.extension().is_some_and(|it| it == "ndjson"))
    {
        bytes.extend(std::fs::read(file)?);
    }
    Ok(bytes)
}

/// Checks that every server of the cluster accepts events, and that no others were recorded meanwhile.
fn check_unharmed(cluster: &Cluster, frames: u64) -> Result<()> {
    for (number, server) in (1..).zip(&cluster.servers) {
        let index = server.publish_text(r#"{"Events":[{"Topic":"T","Type":"After"}]}"#)?;
        ensure!(
            index == frames + number,
            "got index {index} instead of {}",
            frames + number
        );
    }
    Ok(())
}

#[test]
fn server_with_data_of_another_timeline_cannot_join() -> Result<()> {
    let cluster = cluster()?;
    let before = cluster.servers[0].publish_text(r#"{"Events":[{"Topic":"T","Type":"Ours"}]}"#)?;
    let theirs = server_of_other_timeline("stranger")?;
    let data = history(theirs.data_dir())?;

    let join = cluster.peer_addresses();
    let stranger = Agent::launch(server_options(
        "stranger",
        1,
        &join,
        Some(theirs.data_dir()),
    ))?;
    stranger.await_log("start it with an empty data directory", 1)?;
    check_unharmed(&cluster, before)?;
    ensure!(
        history(stranger.data_dir())? == data,
        "the data of the rejected server has changed"
    );
    Ok(())
}

#[test]
fn empty_server_cannot_join_under_a_used_name() -> Result<()> {
    let mut cluster = cluster()?;
    let before = cluster.servers[0].publish_text(r#"{"Events":[{"Topic":"T","Type":"Ours"}]}"#)?;
    cluster.servers[2].kill()?;
    let join = cluster.peer_addresses();
    let second = Agent::launch(server_options("server-2", 0, &join[..2], None))?;
    second.await_log("start it under another name", 1)?;
    ensure!(
        second.log().contains("`tidings server remove server-2`"),
        "the log does not mention the other solution: {}",
        second.log()
    );
    // The server that owns the name can rejoin.
    cluster.servers[2].restart_in_place()?;
    cluster.servers[2].await_ready()?;
    check_unharmed(&cluster, before)
}

#[test]
fn server_of_another_cluster_changes_neither_cluster() -> Result<()> {
    let (ours, mut theirs) = (cluster()?, cluster()?);
    let before = ours.servers[0].publish_text(r#"{"Events":[{"Topic":"T","Type":"Ours"}]}"#)?;
    let theirs_before =
        theirs.servers[0].publish_text(r#"{"Events":[{"Topic":"T","Type":"Theirs"}]}"#)?;

    // A server of the other cluster gets the addresses of both clusters.
    theirs.servers[2].stop()?;
    let join = [ours.peer_addresses(), theirs.peer_addresses()].concat();
    let data_dir = theirs.servers[2].data_dir().to_owned();
    let confused = Agent::launch(server_options("server-2", 3, &join, Some(&data_dir)))?;
    confused.await_log("start it with an empty data directory", 1)?;
    check_unharmed(&ours, before)?;

    let index = confused.publish_text(r#"{"Events":[{"Topic":"T","Type":"After"}]}"#)?;
    ensure!(
        index == theirs_before + 1,
        "the server has left its own cluster: got index {index} instead of {}",
        theirs_before + 1
    );
    Ok(())
}

/// The next pseudorandom number (xorshift64).
fn next_random(state: &mut u64) -> u64 {
    *state ^= *state << 13;
    *state ^= *state >> 7;
    *state ^= *state << 17;
    *state
}

/// Malformed data: random bytes, or a header with no, a random or a too short body.
fn malformed(random: &mut u64) -> Vec<u8> {
    let length = usize::try_from(next_random(random)).unwrap_or(0) % HOSTILE_BYTES_MAX;
    let random_byte = |_| next_random(random).to_le_bytes()[0];
    let mut bytes: Vec<u8> = (0..length).map(random_byte).collect();
    let head = |kind: u8, length: u32| {
        let mut head = vec![b't', b'd', 1, kind, 0, 0, 0, 0];
        head.extend(length.to_le_bytes());
        head.extend([0; 4]);
        head
    };
    let kind = next_random(random).to_le_bytes()[0];
    match next_random(random) % 4 {
        0 => bytes,
        1 => head(kind, 1 << 20),
        2 => {
            let mut all = head(kind, u32::try_from(length).unwrap_or(0));
            all.append(&mut bytes);
            all
        }
        _ => [head(kind, u32::MAX), bytes].concat(),
    }
}

/// Sends bytes to a server, and returns what it sends until it closes the connection.
fn answer_to(address: SocketAddr, bytes: &[u8]) -> Result<Vec<u8>> {
    let mut socket = TcpStream::connect_timeout(&address, HOSTILE_WAIT)?;
    socket.set_read_timeout(Some(HOSTILE_WAIT))?;
    socket.set_write_timeout(Some(HOSTILE_WAIT))?;
    // The server may reset the connection before it has read everything.
    let _ = socket.write_all(bytes);
    let _ = socket.shutdown(Shutdown::Write);
    let mut answer = Vec::new();
    match socket.read_to_end(&mut answer) {
        Err(error) if error.kind() == std::io::ErrorKind::WouldBlock => {
            Err(error).context("the server neither answers nor closes the connection")
        }
        _ => Ok(answer),
    }
}

fn resident_bytes(agent: &Agent) -> Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", agent.pid()))?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.split_whitespace().next());
    Ok(kib.context("no VmRSS")?.parse::<u64>()? * 1024)
}

#[test]
fn g9_malformed_data_at_the_peer_port_is_rejected() -> Result<()> {
    let mut cluster = cluster()?;
    let before = cluster.servers[0].publish_text(r#"{"Events":[{"Topic":"T","Type":"Ours"}]}"#)?;
    let victim = cluster.leader()?;
    let address = cluster.servers[victim]
        .peer_address()
        .context("the server has no peer address")?;
    let http = answer_to(address, b"GET / HTTP/1.1\r\nHost: x\r\n\r\n")?;
    let http = String::from_utf8_lossy(&http).into_owned();
    ensure!(
        http.contains("not from a tidings server"),
        "it answered {http:?}"
    );

    let resident = resident_bytes(&cluster.servers[victim])?;
    let mut random = 0x7469_6469_6e67_7321;
    for _ in 0..HOSTILE_CONNECTIONS {
        answer_to(address, &malformed(&mut random))?;
    }
    ensure!(!cluster.servers[victim].has_exited()?, "the server exited");
    let grown = resident_bytes(&cluster.servers[victim])?.saturating_sub(resident);
    ensure!(grown < GROWTH_BYTES_MAX, "its memory grew by {grown} bytes");
    ensure!(
        cluster.leader()? == victim,
        "malformed data caused an election"
    );
    check_unharmed(&cluster, before)
}
