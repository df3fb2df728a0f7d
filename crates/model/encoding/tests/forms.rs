//! Events in all their encodings: request, frame line, parsed frame, CloudEvent, and back.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use bytes::Bytes;
use proptest::prelude::*;
use serde_json::{Value, json};
use tidings_encoding::{
    EventError, FrameView, Limits, NewEvent, Stamp, Timestamp, from_cloudevent,
    from_cloudevent_batch, to_cloudevent,
};

/// A frame as the timeline writes it.
fn line(index: u64, events: &[NewEvent<'_>]) -> Bytes {
    let stamp = Stamp {
        time: &Timestamp::from_unix_micros(1_000_000).text(),
        id: "given",
        node: "n1",
        publisher: "",
        source: "api",
    };
    let mut out = format!("{{\"Index\":{index},\"Events\":[").into_bytes();
    for (at, event) in events.iter().enumerate() {
        if at > 0 {
            out.push(b',');
        }
        out.extend_from_slice(format!("{{\"Index\":{index},").as_bytes());
        event
            .push_body(&stamp, &Limits::default(), &mut out)
            .unwrap();
    }
    out.extend_from_slice(b"]}\n");
    out.into()
}

fn event(json: &str) -> NewEvent<'_> {
    let event = NewEvent::parse(json.as_bytes()).unwrap();
    event.check(&Limits::default()).unwrap();
    event
}

fn rejection(json: &str) -> EventError {
    match NewEvent::parse(json.as_bytes()) {
        Ok(event) => event.check(&Limits::default()).unwrap_err(),
        Err(error) => error,
    }
}

