//! The part of an expression that single texts outside the payload decide.

use std::borrow::Cow;

use super::check::Check;
use super::operand::{Value, Variable};
use super::plan::Plan;
use crate::group_field::GroupField;

/// An expression as tests of fields, which an index applies once to each distinct value. Evaluate it with three-valued
/// logic: if the tree is true, the expression matches the event; if it is false, it does not.
#[derive(Clone, Debug)]
pub enum FieldCondition<'a> {
    /// True if it is empty.
    All(Vec<FieldCondition<'a>>),
    /// False if it is empty.
    Any(Vec<FieldCondition<'a>>),
    /// The topic, type, namespace, source, key, sender or publisher passes the test.
    Test(GroupField, TextTest<'a>),
    /// Only the event itself can decide.
    Unknown,
}

/// A comparison of a field with literals, such as `Key.startsWith("web")`.
#[derive(Clone, Copy, Debug)]
pub struct TextTest<'a> {
    check: &'a Check,
    wanted: bool,
}

impl<'a> FieldCondition<'a> {
    pub(super) fn of(plan: &'a Plan) -> FieldCondition<'a> {
        let of_each = |parts: &'a [Plan]| parts.iter().map(FieldCondition::of).collect();
        match plan {
            Plan::All(parts) => FieldCondition::All(of_each(parts)),
            Plan::Any(parts) => FieldCondition::Any(of_each(parts)),
            Plan::Check(check, wanted) if check.0.path.steps().is_empty() => {
                let field = match check.0.variable {
                    Variable::Topic => GroupField::Topic,
                    Variable::Type => GroupField::Type,
                    Variable::Namespace => GroupField::Namespace,
                    Variable::Source => GroupField::Source,
                    Variable::Key => GroupField::Key,
                    Variable::Node => GroupField::Sender,
                    Variable::Publisher => GroupField::Publisher,
                    _ => return FieldCondition::Unknown,
                };
                let (check, wanted) = (&check.1, *wanted);
                FieldCondition::Test(field, TextTest { check, wanted })
            }
            _ => FieldCondition::Unknown,
        }
    }

    pub(super) fn has_test(&self) -> bool {
        match self {
            FieldCondition::All(parts) | FieldCondition::Any(parts) => {
                parts.iter().any(FieldCondition::has_test)
            }
            FieldCondition::Test(..) => true,
            FieldCondition::Unknown => false,
        }
    }
}

impl TextTest<'_> {
    /// Whether a field with this text passes.
    pub fn accepts(&self, text: &str) -> bool {
        self.check.apply(&Value::Text(Cow::Borrowed(text))) == Some(self.wanted)
    }
}
