//! The arguments of `tidings erase`, and the request that they describe.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use tidings_api_types::erasures::{ErasureRequest, IndexRange};
use tidings_client::{Client, Severity};
use tidings_encoding::{DEFAULT_NAMESPACE, Index};
use tidings_text::notation::parse_whole_number;

use crate::failure::UsageError;
use crate::options::selection::{ContentArgs, SelectionArgs};
use crate::options::start::PointInTime;
use crate::options::time_span::parse_duration;
use crate::terminal::output::OutputArgs;

/// The arguments of `tidings erase`.
#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
#[command(group = ArgGroup::new("removal").required(true).args(["payload", "fields", "text_file"]))]
pub struct EraseArgs {
    #[command(subcommand)]
    pub verb: Option<EraseVerb>,
    /// Only these frames, such as 4711 or 4720-4730
    #[arg(value_name = "INDEX", value_parser = parse_range)]
    pub indexes: Vec<IndexRange>,
    /// Remove whole payloads
    #[arg(long)]
    pub payload: bool,
    /// Remove this field of the payloads, such as user.email; can be repeated
    #[arg(long = "field", value_name = "PATH")]
    pub fields: Vec<String>,
    /// Replace the text in this file wherever it occurs, also in keys; - reads standard input
    #[arg(long, value_name = "FILE")]
    pub text_file: Option<PathBuf>,
    /// The reason, which the audit log records; do not quote the text that you erase
    #[arg(long, value_name = "WHY", required_unless_present = "dry_run")]
    pub reason: Option<String>,
    /// Do not ask for confirmation
    #[arg(long, short = 'y')]
    pub yes: bool,
    /// Only show what would change
    #[arg(long)]
    pub dry_run: bool,
    /// Only this topic, this key of it, or an object such as deployment/web; can be repeated
    #[arg(long = "topic", value_name = "TOPIC[:KEY]")]
    pub topics: Vec<String>,
    /// Only events from this time on: 2h, 14:30, today, yesterday, 'yesterday 14:30', '2026-12-25 14:30' or RFC 3339
    #[arg(long, value_name = "TIME")]
    pub since: Option<PointInTime>,
    /// Only events before this time
    #[arg(long, value_name = "TIME")]
    pub until: Option<PointInTime>,
    #[command(flatten)]
    pub content: ContentArgs,
    #[command(flatten)]
    pub patience: TimeoutArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Verbs for erasures that have begun.
#[derive(Debug, Subcommand)]
pub enum EraseVerb {
    /// List the erasures, or show the progress of one
    #[command(
        visible_alias = "list",
        aliases = ["ls", "get", "show"],
        after_help = "\
Examples:
  tidings erase status
  tidings erase status 4711
  tidings erase status 4711 --wait

With an ID, the exit code is that of `tidings erase`: 0 only if the erasure is done.

The JSON is the response of /v1/erasures, or of /v1/erasures/ID."
    )]
    Status(StatusArgs),
}

/// The arguments of `tidings erase status`.
#[derive(Args, Debug)]
pub struct StatusArgs {
    /// The ID of an erasure [default: list all]
    #[arg(value_name = "ID", value_parser = parse_number)]
    pub id: Option<u64>,
    /// Wait until it is done
    #[arg(long, requires = "id")]
    pub wait: bool,
    #[command(flatten)]
    pub patience: TimeoutArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Args, Clone, Copy, Debug)]
pub struct TimeoutArgs {
    /// Stop waiting and retrying after this long without progress
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = parse_duration)]
    pub timeout: Duration,
}

impl EraseArgs {
    /// The request without its text. `namespace` is the flag, without the variable: a forgotten variable must not hide
    /// an occurrence of a secret. Without indexes or a text, the selection is the one that `tidings history` shows.
    pub fn into_request(
        self,
        namespace: Option<String>,
        client: &Client,
    ) -> Result<ErasureRequest, UsageError> {
        let is_only_filter = self.indexes.is_empty() && self.text_file.is_none();
        if is_only_filter && self.since.is_none() && self.until.is_none() {
            return Err(UsageError::new(
                "--payload and --field need indexes or a range of time: name indexes, or add --since or --until",
            ));
        }
        if self.reason.as_ref().is_some_and(|it| it.trim().is_empty()) {
            return Err(UsageError::new(
                "--reason is empty: say why, such as the number of a ticket",
            ));
        }
        let usual = client.config().namespace.as_deref();
        let usual = is_only_filter.then(|| usual.unwrap_or(DEFAULT_NAMESPACE).to_owned());
        let selection = SelectionArgs {
            topics: self.topics,
            more_topics: Vec::new(),
            since: self.since,
            until: self.until,
            content: self.content,
        };
        let selection = selection.into_selection()?;
        Ok(ErasureRequest {
            indexes: self.indexes,
            topics: selection.topics,
            namespace: namespace.or(usual).filter(|name| name != "*"),
            filter: selection.filter,
            search: selection.search,
            severity: Some(selection.severity).filter(|it| *it != Severity::default()),
            since: selection.since,
            until: selection.until,
            payload: self.payload,
            fields: self.fields.iter().map(|it| payload_path(it)).collect(),
            reason: self.reason.unwrap_or_default(),
            ..ErasureRequest::default()
        })
    }
}

/// Adds the `Payload` that a path may leave out.
fn payload_path(path: &str) -> String {
    if path.starts_with("Payload.") || path.starts_with("Payload[") {
        path.to_owned()
    } else if path.starts_with(['.', '[']) {
        format!("Payload{path}")
    } else {
        format!("Payload.{path}")
    }
}

fn parse_number(text: &str) -> Result<u64, &'static str> {
    parse_whole_number(text).ok_or("use a number, as `tidings erase status` lists them")
}

fn parse_range(text: &str) -> Result<IndexRange, &'static str> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    match (parse_whole_number(first), parse_whole_number(last)) {
        (Some(first), Some(last)) if (1..=last).contains(&first) => Ok(IndexRange {
            first: Index(first),
            last: Index(last),
        }),
        (Some(_), Some(_)) => Err("indexes begin at 1, and a range begins with the lower one"),
        _ => Err(
            "use indexes such as 4711 4720-4730, separated by spaces; a topic needs --topic, and a text --text-file",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_accepted_as_they_are_printed() {
        let parsed = |text| {
            parse_range(text)
                .map(|it| (it.first.get(), it.last.get()))
                .ok()
        };
        assert_eq!(parsed("4,711"), Some((4711, 4711)));
        assert_eq!(parsed("4,720-4730"), Some((4720, 4730)));
        for wrong in ["0", "9-8", "1,2", "1-", "Job"] {
            assert_eq!(parsed(wrong), None, "{wrong}");
        }
    }
}
