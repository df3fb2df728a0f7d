//! One readable sentence for each event of Nomad, GlusterFS, Serf and tidings itself.
//!
//! `summary_rules.json` has the rules, by `Topic/Type` or `Topic`; `*` is for all other events. The web page has the same
//! file and the same functions (`web/src/summary.ts`). `tests/summaries.json` has examples for both. A rule has:
//!
//! | field | meaning |
//! | --- | --- |
//! | `object` | the field of the payload that has the object; the payload itself if absent |
//! | `title` | alternatives for the beginning: the first that is complete |
//! | `details` | further parts: all that are complete |
//! | `node` | the node that the event is about |
//!
//! `{A.B}` stands for the field `B` of the field `A`. A text is complete if all of its fields exist and are not empty.
//! `A=x,y` is the field `A` if it is `x` or `y`. In lists, it is the last item with such a field, and `last` is the last
//! item. `@Key` is the event's key, `@Node` its sender, and `@Action` what happened according to its type.
//!
//! | form | result |
//! | --- | --- |
//! | `{A\|short}` | the beginning of an ID |
//! | `{A\|sentence}` | the first sentence |
//! | `{A\|names}` | the names of an object's fields |
//! | `{A\|message}` | an error message on one line, without credentials and queries in URLs; a long one loses its middle |
//!
//! Instead of a text, there can be an object:
//!
//! | field | meaning |
//! | --- | --- |
//! | `each` | repeats the part for each item in a field. Fields are then those of the item, and `@Name` and `@Value` its name and value |
//! | `with` | fields are those of the object in this field |
//! | `if`, `unless` | the part needs, or must not have, a field that is neither empty nor 0 nor `false`. `A or B` names several |
//! | `text` | the text |
//! | `first` | instead of `text`, alternative parts: the first that is complete |

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use regex::Regex;
use serde::Deserialize;
use serde_json::Value;

use crate::{Event, EventView};

/// Longest text of a field, in characters. The rest is cut.
const TEXT_CHARS_MAX: usize = 200;
/// Characters that remain of the beginning, and of the end, of a long error message. The cause is usually at the end.
const MESSAGE_END_CHARS: usize = 150;
/// Maximum number of items of an object or a list that are shown.
const ITEMS_MAX: usize = 12;
/// Length of the beginning of an ID, as Nomad's command shows it.
const SHORT_ID_CHARS: usize = 8;
/// Key of GlusterFS's events without a subject.
const NO_KEY: &str = "(none)";
/// Maximum number of texts that [`markers_of_word`] returns.
const MARKERS_MAX: usize = 8;
/// What the end of an event's type says about the object.
const ACTIONS: [(&str, &str); 9] = [
    ("Deregistered", "deregistered"),
    ("Deregistration", "deregistered"),
    ("Registered", "registered"),
    ("Registration", "registered"),
    ("Upserted", "updated"),
    ("Updated", "updated"),
    ("Created", "created"),
    ("Deleted", "deleted"),
    ("Claim", "claims changed"),
];

static RULES: LazyLock<BTreeMap<String, Rule>> = LazyLock::new(|| {
    serde_json::from_str(include_str!("summary_rules.json")).expect("a test parses the rules")
});

/// A URL, whose groups are the parts without credentials and query. Nomad quotes the URLs of failed downloads.
static URL: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(://)(?:[^/ "]*@)?([^? "]*)(?:\?[^ "]*)?"#).expect("a test uses the pattern")
});

/// A readable sentence about an event. It is text for people, without a fixed form.
///
/// Its parts come from the event, so they can contain any character.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// What the event is about and what happened: `Deployment of web: successful`.
    pub title: String,
    /// Further facts: `app: 1 of 1 healthy`.
    pub details: Vec<String>,
    /// The node that the event is about. Empty if there is none.
    pub node: String,
}

