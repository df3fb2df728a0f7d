//! openraft's two storage interfaces, on the files of `tidings-store`: the log and the state machine.

pub(crate) mod compressions;
pub(crate) mod compressor;
pub(crate) mod log;
pub(crate) mod machine;
mod partial_snapshot;
pub(crate) mod pinned;
pub(crate) mod purger;
pub(crate) mod save_schedule;
pub(crate) mod tiers;
