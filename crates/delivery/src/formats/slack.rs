//! Chat messages for Slack and services with a compatible API, such as Mattermost and Rocket.Chat.

use std::fmt::Write as _;

use bytes::Bytes;
use serde_json::value::RawValue;
use serde_json::{Map, Value, json};
use tidings_event::{DEFAULT_NAMESPACE, EventView, Rules, Severity};
use tidings_gluster::GlusterEvent;

use super::encoder::{EncodeOutcome, Encoder};
use super::markup::{MARKUP, Markup};
use crate::webhook::{Webhook, WebhookError};

const CHANNEL: &str = "channel";
/// Names of the options.
pub(super) const OPTIONS: &[&str] = &[CHANNEL, MARKUP];

/// Limit of payload fields in a message.
const FIELDS_MAX: usize = 12;
/// Longest detail of a sentence, in characters: enough for the name of a task and its error message.
const DETAIL_CHARS_MAX: usize = 400;
/// Limit of all details of a sentence. Mattermost splits messages after 16,383 characters.
const DETAILS_BYTES_MAX: usize = 12_000;
/// Limit of a program's output in a message. Slack splits messages after 4,000 characters, also within a block of code.
const CODE_BYTES_MAX: usize = 3_000;

/// Encodes events as chat messages.
pub(super) struct ChatEncoder {
    markup: Markup,
    /// Slack's API needs it; the URL of an incoming webhook implies it.
    channel: Option<String>,
    /// Whether the webhook's filter mentions deletions, and thus decides about Nomad's garbage collection.
    selects_deletions: bool,
}

impl ChatEncoder {
    /// # Errors
    /// The options are invalid.
    pub fn new(webhook: &Webhook) -> Result<ChatEncoder, WebhookError> {
        let markup = Markup::of(webhook)?;
        let channel = webhook.options.get(CHANNEL).cloned();
        let filter = webhook.filter.as_deref().unwrap_or_default();
        Ok(ChatEncoder {
            markup,
            channel,
            selects_deletions: filter.contains("Deleted"),
        })
    }
}

impl Encoder for ChatEncoder {
    fn event(&self, event: &EventView<'_>, _line: &Bytes, rules: &Rules) -> EncodeOutcome {
        if (!self.selects_deletions && is_garbage_collection(event)) || repeats_failure(event) {
            return EncodeOutcome::Skipped;
        }
        // Without previews: the chat service must not fetch URLs from events.
        let mut message = json!({ "text": text(event, rules, self.markup), "unfurl_links": false, "unfurl_media": false });
        if let Some(channel) = &self.channel {
            message["channel"] = channel.as_str().into();
        }
        EncodeOutcome::Encoded(Bytes::from(message.to_string()).into())
    }

    fn content_type(&self, batch: bool) -> Option<&str> {
        (!batch).then_some("application/json")
    }
}

/// Whether Nomad has discarded the record of something that ended long ago. A message would repeat its outcome as news.
fn is_garbage_collection(event: &EventView<'_>) -> bool {
    let types = [
        "DeploymentDeleted",
        "EvaluationDeleted",
        "AllocationDeleted",
    ];
    event.source() == "nomad" && types.contains(&&*event.type_())
}

/// Whether Nomad has only updated the counts of a deployment that failed earlier. It does so for each allocation whose
/// placement or health it learns later.
fn repeats_failure(event: &EventView<'_>) -> bool {
    let has_failed = |payload: Value| payload["Deployment"]["Status"] == "failed";
    event.source() == "nomad"
        && event.topic() == "Deployment"
        && ["AllocationUpdated", "PlanResult"].contains(&&*event.type_())
        && serde_json::from_str(event.payload()).is_ok_and(has_failed)
}

fn text(event: &EventView<'_>, rules: &Rules, markup: Markup) -> String {
    // With a word, because notifications and screen readers may not show a colour.
    let label = match rules.severity(event) {
        Severity::Info => "",
        Severity::Warning => "\u{1f7e1} Warning: ",
        Severity::Error => "\u{1f534} Error: ",
    };
    let mut text = format!("{label}{}", description(event, rules, markup));
    let outputs = rules.describe(event).output;
    for output in &outputs {
        let lines = markup.code_block(&output.text, CODE_BYTES_MAX / outputs.len());
        let _ = write!(text, "\n{}:\n{lines}", markup.escaped(&output.name));
    }
    text
}