#[derive(Deserialize)]
struct Rule {
    object: Option<String>,
    title: Vec<Part>,
    #[serde(default)]
    details: Vec<Part>,
    node: Option<String>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Part {
    Text(String),
    Selected(Selected),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Selected {
    each: Option<String>,
    with: Option<String>,
    #[serde(rename = "if")]
    condition: Option<String>,
    unless: Option<String>,
    text: Option<String>,
    #[serde(default)]
    first: Vec<Part>,
}

/// The fields of an event that a summary needs.
struct Facts<'a> {
    topic: &'a str,
    r#type: &'a str,
    key: &'a str,
    node: &'a str,
    source: &'a str,
    payload: &'a str,
}

/// The values that a text can refer to.
#[derive(Clone, Copy)]
struct Scope<'a> {
    key: &'a str,
    node: &'a str,
    action: &'a str,
    object: &'a Value,
    /// The name of the current item; `object` is its value.
    item: Option<&'a str>,
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.title)?;
        self.details
            .iter()
            .try_for_each(|detail| write!(f, " · {detail}"))
    }
}

impl Summary {
    /// A readable sentence about an entry of the state. `None` if there is no rule for its topic.
    pub fn of_entry(topic: &str, key: &str, payload: &str) -> Option<Summary> {
        summarize(&Facts {
            topic,
            r#type: "",
            key,
            node: "",
            source: "",
            payload,
        })
    }
}

impl Event {
    /// A readable sentence about this event. `None` if there is no rule for it, such as for your own topics.
    pub fn summary(&self) -> Option<Summary> {
        summarize(&Facts {
            topic: &self.topic,
            r#type: &self.r#type,
            key: &self.key,
            node: &self.node,
            source: &self.source,
            payload: self.payload.get(),
        })
    }
}

impl EventView<'_> {
    /// Like [`Event::summary`].
    pub fn summary(&self) -> Option<Summary> {
        summarize(&Facts {
            topic: &self.topic(),
            r#type: &self.type_(),
            key: &self.key(),
            node: &self.node(),
            source: &self.source(),
            payload: self.payload(),
        })
    }
}

