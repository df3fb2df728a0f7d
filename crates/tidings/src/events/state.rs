//! `tidings state`: reads and changes entries of the state.

use std::fmt::Write as _;
use std::process::ExitCode;
use std::time::SystemTime;

use anyhow::Context as _;
use clap::{Args, Subcommand, ValueEnum};
use serde::Serialize;
use tidings_api_types::history::ObjectName;
use tidings_built_in_rules::rules;
use tidings_client::{Client, Entry, ListRequest, Moment, PutOptions};
use tidings_encoding::Index;
use tidings_text::notation::shell_word;

use crate::events::entry_yaml::EntryYaml;
use crate::events::publish::read_payload;
use crate::failure::UsageError;
use crate::options::moment::{SEARCH_TIME_MAX, parse_index, parse_moment};
use crate::options::object::{ObjectArg, parse_printed};
use crate::terminal::output::{self, Format, OutputArgs, TerminalStyle, format_number, pluralize};
use crate::terminal::printable::{escaped, printable, printable_lines};
use crate::terminal::search_progress::with_spinner;
use crate::terminal::table::{Table, table};

/// Longest part of a payload in a table, in columns.
const PAYLOAD_COLUMNS_MAX: usize = 120;
/// Number of keys that the error about an incomplete list names.
const UNKNOWN_KEYS_MAX: usize = 10;

const NO_ENTRIES: &str =
    "The state has no entries in this namespace. Add one with: tidings state put TOPIC KEY JSON";

/// Verbs for the state.
#[derive(Debug, Subcommand)]
pub enum StateVerb {
    /// Set an entry, and publish the change as an event
    #[command(
        visible_alias = "set",
        after_help = "\
Examples:
  tidings state put Config limits '{\"max\":7}'
  tidings state put Config limits @limits.json --cas 41
  tidings state put Lock leader '{\"node\":\"n1\"}' --cas 0"
    )]
    Put(PutArgs),
    /// Show an entry
    #[command(
        visible_alias = "show",
        after_help = "\
Examples:
  tidings state get Config limits
  tidings state get Config limits --at 14:30
  tidings state get deployment/web --at yesterday --output yaml
  tidings state get Config limits --output json | jq .Payload"
    )]
    Get(GetArgs),
    /// List the entries of a topic, or all topics
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  tidings state list
  tidings state list Config
  tidings state list Config --at yesterday
  tidings state list Config --prefix web/ --output json"
    )]
    List(ListArgs),
    /// Delete an entry, and publish the change as an event
    #[command(
        visible_aliases = ["rm", "del", "remove"],
        after_help = "Examples:\n  tidings state delete Config limits"
    )]
    Delete(DeleteArgs),
}

/// The arguments that identify an entry.
#[derive(Args, Debug)]
pub struct Name {
    /// Topic of the entry
    #[arg(value_parser = parse_printed)]
    pub topic: String,
    /// Key of the entry
    #[arg(value_parser = parse_printed)]
    pub key: String,
}

#[derive(Args, Debug)]
pub struct PutArgs {
    #[command(flatten)]
    pub name: Name,
    /// Value, a JSON object; @FILE reads it from a file, - from standard input
    #[arg(value_name = "JSON|@FILE|-")]
    pub payload: String,
    #[command(flatten)]
    pub change: Change,
}

/// Options of the verbs that change an entry.
#[derive(Args, Debug)]
pub struct Change {
    /// Change the entry only if its ModifyIndex is this; 0: only if it does not exist
    #[arg(long, value_name = "INDEX", value_parser = parse_index)]
    pub cas: Option<u64>,
    /// Type of the event that announces the change [default: EntryPut or EntryDeleted]
    #[arg(long = "type", value_name = "TYPE")]
    pub event_type: Option<String>,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Args, Debug)]
