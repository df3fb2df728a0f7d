//! Pages, counts, rates, digests and the chain of digests of the history.

use serde_json::{Value, json};

use super::operation::{
    filter_parameters, json_response, json_response_of, query_parameter, reference,
    summary_parameter, with_errors, with_token_errors,
};

pub(super) fn paths() -> Value {
    json!({
        "/v1/history": { "get": page() },
        "/v1/history/count": { "get": count() },
        "/v1/history/rates": { "get": rates() },
        "/v1/history/digests": { "get": digests() },
        "/v1/history/head": { "get": head(), "post": seal() },
        "/v1/history/chain": { "get": chain() },
    })
}

fn page() -> Value {
    let mut parameters = vec![
        query_parameter(
            "before",
            "Return the newest frames before this index or time. Without before and after: the newest frames.",
            json!({ "type": "string" }),
        ),
        query_parameter(
            "after",
            "Return the oldest frames after this index, or at and after this time.",
            json!({ "type": "string" }),
        ),
        query_parameter(
            "limit",
            "Maximum number of frames. The page has fewer if they are long.",
            json!({ "type": "integer", "minimum": 1, "maximum": 1000, "default": 100 }),
        ),
    ];
    parameters.extend(question_parameters("100ms"));
    parameters.push(summary_parameter());
    let frames =
        json!({ "Frames": { "type": "array", "maxItems": 1000, "items": reference("Frame") } });
    question(json!({
        "operationId": "browseHistory",
        "summary": "Get a page of the history, before or after an index or time.",
        "description": "Each request searches for a limited time, and covers the frames From to To. With a filter that matches few events, a page may have few frames or none: while More is true, request the next page with before=From or after=To.",
        "parameters": parameters,
        "responses": { "200": answer(&["Frames"], frames) },
    }))
}

fn count() -> Value {
    let (text, number) = (
        || json!({ "type": "string" }),
        || json!({ "type": "integer" }),
    );
    let mut parameters = vec![
        query_parameter(
            "by",
            "Up to 8 fields to group by, separated by commas: topic, type, namespace, source, severity, node, sender, key, subject, publisher, or a path such as Payload.Allocation.JobID.",
            text(),
        ),
        query_parameter(
            "step",
            "Also count in steps of time of this length, in whole seconds: 5m, 1h, 1d.",
            text(),
        ),
        query_parameter(
            "origin",
            "A time at which a step begins. Default: 1970-01-01T00:00:00Z.",
            text(),
        ),
        query_parameter(
            "top",
            "Return only this many groups, the largest. Ignored with after, and if More is true.",
            json!({ "type": "integer", "minimum": 1 }),
        ),
        query_parameter("after", "Count only frames after this index.", number()),
        query_parameter("before", "Count only frames before this index.", number()),
    ];
    parameters.extend(question_parameters("30s"));
    let step = json!({ "type": "object", "required": ["Time", "Count"],
        "properties": { "Time": { "type": "string", "description": "When the step begins." }, "Count": number() } });
    let fields = json!({
        "By": { "type": "array", "items": text() },
        "StepMs": { "type": "integer", "description": "Only with step." },
        "Total": { "type": "integer", "description": "All matching events." },
        "Other": { "type": "integer", "description": "The events in groups beyond top." },
        "Groups": { "type": "array", "description": "The largest first.",
            "items": { "type": "object", "required": ["Values", "Count"], "properties": {
                "Values": { "type": "array", "description": "One for each field of By; null if the events lack it.",
                    "items": { "type": ["string", "number", "boolean", "null"] } },
                "Count": number(),
                "Steps": { "type": "array", "description": "Only with step: the steps that have events.", "items": step },
            } } },
    });
    question(json!({
        "operationId": "countHistory",
        "summary": "Count events exactly, by groups and steps of time.",
        "description": "If More is true, the limit on time or groups was reached, and the numbers are exact for the frames From to To. Repeat the request with after=To, and with before set to Newest + 1 of the first response, and add the numbers up.",
        "parameters": parameters,
        "responses": { "200": answer(&["By", "Total", "Other", "Groups"], fields) },
    }))
}

