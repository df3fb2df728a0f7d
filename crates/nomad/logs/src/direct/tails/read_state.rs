use regex::bytes::Regex;
use tidings_vector_config::TaskSettings;

use crate::direct::batch::Envelope;
use crate::line_time::LineTime;

/// What the reader keeps of a stream between reads. An incomplete message is not kept in memory, but read again when its
/// file has grown.
#[derive(Default)]
pub(super) struct ReadState {
    /// The stream has no complete message until it changes, or its pause gets longer than this.
    pub(super) stalled: Option<Pause>,
    /// Created by the first read, because many streams stay empty.
    pub(super) format: Option<Box<LineFormat>>,
    /// The earliest time of a line in the latest batch, in nanoseconds since 1970.
    pub(super) oldest_time: u64,
}

/// What ends because nothing was written for a while.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Pause {
    None,
    /// A message whose lines are complete.
    Message,
    /// Also a line without a line feed.
    Line,
}

/// The compiled settings of a task.
pub(super) struct LineFormat {
    pub(super) start: Option<Regex>,
    pub(super) time: Option<LineTime>,
    /// The envelope of the file that was read last, with its number.
    pub(super) envelope: Option<(u64, Envelope)>,
}

impl ReadState {
    /// Makes the reader look at the stream again.
    pub(super) fn resume(&mut self) {
        self.stalled = None;
    }
}

impl LineFormat {
    /// Ignores invalid settings, which the collector has already reported.
    pub(super) fn new(settings: &TaskSettings) -> Box<LineFormat> {
        let (start, format) = (settings.multiline.as_ref(), settings.time_format.as_ref());
        Box::new(LineFormat {
            start: start.and_then(|it| Regex::new(&it.start).ok()),
            time: format.and_then(|it| LineTime::new(it, settings.time_pattern.as_deref()).ok()),
            envelope: None,
        })
    }
}
