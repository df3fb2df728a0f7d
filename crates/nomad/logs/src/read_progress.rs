use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::Path;
use std::time::{Duration, SystemTime};

use tidings_vector_config::{
    LogFile, Position, ReadProgress, TrackedAllocation, component_id, logs_dir, parse_checkpoints,
};
use tracing::warn;

use crate::Layout;
use crate::direct::Positions;
use crate::log_files::log_files;

/// How much of a file's end is searched for a line feed, in bytes.
const TAIL_BYTES_MAX: u64 = 1 << 20;

/// The program that reads the logs, as the source of its positions.
pub(crate) enum LogReader<'a> {
    /// Vector, with its data directory.
    Vector(&'a Path, Layout),
    /// The shipper of this collector.
    Shipper(&'a Positions),
    /// A program whose positions are unknown.
    Unknown,
}

/// Determines how far the log files of allocations were read.
pub(crate) struct ProgressChecker<'a> {
    alloc_dir: &'a Path,
    reader: LogReader<'a>,
    /// The checkpoints of the source that all tasks share in some layouts. Loaded once.
    shared: Option<BTreeMap<(u64, u64), Position>>,
}

impl<'a> ProgressChecker<'a> {
    pub(crate) fn new(alloc_dir: &'a Path, reader: LogReader<'a>) -> ProgressChecker<'a> {
        ProgressChecker {
            alloc_dir,
            reader,
            shared: None,
        }
    }

    /// The progress of the file that is read least.
    pub(crate) fn check(&mut self, alloc_id: &str, tracked: &TrackedAllocation) -> ReadProgress {
        let files = log_files(&logs_dir(self.alloc_dir, alloc_id));
        if files.is_empty() {
            return ReadProgress::NoFiles;
        }
        let mut total = ReadProgress::Complete;
        for task in tracked.tasks.iter().filter(|task| task.collected) {
            let mut own = BTreeMap::new();
            let checkpoints = match self.reader {
                LogReader::Vector(data_dir, layout)
                    if layout == Layout::PerTask || task.settings.need_own_source() =>
                {
                    own = checkpoints(data_dir, &format!("source_{}", component_id(&task.key)));
                    &own
                }
                LogReader::Vector(data_dir, _) => self
                    .shared
                    .get_or_insert_with(|| checkpoints(data_dir, "source_nomad_allocs")),
                _ => &own,
            };
            let is_of_task = |file: &LogFile| {
                file.task == task.key.task && task.settings.streams().contains(&file.stream)
            };
            for (path, _, metadata) in files.iter().filter(|(_, file, _)| is_of_task(file)) {
                let position = match self.reader {
                    LogReader::Vector(..) => {
                        checkpoints.get(&(metadata.dev(), metadata.ino())).copied()
                    }
                    LogReader::Shipper(positions) => positions.get(path),
                    LogReader::Unknown => {
                        total = combine(total, ReadProgress::Unchanged(unchanged_for(metadata)));
                        continue;
                    }
                };
                let progress = file_progress(path, metadata.len(), position.unwrap_or(0));
                total = combine(total, progress);
            }
        }
        total
    }
}

fn unchanged_for(metadata: &Metadata) -> Duration {
    let changed = metadata.modified().ok();
    changed
        .and_then(|it| SystemTime::now().duration_since(it).ok())
        .unwrap_or_default()
}

/// Loads Vector's checkpoints of a source. Empty if there are none yet.
fn checkpoints(data_dir: &Path, source: &str) -> BTreeMap<(u64, u64), Position> {
    let path = data_dir.join(source).join("checkpoints.json");
    let Ok(bytes) = fs::read(&path) else {
        return BTreeMap::new();
    };
    parse_checkpoints(&bytes).unwrap_or_else(|error| {
        warn!(path = %path.display(), %error, "cannot read Vector's checkpoints");
        BTreeMap::new()
    })
}

