use std::borrow::Cow;
use std::sync::LazyLock;

use memchr::memmem::Finder;
use thiserror::Error;

use crate::digest::{Digest, RouteHash};
use crate::json::cursor::unescape;
use crate::json::skip::{end_of_container, end_of_string};
use crate::{Index, Timestamp};

/// Begins the only optional field of an event.
const PUBLISHER: &str = ",\"Publisher\":";

/// Follows the last payload of a complete line.
const LINE_END: &str = "}]}\n";

/// Finds what precedes each event but the first. Payloads can contain it too.
static NEXT_EVENT: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(",{\"Index\":"));

/// A frame's line, split into its parts. Payloads are located but not decoded.
#[derive(Clone, Debug)]
pub struct FrameView<'a> {
    index: Index,
    events: Vec<EventView<'a>>,
}

/// One event of a frame, as slices of its line.
#[derive(Clone, Copy, Debug)]
pub struct EventView<'a> {
    raw: &'a str,
    body: &'a str,
    index: Index,
    topic: &'a str,
    r#type: &'a str,
    key: &'a str,
    namespace: &'a str,
    filter_keys: &'a str,
    id: &'a str,
    time: &'a str,
    node: &'a str,
    source: &'a str,
    publisher: &'a str,
    payload: &'a str,
}

/// The line is not in the canonical form of frames.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum FrameError {
    /// The bytes are not UTF-8.
    #[error("the line is not UTF-8 from byte {at} on")]
    NotText {
        /// Offset of the first wrong byte.
        at: usize,
    },
    /// A part is missing or malformed.
    #[error("the line has no {expected} at byte {at}")]
    Unexpected {
        /// The expected part.
        expected: &'static str,
        /// Where.
        at: usize,
    },
    /// The index of an event differs from the index of its frame.
    #[error("an event has index {event} in frame {frame}")]
    IndexMismatch {
        /// The frame's.
        frame: Index,
        /// The event's.
        event: Index,
    },
}