fn summarize(event: &Facts<'_>) -> Option<Summary> {
    let of_type = RULES.get(&format!("{}/{}", event.topic, event.r#type));
    let rules = [of_type, RULES.get(event.topic), RULES.get("*")];
    let payload: Value = serde_json::from_str(event.payload).ok()?;
    let mut rules = rules.into_iter().flatten();
    rules.find_map(|rule| rule.apply(event, &payload))
}

/// JSON texts that mark the events whose sentence can have a word that the event itself does not have: each such event
/// has at least one of them. `word` is in lower case.
pub(crate) fn markers_of_word(word: &str) -> Vec<String> {
    let rules = RULES.iter().filter(|(_, rule)| rule.words().contains(word));
    let of_rule = |(name, _): (&String, &Rule)| match name.split('/').next() {
        Some("*") => "\"Means\":".to_owned(),
        topic => format!("\"Topic\":\"{}\"", topic.unwrap_or_default()),
    };
    let mut markers: Vec<String> = rules.map(of_rule).collect();
    markers.dedup();
    let actions = ACTIONS.iter().filter(|(_, action)| action.contains(word));
    markers.extend(actions.map(|(end, _)| format!("{end}\"")));
    if markers.len() > MARKERS_MAX {
        // Every event has this one.
        return vec!["\"Topic\":".to_owned()];
    }
    markers
}

impl Part {
    /// All texts that it can use.
    fn texts(&self) -> Vec<&str> {
        match self {
            Part::Text(text) => vec![text],
            Part::Selected(part) => {
                let alternatives = part.first.iter().flat_map(Part::texts);
                alternatives.chain(part.text.as_deref()).collect()
            }
        }
    }
}

impl Rule {
    /// The words that its sentences have in addition to those of the event, in lower case.
    fn words(&self) -> String {
        let parts = self.title.iter().chain(&self.details);
        let texts = parts.flat_map(Part::texts).flat_map(|text| text.split('{'));
        let words = texts.map(|text| text.split_once('}').map_or(text, |(_, behind)| behind));
        words.collect::<Vec<_>>().join("\n").to_lowercase()
    }

    fn apply(&self, event: &Facts<'_>, payload: &Value) -> Option<Summary> {
        let object = match &self.object {
            Some(name) => payload.get(name)?,
            None => payload,
        };
        let mut actions = ACTIONS.iter();
        let action = actions.find(|(end, _)| event.r#type.ends_with(end));
        let action = match payload.get("Deleted") {
            Some(Value::Bool(true)) => "deleted",
            _ => action.map_or("", |(_, action)| action),
        };
        let scope = Scope {
            key: event.key,
            node: event.node,
            action,
            object,
            item: None,
        };
        let is_deleted = self.object.is_some() && action == "deleted";
        let title = self
            .title
            .iter()
            .find_map(|part| match (part, is_deleted) {
                // The status before the deletion would mislead.
                (Part::Text(text), true) => {
                    let subject = text.split(": ").next()?;
                    Some(format!("{}: deleted", scope.fill(subject)?))
                }
                (Part::Selected(_), true) => None,
                (part, false) => scope.parts(part).into_iter().next(),
            })?;
        let node = self.node.as_ref().and_then(|text| scope.fill(text));
        // The server that copied an event from Nomad is not what the event is about.
        let sender = if event.source == "nomad" {
            ""
        } else {
            event.node
        };
        Some(Summary {
            title,
            details: self.details.iter().flat_map(|it| scope.parts(it)).collect(),
            node: node.unwrap_or_else(|| sender.to_owned()),
        })
    }
}

impl<'a> Scope<'a> {
    /// The complete texts of a part: several for `each`, otherwise one or none.
    fn parts(self, part: &Part) -> Vec<String> {
        let part = match part {
            Part::Text(text) => return self.fill(text).into_iter().collect(),
            Part::Selected(part) => part,
        };
        let scopes = match (&part.each, &part.with) {
            (Some(path), _) => self.items(path),
            (None, Some(path)) => {
                let object = find(self.object, path);
                Vec::from_iter(object.map(|object| Scope { object, ..self }))
            }
            (None, None) => vec![self],
        };
        let scopes = scopes.into_iter().filter(|scope| {
            let holds = |condition: &str| scope.holds(condition);
            part.condition.as_deref().is_none_or(holds)
                && !part.unless.as_deref().is_some_and(holds)
        });
        let texts = scopes.filter_map(|scope| match &part.text {
            Some(text) => scope.fill(text),
            None => part
                .first
                .iter()
                .find_map(|it| scope.parts(it).into_iter().next()),
        });
        texts.take(ITEMS_MAX).collect()
    }

    fn holds(self, condition: &str) -> bool {
        condition.split(" or ").any(|path| match path {
            "@Value" => is_set(self.object),
            // A comparison also holds for 0.
            path if path.contains('=') => find(self.object, path).is_some(),
            path => find(self.object, path).is_some_and(is_set),
        })
    }

    /// The items in a field, except one that only repeats the event's key.
    fn items(self, path: &str) -> Vec<Scope<'a>> {
        let item = |name: &'a str, object: &'a Value| Scope {
            object,
            item: Some(name),
            ..self
        };
        let items: Vec<_> = match find(self.object, path) {
            Some(Value::Object(fields)) => fields.iter().map(|(name, it)| item(name, it)).collect(),
            Some(Value::Array(items)) => items.iter().map(|it| item("", it)).collect(),
            _ => Vec::new(),
        };
        let items = items.into_iter();
        items.filter(|item| *item.object != *self.key).collect()
    }

    /// Replaces the fields in a text. `None` if one of them is empty.
    fn fill(self, text: &str) -> Option<String> {
        let mut parts = text.split('{');
        let mut filled = parts.next()?.to_owned();
        for part in parts {
            let (field, rest) = part.split_once('}')?;
            filled.push_str(&self.field(field)?);
            filled.push_str(rest);
        }
        Some(filled)
    }

    fn field(self, field: &str) -> Option<String> {
        let (path, form) = field.split_once('|').unwrap_or((field, ""));
        let text = match path {
            "@Key" if self.key == NO_KEY => return None,
            "@Key" => self.key.to_owned(),
            "@Node" => self.node.to_owned(),
            "@Action" => self.action.to_owned(),
            "@Name" => self.item?.to_owned(),
            "@Value" => text_of(self.object),
            path if form == "names" => {
                let names = find(self.object, path)?.as_object()?.keys();
                text_of(&names.take(ITEMS_MAX).map(String::as_str).collect())
            }
            path => text_of(find(self.object, path)?),
        };
        let text = match form {
            "short" => text.chars().take(SHORT_ID_CHARS).collect(),
            "message" => return Some(message_of(&text)).filter(|text| !text.is_empty()),
            "sentence" => {
                let first = text.split(". ").next()?;
                first.trim_end_matches('.').to_owned()
            }
            _ => text,
        };
        match text.char_indices().nth(TEXT_CHARS_MAX) {
            Some((end, _)) => Some(format!("{}…", &text[..end])),
            None => (!text.is_empty()).then_some(text),
        }
    }
}

/// The form `message` of a text.
fn message_of(text: &str) -> String {
    let line = text.split_ascii_whitespace().collect::<Vec<_>>().join(" ");
    let line = URL.replace_all(&line, "$1$2");
    let count = line.chars().count();
    if count <= 2 * MESSAGE_END_CHARS {
        return line.into_owned();
    }
    let beginning = line.chars().take(MESSAGE_END_CHARS);
    let end = line.chars().skip(count - MESSAGE_END_CHARS);
    beginning.chain(['…']).chain(end).collect()
}

/// The value at a path.
fn find<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    path.split('.').try_fold(value, |value, part| {
        let (name, wanted) = part.split_once('=').unwrap_or((part, ""));
        let is_wanted = |value: &&Value| match value {
            _ if wanted.is_empty() => true,
            Value::String(text) => wanted.split(',').any(|it| it == text),
            Value::Bool(_) | Value::Number(_) => text_of(value) == wanted,
            _ => false,
        };
        match value {
            Value::Array(items) if name == "last" => items.last(),
            Value::Array(items) => {
                let mut items = items.iter().rev();
                items.find(|item| item.get(name).as_ref().is_some_and(is_wanted))
            }
            value => value.get(name).filter(is_wanted),
        }
    })
}

fn is_set(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(value) => *value,
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
    }
}

