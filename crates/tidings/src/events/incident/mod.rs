//! `tidings incident`: lists, shows and follows incidents, and adds remarks to them.

mod connect;
mod markdown;
mod remark;
mod render;
#[cfg(test)]
mod tests;
mod watch;
mod wording;

use std::time::SystemTime;

use anyhow::Context as _;
use clap::{Args, Subcommand, ValueEnum};
use tidings_api_types::incidents::{IncidentsQuery, LISTED_MAX, RemarkKind};
use tidings_api_types::query::Count;
use tidings_client::Client;

use self::connect::ConnectArgs;
use self::remark::{MuteArgs, NoteArgs, UnmuteArgs, VerdictArgs};
use self::wording::{parse_id, warn_about_tracking};
use crate::terminal::output::{self, OutputArgs, TerminalStyle};

/// Verbs for incidents.
#[derive(Debug, Subcommand)]
pub enum IncidentVerb {
    /// List the open incidents with their causes, and then the recent ones
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  tidings incident list
  tidings incident list --status open --namespace shop

Without a namespace, it lists the incidents of all namespaces."
    )]
    List(ListArgs),
    /// Show an incident with its causes and last lines, or as a postmortem
    #[command(
        visible_alias = "get",
        after_help = "\
Examples:
  tidings incident show 7
  tidings incident show 7 --output markdown > postmortem.md"
    )]
    Show(ShowArgs),
    /// Print the open incidents, and then a line for each change
    #[command(after_help = "\
Examples:
  tidings incident watch
  tidings incident watch --namespace shop --output json

The JSON has a line with the incident for each of them, and for each change.")]
    Watch(OutputArgs),
    /// Add a note to an incident
    #[command(
        after_help = "Examples:\n  tidings incident note 7 'Rolled back to 2.7.1, watching the queue'"
    )]
    Note(NoteArgs),
    /// Confirm a cause, so that it stays first in the incident's list
    #[command(after_help = "\
Examples:
  tidings incident confirm 7
  tidings incident confirm 7 2 --note 'Reproduced in staging'")]
    Confirm(VerdictArgs),
    /// Reject a cause, which is then no longer listed
    #[command(after_help = "\
Examples:
  tidings incident reject 7
  tidings incident reject 7 2 --note 'That flag is not used in production'")]
    Reject(VerdictArgs),
    /// Mute a known failure for a time
    #[command(after_help = "\
Examples:
  tidings incident mute 7 --for 2d --note 'The disk is ordered'

Until then, its failures cause no further updates and no new incident.")]
    Mute(MuteArgs),
    /// End the mute of an incident
    #[command(after_help = "Examples:\n  tidings incident unmute 7")]
    Unmute(UnmuteArgs),
    /// Send incidents to a chat or to Alertmanager
    #[command(after_help = "\
Examples:
  tidings incident connect https://hooks.slack.com/services/T0/B0/X --page https://tidings.example
  tidings incident connect https://slack.com/api/chat.postMessage --channel C0123456789 --bearer-token @slack-token
  tidings incident connect https://chat.example/hooks/KEY --namespace shop --impact error
  tidings incident connect http://alertmanager.example:9093 --alertmanager

This adds a webhook for all incidents that the token may read, or for those of one namespace. With
Slack's API, the updates of an incident go to its thread. Running it again for the same URL and channel
changes that webhook; options that are not given stay unchanged.

The JSON is the webhook.")]
    Connect(ConnectArgs),
}

#[derive(Args, Debug)]
pub struct ListArgs {
    /// Which incidents to list
    #[arg(long, value_name = "STATUS", default_value = "all", value_parser = ["open", "resolved", "all"])]
    status: String,
    /// Maximum number of incidents
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=LISTED_MAX as i64))]
    limit: u16,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Args, Debug)]
pub struct ShowArgs {
    /// The number of the incident
    #[arg(value_name = "NUMBER", value_parser = parse_id)]
    id: u64,
    /// Output format; markdown is a postmortem with a timeline
    #[arg(long, value_enum, default_value_t, value_name = "FORMAT")]
    output: ShowFormat,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum ShowFormat {
    #[default]
    Text,
    Json,
    #[value(alias = "md")]
    Markdown,
}

pub async fn run(verb: IncidentVerb, client: Client) -> anyhow::Result<()> {
    match verb {
        IncidentVerb::List(args) => list(args, &client).await,
        IncidentVerb::Show(args) => {
            let shown = show(&args, &client).await;
            output::print(&shown.with_context(|| format!("cannot show the incident {}", args.id))?)
        }
        IncidentVerb::Connect(args) => connect::run(args, &client).await,
        IncidentVerb::Watch(output) => watch::run(output, &client).await,
        IncidentVerb::Note(args) => args.send(&client).await,
        IncidentVerb::Confirm(args) => args.send(RemarkKind::Confirm, &client).await,
        IncidentVerb::Reject(args) => args.send(RemarkKind::Reject, &client).await,
        IncidentVerb::Mute(args) => args.send(&client).await,
        IncidentVerb::Unmute(args) => args.send(&client).await,
    }
}

/// The number of open incidents that are not muted. `None` if the agent does not tell it.
pub async fn count_open(client: &Client) -> Option<u64> {
    let list = client.incidents(watch::open_incidents(client)).await.ok()?;
    let now = SystemTime::now().into();
    let unmuted = list.incidents.iter().filter(|it| !it.is_muted(now));
    Some(unmuted.count() as u64)
}

async fn list(args: ListArgs, client: &Client) -> anyhow::Result<()> {
    let namespace = client.config().namespace.as_deref();
    let query = IncidentsQuery {
        status: args.status.clone().into(),
        namespace: namespace.into(),
        limit: Count(args.limit.into()).into(),
        ..Default::default()
    };
    let list = (client.incidents(query).await).context("cannot list the incidents")?;
    warn_about_tracking(&list.tracking);
    args.output.print(&list, |terminal| {
        let now = SystemTime::now().into();
        render::list_text(&list, (&args.status, namespace), now, terminal)
    })
}

async fn show(args: &ShowArgs, client: &Client) -> anyhow::Result<String> {
    let incident = client.incident(args.id).await?;
    let now = SystemTime::now().into();
    Ok(match args.output {
        ShowFormat::Text => render::incident_text(&incident, now, TerminalStyle::for_stdout())?,
        ShowFormat::Json => format!("{}\n", incident.json()),
        ShowFormat::Markdown => {
            let timeline = client.incident_timeline(args.id).await?;
            markdown::postmortem(&incident, &timeline, now)?
        }
    })
}
