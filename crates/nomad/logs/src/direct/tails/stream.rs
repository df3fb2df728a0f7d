use std::collections::BTreeMap;
use std::fs::Metadata;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use tidings_vector_config::{Stream, TaskSettings};
use tracing::info;
use xxhash_rust::xxh3::xxh3_64;

use super::growth::Growth;
use super::read_state::ReadState;
use super::tail::Tail;
use crate::direct::batch::now_nanos;
use crate::direct::gap::{GapSource, Loss, LossReason};
use crate::direct::positions::Positions;

/// How long the latest file of a stream stays open after its deletion and its last change. A program may still write it.
const CLOSE_DELAY: Duration = Duration::from_secs(10);
/// How long a file must be unchanged after the end of its task to count as complete. Nomad writes buffered lines every
/// 100 ms.
pub(super) const END_DELAY: Duration = Duration::from_secs(1);

/// The log files of one output stream of a task.
pub(super) struct LogStream {
    /// The path of its files without their number.
    prefix: PathBuf,
    /// `None` if the stream is only known from an earlier run.
    pub(super) task: Option<StreamTask>,
    /// Whether its task is collected now. Otherwise, only the known lines are still shipped.
    pub(super) is_collected: bool,
    pub(super) is_ended: bool,
    /// In the order of their numbers.
    pub(super) files: Vec<(u64, Tail)>,
    /// The number after the highest one that was seen.
    next_number: Option<u64>,
    /// Less than a millisecond that is added to all times. File systems have coarse clocks, and Loki would drop equal
    /// lines that two allocations write at the same time.
    pub(super) salt: u64,
    changed_at: Instant,
    observed_at: Instant,
    /// Why a file cannot be read.
    pub(super) error: Option<String>,
    pub(super) refusal: Option<Refusal>,
    pub(super) read: ReadState,
}

/// What a stream needs of its task.
#[derive(PartialEq)]
pub(super) struct StreamTask {
    /// The fields of its lines as JSON, which needs a fifth of the memory of a map.
    pub(super) fields: Box<str>,
    pub(super) stream: Stream,
    pub(super) settings: TaskSettings,
}

/// The target has refused lines of a stream. They are sent alone, so that they do not delay other streams.
#[derive(Clone, Copy)]
pub(super) struct Refusal {
    /// How many times the target has refused lines that were sent alone.
    pub(super) count: u32,
    pub(super) retry_at: Instant,
    /// Size of the next request for this stream. It decreases, so that at last, only the refused line waits.
    pub(super) bytes_max: usize,
}

/// What has happened to the files of a stream.
#[derive(Default)]
pub(super) struct Changes {
    pub(super) losses: Vec<Loss>,
    /// Files that are no longer tracked.
    pub(super) removed: Vec<PathBuf>,
    pub(super) has_grown: bool,
}

fn nanos(time: io::Result<SystemTime>) -> Option<u64> {
    let since = time.ok()?.duration_since(SystemTime::UNIX_EPOCH).ok()?;
    since.as_nanos().try_into().ok()
}

fn millis(time: io::Result<SystemTime>) -> Option<u64> {
    nanos(time).map(|nanos| nanos / 1_000_000)
}

impl LogStream {
    pub(super) fn new(prefix: &Path) -> LogStream {
        LogStream {
            prefix: prefix.to_owned(),
            task: None,
            is_collected: false,
            is_ended: false,
            files: Vec::new(),
            next_number: None,
            salt: xxh3_64(prefix.as_os_str().as_encoded_bytes()) % 1_000_000,
            changed_at: Instant::now(),
            observed_at: Instant::now(),
            error: None,
            refusal: None,
            read: ReadState::default(),
        }
    }

    pub(super) fn insert(&mut self, number: u64, tail: Tail) {
        let at = self.files.partition_point(|(other, _)| *other < number);
        self.files.reserve_exact(1);
        self.files.insert(at, (number, tail));
        self.next_number = self.next_number.max(Some(number.saturating_add(1)));
        self.read.resume();
    }

