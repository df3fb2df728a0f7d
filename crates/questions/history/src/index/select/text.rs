//! Narrows the events of a part to those that can have a text.

use fixedbitset::FixedBitSet;
use memchr::memmem::Finder;
use tidings_filter::Needle;

use super::Selector;
use crate::index::column::{Chunk, Column};
use crate::index::part::{Layout, Section, Unusable};
use crate::index::plan::{Match, shape_match};
use crate::index::postings::read_list;
use crate::index::shapes::Shapes;
use crate::index::words::code_grams::Gram;
use crate::index::words::dictionary::{BlockCounter, find_tokens, may_have};
use crate::index::words::ids::IdPattern;
use crate::index::words::tokens::{Piece, is_code, pieces};

/// A piece that more tokens of a topic have counts as present in all its blocks.
const TOKENS_MAX: usize = 512;
/// With fewer events left, reading them costs less than searching the dictionaries.
const FEW_EVENTS: usize = 16;
/// The same if each event costs a compressed block.
const FEW_COMPRESSED_EVENTS: usize = 2;

impl Selector<'_> {
    pub(super) fn narrow_to_text(
        &self,
        needle: &Needle,
        events: &mut FixedBitSet,
    ) -> Result<(), Unusable> {
        if self.has_rules {
            return self.narrow_by_dictionaries(needle, events);
        }
        let mut outdated = self.outdated(events)?;
        events.difference_with(&outdated);
        if !events.is_clear() {
            self.narrow_by_dictionaries(needle, events)?;
        }
        // The dictionaries have earlier sentences of these events. But each word of today's sentence comes from the event
        // itself or from a rule.
        let words = needle.text.split(|char: char| !char.is_alphanumeric());
        let mut words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
        words.sort_by_key(|word| std::cmp::Reverse(word.len()));
        for word in words {
            if !outdated.is_clear() {
                let rules = self.plan.rules();
                let from_rules = self.with_shape(&outdated, |it| it.may_get_word(word, rules))?;
                self.narrow_by_dictionaries(&Needle::part(word), &mut outdated)?;
                outdated.union_with(&from_rules);
            }
        }
        events.union_with(&outdated);
        Ok(())
    }

    fn narrow_by_dictionaries(
        &self,
        needle: &Needle,
        events: &mut FixedBitSet,
    ) -> Result<(), Unusable> {
        let has = |section| self.part.part.has(section);
        let id_pattern = IdPattern::of(needle);
        let few = match self.part.part.header.layout {
            Layout::Plain => FEW_EVENTS,
            Layout::Compact => FEW_COMPRESSED_EVENTS,
        };
        // The number of hidden events that are left must not decide what happens.
        let are_few = !self.plan.filter.is_limited() && events.count_ones(..) < few;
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
        if is_code(piece.text) && self.codes_may_have(piece)? {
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
            for (number, topic) in shapes.topics.iter().enumerate() {
                let first = end;
                end += topic.blocks();
                if !self.searched_topics(&shapes).contains(number) {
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

    /// The topics that the caller may read entirely, and that have a shape with the question's address. The shapes of a
    /// topic can differ in that, because the address can depend on the source.
    fn searched_topics(&self, shapes: &Shapes) -> &FixedBitSet {
        self.searched_topics.get_or_init(|| {
            let mut topics = FixedBitSet::with_capacity(shapes.topics.len());
            for shape in &shapes.shapes {
                let topic = shape.topic_number as usize;
                if !topics.contains(topic)
                    && shape_match(&self.plan.address, shape, true) != Match::No
                    && self.plan.visibility(shape) == Match::Yes
                {
                    topics.insert(topic);
                }
            }
            topics
        })
    }

    /// Whether the dictionary of codes may have a piece. Its filter is that of all topics.
    fn codes_may_have(&self, piece: &Piece<'_>) -> Result<bool, Unusable> {
        if self.plan.filter.is_limited() {
            return Ok(true);
        }
        let mut grams = Gram::all_of(piece.text);
        let first = grams.next();
        // Addresses differ at their end.
        for gram in [grams.last(), first].into_iter().flatten() {
            let section = Section::CodeGrams(gram.shard());
            if self.part.part.has(section) && !gram.may_be_in(&self.part.section(section)?) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn blocks(&self) -> Result<&[u32], Unusable> {
        let (shapes, column) = self.shapes()?;
        let layout = self.part.part.header.layout;
        Ok(self.blocks.get_or_init(|| {
            let mut counters = Vec::new();
            let mut first_block = 0;
            for topic in &shapes.topics {
                counters.push(BlockCounter::at(first_block as u32));
                first_block += topic.blocks();
            }
            let topics: Vec<u32> = shapes.shapes.iter().map(|it| it.topic_number).collect();
            let mut all = FixedBitSet::with_capacity(self.part.events());
            all.insert_range(..);
            let mut blocks = Vec::with_capacity(all.len());
            let mut shapes = Column::ZEROS;
            for chunk in Chunk::all_of(&all) {
                column.decode(chunk, &mut shapes);
                let events = chunk.first_event() as u32..all.len() as u32;
                blocks.extend(shapes.iter().zip(events).map(|(shape, event)| {
                    counters[topics[*shape as usize] as usize].next_block(event, layout)
                }));
            }
            blocks
        }))
    }
}
