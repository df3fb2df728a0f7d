//! The requests of the web page that SQL can answer too, with the parameters of `web/src`.

use tidings_generator::DAY_SECONDS;

use super::question::{
    Period, Question, Request, parameter, payload_text, select_largest, sql_text, step,
};
use crate::history::survey::Subjects;

/// Frames of one page of the list.
const LIST_FRAMES: usize = 200;
/// Values of one facet.
const FACET_VALUES: usize = 200;
/// The facets that the page always shows, with their columns in ClickHouse.
const FACETS: [(&str, &str); 5] = [
    ("severity", "Severity"),
    ("topic", "Topic"),
    ("type", "Type"),
    ("namespace", "Namespace"),
    ("node", "AboutNode"),
];

pub fn questions(subjects: &Subjects) -> Vec<Question> {
    let [day, week] =
        [1, 7].map(|days| Period::ending_with(subjects.last_second, i64::from(days * DAY_SECONDS)));
    let list = |name, parameters: &str, limit, condition: &str| {
        let parameters = format!("summary=true&{parameters}&{}", week.parameters);
        Question::newest(
            name,
            parameters,
            limit,
            &format!("{condition} AND {}", week.condition),
        )
    };
    let chart = |name, period: &Period, seconds, parameters: &str, condition: &str| {
        let parameters = format!(
            "by=severity&step={seconds}s&{parameters}&{}",
            period.parameters
        );
        let condition = format!("{condition} AND {}", period.condition);
        Question::count(
            name,
            parameters,
            &format!("Severity, {}", step(seconds)),
            &condition,
        )
    };
    let (job, job_text) = (&subjects.failing_job, sql_text(&subjects.failing_job));
    let job_field = payload_text("Allocation.JobID");
    let by_job = [("Payload.Allocation.JobID", &*job_field)];
    let is_error = "Severity = 'error'";
    vec![
        list("list of all events", "", LIST_FRAMES, "true"),
        list("list of errors", "severity=error", LIST_FRAMES, is_error),
        list(
            "list of a search",
            &parameter("search", "\"connection refused\""),
            LIST_FRAMES,
            "hasAllTokens(lower(Payload), ['connection', 'refused']) AND lower(Payload) LIKE '%connection refused%'",
        ),
        list(
            "latest changes",
            &parameter("include", "change=true"),
            10,
            "IsChange",
        ),
        list(
            "earlier events of a key",
            &parameter("topic", &format!("Job:{job}")),
            20,
            &format!("Topic = 'Job' AND (Key = {job_text} OR has(FilterKeys, {job_text}))"),
        ),
        chart("chart of a day", &day, 900, "", "true"),
        chart("chart of a week", &week, 7_200, "", "true"),
        chart(
            "markers of changes in a week",
            &week,
            7_200,
            &parameter("include", "change=true"),
            "IsChange",
        ),
        facets("five facets of a day", &FACETS, &day, "", "true"),
        facets("five facets of a week", &FACETS, &week, "", "true"),
        facets(
            "facet of a payload field in a day",
            &by_job,
            &day,
            "",
            "true",
        )
        .with_goal(0.1),
        facets(
            "the same for a week's errors",
            &by_job,
            &week,
            "severity=error",
            is_error,
        )
        .with_goal(0.1),
    ]
}

fn facets(
    name: &str,
    fields: &[(&str, &str)],
    period: &Period,
    parameters: &str,
    condition: &str,
) -> Question {
    let (names, columns): (Vec<_>, Vec<_>) = fields.iter().copied().unzip();
    let parameters = format!(
        "by={}&top={FACET_VALUES}&{parameters}&{}",
        names.join(","),
        period.parameters
    );
    let condition = format!("{condition} AND {}", period.condition);
    let query = |column| format!("({})", select_largest(column, &condition, FACET_VALUES));
    let queries: Vec<_> = columns.into_iter().map(query).collect();
    Question::new(
        name,
        Request::Facets(parameters),
        queries.join(" UNION ALL "),
    )
}
