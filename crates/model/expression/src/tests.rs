//! What CEL's conformance cases do not cover: JSON, further functions, errors and limits.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value as Json, json};

use super::*;

const STEPS: usize = 300_000;

/// What an expression gives for a body, as JSON.
fn evaluate_with(reading: Reading, source: &str, body: &str) -> Result<Json, String> {
    let node = Compiler::new(&["body"]).compile(source);
    let node = node.map_err(|error| error.to_string())?;
    let mut scope = Scope::new(Budget::new(STEPS));
    scope.reading = reading;
    scope.variables.push(Ok(Value::of_json(body)));
    let mut json = Vec::new();
    let written = scope
        .evaluate(&node)
        .and_then(|value| value.push_json(&mut json, &scope.budget));
    written.map_err(|problem| format!("{problem:?}"))?;
    Ok(serde_json::from_slice(&json).unwrap())
}

fn evaluate(source: &str, body: &str) -> Result<Json, String> {
    evaluate_with(Reading::AsWritten, source, body)
}

#[test]
fn examples_of_the_manual_give_their_results() {
    let page = include_str!("../../../../docs/reference/expressions.md");
    let (_, rest) = page.split_once("```json\n").unwrap();
    let (payload, rest) = rest.split_once("\n```").unwrap();
    let rows = rest.lines().filter_map(|line| line.strip_prefix("| `"));
    let examples: Vec<_> = rows.map(|row| row.split_once("` | `").unwrap()).collect();
    assert!(examples.len() > 30);
    for (source, rest) in examples {
        let source = source.replace("\\|", "|").replace("Payload", "body");
        let expected: Json = serde_json::from_str(rest.split('`').next().unwrap()).unwrap();
        for reading in [Reading::AsWritten, Reading::Decoded] {
            let found = evaluate_with(reading, &source, payload);
            assert_eq!(found.as_ref(), Ok(&expected), "{source}");
        }
    }
}

#[test]
fn errors_name_the_place_and_the_remedy() {
    for (source, expected) in [
        ("body >", "ends too early, at character 7"),
        (
            "'ü' == 'a",
            "has a quote at character 8 that nothing closes",
        ),
        ("body = 1", "at character 6: unexpected '='; write =="),
        ("(true and true)", "unexpected 'and'; write &&"),
        (
            "true // a\n || [1)",
            "at character 7 of line 2: unexpected ')' instead of ']'",
        ),
        ("body.?a", "unexpected '?' instead of a name"),
        ("1 + * 2", "unexpected '*' instead of a value"),
        ("1 \u{1b}", r"unexpected '\u{1b}'"),
        (
            r"body.matches('\d')",
            "at character 15: invalid escape sequence",
        ),
        (r"'\ud800'", "invalid escape sequence"),
        ("9223372036854775808", "the number is out of range"),
        (
            "[1].all(x, y)",
            "uses y, which is not a variable: use one of body, x",
        ),
        (
            "body.lower()",
            "calls lower, which is not a supported function: use one of all, bool,",
        ),
        (
            "body.split()",
            "calls split with the wrong arguments: write text.split(text)",
        ),
        (
            "body.extract(body)",
            "calls extract with a pattern that is not a literal",
        ),
        (
            "body.matches('(')",
            "has the invalid pattern \"(\": error: unclosed group",
        ),
    ] {
        let error = evaluate(source, "{}").unwrap_err();
        assert!(error.contains(expected), "{source}: {error}");
    }
}

#[test]
fn only_reading_as_written_depends_on_the_spelling_of_json() {
    let body = r#"{"b":0,"a":[1.50],"b":2}"#;
    for (source, as_written, decoded) in [
        (
            "body.map(name, name)",
            Some(json!(["b", "a", "b"])),
            Some(json!(["a", "b"])),
        ),
        ("size(body)", Some(json!(3)), Some(json!(2))),
        (
            "body.all(name, value, value != 0)",
            Some(json!(false)),
            Some(json!(true)),
        ),
        ("string(body.a[0])", Some(json!("1.50")), Some(json!("1.5"))),
        ("string(body.a)", Some(json!("[1.50]")), None),
        ("{'a': 1, 'a': 2}.a", Some(json!(2)), None),
        (
            "body == {'a': [1.5], 'b': 2}",
            Some(json!(true)),
            Some(json!(true)),
        ),
    ] {
        assert_eq!(evaluate(source, body).ok(), as_written, "{source}");
        let found = evaluate_with(Reading::Decoded, source, body).ok();
        assert_eq!(found, decoded, "{source}");
    }
}

