//! Webhooks and other sinks, their delivery status and dead letters.

use serde_json::{Value, json};
use tidings_delivery::{
    BATCH_MAX, GIVE_UP_TRIES, GIVE_UP_TRIES_MAX, KEEP_OLD_SECRET_S, KEEP_OLD_SECRET_S_MAX,
    LANES_MAX,
};

use super::operation::{
    json_response, json_response_of, operation, page_parameters, path_parameter, query_parameter,
    reference, with_errors,
};

pub(super) fn paths() -> Value {
    json!({
        "/v1/webhooks": {
            "get": list_of(
                "webhooks",
                "List the webhooks with their progress, sorted by name.",
                ("Webhooks", "Webhook"),
            ),
        },
        "/v1/webhooks/{name}": {
            "get": of_webhook("webhook", "Get a webhook.", "Webhook"),
            "put": put_webhook(),
            "delete": of_webhook("removeWebhook", "Remove a webhook.", "Done"),
        },
        "/v1/webhooks/{name}/test": { "post": test_webhook() },
        "/v1/webhooks/{name}/attempts": { "get": list_attempts() },
        "/v1/webhooks/{name}/attempts/{id}": {
            "get": of_attempt("attempt", "Get an attempt.", "Attempt"),
        },
        "/v1/webhooks/{name}/attempts/{id}/resend": { "post": resend_attempt() },
        "/v1/webhooks/{name}/dead": {
            "get": of_webhook("deadLetters", "List a webhook's dead letters.", "DeadLetters"),
            "delete": of_dead_letters("dropDeadLetters", "Delete dead letters of a webhook."),
        },
        "/v1/webhooks/{name}/dead/retry": {
            "post": of_dead_letters("retryDeadLetters", "Send dead letters of a webhook again."),
        },
        "/v1/deliveries": {
            "get": list_of(
                "deliveries",
                "Get the delivery status of each webhook, sorted by name.",
                ("Deliveries", "Delivery"),
            ),
        },
    })
}

/// A list whose items are in a property, each with a schema.
fn list_of(id: &str, summary: &str, (property, schema): (&str, &str)) -> Value {
    let mut list = json!({ "type": "object", "required": [property], "properties": {} });
    list["properties"][property] = json!({ "type": "array", "items": reference(schema) });
    let mut operation = operation(id, summary, json_response(list));
    operation["parameters"] = json!(page_parameters());
    operation
}

fn of_webhook(id: &str, summary: &str, response: &str) -> Value {
    let mut operation = operation(id, summary, json_response_of(response));
    operation["parameters"] = json!([path_parameter(
        "name",
        "The webhook's name, or its URL with / as %2F."
    )]);
    with_errors(
        operation,
        &[("404", "There is no such webhook (no_webhook).")],
    )
}

fn list_attempts() -> Value {
    let summary = "List the last attempts to send events to a webhook, the newest first.";
    let mut operation = of_webhook("attempts", summary, "Attempts");
    add_parameter(
        &mut operation,
        query_parameter(
            "failed",
            "true: only the attempts that failed.",
            json!({ "type": "boolean", "default": false }),
        ),
    );
    operation
}

fn of_attempt(id: &str, summary: &str, response: &str) -> Value {
    let mut operation = of_webhook(id, summary, response);
    add_parameter(&mut operation, path_parameter("id", "Id of the attempt."));
    with_errors(
        operation,
        &[(
            "404",
            "There is no such webhook (no_webhook), or the log no longer has the attempt (no_attempt).",
        )],
    )
}

fn resend_attempt() -> Value {
    let summary = "Send the events of an attempt again, in addition to new ones.";
    with_errors(
        of_attempt("resendAttempt", summary, "Settled"),
        &[
            (
                "409",
                "Too many attempts and dead letters are being sent again (too_many_resends).",
            ),
            (
                "410",
                "The timeline no longer keeps the events (index_gone).",
            ),
        ],
    )
}

fn of_dead_letters(id: &str, summary: &str) -> Value {
    let mut operation = of_webhook(id, summary, "Settled");
    add_parameter(
        &mut operation,
        query_parameter(
            "id",
            "Id of one dead letter. Default: all.",
            json!({ "type": "integer" }),
        ),
    );
    operation
}

fn add_parameter(operation: &mut Value, parameter: Value) {
    if let Some(parameters) = operation["parameters"].as_array_mut() {
        parameters.push(parameter);
    }
}

