//! Status, health, metrics and this description.

use serde_json::{Value, json};

use super::operation::{
    json_response, json_response_of, operation, reference, with_errors, without_token,
};

pub(super) fn paths() -> Value {
    json!({
        "/v1/status": {
            "get": operation(
                "status",
                "Get the status of the agent, its timeline and its storage.",
                json_response_of("Status"),
            ),
        },
        "/v1/health/live": {
            "get": without_token(operation(
                "live",
                "Check that the process responds. Requires no token.",
                json_response(json!({ "type": "object", "required": ["Live"],
                    "properties": { "Live": { "const": true } } })),
            )),
        },
        "/v1/health/gluster": {
            "get": without_token(operation(
                "glusterHealth",
                "Check whether the agent receives and stores GlusterFS events. Requires no token.",
                json_response(json!({ "type": "object", "required": ["Node", "NotReady", "Gluster"],
                    "properties": { "Node": { "type": "string" },
                        "NotReady": { "type": ["string", "null"] },
                        "Gluster": { "type": ["object", "null"], "description": "null without gluster.udp.",
                            "properties": { "Udp": { "type": "array", "items": { "type": "string" } },
                                "Problem": { "type": ["string", "null"], "description": "Why the agent cannot listen." },
                                "NotStored": { "type": ["string", "null"], "description": "Why events do not reach the timeline." },
                                "Restarts": { "type": "integer" } } } } })),
            )),
        },
        "/v1/health/ready": { "get": ready() },
        "/v1/metrics": {
            "get": operation(
                "metrics",
                "Get metrics in the Prometheus text format, or as OpenMetrics.",
                json!({ "description": "The metrics.", "content": {
                    "text/plain": { "schema": { "type": "string" } },
                    "application/openmetrics-text": { "schema": { "type": "string" } },
                } }),
            ),
        },
        "/v1/openapi.json": {
            "get": operation(
                "openapi",
                "Get this description.",
                json_response(json!({ "type": "object" })),
            ),
        },
    })
}

fn ready() -> Value {
    let operation = operation(
        "ready",
        "Check that the agent can accept and serve events. Requires no token.",
        json_response(json!({ "type": "object", "required": ["Ready"],
            "properties": { "Ready": { "const": true } } })),
    );
    without_token(with_errors(
        operation,
        &[(
            "503",
            "The agent is not ready, or it is stopping; the error's Message says why.",
        )],
    ))
}

pub(super) fn schemas() -> Value {
    let string = || json!({ "type": "string" });
    let integer = || json!({ "type": "integer", "minimum": 0 });
    json!({
        "Status": {
            "type": "object",
            "description": "Components of the agent add sections: Pool, Gluster, Nomad, Socket and others. A relay has only Id and Newest in Timeline. It has Spool and Relay instead of Term, Leader, LastContactMs, Servers, Log, Storage, Webhooks and Settings.",
            "required": ["Version", "Node", "Role", "Ready", "Timeline", "Http"],
            "additionalProperties": { "type": "object" },
            "properties": {
                "Version": string(), "Node": string(), "Region": string(),
                "UptimeSeconds": integer(), "Role": string(), "Term": integer(),
                "Leader": { "type": ["string", "null"] }, "Ready": { "type": "boolean" },
                "LastContactMs": { "type": ["integer", "null"] },
                "Servers": { "type": "array", "items": reference("Server") },
                "NotReady": { "type": ["string", "null"] },
                "Timeline": { "type": "object" }, "Log": { "type": "object" },
                "Storage": { "type": "object" }, "Http": { "type": "object" },
                "Settings": { "type": "object" }, "Webhooks": { "type": "object" },
                "Spool": { "type": "object" }, "Relay": { "type": "object" },
                "NotJoined": { "type": "array",
                    "description": "Configured addresses that the agent could not join yet.",
                    "items": { "type": "object", "required": ["Name", "Reason"],
                        "properties": { "Name": string(), "Reason": string() } } },
                "Certificates": { "type": "array",
                    "description": "Certificates that this agent presents: `http` and `peers`. `Warning` begins 30 days before one expires.",
                    "items": { "type": "object", "required": ["Name", "ExpiresInSeconds"],
                        "properties": { "Name": string(), "ExpiresInSeconds": integer(), "Warning": string() } } },
            },
        },
    })
}
