//! Compatibility with released versions: their data directories can be opened, and their interfaces still exist.
//!
//! `fixtures/released/` has a folder for each of these releases. It contains two data directories that the release
//! wrote, one until it stopped and one until it was killed, their contents, and a list of its interfaces.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use flate2::read::GzDecoder;
use serde::Deserialize;
use serde_json::Value;
use tidings_interop::{Agent, AgentOptions, tidings};

fn release(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("fixtures/released/92a82fe")
        .join(file)
}

/// The contents of both data directories.
#[derive(Deserialize)]
struct Contents {
    history: Vec<Value>,
    state: Vec<Value>,
    webhooks: Vec<Value>,
    timeline: String,
    settings: Value,
}

fn contents() -> Result<Contents> {
    let mut text = String::new();
    GzDecoder::new(std::fs::File::open(release("want.json.gz"))?).read_to_string(&mut text)?;
    Ok(serde_json::from_str(&text)?)
}

/// The fields of a webhook that describe its progress, not its configuration.
const WEBHOOK_PROGRESS: [&str; 5] = ["Failing", "Index", "Lag", "Rate", "State"];

/// Starts an agent on this data directory and compares what it has with the expected contents.
fn check_data_dir(archive: &str) -> Result<()> {
    let folder = tempfile::tempdir()?;
    let unpacked = Command::new("tar")
        .arg("-xzf")
        .arg(release(archive))
        .arg("-C")
        .arg(folder.path())
        .status()
        .context("cannot run tar")?;
    ensure!(unpacked.success(), "cannot unpack {archive}: {unpacked}");
    let agent = Agent::start_with(AgentOptions {
        data_dir: Some(folder.path().join("data")),
        ..AgentOptions::default()
    })?;
    let expected = contents()?;
    let format = std::fs::read_to_string(folder.path().join("data/format"))?;
    assert_eq!(format, "tidings data 1\n", "the release can still open it");

    let status = agent.get_json("/v1/status")?;
    assert_eq!(status["Timeline"]["Id"], expected.timeline.as_str());
    assert_eq!(status["Settings"], expected.settings);

    let mut stream = agent.stream("/v1/event/stream?from=beginning&namespace=*")?;
    for frame in &expected.history {
        assert_eq!(&stream.next_frame()?, frame);
    }
    assert_eq!(
        agent.get_json("/v1/state/Service?per_page=1000&namespace=*")?,
        Value::from(expected.state)
    );

    let webhooks = agent.get_json("/v1/webhooks")?;
    for old in &expected.webhooks {
        let new = webhooks["Webhooks"]
            .as_array()
            .and_then(|all| all.iter().find(|new| new["Name"] == old["Name"]))
            .with_context(|| format!("the webhook {} is missing", old["Name"]))?;
        for (field, value) in old.as_object().context("a webhook is an object")? {
            if !WEBHOOK_PROGRESS.contains(&field.as_str()) {
                assert_eq!(&new[field], value, "{field} of the webhook {}", old["Name"]);
            }
        }
        assert!(new["Index"].as_u64() >= old["Index"].as_u64(), "{new}");
    }
    Ok(())
}

#[test]
fn data_directory_of_a_stopped_older_release_opens() -> Result<()> {
    check_data_dir("stopped.tar.gz")
}

#[test]
fn data_directory_of_a_killed_older_release_opens() -> Result<()> {
    check_data_dir("killed.tar.gz")
}

/// All names that programs, scripts and configurations use.
#[derive(Debug, Deserialize)]
struct Interfaces {
    /// Flags of each verb.
    verbs: BTreeMap<String, BTreeSet<String>>,
    /// Parameters of each method and path.
    routes: BTreeMap<String, BTreeSet<String>>,
    settings: BTreeSet<String>,
    metrics: BTreeSet<String>,
}

/// Runs the program and returns its output.
fn printed(arguments: &[&str]) -> Result<String> {
    let output = Command::new(tidings()?).args(arguments).output()?;
    ensure!(
        output.status.success(),
        "tidings {} failed: {}",
        arguments.join(" "),
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?)
}