fn test_webhook() -> Value {
    let summary = "Send one test event to a webhook from this server.";
    let mut operation = of_webhook("testWebhook", summary, "WebhookTested");
    add_parameter(
        &mut operation,
        query_parameter(
            "everywhere",
            "true: send a test event from every server.",
            json!({ "type": "boolean", "default": false }),
        ),
    );
    operation["requestBody"] = json!({ "required": false,
        "description": "Tests the webhook as it would be after this change, without saving the change. The webhook need not exist yet.",
        "content": { "application/json": { "schema": reference("WebhookChange") } } });
    operation
}

fn put_webhook() -> Value {
    let mut operation = of_webhook("putWebhook", "Add or change a webhook.", "Webhook");
    operation["description"] = json!(
        "Fields that the request leaves out keep their value. A change enables a disabled webhook again. The webhook receives each event at least once, one after the other and in order. A repeated event has the same Webhook-Id header."
    );
    operation["requestBody"] = json!({ "required": true,
        "content": { "application/json": { "schema": reference("WebhookChange") } } });
    add_parameter(
        &mut operation,
        query_parameter(
            "new",
            "true: only add a webhook, do not change an existing one.",
            json!({ "type": "boolean", "default": false }),
        ),
    );
    if let Some(responses) = operation["responses"].as_object_mut() {
        responses.remove("404");
    }
    with_errors(
        operation,
        &[
            ("400", "A field is invalid; the error's Message says why."),
            (
                "409",
                "With new=true: the webhook exists already (webhook_exists).",
            ),
            ("503", "There is no leader; see Retry-After."),
        ],
    )
}

pub(super) fn schemas() -> Value {
    let string = || json!({ "type": "string" });
    let nullable = |kind: &str| json!({ "type": [kind, "null"] });
    let integer = || json!({ "type": "integer", "minimum": 0 });
    json!({
        "Settled": { "type": "object", "required": ["Events"], "properties": { "Events": integer() } },
        "WebhookChange": webhook_change(),
        "Webhook": webhook(),
        "Delivery": { "type": "object",
            "required": ["Name", "Url", "State", "Server", "Index", "Lag", "LagS", "Rate", "Taken", "Breaker"],
            "properties": {
                "Name": string(), "Url": string(), "State": state(),
                "Server": { "type": ["string", "null"], "description": "The server that delivers to the webhook." },
                "Index": integer(), "Lag": integer(),
                "LagS": { "type": "integer", "description": "Age of the last delivered event in seconds, while further events wait." },
                "Rate": { "type": "integer", "description": "Events per second." },
                "Taken": integer(), "GivenUp": integer(), "DeadEvents": dead_events(), "Missed": integer(),
                "Breaker": { "type": "string", "enum": ["closed", "open", "half-open"],
                    "description": "open: the webhook's host does not respond, and delivery to it is paused." },
                "LastError": { "type": ["object", "null"], "properties": { "Time": string(), "Error": string() } },
                "Failing": failing(), "Disabled": disabled(), "Warning": warning(), "Owner": owner(),
            } },
        "Attempts": { "type": "object", "required": ["Attempts"], "properties": {
            "Attempts": { "type": "array", "items": reference("Attempt") } } },
        "Attempt": attempt(),
        "DeadLetters": { "type": "object", "required": ["DeadLetters", "Lost"], "properties": {
            "DeadLetters": { "type": "array", "items": { "type": "object",
                "description": "Consecutive events that could not be delivered.",
                "properties": {
                    "Id": integer(), "First": integer(), "Last": integer(), "Events": integer(),
                    "Since": string(), "Until": string(), "Reason": string(),
                    "Kept": { "type": "boolean", "description": "Whether the timeline still retains all of them." } } } },
            "Lost": { "type": "integer", "description": "Number of events whose dead letter was dropped because the timeline no longer retains them." } } },
        "WebhookTested": { "type": "object", "required": ["Node", "Ok", "Status", "Error", "Servers"],
            "properties": { "Node": nullable("string"), "Ok": { "type": "boolean" },
                "Status": nullable("integer"), "Error": nullable("string"),
                "Servers": { "type": "array", "items": { "type": "object", "properties": {
                    "Node": string(), "Ok": { "type": "boolean" }, "Status": nullable("integer"),
                    "Error": nullable("string"), "Ms": integer(),
                    "Response": { "type": "string", "description": "Start of the response's body, if it has one." },
                    "Location": { "type": "string", "description": "Target of a redirect." } } } } } },
    })
}

