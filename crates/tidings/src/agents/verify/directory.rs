//! `tidings verify --data-dir`: checks a data directory without an agent.

use std::fmt::Write as _;
use std::process::ExitCode;

use anyhow::{Context as _, bail};
use serde_json::{Value, json};
use tidings_store::{Fault, VerifyReport};

use crate::agents::verify::archived_part::ArchivedPart;
use crate::agents::verify::args::VerifyArgs;
use crate::failure::UsageError;
use crate::process::exit_code::exit_code;
use crate::terminal::output::{self, Format, format_bytes, pluralize};
use crate::terminal::progress;

pub fn run(args: &VerifyArgs) -> anyhow::Result<ExitCode> {
    // clap requires --data-dir unless --cluster is given.
    let Some(data_dir) = &args.data_dir else {
        bail!(UsageError::new("give the data directory with --data-dir"));
    };
    let bar = progress::bar(Some(0), "{bar:30} {bytes}/{total_bytes} {msg}");
    let report = tidings_store::verify(data_dir, &mut |progress| {
        bar.set_length(progress.bytes_total);
        bar.set_position(progress.bytes_done);
        let file = progress.path.file_name().unwrap_or_default();
        bar.set_message(file.to_string_lossy().into_owned());
    });
    bar.finish_and_clear();
    let failed = || format!("cannot check {}", data_dir.display());
    let mut report = report.with_context(failed)?;
    let index_faults = tidings_history::verify_indexes(data_dir).with_context(failed)?;
    report.repairable.extend(index_faults.into_iter().map(|fault| Fault {
        path: fault.path,
        offset: fault.offset,
        what: fault.what,
        help: "no events are lost; the agent builds the index again when it notices, or if you delete the file".to_owned(),
    }));
    // The state of a damaged directory may be unreadable, and a rebuild replaces its catalog.
    let archived = match report.faults.is_empty() {
        true => ArchivedPart::check(data_dir, &args.config).with_context(failed)?,
        false => None,
    };
    let is_ok = report.faults.is_empty() && archived.as_ref().is_none_or(ArchivedPart::is_ok);
    let text = match (args.output, archived) {
        (Format::Text, None) => render(&report),
        (Format::Text, Some(archived)) => render(&report) + &archived.text(),
        (Format::Json, archived) => {
            let mut json = to_json(&report);
            json["Ok"] = json!(is_ok);
            if let Some(archived) = archived {
                json["Archive"] = json!(archived);
            }
            format!("{json}\n")
        }
    };
    output::print(&text)?;
    Ok(exit_code(is_ok))
}

fn render(report: &VerifyReport) -> String {
    let mut text = String::new();
    for fault in &report.repairable {
        push_fault("note", fault, &mut text);
    }
    for fault in &report.faults {
        push_fault("fault", fault, &mut text);
    }
    let verdict = match report.faults.len() as u64 {
        0 => "ok".to_owned(),
        files => format!("{} damaged", pluralize(files, "file is", "files are")),
    };
    let _ = writeln!(
        text,
        "{verdict}: checked {}, {}, {}, {}",
        pluralize(report.segments as u64, "segment", "segments"),
        pluralize(report.frames, "frame", "frames"),
        pluralize(report.raft_records, "log entry", "log entries"),
        format_bytes(report.bytes),
    );
    text
}

fn to_json(report: &VerifyReport) -> Value {
    let faults = |faults: &[Fault]| -> Vec<Value> {
        let fault = |fault: &Fault| json!({ "File": fault.path, "Offset": fault.offset, "Fault": fault.what, "Help": fault.help });
        faults.iter().map(fault).collect()
    };
    json!({
        "Ok": report.faults.is_empty(),
        "Faults": faults(&report.faults),
        "Repairable": faults(&report.repairable),
        "Segments": report.segments,
        "Frames": report.frames,
        "LogEntries": report.raft_records,
        "Bytes": report.bytes,
    })
}

fn push_fault(label: &str, fault: &Fault, text: &mut String) {
    let (path, offset, what) = (fault.path.display(), fault.offset, &fault.what);
    let _ = writeln!(text, "{label}: {path} at byte {offset}: {what}");
    if !fault.help.is_empty() {
        let _ = writeln!(text, "hint: {}", fault.help);
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    #[test]
    fn fault_is_reported_with_location_and_hint() {
        let report = VerifyReport {
            faults: vec![Fault {
                path: PathBuf::from("d/history/1.ndjson"),
                offset: 120,
                what: "the checksum differs".to_owned(),
                help: "restore the file".to_owned(),
            }],
            segments: 1,
            frames: 2000,
            bytes: 2048,
            ..VerifyReport::default()
        };
        assert_eq!(
            render(&report),
            "fault: d/history/1.ndjson at byte 120: the checksum differs\nhint: restore the file\n1 file is damaged: checked 1 segment, 2,000 frames, 0 log entries, 2.0 KiB\n"
        );
        let fault = &to_json(&report)["Faults"][0];
        assert_eq!(fault["Offset"], 120);
        assert_eq!(
            render(&VerifyReport::default()),
            "ok: checked 0 segments, 0 frames, 0 log entries, 0 B\n"
        );
    }
}
