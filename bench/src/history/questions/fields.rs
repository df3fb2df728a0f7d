//! `tidings count --topic Job --by FIELD`, for each field outside the payload.

use super::question::Question;

/// Each field, with its column in ClickHouse.
const FIELDS: [(&str, &str); 11] = [
    ("key", "Key"),
    ("subject", "Subject"),
    ("sender", "Node"),
    ("publisher", "Publisher"),
    ("topic", "Topic"),
    ("type", "Type"),
    ("namespace", "Namespace"),
    ("source", "Source"),
    ("severity", "Severity"),
    ("node", "AboutNode"),
    ("change", "IsChange"),
];

pub fn questions() -> Vec<Question> {
    let question = |(field, column)| {
        let name = format!("count of jobs by {field}");
        Question::count(
            &name,
            format!("topic=Job&by={field}"),
            column,
            "Topic = 'Job'",
        )
        .with_goal(0.25)
    };
    FIELDS.map(question).into()
}
