//! DuckDB and ClickHouse read a real archive, with the statements of `docs/operating/archive-queries.md` and `deploy/archive`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde::Serialize;
use serde_json::{Value, json};
use tidings_interop::cluster::{wait_for, wait_within};
use tidings_interop::{
    Agent, AgentOptions, ObjectStorage, StorageProgram, path_from_env, process, tidings,
};

use crate::archive::objects::{self, PREFIX};
use crate::archive::servers::{NO_SNAPSHOTS, UPLOAD_TIMEOUT};

const PAGE: &str = include_str!("../../../docs/operating/archive-queries.md");
const DUCKDB_VIEW: &str = include_str!("../../../deploy/archive/duckdb.sql");
const CLICKHOUSE_VIEW: &str = include_str!("../../../deploy/archive/clickhouse.sql");
/// Runs statements in either engine, which downloads no extension.
const PROGRAM: &str = include_str!("../../../bench/src/history/peers.py");

/// Permits a line that is longer than DuckDB accepts by default.
const LIMITS: &str =
    "[limits]\nevent_bytes = \"20MiB\"\ntransaction_bytes = \"20MiB\"\nline_bytes = \"20MiB\"\n";
const LONG_TEXT_BYTES: usize = 17 << 20;

/// Payloads that an engine changes if it parses them, or that look like the frame around them, which has index 5.
const PAYLOADS: [&str; 7] = [
    r#"{"Version":1.10,"Big":123456789012345678901234567890,"Exponent":1E2,"Zero":-0}"#,
    r#"{"Text":"\u00e9 é \/ \" \\ \u0000 \t 😀 \ud83d\ude00 }]}"}"#,
    r#"{"b":1,"a":2,"b":3}"#,
    r#"{"Events":[{"Index":5,"Topic":"T","Payload":{}},{"Index":5,"Topic":"T","Part":2,"Time":"2020-01-01T00:00:00Z"}]}"#,
    r#"{"Index":5,"Events":[]}"#,
    "{}",
    "null",
];

/// The dates in the names of the objects of [`segments`], and whether a query of December has to read each.
const FOLDERS: [(&str, bool); 6] = [
    ("first_date=1969-12-31/last_date=2026-11-30", false),
    ("first_date=2026-11-30/last_date=2026-12-01", true),
    ("first_date=2026-12-10/last_date=2026-12-10", true),
    ("first_date=2026-12-31/last_date=2027-01-02", true),
    ("first_date=2026-10-01/last_date=2027-02-01", true),
    ("first_date=2027-01-01/last_date=9999-01-01", false),
];

