//! A sealed segment as one compressed file, `.ndjson.zst`, on the local disk or in the archive.
//!
//! ```text
//! ┌─────────┬─────────┬───┬─────────┬───────────┬──────────────┬─────────────────┐
//! │ block 0 │ block 1 │ … │ digests │ checksums │ search index │ table + trailer │
//! └─────────┴─────────┴───┴─────────┴───────────┴──(optional)──┴─────────────────┘
//!  zstd frames, whole lines    sections and table: skippable frames (RFC 8878, 3.1.2)
//! ```
//! Other programs skip the skippable frames, so `zstd -dc` prints the plain segment.
//!
//! A reader loads the table from the end, and then only the blocks that it needs. It loads the
//! digests only for a filter. The table has a CRC of each block and section, and one of itself.

mod cache;
mod encoder;
mod error;
mod read;
mod segment;
mod source;
mod table;
mod verification;

pub use self::cache::SegmentCache;
pub use self::encoder::compress_lines;
pub(crate) use self::encoder::{BLOCK_BYTES_MAX, CompressedOutput, SegmentEncoder};
pub use self::error::SegmentError;
pub use self::segment::CompressedSegment;
pub use self::source::{ByteSource, FileSource};
pub use self::table::SectionId;
pub use self::verification::Verification;