impl<'a> FrameView<'a> {
    /// Parses a line, with or without the newline at its end.
    ///
    /// # Errors
    /// When the line is not exactly in the form that this crate writes.
    pub fn parse(line: &'a [u8]) -> Result<FrameView<'a>, FrameError> {
        FrameView::collect(FrameWalk::new(line)?)
    }

    /// Like [`FrameView::parse`] in half the time, for a line with its newline that was checked before it was stored. The
    /// brackets of its last payload are not checked again.
    ///
    /// # Errors
    /// When the rest of the line is not exactly in the form that this crate writes.
    pub fn parse_stored(line: &'a [u8]) -> Result<FrameView<'a>, FrameError> {
        FrameView::collect(FrameWalk::of_stored(line)?)
    }

    fn collect(mut walk: FrameWalk<'a>) -> Result<FrameView<'a>, FrameError> {
        let mut events = Vec::with_capacity(1);
        while let Some(event) = walk.next_event()? {
            events.push(event);
        }
        Ok(FrameView {
            index: walk.index,
            events,
        })
    }

    /// The frame's index.
    pub fn index(&self) -> Index {
        self.index
    }

    /// The events, in the order of their transaction.
    pub fn events(&self) -> &[EventView<'a>] {
        &self.events
    }

    /// The digest that a segment's index stores for this frame.
    pub fn digest(&self) -> Digest {
        let mut digest = Digest::EMPTY;
        for event in &self.events {
            digest.add_topic(event.topic_hash());
            digest.add_namespace(RouteHash::of_escaped(event.namespace.as_bytes()));
            digest.add_key(event.key_hash());
            event
                .filter_key_hashes()
                .for_each(|key| digest.add_key(key));
        }
        digest
    }
}

impl<'a> EventView<'a> {
    /// The whole JSON object of the event, including its index.
    #[inline]
    pub fn raw(&self) -> &'a str {
        self.raw
    }
    /// The event without its index, as commands contain it: everything after the index, up to and
    /// including the closing brace.
    #[inline]
    pub fn body(&self) -> &'a str {
        self.body
    }
    /// The frame's index.
    #[inline]
    pub fn index(&self) -> Index {
        self.index
    }
    /// Topic.
    #[inline]
    pub fn topic(&self) -> Cow<'a, str> {
        unescape(self.topic)
    }
    /// Type.
    #[inline]
    pub fn type_(&self) -> Cow<'a, str> {
        unescape(self.r#type)
    }
    /// Key; may be empty.
    #[inline]
    pub fn key(&self) -> Cow<'a, str> {
        unescape(self.key)
    }
    /// Namespace; may be empty.
    #[inline]
    pub fn namespace(&self) -> Cow<'a, str> {
        unescape(self.namespace)
    }
    /// Id.
    #[inline]
    pub fn id(&self) -> Cow<'a, str> {
        unescape(self.id)
    }
    /// Node.
    #[inline]
    pub fn node(&self) -> Cow<'a, str> {
        unescape(self.node)
    }
    /// Source.
    #[inline]
    pub fn source(&self) -> Cow<'a, str> {
        unescape(self.source)
    }
    /// Accessor ID of the token with which the event was published; empty if it was the agents' own token, or
    /// none.
    #[inline]
    pub fn publisher(&self) -> Cow<'a, str> {
        unescape(self.publisher)
    }
    /// Time; the Unix epoch when the text is not a valid time.
    pub fn time(&self) -> Timestamp {
        self.time.parse().unwrap_or_default()
    }
    /// Filter keys; empty for `null`.
    pub fn filter_keys(&self) -> Vec<Cow<'a, str>> {
        self.filter_keys_escaped().map(unescape).collect()
    }
    /// Whether `FilterKeys` is `null` rather than a list.
    #[inline]
    pub fn has_null_filter_keys(&self) -> bool {
        self.filter_keys == "null"
    }
    /// The payload's JSON text: an object or `null`.
    #[inline]
    pub fn payload(&self) -> &'a str {
        self.payload
    }
    /// The hash of the topic.
    #[inline]
    pub fn topic_hash(&self) -> RouteHash {
        RouteHash::of_escaped(self.topic.as_bytes())
    }
    /// The hash of the key.
    #[inline]
    pub fn key_hash(&self) -> RouteHash {
        RouteHash::of_escaped(self.key.as_bytes())
    }
    /// The hashes of the filter keys.
    #[inline]
    pub fn filter_key_hashes(&self) -> impl Iterator<Item = RouteHash> + use<'a> {
        self.filter_keys_escaped()
            .map(|key| RouteHash::of_escaped(key.as_bytes()))
    }

    /// The topic as in the line: escaped, without quotes.
    #[inline]
    pub fn topic_escaped(&self) -> &'a str {
        self.topic
    }
    /// The type as in the line: escaped, without quotes.
    #[inline]
    pub fn type_escaped(&self) -> &'a str {
        self.r#type
    }
    /// The key as in the line: escaped, without quotes.
    #[inline]
    pub fn key_escaped(&self) -> &'a str {
        self.key
    }
    /// The Id as in the line: escaped, without quotes.
    #[inline]
    pub fn id_escaped(&self) -> &'a str {
        self.id
    }
    /// The node as in the line: escaped, without quotes.
    #[inline]
    pub fn node_escaped(&self) -> &'a str {
        self.node
    }
    /// The source as in the line: escaped, without quotes.
    #[inline]
    pub fn source_escaped(&self) -> &'a str {
        self.source
    }
    /// The namespace as in the line: escaped, without quotes.
    #[inline]
    pub fn namespace_escaped(&self) -> &'a str {
        self.namespace
    }
    /// The filter keys as a JSON list, which is empty for `null`.
    #[inline]
    pub fn filter_keys_json(&self) -> &'a str {
        match self.has_null_filter_keys() {
            true => "[]",
            false => self.filter_keys,
        }
    }
    /// The filter keys as in the line: escaped, without quotes.
    #[inline]
    pub fn filter_keys_escaped(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        let text = self.filter_keys;
        let mut at = 1; // after the opening bracket; `null` contains no quote
        std::iter::from_fn(move || {
            let open = at + memchr::memchr(b'"', text.as_bytes().get(at..)?)?;
            let end = end_of_string(text.as_bytes(), open);
            at = end;
            text.get(open + 1..end - 1)
        })
    }
}

