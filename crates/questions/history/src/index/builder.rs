//! Builds a part of the index from lines of the history.

use std::collections::HashMap;

use bytes::Bytes;
use foldhash::fast::RandomState;
use tidings_encoding::{EventView, FrameError, FrameView, Index};
use tidings_filter::searched_texts;
use tidings_rules::{AppliedRules, Rules};

use super::column::Column;
use super::keys;
use super::part::{BySection, Layout, PartHeader, SHARDS, Section, VALUE_SECTIONS};
use super::postings::split_table;
use super::shapes::{Shape, Shapes, Topic};
use super::values::ValuesWriter;
use super::words::code_grams;
use super::words::dictionary::BlockCounter;
use super::words::ids::IdWriter;
use super::words::token_collector::TokenCollector;
use crate::background::yield_core;

/// A part ends after the frame that reaches one of these. They bound the memory of building it, and of a question.
const EVENTS_MAX: usize = 65_000;
const BYTES_MAX: u64 = 96 << 20;
const SHAPES_MAX: usize = 8_000;
const KEYS_MAX: usize = 500_000;
/// Memory for the tokens of a part. A part with more has no dictionary; it would be too large for its file anyway.
const TOKEN_MEMORY_MAX: usize = 16 << 20;

/// Collects consecutive frames.
pub(super) struct PartBuilder {
    header: PartHeader,
    shapes: Shapes,
    /// The numbers of shapes, topics and nodes by their names.
    shape_numbers: Numbers,
    topic_numbers: Numbers,
    node_numbers: Numbers,
    node_names: Vec<String>,
    /// One for each topic.
    blocks: Vec<BlockCounter>,
    /// `None` once they have exceeded their memory.
    tokens: Option<TokenCollector>,
    events: Vec<Row>,
    /// The hash of a key, and an event that has it.
    keys: Vec<(u32, u32)>,
    ids: IdWriter,
    values: ValuesWriter,
    /// A buffer for the name of a shape.
    name: Vec<u8>,
}

type Numbers = HashMap<Box<[u8]>, u32, RandomState>;

/// The columns of one event.
struct Row {
    second: i64,
    shape: u32,
    node: u32,
    /// See `FrameColumn`.
    surplus: u32,
}

impl PartBuilder {
    pub(super) fn new(first: Index, rules: &Rules, layout: Layout) -> PartBuilder {
        PartBuilder {
            header: PartHeader {
                frames: first..first,
                events: 0,
                bytes: 0,
                micros: (i64::MAX, i64::MIN),
                is_readable: true,
                rules: rules.version(),
                layout,
                erasure_version: 0,
            },
            shapes: Shapes::default(),
            shape_numbers: Numbers::default(),
            topic_numbers: Numbers::default(),
            node_numbers: Numbers::default(),
            node_names: Vec::new(),
            blocks: Vec::new(),
            tokens: Some(TokenCollector::new()),
            events: Vec::new(),
            keys: Vec::new(),
            ids: IdWriter::default(),
            values: ValuesWriter::default(),
            name: Vec::new(),
        }
    }

    pub(super) fn header(&self) -> &PartHeader {
        &self.header
    }

    pub(super) fn is_full(&self) -> bool {
        self.events.len() >= EVENTS_MAX
            || self.header.bytes >= BYTES_MAX
            || self.shapes.shapes.len() >= SHAPES_MAX
            || self.keys.len() >= KEYS_MAX
    }

    /// Adds the raw line of the next frame. The rules are those with which it was created.
    pub(super) fn push(&mut self, stored: &[u8], rules: &Rules) -> Result<(), FrameError> {
        let readable = tidings_encoding::make_readable(stored);
        self.header.is_readable &= readable.is_none();
        let frame = FrameView::parse_stored(readable.as_deref().unwrap_or(stored))?;
        for event in frame.events() {
            self.push_event(event, rules);
        }
        self.header.frames.end = self.header.frames.end.next();
        self.header.bytes += stored.len() as u64;
        self.header.events = self.events.len() as u32;
        Ok(())
    }

