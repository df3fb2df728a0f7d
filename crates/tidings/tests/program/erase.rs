//! `tidings erase`, as operators and teams use it.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output};

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::real_agent::cluster::Cluster;
use crate::real_agent::{Agent, describe, eventually};
use crate::terminal::Terminal;

const OWN: &str = "the-token-of-the-agents";
const TEXT: &str = "not-a-real-pässword";

/// The arguments of a command line without quotes.
fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

fn private_file(dir: &Path, name: &str, content: impl AsRef<[u8]>) -> String {
    let path = dir.join(name);
    std::fs::write(&path, content).unwrap();
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
    path.display().to_string()
}

/// Checks the exit code, and that nothing quotes the text. Returns standard output and standard error together.
fn expect(code: i32, output: &Output) -> String {
    let printed = describe(output);
    assert!(
        output.status.code() == Some(code) && !printed.contains(TEXT),
        "{printed}"
    );
    printed
}

fn json_of(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).unwrap()
}

/// The files below a folder that contain the text, including the agent's log.
fn files_with_text(dir: &Path) -> String {
    let found = crate::real_agent::output(Command::new("grep").args(["-rlF", TEXT]).arg(dir));
    String::from_utf8(found.stdout).unwrap()
}

#[test]
#[ignore = "not quick"]
fn team_erases_its_events_through_a_relay_and_the_operator_the_rest() {
    let dir = tempfile::tempdir().unwrap();
    let own = private_file(dir.path(), "own", OWN);
    let variables = [
        ("TIDINGS_HTTP_TOKEN_FILE", &*own),
        ("TIDINGS_LOG_LEVEL", "debug"),
    ];
    let flags = words("--dev --http 127.0.0.1:0");
    let server =
        Agent::spawn_with_variables(&dir.path().join("server"), &flags, &variables).unwrap();
    let run = |agent: &Agent, token: &str, line: &str| {
        agent.run(&words(&format!("{line} --token {token}")))
    };
    let await_ready = |agent: &Agent| {
        let is_ready = || run(agent, OWN, "status --ready").status.success();
        eventually("an agent to be ready", || is_ready().then_some(()));
    };
    await_ready(&server);
    let config = format!(
        "[relay]\nservers = [{:?}]\ntoken_file = {own:?}\n",
        server.address
    );
    let config = private_file(dir.path(), "relay.toml", config);
    let flags = ["--http", "127.0.0.1:0", "--config", &config];
    let relay = Agent::spawn_with_variables(&dir.path().join("relay"), &flags, &variables).unwrap();
    await_ready(&relay);
    expect(
        0,
        &run(
            &server,
            OWN,
            "policy put shop --allow shop=read --right erase=write",
        ),
    );
    let token = json_of(&run(
        &server,
        OWN,
        "token create --policy shop --output json",
    ));
    let shop = token["Secret"].as_str().unwrap();
    let [first, _] = ["shop", "bank"].map(|namespace| {
        let payload = json!({ "url": format!("postgres://app:{TEXT}@db"), "mail": "a@example.com" });
        let line = format!("publish Deploy Done --namespace {namespace} --key {TEXT} --payload {payload} --output json");
        json_of(&run(&server, OWN, &line))["Index"].clone()
    });

    // As Notepad saves it.
    let utf16 = format!("\u{feff}{TEXT}\r\n");
    let file = private_file(
        dir.path(),
        "text",
        Vec::from_iter(utf16.encode_utf16().flat_map(u16::to_le_bytes)),
    );
    let erase =
        |token: &str, flags: &str| run(&relay, token, &format!("erase --text-file {file} {flags}"));
    let preview = expect(0, &erase(shop, "--dry-run"));
    assert!(
        preview.contains("from 1 event,") && preview.contains("app:[erased:0]@db"),
        "{preview}"
    );
    assert!(expect(2, &erase(shop, "--reason leak")).contains("add --yes"));
    assert!(
        expect(1, &erase(shop, &format!("--yes --reason {TEXT}"))).contains("the reason contains")
    );
    expect(
        2,
        &run(&relay, shop, &format!("erase --dry-run --text-file {TEXT}")),
    );
    assert!(expect(2, &run(&relay, shop, "erase --payload --dry-run")).contains("--since"));

    let erased = erase(shop, "--reason leak --yes --output json");
    expect(0, &erased);
    let erased = json_of(&erased);
    assert_eq!(
        (&erased["State"], &erased["Events"]),
        (&json!("done"), &json!(1))
    );
    assert!(expect(4, &erase(shop, "--reason leak --yes")).contains("Nothing to erase"));
    let line = format!("history Audit:{} --first 1 --output json", erased["Id"]);
    let audit = &json_of(&run(&server, OWN, &line))["Payload"];
    assert_eq!(audit["Indexes"], json!([{ "First": first, "Last": first }]));
    assert_eq!(
        (&audit["Accessor"], &audit["Reason"]),
        (&token["Accessor"], &json!("leak"))
    );
    assert_ne!(
        files_with_text(server.data_dir()),
        "",
        "the other team's event stays"
    );

    let line = format!("erase --text-file - --reason rest --yes --token {OWN}");
    let printed = expect(
        0,
        &relay.run_with_input(&words(&line), &format!("{TEXT}\n")),
    );
    assert!(
        printed.contains("stdout: done:") && printed.contains("saved snapshot files"),
        "{printed}"
    );
    assert_eq!(files_with_text(dir.path()), "");
    let list = expect(0, &run(&relay, shop, "erase status"));
    assert!(list.contains("leak") && !list.contains("rest"), "{list}");

    let payload = || {
        let line = "history Deploy --namespace shop --output json";
        json_of(&run(&relay, shop, line))["Payload"].clone()
    };
    expect(
        0,
        &run(
            &relay,
            shop,
            "erase --namespace shop --since 1h --field mail --reason r --yes",
        ),
    );
    assert!(payload()["mail"].is_null() && payload()["url"].is_string());
    expect(
        0,
        &run(
            &relay,
            shop,
            &format!("erase {first} --payload --reason r --yes"),
        ),
    );
    assert_eq!(
        Vec::from_iter(payload().as_object().unwrap().keys()),
        ["Erased"]
    );
}

