//! The command line of the binary, mostly without an agent.

use std::io::{BufRead as _, BufReader};
use std::net::TcpListener;
use std::process::{Output, Stdio};

use crate::real_agent;

fn tidings(args: &[&str]) -> Output {
    real_agent::output(real_agent::tidings().args(args))
}

fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

/// An address on which nothing listens.
fn unused_address() -> String {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = socket.local_addr().unwrap().to_string();
    // The port stays bound until the process ends, so that nothing else gets it.
    std::mem::forget(socket);
    address
}

/// Cargo passes the variable of `build.rs` to the tests of the package too.
#[test]
fn program_and_agent_show_the_version_with_the_commit() {
    let version = env!("CARGO_PKG_VERSION");
    let commit = Some(env!("BUILT_COMMIT")).filter(|it| !it.is_empty());
    let suffix = commit.map(|it| format!(" ({it})")).unwrap_or_default();
    for flag in ["--version", "version"] {
        let printed = String::from_utf8(tidings(&[flag]).stdout).unwrap();
        assert_eq!(printed, format!("tidings {version}{suffix}\n"));
    }
    let data = tempfile::tempdir().unwrap();
    let agent = real_agent::Agent::start(data.path());
    let printed = tidings(&["version", "--output", "json"]).stdout;
    for json in [serde_json::from_slice(&printed).unwrap(), agent.status()] {
        assert_eq!(json["Version"], version);
        assert_eq!(json["Commit"].as_str(), commit);
    }
}

#[test]
fn missing_agent_error_has_a_hint() {
    let address = unused_address();
    for verb in [
        &["status"][..],
        &["publish", "T", "t", "--retry", "0"],
        &["state", "get", "T", "k"],
        &["state", "list", "T"],
    ] {
        let output = tidings(&[&["--addr", &address], verb].concat());
        let stderr = stderr(&output);
        assert_eq!(output.status.code(), Some(1), "{verb:?}: {stderr}");
        assert!(stderr.starts_with("error: cannot "), "{stderr}");
        assert!(
            stderr.contains(&format!("cannot connect to http://{address}")),
            "{stderr}"
        );
        assert!(stderr.contains("because: Connection refused"), "{stderr}");
        assert!(stderr.contains("hint: is an agent running at "), "{stderr}");
        assert!(stderr.contains("tidings agent --dev"), "{stderr}");
    }
}

#[test]
fn usage_errors_exit_with_two() {
    for (args, expected) in [
        (
            &["--addr", "https://h", "--ca-cert", "none.pem", "status"][..],
            "cannot use none.pem",
        ),
        (&["--token-file", "none", "status"], "cannot use none"),
        (&["--token", "a", "--token-file", "b", "status"], "not both"),
        (&["--addr", "h:x", "status"], "is not an address"),
        (
            &["publish", "T", "t", "--payload", "[1]"],
            "not a JSON object",
        ),
        (&["publish", "T"], "<TYPE>"),
        (&["agent", "--addr", "h:1"], "--http"),
        (&["sing"], "unrecognized subcommand"),
    ] {
        let output = tidings(args);
        let stderr = stderr(&output);
        assert_eq!(output.status.code(), Some(2), "{args:?}: {stderr}");
        assert!(stderr.contains(expected), "{args:?}: {stderr}");
    }
}

#[test]
fn errors_never_contain_the_token() {
    let output = tidings(&[
        "--addr",
        &unused_address(),
        "--token",
        "hush-hush",
        "status",
    ]);
    assert!(!stderr(&output).contains("hush-hush"));
    let output = tidings(&["--token", "hush\nhush", "status"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(!stderr(&output).contains("hush\\n"), "{}", stderr(&output));
}

#[test]
fn stream_requests_the_given_heartbeat() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let mut command = real_agent::tidings();
    command.args(["--addr", &address, "stream", "--heartbeat", "7"]);
    let mut child = command.stderr(Stdio::null()).spawn().unwrap();
    let request = real_agent::eventually("a request for the stream", || {
        let (socket, _) = listener.accept().ok()?;
        socket.set_nonblocking(false).unwrap();
        let mut line = String::new();
        BufReader::new(socket).read_line(&mut line).ok()?;
        line.contains("/v1/event/stream").then_some(line)
    });
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(request.contains("heartbeat=7000ms"), "{request}");
}

#[test]
#[ignore = "not quick"]
fn completions_exist_for_every_shell() {
    for shell in ["bash", "zsh", "fish", "elvish", "powershell"] {
        let output = tidings(&["completions", shell]);
        assert!(output.status.success());
        assert!(String::from_utf8_lossy(&output.stdout).contains("publish"));
    }
}

#[test]
fn help_lists_rare_commands_only_with_all() {
    for (args, is_listed) in [(&["--help"][..], false), (&["help", "--all"], true)] {
        let output = tidings(args);
        assert!(output.status.success(), "{}", stderr(&output));
        let help = String::from_utf8(output.stdout).unwrap();
        assert_eq!(help.contains("force-leave"), is_listed, "{help}");
    }
}

#[test]
fn manual_pages_are_printed_and_written() {
    let output = tidings(&["man"]);
    assert!(String::from_utf8_lossy(&output.stdout).contains(".TH tidings 1"));
    let directory = tempfile::tempdir().unwrap();
    let out = directory.path().join("man1");
    let output = tidings(&["man", "--out", out.to_str().unwrap()]);
    assert!(output.status.success(), "{}", stderr(&output));
    for page in [
        "tidings.1",
        "tidings-stream.1",
        "tidings-state-put.1",
        "tidings-force-leave.1",
    ] {
        assert!(out.join(page).is_file(), "{page}");
    }
}

#[test]
fn verify_without_data_fails() {
    let directory = tempfile::tempdir().unwrap();
    let output = tidings(&["verify", "--data-dir", directory.path().to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        stderr(&output).starts_with("error: cannot check "),
        "{}",
        stderr(&output)
    );
}

#[test]
fn quiet_check_of_a_configuration_prints_only_problems() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("tidings.toml");
    let check = || {
        tidings(&[
            "config",
            "check",
            "--quiet",
            "--config",
            file.to_str().unwrap(),
        ])
    };
    std::fs::write(&file, "[node]\nname = \"n1\"\n").unwrap();
    let output = check();
    assert!(output.status.success(), "{}", stderr(&output));
    assert_eq!(output.stdout, b"");
    std::fs::write(&file, "[node]\nnames = \"n1\"\n").unwrap();
    let output = check();
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr(&output).contains("names"), "{}", stderr(&output));
}

#[test]
fn publisher_of_lines_says_why_it_retries() {
    let folder = tempfile::tempdir().unwrap();
    let (events, notes) = (folder.path().join("events"), folder.path().join("notes"));
    std::fs::write(&events, real_agent::event_lines(0..1)).unwrap();
    // It accepts connections, and closes them without a response.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || listener.incoming().for_each(drop));
    let mut command = real_agent::tidings();
    command
        .args(["--addr", &address, "publish", "--ndjson"])
        .arg(events);
    let file = std::fs::File::create(&notes).unwrap();
    let mut child = command.stderr(file).spawn().unwrap();
    real_agent::eventually("the note", || {
        let notes = std::fs::read_to_string(&notes).unwrap();
        (notes.contains("broke before") && notes.contains("retrying for up to 60 s")).then_some(())
    });
    child.kill().unwrap();
    child.wait().unwrap();
}
