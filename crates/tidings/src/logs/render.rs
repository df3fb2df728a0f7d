use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use serde::Serialize;
use tidings_encoding::Timestamp;
use tidings_logs::direct::ShipperStatus;
use tidings_logs::{CollectorStatus, FileChange, Imported, LastLinesStatus, Plan};

use crate::terminal::output::{format_seconds, pluralize};
use crate::terminal::printable::printable;
use crate::terminal::table::Table;

/// The contents of the files; several files have their names as headings.
pub fn files<'a>(files: impl IntoIterator<Item = (&'a String, &'a Vec<u8>)>) -> String {
    let all: Vec<_> = files.into_iter().collect();
    let mut text = String::new();
    for (name, bytes) in &all {
        if all.len() > 1 {
            let _ = writeln!(text, "# === {name} ===");
        }
        text.push_str(&String::from_utf8_lossy(bytes));
    }
    text
}

/// A file that `generate` would change, with the components that it removes and adds.
#[derive(Serialize)]
pub struct ChangedFile {
    file: PathBuf,
    removed: Vec<String>,
    added: Vec<String>,
}

/// What `generate` would change.
pub fn changed_files(out: &Path, plan: &Plan) -> Vec<ChangedFile> {
    let changed = |change: &FileChange| {
        let (name, new) = match change {
            FileChange::Write(name) => (name, plan.files.get(name).map(Vec::as_slice)),
            FileChange::Remove(name) => (name, None),
        };
        let file = out.join(name);
        let old = fs::read(&file).unwrap_or_default();
        let old = String::from_utf8_lossy(&old);
        let new = String::from_utf8_lossy(new.unwrap_or_default());
        ChangedFile {
            removed: components_only_in(&old, &new),
            added: components_only_in(&new, &old),
            file,
        }
    };
    plan.changes.iter().map(changed).collect()
}

/// The same as text.
pub fn changes(changed: &[ChangedFile]) -> String {
    if changed.is_empty() {
        return "no changes\n".to_owned();
    }
    let mut text = String::new();
    for it in changed {
        let _ = writeln!(text, "{}", it.file.display());
        for (sign, components) in [('-', &it.removed), ('+', &it.added)] {
            for line in components.iter().flat_map(|component| component.lines()) {
                let _ = writeln!(text, "{sign} {}", printable(line));
            }
        }
    }
    text
}

/// The components that the other text does not have. Blank lines separate components, whose order has no meaning.
fn components_only_in(text: &str, other: &str) -> Vec<String> {
    fn components(text: &str) -> impl Iterator<Item = &str> {
        text.split("\n\n").map(str::trim)
    }
    let other: BTreeSet<&str> = components(other).collect();
    let only = components(text).filter(|it| !it.is_empty() && !other.contains(it));
    only.map(str::to_owned).collect()
}

/// The collector's status at `now`, in Unix milliseconds.
pub fn status(status: &CollectorStatus, now: u64) -> String {
    let mut text = String::new();
    let health = match status.problem(now) {
        None => "ok".to_owned(),
        Some(problem) => format!("failing: {}", printable(&problem)),
    };
    let events = if status.has_ended() {
        "disconnected"
    } else if status.is_streaming {
        "connected"
    } else {
        "disconnected; polling the list of tasks"
    };
    let _ = writeln!(text, "health       {health}");
    let age = format_seconds(now.saturating_sub(status.saved_at) / 1000);
    let _ = writeln!(text, "updated      {age} ago");
    let _ = writeln!(text, "node         {}", printable(&status.node_id));
    let _ = writeln!(text, "events       {events}");
    let _ = writeln!(
        text,
        "collected    {} of {}",
        pluralize(status.collected as u64, "task", "tasks"),
        pluralize(status.allocations as u64, "allocation", "allocations"),
    );
    if let Some(direct) = &status.direct {
        text.push_str(&shipping(direct));
    }
    if let Some(status) = &status.last_lines {
        text.push_str(&last_lines(status));
    }
    text += &Table::of(status.retained.iter().filter(|it| it.reason != "lives"))
        .column("FINISHED JOB", |it| &it.job)
        .column("ALLOCATION", |it| &it.alloc_id)
        .column("KEPT BECAUSE", |it| it.reason.replace('_', " "))
        .render_paragraph();
    for problem in &status.job_problems {
        let _ = writeln!(text, "\n{}", printable(problem));
    }
    text
}

/// The lines of the status about the last lines of failed tasks.
fn last_lines(status: &LastLinesStatus) -> String {
    let mut text = format!(
        "last lines   {} published, {} waiting",
        status.published, status.waiting
    );
    for (reason, count) in &status.dropped {
        let _ = write!(text, ", {count} dropped ({})", printable(reason));
    }
    if !status.error.is_empty() {
        let _ = write!(text, "\n             {}", printable(&status.error));
    }
    text + "\n"
}

/// The lines of the status about shipping without Vector.
fn shipping(direct: &ShipperStatus) -> String {
    let mut text = String::new();
    let files = pluralize(direct.lost_files, "log file", "log files");
    let lost = match (direct.lost_files, direct.lost_bytes) {
        (0, bytes) => format!("{bytes} bytes lost"),
        (_, 0) => format!("lines of {files} lost"),
        (_, bytes) => format!("at least {bytes} bytes lost in {files}"),
    };
    let _ = writeln!(
        text,
        "shipped      {}, {} bytes pending, {} rejected, {lost}",
        pluralize(direct.lines, "line", "lines"),
        direct.pending_bytes,
        direct.rejected,
    );
    if direct.deleted_bytes > 0 {
        let bytes = direct.deleted_bytes;
        let _ = writeln!(text, "held open    {bytes} bytes in deleted files");
    }
    for (name, error) in [
        ("target", &direct.error),
        ("gap events", &direct.gap_event_error),
    ] {
        if !error.is_empty() {
            let _ = writeln!(text, "{name:12} {}", printable(error));
        }
    }
    let time = |millis| Timestamp::from(UNIX_EPOCH + Duration::from_millis(millis));
    text + &Table::of(direct.gaps.iter().map(|gap| (&gap.source, &gap.loss)))
        .column("LOST UNTIL", |(_, loss)| time(loss.to))
        .column("JOB", |(it, _)| &it.job)
        .column("ALLOCATION", |(it, _)| {
            it.alloc_id.get(..8).unwrap_or(&it.alloc_id)
        })
        .column("STREAM", |(it, _)| format!("{}.{}", it.task, it.stream))
        .column("CAUSE", |(_, loss)| loss.message())
        .render_paragraph()
}

/// The configuration, with remarks on the conversion as comments.
pub fn imported(imported: &Imported) -> anyhow::Result<String> {
    let mut text = String::new();
    for remark in &imported.remarks {
        let _ = writeln!(text, "# {remark}");
    }
    text.push_str("[logs]\n");
    text.push_str(&imported.config.to_toml()?);
    Ok(text)
}
