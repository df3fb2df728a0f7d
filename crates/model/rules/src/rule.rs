//! The rule of one topic or event type.

use std::borrow::Cow;

use serde_json::Value;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::cel::cel_syntax::CelSyntax;
use crate::cel::evaluator::Evaluator;
use crate::facts::Facts;
use crate::field_path::ValuePath;
use crate::json_value::{FieldCache, JsonValue};
use crate::links::link_template::LinkTemplate;
use crate::object_status::{ObjectStatus, Phase};
use crate::part::Part;
use crate::relation::{Relation, RelationRule};
use crate::released::{PathSyntax, StoredRule};
use crate::rule_error::RuleError;
use crate::rule_parser::{RuleParser, Syntax as _, fields_of, list_of, text_of};
use crate::scope::Scope;
use crate::template::{Piece, Template, answer_of};
use tidings_encoding::{Output, Severity};

/// Maximum size of a rule as JSON. Every agent keeps all rules in memory.
const RULE_BYTES_MAX: usize = 8_192;

/// The fields of a rule.
const FIELDS: [&str; 13] = [
    "title",
    "details",
    "severity",
    "subject",
    "node",
    "object",
    "change",
    "state",
    "phase",
    "instance",
    "relations",
    "output",
    "links",
];

/// How sentence, severity, subject, node, state and relations follow from the events of one type.
#[derive(Debug)]
pub struct Rule {
    /// The field of the payload that has the object; the payload itself if absent.
    object: Option<ValuePath>,
    title: Vec<Part>,
    details: Vec<Part>,
    severity: Vec<Part>,
    subject: Vec<Part>,
    node: Vec<Part>,
    change: Vec<Part>,
    state: Vec<Part>,
    phase: Vec<Part>,
    instance: Vec<Part>,
    relations: Vec<RelationRule>,
    output: Vec<ValuePath>,
    /// The name and the address of each link.
    links: Vec<(Template, LinkTemplate)>,
    /// For built-in rules with an object: the titles without its last status, which would mislead after a deletion.
    deleted_titles: Option<Vec<Template>>,
    /// The words that its sentences have in addition to those of the event, in lower case. `None` if they can have any.
    words: Option<String>,
    /// The same for its subjects and nodes.
    name_words: Option<String>,
    /// Whether it has expressions instead of paths.
    is_cel: bool,
    pub(crate) hash: u64,
}

impl Rule {
    /// Parses the rule that a user has written for a type.
    ///
    /// # Errors
    /// When it is invalid, too large, or would cost too much for each event.
    pub fn parse(rule: &Value) -> Result<Rule, RuleError> {
        Rule::parse_stored(&StoredRule::of(rule))
    }

    /// Parses the rule of a registered type.
    ///
    /// # Errors
    /// When a server of another version has accepted a rule that this one does not.
    pub fn parse_stored(stored: &StoredRule) -> Result<Rule, RuleError> {
        Rule::parse_in_syntax(stored.as_written(), stored.is_cel())
    }

    fn parse_in_syntax(rule: &Value, is_cel: bool) -> Result<Rule, RuleError> {
        let json = rule.to_string();
        if json.len() > RULE_BYTES_MAX {
            let bytes = json.len();
            let problem =
                format!("they have {bytes} bytes; shorten them to at most {RULE_BYTES_MAX}");
            return Err(RuleError::new("", problem));
        }
        let fields = fields_of(rule, &FIELDS, "")?;
        let mut parser = match is_cel {
            true => RuleParser::new(CelSyntax::new()),
            false => RuleParser::new(PathSyntax::default()),
        };
        let object = fields.get("object").map(|it| parser.path_in(it, "/object"));
        let relations = list_of(fields.get("relations"), "/relations", |it, at| {
            RelationRule::parse(it, at, &mut parser)
        })?;
        let output = list_of(fields.get("output"), "/output", |it, at| {
            parser.path_in(it, at)
        })?;
        let links = list_of(fields.get("links"), "/links", |it, at| {
            parse_link(it, at, &mut parser, is_cel)
        })?;
        let change = parse_change(fields.get("change"), &mut parser, is_cel)?;
        let mut parts = |name| parser.parts(fields.get(name), &format!("/{name}"));
        let (title, details, severity) = (parts("title")?, parts("details")?, parts("severity")?);
        if title.is_empty() && !details.is_empty() {
            return Err(RuleError::new("/details", "details need a title; add one"));
        }
        let phase = parts("phase")?;
        check_words(&severity, "/severity", &|word| {
            word.parse::<Severity>().err().map(|it| it.to_string())
        })?;
        check_words(&phase, "/phase", &|word| {
            Phase::from_word(word)
                .is_none()
                .then(|| format!("{word:?} is not a phase: use busy, steady or ended"))
        })?;
        check_words(&change, "/change", &|word| {
            answer_of(word)
                .is_none()
                .then(|| format!("{word:?} is neither yes nor no"))
        })?;
        let (subject, node) = (parts("subject")?, parts("node")?);
        Ok(Rule {
            object: object.transpose()?,
            words: words_of(title.iter().chain(&details)),
            title,
            details,
            severity: severity.into_iter().map(Part::with_marker).collect(),
            name_words: words_of(subject.iter().chain(&node)),
            subject,
            node,
            change,
            state: parts("state")?,
            phase,
            instance: parts("instance")?,
            relations,
            output,
            links,
            deleted_titles: None,
            is_cel,
            hash: xxh3_64_with_seed(json.as_bytes(), is_cel.into()),
        })
    }

