use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use memchr::{memchr, memrchr};
use serde_json::Value;
use tidings_vector_config::{LogFile, OptionalField, logs_dir};
use tracing::{info, warn};

use super::batch::{Batch, Envelope, Line, now_nanos};
use super::config::DirectConfig;
use super::positions::Positions;
use super::shipper::{RETRY_DELAY, RETRY_DELAY_MAX, ShippedTask};
use crate::read_progress::log_files;

/// How much is read from one file before the next one, in bytes. This fits into the cache of a CPU core.
const CHUNK_BYTES: usize = 256 << 10;
/// How long a line without a line feed must be unchanged to count as complete. This applies only if nothing more can be
/// written: the task has ended, or the file was deleted.
const PARTIAL_LINE_DELAY: Duration = Duration::from_secs(2);
/// The same while this process stops. Nomad writes buffered lines every 100 ms.
const STOP_DELAY: Duration = Duration::from_millis(400);
/// How long a completely read file stays open if nothing more can be written.
const CLOSE_DELAY: Duration = Duration::from_secs(10);
/// How many times the target may refuse the lines of a file before this counts as a problem.
const REPORTED_REFUSALS: u32 = 3;
/// Largest total size of deleted files that are still open because the target has not accepted them, in bytes. Their
/// space on the disk is not free until they are closed.
const DELETED_BYTES_MAX: u64 = 1 << 30;
/// How long lines that are sent again keep their timestamp, by which Loki recognizes them. Loki rejects lines that are an
/// hour older than the latest one of their stream.
pub(crate) const TIMESTAMP_AGE_MAX: Duration = Duration::from_secs(1800);

/// All log files that are being read, with their positions. A line without a line feed is not kept in memory, but read
/// again when the file has grown.
pub(crate) struct LogTails {
    alloc_dir: PathBuf,
    with_stream: bool,
    /// Longest line, in bytes.
    pub(crate) line_bytes_max: usize,
    /// Whether this process stops, so that all files count as complete.
    pub(crate) is_stopping: bool,
    tails: BTreeMap<Arc<Path>, Tail>,
    buffer: Vec<u8>,
    /// The file that was read last.
    last_read: Option<Arc<Path>>,
    /// Whether the latest batch contains only lines that the target has refused before.
    pub(crate) is_refused_batch: bool,
    /// Bytes in files that were deleted before they were read.
    pub(crate) lost_bytes: u64,
}

/// The unread part of a log file.
struct Tail {
    file: Option<File>,
    /// The previous log file of the same stream, which must be read first.
    previous: Option<Arc<Path>>,
    envelope: Envelope,
    position: u64,
    /// File size at the latest read.
    length: u64,
    /// File size at which there was no complete line to read.
    length_without_line: Option<u64>,
    changed_at: Instant,
    /// Whether the task has ended.
    is_ended: bool,
    /// Whether the next file exists. It contains the rest of the last line if this one ends without a line feed, because
    /// Nomad begins a new file within a long line.
    has_next: bool,
    /// Whether the file was deleted, or its task is no longer collected.
    is_removed: bool,
    refusal: Option<Refusal>,
    /// Lines that were sent, but not stored.
    sent: Option<SentLines>,
    /// The timestamp of each line in the latest batch is later than this by its position.
    time_at_start: u128,
}

/// Consecutive lines of a file that keep their timestamps when they are sent again.
#[derive(Clone, Copy)]
struct SentLines {
    position: u64,
    end: u64,
    /// Timestamp of the first one.
    timestamp: u128,
}

/// The target has refused lines of a file. They are sent alone, so that they do not delay other files.
#[derive(Clone, Copy)]
struct Refusal {
    /// How many times the target has refused lines that were sent alone.
    count: u32,
    retry_at: Instant,
    /// Size of the next request for this file. It decreases, so that at last, only the refused line waits.
    bytes_max: usize,
}

