//! The history returns exactly what was appended, even after crashes and damage.

mod compressed_format;
mod compression;
mod rewrite;

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use proptest::prelude::*;
use proptest::{collection, sample};
use tidings_encoding::{DigestFilter, FrameView, Index};
use tidings_filter::{Filter, NamespaceSet, Rules, TopicSet};
use tidings_store::{History, HistoryConfig, StoreError, VerifyOnStart};
use tidings_timeline::{FrameBatch, HistoryError, HistoryReader};

use crate::support::Frames;

const ALL: DigestFilter = DigestFilter::All;

/// Seals the active segment and waits until it is on disk.
fn seal(history: &mut History) {
    if let Some(pending) = history.seal().unwrap() {
        pending.complete().unwrap();
    }
}

fn open(dir: &Path) -> History {
    History::open(dir, HistoryConfig::default()).unwrap().0
}

fn checked(dir: &Path) -> Result<History, StoreError> {
    let config = HistoryConfig {
        verify: VerifyOnStart::All,
        ..HistoryConfig::default()
    };
    History::open(dir, config).map(|(history, _)| history)
}

/// Reads everything from `from` on, at most `bytes_max` bytes at a time.
fn read_all(reader: &dyn HistoryReader, from: u64, bytes_max: usize) -> Vec<u8> {
    let mut all = Vec::new();
    let mut next = Index(from);
    while next <= reader.newest() {
        let read = reader.read(next, bytes_max, &ALL).unwrap();
        assert!(!read.bytes.is_empty() && read.next > next);
        all.extend_from_slice(&read.bytes);
        next = read.next;
    }
    all
}

fn lines(batches: &[Arc<FrameBatch>]) -> Vec<u8> {
    batches
        .iter()
        .flat_map(|batch| batch.bytes.to_vec())
        .collect()
}

fn copy_dir(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        fs::copy(&path, to.join(path.file_name().unwrap())).unwrap();
    }
}

fn file(dir: &Path, first: u64, suffix: &str) -> std::path::PathBuf {
    dir.join(format!("{first:020}.{suffix}"))
}

#[test]
fn listed_frames_are_read_in_both_directions_up_to_the_end_of_their_segment() {
    let dir = tempfile::tempdir().unwrap();
    let all = lines(&three_segments(dir.path()));
    let all: Vec<&[u8]> = all.split_inclusive(|byte| *byte == b'\n').collect();
    let reader = open(dir.path()).reader();
    for (listed, bytes_max, expected) in [
        (&[2, 3, 6, 7][..], usize::MAX, &[2, 3, 6][..]),
        (&[18, 9, 7, 6], usize::MAX, &[7, 9, 18]),
        (&[30, 20, 19], 1, &[30]),
        (&[19, 30, 31], usize::MAX, &[19, 30]),
        (&[31], usize::MAX, &[]),
    ] {
        let listed: Vec<Index> = listed.iter().copied().map(Index).collect();
        let (bytes, count) = reader.read_stored(&listed, bytes_max).unwrap();
        let wanted: Vec<&[u8]> = expected.iter().map(|index| all[index - 1]).collect();
        assert_eq!(
            (&bytes[..], count),
            (&wanted.concat()[..], wanted.len()),
            "{listed:?}"
        );
    }
    let segments = reader.segments();
    let ends: Vec<_> = segments
        .iter()
        .map(|it| (it.end.get(), it.is_sealed))
        .collect();
    assert_eq!(ends, [(7, true), (19, true), (31, false)]);
}

/// Frames of the sealed segment of `long_segment`: several windows of its index, and a part of one.
const LONG_SEGMENT_FRAMES: u64 = 600;

/// Writes one sealed segment and an active one. Returns the lines.
fn long_segment(dir: &Path) -> Vec<u8> {
    let (mut frames, mut history) = (Frames::new(), open(dir));
    let batches: Vec<_> = (0..LONG_SEGMENT_FRAMES as usize / 3)
        .map(|at| frames.batch(3, at % 40))
        .collect();
    for batch in &batches {
        history.append(batch).unwrap();
    }
    seal(&mut history);
    history.append(&frames.batch(3, 0)).unwrap();
    history.sync().unwrap();
    lines(&batches)
}

