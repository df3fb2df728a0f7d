//! Searches events for words, as people type them: `deploy -sample key:web "connection refused"`.
//!
//! ```text
//! line ──may_match──▶ skipped, or: parse ──▶ EventView ──matches──▶ fields ▶ payload ▶ sentence about the event
//! ```
//!
//! The web page does the same for servers of earlier versions (`web/src/search.ts`). `tests/searches.json` has examples
//! for both.

use std::cell::OnceCell;

use thiserror::Error;

use crate::frame_view::EventView;
use crate::json_cursor::end_of_string;
use crate::json_text::{escaped, without_optional_escapes};
use crate::summary::Rules;

/// How long a search may be. Also with escaped quotes, it fits into an expression.
const SEARCH_BYTES_MAX: usize = 1_000;

/// How many words and quoted texts a search may have.
const TERMS_MAX: usize = 64;

/// How much of a payload the web page shows in its list, in bytes.
const SHOWN_BYTES_MAX: usize = 200;

/// Frequent bytes of events, the most frequent first.
const FREQUENT_BYTES: &[u8] = b"\"e:nt,sdaiopr1ly02c 47mu35xb{}kv.-fw69zh8gq";

/// How many bytes may be compared for each byte of an event. Someone could publish events, and search for a text, that make
/// each comparison long.
const COMPARED_MAX: usize = 16;

/// What the lines of all frames have.
const EMPTY_FRAME: &[u8] = br#"{"Index":0,"Events":[{"Index":0,"Topic":"","Type":"","Key":"","Namespace":"","FilterKeys":[""],"Id":"","Time":"","Node":"","Source":"","Publisher":"","Payload":{}}]}"#;

/// Returns a field of an event, escaped as in JSON.
type Field = for<'a, 'b> fn(&'b EventView<'a>) -> &'a str;

/// The fields that a search can name, as in `key:web`.
const FIELDS: [(&str, Field); 6] = [
    ("topic", |event| event.topic_escaped()),
    ("type", |event| event.type_escaped()),
    ("key", |event| event.key_escaped()),
    ("node", |event| event.node_escaped()),
    ("namespace", |event| event.namespace_escaped()),
    ("source", |event| event.source_escaped()),
];

/// Words that events must have, or must not.
#[derive(Clone, Debug)]
pub(crate) struct Search {
    terms: Vec<Term>,
}

/// Why a search is rejected.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SearchError {
    /// The text is too long.
    #[error(
        "the search has {bytes} bytes: at most {SEARCH_BYTES_MAX} are allowed, leave out words"
    )]
    TooLong {
        /// How long it is.
        bytes: usize,
    },
    /// It has too many words.
    #[error(
        "the search has {terms} words: at most {TERMS_MAX} are allowed, leave some out, or put a text that events contain as a whole in quotes"
    )]
    TooManyWords {
        /// How many it has.
        terms: usize,
    },
}

/// A text that events must contain, or must not.
#[derive(Clone, Debug)]
struct Term {
    text: JsonText,
    is_excluded: bool,
    /// The field that contains it. By default any field, the payload or the sentence about the event.
    field: Option<Field>,
    words: Vec<Word>,
}

/// A word of a term. A sentence can have the term only if the event has each word or one of its markers.
#[derive(Clone, Debug)]
struct Word {
    /// `None` if the word is the whole term: an event that has it needs no sentence.
    text: Option<JsonText>,
    /// See [`Rules::markers_of_word`].
    markers: Vec<JsonText>,
}

impl Search {
    /// Parses the text that a user has typed.
    ///
    /// # Errors
    /// When it is too long or has too many words.
    pub(crate) fn parse(search: &str) -> Result<Search, SearchError> {
        if search.len() > SEARCH_BYTES_MAX {
            return Err(SearchError::TooLong {
                bytes: search.len(),
            });
        }
        let terms = parse_terms(search);
        if terms.len() > TERMS_MAX {
            return Err(SearchError::TooManyWords { terms: terms.len() });
        }
        Ok(Search { terms })
    }

    /// Whether events must have a word that not every line has.
    pub(crate) fn is_selective(&self) -> bool {
        let mut wanted = self.terms.iter().filter(|term| !term.is_excluded);
        wanted.any(|term| !term.text.is_in(EMPTY_FRAME))
    }

    /// Whether the line of a frame may have events that match. Only looks for texts in it.
    pub(crate) fn may_match(&self, line: &[u8]) -> bool {
        let mut wanted = self.terms.iter().filter(|term| !term.is_excluded);
        wanted.all(|term| match term.field {
            Some(_) => term.text.is_in(line),
            None => term.text.may_be_in(line) || term.may_be_in_sentence(line),
        })
    }