impl LogTails {
    pub(crate) fn new(
        config: &DirectConfig,
        alloc_dir: PathBuf,
        fields: &[OptionalField],
    ) -> LogTails {
        LogTails {
            alloc_dir,
            with_stream: fields.contains(&OptionalField::Stream),
            line_bytes_max: config.line_bytes_max(),
            is_stopping: false,
            tails: BTreeMap::new(),
            buffer: Vec::new(),
            last_read: None,
            is_refused_batch: false,
            lost_bytes: 0,
        }
    }

    /// Searches for the log files of the tasks.
    pub(crate) fn find_files(
        &mut self,
        tasks: &[ShippedTask],
        positions: &Positions,
        batch: &Batch,
    ) {
        let mut found = BTreeSet::new();
        let mut of_allocation = (String::new(), Vec::new());
        for ShippedTask { task, ended } in tasks {
            if of_allocation.0 != task.key.alloc_id {
                let dir = logs_dir(&self.alloc_dir, &task.key.alloc_id);
                of_allocation = (task.key.alloc_id.clone(), log_files(&dir));
            }
            let is_of_task = |file: &LogFile| {
                file.task == task.key.task && task.settings.streams().contains(&file.stream)
            };
            let of_task: Vec<_> = of_allocation
                .1
                .iter()
                .filter(|(_, file, _)| is_of_task(file))
                .collect();
            for (path, file, metadata) in &of_task {
                found.insert(path.clone());
                if let Some(tail) = self.tails.get_mut(path.as_path()) {
                    tail.is_ended = *ended;
                    if tail.file.is_none() && metadata.len() > tail.position {
                        tail.file = File::open(path).ok();
                    }
                    continue;
                }
                let previous = of_task
                    .iter()
                    .filter(|(_, other, _)| {
                        other.stream == file.stream && other.number < file.number
                    })
                    .max_by_key(|(_, other, _)| other.number)
                    .map(|(previous, ..)| Arc::from(previous.as_path()));
                let mut fields = task.fields.clone();
                if self.with_stream {
                    fields.insert("stream".to_owned(), Value::from(file.stream.name()));
                }
                let tail = Tail {
                    file: File::open(path).ok(),
                    previous,
                    envelope: batch.envelope(&fields, path),
                    position: positions.get(path).unwrap_or(0),
                    length: 0,
                    length_without_line: None,
                    changed_at: Instant::now(),
                    is_ended: *ended,
                    has_next: false,
                    is_removed: false,
                    refusal: None,
                    sent: None,
                    time_at_start: 0,
                };
                self.tails.insert(path.as_path().into(), tail);
            }
        }
        let previous = self.tails.values().filter_map(|tail| tail.previous.clone());
        let previous: BTreeSet<_> = previous.collect();
        for (path, tail) in &mut self.tails {
            tail.is_removed = !found.contains(&**path);
            tail.has_next = previous.contains(path);
        }
        self.close_deleted();
    }

    /// Reads lines into the batch until it is full.
    pub(crate) fn fill(&mut self, batch: &mut Batch) {
        let bytes_max = batch.bytes_max;
        self.is_refused_batch = !self.is_refused_batch && self.fill_with_refused(batch);
        batch.bytes_max = bytes_max;
        if self.is_refused_batch {
            return;
        }
        for path in self.readable_files() {
            let is_full = self.read(&path, batch);
            self.last_read = Some(path);
            if is_full {
                return;
            }
        }
    }

    /// Reads lines of one file that the target has refused before. Returns whether there are any.
    fn fill_with_refused(&mut self, batch: &mut Batch) -> bool {
        let refused = self.tails.iter().filter_map(|(path, tail)| {
            let refusal = tail.refusal.filter(|_| self.is_readable(tail))?;
            Some((path, refusal))
        });
        let Some((path, refusal)) = refused.min_by_key(|(_, refusal)| refusal.retry_at) else {
            return false;
        };
        if refusal.retry_at > Instant::now() {
            return false;
        }
        batch.bytes_max = batch.bytes_max.min(refusal.bytes_max);
        self.read(&path.clone(), batch);
        batch.line_count() > 0
    }

