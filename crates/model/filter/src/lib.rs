//! Selects events for a reader: by topic, namespace, severity, values, an expression or a search.
//!
//! It also names the groups of a count. An expression whose cost could grow faster than its event is rejected.
//!
//! A plan decides comparisons with literals directly on the text of an event, and the evaluator decides the rest. A
//! property test compares the two.
//!
//! # Invariants
//!
//! - A subscription gets events about incidents only if its filter names their topic (`IncidentSelection`). Each of
//!   these events is alone in its frame, so the server can still send all other frames to a subscriber of `*` without
//!   parsing them.

mod condition;
mod expression;
mod filter;
mod frame_filter;
mod group_field;
mod needle;
mod search;
mod topic_set;
mod value_filter;

pub use condition::{Attribute, Condition};
pub use expression::{Expression, ExpressionError, FieldCondition, Obstacle, TextTest};
pub use filter::{Filter, IncidentSelection};
pub use group_field::{GroupField, GroupFieldError};
pub use needle::{Needle, fold_case};
pub use search::{SearchError, searched_texts};
pub use tidings_encoding::{NamespaceSet, Selected, Visibility};
/// Every [`Filter`] needs them.
pub use tidings_rules::Rules;
pub use topic_set::TopicSet;
pub use value_filter::{ValueFilter, ValueFilterError};
