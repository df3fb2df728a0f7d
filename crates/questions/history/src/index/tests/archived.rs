//! Compact indexes, in local files and in the archive.

use std::fs;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;
use serde_json::json;
use tidings_encoding::{Index, Timestamp};
use tidings_fixtures::rules as built_in;
use tidings_rules::{Rule, Rules};
use tidings_timeline::{HistoryError, HistoryReader, SearchIndex, SearchIndexSource};

use super::examples::{Team, event_json, filter_of, frames};
use super::memory_history::MemoryHistory;
use super::{Indexed, by, compare_with_plain_scan, history_of, questions, search};
use crate::{Limit, Question, first_frame_at, verify_indexes};

/// The index of [`day`] 0 from the first version with an archive.
const STORED_INDEX: &[u8] = include_bytes!("compact.index");
const DAY_FRAMES: u64 = 1_000;

impl Indexed {
    /// Gets the index of the oldest local segment, as the uploader does.
    fn index_for_upload(&self) -> Bytes {
        let segment = self.history.segments()[0];
        self.indexes.search_index(&segment);
        self.build(&mut self.maintenance(), built_in());
        match self.indexes.search_index(&segment) {
            SearchIndex::Ready(index) => index,
            other => panic!("{other:?}"),
        }
    }

    pub(super) fn archive(&self, segments: usize) {
        for _ in 0..segments {
            self.history.archive(self.index_for_upload());
        }
        self.build(&mut self.maintenance(), built_in());
    }

    /// The number of reads of archived indexes since the last call, and their size.
    fn take_index_reads(&self) -> (usize, u64) {
        let reads = std::mem::take(&mut *self.history.index_reads.lock());
        (reads.len(), reads.iter().sum())
    }
}

/// An ID that only the payload of this frame has.
fn id_of(frame: u64) -> String {
    let bits = frame.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    format!("{:08x}-4b2d-{:012x}", bits >> 32, bits & 0xffff_ffff_ffff)
}

/// Adds a sealed segment. Every 100th event has a rare topic, and frame 700 has a rare word.
fn day(history: &MemoryHistory, day: u64) {
    for frame in day * DAY_FRAMES + 1..=(day + 1) * DAY_FRAMES {
        let topic = if frame % 100 == 0 { "Rare" } else { "T" };
        let text = if frame == 700 { "a quokka" } else { "common" };
        let payload = format!(r#"{{"text":"{text}","id":"{}"}}"#, id_of(frame));
        let event = event_json(topic, "a", &format!("k{frame}"), &payload);
        history.push(&[event.replace("2026-12-01", &format!("2026-12-{:02}", day + 1))]);
    }
    history.seal();
}

/// Four days, of which the first three are in the archive.
fn archived_days() -> Indexed {
    let history = MemoryHistory::default();
    (0..4).for_each(|number| day(&history, number));
    let indexed = Indexed::new(history, 100);
    indexed.archive(3);
    indexed
}

fn of_key(key: &str) -> Question {
    Question::new(filter_of(&[&format!("*:{key}")], "*", "", ""))
}

fn time(text: &str) -> Timestamp {
    serde_json::from_value(json!(text)).unwrap()
}

/// Rules that give other sentences, subjects, nodes and severities for two of the example's types.
fn changed_rules() -> Rules {
    let of_notes = json!({ "title": "chatroom: {text} failed", "severity": "error", "node": "worker-{size}", "change": true });
    let of_allocations = json!({ "title": "{Allocation.Name|short} on {@Node}", "subject": "crash {@Key}", "node": "{@Node}" });
    let rules = [
        ("Note", "Written", of_notes),
        ("Allocation", "AllocationUpdated", of_allocations),
    ];
    built_in().with_registered(rules.map(|(topic, r#type, rule)| {
        (
            topic.to_owned(),
            r#type.to_owned(),
            Arc::new(Rule::parse(&rule).unwrap()),
        )
    }))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 4, max_shrink_iters: 200, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "not quick"]
    fn answers_across_tiers_equal_a_plain_scan(
        frames in frames(),
        percent_max in prop::sample::select(&[1_000, 1_000, 1_000, 8, 5][..]),
        archived in prop::sample::select(&[1, 2, 2][..]),
        mut questions in questions(),
    ) {
        let indexed = Indexed::new(history_of(&frames), percent_max);
        indexed.archive(archived);
        // A request without time covers a single frame, so these questions take the longest.
        questions.iter_mut().skip(8).for_each(|request| request.3 = false);
        let rules = changed_rules();
        for (question, ..) in questions.iter_mut().step_by(2) {
            question.filter = question.filter.clone().with_rules(rules.clone());
        }
        compare_with_plain_scan(&indexed, questions)?;
    }
}

