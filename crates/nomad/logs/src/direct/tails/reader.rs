use std::io;
use std::os::unix::fs::FileExt as _;
use std::time::Duration;

use memchr::memrchr;

use super::read_state::{LineFormat, Pause};
use super::splitter::{Piece, Splitter};
use super::stream::{END_DELAY, LogStream};
use super::tail::Tail;
use crate::direct::batch::{Batch, Envelope, Line};
use crate::line_time::LineTime;

/// How much is read from one stream before the next one, in bytes. This fits into the cache of a CPU core.
const CHUNK_BYTES: usize = 256 << 10;
/// How long a line without a line feed must be unchanged to count as complete while its task seems to run. The end of a
/// task is not always known: beside the task, or while Nomad does not respond.
const PARTIAL_LINE_DELAY: Duration = Duration::from_secs(10);
/// The same while this process stops. Nomad writes buffered lines every 100 ms.
pub(super) const STOP_DELAY: Duration = Duration::from_millis(400);
/// How long a message of several lines waits for a further one, as in the configuration for Vector.
const MESSAGE_DELAY: Duration = Duration::from_secs(1);

/// Reads the messages of streams into batches.
pub(super) struct Reader {
    buffer: Vec<u8>,
    /// Longest line that the target accepts, in bytes.
    pub(super) line_bytes_max: usize,
    pub(super) is_stopping: bool,
}

/// Text at the beginning of the buffer.
#[derive(Clone, Copy)]
struct Chunk {
    /// Index of the file in its stream.
    file: usize,
    /// How many bytes come from the end of the previous file. Nomad can begin a new file within a message.
    carried: usize,
    length: usize,
    /// Whether a message ends with the text.
    is_end: bool,
    /// Whether the last line continues in a third file.
    is_continued: bool,
}

impl Reader {
    pub(super) fn new(line_bytes_max: usize) -> Reader {
        Reader {
            buffer: Vec::new(),
            line_bytes_max,
            is_stopping: false,
        }
    }

    fn pause(&self, stream: &LogStream) -> Pause {
        let is_deleted = stream.tails().all(|tail| tail.deleted_at.is_some());
        let line_delay = match stream.is_ended || is_deleted || !stream.is_collected {
            _ if self.is_stopping => STOP_DELAY,
            true => END_DELAY,
            false => PARTIAL_LINE_DELAY,
        };
        match stream.quiet_time() {
            quiet if quiet >= line_delay => Pause::Line,
            quiet if quiet >= MESSAGE_DELAY => Pause::Message,
            _ => Pause::None,
        }
    }

    /// Adds messages of a stream to the batch, as one part. Returns whether the batch has no space for the next one.
    pub(super) fn read(&mut self, stream: &mut LogStream, batch: &mut Batch) -> bool {
        let is_unread = |tail: &Tail| tail.position < tail.growth.length();
        let (Some(first), Some(task)) = (stream.tails().position(is_unread), &stream.task) else {
            return false;
        };
        let pause = self.pause(stream);
        if stream.read.stalled == Some(pause) || stream.files[first].1.file.is_none() {
            return false;
        }
        let format = stream.read.format.take();
        let mut format = format.unwrap_or_else(|| LineFormat::new(&task.settings));
        let bytes_max = task.settings.max_line_bytes.unwrap_or(usize::MAX);
        let splitter = Splitter {
            bytes_max: bytes_max.min(self.line_bytes_max),
            start: format.start.as_ref(),
        };
        let mut is_full = false;
        match self.read_chunk(&mut stream.files[first..], &splitter, pause) {
            Ok(Some(mut chunk)) => {
                chunk.file += first;
                let (number, tail) = &stream.files[chunk.file];
                let envelope = format.envelope.take().filter(|(of, _)| of == number);
                let envelope = envelope.unwrap_or_else(|| {
                    let fields = serde_json::from_str(&task.fields).unwrap_or_default();
                    (*number, batch.envelope(&fields, &tail.path))
                });
                let time = format.time.as_ref();
                is_full = self.push(stream, chunk, &splitter, time, &envelope.1, batch);
                format.envelope = Some(envelope);
            }
            Ok(None) => stream.read.stalled = Some(pause),
            Err(error) => {
                let path = stream.files[first].1.path.display();
                stream.error = Some(format!("cannot read {path}: {error}"));
            }
        }
        stream.read.format = Some(format);
        is_full
    }