pub struct GetArgs {
    /// Topic of the entry, or its whole name, such as Config:limits or deployment/web
    #[arg(value_parser = parse_printed)]
    pub topic: String,
    /// Key of the entry
    #[arg(value_parser = parse_printed)]
    pub key: Option<String>,
    /// Show the entry as it was at this index or time, such as 4711, 14:30, yesterday or 2h
    #[arg(long, value_name = "INDEX|TIME", value_parser = parse_moment)]
    pub at: Option<Moment>,
    /// Output format; json has all details under stable names, and yaml the Kubernetes object or the payload
    #[arg(long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: EntryFormat,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
pub enum EntryFormat {
    #[default]
    Text,
    Json,
    Yaml,
}

#[derive(Args, Debug)]
pub struct ListArgs {
    /// Topic of the entries [default: list the topics]
    pub topic: Option<String>,
    /// List only entries whose key starts with this
    #[arg(long, value_name = "TEXT", requires = "topic")]
    pub prefix: Option<String>,
    /// List only entries that match this CEL expression
    #[arg(long, value_name = "CEL", requires = "topic")]
    pub filter: Option<String>,
    /// List the entries as they were at this index or time, such as 4711, 14:30, yesterday or 2h. If the history does
    /// not reach back far enough for some entries, the command names these, prints the others, and exits with 1
    #[arg(long, value_name = "INDEX|TIME", requires = "topic", value_parser = parse_moment)]
    pub at: Option<Moment>,
    /// Number of entries per request
    #[arg(long, value_name = "N", requires = "topic", value_parser = clap::value_parser!(u32).range(1..))]
    pub per_page: Option<u32>,
    /// Output format; json prints each entry or topic on its own line
    #[arg(long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
}

#[derive(Args, Debug)]
pub struct DeleteArgs {
    #[command(flatten)]
    pub name: Name,
    #[command(flatten)]
    pub change: Change,
}

impl Change {
    fn options(&self) -> PutOptions {
        PutOptions {
            namespace: None,
            compare_and_set: self.cas.map(Index),
            event_type: self.event_type.clone(),
        }
    }

