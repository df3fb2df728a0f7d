//! `tidings explain`: ranks the causes of a failure, or shows how an object has developed.

pub mod diagnosis;
mod render;
pub mod report;
#[cfg(test)]
mod tests;

use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use serde_json::Value;
use tidings_client::{Client, ClientError};
use tidings_encoding::Index;

use crate::failure::UsageError;
use crate::options::moment::parse_index;
use crate::options::object::ObjectArg;
use crate::options::start::PointInTime;
use crate::options::time_span::parse_millis;
use crate::terminal::output::{self, Format, OutputArgs, TerminalStyle};
use crate::terminal::search_progress::with_spinner;

const WINDOW_DEFAULT: Duration = Duration::from_secs(30 * 60);
/// What the JSON of an object takes from the answer about its causes.
const DIAGNOSIS_FIELDS: [&str; 3] = ["Causes", "Symptoms", "BlindSpots"];

#[derive(Args, Debug)]
pub struct ExplainArgs {
    /// The index of an event, as `tidings history` prints it, or an object such as Job:web or deployment/web
    #[arg(value_name = "INDEX|TOPIC:KEY", value_parser = parse_subject)]
    pub subject: Subject,
    /// If several events have this index: the Id of the one to explain [default: the most severe]
    #[arg(long, value_name = "ID")]
    pub id: Option<String>,
    /// With an index: list all other changes within this time before the event. Causes are searched in the last day
    /// regardless [default: 30m]
    #[arg(long, value_name = "DURATION", value_parser = parse_millis)]
    pub window: Option<u64>,
    /// With an object: only states from this time on, such as 2h or yesterday
    #[arg(long, value_name = "TIME")]
    pub since: Option<PointInTime>,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Clone, Debug)]
pub enum Subject {
    Event(Index),
    Object(ObjectArg),
}

fn parse_subject(text: &str) -> Result<Subject, &'static str> {
    match (parse_index(text), text.parse()) {
        (Ok(index), _) => Ok(Subject::Event(Index(index))),
        (_, Ok(object)) => Ok(Subject::Object(object)),
        _ => Err(
            "name an event by its index, such as 4711, or an object by its topic and key, such as Job:web, or as deployment/web",
        ),
    }
}

pub async fn run(args: ExplainArgs, client: Client) -> anyhow::Result<()> {
    match &args.subject {
        Subject::Event(_) if args.since.is_some() => {
            bail!(UsageError::new(
                "--since is for an object: use --window for an event"
            ));
        }
        Subject::Object(_) if args.id.is_some() || args.window.is_some() => {
            bail!(UsageError::new(
                "--id and --window are for an event: use --since for an object",
            ));
        }
        Subject::Event(index) => {
            let explained = explain_event(*index, &args, &client).await;
            explained.with_context(|| format!("cannot explain the event {index}"))?;
        }
        Subject::Object(name) => {
            let explained = explain_object(name, &args, &client).await;
            explained.with_context(|| format!("cannot explain {name}"))?;
        }
    }
    Ok(())
}

async fn explain_event(index: Index, args: &ExplainArgs, client: &Client) -> anyhow::Result<()> {
    let id = args.id.as_deref();
    let window = args.window.map_or(WINDOW_DEFAULT, Duration::from_millis);
    let both = async {
        tokio::try_join!(
            client.event_context(index, id),
            client.changes_before(index, id, window)
        )
    };
    let (context, changes) = with_spinner(both).await?;
    let text = match args.output.format {
        Format::Text => render::event_text(
            &context,
            &changes,
            args.window.is_some(),
            TerminalStyle::for_stdout(),
        )?,
        Format::Json => {
            let responses = [context.into_json(), changes.into_json()];
            let fields = responses.iter().filter_map(Value::as_object).cloned();
            let both: Value = fields.flatten().collect();
            format!("{both}\n")
        }
    };
    Ok(output::write(&text)?)
}

async fn explain_object(
    name: &ObjectArg,
    args: &ExplainArgs,
    client: &Client,
) -> anyhow::Result<()> {
    let since = args.since.map(|it| it.timestamp());
    let both = async {
        tokio::join!(
            client.object_history(&name.topic, &name.key, since),
            client.object_causes(&name.topic, &name.key, None)
        )
    };
    let (history, causes) = with_spinner(both).await;
    let history = history?;
    let causes = match causes {
        Err(ClientError::Unsupported { .. }) => None,
        causes => Some(causes?),
    };
    let text = match args.output.format {
        Format::Text => {
            render::object_text(&history, causes.as_deref(), TerminalStyle::for_stdout())?
        }
        Format::Json => {
            let mut json = history.into_json();
            if let Some(causes) = causes {
                for field in DIAGNOSIS_FIELDS {
                    json[field] = causes.json()[field].clone();
                }
            }
            format!("{json}\n")
        }
    };
    Ok(output::write(&text)?)
}
