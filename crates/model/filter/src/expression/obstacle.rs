//! Explains why an expression cannot match an event, and how to write it instead.

use std::fmt;

use super::check::Check;
use super::operand::{Operand, Value};

/// How many characters of an event's value, or of the interpreter's error, a sentence repeats.
const VALUE_CHARS_MAX: usize = 40;
const ERROR_CHARS_MAX: usize = 200;

/// Why an expression cannot be evaluated for an event, or compares values that are never equal. It is displayed as one
/// sentence with cause and remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The event has no value at this path.
    MissingField(String),
    /// A value has another type than the expression expects. Contains the sentence.
    WrongType(String),
    /// Any other reason. Contains the sentence.
    Other(String),
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obstacle::MissingField(path) => write!(
                f,
                "the field {path} is missing: compare its spelling and case with an event, or test for it with has()"
            ),
            Obstacle::WrongType(sentence) | Obstacle::Other(sentence) => f.write_str(sentence),
        }
    }
}

impl Obstacle {
    /// The obstacle for a check that did not have the wanted result. `None` if the types fit.
    pub(super) fn of_check(
        operand: &Operand,
        check: &Check,
        value: &Value<'_>,
    ) -> Option<Obstacle> {
        let is_error = check.apply(value).is_none();
        // Payloads use null for an absent value.
        if matches!(value, Value::Null) {
            return is_error.then(|| Obstacle::MissingField(operand.to_string()));
        }
        let example = Value::Text("".into());
        let (expected, rest) = match check {
            // CEL makes this false, not an error.
            Check::OneOf(literals) => {
                let fits =
                    |it: &Value<'_>| matches!(it, Value::Null) || value.compare(it).is_some();
                let first = literals.first().filter(|_| !literals.iter().any(fits))?;
                let list: Vec<_> = literals.iter().map(source_of).collect();
                match &*list {
                    [only] => (first, format!(" == {only}")),
                    _ => (first, format!(" in [{}]", list.join(", "))),
                }
            }
            _ if !is_error => return None,
            Check::Order(order, literal) => (
                literal,
                format!(" {} {}", order.symbol(), source_of(literal)),
            ),
            Check::Part(place, part) => {
                (&example, format!(".{}({})", place.function(), quoted(part)))
            }
            Check::Matches(pattern) => {
                (&example, format!(".matches({})", quoted(pattern.as_str())))
            }
            Check::OfInt(_) | Check::OfDouble(_) => {
                return Some(Obstacle::of_conversion(operand, check, value));
            }
            Check::OfSize(_) => {
                return Some(Obstacle::WrongType(match value.size() {
                    Some(_) => format!(
                        "size({operand}) is a number, but the filter expects another type: compare it with a number"
                    ),
                    None => format!(
                        "{operand} is {}, which has no size: compare it as {}",
                        describe(value),
                        kind_of(value)
                    ),
                }));
            }
            Check::IsTrue => (&Value::Bool(true), String::new()),
            Check::Has(_) | Check::Includes(_) => return Some(Obstacle::of_loop(operand, value)),
        };
        let mut remedy = match conversion(value, expected) {
            Some(function) => format!("write {function}({operand}){rest}"),
            None if matches!(value, Value::List(_) | Value::Object(_)) => {
                "compare a value inside it, or loop over it with exists".to_owned()
            }
            None => format!("compare it with {}", kind_of(value)),
        };
        if let (Value::Text(_), Check::OneOf(literals)) = (value, check)
            && let [only] = &**literals
        {
            remedy += &format!(", or {operand} == {}", quoted(&source_of(only)));
        }
        if operand.is_in_payload() && conversion(value, expected).is_some_and(|it| it != "string") {
            remedy += " (tidings emit stores all values as strings, tidings publish --payload keeps their types)";
        }
        Some(Obstacle::WrongType(format!(
            "{operand} is {}, but the filter expects {}: {remedy}",
            describe(value),
            kind_of(expected)
        )))
    }

    /// The obstacle for a check of `int(operand)` or `double(operand)` that is an error.
    fn of_conversion(operand: &Operand, check: &Check, value: &Value<'_>) -> Obstacle {
        let (function, converted) = match check {
            Check::OfInt(_) => ("int", value.to_int()),
            _ => ("double", value.to_double()),
        };
        let found = describe(value);
        Obstacle::WrongType(match (converted, value.to_double()) {
            (Some(_), _) => format!(
                "{function}({operand}) is a number, but the filter expects another type: compare it with a number"
            ),
            (None, Some(_)) => {
                format!("{operand} is {found}, which int() cannot convert: write double({operand})")
            }
            (None, None) => format!(
                "{operand} is {found}, which {function}() cannot convert: compare it as {}",
                kind_of(value)
            ),
        })
    }

    /// The obstacle for a value that should have items or fields.
    pub(super) fn of_loop(operand: &Operand, value: &Value<'_>) -> Obstacle {
        Obstacle::WrongType(match value {
            Value::Null => return Obstacle::MissingField(operand.to_string()),
            Value::List(_) => format!(
                "{operand} is a list, but the filter expects an object: test its items, as in {operand}.exists(item, item == 1)"
            ),
            _ => format!(
                "{operand} is {}, but the filter expects an object or a list: compare the value itself",
                describe(value)
            ),
        })
    }

    /// The obstacle for an error of the interpreter, which may quote the event.
    pub(super) fn of_error(error: &str) -> Obstacle {
        let chars = error.chars().take(ERROR_CHARS_MAX);
        let detail: String = chars
            .map(|it| if it.is_control() { ' ' } else { it })
            .collect();
        Obstacle::Other(format!(
            "the filter cannot be evaluated ({detail}): compare the types of its fields with an event, and convert them with int(), double() or string()"
        ))
    }
}

/// The CEL function that gives a value the type of `expected`.
fn conversion(value: &Value<'_>, expected: &Value<'_>) -> Option<&'static str> {
    match (value, expected) {
        (Value::Text(text), Value::Integer(_)) if text.parse::<i64>().is_ok() => Some("int"),
        (Value::Text(text), Value::Integer(_) | Value::Float(_)) => text
            .parse::<f64>()
            .is_ok_and(f64::is_finite)
            .then_some("double"),
        (Value::Text(text), Value::Bool(_)) => text.parse::<bool>().is_ok().then_some("bool"),
        (Value::Integer(_) | Value::Float(_), Value::Text(_)) => Some("string"),
        _ => None,
    }
}

fn kind_of(value: &Value<'_>) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Integer(_) | Value::Float(_) => "a number",
        Value::Text(_) => "a string",
        Value::List(_) => "a list",
        Value::Object(_) => "an object",
    }
}

/// `the string "7"`.
fn describe(value: &Value<'_>) -> String {
    match value {
        Value::Text(text) => {
            let shown: String = text.chars().take(VALUE_CHARS_MAX).collect();
            let mark = if shown.len() < text.len() { "…" } else { "" };
            format!("the string {:?}", shown + mark)
        }
        Value::Integer(_) | Value::Float(_) => format!("the number {}", source_of(value)),
        Value::Bool(value) => format!("the boolean {value}"),
        _ => kind_of(value).to_owned(),
    }
}

/// A literal as it is written in a filter.
fn source_of(literal: &Value<'_>) -> String {
    match literal {
        Value::Null => "null".to_owned(),
        Value::Bool(value) => value.to_string(),
        Value::Integer(number) => number.to_string(),
        Value::Float(number) => format!("{number:?}"),
        Value::Text(text) => quoted(text),
        Value::List(json) | Value::Object(json) => (*json).to_owned(),
    }
}

fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}
