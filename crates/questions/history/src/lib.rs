//! Answers questions about the past: what happened, how often, what was true then, and what changed before.
//!
//! ```text
//!  Question ──▶ Past ──for each part of the history──▶ index: which events can match? ──▶ read them ──▶ Filter
//!                                                        └──▶ count them without reading, if the index knows enough
//! ```
//!
//! An [`Indexer`] derives the indexes in the background. They only rule events out: a part of the history without a
//! usable index is read as a whole, with the same result. Every question has a [`Limit`], and reports which frames it
//! has [`Searched`], so that the next request can continue. All calls block.
//!
//! `explain/` has the lanes of alerts, the health of objects, rollouts, and the changes before an event. `rates` is a
//! count by topic; if that takes too long, it counts samples of each step.
//!
//! # Invariants
//!
//! - A search index never changes an answer. It rules events out, or counts them, by a `Condition` that follows from
//!   the `Filter`. Without a usable index, the frames are read.
//! - An index records the version of the latest erasure in its segment. After a further one, no question uses it, and
//!   the indexer cannot write it.
//! - `explain/` knows no source. The index has the keys of the relations that rules give, so it reads only related
//!   events.
//! - Events of different clusters are never related (`clusters.rs`). Clusters are compared after the index has selected
//!   events by their keys, so no index depends on them.
//! - A question uses only the dictionaries of topics that its caller may read entirely.
//! - An answer is exact for the range of frames that it reports as searched. That range has at least one frame, so a
//!   client that continues always makes progress.
//! - The indexer knows only local segments. Questions load archived indexes by ranges, into a cache with a size limit,
//!   so their memory does not grow with the archive.
//! - Every later version reads the compact layout of indexes, because the archive keeps an index unchanged. Until
//!   compression or the archive is in use, plain segments get the layout of earlier versions.
//! - The columns that counts have filled exist only in memory, and an erasure empties them.
//! - No column rules out an event of a topic that the caller may read only in part.

mod archived_indexes;
mod background;
mod clusters;
mod count;
mod diff;
mod entry_effect;
mod explain;
mod index;
mod limit;
mod lines;
mod moment;
mod notice;
mod page;
mod past;
mod position;
mod question;
mod rates;
mod released;
#[cfg(test)]
mod replay_tests;
mod state_at;
mod walk;

pub use clusters::cluster_of_namespace;
pub use count::{CELLS_MAX, Counts, Group, Grouping, Steps};
pub use diff::{DiffError, DiffQuestion, align};
pub use entry_effect::{creates_entry, deletes_entry};
pub use explain::{
    Explainer, ObjectQuestion, StoredEvent, compare_payloads, only_changes, shorten_fields,
    visible_entry,
};
pub use index::{
    IndexConfig, IndexFault, IndexStatus, Indexer, Indexes, Pace, Stopped, verify_indexes,
};
pub use limit::Limit;
pub use moment::{Moment, MomentError};
pub use page::Page;
pub use past::Past;
pub use position::first_frame_at;
pub use question::{Order, Question, Searched};
pub use rates::{RateSpan, RateStep};
pub use state_at::{EntrySelection, KeySelection, PastEntries, PastEntry, UnknownVersion};
