//! `tidings verify --against` after an erasure: an intruder who rewrites files and records cannot hide a change.

use std::fs;
use std::path::Path;

use data_encoding::HEXLOWER;
use serde_json::{Value, json};
use tidings_encoding::Index;
use tidings_raft::HistoryChain;
use tidings_store::SnapshotStore;
use tidings_timeline::{
    CHAIN_PREFIX, CommandGroup, Edit, ErasedFrames, ErasedSegment, ErasureId, Erasures,
    FrameErasure, LineDigest, RecordChange, SegmentEdits, StateMachine, StateView,
};

use crate::real_agent::{Agent, describe};
use crate::verify_history::{change_line, forge, index, publish_and_seal, verify_directory};

/// Changes records in the newest snapshot.
fn forge_records(data_dir: &Path, change: impl FnOnce(&StateView, &mut CommandGroup)) {
    let store = SnapshotStore::open(&data_dir.join("snapshots")).unwrap();
    let found = store.latest().unwrap().unwrap();
    let timeline = StateMachine::restore_from(&mut found.state.reader()).unwrap();
    let (mut state, mut group) = (timeline.capture(), CommandGroup::new());
    change(&timeline.view(), &mut group);
    state.change_records(group);
    let written = store.write(found.index, found.frame, &found.meta, |it| {
        state.write_to(it)
    });
    written.unwrap();
}

/// The only segment with erased frames.
fn erased_segment(state: &StateView) -> ErasedSegment {
    let mut segments = Erasures::of(state).segments_from(Index::ZERO);
    segments.next().unwrap()
}

fn lines(data_dir: &Path, segment: &ErasedSegment) -> Vec<String> {
    let file = format!("history/{:020}.ndjson", segment.first.get());
    let text = fs::read_to_string(data_dir.join(file)).unwrap();
    text.split_inclusive('\n').map(str::to_owned).collect()
}

/// Makes the record of the erased segment agree with its present lines. Returns the new digest.
fn adjust_segment(data_dir: &Path, state: &StateView, group: &mut CommandGroup) -> String {
    let mut segment = erased_segment(state);
    let edits: SegmentEdits = Erasures::of(state).edits(&segment);
    let numbered = (segment.first.get()..).zip(lines(data_dir, &segment));
    let digests = numbered.flat_map(|(index, line)| match edits.digests(Index(index)) {
        Some((before, _)) => before.0,
        None => LineDigest::of(line.as_bytes()).0,
    });
    segment.frames_digest = LineDigest::of(&digests.collect::<Vec<u8>>()).0;
    segment.record(group);
    HEXLOWER.encode(&segment.frames_digest)
}

fn change_links(state: &StateView, group: &mut CommandGroup, change: impl FnOnce(&mut [Value])) {
    let (name, record) = state.records(CHAIN_PREFIX).next().unwrap();
    let mut stored: Value = serde_json::from_slice(&record.value).unwrap();
    change(stored["Links"].as_array_mut().unwrap());
    let (change, value) = (RecordChange { name, cas: None }, stored.to_string());
    group.change_record(change, Some(value.as_bytes())).unwrap();
}

/// Drops the frame chain from the records, as a leader of an earlier version does.
fn drop_frame_chain(state: &StateView, group: &mut CommandGroup) {
    change_links(state, group, |links| {
        links
            .iter_mut()
            .for_each(|it| it["FrameChain"] = Value::Null);
    });
}

#[track_caller]
fn check(data_dir: &Path, head: &Path, code: i32, expected: &str) {
    let found = verify_directory(data_dir, head);
    let is_expected = found.status.code() == Some(code) && describe(&found).contains(expected);
    assert!(is_expected, "expected {expected}: {}", describe(&found));
}

