//! The values that [direct evaluation](super::direct) reads from an event.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::fmt;

use tidings_encoding::EventView;
use tidings_encoding::{fields_of, items_of, string_of};
use tidings_expression::{PayloadPath, Step};

/// A variable and a path into it: `Key`, `Payload.Job.ID`, `task.Failed`.
#[derive(Clone, Debug)]
pub(super) struct Operand {
    /// As the filter names the variable.
    pub(super) name: String,
    pub(super) variable: Variable,
    pub(super) path: PayloadPath,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Variable {
    Topic,
    Type,
    Key,
    Namespace,
    FilterKeys,
    Index,
    Id,
    Time,
    Node,
    Source,
    Publisher,
    Payload,
    /// The first or second variable of the innermost loop.
    OfLoop(usize),
}

/// The fields of an event beside its payload, and their JSON names in the same order.
pub(super) const FIELDS: [Variable; 11] = [
    Variable::Topic,
    Variable::Type,
    Variable::Key,
    Variable::Namespace,
    Variable::FilterKeys,
    Variable::Index,
    Variable::Id,
    Variable::Time,
    Variable::Node,
    Variable::Source,
    Variable::Publisher,
];
pub(super) const FIELD_NAMES: [&str; 11] = [
    "Topic",
    "Type",
    "Key",
    "Namespace",
    "FilterKeys",
    "Index",
    "Id",
    "Time",
    "Node",
    "Source",
    "Publisher",
];

/// The name of the payload, and its position in the scope. The variables of loops follow it.
pub(super) const PAYLOAD: &str = "Payload";
pub(super) const PAYLOAD_POSITION: usize = 0;

/// A value of an event, or a literal.
#[derive(Clone, Debug)]
pub(super) enum Value<'a> {
    Null,
    Bool(bool),
    /// CEL compares `int` and `uint` by their values.
    Integer(i128),
    Float(f64),
    Text(Cow<'a, str>),
    /// The JSON text of a list.
    List(&'a str),
    /// The JSON text of an object.
    Object(&'a str),
}

impl Variable {
    /// `items` are the values of the innermost loop's variables.
    #[inline]
    pub(super) fn read<'a>(self, event: &EventView<'a>, items: &[Value<'a>]) -> Option<Value<'a>> {
        Some(match self {
            Variable::Payload => Value::of_json(event.payload())?,
            Variable::Topic => Value::Text(event.topic()),
            Variable::Type => Value::Text(event.type_()),
            Variable::Key => Value::Text(event.key()),
            Variable::Namespace => Value::Text(event.namespace()),
            Variable::FilterKeys => Value::List(event.filter_keys_json()),
            Variable::Index => Value::Integer(
                i64::try_from(event.index().get())
                    .unwrap_or(i64::MAX)
                    .into(),
            ),
            Variable::Id => Value::Text(event.id()),
            Variable::Time => Value::Text(event.time().to_string().into()),
            Variable::Node => Value::Text(event.node()),
            Variable::Source => Value::Text(event.source()),
            Variable::Publisher => Value::Text(event.publisher()),
            Variable::OfLoop(position) => items.get(position)?.clone(),
        })
    }
}

impl Operand {
    /// `None` if the event has no such value. `items` are the values of the innermost loop's variables.
    pub(super) fn read<'a>(&self, event: &EventView<'a>, items: &[Value<'a>]) -> Option<Value<'a>> {
        let root = match self.variable {
            Variable::Payload => return Value::of_json(self.path.find(event.payload())?),
            variable => variable.read(event, items)?,
        };
        match root {
            _ if self.path.steps().is_empty() => Some(root),
            Value::List(json) | Value::Object(json) => Value::of_json(self.path.find(json)?),
            _ => None,
        }
    }

    pub(super) fn is_in_payload(&self) -> bool {
        self.variable == Variable::Payload
    }

    /// The names of the fields on its path.
    pub(super) fn field_names(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.path.steps().iter().filter_map(Step::name)
    }

    /// Whether its value is written in the event as a string, and is among the searched texts.
    pub(super) fn is_searched(&self) -> bool {
        !matches!(self.variable, Variable::Time | Variable::Publisher)
    }
}

impl fmt::Display for Operand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        self.path
            .steps()
            .iter()
            .try_for_each(|step| write!(f, "{step}"))
    }
}

impl<'a> Value<'a> {
    /// `None` if the text is not a value of JSON.
    pub(super) fn of_json(json: &'a str) -> Option<Value<'a>> {
        Some(match json.as_bytes().first()? {
            b'"' => Value::Text(string_of(json)?),
            b'{' => Value::Object(json),
            b'[' => Value::List(json),
            b'n' => Value::Null,
            b't' => Value::Bool(true),
            b'f' => Value::Bool(false),
            _ => {
                let signed = json.parse::<i64>().map(i128::from);
                match signed.or_else(|_| json.parse::<u64>().map(i128::from)) {
                    Ok(integer) => Value::Integer(integer),
                    Err(_) => Value::Float(json.parse().ok()?),
                }
            }
        })
    }

    /// The order of this value and a literal. `None` if their types differ.
    pub(super) fn compare(&self, literal: &Value<'_>) -> Option<Ordering> {
        match (self, literal) {
            (Value::Integer(a), Value::Integer(b)) => Some(a.cmp(b)),
            (Value::Integer(a), Value::Float(b)) => (*a as f64).partial_cmp(b),
            (Value::Float(a), Value::Integer(b)) => a.partial_cmp(&(*b as f64)),
            (Value::Float(a), Value::Float(b)) => a.partial_cmp(b),
            (Value::Text(a), Value::Text(b)) => Some((**a).cmp(b)),
            (Value::Bool(a), Value::Bool(b)) => Some(a.cmp(b)),
            _ => None,
        }
    }

    pub(super) fn equals(&self, literal: &Value<'_>) -> bool {
        matches!((self, literal), (Value::Null, Value::Null))
            || self.compare(literal) == Some(Ordering::Equal)
    }

    /// CEL's `int(value)`. `None` is an error.
    pub(super) fn to_int(&self) -> Option<Value<'static>> {
        let integer: i64 = match self {
            Value::Integer(integer) => (*integer).try_into().ok()?,
            Value::Float(float) if float.abs() < i64::MAX as f64 => *float as i64,
            Value::Text(text) => text.parse().ok()?,
            _ => return None,
        };
        Some(Value::Integer(integer.into()))
    }

    /// CEL's `double(value)`. `None` is an error.
    pub(super) fn to_double(&self) -> Option<Value<'static>> {
        Some(Value::Float(match self {
            Value::Integer(integer) => *integer as f64,
            Value::Float(float) => *float,
            Value::Text(text) => text.parse().ok()?,
            _ => return None,
        }))
    }

    /// CEL's `size(value)`. `None` is an error.
    pub(super) fn size(&self) -> Option<Value<'static>> {
        let size = match self {
            Value::Text(text) => text.chars().count(),
            Value::List(json) => items_of(json).count(),
            // Of fields with the same name, a decoder keeps one.
            Value::Object(json) => fields_of(json)
                .map(|(name, _)| name)
                .collect::<BTreeSet<_>>()
                .len(),
            _ => return None,
        };
        Some(Value::Integer(size as i128))
    }

    pub(super) fn as_text(&self) -> Option<&str> {
        match self {
            Value::Text(text) => Some(text),
            _ => None,
        }
    }
}