#[test]
fn null_field_is_missing_unless_it_is_compared() {
    let body = r#"{"a":null}"#;
    let source = "body.a == null && body.a in [null] && has(body.a) && type(body.a) == null_type";
    assert_eq!(evaluate(source, body), Ok(json!(true)));
    for source in ["body.a > 1", "body.a.b", "size(body.a)", "!body.a"] {
        let missing = r#"Missing("body.a")"#.to_owned();
        assert_eq!(evaluate(source, body), Err(missing), "{source}");
    }
}

#[test]
fn numbers_beyond_signed_integers_stay_exact_and_can_be_computed() {
    let body = r#"{"a":18446744073709551615,"b":18446744073709551614}"#;
    let source = "body.a > body.b && body.a - body.b == 1 && body.a + 1 > 1e19 && -body.a < 0 && body.a * body.b > 1e38";
    assert_eq!(evaluate(source, body), Ok(json!(true)));
}

#[test]
fn adding_an_object_to_a_list_appends_its_keys() {
    let found = evaluate_with(Reading::Decoded, "[1] + body", r#"{"b":0,"a":0}"#);
    assert_eq!(found, Ok(json!([1, "a", "b"])));
}

#[test]
fn values_that_json_lacks_are_written_as_strings() {
    let found = evaluate(r"[b'\xff', type(1), {1: 2u, true: 0}]", "{}");
    assert_eq!(found, Ok(json!(["/w==", "int", {"1": 2, "true": 0}])));
}

#[test]
fn template_joins_values_and_is_incomplete_without_one() {
    let fill = |text: &str| {
        let template = Template::compile(text, &mut Compiler::new(&["body"])).unwrap();
        let mut scope = Scope::new(Budget::new(STEPS));
        scope
            .variables
            .push(Ok(Value::of_json(r#"{"n":1,"s":""}"#)));
        let value = optional(template.evaluate(&mut scope)).unwrap()?;
        Some((
            value.kind(),
            value.into_text(&scope.budget).unwrap().into_owned(),
        ))
    };
    assert_eq!(fill("{{ body.n }}"), Some(("an integer", "1".into())));
    let braces = fill("{{ '{{' }}{{body.n}} {{ {'a': {'b': '}}'}}.a.b }}");
    assert_eq!(braces, Some(("a string", "{{1 }}".into())));
    assert_eq!((fill("a{{ body.s }}"), fill("a{{ body.x }}")), (None, None));
}

/// Each form is nested until the compiler rejects it, on the stack of a worker thread.
#[test]
fn g9_deepest_expressions_fit_on_the_stack_of_a_worker() {
    let check = || {
        for form in [
            "(@)",
            "[@]",
            "{1:@}",
            "dyn(@)",
            "@.trim()",
            "@.a",
            "body[@]",
            "-(@)",
            "1+@",
            "1+2*(@)",
            "1||1&&(@)",
            "false?0:@",
            "[1].all(x,@)",
            "[1].map(x,@)",
        ] {
            let mut source = "body".to_owned();
            let rejection = std::iter::repeat_with(|| {
                source = form.replace('@', &source);
                evaluate(&source, "{}").err()
            });
            let mut errors = rejection.take(101).flatten();
            assert!(errors.any(|it| it.contains("levels deep")), "{form}");
        }
    };
    let worker = std::thread::Builder::new().stack_size(2 << 20).spawn(check);
    worker.unwrap().join().unwrap();
}

proptest! {
    #[test]
    fn g9_any_text_is_evaluated_or_rejected_at_a_place_in_it(
        parts in vec(select(&[
            "body", "x", "1", "0x", "1e", "u", ".", ",", "(", ")", "[", "]", "{", "}", "?", ":", "-", "!", "+", "/", " in ",
            "&&", "'", "\"", "''", "\\", "r", "b", "`", "ü", "\n", "\r", ".map(x,", "has(", "size(",
        ][..]), 0..12)
    ) {
        let source = parts.concat();
        match Compiler::new(&["body"]).compile(&source) {
            Ok(_) => drop(evaluate(&source, r#"{"x":[1]}"#)),
            Err(CompileError::Syntax { line, column, .. }) => {
                let line = source.split('\n').nth(line - 1).unwrap();
                prop_assert!(column <= line.chars().count() + 1);
            }
            Err(_) => {}
        }
    }
}

#[test]
fn functions_for_sentences_and_links() {
    let body =
        r#"{"at":"2026-12-01T03:10:00.123456+01:00","error":"get\n https://u:p@h/a?key=1 failed"}"#;
    for (source, expected) in [
        ("'One. Two.'.firstSentence()", "One"),
        ("'db:5432'.host() + '[::1]:80'.host()", "db::1"),
        ("body.error.message()", "get https://h/a failed"),
        (r#"'a"b'.escapeJson().escapeJson()"#, r#"a\\\"b"#),
        (r#""it's!".escapeRison() + (7).escapeJson()"#, "it!'s!!7"),
        ("body.at.shift('-1h30m')", "2026-12-01T00:40:00.123Z"),
        (
            "string('1970-01-01T00:00:01Z'.shift('+1s').unixMillis())",
            "2000",
        ),
    ] {
        assert_eq!(evaluate(source, body), Ok(expected.into()), "{source}");
    }
    for (source, expected) in [
        ("body.at.shift('15')", "not a duration such as"),
        ("'noon'.unixMillis()", "not an RFC 3339 time"),
    ] {
        let error = evaluate(source, body).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn functions_for_text() {
    let body = r#"{"s":" Fix über\r\n\r\nMore ","id":18446744073709551617}"#;
    for (source, expected) in [
        ("body.s.firstLine()", json!("Fix über")),
        ("body.s.trim().substring(4, 6).upperAscii()", json!("üB")),
        ("'abc'.substring(9) + 'abc'.substring(2, 1)", json!("")),
        ("'in_progress now'.camel()", json!("InProgressNow")),
        ("'0123456789'.short()", json!("0123456")),
        (
            "'a/b/c'.split('/').join('-').replace('-', '+')",
            json!("a+b+c"),
        ),
        ("'refs/heads/x'.trimPrefix('refs/heads/')", json!("x")),
        (
            "['v12'.extract('[0-9]+'), 'v12'.extract('v(1)'), 'v'.extract('x')]",
            json!(["12", "1", ""]),
        ),
        ("size('ü')", json!(1)),
        ("string(body.id)", json!("18446744073709551617")),
        ("hash('a')", json!("a96faf705af16834e6c632b61e964e1f")),
    ] {
        assert_eq!(evaluate(source, body), Ok(expected), "{source}");
    }
}

#[test]
fn numbers_of_json_compute_alike_with_and_without_a_fraction() {
    for body in [
        r#"{"one":1,"three":3,"four":4}"#,
        r#"{"one":1.0,"three":3.0,"four":4.0}"#,
    ] {
        for (source, expected) in [
            ("body.one * 100.0", json!(100)),
            ("body.one + 0.5", json!(1.5)),
            ("0.5 - body.one", json!(-0.5)),
            ("body.three + 1", json!(4)),
            ("body.three / body.four", json!(0.75)),
            ("(body.four - body.one) / body.four * 100", json!(75)),
            ("int(body.three) / 2", json!(1)),
        ] {
            assert_eq!(evaluate(source, body), Ok(expected), "{source} of {body}");
        }
    }
    let whole = r#"{"id":9007199254740993,"one":1,"ms":2500}"#;
    assert_eq!(
        evaluate("[body.id + 2, body.id / body.one, body.ms / 1000]", whole),
        Ok(json!([
            9_007_199_254_740_995_i64,
            9_007_199_254_740_993_i64,
            2
        ]))
    );
}

#[test]
fn word_characters_are_those_of_ascii() {
    let source = r"[body.matches(r'^[\w.-]{1,63}ü$'), body.extract(r'\w+')]";
    assert_eq!(evaluate(source, r#""menü""#), Ok(json!([true, "men"])));
}

#[test]
fn expensive_expressions_use_up_the_budget() {
    let body = json!({"l": vec![0; 3_000], "s": "a".repeat(100_000)}).to_string();
    let doubling = format!("[body.s]{}", ".map(x, [x, x])".repeat(30));
    for source in [
        "body.l.map(a, body.l.map(b, 1))",
        "body.l.exists(a, body.l.exists(b, false)) || true",
        "body.l.map(a, body.s)",
        "body.s.replace('a', body.s)",
        "body.l.join(body.s)",
        "body.l.all(a, body.s.matches('a$'))",
        &doubling,
    ] {
        assert_eq!(
            evaluate(source, &body),
            Err("TooCostly".to_owned()),
            "{source}"
        );
    }
}

#[test]
fn deep_expressions_and_values_do_not_overflow_the_stack() {
    assert!(
        evaluate(
            &format!("{}1{}", "[".repeat(1_000), "]".repeat(1_000)),
            "{}"
        )
        .is_err()
    );
    assert!(evaluate(&format!("1{}", "+1".repeat(1_000)), "{}").is_err());
    assert_eq!(
        evaluate(&format!("1{}", "+1".repeat(99)), "{}"),
        Ok(json!(100))
    );
    let deep = format!("{}{}", "[".repeat(10_000), "]".repeat(10_000));
    assert!(
        evaluate("body == body", &deep)
            .unwrap_err()
            .contains("levels deep")
    );
}
