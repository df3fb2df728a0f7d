//! Events and questions with few different values, so that many match.

use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::select;
use serde_json::json;
use tidings_encoding::{EventView, Index, Severity, Timestamp};
use tidings_filter::{Expression, Filter, NamespaceSet, TopicSet, ValueFilter, Visibility};

use crate::{Grouping, Order, Question, Steps};

/// 2026-12-01, in seconds since 1970.
const START: i64 = 1_796_083_200;
const NAMESPACES: &[&str] = &["a", "a", "b", ""];
const KEYS: &[&str] = &["web", "web-1", "db", "", "k\"1", "Ünï"];
/// Texts that cross the borders of tokens, or that the dictionary treats apart. Each is in few events.
const RARE_TEXTS: &[&str] = &[
    "OOM Killed",
    "chatroom",
    "oom_killed",
    "billing-api-0042",
    "10.1.0.5:5432",
    "1796083200123456",
    "47.123456Z",
    "-12.5",
    "3f2a9c1e-77aa-4bcd",
    "dead beef",
    "ÄRGER im Büro",
    "ΟΔΟΣ",
    "\u{212a}elvin",
    "a/b\\c",
    "line\nbreak",
    "<b>&",
    "say \"hi\"",
    "crash",
];

/// Too long for a column of values.
pub(super) const LONG_TEXT: &str = match str::from_utf8(&[b'w'; 300]) {
    Ok(text) => text,
    Err(_) => unreachable!(),
};

/// Sees one namespace, and in it the keys with a prefix.
#[derive(Debug)]
pub(super) struct Team {
    pub(super) namespace: &'static str,
    pub(super) key_prefix: &'static str,
}

impl Visibility for Team {
    fn shows(&self, event: &EventView<'_>) -> bool {
        event.namespace() == self.namespace && event.key().starts_with(self.key_prefix)
    }

    fn shows_topic(&self, namespace: &str, _: &str) -> Option<bool> {
        let is_own = namespace == self.namespace;
        (!is_own || self.key_prefix.is_empty()).then_some(is_own)
    }
}

pub(super) fn event_json(topic: &str, namespace: &str, key: &str, payload: &str) -> String {
    let head = format!(
        r#""Topic":"{topic}","Type":"T","Key":"{key}","Namespace":"{namespace}","FilterKeys":null"#
    );
    format!(
        r#"{{{head},"Id":"i","Time":"2026-12-01T00:00:00.000000Z","Node":"n","Source":"api","Payload":{payload}}}"#
    )
}

pub(super) fn filter_of(topics: &[&str], namespace: &str, cel: &str, search: &str) -> Filter {
    let mut expression = (!cel.is_empty()).then(|| Expression::compile(cel).unwrap());
    if !search.is_empty() {
        expression = Some(Expression::with_search(expression, search).unwrap());
    }
    Filter::new(
        TopicSet::parse(topics.iter().copied()),
        NamespaceSet::parse(Some(namespace)),
        expression,
        tidings_fixtures::rules().clone(),
    )
}

fn time() -> impl Strategy<Value = Timestamp> {
    let second = prop_oneof![20 => 0..40_i64, 1 => -100_000_000..100_000_i64];
    (second, select(&[0, 1, 500_000, 999_999][..])).prop_map(|(second, micros)| {
        Timestamp::from_unix_micros((START + second) * 1_000_000 + micros)
    })
}

