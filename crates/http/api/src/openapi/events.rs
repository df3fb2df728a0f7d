//! Publishing and following events.

use serde_json::{Value, json};

use super::operation::{
    json_error, json_response_of, operation, path_parameter, query_parameter, reference,
    search_parameter, severity_parameter, summary_parameter, text_error, with_errors,
    with_token_errors,
};

pub(super) fn paths() -> Value {
    json!({
        "/v1/event/stream": { "get": event_stream() },
        "/v1/events": { "get": events_websocket(), "post": publish() },
        "/v1/events/{index}/reporters": { "get": reporters() },
    })
}

fn event_stream() -> Value {
    let mut parameters = stream_parameters(
        "frame (each line is a frame), cloudevents (each line is a CloudEvent) or gluster (each line is a message of GlusterFS; other events are left out).",
    );
    parameters.push(json!({
        "name": "Last-Event-ID", "in": "header", "required": false,
        "description": "With Accept: text/event-stream, resume after this index. Takes precedence over index and from.",
        "schema": { "type": "integer", "minimum": 0 },
    }));
    json!({
        "operationId": "followEvents",
        "summary": "Follow events as lines or as Server-Sent Events.",
        "description": "Compatible with Nomad's endpoint of the same path. Each line is one frame. The first line is {}, the heartbeat, which by default is repeated every 30 s. The stream ends when the server stops: reconnect with index = last index + 1, as a browser's EventSource does by itself. Instead of a 503, an EventSource gets an empty stream with the time of the next attempt as retry. Errors are plain text, as in Nomad, except 409 and 410.",
        "parameters": parameters,
        "responses": {
            "200": {
                "description": "The stream. It begins immediately and continues until the client or the server ends it.",
                "headers": { "X-Tidings-Timeline": { "description": "ID of the timeline. If it is not the one of the previous connection, the client's indexes are invalid: follow from the beginning.",
                    "schema": { "type": "string" } } },
                "content": {
                    "application/json": { "schema": reference("Frame") },
                    "text/event-stream": { "schema": { "type": "string",
                        "description": "id is the frame's index, data the frame's line. Heartbeats are comments." } },
                    "application/x-ndjson": { "schema": reference("CloudEvent") },
                },
            },
            "400": text_error("A parameter is invalid, for example: Unable to parse index: …; Invalid index; Invalid topic query: …"),
            "403": text_error("Permission denied. On a server without a token: the request's Host is not a name of this server."),
            "405": text_error("Invalid method"),
            "409": json_error("With strict=true: index is beyond the next one (index_ahead). Error.Newest is the newest index."),
            "410": json_error("With strict=true: index is older than the oldest retained frame (index_gone). Error.Oldest is that frame's index."),
            "414": text_error("The query string is too long."),
            "429": text_error("The token or address sends more requests per second than http.requests_per_second_max allows; see Retry-After."),
            "500": text_error("EventBroker not configured, or No path to region"),
            "503": text_error("Too many streams are open, or this server does not have the index yet and cannot ask the leader whether it exists."),
        },
    })
}

fn events_websocket() -> Value {
    let operation = json!({
        "operationId": "followEventsWebSocket",
        "summary": "Follow events over a WebSocket.",
        "description": "Each message is one event (format=event), one frame (format=frame), one CloudEvent (format=cloudevents), or one message of GlusterFS (format=gluster, which leaves out other events). The heartbeat is a ping, or with progress=true the message {\"Index\":N,\"Events\":[]}. With format=gluster and progress=true, such a message also follows each frame, because GlusterFS messages have no index. A message with Marker ends a snapshot. The server ignores messages from the client. Browsers can connect from the same origin and from http.cors_origins. A client can also select the format with a subprotocol: tidings.event, tidings.frame or tidings.gluster. Close codes: 1001 the server is stopping, 1002 the client violated the protocol, 1007 it sent invalid text, 1009 it sent a too large message, 1011 the history is unreadable, 4410 the next frames are no longer retained (strict=true).",
        "parameters": stream_parameters("event, frame, cloudevents or gluster."),
        "responses": { "101": { "description": "The WebSocket is open." } },
    });
    with_token_errors(with_errors(
        operation,
        &[
            ("400", "A parameter is invalid."),
            (
                "409",
                "With strict=true: index is beyond the next one (index_ahead).",
            ),
            (
                "410",
                "With strict=true: index is older than the oldest retained frame (index_gone).",
            ),
            (
                "426",
                "The request is not a WebSocket upgrade over HTTP/1.1.",
            ),
            (
                "500",
                "Streams are disabled, or there is no path to the region.",
            ),
            (
                "503",
                "Too many streams are open, or this server does not have the index yet and cannot ask the leader whether it exists; see Retry-After.",
            ),
        ],
    ))
}

