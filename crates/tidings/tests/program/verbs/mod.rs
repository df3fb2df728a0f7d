//! The most important verbs, with a real agent.

mod demo;
mod history;
mod incidents;
mod pasting;
mod retention;

use std::fs::Permissions;
use std::io::{Read as _, Write};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::process::{Command, Stdio};

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::real_agent::{
    Agent, describe, event_lines, eventually, finish, indexes_and_keys, output, tidings, wait,
};

#[test]
fn published_events_are_streamed() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let printed = agent.ok(&[
        "publish",
        "Deploy",
        "Started",
        "--key",
        "web",
        "--payload",
        "{\"version\": 7.0}",
        "--filter-key",
        "blue",
    ]);
    assert!(printed.starts_with("published at index "), "{printed}");
    agent.ok(&[
        "publish",
        "Deploy",
        "Done",
        "--key",
        "api",
        "--namespace",
        "ops",
        "--payload",
        "{\"text\":\"\u{9b}2J\"}",
    ]);

    let line = agent.ok(&[
        "stream",
        "--from",
        "beginning",
        "--count",
        "1",
        "--output",
        "json",
    ]);
    let frame: Value = serde_json::from_str(&line).unwrap();
    let event = &frame["Events"][0];
    assert_eq!(event["Topic"], "Deploy");
    assert_eq!(event["Key"], "web");
    assert_eq!(event["FilterKeys"][0], "blue");
    assert!(line.contains("\"Payload\":{\"version\":7.0}"), "{line}");

    let text = agent.ok(&[
        "stream",
        "--from",
        "beginning",
        "--count",
        "2",
        "--namespace",
        "*",
    ]);
    let lines: Vec<_> = text.lines().collect();
    assert_eq!(lines.len(), 2);
    assert!(
        lines[0].ends_with("Deploy Started web {\"version\":7.0}"),
        "{text:?}"
    );
    assert!(
        lines[1].ends_with("api@ops {\"text\":\"\\u{9b}2J\"}"),
        "{text:?}"
    );

    let by_key = [
        "stream",
        "--from",
        "beginning",
        "--topic",
        "Deploy:blue",
        "--count",
        "1",
    ];
    assert!(agent.ok(&by_key).contains("Started"));
    let by_filter = [
        "stream",
        "--from",
        "beginning",
        "--namespace",
        "ops",
        "--filter",
        "Type == 'Done'",
        "--count",
        "1",
    ];
    assert!(agent.ok(&by_filter).contains("Done"));
    let by_words = [
        "stream",
        "--from",
        "beginning",
        "--namespace",
        "*",
        "--search",
        "-started deploy",
        "--count",
        "1",
    ];
    assert!(agent.ok(&by_words).contains("Done"));
}

/// Without the mark, `--at` takes an event for a possible change if it is stored in the millisecond of its `Id`.
#[test]
fn generated_id_marks_the_event_as_only_published() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let printed = agent.ok(&["publish", "T", "t", "--key", "k", "--output", "json"]);
    let published: Value = serde_json::from_str(&printed).unwrap();
    let mark = tidings_encoding::IdMark::of_id(published["Id"].as_str().unwrap());
    assert_eq!(mark, Some(tidings_encoding::IdMark::Published));
}

#[test]
fn same_id_is_published_once() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let publish = ["publish", "T", "t", "--id", "once", "--output", "json"];
    let first: Value = serde_json::from_str(&agent.ok(&publish)).unwrap();
    let second: Value = serde_json::from_str(&agent.ok(&publish)).unwrap();
    assert_eq!(first["Duplicate"], false);
    assert_eq!(second["Duplicate"], true);
    assert_eq!(first["Index"], second["Index"]);
}

#[test]
#[ignore = "not quick"]
fn ten_thousand_published_lines_keep_their_order() {
    const LINES: u64 = 10_000;
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let file = data.path().join("events.ndjson");
    std::fs::write(&file, event_lines(1..=LINES)).unwrap();
    let printed = agent.ok(&["publish", "--ndjson", file.to_str().unwrap()]);
    assert!(
        printed.starts_with("10,000 transactions published, at indexes "),
        "{printed}"
    );

    let count = LINES.to_string();
    let mut stream = agent.start_stream(&[
        "stream",
        "--from",
        "beginning",
        "--output",
        "json",
        "--count",
        &count,
    ]);
    let frames = indexes_and_keys(&stream.take(LINES as usize));
    for (place, (index, key)) in frames.iter().enumerate() {
        assert_eq!(*index, frames[0].0 + place as u64);
        assert_eq!(*key, (place + 1).to_string());
    }
    assert!(wait(&mut stream.child).success());
}

