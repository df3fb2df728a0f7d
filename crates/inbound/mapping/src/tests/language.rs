//! The fields of a mapping, and their errors.

use serde_json::json;

use super::{RECEIVED, describe, map, payload, time};
use crate::{Authentication, Encoding, Mapping};

/// A mapping with one rule that has these further lines.
fn rule(lines: &str) -> Mapping {
    Mapping::parse(&format!("[[event]]\ntopic = 'T'\ntype = 'A'\n{lines}")).unwrap()
}

#[test]
fn example_of_the_manual_gives_its_sentence() {
    let page = include_str!("../../../../../docs/reference/mappings.md");
    let block = |language: &str| {
        let (_, rest) = page.split_once(&format!("```{language}\n")).unwrap();
        rest.split_once("```").unwrap().0
    };
    let body = serde_json::from_str(block("json")).unwrap();
    let events = map(&Mapping::parse(block("toml")).unwrap(), &[], &body).unwrap();
    let sentences: Vec<_> = events
        .iter()
        .map(|event| describe(event).sentence)
        .collect();
    assert_eq!(sentences, block("text").lines().collect::<Vec<_>>());
}

#[test]
fn first_rule_applies_unless_it_continues() {
    let mapping = "[defaults]\ntopic = 'T'\n\
        [[event]]\nif = 'body.noise'\nignore = true\n\
        [[event]]\nif = 'body.n > 1'\ntype = 'Large'\ncontinue = true\n\
        [[event]]\nif = 'body.n > 0'\ntype = 'Positive'\n\
        [[event]]\nif = 'body.n > -1'\ntype = 'Zero'";
    let mapping = Mapping::parse(mapping).unwrap();
    let types = |body| {
        map(&mapping, &[], &body)
            .map(|events| events.into_iter().map(|it| it.r#type).collect::<Vec<_>>())
    };
    assert_eq!(types(json!({"n": 2})).unwrap(), ["Large", "Positive"]);
    assert_eq!(types(json!({"n": 0})).unwrap(), ["Zero"]);
    assert!(types(json!({"n": 2, "noise": true})).unwrap().is_empty());
    assert_eq!(
        types(json!({"noise": false})).unwrap_err().to_string(),
        "no [[event]] of the mapping applies to this body: body.n is missing"
    );
}

#[test]
fn incomplete_templates_fall_back_or_are_left_out() {
    let mapping = rule(
        "key = ['{{ body.none }}', '{{ body.nil }}', '{{ body.empty }}', 'k{{ body.n }}']\n\
         filter_keys = ['{{ body.none }}', '{{ body.list }}', 'a', 'k1']\n\
         time = '{{ body.nil }}'\nlink = '{{ body.script }}'\n\
         payload = { N = '{{ body.n }}', Text = '{{ body.n }}s', Gone = '{{ body.nil.x }}', In = { Map = \"{{ {'a': {'b': '}}'}} }}\" } }",
    );
    let body = json!({"nil": null, "empty": "", "n": 1, "list": ["a", 2, null], "script": "javascript:alert(1)"});
    let event = map(&mapping, &[], &body).unwrap().remove(0);
    assert_eq!((&*event.key, event.time), ("k1", time(RECEIVED)));
    assert_eq!(event.filter_keys, ["a", "2"]);
    assert_eq!(
        payload(&event),
        json!({"N": 1, "Text": "1s", "In": {"Map": {"a": {"b": "}}"}}}})
    );
}

#[test]
fn loops_in_variables_read_their_own_item() {
    let mapping = rule(
        "let = { a = 'x', b = '{{ body.map(n, n + 1) }}' }\nkey = '{{ a }}{{ b.map(n, n * 2) }}'",
    );
    assert_eq!(map(&mapping, &[], &json!([1, 2])).unwrap()[0].key, "x[4,6]");
}

#[test]
fn items_with_one_id_stay_separate_events() {
    let events = map(
        &rule("each = 'body'\nid = '{{ headers[\"X-Id\"] }}'"),
        &[("x-id", "7")],
        &json!([{"a": 1}, {"a": 2}]),
    )
    .unwrap();
    let ids: Vec<_> = events
        .iter()
        .map(|event| event.id.as_deref().unwrap())
        .collect();
    assert_eq!(ids, ["in:7", "in:7#2"]);
    assert_eq!(payload(&events[1]), json!({"a": 2}));
}

#[test]
fn senders_text_loses_control_characters_and_keys_stay_different() {
    let mapping = rule("key = '{{ body.s }}'\nid = '{{ body.s }}'\ntitle = '{{ body.s }}'");
    let event = |text: &str| map(&mapping, &[], &json!({"s": text})).unwrap().remove(0);
    assert_eq!(
        describe(&event("a\u{1b}[2J\r\nb\u{202e}c\u{9b}")).sentence,
        "a [2J b c"
    );
    let long = "ü".repeat(2_000);
    for (one, other) in [("a\n", "a\r"), (&*format!("{long}1"), &*format!("{long}2"))] {
        assert_ne!(event(one).key, event(other).key);
        assert_ne!(event(one).id, event(other).id);
    }
}

#[test]
fn body_cannot_set_the_fields_of_the_mapping() {
    let body = json!({"Inbox": {"Title": "forged", "Change": true}, "Severity": "error", "a": 1});
    let event = map(&rule("title = 'real'\nseverity = 'info'"), &[], &body)
        .unwrap()
        .remove(0);
    assert_eq!(
        event.payload.get(),
        r#"{"a":1,"Severity":"info","Inbox":{"Name":"in","Title":"real"}}"#
    );
}

#[test]
fn expressions_cannot_read_credentials() {
    let mapping = "authentication = [{ scheme = 'token', header = 'X-Key' }]\n[defaults]\npayload = '{{ headers }}'";
    let headers = [
        ("Authorization", "a"),
        ("X-Key", "b"),
        ("X-Gitlab-Token", "c"),
        ("X-Other", "d"),
    ];
    let events = map(&Mapping::parse(mapping).unwrap(), &headers, &json!({})).unwrap();
    assert_eq!(payload(&events[0]), json!({"x-other": "d"}));
}

#[test]
fn authentication_has_lower_case_headers() {
    let mapping = Mapping::parse(
        "[[authentication]]\nscheme = 'hmac'\nheader = 'X-Sig'\nencoding = 'base64'",
    )
    .unwrap();
    let expected = Authentication::Hmac {
        header: "x-sig".to_owned(),
        prefix: String::new(),
        encoding: Encoding::Base64,
        timestamp_header: None,
    };
    assert_eq!(mapping.authentication(), [expected]);
}

#[test]
fn invalid_mapping_names_field_and_cause() {
    for (lines, expected) in [
        (
            "tittle = 'x'",
            "line 4 of the mapping: unknown field `tittle`",
        ),
        (
            "key = '{{ body.a '",
            "event 1, key: the expression begins with {{ and is not closed by }}",
        ),
        (
            "key = '{{ body. }}'",
            "event 1, key: the expression ends too early, at character 6",
        ),
        (
            "key = '{{ item.a }}'",
            "event 1, key: the expression uses item, which is not a variable: use one of body, headers, inbox, received",
        ),
        (
            "key = '{{ body.a.lower() }}'",
            "event 1, key: the expression calls lower, which is not a supported function",
        ),
        (
            "key = '{{ body.a.split() }}'",
            "event 1, key: the expression calls split with the wrong arguments: write text.split(text)",
        ),
        (
            "if = '{{ true }}'",
            "event 1, if: write the expression without {{ and }}",
        ),
        (
            "if = 'body.a.matches(\"(\")'",
            "event 1, if: the expression has the invalid pattern \"(\": error: unclosed group",
        ),
        (
            "severity = 'bad'",
            "event 1, severity: \"bad\" is not a severity",
        ),
        (
            "payload.a.b = '{{ x }}'",
            "event 1, payload.a.b: the expression uses x, which",
        ),
        ("state.firing = 'true'", "event 1, key: it is missing"),
        (
            "let.body = 'x'",
            "event 1, let.body: a variable with this name exists",
        ),
        ("[[event]]\ntopic = 'T'", "event 2, type: it is missing"),
        ("[[event]]\nignore = true", "event 2: it never applies"),
    ] {
        let error =
            Mapping::parse(&format!("[[event]]\ntopic = 'T'\ntype = 'A'\n{lines}")).unwrap_err();
        assert!(error.to_string().starts_with(expected), "{lines}: {error}");
    }
}

#[test]
fn unmappable_body_names_field_and_cause() {
    let body = json!({"list": [{"id": 1}, {}], "n": 1, "s": "soon", "many": vec![0; 4_097]});
    for (lines, expected) in [
        (
            "each = 'body.list'\nkey = '{{ item.id }}'",
            "event 1, item 2, key: item.id is missing or empty",
        ),
        (
            "each = 'body.n'",
            "event 1, each: it is an integer, not a list",
        ),
        (
            "each = 'body.many'",
            "the body would become more than 4096 events",
        ),
        (
            "title = \"{{ headers['X-Kind'] }}\"",
            "event 1, title: headers[\"X-Kind\"] is missing or empty",
        ),
        (
            "time = '{{ body.s }}'",
            "event 1, time: \"soon\" is not a time; use RFC 3339",
        ),
        (
            "if = 'body.s > 1'",
            "event 1, if: a comparison cannot be applied to a string and an integer",
        ),
        (
            "key = '{{ body.n.trim() }}'",
            "event 1, key: text.trim() cannot be applied to an integer, in {{ body.n.trim() }}",
        ),
        (
            "key = '{{ body.many.map(a, body.many.map(b, b)) }}'",
            "the mapping needs more than",
        ),
    ] {
        let error = map(&rule(lines), &[], &body).unwrap_err();
        assert!(error.to_string().starts_with(expected), "{lines}: {error}");
    }
}

#[test]
fn constants_that_fail_for_every_body_are_found() {
    let check = |lines: &str| {
        let text = format!("[[event]]\ntopic = 'T'\nkey = 'k'\n{lines}");
        Mapping::parse(&text).unwrap().check_constants()
    };
    for (lines, field) in [
        ("type = ''", "type"),
        ("type = 'A'\ntime = 'body.time'", "time"),
        ("type = 'A'\nif = '\"yes\"'", "if"),
        ("type = 'A'\neach = '1'", "each"),
        (
            "type = 'A'\nstate = { firing = 'true', since = 'body.at' }",
            "state.since",
        ),
    ] {
        let error = check(lines).expect_err(lines).to_string();
        assert!(error.contains(&format!("event 1, {field}:")), "{error}");
    }
    check(
        "type = 'A'\nif = 'true'\neach = '[1]'\ntime = ['{{ body.at }}', '2026-01-01T00:00:00Z']",
    )
    .unwrap();
}

#[test]
fn namespace_is_optional_and_valid_and_not_for_states() {
    let mapping = rule("namespace = '{{ body.team }}'");
    let namespace = |body| map(&mapping, &[], &body).map(|mut it| it.remove(0).namespace);
    assert_eq!(
        namespace(json!({ "team": "shop" })).unwrap().unwrap(),
        "shop"
    );
    assert_eq!(namespace(json!({})).unwrap(), None);
    assert!(namespace(json!({ "team": "*" })).is_err());
    assert!(mapping.names_namespaces() && !rule("").names_namespaces());

    let text = format!(
        "{}\nkey = 'k'\n[event.state]\nfiring = 'true'",
        mapping.text()
    );
    let error = Mapping::parse(&text).unwrap_err().to_string();
    assert!(error.contains("namespace"), "{error}");
}
