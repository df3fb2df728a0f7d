//! `tidings status`: shows the status of an agent.

mod problems;

use std::fmt::Write as _;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use serde::Deserialize as _;
use serde_json::{Value, json};
use tidings_api_types::status::AgentStatus;
use tidings_client::{Client, Health, Server};
use tidings_event_handlers::{HandlerReport, ScriptOutcome};

use crate::events::incident::count_open;
use crate::process::exit_code::exit_code;
use crate::terminal::output::{
    self, Format, OutputArgs, Style, TerminalStyle, format_bytes, format_millis, format_number,
    format_seconds, pluralize,
};
use crate::terminal::printable::printable;

/// The status of an agent that reaches no leader must not wait for the incidents.
const INCIDENTS_WAIT_MAX: Duration = Duration::from_millis(500);
/// After more lines than these, the summary may have scrolled out of a terminal.
const VISIBLE_LINES_MAX: usize = 20;

/// The arguments of `tidings status`.
#[derive(Args, Debug)]
pub struct StatusArgs {
    /// Only check whether the agent is ready, for health checks: needs no token, and fails if it is not
    #[arg(long)]
    pub ready: bool,
    #[command(flatten)]
    pub output: OutputArgs,
}

pub async fn run(args: StatusArgs, client: Client) -> anyhow::Result<ExitCode> {
    if args.ready {
        return check_readiness(args.output, &client).await;
    }
    let status = client.status().await.context("cannot get the status")?;
    let text = match args.output.format {
        Format::Json => format!("{}\n", status.as_value()),
        Format::Text => {
            let health = client.health().await.context("cannot get the health")?;
            let open = tokio::time::timeout(INCIDENTS_WAIT_MAX, count_open(&client)).await;
            let open = open.ok().flatten().unwrap_or(0);
            let terminal = TerminalStyle::for_stdout();
            render(
                status.as_value(),
                &health,
                open,
                &client.address(),
                terminal,
            )
        }
    };
    output::print(&text)?;
    Ok(ExitCode::SUCCESS)
}

/// Succeeds if the agent accepts and serves events.
async fn check_readiness(output: OutputArgs, client: &Client) -> anyhow::Result<ExitCode> {
    let health = client.health().await.context("cannot get the health")?;
    let response = json!({ "Ready": health.is_ready(), "NotReady": health.not_ready });
    output.print(&response, |terminal| {
        format!("{}\n", readiness(&health, &client.address(), terminal))
    })?;
    Ok(exit_code(health.is_ready()))
}

/// For example `http://127.0.0.1:7480 is ready`.
fn readiness(health: &Health, address: &str, terminal: TerminalStyle) -> String {
    let ready = match &health.not_ready {
        None => terminal.paint(Style::Green, "ready"),
        Some(reason) => terminal.paint(Style::Red, &format!("not ready: {}", printable(reason))),
    };
    format!("{} is {ready}", terminal.paint(Style::Bold, address))
}

/// A summary with the readiness and all problems, then every field of the status under its own name, so that fields of
/// later versions appear too. A terminal gets the summary again at the end, where its user looks first.
fn render(
    status: &Value,
    health: &Health,
    open_incidents: u64,
    address: &str,
    terminal: TerminalStyle,
) -> String {
    let mut facts = Vec::new();
    let mut sections = Vec::new();
    let mut servers_table = String::new();
    let mut handlers = String::new();
    let fields = status.as_object();
    for (name, value) in fields.into_iter().flatten() {
        match value {
            // The first line shows this, from a newer response.
            _ if matches!(name.as_str(), "Ready" | "NotReady") => {}
            // A list of sections, such as `NotJoined`, that has none.
            Value::Array(all) if all.is_empty() => {}
            Value::Array(_) if name == "Servers" => {
                if let Ok(servers) = Vec::<Server>::deserialize(value) {
                    servers_table = crate::agents::server::render(&servers, terminal);
                }
            }
            Value::Object(parts) => {
                let mut parts = parts.clone();
                // Handlers that this version cannot parse are shown like any other field.
                if let Some(Ok(all)) = parts.get("Handlers").map(Vec::<HandlerReport>::deserialize)
                {
                    handlers = all.iter().map(format_handler).collect();
                    parts.remove("Handlers");
                }
                let mut facts = Vec::new();
                flatten("", &Value::Object(parts), &mut facts);
                sections.push((label(name), facts));
            }
            // Named objects, such as the clusters that the agent follows: one section each.
            Value::Array(all) if all.iter().any(Value::is_object) => {
                for one in all {
                    let mut one = one.clone();
                    let object_name = one.get_mut("Name").map(Value::take).unwrap_or_default();
                    let object_name = printable(object_name.as_str().unwrap_or_default());
                    let title = format!("{} {object_name}", label(name));
                    let mut facts = Vec::new();
                    flatten("", &one, &mut facts);
                    sections.push((title.trim_end().to_owned(), facts));
                }
            }
            value => flatten(&label(name), value, &mut facts),
        }
    }
    let all_facts = sections.iter().flat_map(|(_, facts)| facts).chain(&facts);
    let width = all_facts.map(|(name, _)| name.len()).max().unwrap_or(0);
    let mut summary = readiness(health, address, terminal) + "\n";
    let known = AgentStatus::deserialize(status).unwrap_or_default();
    for (style, line) in problems::list(&known, &sections, open_incidents) {
        let _ = writeln!(summary, "{}", terminal.paint(style, &line));
    }
    let mut text = summary.clone();
    text += &facts_text(&facts, width, terminal);
    for (name, facts) in &sections {
        let _ = writeln!(text, "{}", terminal.paint(Style::Bold, name));
        text += &facts_text(facts, width, terminal);
    }
    if !handlers.is_empty() {
        let _ = writeln!(text, "{}", terminal.paint(Style::Bold, "handlers"));
        text.push_str(&handlers);
    }
    if !servers_table.is_empty() {
        let _ = writeln!(text, "{}", terminal.paint(Style::Bold, "servers"));
        for line in servers_table.lines() {
            let _ = writeln!(text, "  {line}");
        }
    }
    if terminal.width.is_some() && text.lines().count() > VISIBLE_LINES_MAX {
        let _ = write!(text, "\n{summary}");
    }
    text
}

