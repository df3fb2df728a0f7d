//! A task that prints numbered lines on request, so that the test knows when Nomad rotates its log files.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use super::waiting::eventually;
use super::workload::Workload;

pub const PRINTER_JOB: &str = "printer";
/// With its line feed. All buffers between the task and its files hold whole lines of this size.
pub const LINE_BYTES: u64 = 1024;
/// Well under the 1 MiB of a log file, so that a rotation leaves room in the new file.
const ROTATION_STEP_LINES: u64 = 400;
/// The job's `max_files`.
const FILES_KEPT: usize = 2;
const DIGITS: usize = 9;

pub struct Printer {
    /// The task reads ranges of line numbers from this file.
    requests: File,
    /// The path of the log files, without their number.
    logs: PathBuf,
    /// The first line of each log file. Nomad begins a new file somewhat before the size limit.
    file_starts: Vec<u64>,
    /// The number of the next line.
    pub printed: u64,
}

/// The text of a line.
pub fn line(number: u64) -> String {
    format!("{number:0DIGITS$}{}", padding())
}

fn padding() -> String {
    "x".repeat(LINE_BYTES as usize - DIGITS - 1)
}

impl Printer {
    pub fn start(workload: &Workload, folder: &Path) -> Result<Printer> {
        let path = folder.join("requests");
        let requests = File::create(&path)?;
        let script = format!(
            "tail -n +1 -f {path:?} | while read first last; do seq -f %0{DIGITS}.0f{} $first $last; done",
            padding()
        );
        let logs = workload.run_script(("default", PRINTER_JOB), &script, "running")?;
        Ok(Printer {
            requests,
            logs,
            file_starts: vec![0],
            printed: 0,
        })
    }

    /// Prints lines, and waits until Nomad has written them and has deleted older files.
    pub fn print(&mut self, count: u64) -> Result<()> {
        let request = format!("{} {}\n", self.printed, self.printed + count - 1);
        self.requests.write_all(request.as_bytes())?;
        self.printed += count;
        eventually(|| {
            // A file is complete once the next one exists.
            let is_complete = self.file(self.file_starts.len()).exists();
            let lines = fs::metadata(self.newest_file())?.len() / LINE_BYTES;
            let written = self.file_starts[self.file_starts.len() - 1] + lines;
            if is_complete {
                self.file_starts.push(written);
            }
            ensure!(written == self.printed, "Nomad has written {written} lines");
            let evicted = self.file_starts.len().checked_sub(FILES_KEPT + 1);
            ensure!(
                evicted.is_none_or(|it| !self.file(it).exists()),
                "Nomad keeps log file {evicted:?}"
            );
            Ok(())
        })
    }

    /// Prints until Nomad has begun a new file.
    pub fn rotate(&mut self) -> Result<()> {
        let files = self.file_starts.len();
        while self.file_starts.len() == files {
            self.print(ROTATION_STEP_LINES)?;
        }
        Ok(())
    }

    /// The file with the last line.
    pub fn newest_file(&self) -> PathBuf {
        self.file(self.file_starts.len() - 1)
    }

    /// The first line that is still in a file.
    pub fn oldest_line(&self) -> u64 {
        self.file_starts[self.file_starts.len().saturating_sub(FILES_KEPT)]
    }

    /// The number of the file that has this line.
    pub fn file_of(&self, line: u64) -> usize {
        self.file_starts.partition_point(|start| *start <= line) - 1
    }

    fn file(&self, number: usize) -> PathBuf {
        format!("{}.{number}", self.logs.display()).into()
    }
}