/// The time and the payload of each event of a transaction.
type Transaction = Vec<(&'static str, String)>;

/// The transactions of each segment. One payload has a text of this length.
fn segments(text_bytes: usize) -> [Vec<Transaction>; 6] {
    let at = |times: &[&'static str]| {
        times
            .iter()
            .map(|time| vec![(*time, "{}".to_owned())])
            .collect::<Vec<_>>()
    };
    let noon = |payload: &str| ("2026-12-10T12:00:00.123456Z", payload.to_owned());
    let mut unusual = vec![PAYLOADS.map(noon).to_vec()];
    unusual.extend(PAYLOADS.map(|payload| vec![noon(payload)]));
    unusual.push(
        (0..4_096)
            .map(|number| noon(&format!(r#"{{"Index":{number}.0}}"#)))
            .collect(),
    );
    unusual.push(vec![noon(&format!(
        r#"{{"Long":"{}"}}"#,
        "x".repeat(text_bytes)
    ))]);
    [
        at(&["2026-11-30T10:00:00Z", "1969-12-31T23:59:59.5Z"]),
        // The second is still in November in its own time zone.
        at(&["2026-11-30T23:59:59.999999Z", "2026-11-30T19:00:00-05:00"]),
        unusual,
        // The second arrives late.
        at(&["2027-01-02T00:00:00Z", "2026-12-31T23:59:59.999999Z"]),
        at(&[
            "2026-10-01T00:00:00Z",
            "2026-12-20T00:00:00Z",
            "2027-02-01T00:00:00Z",
        ]),
        at(&["2027-01-01T00:00:00Z", "9999-01-01T00:00:00Z"]),
    ]
}

/// An event as a subscriber gets it, with its payload as it was published.
struct Event {
    fields: Value,
    payload: String,
}

impl Event {
    fn text(&self, field: &str) -> &str {
        self.fields[field].as_str().unwrap_or_default()
    }

    /// The text that [`Engine::rows_of`] selects.
    fn row(&self) -> String {
        let keys = self.fields["FilterKeys"].as_array().into_iter().flatten();
        let keys: Vec<_> = keys.filter_map(Value::as_str).collect();
        let fields = "Topic Type Key Namespace Id Node Source Publisher Time".split(' ');
        let fields: Vec<_> = fields.map(|field| self.text(field)).collect();
        let (index, fields, keys) = (&self.fields["Index"], fields.join("|"), keys.join("+"));
        format!("{index}|{fields}|{keys}|{}", self.payload)
    }
}

/// Lets a server with this `[archive]` archive all [`segments`].
fn archive(section: &str, text_bytes: usize) -> Result<(Agent, Vec<Event>)> {
    const NAMES: [&str; 2] = [
        r#""Key":"a\"b\\é,","FilterKeys":["a,","Payload"]"#,
        r#""Namespace":"shop""#,
    ];
    // With a token, the audit log would add an event of today at each seal.
    let agent = Agent::start_with(AgentOptions {
        config: [LIMITS, section, NO_SNAPSHOTS].concat(),
        ..AgentOptions::default()
    })?;
    let (mut payloads, mut newest) = (Vec::new(), 0);
    for (number, transactions) in segments(text_bytes).into_iter().enumerate() {
        for transaction in transactions {
            let names = NAMES[payloads.len() % 2];
            let events = transaction.iter().map(|(time, payload)| {
                format!(r#"{{"Topic":"T","Type":"Type{number}",{names},"Time":"{time}","Payload":{payload}}}"#)
            });
            let line = format!(r#"{{"Events":[{}]}}"#, events.collect::<Vec<_>>().join(","));
            newest = agent.publish_text(&line)?;
            payloads.extend(transaction.into_iter().map(|(_, payload)| payload));
        }
        wait_for("the seal", || {
            let head = agent.request("POST", "/v1/history/head", &[], b"")?;
            Ok(head.json().ok())
        })?;
    }
    wait_within(UPLOAD_TIMEOUT, "the uploads", || {
        let status = agent.get_json("/v1/status")?;
        Ok((status["Archive"]["Newest"] == newest).then_some(()))
    })?;

    let mut stream = agent.stream("/v1/event/stream?index=1&namespace=*")?;
    let mut events = Vec::new();
    for frame in stream.frames(usize::try_from(newest)?)? {
        events.extend_from_slice(
            frame["Events"]
                .as_array()
                .context("a frame has no events")?,
        );
    }
    assert_eq!(events.len(), payloads.len());
    let events = events.into_iter().zip(payloads);
    let events = events.map(|(fields, payload)| Event { fields, payload });
    Ok((agent, events.collect()))
}

/// Erases the payload of frame 6, which is in the third segment. Returns what the command has printed.
fn erase_payload(agent: &Agent, events: &mut [Event], exit_code: i32) -> Result<String> {
    let mut command = Command::new(tidings()?);
    command.args(["erase", "6", "--payload", "--reason", "a test", "--yes"]);
    let output = process::output(command.env("TIDINGS_ADDR", agent.address().to_string()))?;
    let printed = String::from_utf8([output.stdout, output.stderr].concat())?;
    ensure!(output.status.code() == Some(exit_code), "{printed}");
    let mut stream = agent.stream("/v1/event/stream?index=6&namespace=*")?;
    let payload = &stream.frames(1)?[0]["Events"][0]["Payload"];
    ensure!(payload.get("Erased").is_some(), "{payload}");
    let erased = events.iter_mut().find(|it| it.fields["Index"] == 6);
    erased.context("there is no frame 6")?.payload = payload.to_string();
    Ok(printed)
}

/// The statement of the page that contains `text`, without its semicolon.
fn statement(text: &str) -> Result<&'static str> {
    let blocks = PAGE.split("```sql\n").skip(1);
    let mut statements = blocks.filter_map(|block| block.split("\n```").next());
    let found = statements.find(|statement| statement.contains(text));
    let found = found.with_context(|| format!("the page has no statement with {text}"))?;
    Ok(found.trim_end_matches(';'))
}

/// The view that a file creates, without the comment before it and its semicolon.
fn view_in(file: &str) -> Result<&str> {
    let start = file.find("CREATE VIEW").context("the file has no view")?;
    Ok(file[start..].trim_end().trim_end_matches(';'))
}

#[derive(Clone, Copy, Debug, Serialize)]
enum Engine {
    DuckDB,
    ClickHouse,
}

impl Engine {
    /// A query of one text for each event of a table.
    fn rows_of(self, table: &str) -> String {
        let (time, keys) = match self {
            Engine::DuckDB => (
                "strftime(Time, '%Y-%m-%dT%H:%M:%S.%fZ')",
                "coalesce(array_to_string(FilterKeys, '+'), '')",
            ),
            Engine::ClickHouse => (
                "concat(replaceOne(toString(Time), ' ', 'T'), 'Z')",
                "arrayStringConcat(FilterKeys, '+')",
            ),
        };
        format!(
            r#"SELECT concat_ws('|', "Index", Topic, Type, Key, Namespace, Id, Node, Source, coalesce(Publisher, ''),
                {time}, {keys}, Payload) FROM {table}"#
        )
    }

    /// Runs `setup` and then `queries` in a new folder. Returns the sorted rows of each query.
    fn run<const N: usize>(self, setup: &[&str], queries: [&str; N]) -> Result<[Vec<String>; N]> {
        let folder = tempfile::tempdir()?;
        let job = json!({"engine": self, "setup": setup, "queries": &queries[..], "rounds": 0, "seconds": 0});
        fs::write(folder.path().join("job.json"), job.to_string())?;
        let package = path_from_env(match self {
            Engine::DuckDB => "TIDINGS_DUCKDB",
            Engine::ClickHouse => "TIDINGS_CHDB",
        })?;
        let mut command = Command::new(path_from_env("TIDINGS_PYTHON")?);
        command.args(["-c", PROGRAM, "job.json"]);
        // Without the user's proxies and keys. The time zone is not UTC, which must not change an answer.
        command
            .current_dir(folder.path())
            .env_clear()
            .env("HOME", folder.path())
            .env("TZ", "America/New_York")
            .env("AWS_EC2_METADATA_DISABLED", "true")
            .env("AWS_REGION", ObjectStorage::REGION)
            .env("PYTHONPATH", package);
        let output = process::output(&mut command)?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{self:?} failed: {errors}");
        let mut answers: Vec<Value> = serde_json::from_slice(&output.stdout)?;
        let mut results = queries.map(|_| Vec::<String>::new());
        for (rows, answer) in results.iter_mut().zip(&mut answers) {
            *rows = serde_json::from_value(answer["rows"].take())?;
            rows.sort();
        }
        Ok(results)
    }

    /// Checks that the view has each event once, and unchanged.
    fn check_view(self, view: &str, events: &[Event]) -> Result<()> {
        let [rows] = self.run(&[view], [self.rows_of("events").as_str()])?;
        check_rows(&rows, events.iter()).with_context(|| format!("the view of {self:?}"))
    }

    /// Checks the count and the Parquet file of December, while the objects of other months are damaged.
    fn check_december(self, view: &str, events: &[Event]) -> Result<()> {
        let (convert, file) = match self {
            Engine::DuckDB => (statement("COPY (")?, "'2026-12.parquet'"),
            Engine::ClickHouse => (statement("INSERT INTO")?, "file('2026-12.parquet')"),
        };
        let count = statement("GROUP BY Type")?;
        let count = format!("SELECT concat_ws(' ', Type, total) FROM ({count})");
        let [counts, rows] = self.run(&[view, convert], [count.as_str(), &self.rows_of(file)])?;
        let december = events
            .iter()
            .filter(|it| it.text("Time").starts_with("2026-12"));
        check_rows(&rows, december.clone()).with_context(|| format!("Parquet of {self:?}"))?;
        let mut expected = BTreeMap::new();
        for event in december {
            *expected.entry(event.text("Type")).or_insert(0) += 1;
        }
        let expected = expected.iter().map(|(name, n)| format!("{name} {n}"));
        assert_eq!(counts, expected.collect::<Vec<_>>(), "{self:?}");

        // The engine would have noticed the damage if it had read these objects.
        let by_time =
            "SELECT count(*) FROM events WHERE Time >= '2026-12-01' AND Time < '2027-01-01'";
        let error = self.run(&[view], [by_time]).err();
        let error = error.context("a damaged object was accepted")?.to_string();
        ensure!(error.contains("Unknown frame descriptor"), "{error}");
        Ok(())
    }
}

fn check_rows<'a>(rows: &[String], events: impl Iterator<Item = &'a Event>) -> Result<()> {
    let mut expected: Vec<_> = events.map(Event::row).collect();
    expected.sort();
    for (row, expected) in rows.iter().zip(&expected) {
        ensure!(row == expected, "{row:.400}\ninstead of\n{expected:.400}");
    }
    let (rows, expected) = (rows.len(), expected.len());
    ensure!(rows == expected, "{rows} rows instead of {expected}");
    Ok(())
}

/// Checks the dates in the names of all objects below `events/`, and returns those that December does not need.
fn outside_of_december(mut names: Vec<String>) -> Result<Vec<String>> {
    names.sort_by_key(|name| objects::file_name(name).to_owned());
    ensure!(names.len() == FOLDERS.len(), "{names:?}");
    let mut outside = Vec::new();
    for (name, (folder, is_needed)) in names.into_iter().zip(FOLDERS) {
        ensure!(name.contains(folder), "{name} is not in {folder}");
        outside.extend((!is_needed).then_some(name));
    }
    Ok(outside)
}

/// The timeline's folder in the name of an object.
fn timeline_of(name: &str) -> Result<&str> {
    Ok(name.rsplit_once("/events/").context("not a segment")?.0)
}

fn segment_files(archive: &Path) -> Result<Vec<String>> {
    let archive = glob::Pattern::escape(&archive.to_string_lossy());
    let paths = glob::glob(&format!("{archive}/*/events/**/*"))?;
    let paths = paths.collect::<Result<Vec<PathBuf>, _>>()?;
    let files = paths.iter().filter(|path| path.is_file());
    Ok(files.map(|path| path.display().to_string()).collect())
}

#[test]
fn duckdb_and_clickhouse_read_a_directory_unchanged_and_skip_by_date() -> Result<()> {
    let folder = tempfile::tempdir()?;
    fs::write(folder.path().join("tidings-archive"), "")?;
    let (agent, mut events) = archive(
        &format!("[archive]\nurl = {:?}\n", folder.path()),
        LONG_TEXT_BYTES,
    )?;
    erase_payload(&agent, &mut events, 0)?;
    drop(agent);
    let outside = outside_of_december(segment_files(folder.path())?)?;
    let timeline = timeline_of(&outside[0])?;
    let views = [
        (Engine::DuckDB, view_in(DUCKDB_VIEW)?),
        (Engine::ClickHouse, view_in(CLICKHOUSE_VIEW)?),
    ];
    let views =
        views.map(|(engine, view)| (engine, view.replace("/mnt/archive/TIMELINE", timeline)));
    for (engine, view) in &views {
        engine.check_view(view, &events)?;
    }
    for file in &outside {
        fs::write(file, "this is not zstd")?;
    }
    for (engine, view) in &views {
        engine.check_december(view, &events)?;
    }
    Ok(())
}

#[test]
fn clickhouse_reads_a_bucket_unchanged_and_skips_by_date() -> Result<()> {
    let store = ObjectStorage::start(StorageProgram::SeaweedFs)?;
    store.lock_objects()?;
    let (agent, mut events) = archive(&store.config(store.address(), PREFIX), 1 << 20)?;
    let replaced = objects::segments(&store)?.remove(2);
    let printed = erase_payload(&agent, &mut events, 5)?;
    let warning = format!("{replaced}: the bucket keeps deleted objects as versions");
    ensure!(printed.contains(&warning), "{printed}");
    drop(agent);
    let outside = outside_of_december(objects::segments(&store)?)?;
    let bucket = format!("{}/{}", store.endpoint(), ObjectStorage::BUCKET);
    let timeline = format!("{bucket}/{}", timeline_of(&outside[0])?);
    let source = statement("FROM s3(")?
        .replace("https://s3.example/history/production/TIMELINE", &timeline)
        .replace("ACCESS_KEY", ObjectStorage::ACCESS_KEY)
        .replace("SECRET_KEY", ObjectStorage::SECRET_KEY);
    ensure!(source.contains(&bucket), "the example's address: {source}");
    let lines = view_in(CLICKHOUSE_VIEW)?.lines();
    let lines = lines.map(|line| {
        if line.starts_with("FROM") {
            source.as_str()
        } else {
            line
        }
    });
    let view = lines.collect::<Vec<_>>().join("\n");
    Engine::ClickHouse.check_view(&view, &events)?;
    for name in &outside {
        store.put(name, b"this is not zstd")?;
    }
    Engine::ClickHouse.check_december(&view, &events)
}
