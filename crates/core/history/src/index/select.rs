//! Finds the events of a part that can match a question.

use std::cell::OnceCell;
use std::ops::Range;
use std::sync::Arc;

use fixedbitset::FixedBitSet;
use memchr::memmem::Finder;
use tidings_event::{Attribute, Condition, GroupField, Index, Needle};

use super::column::{Chunk, Column};
use super::dictionary::{BLOCK_EVENTS, find_tokens, may_have};
use super::ids::IdPattern;
use super::keys;
use super::part::{Section, Unusable};
use super::plan::{Match, Plan, needs_postings, shape_match};
use super::postings::read_list;
use super::reader::PartReader;
use super::shapes::{Shape, Shapes};
use super::tokens::{Piece, is_code, pieces};

/// A piece that more tokens of a topic have counts as present in all its blocks.
const TOKENS_MAX: usize = 512;
/// With fewer events left, reading them costs less than searching the dictionaries.
const FEW_EVENTS: usize = 16;

/// The events of a part that can match.
pub(crate) struct Selection {
    /// Those that match.
    pub(crate) certain: FixedBitSet,
    /// Those that have to be read to find out.
    pub(crate) uncertain: FixedBitSet,
}

impl PartReader<'_> {
    /// Those of `frames` that can have matching events, in ascending order.
    pub(crate) fn possible_frames(
        &self,
        plan: &Plan<'_>,
        frames: &Range<Index>,
    ) -> Result<Vec<Index>, Unusable> {
        let Some(mut selection) = self.select(plan, frames)? else {
            return Ok(Vec::new());
        };
        selection.uncertain.union_with(&selection.certain);
        Ok(self.frames()?.frames_of(&selection.uncertain))
    }

    /// The events of `frames` that can match. `None` if there are none.
    pub(crate) fn select(
        &self,
        plan: &Plan<'_>,
        frames: &Range<Index>,
    ) -> Result<Option<Selection>, Unusable> {
        let (earliest, latest) = self.part.header.micros;
        if latest < plan.micros.start || earliest >= plan.micros.end {
            return Ok(None);
        }
        let selector = Selector {
            part: self,
            plan,
            has_rules: self.has_rules(plan.rules())?,
            shapes: OnceCell::new(),
            blocks: OnceCell::new(),
        };
        let mut events = FixedBitSet::with_capacity(self.events());
        let column = self.frames()?;
        events.insert_range(column.first_event(frames.start)..column.first_event(frames.end));
        selector.narrow(&plan.address, &mut events)?;
        if selector.has_rules && needs_postings(&plan.content) && !events.is_clear() {
            let mut partly_hidden = selector.partly_hidden(&events)?;
            selector.narrow(&plan.content, &mut events)?;
            partly_hidden.grow(events.len());
            events.union_with(&partly_hidden);
        }
        match events.is_clear() {
            true => Ok(None),
            false => selector.divide(&events).map(Some),
        }
    }
}

/// Applies one question to one part. It loads sections when they are needed: most parts are ruled out by one or two.
struct Selector<'a> {
    part: &'a PartReader<'a>,
    plan: &'a Plan<'a>,
    /// Whether the part was built with the question's rules. Otherwise it knows nothing about the content.
    has_rules: bool,
    shapes: OnceCell<(Arc<Shapes>, Column)>,
    /// The block of each event. Blocks are numbered through all topics.
    blocks: OnceCell<Vec<u32>>,
}