    /// The files that may be read now, starting after the one that was read last.
    fn readable_files(&self) -> Vec<Arc<Path>> {
        let readable = self
            .tails
            .iter()
            .filter(|(_, tail)| tail.refusal.is_none() && self.is_readable(tail));
        let mut paths: Vec<_> = readable.map(|(path, _)| path.clone()).collect();
        if let Some(last_read) = &self.last_read {
            let next = paths.partition_point(|path| path <= last_read);
            paths.rotate_left(next);
        }
        paths
    }

    /// Whether the file is open, and all complete lines of the previous one were read.
    fn is_readable(&self, tail: &Tail) -> bool {
        let previous = tail.previous.as_ref().and_then(|path| self.tails.get(path));
        let is_read = |previous: &Tail| {
            let length = previous.file.as_ref().and_then(|it| it.metadata().ok());
            length.is_none_or(|it| {
                it.len() <= previous.position || previous.length_without_line == Some(it.len())
            })
        };
        tail.file.is_some() && previous.is_none_or(is_read)
    }

    /// Reads the unread end of the previous file into the buffer: the beginning of this file's first line. Returns its
    /// length, and the previous file with its size.
    fn read_line_start(&mut self, path: &Arc<Path>) -> (usize, Option<(Arc<Path>, u64)>) {
        let tail = self.tails.get(path).filter(|tail| tail.position == 0);
        let path = tail.and_then(|tail| tail.previous.clone());
        let previous = path.and_then(|path| Some((self.tails.get(&path)?, path)));
        let Some((previous, path)) = previous else {
            return (0, None);
        };
        let (Some(file), Some(length)) = (&previous.file, previous.length_without_line) else {
            return (0, None);
        };
        let unread = usize::try_from(length.saturating_sub(previous.position)).unwrap_or(0);
        if self.buffer.len() < unread {
            self.buffer.resize(unread, 0);
        }
        match file.read_exact_at(&mut self.buffer[..unread], previous.position) {
            Ok(()) if unread > 0 => (unread, Some((path, length))),
            _ => (0, None),
        }
    }

    /// Reads a chunk of a file. Returns whether the batch has no space for the next line.
    fn read(&mut self, path: &Arc<Path>, batch: &mut Batch) -> bool {
        let (start_bytes, previous) = self.read_line_start(path);
        let delay = match self.is_stopping {
            true => STOP_DELAY,
            false => PARTIAL_LINE_DELAY,
        };
        let Some(tail) = self.tails.get_mut(path) else {
            return false;
        };
        let Some(file) = &tail.file else {
            return false;
        };
        let length = file
            .metadata()
            .map_or(tail.length, |metadata| metadata.len());
        if length < tail.position {
            info!(path = %path.display(), "a log file was truncated; reading it from its beginning");
            tail.position = 0;
        }
        if length != tail.length {
            tail.length = length;
            tail.changed_at = Instant::now();
        }
        let is_complete = tail.is_ended || tail.is_removed || self.is_stopping;
        let has_final_length = is_complete && !tail.has_next && tail.changed_at.elapsed() > delay;
        if tail.length_without_line == Some(length) && !has_final_length {
            return false;
        }
        let chunk = read_lines(
            file,
            tail.position,
            &mut self.buffer,
            start_bytes,
            self.line_bytes_max,
        );
        let (read, is_cut) = match chunk {
            Ok(Chunk::Lines(read)) => (read, false),
            Ok(Chunk::LongLine(read)) => {
                let piece = piece_length(&self.buffer[..read], self.line_bytes_max);
                (piece.max(start_bytes + 1), true)
            }
            Ok(Chunk::PartialLine(read)) if read > 0 && has_final_length => (read, false),
            // The line began in the previous file, and ends in the next one.
            Ok(Chunk::PartialLine(read)) if start_bytes > 0 && tail.has_next => (read, true),
            Ok(Chunk::PartialLine(_)) => {
                tail.length_without_line = Some(length);
                return false;
            }
            Err(error) => {
                warn!(path = %path.display(), %error, "cannot read a log file");
                // The next search opens it again. Until then, it does not block the next file.
                tail.file = None;
                return false;
            }
        };
        let start = tail.position;
        let position_at = |at: usize| start + at.saturating_sub(start_bytes) as u64;
        let sent = tail.sent.filter(|sent| {
            let age = now_nanos().saturating_sub(sent.timestamp);
            sent.position == start && age < TIMESTAMP_AGE_MAX.as_nanos()
        });
        // Later lines have later timestamps.
        let sent_bytes = sent.map(|sent| start_bytes + (sent.end - start) as usize);
        let read = read.min(sent_bytes.unwrap_or(read));
        let is_cut = is_cut || self.buffer[read - 1] != b'\n' && !has_final_length;
        let timestamp = sent.map_or_else(now_nanos, |sent| sent.timestamp);
        tail.time_at_start = timestamp - u128::from(start);
        batch.begin_part(path.clone(), previous.clone());
        let mut at = 0;
        while at < read {
            let rest = &self.buffer[at..read];
            let line_end = memchr(b'\n', rest).unwrap_or(rest.len());
            let piece = piece_length(&rest[..line_end], self.line_bytes_max);
            // The first piece must end in this file, because its end is a position there.
            let piece = piece
                .max((start_bytes + 1).saturating_sub(at))
                .min(line_end);
            let is_whole = piece == line_end;
            let next = match is_whole {
                true => (at + line_end + 1).min(read),
                false => at + piece,
            };
            let line = Line {
                text: &rest[..piece],
                offset: position_at(at),
                end: position_at(next),
                timestamp: tail.time_at_start + u128::from(position_at(at)),
                is_cut: !is_whole || (is_cut && next == read),
            };
            if !batch.push(&tail.envelope, &line) {
                break;
            }
            at = next;
        }
        tail.position = position_at(at);
        if at == 0 {
            batch.parts.pop();
            return true;
        }
        tail.sent = None;
        if let Some((path, length)) = previous
            && let Some(previous) = self.tails.get_mut(&path)
        {
            previous.position = length;
        }
        at < read
    }

