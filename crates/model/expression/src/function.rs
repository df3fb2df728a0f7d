//! The functions of expressions: CEL's standard ones, some of its extension for strings, and a few of our own.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use crate::budget::{Budget, Evaluated, Problem};
use crate::forms::{escape_json, escape_rison, first_sentence_of, host_of, message_of};
use crate::text::{camel_case, digest, end_of_chars, escaped_len};
use crate::time::{shift, unix_millis};
use crate::value::{Reading, Value};
use tidings_encoding::beginning;

/// Characters of an abbreviated commit, as Git shows it.
const SHORT_CHARS: usize = 7;

/// A function whose arguments are ordinary values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // `docs/reference/expressions.md` describes each
pub enum Function {
    Bool,
    Bytes,
    Camel,
    Contains,
    Double,
    Dyn,
    EndsWith,
    EscapeJson,
    EscapeRison,
    FirstLine,
    FirstSentence,
    Hash,
    Host,
    Int,
    Join,
    LowerAscii,
    Message,
    Replace,
    Shift,
    Short,
    Size,
    Split,
    StartsWith,
    String,
    Substring,
    Trim,
    TrimPrefix,
    Type,
    Uint,
    UnixMillis,
    UpperAscii,
}

/// What a function gives, whatever its arguments are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResultKind {
    /// True or false.
    Bool,
    /// A number of any type.
    Number,
    /// A string, or bytes.
    Text,
    /// A list.
    List,
    /// A type.
    Type,
    /// Its argument.
    Any,
}

/// Name, number of arguments including the target, and usage.
pub(crate) const FUNCTIONS: &[(Function, &str, RangeInclusive<usize>, &str)] = &[
    (Function::Bool, "bool", 1..=1, "bool(text)"),
    (Function::Bytes, "bytes", 1..=1, "bytes(text)"),
    (Function::Camel, "camel", 1..=1, "text.camel()"),
    (Function::Contains, "contains", 2..=2, "text.contains(text)"),
    (Function::Double, "double", 1..=1, "double(number or text)"),
    (Function::Dyn, "dyn", 1..=1, "dyn(value)"),
    (Function::EndsWith, "endsWith", 2..=2, "text.endsWith(text)"),
    (
        Function::EscapeJson,
        "escapeJson",
        1..=1,
        "value.escapeJson()",
    ),
    (
        Function::EscapeRison,
        "escapeRison",
        1..=1,
        "value.escapeRison()",
    ),
    (Function::FirstLine, "firstLine", 1..=1, "text.firstLine()"),
    (
        Function::FirstSentence,
        "firstSentence",
        1..=1,
        "text.firstSentence()",
    ),
    (Function::Hash, "hash", 1..=1, "hash(value)"),
    (Function::Host, "host", 1..=1, "text.host()"),
    (Function::Int, "int", 1..=1, "int(number or text)"),
    (Function::Join, "join", 2..=2, "list.join(text)"),
    (
        Function::LowerAscii,
        "lowerAscii",
        1..=1,
        "text.lowerAscii()",
    ),
    (Function::Message, "message", 1..=1, "text.message()"),
    (
        Function::Replace,
        "replace",
        3..=3,
        "text.replace(old, new)",
    ),
    (Function::Shift, "shift", 2..=2, "time.shift(duration)"),
    (Function::Short, "short", 1..=1, "text.short()"),
    (Function::Size, "size", 1..=1, "size(text, list or object)"),
    (Function::Split, "split", 2..=2, "text.split(text)"),
    (
        Function::StartsWith,
        "startsWith",
        2..=2,
        "text.startsWith(text)",
    ),
    (Function::String, "string", 1..=1, "string(value)"),
    (
        Function::Substring,
        "substring",
        2..=3,
        "text.substring(start, end)",
    ),
    (Function::Trim, "trim", 1..=1, "text.trim()"),
    (
        Function::TrimPrefix,
        "trimPrefix",
        2..=2,
        "text.trimPrefix(text)",
    ),
    (Function::Type, "type", 1..=1, "type(value)"),
    (Function::Uint, "uint", 1..=1, "uint(number or text)"),
    (
        Function::UnixMillis,
        "unixMillis",
        1..=1,
        "time.unixMillis()",
    ),
    (
        Function::UpperAscii,
        "upperAscii",
        1..=1,
        "text.upperAscii()",
    ),
];

