//! The comparisons of one value with literals, with the results of the interpreter.

use std::cmp::Ordering;

use regex::Regex;

use super::operand::Value;
use tidings_encoding::{fields_of, items_of, string_of};

/// A test of a value `x`.
#[derive(Clone, Debug)]
pub(super) enum Check {
    /// `x == 1`, `x in [1, 2]`.
    OneOf(Vec<Value<'static>>),
    /// `x < 1`.
    Order(Order, Value<'static>),
    /// `x.startsWith("a")`, and its like.
    Part(Place, String),
    /// `x.matches("a")`.
    Matches(Regex),
    /// `has(x.a)`.
    Has(String),
    /// `"a" in x`.
    Includes(String),
    /// `x` itself, as a condition.
    IsTrue,
    /// A check of `int(x)`.
    OfInt(Box<Check>),
    /// A check of `double(x)`.
    OfDouble(Box<Check>),
    /// A check of `size(x)`.
    OfSize(Box<Check>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    Less,
    AtMost,
    AtLeast,
    Greater,
}

/// Where a text has another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    Start,
    End,
    Anywhere,
}

impl Check {
    /// `None` if the value has the wrong type, which is an error in CEL.
    pub(super) fn apply(&self, value: &Value<'_>) -> Option<bool> {
        Some(match (self, value) {
            (Check::OneOf(literals), _) => literals.iter().any(|literal| value.equals(literal)),
            (Check::Order(order, literal), _) => order.accepts(value.compare(literal)?),
            (Check::Part(Place::Start, part), Value::Text(text)) => text.starts_with(part.as_str()),
            (Check::Part(Place::End, part), Value::Text(text)) => text.ends_with(part.as_str()),
            (Check::Part(Place::Anywhere, part), Value::Text(text)) => text.contains(part.as_str()),
            (Check::Matches(pattern), Value::Text(text)) => pattern.is_match(text),
            (Check::Has(wanted) | Check::Includes(wanted), Value::Object(json)) => {
                fields_of(json).any(|(name, _)| name == **wanted)
            }
            (Check::Includes(wanted), Value::List(json)) => {
                let mut texts = items_of(json).filter_map(string_of);
                texts.any(|text| text == **wanted)
            }
            (Check::IsTrue, Value::Bool(value)) => *value,
            (Check::OfInt(check), _) => check.apply(&value.to_int()?)?,
            (Check::OfDouble(check), _) => check.apply(&value.to_double()?)?,
            (Check::OfSize(check), _) => check.apply(&value.size()?)?,
            _ => return None,
        })
    }

    /// Texts of which a value that passes has one, as a string or a name. With each, whether it is at the start and at the
    /// end. `None` if there are no such texts.
    pub(super) fn texts(&self) -> Option<Vec<(&str, bool, bool)>> {
        match self {
            Check::OneOf(literals) => {
                let texts = literals.iter().map(|it| Some((it.as_text()?, true, true)));
                texts.collect()
            }
            Check::Part(place, part) => {
                Some(vec![(part, *place == Place::Start, *place == Place::End)])
            }
            Check::Has(text) | Check::Includes(text) => Some(vec![(text, true, true)]),
            Check::Order(..)
            | Check::Matches(_)
            | Check::IsTrue
            | Check::OfInt(_)
            | Check::OfDouble(_)
            | Check::OfSize(_) => None,
        }
    }
}

impl Order {
    fn accepts(self, ordering: Ordering) -> bool {
        match self {
            Order::Less => ordering.is_lt(),
            Order::AtMost => ordering.is_le(),
            Order::AtLeast => ordering.is_ge(),
            Order::Greater => ordering.is_gt(),
        }
    }

    /// The order with swapped operands.
    pub(super) fn reversed(self) -> Order {
        match self {
            Order::Less => Order::Greater,
            Order::AtMost => Order::AtLeast,
            Order::AtLeast => Order::AtMost,
            Order::Greater => Order::Less,
        }
    }

    pub(super) fn symbol(self) -> &'static str {
        match self {
            Order::Less => "<",
            Order::AtMost => "<=",
            Order::AtLeast => ">=",
            Order::Greater => ">",
        }
    }
}

impl Place {
    pub(super) fn function(self) -> &'static str {
        match self {
            Place::Start => "startsWith",
            Place::End => "endsWith",
            Place::Anywhere => "contains",
        }
    }
}
