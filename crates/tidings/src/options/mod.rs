//! Options and argument types that several verbs share.

pub mod connection;
pub mod description_file;
pub mod moment;
pub mod selection;
pub mod start;
pub mod stated_severity;
pub mod time_span;
