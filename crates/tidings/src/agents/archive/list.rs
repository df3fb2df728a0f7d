//! `tidings archive list` and `get`.

use std::fmt::Write as _;
use std::process::ExitCode;

use clap::Args;
use serde_json::{Value, json};
use tidings_backup::{SnapshotName, TimelineSummary, only_timeline, summarize, timelines};
use tidings_event::Index;
use tidings_timeline::TimelineId;

use crate::agents::archive::selection::parse_timeline;
use crate::options::archive_location::ArchiveLocation;
use crate::terminal::local_time;
use crate::terminal::output::{self, OutputArgs, format_bytes, format_number};
use crate::terminal::table::table;

#[derive(Args, Debug)]
pub struct ListArgs {
    #[command(flatten)]
    location: ArchiveLocation,
    /// List the snapshots of all timelines
    #[arg(long)]
    snapshots: bool,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Args, Debug)]
pub struct GetArgs {
    #[command(flatten)]
    location: ArchiveLocation,
    /// The timeline; needed if the archive has several
    #[arg(long, value_name = "ID", value_parser = parse_timeline)]
    timeline: Option<TimelineId>,
    #[command(flatten)]
    output: OutputArgs,
}

pub fn get(args: &GetArgs) -> anyhow::Result<ExitCode> {
    let (_, bucket) = args.location.open()?;
    let timeline = only_timeline(&*bucket, args.timeline)?;
    let found = [summarize(&*bucket, timeline)?];
    output::print_response(&to_json(&found[0]), args.output, |_, _| {
        format!("{}\n{}", timelines_text(&found), snapshots_text(&found))
    })?;
    Ok(ExitCode::SUCCESS)
}

pub fn run(args: &ListArgs) -> anyhow::Result<ExitCode> {
    let (_, bucket) = args.location.open()?;
    let summaries = timelines(&*bucket)?.into_iter();
    let summaries = summaries.map(|timeline| summarize(&*bucket, timeline));
    let summaries = summaries.collect::<Result<Vec<_>, _>>()?;
    let listed: Vec<Value> = summaries.iter().map(to_json).collect();
    let response = json!({ "Url": bucket.location(), "Timelines": listed });
    output::print_response(&response, args.output, |_, _| match args.snapshots {
        true => snapshots_text(&summaries),
        false => timelines_text(&summaries),
    })?;
    Ok(ExitCode::SUCCESS)
}

pub fn snapshot_json(name: &SnapshotName) -> Value {
    json!({ "Name": name.file_name(), "Index": name.frame, "Time": name.time })
}

fn to_json(summary: &TimelineSummary) -> Value {
    json!({
        "Timeline": summary.timeline.to_string(),
        "First": summary.first,
        "Last": summary.last.map(|(last, _)| last),
        "LastTime": summary.last.map(|(_, time)| time),
        "Segments": summary.segments,
        "Bytes": summary.bytes,
        "Snapshots": summary.snapshots.iter().map(snapshot_json).collect::<Vec<_>>(),
        "Inherited": summary.inherited,
        "Successors": summary.successors,
    })
}

fn timelines_text(summaries: &[TimelineSummary]) -> String {
    let number = |index: Index| format_number(index.get());
    let row = |summary: &TimelineSummary| {
        let cells = [
            Some(summary.timeline.to_string()),
            summary.first.map(number),
            summary.last.map(|(last, _)| number(last)),
            summary.last.map(|(_, time)| local_time::describe(time)),
            Some(format_number(summary.segments)),
            Some(format_bytes(summary.bytes)),
            (summary.snapshots.last()).map(|name| local_time::describe(name.time)),
        ];
        cells
            .map(|cell| cell.unwrap_or_else(|| "-".to_owned()))
            .to_vec()
    };
    let heading = [
        "TIMELINE",
        "FIRST",
        "LAST",
        "UNTIL",
        "SEGMENTS",
        "SIZE",
        "NEWEST SNAPSHOT",
    ];
    let mut text = table(&heading, &summaries.iter().map(row).collect::<Vec<_>>());
    for summary in summaries {
        for range in &summary.inherited {
            let (first, last) = (number(range.first), number(range.last));
            let _ = writeln!(
                text,
                "{} reads frames {first} to {last} from the folder {}",
                summary.timeline, range.timeline
            );
        }
    }
    text
}

fn snapshots_text(summaries: &[TimelineSummary]) -> String {
    let row = |name: &SnapshotName| {
        vec![
            name.timeline.to_string(),
            name.file_name(),
            format_number(name.frame.get()),
            local_time::describe(name.time),
        ]
    };
    let snapshots = summaries.iter().flat_map(|summary| &summary.snapshots);
    let rows: Vec<_> = snapshots.map(row).collect();
    table(&["TIMELINE", "SNAPSHOT", "FRAME", "TIME"], &rows)
}
