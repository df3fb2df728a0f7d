//! ClickHouse and DuckDB, as libraries of a Python program, with the segments that tidings has written.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde::Serialize;
use serde_json::json;
use xtask::workspace::Workspace;

use super::derived_fields;
use super::loaded_agent::LoadedAgent;
use super::timing::{Effort, Timed};
use crate::process::SUPERVISED;

const PROGRAM: &str = include_str!("peers.py");
/// Exists when both engines have loaded all segments.
const LOADED: &str = "loaded-with-derived-fields";

/// Loads the file that [`derived_fields::export`] has written.
const DERIVED_FIELDS: &str = r#"
    CREATE TABLE derived AS FROM read_json('derived.ndjson', format = 'newline_delimited', columns = {"Index": 'UBIGINT',
        Events: 'STRUCT(Summary STRUCT(Severity VARCHAR, Subject VARCHAR, Node VARCHAR, Change BOOLEAN))[]'})"#;

/// Makes one row of each event in the frames of the file `SEGMENT`. The payload stays text.
const EVENTS_OF_SEGMENT: &str = r#"
    SELECT e."Index", e.Topic, e.Type, e.Key, e.Namespace, coalesce(e.FilterKeys, []) AS FilterKeys, e.Id, e.Time, e.Node,
        e.Source, e.Publisher, d.Summary.Severity, d.Summary.Subject, d.Summary.Node AS AboutNode,
        d.Summary.Change AS IsChange, e.Payload::VARCHAR AS Payload
    FROM (SELECT unnest(frames.Events) AS e, unnest(derived.Events) AS d
        FROM read_json('SEGMENT', format = 'newline_delimited', columns = {"Index": 'UBIGINT', Events:
            'STRUCT("Index" UBIGINT, Topic VARCHAR, Type VARCHAR, Key VARCHAR, Namespace VARCHAR, FilterKeys VARCHAR[],
                Id VARCHAR, Time TIMESTAMP, Node VARCHAR, Source VARCHAR, Publisher VARCHAR, Payload JSON)[]'}) AS frames
        JOIN derived USING ("Index"))"#;

const CLICKHOUSE_LOAD: [&str; 3] = [
    r#"CREATE TABLE events (
        "Index" UInt64, Topic LowCardinality(String), Type LowCardinality(String), Key String,
        Namespace LowCardinality(String), FilterKeys Array(String), Id String, Time DateTime64(6, 'UTC'),
        Node LowCardinality(String), Source LowCardinality(String), Publisher LowCardinality(String),
        Severity LowCardinality(String), Subject String, AboutNode LowCardinality(String), IsChange Bool, Payload String,
        INDEX by_time Time TYPE minmax GRANULARITY 4,
        INDEX by_key Key TYPE bloom_filter(0.0001) GRANULARITY 1,
        INDEX by_filter_key FilterKeys TYPE bloom_filter(0.0001) GRANULARITY 1,
        INDEX by_word lower(Payload) TYPE text(tokenizer = splitByNonAlpha)
    ) ENGINE MergeTree ORDER BY "Index" SETTINGS index_granularity = 256"#,
    "INSERT INTO events SELECT * FROM file('parquet/*.parquet')",
    "OPTIMIZE TABLE events FINAL",
];

/// A query engine.
#[derive(Clone, Copy, Debug, Serialize)]
pub enum Engine {
    ClickHouse,
    DuckDB,
}

impl Engine {
    pub const ALL: [Engine; 2] = [Engine::ClickHouse, Engine::DuckDB];

    /// The statements before the measured queries.
    fn setup(self) -> &'static [&'static str] {
        match self {
            // That cache remembers which granules a condition matched: a repeated query would only read these.
            Engine::ClickHouse => &["SET max_threads = 1, use_query_condition_cache = 0"],
            Engine::DuckDB => &[
                "SET threads = 1",
                "SET parquet_metadata_cache = true",
                "CREATE VIEW events AS FROM 'parquet/*.parquet'",
            ],
        }
    }
}

/// The installed engines.
pub struct Peers {
    python: PathBuf,
    python_path: OsString,
}

