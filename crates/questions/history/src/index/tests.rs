//! Compares answers from indexes with a plain pass over all events.

mod archived;
mod erased;
mod examples;
mod growing;
mod memory_history;
mod values;

use std::collections::BTreeMap;
use std::fs;
use std::ops::ControlFlow;
use std::sync::{Arc, Weak};
use std::time::Duration;

use proptest::prelude::*;
use tempfile::TempDir;
use tidings_access::Grants;
use tidings_encoding::{EventView, FrameView, Index, Timestamp};
use tidings_filter::Obstacle;
use tidings_fixtures::rules as built_in;
use tidings_rules::{Rule, Rules};
use tidings_timeline::{Settings, StateMachine};

use self::examples::{Team, event_json, filter_of, frames, grouping, question};
use self::memory_history::MemoryHistory;
use super::maintenance::Maintenance;
use super::prefiller::Prefiller;
use super::{IndexConfig, Indexes, verify_indexes};
use crate::moment::{MomentError, scan_completely};
use crate::{CELLS_MAX, Explainer, Group, Grouping, Limit, ObjectQuestion, Order, Past, Question};

/// The number of events by their values and the beginning of their step.
type Cells = BTreeMap<(String, Option<Timestamp>), u64>;

/// A history with its indexes.
struct Indexed {
    history: Arc<MemoryHistory>,
    indexes: Arc<Indexes>,
    past: Past,
    folder: TempDir,
    _rules: Arc<Rules>,
}

impl Indexed {
    fn new(history: MemoryHistory, percent_max: u64) -> Indexed {
        let folder = tempfile::tempdir().unwrap();
        let config = IndexConfig {
            percent_max,
            ..IndexConfig::new(folder.path())
        };
        let (history, rules) = (Arc::new(history), Arc::new(built_in().clone()));
        let weak_rules: Weak<Rules> = Arc::downgrade(&rules);
        let indexes = Arc::new(Indexes::new(config, Arc::clone(&history) as _, weak_rules));
        let past = Past::new(Arc::clone(&history) as _).with_indexes(Some(Arc::clone(&indexes)));
        let indexed = Indexed {
            history,
            indexes,
            past,
            folder,
            _rules: rules,
        };
        indexed.build(&mut indexed.maintenance(), built_in());
        indexed
    }

    /// Four sealed segments of 500 events, of which the 700th has a rare word.
    fn with_rare_word() -> Indexed {
        let history = MemoryHistory::default();
        for number in 1..=2_000 {
            let text = if number == 700 {
                "a quokka"
            } else {
                "a common text"
            };
            let namespace = ["a", "b"][number % 2];
            let payload = format!(r#"{{"text":"{text}","size":"7"}}"#);
            history.push(&[event_json(
                "T",
                namespace,
                &format!("k{}", number % 500),
                &payload,
            )]);
            if number % 500 == 0 {
                history.seal();
            }
        }
        Indexed::new(history, 100)
    }

    fn maintenance(&self) -> Maintenance<'_> {
        Maintenance::new(&*self.history, &self.indexes)
    }

    /// Returns how many indexes were built.
    fn build(&self, maintenance: &mut Maintenance<'_>, rules: &Rules) -> usize {
        let step = || {
            maintenance
                .step(rules, true, &mut |_| Ok(()))
                .unwrap()
                .then_some(())
        };
        std::iter::from_fn(step).take(100).count()
    }

    /// Completes the columns of the fields that were counted. Returns for how many parts.
    fn prefill(&self, prefiller: &mut Prefiller) -> usize {
        let step = || {
            let step = prefiller.step(&*self.history, &self.indexes, built_in(), &mut || Ok(true));
            step.unwrap().then_some(())
        };
        std::iter::from_fn(step).take(100).count()
    }

    /// The frames with matching events, and how many frames were read for them.
    fn find(&self, question: &Question) -> (Vec<u64>, usize) {
        self.history.take_read_frames();
        let mut found = Vec::new();
        let searched = self.past.scan(question, &Limit::none(), |event| {
            found.push(event.index().get());
            ControlFlow::Continue(())
        });
        assert!(searched.unwrap().is_complete);
        (found, self.history.take_read_frames())
    }

