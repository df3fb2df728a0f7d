//! Tokens and certificates whose files are replaced, without a signal.

use std::fs;
use std::io::Write as _;
use std::process::Stdio;

use serde_json::Value;

use crate::files::folder::{Folder, await_log};
use crate::files::tls_receiver::TlsReceiver;
use crate::nomad::Nomad;
use crate::real_agent::{Agent, describe, event_lines, eventually, finish};

const OLD: &str = "old-0123456789abcdef";
const NEW: &str = "new-0123456789abcdef";

#[test]
#[ignore = "not quick"]
fn server_relay_and_stream_follow_renewed_tokens_and_certificates() {
    let folder = Folder::new();
    folder.self_signed("old");
    folder.self_signed("new");
    folder.install("old", "own");
    folder.write("token", OLD);
    let tls = "tls_cert = '$/own.pem'\ntls_key = '$/own.key'\n";
    let shared = format!("[peers]\n{tls}tls_ca = '$/own.pem'\n[http]\ntoken_file = '$/token'\n");
    let flags = [
        "--server",
        "--bootstrap-expect",
        "1",
        "--peer",
        "127.0.0.1:0",
    ];
    let server = folder.agent(
        "server",
        &format!("{shared}{tls}tls_client_ca = '$/own.pem'"),
        &flags,
    );
    let join = ["--join", server.peer.as_ref().unwrap()];
    let relay = folder.agent("relay", &shared, &join);
    let publish = |relay: &Agent, key: &str| {
        let line = format!(
            "publish A B --key {key} --id {key} --token-file token --addr {}",
            relay.address
        );
        // While the relay reaches no server, it only spools the event.
        eventually(&line, || {
            folder.run(&line).ok().filter(|it| it.contains("at index"))
        });
    };
    let [cert, key, token] = ["own.pem", "own.key", "token"].map(|name| folder.path(name));
    let url = format!("https://{}", server.address);
    let mut stream = server.start_stream(&[
        "stream",
        "A",
        "--addr",
        &url,
        "--token-file",
        &token,
        "--ca-cert",
        &cert,
        "--client-cert",
        &cert,
        "--client-key",
        &key,
    ]);
    publish(&relay, "before");
    assert!(stream.take(1)[0].contains("before"));

    // An unusable certificate changes nothing, and does not hold back the token.
    folder.write("own.pem", folder.read("new.pem"));
    folder.write("token", NEW);
    await_log(&server, "does not fit the private key");
    await_log(&server, "renewed the token");
    await_log(&relay, "cannot renew the relay's token");
    let status = |name: &str, token: &str| {
        format!(
            "status --addr {url} --token {token} --ca-cert {name}.pem --client-cert {name}.pem --client-key {name}.key"
        )
    };
    folder.run_until_ok(&status("old", NEW));
    folder.assert_refused(&status("old", OLD), "403");

    folder.install("new", "own");
    folder.run_until_ok(&status("new", NEW));
    folder.assert_refused(&status("old", NEW), "trusted authority");
    publish(&relay, "after");
    assert!(stream.take(1)[0].contains("after"));
    // Only with the new certificate at its peer address can another relay find the server.
    publish(&folder.agent("newcomer", &shared, &join), "newcomer");
    assert!(stream.take(1)[0].contains("newcomer"));
}

#[test]
#[ignore = "not quick"]
fn stream_continues_with_a_renewed_token_when_the_previous_one_is_revoked() {
    let folder = Folder::new();
    folder.write("management", OLD);
    let server = folder.agent("server", "[http]\ntoken_file = '$/management'", &[]);
    let manage = |line: &str| {
        folder.run_until_ok(&format!("{line} --addr {} --token {OLD}", server.address))
    };
    manage("policy put team --allow default=read");
    let renew = || {
        let token: Value =
            serde_json::from_str(&manage("token create --policy team --output json")).unwrap();
        folder.write("token", token["Secret"].as_str().unwrap());
        token["Accessor"].as_str().unwrap().to_owned()
    };
    let first = renew();
    let config = format!(
        "[http]\ntoken_file = '$/management'\n[relay]\nservers = ['{}']",
        server.address
    );
    let relay = folder.agent("relay", &config, &[]);
    let args = ["stream", "A", "--token-file", &folder.path("token")];
    let mut streams = [server.start_stream(&args), relay.start_stream(&args)];
    manage("publish A B --key before");
    for stream in &mut streams {
        assert!(stream.take(1)[0].contains("before"));
    }
    renew();
    manage(&format!("token revoke {first}"));
    // The streams of a revoked token end within a second.
    std::thread::sleep(std::time::Duration::from_millis(1500));
    manage("publish A B --key after");
    for stream in &mut streams {
        assert!(stream.take(1)[0].contains("after"));
    }
}

