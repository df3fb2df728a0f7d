//! The routes of Nomad besides its event stream.

use serde_json::{Value, json};

use super::operation::{
    json_response, operation, path_parameter, query_parameter, text_error, with_errors,
    with_index_headers,
};
use tidings_api_types::nomad::{ENDPOINTS, Endpoint, Form, Selector};

pub(super) fn paths() -> Value {
    let mut paths = json!({ "/v1/agent/self": { "get": agent() } });
    for endpoint in &ENDPOINTS {
        paths[endpoint.path] = json!({ "get": describe(endpoint) });
    }
    paths
}

fn agent() -> Value {
    let index =
        json!({ "type": "string", "description": "The index of the newest frame, in decimal." });
    let raft = json!({ "type": "object", "required": ["last_log_index"],
        "properties": { "last_log_index": index, "commit_index": index, "applied_index": index } });
    operation(
        "nomadAgent",
        "Get the newest index and the server's name, in the form of a Nomad server.",
        json_response(
            json!({ "type": "object", "required": ["config", "member", "stats"], "properties": {
            "config": { "type": "object" }, "member": { "type": "object" },
            "stats": { "type": "object", "required": ["raft"], "properties": { "raft": raft } },
        } }),
        ),
    )
}

fn describe(endpoint: &Endpoint) -> Value {
    let object = json!({ "type": "object", "description": "As in Nomad's API." });
    let is_list = !matches!(endpoint.form, Form::Object | Form::Versions);
    let schema = match is_list {
        true => json!({ "type": "array", "items": object }),
        false => object,
    };
    let response = with_index_headers(json_response(schema));
    let mut operation = operation(endpoint.operation, endpoint.summary, response);
    operation["parameters"] = parameters(endpoint).into();
    if !is_list {
        operation["responses"]["404"] = text_error(endpoint.not_found());
    }
    with_errors(
        operation,
        &[(
            "400",
            "A parameter is invalid or not supported (parameter_unsupported), or the list is too large (list_too_large).",
        )],
    )
}

fn parameters(endpoint: &Endpoint) -> Vec<Value> {
    let text = |name, description| query_parameter(name, description, json!({ "type": "string" }));
    let mut parameters = match endpoint.selector {
        Selector::All => Vec::new(),
        Selector::Prefix => vec![text(
            "prefix",
            "Return only objects whose ID has this prefix.",
        )],
        Selector::Id | Selector::Field(_) => vec![path_parameter("id", "The ID or name in Nomad.")],
    };
    if !endpoint.is_in_any_namespace {
        parameters.push(text(
            "namespace",
            "A namespace, or * for all. Default: default.",
        ));
    }
    if endpoint.has_tag_filter() {
        parameters.push(text("filter", "Only the form Tags contains \"TAG\"."));
    }
    parameters.extend([
        query_parameter(
            "index",
            "Wait until an object of this kind has changed after this index.",
            json!({ "type": "integer" }),
        ),
        text("wait", "How long to wait at most, such as 30s."),
        query_parameter(
            "stale",
            "Read this server's copy of the state without asking the leader.",
            json!({ "type": "boolean", "default": false }),
        ),
    ]);
    parameters
}
