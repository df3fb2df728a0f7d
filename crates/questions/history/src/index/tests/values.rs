//! Counts by the fields that have many values.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tidings_encoding::Index;
use tidings_filter::ValueFilter;
use tidings_fixtures::rules as built_in;

use super::examples::{LONG_TEXT, Team, event_json, filter_of};
use super::memory_history::MemoryHistory;
use super::{Cells, Indexed, by, search};
use crate::index::prefiller::Prefiller;
use crate::index::{IndexConfig, Indexes};
use crate::{Past, Question};

const TEXT: &[&str] = &["Payload.text"];

impl Indexed {
    /// The numbers of a count, and how many frames were read for it.
    pub(super) fn count_and_reads(&self, question: &Question, fields: &[&str]) -> (Cells, usize) {
        self.history.take_read_frames();
        let (cells, _) = self.counted(question, &by(fields), Duration::MAX);
        (cells, self.history.take_read_frames())
    }
}

fn cells<const N: usize>(groups: [(&str, u64); N]) -> Cells {
    let cell = |(text, count)| ((format!("\"{text}\""), None), count);
    groups.map(cell).into()
}

fn in_frames(frames: Range<u64>) -> Question {
    Question {
        frames: Index(frames.start)..Index(frames.end),
        ..search("")
    }
}

#[test]
fn first_count_by_fields_outside_the_payload_reads_no_event() {
    let indexed = Indexed::with_rare_word();
    for (fields, groups) in [
        (&["key"][..], 500),
        (&["subject", "namespace"], 500),
        (&["sender", "publisher"], 1),
        // More combinations than an array takes.
        (&["key", "subject", "key"], 500),
    ] {
        let (cells, read) = indexed.count_and_reads(&search(""), fields);
        assert_eq!((cells.len(), read), (groups, 0), "{fields:?}");
        assert!(cells.values().all(|it| *it == 2_000 / groups as u64));
    }
}

#[test]
fn count_by_a_payload_field_reads_each_event_once() {
    let indexed = Indexed::with_rare_word();
    for (frames, common, read) in [
        (600..800, 199, 200),
        (650..750, 99, 0),
        (400..900, 499, 300),
    ] {
        let expected = cells([("a common text", common), ("a quokka", 1)]);
        let counted = indexed.count_and_reads(&in_frames(frames), TEXT);
        assert_eq!(counted, (expected, read));
    }
}

#[test]
fn columns_decide_about_included_and_excluded_values() {
    let indexed = Indexed::with_rare_word();
    let mut values = ValueFilter::default();
    values.exclude("Payload.text=a common text").unwrap();
    values.exclude("key=k7").unwrap();
    let question = Question::new(search("").filter.with_values(values));
    for read in [1_996, 0] {
        let counted = indexed.count_and_reads(&question, &["key"]);
        assert_eq!(counted, (cells([("k200", 1)]), read));
    }
}