fn description(event: &EventView<'_>, rules: &Rules, markup: Markup) -> String {
    let escaped = |text: &str| markup.escaped(text);
    let namespace = namespace_of(event).map(|name| format!("namespace {}", escaped(&name)));
    if let Some(summary) = rules.summary(event) {
        let title = markup.bold(&escaped(&summary.title));
        let mut bytes = 0;
        let details = summary.details.iter();
        let details = details.map(|it| markup.escaped_up_to(it, DETAIL_CHARS_MAX));
        let details = details.take_while(|detail| {
            bytes += detail.len();
            bytes <= DETAILS_BYTES_MAX
        });
        let details: Vec<String> = details.chain(namespace).collect();
        let text = format!("{title}\n{}", details.join(" · "));
        return text.trim_end().to_owned();
    }
    let payload = serde_json::from_str::<Value>(event.payload());
    let payload = match payload {
        Ok(Value::Object(payload)) => payload,
        _ => Map::new(),
    };
    let mut text = markup.bold(&escaped(&event.type_()));
    if !event.key().is_empty() {
        let _ = write!(text, " {}", escaped(&event.key()));
    }
    let _ = write!(text, " ({}", escaped(&event.topic()));
    if !event.node().is_empty() {
        let _ = write!(text, ", {}", escaped(&event.node()));
    }
    if let Some(namespace) = namespace {
        let _ = write!(text, ", {namespace}");
    }
    text.push(')');
    let fields = gluster_fields(event, markup).unwrap_or_else(|| fields(&payload, markup));
    if !fields.is_empty() {
        let _ = write!(text, "\n{fields}");
    }
    text
}

/// The namespace that a message names. Outside of Nomad, `default` means that the publisher uses no namespaces.
fn namespace_of(event: &EventView<'_>) -> Option<String> {
    let namespace = event.namespace();
    let is_implied = namespace == DEFAULT_NAMESPACE && event.source() != "nomad";
    (!namespace.is_empty() && !is_implied).then(|| namespace.into_owned())
}

/// Lists the attributes of a GlusterFS event.
fn gluster_fields(event: &EventView<'_>, markup: Markup) -> Option<String> {
    let payload: &RawValue = serde_json::from_str(event.payload()).ok()?;
    let (event, _) = GlusterEvent::from_payload(payload).ok()?;
    let attributes = event.attributes();
    let attributes = attributes.map(|(name, value)| (name, value.to_owned()));
    Some(list(attributes, markup))
}

/// Lists the fields of a payload that have a simple value.
fn fields(payload: &Map<String, Value>, markup: Markup) -> String {
    let simple = payload.iter().filter_map(|(name, value)| {
        let value = match value {
            Value::String(text) if text.is_empty() => return None,
            Value::String(text) => text.clone(),
            Value::Number(_) | Value::Bool(_) => value.to_string(),
            Value::Null | Value::Array(_) | Value::Object(_) => return None,
        };
        Some((name.as_str(), value))
    });
    list(simple, markup)
}