#[test]
fn rejected_lines_are_reported_by_number() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let input = "{\"Topic\":\"T\",\"Type\":\"t\"}\n\nnot json\n{\"Type\":\"no topic\"}\n{\"Events\":[{\"Topic\":\"T\",\"Type\":\"a\"},{\"Topic\":\"T\",\"Type\":\"b\"}]}";
    let output = agent.run_with_input(&["publish", "--ndjson", "-"], input);
    assert_eq!(output.status.code(), Some(1), "{}", describe(&output));
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(
        stderr.contains("line 3: neither an event nor a transaction"),
        "{stderr}"
    );
    assert!(stderr.contains("line 4: "), "{stderr}");
    assert_eq!(stderr.lines().count(), 2, "{stderr}");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(
        stdout.starts_with("2 transactions published, 2 rejected, at indexes "),
        "{stdout}"
    );
}

#[test]
fn array_and_indented_json_are_published_like_lines() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let event = "{\n  \"Topic\": \"T\",\n  \"Type\": \"t\"\n}";
    for input in [
        format!("[\n{event},\n{event}\n]\n"),
        format!("{event}\n{event}"),
    ] {
        let output = agent.run_with_input(&["publish", "--ndjson", "-"], &input);
        let stdout = String::from_utf8_lossy(&output.stdout);
        assert!(output.status.success(), "{}", describe(&output));
        assert!(stdout.starts_with("2 transactions published"), "{stdout}");
    }
}

#[test]
#[ignore = "not quick"]
fn entries_can_be_put_read_listed_and_deleted() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    agent.ok(&["state", "put", "Config", "a/limits", "{\"max\":7.0}"]);
    agent.ok(&[
        "state", "put", "Config", "b", "{}", "--cas", "0", "--type", "Seen",
    ]);

    let entry = agent.ok(&["state", "get", "Config", "a/limits", "--output", "json"]);
    let value: Value = serde_json::from_str(&entry).unwrap();
    assert_eq!(value["Key"], "a/limits");
    assert!(entry.contains("{\"max\":7.0}"), "{entry}");
    assert!(
        agent
            .ok(&["state", "get", "Config", "a/limits"])
            .contains("\"max\": 7")
    );

    let list = agent.ok(&["state", "list", "Config", "--per-page", "1"]);
    let keys: Vec<_> = list
        .lines()
        .map(|line| line.split(' ').next().unwrap())
        .collect();
    assert_eq!(keys, ["KEY", "a/limits", "b"]);
    let list = agent.ok(&[
        "state", "list", "Config", "--prefix", "a/", "--output", "json",
    ]);
    assert_eq!(list.lines().count(), 1);

    let taken = agent.run(&["state", "put", "Config", "b", "{}", "--cas", "0"]);
    assert_eq!(taken.status.code(), Some(1));
    let stderr = String::from_utf8_lossy(&taken.stderr);
    assert!(
        stderr.contains("cas_mismatch") && stderr.contains("hint: "),
        "{stderr}"
    );

    let snapshot = agent.ok(&[
        "stream", "--from", "snapshot", "--count", "2", "--output", "json",
    ]);
    assert_eq!(
        indexes_and_keys(&snapshot.lines().map(str::to_owned).collect::<Vec<_>>()).len(),
        2
    );

    assert!(agent.ok(&["state", "list"]).contains("Config  2"));
    let topic: Value =
        serde_json::from_str(&agent.ok(&["state", "list", "--output", "json"])).unwrap();
    assert_eq!(topic["Entries"], 2);

    agent.ok(&["state", "delete", "Config", "b"]);
    for verb in ["get", "delete"] {
        let absent = agent.run(&["state", verb, "Config", "b"]);
        assert_eq!(absent.status.code(), Some(1));
        assert!(String::from_utf8_lossy(&absent.stderr).contains("there is no entry"));
    }
}

#[test]
fn streams_begin_at_a_time() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let old = r#"{"Topic":"T","Type":"Old","Time":"2020-01-01T00:00:00Z"}"#;
    let output = agent.run_with_input(&["publish", "--ndjson", "-"], old);
    assert!(output.status.success(), "{}", describe(&output));
    agent.ok(&["publish", "T", "New"]);
    for (start, expected) in [
        (["--since", "1h"], "T New"),
        (["--since", "2019-12-31"], "T Old"),
        (["--from", "2020-01-01T01:00:00+01:00"], "T Old"),
    ] {
        let line = agent.ok(&[&["stream", "--count", "1"], &start[..]].concat());
        assert!(line.contains(expected), "{start:?}: {line}");
    }
}