#[test]
fn listed_frames_are_the_same_with_and_without_a_cached_index() {
    let dir = tempfile::tempdir().unwrap();
    let all = long_segment(dir.path());
    let (uncached, cached) = (open(dir.path()).reader(), open(dir.path()).reader());
    assert!(read_all(&*cached, 1, usize::MAX).starts_with(&all));
    // Frames at the ends of windows and of the segment are likely.
    let edges = sample::select(&[1, 255, 256, 257, 512, 513, 599, 600, 601][..]);
    let frames = collection::btree_set(prop_oneof![edges, 1..=603_u64], 1..40);
    proptest!(|(frames in frames, descends: bool, bytes_max in 1..20_000_usize)| {
        let mut listed: Vec<Index> = frames.into_iter().map(Index).collect();
        if descends {
            listed.reverse();
        }
        let [fast, plain] = [&uncached, &cached].map(|it| it.read_stored(&listed, bytes_max));
        prop_assert_eq!(fast.unwrap(), plain.unwrap());
    });
}

#[test]
fn listed_frames_need_only_their_own_entries_and_a_damaged_one_names_the_index() {
    let dir = tempfile::tempdir().unwrap();
    let all = long_segment(dir.path());
    let all: Vec<&[u8]> = all.split_inclusive(|byte| *byte == b'\n').collect();
    let path = file(dir.path(), 1, "idx");
    let intact = fs::read(&path).unwrap();
    let reader = open(dir.path()).reader();
    // Each byte of the offset and the checksum of frame 300.
    for at in (32 + 299 * 16..).take(8) {
        let mut damaged = intact.clone();
        damaged[at] ^= 0x40;
        fs::write(&path, damaged).unwrap();
        let (bytes, _) = reader.read_stored(&[Index(7)], usize::MAX).unwrap();
        assert_eq!(bytes, all[6]);
        match reader.read_stored(&[Index(7), Index(300)], usize::MAX) {
            Err(HistoryError::Damaged { path: named, .. }) => assert_eq!(named, path),
            // The read ends before the frame, and the next one reports it.
            Ok((bytes, count)) => assert_eq!((&bytes[..], count), (all[6], 1)),
            Err(other) => panic!("byte {at}: {other}"),
        }
        let error = reader.read_stored(&[Index(300)], usize::MAX).unwrap_err();
        assert!(
            matches!(&error, HistoryError::Damaged { path: named, .. } if *named == path),
            "byte {at}: {error}"
        );
    }
}

/// Ten batches of three frames. Segments 1–6 and 7–18 are sealed, 19–30 is active.
fn three_segments(dir: &Path) -> Vec<Arc<FrameBatch>> {
    let mut frames = Frames::new();
    let mut history = open(dir);
    let batches: Vec<_> = (0..10).map(|at| frames.batch(3, at * 7)).collect();
    for (at, batch) in batches.iter().enumerate() {
        if at == 2 || at == 6 {
            seal(&mut history);
        }
        history.append(batch).unwrap();
    }
    history.sync().unwrap();
    batches
}

#[test]
fn segment_files_contain_exactly_the_lines() {
    let dir = tempfile::tempdir().unwrap();
    let batches = three_segments(dir.path());
    assert_eq!(
        fs::read(file(dir.path(), 1, "ndjson")).unwrap(),
        lines(&batches[..2])
    );
    assert_eq!(
        fs::read(file(dir.path(), 7, "ndjson")).unwrap(),
        lines(&batches[2..6])
    );
    assert_eq!(
        fs::read(file(dir.path(), 19, "ndjson")).unwrap(),
        lines(&batches[6..])
    );

    let history = checked(dir.path()).unwrap();
    for bytes_max in [1, 500, 2000, 1 << 20] {
        assert_eq!(
            read_all(&*history.reader(), 1, bytes_max),
            lines(&batches),
            "{bytes_max}"
        );
    }
    let segments = history.segments();
    let shape: Vec<_> = segments
        .iter()
        .map(|s| (s.first.get(), s.last.get(), s.sealed))
        .collect();
    assert_eq!(shape, [(1, 6, true), (7, 18, true), (19, 30, false)]);
    assert_eq!(segments[0].first_time, batches[0].time);
    assert_eq!(segments[1].last_time, batches[5].time);
    assert_eq!(segments[2].first_time, batches[6].time);

    let reader = history.reader();
    for (batch, first) in [(0, 1), (5, 7), (6, 19)] {
        let since = reader.recorded_since(batches[batch].time);
        assert_eq!(since, Index(first), "batch {batch}");
    }
}