impl Function {
    /// The kind of its result.
    pub fn result(self) -> ResultKind {
        match self {
            Function::Bool | Function::Contains | Function::EndsWith | Function::StartsWith => {
                ResultKind::Bool
            }
            Function::Double
            | Function::Int
            | Function::Size
            | Function::Uint
            | Function::UnixMillis => ResultKind::Number,
            Function::Bytes
            | Function::Camel
            | Function::EscapeJson
            | Function::EscapeRison
            | Function::FirstLine
            | Function::FirstSentence
            | Function::Hash
            | Function::Host
            | Function::Join
            | Function::LowerAscii
            | Function::Message
            | Function::Replace
            | Function::Shift
            | Function::Short
            | Function::String
            | Function::Substring
            | Function::Trim
            | Function::TrimPrefix
            | Function::UpperAscii => ResultKind::Text,
            Function::Split => ResultKind::List,
            Function::Type => ResultKind::Type,
            Function::Dyn => ResultKind::Any,
        }
    }

    /// Whether its result can need a multiple of the memory of its arguments.
    pub fn can_grow(self) -> bool {
        matches!(
            self,
            Function::EscapeJson
                | Function::EscapeRison
                | Function::Join
                | Function::Replace
                | Function::Split
        )
    }

    /// For the other functions, a field that is null counts as missing.
    pub(crate) fn accepts_null(self) -> bool {
        matches!(self, Function::Dyn | Function::Type)
    }

