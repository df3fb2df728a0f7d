//! Iterates over the frames of a question, region by region, and tracks the searched range.

use std::ops::Range;

use bytes::Bytes;
use tidings_encoding::{DigestFilter, Index, make_readable};
use tidings_filter::Condition;
use tidings_timeline::{HistoryError, HistoryReader};

use crate::archived_indexes::{IndexLoader, LoadSections, has_times};
use crate::index::{Indexes, PartReader, Parts, Plan};
use crate::limit::Limit;
use crate::lines::{index_of, split_lines};
use crate::question::{Order, Question, Searched};

/// Size of the first read, about one screen. Each further read is twice as large, up to a size that stays in the
/// processor's cache.
const READ_BYTES_FIRST: usize = 32 << 10;
const READ_BYTES_MAX: usize = 240 << 10;
/// Consulting an index counts as searching this much.
const PART_COST_BYTES: usize = 256 << 10;

/// What a walk does after a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Next {
    Continue,
    /// Stops. The line counts as searched.
    StopAfter,
    /// Stops. The line is left for the next request.
    StopBefore,
}

/// Receives the lines that may have matching events.
pub(crate) type EachLine<'a> = &'a mut dyn FnMut(&[u8]) -> Next;

/// Consecutive frames that one index covers, or none.
pub(crate) struct Region<'a> {
    pub(crate) frames: Range<Index>,
    pub(crate) part: Option<PartReader<'a>>,
}

/// A search in progress.
pub(crate) struct Walk<'a> {
    history: &'a dyn HistoryReader,
    indexes: Option<&'a Indexes>,
    parts: Parts,
    question: &'a Question,
    limit: &'a Limit,
    plan: Plan<'a>,
    digests: DigestFilter,
    oldest: Index,
    newest: Index,
    /// The retained frames of the question.
    all: Range<Index>,
    /// Those that are not searched yet.
    rest: Range<Index>,
    read_bytes: usize,
    searched_bytes: usize,
    is_stopped: bool,
}

