//! Includes and excludes events by the values that counts group them by.

use thiserror::Error;

use crate::condition::{Attribute, Condition};
use crate::group_field::{CUT_MARK, GroupField, GroupFieldError, outside_quotes, push_json};
use crate::needle::Needle;
use tidings_encoding::EventView;
use tidings_encoding::beginning;
use tidings_encoding::{Severity, SeverityError};
use tidings_rules::Rules;

/// Maximum number of included and excluded values together.
const VALUES_MAX: usize = 64;

/// Values that fields of an event must have, or must not. It selects exactly the events that a count by the same field
/// has in the value's group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValueFilter {
    fields: Vec<FieldValues>,
    values: usize,
}

/// Values as [`GroupField::push_value`] writes them.
#[derive(Clone, Debug, PartialEq, Eq)]
struct FieldValues {
    field: GroupField,
    /// The field must have one of them, unless there are none.
    included: Vec<Vec<u8>>,
    excluded: Vec<Vec<u8>>,
}

/// Why a value cannot be included or excluded.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum ValueFilterError {
    /// The `=` is missing.
    #[error("{0:?} does not have the form FIELD=VALUE, such as node=worker-1")]
    Form(String),
    /// The field is unknown.
    #[error(transparent)]
    Field(#[from] GroupFieldError),
    /// The value of `severity` is none.
    #[error(transparent)]
    Severity(#[from] SeverityError),
    /// The value of `change` is not a boolean.
    #[error("change is either true or false")]
    Change,
    /// There are too many values.
    #[error("at most {VALUES_MAX} values can be included or excluded: remove some")]
    TooMany,
}

impl ValueFilter {
    /// Adds `FIELD=VALUE` to the values of which a field must have one. The value is a JSON string, or stands both for
    /// itself and, in the payload, for the number, boolean or `null` that it spells.
    ///
    /// # Errors
    /// The text is malformed, or there are too many values.
    pub fn include(&mut self, text: &str) -> Result<(), ValueFilterError> {
        self.add(text, |field| &mut field.included)
    }

    /// Like [`include`](Self::include), for a value that the field must not have.
    ///
    /// # Errors
    /// The text is malformed, or there are too many values.
    pub fn exclude(&mut self, text: &str) -> Result<(), ValueFilterError> {
        self.add(text, |field| &mut field.excluded)
    }

    fn add(
        &mut self,
        text: &str,
        list_of: fn(&mut FieldValues) -> &mut Vec<Vec<u8>>,
    ) -> Result<(), ValueFilterError> {
        if self.values == VALUES_MAX {
            return Err(ValueFilterError::TooMany);
        }
        let parts = text.split_once(outside_quotes('='));
        let (field, value) = parts.ok_or_else(|| ValueFilterError::Form(beginning(text)))?;
        let field: GroupField = field.parse()?;
        let values = parse_value(&field, value)?;
        let known = self.fields.iter().position(|it| it.field == field);
        let at = known.unwrap_or_else(|| {
            self.fields.push(FieldValues {
                field,
                included: Vec::new(),
                excluded: Vec::new(),
            });
            self.fields.len() - 1
        });
        list_of(&mut self.fields[at]).extend(values);
        self.values += 1;
        Ok(())
    }

    /// Whether every event matches.
    pub fn is_empty(&self) -> bool {
        self.fields.is_empty()
    }

    /// Whether it has values of this field.
    pub fn has(&self, field: &GroupField) -> bool {
        self.fields.iter().any(|it| it.field == *field)
    }

    /// The fields of which it has values.
    pub fn fields(&self) -> impl Iterator<Item = &GroupField> {
        self.fields.iter().map(|it| &it.field)
    }

    /// Whether events can match in which a field has this value, as [`GroupField::push_value`] writes it.
    pub fn accepts(&self, field: &GroupField, json: &[u8]) -> bool {
        let mut fields = self.fields.iter().filter(|it| it.field == *field);
        fields.all(|it| it.accepts(json))
    }

    /// The same filter without the values of this field.
    pub fn without(&self, field: &GroupField) -> ValueFilter {
        let mut filter = self.clone();
        filter.fields.retain(|it| it.field != *field);
        filter
    }

    /// Whether events that are about this node can match. No [`Condition`] covers that.
    pub fn accepts_node(&self, node: &str) -> bool {
        self.accepts(&GroupField::Node, &json_of(node))
    }

    pub(crate) fn matches(&self, event: &EventView<'_>, rules: &Rules) -> bool {
        let mut value = Vec::new();
        self.fields.iter().all(|it| {
            value.clear();
            it.field.push_value(event, rules, &mut value);
            it.accepts(&value)
        })
    }

    /// What is known about the matching events, apart from their node.
    pub(crate) fn conditions(&self) -> impl Iterator<Item = Condition> {
        let fields = self.fields.iter().filter(|it| it.field != GroupField::Node);
        fields.flat_map(|it| {
            let has = |value: &Vec<u8>| condition_of(&it.field, value);
            let included =
                (!it.included.is_empty()).then(|| Condition::any(it.included.iter().map(has)));
            let excluded = it
                .excluded
                .iter()
                .map(move |value| has(value).equal_to(false));
            included.into_iter().chain(excluded)
        })
    }
}

impl FieldValues {
    fn accepts(&self, value: &[u8]) -> bool {
        let is_in = |values: &[Vec<u8>]| values.iter().any(|it| it == value);
        (self.included.is_empty() || is_in(&self.included)) && !is_in(&self.excluded)
    }
}

fn json_of(text: &str) -> Vec<u8> {
    let mut json = Vec::new();
    GroupField::push_text(text, &mut json);
    json
}

/// The values that a text stands for.
fn parse_value(field: &GroupField, text: &str) -> Result<Vec<Vec<u8>>, ValueFilterError> {
    let quoted = serde_json::from_str::<String>(text).ok();
    let unquoted = quoted.as_deref().unwrap_or(text);
    Ok(match field {
        GroupField::Severity => vec![json_of(unquoted.parse::<Severity>()?.as_str())],
        GroupField::Change if matches!(unquoted, "true" | "false") => vec![unquoted.into()],
        GroupField::Change => return Err(ValueFilterError::Change),
        GroupField::Payload(_) if quoted.is_none() && !text.starts_with('"') => {
            let mut spelled = Vec::new();
            push_json(text, &mut spelled);
            vec![json_of(text), spelled]
        }
        _ => vec![json_of(unquoted)],
    })
}

/// What is known about the events in which a field has this value.
fn condition_of(field: &GroupField, json: &[u8]) -> Condition {
    let text = serde_json::from_slice::<String>(json).ok();
    match (field, text.filter(|text| !text.ends_with(CUT_MARK))) {
        (GroupField::Change, _) => Condition::IsChange.equal_to(json == b"true"),
        (GroupField::Topic, Some(text)) => Condition::Is(Attribute::Topic, text),
        (GroupField::Type, Some(text)) => Condition::Is(Attribute::Type, text),
        (GroupField::Namespace, Some(text)) => Condition::Is(Attribute::Namespace, text),
        (GroupField::Source, Some(text)) => Condition::Is(Attribute::Source, text),
        (GroupField::Severity, Some(text)) => {
            let wanted = Severity::from_word(&text).unwrap_or_default();
            let higher = Severity::ALL.into_iter().find(|it| *it > wanted);
            let below = higher.map(|it| Condition::AtLeast(it).equal_to(false));
            Condition::all([Condition::AtLeast(wanted)].into_iter().chain(below))
        }
        (GroupField::Key, Some(text)) if !text.is_empty() => Condition::Key(text),
        (GroupField::Subject | GroupField::Payload(_), Some(text)) => {
            Condition::text(Needle::whole(&text))
        }
        (GroupField::Payload(path), None) if json != b"null" => {
            let name = path.steps().iter().rev().find_map(|step| step.name());
            name.map_or(Condition::Unknown, |name| {
                Condition::text(Needle::whole(name))
            })
        }
        _ => Condition::Unknown,
    }
}
