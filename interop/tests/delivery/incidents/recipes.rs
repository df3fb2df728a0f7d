//! Runs the commands of `docs/guides/notifications.md` unchanged, against mock servers for PagerDuty and Grafana.

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tidings_interop::process::output;
use tidings_interop::{Agent, tidings};

use super::{CriticalAlert, await_body, bodies, lower_memory, run};
use crate::delivery::receiver::{Behavior, Receiver};
use crate::delivery::sinks::start;

const PAGE: &str = include_str!("../../../../docs/guides/notifications.md");
const ROUTING_KEY: &str = "0123456789abcdef0123456789abcdef";

/// Runs the first block of commands under a heading, with a stand-in in place of the service.
fn follow(heading: &str, service: &str, agent: &Agent, folder: &Path) -> Result<Receiver> {
    let (_, section) = PAGE.split_once(heading).context("no such heading")?;
    let block = section
        .split("```")
        .nth(1)
        .and_then(|it| it.strip_prefix("sh"));
    let block = block
        .filter(|it| it.contains(service))
        .context("no commands for the service")?;
    let receiver = Receiver::start(|_| Behavior::Accept)?;
    let script = block
        .replace(service, &receiver.url())
        .replace("INTEGRATION_KEY", ROUTING_KEY);
    let mut shell = Command::new("sh");
    shell
        .args([
            "-ec",
            &format!("tidings() {{ \"$PROGRAM\" \"$@\"; }}\n{script}"),
        ])
        .env("PROGRAM", tidings()?)
        .env("TIDINGS_ADDR", agent.url())
        .current_dir(folder);
    let done = output(&mut shell)?;
    ensure!(done.status.success(), "{done:?}");
    Ok(receiver)
}

fn check_all(receiver: &Receiver, schema: &Value) -> Result<()> {
    let validator = jsonschema::options()
        .should_validate_formats(true)
        .build(schema)?;
    for body in bodies(receiver)? {
        let errors: Vec<_> = validator
            .iter_errors(&body)
            .map(|it| it.to_string())
            .collect();
        ensure!(errors.is_empty(), "{body}: {errors:?}");
    }
    Ok(())
}

/// What `POST /v2/enqueue` accepts. The fields are those of `reference/events-v2/openapiv3.json` in the repository
/// PagerDuty/api-schema, and the lengths those of PagerDuty's manual.
fn pagerduty_schema() -> Value {
    let text = |max: usize| json!({ "type": "string", "minLength": 1, "maxLength": max });
    let payload = json!({ "type": "object", "required": ["summary", "severity", "source"], "additionalProperties": false,
        "properties": {
            "summary": text(1_024), "source": { "type": "string", "minLength": 1 },
            "severity": { "enum": ["critical", "error", "warning", "info"] },
            "timestamp": { "type": "string", "format": "date-time" }, "custom_details": { "type": "object" },
        }
    });
    let link = json!({ "type": "object", "required": ["href"], "properties": { "href": { "type": "string", "format": "uri" } } });
    json!({ "type": "object", "required": ["routing_key", "event_action", "dedup_key"], "additionalProperties": false,
        "properties": {
            "routing_key": { "const": ROUTING_KEY }, "event_action": { "enum": ["trigger", "acknowledge", "resolve"] },
            "dedup_key": text(255), "payload": payload, "links": { "type": "array", "items": link },
        },
        "if": { "properties": { "event_action": { "const": "trigger" } } }, "then": { "required": ["payload"] },
    })
}

#[test]
fn pagerduty_gets_one_key_from_trigger_to_resolve() -> Result<()> {
    let (agent, folder) = start()?;
    let pagerduty = follow(
        "## PagerDuty",
        "https://events.pagerduty.com/",
        &agent,
        folder.path(),
    )?;
    lower_memory(&agent)?;
    let alert = CriticalAlert::fire(&agent)?;
    let trigger = await_body(&pagerduty, "the trigger", |_| true)?;
    assert_eq!(trigger["event_action"], "trigger");
    assert_eq!(
        trigger["payload"]["custom_details"]["changed_fields"][0]["New"],
        128
    );
    run(&agent, &["incident", "note", "1", "Looking into it"])?;
    alert.notify(&agent, "resolved")?;
    let resolve = await_body(&pagerduty, "the end", |it| it["event_action"] == "resolve")?;
    assert_eq!(resolve["dedup_key"], trigger["dedup_key"]);
    run(&agent, &["webhook", "test", "pagerduty"])?;
    let actions: Value = bodies(&pagerduty)?
        .iter()
        .map(|it| it["event_action"].clone())
        .collect();
    assert_eq!(
        actions,
        json!(["trigger", "resolve", "resolve"]),
        "neither a note nor a test pages"
    );
    check_all(&pagerduty, &pagerduty_schema())
}

#[test]
fn grafana_gets_each_change_with_its_time() -> Result<()> {
    let (agent, folder) = start()?;
    std::fs::write(folder.path().join("grafana-token"), "glsa_1")?;
    let grafana = follow(
        "## Changes as annotations in Grafana",
        "https://grafana.example/",
        &agent,
        folder.path(),
    )?;
    run(
        &agent,
        &["catalog", "register", "Deploy", "Done", "--change"],
    )?;
    let event = |event_type: &str, key: &str| json!({ "Topic": "Deploy", "Type": event_type, "Key": key, "Namespace": "shop", "Time": "2026-11-22T07:45:00.25Z" });
    agent.publish(&[event("Progress", "web"), event("Done", "<b>\"web\"\\")])?;
    let annotation = await_body(&grafana, "the annotation", |_| true)?;
    assert_eq!(annotation["time"], 1_795_333_500_250_u64);
    assert_eq!(
        annotation["tags"],
        json!(["tidings", "topic:Deploy", "namespace:shop"])
    );
    assert_eq!(annotation["text"], "Deploy Done &lt;b&gt;&quot;web&quot;\\");
    run(&agent, &["webhook", "test", "grafana"])?;
    // `PostAnnotationsCmd` of Grafana's OpenAPI specification.
    let schema = json!({ "type": "object", "required": ["text"], "additionalProperties": false, "properties": {
        "text": { "type": "string", "minLength": 1 }, "time": { "type": "integer" },
        "tags": { "type": "array", "items": { "type": "string" } },
    }});
    assert_eq!(bodies(&grafana)?.len(), 2);
    check_all(&grafana, &schema)
}