    /// Whether the event has all words that it must have, and no other.
    pub(crate) fn matches(&self, event: &EventView<'_>) -> bool {
        let event = SearchedEvent {
            event,
            payload: OnceCell::new(),
            sentence: OnceCell::new(),
        };
        let mut terms = self.terms.iter();
        terms.all(|term| event.has_term(term) != term.is_excluded)
    }
}

/// Splits a search at white space that is not in quotes.
fn parse_terms(search: &str) -> Vec<Term> {
    let mut terms = Vec::new();
    let mut rest = search.trim_start_matches(is_space);
    while !rest.is_empty() {
        // A minus before a digit is a sign.
        let begins_term =
            |text: &&str| text.starts_with(|char: char| !is_space(char) && !char.is_ascii_digit());
        let without_minus = rest.strip_prefix('-').filter(begins_term);
        rest = without_minus.unwrap_or(rest);
        let field = FIELDS.iter().find_map(|(name, field)| {
            let (given, rest) = rest.split_once(':')?;
            let has_text = rest.starts_with(|char: char| !is_space(char));
            (given.eq_ignore_ascii_case(name) && has_text).then_some((*field, rest))
        });
        rest = field.map_or(rest, |(_, rest)| rest);
        let (text, behind) = match rest.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"').unwrap_or((quoted, "")),
            None => rest.split_at(rest.find(is_space).unwrap_or(rest.len())),
        };
        if !text.is_empty() {
            let field = field.map(|(field, _)| field);
            terms.push(Term::new(text, without_minus.is_some(), field));
        }
        rest = behind.trim_start_matches(is_space);
    }
    terms
}

/// White space in JavaScript, so that the web page splits a search in the same way.
fn is_space(char: char) -> bool {
    char == '\u{feff}' || (char.is_whitespace() && char != '\u{85}')
}

impl Term {
    fn new(text: &str, is_excluded: bool, field: Option<Field>) -> Term {
        let plain: String = lower_case(text).collect();
        let words = plain.split(|char: char| !char.is_alphanumeric());
        let word = |word: &str| Word {
            text: (word != plain).then(|| JsonText::new(word)),
            markers: Rules::built_in()
                .markers_of_word(word)
                .iter()
                .map(|marker| JsonText::of_json(marker.clone().into_bytes(), marker))
                .collect(),
        };
        Term {
            text: JsonText::new(text),
            is_excluded,
            field,
            words: words.filter(|word| !word.is_empty()).map(word).collect(),
        }
    }

    /// Whether the sentence about an event may have the text although the event does not. `json` is the event or the line
    /// of its frame.
    fn may_be_in_sentence(&self, json: &[u8]) -> bool {
        self.words.iter().all(|word| {
            let is_in_event = word.text.as_ref().is_some_and(|text| text.may_be_in(json));
            is_in_event || word.markers.iter().any(|marker| marker.is_in(json))
        })
    }
}

/// An event, and texts about it that are made on demand.
struct SearchedEvent<'a> {
    event: &'a EventView<'a>,
    /// The payload without optional escape sequences.
    payload: OnceCell<Vec<u8>>,
    /// The sentence about the event, or what the web page shows instead.
    sentence: OnceCell<Vec<u8>>,
}

impl SearchedEvent<'_> {
    fn has_term(&self, term: &Term) -> bool {
        if let Some(field) = term.field {
            return term.text.is_in(field(self.event).as_bytes());
        }
        self.has_text(&term.text)
            || (term.may_be_in_sentence(self.event.raw().as_bytes())
                && term.text.is_in(self.sentence()))
    }

    fn has_text(&self, text: &JsonText) -> bool {
        let event = self.event;
        let fields = [
            event.topic_escaped(),
            event.type_escaped(),
            event.key_escaped(),
            event.node_escaped(),
            event.namespace_escaped(),
            event.source_escaped(),
            event.id_escaped(),
            event.payload(),
        ];
        let mut texts = fields.into_iter().chain(event.filter_keys_escaped());
        if texts.any(|field| text.is_in(field.as_bytes())) {
            return true;
        }
        let payload = event.payload();
        let unescape = || without_optional_escapes(payload);
        text.may_be_escaped_in(payload.as_bytes()) && text.is_in(self.payload.get_or_init(unescape))
    }

    fn sentence(&self) -> &[u8] {
        self.sentence.get_or_init(|| {
            let summary = self.event.summary().map(|summary| summary.to_string());
            escaped(&summary.unwrap_or_else(|| readable_payload(self.event.payload())))
        })
    }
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

/// A text to find in JSON, in upper or lower case.
#[derive(Clone, Debug)]
struct JsonText {
    /// In lower case, and escaped as in JSON.
    text: Vec<u8>,
    is_ascii: bool,
    /// Offset of the byte that the search looks for first.
    anchor: usize,
    /// The values that this byte can have.
    anchor_bytes: [u8; 3],
}

