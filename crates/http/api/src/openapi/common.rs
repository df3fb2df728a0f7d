//! Parameters and errors that many operations have, because all of them use the same code.

use serde_json::{Value, json};

use super::operation::{freshness_parameters, json_error};
use crate::server::routes::{NOMAD_STREAM_PATH, needs_server, table};

/// Paths whose `GET` reads the replicated state.
const STATE_READERS: [&str; 7] = [
    "/v1/catalog",
    "/v1/counters",
    "/v1/deliveries",
    "/v1/events/{index}",
    "/v1/gluster/settings",
    "/v1/state",
    "/v1/webhooks",
];

/// Adds what the operation does not describe itself.
pub(super) fn complete(path: &str, method: &str, operation: &mut Value) {
    if path == NOMAD_STREAM_PATH {
        return;
    }
    let reads_state = method == "get" && STATE_READERS.iter().any(|one| path.starts_with(one));
    if reads_state {
        add_parameters(operation, freshness_parameters());
    }
    let mut errors = Vec::new();
    if operation["parameters"].is_array() || operation["requestBody"].is_object() {
        errors.push(("400", "A parameter or the body is invalid."));
    }
    if operation["requestBody"].is_object() {
        errors.push(("408", "The body did not arrive in time."));
        errors.push(("413", "The body is too large."));
        errors.push((
            "415",
            "The body is compressed, but not with gzip (content_encoding_unsupported).",
        ));
    }
    if operation["responses"]["403"].is_object() {
        errors.push((
            "502",
            "Only from a relay: no server could check the token (token_unchecked, application_unchecked).",
        ));
    }
    let needs_server = needs_server(&table(), path);
    if needs_server {
        errors.push((
            "503",
            "There is no leader, the server is overloaded or stopping, or this relay reaches no server; see Retry-After.",
        ));
    }
    if operation["responses"]["403"].is_object() {
        errors.push((
            "503",
            "The token cannot be checked at present, or its permissions changed during the request; see Retry-After.",
        ));
    }
    if needs_server && method != "get" {
        errors.push((
            "504",
            "Only from a relay: a server may have executed the request, but did not respond (outcome_unknown). Check before you send it again.",
        ));
        errors.push(("507", "The disk is full; see Retry-After."));
    }
    for (status, description) in errors {
        let response = &mut operation["responses"][status];
        if response.is_null() {
            *response = json_error(description);
        }
    }
}

/// Adds the parameters whose names the operation does not have.
fn add_parameters(operation: &mut Value, parameters: Vec<Value>) {
    if operation["parameters"].is_null() {
        operation["parameters"] = json!([]);
    }
    let Some(described) = operation["parameters"].as_array_mut() else {
        return;
    };
    for parameter in parameters {
        if described.iter().all(|one| one["name"] != parameter["name"]) {
            described.push(parameter);
        }
    }
}
