//! What the events of a part have in common.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use tidings_encoding::Severity;
use tidings_filter::GroupField;
use tidings_rules::Rules;

use super::words::dictionary::BLOCK_EVENTS;

/// A combination of the fields that have few values.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Shape {
    pub(crate) namespace: String,
    pub(crate) topic: String,
    pub(crate) r#type: String,
    pub(crate) source: String,
    /// 0 to 2, from `Info` to `Error`.
    pub(super) severity: u8,
    /// Of the rules that gave severity, node and sentence. Its lowest bit is replaced by whether the events are changes,
    /// so that the file format stays that of earlier versions.
    pub(super) fingerprint: u64,
    /// The number of its [`Topic`].
    pub(super) topic_number: u32,
}

/// One topic of one namespace: the unit for which policies usually permit reading.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Topic {
    /// One of its shapes, which has the names.
    pub(super) shape: u32,
    /// See `BlockCounter`.
    pub(super) places: u32,
    /// Its ranges in the texts of the dictionaries of words and of codes.
    pub(super) tokens: [Range<u32>; 2],
}

/// The section that lists shapes and topics.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Shapes {
    pub(crate) shapes: Vec<Shape>,
    pub(super) topics: Vec<Topic>,
}

impl Shape {
    /// Whether all events of a shape have the same value of this field.
    pub(crate) fn has(field: &GroupField) -> bool {
        matches!(
            field,
            GroupField::Change
                | GroupField::Namespace
                | GroupField::Severity
                | GroupField::Source
                | GroupField::Topic
                | GroupField::Type
        )
    }

    /// The value of such a field.
    pub(crate) fn text_of(&self, field: &GroupField) -> &str {
        match field {
            GroupField::Namespace => &self.namespace,
            GroupField::Topic => &self.topic,
            GroupField::Type => &self.r#type,
            GroupField::Source => &self.source,
            GroupField::Severity => self.severity().as_str(),
            GroupField::Change if self.is_change() => "true",
            GroupField::Change => "false",
            _ => "",
        }
    }

    pub(crate) fn severity(&self) -> Severity {
        [Severity::Info, Severity::Warning, Severity::Error][usize::from(self.severity)]
    }

    pub(crate) fn is_change(&self) -> bool {
        self.fingerprint & 1 == 1
    }

    pub(super) fn has_rules(&self, rules: &Rules) -> bool {
        self.fingerprint >> 1 == rules.fingerprint(&self.source, &self.topic, &self.r#type) >> 1
    }

    /// Whether the rules can give its events a sentence, subject or node with a word that they do not have themselves.
    pub(super) fn may_get_word(&self, word: &str, rules: &Rules) -> bool {
        rules.may_add_word(&self.source, &self.topic, &self.r#type, word)
    }

    pub(super) fn encode_severity(severity: Severity) -> u8 {
        match severity {
            Severity::Info => 0,
            Severity::Warning => 1,
            Severity::Error => 2,
        }
    }
}

impl Topic {
    pub(super) fn blocks(&self) -> usize {
        self.places.div_ceil(BLOCK_EVENTS) as usize
    }
}