fn stream_parameters(formats: &str) -> Vec<Value> {
    vec![
        json!({
            "name": "topic", "in": "query", "required": false, "explode": true, "style": "form",
            "description": "Topic, Topic:key, * or *:key; * matches every topic or key. The first colon begins the key, which can have more. May be repeated: an event has to match one of them. Default: all events.",
            "schema": { "type": "array", "items": { "type": "string" } },
        }),
        query_parameter(
            "namespace",
            "A namespace, or * for all. Events without a namespace always match.",
            json!({ "type": "string", "default": "default" }),
        ),
        query_parameter(
            "index",
            "The first frame to send. Absent or 0: the newest 100 frames, then new ones. If the frame is no longer retained, the stream begins with the oldest retained one. If it is the next frame, the server waits for it. If it is beyond that, the stream begins with the newest frame. See also strict.",
            json!({ "type": "integer", "minimum": 0, "maximum": 9_223_372_036_854_775_807_u64 }),
        ),
        query_parameter(
            "from",
            "Where to begin, instead of index. beginning: with the oldest frame. now: with the next frame. snapshot: with every entry of the state as a frame, in the order of ModifyIndex, then a line with the Marker SnapshotEnd, then every later frame.",
            json!({ "type": "string", "enum": ["beginning", "now", "snapshot"] }),
        ),
        query_parameter(
            "last_index",
            "Resume after this index, like Last-Event-ID.",
            json!({ "type": "integer", "minimum": 0 }),
        ),
        query_parameter(
            "filter",
            "A CEL expression over Topic, Type, Key, Namespace, FilterKeys, Index, Id, Time, Node, Source and Payload, of at most 2 KiB. The server rejects expressions that could cost more than reading the event: loops must not be nested, and patterns must be literals.",
            json!({ "type": "string", "maxLength": 2048 }),
        ),
        search_parameter(),
        severity_parameter(),
        summary_parameter(),
        query_parameter(
            "progress",
            "Send heartbeats as {\"Index\":N,\"Events\":[]}: every matching event up to frame N was sent.",
            json!({ "type": "boolean", "default": false }),
        ),
        query_parameter(
            "strict",
            "Do not skip frames that are no longer retained: return 410, or end the stream. Return 409 if index is beyond the next one.",
            json!({ "type": "boolean", "default": false }),
        ),
        query_parameter(
            "heartbeat",
            "Time between heartbeats as a Go duration, such as 5s. At least 1s, and at most the server's own setting, which is the default.",
            json!({ "type": "string" }),
        ),
        query_parameter("format", formats, json!({ "type": "string" })),
        query_parameter(
            "region",
            "For clients of Nomad: the server's region, global, or absent.",
            json!({ "type": "string" }),
        ),
    ]
}

fn publish() -> Value {
    let operation = json!({
        "operationId": "publish",
        "summary": "Publish events.",
        "parameters": [{
            "name": "X-Tidings-Sender",
            "in": "header",
            "description": "ID EPOCH FIRST: the sender's ULID, the time at which it began to count in microseconds since 1970, and the number of the first transaction in this request. Each further transaction has the next number. The timeline accepts each number once, and in order.",
            "schema": { "type": "string" },
        }],
        "description": "A transaction is published as a whole or not at all, and becomes one frame. If its events have an Id, a repeated transaction is not published again: the response has the index of the first time. With application/x-ndjson, each line is a transaction or a single event. The server answers each with a line, in order, while it receives further lines. A rejected line does not end the stream; a line that is too long does. A CloudEvent can also have its attributes in the headers ce-id, ce-source, ce-specversion, ce-type and so on, and its data, of any type, as the body.",
        "requestBody": {
            "required": true,
            "content": {
                "application/json": { "schema": { "oneOf": [reference("Transaction"), reference("NewEvent")] } },
                "application/x-ndjson": { "schema": { "oneOf": [reference("Transaction"), reference("NewEvent")] } },
                "application/cloudevents+json": { "schema": reference("CloudEvent") },
                "application/cloudevents-batch+json": { "schema": { "type": "array", "items": reference("CloudEvent") } },
            },
        },
        "responses": {
            "200": {
                "description": "The events are durable and have this index. With application/x-ndjson: the result of each line.",
                "content": {
                    "application/json": { "schema": reference("Published") },
                    "application/x-ndjson": { "schema": { "oneOf": [reference("Published"), reference("Spooled"), reference("Error")] } },
                },
            },
            "202": {
                "description": "Only from a relay, if no server answered in time. The events are in the relay's spool on disk. The relay sends them to a server later, once and in order.",
                "content": { "application/json": { "schema": reference("Spooled") } },
            },
        },
    });
    with_token_errors(with_errors(
        operation,
        &[
            (
                "400",
                "The body does not match its Content-Type, an event is invalid, only some of the events have an Id (some_ids), or X-Tidings-Sender is malformed (sender_invalid).",
            ),
            ("408", "The body did not arrive in time."),
            (
                "409",
                "Only some events of the transaction were published before (partly_duplicate), or X-Tidings-Sender skips a number (sender_gap).",
            ),
            ("413", "The body, the transaction or an event is too large."),
            (
                "415",
                "The Content-Type is not supported; the message lists those that are.",
            ),
            (
                "503",
                "The server is overloaded (overloaded), has no leader, or is stopping; see Retry-After.",
            ),
            (
                "507",
                "The disk is full (disk_full), or the spool of this relay is full (spool_full); see Retry-After.",
            ),
        ],
    ))
}

