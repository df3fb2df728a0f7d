//! Formats and sizes of bodies.

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use serde_json::{Value, json};
use tidings_encoding::Limits;

use super::{describe, map, map_within, payload};
use crate::{Allowance, Delivery, MapError, Mapping, PRESETS};

const FORM: &str = "application/x-www-form-urlencoded";

#[test]
fn without_a_mapping_the_body_is_the_payload() {
    for (content_type, body, expected) in [
        (
            "application/json",
            &br#"{"b": 1.50, "a":"\u003c"}"#[..],
            r#"{"b":1.50,"a":"\u003c"}"#,
        ),
        (FORM, b"\xef\xbb\xbf{\"a\":\"b=c\"}\r\n", r#"{"a":"b=c"}"#),
        ("application/json", b"[1]", r#"{"Body":[1]}"#),
        (
            "application/json",
            br#"{"a":1e999,"b":"\ud800"}"#,
            r#"{"a":"1e999","b":"\ufffd"}"#,
        ),
        (FORM, b"a=x+%C3%BC&b=1&b=2", r#"{"a":"x ü","b":["1","2"]}"#),
        (FORM, b"backup done", r#"{"Text":"backup done"}"#),
        (
            "text/plain",
            b"[warn] disk\n",
            r#"{"Text":"[warn] disk\n"}"#,
        ),
        ("text/plain", b"", r#"{"Text":""}"#),
        ("image/png", b"\xff\x00", r#"{"Base64":"/wA="}"#),
    ] {
        let events = map_within(
            &Mapping::plain(),
            &[("content-type", content_type)],
            body,
            &Limits::default(),
        )
        .unwrap();
        let [event] = &*events else {
            panic!("{events:?}")
        };
        assert_eq!(
            [&event.topic, &event.r#type, &event.key],
            ["Inbox", "Received", "in"]
        );
        assert_eq!(event.payload.get(), expected);
    }
}

#[test]
fn invalid_json_is_an_error_with_its_position() {
    let error = map_within(
        &Mapping::plain(),
        &[("content-type", "application/json")],
        b"{\"a\":",
        &Limits::default(),
    );
    assert_eq!(
        error.unwrap_err().to_string(),
        "the body is not JSON: EOF while parsing a value at line 1 column 5"
    );
}

#[test]
fn large_push_is_reduced_and_keeps_its_sentence() {
    let commit = json!({"id": "a".repeat(40), "message": "m".repeat(5_000), "added": ["x"]});
    let body = json!({
        "ref": "refs/heads/main", "after": "a".repeat(40), "commits": vec![&commit; 2_048],
        "head_commit": {"message": "Import everything"}, "repository": {"full_name": "acme/web"},
    });
    let event = map(
        &Mapping::preset("github").unwrap(),
        &[("x-github-event", "push")],
        &body,
    )
    .unwrap()
    .remove(0);
    let payload = payload(&event);
    assert!(event.is_reduced && payload["Inbox"]["Reduced"]["Bytes"].as_u64() > Some(10_000_000));
    assert_eq!(
        (&payload["Branch"], &payload["Commits"][0]["id"]),
        (&json!("main"), &commit["id"])
    );
    assert_eq!(
        describe(&event).sentence,
        "Commit aaaaaaa to acme/web: Import everything · branch main · 2048 commits · payload reduced"
    );
}

/// Maps a body with the first allowance that suffices. Returns it, and the payload.
fn map_with_least(mapping: &Mapping, body: &[u8]) -> Result<(Allowance, Value), MapError> {
    let delivery = Delivery {
        inbox: "in",
        headers: &http::HeaderMap::new(),
        body,
        received: super::time(super::RECEIVED),
    };
    let mut allowance = Allowance::first(body.len());
    loop {
        let mapped = mapping.map_within(&delivery, &Limits::default(), allowance);
        match (mapped, allowance.next()) {
            (Err(MapError::TooCostly), Some(next)) => allowance = next,
            (mapped, _) => return Ok((allowance, payload(&mapped?[0]))),
        }
    }
}

#[test]
fn largest_text_of_control_characters_is_reduced_without_escaping_all_of_it() {
    let body = vec![0; 24 << 20];
    let (_, payload) = map_with_least(&Mapping::plain(), &body).unwrap();
    assert_eq!(payload["Text"], "\0".repeat(16 << 10) + "…");
    let complete = r#"{"Text":""}"#.len() + 6 * body.len();
    assert_eq!(payload["Inbox"]["Reduced"]["Bytes"], complete);
    // Where all of it would be escaped, the escapes count.
    let nested = Mapping::parse("[defaults]\npayload = { A = { B = '{{ body }}' } }").unwrap();
    assert_eq!(map_with_least(&nested, &body), Err(MapError::TooCostly));
}

#[test]
#[ignore = "not quick"]
fn long_string_is_cut_between_its_escapes() {
    for padding in 0..12 {
        let start = "a".repeat(padding);
        let body = format!(r#"{{"a":"{start}{}"}}"#, r"\ud83d\ude00".repeat(200_000));
        let (_, payload) = map_with_least(&Mapping::plain(), body.as_bytes()).unwrap();
        let kept = "😀".repeat(((256 << 10) - padding) / 4);
        assert!(payload["a"] == format!("{start}{kept}…"), "{padding}");
    }
}

#[test]
fn mapping_that_makes_much_of_a_small_body_needs_a_larger_allowance() {
    let body = "a".repeat(2_000);
    let (usual, _) = map_with_least(&Mapping::plain(), body.as_bytes()).unwrap();
    assert_eq!(usual, Allowance::first(body.len()));
    let squaring = "[defaults]\npayload = { Size = \"{{ size(body.replace('a', body)) }}\" }";
    let squaring = Mapping::parse(squaring).unwrap();
    let (needed, payload) = map_with_least(&squaring, body.as_bytes()).unwrap();
    assert_eq!(payload["Size"], 4_000_000);
    assert!(usual.memory_bytes() < 1 << 20 && needed.memory_bytes() > 4_000_000);
}

#[test]
fn deep_body_is_reduced() {
    let body = format!(
        r#"{{"a":1,"b":{}{}}}"#,
        "[".repeat(100_000),
        "]".repeat(100_000)
    );
    let event = map_within(&Mapping::plain(), &[], body.as_bytes(), &Limits::default())
        .unwrap()
        .remove(0);
    assert!(event.is_reduced && payload(&event)["a"] == 1);
}

#[test]
fn error_about_a_body_that_was_read_as_text_says_why_it_is_not_json() {
    let error = |format: &str, body: &[u8]| {
        let mapping = format!("body = '{format}'\n[defaults]\nkey = '{{{{ body.name }}}}'");
        let mapping = Mapping::parse(&mapping).unwrap();
        let mapped = map_within(&mapping, &[], body, &Limits::default());
        mapped.unwrap_err().to_string()
    };
    let missing = "event 1, key: body.name is missing or empty";
    for body in [
        &br#"{"name":"a",}"#[..],
        br#"'{"name":"a"}'"#,
        b"{\"name\":\"\xfc\"}",
    ] {
        let error = error("auto", body);
        assert!(
            error.starts_with("the body is not JSON: ") && error.contains("line 1 column"),
            "{error}"
        );
        assert!(error.ends_with(missing), "{error}");
    }
    assert_eq!([error("auto", b"{}"), error("text", b"{,}")], [missing; 2]);
}

#[test]
#[ignore = "not quick"]
fn largest_notification_of_typical_alerts_is_mapped_whole() {
    let labels: Value = (0..14)
        .map(|at| (format!("label_{at}"), "v".repeat(25)))
        .collect();
    let alert = json!({"status": "resolved", "labels": labels, "annotations": {"description": "d".repeat(300)},
        "startsAt": "2026-12-01T11:00:00Z", "endsAt": "2026-12-01T11:30:00Z", "fingerprint": "f0",
        "generatorURL": format!("http://p/{}", "q".repeat(250))});
    let alerts = vec![alert.to_string(); 20_000];
    let body = format!(r#"{{"alerts":[{}]}}"#, alerts.join(","));
    assert!(body.len() > 24 << 20);
    let preset = Mapping::preset("alertmanager").unwrap();
    let events = map_within(&preset, &[], body.as_bytes(), &Limits::default());
    assert_eq!(events.unwrap().len(), alerts.len());
}

#[test]
#[ignore = "not quick"]
fn long_list_gets_more_time_but_not_more_memory() {
    let body = json!({"items": vec!["i".repeat(1_000); 8_000], "text": "t".repeat(20_000)});
    let count = |payload: &str| {
        let rule = format!("[defaults]\neach = 'body.items'\npayload = '{{{{ {payload} }}}}'");
        map(&Mapping::parse(&rule).unwrap(), &[], &body).map(|events| events.len())
    };
    assert_eq!(count("size(body.text)"), Ok(8_000));
    assert_eq!(count("body.text"), Err(MapError::TooCostly));
}

/// Objects with the names that the presets read, and values of any type.
fn object() -> impl Strategy<Value = Value> {
    let name = "alerts|labels|status|action|data|issue|ref|after|commits|object_kind|metadata|name|reason|message";
    let scalar = prop_oneof![
        Just(Value::Null),
        any::<i64>().prop_map(Value::from),
        "push|firing|(?s:.{0,8})|[ü\"\n]{900}".prop_map(Value::from),
    ];
    let value = scalar.prop_recursive(6, 60, 6, move |value| {
        prop_oneof![
            vec(value.clone(), 0..6).prop_map(Value::from),
            btree_map(name, value, 0..6).prop_map(Value::from_iter),
        ]
    });
    btree_map(name, value, 0..8).prop_map(Value::from_iter)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// `map_within` checks that the events are valid.
    #[test]
    fn any_body_gives_valid_events_or_an_error(body in object(), event_bytes in 1_300_usize..20_000, payload_depth in 3_usize..8) {
        let limits = Limits { event_bytes, payload_depth, ..Limits::default() };
        let text = format!("{body:#}");
        let event = map_within(&Mapping::plain(), &[], text.as_bytes(), &limits).unwrap().remove(0);
        match event.is_reduced {
            true => prop_assert!(payload(&event)["Inbox"]["Reduced"].is_object()),
            false => prop_assert_eq!(payload(&event), body),
        }
        for preset in PRESETS {
            let headers = [("x-github-event", "push"), ("sentry-hook-resource", "issue")];
            let _ = map_within(&Mapping::preset(preset).unwrap(), &headers, text.as_bytes(), &limits);
        }
    }
}
