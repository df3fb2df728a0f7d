//! The last lines of tasks that fail on a real Nomad, whose node deletes their files at once.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use rustix::process::Signal;
use serde_json::{Value, json};
use tidings_interop::{
    Agent, AgentOptions, NomadCluster, RunningProgram, process, request, tidings,
};

use crate::logs::long_run::endpoint::Endpoint;
use crate::logs::long_run::waiting::eventually;
use crate::logs::node::stop;

const DOCUMENT: &str = include_str!("../../../docs/guides/logs.md");
const TOKEN: &str = "management-token-of-the-last-lines-test";

fn failing_job(name: &str) -> String {
    include_str!("../../fixtures/failing.nomad.hcl").replace("NAME", name)
}

/// Runs `tidings` with the management token, and returns its output.
fn manage(server: &Agent, arguments: &[&str]) -> Result<String> {
    let mut command = Command::new(tidings()?);
    command.args(arguments).env("TIDINGS_ADDR", server.url());
    let output = process::output(command.env("TIDINGS_TOKEN", TOKEN))?;
    ensure!(output.status.success(), "{arguments:?}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

fn token_with(server: &Agent, policy: &str) -> Result<String> {
    let token = manage(
        server,
        &["token", "create", "--policy", policy, "--output", "json"],
    )?;
    let token: Value = serde_json::from_str(&token)?;
    Ok(token["Secret"].as_str().context("no secret")?.to_owned())
}

/// The events with last lines that this token may read, oldest first.
fn outputs(agent: &Agent, token: &str, job: &str) -> Result<Vec<Value>> {
    let target = format!("/v1/history?after=0&topic=TaskOutput:{job}");
    let page = request(
        agent.address(),
        "GET",
        &target,
        &[("X-Nomad-Token", token)],
        b"",
    )?
    .json()?;
    let frames = page["Frames"].as_array().context("no frames")?.iter();
    Ok(frames.map(|frame| frame["Events"][0].clone()).collect())
}

/// Waits for the events of both runs of a job, and checks them.
fn await_both_runs(agent: &Agent, job: &str) -> Result<Vec<Value>> {
    let events = eventually(|| {
        let events = outputs(agent, TOKEN, job)?;
        ensure!(events.len() >= 2, "{events:?}");
        Ok(events)
    })?;
    let facts = |event: &Value| {
        let output = &event["Payload"]["TaskOutput"];
        json!([
            output["Task"],
            output["ExitCode"],
            output["Failed"],
            output["Truncated"]
        ])
    };
    let expected = [
        json!(["main", 3, false, true]),
        json!(["main", 3, true, true]),
    ];
    assert_eq!(events.iter().map(facts).collect::<Vec<_>>(), expected);
    let output = &events[1]["Payload"]["TaskOutput"];
    let numbers: Vec<String> = (151..=200).map(|number| number.to_string()).collect();
    assert_eq!(output["Stdout"], numbers.join("\n"));
    let stderr = output["Stderr"].as_str().unwrap_or_default();
    assert!(
        stderr.ends_with(&format!("cannot read <{job}>\nwithout a line feed")),
        "{stderr}"
    );
    Ok(events)
}

/// Waits until the collector with this data directory has listed the allocations and has this status of last lines.
fn await_status(data_dir: &Path, last_lines: impl Fn(&Value) -> bool) -> Result<()> {
    eventually(|| {
        let status: Value = serde_json::from_slice(&fs::read(data_dir.join("status.json"))?)?;
        ensure!(
            status["listed_at"] != 0 && status["events_flow"] == true,
            "{status}"
        );
        ensure!(last_lines(&status["last_lines"]), "{status}");
        Ok(())
    })
}

#[test]
fn last_lines_reach_timeline_and_chat_once_and_only_with_the_setting() -> Result<()> {
    let nomad = NomadCluster::start_with_full_disk()?;
    let folder = tempfile::tempdir()?;
    let path = |name: &str| folder.path().join(name);
    let settings = |name: &str, more: &str| -> Result<_> {
        let (alloc_dir, address) = (nomad.alloc_dir(), nomad.node_address()?);
        let text = format!(
            "[logs]\nalloc_dir = {alloc_dir:?}\nnomad_addr = {address:?}\ndata_dir = {:?}\n{more}",
            path(name)
        );
        fs::write(path(&format!("{name}.toml")), text)?;
        Ok(path(&format!("{name}.toml")))
    };

    // One collector ships directly, inside an agent with a timeline of its own.
    let direct = format!(
        "[logs.last_lines]\n[logs.direct]\nto = \"file\"\npath = {:?}\n",
        path("lines")
    );
    let embedding = Agent::start_with(AgentOptions {
        config: format!("[nomad]\ntask_logs = {:?}\n", settings("direct", &direct)?),
        token: Some(TOKEN.to_owned()),
        ..AgentOptions::default()
    })?;

    // Another one configures Vector, and publishes through a relay.
    let server = Agent::start_with(AgentOptions {
        config: "[delivery]\nallow = [\"127.0.0.0/8\"]\n".to_owned(),
        token: Some(TOKEN.to_owned()),
        ..AgentOptions::default()
    })?;
    let agent_token = token_with(&server, "agent")?;
    fs::write(path("token"), &agent_token)?;
    let relay = Agent::start_with(AgentOptions {
        config: format!("[relay]\nservers = [\"{}\"]\n", server.address()),
        token: Some(agent_token),
        ..AgentOptions::default()
    })?;
    let chat = Endpoint::start()?;
    manage(
        &server,
        &[
            "webhook",
            "add",
            &chat.url(),
            "--format",
            "slack",
            "--topic",
            "TaskOutput",
        ],
    )?;
    let start_with_vector = |more: &str| {
        let config = settings("vector", &format!("out = {:?}\n{more}", path("out")))?;
        RunningProgram::start(
            Command::new(tidings()?)
                .args(["logs", "run", "--config"])
                .arg(config),
        )
    };
    let enabled = format!(
        "gaps_to = {:?}\ngaps_token_file = {:?}\n[logs.last_lines]\n",
        relay.url(),
        path("token")
    );
    let collector = start_with_vector(&enabled)?;
    for name in ["direct", "vector"] {
        await_status(&path(name), Value::is_object)?;
    }

    let await_both_runs = |agent: &Agent, job: &str| {
        await_both_runs(agent, job).with_context(|| {
            let status = |name| fs::read_to_string(path(name).join("status.json"));
            let [direct, vector] = ["direct", "vector"].map(|it| status(it).unwrap_or_default());
            let listed = nomad.get(&format!("/v1/job/{job}/allocations"));
            let tasks = &listed.unwrap_or_default()[0]["TaskStates"];
            format!("the job {job} has the tasks {tasks}\ndirect: {direct}\nvector: {vector}")
        })
    };
    nomad.apply(&["job", "run"], &failing_job("first"))?;
    await_both_runs(&embedding, "first")?;
    let events = await_both_runs(&server, "first")?;
    let allocation = events[1]["Key"].as_str().context("no key")?;
    // The node can report the task's last event before the allocation's status.
    eventually(|| {
        let listed = nomad.get(&format!("/v1/allocation/{allocation}"))?;
        ensure!(listed["ClientStatus"] == "failed", "{listed}");
        Ok(())
    })?;
    nomad.wait_until("the deletion of the logs", |it| {
        !it.alloc_dir().join(allocation).exists()
    })?;
    let mut messages = Vec::new();
    eventually(|| {
        messages.extend(
            chat.take_requests()
                .into_iter()
                .map(|it| it.body["text"].to_string()),
        );
        ensure!(messages.len() == 2, "{messages:?}");
        Ok(())
    })?;
    for text in ["Error: ", r"\n200\n```", r"without a line feed\n```"] {
        assert!(messages[1].contains(text), "{}", messages[1]);
    }

    // The documented rule hides the lines.
    let rule = DOCUMENT
        .split_once("[[rules]]")
        .and_then(|it| it.1.split_once("```"));
    let reader = "[[rules]]\nnamespace = \"*\"\npermissions = [\"read\"]\n";
    let hidden = format!(
        "{reader}[[rules]]{}",
        rule.context("the page has no rule")?.0
    );
    for (name, policy, visible) in [("reader", reader, 2), ("hidden", &hidden, 0)] {
        fs::write(path("policy.toml"), policy)?;
        manage(
            &server,
            &[
                "policy",
                "put",
                name,
                &path("policy.toml").to_string_lossy(),
            ],
        )?;
        assert_eq!(
            outputs(&relay, &token_with(&server, name)?, "first")?.len(),
            visible
        );
    }

    // After a crash, Nomad still lists the failure.
    await_status(&path("vector"), |it| it["published"] == 2)?;
    collector.signal(Signal::KILL)?;
    collector.finish()?;
    fs::remove_file(path("vector/status.json"))?;
    let collector = start_with_vector(&enabled)?;
    await_status(&path("vector"), Value::is_object)?;
    nomad.apply(&["job", "run"], &failing_job("second"))?;
    await_both_runs(&server, "second")?;
    await_status(&path("vector"), |it| {
        it["published"] == 4 && it["dropped"] == json!({})
    })?;
    assert_eq!(outputs(&server, TOKEN, "first")?.len(), 2);
    stop(collector)?;

    // Without the table, no line leaves the node or stays on its disk.
    let shipping = format!(
        "{}[logs.direct]\nto = \"file\"\npath = {:?}\n",
        enabled.replace("[logs.last_lines]\n", ""),
        path("more")
    );
    let collector = start_with_vector(&shipping)?;
    await_status(&path("vector"), Value::is_null)?;
    nomad.apply(&["job", "run"], &failing_job("third"))?;
    await_both_runs(&embedding, "third")?;
    stop(collector)?;
    assert_eq!(outputs(&server, TOKEN, "third")?, [] as [Value; 0]);
    assert!(!path("vector/last-lines").exists());
    Ok(())
}