/// Iterates over the events of a frame without allocating.
pub struct FrameWalk<'a> {
    /// The frame's index.
    pub index: Index,
    text: &'a str,
    at: usize,
    first: bool,
    done: bool,
    /// Whether payloads are known to be valid JSON.
    is_stored: bool,
}

impl<'a> FrameWalk<'a> {
    /// Begins before the first event of a line, with or without the newline at its end.
    ///
    /// # Errors
    /// When the line is not UTF-8, or does not begin like a frame.
    pub fn new(line: &'a [u8]) -> Result<FrameWalk<'a>, FrameError> {
        let text = simdutf8::compat::from_utf8(line).map_err(|source| FrameError::NotText {
            at: source.valid_up_to(),
        })?;
        let mut walk = FrameWalk {
            index: Index::ZERO,
            text,
            at: 0,
            first: true,
            done: false,
            is_stored: false,
        };
        walk.expect("{\"Index\":", "frame index")?;
        walk.index = walk.number()?;
        walk.expect(",\"Events\":[", "list of events")?;
        Ok(walk)
    }

    /// See [`FrameView::parse_stored`].
    ///
    /// # Errors
    /// As for [`FrameWalk::new`].
    #[inline]
    pub fn of_stored(line: &'a [u8]) -> Result<FrameWalk<'a>, FrameError> {
        Ok(FrameWalk {
            is_stored: true,
            ..FrameWalk::new(line)?
        })
    }

    /// The next event, or `None` after the last one.
    ///
    /// # Errors
    /// When the line is not exactly in the form that this crate writes.
    pub fn next_event(&mut self) -> Result<Option<EventView<'a>>, FrameError> {
        if self.done {
            return Ok(None);
        }
        if !self.first {
            match self.text.as_bytes().get(self.at) {
                Some(b',') => self.at += 1,
                _ => return self.finish(),
            }
        } else if self.text.as_bytes().get(self.at) == Some(&b']') {
            return self.finish();
        }
        self.first = false;
        let start = self.at;
        self.expect("{\"Index\":", "event index")?;
        let index = self.number()?;
        if index != self.index {
            return Err(FrameError::IndexMismatch {
                frame: self.index,
                event: index,
            });
        }
        self.expect(",", "event body")?;
        let body = self.at;
        let topic = self.string("\"Topic\":", "Topic")?;
        let r#type = self.string(",\"Type\":", "Type")?;
        let key = self.string(",\"Key\":", "Key")?;
        let namespace = self.string(",\"Namespace\":", "Namespace")?;
        self.expect(",\"FilterKeys\":", "FilterKeys")?;
        let filter_keys = self.filter_keys()?;
        let id = self.string(",\"Id\":", "Id")?;
        let time = self.string(",\"Time\":", "Time")?;
        let node = self.string(",\"Node\":", "Node")?;
        let source = self.string(",\"Source\":", "Source")?;
        let publisher = match self.text[self.at..].starts_with(PUBLISHER) {
            true => self.string(PUBLISHER, "Publisher")?,
            false => "",
        };
        self.expect(",\"Payload\":", "Payload")?;
        let payload = self.payload()?;
        self.expect("}", "end of event")?;
        Ok(Some(EventView {
            raw: &self.text[start..self.at],
            body: &self.text[body..self.at],
            index,
            topic,
            r#type,
            key,
            namespace,
            filter_keys,
            id,
            time,
            node,
            source,
            publisher,
            payload,
        }))
    }

    fn finish<T>(&mut self) -> Result<Option<T>, FrameError> {
        self.expect("]}", "end of frame")?;
        if self.text.as_bytes().get(self.at) == Some(&b'\n') {
            self.at += 1;
        }
        if self.at != self.text.len() {
            return Err(FrameError::Unexpected {
                expected: "end of line",
                at: self.at,
            });
        }
        self.done = true;
        Ok(None)
    }

    // Inlined, the comparison with a known token takes a few instructions.
    #[inline(always)]
    fn expect(&mut self, token: &'static str, expected: &'static str) -> Result<(), FrameError> {
        if !self.text.as_bytes()[self.at..].starts_with(token.as_bytes()) {
            return Err(FrameError::Unexpected {
                expected,
                at: self.at,
            });
        }
        self.at += token.len();
        Ok(())
    }

    fn number(&mut self) -> Result<Index, FrameError> {
        let start = self.at;
        let digits = self.text.as_bytes()[start..]
            .iter()
            .take_while(|byte| byte.is_ascii_digit())
            .count();
        self.at += digits;
        let text = &self.text[start..self.at];
        let canonical = !text.starts_with('0');
        match text.parse() {
            Ok(number) if canonical => Ok(Index(number)),
            _ => Err(FrameError::Unexpected {
                expected: "index",
                at: start,
            }),
        }
    }

    #[inline(always)]
    fn string(
        &mut self,
        name: &'static str,
        expected: &'static str,
    ) -> Result<&'a str, FrameError> {
        self.expect(name, expected)?;
        let open = self.at;
        if self.text.as_bytes().get(open) != Some(&b'"') {
            return Err(FrameError::Unexpected { expected, at: open });
        }
        let end = end_of_string(self.text.as_bytes(), open);
        if end - open < 2 || self.text.as_bytes()[end - 1] != b'"' {
            return Err(FrameError::Unexpected { expected, at: open });
        }
        self.at = end;
        // An escaped quote at the very end of the text looks like a closing quote.
        self.text
            .get(open + 1..end - 1)
            .ok_or(FrameError::Unexpected { expected, at: open })
    }