#[test]
fn publishing_of_lines_continues_with_a_renewed_token() {
    let folder = Folder::new();
    let token = folder.write("token", OLD);
    let agent = folder.agent("agent", "[http]\ntoken_file = '$/token'", &[]);
    let mut publish = agent.client(&["publish", "--ndjson", "-", "--token-file", &token]);
    let mut publish = publish.stdin(Stdio::piped()).spawn().unwrap();
    let mut input = publish.stdin.take().unwrap();
    input.write_all(event_lines(0..1).as_bytes()).unwrap();
    agent.ok(&["stream", "--count", "1", "--token", OLD]);
    folder.write("token", NEW);
    await_log(&agent, "renewed the token");
    input.write_all(event_lines(1..2).as_bytes()).unwrap();
    drop(input);
    let ended = finish(publish);
    assert!(
        ended.stdout.starts_with(b"2 transactions published, at"),
        "{}",
        describe(&ended)
    );
}

#[test]
fn secret_of_the_serf_rpc_is_renewed_and_a_new_key_of_the_pool_is_reported() {
    let folder = Folder::new();
    folder.write("rpc", OLD);
    folder.write("key", folder.run("keygen").unwrap());
    let config = "[serf]\nrpc_auth_file = '$/rpc'\nencrypt_key_file = '$/key'";
    let agent = folder.agent(
        "agent",
        config,
        &["--gossip", "127.0.0.1:0", "--serf-rpc", "127.0.0.1:0"],
    );
    let members = format!(
        "members --rpc-addr {} --rpc-auth",
        agent.listen_address("serf_rpc")
    );
    folder.run(&format!("{members} {OLD}")).unwrap();
    folder.write("rpc", NEW);
    folder.write("key", folder.run("keygen").unwrap());
    folder.run_until_ok(&format!("{members} {NEW}"));
    folder.assert_refused(&format!("{members} {OLD}"), "Invalid authentication token");
    await_log(
        &agent,
        "serf.encrypt_key_file has changed and needs a restart",
    );
}

/// Settings with which a client trusts a [`TlsReceiver`], and authenticates to it.
const CLIENT_FILES: &str = "tls_ca = '$/receiver.pem'\ntls_cert = '$/client.pem'\ntls_key = '$/client.key'\ntoken_file = '$/token'";

/// Runs a client with [`CLIENT_FILES`], renews its files, and waits until it uses them.
fn assert_client_renews<T>(folder: &Folder, receiver: &TlsReceiver, start: impl FnOnce() -> T) {
    folder.install("old", "client");
    folder.write("token", OLD);
    let _running = start();
    receiver.await_request(&["old.example", OLD]);
    folder.install("new", "client");
    folder.write("token", NEW);
    receiver.await_request(&["new.example", NEW]);
}

#[test]
fn nomad_follower_uses_a_renewed_certificate_and_token() {
    let folder = Folder::new();
    let receiver = TlsReceiver::start(&folder);
    let config = format!("[nomad]\naddresses = ['{}']\n{CLIENT_FILES}", receiver.url);
    assert_client_renews(&folder, &receiver, || folder.agent("agent", &config, &[]));
}

#[test]
fn log_shipper_uses_a_renewed_certificate_and_token() {
    let folder = Folder::new();
    let receiver = TlsReceiver::start(&folder);
    let _runtime = receiver.runtime.enter();
    let nomad = receiver.runtime.block_on(Nomad::start());
    nomad.set_allocation("aa-1", "web", "server", "running");
    fs::create_dir_all(folder.path("alloc/aa-1/alloc/logs")).unwrap();
    folder.write("alloc/aa-1/alloc/logs/server.stdout.0", "a line\n");
    let config = format!(
        "[logs]\nnomad_addr = '{}'\nalloc_dir = '$/alloc'\ndata_dir = '$/data'\n\
         [logs.direct]\nto = 'loki'\nurl = '{}'\n{CLIENT_FILES}",
        nomad.address, receiver.url
    );
    let mut command = tokio::process::Command::from(crate::real_agent::tidings());
    command.args([
        "logs",
        "run",
        "--config",
        &folder.configure("logs", &config),
    ]);
    command.stderr(Stdio::null()).kill_on_drop(true);
    assert_client_renews(&folder, &receiver, || command.spawn().unwrap());
}
