//! Indexes that tell which events cannot match a question.
//!
//! ```text
//!  segment of the history   ┌───────────── 4711.ndjson ─────────────┐┌──── active ─────┐
//!  parts of the index       └── index/4711.index: one or more ──────┘└─┴─┴─┘ in memory  └ read as a whole
//! ```
//!
//! A **part** describes up to about 65,000 consecutive events, in sections that are loaded one by one:
//!
//! | section | contents |
//! | --- | --- |
//! | shapes, and a column of them | namespace, topic, type, source and severity of each event, and whether it is a change |
//! | columns of times, nodes and frames | the second, the node that it is about, and the frame of each event |
//! | values | the key, subject, sender and publisher of each event, for counts |
//! | keys | for the hash of each key, filter key and key of a relation, its events |
//! | words, codes | for each token of the events' texts, the blocks of events that have it |
//! | IDs | the generated IDs, which searches match too |
//! | filter of codes | the sequences of eight characters in the codes |
//!
//! With compression or an archive, indexes have a compact layout. The uploader stores such a file in the segment's object,
//! and questions read single sections of it from there.
//!
//! An index has words and keys of its events, so it records the version of the latest erasure in its segment. After a
//! further erasure, no question uses it.
//!
//! Each topic of each namespace has a dictionary of its own. A caller's question uses only those of topics that it may
//! read entirely, so the time of an answer does not depend on the content of hidden events.

mod build;
mod builder;
mod cache;
mod column;
mod draft;
mod file;
mod indexer;
mod indexes;
mod keys;
mod maintenance;
mod pace;
mod part;
mod plan;
mod postings;
mod prefiller;
mod reader;
mod select;
mod shapes;
#[cfg(test)]
mod tests;
mod values;
mod verify;
mod words;

pub(crate) use column::{Chunk, Column, FrameColumn};
pub use indexer::Indexer;
pub use indexes::{IndexConfig, IndexStatus, Indexes};
pub use pace::{Pace, Stopped};
pub(crate) use part::{Parts, Unusable};
pub(crate) use plan::Plan;
pub(crate) use reader::PartReader;
pub(crate) use shapes::{Shape, Shapes};
pub(crate) use values::FieldValues;
pub use verify::{IndexFault, verify_indexes};
