//! Credentials with real agents: the tokens of a real Nomad's tasks, relays, and what the log says about refusals.

use std::io::Write as _;
use std::process::Command;
use std::time::SystemTime;

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::{Value, json};
use tidings_interop::{
    Agent, AgentOptions, NomadCluster, Response, Stream, process, request, tidings, unused_address,
    unused_ip,
};

const TOKEN: &str = "the-token-of-all-agents";
const ACCESS_PAGE: &str = include_str!("../../../docs/operating/access.md");

/// Runs `tidings` with the agents' own token, and returns whether it succeeded, and its output.
fn run(agent: &Agent, arguments: &[&str]) -> Result<(bool, String)> {
    let mut command = Command::new(tidings()?);
    command.args(arguments).env("TIDINGS_ADDR", agent.url());
    let done = process::output(command.env("TIDINGS_TOKEN", TOKEN))?;
    let output = String::from_utf8([done.stdout, done.stderr].concat())?;
    Ok((done.status.success(), output))
}

/// Runs `tidings KIND put NAME FILE`.
fn put(server: &Agent, kind: &str, name: &str, text: &str) -> Result<(bool, String)> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(&file, text)?;
    run(server, &[kind, "put", name, &file.path().to_string_lossy()])
}

fn create_token(server: &Agent, options: &[&str]) -> Result<String> {
    let (_, output) = run(
        server,
        &[&["token", "create", "--output", "json"], options].concat(),
    )?;
    let token: Value = serde_json::from_str(&output).context(output)?;
    Ok(token["Secret"].as_str().context("no secret")?.to_owned())
}

/// A server with the policy `team-a`, and a relay with a token of its own.
fn server_and_relay() -> Result<[Agent; 2]> {
    let server = Agent::start_with(AgentOptions {
        token: Some(TOKEN.to_owned()),
        ..AgentOptions::default()
    })?;
    let (succeeded, output) = put(
        &server,
        "policy",
        "team-a",
        &example("# tidings policy put team-a")?,
    )?;
    ensure!(succeeded, "{output}");
    let relay = Agent::start_with(AgentOptions {
        config: format!("[relay]\nservers = [\"{}\"]\n", server.address()),
        token: Some(create_token(&server, &["--policy", "agent"])?),
        ..AgentOptions::default()
    })?;
    Ok([server, relay])
}

/// The example in the page about access that begins with this text.
fn example(beginning: &str) -> Result<String> {
    let blocks = ACCESS_PAGE.split("```").skip(1).step_by(2);
    let mut blocks = blocks.filter_map(|block| Some(block.split_once('\n')?.1));
    let found = blocks.find(|block| block.starts_with(beginning));
    Ok(found
        .with_context(|| format!("no example begins with {beginning}"))?
        .to_owned())
}

/// The example of an issuer, with another address of Nomad.
fn nomad_issuer(url: &str) -> Result<String> {
    let (issuer, example_url) = (
        example("# tidings issuer put nomad")?,
        "https://nomad.example:4646",
    );
    ensure!(issuer.contains(example_url), "{issuer}");
    Ok(issuer.replace(example_url, url))
}

fn own_token(agent: &Agent, token: &str) -> Result<Response> {
    let headers = [("X-Nomad-Token", token)];
    request(agent.address(), "GET", "/v1/tokens/self", &headers, b"")
}

