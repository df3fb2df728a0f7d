//! Paths to values of a payload, such as `TaskStates.web.Events.Type=Terminated.ExitCode`.

use tidings_expression::{self as expression, PayloadPath};

use crate::json_value::{FieldCache, JsonValue};
use crate::value_text::text_of;

/// The names that lead from an object to a value.
#[derive(Debug)]
pub(crate) struct FieldPath {
    steps: Vec<Step>,
}

/// The place of a rule's `object`, or of its `output`.
#[derive(Debug)]
pub(crate) enum ValuePath {
    /// Begins at the rule's object.
    InObject(FieldPath),
    InPayload(PayloadPath),
}

#[derive(Debug)]
struct Step {
    name: String,
    /// The values after `=`. Without any, every value is accepted.
    wanted: Vec<String>,
}

impl FieldPath {
    /// `None` if a name is empty.
    pub(crate) fn parse(path: &str) -> Option<FieldPath> {
        let step = |step: &str| {
            let (name, wanted) = step.split_once('=').unwrap_or((step, ""));
            let values = wanted.split(',').filter(|_| !wanted.is_empty());
            (!name.is_empty()).then(|| Step {
                name: name.to_owned(),
                wanted: values.map(str::to_owned).collect(),
            })
        };
        let steps = path.split('.').map(step).collect::<Option<_>>()?;
        Some(FieldPath { steps })
    }

    pub(crate) fn step_count(&self) -> usize {
        self.steps.len()
    }

    /// Whether it compares a value.
    pub(crate) fn has_comparison(&self) -> bool {
        self.steps.iter().any(|step| !step.wanted.is_empty())
    }

    /// A string that JSON must contain if the path leads to a value in it: the last value or name.
    pub(crate) fn required_string(&self) -> Option<&str> {
        let step = self.steps.last()?;
        match &step.wanted[..] {
            // Other words can also stand for a number or a boolean.
            [value] if value.starts_with(|it: char| it.is_ascii_uppercase()) => Some(value),
            _ => (step.name != "last").then_some(&step.name),
        }
    }

    /// The value at this path. `fields` remembers those of `object`, if several paths read them.
    pub(crate) fn find<'a>(
        &self,
        object: JsonValue<'a>,
        fields: Option<&FieldCache<'a>>,
    ) -> Option<JsonValue<'a>> {
        let (first, rest) = self.steps.split_first()?;
        let value = match fields.filter(|_| object.is_object()) {
            Some(fields) => (fields.field(object, &first.name)).filter(|it| first.accepts(*it))?,
            None => first.follow(object)?,
        };
        rest.iter()
            .try_fold(value, |value, step| step.follow(value))
    }
}

impl ValuePath {
    pub(crate) fn find<'a>(
        &self,
        payload: &'a str,
        object: JsonValue<'a>,
    ) -> Option<JsonValue<'a>> {
        match self {
            ValuePath::InObject(path) => path.find(object, None),
            ValuePath::InPayload(path) => path.find(payload).map(JsonValue::new),
        }
    }

    pub(crate) fn last_name(&self) -> &str {
        let name = match self {
            ValuePath::InObject(path) => path.steps.last().map(|step| &*step.name),
            ValuePath::InPayload(path) => {
                path.steps().iter().rev().find_map(expression::Step::name)
            }
        };
        name.unwrap_or_default()
    }
}

impl Step {
    fn follow<'a>(&self, value: JsonValue<'a>) -> Option<JsonValue<'a>> {
        let field = |value: JsonValue<'a>| value.field(&self.name).filter(|it| self.accepts(*it));
        if !value.is_list() {
            return field(value);
        }
        let items = value.members().map(|(_, item)| item);
        let items = items.filter(|item| self.name == "last" || field(*item).is_some());
        items.last()
    }

    fn accepts(&self, value: JsonValue<'_>) -> bool {
        if self.wanted.is_empty() {
            return true;
        }
        if value.is_null() || value.is_list() || value.is_object() {
            return false;
        }
        let text = text_of(value);
        self.wanted.iter().any(|wanted| *wanted == text)
    }
}