#[test]
#[ignore = "not quick"]
fn rare_key_word_or_id_reads_a_small_part_of_the_archived_indexes() {
    for (question, found, read_max) in [
        (of_key("k1500"), 1_500, 1),
        (search("quokka"), 700, 1),
        (search(&id_of(2_222)), 2_222, 32),
        (search(&id_of(2_222)[..8]), 2_222, 32),
    ] {
        let indexed = archived_days();
        assert_eq!(indexed.files().len(), 1);
        assert_eq!(indexed.take_index_reads(), (0, 0));
        let (frames, read) = indexed.find(&question);
        assert!(frames == [found] && read <= read_max, "{frames:?} {read}");
        // Only the segment with the match reads more than its directory and small sections.
        let reads = indexed.history.index_reads.lock().clone();
        assert!(
            reads.iter().filter(|it| **it > 8 << 10).count() <= 1,
            "{reads:?}"
        );
        indexed.take_index_reads();
        indexed.find(&question);
        assert_eq!(indexed.take_index_reads(), (0, 0));
    }
}

#[test]
fn counts_and_teams_use_archived_indexes() {
    let indexed = archived_days();
    indexed.history.take_read_frames();
    let (cells, _) = indexed.counted(&search(""), &by(&["topic"]), Duration::MAX);
    assert_eq!(cells.into_values().collect::<Vec<_>>(), [40, 3_960]);
    assert_eq!(indexed.history.take_read_frames(), 0);
    for (field, expected) in [("key", 0), ("Payload.id", 4_000), ("Payload.id", 0)] {
        let (cells, read) = indexed.count_and_reads(&search(""), &[field]);
        assert_eq!((cells.len(), read), (4_000, expected), "{field}");
    }
    for (namespace, found) in [("a", (vec![700], 1)), ("b", (vec![], 0))] {
        let team = Arc::new(Team {
            namespace,
            key_prefix: "",
        });
        assert_eq!(
            indexed.find(&Question::new(search("quokka").filter.limited_to(team))),
            found
        );
    }
}

#[test]
fn archived_indexes_stay_useful_when_rules_change() {
    let indexed = archived_days();
    let rule = Rule::parse(&json!({ "title": "Wombat of {text}", "severity": "error" })).unwrap();
    let rules = built_in().with_registered([("Rare".to_owned(), "T".to_owned(), Arc::new(rule))]);
    let with_rules = |question: Question| Question::new(question.filter.with_rules(rules.clone()));
    assert_eq!(indexed.find(&with_rules(of_key("k700"))), (vec![700], 1));
    assert_eq!(indexed.find(&with_rules(search("quokka"))), (vec![700], 1));
    let rare: Vec<u64> = (1..=40).map(|it| it * 100).collect();
    assert_eq!(indexed.find(&with_rules(search("wombat"))), (rare, 40));
    let (cells, _) = indexed.counted(&with_rules(search("")), &by(&["severity"]), Duration::MAX);
    assert_eq!(cells.into_values().collect::<Vec<_>>(), [40, 3_960]);
    assert_eq!(indexed.history.take_read_frames(), 40);
}