#[test]
fn nomad_task_publishes_with_the_identity_of_the_documentation() -> Result<()> {
    let nomad = NomadCluster::start()?;
    let [server, relay] = server_and_relay()?;
    let stored = put(&server, "issuer", "nomad", &nomad_issuer(&nomad.url()?)?)?;
    assert_eq!(stored, (true, String::from("stored the issuer nomad\n")));
    let identity = example("identity {")?;
    let without_ttl = identity
        .lines()
        .filter(|line| !line.contains("ttl") && !line.contains("change_"));
    let without_ttl = without_ttl.collect::<Vec<_>>().join("\n");
    let (script, folder) = (example("TIDINGS_TOKEN_FILE=$NOMAD")?, tempfile::tempdir()?);
    std::os::unix::fs::symlink(tidings()?, folder.path().join("tidings"))?;
    let tasks = [
        ("direct", &server, &identity),
        ("relayed", &relay, &identity),
        ("endless", &server, &without_ttl),
    ];
    let tasks = tasks.map(|(name, agent, identity)| {
        let (folder, url) = (folder.path().display(), agent.url());
        let script = format!(
            "export PATH={folder}:$PATH TIDINGS_ADDR={url}; ({}) >{folder}/.{name} 2>&1; mv {folder}/.{name} {folder}/{name}",
            script.trim()
        );
        format!(
            "task {name:?} {{\n driver = \"raw_exec\"\n{identity}\n\
             config {{\n command = \"/bin/sh\"\n args = [\"-c\", {script:?}]\n}}\n}}\n"
        )
    });
    nomad.command(&["namespace", "apply", "team-a"])?;
    let job = format!(
        "job \"backup\" {{\n namespace = \"team-a\"\n type = \"batch\"\n group \"g\" {{\n{}}}\n}}\n",
        tasks.concat()
    );
    nomad.apply(&["job", "run", "-detach"], &job)?;
    let output = |name: &str| -> Result<String> {
        nomad.wait_until(name, |_| folder.path().join(name).exists())?;
        Ok(std::fs::read_to_string(folder.path().join(name))?)
    };
    let outputs = [output("direct")?, output("relayed")?, output("endless")?];
    assert!(
        outputs[2].contains("ttl in the identity block"),
        "{outputs:?}"
    );
    let page = server.get_json("/v1/history?namespace=team-a&topic=Backup")?;
    assert_eq!(
        page["Frames"].as_array().map(Vec::len),
        Some(2),
        "{outputs:?}"
    );
    let publisher = "jwt/nomad/global:team-a:backup:g:direct:tidings";
    assert!(page.to_string().contains(publisher), "{page}");
    Ok(())
}

#[test]
fn server_and_relay_answer_alike_and_the_log_has_each_reason_once() -> Result<()> {
    let [server, relay] = server_and_relay()?;
    let nobody = format!("http://user:hush@{}", unused_address(unused_ip())?);
    let (succeeded, output) = put(&server, "issuer", "nomad", &nomad_issuer(&nobody)?)?;
    ensure!(
        succeeded && output.contains("warning: cannot read"),
        "{output}"
    );
    let now = SystemTime::UNIX_EPOCH.elapsed()?.as_secs();
    let jwt = |algorithm: &str, name: &str, value: Value| {
        let mut claims = json!({ "aud": "tidings", "exp": now + 600, "nomad_namespace": "team-a",
            "iss": "app", "iat": now, "qsh": "" });
        claims[name] = value;
        let parts = [json!({ "alg": algorithm }), claims, json!("a signature")];
        parts
            .map(|part| URL_SAFE_NO_PAD.encode(part.to_string()))
            .join(".")
    };
    let valid = create_token(&server, &["--policy", "team-a"])?;
    let revoked = create_token(&server, &["--policy", "team-a"])?;
    let accessor = revoked.split('_').nth(1).context("no accessor ID")?;
    ensure!(run(&server, &["token", "revoke", accessor])?.0);
    let expired = create_token(&server, &["--policy", "team-a", "--ttl", "1ms"])?;
    let cases = [
        (
            jwt("RS256", "sub", json!("web")),
            503,
            "issuer nomad cannot be read",
        ),
        (jwt("RS256", "exp", Value::Null), 403, "no claim exp"),
        (
            jwt("RS256", "exp", json!(now - 1)),
            403,
            "has expired: get a new one",
        ),
        (
            jwt("RS256", "aud", json!("vault")),
            403,
            "requires the claim aud",
        ),
        (
            jwt("RS256", "nomad_namespace", json!("b")),
            403,
            "no grant of the issuer",
        ),
        (jwt("none", "sub", json!("web")), 403, "is not supported"),
        (revoked.clone(), 403, "it was revoked"),
        (expired, 403, ": the token has expired\""),
        (
            format!("{}z", &valid[..valid.len() - 1]),
            403,
            "the secret is not that of the token",
        ),
        (
            String::from("an-old-token-of-the-agents"),
            403,
            "neither the agents' own token",
        ),
        (
            jwt("HS256", "sub", json!("web")),
            403,
            "no application has signed",
        ),
    ];
    for (token, status, reason) in &cases {
        let (direct, relayed) = (own_token(&server, token)?, own_token(&relay, token)?);
        assert_eq!(
            (direct.status, relayed.status),
            (*status, *status),
            "{reason}"
        );
        assert_eq!(direct.text(), relayed.text());
        server.await_log(reason, 1)?;
    }
    relay.await_log("their log has the reason", 1)?;

    // A secret in the place of an accessor ID, and a file with a password and a syntax error.
    let mistakes = [
        run(&server, &["token", "revoke", &valid])?,
        put(
            &server,
            "issuer",
            "i",
            "jwks_url = \"http://user:hush@127.0.0.1:1",
        )?,
        put(&server, "policy", "team-a", "# no rules\n")?,
    ];
    assert!(
        mistakes.iter().all(|(succeeded, _)| !succeeded),
        "{mistakes:?}"
    );
    let audited = server.get_json("/v1/history?topic=Audit")?;
    let log = server.log();
    let all = format!("{log}{}{audited}{mistakes:?}{output}", relay.log());
    for (token, _, reason) in &cases {
        assert_eq!(log.matches(reason).count(), 1, "{reason}: {log}");
        assert!(!all.contains(token), "{all}");
    }
    assert!(!all.contains(&valid) && !all.contains("hush"), "{all}");
    Ok(())
}