    /// Parses a built-in rule.
    pub(crate) fn parse_built_in(rule: &Value) -> Result<Rule, RuleError> {
        let parsed = Rule::parse_in_syntax(rule, false)?;
        let titles = rule["title"].as_array().into_iter().flatten();
        let subjects = titles.filter_map(|title| title.as_str()?.split(": ").next());
        let deleted = |subject| PathSyntax::default().template(&format!("{subject}: deleted"), "");
        let deleted_titles = subjects.map(deleted).collect::<Result<Vec<_>, _>>()?;
        Ok(Rule {
            deleted_titles: parsed.object.is_some().then_some(deleted_titles),
            ..parsed
        })
    }

    /// Whether its sentences can have a word, in lower case, that the event does not have.
    pub(crate) fn may_add_word(&self, word: &str) -> bool {
        self.words.as_ref().is_none_or(|words| words.contains(word))
    }

    /// The same for its subjects and nodes.
    pub(crate) fn may_add_word_to_name(&self, word: &str) -> bool {
        (self.name_words.as_ref()).is_none_or(|words| words.contains(word))
    }

    /// The title and the details.
    pub(crate) fn sentence<'a>(
        &'a self,
        event: &Facts<'a>,
        fields: &FieldCache<'a>,
    ) -> Option<(String, Vec<String>)> {
        let object = self.object_for(&self.title, event)?;
        let evaluator = self.evaluator(event);
        let scope = Scope::new(event, object, Some(fields)).with_evaluator(evaluator.as_ref());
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

    pub(crate) fn severity<'a>(
        &'a self,
        event: &Facts<'a>,
        fields: &FieldCache<'a>,
    ) -> Option<Severity> {
        let severity = self.first(&self.severity, event, fields, |word| {
            Severity::from_word(&word)
        })?;
        // Schedulers remove failed objects long after their failure.
        let is_removal = self.deleted_titles.is_some()
            && severity > Severity::Info
            && matches!(event.action(), "deleted" | "deregistered");
        Some(if is_removal { Severity::Info } else { severity })
    }

    pub(crate) fn has_severity(&self) -> bool {
        !self.severity.is_empty()
    }

    /// The severity of all its events, if that does not depend on their content.
    pub(crate) fn fixed_severity(&self) -> Option<Severity> {
        let word = self.severity.first()?.fixed_text()?;
        Severity::from_word(word).filter(|_| self.object.is_none())
    }

    pub(crate) fn subject<'a>(
        &'a self,
        event: &Facts<'a>,
        fields: &FieldCache<'a>,
    ) -> Option<Cow<'a, str>> {
        self.first(&self.subject, event, fields, Some)
    }

    pub(crate) fn node<'a>(
        &'a self,
        event: &Facts<'a>,
        fields: &FieldCache<'a>,
    ) -> Option<Cow<'a, str>> {
        self.first(&self.node, event, fields, Some)
    }

    pub(crate) fn is_change<'a>(
        &'a self,
        event: &Facts<'a>,
        fields: &FieldCache<'a>,
    ) -> Option<bool> {
        self.first(&self.change, event, fields, |word| answer_of(&word))
    }

    pub(crate) fn has_deleted_titles(&self) -> bool {
        self.deleted_titles.is_some()
    }

    pub(crate) fn has_output(&self) -> bool {
        !self.output.is_empty()
    }

    pub(crate) fn has_object(&self) -> bool {
        self.object.is_some()
    }

    pub(crate) fn status<'a>(
        &'a self,
        event: &Facts<'a>,
        fields: &FieldCache<'a>,
    ) -> Option<ObjectStatus<'a>> {
        let state = self.first(&self.state, event, fields, Some)?;
        let phase = self.first(&self.phase, event, fields, |word| Phase::from_word(&word));
        Some(ObjectStatus {
            state,
            phase: phase.unwrap_or_default(),
            instance: self
                .first(&self.instance, event, fields, Some)
                .unwrap_or_default(),
        })
    }

    pub(crate) fn relations<'a>(
        &'a self,
        event: &Facts<'a>,
        fields: &FieldCache<'a>,
    ) -> Vec<Relation<'a>> {
        let mut relations = Vec::new();
        if let Some(object) = self.object_for(&self.relations, event) {
            let evaluator = self.evaluator(event);
            let scope = Scope::new(event, object, Some(fields)).with_evaluator(evaluator.as_ref());
            for rule in &self.relations {
                rule.push_all(scope, event, &mut relations);
            }
        }
        relations
    }

    pub(crate) fn output(&self, event: &Facts<'_>) -> Vec<Output> {
        let object = self.object_for(&self.output, event);
        let output = self.output.iter().filter_map(|path| {
            let value = path.find(event.payload, object?)?;
            let lines = value.members().filter_map(|(_, line)| line.as_str());
            let text = value
                .as_str()
                .map_or_else(|| lines.collect::<Vec<_>>().join("\n"), Cow::into_owned);
            let name = path.last_name().to_owned();
            (!text.is_empty()).then(|| Output::new(name, text))
        });
        output.collect()
    }

    /// The links whose names are complete, with these names.
    pub(crate) fn links<'a>(&'a self, event: &Facts<'a>) -> Vec<(String, &'a LinkTemplate)> {
        let object = self.object_for(&self.links, event);
        let evaluator = object.and_then(|_| self.evaluator(event));
        let links = self.links.iter().filter_map(|(name, address)| {
            let scope = Scope::new(event, object?, None).with_evaluator(evaluator.as_ref());
            let name = scope.fill(name)?;
            Some((name.into_owned(), address))
        });
        links.collect()
    }

    fn first<'a, T>(
        &self,
        parts: &'a [Part],
        event: &Facts<'a>,
        fields: &FieldCache<'a>,
        accept: impl Fn(Cow<'a, str>) -> Option<T>,
    ) -> Option<T> {
        let object = self.object_for(parts, event)?;
        let evaluator = self.evaluator(event);
        let scope = Scope::new(event, object, Some(fields)).with_evaluator(evaluator.as_ref());
        scope.first(parts, accept)
    }

    fn evaluator<'a>(&self, event: &Facts<'a>) -> Option<Evaluator<'a>> {
        self.is_cel.then(|| Evaluator::new(event))
    }

    /// The object that parts read. `None` if there are no parts.
    fn object_for<'a, P>(&self, parts: &[P], event: &Facts<'a>) -> Option<JsonValue<'a>> {
        let payload = (!parts.is_empty()).then(|| JsonValue::new(event.payload))?;
        match &self.object {
            Some(path) => path.find(event.payload, payload),
            None => Some(payload),
        }
    }
}