    fn push_event(&mut self, event: &EventView<'_>, rules: &Rules) {
        let number = self.events.len() as u32;
        let frames = self.header.frames.end.get() - self.header.frames.start.get();
        let micros = event.time().as_unix_micros();
        let (earliest, latest) = self.header.micros;
        self.header.micros = (earliest.min(micros), latest.max(micros));
        let applied = rules.apply_to(event);
        let node = applied.node();
        let row = Row {
            second: micros.div_euclid(1_000_000),
            shape: self.shape_of(event, &applied, rules),
            node: number_of(&mut self.node_numbers, node.as_bytes(), || {
                self.node_names.push(node.clone().into_owned());
            }),
            surplus: number.saturating_sub(frames as u32),
        };
        let filter_keys = event.filter_keys();
        let relations = applied.relations();
        let related = relations.iter().map(|relation| &relation.key);
        let subject = applied.subject();
        // Other sources know a node by its name, and not by its key.
        let own_name = (!node.is_empty() && subject == node).then_some(&node);
        for key in filter_keys
            .iter()
            .chain([&event.key()])
            .chain(related)
            .chain(own_name)
        {
            self.keys.push((keys::hash_of(key), number));
        }
        let id = event.id();
        let is_ulid = self.ids.push(&id);
        let topic_number = self.shapes.shapes[row.shape as usize].topic_number as usize;
        self.blocks
            .resize(self.shapes.topics.len(), BlockCounter::default());
        let block = self.blocks[topic_number].next_block(number, self.header.layout);
        self.shapes.topics[topic_number].places = self.blocks[topic_number].places;
        let topic = topic_number as u32;
        self.events.push(row);
        let (key, sender, publisher) = (event.key(), event.node(), event.publisher());
        (self.values).push(topic_number, [&key, &subject, &sender, &publisher]);

        let Some(tokens) = &mut self.tokens else {
            return;
        };
        let mut add = |text: &str| tokens.add(text, topic, block);
        searched_texts(event, &applied, &mut add);
        add(&node);
        if !is_ulid {
            add(&id);
        }
        if tokens.memory_bytes() > TOKEN_MEMORY_MAX {
            self.tokens = None;
        }
    }

