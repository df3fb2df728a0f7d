use jsonschema::{PatternOptions, Validator};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use thiserror::Error;
use tidings_event::{Rule, RuleError};
use tidings_timeline::{RECORD_VALUE_BYTES_MAX, RecordKind, StateView};

use crate::type_cache::TypeJson;

/// Prefix of the names of records that contain types.
pub(crate) const RECORD_NAME_PREFIX: &str = "catalog/";

/// Prefix of the names of records that contain the rules of types. They are apart, because earlier versions ignore a type
/// whose record has a further field.
pub(crate) const RULES_NAME_PREFIX: &str = "rules/";

/// Maximum number of types. Each validated type takes memory on every agent.
pub const TYPES_MAX: usize = 4_096;

/// Maximum size of a compiled regular expression of a schema, in bytes. The default of
/// `RegexBuilder::size_limit` is 10 MiB.
const PATTERN_BYTES_MAX: usize = 1 << 20;

/// A registered event type.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", deny_unknown_fields)]
pub struct RegisteredType {
    /// Topic of its events.
    #[serde(default)]
    pub topic: String,
    /// Type of its events.
    #[serde(default, rename = "Type")]
    pub r#type: String,
    /// What an event of this type means, for readers who have to decide what to do.
    #[serde(default)]
    pub means: String,
    /// JSON Schema of the payloads; `null` if there is none.
    #[serde(default)]
    pub schema: Value,
    /// Whether events with an invalid payload are rejected.
    #[serde(default)]
    pub check: bool,
    /// How sentence, severity, subject and node follow from its events; `null` if it has no rules.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub rules: Value,
}

/// Why a type cannot be registered.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum RegisterTypeError {
    /// The schema is invalid.
    #[error("the schema is not valid JSON Schema: {problem}, at {place}")]
    Schema {
        /// Position in the schema: a JSON Pointer, or `the root`.
        place: String,
        /// What is wrong there.
        problem: String,
    },
    /// The rules are invalid.
    #[error(transparent)]
    Rules(#[from] RuleError),
    /// Validation is requested without a schema.
    #[error("payloads cannot be checked without a schema: add a schema, or turn the check off")]
    NothingToCheck,
    /// The type exceeds the size limit of a record.
    #[error(
        "the type has {bytes} bytes: at most {RECORD_VALUE_BYTES_MAX} are allowed, so shorten its schema"
    )]
    TooLarge {
        /// The size of the type.
        bytes: usize,
    },
    /// The maximum number of types is reached.
    #[error("{TYPES_MAX} types are registered, which is the maximum: remove some first")]
    TooMany,
}

impl RegisteredType {
    /// Serializes the type as the value of its record, which lacks the rules.
    ///
    /// # Errors
    /// [`RegisterTypeError`] when the type is invalid.
    pub fn to_record(&self) -> Result<Vec<u8>, RegisterTypeError> {
        if self.check && self.schema.is_null() {
            return Err(RegisterTypeError::NothingToCheck);
        }
        self.validator()?;
        let without_rules = RegisteredType {
            rules: Value::Null,
            ..self.clone()
        };
        let record = serde_json::to_vec(&without_rules).expect("plain data is always JSON");
        match record.len() {
            bytes if bytes > RECORD_VALUE_BYTES_MAX => Err(RegisterTypeError::TooLarge { bytes }),
            _ => Ok(record),
        }
    }

    /// Serializes the rules as the value of their record; `None` if there are none.
    ///
    /// # Errors
    /// [`RegisterTypeError::Rules`] when they are invalid.
    pub fn to_rules_record(&self) -> Result<Option<Vec<u8>>, RegisterTypeError> {
        if self.rules.is_null() {
            return Ok(None);
        }
        Rule::parse(&self.rules)?;
        Ok(Some(self.rules.to_string().into_bytes()))
    }