    /// Reads text that begins with a complete piece, from the first file and if necessary the second one.
    fn read_chunk(
        &mut self,
        files: &mut [(u64, Tail)],
        splitter: &Splitter<'_>,
        pause: Pause,
    ) -> io::Result<Option<Chunk>> {
        let mut chunk = self.read_file(&files[0].1, 0, splitter)?;
        if splitter.first(self.text(chunk), chunk.is_end).is_some() {
            return Ok(Some(chunk));
        }
        let own = chunk;
        match &files[1..] {
            [] => {}
            [(number, next), later @ ..] if *number == files[0].0 + 1 && next.position == 0 => {
                if next.file.is_none() && next.growth.length() > 0 {
                    return Ok(None);
                }
                chunk = self.read_file(next, own.length, splitter)?;
                chunk.file = 1;
                if !later.is_empty() && splitter.first(self.text(chunk), chunk.is_end).is_none() {
                    chunk.is_end = true;
                    chunk.is_continued = !self.text(chunk).ends_with(b"\n");
                }
            }
            // The rest of the message is lost, or was sent already.
            _ => chunk.is_end = true,
        }
        if splitter.first(self.text(chunk), chunk.is_end).is_none() {
            let end = match pause {
                Pause::None => None,
                Pause::Message => memrchr(b'\n', self.text(chunk)).map(|at| at + 1),
                Pause::Line => Some(chunk.length).filter(|length| *length > 0),
            };
            let Some(end) = end else {
                return Ok(None);
            };
            if end <= own.length {
                chunk = own;
            }
            (chunk.length, chunk.is_end) = (end, true);
            let tail = &mut files[chunk.file].1;
            let position = tail.position + (end - chunk.carried) as u64;
            tail.growth_mut().add_break(position);
        }
        // A piece that ends in the first file belongs to it, since positions and IDs refer to one file.
        let piece = splitter.first(self.text(chunk), chunk.is_end);
        if let Some(Piece { next, is_cut, .. }) = piece.filter(|it| it.next <= chunk.carried) {
            chunk = Chunk {
                length: next,
                is_end: true,
                is_continued: is_cut,
                ..own
            };
        }
        Ok(Some(chunk))
    }

    fn text(&self, chunk: Chunk) -> &[u8] {
        &self.buffer[..chunk.length]
    }

    /// Reads [`CHUNK_BYTES`] of a file, or more if the first piece is longer, behind `carried` bytes in the buffer.
    fn read_file(
        &mut self,
        tail: &Tail,
        carried: usize,
        splitter: &Splitter<'_>,
    ) -> io::Result<Chunk> {
        let next_break = tail.growth.break_after(tail.position);
        let end = next_break.unwrap_or(tail.growth.length());
        let mut chunk = Chunk {
            file: 0,
            carried,
            length: carried,
            is_end: false,
            is_continued: false,
        };
        let (mut position, Some(file)) = (tail.position, &tail.file) else {
            return Ok(chunk);
        };
        while position < end {
            let wanted = (end - position).min(CHUNK_BYTES.max(chunk.length - carried) as u64);
            let length = chunk.length + wanted as usize;
            if self.buffer.len() < length {
                self.buffer.resize(length, 0);
            }
            file.read_exact_at(&mut self.buffer[chunk.length..length], position)?;
            position += wanted;
            chunk.length = length;
            chunk.is_end = next_break == Some(position);
            if splitter.first(self.text(chunk), chunk.is_end).is_some() {
                break;
            }
        }
        Ok(chunk)
    }

    /// Adds the pieces of a chunk to the batch. Returns whether the batch has no space for the next one.
    fn push(
        &self,
        stream: &mut LogStream,
        chunk: Chunk,
        splitter: &Splitter<'_>,
        line_time: Option<&LineTime>,
        envelope: &Envelope,
        batch: &mut Batch,
    ) -> bool {
        let (before, from) = stream.files.split_at_mut(chunk.file);
        let tail = &mut from[0].1;
        let previous = before.last_mut().filter(|_| chunk.carried > 0);
        let previous_end = previous.as_ref();
        let previous_end = previous_end.map(|(_, it)| (it.path.clone(), it.growth.length()));
        batch.begin_part(tail.path.clone(), previous_end);
        let start = tail.position;
        let position_at = |at: usize| start + at.saturating_sub(chunk.carried) as u64;
        let (mut at, mut is_full, mut oldest_time) = (0, false, u64::MAX);
        while let Some(piece) = splitter.first(&self.text(chunk)[at..], chunk.is_end) {
            let (text, offset) = (&self.buffer[at..at + piece.length], position_at(at));
            let observed = tail.growth.time_at(offset);
            let time = line_time
                .filter(|_| offset >= tail.growth.line_times_from)
                .and_then(|it| it.find(text, observed, stream.salt + offset))
                .unwrap_or(observed);
            let next = at + piece.next;
            let line = Line {
                text,
                offset,
                end: position_at(next),
                timestamp: time.into(),
                is_cut: piece.is_cut || (chunk.is_continued && next == chunk.length),
            };
            is_full = !batch.push(envelope, &line);
            if is_full {
                break;
            }
            (at, oldest_time) = (next, oldest_time.min(time));
        }
        if at == 0 {
            batch.parts.pop();
            return is_full;
        }
        tail.position = position_at(at);
        tail.sent = tail.sent.max(tail.position);
        if let Some((_, previous)) = previous {
            previous.position = previous.growth.length();
        }
        stream.read.oldest_time = oldest_time;
        is_full
    }
}