/// The parameters that select the events of a page or count.
fn question_parameters(timeout: &str) -> Vec<Value> {
    let text = |name, description| query_parameter(name, description, json!({ "type": "string" }));
    let mut parameters = vec![
        text(
            "since",
            "Only events whose Time is this or later: RFC 3339, 2026-12-25 14:30, 14:30, today, yesterday, or 2h for two hours ago.",
        ),
        text("until", "Only events whose Time is before this."),
        text(
            "tz",
            "The time zone of times without one, such as Europe/Berlin or -05:00. Default: UTC.",
        ),
        text(
            "now",
            "The time that today, 14:30 and 2h refer to, in RFC 3339. Default: the server's clock.",
        ),
        query_parameter(
            "timeout",
            "How long the server searches, at most 5m.",
            json!({ "type": "string", "default": timeout }),
        ),
    ];
    parameters.extend(filter_parameters());
    parameters
}

/// The response of a page or count, which has these fields of its own.
fn answer(required: &[&str], mut fields: Value) -> Value {
    let index = |description| json!({ "type": "integer", "description": description });
    fields["Oldest"] = index("The oldest retained frame.");
    fields["Newest"] = index("The newest frame.");
    fields["From"] = index("The first frame that was searched.");
    fields["To"] = index("The last frame that was searched.");
    fields["More"] =
        json!({ "type": "boolean", "description": "Whether frames are left to search." });
    fields["Notice"] = json!({ "type": "string",
        "description": "If nothing matched: why the filter could not be evaluated for events." });
    let required = [&["Oldest", "Newest", "From", "To", "More"], required].concat();
    json_response(json!({ "type": "object", "required": required, "properties": fields }))
}

/// Adds the errors of questions.
fn question(operation: Value) -> Value {
    with_token_errors(with_errors(
        operation,
        &[
            ("400", "A parameter is invalid."),
            ("500", "The history is damaged."),
            (
                "503",
                "Too many questions are running (overloaded); see Retry-After.",
            ),
        ],
    ))
}

fn rates() -> Value {
    let time = || json!({ "type": "string", "format": "date-time" });
    let mut parameters = vec![
        query_parameter("from", "Default: 60 steps before to.", time()),
        query_parameter("to", "Default: now.", time()),
        query_parameter(
            "step",
            "Length of a step as a Go duration. At least 1s, and at most 240 steps between from and to.",
            json!({ "type": "string", "default": "1m" }),
        ),
    ];
    parameters.extend(filter_parameters());
    let operation = json!({
        "operationId": "historyRates",
        "summary": "Count the events of each topic in equal steps of time.",
        "description": "Steps begin at multiples of their length since 1970. Events count when they happened, also if they were published later. If exact numbers would take more than 0.1 s, the server estimates steps with more than about a thousand events from a sample.",
        "parameters": parameters,
        "responses": { "200": json_response(json!({ "type": "object",
            "required": ["From", "StepMs", "Exact", "Topics"],
            "properties": {
                "From": { "type": "string", "description": "When the first step begins." },
                "StepMs": { "type": "integer" },
                "Exact": { "type": "array", "description": "For each step: whether the server counted every event.",
                    "items": { "type": "boolean" } },
                "Topics": { "type": "object", "description": "For each topic, its number of events in each step. Names the 32 most frequent topics; the empty name sums up the others.",
                    "additionalProperties": { "type": "array", "items": { "type": "integer" } } },
            } })) },
    });
    with_token_errors(with_errors(
        operation,
        &[
            (
                "400",
                "A parameter is invalid, or from, to and step make too many steps.",
            ),
            ("500", "The history is damaged."),
        ],
    ))
}

fn digests() -> Value {
    let index = || json!({ "type": "integer", "minimum": 1 });
    let operation = json!({
        "operationId": "digestHistory",
        "summary": "Get digests of this server's history, to compare it with other servers.",
        "description": "Returns one SHA-256 digest for every step frames between from and to. A response has at most 256 digests and covers the frames up to To: request the rest from To + 1. Where the digests of two servers differ, request that step again with a smaller step, down to a single frame.",
        "parameters": [
            query_parameter("from", "The first frame. Default: the oldest.", index()),
            query_parameter("to", "The last frame, inclusive. Default: the newest.", index()),
            query_parameter("step", "Frames per digest. Default: all frames in one digest.", index()),
            query_parameter("of",
                "checksums: digest the CRC-32 of each line (4 bytes, little-endian) that was stored when the line was written. lines: read, verify and digest the lines themselves.",
                json!({ "type": "string", "enum": ["checksums", "lines"], "default": "checksums" })),
        ],
        "responses": { "200": json_response_of("Digests") },
    });
    with_token_errors(with_errors(
        operation,
        &[
            ("400", "A parameter is invalid, or from is greater than to."),
            (
                "410",
                "from is older than the oldest retained frame (index_gone). Error.Oldest is that frame's index.",
            ),
            ("500", "The index of a segment is damaged."),
            (
                "503",
                "Too many comparisons are running (overloaded); see Retry-After.",
            ),
        ],
    ))
}

