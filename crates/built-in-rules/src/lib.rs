//! Lists the built-in rules for sentences, severities, states and relations.
//! `released/path_syntax.rs` in `tidings-rules` describes their syntax, which is faster than that of users' rules.
//!
//! Each source keeps its rules in `summary_rules.json` in its own folder. `generated/` has symbolic links to those,
//! so that `cargo vendor` copies them with this crate.
//!
//! An edit of a rule recompiles every crate that depends on this one. So only the agent and the command line do, and they
//! hand the rules to the others. The tests of other crates get them from `tidings-fixtures`.
//!
//! # Invariants
//!
//! - Only `agent` and `tidings` depend on this crate in the workspace. For other programs, a default feature of `event`
//!   and `client` adds it, because the released methods `Event::summary` and `DescribedEvent::describe` take no rules.

mod generated;

use std::sync::LazyLock;

use tidings_rules::RuleFiles;
pub use tidings_rules::{Facts, Rules, Summary};

/// The rules of all sources, and of tidings itself.
pub fn rules() -> &'static Rules {
    static FILES: RuleFiles = RuleFiles::new(generated::FILES);
    static RULES: LazyLock<Rules> = LazyLock::new(|| Rules::new(&FILES));
    &RULES
}
