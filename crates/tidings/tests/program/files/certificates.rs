//! Certificates and keys as `openssl` creates them.

use crate::files::folder::Folder;
use crate::files::tls_receiver::TlsReceiver;

#[test]
fn self_signed_certificate_works_for_servers_relays_and_the_command_line() {
    let folder = Folder::new();
    folder.self_signed("own");
    folder.self_signed("other");
    let peers = "[peers]\ntls_cert = '$/own.pem'\ntls_key = '$/own.key'\ntls_ca = '$/own.pem'\n";
    let http =
        "[http]\ntls_cert = '$/own.pem'\ntls_key = '$/own.key'\ntls_client_ca = '$/own.pem'\n";
    let flags = [
        "--server",
        "--bootstrap-expect",
        "1",
        "--peer",
        "127.0.0.1:0",
    ];
    let server = folder.agent("server", &format!("{peers}{http}"), &flags);
    let status = format!(
        "status --addr https://{} --client-cert own.pem --client-key own.key",
        server.address
    );
    folder.run_until_ok(&format!("{status} --ca-cert own.pem"));
    folder.assert_refused(
        &format!("{status} --ca-cert other.pem"),
        "not issued by a trusted authority",
    );
    folder.assert_refused(
        &format!("{status} --ca-cert own.pem --tls-server-name b.example"),
        "not valid for name",
    );

    // The relay finds the server at its peer address, and then uses its HTTP API.
    let config = format!("{peers}[relay]\nanswer_within = '60s'\n");
    let relay = folder.agent("relay", &config, &["--join", server.peer.as_ref().unwrap()]);
    relay.wait_until_ready();
    assert!(relay.ok(&["publish", "A", "B"]).starts_with("published at"));
}

#[test]
fn self_signed_certificate_works_for_webhooks() {
    let folder = Folder::new();
    let receiver = TlsReceiver::start(&folder);
    let agent = folder.agent("agent", "", &[]);
    agent.wait_until_ready();
    let (url, address) = (&receiver.url, &agent.address);
    let tls = "--ca receiver.pem --cert old.pem --cert-key old.key";
    folder
        .run(&format!(
            "webhook add {url}/hook --name w --topic A {tls} --addr {address}"
        ))
        .unwrap();
    agent.ok(&["publish", "A", "B"]);
    receiver.await_request(&["old.example", "POST /hook"]);
}

/// These are keys with a passphrase or on P-521, and binary files.
#[test]
#[ignore = "not quick"]
fn unusable_keys_and_certificates_get_their_true_cause() {
    let folder = Folder::new();
    folder.self_signed("a");
    folder.self_signed("b");
    for name in [
        "pkcs8.key",
        "traditional.key",
        "p521.pem",
        "p521.key",
        "p521-traditional.key",
        "short.key",
        "a.der",
        "a.pfx",
    ] {
        folder.copy_from_openssl(name);
    }
    let client = "status --addr https://127.0.0.1:0 --ca-cert";
    for (cert, key, cause) in [
        ("a.pem", "pkcs8.key", "encrypted with a passphrase"),
        ("a.pem", "traditional.key", "encrypted with a passphrase"),
        ("p521.pem", "p521.key", "curve P-521"),
        ("p521.pem", "p521-traditional.key", "curve P-521"),
        ("a.pem", "short.key", "2048 to 4096 bits"),
        ("a.pem", "b.key", "does not fit the private key"),
        ("a.der", "a.key", "is binary, not PEM"),
        ("a.pfx", "a.pfx", "is binary, not PEM"),
    ] {
        for (section, more) in [("http", ""), ("peers", "tls_ca = 'a.pem'")] {
            folder.configure(
                "c",
                &format!("[{section}]\ntls_cert = '{cert}'\ntls_key = '{key}'\n{more}"),
            );
            folder.assert_refused("config check --config c.toml", cause);
        }
        folder.assert_refused(
            &format!("{client} a.pem --client-cert {cert} --client-key {key}"),
            cause,
        );
    }
    folder.assert_refused(&format!("{client} p521.pem"), "curve P-521");
}
