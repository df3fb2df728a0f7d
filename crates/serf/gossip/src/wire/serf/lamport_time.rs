//! Lamport times, which order events, queries and member status changes.

use crate::wire::WireError;
use crate::wire::msgpack::Reader;

/// A time of one of Serf's Lamport clocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LamportTime(pub u64);

impl LamportTime {
    pub(super) fn read(reader: &mut Reader, field: &'static str) -> Result<LamportTime, WireError> {
        reader.uint(field).map(LamportTime)
    }
}

impl std::fmt::Display for LamportTime {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}