fn dead_events() -> Value {
    json!({ "type": "integer", "description": "Number of events in dead letters, which can be retried." })
}

fn attempt() -> Value {
    let string = || json!({ "type": "string" });
    let integer = || json!({ "type": "integer", "minimum": 0 });
    json!({ "type": "object",
        "required": ["Id", "Time", "Server", "Ok", "Attempt", "Index", "Events", "EventId", "Topic", "Key", "Status",
            "Ms", "Error", "Response", "Location", "RetryAt", "Resent", "Kept"],
        "properties": {
            "Id": integer(), "Time": string(),
            "Server": { "type": "string", "description": "The server that made the attempt." },
            "Ok": { "type": "boolean", "description": "Whether the receiver accepted the events." },
            "Attempt": { "type": "integer", "description": "Number of the attempt to send the first event, from 1." },
            "Index": { "type": "integer", "description": "Index of the first event." },
            "Events": integer(),
            "EventId": { "type": "string", "description": "Id of the first event." },
            "Topic": string(), "Key": string(),
            "Status": { "type": ["integer", "null"], "description": "HTTP status of the response." },
            "Ms": { "type": "integer", "description": "Duration in milliseconds." },
            "Error": { "type": ["string", "null"] },
            "Response": { "type": "string", "description": "Start of the response's body. The receiver can write anything into it." },
            "Location": { "type": ["string", "null"], "description": "Target of a redirect, which is not followed." },
            "RetryAt": { "type": ["string", "null"], "description": "When the events are sent again." },
            "Resent": { "type": "boolean", "description": "Whether an operator had the events sent again." },
            "Kept": { "type": "boolean", "description": "Whether the timeline still keeps the events, so that they can be sent again." },
        } })
}

fn warning() -> Value {
    json!({ "type": "string", "description": "What to mend: the owner has no access, receivers cannot verify the signatures, or a setting has no effect. In the response to a change, also why this server is not allowed to deliver to the webhook." })
}

/// The fields of [`webhook_change`] and the progress.
fn webhook() -> Value {
    let mut properties = json!({
        "Name": { "type": "string" },
        "State": state(),
        "Index": { "type": "integer", "description": "Last recorded progress: every event up to this frame was delivered or became a dead letter." },
        "Lag": { "type": "integer", "description": "Number of frames after Index." },
        "Missed": { "type": "integer", "description": "Number of frames that were no longer retained when they were due." },
        "GivenUp": { "type": "integer", "description": "Total number of events that became dead letters." },
        "DeadEvents": dead_events(),
        "Failing": failing(), "Disabled": disabled(),
        "OldSecretUntil": { "type": ["string", "null"], "description": "When the last replaced secret stops signing requests." },
        "Warning": warning(),
        "Owner": owner(),
    });
    let mut change = webhook_change();
    if let (Some(all), Some(fields)) = (
        properties.as_object_mut(),
        change["properties"].as_object_mut(),
    ) {
        // State, Index, OldSecretUntil and the object Owner show the effect of these.
        for name in ["Paused", "From", "KeepOldSecretS", "Owner"] {
            fields.remove(name);
        }
        all.append(fields);
    }
    json!({ "type": "object",
        "required": ["Name", "Url", "Format", "Topics", "Namespace", "State", "Index", "Lag", "Missed"],
        "description": "Has (set) in place of secrets.",
        "properties": properties })
}

pub(super) fn owner() -> Value {
    json!({ "type": "object", "description": "The caller with whose permissions the webhook or counter reads events.",
        "properties": {
            "Kind": { "type": "string", "enum": ["agents", "token", "application", "issuer", "anonymous", "unknown"] },
            "Accessor": { "type": "string", "description": "As Publisher of events. Empty for agents and unknown." },
            "Name": { "type": "string", "description": "Name of the token." },
            "Policies": { "type": "array", "items": { "type": "string" } },
            "Expires": { "type": ["string", "null"] },
            "Problem": { "type": ["string", "null"], "description": "Why the owner has no access. The webhook is paused then, and keeps its position." } } })
}

fn state() -> Value {
    json!({ "type": "string", "enum": ["delivering", "failing", "paused", "disabled"] })
}

