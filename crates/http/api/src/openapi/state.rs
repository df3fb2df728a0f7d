//! Entries of the state.

use serde_json::{Value, json};

use super::moments::{list_with_at, with_at};
use super::operation::{
    freshness_parameters, json_response, json_response_of, operation, path_parameter,
    query_parameter, reference, search_parameter, severity_parameter, summary_parameter,
    with_errors, with_index_headers, with_token_errors,
};

const NO_LEADER_TO_READ: (&str, &str) = (
    "503",
    "No leader is known or reachable (no_leader): retry later, or read with stale=true.",
);
const CHANGE_UNAVAILABLE: (&str, &str) = (
    "503",
    "The server is overloaded, has no leader, or is stopping; see Retry-After.",
);
const NO_ROOM: (&str, &str) = (
    "507",
    "The disk is full (disk_full; see Retry-After), or the state has reached timeline.state_bytes_max (state_full).",
);

pub(super) fn paths() -> Value {
    json!({
        "/v1/state": { "get": list_topics() },
        "/v1/state/{topic}": { "get": list_with_at(list_entries()) },
        "/v1/state/{topic}/{key}": {
            "get": with_at(get_entry()),
            "put": put_entry(),
            "delete": delete_entry(),
        },
    })
}

fn list_topics() -> Value {
    let topic = json!({ "type": "object", "required": ["Topic", "Entries", "ModifyIndex"], "properties": {
        "Topic": { "type": "string" }, "Entries": { "type": "integer" },
        "ModifyIndex": { "type": "integer", "description": "The latest ModifyIndex of the topic's entries." },
    } });
    operation(
        "stateTopics",
        "List the topics that have entries, with their number.",
        json_response(json!({ "type": "object", "required": ["Topics"],
            "properties": { "Topics": { "type": "array", "items": topic } } })),
    )
}

fn list_entries() -> Value {
    let mut parameters = vec![path_parameter("topic", "The topic of the entries.")];
    parameters.extend([
        query_parameter(
            "namespace",
            "A namespace, or * for all.",
            json!({ "type": "string", "default": "default" }),
        ),
        query_parameter(
            "prefix",
            "Return only entries whose key has this prefix.",
            json!({ "type": "string" }),
        ),
        query_parameter(
            "per_page",
            "Maximum number of entries in the response. At most 10,000, which is the default.",
            json!({ "type": "integer" }),
        ),
        query_parameter(
            "next_token",
            "The X-Nomad-NextToken header of the previous page.",
            json!({ "type": "string" }),
        ),
        query_parameter(
            "filter",
            "A CEL expression over the event that last changed the entry.",
            json!({ "type": "string", "maxLength": 2048 }),
        ),
        search_parameter(),
        severity_parameter(),
        summary_parameter(),
    ]);
    parameters.extend(blocking_parameters());
    let operation = json!({
        "operationId": "listEntries",
        "summary": "List the entries of a topic, sorted by namespace and key.",
        "parameters": parameters,
        "responses": { "200": with_index_headers(json_response(json!({ "type": "array", "items": reference("Entry") }))) },
    });
    with_token_errors(with_errors(
        operation,
        &[
            (
                "400",
                "A parameter is invalid. For parameters that Nomad has too, the message is Nomad's.",
            ),
            NO_LEADER_TO_READ,
        ],
    ))
}

fn get_entry() -> Value {
    let mut parameters = entry_parameters();
    parameters.push(summary_parameter());
    parameters.extend(blocking_parameters());
    let operation = json!({
        "operationId": "getEntry",
        "summary": "Get an entry of the state.",
        "parameters": parameters,
        "responses": { "200": with_index_headers(json_response_of("Entry")) },
    });
    with_token_errors(with_errors(
        operation,
        &[
            ("400", "A parameter is invalid."),
            (
                "404",
                "There is no such entry (no_entry). The response has the index headers.",
            ),
            NO_LEADER_TO_READ,
        ],
    ))
}

fn put_entry() -> Value {
    let mut parameters = entry_parameters();
    parameters.extend(change_parameters("EntryPut"));
    let operation = json!({
        "operationId": "putEntry",
        "summary": "Create or replace an entry of the state, and publish an event about it.",
        "parameters": parameters,
        "requestBody": { "required": true, "description": "The payload.",
            "content": { "application/json": { "schema": { "type": "object" } } } },
        "responses": { "200": json_response_of("Changed") },
    });
    with_token_errors(with_errors(
        operation,
        &[
            (
                "400",
                "The body is not a JSON object, or a name is invalid.",
            ),
            ("408", "The body did not arrive in time."),
            (
                "409",
                "The entry's ModifyIndex differs from cas (cas_mismatch). Error.ModifyIndex is the current one.",
            ),
            ("413", "The payload is too large."),
            CHANGE_UNAVAILABLE,
            NO_ROOM,
        ],
    ))
}

fn delete_entry() -> Value {
    let mut parameters = entry_parameters();
    parameters.extend(change_parameters("EntryDeleted"));
    let operation = json!({
        "operationId": "deleteEntry",
        "summary": "Delete an entry of the state, and publish an event about it.",
        "parameters": parameters,
        "responses": { "200": json_response_of("Changed") },
    });
    with_token_errors(with_errors(
        operation,
        &[
            ("400", "A parameter is invalid."),
            ("404", "There is no such entry (no_entry)."),
            (
                "409",
                "The entry's ModifyIndex differs from cas (cas_mismatch).",
            ),
            CHANGE_UNAVAILABLE,
            NO_ROOM,
        ],
    ))
}

fn entry_parameters() -> Vec<Value> {
    vec![
        path_parameter("topic", "The entry's topic."),
        path_parameter("key", "The entry's key, which may contain slashes."),
        query_parameter(
            "namespace",
            "The entry's namespace.",
            json!({ "type": "string", "default": "default" }),
        ),
    ]
}

fn change_parameters(default_type: &str) -> Vec<Value> {
    vec![
        query_parameter(
            "cas",
            "Change the entry only if its ModifyIndex has this value. 0: only if the entry does not exist.",
            json!({ "type": "integer", "minimum": 0 }),
        ),
        query_parameter(
            "type",
            "The Type of the event about the change.",
            json!({ "type": "string", "default": default_type }),
        ),
    ]
}

fn blocking_parameters() -> Vec<Value> {
    let mut parameters = vec![
        query_parameter(
            "index",
            "Wait until X-Nomad-Index is greater than this. 0: respond immediately.",
            json!({ "type": "integer", "minimum": 0 }),
        ),
        query_parameter(
            "wait",
            "How long to wait, as a Go duration: 10s, 5m, 1000ms. At most 300s, which is the default. The server adds up to a sixteenth at random.",
            json!({ "type": "string" }),
        ),
    ];
    parameters.extend(freshness_parameters());
    parameters
}

pub(super) fn schemas() -> Value {
    let string = || json!({ "type": "string" });
    let integer = || json!({ "type": "integer", "minimum": 0 });
    json!({
        "Changed": { "type": "object", "required": ["Index"],
            "properties": { "Index": { "type": "integer", "description": "The frame with the event about the change, which is the entry's new ModifyIndex." } } },
        "Entry": { "type": "object",
            "required": ["Topic", "Namespace", "Key", "CreateIndex", "ModifyIndex", "Time", "Payload"],
            "properties": { "Topic": string(), "Namespace": string(), "Key": string(),
                "CreateIndex": integer(), "ModifyIndex": integer(),
                "Time": { "type": "string", "format": "date-time" },
                "Payload": { "type": ["object", "null"] }, "Summary": reference("Summary") } },
    })
}
