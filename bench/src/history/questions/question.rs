//! A question, as a request to tidings and as SQL.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::history::survey::NEWEST;

/// A request to tidings, with its parameters.
pub enum Request {
    /// The newest matching events, at most this many.
    Events(String, usize),
    Count(String),
    /// The largest groups of a count, at most this many.
    Largest(String, usize),
    Facets(String),
}

impl Request {
    /// Whether it groups events by a field of the payload.
    pub fn counts_payload_field(&self) -> bool {
        match self {
            Request::Events(..) => false,
            Request::Count(parameters)
            | Request::Largest(parameters, _)
            | Request::Facets(parameters) => parameters.contains("by=Payload"),
        }
    }

    /// The most rows that an answer has.
    pub fn rows_max(&self) -> usize {
        match self {
            Request::Events(_, limit) | Request::Largest(_, limit) => *limit,
            Request::Count(_) | Request::Facets(_) => usize::MAX,
        }
    }
}

pub struct Question {
    pub name: String,
    pub request: Request,
    /// Equivalent queries of ClickHouse and of DuckDB. The fastest of each counts, and an engine without queries is not
    /// asked. The first column has the form of [`Timed::rows`](crate::history::timing::Timed::rows).
    pub queries: [Vec<String>; 2],
    /// The largest CPU time, relative to that of ClickHouse.
    pub goal: f64,
    /// Whether it reads the payload of most events each time.
    pub is_expensive: bool,
    /// Whether it asks for a rare key or a rare word.
    pub is_lookup: bool,
    pub has_matches: bool,
}

impl Question {
    pub fn new(name: &str, request: Request, clickhouse: String) -> Question {
        Question {
            name: name.to_owned(),
            request,
            queries: [vec![clickhouse], Vec::new()],
            goal: 1.0,
            is_expensive: false,
            is_lookup: false,
            has_matches: true,
        }
    }

    /// All events that match.
    pub fn events(name: &str, parameters: String, condition: &str) -> Question {
        let request = Request::Events(parameters, usize::MAX);
        Question::new(name, request, select_events(condition))
    }

    /// The newest events that match.
    pub fn newest(name: &str, parameters: String, limit: usize, condition: &str) -> Question {
        let request = Request::Events(parameters, limit);
        let queries = select_newest(condition, Some(limit));
        Question {
            queries: [queries, Vec::new()],
            ..Question::new(name, request, String::new())
        }
    }

    /// The numbers of matching events. `group` has the expressions for the values of a group.
    pub fn count(name: &str, parameters: String, group: &str, condition: &str) -> Question {
        let query = select_counts(group, condition);
        Question::new(name, Request::Count(parameters), query)
    }

    pub fn with_goal(self, goal: f64) -> Question {
        Question { goal, ..self }
    }

    pub fn with_duckdb(mut self, queries: Vec<String>) -> Question {
        self.queries[1] = queries;
        self
    }

    pub fn expensive(mut self) -> Question {
        self.is_expensive = true;
        self
    }

    pub fn lookup(mut self) -> Question {
        self.is_lookup = true;
        self
    }

    /// Checks that the answer has rows, unless the question is about something absent.
    pub fn check(&self, rows: &[String]) -> anyhow::Result<()> {
        anyhow::ensure!(
            rows.is_empty() != self.has_matches,
            "{}: the answer has {} rows; do the events have the word of --word, and what this question asks for?",
            self.name,
            rows.len()
        );
        Ok(())
    }

    /// How many times longer the answer may take if the history is `growth` times as long.
    pub fn slowdown_max(&self, growth: f64) -> f64 {
        match self.request {
            Request::Events(_, NEWEST) => 2.0,
            _ => growth,
        }
    }
}

pub fn select_events(condition: &str) -> String {
    format!("SELECT * FROM events WHERE {condition}")
}

/// Two queries for the newest events. The second reads payloads only after it has found the frames.
pub fn select_newest(condition: &str, limit: Option<usize>) -> Vec<String> {
    let last = limit.map(|limit| format!(r#"ORDER BY "Index" DESC LIMIT {limit}"#));
    let last = last.unwrap_or_default();
    let matching = format!("FROM events WHERE ({condition})");
    vec![
        format!("SELECT * {matching} {last}"),
        format!(r#"SELECT * {matching} AND "Index" IN (SELECT "Index" {matching} {last}) {last}"#),
    ]
}

pub fn select_counts(group: &str, condition: &str) -> String {
    format!(
        "SELECT concat_ws(' ', {group}, count(*)) FROM events WHERE {condition} GROUP BY {group}"
    )
}

/// The largest groups of one field. Equal counts have the order of their values, as in tidings.
pub fn select_largest(field: &str, condition: &str, limit: usize) -> String {
    let counts = select_counts(field, condition);
    format!("{counts} ORDER BY count(*) DESC, {field} LIMIT {limit}")
}

/// ClickHouse's expression for a text in the payload, such as `Allocation.JobID`.
pub fn payload_text(path: &str) -> String {
    format!(
        "JSONExtractString(Payload, '{}')",
        path.replace('.', "', '")
    )
}

/// ClickHouse's expression for the first second of an event's step.
pub fn step(seconds: u32) -> String {
    format!("intDiv(toUnixTimestamp(Time), {seconds}) * {seconds}")
}

pub fn parameter(name: &str, value: &str) -> String {
    format!("{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC))
}

pub fn sql_text(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// A range of time, as parameters and as a condition.
pub struct Period {
    pub parameters: String,
    pub condition: String,
}

impl Period {
    /// The `seconds` that end with the second `last`.
    pub fn ending_with(last: i64, seconds: i64) -> Period {
        let (since, until) = (last + 1 - seconds, last + 1);
        let time = |second| jiff::Timestamp::from_second(second).unwrap_or_default();
        Period {
            parameters: format!("since={}&until={}", time(since), time(until)),
            condition: format!("Time >= toDateTime({since}) AND Time < toDateTime({until})"),
        }
    }
}