fn reporters() -> Value {
    let mut operation = operation(
        "reporters",
        "List the nodes that reported an event.",
        json_response_of("Reporters"),
    );
    operation["description"] = json!(
        "Reports with the same ReportKey from several nodes within 30 s are one event. The first reporter comes first."
    );
    operation["parameters"] = json!([path_parameter("index", "The event's Index.")]);
    with_errors(
        operation,
        &[(
            "404",
            "The event has no ReportKey, is too old, or does not exist (no_reporters).",
        )],
    )
}

pub(super) fn schemas() -> Value {
    let string = || json!({ "type": "string" });
    let integer = || json!({ "type": "integer", "minimum": 0 });
    let mut event = json!({
        "Index": integer(),
        "Topic": { "type": "string", "description": "Without a colon, and not *." },
        "Type": string(),
        "Key": string(),
        "Namespace": { "type": "string", "default": "default" },
        "FilterKeys": { "type": ["array", "null"], "items": { "type": "string" } },
        "Id": { "type": "string", "description": "Unique. From the publisher, or a ULID." },
        "Time": { "type": "string", "format": "date-time" },
        "Node": string(),
        "Source": string(),
        "Publisher": { "type": "string", "description": "Accessor ID of the token with which the event was published. Missing if it was the agents' own token, or none. Ignored in events to publish." },
        "Payload": { "type": ["object", "null"], "description": "Its field Severity or severity states the severity of the event." },
        "Summary": reference("Summary"),
    });
    let published = event.clone();
    event["ReportKey"] = json!({ "type": ["string", "null"], "description": "Identifies what happened, so that the reports of several nodes become one event. Only on the first event of a transaction." });
    json!({
        "NewEvent": { "type": "object", "required": ["Topic", "Type"], "additionalProperties": false,
            "properties": event },
        "Transaction": { "type": "object", "required": ["Events"],
            "properties": { "Events": { "type": "array", "minItems": 1, "items": reference("NewEvent") } } },
        "Event": { "type": "object",
            "required": ["Index", "Topic", "Type", "Key", "Namespace", "FilterKeys", "Id", "Time", "Node", "Source", "Payload"],
            "properties": published },
        "Summary": { "type": "object", "required": ["Sentence", "Title", "Details", "Severity", "Subject", "Node"],
            "description": "What the rules derive from an event. Only with summary=true. Ignored in events to publish.",
            "properties": {
                "Sentence": { "type": "string", "description": "Title and Details in one line, for people. Empty if no rule makes a sentence." },
                "Title": string(),
                "Details": { "type": "array", "items": string() },
                "Severity": { "type": "string", "enum": ["info", "warning", "error"] },
                "Subject": { "type": "string", "description": "Readable name of the object; the key if no rule names one." },
                "Node": { "type": "string", "description": "The node that the event is about; may be empty." },
            } },
        "Frame": { "type": "object",
            "description": "The events that have one index. {} is a heartbeat.",
            "properties": {
                "Index": integer(),
                "Events": { "type": "array", "items": reference("Event") },
                "Marker": { "type": "string", "enum": [tidings_event::MARKER_SNAPSHOT_END] },
            } },
        "Published": { "type": "object", "required": ["Index"],
            "properties": { "Index": integer(),
                "Duplicate": { "type": "boolean", "description": "The transaction was published before, or another node reported the same event: Index is that frame's." } } },
        "Spooled": { "type": "object", "required": ["Spooled"], "properties": { "Spooled": { "const": true } } },
        "CloudEvent": { "type": "object", "required": ["specversion", "id", "source", "type"],
            "properties": { "specversion": { "const": "1.0" }, "id": string(), "source": string(),
                "type": string(), "subject": string(), "time": string(), "datacontenttype": string(), "data": {},
                "data_base64": string() } },
        "Reporters": { "type": "object", "required": ["Index", "Reporters"],
            "properties": {
                "Index": { "type": "integer" },
                "Reporters": { "type": "array", "items": { "type": "object", "required": ["Node", "Time"],
                    "properties": { "Node": { "type": "string" },
                        "Time": { "type": "string", "format": "date-time",
                            "description": "When the node saw it, by its own clock." } } } },
            } },
    })
}