    pub(super) fn tails(&self) -> impl Iterator<Item = &Tail> {
        self.files.iter().map(|(_, tail)| tail)
    }

    pub(super) fn tails_mut(&mut self) -> impl Iterator<Item = &mut Tail> {
        self.files.iter_mut().map(|(_, tail)| tail)
    }

    /// How long the files were observed to be unchanged.
    pub(super) fn quiet_time(&self) -> Duration {
        self.observed_at.saturating_duration_since(self.changed_at)
    }

    pub(super) fn has_changed_since(&self, time: Instant) -> bool {
        self.changed_at > time
    }

    pub(super) fn gap_source(&self) -> GapSource {
        let Some(task) = &self.task else {
            return GapSource::default();
        };
        let fields = serde_json::from_str(&task.fields).unwrap_or_default();
        GapSource::new(&fields, task.stream.name())
    }

    /// Compares the known files with those in the directory, and opens the new ones. Files are missing in a stream that
    /// is seen for the first time only if its directory was created after `watching_since`, in Unix milliseconds.
    pub(super) fn update_files(
        &mut self,
        found: &BTreeMap<u64, &Metadata>,
        positions: &Positions,
        watching_since: u64,
        changes: &mut Changes,
    ) {
        self.error = None;
        for (number, tail) in &mut self.files {
            let is_same = |it: &&&Metadata| tail.inode.is_none_or(|inode| inode == it.ino());
            let Some(metadata) = found.get(number).filter(is_same) else {
                tail.deleted_at.get_or_insert_with(Instant::now);
                continue;
            };
            tail.deleted_at = None;
            let is_shipped = tail.growth.has_next && metadata.len() == tail.accepted;
            if tail.file.is_none()
                && !is_shipped
                && let Err(error) = tail.open()
                && error.kind() != ErrorKind::NotFound
            {
                self.error = Some(format!("cannot read {}: {error}", tail.path.display()));
            }
        }
        for (&number, metadata) in found {
            let (next, from) = (self.next_number, self.last_time() / 1_000_000);
            let is_known = self.files.iter().any(|(known, _)| *known == number);
            if is_known || !self.add(number, positions) {
                continue;
            }
            // A listing can lack a file that was created during it.
            let mut first = number;
            while first > next.unwrap_or(0) && self.add(first - 1, positions) {
                first -= 1;
            }
            let files = first.saturating_sub(next.unwrap_or(0));
            if files == 0 {
                continue;
            }
            let from = match next {
                Some(_) => {
                    let before = found.range(..first).next_back();
                    let changed = before.and_then(|(_, it)| millis(it.modified()));
                    changed.or(Some(from)).filter(|it| *it > 0)
                }
                None => self.dir_created_at(),
            };
            if next.is_some() || from.is_some_and(|created| created >= watching_since) {
                let to = millis(metadata.created().or_else(|_| metadata.modified()));
                changes.losses.push(Loss::unseen(files, from, to));
            }
        }
        self.remove_missing(found, changes);
    }

    fn dir_created_at(&self) -> Option<u64> {
        millis(self.prefix.parent()?.metadata().ok()?.created())
    }

    fn last_time(&self) -> u64 {
        let times = self.tails().map(|tail| tail.growth.last_time());
        times.max().unwrap_or(0)
    }

    /// Adds a file. Returns whether it exists.
    fn add(&mut self, number: u64, positions: &Positions) -> bool {
        let path = self.prefix.with_added_extension(number.to_string());
        let accepted = positions.get(&path).unwrap_or(0);
        let mut tail = Tail::new(path.into(), Growth::default(), accepted);
        if let Err(error) = tail.open() {
            if !tail.path.symlink_metadata().is_ok_and(|it| it.is_file()) {
                return false;
            }
            self.error = Some(format!("cannot read {}: {error}", tail.path.display()));
        }
        self.insert(number, tail);
        true
    }

