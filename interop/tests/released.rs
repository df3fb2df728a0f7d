//! Compatibility with released versions: their data directories can be opened, and their interfaces still exist.
//!
//! `fixtures/released/` has a folder for each of these releases. It contains two data directories that the release
//! wrote, one until it stopped and one until it was killed, their contents, and a list of its interfaces. Since
//! a1f3115, it also has a snapshot file. With 661d00c, most frames are in an archive beside each data directory.
//! The programs for released Rust clients are in `crates/http/client/tests/released`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use flate2::read::GzDecoder;
use rustix::process::Signal;
use serde::Deserialize;
use serde_json::{Value, json};
use tempfile::TempDir;
use tidings_interop::cluster::wait_within;
use tidings_interop::{
    Agent, AgentOptions, Namespace, RunningProgram, path_from_env, request, tidings,
};

/// The commit of a release, and the format of its data directories.
#[derive(Clone, Copy)]
struct Release(&'static str, &'static str);

const FIRST: Release = Release("92a82fe", "tidings data 1\n");
const SECOND: Release = Release("a1f3115", "tidings data 2\n");
const THIRD: Release = Release("661d00c", "tidings data 3\n");

/// The token of the agents in these tests.
const TOKEN: &str = "4f6e20746f6b656e20666f722074657374";

impl Release {
    fn file(self, name: &str) -> PathBuf {
        let releases = Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures/released");
        releases.join(self.0).join(name)
    }

    fn decompress(self, name: &str) -> Result<Vec<u8>> {
        let mut content = Vec::new();
        GzDecoder::new(fs::File::open(self.file(name))?).read_to_end(&mut content)?;
        Ok(content)
    }

    fn contents(self) -> Result<Contents> {
        let mut contents: Value = serde_json::from_slice(&self.decompress("want.json.gz")?)?;
        // The file of 661d00c has the responses as the server sent them.
        if let Some(webhooks) = contents["webhooks"].as_str() {
            contents["webhooks"] = serde_json::from_str::<Value>(webhooks)?["Webhooks"].take();
            contents["timeline"] = contents["status"]["Timeline"]["Id"].take();
            contents["settings"] = contents["status"]["Settings"].take();
            contents["access"] =
                json!({ "policies": contents["policies"], "token": contents["token of team-a"] });
        }
        Ok(serde_json::from_value(contents)?)
    }

    /// Unpacks a data directory to `data` in a new folder.
    fn unpack(self, archive: &str) -> Result<TempDir> {
        let folder = tempfile::tempdir()?;
        let unpacked = Command::new("tar")
            .arg("-xzf")
            .arg(self.file(archive))
            .arg("-C")
            .arg(folder.path())
            .status()
            .context("cannot run tar")?;
        ensure!(unpacked.success(), "cannot unpack {archive}: {unpacked}");
        Ok(folder)
    }
}

/// The contents of both data directories.
#[derive(Deserialize)]
struct Contents {
    history: Vec<Value>,
    state: Vec<Value>,
    webhooks: Vec<Value>,
    timeline: String,
    settings: Value,
    access: Option<Access>,
    /// The head of the chain of digests.
    head: Option<Value>,
    /// The JSON that commands printed, by their arguments.
    #[serde(default)]
    answers: BTreeMap<String, Value>,
    #[serde(rename = "secret of the inbox alerts")]
    inbox_secret: Option<String>,
}

#[derive(Deserialize)]
struct Access {
    policies: Value,
    /// May read and publish in the namespace `team-a`.
    token: String,
}

/// The fields of a webhook that describe its progress, not its configuration.
const WEBHOOK_PROGRESS: [&str; 5] = ["Failing", "Index", "Lag", "Rate", "State"];