    fn shape_of(
        &mut self,
        event: &EventView<'_>,
        applied: &AppliedRules<'_>,
        rules: &Rules,
    ) -> u32 {
        let severity = Shape::encode_severity(applied.severity());
        let (namespace, topic) = (event.namespace(), event.topic());
        let (r#type, source) = (event.type_(), event.source());
        self.name.clear();
        for text in [&namespace, &topic, &r#type, &source] {
            self.name.extend_from_slice(text.as_bytes());
            // UTF-8 never has this byte.
            self.name.push(0xff);
        }
        let is_change = applied.is_change();
        self.name.extend([severity, u8::from(is_change)]);
        let Shapes { shapes, topics } = &mut self.shapes;
        number_of(&mut self.shape_numbers, &self.name, || {
            let topic_name = &self.name[..namespace.len() + 1 + topic.len()];
            let topic_number = number_of(&mut self.topic_numbers, topic_name, || {
                topics.push(Topic {
                    shape: shapes.len() as u32,
                    ..Topic::default()
                });
            });
            shapes.push(Shape {
                fingerprint: (rules.fingerprint(&source, &topic, &r#type) & !1)
                    | u64::from(is_change),
                namespace: namespace.into_owned(),
                topic: topic.into_owned(),
                r#type: r#type.into_owned(),
                source: source.into_owned(),
                severity,
                topic_number,
            });
        })
    }

    /// The sections for the frames so far, before [`stored_sections`]. Further frames can follow.
    pub(super) fn sections(&mut self, is_for_file: bool) -> BySection<Bytes> {
        let (layout, mut sections) = (self.header.layout, BySection::new());
        let mut set = |section, bytes| {
            *sections.get_mut(section) = Some(Layout::Plain.encode(bytes));
            yield_core();
        };
        if let Some(tokens) = &self.tokens {
            let mut dictionaries = Default::default();
            for (number, topic) in self.shapes.topics.iter_mut().enumerate() {
                topic.tokens = tokens.write(number, &mut dictionaries);
                yield_core();
            }
            let [words, codes] = dictionaries;
            set(Section::Trigrams, words.trigrams());
            let ((words, word_postings), (codes, code_postings)) = (words.finish(), codes.finish());
            set(Section::Words, words);
            set(Section::WordPostings, word_postings);
            set(Section::Codes, codes);
            set(Section::CodePostings, code_postings);
        }
        // This sort only merges the new keys with those that an earlier call has sorted.
        self.keys.sort();
        self.keys.dedup();
        if layout == Layout::Compact {
            for shard in 0..SHARDS {
                set(
                    Section::KeyShard(shard),
                    keys::encode_shard(&self.keys, shard),
                );
            }
        } else {
            let (hashes, postings) = keys::encode(&self.keys);
            set(Section::KeyHashes, hashes);
            set(Section::KeyPostings, postings);
        }
        set(Section::Ids, self.ids.section());
        for (section, bytes) in self.values.sections(is_for_file) {
            set(section, bytes);
        }
        let first_second = self.header.micros.0.div_euclid(1_000_000);
        let column = |value: &dyn Fn(&Row) -> u64| Column::encode(self.events.iter().map(value));
        set(Section::ShapeColumn, column(&|row| row.shape.into()));
        set(Section::NodeColumn, column(&|row| row.node.into()));
        set(Section::FrameColumn, column(&|row| row.surplus.into()));
        set(
            Section::TimeColumn,
            column(&|row| row.second.abs_diff(first_second)),
        );
        let encoded = "lists of texts and numbers can always be encoded";
        set(
            Section::Shapes,
            postcard::to_stdvec(&self.shapes).expect(encoded),
        );
        set(
            Section::NodeNames,
            postcard::to_stdvec(&self.node_names).expect(encoded),
        );
        sections
    }
}

/// The sections of a part as a file with this layout stores them.
pub(super) fn stored_sections(mut sections: BySection<Bytes>, layout: Layout) -> BySection<Bytes> {
    if layout == Layout::Compact {
        let codes = sections.get(Section::Codes);
        let filters = codes.map(|codes| code_grams::encode(split_table(codes).0));
        for (shard, filter) in (0..SHARDS).zip(filters.unwrap_or_default()) {
            *sections.get_mut(Section::CodeGrams(shard)) = Some(filter.into());
        }
        for section in sections.0.iter_mut().flatten() {
            yield_core();
            *section = layout.encode(std::mem::take(section).into());
        }
    }
    sections
}

/// As many sections as fit into `bytes_max`.
pub(super) fn fit_sections(mut sections: BySection<Bytes>, bytes_max: u64) -> BySection<Bytes> {
    for dispensable in dispensable_sections() {
        let bytes: usize = sections.values().map(Bytes::len).sum();
        if bytes as u64 > bytes_max {
            for section in dispensable {
                (sections.get_mut(section)).take_if(|bytes| !is_empty_id_list(section, bytes));
            }
        }
    }
    sections
}

/// What is left out if a part exceeds its size, in this order.
fn dispensable_sections() -> [Vec<Section>; 8] {
    use Section::*;
    let key_shards = (0..SHARDS).map(KeyShard);
    [
        (0..VALUE_SECTIONS).map(Values).collect(),
        (0..SHARDS).map(CodeGrams).collect(),
        vec![Ids],
        vec![Codes, CodePostings],
        vec![Trigrams],
        vec![Words, WordPostings],
        key_shards.chain([KeyHashes, KeyPostings]).collect(),
        vec![
            Shapes,
            ShapeColumn,
            TimeColumn,
            FrameColumn,
            NodeNames,
            NodeColumn,
        ],
    ]
}

/// An empty list of IDs is always kept: it takes no space, and proves that no event has a ULID.
fn is_empty_id_list(section: Section, bytes: &Bytes) -> bool {
    section == Section::Ids && bytes.is_empty()
}

/// The number of a name. Calls `on_new` if it gets the next free one.
fn number_of(numbers: &mut Numbers, name: &[u8], on_new: impl FnOnce()) -> u32 {
    numbers.get(name).copied().unwrap_or_else(|| {
        on_new();
        let number = numbers.len() as u32;
        numbers.insert(name.into(), number);
        number
    })
}