#[test]
fn terminal_does_not_show_the_text_and_asks_also_after_a_pipe() {
    let dir = tempfile::tempdir().unwrap();
    let agent = Agent::start(&dir.path().join("data"));
    agent.ok(&["publish", "T", "X", "--key", TEXT]);
    let command = agent.client(&words("erase --text-file - --reason leak"));
    let start = || {
        let mut terminal = Terminal::start(&command, 40, 160);
        terminal.wait_for("which is not shown");
        terminal.press(TEXT);
        terminal
    };
    let mut interrupted = start();
    interrupted.signal(Signal::INT);
    assert_eq!(interrupted.wait().code(), Some(1));
    interrupted.assert_restored();

    let mut declined = start();
    declined.press("\n\u{4}");
    declined.wait_for("[y/N]");
    declined.press("n\n");
    assert_eq!(declined.wait().code(), Some(1));
    assert!(!declined.text().contains(TEXT), "{}", declined.text());
    assert!(agent.ok(&["history", "T"]).contains(TEXT));

    let mut piped = Command::new("sh");
    piped.args(["-c", "echo \"$TEXT\" | \"$@\"", "sh"]);
    piped.arg(command.get_program()).args(command.get_args());
    piped.env("TEXT", TEXT).env("TIDINGS_ADDR", &agent.address);
    let mut confirmed = Terminal::start(&piped, 40, 160);
    confirmed.wait_for("[y/N]");
    confirmed.press("y\n");
    confirmed.wait_for("done: erasure");
    assert!(confirmed.wait().success());
    assert!(!agent.ok(&["history", "T"]).contains(TEXT));
}

#[test]
#[ignore = "not quick"]
fn erasure_at_a_follower_is_not_done_while_a_server_is_down() {
    let mut cluster = Cluster::of_three();
    let leader = cluster.leader();
    let [follower, name] = [1, 2].map(|step| ["s1", "s2", "s3"][(leader + step) % 3]);
    cluster
        .server(follower)
        .ok(&["publish", "T", "X", "--key", TEXT]);
    cluster.check_one_history();
    let down = cluster.take(name);
    let (http, peer) = (down.address.clone(), down.peer.clone().unwrap());
    drop(down);

    let line = words("erase --text-file - --reason leak --yes --timeout 4s --output json");
    let stopped = cluster.server(follower).run_with_input(&line, TEXT);
    expect(3, &stopped);
    let status = format!("erase status {}", json_of(&stopped)["Id"]);
    let printed = expect(3, &cluster.server(follower).run(&words(&status)));
    assert!(
        printed.contains(&format!("server {name}: it does not respond")),
        "{printed}"
    );

    cluster.start_again(name, &http, &peer);
    expect(
        0,
        &cluster
            .server(follower)
            .run(&words(&format!("{status} --wait"))),
    );
    assert_eq!(files_with_text(&cluster.data_dir(name)), "");
}
