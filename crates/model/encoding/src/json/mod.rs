//! Reads, checks and writes JSON text in place.

pub(crate) mod blocks;
pub(crate) mod cursor;
pub(crate) mod minified;
pub(crate) mod readable;
pub(crate) mod skip;
pub(crate) mod text;
pub(crate) mod tree_bytes;
