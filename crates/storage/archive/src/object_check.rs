//! Checks all bytes of a segment's object, and derives its entry of the catalog from them.

use std::sync::Arc;

use bytes::Bytes;
use ring::digest::{Context, SHA256};
use tidings_encoding::{FrameView, Index, Timestamp};
use tidings_platform::Priority;
use tidings_store::{CompressedSegment, SectionId, SegmentDigest, SegmentError, Verification};
use tidings_timeline::TimelineId;

use crate::digest::DigestPrefix;
use crate::segment::ArchivedSegment;

/// Compressed bytes that one step checks, which takes a few milliseconds.
const STEP_BYTES: u64 = 128 << 10;

/// Checks an object step by step, and decompresses it once for that.
pub struct ObjectCheck {
    timeline: TimelineId,
    object: Bytes,
    segment: CompressedSegment,
    priority: Priority,
    verification: Verification,
    lines: LinesSummary,
}

/// What the catalog records about the lines before the frame `next`.
#[derive(Clone)]
struct LinesSummary {
    next: Index,
    hash: Context,
    earliest_event: Timestamp,
    latest_event: Timestamp,
}

impl ObjectCheck {
    /// Verifies the table and the sections of an object in the folder of `timeline`.
    ///
    /// # Errors
    /// [`SegmentError::Damaged`].
    pub fn start(
        timeline: TimelineId,
        object: Bytes,
        priority: Priority,
    ) -> Result<ObjectCheck, SegmentError> {
        let segment = CompressedSegment::open(Arc::new(object.clone()), Arc::default())?;
        Ok(ObjectCheck {
            timeline,
            object,
            priority,
            verification: Verification::begin(&segment, false)?,
            lines: LinesSummary {
                next: segment.digest().first,
                hash: Context::new(&SHA256),
                earliest_event: Timestamp::MAX,
                latest_event: Timestamp::MIN,
            },
            segment,
        })
    }

    /// The object's own description of its lines.
    #[must_use]
    pub fn digest(&self) -> SegmentDigest {
        self.segment.digest()
    }

    /// Checks further blocks. Returns the result after the last one.
    ///
    /// # Errors
    /// [`SegmentError::Damaged`] if a checksum does not match, or a line is not the next frame.
    pub fn step(&mut self) -> Result<Option<ArchivedSegment>, SegmentError> {
        let (priority, mut summary) = (self.priority, Ok(self.lines.clone()));
        let add = &mut |lines: Bytes| {
            if let Ok(before) = &summary {
                let before = before.clone();
                summary = priority.compute(lines.len(), move || before.with(&lines));
            }
        };
        let continues = (self.verification).step(&self.segment, STEP_BYTES, priority, add)?;
        self.lines = summary?;
        Ok((!continues).then(|| self.result()))
    }

    fn result(&self) -> ArchivedSegment {
        let digest = self.digest();
        let search_index = self.segment.section(SectionId::SEARCH_INDEX);
        let search_index = search_index.unwrap_or_default();
        let object = self.object.clone();
        ArchivedSegment {
            timeline: self.timeline,
            first: digest.first,
            end: digest.next(),
            bytes: digest.bytes,
            object_bytes: self.object.len() as u64,
            first_time: digest.first_time,
            last_time: digest.last_time,
            earliest_event: self.lines.earliest_event,
            latest_event: self.lines.latest_event,
            digest: DigestPrefix::finish(self.lines.hash.clone()),
            tag: (self.priority).compute(object.len(), move || DigestPrefix::of(&object)),
            search_index_offset: search_index.start,
            search_index_bytes: search_index.end - search_index.start,
        }
    }
}

impl LinesSummary {
    /// The summary with these further lines.
    fn with(&self, lines: &[u8]) -> Result<LinesSummary, SegmentError> {
        let mut summary = self.clone();
        summary.hash.update(lines);
        let mut start = 0;
        for newline in memchr::memchr_iter(b'\n', lines) {
            let next = summary.next;
            let frame = FrameView::parse_stored(&lines[start..=newline]).ok();
            let Some(frame) = frame.filter(|frame| frame.index() == next) else {
                let what = format!("frame {next} is missing or invalid");
                return Err(SegmentError::Damaged { offset: 0, what });
            };
            for event in frame.events() {
                summary.earliest_event = summary.earliest_event.min(event.time());
                summary.latest_event = summary.latest_event.max(event.time());
            }
            (start, summary.next) = (newline + 1, next.next());
        }
        Ok(summary)
    }
}

impl ArchivedSegment {
    /// Checks all bytes of an object in the folder of `timeline`, and describes it. Blocks.
    ///
    /// # Errors
    /// [`SegmentError::Damaged`].
    pub fn describe(timeline: TimelineId, object: &Bytes) -> Result<ArchivedSegment, SegmentError> {
        let mut check = ObjectCheck::start(timeline, object.clone(), Priority::Normal)?;
        loop {
            if let Some(segment) = check.step()? {
                return Ok(segment);
            }
        }
    }
}
