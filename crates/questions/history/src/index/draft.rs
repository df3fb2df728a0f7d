//! The index of a segment while its frames are added.
//!
//! The draft of the active segment gives the parts in memory, and becomes the file when the segment is sealed. So a busy
//! server indexes each event once.

use std::io;

use bytes::Bytes;
use tidings_encoding::Index;
use tidings_rules::Rules;
use tidings_timeline::Segment;

use super::builder::{PartBuilder, fit_sections, stored_sections};
use super::file::FileEncoder;
use super::part::{BySection, Layout, PartHeader};

/// The index of consecutive frames of one segment.
pub(super) struct Draft {
    first: Index,
    /// The largest size of the file, in percent of the lines.
    percent_max: u64,
    /// The parts before the open one, as the file stores them.
    closed: Vec<(PartHeader, BySection<Bytes>)>,
    pub(super) open: PartBuilder,
}

impl Draft {
    pub(super) fn new(first: Index, rules: &Rules, layout: Layout, percent_max: u64) -> Draft {
        Draft {
            first,
            percent_max,
            closed: Vec::new(),
            open: PartBuilder::new(first, rules, layout),
        }
    }

    pub(super) fn first(&self) -> Index {
        self.first
    }

    /// The frame that it needs next.
    pub(super) fn end(&self) -> Index {
        self.open.header().frames.end
    }

    /// Whether it was begun with these rules and this layout.
    pub(super) fn agrees_with(&self, rules: &Rules, layout: Layout) -> bool {
        let header = self.open.header();
        (header.rules, header.layout) == (rules.version(), layout)
    }

    /// Ends the open part, unless it is empty, and begins the next one.
    pub(super) fn close_part(&mut self, rules: &Rules) {
        let header = self.open.header().clone();
        if header.frames.is_empty() {
            return;
        }
        let sections = self.open.sections(true);
        self.open = PartBuilder::new(header.frames.end, rules, header.layout);
        let share = header.bytes * self.percent_max / 100;
        let bytes_max = share.saturating_sub(header.layout.part_overhead_bytes());
        let sections = fit_sections(stored_sections(sections, header.layout), bytes_max);
        self.closed.push((header, sections));
    }

    /// The content of the file with the closed parts.
    pub(super) fn into_file(self, segment: Segment, erasure_version: u64) -> io::Result<Bytes> {
        let mut encoder = FileEncoder::new(segment, self.open.header().layout, erasure_version);
        for (header, sections) in self.closed {
            encoder.push(header, sections)?;
        }
        encoder.finish()
    }
}
