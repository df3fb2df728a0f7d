//! What the rules of registered types derive from events: sentences, severities, subjects, nodes and relations.

use proptest::prelude::*;
use serde_json::{Value, json};
use tidings_encoding::{FrameView, Limits, NewEvent, Severity};
use tidings_fixtures::{describe, event, facts_of, line_of, rules};
use tidings_rules::{Phase, Rule, Rules};

/// The built-in rules, and this one for `Backup/Done`.
fn registered(rule: &Value) -> Rules {
    tidings_fixtures::registered("Backup/Done", rule)
}

#[test]
fn severity_that_the_publisher_states_comes_before_all_rules() {
    let rules = registered(&json!({ "severity": "warning" }));
    for (payload, expected) in [
        (json!({ "Severity": "CRITICAL" }), Severity::Error),
        (
            json!({ "a": { "b": [1] }, "severity": "Fatal" }),
            Severity::Error,
        ),
        (
            json!({ "Severity": "debug", "severity": "error" }),
            Severity::Info,
        ),
        (json!({ "Severity": "P1" }), Severity::Warning),
        (json!({ "Severity": 3 }), Severity::Warning),
        (json!({ "a": { "Severity": "error" } }), Severity::Warning),
    ] {
        let found = describe(&rules, event("Backup/Done", payload.clone()));
        assert_eq!(found.severity, expected, "{payload}");
    }
}

#[test]
fn rules_of_a_registered_type_apply_to_its_events_only() {
    let rules = registered(&json!({
        "title": [{ "if": "exit", "text": "Backup of {db}: failed" }, "Backup of {db}"],
        "details": ["{bytes} bytes", "{missing}", { "each": "tables", "text": "{@Name}: {rows}" }],
        "severity": [{ "if": "exit=1,2", "text": "error" }, "{level}"],
        "subject": "{db}",
        "node": "{address|host}",
    }));
    let payload = json!({ "db": "or\"ders", "exit": 2, "bytes": 1.0, "address": "db1:5432",
        "tables": { "b": { "rows": 2 }, "a": { "rows": 1 } } });
    assert_eq!(
        json!(describe(&rules, event("Backup/Done", payload.clone()))),
        json!({ "Sentence": "Backup of or\"ders: failed · 1 bytes · a: 1 · b: 2",
            "Title": "Backup of or\"ders: failed", "Details": ["1 bytes", "a: 1", "b: 2"],
            "Severity": "error", "Subject": "or\"ders", "Node": "db1" })
    );
    let found = describe(
        &rules,
        event(
            "Backup/Done",
            json!({ "db": "a", "exit": 0, "level": "WARN" }),
        ),
    );
    assert_eq!(
        (&*found.sentence, found.severity),
        ("Backup of a", Severity::Warning)
    );
    assert_eq!(
        json!(describe(&rules, event("Backup/Begun", payload))),
        json!({ "Sentence": "", "Title": "", "Details": [], "Severity": "info", "Subject": "key", "Node": "sender" })
    );
}

#[test]
fn fingerprint_changes_with_the_rules_of_its_type() {
    let [warning, error] = ["warning", "error"].map(|it| registered(&json!({ "severity": it })));
    let of = |rules: &Rules, r#type| rules.fingerprint("api", "Backup", r#type);
    assert_ne!(of(&warning, "Done"), of(&error, "Done"));
    assert_ne!(of(&warning, "Done"), of(rules(), "Done"));
    assert_eq!(of(&warning, "Begun"), of(rules(), "Begun"));
    assert_eq!(
        of(&error, "Done"),
        of(&registered(&json!({ "severity": "error" })), "Done")
    );
    assert_ne!(warning.id(), error.id());
    assert_ne!(warning.version(), error.version());
}

#[test]
fn rules_report_the_words_that_they_add_to_events() {
    for field in ["title", "subject", "node"] {
        let rules = registered(&json!({ field: "Nightly {Name}" }));
        assert!(rules.may_add_word("api", "Backup", "Done", "night"));
        assert!(!rules.may_add_word("api", "Backup", "Done", "quokka"));
        assert!(!rules.may_add_word("api", "Backup", "Begun", "night"));
    }
}

