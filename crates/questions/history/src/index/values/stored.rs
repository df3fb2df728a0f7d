//! The sections with the key, subject, sender and publisher of each event.
//!
//! A section has one field. In postcard, it lists two pieces for each topic of the part, so that a question decompresses
//! only the topics that it counts:
//!
//! ```text
//!  texts       the distinct values in the order of their first events, each followed by the byte 0xff
//!  distances   a varint for each event of the topic: 0 for a new value, 1 for the newest known one, and so on
//! ```
//! A topic is left out if one of its values exceeds a limit.

use bytes::Bytes;
use fixedbitset::FixedBitSet;
use serde::{Deserialize, Serialize};
use tidings_filter::GroupField;

use super::column::ValueColumn;
use super::texts::{Numbering, Texts};
use crate::index::file::FileError;
use crate::index::part::{Layout, Section, Unusable, VALUE_SECTIONS};
use crate::index::postings::{push_varint, take_varint};
use crate::index::reader::PartReader;

/// The fields of the sections. Part of the file format.
const FIELDS: [GroupField; VALUE_SECTIONS as usize] = [
    GroupField::Key,
    GroupField::Subject,
    GroupField::Sender,
    GroupField::Publisher,
];
/// UTF-8 never has this byte.
const END: u8 = 0xff;
/// Compressing a smaller piece saves too little for its time.
const COMPRESSED_BYTES_MIN: usize = 256;
/// Memory for the distinct values of a part while it is built. Topics that bring further ones are left out.
const WRITER_BYTES_MAX: usize = 8 << 20;

/// Collects the values of a part's events.
#[derive(Default)]
pub(in crate::index) struct ValuesWriter {
    /// By topic and field; `None` if the topic is left out.
    topics: Vec<[Option<TopicWriter>; FIELDS.len()]>,
    text_bytes: usize,
}

#[derive(Default)]
struct TopicWriter {
    texts: Texts,
    numbering: Numbering,
    distances: Vec<u8>,
}

#[derive(Serialize, Deserialize)]
struct Piece<B> {
    is_compressed: bool,
    bytes: B,
}

/// The texts and the distances of each topic.
type Topics<B> = Vec<Option<[Piece<B>; 2]>>;

/// Gives the events of one topic the numbers of their values in a column.
struct TopicReader {
    distances: Bytes,
    read_bytes: usize,
    /// The number of the next new value.
    next: usize,
}

impl ValuesWriter {
    /// Adds the key, subject, sender and publisher of the next event.
    pub(in crate::index) fn push(&mut self, topic: usize, values: [&str; FIELDS.len()]) {
        if self.topics.len() <= topic {
            let new_topic = || std::array::from_fn(|_| Some(TopicWriter::default()));
            self.topics.resize_with(topic + 1, new_topic);
        }
        for (writer, value) in self.topics[topic].iter_mut().zip(values) {
            writer.take_if(|it| !it.push(value, &mut self.text_bytes));
        }
    }

    /// Only a file repays the time of compressing them.
    pub(in crate::index) fn sections(
        &self,
        is_for_file: bool,
    ) -> impl Iterator<Item = (Section, Vec<u8>)> {
        (0..VALUE_SECTIONS).map(move |field| {
            let writers = self.topics.iter().map(|it| it[usize::from(field)].as_ref());
            let topics: Topics<Vec<u8>> = writers
                .map(|it| it.map(|it| it.pieces(is_for_file)))
                .collect();
            let bytes = postcard::to_stdvec(&topics).expect("lists of bytes can always be encoded");
            (Section::Values(field), bytes)
        })
    }
}

impl TopicWriter {
    /// Returns false if the value exceeds a limit.
    fn push(&mut self, value: &str, text_bytes: &mut usize) -> bool {
        let known = self.texts.len();
        let Some(number) = self.numbering.number_of(value.as_bytes(), &mut self.texts) else {
            return false;
        };
        let distance = known - usize::from(number);
        push_varint(&mut self.distances, distance as u32);
        if distance == 0 {
            *text_bytes += value.len();
        }
        distance > 0 || *text_bytes <= WRITER_BYTES_MAX
    }