fn list<'a>(fields: impl Iterator<Item = (&'a str, String)>, markup: Markup) -> String {
    let escaped = |text: &str| markup.escaped(text);
    let fields = fields.take(FIELDS_MAX);
    let fields = fields.map(|(name, value)| format!("{}: {}", escaped(name), escaped(&value)));
    fields.collect::<Vec<String>>().join(" · ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::formats::tests::encoded_event;

    fn message(event: Value) -> String {
        message_in("markdown", event)
    }

    fn message_in(markup: &str, event: Value) -> String {
        let options = json!({ "markup": markup });
        let body = encoded_event(json!({ "Format": "slack", "Options": options }), event);
        let body: Value = serde_json::from_str(&body).unwrap();
        body["text"].as_str().unwrap().to_owned()
    }

    #[test]
    fn nomad_events_show_the_state_of_their_object() {
        let groups = json!({
            "app": { "DesiredTotal": 2, "HealthyAllocs": 1 },
            "db": { "DesiredTotal": 1, "HealthyAllocs": 1 },
        });
        let deployment = json!({ "JobID": "web", "Status": "failed", "TaskGroups": groups,
            "StatusDescription": "Failed due to progress deadline" });
        let event = json!({ "Topic": "Deployment", "Type": "DeploymentStatusUpdate", "Key": "9f",
            "Payload": { "Deployment": deployment } });
        assert_eq!(
            message(event),
            "\u{1f534} Error: **Deployment of web: failed**\n\
             Failed due to progress deadline · app: 1 of 2 healthy · db: 1 of 1 healthy"
        );
        let allocation = json!({ "Name": "web.app[0]", "ClientStatus": "running", "NodeName": "n1",
            "ClientDescription": "Tasks are running" });
        let event = json!({ "Topic": "Allocation", "Type": "AllocationUpdated", "Key": "01",
            "Payload": { "Allocation": allocation } });
        assert_eq!(
            message(event),
            "**Allocation web.app[0]\u{200b}: running**\nTasks are running · on n1"
        );
    }

    #[test]
    fn message_names_namespace_job_version_and_cause() {
        let deployment = json!({ "JobID": "web", "JobVersion": 7, "Status": "failed" });
        let event = json!({ "Topic": "Deployment", "Type": "DeploymentStatusUpdate", "Key": "9f",
            "Namespace": "shop", "Payload": { "Deployment": deployment } });
        assert_eq!(
            message(event),
            "\u{1f534} Error: **Deployment of web: failed**\njob version 7 · namespace shop"
        );
        let event = json!({ "Topic": "T", "Type": "A", "Key": "k", "Namespace": "shop" });
        assert_eq!(message(event), "**A** k (T, n1, namespace shop)");

        let cause = format!("{}: not found", "&".repeat(1_000));
        let events = json!([{ "Type": "Driver Failure", "DisplayMessage": cause }]);
        let task = json!({ "Failed": true, "Events": events });
        let tasks: Map<String, Value> = (0..20).map(|n| (n.to_string(), task.clone())).collect();
        let allocation = json!({ "Name": "web", "ClientStatus": "failed", "TaskStates": tasks });
        let text = message(json!({ "Topic": "Allocation", "Type": "AllocationUpdated",
            "Namespace": "shop", "Payload": { "Allocation": allocation } }));
        assert!(text.ends_with(": not found · namespace shop"), "{text}");
        assert!(text.len() < 16_383);
    }

    fn last_lines(markup: &str, stdout: &str, stderr: &str) -> String {
        let output = json!({ "Task": "main", "AllocationName": "web", "Message": "Exit Code: 3", "Failed": true,
            "Stdout": stdout, "Stderr": stderr });
        let event = json!({ "Topic": "TaskOutput", "Type": "TaskFailed", "Payload": { "TaskOutput": output } });
        message_in(markup, event)
    }

    #[test]
    fn last_lines_of_a_task_are_shown_as_text() {
        let lines = "\u{1b}[31m*a* & b\u{1b}[0m\r\n```\n<!channel> @here\u{202e}";
        assert_eq!(
            last_lines("slack", "", lines),
            "\u{1f534} Error: *Last lines of main in web*\nExit Code: 3\nStderr:\n\
             ```\n*a* &amp; b\n`\u{200b}`\u{200b}`\u{200b}\n&lt;!channel&gt; @\u{200b}here \n```"
        );
        let markdown = last_lines("markdown", lines, "");
        assert!(markdown.contains("Stdout:\n```\n*a* & b\n"), "{markdown}");
        assert!(
            markdown.ends_with("<\u{200b}!channel> @\u{200b}here \n```"),
            "{markdown}"
        );
    }

    #[test]
    fn long_output_keeps_its_end_and_fits_into_one_message() {
        let numbers: String = (1..=50).map(|number| format!("{number}\n")).collect();
        let text = last_lines("slack", &numbers, "");
        assert!(
            text.contains("```\n…\n31\n") && text.ends_with("\n50\n```"),
            "{text}"
        );
        let long = format!("{}\n", "&".repeat(1_000)).repeat(50) + "end";
        let text = last_lines("slack", &long, &long);
        assert!(
            text.len() < 4_000 && text.ends_with("…\nend\n```"),
            "{text}"
        );
    }

    #[test]
    fn other_events_show_their_fields() {
        let event = json!({ "Topic": "Backup", "Type": "BackupDone", "Key": "db1", "Node": "n1",
            "Payload": { "bytes": 12, "ok": true, "files": [1], "by": "<!channel> & co\n*all*" } });
        assert_eq!(
            message(event),
            "**BackupDone** db1 (Backup, n1)\n\
             by: &lt;!channel&gt; &amp; co \\*all\\* · bytes: 12 · ok: true"
        );
        let event = json!({ "Topic": "Volume", "Type": "VOLUME_START", "Key": "gv1", "Node": "n1",
            "Payload": { "Number": 3, "SentAt": 1795318689, "NodeId": "1b8c", "Body": "name=gv1;force=0" } });
        assert_eq!(
            message(event),
            "**VOLUME_START** gv1 (Volume, n1)\nforce: 0 · name: gv1"
        );
    }

    #[test]
    fn message_shows_a_stated_severity() {
        let event =
            json!({ "Topic": "Disk", "Type": "Filling", "Payload": { "severity": "WARN" } });
        assert_eq!(
            message(event),
            "\u{1f7e1} Warning: **Filling** (Disk, n1)\nseverity: WARN"
        );
    }

    #[test]
    fn markup_follows_from_the_host() {
        for (url, text) in [
            ("https://hooks.slack.com/services/T0/B0/X", "*A* k (T)"),
            ("https://slack.com/api/chat.postMessage", "*A* k (T)"),
            ("https://chat.example/hooks/x", "**A** k (T)"),
        ] {
            let change = json!({ "Url": url, "Format": "slack" });
            let event = json!({ "Topic": "T", "Type": "A", "Key": "k", "Node": "" });
            let body: Value = serde_json::from_str(&encoded_event(change, event)).unwrap();
            assert_eq!(body["text"], text);
        }
        let event = json!({ "Topic": "T", "Type": "A", "Key": "*k*", "Node": "" });
        assert_eq!(message_in("slack", event), "*A* *k* (T)");
    }

    #[test]
    fn message_names_its_channel() {
        let change = json!({ "Format": "slack", "Options": { "channel": "C1" } });
        let body = encoded_event(change, json!({ "Topic": "T", "Type": "A" }));
        assert!(body.contains(r#""channel":"C1""#), "{body}");
    }

    #[test]
    fn message_length_is_limited() {
        let long = "&".repeat(1_000);
        let fields: Map<String, Value> = (0..400)
            .map(|n| (format!("{n}{long}"), json!(long)))
            .collect();
        let event =
            json!({ "Topic": "T", "Type": "A", "Key": "k", "Node": "n", "Payload": fields });
        // Slack truncates messages after 40,000 characters.
        assert!(message(event).len() < 40_000);
    }
}
