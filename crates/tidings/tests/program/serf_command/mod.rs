//! The command `serf`, and the verbs of `tidings` for a pool.
//!
//! `serf_command/transcript.txt` contains the output of the original command in a pool of original agents. Ours must
//! print the same in a pool of our agents.

mod transcript;

use std::fs::File;
use std::io::Write as _;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::real_agent;
use crate::real_agent::{Agent, eventually, output};
use crate::terminal::Terminal;

const KEY: &str = "HvY8ubRZMgafUOWvrOadwOckVa1wN3QWAo46FVKbVN8=";
const HANDLER: &str = "query:load=echo 1.5 on $SERF_SELF_NAME";

/// A member of a pool. It is killed on drop.
struct Member {
    child: Child,
    folder: TempDir,
    address: String,
    rpc: String,
}

/// Our binary, started as `serf`.
fn serf(folder: &Path) -> Command {
    let link: PathBuf = folder.join("serf");
    if !link.exists() {
        symlink(env!("CARGO_BIN_EXE_tidings"), &link).unwrap();
    }
    let mut command = Command::new(link);
    command
        .env_remove("SERF_RPC_ADDR")
        .env_remove("SERF_RPC_AUTH");
    command
}

impl Member {
    fn start(name: &str, arguments: &[&str]) -> Member {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        let child = serf(folder.path())
            .args(["agent", "-bind=127.0.0.1:0", "-rpc-addr=127.0.0.1:0"])
            .args(["-node", name])
            .args(arguments)
            .stdin(Stdio::null())
            .stdout(File::create(&log).unwrap())
            .stderr(Stdio::inherit())
            .spawn()
            .unwrap();
        let mut member = Member {
            child,
            folder,
            address: String::new(),
            rpc: String::new(),
        };
        let log = eventually("the agent to run", || {
            let log = std::fs::read_to_string(&log).unwrap();
            let ended = member.child.try_wait().unwrap();
            assert!(ended.is_none(), "the agent ended: {log}");
            log.contains("Log data will now stream").then_some(log)
        });
        let logged = |what: &str| {
            let (_, rest) = log.split_once(what).unwrap();
            rest.split('\'').nth(1).unwrap().to_owned()
        };
        member.address = logged("Bind addr:");
        member.rpc = logged("RPC addr:");
        member
    }

    fn serf(&self) -> Command {
        let mut command = serf(self.folder.path());
        command.env("SERF_RPC_ADDR", &self.rpc);
        command
    }