#[test]
fn stream_without_events_reports_that_it_waits() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let notices = data.path().join("notices");
    let mut stream = tidings()
        .args([
            "--addr",
            &agent.address,
            "stream",
            "Absent",
            "--topic",
            "Missing",
        ])
        .stderr(std::fs::File::create(&notices).unwrap())
        .spawn()
        .unwrap();
    eventually("the notice", || {
        let printed = std::fs::read_to_string(&notices).unwrap();
        (printed.contains("connected to http://")
            && printed.contains("waiting for events of Absent or Missing"))
        .then_some(())
    });
    stream.kill().unwrap();
    stream.wait().unwrap();
}

#[test]
fn errors_name_commands_and_the_place_in_a_filter() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    for (args, expected) in [
        (
            &["webhook", "show", "none"][..],
            "`tidings webhook list` lists them",
        ),
        (
            &["stream", "--filter", "Index >"],
            "error: the filter ends too early, at character 8\n",
        ),
        (
            &["stream", "--search", &"word ".repeat(65)],
            "error: the search has 65 words: at most 64 are allowed",
        ),
        (
            &["state", "list", "T", "--filter", "a b"],
            "error: the filter has a syntax error at character 3: unexpected 'b'\n",
        ),
        (
            &[
                "webhook",
                "add",
                "http://127.0.0.1:1/",
                "--filter",
                "Key == 'a",
            ],
            "error: the filter has a quote at character 8 that nothing closes\n",
        ),
    ] {
        let output = agent.run(args);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(stderr.contains(expected), "{args:?}: {stderr}");
        assert!(!stderr.contains("/v1/"), "{stderr}");
    }
}

#[test]
fn status_shows_a_ready_agent() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let text = agent.ok(&["status"]);
    assert!(
        text.contains(" is ready\n") && text.contains("newest"),
        "{text}"
    );
    let json: Value = serde_json::from_str(&agent.ok(&["status", "--output", "json"])).unwrap();
    assert!(json.is_object());
}

#[test]
#[ignore = "not quick"]
fn readiness_needs_no_token() {
    let data = tempfile::tempdir().unwrap();
    let token = data.path().join("token");
    std::fs::write(&token, "a-secret-of-more-than-sixteen-characters").unwrap();
    std::fs::set_permissions(&token, Permissions::from_mode(0o600)).unwrap();
    let token = [("TIDINGS_HTTP_TOKEN_FILE", token.to_str().unwrap())];
    let start = |name: &str, servers| {
        let flags = ["--server", "--peer", "127.0.0.1:0", "--http", "127.0.0.1:0"];
        let flags = [&flags[..], &["--bootstrap-expect", servers]].concat();
        Agent::spawn_with_variables(&data.path().join(name), &flags, &token).unwrap()
    };
    let waiting = start("waiting", "3");
    let output = waiting.run(&["status", "--ready", "--output", "json"]);
    assert_eq!(output.status.code(), Some(1), "{}", describe(&output));
    let response: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(response["Ready"], false);
    assert!(response["NotReady"].is_string(), "{response}");

    let ready = start("ready", "1");
    eventually("the server to be ready", || {
        let output = ready.run(&["status", "--ready"]);
        output.status.success().then_some(())
    });
    assert!(!ready.run(&["status"]).status.success());
}

#[test]
fn rejection_reaches_a_client_that_is_still_sending() {
    let data = tempfile::tempdir().unwrap();
    let path = |name: &str| data.path().join(name).display().to_string();
    std::fs::write(path("token"), "a-secret-of-more-than-sixteen-characters").unwrap();
    std::fs::set_permissions(path("token"), Permissions::from_mode(0o600)).unwrap();
    let token = path("token");
    let flags = ["--dev", "--http", "127.0.0.1:0"];
    let variables = [("TIDINGS_HTTP_TOKEN_FILE", token.as_str())];
    let agent = Agent::spawn_with_variables(&data.path().join("data"), &flags, &variables).unwrap();
    eventually("the agent to be ready", || {
        agent
            .run(&["status", "--ready"])
            .status
            .success()
            .then_some(())
    });
    // More than the buffers of both sockets hold.
    let lines = event_lines(0..50_000).repeat(4);

    // Like most HTTP libraries, this client reads only after it has sent everything.
    let mut socket = TcpStream::connect(&agent.address).unwrap();
    let head = format!(
        "POST /v1/events HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-ndjson\r\nContent-Length: {}\r\n\r\n",
        lines.len()
    );
    socket.write_all((head + &lines).as_bytes()).unwrap();
    let mut response = String::new();
    socket.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 403"), "{response}");

    std::fs::write(path("events"), lines).unwrap();
    for _ in 0..4 {
        let output = agent.run(&["publish", "--ndjson", &path("events"), "--retry", "0"]);
        assert!(
            describe(&output).contains("HTTP 403"),
            "{}",
            describe(&output)
        );
    }
}

