//! Compares each shortcut with the plain way: the evaluator of `tidings-expression`.

mod inputs;
mod obstacles;

use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use serde_json::json;

use self::inputs::{event_in, filter, line, line_with, search};
use super::*;
use crate::{Attribute, Needle, searched_texts};
use tidings_encoding::{FrameView, Severity};
use tidings_rules::Rule;

/// Rules with a word, a subject and a node that events do not contain.
fn registered_rules() -> Rules {
    let rule = json!({ "title": ["{a} happened"], "subject": ["xy {b}"], "node": ["error-{a}"], "severity": ["error"] });
    let rule = Arc::new(Rule::parse(&rule).unwrap());
    tidings_fixtures::rules().with_registered([("a".to_owned(), "MemberFailed".to_owned(), rule)])
}

/// What an index that knows everything about an event concludes. `None` is unknown.
fn conclude(condition: &Condition, event: &EventView<'_>, rules: &Rules) -> Option<bool> {
    let values = |attribute: &Attribute| match attribute {
        Attribute::Namespace => vec![event.namespace()],
        Attribute::Topic => vec![event.topic()],
        Attribute::Type => vec![event.type_()],
        Attribute::Source => vec![event.source()],
        Attribute::Node => vec![event.node(), rules.node(event)],
    };
    let join = |parts: &[Condition], decisive: bool| {
        let results: Vec<_> = parts.iter().map(|it| conclude(it, event, rules)).collect();
        match results.contains(&Some(decisive)) {
            true => Some(decisive),
            false => (!results.contains(&None)).then_some(!decisive),
        }
    };
    let necessary = |is_present: bool| (!is_present).then_some(false);
    match condition {
        Condition::All(parts) => join(parts, false),
        Condition::Any(parts) => join(parts, true),
        Condition::Not(inner) => conclude(inner, event, rules).map(|it| !it),
        Condition::Unknown => None,
        Condition::Is(attribute, text) => Some(values(attribute).iter().any(|it| it == text)),
        Condition::Contains(attribute, needle) => {
            Some(values(attribute).iter().any(|it| needle.is_in(it)))
        }
        Condition::AtLeast(severity) => Some(rules.severity(event) >= *severity),
        Condition::IsChange => Some(rules.is_change(event)),
        Condition::Key(key) => {
            necessary(event.key() == *key || event.filter_keys().iter().any(|it| it == key))
        }
        Condition::Text(needle) => {
            let mut is_present = needle.is_in(&event.id());
            searched_texts(event, &rules.apply_to(event), &mut |text| {
                is_present |= needle.is_in(text)
            });
            necessary(is_present)
        }
    }
}