    fn tidings(&self) -> Command {
        let mut command = real_agent::tidings();
        command.env("SERF_RPC_ADDR", &self.rpc);
        command
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn stdout(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

#[test]
#[ignore = "not quick"]
fn serf_command_output_matches_the_transcript() {
    let start = |name, role, others: &[&str]| {
        let arguments = ["-encrypt", KEY, "-tag", role, "-event-handler", HANDLER];
        Member::start(name, &[&arguments, others].concat())
    };
    let web1 = start("web1", "role=web", &[]);
    let web2 = start("web2", "role=web", &["-join", &web1.address]);
    let db = start("db", "role=db", &["-join", &web1.address]);
    for member in [&web1, &web2, &db] {
        eventually("the pool to be complete", || {
            let members = output(member.serf().args(["members", "-status=alive"]));
            (stdout(&members).lines().count() == 3).then_some(())
        });
    }
    let names = [
        (&web1.address, "{web1}"),
        (&web2.address, "{web2}"),
        (&db.address, "{db}"),
    ];
    let names = names.map(|(address, name)| (address.clone(), name.to_owned()));
    for step in transcript::steps() {
        step.check(&names, || web1.serf(), output);
    }
}

#[test]
fn pool_verbs_follow_tidings_conventions() {
    let alone = Member::start("alone", &["-event-handler", "query:count=wc -c"]);
    let run = |args: &[&str]| output(alone.tidings().args(args));
    for args in [
        &["event", "deploy", "v7", "--coalesce=false"][..],
        &["event", "-coalesce=false", "deploy"],
    ] {
        let printed = stdout(&run(args));
        assert_eq!(
            printed,
            "Event 'deploy' dispatched! Coalescing enabled: false\n"
        );
    }
    // On a busy machine, the response may miss the timeout.
    eventually("an answer to what came from standard input", || {
        let mut child = alone
            .tidings()
            .args(["query", "--timeout=2s", "count", "-"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        child.stdin.take().unwrap().write_all(&[b'x'; 700]).unwrap();
        // The agent appends a newline to the payload for a handler.
        let printed = stdout(&real_agent::finish(child));
        printed
            .contains("Response from 'alone': 701\n")
            .then_some(())
    });

    let refused = run(&["tags", "--set", "a"]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(refused.stdout.is_empty());
    let stderr = String::from_utf8(refused.stderr).unwrap();
    assert!(stderr.starts_with("error: "), "{stderr}");
    assert_eq!(run(&["members", "extra"]).status.code(), Some(2));
    // The test stops waiting for the command long before this timeout.
    let answered = stdout(&run(&[
        "query",
        "--timeout=10m",
        "--until-answered",
        "count",
        "x",
    ]));
    assert!(answered.contains("Response from 'alone'"), "{answered}");
}

#[test]
#[ignore = "not quick"]
fn pool_verbs_print_json_for_programs() {
    let member = Member::start("one", &["-encrypt", KEY]);
    let run = |args: &[&str]| output(member.tidings().args(args).args(["--output", "json"]));
    for (args, expected) in [
        (
            &["event", "deploy", "v7"][..],
            json!({ "Name": "deploy", "Coalesce": true }),
        ),
        (
            &["tags", "--set", "role=web", "--delete", "canary"],
            json!({ "Set": { "role": "web" }, "Deleted": ["canary"] }),
        ),
        (&["join", &member.address], json!({ "Contacted": 1 })),
        (
            &["keys", "--list"],
            json!({ "Members": 1, "Responses": 1, "Failed": 0, "Messages": {},
                "Keys": [{ "Key": KEY, "Members": 1 }] }),
        ),
        (
            &["reachability"],
            json!({ "Members": 1, "Alive": 1, "Responses": 1, "Missing": [], "Unexpected": [],
                "Duplicates": [] }),
        ),
        (&["rtt", "one"], json!({ "From": "one", "To": "one" })),
        (&["leave"], json!({ "Left": true })),
    ] {
        let output = run(args);
        let mut found: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert!(output.status.success(), "{args:?}: {found}");
        for time in ["LastResponseMs", "RttMs"] {
            found.as_object_mut().unwrap().remove(time);
        }
        assert_eq!(found, expected, "{args:?}");
    }
    let key: Value = serde_json::from_slice(&run(&["keygen"]).stdout).unwrap();
    assert_eq!(key["Key"].as_str().unwrap().len(), KEY.len());
    let unknown = output(member.tidings().args(["members", "--output", "yaml"]));
    assert_eq!(unknown.status.code(), Some(2));
}

/// An agent of tidings that is a member of a pool.
fn pool_agent(folder: &Path, name: &str, arguments: &[&str]) -> Agent {
    let all = [
        &["--dev", "--node", name, "--http", "127.0.0.1:0"][..],
        &["--gossip", "127.0.0.1:0", "--serf-rpc", "127.0.0.1:0"],
        arguments,
    ];
    Agent::spawn(&folder.join(name), &all.concat()).unwrap()
}

#[test]
fn pool_verbs_use_the_agent_of_tidings_addr() {
    let folder = tempfile::tempdir().unwrap();
    let agents = ["one", "two"].map(|name| pool_agent(folder.path(), name, &[]));
    for (agent, name) in agents.iter().zip(["one", "two"]) {
        let members = agent.ok(&["members"]);
        assert!(members.starts_with(&format!("{name}  ")), "{members}");
        assert_eq!(members.lines().count(), 1, "{members}");
    }
}

#[test]
fn text_of_members_cannot_forge_rows_on_a_terminal() {
    let folder = tempfile::tempdir().unwrap();
    let agent = pool_agent(folder.path(), "web", &[]);
    let forged = "role=a\nfake  10.0.0.9:7946  alive  role=b\u{1b}[2J";
    agent.ok(&["tags", "--set", forged]);
    let mut terminal = Terminal::start(&agent.client(&["members"]), 24, 200);
    assert!(terminal.wait().success());
    terminal.wait_for("role=a\\nfake  10.0.0.9:7946  alive  role=b\\u{1b}[2J");
    let members = agent.ok(&["members"]);
    assert!(members.contains(forged), "elsewhere, text is unchanged");
}

#[test]
#[ignore = "not quick"]
fn development_agent_in_a_pool_without_servers_has_a_timeline() {
    let member = Member::start("old", &[]);
    let folder = tempfile::tempdir().unwrap();
    let join = ["--join", &member.address];
    let agent = pool_agent(folder.path(), "new", &join);
    agent.wait_until_ready();
    agent.ok(&["publish", "Deploy", "Started"]);
    let wait_for = |what: &str| {
        eventually(&format!("{what} in the pool"), || {
            let members = stdout(&output(member.serf().arg("members")));
            members.contains(what).then_some(())
        });
    };
    wait_for("new  ");

    // With a server in the pool, an agent is a relay.
    let server = [
        "--server",
        "--peer",
        "127.0.0.1:0",
        "--bootstrap-expect",
        "1",
    ];
    let _server = pool_agent(folder.path(), "server", &[&server[..], &join].concat());
    wait_for("td_peer=");
    let relay = pool_agent(folder.path(), "relay", &join);
    relay.wait_until_ready();
    assert_eq!(relay.status()["Role"], "agent");
}

#[test]
fn addresses_that_cannot_be_joined_are_reported_with_the_reason() {
    // The port stays bound, so that no other test can listen there.
    let reserved = tokio::net::TcpSocket::new_v4().unwrap();
    reserved.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let closed = reserved.local_addr().unwrap().to_string();
    let member = Member::start("old", &[]);
    let folder = tempfile::tempdir().unwrap();
    let join = ["--join", &member.address, &closed];
    let agent = pool_agent(folder.path(), "new", &join);
    let status = eventually("the address to be reported", || {
        let status = agent.status();
        status["NotJoined"][0].is_object().then_some(status)
    });
    assert_eq!(status["NotJoined"].as_array().unwrap().len(), 1);
    assert_eq!(status["NotJoined"][0]["Name"], *closed);
    let reason = status["NotJoined"][0]["Reason"].as_str().unwrap();
    assert!(reason.contains("refused"), "{reason}");
    let is_about_it = |line: &&str| line.contains(&closed) && line.contains("refused");
    let log = agent.log();
    assert_eq!(log.lines().filter(is_about_it).count(), 1, "{log}");
}

#[test]
#[ignore = "not quick"]
fn monitor_runs_until_interrupted_or_agent_leaves() {
    let agent = Member::start("watched", &[]);
    let shown = agent.folder.path().join("shown");
    let start_monitor = || {
        let mut command = agent.serf();
        command.args(["monitor", "-log-level=debug"]);
        let mut child = command
            .stdout(File::create(&shown).unwrap())
            .spawn()
            .unwrap();
        eventually("an event to be shown", || {
            output(agent.serf().args(["event", "deploy", "v7"]));
            let shown = std::fs::read_to_string(&shown).unwrap();
            let event = "\tEvent: \"user\"\n";
            let has_log = shown.contains("[DEBUG]") || shown.contains("[INFO]");
            (has_log && shown.contains(event)).then_some(())
        });
        assert!(child.try_wait().unwrap().is_none());
        child
    };
    let mut interrupted = start_monitor();
    let pid = rustix::process::Pid::from_child(&interrupted);
    rustix::process::kill_process(pid, rustix::process::Signal::INT).unwrap();
    assert_eq!(real_agent::wait(&mut interrupted).code(), Some(0));

    let mut left_behind = start_monitor();
    output(agent.serf().arg("leave"));
    assert_eq!(real_agent::wait(&mut left_behind).code(), Some(1));
    let shown = std::fs::read_to_string(&shown).unwrap();
    let last = "\n\nRemote side ended the monitor! This usually means that the\nremote side has exited or crashed.\n";
    assert!(shown.ends_with(last), "{shown}");
}

#[test]
fn missing_and_wrong_rpc_secrets_are_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let config = folder.path().join("agent.json");
    std::fs::write(&config, r#"{"rpc_auth":"hush"}"#).unwrap();
    let guarded = Member::start("guarded", &["-config-file", config.to_str().unwrap()]);
    let printed = |args: &[&str]| stdout(&output(guarded.serf().args(args)));
    assert_eq!(
        printed(&["members"]),
        "Error retrieving members: Authentication required\n"
    );
    assert_eq!(
        printed(&["members", "-rpc-auth=loud"]),
        "Error connecting to Serf agent: Invalid authentication token\n"
    );
    let members = printed(&["members", "-rpc-auth=hush"]);
    assert!(members.starts_with("guarded  "), "{members}");
}