impl<'a> Walk<'a> {
    pub(crate) fn new(
        history: &'a dyn HistoryReader,
        indexes: Option<&'a Indexes>,
        question: &'a Question,
        limit: &'a Limit,
    ) -> Walk<'a> {
        let (oldest, newest) = (history.oldest(), history.newest());
        let retained = |index: Index| index.max(oldest).min(newest.next());
        let start = retained(question.frames.start);
        let all = start..retained(question.frames.end).max(start);
        Walk {
            history,
            indexes,
            parts: indexes.map(Indexes::local_parts).unwrap_or_default(),
            question,
            limit,
            plan: Plan::new(question),
            digests: question.filter.digests(),
            oldest,
            newest,
            rest: all.clone(),
            all,
            read_bytes: READ_BYTES_FIRST / 2,
            searched_bytes: 0,
            is_stopped: false,
        }
    }

    /// Lets the indexes also rule out the events for which `condition` is false.
    pub(crate) fn narrowed(mut self, condition: Condition) -> Walk<'a> {
        self.plan.require(condition);
        self
    }

    /// Lets the keys of [`narrowed`](Self::narrowed) also stand for the keys of relations.
    pub(crate) fn with_relations(mut self) -> Walk<'a> {
        self.plan.has_relations = true;
        self
    }

    /// The first frame that a walk from the oldest frame has not searched yet.
    pub(crate) fn position(&self) -> Index {
        self.rest.start
    }

    pub(crate) fn stop(&mut self) {
        self.is_stopped = true;
    }

    /// Passes all lines that may have matching events to `each`.
    pub(crate) fn read_lines(self, each: EachLine<'_>) -> Result<Searched, HistoryError> {
        let has_everything = self.question.has_all_times() && self.plan.has_everything();
        let load = |part: &PartReader<'_>, plan: &Plan<'_>, frames: &Range<Index>| {
            let _ = part.select(plan, frames);
        };
        let load: LoadSections<'_> = &load;
        self.run((!has_everything).then_some(load), |walk, region| {
            let part = region.part.as_ref().filter(|_| !has_everything);
            match part.and_then(|part| part.possible_frames(&walk.plan, &region.frames).ok()) {
                Some(frames) => walk.read_listed(region, frames, each),
                None => walk.read_all(region, each),
            }
        })
    }

    /// Calls `visit` for each region, until the walk is stopped or its limit is reached. Without `load`, regions in the
    /// archive have no index.
    pub(crate) fn run(
        mut self,
        load: Option<LoadSections<'_>>,
        mut visit: impl FnMut(&mut Walk<'a>, &Region<'a>) -> Result<(), HistoryError>,
    ) -> Result<Searched, HistoryError> {
        let (history, order) = (self.history, self.question.order);
        let mut loader = (self.indexes.zip(load))
            .map(|(indexes, load)| IndexLoader::new(history, indexes, load, order));
        while !self.rest.is_empty() && self.may_continue() {
            let visited = self.next_region(loader.as_mut()).and_then(|region| {
                let Some(region) = region else { return Ok(()) };
                self.searched_bytes += region.part.as_ref().map_or(0, |_| PART_COST_BYTES);
                visit(&mut self, &region)
            });
            match visited {
                Err(HistoryError::Gap { oldest }) => self.skip_gap(oldest),
                result => result?,
            }
            self.limit.yield_if_long();
        }
        let frames = match self.question.order {
            Order::OldestFirst => self.all.start..self.rest.start,
            Order::NewestFirst => self.rest.end..self.all.end,
        };
        Ok(Searched {
            oldest: self.oldest,
            newest: self.newest,
            frames,
            is_complete: self.rest.is_empty(),
        })
    }

    /// Reads every frame of a region whose digest can match.
    pub(crate) fn read_all(
        &mut self,
        region: &Region<'_>,
        each: EachLine<'_>,
    ) -> Result<(), HistoryError> {
        if let Some(error) = region.part.as_ref().and_then(PartReader::archive_failure) {
            return Err(error.clone());
        }
        let frames = &region.frames;
        while self.rest.start < frames.end && self.rest.end > frames.start && self.may_continue() {
            let (bytes_max, digests) = (self.next_read_bytes(), &self.digests);
            let (lines, covered) = match self.question.order {
                Order::OldestFirst => {
                    let read = self.history.read(self.rest.start, bytes_max, digests)?;
                    (read.bytes, self.rest.start..read.next.min(frames.end))
                }
                Order::NewestFirst => {
                    let read = (self.history).read_backwards(self.rest.end, bytes_max, digests)?;
                    (read.bytes, read.first.max(frames.start)..self.rest.end)
                }
            };
            // A read that returns little has skipped frames by their digests.
            self.searched_bytes += bytes_max.saturating_sub(lines.len());
            // Only a history that was shortened in the meantime returns nothing.
            self.is_stopped |= covered.is_empty();
            self.pass_lines(&lines, &covered, each);
            self.finish(&covered);
        }
        Ok(())
    }

    /// Reads these frames of a region, which ascend. Its other frames count as searched.
    pub(crate) fn read_listed(
        &mut self,
        region: &Region<'_>,
        mut frames: Vec<Index>,
        each: EachLine<'_>,
    ) -> Result<(), HistoryError> {
        if self.question.order == Order::NewestFirst {
            frames.reverse();
        }
        let is_readable = region.part.as_ref().is_some_and(PartReader::is_readable);
        let mut rest = &frames[..];
        while !rest.is_empty() && !self.is_stopped {
            let (mut lines, count) = self.history.read_stored(rest, self.next_read_bytes())?;
            if !is_readable {
                lines = make_readable(&lines).map_or(lines, Bytes::from);
            }
            self.is_stopped |= count == 0;
            self.pass_lines(&lines, &region.frames, each);
            rest = &rest[count..];
        }
        self.finish(&region.frames);
        Ok(())
    }

    /// The frames at the walk's position that have the same index, or none. Skips an archived segment without the
    /// question's times instead, which needs no request.
    fn next_region(
        &mut self,
        loader: Option<&mut IndexLoader<'_>>,
    ) -> Result<Option<Region<'a>>, HistoryError> {
        let frame = match self.question.order {
            Order::OldestFirst => self.rest.start,
            Order::NewestFirst => self.rest.end.previous(),
        };
        let (tier, parts) = match (
            self.history.archived_segment(frame),
            self.indexes.zip(loader),
        ) {
            (None, _) => {
                let first = self.history.oldest_local().min(frame);
                (first..self.rest.end, self.parts.clone())
            }
            (Some(segment), _) if !has_times(&segment, &self.plan) => {
                self.finish(&intersection(&segment.frames, &self.rest));
                return Ok(None);
            }
            (Some(segment), Some((indexes, loader))) => {
                // A walk that ends with this region needs no other index.
                let frames = match self.limit.ends_search(self.searched_bytes) {
                    true => intersection(&segment.frames, &self.rest),
                    false => self.rest.clone(),
                };
                loader.load_from(&segment, &self.plan, &frames)?;
                let parts = indexes.archived_parts(&segment, self.history)?;
                (segment.frames, parts)
            }
            (Some(segment), None) => (segment.frames, Parts::default()),
        };
        let (frames, part) = parts.around(frame);
        let history = self.history;
        let part = part.filter(|it| !it.precedes_erasure(history));
        Ok(Some(Region {
            frames: intersection(&intersection(&frames, &tier), &self.rest),
            part: (self.indexes.zip(part)).map(|(indexes, part)| indexes.reader(part, history)),
        }))
    }

    /// Passes on the lines that belong to `frames`.
    fn pass_lines(&mut self, lines: &[u8], frames: &Range<Index>, each: EachLine<'_>) {
        for line in split_lines(lines, self.question.order) {
            let index = index_of(line);
            if !frames.contains(&index) || !self.may_continue() {
                break;
            }
            self.searched_bytes += line.len();
            let next = match self.question.filter.may_match(line) {
                true => each(line),
                false => Next::Continue,
            };
            self.finish(&match (next, self.question.order) {
                (Next::StopBefore, Order::OldestFirst) => index..index,
                (Next::StopBefore, Order::NewestFirst) => index.next()..index.next(),
                _ => index..index.next(),
            });
            self.is_stopped |= next != Next::Continue;
        }
        self.limit.yield_if_long();
    }

    /// Moves the position behind these frames, unless the walk has stopped.
    fn finish(&mut self, frames: &Range<Index>) {
        match self.question.order {
            _ if self.is_stopped => {}
            Order::OldestFirst => self.rest.start = frames.end,
            Order::NewestFirst => self.rest.end = frames.start,
        }
    }

    /// Stops the walk at its limit. Every walk makes some progress, so that a client that continues comes to an end.
    fn may_continue(&mut self) -> bool {
        self.is_stopped = self.is_stopped
            || (self.rest != self.all && self.limit.ends_search(self.searched_bytes));
        !self.is_stopped
    }

    /// Handles frames that retention has removed during the walk.
    fn skip_gap(&mut self, oldest: Index) {
        self.oldest = oldest;
        match self.question.order {
            Order::OldestFirst if self.rest == self.all && oldest > self.all.start => {
                self.all.start = oldest.min(self.all.end);
                self.rest = self.all.clone();
            }
            // The searched frames must be consecutive. The next request begins behind the gap.
            Order::OldestFirst => self.stop(),
            Order::NewestFirst => self.rest.start = self.rest.end,
        }
    }

    fn next_read_bytes(&mut self) -> usize {
        self.read_bytes = (2 * self.read_bytes).min(READ_BYTES_MAX);
        self.read_bytes
    }
}

fn intersection(a: &Range<Index>, b: &Range<Index>) -> Range<Index> {
    a.start.max(b.start)..a.end.min(b.end)
}
