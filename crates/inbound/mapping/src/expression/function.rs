//! The functions of expressions: CEL's standard ones, some of its extension for strings, and a few of our own.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use super::budget::{Budget, Evaluated, Problem};
use super::value::Value;
use crate::text::{camel_case, digest, end_of_chars};

/// Characters of an abbreviated commit, as Git shows it.
const SHORT_CHARS: usize = 7;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Function {
    Camel,
    Contains,
    Double,
    EndsWith,
    FirstLine,
    Hash,
    Int,
    Join,
    LowerAscii,
    Replace,
    Short,
    Size,
    Split,
    StartsWith,
    String,
    Substring,
    Trim,
    TrimPrefix,
    UpperAscii,
}

/// Name, number of arguments including the target, and usage.
pub(super) const FUNCTIONS: [(Function, &str, RangeInclusive<usize>, &str); 19] = [
    (Function::Camel, "camel", 1..=1, "text.camel()"),
    (Function::Contains, "contains", 2..=2, "text.contains(text)"),
    (Function::Double, "double", 1..=1, "double(number or text)"),
    (Function::EndsWith, "endsWith", 2..=2, "text.endsWith(text)"),
    (Function::FirstLine, "firstLine", 1..=1, "text.firstLine()"),
    (Function::Hash, "hash", 1..=1, "hash(value)"),
    (Function::Int, "int", 1..=1, "int(number or text)"),
    (Function::Join, "join", 2..=2, "list.join(text)"),
    (
        Function::LowerAscii,
        "lowerAscii",
        1..=1,
        "text.lowerAscii()",
    ),
    (
        Function::Replace,
        "replace",
        3..=3,
        "text.replace(old, new)",
    ),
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
    (
        Function::UpperAscii,
        "upperAscii",
        1..=1,
        "text.upperAscii()",
    ),
];

impl Function {
    pub(super) fn apply<'a>(
        self,
        arguments: &[Value<'a>],
        budget: &Budget,
    ) -> Evaluated<'a, Value<'a>> {
        use Value::{Bool, Double, Int, List, Map, Text};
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
            (Function::Size, [List(members) | Map(members)]) => {
                Int(members.all(budget)?.len() as i64)
            }
            (Function::Hash, [value]) => {
                Value::text(digest(value.clone().into_text(budget)?.as_bytes()))
            }
            (Function::String, [value]) => Text(value.clone().into_text(budget)?),
            (Function::Int, [Int(number)]) => Int(*number),
            (Function::Int, [Double(number, _)]) if number.abs() < i64::MAX as f64 => {
                Int(*number as i64)
            }
            (Function::Int, [Text(text)]) => {
                Int(text.parse().map_err(|_| not_a("an integer", text))?)
            }
            (Function::Double, [Int(number)]) => Double(*number as f64, None),
            (Function::Double, [number @ Double(..)]) => number.clone(),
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
pub(super) fn part_of<'a>(text: &Cow<'a, str>, part: impl Fn(&str) -> &str) -> Value<'a> {
    match text {
        Cow::Borrowed(text) => Value::text(part(text)),
        Cow::Owned(text) => Value::text(part(text).to_owned()),
    }
}

fn not_a(expected: &str, text: &str) -> Problem<'static> {
    Problem::Invalid(format!(
        "{:?} is not {expected}",
        &text[..end_of_chars(text, 64)]
    ))
}