#[test]
fn read_starts_at_any_frame_and_returns_whole_lines() {
    let dir = tempfile::tempdir().unwrap();
    let batches = three_segments(dir.path());
    let history = open(dir.path());
    let reader = history.reader();
    assert_eq!((reader.oldest(), reader.newest()), (Index(1), Index(30)));
    for from in 1..=30 {
        let read = reader.read(Index(from), 700, &ALL).unwrap();
        assert!(read.bytes.ends_with(b"\n"));
        assert!(read.bytes.len() <= 700);
        let first = read
            .bytes
            .split_inclusive(|&byte| byte == b'\n')
            .next()
            .unwrap();
        assert_eq!(FrameView::parse(first).unwrap().index(), Index(from));
        let count = read.bytes.iter().filter(|&&byte| byte == b'\n').count() as u64;
        assert_eq!(read.next.get(), from + count);
    }
    let beyond = reader.read(Index(31), 700, &ALL).unwrap();
    assert!(beyond.bytes.is_empty() && beyond.next == Index(31));
    assert!(matches!(
        reader.read(Index(0), 700, &ALL),
        Err(HistoryError::Gap { oldest: Index(1) })
    ));
    drop(batches);
}

#[test]
fn reading_backward_returns_the_same_lines() {
    let dir = tempfile::tempdir().unwrap();
    let batches = three_segments(dir.path());
    let history = checked(dir.path()).unwrap();
    let reader = history.reader();
    for bytes_max in [1, 500, 2000, 1 << 20] {
        let mut pieces = Vec::new();
        let mut before = Index(u64::MAX);
        while before > reader.oldest() {
            let read = reader.read_backwards(before, bytes_max, &ALL).unwrap();
            assert!(!read.bytes.is_empty() && read.first < before);
            before = read.first;
            pieces.push(read.bytes);
        }
        pieces.reverse();
        assert_eq!(pieces.concat(), lines(&batches), "{bytes_max}");
    }
    let before_all = reader.read_backwards(Index(1), 1, &ALL);
    assert!(matches!(before_all, Err(HistoryError::Gap { oldest }) if oldest == Index(1)));

    // With a filter for one key, both directions find the same lines.
    let line = FrameView::parse(
        lines(&batches[3..4])
            .split_inclusive(|&byte| byte == b'\n')
            .next()
            .unwrap(),
    )
    .unwrap()
    .digest();
    let want = DigestFilter::Any(vec![line]);
    let (mut on, mut back) = (Vec::new(), Vec::new());
    let mut next = Index(1);
    while next <= reader.newest() {
        let read = reader.read(next, 300, &want).unwrap();
        on.push(read.bytes);
        next = read.next;
    }
    let mut before = reader.newest().next();
    while before > Index(1) {
        let read = reader.read_backwards(before, 300, &want).unwrap();
        back.push(read.bytes);
        before = read.first;
    }
    back.reverse();
    assert_eq!(on.concat(), back.concat());
    assert!(!on.concat().is_empty());
}

#[test]
fn checksums_match_the_lines() {
    let dir = tempfile::tempdir().unwrap();
    let batches = three_segments(dir.path());
    let wanted: Vec<u32> = lines(&batches)
        .split_inclusive(|&byte| byte == b'\n')
        .map(crc32fast::hash)
        .collect();
    let history = open(dir.path());
    let reader = history.reader();
    for count_max in [1, 5, 100] {
        let mut found = Vec::new();
        while found.len() < 30 {
            let next = Index(found.len() as u64 + 1);
            let some = reader.checksums(next, count_max).unwrap();
            assert!((1..=count_max).contains(&some.len()));
            found.extend(some);
        }
        assert_eq!(found, wanted);
    }
    assert!(reader.checksums(Index(31), 1).unwrap().is_empty());
    assert!(matches!(
        reader.checksums(Index(0), 1),
        Err(HistoryError::Gap { oldest: Index(1) })
    ));
}

#[test]
fn filtered_read_skips_frames_that_cannot_match() {
    let dir = tempfile::tempdir().unwrap();
    let mut frames = Frames::new();
    let mut history = open(dir.path());
    let batches: Vec<_> = (0..40)
        .map(|at| frames.batch(50, if at % 3 == 0 { 3000 } else { 20 }))
        .collect();
    for (at, batch) in batches.iter().enumerate() {
        history.append(batch).unwrap();
        if at % 16 == 15 {
            seal(&mut history);
        }
    }
    let topics = TopicSet::parse(["T3:k3"]);
    let filter = Filter::new(topics, NamespaceSet::parse(Some("*")), None, Rules::none());
    let want = filter.digests();
    let reader = history.reader();
    for bytes_max in [1, 5_000, 1 << 20] {
        let (mut next, mut found, mut bytes) = (Index(1), 0, 0);
        while next <= reader.newest() {
            let read = reader.read(next, bytes_max, &want).unwrap();
            assert!(read.next > next);
            let mut last = next.previous();
            for line in read.bytes.split_inclusive(|&byte| byte == b'\n') {
                let frame = FrameView::parse(line).unwrap();
                assert!(frame.index() > last && frame.index() < read.next);
                last = frame.index();
                found += usize::from(frame.events()[0].key() == "k3");
            }
            bytes += read.bytes.len();
            next = read.next;
        }
        assert_eq!(found, 40, "no matching frame is left out");
        assert!(
            bytes < lines(&batches).len() / 10,
            "most other frames are skipped"
        );
    }
}

