//! The questions, as requests to tidings and as SQL, with their goals.

use anyhow::{Result, ensure};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use super::peers::Engine;
use super::survey::{NEWEST, Subjects};

const ABSENT_KEY: &str = "7f3a9c1e-0000-4b2d-8e6f-5d4c3b2a1908";

/// A request to tidings, with its parameters.
pub enum Request {
    /// The newest matching events, at most this many.
    Events(String, usize),
    Count(String),
}

impl Request {
    /// The most rows that an answer has.
    pub fn rows_max(&self) -> usize {
        match self {
            Request::Events(_, limit) => *limit,
            Request::Count(_) => usize::MAX,
        }
    }
}

pub struct Question {
    pub name: &'static str,
    pub request: Request,
    /// Equivalent queries of each engine, in the order of [`Engine::ALL`]. The fastest counts. The first column has
    /// the form of [`Timed::rows`](super::timing::Timed::rows).
    pub queries: [Vec<String>; 2],
    /// The largest CPU time, relative to that of an engine.
    pub goal: (Engine, f64),
    /// Whether it reads the payload of every event.
    pub is_expensive: bool,
    /// Whether it asks for a rare key or a rare word.
    pub is_lookup: bool,
    has_matches: bool,
}

impl Question {
    /// How many times longer the answer may take if the history is `growth` times as long.
    pub fn slowdown_max(&self, growth: f64) -> f64 {
        match self.request {
            Request::Events(_, NEWEST) => 2.0,
            _ => growth,
        }
    }

    /// Checks that the answer has rows, unless the question is about something absent.
    pub fn check(&self, rows: &[String]) -> Result<()> {
        ensure!(
            rows.is_empty() != self.has_matches,
            "{}: the answer has {} rows; do the events have the word of --word?",
            self.name,
            rows.len()
        );
        Ok(())
    }

    fn events(
        name: &'static str,
        parameter: String,
        conditions: [String; 2],
        goal: (Engine, f64),
    ) -> Question {
        Question {
            name,
            request: Request::Events(parameter, usize::MAX),
            queries: conditions
                .map(|condition| vec![format!("SELECT * FROM events WHERE {condition}")]),
            goal,
            is_expensive: false,
            is_lookup: false,
            has_matches: true,
        }
    }

    fn key(name: &'static str, key: &str, limit: Option<usize>) -> Question {
        let (text, last) = (
            sql_text(key),
            limit.map(|limit| format!(r#"ORDER BY "Index" DESC LIMIT {limit}"#)),
        );
        let last = last.unwrap_or_default();
        let queries = ["has", "list_contains"].map(|contains| {
            let matching = format!("FROM events WHERE (Key = {text} OR {contains}(FilterKeys, {text}))");
            // The second query reads payloads only after it has found the frames.
            vec![
                format!("SELECT * {matching} {last}"),
                format!(r#"SELECT * {matching} AND "Index" IN (SELECT "Index" {matching} {last}) {last}"#),
            ]
        });
        Question {
            name,
            request: Request::Events(
                parameter("topic", &format!("*:{key}")),
                limit.unwrap_or(usize::MAX),
            ),
            queries,
            goal: (Engine::ClickHouse, 0.2),
            is_expensive: false,
            is_lookup: true,
            has_matches: key != ABSENT_KEY,
        }
    }

    /// `groups` has the expressions of each engine for the values of a group.
    fn count(
        name: &'static str,
        parameters: &str,
        groups: [&str; 2],
        goal: (Engine, f64),
    ) -> Question {
        let query = |group| {
            vec![format!(
                "SELECT concat_ws(' ', {group}, count(*)) FROM events GROUP BY {group}"
            )]
        };
        Question {
            name,
            request: Request::Count(parameters.to_owned()),
            queries: groups.map(query),
            goal,
            is_expensive: false,
            is_lookup: false,
            has_matches: true,
        }
    }
}

/// All questions. `word` has at least three letters or digits of ASCII.
pub fn questions(subjects: &Subjects, word: &str) -> Vec<Question> {
    let word = word.to_lowercase();
    let part = &word[1..word.len() - 1];
    let (job, job_text) = (
        serde_json::json!(subjects.failing_job),
        sql_text(&subjects.failing_job),
    );
    let time_max = subjects.allocation_time_max;
    let clickhouse_field = |name| format!("JSONExtractString(Payload, 'Allocation', '{name}')");
    let duckdb_field = |name| format!("json_extract_string(Payload, '$.Allocation.{name}')");
    let both_fields = |field: &dyn Fn(&'static str) -> String| {
        format!(
            "{} = {job_text} AND {} = 'failed'",
            field("JobID"),
            field("ClientStatus")
        )
    };
    let contains = |text| format!("lower(Payload) LIKE '%{text}%'");
    vec![
        Question::key("newest 100 of a rare key", &subjects.rare_key, Some(NEWEST)),
        Question::key("all events of one allocation", &subjects.allocation, None),
        Question::key("a key that does not exist", ABSENT_KEY, None),
        Question::events(
            "two payload fields",
            parameter(
                "filter",
                &format!(
                    r#"Payload.Allocation.JobID == {job} && Payload.Allocation.ClientStatus == "failed""#
                ),
            ),
            [both_fields(&clickhouse_field), both_fields(&duckdb_field)],
            (Engine::ClickHouse, 0.1),
        ),
        Question {
            is_lookup: true,
            ..Question::events(
                "a rare word",
                parameter("search", &word),
                [
                    format!("hasToken(lower(Payload), '{word}')"),
                    contains(&*word),
                ],
                (Engine::ClickHouse, 0.5),
            )
        },
        Question::events(
            "a part of that word",
            parameter("search", part),
            [contains(part), contains(part)],
            (Engine::ClickHouse, 0.25),
        ),
        Question::count(
            "count by type and hour",
            "by=type&step=1h",
            [
                "Type, intDiv(toUnixTimestamp(Time), 3600)",
                "Type, epoch_us(Time) // 3600000000",
            ],
            (Engine::ClickHouse, 0.25),
        ),
        Question {
            is_expensive: true,
            ..Question::count(
                "count by a payload field",
                "by=Payload.Allocation.JobID",
                [
                    &clickhouse_field("JobID"),
                    &format!("coalesce({}, '')", duckdb_field("JobID")),
                ],
                (Engine::DuckDB, 1.0),
            )
        },
        Question {
            is_expensive: true,
            ..Question::events(
                "a filter that no index helps",
                parameter(
                    "filter",
                    &format!("Payload.Allocation.Metrics.AllocationTime <= {time_max}"),
                ),
                [
                    format!(
                        "JSONExtract(Payload, 'Allocation', 'Metrics', 'AllocationTime', 'Nullable(Int64)') <= {time_max}"
                    ),
                    format!(
                        "{}::BIGINT <= {time_max}",
                        duckdb_field("Metrics.AllocationTime")
                    ),
                ],
                (Engine::DuckDB, 1.0),
            )
        },
    ]
}

fn parameter(name: &str, value: &str) -> String {
    format!("{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC))
}

fn sql_text(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