    fn filter_keys(&mut self) -> Result<&'a str, FrameError> {
        let start = self.at;
        let bytes = self.text.as_bytes();
        if bytes[start..].starts_with(b"null") {
            self.at += 4;
        } else {
            self.expect("[", "FilterKeys")?;
            let mut comma_allowed = false;
            loop {
                match bytes.get(self.at) {
                    Some(b'"') => self.at = end_of_string(bytes, self.at),
                    Some(b',') if comma_allowed => self.at += 1,
                    Some(b']') => break,
                    _ => {
                        return Err(FrameError::Unexpected {
                            expected: "FilterKeys",
                            at: self.at,
                        });
                    }
                }
                comma_allowed = true;
            }
            self.at += 1;
        }
        self.text.get(start..self.at).ok_or(FrameError::Unexpected {
            expected: "FilterKeys",
            at: start,
        })
    }

    fn payload(&mut self) -> Result<&'a str, FrameError> {
        let start = self.at;
        let bytes = self.text.as_bytes();
        if bytes[start..].starts_with(b"null") {
            self.at += 4;
            return Ok(&self.text[start..self.at]);
        }
        let wrong = FrameError::Unexpected {
            expected: "Payload",
            at: start,
        };
        if bytes.get(start) != Some(&b'{') {
            return Err(wrong);
        }
        if self.is_stored
            && let Some(payload) = self.text[start..].strip_suffix(LINE_END)
            && payload.ends_with('}')
            && NEXT_EVENT.find(payload.as_bytes()).is_none()
        {
            self.at += payload.len();
            return Ok(payload);
        }
        self.at = end_of_container(bytes, start).ok_or(wrong.clone())?;
        self.text.get(start..self.at).ok_or(wrong)
    }
}