impl Peers {
    /// Installs the engines, unless `python_path` names folders that have them.
    pub fn find(python_path: Option<&OsString>) -> Result<Peers> {
        if let Some(python_path) = python_path {
            let folders = std::env::split_paths(python_path).map(std::path::absolute);
            return Ok(Peers {
                python: "python3".into(),
                python_path: std::env::join_paths(folders.collect::<Result<Vec<_>, _>>()?)?,
            });
        }
        let (python, folders) = xtask::tools::query_engines(&Workspace::find()?)
            .context("cannot install ClickHouse and DuckDB; --alone measures without them")?;
        Ok(Peers {
            python,
            python_path: std::env::join_paths(folders)?,
        })
    }

    /// Loads the frames of the agent into `folder`, unless an earlier run has done that. DuckDB converts each segment in
    /// `history` to a Parquet file, and ClickHouse copies these files into its table.
    pub fn load(&self, folder: &Path, history: &Path, agent: &LoadedAgent) -> Result<()> {
        if folder.join(LOADED).exists() {
            return Ok(());
        }
        eprintln!("  loading ClickHouse and DuckDB");
        if folder.exists() {
            fs::remove_dir_all(folder)?;
        }
        fs::create_dir_all(folder.join("parquet"))?;
        let newest = agent.contents.newest_index;
        derived_fields::export(agent.address, newest, &folder.join("derived.ndjson"))?;
        let mut copies = vec![DERIVED_FIELDS.to_owned()];
        for entry in fs::read_dir(history)? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if let Some(name) = name.strip_suffix(".ndjson") {
                let segment = path.to_string_lossy().replace('\'', "''");
                let events = EVENTS_OF_SEGMENT.replace("SEGMENT", &segment);
                copies.push(format!(
                    r#"COPY ({events} WHERE e."Index" <= {newest} ORDER BY 1) TO 'parquet/{name}.parquet' (FORMAT parquet, COMPRESSION zstd)"#
                ));
            }
        }
        let copies: Vec<&str> = copies.iter().map(String::as_str).collect();
        self.run(Engine::DuckDB, folder, &copies, &[], Effort::default())?;
        self.run(
            Engine::ClickHouse,
            folder,
            &CLICKHOUSE_LOAD,
            &[],
            Effort::default(),
        )?;
        Ok(fs::write(folder.join(LOADED), "")?)
    }

    /// Measures the equivalent queries of each question, and returns the fastest of each, if it has any.
    pub fn ask(
        &self,
        engine: Engine,
        folder: &Path,
        questions: &[&[String]],
        effort: Effort,
    ) -> Result<Vec<Option<Timed>>> {
        let mut answers = self
            .run(engine, folder, engine.setup(), &questions.concat(), effort)?
            .into_iter();
        let fastest = |queries: &&[String]| {
            let answers = answers.by_ref().take(queries.len());
            answers.min_by(|a, b| a.median_ms().total_cmp(&b.median_ms()))
        };
        Ok(questions.iter().map(fastest).collect())
    }

    /// The version of an engine.
    pub fn version(&self, engine: Engine, folder: &Path) -> Result<String> {
        let query = ["SELECT version()".to_owned()];
        let answers = self.run(engine, folder, &[], &query, Effort::default())?;
        Ok(answers.into_iter().flat_map(|answer| answer.rows).collect())
    }

    fn run(
        &self,
        engine: Engine,
        folder: &Path,
        setup: &[&str],
        queries: &[String],
        effort: Effort,
    ) -> Result<Vec<Timed>> {
        let job = json!({
            "engine": engine,
            "setup": setup,
            "queries": queries,
            "rounds": effort.rounds,
            "seconds": effort.cpu_time_min.as_secs_f64(),
        });
        fs::write(folder.join("job.json"), job.to_string())?;
        let output = Command::new(std::env::current_exe()?)
            .args([SUPERVISED, &std::process::id().to_string()])
            .arg(&self.python)
            .args(["-c", PROGRAM, "job.json"])
            .env("PYTHONPATH", &self.python_path)
            .current_dir(folder)
            .stdin(Stdio::null())
            .output()?;
        let errors = String::from_utf8_lossy(&output.stderr);
        ensure!(output.status.success(), "{engine:?} failed: {errors}");
        serde_json::from_slice(&output.stdout)
            .with_context(|| format!("read the results of {engine:?}"))
    }
}