/// Builds a library that sets the clock to an hour after the newest frame. With the real clock, the fixture's IDs would
/// expire after a day, its webhooks would give up after three, and retention would remove its frames after seven.
fn build_clock_shift(folder: &Path, expected: &Contents) -> Result<String> {
    let newest = expected.history.last().context("the history is empty")?;
    let time = newest["Events"][0]["Time"].as_str().context("no time")?;
    let age = jiff::Timestamp::now().as_second() - time.parse::<jiff::Timestamp>()?.as_second();
    let library = folder.join("shift_clock.so");
    let built = Command::new("cc")
        .args([
            "-shared",
            "-fPIC",
            &format!("-DSECONDS={}", age - 3_600),
            "-o",
        ])
        .arg(&library)
        .arg(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/fixtures/released/shift_clock.c"
        ))
        .arg("-ldl")
        .status()
        .context("cannot run cc")?;
    ensure!(built.success(), "cannot build {library:?}: {built}");
    Ok(library.display().to_string())
}

/// Starts an agent on `data` in this folder. It cannot reach the ports that the old webhooks name.
fn start(folder: &Path, expected: &Contents) -> Result<Agent> {
    start_with(folder, expected, "")
}

/// Like [`start`], with further keys of `[store]`, and further sections.
fn start_with(folder: &Path, expected: &Contents, more: &str) -> Result<Agent> {
    let segment_bytes = &expected.settings["segment_bytes"];
    Agent::start_with(AgentOptions {
        config: format!(
            "[delivery]\nallow = []\n[store]\nsegment_bytes = \"{segment_bytes}B\"\n{more}"
        ),
        data_dir: Some(folder.join("data")),
        token: Some(TOKEN.to_owned()),
        variables: vec![("LD_PRELOAD".into(), build_clock_shift(folder, expected)?)],
        ..AgentOptions::default()
    })
}

/// Starts an agent on this data directory and compares what it has with the expected contents.
fn check_data_dir(release: Release, archive: &str) -> Result<()> {
    let folder = release.unpack(archive)?;
    let expected = release.contents()?;
    let agent = start(folder.path(), &expected)?;
    let format = fs::read_to_string(folder.path().join("data/format"))?;
    assert_eq!(format, release.1, "the release can still open it");

    let status = agent.get_json("/v1/status")?;
    assert_eq!(status["Timeline"]["Id"], expected.timeline.as_str());
    assert_eq!(status["Settings"], expected.settings);

    check_indexes(&agent, &folder.path().join("data"), &expected)?;
    check_contents(&agent, expected)
}

/// Every sealed segment gets an index, outside of the folder that the release reads, and counts stay exact.
fn check_indexes(agent: &Agent, data: &Path, expected: &Contents) -> Result<()> {
    let count_files = |folder: &str, ending: &str| {
        let files = fs::read_dir(data.join(folder))
            .into_iter()
            .flatten()
            .flatten();
        files
            .filter(|file| file.path().extension().is_some_and(|it| it == ending))
            .count()
    };
    // The directory of the first release has only an active segment.
    assert_eq!(
        agent.request("POST", "/v1/history/head", &[], b"")?.status,
        200
    );
    let sealed = (count_files("history", "ndjson") - 1).max(1);
    let deadline = Instant::now() + Duration::from_secs(60);
    while count_files("index", "index") < sealed {
        ensure!(Instant::now() < deadline, "the segments got no indexes");
        std::thread::sleep(Duration::from_millis(20));
    }
    let events = expected
        .history
        .iter()
        .filter_map(|frame| frame["Events"].as_array());
    let before = expected
        .history
        .last()
        .and_then(|frame| frame["Index"].as_u64());
    let target = format!(
        "/v1/history/count?namespace=*&before={}",
        before.unwrap_or(0) + 1
    );
    assert_eq!(agent.get_json(&target)?["Total"], events.flatten().count());
    Ok(())
}

fn check_history_and_state(agent: &Agent, expected: &Contents) -> Result<()> {
    let mut stream = agent.stream("/v1/event/stream?from=beginning&namespace=*")?;
    for frame in &expected.history {
        assert_eq!(&stream.next_frame()?, frame);
    }
    assert_eq!(
        agent.get_json("/v1/state/Service?per_page=1000&namespace=*")?,
        Value::from(expected.state.clone())
    );
    Ok(())
}