#[test]
fn guarded_agent_prints_the_variables_that_clients_need() {
    let data = tempfile::tempdir().unwrap();
    let path = |name: &str| data.path().join(name).display().to_string();
    let init = ["tls", "init", "--dir", &path("tls"), "--server"];
    let created = output(tidings().args(init).arg("here=127.0.0.1"));
    assert!(created.status.success(), "{}", describe(&created));
    std::fs::write(path("token"), "a-secret-of-more-than-sixteen-characters").unwrap();
    std::fs::set_permissions(path("token"), Permissions::from_mode(0o600)).unwrap();
    let variables = [
        ("TIDINGS_HTTP_TOKEN_FILE", path("token")),
        ("TIDINGS_HTTP_TLS_CERT", path("tls/here/cert.pem")),
        ("TIDINGS_HTTP_TLS_KEY", path("tls/here/key.pem")),
    ];
    let variables = variables
        .each_ref()
        .map(|(name, value)| (*name, value.as_str()));
    let flags = ["--dev", "--http", "127.0.0.1:0"];
    let agent = Agent::spawn_with_variables(&data.path().join("data"), &flags, &variables).unwrap();
    let printed = eventually("the banner", || {
        let printed = agent.printed();
        printed.contains("Ctrl-C").then_some(printed)
    });
    let line = printed
        .lines()
        .find(|line| line.contains("TIDINGS_CACERT="));
    let line = line.unwrap_or_else(|| panic!("{printed}"));
    eventually("the agent to be ready", || {
        let script = format!("{line}; \"$0\" status");
        let mut shell = Command::new("sh");
        shell.args(["-c", &script, env!("CARGO_BIN_EXE_tidings")]);
        let output = output(shell.env_remove("TIDINGS_TOKEN"));
        output.status.success().then_some(())
    });
}

#[test]
#[ignore = "not quick"]
fn stream_survives_agent_crashes() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let stream_args = [
        "stream",
        "--from",
        "beginning",
        "--output",
        "json",
        "--count",
        "300",
    ];
    let mut stream = agent.start_stream(&stream_args);
    let publish = |agent: &Agent, keys| {
        let output = agent.run_with_input(&["publish", "--ndjson", "-"], &event_lines(keys));
        assert!(output.status.success(), "{}", describe(&output));
    };
    publish(&agent, 1..=100);
    let mut lines = stream.take(100);
    let agent = agent.crash_and_restart();
    publish(&agent, 101..=250);
    lines.extend(stream.take(80));
    let agent = agent.crash_and_restart();
    publish(&agent, 251..=300);
    lines.extend(stream.take(120));

    let frames = indexes_and_keys(&lines);
    for (place, (_, key)) in frames.iter().enumerate() {
        assert_eq!(*key, (place + 1).to_string());
    }
    assert!(frames.windows(2).all(|pair| pair[0].0 < pair[1].0));
    assert!(wait(&mut stream.child).success());
}

#[test]
#[ignore = "not quick"]
fn publisher_survives_an_agent_crash() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let mut publisher = agent
        .client(&["publish", "--ndjson", "-"])
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = publisher.stdin.take().unwrap();
    let mut stream = agent.start_stream(&[
        "stream",
        "--from",
        "beginning",
        "--output",
        "json",
        "--count",
        "3000",
    ]);
    stdin.write_all(event_lines(1..=1000).as_bytes()).unwrap();
    let mut lines = stream.take(500);
    let agent = agent.crash_and_restart();
    stdin
        .write_all(event_lines(1001..=3000).as_bytes())
        .unwrap();
    drop(stdin);
    let output = finish(publisher);
    assert!(output.status.success(), "{}", describe(&output));
    lines.extend(stream.take(2500));
    for (place, (_, key)) in indexes_and_keys(&lines).iter().enumerate() {
        assert_eq!(*key, (place + 1).to_string());
    }
    // No event was published twice, so the next one directly follows the last.
    agent.ok(&["publish", "Count", "Counted", "--key", "last"]);
    let newest = agent.ok(&["stream", "--output", "json", "--count", "100"]);
    let newest = indexes_and_keys(&newest.lines().map(str::to_owned).collect::<Vec<_>>());
    assert_eq!(newest[98].1, "3000");
    assert_eq!(newest[99].1, "last");
}

