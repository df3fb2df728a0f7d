//! Counters of events.

use serde_json::{Value, json};

use super::operation::{
    json_response, json_response_of, operation, path_parameter, query_parameter, reference,
    with_errors,
};
use super::webhooks::owner;

pub(super) fn paths() -> Value {
    json!({
        "/v1/counters": { "get": list() },
        "/v1/counters/{name}": {
            "get": of_counter("counter", "Get a counter with its groups.", "Counter"),
            "put": put(),
            "delete": with_errors(
                of_counter("removeCounter", "Remove a counter and its metrics.", "Done"),
                &[("409", "Another client changed the counter at the same time (counter_changing).")],
            ),
        },
    })
}

fn list() -> Value {
    let listed = json!({ "type": "object", "required": ["Counters"], "properties": {
        "Counters": { "type": "array", "items": reference("Counter") },
    } });
    let summary = "List the counters, without their groups.";
    operation("counters", summary, json_response(listed))
}

fn put() -> Value {
    let mut operation = of_counter(
        "putCounter",
        "Add or replace a counter, which /v1/metrics then exports. The caller becomes its owner.",
        "Counter",
    );
    operation["parameters"] = json!([
        path_parameter("name", "Name of the counter."),
        query_parameter(
            "new",
            "true: do not replace a counter that has another definition.",
            json!({ "type": "boolean", "default": false }),
        ),
    ]);
    operation["requestBody"] = json!({ "required": true,
        "content": { "application/json": { "schema": reference("CounterDefinition") } } });
    with_errors(
        operation,
        &[
            (
                "400",
                "The name or the definition is invalid (counter_invalid).",
            ),
            (
                "409",
                "The name is taken (counter_exists), or another client changed the counter at the same time (counter_changing).",
            ),
            (
                "507",
                "There are too many counters (too_many_counters), or the disk is full.",
            ),
        ],
    )
}

fn of_counter(id: &str, summary: &str, response: &str) -> Value {
    let mut operation = operation(id, summary, json_response_of(response));
    operation["parameters"] = json!([path_parameter("name", "Name of the counter.")]);
    with_errors(
        operation,
        &[("404", "There is no such counter (no_counter).")],
    )
}

pub(super) fn schemas() -> Value {
    let texts = |description: &str| json!({ "type": "array", "items": { "type": "string" }, "description": description });
    let definition = json!({
        "Topics": texts("Topic, Topic:key or *:key. Empty for all topics except those about access."),
        "Namespace": { "type": "string", "default": "default", "description": "A namespace, or * for all." },
        "Filter": { "type": ["string", "null"], "description": "A CEL expression, as for the event stream." },
        "Search": { "type": ["string", "null"], "description": "Words that events must have, as for the event stream." },
        "Severity": { "enum": ["info", "warning", "error"], "default": "info", "description": "The lowest severity that counts." },
        "By": texts("At most 4 fields whose values become labels, such as node or Payload.Allocation.JobID."),
        "OncePer": { "type": ["string", "null"], "description": "A field that identifies an object, such as key. Only the first matching event of each object counts." },
    });
    let mut counter = json!({
        "Name": { "type": "string" },
        "Labels": texts("The name of the label for each field of By."),
        "Owner": owner(),
        "Warning": { "type": "string", "description": "Why the counter is paused or incomplete, and what to do." },
        "Count": { "type": "integer", "description": "Events since this server or the counter started. All numbers are absent unless the caller may read the counter's events." },
        "Overflow": { "type": "integer", "description": "Those of them that are in no group, because there are too many groups." },
        "LastEvent": { "type": ["string", "null"], "format": "date-time", "description": "Time of the last event, also from before the start." },
        "Searching": { "type": "boolean", "description": "Whether the server still searches the history for last events." },
        "GroupCount": { "type": "integer" },
        "Groups": { "type": "array", "items": { "type": "object", "required": ["Values", "Count", "LastEvent"], "properties": {
            "Values": texts("One for each field of By."),
            "Count": { "type": "integer" },
            "LastEvent": { "type": "string", "format": "date-time" },
        } } },
    });
    for (name, schema) in definition.as_object().into_iter().flatten() {
        counter[name] = schema.clone();
    }
    json!({
        "CounterDefinition": { "type": "object", "additionalProperties": false, "properties": definition },
        "Counter": { "type": "object", "required": ["Name", "Topics", "Namespace", "By", "Labels", "Owner"], "properties": counter },
    })
}