    /// Returns to the accepted position in the file of a part, to read the lines after it again.
    pub(crate) fn rewind(&mut self, batch: &Batch, part: usize, positions: &Positions) {
        let lines = batch.lines_of(part);
        let part = &batch.parts[part];
        if let Some(tail) = self.tails.get_mut(&part.path) {
            tail.position = positions.get(&part.path).unwrap_or(0);
            tail.length_without_line = None;
            tail.sent = Some(SentLines {
                position: tail.position,
                end: batch.end_of(lines.end - 1),
                timestamp: tail.time_at_start + u128::from(tail.position),
            });
        }
        if let Some((path, _)) = &part.previous
            && let Some(previous) = self.tails.get_mut(path)
        {
            previous.position = positions.get(path).unwrap_or(0);
        }
    }

    /// Delays the lines of a file because the target has refused a request with them. `is_cause` is false if the lines of
    /// another file may be the cause.
    pub(crate) fn delay(&mut self, path: &Path, request_bytes: usize, is_cause: bool) {
        if let Some(tail) = self.tails.get_mut(path) {
            let known = tail.refusal.map_or(0, |it| it.count);
            let count = known + u32::from(is_cause);
            let delay = match count {
                0 => Duration::ZERO,
                _ => (RETRY_DELAY * 2_u32.saturating_pow(count)).min(RETRY_DELAY_MAX),
            };
            tail.refusal = Some(Refusal {
                count,
                retry_at: Instant::now() + delay,
                bytes_max: match is_cause {
                    true => request_bytes / 2,
                    false => request_bytes,
                },
            });
        }
    }

    /// Ends the delay of a file.
    pub(crate) fn resume(&mut self, path: &Path) {
        if let Some(tail) = self.tails.get_mut(path) {
            tail.refusal = None;
        }
    }

    /// Removes deleted files that were read completely, and closes complete ones.
    pub(crate) fn remove_finished(&mut self) {
        let lost_bytes = &mut self.lost_bytes;
        self.tails.retain(|_, tail| {
            let is_read = tail.position >= tail.length;
            if tail.is_removed && (is_read || tail.file.is_none()) {
                *lost_bytes += tail.length.saturating_sub(tail.position);
                return false;
            }
            let is_complete = tail.is_ended || tail.has_next;
            if is_complete && is_read && tail.changed_at.elapsed() > CLOSE_DELAY {
                tail.file = None;
            }
            true
        });
    }

