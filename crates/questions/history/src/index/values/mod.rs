//! The value of each event of a part, for the fields that have too many values for a shape.
//!
//! ```text
//!  key, subject, sender, publisher ── the index's section, topic by topic ──┐
//!  field of the payload ── null, where the dictionaries lack its name ──────┼──▶ column in the cache ──▶ count
//!  whatever is still unknown ── the frames that a count reads ──────────────┘
//! ```
//!
//! A column is filled only as far as questions need it, and later questions continue with it. Columns are never written
//! to disk. An erasure empties the cache, and makes the part that they belong to unusable.

mod asked;
mod column;
mod field_values;
mod stored;
mod texts;

pub(super) use asked::AskedFields;
pub(crate) use field_values::FieldValues;
pub(super) use stored::ValuesWriter;