fn file_progress(path: &Path, length: u64, position: Position) -> ReadProgress {
    let pending = length.saturating_sub(position);
    match pending {
        0 => ReadProgress::Complete,
        1..=TAIL_BYTES_MAX if !has_line_feed(path, position, pending) => ReadProgress::PartialLine,
        _ => ReadProgress::Pending(pending),
    }
}

/// Whether the unread end of a file contains a line feed.
fn has_line_feed(path: &Path, position: Position, length: u64) -> bool {
    let mut rest = vec![0; usize::try_from(length).unwrap_or(0)];
    let read = File::open(path).and_then(|file| file.read_exact_at(&mut rest, position));
    read.is_ok() && memchr::memchr(b'\n', &rest).is_some()
}

/// Combines the progress of two files.
fn combine(a: ReadProgress, b: ReadProgress) -> ReadProgress {
    let rank = |progress: &ReadProgress| match progress {
        ReadProgress::NoFiles => 0,
        ReadProgress::Complete => 1,
        ReadProgress::Unchanged(_) => 2,
        ReadProgress::PartialLine => 3,
        ReadProgress::Pending(_) => 4,
    };
    match (a, b) {
        (ReadProgress::Unchanged(a), ReadProgress::Unchanged(b)) => {
            ReadProgress::Unchanged(a.min(b))
        }
        (ReadProgress::Pending(a), ReadProgress::Pending(b)) => ReadProgress::Pending(a + b),
        (a, b) if rank(&a) >= rank(&b) => a,
        (_, b) => b,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tidings_vector_config::{CollectionRules, NodeInfo, Time, Tracker};

    use super::*;

    #[test]
    fn progress_follows_vectors_checkpoints() {
        let folder = tempfile::tempdir().unwrap();
        let logs = logs_dir(folder.path(), "a");
        let rules = CollectionRules::default();
        let mut tracker = Tracker::default();
        let allocation =
            serde_json::from_value(json!({"ID": "a", "TaskStates": {"web": {}, "web.v2": {}}}))
                .unwrap();
        tracker.update(&allocation, &rules, &NodeInfo::default(), Time(0));
        let tracked = &tracker.allocations()["a"];
        let data_dir = folder.path().join("vector");
        let progress = |layout| {
            let reader = LogReader::Vector(&data_dir, layout);
            ProgressChecker::new(folder.path(), reader).check("a", tracked)
        };
        assert_eq!(progress(Layout::PerTask), ReadProgress::NoFiles);

        fs::create_dir_all(&logs).unwrap();
        let file = logs.join("web.stdout.0");
        fs::write(&file, "one\ntwo\nthr").unwrap();
        fs::write(logs.join(".web.stdout.fifo"), "").unwrap();
        assert_eq!(progress(Layout::PerTask), ReadProgress::Pending(11));
        let source = data_dir.join("source_nomad_alloc_a_web");
        fs::create_dir_all(&source).unwrap();
        let metadata = fs::metadata(&file).unwrap();
        let save_checkpoint = |position: u64| {
            let checkpoint = json!({"fingerprint": {"dev_inode": [metadata.dev(), metadata.ino()]},
                "position": position, "modified": "2026-01-01T00:00:00Z"});
            let state = json!({"version": "1", "checkpoints": [checkpoint]});
            fs::write(source.join("checkpoints.json"), state.to_string()).unwrap();
        };
        save_checkpoint(4);
        assert_eq!(progress(Layout::PerTask), ReadProgress::Pending(7));
        save_checkpoint(8);
        assert_eq!(progress(Layout::PerTask), ReadProgress::PartialLine);
        save_checkpoint(11);
        assert_eq!(progress(Layout::PerTask), ReadProgress::Complete);
        assert_eq!(progress(Layout::Table), ReadProgress::Pending(11));
        let unchanged = ProgressChecker::new(folder.path(), LogReader::Unknown).check("a", tracked);
        assert!(
            matches!(unchanged, ReadProgress::Unchanged(since) if since < Duration::from_secs(600))
        );
    }
}
