//! The catalog of event types.

use serde_json::{Value, json};

use super::operation::{
    json_response, json_response_of, operation, page_parameters, path_parameter, query_parameter,
    reference, with_errors,
};

pub(super) fn paths() -> Value {
    json!({
        "/v1/catalog": { "get": list() },
        "/v1/catalog/{topic}/{type}": {
            "get": of_type("registeredType", "Get a registered event type.", "RegisteredType"),
            "put": put(),
            "delete": of_type("removeType", "Remove an event type from the catalog. Its events remain.", "Done"),
        },
    })
}

fn list() -> Value {
    let listed = json!({ "type": "object", "required": ["Types"], "properties": {
        "Types": { "type": "array", "items": reference("RegisteredType") },
        "Gluster": { "type": "array", "items": { "type": "object" }, "description": "All events of GlusterFS. Only the first page has them." },
    } });
    let mut operation = operation(
        "catalog",
        "List event types and their meaning: the registered ones and those of GlusterFS.",
        json_response(listed),
    );
    let mut parameters = page_parameters().to_vec();
    parameters.push(query_parameter(
        "checked",
        "true: return only registered types with Check; with rules=true also those with Rules.",
        json!({ "type": "boolean" }),
    ));
    parameters.push(query_parameter(
        "rules",
        "true: types have their Rules.",
        json!({ "type": "boolean" }),
    ));
    operation["parameters"] = json!(parameters);
    operation
}

fn put() -> Value {
    let mut operation = of_type(
        "registerType",
        "Register the meaning of an event type and the schema of its payloads.",
        "RegisteredType",
    );
    operation["requestBody"] = json!({ "required": true,
        "content": { "application/json": { "schema": reference("RegisteredType") } } });
    with_errors(
        operation,
        &[
            (
                "400",
                "The schema is invalid (schema_invalid), the rules are (rules_invalid), or Check is set without a schema (schema_missing); the error's Message says where and why.",
            ),
            ("413", "The schema is too large."),
            ("503", "There is no leader; see Retry-After."),
            (
                "507",
                "The catalog has the maximum number of types (too_many_types).",
            ),
        ],
    )
}

fn of_type(id: &str, summary: &str, response: &str) -> Value {
    let mut operation = operation(id, summary, json_response_of(response));
    operation["parameters"] = json!([
        path_parameter("topic", "The Topic of its events."),
        path_parameter("type", "The Type of its events."),
    ]);
    with_errors(
        operation,
        &[("404", "The type is not registered (no_type).")],
    )
}

pub(super) fn schemas() -> Value {
    json!({
        "RegisteredType": { "type": "object", "additionalProperties": false,
            "properties": {
                "Topic": { "type": "string" }, "Type": { "type": "string" },
                "Means": { "type": "string", "description": "What such an event means, for a person who has to react to it." },
                "Schema": { "type": ["object", "boolean", "null"], "description": "JSON Schema of the payloads. It must be self-contained: the server does not fetch references." },
                "Check": { "type": "boolean", "default": false,
                    "description": "Whether to reject events whose payload does not match the schema (payload_misfit)." },
                "Rules": { "type": ["object", "null"],
                    "description": "How the Summary follows from an event: title, details, severity, subject and node, as texts with fields of the payload. For example {\"title\":\"Backup of {db}: failed\",\"severity\":\"error\"}. At most 4 KiB." },
            } },
    })
}