    fn files(&self) -> Vec<std::path::PathBuf> {
        let entries = fs::read_dir(self.folder.path().join("index")).unwrap();
        let mut paths: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
        paths.sort();
        paths
    }

    /// The plain way.
    fn for_each_match(&self, question: &Question, mut each: impl FnMut(&EventView<'_>)) {
        for line in self.history.retained_lines() {
            for event in FrameView::parse(&line).unwrap().events() {
                if question.frames.contains(&event.index())
                    && question.times.contains(&event.time())
                    && question.filter.matches(event)
                {
                    each(event);
                }
            }
        }
    }

    /// The events of all pages, oldest first.
    fn paged(&self, question: &Question, frames_max: usize, time_max: Duration) -> Vec<String> {
        let (mut question, mut pages) = (question.clone(), Vec::new());
        loop {
            let page = self
                .past
                .page(&question, frames_max, &Limit::new(time_max))
                .unwrap();
            assert!(page.lines.len() <= frames_max);
            match question.order {
                Order::OldestFirst => {
                    question.frames.start = page.searched.frames.end;
                    pages.push(page.lines);
                }
                Order::NewestFirst => {
                    question.frames.end = page.searched.frames.start;
                    pages.insert(0, page.lines);
                }
            }
            if page.searched.is_complete {
                let lines = pages.concat();
                let frames = lines.iter().map(|line| FrameView::parse(line).unwrap());
                let events = frames.flat_map(|frame| frame.events().to_vec());
                return events.map(|event| event.raw().to_owned()).collect();
            }
            assert!(!page.searched.frames.is_empty());
        }
    }

    /// The sums of all partial counts, and how many there were.
    fn counted(
        &self,
        question: &Question,
        grouping: &Grouping,
        time_max: Duration,
    ) -> (Cells, usize) {
        let (mut question, mut cells) = (question.clone(), Cells::new());
        for requests in 1.. {
            let counts = self
                .past
                .count(&question, grouping, &Limit::new(time_max))
                .unwrap();
            let in_order = |a: &Group, b: &Group| (b.count, &a.values) < (a.count, &b.values);
            assert!(counts.groups.is_sorted_by(in_order));
            for group in counts.groups {
                let values = String::from_utf8(group.values.to_vec()).unwrap();
                let steps = group
                    .steps
                    .iter()
                    .map(|(time, count)| (Some(*time), *count));
                for (time, count) in
                    steps.chain(grouping.steps.is_none().then_some((None, group.count)))
                {
                    *cells.entry((values.clone(), time)).or_default() += count;
                }
            }
            if counts.searched.is_complete {
                return (cells, requests);
            }
            assert!(!counts.searched.frames.is_empty());
            question.frames.start = counts.searched.frames.end;
        }
        unreachable!()
    }
}

fn search(text: &str) -> Question {
    Question::new(filter_of(&[], "*", "", text))
}

fn by(fields: &[&str]) -> Grouping {
    Grouping {
        by: fields.iter().map(|field| field.parse().unwrap()).collect(),
        steps: None,
    }
}

/// A question, its grouping, the size of its pages, and whether each request has no time.
type Request = (Question, Grouping, usize, bool);

fn questions() -> impl Strategy<Value = Vec<Request>> {
    prop::collection::vec(
        (
            question(),
            grouping(),
            1..60_usize,
            prop::bool::weighted(0.25),
        ),
        40,
    )
}

/// Two sealed segments and an active one.
fn history_of(frames: &[Vec<String>]) -> MemoryHistory {
    let history = MemoryHistory::default();
    for (number, events) in frames.iter().enumerate() {
        history.push(events);
        if number == 30 || number == 280 {
            history.seal();
        }
    }
    history
}

fn compare_with_plain_scan(
    indexed: &Indexed,
    questions: Vec<Request>,
) -> Result<(), TestCaseError> {
    for (number, (question, grouping, frames_max, is_in_a_hurry)) in (1..).zip(questions) {
        // The questions before these find the columns that earlier ones have left incomplete.
        if number == 30 {
            indexed.prefill(&mut Prefiller::default());
        }
        let time_max = if is_in_a_hurry {
            Duration::ZERO
        } else {
            Duration::MAX
        };
        let (mut events, mut cells) = (Vec::new(), Cells::new());
        indexed.for_each_match(&question, |event| {
            events.push(event.raw().to_owned());
            let value = |field: &tidings_filter::GroupField| {
                let mut value = Vec::new();
                field.push_value(event, question.filter.rules(), &mut value);
                String::from_utf8(value).unwrap()
            };
            let step = grouping.steps.as_ref().map(|steps| {
                let second = event.time().as_unix_micros().div_euclid(1_000_000);
                let step = steps.of_second(second);
                assert!((steps.first_second(step)..steps.first_second(step + 1)).contains(&second));
                Timestamp::from_unix_micros(steps.first_second(step) * 1_000_000)
            });
            let values: Vec<String> = grouping.by.iter().map(value).collect();
            *cells.entry((values.join(","), step)).or_default() += 1;
        });
        prop_assert_eq!(
            indexed.paged(&question, frames_max, time_max),
            events,
            "{:?}",
            question
        );
        prop_assert_eq!(
            indexed.counted(&question, &grouping, time_max).0,
            cells,
            "{:?} {:?}",
            question,
            grouping
        );
        let facets = indexed
            .past
            .count_facets(&question, &grouping.by, &Limit::none())
            .unwrap();
        for (field, facet) in grouping.by.iter().zip(facets) {
            let filter = question
                .filter
                .clone()
                .with_values(question.filter.values().without(field));
            let by_field = Grouping {
                by: vec![field.clone()],
                steps: None,
            };
            let plain = Past::new(Arc::clone(&indexed.history) as _);
            let expected = plain
                .count(
                    &Question {
                        filter,
                        ..question.clone()
                    },
                    &by_field,
                    &Limit::none(),
                )
                .unwrap();
            prop_assert_eq!(facet.groups, expected.groups, "{:?} {}", question, field);
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 6, max_shrink_iters: 200, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "not quick"]
    fn pages_and_counts_equal_a_plain_scan(
        frames in frames(),
        percent_max in prop::sample::select(&[1_000, 1_000, 1_000, 35, 25, 12, 1][..]),
        removed in 0..2_usize,
        questions in questions(),
    ) {
        let indexed = Indexed::new(history_of(&frames), percent_max);
        indexed.history.remove_segments(removed);
        compare_with_plain_scan(&indexed, questions)?;
    }
}

#[test]
fn questions_read_only_the_frames_that_can_match() {
    let indexed = Indexed::with_rare_word();
    for text in ["quokka", "UOKK", "\"a quokka\"", "word:quokka"] {
        assert_eq!(indexed.find(&search(text)), (vec![700], 32), "{text}");
    }
    assert_eq!(indexed.find(&search("wombat")), (vec![], 0));
    let equality = Question::new(filter_of(&[], "*", r#"Payload.text == "a quokka""#, ""));
    assert_eq!(indexed.find(&equality), (vec![700], 32));
    let of_key = |key| Question::new(filter_of(&[key], "*", "", ""));
    assert_eq!(indexed.find(&of_key("T:k7")), (vec![7, 507, 1007, 1507], 4));
    assert_eq!(indexed.find(&of_key("*:absent")), (vec![], 0));
    let (cells, _) = indexed.counted(&search(""), &by(&["namespace", "node"]), Duration::MAX);
    assert_eq!(cells.into_values().collect::<Vec<_>>(), [1_000, 1_000]);
    let (cells, _) = indexed.counted(&search(""), &by(&["Payload.absent"]), Duration::MAX);
    assert_eq!(cells[&("null".to_owned(), None)], 2_000);
    assert_eq!(indexed.history.take_read_frames(), 0);
}

#[test]
fn search_in_a_named_cluster_finds_events_of_a_topic_that_begins_with_a_copied_one() {
    let history = MemoryHistory::default();
    let event = event_json("T", "", "k", r#"{"text":"quokka"}"#);
    history.push(&[event.replace(r#""api""#, r#""nomad""#)]);
    (0..100).for_each(|_| history.push(std::slice::from_ref(&event)));
    history.seal();
    let question = Question::new(filter_of(&[], "berlin/a", "", "quokka"));
    let (found, _) = Indexed::new(history, 100).find(&question);
    assert_eq!(found, Vec::from_iter(2..=101));
}

/// The dictionary does not have that sentence, like those that earlier versions have built.
#[test]
fn index_finds_each_phrase_of_a_default_sentence_that_a_plain_scan_finds() {
    let history = MemoryHistory::default();
    let key = format!("{}z", "k".repeat(300));
    let error = format!(
        "\u{1b}[31mrefused\u{1b}[0m {}y\n\tat a.B\nCaused by: reset",
        "x".repeat(400)
    );
    let payload = serde_json::json!({ "error": { "message": error }, "msg": "cannot\tpay" });
    for number in 1..=200 {
        history.push(&[match number {
            70 => event_json("Request", "a", &key, &payload.to_string()),
            _ => event_json("Request", "a", "other", "{}"),
        }]);
    }
    history.seal();
    let indexed = Indexed::new(history, 100);
    for (text, is_found) in [
        ("\"request t kkk\"", true),
        ("\"kz: cannot pay: \"", true),
        ("\"xy: reset\"", true),
        ("…", false),
        ("word:refused", false),
    ] {
        let mut expected = Vec::new();
        indexed.for_each_match(&search(text), |event| expected.push(event.index().get()));
        assert_eq!(expected, Vec::from_iter(is_found.then_some(70)), "{text}");
        assert_eq!(indexed.find(&search(text)).0, expected, "{text}");
    }
}

#[test]
fn explanation_reads_only_related_events_and_equals_a_plain_scan() {
    let history = MemoryHistory::default();
    for number in 0..2_000 {
        let (job, status) = (number % 100, ["running", "failed"][number / 1_000]);
        // Without filter keys: only the rules know the job.
        history.push(&[match number {
            0..100 => event_json("Job", "a", &format!("j{job}"), r#"{"Job":{"Version":1}}"#)
                .replace(r#""T""#, r#""JobRegistered""#),
            _ => {
                let payload =
                    format!(r#"{{"Allocation":{{"JobID":"j{job}","ClientStatus":"{status}"}}}}"#);
                event_json("Allocation", "a", &format!("k{}", number % 500), &payload)
            }
        }]);
    }
    history.seal();
    let indexed = Indexed::new(history, 100);
    let explain = |past| {
        let explainer = Explainer {
            past,
            view: &StateMachine::new(Settings::default()).view(),
            rules: built_in(),
            grants: &Arc::new(Grants::unlimited()),
            limit: &Limit::none(),
        };
        let question = ObjectQuestion {
            topic: "Job".to_owned(),
            namespace: "a".to_owned(),
            key: "j7".to_owned(),
            times: Timestamp::MIN..Timestamp::MAX,
            lanes_max: 100,
        };
        let failure = explainer.find_event(Index(1_908), None).unwrap().unwrap();
        let changes = explainer
            .changes_before(&failure, None, Duration::ZERO, 1)
            .unwrap();
        serde_json::json!([explainer.object(&question).unwrap(), changes])
    };
    indexed.history.take_read_frames();
    let answers = explain(&indexed.past);
    let read = indexed.history.take_read_frames();
    assert!(read < 150, "{read}");
    assert_eq!(answers[0]["Lanes"].as_array().unwrap().len(), 6);
    assert_eq!(answers[1]["Changes"][0]["Via"], "j7");
    let plain = Past::new(Arc::clone(&indexed.history) as _);
    assert_eq!(answers, explain(&plain));
}

#[test]
fn closest_changes_are_found_without_reading_all_changes_of_a_storm() {
    let history = MemoryHistory::default();
    let change = |topic, key: &str, r#type: &str, second: usize| {
        let event = event_json(
            topic,
            "a",
            key,
            r#"{"Job":{"Version":1},"Node":{"Name":"n7"}}"#,
        );
        let time = format!("00:{:02}:{:02}.000000Z", second / 60, second % 60);
        let event = event
            .replace(r#""T""#, r#type)
            .replace(r#""api""#, r#""nomad""#);
        event.replace("00:00:00.000000Z", &time)
    };
    for number in 0..3_000 {
        // Some changes are late, and some frames have two.
        let second = number / 2 * (1 + usize::from(number % 7 > 0));
        let key = format!("j{}", if number % 2 == 0 { 0 } else { number % 500 });
        let job = change("Job", &key, r#""JobRegistered""#, second);
        history.push(&match number % 1_000 {
            5 => vec![change("Node", "id7", r#""NodeDrain""#, second), job],
            _ => vec![job],
        });
        if number % 300 == 0 {
            history.seal();
        }
    }
    for job in ["j0", "j7", "absent"] {
        let payload =
            format!(r#"{{"Allocation":{{"JobID":"{job}","NodeID":"id7","NodeName":"n7"}}}}"#);
        history.push(&[event_json("Allocation", "a", "k", &payload).replace("T00:00", "T00:59")]);
    }
    history.seal();
    let indexed = Indexed::new(history, 100);
    let explainer = Explainer {
        past: &indexed.past,
        view: &StateMachine::new(Settings::default()).view(),
        rules: built_in(),
        grants: &Arc::new(Grants::unlimited()),
        limit: &Limit::none(),
    };
    for (index, first_relation) in [(3_001, "object"), (3_002, "object"), (3_003, "node")] {
        let event = explainer.find_event(Index(index), None).unwrap().unwrap();
        let [all, some] = [usize::MAX, 20].map(|counted_max| {
            let window = Duration::from_secs(3_600);
            let answer = explainer.changes_before_counting(&event, None, window, 12, counted_max);
            serde_json::json!(answer.unwrap())
        });
        assert_eq!(some["Changes"], all["Changes"]);
        assert_eq!(some["Changes"][0]["Relation"], first_relation);
        assert_eq!(
            [&all["MoreOmitted"], &some["MoreOmitted"], &some["More"]],
            [false, true, false]
        );
        assert_eq!(all["Omitted"], 3_003 - 12);
        assert!(some["Omitted"].as_u64() < Some(700), "{}", some["Omitted"]);
    }
}

#[test]
fn content_of_hidden_events_does_not_change_what_is_read() {
    let indexed = Indexed::with_rare_word();
    let as_team = |text, namespace, key_prefix| {
        let team = Team {
            namespace,
            key_prefix,
        };
        indexed.find(&Question::new(
            search(text).filter.limited_to(Arc::new(team)),
        ))
    };
    assert_eq!(as_team("quokka", "a", ""), (vec![700], 32));
    for text in ["quokka", "wombat"] {
        assert_eq!(as_team(text, "b", ""), (vec![], 0), "{text}");
        assert_eq!(as_team(text, "a", "k1"), (vec![], 1_000), "{text}");
    }
}

#[test]
fn changed_rules_apply_at_once_and_rebuild_only_the_indexes_that_they_concern() {
    let indexed = Indexed::with_rare_word();
    let rules_for = |topic: &str| {
        let rule = serde_json::json!({ "title": ["Wombat of {text}"], "severity": ["error"] });
        let rule = Arc::new(Rule::parse(&rule).unwrap());
        built_in().with_registered([(topic.to_owned(), "T".to_owned(), rule)])
    };
    let mut maintenance = indexed.maintenance();
    assert_eq!(indexed.build(&mut maintenance, &rules_for("Other")), 0);

    let with_rules = |text| Question::new(search(text).filter.with_rules(rules_for("T")));
    for (read, rebuilt) in [(2_000, 4), (0, 0)] {
        assert_eq!(indexed.find(&with_rules("wombat quokka")), (vec![700], 32));
        let (cells, _) = indexed.counted(&with_rules(""), &by(&["severity"]), Duration::MAX);
        assert_eq!(
            cells,
            Cells::from([((r#""error""#.to_owned(), None), 2_000)])
        );
        assert_eq!(indexed.history.take_read_frames(), read);
        assert_eq!(indexed.build(&mut maintenance, &rules_for("T")), rebuilt);
    }
}

#[test]
fn damaged_or_missing_index_only_makes_answers_slower() {
    let indexed = Indexed::with_rare_word();
    let file = &indexed.files()[1];
    let whole = fs::read(file).unwrap();
    let mut flipped = whole.clone();
    flipped[10] ^= 1;
    for damaged in [
        Some(&flipped[..]),
        Some(&whole[..whole.len() / 2]),
        Some(&[]),
        None,
    ] {
        let mut maintenance = indexed.maintenance();
        assert_eq!(indexed.build(&mut maintenance, built_in()), 0);
        match damaged {
            Some(bytes) => fs::write(file, bytes).unwrap(),
            None => fs::remove_file(file).unwrap(),
        }
        let faults = verify_indexes(indexed.folder.path()).unwrap();
        let paths: Vec<_> = faults.iter().map(|fault| &fault.path).collect();
        assert_eq!(paths, Vec::from_iter(damaged.map(|_| file)));
        assert_eq!(indexed.find(&search("quokka")), (vec![700], 500));

        assert_eq!(indexed.build(&mut maintenance, built_in()), 1);
        assert_eq!(indexed.indexes.status().damaged_files, 1);
        assert_eq!(indexed.find(&search("quokka")), (vec![700], 32));
        assert_eq!(verify_indexes(indexed.folder.path()).unwrap(), []);
    }
}

#[test]
fn indexes_of_removed_and_replaced_segments_are_deleted() {
    let indexed = Indexed::with_rare_word();
    let mut maintenance = indexed.maintenance();
    indexed.build(&mut maintenance, built_in());
    indexed.history.remove_segments(2);
    assert_eq!(indexed.find(&search("quokka")), (vec![], 0));
    assert_eq!(indexed.build(&mut maintenance, built_in()), 0);
    assert_eq!(indexed.files().len(), 2);

    indexed.history.clear();
    for _ in 0..1_500 {
        indexed
            .history
            .push(&[event_json("T", "a", "k", r#"{"text":"wombat"}"#)]);
    }
    indexed.history.seal();
    assert_eq!(indexed.build(&mut maintenance, built_in()), 1);
    assert_eq!(indexed.files().len(), 1);
    assert_eq!(indexed.find(&search("wombat")).0.len(), 1_500);
}

#[test]
fn index_of_random_words_keeps_to_its_share_of_the_segment() {
    let history = MemoryHistory::default();
    for number in 0..2_000_u64 {
        let words = (0..8).map(|word| {
            format!(
                "w{:x}",
                (8 * number + word).wrapping_mul(0x9e37_79b9_7f4a_7c15)
            )
        });
        let payload = format!(r#"{{"text":"{}"}}"#, words.collect::<Vec<_>>().join(" "));
        history.push(&[event_json(
            "T",
            "a",
            &format!("k{}", number % 100),
            &payload,
        )]);
    }
    history.seal();
    let bytes: usize = history.retained_lines().iter().map(Vec::len).sum();
    let indexed = Indexed::new(history, 5);
    assert!(fs::metadata(&indexed.files()[0]).unwrap().len() * 20 <= bytes as u64);
    assert_eq!(indexed.indexes.status().without_words_bytes, bytes as u64);
    assert_eq!(indexed.find(&search("w9e3779b97f4a7c15")), (vec![1], 2_000));
    assert_eq!(
        indexed
            .find(&Question::new(filter_of(&["T:k1"], "*", "", "")))
            .1,
        20
    );
}

#[test]
fn failure_to_write_an_index_is_reported() {
    let indexed = Indexed::new(MemoryHistory::default(), 5);
    fs::write(
        indexed.folder.path().join("index"),
        "a file in place of the folder",
    )
    .unwrap();
    indexed.history.push(&[event_json("T", "a", "k", "null")]);
    indexed.history.seal();
    assert_eq!(indexed.build(&mut indexed.maintenance(), built_in()), 1);
    let failure = indexed.indexes.status().failure.unwrap();
    assert!(
        failure.contains("1.index: cannot write the file"),
        "{failure}"
    );
    assert_eq!(indexed.find(&search("")).0, [1]);
}

#[test]
fn count_with_too_many_groups_is_partial_and_can_be_continued() {
    let history = MemoryHistory::default();
    for frame in 0..=CELLS_MAX / 1_000 + 1 {
        let event = |number| event_json("T", "a", &format!("k{frame}-{number}"), "null");
        history.push(&(0..1_000).map(event).collect::<Vec<_>>());
    }
    let indexed = Indexed {
        past: Past::new(Arc::new(history)),
        ..Indexed::new(MemoryHistory::default(), 5)
    };
    let (cells, requests) = indexed.counted(&search(""), &by(&["key"]), Duration::MAX);
    assert_eq!((cells.len(), requests), (CELLS_MAX + 2_000, 2));
}

#[test]
fn rates_are_estimated_from_a_bounded_number_of_frames() {
    let history = Arc::new(MemoryHistory::default());
    // The first second has few frames, the second one none, and the third one many.
    for (second, count) in [("00", 40), ("02", 4_000)] {
        let time = format!(":{second}.000");
        let event = |topic| event_json(topic, "a", "k", "null").replace(":00.000", &time);
        (0..count).for_each(|_| history.push(&["A", "B", "A"].map(event)));
    }
    let from: Timestamp = "2026-12-01T00:00:00Z".parse().unwrap();
    let span = crate::RateSpan {
        from: from.as_unix_micros(),
        step: 1_000_000,
        steps: 3,
    };
    let (past, filter) = (Past::new(history.clone()), filter_of(&["A"], "*", "", ""));
    let steps = span.estimate(&past, &filter, &Limit::none()).unwrap();

    for (step, expected) in steps.iter().zip([80.0, 0.0, 8_000.0]) {
        let found: f64 = step.events.values().sum();
        assert!((found - expected).abs() <= expected / 10.0, "{steps:?}");
        assert!(!step.is_exact);
    }
    assert!(history.take_read_frames() < 400);
}

#[test]
fn cancelled_question_stops_after_its_first_frame() {
    let indexed = Indexed::with_rare_word();
    let limit = Limit::none();
    limit.clone().cancel();
    let counts = indexed
        .past
        .count(&search(""), &by(&["Payload.text"]), &limit)
        .unwrap();
    assert_eq!(counts.searched.frames, Index(1)..Index(2));
}

#[test]
fn scan_that_retention_overtakes_reports_the_oldest_frame() {
    let history = Arc::new(MemoryHistory::default());
    for _ in 0..3 {
        history.push(&[event_json("T", "a", "k", "null")]);
        history.seal();
    }
    let past = Past::new(Arc::clone(&history) as _);
    let scanned = scan_completely(&past, &search(""), &Limit::none(), |_| {
        history.remove_segments(2);
        ControlFlow::Continue(())
    });
    assert!(
        matches!(scanned, Err(MomentError::TooShort { oldest: Index(3) })),
        "{scanned:?}"
    );
}

#[test]
fn obstacle_names_a_wrong_type_or_a_field_that_no_event_has() {
    let indexed = Indexed::with_rare_word();
    let obstacle = |filter| {
        let question = Question::new(filter_of(&[], "*", filter, ""));
        indexed.past.obstacle(&question, &Limit::none()).unwrap()
    };
    assert!(matches!(
        obstacle("Payload.size > 5"),
        Some(Obstacle::WrongType(_))
    ));
    assert!(matches!(
        obstacle("Payload.size == 7"),
        Some(Obstacle::WrongType(_))
    ));
    assert!(matches!(
        obstacle("Payload.sise == \"7\""),
        Some(Obstacle::MissingField(_))
    ));
    assert!(obstacle("Payload.size == \"8\"").is_none());
}
