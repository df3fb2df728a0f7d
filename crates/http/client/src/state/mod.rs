//! Reads, changes and watches the state.

pub(crate) mod at;
pub(crate) mod entry;
pub(crate) mod list;
pub(crate) mod watch;
