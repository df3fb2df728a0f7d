//! The texts of an event that a search looks at.

use std::borrow::Cow;
use std::cell::OnceCell;

use tidings_encoding::EventView;
use tidings_encoding::end_of_string;
use tidings_encoding::{escaped, is_plain, may_have_optional_escapes, without_optional_escapes};
use tidings_encoding::{scalars_of, string_of, unescape};
use tidings_rules::{AppliedRules, Rules, Summary};

/// How much of a payload the web page shows in its list, in bytes.
const SHOWN_BYTES_MAX: usize = 200;

/// An event, and texts about it that are made on demand.
pub(super) struct SearchedEvent<'a> {
    pub(super) view: &'a EventView<'a>,
    pub(super) rules: &'a Rules,
    payload: OnceCell<Vec<u8>>,
    sentence: OnceCell<String>,
}

impl<'a> SearchedEvent<'a> {
    pub(super) fn new(view: &'a EventView<'a>, rules: &'a Rules) -> SearchedEvent<'a> {
        SearchedEvent {
            view,
            rules,
            payload: OnceCell::new(),
            sentence: OnceCell::new(),
        }
    }

    /// The searched fields except `Id` and the payload, escaped as in JSON.
    pub(super) fn escaped_fields(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        escaped_fields(self.view)
    }

    /// The payload without optional escape sequences.
    pub(super) fn canonical_payload(&self) -> &[u8] {
        let payload = self.view.payload();
        self.payload
            .get_or_init(|| without_optional_escapes(payload))
    }

    /// The sentence about the event, or what the web page shows instead.
    pub(super) fn sentence(&self) -> &str {
        self.sentence
            .get_or_init(|| sentence_of(self.view, self.rules.summary(self.view)))
    }

    /// The sentence that the event has instead if no rule describes it, escaped as in JSON. Indexes need not know it,
    /// because it has only words of the event.
    pub(super) fn escaped_default_sentence(&self) -> Option<Vec<u8>> {
        let sentence = self.rules.default_sentence(self.view)?;
        Some(escaped(&sentence.unshortened()))
    }

    /// The sentence, escaped as in JSON.
    pub(super) fn escaped_sentence(&self) -> Cow<'_, [u8]> {
        match self.sentence() {
            sentence if is_plain(sentence) => sentence.as_bytes().into(),
            sentence => escaped(sentence).into(),
        }
    }
}

/// Calls `each` with every text of an event in which a [`Condition::Text`](crate::Condition::Text) can be, except its `Id`:
/// the other fields but `Index`, `Time` and `Publisher`, the payload, the subject and the sentence.
///
/// A text with escape sequences is passed both with and without them, because searches find either.
pub fn searched_texts(event: &EventView<'_>, rules: &AppliedRules<'_>, each: &mut dyn FnMut(&str)) {
    for field in escaped_fields(event) {
        each(field);
        if let Cow::Owned(decoded) = unescape(field) {
            each(&decoded);
        }
    }
    let payload = event.payload();
    each(payload);
    if memchr::memchr(b'\\', payload.as_bytes()).is_some() {
        for scalar in scalars_of(payload) {
            if let Some(Cow::Owned(decoded)) = string_of(scalar.json) {
                each(&decoded);
            }
        }
        if may_have_optional_escapes(payload.as_bytes()) {
            each(&String::from_utf8_lossy(&without_optional_escapes(payload)));
        }
    }
    each(&rules.subject());
    let sentence = sentence_of(event, rules.summary());
    each(&sentence);
    if !is_plain(&sentence) {
        each(&String::from_utf8_lossy(&escaped(&sentence)));
    }
}

fn escaped_fields<'a>(event: &EventView<'a>) -> impl Iterator<Item = &'a str> + use<'a> {
    let fields = [
        event.topic_escaped(),
        event.type_escaped(),
        event.key_escaped(),
        event.node_escaped(),
        event.namespace_escaped(),
        event.source_escaped(),
    ];
    fields.into_iter().chain(event.filter_keys_escaped())
}

fn sentence_of(event: &EventView<'_>, summary: Option<Summary>) -> String {
    summary.map_or_else(|| readable_payload(event.payload()), |it| it.to_string())
}

/// The beginning of a payload as the web page shows it: `port 8080 · tags [a, b]`.
fn readable_payload(payload: &str) -> String {
    let bytes = payload.as_bytes();
    let mut text = String::new();
    let (mut at, mut depth) = (0, 0_usize);
    while at < bytes.len() && text.len() < SHOWN_BYTES_MAX {
        let end = match bytes[at] {
            b'"' => end_of_string(bytes, at),
            _ => at + 1,
        };
        let token = payload.get(at..end).unwrap_or_default();
        match bytes[at] {
            b'"' => text.push_str(&serde_json::from_str::<String>(token).unwrap_or_default()),
            b'{' | b'[' => {
                text.push_str(if depth > 0 { token } else { "" });
                depth += 1;
            }
            b'}' | b']' => {
                depth = depth.saturating_sub(1);
                text.push_str(if depth > 0 { token } else { "" });
            }
            b':' => text.push(' '),
            b',' => text.push_str(if depth > 1 { ", " } else { " · " }),
            _ => text.push_str(token),
        }
        at = end;
    }
    text
}
