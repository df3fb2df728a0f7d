//! The index of a segment that grows.

use std::fs;
use std::ops::ControlFlow;
use std::time::Duration;

use proptest::prelude::*;
use tidings_encoding::EventView;
use tidings_fixtures::rules as built_in;
use tidings_timeline::{HistoryReader as _, SearchIndexSource as _};

use super::examples::{event_json, frames};
use super::memory_history::MemoryHistory;
use super::{Indexed, compare_with_plain_scan, questions, search};
use crate::Limit;

/// An event of 20 KB with the word `word{number}`.
fn large_event(number: usize) -> String {
    let payload = format!(r#"{{"text":"word{number}{}"}}"#, " ".repeat(20_000));
    event_json("T", "a", "k", &payload)
}

#[test]
fn active_segment_is_indexed_in_memory_until_it_is_sealed() {
    for (draft_idle_time, is_read_once) in [(Duration::MAX, true), (Duration::ZERO, false)] {
        let indexed = Indexed::new(MemoryHistory::default(), 5);
        let mut maintenance = indexed.maintenance();
        maintenance.draft_idle_time = draft_idle_time;
        for number in 1..=400 {
            indexed.history.push(&[large_event(number)]);
            indexed.build(&mut maintenance, built_in());
        }
        let status = indexed.indexes.status();
        assert!(
            status.unindexed_bytes < 512 << 10 && status.file_bytes == 0,
            "{status:?}"
        );
        assert!(indexed.indexes.local_parts().0.len() < 8);
        let (found, read) = indexed.find(&search("word:word77"));
        assert!(found == [77] && read < 64, "{found:?} {read}");

        indexed.history.seal();
        assert_eq!(indexed.build(&mut maintenance, built_in()), 1);
        let read_for_file = indexed.history.take_read_frames();
        assert_eq!(read_for_file < 30, is_read_once, "{read_for_file}");
        assert_eq!(indexed.indexes.status().unindexed_bytes, 0);
        assert_eq!(indexed.find(&search("word:word77")), (vec![77], 32));
    }
}

#[test]
fn draft_continues_after_a_full_part() {
    let indexed = Indexed::new(MemoryHistory::default(), 100);
    let mut maintenance = indexed.maintenance();
    maintenance.draft_idle_time = Duration::MAX;
    // A part is full with 8,000 types.
    let of_type = |number| {
        let event = event_json("A", "a", "k", &format!(r#"{{"text":"word{number}"}}"#));
        event.replace(r#""T""#, &format!(r#""T{number}""#))
    };
    for numbers in [1..4_001, 4_001..12_001] {
        numbers.for_each(|it| indexed.history.push(&[of_type(it)]));
        indexed.build(&mut maintenance, built_in());
    }
    assert_eq!(indexed.indexes.local_parts().0.len(), 2);
    indexed.history.seal();
    assert_eq!(indexed.build(&mut maintenance, built_in()), 1);
    // Each round also reads one frame for its checksum.
    assert!(indexed.history.take_read_frames() < 12_020);
    for number in [1, 8_000, 8_001, 12_000] {
        let (found, read) = indexed.find(&search(&format!("word:word{number}")));
        assert_eq!((found, read), (vec![number], 32));
    }
}

#[test]
fn status_tells_how_far_the_index_is_behind_before_the_next_round() {
    let indexed = Indexed::new(MemoryHistory::default(), 5);
    let behind = || {
        let status = indexed.indexes.status();
        (status.unindexed_bytes, !status.lag.is_zero())
    };
    let history_bytes = || indexed.history.segments()[0].bytes;
    indexed.history.push(&[large_event(0)]);
    assert_eq!(behind(), (history_bytes(), false));
    (1..40).for_each(|number| indexed.history.push(&[large_event(number)]));
    assert_eq!(behind(), (history_bytes(), true));
    indexed.build(&mut indexed.maintenance(), built_in());
    assert_eq!(behind(), (0, false));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2, max_shrink_iters: 200, ..ProptestConfig::default() })]

    #[test]
    #[ignore = "not quick"]
    fn draft_answers_like_a_plain_scan_and_gives_the_file_of_a_single_pass(
        frames in frames(),
        questions in questions(),
    ) {
        let indexed = Indexed::new(MemoryHistory::default(), 100);
        // An uploader makes the layout compact.
        indexed.history.push(&frames[0]);
        indexed.indexes.search_index(&indexed.history.segments()[0]);
        let mut maintenance = indexed.maintenance();
        maintenance.draft_idle_time = Duration::MAX;
        for some in frames.chunks(frames.len().div_ceil(2)) {
            some.iter().for_each(|events| indexed.history.push(events));
            indexed.history.push(&(0..27).map(large_event).collect::<Vec<_>>());
            prop_assert_eq!(indexed.build(&mut maintenance, built_in()), 1);
        }
        compare_with_plain_scan(&indexed, questions)?;

        indexed.history.seal();
        indexed.build(&mut maintenance, built_in());
        let path = &indexed.files()[0];
        let of_draft = fs::read(path).unwrap();
        fs::remove_file(path).unwrap();
        indexed.build(&mut indexed.maintenance(), built_in());
        prop_assert!(fs::read(path).unwrap() == of_draft);
    }
}

#[test]
fn routine_scan_does_not_make_the_indexer_hurry() {
    let indexed = Indexed::with_rare_word();
    let (question, mut found) = (search("quokka"), 0);
    let count = |_: &EventView<'_>| {
        found += 1;
        ControlFlow::Continue(())
    };
    let past = &indexed.past;
    past.scan_routinely(&question, &Limit::none(), count)
        .unwrap();
    assert_eq!(found, 1);
    assert!(!indexed.indexes.had_question_within(Duration::MAX));
    indexed.find(&question);
    assert!(indexed.indexes.had_question_within(Duration::MAX));
}
