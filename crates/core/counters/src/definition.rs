use serde::{Deserialize, Serialize};
use thiserror::Error;
use tidings_event::{
    DEFAULT_NAMESPACE, Expression, Filter, GroupField, NamespaceSet, Severity, TopicSet,
};

use crate::labels::label_names;

/// Maximum number of fields in `By`.
const BY_FIELDS_MAX: usize = 4;
/// Maximum number of topics. Each kind of event is compared with all of them once.
const TOPICS_MAX: usize = 64;

/// Which events a counter counts, and how it groups them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields, default)]
pub struct CounterDefinition {
    /// `Topic`, `Topic:key` or `*:key`; empty for all topics.
    pub topics: Vec<String>,
    /// A namespace, or `*` for all.
    pub namespace: String,
    /// A CEL expression that events must match.
    pub filter: Option<String>,
    /// Words that events must have.
    pub search: Option<String>,
    /// The lowest severity that counts.
    pub severity: Severity,
    /// The fields whose values become labels.
    pub by: Vec<String>,
    /// A field that identifies an object. Only the first matching event of each object counts.
    pub once_per: Option<String>,
}

/// Why a counter cannot be stored.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum CounterError {
    /// The name or the definition is invalid. The text has the cause and the remedy.
    #[error("{0}")]
    Invalid(String),
    /// The maximum number of counters is reached.
    #[error("there are {limit} counters, which is the maximum: remove one first")]
    TooMany {
        /// The maximum.
        limit: usize,
    },
}

/// A definition in the form that is applied to events.
#[derive(Clone, Debug)]
pub(crate) struct CompiledDefinition {
    pub filter: Filter,
    pub by: Vec<GroupField>,
    pub once_per: Option<GroupField>,
}

impl Default for CounterDefinition {
    fn default() -> CounterDefinition {
        CounterDefinition {
            topics: Vec::new(),
            namespace: DEFAULT_NAMESPACE.to_owned(),
            filter: None,
            search: None,
            severity: Severity::Info,
            by: Vec::new(),
            once_per: None,
        }
    }
}

impl CounterDefinition {
    /// The name of the label for each field of `By`.
    pub fn label_names(&self) -> Vec<String> {
        label_names(&self.by)
    }

    /// The selected topics without keys; `None` stands for a wildcard.
    pub(crate) fn topic_names(&self) -> impl Iterator<Item = Option<&str>> {
        let names = self.topics.iter().map(|topic| {
            let name = topic.split(':').next().unwrap_or_default();
            (name != "*").then_some(name)
        });
        names.chain(self.topics.is_empty().then_some(None))
    }

    /// The selected namespace; `None` for all.
    pub(crate) fn namespace_name(&self) -> Option<&str> {
        match self.namespace.as_str() {
            "*" => None,
            "" => Some(DEFAULT_NAMESPACE),
            name => Some(name),
        }
    }

    /// Validates and compiles the definition. A filter can take milliseconds.
    pub(crate) fn compile(&self) -> Result<CompiledDefinition, CounterError> {
        if self.topics.len() > TOPICS_MAX {
            return Err(CounterError::Invalid(format!(
                "the counter has {} topics: use at most {TOPICS_MAX}",
                self.topics.len()
            )));
        }
        if self.topic_names().any(|name| name == Some("")) {
            return Err(CounterError::Invalid(String::from(
                "a topic of the counter is empty: use Topic, Topic:key or *:key",
            )));
        }
        let topics = TopicSet::parse(self.topics.iter().map(String::as_str));
        let namespaces = NamespaceSet::parse(Some(&self.namespace));
        Ok(CompiledDefinition {
            filter: Filter::new(topics, namespaces, self.expression()?).at_least(self.severity),
            by: self.by_fields()?,
            once_per: self.once_per.as_deref().map(parse_field).transpose()?,
        })
    }

    fn expression(&self) -> Result<Option<Expression>, CounterError> {
        let filter = self.filter.as_deref().map(Expression::compile).transpose();
        let expression = match &self.search {
            Some(search) => filter.and_then(|it| Expression::with_search(it, search).map(Some)),
            None => filter,
        };
        expression.map_err(|error| CounterError::Invalid(error.to_string()))
    }

    fn by_fields(&self) -> Result<Vec<GroupField>, CounterError> {
        if self.by.len() > BY_FIELDS_MAX {
            return Err(CounterError::Invalid(format!(
                "the counter groups by {} fields: use at most {BY_FIELDS_MAX}",
                self.by.len()
            )));
        }
        let mut fields: Vec<GroupField> = Vec::new();
        for text in &self.by {
            let field = parse_field(text)?;
            if fields.contains(&field) {
                return Err(CounterError::Invalid(format!(
                    "the counter groups by {field} twice: name each field once"
                )));
            }
            fields.push(field);
        }
        Ok(fields)
    }
}

fn parse_field(text: &str) -> Result<GroupField, CounterError> {
    let field = text.parse::<GroupField>();
    field.map_err(|error| CounterError::Invalid(error.to_string()))
}