const NOT_SEALED: (&str, &str) = (
    "404",
    "No segment of the history is sealed yet (history_not_sealed).",
);

fn head() -> Value {
    let operation = json!({
        "operationId": "getHistoryHead",
        "summary": "Get the head of the history's chain of digests.",
        "description": "Keep the response outside of the cluster. It proves later that the history up to Index is still the same: tidings verify --against FILE. The chain covers sealed segments; the newest one is sealed when it reaches store.segment_bytes.",
        "responses": { "200": json_response_of("HistoryHead") },
    });
    with_token_errors(with_errors(operation, &[NOT_SEALED]))
}

fn seal() -> Value {
    let operation = json!({
        "operationId": "sealHistory",
        "summary": "Seal the newest segment, and get a head that covers all frames until now.",
        "responses": { "200": json_response_of("HistoryHead") },
    });
    with_token_errors(with_errors(
        operation,
        &[
            ("404", "The history is empty (history_not_sealed)."),
            (
                "503",
                "There is no leader, or it is still computing digests (head_pending); see Retry-After.",
            ),
        ],
    ))
}

fn chain() -> Value {
    let operation = json!({
        "operationId": "getHistoryChain",
        "summary": "Get the history's chain of digests.",
        "description": "Has a link for each sealed segment. Its Chain is the SHA-256 digest, in hexadecimal, of the previous link's Chain, a space, the digest of the segment's lines (GET /v1/history/digests with of=lines), and a newline. The first link covers the frames that retention has removed. A response has at most 1000 links: request the next ones from the last Index + 1.",
        "parameters": [
            query_parameter("from", "Omit links with a lower Index.", json!({ "type": "integer", "minimum": 0 })),
        ],
        "responses": { "200": json_response_of("HistoryChain") },
    });
    with_token_errors(with_errors(
        operation,
        &[("400", "from is not a number."), NOT_SEALED],
    ))
}

pub(super) fn schemas() -> Value {
    let string = || json!({ "type": "string" });
    let integer = || json!({ "type": "integer", "minimum": 0 });
    json!({
        "Digests": { "type": "object",
            "required": ["Timeline", "Oldest", "Newest", "From", "To", "Step", "Of", "Digests", "Damaged"],
            "properties": {
                "Timeline": { "type": ["string", "null"] },
                "Oldest": integer(), "Newest": integer(),
                "From": integer(),
                "To": { "type": "integer", "description": "The last frame that the digests cover." },
                "Step": integer(), "Of": string(),
                "Digests": { "type": "array", "maxItems": 256, "items": string() },
                "Damaged": { "type": "array", "description": "Frames whose stored line is damaged. Only of=lines detects them.",
                    "items": { "type": "object", "properties": { "Index": integer(), "Message": string() } } },
            } },
        "HistoryHead": { "type": "object",
            "required": ["Timeline", "First", "Index", "Chain", "Time"],
            "properties": {
                "Timeline": { "type": ["string", "null"] },
                "First": { "type": "integer", "description": "The first frame that the chain covers. Retention may have removed it." },
                "Index": { "type": "integer", "description": "The last frame that it covers." },
                "Chain": string(),
                "Time": { "type": "string", "format": "date-time", "description": "When the leader computed it." },
            } },
        "HistoryChain": { "type": "object",
            "required": ["Timeline", "First", "Links"],
            "properties": {
                "Timeline": { "type": ["string", "null"] },
                "First": integer(),
                "Links": { "type": "array", "maxItems": 1000, "items": { "type": "object",
                    "required": ["Index", "Chain", "Time"],
                    "properties": { "Index": integer(), "Chain": string(), "Time": string() } } },
            } },
    })
}