#[test]
fn invalid_and_costly_rules_are_rejected_with_place_and_remedy() {
    let nested = (0..5).fold(json!("a"), |part, _| json!({ "first": part }));
    let condition = |text| json!({ "title": { "unless": text, "text": "a" } });
    for (rule, expected) in [
        (json!("error"), "the root: expected an object"),
        (
            json!({ "Title": "a" }),
            "the root: unknown field \"Title\"; use title,",
        ),
        (
            json!({ "title": ["a", "{b"] }),
            "/title/1: a { is not closed",
        ),
        (
            json!({ "title": "{a|upper}" }),
            "/title: unknown form \"upper\"; use short,",
        ),
        (
            json!({ "node": "{@Host}" }),
            "/node: unknown field \"@Host\"; use @Key,",
        ),
        (
            json!({ "subject": "{a..b}" }),
            "/subject: the path \"a..b\" has an empty name",
        ),
        (json!({ "subject": "" }), "/subject: expected a string"),
        (
            json!({ "details": ["a"] }),
            "/details: details need a title",
        ),
        (
            json!({ "severity": "bad" }),
            "/severity: \"bad\" is not a severity: use info,",
        ),
        (
            json!({ "title": { "if": "a" } }),
            "/title: a part needs either text or first",
        ),
        (
            condition("exit != 0"),
            "/title/unless: a path cannot have operators",
        ),
        (condition("exit>0"), "/title/unless: a path cannot have"),
        (
            json!({ "phase": "over" }),
            "/phase: \"over\" is not a phase",
        ),
        (
            json!({ "change": ["often"] }),
            "/change: \"often\" is neither yes nor no",
        ),
        (
            json!({ "relations": [{ "topic": "Job" }] }),
            "/relations/0: a relation needs a key",
        ),
        (
            json!({ "links": { "name": "a", "url": "javascript:${key}" } }),
            "/links/url: the address must begin with http",
        ),
        (
            json!({ "title": nested }),
            "first is nested more than 4 times",
        ),
        (
            json!({ "title": "{a.b}".repeat(101) }),
            "they name more than 200 fields",
        ),
        (
            json!({ "title": "a".repeat(9_000) }),
            "shorten them to at most 8192",
        ),
    ] {
        let error = Rule::parse(&rule).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn events_with_summaries_are_otherwise_unchanged_and_can_be_published_again() {
    let line = line_of(&[
        event("T/A", Value::Null),
        event("Member/MemberFailed", json!({ "Name": "n2" })),
    ]);
    let summarized = rules().with_summaries(&line).unwrap();
    assert!(summarized.ends_with(b"\"Node\":\"n2\",\"Change\":true}}]}\n"));
    assert_eq!(
        NewEvent::parse_line(&summarized, &Limits::default())
            .unwrap()
            .len(),
        2
    );
    let mut frame: Value = serde_json::from_slice(&summarized).unwrap();
    for (at, severity) in ["info", "error"].into_iter().enumerate() {
        let summary = frame["Events"][at]
            .as_object_mut()
            .unwrap()
            .remove("Summary");
        assert_eq!(summary.unwrap()["Severity"], severity);
    }
    assert_eq!(frame, serde_json::from_slice::<Value>(&line).unwrap());
}

#[test]
fn registered_rule_gives_state_relations_output_and_links() {
    let rules = registered(&json!({
        "state": "{status}",
        "phase": { "if": "@Type=Begun,Done", "text": "ended" },
        "instance": "{db}",
        "relations": [
            { "each": "owners", "topic": "Kube{kind}", "key": "{name}", "about": true },
            { "key": "{db}" },
            { "key": "{missing}" },
            { "topic": "{@Topic}", "key": "{@Key}" },
        ],
        "output": ["log", "missing"],
        "links": [{ "name": "Run of {db}", "url": "${Payload.url|url}" }, { "name": "Script", "url": "${Payload.script|url}" }],
    }));
    let payload = json!({ "status": "ok", "db": "orders", "owners": [{ "kind": "Job", "name": "dump" }], "log": ["a", "b"],
        "url": "https://ci.example/1?a=b c", "script": "javascript://a/%0Aalert(1)" });
    let mut event = event("Backup/Done", payload);
    event["Namespace"] = json!("shop");
    let line = line_of(&[event]);
    let event = FrameView::parse(&line).unwrap().events()[0];
    let status = rules.status(&event).unwrap();
    assert_eq!(
        (&*status.state, status.phase, &*status.instance),
        ("ok", Phase::Ended, "orders")
    );
    let relations = rules.relations(&event).into_iter();
    let relations: Vec<_> = relations
        .map(|it| format!("{}/{}/{} {}", it.topic, it.namespace, it.key, it.is_about))
        .collect();
    assert_eq!(relations, ["KubeJob/shop/dump true", "/*/orders false"]);
    assert_eq!(
        json!(rules.describe(&event).output),
        json!([{ "Name": "log", "Text": "a\nb" }])
    );
    assert!(rules.topics_with_output().unwrap().contains(&"Backup"));
    assert_eq!(
        json!(rules.links(&event)),
        json!([["Run of orders", "https://ci.example/1?a=b%20c"]])
    );
}

/// Payloads with few names and words, so that paths often lead to a value.
fn payload() -> impl Strategy<Value = Value> {
    let name = "a|b|Severity|severity|a\"";
    let scalar = prop_oneof![
        Just(Value::Null),
        any::<bool>().prop_map(Value::from),
        (0..2).prop_map(Value::from),
        "|Warn|error|\\}\\]\"".prop_map(Value::from),
    ];
    let object =
        move |value| prop::collection::btree_map(name, value, 0..5).prop_map(Value::from_iter);
    object(
        scalar
            .prop_recursive(3, 30, 4, move |value| {
                prop_oneof![
                    prop::collection::vec(value.clone(), 0..4).prop_map(Value::from),
                    object(value)
                ]
            })
            .boxed(),
    )
}

/// Whether a condition holds, with the decoded payload.
fn holds(payload: &Value, path: &str) -> bool {
    let found = path.split('.').try_fold(payload, |value, step| {
        let (name, wanted) = step.split_once('=').unwrap_or((step, ""));
        let is_wanted =
            |value: &&Value| wanted.is_empty() || value.to_string().trim_matches('"') == wanted;
        match value {
            Value::Array(items) if name == "last" => items.last(),
            Value::Array(items) => items
                .iter()
                .rfind(|item| item.get(name).filter(is_wanted).is_some()),
            value => value.get(name).filter(is_wanted),
        }
    });
    let unset = json!([null, false, 0, "", [], {}]);
    found.is_some_and(|value| path.contains('=') || !unset.as_array().unwrap().contains(value))
}

proptest! {
    #[test]
    fn rules_read_the_same_in_text_as_in_the_decoded_payload(
        payload in payload(),
        path in r"((a|b|last)\.){0,2}(a|b)(=Warn|=0|=true)?",
        has_escapes: bool,
    ) {
        let stated = |name| Severity::from_word(payload.get(name)?.as_str()?);
        let derived = if holds(&payload, &path) { Severity::Error } else { Severity::Info };
        let expected = stated("Severity").or(stated("severity")).unwrap_or(derived);
        let mut text = payload.to_string();
        if has_escapes {
            text = text.replace("a\"", "\\u0061\"").replace("ty\"", "t\\u0079\"").replace('W', "\\u0057");
        }
        let event = event("Backup/Done", Value::Null);
        let rules = registered(&json!({ "severity": { "if": path, "text": "error" } }));
        let found = rules.describe_event(facts_of(&event, &text));
        prop_assert_eq!(found.severity, expected);
    }

    #[test]
    fn g9_arbitrary_rules_are_applied_or_rejected(
        payload in payload(),
        text in r"([ü ]|\{?(a|b|last|@Name|@Value)([.=,]a)?(\|(names|host|short|message|sentence))?\}?){1,4}",
        path in "[ab.=ü]{1,3}",
    ) {
        let part = json!({ "each": path, "unless": "b", "first": [text] });
        let rule = json!({ "title": [part, text], "details": part, "severity": text, "node": part });
        if Rule::parse(&rule).is_ok() {
            let found = describe(&registered(&rule), event("Backup/Done", payload));
            prop_assert!(found.sentence.starts_with(&found.title));
        }
    }
}