    /// Removes the files that were deleted while they were not open.
    fn remove_missing(&mut self, found: &BTreeMap<u64, &Metadata>, changes: &mut Changes) {
        let is_missing =
            |(_, tail): &mut (u64, Tail)| tail.deleted_at.is_some() && tail.file.is_none();
        for (number, tail) in self.files.extract_if(.., is_missing) {
            let later = found.iter().find(|(other, _)| **other > number);
            let may_have_grown =
                !tail.growth.has_next && (later.is_some() || !tail.growth.is_ended);
            let loss = tail.loss(LossReason::FilesDeleted);
            if may_have_grown {
                let to = later.and_then(|(_, it)| millis(it.created().or_else(|_| it.modified())));
                changes.losses.push(Loss {
                    bytes: loss.bytes,
                    ..Loss::unseen(1, loss.from, to)
                });
            } else if loss.bytes > 0 {
                changes.losses.push(loss);
            }
            changes.removed.push(tail.path.to_path_buf());
            self.read.resume();
        }
    }

    /// Records the current length of each open file with the time of its last change.
    pub(super) fn observe(&mut self, positions: &Positions, changes: &mut Changes) {
        let observed_at = Instant::now();
        let is_ended = self.is_ended && self.quiet_time() >= END_DELAY;
        let (count, mut earliest) = (self.files.len(), 0);
        for (at, (_, tail)) in self.files.iter_mut().enumerate() {
            if self.is_collected
                && let Some(Ok(metadata)) = tail.file.as_ref().map(|file| file.metadata())
            {
                let length = metadata.len();
                if length < tail.growth.length().max(tail.accepted) {
                    info!(path = %tail.path.display(), "a log file was truncated; reading it from its beginning");
                    let loss = tail.loss(LossReason::FileTruncated);
                    changes.losses.extend((loss.bytes > 0).then_some(loss));
                    earliest = earliest.max(tail.growth.last_time());
                    *tail.growth_mut() = Growth::default();
                    (tail.position, tail.accepted, tail.sent) = (0, 0, 0);
                    positions.set(&tail.path, 0);
                }
                if length > tail.growth.length() {
                    let now = u64::try_from(now_nanos()).unwrap_or_default();
                    let time = nanos(metadata.modified()).map_or(now, |it| it.min(now));
                    let sent = tail.sent;
                    tail.growth_mut()
                        .extend(length, time + self.salt, earliest, sent);
                    self.changed_at = Instant::now();
                    self.read.resume();
                    changes.has_grown = true;
                }
                let state = (at + 1 < count, is_ended);
                if (tail.growth.has_next, tail.growth.is_ended) != state {
                    let growth = tail.growth_mut();
                    (growth.has_next, growth.is_ended) = state;
                }
            }
            earliest = earliest.max(tail.growth.last_time());
        }
        self.observed_at = observed_at;
    }

    /// Closes the complete files that the target has accepted, and removes them if they were deleted.
    pub(super) fn close_finished(&mut self, changes: &mut Changes) {
        let (is_collected, is_quiet) = (self.is_collected, self.quiet_time() > CLOSE_DELAY);
        self.files.retain_mut(|(_, tail)| {
            let is_abandoned =
                is_quiet && tail.deleted_at.is_some_and(|at| at.elapsed() > CLOSE_DELAY);
            if tail.pending_bytes() > 0 || !(tail.growth.has_next || is_abandoned || !is_collected)
            {
                return true;
            }
            tail.file = None;
            if tail.deleted_at.is_some() {
                changes.removed.push(tail.path.to_path_buf());
            }
            tail.deleted_at.is_none()
        });
    }

    /// Gives up a file with the lines that the target has not accepted.
    pub(super) fn discard(&mut self, number: u64, reason: LossReason, changes: &mut Changes) {
        for (_, tail) in self.files.extract_if(.., |(other, _)| *other == number) {
            let loss = tail.loss(reason);
            changes.losses.extend((loss.bytes > 0).then_some(loss));
            changes.removed.push(tail.path.to_path_buf());
        }
        self.read.resume();
    }
}
