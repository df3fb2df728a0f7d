//! Lists the built-in rules for sentences, severities, states and relations. `docs/severity.md` describes their language.
//!
//! Each source keeps its rules in `summary_rules.json` in its own folder. `generated/` has symbolic links to those,
//! so that `cargo vendor` copies them with this crate.
//!
//! This crate is only data and has no dependencies, so `tidings-event` can read it. That has two reasons: the released
//! method `Event::summary` takes no rules, and no server, relay or client can get rules that lack those of a source.

mod generated;

pub use generated::FILES;
