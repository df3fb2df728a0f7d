//! What rules derive from an event, and links to other systems.
//!
//! ```text
//! built-in rules ─────┐                          ┌─▶ Severity, subject, node, ObjectStatus, Relation
//!                     ├─▶ Rule ─▶ Rules ─▶ Facts ┤
//! registered types ───┘                          └─▶ Summary ─▶ Description
//! ```
//!
//! [`Rules`] combines the built-in rules of the sources with the [`Rule`] of each registered type. This crate knows no
//! source: a program creates its first `Rules` from [`RuleFiles`], and passes them to everything that needs them.
//!
//! A rule is a tree of parts (`part`), which `rule_parser` builds and `scope` applies to an event. Its leaves are
//! expressions (`cel/`), as `docs/reference/details/rules.md` teaches them. The built-in rules and the `released`
//! syntax have paths instead (`field_path`). Both read payloads as text, and decode only the values that they name.
//!
//! A built-in file can have two further lists, on which no search index depends. `rollouts` marks the events that begin
//! and end a rollout, and `objects` says what the health of an object follows from (`ObjectTraits`). `EventCluster`
//! names the followed cluster of an event, and `LinkTemplate` fills links to other tools.
//!
//! # Invariants
//!
//! - `Rules` has no default. Whatever depends on rules takes them as an argument; `Rules::none()` is for code whose
//!   results cannot depend on any.
//! - No two files have a rule for the same topic and type. The fingerprint of a file is the same in every version of
//!   tidings, because stored search indexes contain it.
//! - The syntax of a rule is decided once, when the rule is registered, and is stored in its `StoredRule`. Servers and
//!   relays of released versions cannot evaluate CEL, so they get only the fixed texts of such a rule.
//! - An event without rules gets a `DefaultSentence`, which is not part of any fingerprint. Searches match a form of
//!   that sentence that consists only of whole words of the event, because every search index has those words.
//! - A placeholder that computes its value can add any word to a sentence. So the search index never rules out the
//!   events of such a rule.
//! - The work for one result is proportional to the size of the event. Expressions have a budget, and paths a limit on
//!   their names.

mod applied_rules;
mod built_in;
mod cel;
mod cluster;
mod default_sentence;
mod facts;
mod field_path;
mod json_value;
mod links;
mod object_status;
mod object_traits;
mod part;
mod relation;
mod released;
mod rollout;
mod rule;
mod rule_error;
mod rule_parser;
mod rule_set;
mod scope;
mod sentence;
mod template;
mod value_text;

pub use applied_rules::AppliedRules;
pub use built_in::RuleFiles;
pub use cluster::EventCluster;
pub use default_sentence::DefaultSentence;
pub use facts::Facts;
pub use links::link_error::LinkError;
pub use links::link_template::LinkTemplate;
pub use object_status::{ObjectStatus, Phase};
pub use object_traits::{Instances, ObjectTraits, Workload};
pub use relation::Relation;
pub use released::StoredRule;
pub use rule::Rule;
pub use rule_error::RuleError;
pub use rule_set::{CurrentRules, Rules};
pub use sentence::Summary;