/// An event handler: how often it ran and failed, and its last failure.
fn format_handler(handler: &HandlerReport) -> String {
    let runs = pluralize(handler.runs, "run", "runs");
    let mut line = format!("  {}: {runs}", handler.handler);
    for (count, description) in [
        (handler.failed, "failed"),
        (handler.timed_out, "timed out"),
        (handler.dropped, "events dropped"),
        (handler.running as u64, "running"),
        (handler.waiting as u64, "events waiting"),
    ] {
        if count > 0 {
            let _ = write!(line, ", {} {description}", format_number(count));
        }
    }
    if let Some(failure) = handler.failures.back() {
        let ending = match &failure.outcome {
            ScriptOutcome::Exited(code) => format!("exited {code}"),
            ScriptOutcome::Killed(signal) => format!("killed {signal}"),
            ScriptOutcome::TimedOut => "timed out".to_owned(),
            ScriptOutcome::OutputLimitExceeded => "flooded".to_owned(),
            ScriptOutcome::NotStarted(reason) => format!("not started: {reason}"),
        };
        let _ = write!(line, "; last failure on {}: {ending}", failure.event);
        if let Some(output) = failure.output.lines().last().filter(|it| !it.is_empty()) {
            let _ = write!(line, ": {output}");
        }
    }
    format!("{}\n", printable(&line))
}

fn facts_text(facts: &[(String, String)], width: usize, terminal: TerminalStyle) -> String {
    let lines = facts.iter().map(|(name, value)| {
        let spaces = " ".repeat(width - name.len());
        format!("  {}{spaces}  {value}\n", terminal.paint(Style::Dim, name))
    });
    lines.collect()
}

/// Adds the fields of nested objects with their path: `{"Log":{"First":1}}` becomes `log first`.
fn flatten(path: &str, value: &Value, facts: &mut Vec<(String, String)>) {
    let shown = match value {
        Value::Object(members) => {
            for (name, value) in members {
                match path {
                    "" => flatten(&label(name), value, facts),
                    path => flatten(&format!("{path} {}", label(name)), value, facts),
                }
            }
            return;
        }
        Value::Null => return,
        Value::Bool(true) => "yes".to_owned(),
        Value::Bool(false) => "no".to_owned(),
        Value::String(text) => printable(text).into_owned(),
        Value::Number(number) => match number.as_u64() {
            Some(bytes) if path.ends_with("bytes") || path.ends_with("bytes max") => {
                format_bytes(bytes)
            }
            Some(seconds) if path.ends_with(" seconds") || path.ends_with(" s") => {
                format_seconds(seconds)
            }
            Some(millis) if path.ends_with(" ms") => format_millis(millis),
            Some(number) => format_number(number),
            None => number.to_string(),
        },
        Value::Array(items) => {
            let items: Vec<_> = items.iter().map(output::format_json).collect();
            printable(&items.join(", ")).into_owned()
        }
    };
    // The value includes the unit.
    let units = [" seconds", " s", " ms"];
    let name = units.iter().find_map(|unit| path.strip_suffix(unit));
    facts.push((name.unwrap_or(path).to_owned(), shown));
}