#[test]
fn verify_finds_a_changed_byte() {
    let data = tempfile::tempdir().unwrap();
    let mut agent = Agent::start(data.path());
    for key in ["first", "second", "third"] {
        agent.ok(&["publish", "T", "t", "--key", key]);
    }

    let verify = || output(tidings().arg("verify").arg("--data-dir").arg(data.path()));
    let locked = verify();
    assert_eq!(locked.status.code(), Some(1), "{}", describe(&locked));
    agent.kill();
    let whole = verify();
    assert!(whole.status.success(), "{}", describe(&whole));
    assert!(String::from_utf8_lossy(&whole.stdout).contains("ok: checked 1 segment, "));

    let log = std::fs::read_dir(data.path().join("raft")).unwrap();
    let log = log
        .map(|entry| entry.unwrap().path())
        .find(|path| path.extension().is_some_and(|extension| extension == "log"))
        .unwrap();
    let mut bytes = std::fs::read(&log).unwrap();
    let first = bytes
        .windows(5)
        .position(|window| window == b"first")
        .unwrap();
    bytes[first] ^= 1;
    std::fs::write(&log, bytes).unwrap();
    let damaged = verify();
    assert_eq!(damaged.status.code(), Some(1), "{}", describe(&damaged));
    let stdout = String::from_utf8_lossy(&damaged.stdout);
    let name = log.file_name().unwrap().to_str().unwrap();
    assert!(
        stdout.contains("fault: ") && stdout.contains(name),
        "{stdout}"
    );
    assert!(
        stdout.contains(" at byte ") && stdout.contains("hint: "),
        "{stdout}"
    );
}

#[test]
fn rebuild_moves_the_files_of_a_stopped_server() {
    let data = tempfile::tempdir().unwrap();
    let mut agent = Agent::start(data.path());
    agent.ok(&["publish", "T", "t", "--key", "first"]);
    let rebuild = || output(tidings().arg("rebuild").arg("--data-dir").arg(data.path()));
    let locked = rebuild();
    assert_eq!(locked.status.code(), Some(1), "{}", describe(&locked));
    assert!(
        describe(&locked).contains("in use by"),
        "{}",
        describe(&locked)
    );
    assert!(data.path().join("node").exists());
    agent.kill();

    let done = rebuild();
    assert!(done.status.success(), "{}", describe(&done));
    let stdout = String::from_utf8_lossy(&done.stdout);
    assert!(
        stdout.contains("moved history, raft, snapshots, node to"),
        "{stdout}"
    );
    assert!(stdout.contains("--join HOST:7481"), "{stdout}");
    assert!(!data.path().join("history").exists());
    let nothing = rebuild();
    assert_eq!(nothing.status.code(), Some(1), "{}", describe(&nothing));
    assert!(
        describe(&nothing).contains("nothing to set aside"),
        "{}",
        describe(&nothing)
    );
}

#[test]
fn ctrl_c_ends_stream_and_publish() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let mut publisher = agent
        .client(&["publish", "--ndjson", "-"])
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = publisher.stdin.take().unwrap();
    stdin.write_all(event_lines(1..=3).as_bytes()).unwrap();
    let mut stream = agent.start_stream(&["stream", "--from", "beginning", "--output", "json"]);
    stream.take(3);

    stream.signal(Signal::INT);
    let ended = wait(&mut stream.child);
    assert!(ended.success(), "{ended}");

    rustix::process::kill_process(rustix::process::Pid::from_child(&publisher), Signal::INT)
        .unwrap();
    let output = finish(publisher);
    assert_eq!(output.status.code(), Some(1), "{}", describe(&output));
    assert!(String::from_utf8_lossy(&output.stdout).starts_with("3 transactions published"));
    assert!(String::from_utf8_lossy(&output.stderr).contains("interrupted"));
    drop(stdin);
}

