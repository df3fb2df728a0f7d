//! `tidings catalog`: describes event types, those of GlusterFS and those that programs registered.

mod register;

use std::fmt::Write as _;

use anyhow::bail;
use clap::Args;
use serde_json::{Value, json};
use tidings_api_types::catalog::RegisteredType;
use tidings_client::Client;
use tidings_gluster::{Catalog, EventType, Group, ValueForm, matches_pattern};

use crate::terminal::output::{self, Format, Style, TerminalStyle};
use crate::terminal::printable::printable;
use crate::terminal::table::{Table, labelled};
use register::{CatalogVerb, SearchArgs};

/// Describe event types, or register one.
#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true)]
pub struct CatalogArgs {
    #[command(subcommand)]
    pub verb: Option<CatalogVerb>,
    #[command(flatten)]
    pub search: SearchArgs,
}

/// An event type in the catalog.
#[derive(Clone, Copy, Debug)]
enum CatalogEntry<'a> {
    Gluster(&'static EventType),
    Registered(&'a RegisteredType),
}

pub async fn run(args: CatalogArgs, client: Client) -> anyhow::Result<()> {
    match args.verb {
        None => search(args.search, &client).await,
        Some(CatalogVerb::List(args)) => search(args, &client).await,
        Some(CatalogVerb::Register(args)) => register::register(*args, &client).await,
        Some(CatalogVerb::Remove(args)) => register::remove(args, &client).await,
    }
}

async fn search(args: SearchArgs, client: &Client) -> anyhow::Result<()> {
    let is_json = args.json || args.output == Format::Json;
    let pattern = args.pattern.as_deref().unwrap_or("*");
    // The types of GlusterFS are built in, so they can be shown without an agent.
    let registered = client.list_types().await.map(|it| it.into_inner().types);
    let registered = registered.unwrap_or_else(|error| {
        let error = printable(&error.to_string()).into_owned();
        eprintln!("warning: cannot list the registered event types: {error}");
        Vec::new()
    });
    let found = find(pattern, &registered);
    let terminal = TerminalStyle::for_stdout();
    let text = match &found[..] {
        [] if !is_json => {
            bail!("no event type or topic matches {pattern}; `tidings catalog` lists all")
        }
        found if is_json => {
            let all: Vec<Value> = found.iter().map(|entry| entry.to_json()).collect();
            format!("{}\n", Value::from(all))
        }
        [CatalogEntry::Gluster(event_type)] => render_gluster(event_type, terminal),
        [CatalogEntry::Registered(event_type)] => render_registered(event_type, terminal),
        found => render_all(found),
    };
    output::print(&text)
}

fn find<'a>(pattern: &str, registered: &'a [RegisteredType]) -> Vec<CatalogEntry<'a>> {
    let pattern = pattern.to_lowercase();
    let is_match = |text: &str| {
        let text = text.to_lowercase();
        match pattern.contains('*') {
            true => matches_pattern(&pattern, &text),
            false => text.contains(&pattern),
        }
    };
    let gluster = Catalog::get().iter().map(CatalogEntry::Gluster);
    gluster
        .chain(registered.iter().map(CatalogEntry::Registered))
        .filter(|entry| is_match(entry.name()) || is_match(entry.topic()))
        .collect()
}

impl CatalogEntry<'_> {
    fn name(&self) -> &str {
        match self {
            CatalogEntry::Gluster(event_type) => &event_type.name,
            CatalogEntry::Registered(event_type) => &event_type.r#type,
        }
    }

    fn topic(&self) -> &str {
        match self {
            CatalogEntry::Gluster(event_type) => &event_type.topic,
            CatalogEntry::Registered(event_type) => &event_type.topic,
        }
    }

    fn description(&self) -> &str {
        match self {
            CatalogEntry::Gluster(event_type) => &event_type.means,
            CatalogEntry::Registered(event_type) => &event_type.means,
        }
    }

    /// Uses the same field names for both kinds; only the types of GlusterFS have a number.
    fn to_json(self) -> Value {
        match self {
            CatalogEntry::Gluster(event_type) => json!(event_type),
            CatalogEntry::Registered(event_type) => {
                let mut fields = json!({
                    "name": event_type.r#type,
                    "topic": event_type.topic,
                    "means": event_type.means,
                    "schema": event_type.schema,
                    "check": event_type.check,
                });
                if !event_type.rules.is_null() {
                    fields["rules"] = event_type.rules.clone();
                }
                fields
            }
        }
    }
}