fn failing() -> Value {
    json!({ "type": ["object", "null"], "properties": {
        "Since": { "type": "string" }, "Attempts": { "type": "integer" }, "Error": { "type": "string" } } })
}

fn disabled() -> Value {
    json!({ "type": ["object", "null"], "properties": {
        "Since": { "type": "string" }, "Reason": { "type": "string" } } })
}

fn webhook_change() -> Value {
    let text =
        |description: &str| json!({ "type": ["string", "null"], "description": description });
    let number = |min: u64, max: u64, default: u64, description: &str| json!({ "type": "integer", "minimum": min, "maximum": max, "default": default, "description": description });
    json!({ "type": "object", "additionalProperties": false, "properties": {
        "Url": { "type": "string", "format": "uri", "description": "http://, https://, exec:/program argument, file:/path, nats://host/subject or kafka://host/topic. Required for a new webhook." },
        "Format": { "type": "string", "default": "event", "enum": ["event", "frame", "cloudevents", "gluster", "slack", "template", "otlp"],
            "description": "event: one event, as on the timeline. frame: all events of a transaction. cloudevents: a CloudEvent. gluster: only GlusterFS events, as glustereventsd posts them. slack: a chat message. template: the output of the option template. otlp: log records of OpenTelemetry, as protobuf." },
        "Options": { "type": "object", "additionalProperties": { "type": "string" },
            "description": "Further options of the format and of the kind of sink." },
        "Topics": { "type": "array", "items": { "type": "string" }, "description": "Topic, Topic:key or *:key. Empty: all events." },
        "Namespace": { "type": "string", "default": "*" },
        "Filter": text("A CEL expression: only events for which it is true are sent."),
        "Severity": { "type": ["string", "null"], "enum": ["info", "warning", "error", null],
            "description": "Only events of this severity or a higher one are sent." },
        "BearerToken": text("Sent as Authorization: Bearer."),
        "Authorization": text("Sent as the header Authorization, such as ApiKey 7d1f. Replaces BearerToken. A user name and a password in Url are sent as Authorization: Basic, and are not shown."),
        "Secret": text("Signs each request, as Standard Webhooks specifies: whsec_ and 24 to 64 random bytes in base64. With the format gluster, signs GlusterFS's tokens. For NATS and Kafka, the password."),
        "Credentials": text("For NATS: the text of a .creds file."),
        "KeepOldSecretS": number(0, KEEP_OLD_SECRET_S_MAX, KEEP_OLD_SECRET_S, "How long a replaced secret still signs requests, in addition to the new one. Without a new secret, shortens the time of those that were replaced before."),
        "Headers": { "type": "object", "additionalProperties": { "type": ["string", "null"] },
            "description": "Headers of each request. null removes a header." },
        "Ca": text("CA certificates in PEM that must have signed the webhook's certificate. Default: the system's CA certificates."),
        "Certificate": text("Client certificate in PEM."),
        "CertificateKey": text("Private key of the client certificate in PEM."),
        "Batch": number(1, BATCH_MAX as u64, 1, "Maximum number of events per request. If greater than 1, the body is a JSON array, except in the format otlp."),
        "BatchWaitMs": number(0, 60_000, 0, "How long an event waits for others to fill the batch."),
        "Rate": number(0, u32::MAX.into(), 0, "Maximum number of events per second. 0: no limit."),
        "Lanes": number(1, LANES_MAX.into(), 1, "Number of concurrent requests. If greater than 1, only events with the same key stay in order."),
        "TimeoutS": number(1, 600, 30, "Time limit of a request."),
        "GiveUpAfterS": number(1, u32::MAX.into(), 259_200, "How long to retry an event before it becomes a dead letter."),
        "GiveUpOn": { "type": "array", "items": { "type": "integer", "minimum": 400, "maximum": 599 },
            "description": "HTTP statuses that make an event a dead letter without a retry." },
        "GiveUpTries": number(0, GIVE_UP_TRIES_MAX.into(), GIVE_UP_TRIES.into(), "Number of attempts to send an event that the receiver answers with 400, 413, 415 or 422, before it becomes a dead letter. 0: as many as after other errors."),
        "Paused": { "type": "boolean" },
        "Owner": { "type": "string", "description": "The new owner: self, or, with the right to manage access, the accessor ID of a token." },
        "From": { "type": ["string", "integer"],
            "description": "Where to begin: now, state (all current entries, then later events), beginning, or an index." },
    } })
}