fn text_of(value: &Value) -> String {
    let mut text = String::new();
    if !value.is_null() {
        push_text(value, 0, &mut text);
    }
    text
}

/// Adds a value: `a, b` for a list, and `name: value, name: value` for an object. Inner ones have brackets.
fn push_text(value: &Value, depth: usize, text: &mut String) {
    // A character has up to four bytes. What follows is cut anyway.
    if text.len() > 4 * TEXT_CHARS_MAX {
        return;
    }
    let bracket = |text: &mut String, bracket| {
        if depth > 0 {
            text.push(bracket);
        }
    };
    match value {
        Value::String(value) => text.push_str(value),
        // Without the `.0` of a whole number.
        Value::Number(number) if number.is_f64() => {
            text.push_str(&number.as_f64().unwrap_or_default().to_string());
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => text.push_str(&value.to_string()),
        Value::Array(items) => {
            bracket(text, '[');
            for (at, item) in items.iter().take(ITEMS_MAX).enumerate() {
                text.push_str(if at > 0 { ", " } else { "" });
                push_text(item, depth + 1, text);
            }
            bracket(text, ']');
        }
        Value::Object(fields) => {
            bracket(text, '{');
            for (at, (name, value)) in fields.iter().take(ITEMS_MAX).enumerate() {
                text.push_str(if at > 0 { ", " } else { "" });
                text.push_str(name);
                text.push_str(": ");
                push_text(value, depth + 1, text);
            }
            bracket(text, '}');
        }
    }
}
