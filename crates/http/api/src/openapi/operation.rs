//! Parts of OpenAPI operations that several routes share.

use serde_json::{Value, json};

/// Schemas that operations of several subjects refer to.
pub(super) fn schemas() -> Value {
    json!({
        "Done": { "type": "object", "required": ["Done"], "properties": { "Done": { "const": true } } },
        "Error": { "type": "object", "required": ["Error"],
            "properties": { "Error": { "type": "object", "required": ["Code", "Message"],
                "properties": {
                    "Code": { "type": "string", "description": "For programs; does not change between versions." },
                    "Message": { "type": "string", "description": "What is wrong, and how to correct it." },
                    "Oldest": { "type": "integer", "description": "With index_gone and history_too_short: the oldest retained frame." },
                    "ModifyIndex": { "type": "integer", "description": "With cas_mismatch: the entry's ModifyIndex." },
                    "Index": { "type": "integer", "description": "With partly_duplicate: the frame of the events that were published before. With history_ambiguous: the event in question." },
                    "Newest": { "type": "integer", "description": "With index_ahead: the newest frame." },
                    "Namespaces": { "type": "array", "items": { "type": "string" }, "description": "With no_object: other namespaces that have the object." },
                    "Expected": { "type": "integer", "description": "With sender_gap: the number of the next transaction." },
                } } } },
    })
}

/// An operation without parameters that requires the token.
pub(super) fn operation(id: &str, summary: &str, response: Value) -> Value {
    with_token_errors(json!({
        "operationId": id,
        "summary": summary,
        "responses": { "200": response },
    }))
}

/// Adds the errors that every route with a token can return.
pub(super) fn with_token_errors(operation: Value) -> Value {
    with_errors(
        operation,
        &[
            (
                "403",
                "Permission denied: the token is missing or wrong, or a page of another site sent the request.",
            ),
            ("414", "The query string is too long."),
            (
                "429",
                "The token or address sends more than http.requests_per_second_max or http.request_bytes_per_second_max allows (too_many_requests); see Retry-After.",
            ),
        ],
    )
}

/// Marks an operation that requires no token.
pub(super) fn without_token(mut operation: Value) -> Value {
    operation["security"] = json!([]);
    if let Some(responses) = operation["responses"].as_object_mut() {
        responses.remove("403");
    }
    operation
}

/// Adds error responses, each a status and its meaning.
pub(super) fn with_errors(mut operation: Value, errors: &[(&str, &str)]) -> Value {
    for (status, description) in errors {
        operation["responses"][*status] = json_error(description);
    }
    operation
}

pub(super) fn query_parameter(name: &str, description: &str, schema: Value) -> Value {
    json!({ "name": name, "in": "query", "required": false, "description": description, "schema": schema })
}

pub(super) fn path_parameter(name: &str, description: &str) -> Value {
    json!({ "name": name, "in": "path", "required": true, "description": description,
        "schema": { "type": "string" } })
}

/// How fresh a read of the state must be.
pub(super) fn freshness_parameters() -> Vec<Value> {
    vec![
        query_parameter(
            "stale",
            "Read this server's copy of the state, even when no leader is known. Cannot be combined with consistent.",
            json!({ "type": "boolean", "default": false }),
        ),
        query_parameter(
            "consistent",
            "Include every change that any server acknowledged before the request, by asking the leader. Cannot be combined with stale.",
            json!({ "type": "boolean", "default": false }),
        ),
    ]
}

/// The parameters of a list that can be read in pages.
pub(super) fn page_parameters() -> [Value; 2] {
    [
        query_parameter(
            "per_page",
            "Return at most this number of items, and at most 1,000. Default: the whole list.",
            json!({ "type": "integer" }),
        ),
        query_parameter(
            "next_token",
            "The X-Nomad-NextToken header of the previous page.",
            json!({ "type": "string" }),
        ),
    ]
}

/// Finds events by the words in them.
pub(super) fn search_parameter() -> Value {
    query_parameter(
        "search",
        "Words that events must have anywhere, in upper or lower case: deploy \"connection refused\" -sample key:web",
        json!({ "type": "string", "maxLength": 1000 }),
    )
}

/// Selects events by their severity.
pub(super) fn severity_parameter() -> Value {
    query_parameter(
        "severity",
        "Only events of this severity or a higher one.",
        json!({ "type": "string", "enum": ["info", "warning", "error"], "default": "info" }),
    )
}

/// Requests what the rules derive from each event.
pub(super) fn summary_parameter() -> Value {
    query_parameter(
        "summary",
        "Add the field Summary: a readable sentence, the severity, the subject and the node.",
        json!({ "type": "boolean", "default": false }),
    )
}

/// The same filter as that of the event stream.
pub(super) fn filter_parameters() -> [Value; 5] {
    [
        query_parameter(
            "topic",
            "As for the event stream; may be repeated.",
            json!({ "type": "array", "items": { "type": "string" } }),
        ),
        query_parameter(
            "namespace",
            "A namespace, or * for all.",
            json!({ "type": "string", "default": "default" }),
        ),
        query_parameter(
            "filter",
            "A CEL expression, as for the event stream.",
            json!({ "type": "string", "maxLength": 2048 }),
        ),
        search_parameter(),
        severity_parameter(),
    ]
}

pub(super) fn reference(schema: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{schema}") })
}

pub(super) fn json_response(schema: Value) -> Value {
    json!({ "description": "Success.", "content": { "application/json": { "schema": schema } } })
}

/// A JSON response with the schema of this name.
pub(super) fn json_response_of(schema: &str) -> Value {
    json_response(reference(schema))
}

pub(super) fn text_error(description: &str) -> Value {
    json!({ "description": description, "content": { "text/plain": { "schema": { "type": "string" } } } })
}

pub(super) fn json_error(description: &str) -> Value {
    json!({ "description": description, "content": { "application/json": { "schema": reference("Error") } } })
}

/// Adds the headers that indicate how fresh a read is.
pub(super) fn with_index_headers(mut response: Value) -> Value {
    response["headers"] = json!({
        "X-Nomad-Index": { "description": "Send it back as index to wait for the next change. At least 1.", "schema": { "type": "integer" } },
        "X-Nomad-LastContact": { "description": "Milliseconds since this server last heard from the leader; 0 on the leader.", "schema": { "type": "integer" } },
        "X-Nomad-KnownLeader": { "description": "Whether this server knows a leader.", "schema": { "type": "boolean" } },
        "X-Nomad-NextToken": { "description": "Present when there is a next page: send it back as next_token.", "schema": { "type": "string" } },
        "X-Tidings-Index": { "description": "The newest frame that the response includes.", "schema": { "type": "integer" } },
        "X-Tidings-Timeline": { "description": "ID of the timeline. Absent until the cluster has created one.", "schema": { "type": "string" } },
    });
    response
}
