use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use memchr::memmem::Finder;
use thiserror::Error;

use crate::json_cursor::{JsonCursor, end_of_string};
use crate::json_text::{may_have_optional_escapes, push_json_string};
use crate::new_event::beginning;

/// How long the text of a path may be. This also limits the recursion of [`PayloadPath::find`].
const PATH_BYTES_MAX: usize = 512;

/// The first name of every path.
const ROOT: &str = "Payload";

/// The place of a value in payloads, written as in filters: `Payload.Job.TaskGroups[0].Name`, `Payload.Meta["a.b"]`.
#[derive(Clone)]
pub struct PayloadPath {
    steps: Vec<Step>,
    /// Finds the last name as a JSON string. Payloads without it need not be read.
    last_name: Option<Arc<Finder<'static>>>,
}

/// From an object or a list to one of its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Field(String),
    Item(usize),
}

/// Why a text is not a [`PayloadPath`].
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error(
    "{text:?} is not a path into the payload, because {reason}: write it like Payload.Job.TaskGroups[0].Name or Payload.Meta[\"a.b\"], in at most {PATH_BYTES_MAX} bytes"
)]
pub struct PayloadPathError {
    text: String,
    reason: &'static str,
}

impl PayloadPath {
    /// Parses a path. `Payload` may be in any case; the names of fields are exact.
    ///
    /// # Errors
    /// When the text does not begin with `Payload`, is malformed, or is too long.
    pub fn parse(text: &str) -> Result<PayloadPath, PayloadPathError> {
        let error = |reason| PayloadPathError {
            text: beginning(text),
            reason,
        };
        if text.len() > PATH_BYTES_MAX {
            return Err(error("it is too long"));
        }
        let mut rest = match text.split_at_checked(ROOT.len()) {
            Some((root, rest)) if root.eq_ignore_ascii_case(ROOT) => rest,
            _ => return Err(error("it does not begin with Payload")),
        };
        let mut steps = Vec::new();
        while !rest.is_empty() {
            let (step, behind) =
                parse_step(rest).ok_or_else(|| error("a name or an index is malformed"))?;
            steps.push(step);
            rest = behind;
        }
        Ok(PayloadPath::new(steps))
    }

    pub(crate) fn new(steps: Vec<Step>) -> PayloadPath {
        let last_name = steps.iter().rev().find_map(Step::name).map(|name| {
            let mut json = Vec::new();
            push_json_string(name, &mut json);
            Arc::new(Finder::new(&json).into_owned())
        });
        PayloadPath { steps, last_name }
    }

    pub(crate) fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// The JSON text of the value in a payload, which must be valid JSON. Other values are skipped, not decoded. Of fields
    /// with the same name the last counts, as in filters.
    pub fn find<'a>(&self, payload: &'a str) -> Option<&'a str> {
        if self.steps.is_empty() {
            return Some(payload);
        }
        let bytes = payload.as_bytes();
        let lacks = |name: &Finder<'_>| name.find(bytes).is_none();
        if self.last_name.as_deref().is_some_and(lacks) && !may_have_optional_escapes(bytes) {
            return None;
        }
        find(&mut JsonCursor::new(payload), &self.steps)
    }
}

impl Step {
    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            Step::Field(name) => Some(name),
            Step::Item(_) => None,
        }
    }
}

/// The first step of a text, and the rest.
fn parse_step(text: &str) -> Option<(Step, &str)> {
    if let Some(rest) = text.strip_prefix('.') {
        let ends_name = |char: char| char.is_whitespace() || ".[]\"',".contains(char);
        let (name, rest) = rest.split_at(rest.find(ends_name).unwrap_or(rest.len()));
        return (!name.is_empty()).then(|| (Step::Field(name.to_owned()), rest));
    }
    let inner = text.strip_prefix('[')?;
    if let Some(quoted) = inner.strip_prefix('\'') {
        let (name, rest) = quoted.split_once("']")?;
        return Some((Step::Field(name.to_owned()), rest));
    }
    if inner.starts_with('"') {
        let (json, rest) = inner.split_at_checked(end_of_string(inner.as_bytes(), 0))?;
        let name = serde_json::from_str(json).ok()?;
        return Some((Step::Field(name), rest.strip_prefix(']')?));
    }
    let (number, rest) = inner.split_once(']')?;
    Some((Step::Item(number.parse().ok()?), rest))
}