#[test]
#[ignore = "not quick"]
fn torn_end_is_cut_off_at_any_offset() {
    let source = tempfile::tempdir().unwrap();
    let mut frames = Frames::new();
    let mut history = open(source.path());
    let batches: Vec<_> = (0..3).map(|_| frames.batch(1, 30)).collect();
    batches
        .iter()
        .for_each(|batch| history.append(batch).unwrap());
    drop(history);
    let all = lines(&batches);
    let index = fs::read(file(source.path(), 1, "idx")).unwrap();
    let ends: Vec<usize> = batches
        .iter()
        .scan(0, |end, b| {
            *end += b.bytes.len();
            Some(*end)
        })
        .collect();

    let check = |lines_end: usize, index_end: usize, fill: bool| {
        let dir = tempfile::tempdir().unwrap();
        let mut torn = all[..lines_end].to_vec();
        if fill {
            // The new size of the file was on disk, but not its content.
            torn.resize(all.len(), 0);
        }
        fs::write(file(dir.path(), 1, "ndjson"), &torn).unwrap();
        fs::write(file(dir.path(), 1, "idx"), &index[..index_end]).unwrap();
        let whole = ends.iter().filter(|&&end| end <= lines_end).count();
        let (mut history, report) = History::open(dir.path(), HistoryConfig::default()).unwrap();
        assert_eq!(
            report.newest,
            Index(whole as u64),
            "{lines_end} {index_end}"
        );
        assert_eq!(
            read_all(&*history.reader(), 1, 1 << 20),
            lines(&batches[..whole])
        );
        // Applying the lost frames again restores the same files.
        batches[whole..]
            .iter()
            .for_each(|batch| history.append(batch).unwrap());
        drop(history);
        let (_, report) = History::open(dir.path(), HistoryConfig::default()).unwrap();
        assert_eq!((report.truncation, report.reindexed), (None, 0));
        assert_eq!(fs::read(file(dir.path(), 1, "ndjson")).unwrap(), all);
        assert_eq!(fs::read(file(dir.path(), 1, "idx")).unwrap(), index);
    };
    for lines_end in ends[1]..=all.len() {
        check(lines_end, index.len(), false);
        check(lines_end, index.len(), true);
        check(lines_end, index.len() - 16, false);
    }
    for index_end in 0..=index.len() {
        check(all.len(), index_end, false);
        check(ends[1], index_end, false);
    }
}

#[test]
#[ignore = "not quick"]
fn flipped_byte_is_never_returned() {
    let source = tempfile::tempdir().unwrap();
    let batches = three_segments(source.path());
    let all = lines(&batches);
    for (first, suffix, sealed) in [
        (7, "ndjson", true),
        (7, "idx", true),
        (19, "ndjson", false),
        (19, "idx", false),
    ] {
        let name = file(source.path(), first, suffix);
        let bytes = fs::read(&name).unwrap();
        for at in (0..bytes.len()).step_by(if suffix == "idx" { 1 } else { 7 }) {
            let dir = tempfile::tempdir().unwrap();
            copy_dir(source.path(), dir.path());
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            fs::write(file(dir.path(), first, suffix), &flipped).unwrap();
            match checked(dir.path()) {
                Err(StoreError::Damaged { path, help, .. }) => {
                    assert!(sealed, "{suffix} at {at}");
                    assert_eq!(path.file_stem(), name.file_stem());
                    assert!(help.contains("tidings verify --data-dir"));
                }
                Err(other) => panic!("{suffix} at {at}: {other}"),
                Ok(history) => {
                    assert!(!sealed, "{suffix} at {at}");
                    let found = read_all(&*history.reader(), 1, 1 << 20);
                    assert!(all.starts_with(&found));
                    assert!(found.len() >= lines(&batches[..6]).len());
                }
            }
        }
    }
}

