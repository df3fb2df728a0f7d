//! Finds the events of a part that can match a question.

mod fields;
mod text;

use std::cell::OnceCell;
use std::ops::Range;
use std::sync::Arc;

use fixedbitset::FixedBitSet;
use tidings_encoding::Index;
use tidings_filter::{Attribute, Condition, GroupField, Needle};

use super::column::{Chunk, Column};
use super::keys;
use super::part::{Layout, Section, Unusable};
use super::plan::{Match, Plan, needs_postings, shape_match};
use super::postings::{read_list, split_table};
use super::reader::PartReader;
use super::shapes::{Shape, Shapes};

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
        if !plan.overlaps(self.part.header.micros) {
            return Ok(None);
        }
        let selector = Selector::new(self, plan)?;
        let mut events = FixedBitSet::with_capacity(self.events());
        let column = self.frames()?;
        events.insert_range(column.first_event(frames.start)..column.first_event(frames.end));
        selector.narrow(&plan.address, &mut events)?;
        if needs_postings(&plan.content) && !events.is_clear() {
            let mut kept = selector.partly_hidden(&events)?;
            if plan.has_relations {
                kept.union_with(&selector.outdated(&events)?);
            }
            selector.narrow(&plan.content, &mut events)?;
            kept.grow(events.len());
            events.union_with(&kept);
        }
        if events.is_clear() {
            return Ok(None);
        }
        let content = plan.decisive_content.as_ref().unwrap_or(&plan.content);
        let mut selection = selector.divide(&events, content)?;
        selector.decide_by_fields(&mut selection)?;
        Ok(Some(selection))
    }

    /// Those of `events` that can meet a condition. They must be certain matches of `plan`.
    pub(super) fn possible_among(
        &self,
        plan: &Plan<'_>,
        condition: &Condition,
        events: &FixedBitSet,
    ) -> Result<FixedBitSet, Unusable> {
        let mut possible = events.clone();
        Selector::new(self, plan)?.narrow(condition, &mut possible)?;
        Ok(possible)
    }
}

/// Applies one question to one part. It loads sections when they are needed: most parts are ruled out by one or two.
struct Selector<'a> {
    part: &'a PartReader<'a>,
    plan: &'a Plan<'a>,
    /// Whether the part was built with the question's rules. Otherwise severities, nodes and sentences of some shapes are
    /// outdated.
    has_rules: bool,
    shapes: OnceCell<(Arc<Shapes>, Column)>,
    /// The block of each event. Blocks are numbered through all topics.
    blocks: OnceCell<Vec<u32>>,
    /// The topics whose dictionaries the question uses.
    searched_topics: OnceCell<FixedBitSet>,
}

impl<'a> Selector<'a> {
    fn new(part: &'a PartReader<'a>, plan: &'a Plan<'a>) -> Result<Selector<'a>, Unusable> {
        Ok(Selector {
            part,
            plan,
            has_rules: part.has_rules(plan.rules())?,
            shapes: OnceCell::new(),
            blocks: OnceCell::new(),
            searched_topics: OnceCell::new(),
        })
    }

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
                |shape: &Shape| others.iter().any(|it| self.meets(it, shape) != Match::No);
            any = self.with_shape(events, may_match)?;
        }
        for alternative in with_postings {
            if let Condition::Key(key) = alternative {
                self.add_events_of_key(key, &mut any)?;
                continue;
            }
            let mut of_alternative = events.clone();
            self.narrow(alternative, &mut of_alternative)?;
            if alternatives.len() > 1 && !of_alternative.is_clear() {
                let may_match = |shape: &Shape| self.meets(alternative, shape) != Match::No;
                of_alternative = self.with_shape(&of_alternative, may_match)?;
            }
            any.union_with(&of_alternative);
        }
        events.intersect_with(&any);
        Ok(())
    }

    fn narrow_to_key(&self, key: &str, events: &mut FixedBitSet) -> Result<(), Unusable> {
        let mut of_key = FixedBitSet::with_capacity(events.len());
        self.add_events_of_key(key, &mut of_key)?;
        events.intersect_with(&of_key);
        Ok(())
    }

    fn add_events_of_key(&self, key: &str, of_key: &mut FixedBitSet) -> Result<(), Unusable> {
        let hash = keys::hash_of(key);
        // Without the sections, the digests of the frames rule out more than the rest of the index.
        if self.part.part.header.layout == Layout::Compact {
            let shard = self.part.section(Section::KeyShard(keys::shard_of(hash)))?;
            let (postings, hashes) = split_table(&shard);
            if let Some(list) = keys::find(hashes, hash) {
                read_list(postings, list, |run| of_key.insert_range(run));
            }
        } else {
            let hashes = self.part.section(Section::KeyHashes)?;
            if let Some(list) = keys::find(hashes.as_chunks().0, hash) {
                let postings = self.part.section(Section::KeyPostings)?;
                read_list(&postings, list, |run| of_key.insert_range(run));
            }
        }
        Ok(())
    }

    /// Those of `events` whose rules have changed since the part was built.
    fn outdated(&self, events: &FixedBitSet) -> Result<FixedBitSet, Unusable> {
        match self.has_rules {
            true => Ok(FixedBitSet::new()),
            false => self.with_shape(events, |shape| !self.is_current(shape)),
        }
    }

    fn is_current(&self, shape: &Shape) -> bool {
        self.has_rules || shape.has_rules(self.plan.rules())
    }

    fn meets(&self, condition: &Condition, shape: &Shape) -> Match {
        shape_match(condition, shape, self.is_current(shape))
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
    fn divide(&self, events: &FixedBitSet, content: &Condition) -> Result<Selection, Unusable> {
        let (mut possible, mut certain) = (events.clone(), events.clone());
        self.restrict_by_shape(&mut possible, &mut certain, |shape| {
            self.shape_match(shape, content)
        })?;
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
        let values = self.plan.filter.values();
        let names = self.part.node_names()?;
        let matches: Vec<Match> = names
            .iter()
            .map(|it| values.accepts_node(it).into())
            .collect();
        let (partly_hidden, outdated) = (self.partly_hidden(possible)?, self.outdated(possible)?);
        restrict(possible, certain, &self.part.node_column()?, |node| {
            matches[node as usize]
        });
        possible.union_with(&partly_hidden);
        possible.union_with(&outdated);
        certain.difference_with(&outdated);
        Ok(())
    }

    fn shape_match(&self, shape: &Shape, content: &Condition) -> Match {
        let visibility = self.plan.visibility(shape);
        let content = match content {
            Condition::All(none) if none.is_empty() => Match::Yes,
            content if visibility == Match::Yes => self.meets(content, shape),
            _ => Match::Maybe,
        };
        let best = match self.plan.uses_derived_values && !self.is_current(shape) {
            true => Match::Maybe,
            false => Match::Yes,
        };
        let address = shape_match(&self.plan.address, shape, true);
        best.min(visibility).min(content).min(address)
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
        if matches.iter().all(|it| *it == Match::No) {
            possible.clear();
            certain.clear();
        } else if matches.iter().any(|it| *it != Match::Yes) {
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
}

/// Removes the events that cannot match by their value in a column from `possible`, and those that need not from its
/// subset `certain`.
fn restrict(
    possible: &mut FixedBitSet,
    certain: &mut FixedBitSet,
    column: &Column,
    match_of: impl Fn(u64) -> Match,
) {
    for chunk in Chunk::all_of(&possible.clone()) {
        let [is_possible, is_certain] = column.two_bits_of(chunk, |it| match_of(it) as u64);
        possible.as_mut_slice()[chunk.word] = is_possible;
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