#[test]
fn columns_decide_the_tests_of_a_filter_on_fields_outside_the_payload() {
    let indexed = Indexed::with_rare_word();
    let filter = |cel| filter_of(&[], "*", cel, "");
    let of_keys = r#"Key.matches("^k49.$") && !Namespace.startsWith("b")"#;
    for (cel, count, read) in [
        (of_keys, 20, 0),
        (r#"Key.endsWith("99") || Node != "n""#, 20, 0),
        (r#"Key.endsWith("00") && size(Payload.text) == 8"#, 1, 16),
    ] {
        let counted = indexed.count_and_reads(&Question::new(filter(cel)), &["topic"]);
        assert_eq!(counted, (cells([("T", count)]), read), "{cel}");
    }
    let (found, read) = indexed.find(&Question::new(filter(of_keys)));
    assert_eq!((found.len(), read), (20, 20));
    let team = Arc::new(Team {
        namespace: "a",
        key_prefix: "k1",
    });
    let of_team = Question::new(filter(of_keys).limited_to(team));
    assert_eq!(indexed.find(&of_team), (vec![], 1_000));
}

#[test]
fn indexer_completes_the_columns_of_a_counted_field_also_for_new_events() {
    let (indexed, mut prefiller) = (Indexed::with_rare_word(), Prefiller::default());
    assert_eq!(indexed.prefill(&mut prefiller), 0);
    indexed.count_and_reads(&in_frames(1..11), TEXT);
    let mut reads = 0;
    let mut until_publishers_arrive = || {
        reads += 1;
        Ok(reads <= 90)
    };
    let (history, indexes) = (&*indexed.history, &indexed.indexes);
    let step = prefiller.step(history, indexes, built_in(), &mut until_publishers_arrive);
    assert!(!step.unwrap());
    assert_eq!(indexed.prefill(&mut prefiller), 4);
    assert_eq!(history.take_read_frames(), 1_990);

    (0..100).for_each(|_| history.push(&[event_json("T", "a", "k", r#"{"text":"new"}"#)]));
    history.seal();
    indexed.build(&mut indexed.maintenance(), built_in());
    indexed.prefill(&mut prefiller);
    let expected = cells([("a common text", 1_999), ("a quokka", 1), ("new", 100)]);
    assert_eq!(indexed.count_and_reads(&search(""), TEXT), (expected, 0));
}

#[test]
fn column_of_the_active_segment_lasts_while_it_grows_and_is_sealed() {
    let indexed = Indexed::new(MemoryHistory::default(), 100);
    let (mut maintenance, padding) = (indexed.maintenance(), " ".repeat(20_000));
    maintenance.draft_idle_time = Duration::MAX;
    let mut expected = Cells::new();
    for text in ["first", "second", "third"] {
        let payload = format!(r#"{{"text":"{text}","padding":"{padding}"}}"#);
        (0..30).for_each(|_| {
            indexed
                .history
                .push(&[event_json("T", "a", text, &payload)])
        });
        if text == "third" {
            indexed.history.seal();
        }
        indexed.build(&mut maintenance, built_in());
        expected.extend(cells([(text, 30)]));
        for (fields, read) in [(TEXT, 30), (&["key"], 0)] {
            let counted = indexed.count_and_reads(&search(""), fields);
            assert_eq!(counted, (expected.clone(), read), "{text} {fields:?}");
        }
    }
}

#[test]
fn indexer_completes_only_the_newest_columns_that_fit_their_memory() {
    let mut indexed = Indexed::with_rare_word();
    let config = IndexConfig {
        memory_bytes: 6_000,
        ..indexed.indexes.config.clone()
    };
    let rules = Arc::downgrade(&indexed._rules);
    indexed.indexes = Arc::new(Indexes::new(config, indexed.history.clone(), rules));
    indexed.past = Past::new(indexed.history.clone()).with_indexes(Some(indexed.indexes.clone()));
    indexed.build(&mut indexed.maintenance(), built_in());
    indexed.count_and_reads(&in_frames(1..2), TEXT);
    assert_eq!(indexed.prefill(&mut Prefiller::default()), 2);
    assert_eq!(indexed.count_and_reads(&search(""), TEXT).0.len(), 2);
    assert!(indexed.indexes.status().memory_bytes <= 6_000);
}

#[test]
fn long_values_are_read_every_time() {
    let history = MemoryHistory::default();
    for (topic, text) in [("A", "a"), ("A", LONG_TEXT), ("B", "b")] {
        let event = event_json(topic, "a", text, &format!(r#"{{"text":"{text}"}}"#));
        (0..100).for_each(|_| history.push(std::slice::from_ref(&event)));
    }
    history.seal();
    let indexed = Indexed::new(history, 100);
    let expected = cells([("a", 100), (LONG_TEXT, 100), ("b", 100)]);
    for (fields, read) in [(TEXT, 300), (TEXT, 100), (&["key"], 200), (&["key"], 100)] {
        let counted = indexed.count_and_reads(&search(""), fields);
        assert_eq!(counted, (expected.clone(), read), "{fields:?}");
    }
}

#[test]
fn columns_neither_show_hidden_events_nor_rule_them_out() {
    let indexed = Indexed::with_rare_word();
    indexed.count_and_reads(&search(""), TEXT);
    let as_team = |key_prefix, value| {
        let team = Team {
            namespace: "a",
            key_prefix,
        };
        let mut values = ValueFilter::default();
        values.include(value).unwrap();
        let filter = search("").filter.with_values(values);
        indexed.count_and_reads(&Question::new(filter.limited_to(Arc::new(team))), TEXT)
    };
    let of_team = cells([("a common text", 999), ("a quokka", 1)]);
    assert_eq!(as_team("", "sender=n"), (of_team, 0));
    for value in ["Payload.text=a quokka", "Payload.text=a wombat"] {
        assert_eq!(as_team("k1", value), (Cells::new(), 1_000), "{value}");
    }
}

#[test]
fn erased_values_leave_the_columns() {
    let indexed = Indexed::with_rare_word();
    let count = |fields| indexed.count_and_reads(&in_frames(700..701), fields).0;
    assert_eq!(count(TEXT), cells([("a quokka", 1)]));
    assert_eq!(count(&["key"]), cells([("k200", 1)]));
    indexed.history.erase(700, "quokka", "wombat");
    indexed.history.erase(700, "k200", "gone");
    for _ in ["with the outdated index", "with the new one"] {
        assert_eq!(count(TEXT), cells([("a wombat", 1)]));
        assert_eq!(count(&["key"]), cells([("gone", 1)]));
        indexed.indexes.remove_erased().unwrap();
        assert_eq!(indexed.indexes.status().memory_bytes, 0);
        indexed.build(&mut indexed.maintenance(), built_in());
    }
}
