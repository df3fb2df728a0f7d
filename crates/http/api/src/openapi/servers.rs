//! The servers that store the timeline.

use serde_json::{Value, json};

use super::operation::{
    json_response_of, operation, path_parameter, query_parameter, reference, with_errors,
    with_token_errors,
};

pub(super) fn paths() -> Value {
    json!({
        "/v1/servers": {
            "get": operation(
                "servers",
                "List the servers that store the timeline, and their leader.",
                json_response_of("Servers"),
            ),
        },
        "/v1/addresses": {
            "get": operation(
                "addresses",
                "List the addresses at which the servers accept clients. Any valid token may ask.",
                json_response_of("Addresses"),
            ),
        },
        "/v1/servers/transfer-leader": { "post": transfer_leader() },
        "/v1/servers/{name}/promote": {
            "post": change_server("promoteServer", "Give a vote to a server that has none."),
        },
        "/v1/servers/{name}": {
            "delete": change_server("removeServer",
                "Remove a server permanently, for example a failed one. It can return only with an empty data directory."),
        },
    })
}

fn change_server(id: &str, summary: &str) -> Value {
    changes_servers(json!({
        "operationId": id,
        "summary": summary,
        "parameters": [path_parameter("name", "The server's Name or Id.")],
    }))
}

fn transfer_leader() -> Value {
    changes_servers(json!({
        "operationId": "transferLeader",
        "summary": "Make another server the leader.",
        "parameters": [query_parameter("to", "Name or Id of the new leader. Default: the server that has most of the log.",
            json!({ "type": "string" }))],
    }))
}

fn changes_servers(mut operation: Value) -> Value {
    operation["responses"] = json!({ "200": json_response_of("ServersChanged") });
    with_token_errors(with_errors(
        operation,
        &[
            ("400", "The name is too long."),
            (
                "409",
                "There is no such server, or the cluster cannot make this change at present (servers_refused); the error's Message says what to do.",
            ),
            (
                "503",
                "There is no leader (no_leader), or the server could not confirm that the change completed (change_unfinished): check GET /v1/servers. See Retry-After.",
            ),
        ],
    ))
}

pub(super) fn schemas() -> Value {
    let string = || json!({ "type": "string" });
    json!({
        "Server": { "type": "object",
            "required": ["Id", "Name", "Peer", "Http", "Role", "Leader", "LastContactMs", "Matched", "ClockAheadMs"],
            "properties": {
                "Id": string(), "Name": string(),
                "Peer": { "type": "string", "description": "Address for other servers." },
                "Http": { "type": "string", "description": "Address for clients: host and port, after https:// if the server uses TLS. Empty if the server does not announce one." },
                "Role": { "type": "string", "enum": ["voter", "learner", "standby"] },
                "Leader": { "type": "boolean" },
                "LastContactMs": { "type": ["integer", "null"], "description": "Time since the responding server last heard from it." },
                "Matched": { "type": ["integer", "null"], "description": "The last log entry that it is known to store, according to the leader." },
                "ClockAheadMs": { "type": ["integer", "null"], "description": "How far its clock was ahead of the responding server's when they last connected." },
            } },
        "Servers": { "type": "object", "required": ["Servers", "Leader"],
            "properties": { "Servers": { "type": "array", "items": reference("Server") },
                "Leader": { "type": ["string", "null"] } } },
        "Addresses": { "type": "object", "required": ["Servers"],
            "properties": { "Servers": { "type": "array",
                "items": { "type": "object", "required": ["Http"], "properties": { "Http": string() } } } } },
        "ServersChanged": { "type": "object", "required": ["Done", "Leader"],
            "properties": { "Done": { "const": true }, "Leader": { "type": ["string", "null"] } } },
    })
}