fn event() -> impl Strategy<Value = String> {
    let text = prop_oneof![150 => Just("common"), 25 => select(RARE_TEXTS), 1 => Just(LONG_TEXT)];
    let id = prop_oneof![
        20 => (0..3_u8).prop_map(|last| format!("01KB0000000000000000XYZ00{last}")),
        1 => Just("01KB00000000CRASH000000000".to_owned()),
        1 => select(RARE_TEXTS).prop_map(str::to_owned),
    ];
    let address = (
        select(NAMESPACES),
        prop_oneof![300 => select(KEYS), 1 => Just(LONG_TEXT)],
        prop::option::of(select(KEYS)),
    );
    let content = (
        0..4,
        text,
        any::<bool>(),
        select(&["running", "running", "failed"][..]),
        0..30,
    );
    (address, content, id, time()).prop_map(|((namespace, key, filter_key), content, id, time)| {
        let (kind, text, is_escaped, status, node) = content;
        let (topic, r#type, source, payload) = match kind {
            0 => {
                let allocation = json!({ "Name": text, "ClientStatus": status, "NodeName": format!("worker-{node}") });
                ("Allocation", "AllocationUpdated", "nomad", json!({ "Allocation": allocation }))
            }
            1 => ("Note", "Alert", "api", json!({ "Severity": "warning", "text": text })),
            2 => ("Note", "EntryPut", "api", json!({ "text": text, "size": node })),
            _ => ("Note", "Written", "api", json!({ "text": text, "size": node })),
        };
        let payload = match is_escaped {
            true => payload.to_string().replace('<', "\\u003c").replace('/', "\\/").replace('ü', "\\u00fc"),
            false => payload.to_string(),
        };
        let (key, filter_keys, id) = (json!(key), json!(filter_key.map(|key| [key])), json!(id));
        let head = format!(r#""Topic":"{topic}","Type":"{type}","Key":{key},"Namespace":"{namespace}""#);
        let origin = format!(r#""Id":{id},"Time":"{time}","Node":"server-{}","Source":"{source}""#, node % 2);
        let publisher = ["", r#","Publisher":"ci""#][usize::from(node % 3 == 0)];
        format!(r#"{{{head},"FilterKeys":{filter_keys},{origin}{publisher},"Payload":{payload}}}"#)
    })
}

/// The events of each frame.
pub(super) fn frames() -> impl Strategy<Value = Vec<Vec<String>>> {
    let frames =
        |events_max| prop::collection::vec(prop::collection::vec(event(), 1..=events_max), 300);
    prop_oneof![frames(1), frames(3)]
}

fn search_term() -> impl Strategy<Value = String> {
    let part = (select(RARE_TEXTS), 0..6_usize, 1..20_usize).prop_map(|(text, skipped, length)| {
        let part: String = text.chars().skip(skipped).take(length).collect();
        format!("\"{}\"", part.replace('"', "\\\""))
    });
    let prefix = select(&["", "", "", "-", "word:", "value:", "case:", "exact:"][..]);
    let fixed = select(
        &[
            "severity:error",
            "-severity:warning",
            "is:change",
            "node:worker-1",
            "node:server-1",
            "type:alert",
            "-topic:note",
            "key:web",
            "xyz002",
            "-12",
            r#""\"size\":7""#,
            r#"-"\"text\":\"crash""#,
            r"b\\c",
            r"line\nbreak",
            r"\u003cb",
            "01kb0000000000000000xyz001",
            "\"on worker-7\"",
            "\"size 7\"",
            "failed",
            "subject:chatroom",
        ][..],
    );
    prop_oneof![2 => (prefix, part).prop_map(|(prefix, part)| format!("{prefix}{part}")), 1 => fixed.prop_map(str::to_owned)]
}

fn cel() -> impl Strategy<Value = String> {
    let comparison = prop_oneof![
        select(RARE_TEXTS).prop_map(|text| format!("Payload.text == {}", json!(text))),
        select(RARE_TEXTS)
            .prop_map(|text| format!("Payload.Allocation.Name.contains({})", json!(text))),
        select(KEYS).prop_map(|key| format!("Key == {}", json!(key))),
        select(
            &[
                "Type == \"Alert\"",
                "Payload.size > 20",
                "has(Payload.Severity)",
                "Node == \"server-1\""
            ][..]
        )
        .prop_map(str::to_owned),
        select(
            &[
                "Key.startsWith(\"web\")",
                "Key.matches(\"^[dkw].*[1bw]$\")",
                "size(Key) > 2",
                "int(Key) == 1",
                "Publisher != \"ci\"",
                "Type.endsWith(\"t\")",
                "Namespace < \"b\"",
            ][..]
        )
        .prop_map(str::to_owned),
        search_term().prop_map(|term| format!("search({})", json!(term))),
    ];
    comparison.prop_recursive(2, 4, 2, |inner| {
        prop_oneof![
            (inner.clone(), select(&["&&", "||"][..]), inner.clone())
                .prop_map(|(a, op, b)| format!("({a} {op} {b})")),
            inner.prop_map(|a| format!("!({a})")),
        ]
    })
}

fn values() -> impl Strategy<Value = ValueFilter> {
    let fixed = select(
        &[
            "severity=warning",
            "severity=info",
            "severity=error",
            "change=true",
            "change=false",
            "node=server-1",
            "node=worker-7",
            "node=",
            "topic=Note",
            "type=Alert",
            "namespace=",
            "source=api",
            "key=web",
            "key=",
            "subject=common",
            "subject=web",
            "sender=server-1",
            "publisher=ci",
            "Payload.text=common",
            "Payload.size=7",
            "Payload.size=null",
        ][..],
    );
    let text = select(RARE_TEXTS).prop_map(|text| format!("Payload.text={}", json!(text)));
    let value = prop_oneof![4 => fixed.prop_map(str::to_owned), 1 => text];
    prop::collection::vec((value, any::<bool>()), 1..3).prop_map(|values| {
        let mut filter = ValueFilter::default();
        for (value, is_included) in values {
            match is_included {
                true => filter.include(&value).unwrap(),
                false => filter.exclude(&value).unwrap(),
            }
        }
        filter
    })
}

fn filter() -> impl Strategy<Value = Filter> {
    let topics = select(
        &[
            "Note",
            "Allocation",
            "*:web",
            "Note:db",
            "Allocation:k\"1",
            "*:Ünï",
            "Note:absent",
        ][..],
    );
    let topics = prop_oneof![2 => Just(Vec::new()), 1 => prop::collection::vec(topics, 1..3)];
    let search = prop::collection::vec(search_term(), 1..3).prop_map(|terms| terms.join(" "));
    let content = prop_oneof![
        Just((String::new(), String::new())),
        cel().prop_map(|cel| (cel, String::new())),
        search_term().prop_map(|term| (String::new(), term)),
        search.prop_map(|search| (String::new(), search)),
    ];
    let severity = prop_oneof![6 => Just(Severity::Info), 1 => Just(Severity::Warning), 1 => Just(Severity::Error)];
    let team = prop::option::weighted(0.3, select(&["", "web"][..]));
    (
        topics,
        select(&["*", "*", "*", "*", "a", "a", "berlin/a"][..]),
        content,
        severity,
        team,
        prop_oneof![Just(ValueFilter::default()), values()],
    )
        .prop_map(
            |(topics, namespace, (cel, search), severity, key_prefix, values)| {
                let filter = filter_of(&topics, namespace, &cel, &search)
                    .at_least(severity)
                    .with_values(values);
                let namespace = "a";
                match key_prefix {
                    Some(key_prefix) => filter.limited_to(Arc::new(Team {
                        namespace,
                        key_prefix,
                    })),
                    None => filter,
                }
            },
        )
}

pub(super) fn question() -> impl Strategy<Value = Question> {
    let sometimes = |value| prop::option::weighted(0.25, value);
    let frames = (sometimes(0..200_u64), sometimes(100..320_u64));
    let times = (
        prop::option::weighted(0.25, time()),
        prop::option::weighted(0.25, time()),
    );
    let order = select(&[Order::OldestFirst, Order::NewestFirst][..]);
    (filter(), frames, times, order).prop_map(|(filter, (first, end), (since, until), order)| {
        Question {
            filter,
            frames: Index(first.unwrap_or(0))..Index(end.unwrap_or(u64::MAX)),
            times: since.unwrap_or(Timestamp::MIN)..until.unwrap_or(Timestamp::MAX),
            order,
        }
    })
}

pub(super) fn grouping() -> impl Strategy<Value = Grouping> {
    let fields = select(
        &[
            "topic",
            "type",
            "namespace",
            "source",
            "severity",
            "node",
            "node",
            "change",
            "key",
            "subject",
            "sender",
            "publisher",
            "Payload.size",
            "Payload.Allocation.Name",
            "Payload[\"text\"]",
        ][..],
    );
    let by = prop::collection::vec(fields.prop_map(|field| field.parse().unwrap()), 0..4);
    let zone = jiff::tz::TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
    let steps = (
        select(&[1, 7, 86_400][..]),
        select(&[0, START + 3][..]),
        any::<bool>(),
    )
        .prop_map(move |(seconds, origin, is_local)| {
            let days = Steps::days(seconds, Some(origin), &zone).filter(|_| is_local);
            days.unwrap_or(Steps::equal(seconds, origin))
        });
    (by, prop::option::of(steps)).prop_map(|(by, steps)| Grouping { by, steps })
}