fn check_contents(agent: &Agent, expected: Contents) -> Result<()> {
    check_history_and_state(agent, &expected)?;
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
    if let Some(head) = expected.head {
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("head.json");
        fs::write(&file, head.to_string())?;
        let (url, file) = (agent.url(), file.to_string_lossy());
        printed(&[
            "verify",
            "--against",
            &file,
            "--addr",
            &url,
            "--token",
            TOKEN,
        ])?;
    }
    expected
        .access
        .map_or(Ok(()), |access| check_access(agent, &access))
}

/// The team's token has its rights and no others, and the ID of its event is still known.
fn check_access(agent: &Agent, access: &Access) -> Result<()> {
    let policies = agent.get_json("/v1/policies")?;
    assert_eq!(
        policies["Policies"][0]["Name"],
        access.policies["Policies"][0]["Name"]
    );
    let publish = |namespace: &str| {
        let event =
            json!({"Topic": "Deploy", "Type": "Done", "Namespace": namespace, "Id": "of-team-a"});
        let headers = [
            ("X-Nomad-Token", &*access.token),
            ("Content-Type", "application/json"),
        ];
        let body = json!({ "Events": [event] }).to_string();
        request(
            agent.address(),
            "POST",
            "/v1/events",
            &headers,
            body.as_bytes(),
        )
    };
    let repeated = publish("team-a")?.json()?;
    assert_eq!(
        (&repeated["Index"], &repeated["Duplicate"]),
        (&json!(718), &json!(true))
    );
    assert_eq!(publish("default")?.status, 403);
    Ok(())
}

/// Its history also gets indexes.
#[test]
fn data_directory_of_a_stopped_older_release_opens() -> Result<()> {
    check_data_dir(FIRST, "stopped.tar.gz")?;
    check_data_dir(SECOND, "stopped.tar.gz")
}

#[test]
fn data_directory_of_a_killed_older_release_opens() -> Result<()> {
    check_data_dir(FIRST, "killed.tar.gz")?;
    check_data_dir(SECOND, "killed.tar.gz")
}

#[test]
fn older_data_directory_keeps_its_format_until_it_is_compressed_and_archived() -> Result<()> {
    check_tiers(FIRST, "stopped.tar.gz")?;
    check_tiers(SECOND, "killed.tar.gz")
}

fn check_tiers(release: Release, archive: &str) -> Result<()> {
    let folder = release.unpack(archive)?;
    let (data, bucket) = (folder.path().join("data"), folder.path().join("bucket"));
    let count_files = |ending: &str| -> Result<usize> {
        let pattern = format!("{}/history/*.{ending}", data.display());
        Ok(glob::glob(&pattern)?.count())
    };
    // Runs an agent until the history has these numbers of plain and compressed segments.
    let run = |more: &str, is_done: &dyn Fn(usize, usize) -> bool| -> Result<String> {
        let config = format!("plain_history_bytes = \"0B\"\n{more}");
        let mut agent = start_with(folder.path(), &release.contents()?, &config)?;
        agent
            .request("POST", "/v1/history/head", &[], b"")?
            .json()?;
        // An upload waits for the indexer, which gets little time on a busy machine.
        wait_within(Duration::from_secs(360), &config, || {
            Ok(is_done(count_files("ndjson")?, count_files("zst")?).then_some(()))
        })?;
        // After a start, few frames are in memory.
        agent.stop()?;
        agent.restart()?;
        check_contents(&agent, release.contents()?)?;
        agent.stop()?;
        printed(&["verify", "--data-dir", &data.to_string_lossy()])?;
        Ok(fs::read_to_string(data.join("format"))?)
    };
    assert_eq!(run("", &|_, _| true)?, release.1);
    assert_eq!(count_files("zst")?, 0);
    let compress = "history_compression = \"zstd\"\n";
    let format = run(compress, &|plain, compressed| plain <= 1 && compressed > 0)?;
    assert_eq!(format, "tidings data 3\n");
    fs::create_dir(&bucket)?;
    fs::write(bucket.join("tidings-archive"), "")?;
    let archive = format!("[archive]\nurl = {bucket:?}\nlocal_bytes = \"1B\"\n");
    run(&archive, &|plain, compressed| plain + compressed <= 1).map(drop)
}

