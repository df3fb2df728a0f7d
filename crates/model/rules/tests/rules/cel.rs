//! Rules and links with CEL.

use serde_json::{Value, json};
use tidings_encoding::{Description, FrameView, Severity};
use tidings_fixtures::{describe, event, line_of, registered};
use tidings_rules::{LinkTemplate, Rule};

fn described(rule: &Value, payload: Value) -> Description {
    let rules = registered("Backup/Done", rule);
    describe(&rules, event("Backup/Done", payload))
}

#[test]
fn documented_rules_have_their_results() {
    let page = include_str!("../../../../../docs/reference/details/rules.md");
    let blocks = page.split("```json").skip(1);
    let blocks = blocks.map(|it| serde_json::from_str(it.split("```").next().unwrap()).unwrap());
    let [sentences, states]: [Value; 2] = blocks.collect::<Vec<Value>>().try_into().unwrap();
    let tables = json!([{ "name": "a", "skipped": true }, { "name": "b" }]);
    for (payload, sentence, severity) in [
        (
            json!({ "db": "shop", "exit": 2, "seconds": 3.0, "tables": tables }),
            "Backup of shop: failed · took 3 s · a: skipped",
            Severity::Error,
        ),
        (
            json!({ "db": "shop", "exit": 3 }),
            "Backup of shop: failed",
            Severity::Warning,
        ),
        (
            json!({ "db": "shop" }),
            "Backup of shop: done",
            Severity::Info,
        ),
    ] {
        let found = described(&sentences, payload);
        assert_eq!((&*found.sentence, found.severity), (sentence, severity));
    }
    for (status, is_change) in [("started", true), ("done", false)] {
        let found = described(&states, json!({ "status": status }));
        assert_eq!(found.is_change, is_change);
    }
}

#[test]
fn expressions_have_the_variables_of_filters_and_the_innermost_item() {
    let names = "Topic Type Key Node Source FilterKeys Index/2 Id Time size(Publisher)";
    let title: Vec<_> = names
        .split(' ')
        .map(|it| format!("{{{{ {it} }}}}"))
        .collect();
    let inner = json!({ "each": "item.disks", "if": "item > 1", "text": "{{ item }}" });
    let rule = json!({
        "object": "Payload.hosts",
        "title": title.join(" "),
        "details": [{ "each": "Payload.hosts", "first": [inner, "{{ '{' }}{{ item.name }}}"] }],
        "links": { "name": "Run {{ Index }}", "url": "https://a.example/{{ Summary.Subject }}" },
        "subject": "{{ Key.upperAscii() }}",
    });
    let rules = registered("Backup/Done", &rule);
    let hosts = json!([{ "disks": [1, 2, 3] }, { "disks": [1], "name": "b" }]);
    let mut with_hosts = event("Backup/Done", json!({ "hosts": hosts }));
    with_hosts["FilterKeys"] = json!(["f", "g"]);
    let line = line_of(&[with_hosts, event("Backup/Done", Value::Null)]);
    let frame = FrameView::parse(&line).unwrap();
    let [with_hosts, without] = [0, 1].map(|at| frame.events()[at]);
    assert_eq!(
        rules.describe(&with_hosts).sentence,
        "Backup Done key sender api f, g 3 id 1970-01-01T00:00:00.000000Z 0 · 2 · {b}"
    );
    assert_eq!(
        json!(rules.links(&with_hosts)),
        json!([["Run 7", "https://a.example/KEY"]])
    );
    assert_eq!(rules.describe(&without).sentence, "");
}

#[test]
fn computed_values_can_add_any_word_and_any_severity() {
    let each = |list| json!({ "each": list, "text": "{{ item }}" });
    for (title, can_add_any) in [
        (json!("Nightly {{ Payload.a[0] }} {{ Key }}"), false),
        (json!({ "if": "Payload.a > 1", "text": "Nightly" }), false),
        (each("Payload.a"), false),
        (each("['quokka']"), true),
        (json!("{{ Payload.a }}MB"), true),
        (json!("{{ Payload.a ? 'quokka' : 'b' }}"), true),
        (json!("{{ Time }}"), true),
    ] {
        let rules = registered("Backup/Done", &json!({ "title": title }));
        let may_add = rules.may_add_word("api", "Backup", "Done", "quokka");
        assert_eq!(may_add, can_add_any, "{title}");
    }
    for (severity, fixed) in [
        (json!("error"), Some(Severity::Error)),
        (json!({ "if": "Payload.failed", "text": "error" }), None),
        (json!({ "each": "Payload.errors", "text": "error" }), None),
        (json!("{{ Payload.level }}"), None),
    ] {
        let rule = json!({ "title": "{{ Key }}", "severity": severity });
        let rules = registered("Backup/Done", &rule);
        assert_eq!(rules.fixed_severity("Backup", "Done"), fixed, "{severity}");
    }
}

#[test]
fn costly_parts_end_with_their_budget() {
    let numbers = json!({ "a": (0..2_000).collect::<Vec<_>>() });
    let never = json!({ "if": "item < 0", "text": "never" });
    let nested = (0..4).fold(
        never,
        |part, _| json!({ "each": "Payload.a", "first": part }),
    );
    let loops = "Payload.a.all(x, Payload.a.all(y, Payload.a.all(z, z >= 0)))";
    for part in [nested, json!({ "if": loops, "text": "all" })] {
        let rule =
            json!({ "title": [part, "{{ Key }}", "fixed"], "subject": "{{ Payload.a[9] }}" });
        let found = described(&rule, numbers.clone());
        assert_eq!((&*found.title, &*found.subject), ("fixed", "9"));
    }
}

#[test]
fn invalid_expressions_are_rejected_with_place_and_remedy() {
    let condition = |text| json!({ "title": { "if": text, "text": "a" } });
    let link = |url| json!({ "links": [{ "name": "{{ Key }}", "url": url }] });
    for (rule, place, remedy) in [
        (json!({ "title": ["a", "{{ db }}"] }), "/title/1", "Payload"),
        (json!({ "title": "{{ Key" }), "/title", "}}"),
        (json!({ "title": "{{ item }}" }), "/title", "Payload"),
        (
            json!({ "title": "{{ Key }}", "node": "{host}" }),
            "/node",
            "\"{host}\" is not a placeholder; write it like {{ Payload.name }}",
        ),
        (
            json!({ "title": { "unless": "a", "text": "{{ Key }}" } }),
            "/title",
            "use text, first, if, each",
        ),
        (condition("exit != 0"), "/title/if", "Payload"),
        (condition("{{ Payload.a }}"), "/title/if", "without braces"),
        (condition("Key.startWith('a')"), "/title/if", "startsWith"),
        (json!({ "change": "often" }), "/change", "Payload"),
        (
            json!({ "title": "{{ Key }}", "output": ["log"] }),
            "/output/0",
            "write it like Payload.",
        ),
        (link("https://a/${key}"), "/links/0/url", "like {{ Key }}"),
        (link("https://a/{{ key }}"), "/links/0/url", "Summary"),
        (link("https://{{ Key }}/"), "/links/0/url", "a host and a /"),
    ] {
        let error = Rule::parse(&rule).unwrap_err();
        assert_eq!(error.place, place, "{error}");
        assert!(error.problem.contains(remedy), "{error}");
    }
    for link in ["https://a/{{ Key }", "https://a/{{ Key.json() }}"] {
        assert!(link.parse::<LinkTemplate>().is_err(), "{link}");
    }
}