#[test]
fn reading_detects_damage() {
    let dir = tempfile::tempdir().unwrap();
    three_segments(dir.path());
    let history = open(dir.path());
    let path = file(dir.path(), 7, "ndjson");
    let mut bytes = fs::read(&path).unwrap();
    bytes[10] ^= 1;
    fs::write(&path, bytes).unwrap();
    let error = history.reader().read(Index(7), 1 << 20, &ALL).unwrap_err();
    assert!(
        matches!(
            error,
            HistoryError::Damaged {
                index: Index(7),
                offset: 0,
                ..
            }
        ),
        "{error}"
    );
    // Only the damaged line is rejected.
    assert_eq!(
        history.reader().read(Index(8), 1 << 20, &ALL).unwrap().next,
        Index(19)
    );
}

#[test]
fn missing_index_or_segment_is_rejected() {
    let source = tempfile::tempdir().unwrap();
    three_segments(source.path());
    for (first, suffix) in [(1, "idx"), (7, "idx"), (7, "ndjson")] {
        let dir = tempfile::tempdir().unwrap();
        copy_dir(source.path(), dir.path());
        fs::remove_file(file(dir.path(), first, suffix)).unwrap();
        let error = History::open(dir.path(), HistoryConfig::default()).unwrap_err();
        assert!(matches!(error, StoreError::Missing { .. }), "{error}");
    }
    let dir = tempfile::tempdir().unwrap();
    copy_dir(source.path(), dir.path());
    fs::remove_file(file(dir.path(), 7, "ndjson")).unwrap();
    fs::remove_file(file(dir.path(), 7, "idx")).unwrap();
    let error = History::open(dir.path(), HistoryConfig::default()).unwrap_err();
    assert!(error.to_string().contains("frames 7 to 18"), "{error}");
}

#[test]
fn truncating_and_applying_again_restores_the_same_files() {
    let source = tempfile::tempdir().unwrap();
    let batches = three_segments(source.path());
    for last in (0..=30).step_by(3) {
        for retained in [1, 7, 19] {
            let dir = tempfile::tempdir().unwrap();
            copy_dir(source.path(), dir.path());
            let mut history = open(dir.path());
            history.retain_from(Index(retained)).unwrap();
            history.truncate_after(Index(last)).unwrap();
            assert_eq!(history.newest(), Index(last));
            for (at, batch) in batches.iter().enumerate().skip(last as usize / 3) {
                // Sealing an empty segment changes nothing.
                if at == 2 || at == 6 {
                    seal(&mut history);
                }
                history.append(batch).unwrap();
            }
            history.retain_from(Index(retained)).unwrap();
            drop(history);
            let history = checked(dir.path()).unwrap();
            let oldest = history.reader().oldest().get();
            assert!(oldest <= retained.max(last + 1), "{last} {retained}");
            let from = (oldest as usize - 1) / 3;
            assert_eq!(
                read_all(&*history.reader(), oldest, 1 << 20),
                lines(&batches[from..])
            );
            for first in [7, 19].into_iter().filter(|&first| first >= oldest) {
                for suffix in ["ndjson", "idx"] {
                    let (ours, theirs) = (
                        file(dir.path(), first, suffix),
                        file(source.path(), first, suffix),
                    );
                    assert_eq!(
                        fs::read(ours).unwrap(),
                        fs::read(theirs).unwrap(),
                        "{first}.{suffix} {last}"
                    );
                }
            }
        }
    }
}

#[test]
fn history_that_ends_before_the_snapshot_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    three_segments(dir.path());
    let mut history = open(dir.path());
    let error = history.truncate_after(Index(31)).unwrap_err();
    assert!(
        matches!(
            error,
            StoreError::HistoryShort {
                newest: 30,
                wanted: 31,
                ..
            }
        ),
        "{error}"
    );
    drop(history);

    // A fault in a synced frame is damage; a fault after the synced frames is cut off.
    let path = file(dir.path(), 19, "ndjson");
    let mut bytes = fs::read(&path).unwrap();
    bytes[5] ^= 1;
    fs::write(&path, &bytes).unwrap();
    let durable = |index| HistoryConfig {
        durable_to: Some(Index(index)),
        ..HistoryConfig::default()
    };
    let error = History::open(dir.path(), durable(19)).unwrap_err();
    assert!(matches!(error, StoreError::Damaged { .. }), "{error}");
    assert_eq!(fs::read(&path).unwrap(), bytes, "nothing was changed");
    let (_, report) = History::open(dir.path(), durable(18)).unwrap();
    assert_eq!(
        (report.newest, report.truncation.map(|cut| cut.offset)),
        (Index(18), Some(0))
    );

    let empty = tempfile::tempdir().unwrap();
    assert!(matches!(
        History::open(empty.path(), durable(1)),
        Err(StoreError::HistoryShort { .. })
    ));
}