    fn pieces(&self, is_for_file: bool) -> [Piece<Vec<u8>>; 2] {
        let mut texts = Vec::new();
        for text in self.texts.iter() {
            texts.extend_from_slice(text);
            texts.push(END);
        }
        [texts, self.distances.clone()].map(|bytes| {
            let is_compressed = is_for_file && bytes.len() >= COMPRESSED_BYTES_MIN;
            Piece {
                is_compressed,
                bytes: layout_of(is_compressed).encode(bytes).into(),
            }
        })
    }
}

impl TopicReader {
    /// Adds the topic's texts to the values of a column. `None` if they exceed a limit.
    fn new(
        pieces: &[Piece<&[u8]>; 2],
        values: &mut Texts,
    ) -> Result<Option<TopicReader>, FileError> {
        let [texts, distances] = (pieces.each_ref())
            .map(|it| layout_of(it.is_compressed).decode(Bytes::copy_from_slice(it.bytes)));
        let (texts, next) = (texts?, values.len());
        let (mut start, mut json) = (0, Vec::new());
        for end in memchr::memchr_iter(END, &texts) {
            let text = str::from_utf8(&texts[start..end]).map_err(|_| FileError::Format)?;
            json.clear();
            GroupField::push_text(text, &mut json);
            if values.push(&json).is_none() {
                return Ok(None);
            }
            start = end + 1;
        }
        Ok(Some(TopicReader {
            distances: distances?,
            read_bytes: 0,
            next,
        }))
    }

    fn next_number(&mut self) -> u16 {
        let mut rest = &self.distances[self.read_bytes..];
        let distance = take_varint(&mut rest) as usize;
        self.read_bytes = self.distances.len() - rest.len();
        let number = self.next - distance;
        self.next += usize::from(distance == 0);
        number as u16
    }
}

/// The section of a field, if this part has it. Those of versions before 1.0.0 have none.
pub(super) fn section_of(part: &PartReader<'_>, field: &GroupField) -> Option<Section> {
    let place = FIELDS.iter().position(|it| it == field)?;
    Some(Section::Values(place as u8)).filter(|it| part.part.has(*it))
}

/// The topics of these events that were not looked up for a column yet.
pub(super) fn missing_topics(
    part: &PartReader<'_>,
    events: &FixedBitSet,
    column: &ValueColumn,
) -> Result<FixedBitSet, Unusable> {
    let (shapes, shape_column) = (part.shapes()?, part.shape_column()?);
    let mut topics = FixedBitSet::with_capacity(shapes.topics.len());
    for event in events.ones() {
        topics.insert(shapes.shapes[shape_column.get(event) as usize].topic_number as usize);
    }
    topics.difference_with(&column.loaded_topics);
    Ok(topics)
}

/// Adds the values of all events of these topics to a column.
pub(super) fn load(
    part: &PartReader<'_>,
    section: Section,
    topics: &FixedBitSet,
    column: &mut ValueColumn,
) -> Result<(), Unusable> {
    // The section is not cached: the column replaces it, and most of it may belong to other topics.
    let bytes = part.load(section)?;
    let stored: Topics<&[u8]> =
        postcard::from_bytes(&bytes).map_err(|_| part.damaged(&FileError::Format))?;
    let reader = |(topic, pieces): (usize, &Option<_>)| match pieces {
        Some(pieces) if topics.contains(topic) => TopicReader::new(pieces, &mut column.values),
        _ => Ok(None),
    };
    let readers: Result<Vec<_>, _> = stored.iter().enumerate().map(reader).collect();
    let mut readers = readers.map_err(|error| part.damaged(&error))?;
    let (shapes, shape_column) = (part.shapes()?, part.shape_column()?);
    for event in 0..part.events() {
        let topic = shapes.shapes[shape_column.get(event) as usize].topic_number as usize;
        if let Some(reader) = &mut readers[topic] {
            column.set(event, reader.next_number());
        }
    }
    column.loaded_topics.union_with(topics);
    Ok(())
}

/// The layout whose encoding of sections a piece uses.
fn layout_of(is_compressed: bool) -> Layout {
    match is_compressed {
        true => Layout::Compact,
        false => Layout::Plain,
    }
}