    pub(crate) fn apply<'a>(
        self,
        arguments: &[Value<'a>],
        budget: &Budget,
        reading: Reading,
    ) -> Evaluated<'a, Value<'a>> {
        use Value::{Bool, Bytes, Double, Int, List, Map, Null, Text, Uint};
        let is_decoded = reading == Reading::Decoded;
        let offset =
            |text: &str, chars: i64| end_of_chars(text, usize::try_from(chars).unwrap_or(0));
        Ok(match (self, arguments) {
            (Function::Camel, [Text(text)]) => Value::text(camel_case(text)),
            (Function::Contains, [Text(text), Text(part)]) => Bool(text.contains(&**part)),
            (Function::EndsWith, [Text(text), Text(part)]) => Bool(text.ends_with(&**part)),
            (Function::StartsWith, [Text(text), Text(part)]) => Bool(text.starts_with(&**part)),
            (Function::LowerAscii, [Text(text)]) => Value::text(text.to_ascii_lowercase()),
            (Function::UpperAscii, [Text(text)]) => Value::text(text.to_ascii_uppercase()),
            (Function::Trim, [Text(text)]) => part_of(text, str::trim),
            (Function::Short, [Text(text)]) => {
                part_of(text, |it| &it[..end_of_chars(it, SHORT_CHARS)])
            }
            (Function::FirstLine, [Text(text)]) => {
                part_of(text, |it| it.trim().lines().next().unwrap_or_default())
            }
            (Function::FirstSentence, [Text(text)]) => part_of(text, first_sentence_of),
            (Function::Host, [Text(text)]) => part_of(text, host_of),
            (Function::Message, [Text(text)]) => {
                // It searches with a pattern.
                budget.spend(text.len())?;
                Value::text(message_of(text))
            }
            (Function::EscapeJson, [value]) => {
                let text = value.clone().into_text(budget)?;
                budget.copy(escaped_len(&text))?;
                Value::text(escape_json(&text))
            }
            (Function::EscapeRison, [value]) => {
                Value::text(escape_rison(&value.clone().into_text(budget)?))
            }
            (Function::Shift, [Text(time), Text(offset)]) => Value::text(shift(time, offset)?),
            (Function::UnixMillis, [Text(time)]) => Int(unix_millis(time)?),
            (Function::TrimPrefix, [Text(text), Text(prefix)]) => {
                part_of(text, |it| it.strip_prefix(&**prefix).unwrap_or(it))
            }
            (Function::Substring, [Text(text), Int(start)]) => {
                part_of(text, |it| &it[offset(it, *start)..])
            }
            (Function::Substring, [Text(text), Int(start), Int(end)]) => part_of(text, |it| {
                &it[offset(it, *start.min(end))..offset(it, *end)]
            }),
            (Function::Replace, [Text(text), Text(old), Text(new)]) => {
                let count = text.matches(&**old).count();
                budget.spend(count)?;
                budget.copy(count.saturating_mul(new.len()))?;
                Value::text(text.replace(&**old, new))
            }
            (Function::Split, [Text(text), Text(separator)]) if !separator.is_empty() => {
                let parts = text.split(&**separator);
                budget.add_members(parts.clone().count())?;
                Value::list(parts.map(|part| Value::text(part.to_owned())))
            }
            (Function::Join, [List(items), Text(separator)]) => {
                let mut texts = Vec::new();
                for item in items.all(budget)? {
                    let text = item.value().clone().into_text(budget)?;
                    budget.copy(text.len() + separator.len())?;
                    texts.push(text);
                }
                Value::text(texts.join(&**separator))
            }
            (Function::Size, [Text(text)]) => Int(text.chars().count() as i64),
            (Function::Size, [Bytes(bytes)]) => Int(bytes.len() as i64),
            (Function::Size, [Map(fields)]) if is_decoded => {
                Int(fields.distinct(budget)?.len() as i64)
            }
            (Function::Size, [List(members) | Map(members)]) => {
                Int(members.all(budget)?.len() as i64)
            }
            (Function::Hash, [value]) => {
                Value::text(digest(value.clone().into_text(budget)?.as_bytes()))
            }
            (Function::Type, [value]) => Value::Type(value.type_name()),
            (Function::Dyn, [value])
            | (Function::Bool, [value @ Bool(_)])
            | (Function::Bytes, [value @ Bytes(_)])
            | (Function::Double, [value @ Double(..)])
            | (Function::Int, [value @ Int(_)])
            | (Function::Uint, [value @ Uint(_)]) => value.clone(),
            (Function::Bool, [Text(text)]) => match &**text {
                "1" | "t" | "true" | "True" | "TRUE" => Bool(true),
                "0" | "f" | "false" | "False" | "FALSE" => Bool(false),
                _ => return Err(not_a("a boolean", text)),
            },
            (Function::Bytes, [Text(text)]) => Bytes(text.as_bytes().to_vec().into()),
            (Function::String, [Bytes(bytes)]) => match str::from_utf8(bytes) {
                Ok(text) => Value::text(text.to_owned()),
                Err(_) => return Err(not_a("UTF-8", &String::from_utf8_lossy(bytes))),
            },
            (Function::String, [Double(number, _)]) if is_decoded => {
                Value::text(number.to_string())
            }
            (Function::String, [value @ (Null | List(_) | Map(_) | Value::Type(_))])
                if is_decoded =>
            {
                return Err(value.unfit("string() needs a number, a boolean or bytes, not"));
            }
            (Function::String, [value]) => Text(value.clone().into_text(budget)?),
            (Function::Uint, [Int(number)]) if *number >= 0 => Uint(*number as u64),
            (Function::Uint, [Double(number, _)]) if (0.0..u64::MAX as f64).contains(number) => {
                Uint(*number as u64)
            }
            (Function::Uint, [Text(text)]) => Uint(
                text.parse()
                    .map_err(|_| not_a("an unsigned integer", text))?,
            ),
            (Function::Int, [Uint(number)]) if *number <= i64::MAX as u64 => Int(*number as i64),
            (Function::Int, [Double(number, _)]) if number.abs() < i64::MAX as f64 => {
                Int(*number as i64)
            }
            (Function::Int, [Text(text)]) => {
                Int(text.parse().map_err(|_| not_a("an integer", text))?)
            }
            (Function::Double, [Int(number)]) => Double(*number as f64, None),
            (Function::Double, [Uint(number)]) => Double(*number as f64, None),
            (Function::Int | Function::Uint, [Int(_) | Uint(_) | Double(..)]) => {
                let cause = "the number is out of range for this type of integer";
                return Err(Problem::Invalid(cause.to_owned()));
            }
            (Function::Double, [Text(text)]) => {
                Double(text.parse().map_err(|_| not_a("a number", text))?, None)
            }
            _ => {
                let usage = FUNCTIONS
                    .iter()
                    .find(|it| it.0 == self)
                    .map_or("", |it| it.3);
                let kinds: Vec<_> = arguments.iter().map(Value::kind).collect();
                return Err(Problem::Invalid(format!(
                    "{usage} cannot be applied to {}",
                    kinds.join(" and ")
                )));
            }
        })
    }
}

/// A part of a text, which stays borrowed if the text is.
pub(crate) fn part_of<'a>(text: &Cow<'a, str>, part: impl Fn(&str) -> &str) -> Value<'a> {
    match text {
        Cow::Borrowed(text) => Value::text(part(text)),
        Cow::Owned(text) => Value::text(part(text).to_owned()),
    }
}

fn not_a(expected: &str, text: &str) -> Problem<'static> {
    Problem::Invalid(format!("{:?} is not {expected}", beginning(text)))
}