/// The flags in a help text.
fn flags(help: &str) -> BTreeSet<String> {
    help.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-')
        .filter(|word| word.len() > 2 && word.starts_with("--"))
        .map(|word| word.trim_end_matches('-').to_owned())
        .collect()
}

/// Whether the verb still accepts a flag that its help does not list, because the verb does not use it.
fn is_accepted(verb: &str, flag: &str) -> Result<bool> {
    let mut command = Command::new(tidings()?);
    command.args(verb.split_whitespace());
    let output = command.arg(format!("{flag}=x")).arg("--help").output()?;
    Ok(output.status.success())
}

/// The names of the parameters of each operation in the OpenAPI document, by method and path.
fn routes(document: &Value) -> BTreeMap<String, BTreeSet<String>> {
    let mut routes = BTreeMap::new();
    for (path, operations) in document["paths"].as_object().into_iter().flatten() {
        for (method, operation) in operations.as_object().into_iter().flatten() {
            if operation.get("responses").is_none() {
                continue;
            }
            let parameters = operation["parameters"].as_array().into_iter().flatten();
            let names = parameters
                .filter_map(|one| one["name"].as_str().or(one["$ref"].as_str()))
                .map(str::to_owned)
                .collect();
            routes.insert(format!("{} {path}", method.to_uppercase()), names);
        }
    }
    routes
}

/// The dotted names of all values in a table.
fn settings(table: &toml::Table, prefix: &str, names: &mut BTreeSet<String>) {
    for (key, value) in table {
        let name = format!("{prefix}{key}");
        match value {
            toml::Value::Table(inner) => settings(inner, &format!("{name}."), names),
            _ => _ = names.insert(name),
        }
    }
}

/// The names that only the old interfaces have, one line each.
fn missing(
    old: &BTreeMap<String, BTreeSet<String>>,
    new: &BTreeMap<String, BTreeSet<String>>,
) -> Vec<String> {
    let mut missing = Vec::new();
    for (name, parts) in old {
        match new.get(name) {
            None => missing.push(name.clone()),
            Some(now) => {
                missing.extend(parts.difference(now).map(|part| format!("{name}: {part}")))
            }
        }
    }
    missing
}

#[test]
fn released_interfaces_still_exist() -> Result<()> {
    let released: Interfaces =
        serde_json::from_str(&std::fs::read_to_string(release("surface.json"))?)?;

    let mut verbs = BTreeMap::new();
    for verb in released.verbs.keys() {
        let mut arguments: Vec<&str> = verb.split_whitespace().collect();
        arguments.push("--help");
        let mut flags = flags(&printed(&arguments)?);
        for flag in &released.verbs[verb] {
            if !flags.contains(flag) && is_accepted(verb, flag)? {
                flags.insert(flag.clone());
            }
        }
        verbs.insert(verb.clone(), flags);
    }
    assert_eq!(missing(&released.verbs, &verbs), Vec::<String>::new());

    let folder = tempfile::tempdir()?;
    let data_dir = folder.path().join("data");
    let checked = printed(&["config", "check", "--data-dir", &data_dir.to_string_lossy()])?;
    let mut names = BTreeSet::new();
    settings(&checked.parse()?, "", &mut names);
    let absent: Vec<_> = released.settings.difference(&names).collect();
    assert!(absent.is_empty(), "missing settings: {absent:?}");

    let agent = Agent::start_with(AgentOptions {
        arguments: "--server --bootstrap-expect 1 --gossip 127.0.0.1:0 --serf-rpc 127.0.0.1:0"
            .split(' ')
            .map(str::to_owned)
            .collect(),
        has_peers: true,
        ..AgentOptions::default()
    })?;
    let document = agent.get_json("/v1/openapi.json")?;
    assert_eq!(
        missing(&released.routes, &routes(&document)),
        Vec::<String>::new()
    );
    let metrics = agent.request("GET", "/v1/metrics", &[], b"")?.text();
    let names: BTreeSet<String> = metrics
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next())
        .map(str::to_owned)
        .collect();
    let absent: Vec<_> = released.metrics.difference(&names).collect();
    assert!(absent.is_empty(), "missing metrics: {absent:?}");
    Ok(())
}
