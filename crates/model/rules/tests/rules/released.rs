//! The released syntaxes, compared with their translations in `docs/reference/details/earlier-syntax.md`, and the stored form of rules.

use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};
use tidings_encoding::FrameView;
use tidings_fixtures::{describe, event, line_of, registered, rules};
use tidings_rules::{LinkTemplate, Rule, StoredRule};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

fn is_cel(rule: &Value) -> bool {
    StoredRule::of(rule).0 != *rule
}

#[test]
fn syntax_of_a_rule_follows_from_its_texts_and_paths() {
    let condition = |text| json!({ "severity": { "if": text, "text": "error" } });
    let link = |url| json!({ "links": { "name": "Logs", "url": url } });
    let released = [
        json!({ "severity": "error", "title": "a }} b", "change": true }),
        json!({ "title": "{Payload.db}" }),
        json!({ "title": { "if": "Payload.failed", "text": "{db}" } }),
        json!({ "title": { "with": "a", "if": "Payload.failed", "text": "a" } }),
        json!({ "title": [{ "if": "Payload.failed", "text": "a" }, { "if": "exit", "text": "b" }] }),
        json!({ "object": "Job", "change": "yes" }),
        condition("exit"),
        condition("item.failed"),
        condition("Payload"),
        condition("Node.Drain"),
        condition("Payload.status=failed"),
        condition("Type=Exit(1)"),
        link("https://a/?legend={{job}}&line={{.Key}}"),
        link("https://a/${key}?legend={{Topic}}"),
    ];
    let cel = [
        json!({ "title": "{{ Key }}" }),
        json!({ "change": "Payload.done" }),
        json!({ "output": "Payload.log" }),
        json!({ "severity": { "each": "Payload.disks", "if": "item.full", "text": "error" } }),
        condition("Payload.failed"),
        condition("!Payload.ok"),
        condition("has(Payload.error)"),
        condition("Payload.exit>0"),
        condition("Type in ['A']"),
        condition("Key.startsWith('a=')"),
        link("https://a/${{ Key }}"),
        link("{{ Payload.url }}"),
    ];
    for (rules, expected) in [(&released[..], false), (&cel, true)] {
        for rule in rules {
            assert_eq!(is_cel(rule), expected, "{rule}");
            Rule::parse(rule).unwrap();
            assert_eq!(StoredRule::of(rule).as_written(), rule);
        }
    }
    // Users cannot write the stored form.
    assert!(Rule::parse(&json!({ "cel": { "severity": "error" } })).is_err());
}

/// Indexes in the archive depend on the hash.
#[test]
fn rule_that_a_released_version_has_stored_keeps_its_meaning_and_its_hash() {
    let rule = json!({ "severity": { "if": "Payload.failed", "text": "error" } });
    let stored = Rule::parse_stored(&StoredRule(rule.clone())).unwrap();
    let of_type = ("Backup".to_owned(), "Done".to_owned(), stored.into());
    let stored = rules().with_registered([of_type]);
    let new = registered("Backup/Done", &rule);
    let (outer, inner) = (
        json!({ "failed": true }),
        json!({ "Payload": { "failed": true } }),
    );
    for (payload, expected) in [(outer, ["info", "error"]), (inner, ["error", "info"])] {
        let severity = |rules| describe(rules, event("Backup/Done", payload.clone())).severity;
        assert_eq!(json!([severity(&stored), severity(&new)]), json!(expected));
    }
    let hash = xxh3_64(rule.to_string().as_bytes());
    assert_eq!(stored.id(), xxh3_64_with_seed(b"Backup:Done", hash));
    assert_ne!(stored.id(), new.id());
}

#[test]
fn earlier_versions_get_only_the_fixed_texts_of_a_rule_in_cel() {
    let failed = json!({ "if": "Payload.failed", "text": "error" });
    for (rule, expected) in [
        (
            json!({ "title": "{{ Key }}", "details": ["a"], "severity": "error", "node": ["n"] }),
            json!({ "severity": "error", "node": ["n"] }),
        ),
        (
            json!({ "title": "Done", "details": ["a"], "severity": [failed, "warning"] }),
            json!({ "title": "Done", "details": ["a"] }),
        ),
        (
            json!({ "object": "Payload.Job", "severity": "error" }),
            json!({}),
        ),
    ] {
        let stored = StoredRule::of(&rule);
        assert_eq!(stored.basic_part(), expected);
        assert_eq!(stored.released_part(), expected);
        Rule::parse_stored(&StoredRule(expected)).unwrap();
    }
}

