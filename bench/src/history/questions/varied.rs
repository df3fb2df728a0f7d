//! Questions of shapes that no index was designed for.

use tidings_generator::DAY_SECONDS;

use super::question::{
    Period, Question, Request, parameter, payload_text, select_largest, sql_text, step,
};
use crate::history::survey::Subjects;

pub fn questions(subjects: &Subjects) -> Vec<Question> {
    let filter = |filter| parameter("filter", filter);
    let [status, node, id] =
        ["ClientStatus", "NodeName", "ID"].map(|name| payload_text(&format!("Allocation.{name}")));
    let busy = sql_text(&subjects.busiest_key);
    // People paste the first part of a UUID, as Nomad prints it.
    let short_id = subjects.allocation.split('-').next().unwrap_or_default();
    let hour = Period::ending_with(subjects.last_second - i64::from(3 * DAY_SECONDS), 3_600);
    let task_events =
        "JSONExtractArrayRaw(Payload, 'Allocation', 'TaskStates', 'server', 'Events')";
    vec![
        Question::newest(
            "newest 1,000 of the busiest key",
            parameter("topic", &format!("*:{}", subjects.busiest_key)),
            1_000,
            &format!("Key = {busy} OR has(FilterKeys, {busy})"),
        ),
        Question::events("all events of an hour three days ago", hour.parameters, &hour.condition),
        Question::events(
            "a search for a short ID",
            parameter("search", short_id),
            &format!("hasToken(lower(Payload), {})", sql_text(short_id)),
        ),
        Question::newest(
            "newest 500 whose key matches a pattern",
            filter(r#"Key.matches("^[a-z]+-.*5$")"#),
            500,
            "match(Key, '^[a-z]+-.*5$')",
        ),
        Question::count("count by minute", "step=1m".to_owned(), &step(60), "true"),
        Question::count(
            "count of a phrase by namespace",
            format!("by=namespace&{}", parameter("search", "\"exit code: 1,\"")),
            "Namespace",
            "hasAllTokens(lower(Payload), ['exit', 'code', '1']) AND lower(Payload) LIKE '%exit code: 1,%'",
        ),
        Question::count(
            "count by type, without a topic and a prefix",
            format!("by=type&{}", filter(r#"Topic != "Allocation" && !Key.startsWith("b")"#)),
            "Type",
            "Topic != 'Allocation' AND NOT startsWith(Key, 'b')",
        ),
        Question::count(
            "count of two statuses by a payload field",
            format!(
                "by=Payload.Allocation.NodeName&{}",
                filter(r#"Payload.Allocation.ClientStatus in ["failed", "lost"]"#)
            ),
            &node,
            &format!("{status} IN ('failed', 'lost')"),
        ),
        Question::new(
            "ten most frequent values of an ID in the payload",
            Request::Largest("topic=Allocation&by=Payload.Allocation.ID".to_owned(), 10),
            select_largest(&id, "Topic = 'Allocation'", 10),
        ),
        Question::count(
            "count by type of events with an item in a list",
            format!(
                "by=type&{}",
                filter("Payload.Allocation.TaskStates.server.Events.exists(e, size(e.DisplayMessage) > 45)")
            ),
            "Type",
            &format!("arrayExists(e -> lengthUTF8(JSONExtractString(e, 'DisplayMessage')) > 45, {task_events})"),
        )
        .expensive(),
    ]
}