fn render_all(entries: &[CatalogEntry<'_>]) -> String {
    Table::of(entries)
        .optional("NUMBER", |entry| match entry {
            CatalogEntry::Gluster(event_type) => Some(event_type.number),
            CatalogEntry::Registered(_) => None,
        })
        .column("TYPE", CatalogEntry::name)
        .column("TOPIC", CatalogEntry::topic)
        .column("DESCRIPTION", CatalogEntry::description)
        .render()
}

fn render_registered(event_type: &RegisteredType, terminal: TerminalStyle) -> String {
    let mut text = terminal.paint(Style::Bold, &printable(&event_type.r#type)) + "\n";
    if !event_type.means.is_empty() {
        text += &format!("{}\n", printable(&event_type.means));
    }
    let payload = match (&event_type.schema, event_type.check) {
        (Value::Null, _) => "any",
        (_, true) => "must match this schema",
        (_, false) => "described by this schema, but not checked",
    };
    let rules = event_type.rules.as_object().into_iter().flatten();
    let mut fields = vec![("topic", event_type.topic.clone())];
    fields.extend(rules.map(|(name, rule)| (name.as_str(), output::format_json(rule))));
    fields.push(("payload", payload.to_owned()));
    text += &labelled(fields, 11, terminal);
    if !event_type.schema.is_null() {
        // JSON escapes newlines in the texts of the schema.
        let _ = writeln!(text, "{:#}", event_type.schema);
    }
    text
}

fn render_gluster(event: &EventType, terminal: TerminalStyle) -> String {
    let reported_by = match event.group {
        Group::User => "the server that ran the command",
        Group::Local => "the server that it concerns",
        Group::Cluster => {
            "each server that sees it; recorded as one event, see `tidings reporters INDEX`"
        }
    };
    let attributes = event.attributes.iter().map(|it| match format_of(it.form) {
        None => it.name.clone(),
        Some(format) => format!("{} ({format})", it.name),
    });
    let fields = [
        ("number", event.number.to_string()),
        ("topic", event.topic.clone()),
        ("key", event.keys.join(", or ")),
        ("attributes", attributes.collect::<Vec<_>>().join(", ")),
        ("reported by", reported_by.to_owned()),
    ];
    let name = terminal.paint(Style::Bold, &event.name);
    format!("{name}\n{}\n", event.means) + &labelled(fields, 11, terminal)
}

/// The format of a value, unless it is free text.
fn format_of(form: ValueForm) -> Option<&'static str> {
    match form {
        ValueForm::Text => None,
        ValueForm::Flag => Some("0 or 1"),
        ValueForm::Number => Some("a number"),
        ValueForm::Percent => Some("percent"),
        ValueForm::List => Some("a list"),
        ValueForm::Options => Some("names and values"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn event_types_are_found_by_name_and_topic() {
        let names = |pattern| -> Vec<&str> {
            let found = find(pattern, &[]);
            let names = found.iter().filter_map(|entry| match entry {
                CatalogEntry::Gluster(event_type) => Some(event_type.name.as_str()),
                CatalogEntry::Registered(_) => None,
            });
            names.collect()
        };
        assert_eq!(names("*").len(), 142);
        assert_eq!(names("peer_*tach"), ["PEER_ATTACH", "PEER_DETACH"]);
        assert_eq!(names("VOLUME_CREATE"), ["VOLUME_CREATE"]);
        assert!(names("Volume").contains(&"VOLUME_SET"));
        assert!(names("nothing").is_empty());
    }

    #[test]
    fn one_match_shows_details_and_several_a_table() {
        let registered = [RegisteredType {
            topic: "Peers".to_owned(),
            r#type: "Attached".to_owned(),
            means: "One more.".to_owned(),
            schema: json!({ "type": "object" }),
            check: true,
            rules: json!({ "severity": "warning" }),
        }];
        assert_eq!(
            render_all(&find("pe*tach*", &registered)),
            "NUMBER  TYPE         TOPIC  DESCRIPTION\n\
             0       PEER_ATTACH  Peer   A server was added to the trusted pool, or was already in it.\n\
             1       PEER_DETACH  Peer   A server was removed from the trusted pool.\n"
        );
        let CatalogEntry::Gluster(create) = find("volume_create", &registered)[0] else {
            panic!("VOLUME_CREATE is a type of GlusterFS");
        };
        assert_eq!(
            render_gluster(create, TerminalStyle::PLAIN),
            "VOLUME_CREATE\n\
             A volume was created. Clients can use it once it is started.\n\
             \x20 number       2\n\
             \x20 topic        Volume\n\
             \x20 key          name\n\
             \x20 attributes   name, bricks (a list)\n\
             \x20 reported by  the server that ran the command\n"
        );
        let attached = find("attached", &registered);
        assert_eq!(attached.len(), 1);
        assert_eq!(attached[0].to_json()["topic"], "Peers");
        assert_eq!(
            render_registered(&registered[0], TerminalStyle::PLAIN),
            "Attached\n\
             One more.\n\
             \x20 topic        Peers\n\
             \x20 severity     warning\n\
             \x20 payload      must match this schema\n\
             {\n  \"type\": \"object\"\n}\n"
        );
    }
}
