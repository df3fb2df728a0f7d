//! `tidings counter`: counters of events, which Prometheus reads from `/v1/metrics`.

use std::fmt::Write as _;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tidings_client::Client;
use tidings_event::{GroupField, Severity, Timestamp};

use crate::failure::UsageError;
use crate::terminal::local_time;
use crate::terminal::output::{self, OutputArgs, format_number};
use crate::terminal::printable::printable;
use crate::terminal::table::table;

/// Verbs for counters.
#[derive(Debug, Subcommand)]
pub enum CounterVerb {
    /// Add a counter
    #[command(
        visible_alias = "create",
        after_help = "\
Examples:
  tidings counter add backups --topic Backup --filter 'Type == \"Done\"' --by Payload.db
  tidings counter add errors --namespace '*' --severity error --by topic,node
  tidings counter add failed-allocations --topic Allocation --severity error --once-per key

The counter starts at 0, and finds the time of its last event in the history. It sees only the events
that your token may read."
    )]
    Add(Box<AddArgs>),
    /// Show a counter and its groups
    #[command(
        visible_alias = "show",
        after_help = "Examples:\n  tidings counter get backups\n  tidings counter get backups --output json"
    )]
    Get(NameArgs),
    /// List all counters
    #[command(visible_alias = "ls", after_help = "Examples:\n  tidings counter list")]
    List(OutputArgs),
    /// Remove a counter and its metrics
    #[command(
        visible_aliases = ["del", "delete", "remove"],
        after_help = "Examples:\n  tidings counter rm backups"
    )]
    Rm(NameArgs),
}

#[derive(Args, Debug)]
pub struct AddArgs {
    /// Name of the counter, which its metrics have as the label `counter`
    #[arg(value_name = "NAME")]
    name: String,
    /// Count only events of this topic, as Topic, Topic:key or *:key (repeatable)
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Count only events of this namespace; * for all [env: TIDINGS_NAMESPACE] [default: default]
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,
    /// Count only events that match this CEL expression
    #[arg(long, value_name = "EXPRESSION")]
    filter: Option<String>,
    /// Count only events that have these words
    #[arg(long, value_name = "WORDS", allow_hyphen_values = true)]
    search: Option<String>,
    /// Count only events with this severity or a higher one: warning or error
    #[arg(long, value_name = "LEVEL")]
    severity: Option<Severity>,
    /// Also count by these fields, which become labels: type, node, Payload.Allocation.JobID …
    #[arg(long, value_name = "FIELDS")]
    by: Vec<String>,
    /// Count each object once, however many of its events match; the field identifies it, such as key
    #[arg(long, value_name = "FIELD")]
    once_per: Option<String>,
    /// Replace a counter of this name that has another definition
    #[arg(long)]
    replace: bool,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Args, Debug)]
pub struct NameArgs {
    /// Name of the counter
    #[arg(value_name = "NAME")]
    name: String,
    #[command(flatten)]
    output: OutputArgs,
}