#[test]
fn batches_must_be_consecutive() {
    let dir = tempfile::tempdir().unwrap();
    let mut frames = Frames::new();
    let (first, second) = (frames.batch(2, 1), frames.batch(2, 1));
    let mut history = open(dir.path());
    assert!(matches!(
        history.append(&second),
        Err(StoreError::OutOfOrder {
            expected: 1,
            got: 3
        })
    ));
    history.append(&first).unwrap();
    history.append(&second).unwrap();
    assert!(history.append(&second).is_err());
    assert_eq!(history.newest(), Index(4));
}

#[test]
#[ignore = "not quick"]
fn readers_continue_while_segments_are_sealed_and_removed() {
    let dir = tempfile::tempdir().unwrap();
    let mut history = open(dir.path());
    let reader = history.reader();
    let finished = AtomicBool::new(false);
    const BATCHES: u64 = 600;
    const FRAMES: u64 = 20;
    std::thread::scope(|scope| {
        for slow in [false, false, true] {
            let (reader, finished) = (Arc::clone(&reader), &finished);
            scope.spawn(move || {
                let (mut next, mut seen, mut gaps) = (Index(1), 0, 0);
                loop {
                    let done = finished.load(Ordering::SeqCst);
                    match reader.read(next, if slow { 2_000 } else { 100_000 }, &ALL) {
                        Ok(read) => {
                            for line in read.bytes.split_inclusive(|&byte| byte == b'\n') {
                                assert_eq!(FrameView::parse(line).unwrap().index(), next);
                                next = next.next();
                                seen += 1;
                            }
                            assert_eq!(read.next, next);
                        }
                        Err(HistoryError::Gap { oldest }) => {
                            assert!(oldest > next);
                            gaps += 1;
                            next = oldest;
                        }
                        Err(other) => panic!("{other}"),
                    }
                    if done && next > reader.newest() {
                        break;
                    }
                }
                assert_eq!(next.get(), BATCHES * FRAMES + 1);
                assert!(seen > 0 && (gaps > 0 || seen == BATCHES * FRAMES));
            });
        }
        let mut frames = Frames::new();
        for at in 0..BATCHES {
            history.append(&frames.batch(FRAMES as usize, 100)).unwrap();
            if at % 10 == 9 {
                seal(&mut history);
                history
                    .retain_from(Index((at * FRAMES).saturating_sub(1000)))
                    .unwrap();
            }
        }
        finished.store(true, Ordering::SeqCst);
    });
    assert!(history.segments().len() < 10);
}

/// Writes the files that a crash leaves of a history that was sealed twice: frames 1–6 and 7–18 in
/// sealed segments, 19–30 in the active one. Only seals up to frame `completed` are complete.
fn crashed(dir: &Path, batches: &[Arc<FrameBatch>], completed: u64) {
    let mut history = open(dir);
    for (at, batch) in batches.iter().enumerate() {
        if (at == 2 || at == 6)
            && let Some(pending) = history.seal().unwrap()
            && at as u64 * 3 <= completed
        {
            pending.complete().unwrap();
        }
        history.append(batch).unwrap();
        history.unsynced().write().unwrap();
    }
}

fn contents(dir: &Path) -> Vec<(std::path::PathBuf, Vec<u8>)> {
    let mut found: Vec<_> = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .map(|path| (path.clone(), fs::read(path).unwrap()))
        .collect();
    found.sort();
    found
}

/// What a power failure did to the lines of a segment.
#[derive(Debug, Clone, Copy)]
enum Harm {
    None,
    /// The file ends within this frame.
    Truncated(u64),
    /// One byte of this frame has changed.
    Flipped(u64),
}

impl Harm {
    fn frame(self) -> u64 {
        match self {
            Self::None => u64::MAX,
            Self::Truncated(frame) | Self::Flipped(frame) => frame,
        }
    }

    fn apply(self, dir: &Path, all: &[u8]) {
        let frame = self.frame();
        let first = match frame {
            1..=6 => 1,
            7..=18 => 7,
            19..=30 => 19,
            _ => return,
        };
        let start_of = |frame: u64| -> usize {
            let before = all.split_inclusive(|&byte| byte == b'\n');
            before.take(frame as usize - 1).map(<[u8]>::len).sum()
        };
        let offset = start_of(frame) - start_of(first);
        let path = file(dir, first, "ndjson");
        let mut bytes = fs::read(&path).unwrap();
        match self {
            Self::None => {}
            Self::Truncated(_) => bytes.truncate(offset + 5),
            Self::Flipped(_) => bytes[offset + 9] ^= 1,
        }
        fs::write(path, bytes).unwrap();
    }
}