/// The section that names the archive of 661d00c in this folder.
fn archive_section(folder: &Path) -> String {
    format!("[archive]\nurl = {:?}\n", folder.join("archive"))
}

/// Starts an agent on `data` and `archive` in this folder, and compares what it has with the contents of 661d00c.
fn check_archived(folder: &Path) -> Result<Agent> {
    let expected = THIRD.contents()?;
    let agent = start_with(folder, &expected, &archive_section(folder))?;
    for (arguments, answer) in &expected.answers {
        let more = format!("--output json --token {TOKEN} --addr {}", agent.url());
        let arguments: Vec<&str> = arguments.split(' ').chain(more.split(' ')).collect();
        let mut now: Value = serde_json::from_str(&printed(&arguments)?)?;
        // The killed directory has a further frame, and the agent adds its own.
        if answer.get("Newest").is_some() {
            ensure!(now["Newest"].as_u64() >= answer["Newest"].as_u64(), "{now}");
            now["Newest"] = answer["Newest"].clone();
        }
        assert_eq!(&now, answer, "{arguments:?}");
    }
    assert_eq!(expected.answers.len(), 3);
    let secret = format!(
        "Bearer {}",
        expected.inbox_secret.as_ref().context("no secret")?
    );
    check_contents(&agent, expected)?;
    check_alert(&agent, &secret)?;
    Ok(agent)
}

/// The inbox accepts its secret, and knows that the alert of the last frames is firing.
fn check_alert(agent: &Agent, authorization: &str) -> Result<()> {
    let history = || -> Result<Vec<Value>> {
        let page = agent.get_json("/v1/history?topic=Alert&after=0")?;
        let frames = page["Frames"].as_array().context("no frames")?;
        Ok(frames.iter().map(|it| it["Events"][0].clone()).collect())
    };
    let firing = history()?.remove(0);
    let key = firing["Key"].as_str().context("no key")?;
    for status in ["firing", "resolved"] {
        let alert = json!({ "status": status, "labels": firing["Payload"]["Labels"],
            "startsAt": firing["Time"], "endsAt": "2026-12-26T00:00:00Z", "fingerprint": key.rsplit('/').next() });
        let body = json!({ "version": "4", "status": status, "alerts": [alert] }).to_string();
        let headers = [
            ("Authorization", authorization),
            ("Content-Type", "application/json"),
        ];
        let response = request(
            agent.address(),
            "POST",
            "/v1/inbox/alerts",
            &headers,
            body.as_bytes(),
        )?;
        assert_eq!(response.status, 200, "{}", response.text());
    }
    let events = history()?;
    let events: Vec<_> = events
        .iter()
        .map(|it| json!([it["Type"], it["Key"]]))
        .collect();
    assert_eq!(
        events,
        [json!(["AlertFiring", key]), json!(["AlertResolved", key])]
    );
    Ok(())
}

#[test]
fn archived_data_directory_of_an_older_release_opens() -> Result<()> {
    for archive in ["stopped.tar.gz", "killed.tar.gz"] {
        let (folder, expected) = (THIRD.unpack(archive)?, THIRD.contents()?);
        let mut agent = check_archived(folder.path())?;
        let status = agent.get_json("/v1/status")?;
        assert_eq!(status["Timeline"]["Id"], expected.timeline.as_str());
        assert_eq!(status["Settings"], expected.settings);
        agent.await_log("teams have no quotas", 1)?;
        agent.await_log("set hide.credentials = true", 1)?;
        agent.stop()?;
        let path = |name: &str| folder.path().join(name).display().to_string();
        assert_eq!(fs::read_to_string(path("data/format"))?, THIRD.1);
        printed(&["verify", "--data-dir", &path("data")])?;
        printed(&["archive", "verify", "--url", &path("archive")])?;
    }
    Ok(())
}