impl JsonText {
    fn new(text: &str) -> JsonText {
        let lower: String = lower_case(text).collect();
        JsonText::of_json(escaped(&lower), text)
    }

    /// `json` is the escaped text in lower case, and `typed` the same text as the user typed it.
    fn of_json(json: Vec<u8>, typed: &str) -> JsonText {
        let text = json.to_ascii_lowercase();
        let is_ascii = text.is_ascii();
        let rarity = |at: &usize| {
            let place = FREQUENT_BYTES.iter().position(|byte| *byte == text[*at]);
            place.unwrap_or(FREQUENT_BYTES.len())
        };
        // Upper and lower case of other characters can have different lengths, so only the first byte has a fixed place.
        let anchor = match is_ascii {
            true => (0..text.len()).max_by_key(rarity).unwrap_or(0),
            false => 0,
        };
        let byte = text.get(anchor).copied().unwrap_or_default();
        let anchor_bytes = match is_ascii {
            true => [byte, byte.to_ascii_uppercase(), byte],
            false => {
                let upper = typed.to_uppercase();
                let first = |text: &str| text.bytes().next().unwrap_or(byte);
                [byte, first(&upper), first(typed)]
            }
        };
        JsonText {
            text,
            is_ascii,
            anchor,
            anchor_bytes,
        }
    }

    /// Whether valid JSON has the text.
    fn is_in(&self, json: &[u8]) -> bool {
        let mut from = self.anchor;
        let mut compared = 0;
        while let Some(found) = self.find_anchor(json.get(from..).unwrap_or_default()) {
            let start = from + found - self.anchor;
            if compared > COMPARED_MAX * json.len() {
                return self.is_in_lower_case_of(&json[start..]);
            }
            compared += self.text.len();
            if self.begins(&json[start..]) {
                return true;
            }
            from += found + 1;
        }
        false
    }

    /// As [`is_in`](JsonText::is_in). Slower for most texts, but not for those that nearly have the text at many places.
    fn is_in_lower_case_of(&self, json: &[u8]) -> bool {
        let lower = match self.is_ascii {
            true => json.to_ascii_lowercase(),
            false => {
                let lower: String = lower_case(&String::from_utf8_lossy(json)).collect();
                lower.into_bytes()
            }
        };
        memchr::memmem::find(&lower, &self.text).is_some()
    }

    fn find_anchor(&self, json: &[u8]) -> Option<usize> {
        let [one, other, third] = self.anchor_bytes;
        match third == one {
            true => memchr::memchr2(one, other, json),
            false => memchr::memchr3(one, other, third, json),
        }
    }

    fn begins(&self, json: &[u8]) -> bool {
        if self.is_ascii {
            let beginning = json.get(..self.text.len());
            return beginning.is_some_and(|beginning| beginning.eq_ignore_ascii_case(&self.text));
        }
        // The other case of a character has at most three times as many bytes.
        let longest = json.len().min(3 * self.text.len());
        let valid = json[..longest].utf8_chunks().next();
        let mut found = lower_case(valid.map_or("", |chunk| chunk.valid()));
        let text = std::str::from_utf8(&self.text).unwrap_or_default();
        text.chars().all(|char| found.next() == Some(char))
    }

    /// Whether valid JSON may have the text, perhaps with escape sequences that are not necessary.
    fn may_be_in(&self, json: &[u8]) -> bool {
        self.is_in(json) || self.may_be_escaped_in(json)
    }

    fn may_be_escaped_in(&self, json: &[u8]) -> bool {
        memchr::memchr_iter(b'\\', json).any(|at| match &json[at + 1..] {
            [b'/', ..] => self.text.contains(&b'/'),
            [b'u', b'0', b'0', b'0'..=b'7', ..] => true,
            [b'u', ..] => !self.is_ascii,
            _ => false,
        })
    }
}

/// The characters in lower case. The two forms of the Greek sigma are the same.
fn lower_case(text: &str) -> impl Iterator<Item = char> {
    let chars = text.chars().flat_map(char::to_lowercase);
    chars.map(|char| if char == 'ς' { 'σ' } else { char })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_found_among_many_that_begin_like_it() {
        for unit in ["aab", "\u{fc}\u{fc}b"] {
            let text = JsonText::new(&format!("{}c", unit.repeat(100)));
            let line = unit.repeat(20_000);
            assert!(!text.is_in(line.as_bytes()), "{unit}");
            let line = format!("{line}C{line}").to_uppercase();
            assert!(text.is_in(line.as_bytes()), "{unit}");
        }
    }
}