#[test]
fn closed_pipe_ends_the_stream_quietly() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    agent.ok(&["publish", "T", "t"]);
    let mut child = agent
        .client(&["stream", "--from", "beginning"])
        .spawn()
        .unwrap();
    let mut line = String::new();
    let mut stdout = std::io::BufReader::new(child.stdout.take().unwrap());
    std::io::BufRead::read_line(&mut stdout, &mut line).unwrap();
    drop(stdout);
    let status = eventually("the stream to notice", || {
        agent.ok(&["publish", "T", "t"]);
        child.try_wait().unwrap()
    });
    let output = finish(child);
    assert!(status.success(), "{}", describe(&output));
    assert!(output.stderr.is_empty(), "{}", describe(&output));
}

#[test]
fn stream_warns_about_a_reset_timeline() {
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    for key in ["one", "two"] {
        agent.ok(&["publish", "T", "t", "--key", key]);
    }
    let stream_args = ["stream", "--from", "beginning", "--output", "json"];
    let mut stream = agent.start_stream(&stream_args);
    stream.take(2);
    // A new data directory at the same address, as if the old data had been deleted.
    let other = tempfile::tempdir().unwrap();
    let agent = agent.crash_and_restart_on(other.path());
    agent.ok(&["publish", "T", "t", "--key", "three"]);
    let frames = indexes_and_keys(&stream.take(1));
    assert_eq!(frames[0].1, "three");
    stream.signal(Signal::INT);
    assert!(wait(&mut stream.child).success());
    let printed = stream.stderr();
    assert!(
        printed.contains("warning: the timeline was reset"),
        "{printed}"
    );
    assert!(printed.contains("note: reconnected"), "{printed}");
}

/// Reading the snapshot into memory before decoding it would need the size of the state once more.
#[test]
#[ignore = "not quick"]
fn start_needs_memory_for_one_copy_of_the_state() {
    const ENTRIES: u64 = 60;
    const ENTRY_BYTES: u64 = 1_000_000;
    /// A start also checks the newest segment of the history, which has up to 64 MiB.
    const HISTORY_BYTES: u64 = 80_000_000;
    let data = tempfile::tempdir().unwrap();
    let agent = Agent::start(data.path());
    let empty = agent.peak_memory();
    let payload = data.path().join("payload");
    let text = "x".repeat(ENTRY_BYTES as usize);
    std::fs::write(&payload, format!(r#"{{"text":"{text}"}}"#)).unwrap();
    let payload = format!("@{}", payload.display());
    for key in 0..ENTRIES {
        agent.ok(&["state", "put", "Config", &key.to_string(), &payload]);
    }
    agent.stop();
    let agent = Agent::start(data.path());
    assert_eq!(agent.status()["Timeline"]["Entries"], ENTRIES);
    let needed = agent.peak_memory().saturating_sub(empty);
    let most = ENTRIES * ENTRY_BYTES + HISTORY_BYTES;
    assert!(needed < most, "{needed} bytes, more than {most}");
}

#[test]
#[ignore = "not quick"]
fn counters_are_managed_and_keep_their_last_event_across_a_crash() {
    let folder = tempfile::tempdir().unwrap();
    let agent = Agent::start(folder.path());
    let add = ["counter", "add", "backups", "--topic", "Backup"];
    agent.ok(&[&add[..], &["--by", "type,Payload.db"]].concat());
    let listed = agent.ok(&["counter", "list"]);
    assert!(
        listed.ends_with("backups  0       0       never\n"),
        "{listed}"
    );
    let other = agent.run(&add);
    assert!(
        describe(&other).contains("use --replace"),
        "{}",
        describe(&other)
    );

    agent.ok(&[
        "publish",
        "Backup",
        "Done",
        "--payload",
        r#"{"db":"orders"}"#,
    ]);
    let get = |agent: &Agent| -> Value {
        serde_json::from_str(&agent.ok(&["counter", "get", "backups", "--output", "json"])).unwrap()
    };
    let before = get(&agent);
    assert_eq!(before["Count"], 1);
    assert_eq!(before["Groups"][0]["Values"], json!(["Done", "orders"]));
    let shown = agent.ok(&["counter", "get", "backups"]);
    assert!(shown.contains("\nDone  orders      1  "), "{shown}");

    let agent = agent.crash_and_restart();
    let after = get(&agent);
    assert_eq!(after["Count"], 0);
    assert!(after["LastEvent"].is_string() && after["LastEvent"] == before["LastEvent"]);
    agent.ok(&[&add[..], &["--replace"]].concat());
    agent.ok(&["counter", "rm", "backups"]);
    let missing = describe(&agent.run(&["counter", "get", "backups"]));
    assert!(missing.contains("`tidings counter list`"), "{missing}");
    agent.stop();
}