#[test]
#[ignore = "not quick"]
fn crash_during_a_seal_loses_no_durable_frames() {
    let source = tempfile::tempdir().unwrap();
    let batches = three_segments(source.path());
    drop(checked(source.path()).unwrap());
    let all = lines(&batches);
    let harms = [
        Harm::None,
        Harm::Truncated(2),
        Harm::Flipped(6),
        Harm::Truncated(7),
        Harm::Truncated(12),
        Harm::Flipped(12),
        Harm::Flipped(18),
        Harm::Truncated(18),
        Harm::Flipped(20),
    ];
    for durable in (0..=30).step_by(3) {
        // A snapshot at the end of a segment may be written before or after the seal.
        for completed in [durable, durable - durable.min(1)] {
            for harm in harms {
                let case = format!("durable to {durable}, sealed to {completed}, {harm:?}");
                let dir = tempfile::tempdir().unwrap();
                crashed(dir.path(), &batches, completed);
                harm.apply(dir.path(), &all);
                let before = contents(dir.path());
                let config = HistoryConfig {
                    durable_to: Some(Index(durable)),
                    ..HistoryConfig::default()
                };
                let opened = History::open(dir.path(), config.clone());
                if harm.frame() <= durable && opened.is_err() {
                    assert!(contents(dir.path()) == before, "{case}: nothing is changed");
                    continue;
                }
                let (mut history, _) = opened.unwrap_or_else(|error| panic!("{case}: {error}"));
                if harm.frame() <= durable {
                    // A start checks only the sizes of segments whose seal is complete.
                    assert!(matches!(harm, Harm::Flipped(_)), "{case}");
                    let sealed = history.segments().iter().any(|segment| {
                        segment.sealed
                            && (segment.first..=segment.last).contains(&Index(harm.frame()))
                    });
                    assert!(sealed, "{case}");
                    drop(history);
                    assert!(checked(dir.path()).is_err(), "{case}");
                    continue;
                }
                history.truncate_after(Index(durable)).unwrap();
                assert_eq!(history.newest(), Index(durable), "{case}");
                let kept = durable as usize / 3;
                assert!(
                    read_all(&*history.reader(), 1, 1 << 20) == lines(&batches[..kept]),
                    "{case}"
                );
                let firsts = contents(dir.path());
                assert!(
                    firsts
                        .iter()
                        .filter(|(path, _)| path.extension().is_some())
                        .all(|(path, _)| path.file_stem().unwrap().to_str().unwrap()
                            <= format!("{:020}", durable + 1).as_str()),
                    "{case}: nothing that begins later is left"
                );
                for (at, batch) in batches.iter().enumerate().skip(kept) {
                    if at == 2 || at == 6 {
                        seal(&mut history);
                    }
                    history.append(batch).unwrap();
                }
                drop(history);
                for ((path, ours), (_, theirs)) in
                    contents(dir.path()).iter().zip(contents(source.path()))
                {
                    // No frame was appended between the start and the seal, so the index contains
                    // the time of the last write to the lines instead of the time of the batch.
                    let by_clock = completed < durable
                        && [6, 18].contains(&durable)
                        && path.extension().is_some_and(|suffix| suffix == "idx");
                    assert!(by_clock || *ours == theirs, "{case}: {}", path.display());
                }
                checked(dir.path()).unwrap_or_else(|error| panic!("{case}: {error}"));
            }
        }
    }
}

#[test]
fn appending_removes_segments_after_the_durable_part() {
    let dir = tempfile::tempdir().unwrap();
    let batches = three_segments(dir.path());
    let config = HistoryConfig {
        durable_to: Some(Index(6)),
        ..HistoryConfig::default()
    };
    // The second segment begins right after the snapshot and is intact; the third is rebuilt.
    let (mut history, report) = History::open(dir.path(), config).unwrap();
    assert_eq!((report.newest, report.truncation), (Index(18), None));
    seal(&mut history);
    history.append(&batches[6]).unwrap();
    assert_eq!(
        read_all(&*history.reader(), 1, 1 << 20),
        lines(&batches[..7])
    );
    drop(history);
    assert_eq!(
        read_all(&*checked(dir.path()).unwrap().reader(), 1, 1 << 20),
        lines(&batches[..7])
    );
}