#[test]
fn unreachable_archive_fails_only_the_questions_that_need_it() {
    let indexed = archived_days();
    indexed
        .history
        .is_archive_away
        .store(true, Ordering::Relaxed);
    let last_day = time("2026-12-04T00:00:00Z");
    let recent = Question {
        times: last_day..Timestamp::MAX,
        ..search("common")
    };
    assert_eq!(indexed.find(&recent).0.len(), 1_000);
    assert_eq!(
        first_frame_at(&*indexed.history, last_day).unwrap(),
        Index(3_001)
    );
    let second_day = time("2026-12-01T12:00:00Z");
    assert_eq!(
        first_frame_at(&*indexed.history, second_day).unwrap(),
        Index(1_001)
    );
    for question in [search(""), search("quokka"), of_key("absent")] {
        let page = indexed.past.page(&question, 10, &Limit::none());
        assert!(
            matches!(page, Err(HistoryError::Archive { .. })),
            "{page:?}"
        );
        let counts = indexed.past.count(&question, &by(&[]), &Limit::none());
        assert!(
            matches!(counts, Err(HistoryError::Archive { .. })),
            "{counts:?}"
        );
    }
    indexed
        .history
        .is_archive_away
        .store(false, Ordering::Relaxed);
    assert_eq!(indexed.find(&search("quokka")), (vec![700], 1));
}

#[test]
fn absent_or_damaged_archived_index_only_makes_answers_slower() {
    let damages: [fn(&mut Vec<u8>); 3] = [Vec::clear, |it| it[0] ^= 1, |it| it.truncate(100)];
    for damage in damages {
        let history = MemoryHistory::default();
        day(&history, 0);
        let indexed = Indexed::new(history, 100);
        let mut index = indexed.index_for_upload().to_vec();
        damage(&mut index);
        indexed.history.archive(index.into());
        assert_eq!(indexed.find(&search("quokka")), (vec![700], 1_000));
    }
}

#[test]
fn layout_changes_only_for_an_upload_which_never_gets_a_damaged_index() {
    let indexed = Indexed::with_rare_word();
    let file = &indexed.files()[0];
    assert!(fs::read(file).unwrap().ends_with(b"tdgsrch1"));
    let index = indexed.index_for_upload();
    assert!(index.ends_with(b"tdgsrch2"));
    assert_eq!(verify_indexes(indexed.folder.path()).unwrap(), []);
    assert_eq!(indexed.indexes.status().damaged_files, 0);

    let mut maintenance = indexed.maintenance();
    indexed.build(&mut maintenance, built_in());
    fs::write(file, [&[!index[0]], &index[1..]].concat()).unwrap();
    let ask = || indexed.indexes.search_index(&indexed.history.segments()[0]);
    assert!(matches!(ask(), SearchIndex::Pending));
    assert_eq!(indexed.build(&mut maintenance, built_in()), 1);
    assert!(matches!(ask(), SearchIndex::Ready(rebuilt) if rebuilt == index));
}

/// Buckets have indexes of all earlier versions. Never replace the file.
#[test]
fn index_of_the_first_version_with_an_archive_stays_usable() {
    let history = MemoryHistory::default();
    day(&history, 0);
    let indexed = Indexed::new(history, 100);
    indexed.history.archive(Bytes::from_static(STORED_INDEX));
    assert_eq!(indexed.find(&of_key("k7")), (vec![7], 1));
    assert_eq!(indexed.find(&search("quokka")), (vec![700], 1));
    let (found, read) = indexed.find(&search(&id_of(222)));
    assert!(found == [222] && read <= 32, "{found:?} {read}");
    // It has no values, so the first count reads them.
    for expected in [1_000, 0] {
        let (cells, read) = indexed.count_and_reads(&search(""), &["key", "subject"]);
        assert_eq!((cells.len(), read), (1_000, expected));
    }
}