#[test]
fn snapshot_file_of_an_older_release_is_restored_with_its_archive() -> Result<()> {
    let folder = THIRD.unpack("stopped.tar.gz")?;
    fs::remove_dir_all(folder.path().join("data"))?;
    check_archived(restore_in(folder, THIRD)?.path()).map(drop)
}

#[test]
fn archive_of_an_older_release_starts_a_lost_cluster() -> Result<()> {
    let (folder, expected) = (THIRD.unpack("stopped.tar.gz")?, THIRD.contents()?);
    let path = |name: &str| folder.path().join(name).display().to_string();
    fs::remove_dir_all(path("data"))?;
    printed(&[
        "archive",
        "restore",
        "--url",
        &path("archive"),
        "--data-dir",
        &path("data"),
    ])?;
    let agent = start_with(folder.path(), &expected, &archive_section(folder.path()))?;
    check_history_and_state(&agent, &expected)
}

/// Restores the snapshot file of a1f3115 to `data` in a new folder.
fn restore() -> Result<TempDir> {
    restore_in(tempfile::tempdir()?, SECOND)
}

fn restore_in(folder: TempDir, release: Release) -> Result<TempDir> {
    let path = |name: &str| folder.path().join(name).display().to_string();
    fs::write(path("old.snap"), release.decompress("snapshot.snap.gz")?)?;
    printed(&[
        "snapshot",
        "restore",
        &path("old.snap"),
        "--data-dir",
        &path("data"),
    ])?;
    Ok(folder)
}

#[test]
fn snapshot_file_of_an_older_release_is_restored() -> Result<()> {
    let folder = restore()?;
    let mut expected = SECOND.contents()?;
    // The file was saved before this webhook had recorded its progress past the last frame.
    expected.webhooks[0]["Index"] = json!(718);
    check_contents(&start(folder.path(), &expected)?, expected)
}

/// Writes a configuration for 92a82fe, which opens every port that this release left without protection.
fn open_configuration(folder: &Path) -> Result<String> {
    let token = folder.join("token");
    fs::write(&token, TOKEN)?;
    fs::set_permissions(&token, Permissions::from_mode(0o644))?;
    Ok(format!(
        "[http]\ntoken_file = {token:?}\n[server]\nenabled = true\nbootstrap_expect = 1\n\
         [peers]\naddress = \"0.0.0.0:7481\"\nadvertise = \"127.0.0.1:7481\"\n\
         [serf]\nbind = \"0.0.0.0:7946\"\nadvertise = \"127.0.0.1:7946\"\nrpc_addr = \"0.0.0.0:7373\"\n\
         [gluster]\nudp = [\"0.0.0.0:24009\"]\n"
    ))
}

/// Checks that configuration with `data` in this folder. Returns the errors and warnings.
fn check_open_configuration(folder: &Path) -> Result<(bool, String)> {
    let file = folder.join("open.toml");
    fs::write(&file, open_configuration(folder)?)?;
    let output = Command::new(tidings()?)
        .args([
            "config",
            "check",
            "--quiet",
            "--http",
            "0.0.0.0:7480",
            "--config",
        ])
        .arg(file)
        .arg("--data-dir")
        .arg(folder.join("data"))
        .output()?;
    Ok((output.status.success(), String::from_utf8(output.stderr)?))
}