/// Rejects texts without fields for which `problem_of` returns a problem.
fn check_words(
    parts: &[Part],
    at: &str,
    problem_of: &dyn Fn(&str) -> Option<String>,
) -> Result<(), RuleError> {
    let mut templates = parts.iter().flat_map(Part::templates);
    let problem = templates.find_map(|template| match &template.pieces[..] {
        [Piece::Text(word)] => problem_of(word),
        _ => None,
    });
    problem.map_or(Ok(()), |problem| Err(RuleError::new(at, problem)))
}

/// Parses `true`, `false`, a condition, or parts that give `yes` or `no`.
fn parse_change(
    change: Option<&Value>,
    parser: &mut RuleParser,
    is_cel: bool,
) -> Result<Vec<Part>, RuleError> {
    let answer = |word| Part::of(Template::fixed(word));
    match change {
        Some(Value::Bool(is_change)) => Ok(vec![answer(if *is_change { "yes" } else { "no" })]),
        Some(Value::String(text))
            if is_cel && !text.contains("{{") && answer_of(text).is_none() =>
        {
            let yes = Part {
                required: parser.syntax.condition(text, "/change")?,
                ..answer("yes")
            };
            Ok(vec![yes, answer("no")])
        }
        parts => parser.parts(parts, "/change"),
    }
}

fn parse_link(
    link: &Value,
    at: &str,
    parser: &mut RuleParser,
    is_cel: bool,
) -> Result<(Template, LinkTemplate), RuleError> {
    let fields = fields_of(link, &["name", "url"], at)?;
    let (Some(name), Some(url)) = (parser.template_in(fields, "name", at)?, fields.get("url"))
    else {
        return Err(RuleError::new(at, "a link needs a name and a url"));
    };
    let at = format!("{at}/url");
    let url = match is_cel {
        true => LinkTemplate::parse_cel(text_of(url, &at)?),
        false => LinkTemplate::parse_released(text_of(url, &at)?),
    };
    Ok((
        name,
        url.map_err(|error| RuleError::new(&at, error.to_string()))?,
    ))
}

fn words_of<'a>(parts: impl Iterator<Item = &'a Part>) -> Option<String> {
    let templates: Vec<_> = parts.flat_map(Part::templates).collect();
    let texts = templates.iter().flat_map(|template| template.texts());
    let words = texts.collect::<Vec<_>>().join("\n");
    // Searches treat both forms of the Greek sigma as the same.
    let words = words.to_lowercase().replace('ς', "σ");
    (!templates.iter().any(|template| template.makes_words())).then_some(words)
}
