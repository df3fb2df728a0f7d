//! Keys, words, payload fields and counts.

use super::question::{
    Question, Request, parameter, payload_text, select_counts, select_events, select_newest,
    sql_text, step,
};
use crate::history::survey::{NEWEST, Subjects};

const ABSENT_KEY: &str = "7f3a9c1e-0000-4b2d-8e6f-5d4c3b2a1908";

pub fn questions(subjects: &Subjects, word: &str) -> Vec<Question> {
    let word = word.to_lowercase();
    let part = &word[1..word.len() - 1];
    let contains = |text| format!("lower(Payload) LIKE '%{text}%'");
    let has_word = format!("hasToken(lower(Payload), '{word}')");
    let job = "Allocation.JobID";
    let duckdb_job = format!("coalesce({}, '')", duckdb_text(job));
    let duckdb_hours = "Type, epoch_us(Time) // 3600000000 * 3600";
    vec![
        key("newest 100 of a rare key", &subjects.rare_key, Some(NEWEST)),
        key("all events of one allocation", &subjects.allocation, None),
        key("a key that does not exist", ABSENT_KEY, None),
        two_fields(&subjects.failing_job),
        Question::events("a rare word", parameter("search", &word), &has_word)
            .with_duckdb(vec![select_events(&contains(&*word))])
            .with_goal(0.5)
            .lookup(),
        Question::events(
            "a part of that word",
            parameter("search", part),
            &contains(part),
        )
        .with_duckdb(vec![select_events(&contains(part))])
        .with_goal(0.25),
        Question::count(
            "count by type and hour",
            "by=type&step=1h".to_owned(),
            &format!("Type, {}", step(3_600)),
            "true",
        )
        .with_duckdb(vec![select_counts(duckdb_hours, "true")])
        .with_goal(0.25),
        Question::count(
            "count by a payload field",
            format!("by=Payload.{job}"),
            &payload_text(job),
            "true",
        )
        .with_duckdb(vec![select_counts(&duckdb_job, "true")])
        .with_goal(0.1),
        number_in_payload(subjects.allocation_time_max),
    ]
}

fn key(name: &str, key: &str, limit: Option<usize>) -> Question {
    let text = sql_text(key);
    let queries = ["has", "list_contains"].map(|contains| {
        select_newest(
            &format!("Key = {text} OR {contains}(FilterKeys, {text})"),
            limit,
        )
    });
    let request = Request::Events(
        parameter("topic", &format!("*:{key}")),
        limit.unwrap_or(usize::MAX),
    );
    Question {
        queries,
        has_matches: key != ABSENT_KEY,
        ..Question::new(name, request, String::new())
            .with_goal(0.2)
            .lookup()
    }
}

fn two_fields(job: &str) -> Question {
    let filter = format!(
        r#"Payload.Allocation.JobID == {} && Payload.Allocation.ClientStatus == "failed""#,
        serde_json::json!(job)
    );
    let condition = |text: fn(&str) -> String| {
        let (id, status) = (text("Allocation.JobID"), text("Allocation.ClientStatus"));
        format!("{id} = {} AND {status} = 'failed'", sql_text(job))
    };
    Question::events(
        "two payload fields",
        parameter("filter", &filter),
        &condition(payload_text),
    )
    .with_duckdb(vec![select_events(&condition(duckdb_text))])
    .with_goal(0.1)
}

fn number_in_payload(most: u64) -> Question {
    let path = "Allocation.Metrics.AllocationTime";
    let filter = parameter("filter", &format!("Payload.{path} <= {most}"));
    let clickhouse = format!(
        "JSONExtract(Payload, 'Allocation', 'Metrics', 'AllocationTime', 'Nullable(Int64)') <= {most}"
    );
    let duckdb = format!("{}::BIGINT <= {most}", duckdb_text(path));
    Question::events("a filter that no index helps", filter, &clickhouse)
        .with_duckdb(vec![select_events(&duckdb)])
        .expensive()
}

fn duckdb_text(path: &str) -> String {
    format!("json_extract_string(Payload, '$.{path}')")
}