pub async fn run(verb: CounterVerb, client: Client) -> anyhow::Result<ExitCode> {
    match verb {
        CounterVerb::Add(args) => {
            let (name, definition) = (&args.name, definition(&args, &client)?);
            let added = client.put_counter(name, &definition, !args.replace).await;
            let added = added.with_context(|| format!("cannot add the counter {name}"))?;
            output::print_warning(&added);
            output::print_response(&added, args.output, |counter, _| render(counter))?;
        }
        CounterVerb::Get(NameArgs { name, output }) => {
            let counter = client.counter(&name).await;
            let counter = counter.with_context(|| format!("cannot read the counter {name}"))?;
            output::print_warning(&counter);
            output::print_response(&counter, output, |counter, _| render(counter))?;
        }
        CounterVerb::List(output) => {
            let counters = client.counters().await;
            let counters = counters.context("cannot list the counters")?;
            output::print_response(&counters, output, |counters, _| render_list(counters))?;
        }
        CounterVerb::Rm(NameArgs { name, output }) => {
            let removed = client.remove_counter(&name).await;
            let removed = removed.with_context(|| format!("cannot remove the counter {name}"))?;
            output::print_response(&removed, output, |_, _| {
                format!("removed the counter {}\n", printable(&name))
            })?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn definition(args: &AddArgs, client: &Client) -> anyhow::Result<Value> {
    let mut by = Vec::new();
    for list in &args.by {
        let fields = GroupField::parse_list(list).map_err(|it| UsageError::new(it.to_string()))?;
        by.extend(fields.iter().map(GroupField::to_string));
    }
    let mut definition = json!({
        "Topics": args.topics,
        "Filter": args.filter,
        "Search": args.search,
        "Severity": args.severity.unwrap_or_default(),
        "By": by,
        "OncePer": args.once_per,
    });
    if let Some(namespace) = (args.namespace.as_ref()).or(client.config().namespace.as_ref()) {
        definition["Namespace"] = namespace.as_str().into();
    }
    Ok(definition)
}

fn render(counter: &Value) -> String {
    let topics = texts(&counter["Topics"]).join(", ");
    let owner = [&counter["Owner"]["Accessor"], &counter["Owner"]["Kind"]].map(text);
    let overflow = counter["Overflow"].as_u64().filter(|events| *events > 0);
    let mut shown = text(&counter["Name"]) + "\n";
    for (label, value) in [
        (
            "topics",
            if topics.is_empty() {
                "all".to_owned()
            } else {
                topics
            },
        ),
        ("namespace", text(&counter["Namespace"])),
        ("filter", text(&counter["Filter"])),
        ("search", text(&counter["Search"])),
        ("severity", text(&counter["Severity"]).replace("info", "")),
        ("by", texts(&counter["By"]).join(", ")),
        ("once per", text(&counter["OncePer"])),
        (
            "owner",
            owner
                .into_iter()
                .find(|it| !it.is_empty())
                .unwrap_or_default(),
        ),
        ("events", count(&counter["Count"])),
        (
            "in no group",
            overflow.map(format_number).unwrap_or_default(),
        ),
        ("last event", last_event(counter)),
    ] {
        if !value.is_empty() {
            // Writing to a String cannot fail.
            let _ = writeln!(shown, "  {label:<12} {value}");
        }
    }
    let groups = counter["Groups"].as_array().into_iter().flatten();
    let rows: Vec<Vec<String>> = groups
        .map(|group| {
            let values = texts(&group["Values"]).into_iter();
            let values = values.map(|it| if it.is_empty() { "-".to_owned() } else { it });
            values
                .chain([count(&group["Count"]), last_event(group)])
                .collect()
        })
        .collect();
    if !rows.is_empty() {
        let labels = texts(&counter["Labels"]);
        let heading = labels
            .iter()
            .map(String::as_str)
            .chain(["EVENTS", "LAST EVENT"]);
        shown.push('\n');
        shown.push_str(&table(&heading.collect::<Vec<_>>(), &rows));
    }
    shown
}

fn render_list(response: &Value) -> String {
    let counters = response["Counters"].as_array().into_iter().flatten();
    let rows: Vec<Vec<String>> = counters
        .clone()
        .map(|counter| {
            let (events, groups) = (count(&counter["Count"]), count(&counter["GroupCount"]));
            vec![text(&counter["Name"]), events, groups, last_event(counter)]
        })
        .collect();
    if rows.is_empty() {
        return "There are no counters. Add one with: tidings counter add NAME --topic TOPIC\n"
            .to_owned();
    }
    let mut shown = table(&["NAME", "EVENTS", "GROUPS", "LAST EVENT"], &rows);
    for counter in counters.filter(|counter| counter["Warning"].is_string()) {
        // Writing to a String cannot fail.
        let _ = writeln!(
            shown,
            "{}: {}",
            text(&counter["Name"]),
            text(&counter["Warning"])
        );
    }
    shown
}

/// The time of the last event of a counter or group.
fn last_event(counted: &Value) -> String {
    match counted.get("LastEvent") {
        Some(Value::Null) if counted["Searching"] == true => "(searching the history)".to_owned(),
        Some(Value::Null) if counted["Owner"]["Problem"].is_null() => "never".to_owned(),
        None | Some(Value::Null) => "-".to_owned(),
        Some(time) => match text(time).parse::<Timestamp>() {
            Ok(time) => local_time::describe(time),
            Err(_) => text(time),
        },
    }
}

fn count(number: &Value) -> String {
    number
        .as_u64()
        .map_or_else(|| "-".to_owned(), format_number)
}

fn text(value: &Value) -> String {
    printable(value.as_str().unwrap_or_default()).into_owned()
}

fn texts(list: &Value) -> Vec<String> {
    list.as_array().into_iter().flatten().map(text).collect()
}