    /// Closes the oldest deleted files if they need too much space on the disk.
    fn close_deleted(&mut self) {
        let deleted = self.tails.values_mut();
        let mut deleted: Vec<_> = deleted
            .filter(|tail| tail.is_removed && tail.file.is_some())
            .collect();
        let mut bytes: u64 = deleted.iter().map(|tail| tail.length).sum();
        deleted.sort_by_key(|tail| tail.changed_at);
        for tail in deleted {
            if bytes <= DELETED_BYTES_MAX {
                return;
            }
            bytes -= tail.length;
            tail.file = None;
        }
    }

    /// Unread bytes in all files.
    pub(crate) fn pending_bytes(&self) -> u64 {
        self.tails
            .values()
            .map(|tail| tail.length.saturating_sub(tail.position))
            .sum()
    }

    /// Whether all files were read, and are unchanged since a moment.
    pub(crate) fn is_finished(&self) -> bool {
        let is_read =
            |tail: &Tail| tail.position >= tail.length && tail.changed_at.elapsed() > STOP_DELAY;
        self.tails.values().all(is_read)
    }

    /// Number of files whose lines the target has refused several times.
    pub(crate) fn refused_files(&self) -> usize {
        let refusals = self.tails.values().filter_map(|tail| tail.refusal);
        refusals
            .filter(|refusal| refusal.count >= REPORTED_REFUSALS)
            .count()
    }

    pub(crate) fn contains(&self, path: &Path) -> bool {
        self.tails.contains_key(path)
    }

    pub(crate) fn len(&self) -> usize {
        self.tails.len()
    }
}

/// What the beginning of the buffer contains, with its length in bytes.
enum Chunk {
    /// Complete lines.
    Lines(usize),
    /// The first part of a line that exceeds the limit.
    LongLine(usize),
    /// A line without a line feed, or nothing.
    PartialLine(usize),
}

/// Reads a chunk of a file, or more if a line is longer. The buffer begins with `start_bytes` of the first line.
fn read_lines(
    file: &File,
    position: u64,
    buffer: &mut Vec<u8>,
    start_bytes: usize,
    line_bytes_max: usize,
) -> std::io::Result<Chunk> {
    let mut read = start_bytes;
    let mut chunk_bytes = start_bytes + CHUNK_BYTES;
    loop {
        if buffer.len() < chunk_bytes {
            buffer.resize(chunk_bytes, 0);
        }
        let from = position + (read - start_bytes) as u64;
        match file.read_at(&mut buffer[read..chunk_bytes], from)? {
            0 => return Ok(Chunk::PartialLine(read)),
            more => {
                let end = memrchr(b'\n', &buffer[read..read + more]);
                if let Some(end) = end {
                    return Ok(Chunk::Lines(read + end + 1));
                }
                read += more;
            }
        }
        if read > line_bytes_max {
            return Ok(Chunk::LongLine(read));
        }
        if read == chunk_bytes {
            chunk_bytes *= 2;
        }
    }
}

/// Length of the longest prefix of a line that does not exceed the limit, nor ends within a character.
fn piece_length(line: &[u8], bytes_max: usize) -> usize {
    // The target receives each invalid byte as a character of three bytes.
    let invalid_bytes_max = (bytes_max / 3).max(1);
    if line.len() <= invalid_bytes_max {
        return line.len();
    }
    let piece = &line[..line.len().min(bytes_max)];
    match std::str::from_utf8(piece) {
        Ok(_) => piece.len(),
        Err(error) if error.error_len().is_none() && piece.len() < line.len() => {
            error.valid_up_to().max(1)
        }
        Err(_) => invalid_bytes_max,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn piece_of_line_is_short_for_the_target() {
        assert_eq!(piece_length(b"abc", 3), 3);
        assert_eq!(piece_length(b"abcd", 3), 3);
        assert_eq!(piece_length("aaü".as_bytes(), 3), 2);
        assert_eq!(piece_length("ü".as_bytes(), 1), 1);
        assert_eq!(piece_length(b"a\xffbcdefgh", 6), 2);
    }
}