/// Everything that a rule for `Backup/Done` derives from an event with this payload.
fn results(rule: &Value, payload: &Value) -> String {
    let rules = registered("Backup/Done", rule);
    let event = event("Backup/Done", payload.clone());
    let description = describe(&rules, event.clone());
    let line = line_of(&[event]);
    let event = FrameView::parse(&line).unwrap().events()[0];
    let (status, relations) = (rules.status(&event), rules.relations(&event));
    format!("{description:?} {status:?} {relations:?}")
}

fn string() -> impl Strategy<Value = Value> {
    let text =
        r#"|x|y|warn|db:54|\[::1\]:80|[a-c."ü\n !']{1,12}|see https://u:p@h/a\?q [a ]{190,400}"#;
    text.prop_map(Value::from)
}

fn any_value() -> impl Strategy<Value = Value> {
    let others = vec![
        json!(true),
        json!(0),
        json!(-7),
        json!(2.0),
        json!(0.25),
        json!([]),
        json!({}),
        json!(["a\n", 1, { "b": [null] }]),
        json!({ "b": 1, "a": { "c": "d" } }),
    ];
    prop_oneof![string(), select(others)]
}

/// An object in which each of these fields can also be null or missing.
fn object_of(fields: Vec<(&'static str, BoxedStrategy<Value>)>) -> BoxedStrategy<Value> {
    let fields = fields.into_iter().map(|(name, value)| {
        let value = prop_oneof![5 => value, 1 => Just(Value::Null)];
        prop::option::weighted(0.85, (Just(name), value))
    });
    let fields = fields.collect::<Vec<_>>();
    let object = fields.prop_map(|fields| Value::from_iter(fields.into_iter().flatten()));
    object.boxed()
}

fn payload() -> impl Strategy<Value = Value> {
    let item = object_of(vec![("s", string().boxed()), ("v", any_value().boxed())]);
    let map = prop::collection::btree_map("[a-d]", any_value(), 0..4);
    let list = prop::collection::vec(item.clone(), 0..4);
    object_of(vec![
        ("s", string().boxed()),
        ("v", any_value().boxed()),
        ("b", any::<bool>().prop_map(Value::from).boxed()),
        ("n", (0..2).prop_map(Value::from).boxed()),
        ("o", item),
        ("list", list.prop_map(Value::from).boxed()),
        ("map", map.prop_map(Value::from_iter).boxed()),
    ])
}

/// A text in both syntaxes.
fn text() -> impl Strategy<Value = [String; 2]> {
    let pieces = vec![
        ["error", "error"],
        [" of ", " of "],
        ["{v}", "{{ Payload.v }}"],
        ["{o.v}", "{{ Payload.o.v }}"],
        ["{@Key}{@Node}", "{{ Key }}{{ Node }}"],
        ["{@Namespace}", "{{ Namespace }}"],
        ["{s|short}", "{{ Payload.s.substring(0, 8) }}"],
        ["{s|sentence}", "{{ Payload.s.firstSentence() }}"],
        ["{s|host}", "{{ Payload.s.host() }}"],
        ["{s|message}", "{{ Payload.s.message() }}"],
        ["{map|names}", "{{ Payload.map.map(name, name) }}"],
        ["{list.last}", "{{ Payload.list[size(Payload.list) - 1] }}"],
    ];
    prop::collection::vec(select(pieces), 1..3).prop_map(|pieces| {
        [0, 1].map(|syntax| pieces.iter().map(|it| it[syntax]).collect::<String>())
    })
}

/// An object with the field `text` in both syntaxes.
fn part() -> impl Strategy<Value = [Value; 2]> {
    let condition = |old, new| [json!({ "if": old }), json!({ "if": new })];
    let each = |name: &str, old, new| {
        [
            json!({ "each": name, "text": old }),
            json!({ "each": format!("Payload.{name}"), "text": new }),
        ]
    };
    let parts = vec![
        [json!({}), json!({})],
        condition("b", "Payload.b"),
        condition("n", "Payload.n != 0 && Payload.n != null"),
        condition("list", "size(Payload.list) > 0"),
        condition("s=x,y or @Type=A", "Payload.s in ['x', 'y'] || Type == 'A'"),
        condition("list.s=x", "Payload.list.exists(it, it.s == 'x')"),
        [
            json!({ "unless": "s=x" }),
            json!({ "if": "!has(Payload.s) || Payload.s != 'x'" }),
        ],
        [
            json!({ "with": "o", "text": "{s}" }),
            json!({ "text": "{{ Payload.o.s }}" }),
        ],
        each("list", "{s}: {v}", "{{ item.s }}: {{ item.v }}"),
        each("list", "{@Value}", "{{ item }}"),
        each(
            "map",
            "{@Name} {@Value}",
            "{{ item }} {{ Payload.map[item] }}",
        ),
    ];
    (select(parts), text()).prop_map(|(mut parts, texts)| {
        for (part, text) in parts.iter_mut().zip(texts) {
            let fields = part.as_object_mut().unwrap();
            fields.entry("text").or_insert(text.into());
        }
        parts
    })
}

fn rule_of(parts: &[[Value; 2]], syntax: usize) -> Value {
    let parts: Vec<_> = parts.iter().map(|it| it[syntax].clone()).collect();
    let relations = parts.iter().cloned().map(|mut part| {
        let fields = part.as_object_mut().unwrap();
        let key = fields.remove("text").unwrap();
        fields.insert("key".to_owned(), key);
        part
    });
    let level = ["{s}", "{{ Payload.s }}"][syntax];
    let output = ["o.s", "Payload.o.s"][syntax];
    json!({
        "title": [{ "first": parts }, "Backup"],
        "details": parts,
        "subject": parts,
        "state": parts,
        "severity": level,
        "output": output,
        "relations": relations.collect::<Vec<_>>(),
    })
}

/// A link in both syntaxes.
fn link() -> impl Strategy<Value = [String; 2]> {
    let beginnings = vec![
        ["https://a.example/", "https://a.example/"],
        ["${Payload.url|url}", "{{ Payload.url }}"],
    ];
    let pieces = vec![
        ["?q=", "?q="],
        [r#"{"a":{"b":1}}"#, r#"{"a":{"b":1}}"#],
        ["{{job}}", "%7B%7Bjob}}"],
        ["${key}/${Index}", "{{ Key }}/{{ Index }}"],
        ["${topic}${type}${id}", "{{ Topic }}{{ Type }}{{ Id }}"],
        ["${namespace}", "{{ Namespace }}"],
        [
            "${node}${subject}",
            "{{ Summary.Node }}{{ Summary.Subject }}",
        ],
        ["${Payload.v}", "{{ Payload.v }}"],
        [
            "${payload.list[1].v|json}",
            "{{ Payload.list[1].v.escapeJson() }}",
        ],
        [
            "${Payload.s|json|rison}",
            "{{ Payload.s.escapeJson().escapeRison() }}",
        ],
        ["${time}", "{{ Time.shift('0s') }}"],
        ["${time-15m}", "{{ Time.shift('-15m') }}"],
        ["${time+PT1H|ms}", "{{ Time.shift('1h').unixMillis() }}"],
    ];
    let all = (
        select(beginnings),
        prop::collection::vec(select(pieces), 0..4),
    );
    all.prop_map(|(first, rest)| {
        [0, 1].map(|syntax| {
            [first]
                .iter()
                .chain(&rest)
                .map(|it| it[syntax])
                .collect::<String>()
        })
    })
}

proptest! {
    #[test]
    fn released_rule_has_the_results_of_its_translation(
        parts in prop::collection::vec(part(), 1..4),
        payload in payload(),
    ) {
        let [released, cel] = [0, 1].map(|syntax| rule_of(&parts, syntax));
        prop_assert!(!is_cel(&released) && is_cel(&cel));
        prop_assert_eq!(results(&released, &payload), results(&cel, &payload));
    }

    #[test]
    fn released_link_has_the_address_of_its_translation(
        links in link(),
        mut payload in payload(),
        url in "(https|ftp)://b.example/a b",
    ) {
        payload["url"] = url.into();
        let line = line_of(&[event("Backup/Done", payload)]);
        let event = FrameView::parse(&line).unwrap().events()[0];
        let [released, cel] = links.map(|it| rules().address(&it.parse::<LinkTemplate>().unwrap(), &event));
        prop_assert_eq!(released, cel);
    }
}