/// Converts the name of a JSON field: `HistoryBytes` becomes `history bytes`.
fn label(name: &str) -> String {
    let mut text = String::new();
    let mut after_lowercase = false;
    for character in printable(name).chars() {
        if character.is_ascii_uppercase() && after_lowercase {
            text.push(' ');
        }
        after_lowercase = character.is_ascii_lowercase() || character.is_ascii_digit();
        text.push(character.to_ascii_lowercase());
    }
    text.replace('_', " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn status_fields_are_shown_under_their_names() {
        let status = serde_json::json!({
            "Node": "n1\u{1b}[2J",
            "Log": {"First": 1, "Last": 12345},
            "Storage": {"HistoryBytes": 5_000_000},
            "UptimeSeconds": 3700,
            "LastContactMs": 12,
            "Settings": {"RetentionAgeS": 604_800},
            "Leader": null,
            "NotJoined": [],
            "Ready": true,
            "Servers": [{"Id": "7", "Name": "n1", "Role": "voter", "Leader": true}],
        });
        let health = Health { not_ready: None };
        assert_eq!(
            render(&status, &health, 0, "http://h:1", TerminalStyle::PLAIN),
            "http://h:1 is ready\n  last contact   12 ms\n  node           n1\\u{1b}[2J\n  uptime         1 h 1 min\nlog\n  first          1\n  last           12,345\nsettings\n  retention age  7 d\nstorage\n  history bytes  4.8 MiB\nservers\n  NAME  ROLE            HTTP  PEER  LAST CONTACT  LOG INDEX  ID\n  n1    voter (leader)  -     -     -             -          7\n"
        );
    }

    #[test]
    fn index_that_is_behind_is_announced_with_its_lag() {
        let status = json!({ "HistoryIndex": { "UnindexedBytes": 1 << 30, "LagSeconds": 40 } });
        let health = Health { not_ready: None };
        let text = render(&status, &health, 0, "h", TerminalStyle::PLAIN);
        let expected = "h is ready\nits index is behind by 40 s and 1.0 GiB: searches and counts";
        assert!(text.starts_with(expected), "{text}");
    }

    #[test]
    fn indexes_of_the_history_have_a_section() {
        let status = json!({ "HistoryIndex": { "Bytes": 2048, "UnindexedBytes": 337, "BytesMax": 4096, "Failure": null } });
        let health = Health { not_ready: None };
        assert_eq!(
            render(&status, &health, 0, "h", TerminalStyle::PLAIN),
            "h is ready\nhistory index\n  bytes            2.0 KiB\n  bytes max        4.0 KiB\n  unindexed bytes  337 B\n"
        );
    }

    #[test]
    fn failing_archive_is_reported_at_the_top() {
        let health = Health { not_ready: None };
        for (failure, is_reported) in [(json!("denied"), true), (Value::Null, false)] {
            let status = json!({ "Archive": { "Failure": failure } });
            let text = render(&status, &health, 0, "h", TerminalStyle::PLAIN);
            let start = "h is ready\nits archive is failing";
            assert_eq!(text.starts_with(start), is_reported, "{text}");
        }
    }

    /// The lines between the readiness and the field `Node`.
    fn problems_of(status: &Value, open_incidents: u64) -> Vec<String> {
        let health = Health { not_ready: None };
        let text = render(status, &health, open_incidents, "h", TerminalStyle::PLAIN);
        let head = text.lines().take_while(|it| !it.starts_with("  node"));
        head.skip(1).map(str::to_owned).collect()
    }

    #[test]
    fn problems_of_all_sections_are_named_at_the_top() {
        let status = json!({
            "Node": "s1",
            "Role": "leader",
            "Archive": { "SnapshotFailure": "denied" },
            "Certificates": [{ "Name": "http", "Warning": "it expires today" }],
            "Compression": { "Failure": "disk full" },
            "Gluster": { "NotStored": "no leader", "Problem": null },
            "Incidents": { "Tracking": "tracking is switched off" },
            "Kubernetes": [{ "Name": "berlin", "LastLines": { "Problem": "forbidden" } }],
            "Nomad": [{ "Name": "", "Problem": "cannot connect\u{1b}" }, { "Name": "oslo", "Problem": null }],
            "NotJoined": [{ "Name": "a:1", "Reason": "refused" }],
            "Relay": { "NotReached": "no server answers" },
            "Retention": { "Pending": "1 day is deleted" },
            "Servers": [
                { "Id": "1", "Name": "s1", "Role": "voter", "Leader": true, "LastContactMs": 0 },
                { "Id": "2", "Name": "s2", "Role": "voter", "Leader": false, "LastContactMs": 70_000 },
                { "Id": "3", "Name": "s3", "Role": "voter", "Leader": false, "LastContactMs": 50 },
                { "Id": "4", "Name": "s4", "Role": "voter", "Leader": false },
            ],
            "Spool": { "Failed": "read-only disk" },
            "Webhooks": { "Count": 3, "Failing": ["a", "b"], "Paused": ["c"] },
        });
        let expected = [
            "2 incidents are open: see `tidings incident list`",
            "its archive is failing: denied",
            "problem in certificates http: it expires today",
            "problem in compression: disk full",
            "problem in gluster: no leader",
            "its incidents are not current: tracking is switched off",
            "problem in kubernetes berlin last lines: forbidden",
            "problem in nomad: cannot connect\\u{1b}",
            "it has not joined a:1: refused",
            "problem in relay: no server answers",
            "its retention needs attention: 1 day is deleted",
            "problem in spool: read-only disk",
            "failing webhooks: a, b; see `tidings deliveries`",
            "it has had no contact with server s2 for 1 min 10 s",
            "it has had no contact with server s4",
        ];
        assert_eq!(problems_of(&status, 2), expected);
    }

    #[test]
    fn counters_and_healthy_sections_are_no_problems() {
        let status = json!({
            "Node": "s1",
            "Role": "follower",
            "Archive": { "State": "ok", "Failure": null, "FailedRequests": 3 },
            "Incidents": { "Tracking": "ok" },
            "Nomad": [{ "Name": "", "Gaps": 2, "Problem": null }],
            "NotJoined": [],
            "Pool": { "MembersFailed": 0 },
            // Only the leader hears from all servers.
            "Servers": [{ "Id": "2", "Name": "s2", "Role": "voter", "Leader": false }],
            "Webhooks": { "Count": 1, "Failing": null },
        });
        assert_eq!(problems_of(&status, 0), Vec::<String>::new());
    }

    #[test]
    fn long_status_repeats_the_summary_only_in_a_terminal() {
        let mut status = json!({ "Nomad": [{ "Name": "", "Problem": "cannot connect" }] });
        for number in 0..VISIBLE_LINES_MAX {
            status[format!("Field{number}")] = number.into();
        }
        let health = Health { not_ready: None };
        let summary = "h is ready\nproblem in nomad: cannot connect\n";
        for width in [Some(80), None] {
            let terminal = TerminalStyle {
                colors: false,
                width,
            };
            let text = render(&status, &health, 0, "h", terminal);
            assert!(text.starts_with(summary), "{text}");
            assert_eq!(text.ends_with(summary), width.is_some(), "{text}");
        }
    }

    #[test]
    fn hanging_and_failing_handlers_are_reported() {
        let handler = serde_json::json!({
            "Handler": "user:deploy=./deploy.sh", "Runs": 1, "Running": 1, "Waiting": 7, "Failed": 1,
            "Failures": [{"Event": "user-event: deploy", "Ending": {"Exited": 3}, "Output": ""}],
        });
        assert_eq!(
            format_handler(&serde_json::from_value(handler).unwrap()),
            "  user:deploy=./deploy.sh: 1 run, 1 failed, 1 running, 7 events waiting; last failure on user-event: deploy: exited 3\n"
        );
        let handler = serde_json::json!({
            "Handler": "x", "Failures": [{"Event": "e", "Ending": {"NotStarted": "no memory"}}],
        });
        assert_eq!(
            format_handler(&serde_json::from_value(handler).unwrap()),
            "  x: 0 runs; last failure on e: not started: no memory\n"
        );
    }

    #[test]
    fn durations_use_the_two_largest_units() {
        for (seconds, text) in [
            (0, "0 s"),
            (61, "1 min 1 s"),
            (7300, "2 h 1 min"),
            (86_400, "1 d"),
            (90_000, "1 d 1 h"),
        ] {
            assert_eq!(format_seconds(seconds), text);
        }
    }

    #[test]
    fn printed_durations_are_valid_input() {
        for (millis, text) in [
            (9_999, "9,999 ms"),
            (70_000, "1 min 10 s"),
            (259_200_000, "3 d"),
        ] {
            assert_eq!(format_millis(millis), text);
            assert_eq!(crate::options::time_span::parse_millis(text), Ok(millis));
        }
    }

    #[test]
    fn byte_counts_use_binary_units() {
        for (bytes, text) in [
            (0, "0 B"),
            (1023, "1023 B"),
            (1024, "1.0 KiB"),
            (u64::MAX, "16.0 EiB"),
        ] {
            assert_eq!(format_bytes(bytes), text);
        }
    }
}