    /// The type with the rules that this state has for it.
    pub fn with_rules_from(self, view: &StateView) -> RegisteredType {
        let record = view.record(&rules_record_name(&self.topic, &self.r#type));
        let rules = record.and_then(|record| serde_json::from_slice(&record.value).ok());
        RegisteredType {
            rules: rules.unwrap_or_default(),
            ..self
        }
    }

    /// Compiles the schema; `None` if there is none.
    pub(crate) fn validator(&self) -> Result<Option<Validator>, RegisterTypeError> {
        if self.schema.is_null() {
            return Ok(None);
        }
        let patterns = PatternOptions::regex()
            .size_limit(PATTERN_BYTES_MAX)
            .dfa_size_limit(PATTERN_BYTES_MAX);
        let validator = jsonschema::options()
            .offline()
            // The `regex` engine takes linear time, whatever the pattern.
            .with_pattern_options(patterns)
            .build(&self.schema);
        validator
            .map(Some)
            .map_err(|error| RegisterTypeError::Schema {
                place: place_or_root(error.instance_path().as_str()),
                problem: error.to_string(),
            })
    }
}

/// Formats a JSON Pointer for messages.
pub(crate) fn place_or_root(pointer: &str) -> String {
    match pointer {
        "" => "the root".to_owned(),
        pointer => pointer.to_owned(),
    }
}

/// The name of the record that contains a type. Topics contain no colon, so it is unique.
pub fn type_record_name(topic: &str, r#type: &str) -> String {
    format!("{RECORD_NAME_PREFIX}{topic}:{type}")
}

/// The name of the record that contains the rules of a type.
pub fn rules_record_name(topic: &str, r#type: &str) -> String {
    format!("{RULES_NAME_PREFIX}{topic}:{type}")
}

/// The registered types without their rules, and their names, `TOPIC:TYPE`, from the name `first` on.
pub fn registered_types_from<'a>(
    view: &'a StateView,
    first: &str,
) -> impl Iterator<Item = (&'a str, RegisteredType)> + use<'a> {
    let first = format!("{RECORD_NAME_PREFIX}{first}");
    let records = view.records_from(RECORD_NAME_PREFIX, &first);
    records.filter_map(|(name, record)| {
        // Skip types that a newer version stored in another format.
        let registered = serde_json::from_slice(&record.value).ok()?;
        Some((&name[RECORD_NAME_PREFIX.len()..], registered))
    })
}

/// The records of types, or of their rules, depending on the prefix.
pub(crate) fn type_records<'a>(
    view: &'a StateView,
    prefix: &'static str,
) -> impl Iterator<Item = TypeJson<'a>> {
    view.records(prefix).filter_map(move |(name, record)| {
        let (topic, r#type) = name[prefix.len()..].split_once(':')?;
        Some((topic, r#type, record.value.clone()))
    })
}

/// Number and latest change of the registered types.
pub fn registered_type_records(view: &StateView) -> RecordKind {
    view.record_kind(RECORD_NAME_PREFIX)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn of(schema: Value) -> RegisteredType {
        RegisteredType {
            topic: "Backup".to_owned(),
            r#type: "Done".to_owned(),
            means: String::new(),
            schema,
            check: true,
            rules: Value::Null,
        }
    }

    #[test]
    fn invalid_and_external_schemas_are_rejected() {
        of(json!({ "type": "object" })).to_record().unwrap();
        assert_eq!(
            of(Value::Null).to_record(),
            Err(RegisterTypeError::NothingToCheck)
        );
        for (schema, at) in [
            (json!({ "type": "objekt" }), "/type"),
            (
                json!({ "properties": { "a": { "minimum": "1" } } }),
                "/properties/a/minimum",
            ),
        ] {
            let error = of(schema).to_record().unwrap_err().to_string();
            assert!(error.ends_with(&format!("at {at}")), "{error}");
        }
        // References are not fetched, and patterns must be safe to run on any input.
        for schema in [
            json!({ "$ref": "http://127.0.0.1:1/schema.json" }),
            json!({ "$ref": "file:///etc/passwd" }),
            json!({ "pattern": "(?=a)b" }),
            json!({ "pattern": "((a{1000}){1000}){1000}" }),
        ] {
            let error = of(schema.clone()).to_record().unwrap_err();
            assert!(
                matches!(error, RegisterTypeError::Schema { .. }),
                "{schema}"
            );
        }
        let long = of(json!({ "description": "x".repeat(RECORD_VALUE_BYTES_MAX) }));
        assert!(matches!(
            long.to_record(),
            Err(RegisterTypeError::TooLarge { .. })
        ));
    }
}