#[test]
fn unprotected_ports_of_the_first_release_start_with_warnings() -> Result<()> {
    // Nothing can reach the ports in this namespace.
    let namespace = Namespace::new()?;
    let _inside = namespace.enter()?;
    let loopback = Command::new(path_from_env("TIDINGS_IP")?)
        .args(["link", "set", "lo", "up"])
        .status()?;
    ensure!(loopback.success(), "cannot enable the loopback interface");

    let folder = FIRST.unpack("stopped.tar.gz")?;
    let file = folder.path().join("open.toml");
    // Compression changes the data format, so that it no longer shows the release.
    for more in ["", "[store]\nlog_compression = \"lz4\"\n", ""] {
        fs::write(&file, open_configuration(folder.path())? + more)?;
        let agent = RunningProgram::start(
            Command::new(tidings()?)
                .args([
                    "agent",
                    "--node",
                    "old",
                    "--http",
                    "0.0.0.0:7480",
                    "--config",
                ])
                .arg(&file)
                .arg("--data-dir")
                .arg(folder.path().join("data")),
        )?;
        let publish = ["publish", "Test", "Told", "--retry", "60", "--token", TOKEN];
        let published = printed(&[&publish[..], &["--addr", "127.0.0.1:7480"]].concat());
        agent.signal(Signal::TERM)?;
        let ended = agent.finish()?;
        let log = ended.lines.join("\n") + &ended.stderr;
        published.with_context(|| log.clone())?;
        for setting in ["peers.address", "serf.bind", "serf.rpc_addr", "gluster.udp"] {
            let warning = format!("{setting}: anyone who can");
            ensure!(log.contains(&warning), "no warning about {setting}: {log}");
        }
        ensure!(
            log.contains("mode 644"),
            "no warning about the token: {log}"
        );
    }
    let format = fs::read_to_string(folder.path().join("data/format"))?;
    assert_ne!(format, FIRST.1);
    Ok(())
}

#[test]
fn unprotected_ports_of_later_installations_are_refused() -> Result<()> {
    let first = FIRST.unpack("killed.tar.gz")?;
    let (is_valid, warnings) = check_open_configuration(first.path())?;
    ensure!(
        is_valid && warnings.contains("tidings 0.1.0 created"),
        "{warnings}"
    );
    // No release has allowed this port without a token.
    let data = first.path().join("data").display().to_string();
    let open_api = printed(&[
        "config",
        "check",
        "--http",
        "0.0.0.0:7480",
        "--data-dir",
        &data,
    ]);
    ensure!(open_api.is_err_and(|error| error.to_string().contains("no token protects it")));

    // Without compression, a new directory has the same format as one of the first release.
    let uncompressed = tempfile::tempdir()?;
    Agent::start_with(AgentOptions {
        config: "[store]\nlog_compression = \"none\"\nhistory_compression = \"none\"\n".to_owned(),
        data_dir: Some(uncompressed.path().join("data")),
        ..AgentOptions::default()
    })?
    .stop()?;
    let (empty, second) = (tempfile::tempdir()?, SECOND.unpack("stopped.tar.gz")?);
    for (name, folder) in [
        ("empty", empty),
        ("a1f3115", second),
        ("661d00c", THIRD.unpack("stopped.tar.gz")?),
        ("uncompressed", uncompressed),
        ("restored", restore()?),
    ] {
        let (is_valid, errors) = check_open_configuration(folder.path())?;
        ensure!(
            !is_valid && errors.contains("peers.insecure = true"),
            "{name}: {errors}"
        );
    }
    Ok(())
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
    check_interfaces(FIRST)?;
    check_interfaces(SECOND)?;
    check_interfaces(THIRD)
}

fn check_interfaces(release: Release) -> Result<()> {
    let released: Interfaces = serde_json::from_slice(&fs::read(release.file("surface.json"))?)?;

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
    // One metric exists only after the first event.
    let metrics = wait_within(Duration::from_secs(60), "an event to be counted", || {
        let json = [("Content-Type", "application/json")];
        agent.request("POST", "/v1/events", &json, br#"{"Topic":"T","Type":"A"}"#)?;
        let metrics = agent.request("GET", "/v1/metrics", &[], b"")?.text();
        Ok(metrics.contains("tidings_events_total").then_some(metrics))
    })?;
    let names: BTreeSet<String> = metrics
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next())
        .map(str::to_owned)
        .collect();
    let absent: Vec<_> = released.metrics.difference(&names).collect();
    assert!(absent.is_empty(), "missing metrics: {absent:?}");
    Ok(())
}