/// Checks that the condition and the test of the line agree with the expression.
fn check_shortcuts(expression: &Expression, line: &[u8], rules: &Rules) {
    let event = event_in(line);
    let matches = expression.matches_with(&event, rules);
    let condition = expression.condition();
    let context = || format!("{expression:?} of {}: {condition:?}", event.raw());
    let concluded = conclude(&condition, &event, rules);
    assert_ne!(concluded, Some(!matches), "{}", context());
    assert!(
        !matches || expression.may_match(line, rules),
        "{}",
        context()
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    #[ignore = "not quick"]
    fn shortcuts_give_the_result_of_the_evaluator(filter in filter(), lines in vec(line(), 20)) {
        prop_assume!(Expression::compile(&filter).is_ok());
        let rules = registered_rules();
        // An error makes both false.
        for filter in [format!("!({filter})"), filter] {
            let expression = Expression::compile(&filter).unwrap();
            let interpreter = expression.program.interpreter.as_ref().unwrap();
            for line in &lines {
                let event = event_in(line);
                let expected = matches!(interpreter.evaluate(&event, &rules), Ok(true));
                prop_assert_eq!(expression.matches_with(&event, &rules), expected, "{} of {}", filter, event.raw());
                prop_assert!(!expected || expression.obstacle_with(&event, &rules).is_none());
                check_shortcuts(&expression, line, &rules);
            }
        }
    }

    #[test]
    fn stored_lines_are_split_like_checked_ones(payloads in vec(inputs::nested_payload(), 1..4)) {
        let lines: Vec<_> = payloads.iter().map(|payload| line_with(payload)).collect();
        let events: Vec<_> = lines.iter().map(|line| event_in(line).raw()).collect();
        let line = format!("{{\"Index\":1,\"Events\":[{}]}}\n", events.join(","));
        for parse in [FrameView::parse, FrameView::parse_stored] {
            let frame = parse(line.as_bytes()).unwrap();
            prop_assert!(frame.events().iter().map(EventView::payload).eq(&payloads));
            let mut cuts = line.match_indices("]}").map(|(at, _)| at + 2).filter(|end| end + 1 < line.len());
            prop_assert!(cuts.all(|end| parse(&line.as_bytes()[..end]).is_err()));
        }
    }

    #[test]
    #[ignore = "not quick"]
    fn conditions_of_searches_are_sound(search in search(), lines in vec(line(), 20)) {
        let expression = Expression::with_search(None, &search).unwrap();
        for rules in [tidings_fixtures::rules().clone(), registered_rules()] {
            lines.iter().for_each(|line| check_shortcuts(&expression, line, &rules));
        }
    }
}

#[test]
fn numbers_of_json_compute_alike_with_and_without_a_fraction() {
    let holds = |filter: &str, payload: &str| {
        let (expression, line) = (Expression::compile(filter).unwrap(), line_with(payload));
        assert!(
            expression.matches_with(&event_in(&line), tidings_fixtures::rules()),
            "{filter} of {payload}"
        );
    };
    for filter in [
        "Payload.one * 100.0 > 90.0 && Payload.one + 0.5 == 1.5 && 0.5 - Payload.one < 0",
        "Payload.l[0] + 1 == 4 && Payload.l[0] / Payload.l[1] == 0.75",
        "(Payload.l[1] - Payload.one) / Payload.l[1] * 100 == 75",
        "int(Payload.l[0]) / 2 == 1 && Key + 'a' != Key",
        "Payload.l.map(x, x * 0.5) == [1.5, 2.0] && Payload.l.exists_one(x, x / 2.0 == 2)",
    ] {
        holds(filter, r#"{"one":1,"l":[3,4]}"#);
        holds(filter, r#"{"one":1.0,"l":[3.0,4.0]}"#);
    }
    holds(
        "string(Payload.id / Payload.one + 2) == '9007199254740995' && Payload.ms / 1000 == 2",
        r#"{"id":9007199254740993,"one":1,"ms":2500}"#,
    );
}

#[test]
fn functions_for_text_can_be_used() {
    let line = line_with(r#"{"ref":"refs/heads/Main","tags":["A","b"]}"#);
    for filter in [
        "Payload.ref.trimPrefix('refs/heads/').lowerAscii() == 'main'",
        "Payload.ref.split('/').exists(part, part == 'heads')",
        "Payload.ref.extract('[A-Z].*') == 'Main' && Payload.tags.join('') == 'Ab'",
        "Payload.tags.all(tag, tag.upperAscii() in ['A', 'B'])",
    ] {
        let expression = Expression::compile(filter).unwrap();
        assert!(
            expression.matches_with(&event_in(&line), tidings_fixtures::rules()),
            "{filter}"
        );
    }
}

#[test]
fn g9_budget_for_growing_values_follows_the_size_of_the_event() {
    let tenfold = ".replace('a', 'aaaaaaaaaa')";
    let expression = Expression::compile(&format!("Key{} != ''", tenfold.repeat(5))).unwrap();
    let small = line_with("{}");
    assert!(!expression.matches_with(&event_in(&small), tidings_fixtures::rules()));
    let obstacle = expression
        .obstacle_with(&event_in(&small), tidings_fixtures::rules())
        .unwrap()
        .to_string();
    assert!(obstacle.contains("steps for this event"), "{obstacle}");

    let large = line_with(&json!({ "s": "a,".repeat(50_000) }).to_string());
    assert!(expression.matches_with(&event_in(&large), tidings_fixtures::rules()));
    let split = Expression::compile("size(Payload.s.split(',')) == 50001").unwrap();
    assert!(split.matches_with(&event_in(&large), tidings_fixtures::rules()));
}

#[test]
fn field_names_are_the_last_of_each_needed_path() {
    let filter =
        "Payload.a.b == 1 && Payload['c d'][Key] && has(Payload.e) && Payload.f.exists(x, x.g)";
    let expression = Expression::compile(filter).unwrap();
    assert_eq!(expression.field_names(), ["b", "c d", "f", "g"]);
}

#[test]
fn common_filters_need_no_interpreter() {
    let line = line_with(r#"{"n":-2,"s":"web-1","tasks":{"app":{"Events":[{"Code":137}]}}}"#);
    for filter in [
        "Payload.n < -1 && Payload.n >= -2.5 && Payload.n != 0 && Type in ['X', 'Y']",
        "Payload.s.startsWith('web') && Payload.s.matches('-[0-9]$') && !has(Payload.x)",
        "int(Payload.n) == -2 && double(Payload.n) < 0.5",
        "!('web' in FilterKeys) && 'app' in Payload.tasks && Index > 0",
        "Payload.tasks.exists(name, task, task.Events.exists(e, e.Code == 137))",
        "Payload.tasks.all(name, has(Payload.tasks[name].Events))",
    ] {
        let expression = Expression::compile(filter).unwrap();
        let verdict = expression.decide(&event_in(&line), tidings_fixtures::rules(), false);
        assert_eq!(verdict, Verdict::Holds, "{filter}");
    }
}

#[test]
fn lines_without_required_texts_are_ruled_out() {
    let line = line_with(r#"{"s":"web-1","l":[{"t":"db"}]}"#);
    for (filter, expected) in [
        ("Payload.s == 'web-1'", true),
        ("Payload.s == 'web'", false),
        ("Payload.s.startsWith('web')", true),
        ("Payload.s.endsWith('web')", false),
        ("Payload.s != 'web'", true),
        ("int(Payload.size) > 5", false),
        ("Payload.s in ['x', 'y'] || Type == 'Z'", false),
        ("Payload.l.exists(item, item.t == 'cache')", false),
    ] {
        let expression = Expression::compile(filter).unwrap();
        let may_match = expression.may_match(&line, tidings_fixtures::rules());
        assert_eq!(may_match, expected, "{filter}");
    }
}

#[test]
fn conditions_are_exact_or_selective() {
    use Condition::{All, Any, AtLeast, Contains, Is, Key, Not, Text, Unknown};
    let whole = |text| Text(Needle::whole(text));
    let part = |text| Text(Needle::part(text));
    let topic = |name: &str| Is(Attribute::Topic, name.to_owned());
    let start = Needle {
        begins_word: true,
        ..Needle::part("web")
    };
    for (filter, expected) in [
        (
            "Payload.a.b == 'x Y'",
            All(vec![whole("a"), whole("b"), whole("x y")]),
        ),
        ("Payload.a != 'x'", whole("a")),
        ("!has(Payload.a)", Unknown),
        ("int(Payload.a) > 5", whole("a")),
        (
            "Payload.a.exists(k, v, v.b == 'c')",
            All(vec![whole("a"), whole("b"), whole("c")]),
        ),
        ("Payload.a.all(v, v.b == 'c')", whole("a")),
        ("Topic in ['A', 'B']", Any(vec![topic("A"), topic("B")])),
        (
            "!(Topic == 'A' || Index < 5)",
            All(vec![Not(Box::new(topic("A"))), Unknown]),
        ),
        (
            "Key == 'a' || 'b' in FilterKeys",
            Any(vec![Key("a".into()), Key("b".into())]),
        ),
        ("Key.startsWith('Web')", Text(start.clone())),
        (
            "Type.startsWith('Web')",
            All(vec![Contains(Attribute::Type, start), Unknown]),
        ),
        ("Publisher == 'a'", Unknown),
        (
            "search('OOM -db')",
            All(vec![part("oom"), Not(Box::new(part("db")))]),
        ),
        (
            "search('node:N1')",
            Contains(Attribute::Node, Needle::part("n1")),
        ),
        ("search('word:a')", Any(vec![whole("a"), part("word:a")])),
        (
            "search('severity:error')",
            Any(vec![AtLeast(Severity::Error), part("severity:error")]),
        ),
    ] {
        let condition = Expression::compile(filter).unwrap().condition();
        assert_eq!(condition, expected, "{filter}");
    }
}