/// Reads the cursor's next value to its end, and returns its part at these steps.
fn find<'a>(cursor: &mut JsonCursor<'a>, steps: &[Step]) -> Option<&'a str> {
    let mut found = None;
    match steps {
        [] => return Some(cursor.value()),
        [Step::Field(wanted), rest @ ..] if cursor.enter(b'{') => {
            while let Some(name) = cursor.next_name() {
                if name == **wanted {
                    found = find(cursor, rest);
                } else {
                    cursor.value();
                }
            }
        }
        [Step::Item(wanted), rest @ ..] if cursor.enter(b'[') => {
            let mut position = 0;
            while cursor.next_item() {
                if position == *wanted {
                    found = find(cursor, rest);
                } else {
                    cursor.value();
                }
                position += 1;
            }
        }
        _ => {
            cursor.value();
        }
    }
    found
}

impl FromStr for PayloadPath {
    type Err = PayloadPathError;

    fn from_str(text: &str) -> Result<PayloadPath, PayloadPathError> {
        PayloadPath::parse(text)
    }
}

impl fmt::Display for PayloadPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(ROOT)?;
        self.steps.iter().try_for_each(|step| write!(f, "{step}"))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_identifier = |name: &str| {
            name.starts_with(|char: char| !char.is_ascii_digit())
                && name
                    .bytes()
                    .all(|it| it.is_ascii_alphanumeric() || it == b'_')
        };
        match self {
            Step::Field(name) if is_identifier(name) => write!(f, ".{name}"),
            Step::Field(name) => write!(f, "[{}]", serde_json::Value::from(name.as_str())),
            Step::Item(position) => write!(f, "[{position}]"),
        }
    }
}

impl fmt::Debug for PayloadPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl PartialEq for PayloadPath {
    fn eq(&self, other: &PayloadPath) -> bool {
        self.steps == other.steps
    }
}

impl Eq for PayloadPath {}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::json_cursor::tests::value;

    #[test]
    fn paths_find_their_values() {
        let payload = r#"{"a":{"b":1},"a":{"c":[2,{"d-e":"x"}]},"f.g":null,"\u0068":1.50}"#;
        for (path, expected) in [
            ("Payload", Some(payload)),
            ("Payload.a.b", None),
            ("payload.a.c[0]", Some("2")),
            ("Payload.a.c[1].d-e", Some("\"x\"")),
            ("Payload.a.c[2]", None),
            ("Payload.a.c.d", None),
            ("Payload[\"f.g\"]", Some("null")),
            ("Payload['f.g']", Some("null")),
            ("Payload.h", Some("1.50")),
        ] {
            let found = PayloadPath::parse(path).unwrap().find(payload);
            assert_eq!(found, expected, "{path}");
        }
    }

    #[test]
    fn malformed_paths_are_rejected() {
        let long = format!("Payload{}", ".a".repeat(300));
        let steps = ["s", ".", "..a", ".a b", "[", "[-1]", "[a]", "[\"a]", "['a'"];
        let paths = steps.map(|step| format!("Payload{step}"));
        for path in paths
            .iter()
            .map(String::as_str)
            .chain(["", "Job.ID", &long])
        {
            let error = PayloadPath::parse(path).unwrap_err().to_string();
            assert!(error.contains("write it like Payload.Job"), "{error}");
        }
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            r#"[ab."}]{0,1}"#.prop_map(Step::Field),
            (0..3_usize).prop_map(Step::Item)
        ]
    }

    proptest! {
        #[test]
        fn path_finds_the_same_as_a_decoder(value in value(), paths in vec(vec(step(), 0..4), 20)) {
            let json = value.to_string();
            for steps in paths {
                let expected = steps.iter().try_fold(&value, |value, step| match step {
                    Step::Field(name) => value.get(name),
                    Step::Item(position) => value.get(position),
                });
                let path = PayloadPath::new(steps);
                prop_assert_eq!(path.find(&json).map(str::to_owned), expected.map(|it| it.to_string()));
                prop_assert_eq!(PayloadPath::parse(&path.to_string()), Ok(path));
            }
        }
    }
}
