//! The verbs that describe this program.

pub mod completions;
pub mod man;
pub mod version;