#[test]
#[ignore = "not quick"]
fn change_next_to_an_erased_frame_is_found_or_listed_whatever_the_records_say() {
    let dir = tempfile::tempdir().unwrap();
    let data_dir = dir.path().join("data");
    let agent = Agent::start(&data_dir);
    let first = index(&publish_and_seal(&agent, 0..10)) + 1;
    let printed = publish_and_seal(&agent, 10..20);
    let (head, old_head) = (dir.path().join("head.json"), dir.path().join("old.json"));
    fs::write(&head, &printed).unwrap();
    let mut old: Value = serde_json::from_str(&printed).unwrap();
    old.as_object_mut().unwrap().remove("FrameChain").unwrap();
    fs::write(&old_head, old.to_string()).unwrap();

    let (from, to, last) = (first + 1, first + 2, first + 9);
    let command = format!("erase {from}-{to} --payload --reason test --yes --output json");
    let erasure = agent.ok(&command.split(' ').collect::<Vec<_>>());
    let id = serde_json::from_str::<Value>(&erasure).unwrap()["Id"].take();
    let verdicts = [&head, &old_head].map(|head| {
        let found = agent.ok(&[
            "verify",
            "--against",
            head.to_str().unwrap(),
            "--output",
            "json",
        ]);
        serde_json::from_str::<Value>(&found).unwrap()
    });
    let erased = json!([{ "Erasure": id, "First": from, "Last": to }]);
    assert_eq!(
        [&verdicts[0]["Erased"], &verdicts[1]["Erased"]],
        [&erased; 2]
    );
    assert_eq!(verdicts[0]["Unproven"], json!([]));
    assert_eq!(
        verdicts[1]["Unproven"],
        json!([{ "First": first, "Last": last }])
    );
    agent.stop();
    let listed = format!("erased: frames {from} to {to}, by erasure {id}\n");
    let proven = format!("{listed}ok: frames 1 to {last} ");
    let unproven = format!("note: this head cannot prove frames {first} to {last}");
    check(&data_dir, &head, 0, &proven);
    check(&data_dir, &old_head, 0, &(listed + &unproven));

    let forged = |change: Option<(usize, usize)>| {
        let copy = tempfile::tempdir().unwrap();
        forge(&data_dir, copy.path(), |segments| {
            if let Some((segment, line)) = change {
                change_line(&mut segments[segment][line]);
            }
        });
        copy
    };
    let changed = format!("frames {first} to {last} were changed");
    // An earlier segment, an erased frame, and its neighbour.
    let earlier = format!("frames 1 to {} were changed", first - 1);
    for (line, expected) in [((0, 9), &earlier), ((1, 1), &changed), ((1, 3), &changed)] {
        let copy = forged(Some(line));
        check(copy.path(), &head, 1, expected);
        check(copy.path(), &old_head, 1, expected);
    }

    // The intruder adjusts one record after the other.
    let copy = forged(Some((1, 3)));
    let (copy, mut digest) = (copy.path(), String::new());
    forge_records(copy, |state, group| {
        digest = adjust_segment(copy, state, group)
    });
    check(copy, &head, 1, &changed);
    // This shows that the forgery is good, and why the note is needed.
    check(copy, &old_head, 0, &unproven);
    forge_records(copy, |state, group| {
        change_links(state, group, |links| {
            let previous = links[1]["FrameChain"]["Chain"].as_str().unwrap();
            links[2]["FrameChain"]["Chain"] = HistoryChain::next(previous, &digest).into();
        });
    });
    check(copy, &head, 1, "the history and its digests were replaced");
    forge_records(copy, drop_frame_chain);
    check(copy, &head, 1, "the history and its digests were replaced");

    // Without a change, the head does not need the recorded frame chain.
    let copy = forged(None);
    let copy = copy.path();
    forge_records(copy, drop_frame_chain);
    check(copy, &head, 0, &proven);
    // A change that is recorded as an erasure is listed.
    forge_records(copy, |state, group| {
        let segment = erased_segment(state);
        let line = &lines(copy, &segment)[3];
        let edit = Edit {
            start: line.find("Counted").unwrap() as u32,
            bytes: 7,
            replacement: "Changed".to_owned(),
        };
        let frame = FrameErasure::new(Index(first + 3), line.as_bytes(), vec![edit]);
        let erased = ErasedFrames {
            erasure: ErasureId(999),
            frames: vec![frame.unwrap()],
        };
        segment.record_frames(&erased, group).unwrap();
    });
    check(
        copy,
        &head,
        0,
        &format!("erased: frame {}, by erasure 999\n", first + 3),
    );
}
