//! Questions about earlier moments: the differences between versions, and the state with `at`.

use serde_json::{Value, json};

use super::operation::{
    json_response_of, query_parameter, reference, with_errors, with_token_errors,
};

const MOMENT_ERRORS: [(&str, &str); 4] = [
    (
        "409",
        "The index is beyond the newest frame (index_ahead), or an event of an earlier version may or may not have changed an entry (history_ambiguous).",
    ),
    (
        "410",
        "The answer needs frames that retention has removed (history_too_short). Error.Oldest is the oldest retained frame.",
    ),
    ("422", "The question has reached its timeout (time_limit)."),
    ("500", "The history is damaged."),
];

pub(super) fn paths() -> Value {
    json!({ "/v1/history/diff": { "get": diff() } })
}

fn text_parameter(name: &str, description: &str) -> Value {
    query_parameter(name, description, json!({ "type": "string" }))
}

fn flag_parameter(name: &str, description: &str) -> Value {
    query_parameter(
        name,
        description,
        json!({ "type": "boolean", "default": false }),
    )
}

/// The parameters that accompany a moment.
fn moment_parameters() -> [Value; 3] {
    [
        text_parameter(
            "tz",
            "The time zone of times such as 14:30: a name or an offset. Default: UTC.",
        ),
        text_parameter(
            "now",
            "The present for times such as 2h, in RFC 3339. Default: the server's clock.",
        ),
        text_parameter(
            "timeout",
            "How long the server may search the history. Default: 30s; at most 5m.",
        ),
    ]
}

fn diff() -> Value {
    let mut object = text_parameter("topic", "The object as TOPIC:KEY, such as Job:web.");
    object["required"] = true.into();
    let mut parameters = vec![
        object,
        text_parameter(
            "namespace",
            "The object's namespace. Default: default. An object without one is always found.",
        ),
        text_parameter(
            "from",
            "The index or time at which the old version was current. Default: compare the last two consecutive versions that differ in a shown field.",
        ),
        text_parameter(
            "to",
            "The index or time at which the new version was current. Default: now.",
        ),
        flag_parameter(
            "all",
            "Also show fields that change by themselves: indexes, timestamps and status.",
        ),
    ];
    parameters.extend(moment_parameters());
    let operation = json!({
        "operationId": "diffObject",
        "summary": "Compare two versions of an object.",
        "description": "The versions of an object are the events with its topic, namespace and Key. Items of lists are matched by their Name or ID if they have one.",
        "parameters": parameters,
        "responses": { "200": json_response_of("Diff") },
    });
    let no_object = (
        "404",
        "There is no such object, or it did not exist yet (no_object). Error.Namespaces lists other namespaces that have it.",
    );
    with_token_errors(with_errors(
        with_errors(operation, &MOMENT_ERRORS),
        &[no_object],
    ))
}

/// Adds `at` to an operation that reads entries.
pub(super) fn with_at(operation: Value) -> Value {
    let mut operation = with_errors(operation, &MOMENT_ERRORS);
    if let Some(parameters) = operation["parameters"].as_array_mut() {
        parameters.push(text_parameter(
            "at",
            "Read the state as it was after this index, or at this time. CreateIndex is 0 if it is no longer known. Cannot be combined with index.",
        ));
        parameters.extend(moment_parameters());
    }
    operation["responses"]["200"]["headers"]["X-Tidings-At"] = json!({
        "description": "With at: an index at which the requested entries were as in the response.",
        "schema": { "type": "integer" },
    });
    operation
}

/// Adds `at` and `partial` to the operation that lists entries.
pub(super) fn list_with_at(operation: Value) -> Value {
    let mut operation = with_at(operation);
    if let Some(parameters) = operation["parameters"].as_array_mut() {
        parameters.push(flag_parameter(
            "partial",
            "With at: leave out entries whose version is unknown, instead of rejecting the request.",
        ));
    }
    let headers = &mut operation["responses"]["200"]["headers"];
    headers["X-Tidings-Unknown"] = json!({
        "description": "With partial: the number of entries that this page leaves out, if there are any.",
        "schema": { "type": "integer" },
    });
    headers["X-Tidings-Unknown-Keys"] = json!({
        "description": "The first of these entries as NAMESPACE/KEY, with both parts percent-encoded, separated by commas.",
        "schema": { "type": "string" },
    });
    operation
}

pub(super) fn schemas() -> Value {
    let string = || json!({ "type": "string" });
    json!({
        "ObjectVersion": { "type": "object", "required": ["Index", "Time", "Type"],
            "properties": {
                "Index": { "type": "integer" },
                "Time": { "type": "string", "format": "date-time" },
                "Type": string(),
                "Deleted": { "type": "boolean", "description": "Present if the event deleted the object, which then has no fields." },
            } },
        "Diff": { "type": "object", "required": ["Topic", "Namespace", "Key", "From", "To", "Changes", "Hidden"],
            "properties": {
                "Topic": string(), "Namespace": string(), "Key": string(),
                "From": { "description": "null if there is no earlier version.",
                    "oneOf": [reference("ObjectVersion"), { "type": "null" }] },
                "To": reference("ObjectVersion"),
                "Changes": { "type": "array", "maxItems": 1000, "items": { "type": "object",
                    "required": ["Path", "Change"],
                    "properties": {
                        "Path": { "type": "string", "description": "Such as Job.TaskGroups[app].Count." },
                        "Change": { "type": "string", "enum": ["added", "removed", "changed"] },
                        "Old": { "description": "Any JSON value. Absent if it was added." },
                        "New": { "description": "Any JSON value. Absent if it was removed." },
                    } } },
                "Hidden": { "type": "integer", "description": "The number of changes in fields that change by themselves." },
                "Omitted": { "type": "integer", "description": "The number of changes beyond the limit, if there are any." },
            } },
    })
}
