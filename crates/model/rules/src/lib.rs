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
//! expressions (`cel/`), as `docs/reference/severity.md` teaches them. The built-in rules and the `released`
//! syntax have paths instead (`field_path`). Both read payloads as text, and decode only the values that they name.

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