    fn print(&self, action: &str, index: Index) -> anyhow::Result<()> {
        let text = match self.output.format {
            Format::Text => format!("{action} at index {index}\n"),
            Format::Json => format!("{{\"Index\":{index}}}\n"),
        };
        output::print(&text)
    }
}

pub async fn run(verb: StateVerb, client: Client) -> anyhow::Result<ExitCode> {
    match verb {
        StateVerb::Put(PutArgs {
            name,
            payload,
            change,
        }) => {
            let payload = read_payload(&payload)?;
            let index = client
                .state_put(&name.topic, &name.key, &payload, &change.options())
                .await
                .with_context(|| format!("cannot put {} {}", name.topic, name.key))?;
            change.print("put", index)?;
        }
        StateVerb::Get(GetArgs {
            topic,
            key,
            at,
            output,
        }) => {
            let (name, namespace) = match key {
                Some(key) => (Name { topic, key }, None),
                None => find_object(&topic, &client).await?,
            };
            let namespace = namespace.as_deref();
            let entry = match at {
                None => client.state_get(&name.topic, &name.key, namespace).await,
                Some(at) => {
                    with_spinner(client.state_get_at(&name.topic, &name.key, namespace, at)).await
                }
            };
            let entry = entry.with_context(|| format!("cannot get {} {}", name.topic, name.key))?;
            let Some(entry) = entry else {
                return Ok(report_missing(&name, at));
            };
            print_entry(&entry, output)?;
        }
        StateVerb::List(args) => list(args, &client).await?,
        StateVerb::Delete(DeleteArgs { name, change }) => {
            let deleted = client
                .state_delete(&name.topic, &name.key, &change.options())
                .await
                .with_context(|| format!("cannot delete {} {}", name.topic, name.key))?;
            match deleted {
                Some(index) => change.print("deleted", index)?,
                None => return Ok(report_missing(&name, None)),
            }
        }
    }
    Ok(ExitCode::SUCCESS)
}

fn print_entry(entry: &Entry, format: EntryFormat) -> anyhow::Result<()> {
    match format {
        EntryFormat::Text => output::print(&entry_text(entry)),
        EntryFormat::Json => output::print(&json_lines(&[entry])?),
        EntryFormat::Yaml => {
            let yaml = EntryYaml::of(entry).context("cannot convert the entry to YAML")?;
            output::print(&yaml.text)?;
            for warning in &yaml.warnings {
                output::print_warning(Some(warning));
            }
            Ok(())
        }
    }
}

/// The topic, key and namespace of an object that one argument names.
async fn find_object(text: &str, client: &Client) -> anyhow::Result<(Name, Option<String>)> {
    let name: ObjectArg = text.parse().map_err(UsageError::new)?;
    let now = Some(SystemTime::now().into());
    let found = with_spinner(client.object_history(&name.topic, &name.key, now)).await;
    let found = found.with_context(|| format!("cannot get {name}"))?;
    let ObjectName {
        topic,
        key,
        namespace,
        ..
    } = found.object.clone();
    Ok((
        Name { topic, key },
        Some(namespace).filter(|it| !it.is_empty()),
    ))
}

fn report_missing(name: &Name, at: Option<Moment>) -> ExitCode {
    let (topic, key) = (printable(&name.topic), printable(&name.key));
    let word = shell_word(&topic);
    if let Some(at) = at {
        eprintln!("error: there was no entry {topic} {key} in this namespace at {at}");
        eprintln!("hint: `tidings state list {word} --at {at}` lists the entries of that moment");
        return ExitCode::FAILURE;
    }
    eprintln!("error: there is no entry {topic} {key} in this namespace");
    eprintln!("hint: `tidings state list {word}` lists the entries of the topic");
    ExitCode::FAILURE
}

async fn list(args: ListArgs, client: &Client) -> anyhow::Result<()> {
    let Some(topic) = &args.topic else {
        return list_topics(args.output, client).await;
    };
    let request = ListRequest {
        namespace: None,
        prefix: args.prefix,
        filter: args.filter,
        per_page: args.per_page,
    };
    let failed = || format!("cannot list {topic}");
    let mut rows = Vec::new();
    let mut add = |entries: &[Entry]| match args.output {
        // The widths of the columns depend on all rows.
        Format::Text => {
            rows.extend(entries.iter().map(row));
            Ok(())
        }
        Format::Json => output::print(&json_lines(entries)?),
    };
    let (mut unknown, mut unknown_keys) = (0, Vec::new());
    if let Some(at) = args.at {
        let pages = client.state_list_at(topic, request, at);
        let mut pages = pages.partial().timeout(SEARCH_TIME_MAX);
        while let Some(page) = with_spinner(pages.next()).await {
            let page = page.with_context(failed)?;
            add(&page.entries)?;
            unknown += page.unknown;
            unknown_keys.extend(page.unknown_names.into_iter().map(|(_, key)| key));
            unknown_keys.truncate(UNKNOWN_KEYS_MAX);
        }
    } else {
        let mut pages = client.state_list(topic, request);
        while let Some(page) = pages.next().await {
            add(&page.with_context(failed)?.entries)?;
        }
    }
    if args.output == Format::Text {
        let text = list_text(&rows, TerminalStyle::for_stdout());
        output::print(&text)?;
    }
    anyhow::ensure!(unknown == 0, incomplete_list(unknown, unknown_keys));
    Ok(())
}

fn incomplete_list(unknown: u64, mut keys: Vec<String>) -> String {
    if (keys.len() as u64) < unknown {
        keys.push("…".to_owned());
    }
    format!(
        "the list lacks {} whose version at that moment the history does not tell: {}\n\
         `tidings state get TOPIC KEY --at …` explains why; a later moment may have them",
        pluralize(unknown, "entry", "entries"),
        keys.join(", ")
    )
}

async fn list_topics(output: Format, client: &Client) -> anyhow::Result<()> {
    let topics = client.state_topics(None).await;
    let topics = topics.context("cannot list the topics of the state")?;
    output::print(&match output {
        Format::Text => Table::of(&topics)
            .column("TOPIC", |it| &it.topic)
            .column("ENTRIES", |it| format_number(it.entries))
            .column("INDEX", |it| it.modify_index)
            .render_or(NO_ENTRIES),
        Format::Json => json_lines(&topics)?,
    })
}

fn row(entry: &Entry) -> Vec<String> {
    let summary = rules().summary_of_entry(&entry.topic, &entry.key, entry.payload.get());
    let summary = summary.map(|summary| summary.to_string());
    let payload = printable(summary.as_deref().unwrap_or(entry.payload.get()));
    let time = entry.time.to_string();
    vec![
        escaped(&entry.key),
        escaped(&entry.namespace),
        entry.modify_index.to_string(),
        format!("{}Z", time.get(..19).unwrap_or_default()),
        console::truncate_str(&payload, PAYLOAD_COLUMNS_MAX, "…").into_owned(),
    ]
}

fn list_text(rows: &[Vec<String>], terminal: TerminalStyle) -> String {
    let text = table(&["KEY", "NAMESPACE", "INDEX", "TIME", "PAYLOAD"], rows);
    let Some(width) = terminal.width else {
        return text;
    };
    let cut = text
        .lines()
        .map(|line| console::truncate_str(line, width, "…") + "\n");
    cut.collect()
}

fn json_lines(items: &[impl Serialize]) -> serde_json::Result<String> {
    let line = |item| Ok(serde_json::to_string(item)? + "\n");
    items.iter().map(line).collect()
}

fn entry_text(entry: &Entry) -> String {
    let created = match entry.create_index {
        Index::ZERO => "unknown".to_owned(),
        index => index.to_string(),
    };
    let mut text = String::new();
    for (name, value) in [
        ("topic", printable(&entry.topic)),
        ("namespace", printable(&entry.namespace)),
        ("key", printable(&entry.key)),
        ("created", created.into()),
        ("modified", entry.modify_index.to_string().into()),
        ("time", entry.time.to_string().into()),
    ] {
        let _ = writeln!(text, "{name:<9}  {value}");
    }
    // Indented for people. This may change the notation of numbers, which --output json preserves.
    let value = serde_json::from_str::<serde_json::Value>(entry.payload.get());
    let pretty = value.and_then(|value| serde_json::to_string_pretty(&value));
    let payload = pretty.unwrap_or_else(|_| entry.payload.get().to_owned());
    text + &printable_lines(&payload, "")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry() -> Entry {
        serde_json::from_str(
            r#"{"Topic":"Config","Namespace":"default","Key":"li\u001bmits","CreateIndex":3,"ModifyIndex":9,"Time":"2026-11-22T07:45:47.123456Z","Payload":{"max":7}}"#,
        )
        .unwrap()
    }

    #[test]
    fn entry_is_rendered_as_text() {
        assert_eq!(
            entry_text(&entry()),
            "topic      Config\nnamespace  default\nkey        li\\u{1b}mits\ncreated    3\nmodified   9\ntime       2026-11-22T07:45:47.123456Z\n{\n  \"max\": 7\n}\n"
        );
    }

    #[test]
    fn entry_list_is_cut_at_the_terminal_width() {
        let rows = [row(&entry())];
        assert_eq!(
            list_text(&rows, TerminalStyle::PLAIN),
            "KEY           NAMESPACE  INDEX  TIME                  PAYLOAD\nli\\u{1b}mits  default    9      2026-11-22T07:45:47Z  {\"max\":7}\n"
        );
        let narrow = TerminalStyle {
            colors: false,
            width: Some(20),
        };
        assert_eq!(
            list_text(&rows, narrow).lines().last().unwrap(),
            "li\\u{1b}mits  defau…"
        );
    }
}
