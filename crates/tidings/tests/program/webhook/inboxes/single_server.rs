//! What one server does with deliveries, and what the commands show.

use std::io::Write as _;
use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::json;

use super::sender::{
    HMAC, MAPPING, add, deliver, events, file, is_in_files, json_of, metric, names, notification,
    request, result, signed,
};
use crate::real_agent::{Agent, describe, eventually};

/// Starts a server whose results do not depend on the speed of its disk.
fn start_with(data_dir: &Path, flags: &[&str], variables: &[(&str, &str)]) -> Agent {
    let flags = [&["--dev", "--http", "127.0.0.1:0"], flags].concat();
    let variables = [variables, &[("TIDINGS_INBOXES_ANSWER_WITHIN", "60s")]].concat();
    let agent = Agent::spawn_with_variables(data_dir, &flags, &variables).unwrap();
    agent.wait_until_ready();
    agent
}

fn start(data_dir: &Path) -> Agent {
    start_with(data_dir, &[], &[])
}

fn crash_and_restart(mut agent: Agent) -> Agent {
    agent.kill();
    start(agent.data_dir())
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

#[test]
fn delivery_that_comes_twice_is_one_event_also_after_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start(dir.path());
    let secret = add(&agent, "notes", &[]);
    let send = |agent: &Agent, body| result(deliver(&agent.address, "notes", &secret, body));
    assert_eq!(send(&agent, r#"{"n":1}"#), "published");
    let agent = crash_and_restart(agent);
    assert_eq!(send(&agent, r#"{"n":1}"#), "duplicate");
    assert_eq!(send(&agent, r#"{"n":2}"#), "published");

    // A sender distinguishes equal bodies by a header.
    for (key, expected) in [("a", "published"), ("b", "published"), ("a", "duplicate")] {
        let headers = [
            ("Authorization", &*format!("Bearer {secret}")),
            ("Idempotency-Key", key),
        ];
        let response = request(
            &agent.address,
            "PUT /v1/inbox/notes",
            &headers,
            br#"{"n":2}"#,
        );
        assert_eq!(result(response), expected, "{key}");
    }
    let stored = events(&agent, "", "Inbox");
    let numbers: Vec<_> = stored
        .iter()
        .map(|it| it["Payload"]["n"].as_u64().unwrap())
        .collect();
    assert_eq!(numbers, [1, 2, 2, 2]);
    let last = json_of(&agent, &["inbox", "deliveries", "notes"]);
    assert_eq!(last["Deliveries"][0]["Result"], "duplicate");
    assert_eq!(last["Deliveries"][0]["Index"], stored[2]["Index"]);
    // Of a token, not even the Raft log has more than a hash.
    assert!(!is_in_files(dir.path(), &secret));
}

#[test]
#[ignore = "not quick"]
fn unmappable_body_is_stored_listed_and_mapped_again() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start(&dir.path().join("data"));
    let mapping = file(dir.path(), "mapping.toml", MAPPING);
    let secret = add(&agent, "backups", &["--mapping", &mapping]);
    // It needs several records.
    let renamed = json!({ "database": "orders", "log": "x".repeat(200_000) }).to_string();
    for body in [&*renamed, "not JSON"] {
        assert_eq!(
            result(deliver(&agent.address, "backups", &secret, body)),
            "failed"
        );
    }

    let agent = crash_and_restart(agent);
    let failed = json_of(&agent, &["inbox", "deliveries", "backups", "--failed"]);
    let [first, second] = &failed["Deliveries"].as_array().unwrap()[..] else {
        panic!("{failed}");
    };
    assert!(
        first["Reason"].as_str().unwrap().contains("body.name"),
        "{first}"
    );
    let (first, second) = (
        first["Id"].as_str().unwrap(),
        second["Id"].as_str().unwrap(),
    );
    assert_eq!(agent.ok(&["inbox", "body", "backups", first]), renamed);
    let stored = json_of(&agent, &["inbox", "body", "backups", second]);
    assert_eq!(stored["Headers"].get("authorization"), None);
    let gauge = r#"tidings_inbox_failed_deliveries{inbox="backups"}"#;
    assert_eq!(metric(&agent, "", gauge), Some(2));

    let corrected = file(
        dir.path(),
        "corrected.toml",
        MAPPING.replace("name", "database"),
    );
    let body = file(dir.path(), "body.json", format!("\u{feff}{renamed}"));
    assert_eq!(
        agent.run(&["inbox", "try", "backups", &body]).status.code(),
        Some(1)
    );
    let tried = json_of(
        &agent,
        &["inbox", "try", "backups", &body, "--mapping", &corrected],
    );
    assert_eq!(tried["Events"][0]["Key"], "orders");
    assert_eq!(names(&agent, "", "Backup"), [""; 0]);

    agent.ok(&["inbox", "mod", "backups", "--mapping", &corrected]);
    let retried = agent.run(&["inbox", "retry", "backups"]);
    assert!(
        retried
            .stdout
            .starts_with(b"mapped 1 delivery; 1 failed again"),
        "{}",
        describe(&retried)
    );
    assert_eq!(retried.status.code(), Some(1));
    assert_eq!(names(&agent, "", "Backup"), ["Done orders"]);
    assert_eq!(
        agent.ok(&["inbox", "drop", "backups", second]),
        "dropped 1 delivery\n"
    );
    assert_eq!(json_of(&agent, &["inbox", "get", "backups"])["Failed"], 0);
}

#[test]
fn text_of_a_sender_cannot_control_the_terminal() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start(&dir.path().join("data"));
    let mapping =
        format!("{MAPPING}title = \"{{{{ body.text }}}}\"\ntime = \"{{{{ body.time }}}}\"\n");
    let secret = add(
        &agent,
        "in",
        &["--mapping", &file(dir.path(), "m.toml", mapping)],
    );
    let hostile = "\u{1b}[2J\u{9b}2J\u{202e}";
    let with_time = json!({ "name": "a", "time": hostile }).to_string();
    deliver(&agent.address, "in", &secret, &with_time);
    let body = file(
        dir.path(),
        "body.json",
        json!({ "name": "a", "text": hostile }).to_string(),
    );
    for args in [
        &["get", "in"][..],
        &["deliveries", "in", "--failed"],
        &["try", "in", &body],
    ] {
        let printed = agent.ok(&[&["inbox"], args].concat());
        assert!(
            !printed.contains(['\u{1b}', '\u{9b}', '\u{202e}']),
            "{printed:?}"
        );
    }
    assert!(agent.ok(&["inbox", "try", "in", &body]).contains("[2J"));
}

#[test]
#[ignore = "not quick"]
fn signature_covers_the_compressed_body_and_size_is_limited_twice() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start(dir.path());
    let secret = add(&agent, "big", &HMAC);
    let send = |headers: &[(&str, &str)], body: &[u8]| {
        signed(&agent.address, "big", &secret, headers, body)
    };
    let compressed = [("Content-Encoding", "gzip")];
    let large = json!({ "log": "x".repeat(2 << 20) }).to_string();
    assert_eq!(
        result(send(&compressed, &gzip(large.as_bytes()))),
        "published"
    );
    let payload = &events(&agent, "", "Inbox")[0]["Payload"];
    assert!(
        payload["Inbox"]["Reduced"].is_object(),
        "{}",
        payload["Inbox"]
    );

    // Members of gzip can be concatenated.
    let bomb = gzip(&vec![b' '; 1 << 20]).repeat(26);
    let announced = ((25 << 20) + 1).to_string();
    for ((status, body), expected) in [
        (send(&compressed, &bomb), (413, "delivery_too_large")),
        // The response does not wait for the body.
        (
            send(&[("Content-Length", &announced)], b""),
            (413, "delivery_too_large"),
        ),
        (send(&compressed, b"{}"), (400, "gzip_invalid")),
        (
            send(&[("Content-Encoding", "br")], b"{}"),
            (415, "content_encoding_unsupported"),
        ),
    ] {
        assert_eq!((status, body["Error"]["Code"].as_str().unwrap()), expected);
    }
    assert_eq!(events(&agent, "", "Inbox").len(), 1);
}

#[test]
#[ignore = "not quick"]
fn secret_rotates_without_a_gap_and_wrong_ones_do_not_lock_out_the_sender() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start(&dir.path().join("data"));
    let old = add(&agent, "ci", &HMAC);
    let status =
        |secret: &str, body: &str| signed(&agent.address, "ci", secret, &[], body.as_bytes()).0;
    let rotated = json_of(&agent, &["inbox", "mod", "ci", "--rotate-secret"]);
    let new = rotated["Secret"].as_str().unwrap();
    assert_eq!((status(&old, "1"), status(new, "2")), (200, 200));
    agent.ok(&["inbox", "mod", "ci", "--keep-old-secret", "0s"]);
    for _ in 0..12 {
        assert_eq!(status(&old, "3"), 401);
    }
    assert_eq!(status(new, "4"), 200);
    assert!(
        agent
            .log()
            .contains("responses to further ones are delayed")
    );
    let wrong = r#"tidings_inbox_wrong_secrets_total{inbox="ci"}"#;
    assert_eq!(metric(&agent, "", wrong), Some(12));
    let last = json_of(&agent, &["inbox", "deliveries", "ci"]);
    let results = last["Deliveries"].as_array().unwrap().iter();
    let results: Vec<_> = results.map(|it| it["Result"].as_str().unwrap()).collect();
    assert_eq!(
        results,
        [&["published"][..], &["refused"; 10], &["published"; 2]].concat()
    );

    let shown = agent.ok(&["inbox", "get", "ci", "--output", "json"]) + &agent.log();
    let snapshot = dir.path().join("snapshot");
    agent.ok(&[
        "snapshot",
        "save",
        snapshot.to_str().unwrap(),
        "--without-secrets",
    ]);
    assert!(!shown.contains(new) && !is_in_files(&agent.data_dir().join("history"), new));
    let inspected = json_of(&agent, &["snapshot", "inspect", snapshot.to_str().unwrap()]);
    assert_eq!(inspected["Secrets"], false);
    assert!(!is_in_files(&snapshot, new));
}

#[test]
fn own_port_serves_only_deliveries() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start_with(dir.path(), &["--inbox-listen", "127.0.0.1:0"], &[]);
    let port = agent.listen_address("inboxes");
    let added = json_of(&agent, &["inbox", "add", "notes"]);
    assert_eq!(added["Url"], format!("http://{port}/v1/inbox/notes"));
    let secret = added["Secret"].as_str().unwrap();
    assert_eq!(
        result(deliver(&port, "notes", secret, "hello")),
        "published"
    );
    assert_eq!(deliver(&port, "other", secret, "hello").0, 404);
    for line in [
        "GET /",
        "GET /v1/status",
        "GET /v1/inboxes",
        "POST /v1/events",
        "GET /v1/inbox-relay/keys",
    ] {
        assert_eq!(request(&port, line, &[], b"").0, 404, "{line}");
    }
    agent.stop();
}

/// A 503 would make the sender repeat it without end. The tests of the API cover the 503 for further requests.
#[test]
#[ignore = "not quick"]
fn delivery_that_expands_beyond_the_budget_is_stored() {
    let dir = tempfile::tempdir().unwrap();
    let limit = [("TIDINGS_LIMITS_BUFFERED_BYTES", "16MiB")];
    let agent = start_with(dir.path(), &[], &limit);
    let secret = add(&agent, "in", &HMAC);
    let body = gzip(&vec![b' '; 1 << 20]).repeat(17);
    let headers = [("Content-Encoding", "gzip")];
    let response = signed(&agent.address, "in", &secret, &headers, &body);
    assert_eq!(result(response), "published");
    assert_eq!(
        result(signed(&agent.address, "in", &secret, &[], b"{}")),
        "published"
    );
}

#[test]
fn removed_inbox_expires_its_alerts_and_leaves_nothing_to_its_successor() {
    let dir = tempfile::tempdir().unwrap();
    let agent = start(dir.path());
    let firing = notification(&[("DiskFull", true)]);
    let secret = add(&agent, "am", &["--from", "alertmanager"]);
    assert_eq!(
        result(deliver(&agent.address, "am", &secret, &firing)),
        "published"
    );
    assert_eq!(
        result(deliver(&agent.address, "am", &secret, "{}")),
        "failed"
    );
    agent.ok(&["inbox", "rm", "am"]);
    assert_eq!(deliver(&agent.address, "am", &secret, &firing).0, 404);

    let secret = add(&agent, "am", &["--from", "alertmanager"]);
    let inbox = json_of(&agent, &["inbox", "get", "am"]);
    assert_eq!(
        (&inbox["Failed"], &inbox["LastDelivery"]),
        (&json!(0), &json!(null))
    );
    assert_eq!(
        result(deliver(&agent.address, "am", &secret, &firing)),
        "published"
    );
    let expected = ["Firing", "Expired", "Firing"].map(|it| format!("Alert{it} am/DiskFull/f0"));
    eventually("the history to have the events", || {
        (names(&agent, "", "Alert") == expected).then_some(())
    });
}
