//! Decides which syntax the author of a rule or a link has used: see `docs/reference/details/earlier-syntax.md`.

use serde_json::Value;

use super::link_translation::translate_link;
use super::path_syntax::has_operator;
use crate::cel::variables::{EVENT_VARIABLES, ITEM, SUMMARY};
use crate::template::answer_of;

/// What a text reveals about the syntax of its rule. The greatest of all texts decides.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Sign {
    /// It means the same in both.
    Neither,
    /// Released versions accept it, but would look for a field such as `Payload` inside the payload.
    ProbablyCel,
    Released,
    /// Released versions reject it.
    CertainlyCel,
}

/// Whether a rule has the released syntax. That includes rules with only fixed texts, which all versions can read.
pub(super) fn is_released_rule(rule: &Value) -> bool {
    matches!(sign_of("", rule), Sign::Neither | Sign::Released)
}

/// Whether a link has the released syntax, in which `{{job}}` and `{{.Key}}` are text for Grafana or Loki.
pub(crate) fn is_released_link(text: &str) -> bool {
    let mut inner_texts = (text.split("{{").skip(1)).filter_map(|rest| rest.split("}}").next());
    !inner_texts.any(|inner| names_variable(inner, SUMMARY))
        || (text.contains("${") && translate_link(text).is_ok())
}

/// The sign of the value of the field `name`.
fn sign_of(name: &str, value: &Value) -> Sign {
    let sign = match value {
        Value::Array(items) => items.iter().map(|item| sign_of(name, item)).max(),
        Value::Object(fields) => fields.iter().map(|(name, it)| sign_of(name, it)).max(),
        Value::String(text) => Some(sign_of_text(name, text)),
        _ => None,
    };
    sign.unwrap_or(Sign::Neither)
}

fn sign_of_text(name: &str, text: &str) -> Sign {
    match name {
        "unless" | "same" | "with" => Sign::Released,
        "if" if has_operator(text) => Sign::CertainlyCel,
        "if" | "each" | "object" | "output" => sign_of_path(text),
        "url" if !is_released_link(text) => Sign::ProbablyCel,
        "url" if text.contains("${") => Sign::Released,
        "url" => Sign::Neither,
        _ if text.contains("{{") => Sign::CertainlyCel,
        _ if text.contains('{') => Sign::Released,
        "change" if answer_of(text).is_none() => Sign::CertainlyCel,
        _ => Sign::Neither,
    }
}

/// The sign of a text that released versions accept as a path.
fn sign_of_path(text: &str) -> Sign {
    let is_plain = text.chars().all(is_in_path);
    // The values after `=` can have any character.
    let names = text.split('=').next().unwrap_or_default();
    let has_cel = names.contains(['(', '[', '!', '?']) || names.contains(" in ");
    match text.split('.').next() {
        Some("Payload") if is_plain && text.contains('.') => Sign::ProbablyCel,
        Some(ITEM) if is_plain => Sign::Neither,
        _ if has_cel && names_variable(names, ITEM) => Sign::ProbablyCel,
        _ => Sign::Released,
    }
}

/// Whether a path in a text begins with a field of events, or with `other`.
fn names_variable(text: &str, other: &str) -> bool {
    let paths = text.split(|char| !is_in_path(char));
    let mut roots = paths.filter_map(|path| path.split('.').next());
    roots.any(|root| root == other || EVENT_VARIABLES.contains(&root))
}

fn is_in_path(char: char) -> bool {
    char.is_alphanumeric() || matches!(char, '_' | '.')
}
