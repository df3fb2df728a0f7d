use std::time::Duration;

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::Value;

use super::{built_in, random, with_rules};
use crate::forms::triggers::{suspects, suspects_plainly};

/// Pieces of all syntaxes, between `|`.
const PIECES: &str = "password|_PW|Token|key|secret|Secret|kind: |data|value|name|Authorization|Bearer |Basic |--|-p|-a|mysql |redis-cli|curl -u |\
    http://|@tcp(|:thin:|-----BEGIN PRIVATE KEY-----|-----END PRIVATE KEY-----|eyJ|ghp_|F4k3x9QzF4k3x9QzF4k3|identified by |${|$(|\
    =|:|: |@|/|.|,|;|&|?| |  |\n|\r\n|- |# |\"|'|\\|\"\"\"|{|}|[|]|<|>|</|)|a|1|ü|€";

fn text() -> impl Strategy<Value = String> {
    let pieces: Vec<_> = PIECES.split('|').chain(["|"]).collect();
    prop_oneof![
        vec(select(pieces.clone()), 0..4),
        vec(select(pieces), 0..24)
    ]
    .prop_map(|it| it.concat())
}

fn value() -> impl Strategy<Value = Value> {
    let names = || prop_oneof![text(), "name|key|value|kind|data|password"];
    let scalar = prop_oneof![
        text().prop_map(Value::from),
        names().prop_map(Value::from),
        any::<u16>().prop_map(Value::from)
    ];
    scalar.prop_recursive(3, 16, 4, move |value| {
        prop_oneof![
            vec(value.clone(), 0..4).prop_map(Value::from),
            btree_map(names(), value, 0..4).prop_map(Value::from_iter)
        ]
    })
}

proptest! {
    #[test]
    fn table_finds_the_same_suspects_as_trying_every_literal(text in text()) {
        prop_assert_eq!(suspects(&text), suspects_plainly(&text));
    }

    #[test]
    fn skipping_unsuspected_strings_gives_the_same_valid_json(value in value()) {
        let redactor = built_in();
        for json in [format!("{value}"), format!("{value:#}")] {
            let fast = redactor.start("").json(&json);
            prop_assert_eq!(&fast, &redactor.start("").walk(&json, None));
            prop_assert!(serde_json::from_str::<Value>(&fast).is_ok(), "{}", fast);
        }
    }

    #[test]
    fn hiding_twice_changes_nothing_more(text in text()) {
        let redactor = with_rules(&[], &["1+"], &[]);
        let mut redaction = redactor.start("");
        let once = redaction.text(&text);
        prop_assert_eq!(&redaction.text(&once), &once);
        let once = redaction.file(&text);
        prop_assert_eq!(&redaction.file(&once), &once);
        let once = redaction.variable("A", &text);
        prop_assert_eq!(&redaction.variable("A", &once), &once);
    }

    #[test]
    fn g9_any_text_can_be_passed_as_json(text in text()) {
        with_rules(&["**.a"], &[], &[]).explain("").json(&text);
    }

    #[test]
    fn generated_key_is_never_readable_in_a_file(before in text(), after in text()) {
        let key = random(24);
        let hidden = built_in().start("").file(&format!("{before} {key} {after}")).into_owned();
        prop_assert!(!hidden.contains(&key), "{}", hidden);
    }
}

/// The time that this thread has run. Unlike the time on a clock, it does not depend on other programs.
#[cfg(target_os = "linux")]
fn processor_time() -> Duration {
    let times = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    Duration::from_nanos(times.split(' ').next().unwrap().parse().unwrap())
}

/// With quadratic time, a text of eight times the length would need 64 times as long.
#[test]
#[cfg(target_os = "linux")]
#[ignore = "not quick"]
fn time_is_linear_in_repeated_beginnings_of_credentials() {
    let units = "key=|token=$(|password |-token |a_key: |<token>|${token:|://|://a:|@tcp(|:thin:|sk-|eyJ-|eyJa/|bearer a|basic |mysql |\
        -----BEGIN PRIVATE KEY-----$(|-----END PRIVATE KEY-----|\nkind: Secret\ndata: {|[|a=1,|- |a: [\n|token=\"|\"\"\"|password: a |\
        ;pwd=$(|hidden:000000000000 pwd=a |password\n|a {\n|pass";
    let redactor = built_in();
    for unit in units.split('|') {
        let [short, long] = [8 << 10, 64 << 10].map(|bytes| {
            let text = unit.repeat(bytes / unit.len());
            let started = processor_time();
            redactor.start("").file(&text);
            redactor.start("").variable("A", &text);
            processor_time() - started
        });
        // The kernel adds to the time at each tick of its timer.
        let tick = Duration::from_millis(10);
        assert!(long < 24 * (short + tick), "{unit}: {short:?}, {long:?}");
    }
}
