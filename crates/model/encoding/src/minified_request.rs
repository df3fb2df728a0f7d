//! Parses the requests that programs usually send, several times as fast as the general parser.
//!
//! It returns `None` for all other requests, including those with errors. Otherwise its events equal those of the general
//! parser.

use std::borrow::Cow;

use crate::json::minified::MinifiedReader;
use crate::new_event::empty_event;
use crate::{Limits, NewEvent, Payload};

/// Parses `{"Events":[…]}`, or else a single event if that is allowed.
pub(crate) fn read_events<'a>(
    json: &'a [u8],
    allows_event: bool,
    limits: &Limits,
) -> Option<Vec<NewEvent<'a>>> {
    let text = simdutf8::basic::from_utf8(json.trim_ascii_end()).ok()?;
    // JSON's white space does not include the form feed.
    (!json[text.len()..].contains(&0x0c)).then_some(())?;
    let Some(list) = text.strip_prefix(r#"{"Events":["#) else {
        let mut reader = allows_event.then(|| MinifiedReader::new(text))?;
        let event = read_event(&mut reader, limits)?;
        return reader.is_at_end().then(|| vec![event]);
    };
    let (mut reader, mut events) = (MinifiedReader::new(list), Vec::with_capacity(1));
    while events.len() < limits.transaction_events {
        events.push(read_event(&mut reader, limits)?);
        if !reader.skip(",") {
            return (reader.skip("]}") && reader.is_at_end()).then_some(events);
        }
    }
    None
}

fn read_event<'a>(reader: &mut MinifiedReader<'a>, limits: &Limits) -> Option<NewEvent<'a>> {
    reader.expect("{")?;
    let (mut event, mut seen) = (empty_event(), 0_u16);
    loop {
        let name = reader.plain_string()?;
        reader.expect(":")?;
        let mut text = || reader.plain_string().map(Cow::Borrowed);
        let (number, ()) = match name {
            "Topic" => (0, event.topic = text()?),
            "Type" => (1, event.r#type = text()?),
            "Key" => (2, event.key = text()?),
            "Namespace" => (3, event.namespace = text()?),
            "Id" => (4, event.id = Some(text()?)),
            "Time" => (5, event.time = Some(text()?.parse().ok()?)),
            "Node" => (6, event.node = Some(text()?)),
            "Source" => (7, event.source = Some(text()?)),
            "FilterKeys" if reader.skip("null") => (8, ()),
            "FilterKeys" => (8, event.filter_keys = Some(read_keys(reader, limits)?)),
            "Payload" => (9, event.payload = Payload::read_minified(reader)?),
            _ => return None,
        };
        (seen & 1 << number == 0).then_some(())?;
        seen |= 1 << number;
        if !reader.skip(",") {
            return reader.skip("}").then_some(event);
        }
    }
}