#[test]
fn invalid_events_are_rejected_with_reason_and_remedy() {
    for (json, code, part) in [
        (r#"{"Type":"A"}"#, "field_missing", "no Topic"),
        (r#"{"Topic":"T"}"#, "field_missing", "no Type"),
        (r#"{"Topic":"a:b","Type":"A"}"#, "field_text", "colon"),
        (r#"{"Topic":"*","Type":"A"}"#, "field_text", "wildcard"),
        (
            r#"{"Topic":"T","Type":"A","Namespace":"*"}"#,
            "field_text",
            "wildcard",
        ),
        (
            r#"{"Topic":"T","Type":"A","Key":"a\nb"}"#,
            "field_text",
            "control character",
        ),
        (
            r#"{"Topic":"T","Type":"A","Payload":[1]}"#,
            "payload_kind",
            "an array",
        ),
        (
            r#"{"Topic":"T","Type":"A","Payload":"x"}"#,
            "payload_kind",
            "a string",
        ),
        (
            r#"{"Topic":"T","Type":"A","Payload":1}"#,
            "payload_kind",
            "a number",
        ),
        (
            r#"{"Topic":"T","Type":"A","Payload":true}"#,
            "payload_kind",
            "a boolean",
        ),
        (
            r#"{"Topic":"T","Type":"A","Id":""}"#,
            "field_missing",
            "leave Id out",
        ),
        (
            r#"{"Topic":"T","Type":"A","payload":{}}"#,
            "malformed_json",
            "unknown field `payload`",
        ),
        (
            r#"{"Topic":"T","Type":"A","Time":"today"}"#,
            "malformed_json",
            "RFC 3339",
        ),
        (r#"{"Topic":"T","Type":5}"#, "malformed_json", "a string"),
        (r#"{"Topic":"T","Type":"A""#, "malformed_json", "EOF"),
    ] {
        let error = rejection(json);
        assert_eq!(error.code(), code, "{json}: {error}");
        assert!(error.to_string().contains(part), "{json}: {error}");
    }
}

#[test]
fn fields_beyond_their_limit_are_rejected() {
    let limits = Limits {
        name_bytes: 4,
        key_bytes: 3,
        filter_keys: 2,
        id_bytes: 5,
        ..Limits::default()
    };
    let check = |json: &str| {
        NewEvent::parse(json.as_bytes())
            .unwrap()
            .check(&limits)
            .map_err(|e| e.code())
    };
    assert_eq!(
        check(
            r#"{"Topic":"abcd","Type":"abcd","Key":"abc","Namespace":"abcd","Id":"abcde","FilterKeys":["abc",""]}"#
        ),
        Ok(())
    );
    for json in [
        r#"{"Topic":"abcde","Type":"A"}"#,
        r#"{"Topic":"T","Type":"abcde"}"#,
        r#"{"Topic":"T","Type":"A","Key":"abcd"}"#,
        r#"{"Topic":"T","Type":"A","Namespace":"abcde"}"#,
        r#"{"Topic":"T","Type":"A","Id":"abcdef"}"#,
        r#"{"Topic":"T","Type":"A","FilterKeys":["abcd"]}"#,
    ] {
        assert_eq!(check(json), Err("field_too_long"), "{json}");
    }
    assert_eq!(
        check(r#"{"Topic":"T","Type":"A","Namespace":"","FilterKeys":["","",""]}"#),
        Err("too_many_filter_keys")
    );

    let stamp = Stamp {
        time: &Timestamp::default().text(),
        id: "i",
        node: "n",
        publisher: "",
        source: "s",
    };
    let one = event(r#"{"Topic":"T","Type":"A"}"#);
    let mut out = b"before".to_vec();
    one.push_body(&stamp, &Limits::default(), &mut out).unwrap();
    let size = out.len() - 6;
    let at_limit = Limits {
        event_bytes: size,
        ..Limits::default()
    };
    let below = Limits {
        event_bytes: size - 1,
        ..Limits::default()
    };
    let mut out = b"before".to_vec();
    assert!(one.push_body(&stamp, &at_limit, &mut out).is_ok());
    let mut out = b"before".to_vec();
    assert_eq!(
        one.push_body(&stamp, &below, &mut out).unwrap_err().code(),
        "event_too_large"
    );
    assert_eq!(out, b"before");
}

/// Input after the first excess entry is not parsed: in these requests it is not even JSON.
#[test]
fn g9_parsing_stops_at_the_first_entry_beyond_a_limit() {
    let limits = Limits {
        transaction_events: 2,
        filter_keys: 2,
        ..Limits::default()
    };
    let line = |json: &str| NewEvent::parse_line(json.as_bytes(), &limits).map(|_| ());
    let transaction =
        |json: &str| NewEvent::parse_transaction(json.as_bytes(), &limits).map(|_| ());
    let batch = |json: &str| from_cloudevent_batch(json.as_bytes(), &limits).map(|_| ());
    for (result, code) in [
        (line(r#"{"Events":[{},{},{#"#), "too_many_events"),
        (transaction(r#"{"Events":[{},{},{#"#), "too_many_events"),
        (batch(r#"[{},{},{#"#), "too_many_events"),
        (line(r#"{"FilterKeys":["","","","#), "too_many_filter_keys"),
        (
            line(r#"{"Events":[{"FilterKeys":["","","","#),
            "too_many_filter_keys",
        ),
    ] {
        assert_eq!(result.unwrap_err().code(), code);
    }
    let attributes: Vec<String> = (0..300).map(|n| format!("\"a{n}\":1")).collect();
    let many = from_cloudevent(format!("{{{},#", attributes.join(",")).as_bytes())
        .unwrap_err()
        .to_string();
    assert!(many.contains("more than 256 attributes"), "{many}");
}

#[test]
fn stream_lines_are_transactions_or_single_events() {
    let limits = Limits {
        transaction_events: 2,
        ..Limits::default()
    };
    let count = |json: &str| {
        NewEvent::parse_line(json.as_bytes(), &limits)
            .map(|e| e.len())
            .map_err(|e| e.code())
    };
    assert_eq!(count(r#"{"Topic":"T","Type":"A"}"#), Ok(1));
    assert_eq!(
        count(
            r#"{"Index":3,"Events":[{"Index":3,"Topic":"T","Type":"A"},{"Topic":"T","Type":"B"}]}"#
        ),
        Ok(2)
    );
    assert_eq!(count(r#"{"Events":[]}"#), Err("no_events"));
    assert_eq!(count(r#"{"Events":[{},{},{}]}"#), Err("too_many_events"));
    assert_eq!(
        count(r#"{"Topic":"T","Events":[{}]}"#),
        Err("malformed_json")
    );
}

#[test]
fn payloads_keep_their_exact_json() {
    let json = r#"{"Topic":"T","Type":"A","Payload":{"big":18446744073709551615,"e":1e+21,"f":2.0,"u":"\u00e9\/","t":"a b"}}"#;
    let line = line(1, &[event(json)]);
    let view = FrameView::parse(&line).unwrap();
    assert_eq!(
        view.events()[0].payload(),
        r#"{"big":18446744073709551615,"e":1e+21,"f":2.0,"u":"\u00e9\/","t":"a b"}"#
    );
}

#[test]
fn cloudevents_round_trip() {
    for json in [
        r#"{"Topic":"Job","Type":"JobRegistered","Key":"web","FilterKeys":["a","b"],"Id":"i1","Node":"n 1","Source":"api","Time":"2026-11-22T07:45:47.123456Z","Payload":{"a":{"b":1.0}}}"#,
        r#"{"Topic":"Node","Type":"A","Namespace":"","Id":"i2","Node":"","Source":"","Time":"2026-11-22T07:45:47.123456Z","Payload":null}"#,
    ] {
        let first = line(5, &[event(json)]);
        let cloud = to_cloudevent(&FrameView::parse(&first).unwrap().events()[0]);
        let back = from_cloudevent(&cloud).unwrap();
        back.check(&Limits::default()).unwrap();
        assert_eq!(
            line(5, &[back]),
            first,
            "{}",
            String::from_utf8_lossy(&cloud)
        );
        let value: Value = serde_json::from_slice(&cloud).unwrap();
        assert_eq!(value["specversion"], "1.0");
        for (name, value) in value.as_object().unwrap() {
            assert!(
                name.bytes()
                    .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit())
                    && name.len() <= 20,
                "{name}"
            );
            assert!(
                name == "data" || value.as_str().is_some_and(|text| !text.is_empty()),
                "{name}"
            );
        }
    }
}

#[test]
fn foreign_cloudevents_map_to_events() {
    let json = br#"{"specversion":"1.0","id":"A234","source":"/mycontext","type":"com.example.someevent","subject":"larger","time":"2018-04-05T17:31:00Z","comexampleextension1":"value","datacontenttype":"text/xml","data":"<much/>"}"#;
    let event = from_cloudevent(json).unwrap();
    event.check(&Limits::default()).unwrap();
    assert_eq!(
        (&*event.topic, &*event.r#type, &*event.key),
        ("CloudEvent", "com.example.someevent", "larger")
    );
    assert_eq!(event.id.as_deref(), Some("/mycontext#A234"));
    assert_eq!(event.source.as_deref(), Some("/mycontext"));
    let payload: Value = serde_json::from_str(event.payload.get()).unwrap();
    assert_eq!(
        payload,
        json!({"data": "<much/>", "attributes": {"comexampleextension1": "value", "datacontenttype": "text/xml"}})
    );
    // Attributes with our names but other types.
    let json = br#"{"specversion":"1.0","id":"1","source":"s","type":"t","index":3,"node":true,"topic":7,"datacontenttype":"application/json; charset=utf-8","data":{}}"#;
    let event = from_cloudevent(json).unwrap();
    event.check(&Limits::default()).unwrap();
    assert_eq!(event.topic, "CloudEvent");
    let payload: Value = serde_json::from_str(event.payload.get()).unwrap();
    assert_eq!(
        payload,
        json!({"data": {}, "attributes": {"index": 3, "node": true, "topic": 7}})
    );
    let plain = br#"{"specversion":"1.0","id":"1","source":"s","type":"t","datacontenttype":"application/json","data":{"n":1}}"#;
    assert_eq!(from_cloudevent(plain).unwrap().payload.get(), r#"{"n":1}"#);
    // The hash of a long id depends only on the id.
    let id_of = |id: &str| {
        let json = json!({"specversion": "1.0", "id": id, "source": "s", "type": "t"}).to_string();
        let event = from_cloudevent(json.as_bytes()).unwrap();
        event.check(&Limits::default()).unwrap();
        event.id.unwrap().into_owned()
    };
    let (one, other) = ("x".repeat(126), "x".repeat(127));
    assert_eq!(id_of(&one), format!("s#{one}"));
    assert!(id_of(&other).starts_with("cloudevent-"));
    assert_eq!(id_of(&other), id_of(&other));
    assert_ne!(id_of(&other), id_of(&"y".repeat(127)));

    for (json, code) in [
        (
            &br#"{"id":"1","source":"s","type":"t"}"#[..],
            "field_missing",
        ),
        (
            br#"{"specversion":"0.3","id":"1","source":"s","type":"t"}"#,
            "cloudevent_version",
        ),
        (
            br#"{"specversion":"1.0","id":"","source":"s","type":"t"}"#,
            "field_missing",
        ),
        (
            br#"{"specversion":"1.0","id":1,"source":"s","type":"t"}"#,
            "malformed_json",
        ),
        (br#"[]"#, "malformed_json"),
    ] {
        assert_eq!(from_cloudevent(json).unwrap_err().code(), code);
    }
    for (member, part) in [
        (r#""traceParent":"a""#, "lower-case"),
        (r#""":"a""#, "lower-case"),
        (r#""a":{"b":1}"#, "use a string"),
        (r#""a":1.5"#, "use a string"),
        (r#""a":2147483648"#, "use a string"),
        (r#""id":"2""#, "twice"),
        (r#""time":"yesterday""#, "RFC 3339"),
        (r#""subject":7"#, "subject is not a string"),
        (r#""data":1,"data_base64":"AA==""#, "both"),
        (r#""data_base64":"A""#, "base64"),
        (r#""data_base64":7"#, "base64"),
    ] {
        let json = format!(r#"{{"specversion":"1.0","id":"1","source":"s","type":"t",{member}}}"#);
        let error = from_cloudevent(json.as_bytes()).unwrap_err().to_string();
        assert!(error.contains(part), "{member}: {error}");
    }
    let batch = br#"[{"specversion":"1.0","id":"1","source":"s","type":"t"},{"specversion":"1.0","id":"2","source":"s","type":"t"}]"#;
    assert_eq!(
        from_cloudevent_batch(batch, &Limits::default())
            .unwrap()
            .len(),
        2
    );
}

/// What a CloudEvent becomes after it was published, and again on another timeline that received the result.
fn cloudevent_after_two_timelines(received: &Value) -> [Value; 2] {
    let mut json = received.to_string().into_bytes();
    let mut lines = Vec::new();
    let results = [5, 7].map(|index| {
        let event = from_cloudevent(&json).unwrap();
        event.check(&Limits::default()).unwrap();
        let line = line(index, &[event]);
        json = to_cloudevent(&FrameView::parse(&line).unwrap().events()[0]);
        lines.push(String::from_utf8_lossy(&line).replace(&format!("\"Index\":{index}"), ""));
        serde_json::from_slice(&json).unwrap()
    });
    assert_eq!(lines[0], lines[1], "the second timeline has another event");
    results
}

#[test]
fn cloudevents_of_other_systems_stay_the_same() {
    let long = "/subscriptions/0/resourceGroups/".repeat(8);
    for more in [
        json!({}),
        json!({ "subject": "web", "data": { "ok": true }, "traceparent": "00-0af7-b7ad-01" }),
        json!({ "data": [1, 2.0], "sequence": 7, "partitionkey": "a", "sampled": true }),
        json!({ "data": null }),
        json!({ "data": "text" }),
        json!({ "data": {} }),
        json!({ "data": { "data": { "a": 1 } } }),
        json!({ "data": { "attributes": { "a": 1 } } }),
        json!({ "data": "<a/>", "datacontenttype": "application/xml", "dataschema": "http://a/b" }),
        json!({ "data": { "a": 1 }, "datacontenttype": "application/vnd.a+json" }),
        json!({ "data_base64": "AAEC/w==" }),
        json!({ "data_base64": "AAEC/w==", "datacontenttype": "application/octet-stream" }),
        json!({ "id": "x".repeat(200), "data": { "a": 1 } }),
        json!({ "source": long, "data": { "a": 1 } }),
        json!({ "topic": "Build", "data": { "a": 1 } }),
        json!({ "eventtype": "Done", "origin": "ci", "node": "n7", "namespace": "ops" }),
        json!({ "topic": 7, "filterkeys": true }),
    ] {
        let mut received = json!({ "specversion": "1.0", "id": "a#1", "source": "/build", "type": "com.example.done",
            "time": "2026-01-02T03:04:05.000000Z" });
        let members = received.as_object_mut().unwrap();
        members.extend(more.as_object().unwrap().clone());
        for sent in cloudevent_after_two_timelines(&received) {
            for (name, value) in received.as_object().unwrap() {
                assert_eq!(sent[name], *value, "{name} of {received}");
            }
            let has = |name: &str| sent.get(name).is_some();
            assert_eq!(has("data"), received.get("data").is_some(), "{sent}");
            assert_eq!(
                has("datacontenttype"),
                has("data") || received.get("datacontenttype").is_some()
            );
        }
    }
}

#[test]
fn cloudevents_with_attributes_added_on_the_way_stay_the_same() {
    let line = line(5, &[event(r#"{"Topic":"T","Type":"A","Payload":{"a":1}}"#)]);
    let cloud = to_cloudevent(&FrameView::parse(&line).unwrap().events()[0]);
    let mut received: Value = serde_json::from_slice(&cloud).unwrap();
    received["traceparent"] = "00-0af7-b7ad-01".into();
    for sent in cloudevent_after_two_timelines(&received) {
        for (name, value) in received.as_object().unwrap() {
            assert!(name == "index" || sent[name] == *value, "{name} of {sent}");
        }
    }
}

#[test]
fn publisher_cannot_set_the_index_of_a_cloudevent() {
    let received =
        json!({ "specversion": "1.0", "id": "1", "source": "s", "type": "t", "index": 70 });
    let received = received.to_string();
    let line = line(5, &[from_cloudevent(received.as_bytes()).unwrap()]);
    let event = FrameView::parse(&line).unwrap().events()[0];
    assert_eq!(event.payload(), r#"{"attributes":{"index":70}}"#);
    let sent: Value = serde_json::from_slice(&to_cloudevent(&event)).unwrap();
    assert_eq!(sent["index"], "5");
}

#[test]
fn non_canonical_lines_are_rejected() {
    let good = line(
        1,
        &[event(
            r#"{"Topic":"T","Type":"A","FilterKeys":["a"],"Payload":{"x":"}"}}"#,
        )],
    );
    assert!(FrameView::parse(&good).is_ok());
    for at in 0..good.len() - 1 {
        assert!(FrameView::parse(&good[..at]).is_err(), "cut at {at}");
    }
    for wrong in [
        "{}",
        "",
        "{\"Index\":01,\"Events\":[]}",
        "{\"Index\":1,\"Events\":[]} ",
    ] {
        assert!(FrameView::parse(wrong.as_bytes()).is_err(), "{wrong}");
    }
}

fn json_value() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<f64>()
            .prop_filter("finite", |f| f.is_finite())
            .prop_map(Value::from),
        ".*".prop_map(Value::from),
    ];
    leaf.prop_recursive(4, 32, 5, |inner| {
        prop_oneof![
            proptest::collection::vec(inner.clone(), 0..5).prop_map(Value::from),
            proptest::collection::btree_map(".*", inner, 0..5)
                .prop_map(|map| Value::from(serde_json::Map::from_iter(map))),
        ]
    })
}

proptest! {
    /// An event parsed from a line equals the published one, for any texts and payload.
    #[test]
    fn events_survive_encoding_and_parsing(
        topic in "[^:*\\p{Cc}]{1,20}", r#type in "[^\\p{Cc}]{1,20}", key in "[^\\p{Cc}]{0,20}", namespace in "[^*\\p{Cc}]{0,20}",
        filter_keys in proptest::option::of(proptest::collection::vec("[^\\p{Cc}]{0,10}", 0..4)),
        payload in proptest::collection::btree_map(".*", json_value(), 0..4), pretty in any::<bool>(),
    ) {
        let payload = Value::from(serde_json::Map::from_iter(payload));
        let request = json!({"Topic": topic, "Type": r#type, "Key": key, "Namespace": namespace, "FilterKeys": filter_keys, "Payload": payload});
        let text = if pretty { serde_json::to_string_pretty(&request) } else { serde_json::to_string(&request) }.unwrap();
        let new = event(&text);
        let line = line(7, &[new.clone(), new]);
        prop_assert_eq!(line.iter().filter(|byte| **byte == b'\n').count(), 1);
        let view = FrameView::parse(&line).unwrap();
        prop_assert_eq!(view.events().len(), 2);
        for seen in view.events() {
            prop_assert_eq!(&*seen.topic(), &topic);
            prop_assert_eq!(&*seen.type_(), &r#type);
            prop_assert_eq!(&*seen.key(), &key);
            prop_assert_eq!(&*seen.namespace(), &namespace);
            prop_assert_eq!(seen.has_null_filter_keys(), filter_keys.is_none());
            prop_assert_eq!(seen.filter_keys(), filter_keys.clone().unwrap_or_default());
            prop_assert_eq!(seen.payload(), serde_json::to_string(&payload).unwrap());
            prop_assert_eq!(&*seen.id(), "given");
        }
        // Decoding the whole frame gives the same fields.
        let frame: Value = serde_json::from_slice(&line).unwrap();
        prop_assert_eq!(&frame["Events"][1]["Topic"], &request["Topic"]);
        prop_assert_eq!(&frame["Events"][1]["FilterKeys"], &request["FilterKeys"]);
    }

    /// Parsing arbitrary bytes as a line or a request never panics.
    #[test]
    fn g9_arbitrary_bytes_never_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300), cut in 0..400_usize, flip in 0..400_usize) {
        let mut near = line(7, &[event(r#"{"Topic":"T","Type":"A","FilterKeys":["a\\","b"],"Payload":{"a":"\\\"}"}}"#)]).to_vec();
        near.truncate(cut.max(1));
        let at = flip % near.len();
        near[at] ^= 1 << (flip % 8);
        assert!(NewEvent::parse(&bytes).is_err() && from_cloudevent(&bytes).is_err());
        for bytes in [bytes, near] {
            let _ = NewEvent::parse(&bytes);
            let _ = NewEvent::parse_line(&bytes, &Limits::default());
            let _ = from_cloudevent(&bytes);
            if let Ok(view) = FrameView::parse(&bytes) {
                let _ = view.digest();
                for event in view.events() {
                    let _ = (event.topic(), event.filter_keys(), event.time(), to_cloudevent(event));
                }
            }
        }
    }
}

#[test]
fn severity_and_summary_beside_the_topic_are_not_lost_silently() {
    for field in ["Severity", "severity", "Summary"] {
        let event = json!({ "Topic": "T", "Type": "A", field: "error" }).to_string();
        let error = NewEvent::parse(event.as_bytes()).unwrap_err().to_string();
        assert!(
            error.contains("Payload") && error.contains("put "),
            "{error}"
        );
    }
}

#[test]
fn error_quotes_only_the_beginning_of_a_misplaced_string() {
    for form in [
        "@",
        r#"{"Events":@}"#,
        r#"{"Events":[@]}"#,
        r#"{"FilterKeys":@}"#,
    ] {
        let json = form.replace('@', &format!("\"{}\"", "x".repeat(10_000)));
        let error = NewEvent::parse_line(json.as_bytes(), &Limits::default()).unwrap_err();
        let quoted = format!("string \"{}\", expected", "x".repeat(64));
        assert!(error.to_string().contains(&quoted), "{form}");
    }
}