impl Selector<'_> {
    /// Removes events that the keys and dictionaries rule out.
    fn narrow(&self, condition: &Condition, events: &mut FixedBitSet) -> Result<(), Unusable> {
        match condition {
            Condition::All(conditions) => {
                let mut conditions: Vec<_> = conditions.iter().collect();
                conditions.sort_by_key(|it| match it {
                    Condition::Key(_) => 0,
                    Condition::Text(needle) => usize::MAX - 1 - needle.text.len(),
                    _ => usize::MAX,
                });
                for condition in conditions {
                    if !events.is_clear() {
                        self.narrow(condition, events)?;
                    }
                }
            }
            Condition::Any(alternatives) if needs_postings(condition) => {
                self.narrow_to_any(alternatives, events)?;
            }
            Condition::Key(key) => self.narrow_to_key(key, events)?,
            Condition::Text(needle) | Condition::Contains(Attribute::Node, needle) => {
                self.narrow_to_text(needle, events)?;
            }
            Condition::Is(Attribute::Node, name) => {
                self.narrow_to_text(&Needle::whole(name), events)?
            }
            _ => {}
        }
        Ok(())
    }

    fn narrow_to_any(
        &self,
        alternatives: &[Condition],
        events: &mut FixedBitSet,
    ) -> Result<(), Unusable> {
        let (with_postings, others): (Vec<_>, Vec<_>) =
            alternatives.iter().partition(|it| needs_postings(it));
        let mut any = FixedBitSet::with_capacity(events.len());
        if !others.is_empty() {
            let may_match =
                |shape: &Shape| others.iter().any(|it| shape_match(it, shape) != Match::No);
            any = self.with_shape(events, may_match)?;
        }
        for alternative in with_postings {
            let mut of_alternative = events.clone();
            self.narrow(alternative, &mut of_alternative)?;
            if alternatives.len() > 1 && !of_alternative.is_clear() {
                let may_match = |shape: &Shape| shape_match(alternative, shape) != Match::No;
                of_alternative = self.with_shape(&of_alternative, may_match)?;
            }
            any.union_with(&of_alternative);
        }
        *events = any;
        Ok(())
    }

    fn narrow_to_key(&self, key: &str, events: &mut FixedBitSet) -> Result<(), Unusable> {
        // Without the section, the digests of the frames rule out more than the rest of the index.
        let Some(list) = keys::find(&self.part.section(Section::KeyHashes)?, key) else {
            events.clear();
            return Ok(());
        };
        let mut of_key = FixedBitSet::with_capacity(events.len());
        let postings = self.part.section(Section::KeyPostings)?;
        read_list(&postings, list, |run| of_key.insert_range(run));
        events.intersect_with(&of_key);
        Ok(())
    }

    fn narrow_to_text(&self, needle: &Needle, events: &mut FixedBitSet) -> Result<(), Unusable> {
        let has = |section| self.part.part.has(section);
        let id_pattern = IdPattern::of(needle);
        // The number of hidden events that are left must not decide what happens.
        let are_few = !self.plan.filter.is_limited() && events.count_ones(..) < FEW_EVENTS;
        if are_few || !has(Section::Words) || (id_pattern.is_some() && !has(Section::Ids)) {
            return Ok(());
        }
        let mut pieces = pieces(needle);
        pieces.retain(|piece| has(Section::Codes) || !is_code(piece.text));
        let mut found = FixedBitSet::with_capacity(events.len());
        match self.blocks_with_all(&pieces)? {
            None => return Ok(()),
            Some(blocks) if blocks.is_clear() => {}
            Some(blocks) => {
                let block_of = self.blocks()?;
                for chunk in Chunk::all_of(events) {
                    let block_of = &block_of[chunk.first_event()..];
                    found.as_mut_slice()[chunk.word] =
                        chunk.retain(|at| blocks[block_of[at] as usize]);
                }
            }
        }
        if let Some(pattern) = id_pattern {
            pattern.find(&self.part.section(Section::Ids)?, |it| found.insert(it));
        }
        events.intersect_with(&found);
        Ok(())
    }

    /// The blocks that have each of the pieces. `None` if there are no pieces.
    fn blocks_with_all(&self, pieces: &[Piece<'_>]) -> Result<Option<FixedBitSet>, Unusable> {
        let mut all: Option<FixedBitSet> = None;
        for piece in pieces {
            let mut blocks = self.blocks_with(piece)?;
            if let Some(all) = &all {
                blocks.intersect_with(all);
            }
            if all.insert(blocks).is_clear() {
                break;
            }
        }
        Ok(all)
    }

    /// The blocks that have a piece, among the topics that the caller may read entirely.
    fn blocks_with(&self, piece: &Piece<'_>) -> Result<FixedBitSet, Unusable> {
        let mut dictionaries = Vec::new();
        // The trigrams are those of all topics.
        if self.plan.filter.is_limited()
            || !self.part.part.has(Section::Trigrams)
            || may_have(&self.part.section(Section::Trigrams)?, piece)
        {
            dictionaries.push((0, self.part.section(Section::Words)?, Section::WordPostings));
        }
        if is_code(piece.text) {
            dictionaries.push((1, self.part.section(Section::Codes)?, Section::CodePostings));
        }
        if dictionaries.is_empty() {
            return Ok(FixedBitSet::new());
        }
        let shapes = self.part.shapes()?;
        let mut blocks =
            FixedBitSet::with_capacity(shapes.topics.iter().map(|it| it.blocks()).sum());
        let finder = Finder::new(piece.text);
        for (kind, dictionary, postings) in dictionaries {
            let mut end = 0;
            for topic in &shapes.topics {
                let first = end;
                end += topic.blocks();
                let shape = &shapes.shapes[topic.shape as usize];
                if shape_match(&self.plan.address, shape) == Match::No
                    || self.plan.visibility(shape) != Match::Yes
                {
                    continue;
                }
                let tokens = find_tokens(&dictionary, &topic.tokens[kind], piece, &finder);
                let tokens: Vec<usize> = tokens.take(TOKENS_MAX).collect();
                if tokens.len() == TOKENS_MAX {
                    blocks.insert_range(first..end);
                } else if !tokens.is_empty() {
                    let postings = self.part.section(postings)?;
                    for token in tokens {
                        read_list(&postings, token, |run| {
                            blocks.insert_range(first + run.start..first + run.end)
                        });
                    }
                }
            }
        }
        Ok(blocks)
    }

    /// Those of `events` in topics of which the caller may see only some keys. They are read whatever their content.
    fn partly_hidden(&self, events: &FixedBitSet) -> Result<FixedBitSet, Unusable> {
        let is_partly_hidden = |shape: &Shape| self.plan.visibility(shape) == Match::Maybe;
        match self.plan.filter.is_limited()
            && self.part.shapes()?.shapes.iter().any(is_partly_hidden)
        {
            true => self.with_shape(events, is_partly_hidden),
            false => Ok(FixedBitSet::new()),
        }
    }

    /// Decides about each event by its shape, its node and its second.
    fn divide(&self, events: &FixedBitSet) -> Result<Selection, Unusable> {
        let (mut possible, mut certain) = (events.clone(), events.clone());
        self.restrict_by_shape(&mut possible, &mut certain, |shape| self.shape_match(shape))?;
        if self.plan.filter.values().has(&GroupField::Node) {
            self.restrict_by_node(&mut possible, &mut certain)?;
        }
        let (wanted, (earliest, latest)) = (&self.plan.micros, self.part.part.header.micros);
        if !wanted.contains(&earliest) || !wanted.contains(&latest) {
            let first_second = self.part.seconds().start;
            let match_of = |second| second_match(first_second + second as i64, wanted);
            restrict(
                &mut possible,
                &mut certain,
                &self.part.time_column()?,
                match_of,
            );
        }
        possible.difference_with(&certain);
        Ok(Selection {
            certain,
            uncertain: possible,
        })
    }

    /// Applies the included and excluded nodes, see [`restrict`].
    fn restrict_by_node(
        &self,
        possible: &mut FixedBitSet,
        certain: &mut FixedBitSet,
    ) -> Result<(), Unusable> {
        if !self.has_rules {
            certain.clear();
            return Ok(());
        }
        let values = self.plan.filter.values();
        let names = self.part.node_names()?;
        let matches: Vec<Match> = names
            .iter()
            .map(|it| values.accepts_node(it).into())
            .collect();
        let partly_hidden = self.partly_hidden(possible)?;
        restrict(possible, certain, &self.part.node_column()?, |node| {
            matches[node as usize]
        });
        possible.union_with(&partly_hidden);
        Ok(())
    }

    fn shape_match(&self, shape: &Shape) -> Match {
        let visibility = self.plan.visibility(shape);
        let content = match &self.plan.content {
            Condition::All(none) if none.is_empty() => Match::Yes,
            content if self.has_rules && visibility == Match::Yes => shape_match(content, shape),
            _ => Match::Maybe,
        };
        visibility
            .min(content)
            .min(shape_match(&self.plan.address, shape))
    }

    fn with_shape(
        &self,
        events: &FixedBitSet,
        is_wanted: impl Fn(&Shape) -> bool,
    ) -> Result<FixedBitSet, Unusable> {
        let (mut possible, mut wanted) = (events.clone(), events.clone());
        self.restrict_by_shape(&mut possible, &mut wanted, |shape| {
            Match::from(is_wanted(shape))
        })?;
        Ok(wanted)
    }

    /// See [`restrict`].
    fn restrict_by_shape(
        &self,
        possible: &mut FixedBitSet,
        certain: &mut FixedBitSet,
        match_of: impl Fn(&Shape) -> Match,
    ) -> Result<(), Unusable> {
        let (Shapes { shapes, .. }, column) =
            self.shapes().map(|(shapes, column)| (&**shapes, column))?;
        if possible.count_ones(..) < shapes.len() {
            restrict(possible, certain, column, |shape| {
                match_of(&shapes[shape as usize])
            });
            return Ok(());
        }
        let matches: Vec<Match> = shapes.iter().map(match_of).collect();
        if matches.iter().any(|it| *it != Match::Yes) {
            restrict(possible, certain, column, |shape| matches[shape as usize]);
        }
        Ok(())
    }

    fn shapes(&self) -> Result<&(Arc<Shapes>, Column), Unusable> {
        if let Some(shapes) = self.shapes.get() {
            return Ok(shapes);
        }
        let shapes = (self.part.shapes()?, self.part.shape_column()?);
        Ok(self.shapes.get_or_init(|| shapes))
    }

    fn blocks(&self) -> Result<&[u32], Unusable> {
        let (shapes, column) = self.shapes()?;
        Ok(self.blocks.get_or_init(|| {
            // For each topic, the place of its next event if all blocks were full.
            let mut places = Vec::new();
            let mut first_block = 0;
            for topic in &shapes.topics {
                places.push(first_block as u32 * BLOCK_EVENTS);
                first_block += topic.blocks();
            }
            let topics: Vec<u32> = shapes.shapes.iter().map(|it| it.topic_number).collect();
            let mut all = FixedBitSet::with_capacity(self.part.events());
            all.insert_range(..);
            let mut blocks = Vec::with_capacity(all.len());
            let mut shapes = Column::ZEROS;
            for chunk in Chunk::all_of(&all) {
                column.decode(chunk, &mut shapes);
                blocks.extend(shapes.iter().take(all.len() - blocks.len()).map(|shape| {
                    let place = &mut places[topics[*shape as usize] as usize];
                    *place += 1;
                    (*place - 1) / BLOCK_EVENTS
                }));
            }
            blocks
        }))
    }
}

/// Removes the events that cannot match by their value in a column from `possible`, and those that need not from its
/// subset `certain`.
fn restrict(
    possible: &mut FixedBitSet,
    certain: &mut FixedBitSet,
    column: &Column,
    match_of: impl Fn(u64) -> Match,
) {
    let mut values = Column::ZEROS;
    for chunk in Chunk::all_of(&possible.clone()) {
        column.decode(chunk, &mut values);
        let mut is_certain = 0;
        possible.as_mut_slice()[chunk.word] = chunk.retain(|at| {
            let result = match_of(values[at]);
            is_certain |= usize::from(result == Match::Yes) << at;
            result != Match::No
        });
        certain.as_mut_slice()[chunk.word] &= is_certain;
    }
}

/// Whether the events of a second are within a range of microseconds.
fn second_match(second: i64, micros: &Range<i64>) -> Match {
    let (start, end) = (second * 1_000_000, (second + 1) * 1_000_000);
    if end <= micros.start || start >= micros.end {
        Match::No
    } else if start >= micros.start && end <= micros.end {
        Match::Yes
    } else {
        Match::Maybe
    }
}