#[test]
fn wrong_key_of_serf_rpc_is_logged_without_the_key() -> Result<()> {
    let rpc = unused_address(unused_ip())?.to_string();
    let agent = Agent::start_with(AgentOptions {
        config: String::from("[serf]\nrpc_auth = \"the-right-key-of-the-agent\"\n"),
        arguments: ["--gossip", "127.0.0.1:0", "--serf-rpc", &rpc]
            .map(str::to_owned)
            .into(),
        ..AgentOptions::default()
    })?;
    for _ in 0..3 {
        let mut command = Command::new(tidings()?);
        command.args(["members", "--rpc-addr", &rpc, "--rpc-auth", "hush"]);
        let output = process::output(&mut command)?;
        let text = String::from_utf8([output.stdout, output.stderr].concat())?;
        assert!(text.contains("Invalid authentication token"), "{text}");
    }
    agent.await_log("RPC auth key is wrong", 1)?;
    let log = agent.log();
    assert_eq!(log.matches("RPC auth key is wrong").count(), 1, "{log}");
    assert!(!log.contains("hush"), "{log}");
    Ok(())
}

#[test]
fn relay_decompresses_bodies_and_begins_server_sent_events_with_an_id() -> Result<()> {
    let [server, relay] = server_and_relay()?;
    let (team, manager) = (
        create_token(&server, &["--policy", "team-a"])?,
        create_token(&server, &["--policy", "management"])?,
    );
    let send = |token: &str, method, target, kind, body: &[u8], cut: usize| {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        encoder.write_all(body)?;
        let body = encoder.finish()?;
        let headers = [
            ("X-Nomad-Token", token),
            ("Content-Type", kind),
            ("Content-Encoding", "gzip"),
        ];
        request(
            relay.address(),
            method,
            target,
            &headers,
            &body[..body.len() - cut],
        )
    };
    let event = br#"{"Topic":"T","Type":"X","Namespace":"team-a"}"#;
    let snapshot = server.request("GET", "/v1/snapshot", &[], b"")?.body;
    for (token, method, target, kind, body) in [
        (
            &manager,
            "POST",
            "/v1/snapshot",
            "application/octet-stream",
            &snapshot[..],
        ),
        (&manager, "PUT", "/v1/state/S/k", "application/json", b"{}"),
        (&team, "POST", "/v1/events", "application/json", event),
        (&team, "POST", "/v1/events", "application/x-ndjson", event),
    ] {
        let truncated = send(token, method, target, kind, body, 3)?;
        assert_eq!(truncated.error_code()?, "gzip_invalid", "{target}");
        let response = send(token, method, target, kind, body, 0)?;
        assert!(
            response.json()?["Index"].is_u64(),
            "{target}: {}",
            response.text()
        );
    }

    let target = "/v1/event/stream?namespace=team-a&topic=T&from=now";
    let mut headers = vec![("X-Nomad-Token", &*team), ("Accept", "text/event-stream")];
    let first = Stream::open(relay.address(), target, &headers)?.next_chunk()?;
    let first = String::from_utf8(first.context("the stream has ended")?)?;
    let id = first.strip_prefix(": \nid: ").context("no ID")?.trim();
    let between = server.publish(&[json!({ "Topic": "T", "Type": "X", "Namespace": "team-a" })])?;
    headers.push(("Last-Event-ID", id));
    let mut stream = Stream::open(relay.address(), target, &headers)?;
    stream.next_chunk()?;
    let next = String::from_utf8(stream.next_chunk()?.context("the stream has ended")?)?;
    assert!(next.starts_with(&format!("id: {between}\n")), "{next}");
    Ok(())
}