#[test]
fn segment_can_be_read_while_its_seal_is_pending() {
    let dir = tempfile::tempdir().unwrap();
    let mut frames = Frames::new();
    let batches: Vec<_> = (0..4).map(|_| frames.batch(3, 40)).collect();
    let mut history = open(dir.path());
    let reader = history.reader();
    let mut pending = Vec::new();
    for batch in &batches {
        history.append(batch).unwrap();
        pending.extend(history.seal().unwrap());
    }
    assert_eq!(pending.len(), 4);
    for bytes_max in [1, 700, 1 << 20] {
        assert_eq!(read_all(&*reader, 1, bytes_max), lines(&batches));
    }
    pending
        .iter()
        .rev()
        .for_each(|seal| seal.complete().unwrap());
    assert_eq!(read_all(&*reader, 1, 700), lines(&batches));
    drop(history);
    checked(dir.path()).unwrap();
}

#[test]
fn sync_completes_pending_seals() {
    for on_another_thread in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let mut frames = Frames::new();
        let mut history = open(dir.path());
        let mut pending = Vec::new();
        for _ in 0..3 {
            history.append(&frames.batch(3, 40)).unwrap();
            pending.extend(history.seal().unwrap());
        }
        history.append(&frames.batch(3, 40)).unwrap();
        let sizes = |dir: &Path| {
            [1, 4, 7].map(|first| fs::metadata(file(dir, first, "idx")).unwrap().len())
        };
        let before = sizes(dir.path());
        if on_another_thread {
            let unsynced = history.unsynced();
            std::thread::spawn(move || unsynced.sync())
                .join()
                .unwrap()
                .unwrap();
        } else {
            history.sync().unwrap();
        }
        assert!(
            sizes(dir.path())
                .iter()
                .zip(before)
                .all(|(now, before)| *now > before),
            "every index has its footer"
        );
        // Completing again changes nothing.
        let after = contents(dir.path());
        pending.iter().for_each(|seal| seal.complete().unwrap());
        assert!(contents(dir.path()) == after);
        drop(history);
        let history = checked(dir.path()).unwrap();
        assert_eq!(history.segments().iter().filter(|s| s.sealed).count(), 3);
    }
}

#[test]
fn history_without_its_oldest_segments_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let mut frames = Frames::new();
    let mut history = open(dir.path());
    for _ in 0..4 {
        history.append(&frames.batch(4, 50)).unwrap();
        seal(&mut history);
    }
    history.retain_from(Index(5)).unwrap();
    history.sync().unwrap();
    drop(history);
    assert_eq!(open(dir.path()).reader().oldest(), Index(5));
    let lines = |first: u64| dir.path().join(format!("{first:020}.ndjson"));
    let index = |first: u64| dir.path().join(format!("{first:020}.idx"));
    let before = fs::read(lines(5)).unwrap();
    fs::remove_file(lines(5)).unwrap();
    let names = || {
        let mut names: Vec<_> = fs::read_dir(dir.path())
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect();
        names.sort();
        names
    };
    let left = names();
    for durable_to in [None, Some(Index(16)), Some(Index(6))] {
        let config = HistoryConfig {
            durable_to,
            ..HistoryConfig::default()
        };
        let error = History::open(dir.path(), config).unwrap_err();
        assert!(
            matches!(&error, StoreError::Missing { path, .. } if *path == lines(5)),
            "{error}"
        );
        assert_eq!(names(), left);
    }
    assert!(index(5).exists(), "nothing was changed");
    // Frames that are applied again from the log may be missing.
    let config = HistoryConfig {
        durable_to: Some(Index(4)),
        ..HistoryConfig::default()
    };
    History::open(dir.path(), config).unwrap();
    fs::write(lines(5), before).unwrap();
}

/// A power failure may leave only the index of a new segment, depending on the file system.
#[test]
fn index_without_lines_is_reused_after_a_crash() {
    for sealed_before in [0, 1] {
        let dir = tempfile::tempdir().unwrap();
        let mut frames = Frames::new();
        let mut history = open(dir.path());
        let mut first = 1;
        for _ in 0..sealed_before {
            history.append(&frames.batch(4, 50)).unwrap();
            seal(&mut history);
            first += 4;
        }
        history.sync().unwrap();
        drop(history);
        fs::remove_file(file(dir.path(), first, "ndjson")).unwrap();
        assert!(file(dir.path(), first, "idx").exists());
        if sealed_before == 0 {
            // The file `oldest` is missing, too.
            fs::remove_file(dir.path().join("oldest")).unwrap();
        }

        let mut history = open(dir.path());
        history.check_oldest(Index(1)).unwrap();
        history.append(&frames.batch(4, 50)).unwrap();
        seal(&mut history);
        history.sync().unwrap();
        drop(history);
        let history = checked(dir.path()).unwrap();
        assert_eq!(history.newest(), Index(first + 3));
    }
}