fn read_keys<'a>(reader: &mut MinifiedReader<'a>, limits: &Limits) -> Option<Vec<Cow<'a, str>>> {
    let mut keys = Vec::new();
    if reader.skip("[]") {
        return Some(keys);
    }
    reader.expect("[")?;
    while keys.len() < limits.filter_keys {
        keys.push(Cow::Borrowed(reader.plain_string()?));
        if !reader.skip(",") {
            return reader.skip("]").then_some(keys);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use proptest::prelude::*;
    use proptest::sample::{Index, select};

    use super::*;
    use crate::request_parser::{RequestForm, read_any_events};
    use crate::{Stamp, Timestamp};

    static LIMITS: LazyLock<Limits> = LazyLock::new(|| Limits {
        transaction_events: 3,
        filter_keys: 2,
        payload_depth: 4,
        ..Limits::default()
    });

    /// What the timeline would store, or why it would not.
    fn bodies(events: &[NewEvent<'_>]) -> Vec<String> {
        let stamp = Stamp {
            time: &Timestamp::default().text(),
            id: "id",
            node: "node",
            source: "source",
            publisher: "",
        };
        let body = |event: &NewEvent<'_>| {
            let mut body = Vec::new();
            let result = (
                event.check(&LIMITS),
                event.push_body(&stamp, &LIMITS, &mut body),
            );
            let json = serde_json::to_string(event).unwrap();
            format!("{result:?} {} {json}", String::from_utf8(body).unwrap())
        };
        events.iter().map(body).collect()
    }

    /// Returns whether the fast parser has accepted the request.
    fn compare(request: &[u8]) -> bool {
        let compare = |form| {
            let fast = read_events(request, form == RequestForm::Line, &LIMITS)?;
            let general = read_any_events(request, form, &LIMITS).ok();
            let general = general.map(|it| bodies(&it));
            assert_eq!(Some(bodies(&fast)), general, "{}", request.escape_ascii());
            Some(())
        };
        compare(RequestForm::Transaction);
        compare(RequestForm::Line).is_some()
    }

    fn payload() -> impl Strategy<Value = String> {
        let string = r#""([a-z {}\[\],:]{0,70}|ü|\\["\\/bfnrt]|\\u(00fc|d7ff|E000)){0,4}""#;
        let number = r"-?(0|[1-9][0-9]{0,20})(\.[0-9]{1,3})?([eE][+-]?[0-9]{1,2})?";
        let value = prop_oneof![string, number, "null|true|false"];
        let value = value.prop_recursive(5, 24, 4, move |value| {
            let field = (string, value.clone()).prop_map(|(name, it)| format!("{name}:{it}"));
            prop_oneof![
                prop::collection::vec(value, 0..4).prop_map(|it| format!("[{}]", it.join(","))),
                prop::collection::vec(field, 0..4).prop_map(|it| format!("{{{}}}", it.join(","))),
            ]
        });
        value.prop_map(|it| format!(r#"{{"a":{it}}}"#))
    }

    fn request() -> impl Strategy<Value = String> {
        let fields = vec![
            r#""Topic":"Job""#,
            r#""Type":"Änderung""#,
            r#""Key":"""#,
            r#""Namespace":"shop""#,
            r#""Id":"7""#,
            r#""Time":"2026-12-01T01:00:00.5+01:00""#,
            r#""Node":"n1""#,
            r#""Source":"api""#,
        ];
        let keys = select(vec!["null", "[]", r#"["a"]"#, r#"["a","b"]"#]);
        let fields = prop::sample::subsequence(fields, 0..=8);
        let event = (fields, keys, payload()).prop_flat_map(|(fields, keys, payload)| {
            let mut fields = Vec::from_iter(fields.into_iter().map(String::from));
            fields.extend([
                format!(r#""FilterKeys":{keys}"#),
                format!(r#""Payload":{payload}"#),
            ]);
            Just(fields)
                .prop_shuffle()
                .prop_map(|it| format!("{{{}}}", it.join(",")))
        });
        let event = event.boxed();
        let events = prop::collection::vec(event.clone(), 1..=3);
        prop_oneof![
            event,
            events.prop_map(|it| format!("{{\"Events\":[{}]}}\r\n", it.join(",")))
        ]
    }

    #[test]
    fn unusual_requests_are_left_to_the_general_parser() {
        let deep = "[".repeat(65) + &"]".repeat(65);
        let values = [
            "1e999",
            &"9".repeat(400),
            r#""\ud800""#,
            r#""\uDFFF""#,
            &deep,
            "[1, 2]",
            "01",
            "1.",
            "-",
            "1e",
            "[1,]",
            "[1}",
            r#"{"a"}"#,
            r#"{"a":1,}"#,
            "{1:2}",
            r#""\x""#,
            r#""\u12g4""#,
            "\"\t\"",
            "nul",
            r#""\""#,
        ];
        for value in values {
            let request = format!(r#"{{"Topic":"A","Type":"B","Payload":{{"a":{value}}}}}"#);
            assert!(!compare(request.as_bytes()), "{value}");
        }
        for request in [
            r#"{"Topic":"A","Topic":"B"}"#,
            r#"{"FilterKeys":null,"FilterKeys":[]}"#,
            r#"{"FilterKeys":["a","b","c"]}"#,
            r#"{"Topic":"\u0041"}"#,
            r#"{"Time":"yesterday"}"#,
            r#"{"Events":[]}"#,
            r#"{"Events":[{"Key":""},{"Key":""},{"Key":""},{"Key":""}]}"#,
            r#"{"Key":""}{"Key":""}"#,
            "{\"Key\":\"\"}\x0c",
        ] {
            assert!(!compare(request.as_bytes()), "{request}");
        }
    }

    proptest! {
        #[test]
        fn usual_requests_give_the_events_of_the_general_parser(request in request()) {
            prop_assert!(compare(request.as_bytes()));
        }

        #[test]
        fn no_edit_makes_the_parsers_disagree(request in request(), places: [Index; 8]) {
            for at in places.map(|it| it.index(request.len())) {
                let (before, after) = request.as_bytes().split_at(at);
                compare(before);
                compare(&[before, &after[1..]].concat());
                for byte in b"\"\\{}[],: 09e-.ud\0\n\xff".chunks(1) {
                    compare(&[before, byte, after].concat());
                    compare(&[before, byte, &after[1..]].concat());
                }
            }
        }
    }
}
