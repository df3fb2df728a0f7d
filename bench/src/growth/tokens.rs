//! The cost of checking tokens.

use std::fs::{self, Permissions};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use anyhow::{Context as _, Result};
use serde_json::Value;

use super::{Figure, requests::Connection};
use crate::agent;
use crate::median::median;
use crate::process::Server;

/// The agents' own token, as long as a stored one.
const OWN: &str = "the-token-of-all-agents-which-has-as-many-characters-as-those-stored-tokens";
/// Requests whose CPU time is measured together.
const REQUESTS: u32 = 50_000;
/// How often each token is measured.
const TURNS: usize = 15;
/// A request with the same answer for all tokens.
const PATH: &str = "/v1/addresses";

/// Returns the CPU time of a small request with the agents' own token, and how much more a stored token costs: alone, and
/// among `tokens` tokens and a tenth of that many policies.
pub fn measure(program: &Path, folder: &Path, tokens: u32) -> Result<Vec<Figure>> {
    fs::create_dir_all(folder)?;
    let (token, config) = (folder.join("token"), folder.join("tidings.toml"));
    fs::write(&token, OWN)?;
    fs::set_permissions(&token, Permissions::from_mode(0o600))?;
    fs::write(&config, format!("[http]\ntoken_file = {token:?}\n"))?;
    let arguments = ["--dev".into(), "--config".into(), config.into()];
    let (server, listening) = agent::launch(program, folder, &arguments)?;
    let address = listening.http;
    let mut manager = Connection::open(address)?.with_token(OWN);
    create_policy(&mut manager, 0)?;
    let stored = create_token(&mut manager, 0)?;
    let (own, alone) = check_time(&server, address, &stored)?;
    // The agent has closed the idle connection.
    let mut manager = Connection::open(address)?.with_token(OWN);
    for number in 1..tokens / 10 {
        create_policy(&mut manager, number)?;
    }
    for number in 1..tokens {
        create_token(&mut manager, number % (tokens / 10).max(1))?;
    }
    let (_, among_many) = check_time(&server, address, &stored)?;
    Ok(vec![
        ("CPU time of a request with the agents' token", "µs", own),
        ("more for a token that has a policy", "µs", alone),
        (
            "more for it among 10,000 tokens and 1,000 policies",
            "µs",
            among_many,
        ),
    ])
}

/// Returns the CPU time of a request with the agents' own token, and how much more a `stored` token costs. Both take
/// turns, so that other work of the server affects them equally.
fn check_time(server: &Server, address: SocketAddr, stored: &str) -> Result<(f64, f64)> {
    let (mut own, mut more) = (Vec::new(), Vec::new());
    for _ in 0..TURNS {
        let time = request_time(server, address, OWN)?;
        own.push(time);
        more.push(request_time(server, address, stored)? - time);
    }
    let median = |times: Vec<f64>| median(times.into_iter()).unwrap_or_default();
    Ok((median(own), median(more)))
}

fn create_policy(manager: &mut Connection, number: u32) -> Result<()> {
    let body = format!(r#"{{"Rules":[{{"Namespace":"n{number}","Permissions":["read"]}}]}}"#);
    manager.send("PUT", &format!("/v1/policies/p{number}"), &body)
}

fn create_token(manager: &mut Connection, policy: u32) -> Result<String> {
    let body = format!(r#"{{"Policies":["p{policy}"]}}"#);
    manager.send("POST", "/v1/tokens", &body)?;
    let answer = String::from_utf8_lossy(&manager.answer);
    let (_, body) = answer.split_once("\r\n\r\n").context("no body")?;
    let created: Value = serde_json::from_str(body)?;
    let secret = created["Secret"].as_str().context("no secret")?;
    Ok(secret.to_owned())
}

/// The CPU time of one of many small requests.
fn request_time(server: &Server, address: SocketAddr, token: &str) -> Result<f64> {
    let mut connection = Connection::open(address)?.with_token(token);
    let before = server.precise_cpu_time()?;
    connection.repeat("GET", PATH, REQUESTS)?;
    let used = server.precise_cpu_time()? - before;
    Ok(used.as_secs_f64() * 1e6 / f64::from(REQUESTS))
}
