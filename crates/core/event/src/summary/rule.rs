//! The rule of one topic or event type.

use std::borrow::Cow;

use serde_json::Value;
use xxhash_rust::xxh3::xxh3_64;

use super::facts::Facts;
use super::field_path::FieldPath;
use super::json_value::{FieldCache, JsonValue};
use super::part::{Content, Part};
use super::rule_error::RuleError;
use super::rule_parser::{RuleParser, fields_of};
use super::scope::Scope;
use super::template::{Piece, Template};
use crate::severity::Severity;

/// Maximum size of a rule as JSON. Every agent keeps all rules in memory.
const RULE_BYTES_MAX: usize = 4_096;

/// How sentence, severity, subject and node follow from the events of one type.
#[derive(Debug)]
pub struct Rule {
    /// The field of the payload that has the object; the payload itself if absent.
    object: Option<FieldPath>,
    title: Vec<Part>,
    details: Vec<Part>,
    severity: Vec<Part>,
    subject: Vec<Part>,
    node: Vec<Part>,
    /// For built-in rules with an object: the titles without its last status, which would mislead after a deletion.
    deleted_titles: Option<Vec<Template>>,
    /// The words that its sentences have in addition to those of the event, in lower case. `None` if they can have any.
    words: Option<String>,
    pub(super) hash: u64,
}

impl Rule {
    /// Parses the rule of a registered type.
    ///
    /// # Errors
    /// When it is invalid, too large, or would cost too much for each event.
    pub fn parse(rule: &Value) -> Result<Rule, RuleError> {
        let json = rule.to_string();
        if json.len() > RULE_BYTES_MAX {
            let bytes = json.len();
            let problem =
                format!("they have {bytes} bytes; shorten them to at most {RULE_BYTES_MAX}");
            return Err(RuleError::new("", problem));
        }
        let known = ["title", "details", "severity", "subject", "node", "object"];
        let fields = fields_of(rule, &known, "")?;
        let mut parser = RuleParser::default();
        let object = fields.get("object").map(|it| parser.path_in(it, "/object"));
        let mut parts = |name| parser.parts(fields.get(name), &format!("/{name}"));
        let (title, details, severity) = (parts("title")?, parts("details")?, parts("severity")?);
        if title.is_empty() && !details.is_empty() {
            return Err(RuleError::new("/details", "details need a title; add one"));
        }
        check_severities(&severity)?;
        Ok(Rule {
            object: object.transpose()?,
            words: words_of(title.iter().chain(&details)),
            title,
            details,
            severity: severity.into_iter().map(Part::with_marker).collect(),
            subject: parts("subject")?,
            node: parts("node")?,
            deleted_titles: None,
            hash: xxh3_64(json.as_bytes()),
        })
    }

    /// Parses a built-in rule.
    pub(super) fn parse_built_in(rule: &Value) -> Result<Rule, RuleError> {
        let parsed = Rule::parse(rule)?;
        let titles = rule["title"].as_array().into_iter().flatten();
        let subjects = titles.filter_map(|title| title.as_str()?.split(": ").next());
        let deleted = |subject| RuleParser::default().template(&format!("{subject}: deleted"), "");
        let deleted_titles = subjects.map(deleted).collect::<Result<Vec<_>, _>>()?;
        Ok(Rule {
            deleted_titles: parsed.object.is_some().then_some(deleted_titles),
            ..parsed
        })
    }

    /// Whether its sentences can have a word, in lower case, that the event does not have.
    pub(super) fn may_add_word(&self, word: &str) -> bool {
        self.words.as_ref().is_none_or(|words| words.contains(word))
    }

    /// The title and the details.
    pub(super) fn sentence<'a>(&'a self, event: &Facts<'a>) -> Option<(String, Vec<String>)> {
        let object = self.object_for(&self.title, event)?;
        let fields = FieldCache::of(object);
        let scope = Scope::new(event, object, fields.as_ref());
        let title = match &self.deleted_titles {
            Some(titles) if event.action() == "deleted" => {
                titles.iter().find_map(|title| scope.fill(title))
            }
            _ => scope.first(&self.title, Some),
        };
        let title = title?.into_owned();
        let mut details = Vec::new();
        for part in &self.details {
            scope.push_all(part, &mut details);
        }
        Some((title, details))
    }

    pub(super) fn severity<'a>(&'a self, event: &Facts<'a>) -> Option<Severity> {
        let severity = self.first(&self.severity, event, |word| Severity::from_word(&word))?;
        // Schedulers remove failed objects long after their failure.
        let is_removal = self.deleted_titles.is_some()
            && severity > Severity::Info
            && matches!(event.action(), "deleted" | "deregistered");
        Some(if is_removal { Severity::Info } else { severity })
    }

    pub(super) fn has_severity(&self) -> bool {
        !self.severity.is_empty()
    }

    /// The severity of all its events, if that does not depend on their content.
    pub(super) fn fixed_severity(&self) -> Option<Severity> {
        let word = self.severity.first()?.fixed_text()?;
        Severity::from_word(word).filter(|_| self.object.is_none())
    }

    pub(super) fn subject<'a>(&'a self, event: &Facts<'a>) -> Option<Cow<'a, str>> {
        self.first(&self.subject, event, Some)
    }

    pub(super) fn node<'a>(&'a self, event: &Facts<'a>) -> Option<Cow<'a, str>> {
        self.first(&self.node, event, Some)
    }

    fn first<'a, T>(
        &self,
        parts: &'a [Part],
        event: &Facts<'a>,
        accept: impl Fn(Cow<'a, str>) -> Option<T>,
    ) -> Option<T> {
        let object = self.object_for(parts, event)?;
        let fields = (parts.len() > 1).then(|| FieldCache::of(object)).flatten();
        Scope::new(event, object, fields.as_ref()).first(parts, accept)
    }

    /// The object that parts read. `None` if there are no parts.
    fn object_for<'a>(&self, parts: &[Part], event: &Facts<'a>) -> Option<JsonValue<'a>> {
        let payload = (!parts.is_empty()).then(|| JsonValue::new(event.payload))?;
        match &self.object {
            Some(path) => path.find(payload, None),
            None => Some(payload),
        }
    }
}

/// Rejects texts without fields that are not severities.
fn check_severities(parts: &[Part]) -> Result<(), RuleError> {
    parts.iter().try_for_each(|part| match &part.content {
        Content::First(parts) => check_severities(parts),
        Content::Text(template) => match &template.pieces[..] {
            [Piece::Text(word)] => match word.parse::<Severity>() {
                Ok(_) => Ok(()),
                Err(error) => Err(RuleError::new("/severity", error.to_string())),
            },
            _ => Ok(()),
        },
    })
}

fn words_of<'a>(parts: impl Iterator<Item = &'a Part>) -> Option<String> {
    let templates: Vec<_> = parts.flat_map(Part::templates).collect();
    let texts = templates.iter().flat_map(|template| template.texts());
    let words = texts.collect::<Vec<_>>().join("\n");
    // Searches treat both forms of the Greek sigma as the same.
    let words = words.to_lowercase().replace('ς', "σ");
    (!templates.iter().any(|template| template.joins_words())).then_some(words)
}
