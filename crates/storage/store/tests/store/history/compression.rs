//! A history with compressed segments behaves like a plain one, also during and after their replacement.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use proptest::prelude::*;
use proptest::{collection, sample};
use tempfile::TempDir;
use tidings_encoding::{Digest, DigestFilter, FrameView, Index};
use tidings_store::{
    CompressedSegment, DataDir, History, HistoryConfig, HistoryFiles, SectionId,
    SegmentCompression, StoreError, VerifyOnStart, verify,
};
use tidings_timeline::{HistoryError, HistoryReader};

use crate::history::{ALL, checked, copy_dir, file, lines, open, read_all, seal, three_segments};
use crate::support::Frames;

fn begin(history: &History, first: u64) -> SegmentCompression {
    SegmentCompression::begin(history.reader(), Index(first), 0).unwrap()
}

fn finish(mut compression: SegmentCompression) -> Result<(), StoreError> {
    while compression.step()? {}
    Ok(())
}

fn compress_all(history: &History) {
    for frames in history.reader().older_plain_segments(0) {
        finish(begin(history, frames.start.get())).unwrap();
    }
}

/// The names of the segments' files, without leading zeros.
fn names(dir: &Path) -> Vec<String> {
    let names = fs::read_dir(dir).unwrap().map(|it| it.unwrap().file_name());
    let mut names: Vec<_> = names.map(|it| it.into_string().unwrap()).collect();
    names.sort();
    names.retain(|name| name != "oldest");
    (names.iter().map(|it| it.trim_start_matches('0').to_owned())).collect()
}

/// Segments begin at 1, 7 and 19; the first two are compressed. Returns all lines.
fn compressed_segments(dir: &Path) -> Vec<u8> {
    let all = lines(&three_segments(dir));
    compress_all(&open(dir));
    assert_eq!(
        names(dir),
        ["1.ndjson.zst", "7.ndjson.zst", "19.idx", "19.ndjson"]
    );
    all
}

fn first_lines(all: &[u8], count: usize) -> Vec<u8> {
    let lines = all.split_inclusive(|byte| *byte == b'\n');
    lines.take(count).flatten().copied().collect()
}

/// The same frames in a plain history and in a compressed one.
struct Twins {
    plain: Arc<HistoryFiles>,
    compressed: Arc<HistoryFiles>,
    digests: Vec<Digest>,
    _dirs: [TempDir; 2],
}

const TWIN_FRAMES: u64 = 3 * 236;

/// Two sealed segments and an active one. Their lines have very different sizes, and a segment has more blocks than one
/// read takes.
fn twins(dirs: [TempDir; 2]) -> Twins {
    let (mut frames, mut digests) = (Frames::new(), Vec::new());
    let mut histories = [open(dirs[0].path()), open(dirs[1].path())];
    for _ in 0..3 {
        histories.iter_mut().for_each(seal);
        for (count, bytes) in [(100, 5), (1, 300_000), (60, 9_000), (35, 100_000), (40, 0)] {
            let batch = frames.batch(count, bytes);
            digests.extend(batch.digests.iter().copied());
            histories
                .iter_mut()
                .for_each(|it| it.append(&batch).unwrap());
        }
    }
    compress_all(&histories[1]);
    let [plain, compressed] = histories.map(|history| history.reader());
    assert!(compressed.is_compressed(Index(237)) && !plain.is_compressed(Index(237)));
    Twins {
        plain,
        compressed,
        digests,
        _dirs: dirs,
    }
}

/// Checks that a read has at least one line, and no more bytes than allowed.
fn check_size(lines: &[u8], bytes_max: usize) {
    let count = lines.iter().filter(|byte| **byte == b'\n').count();
    assert!(count == 1 || lines.len() <= bytes_max, "{count} lines");
}

fn read_forward(
    reader: &HistoryFiles,
    mut next: Index,
    bytes_max: usize,
    want: &DigestFilter,
) -> Vec<u8> {
    let mut all = Vec::new();
    while next <= reader.newest() {
        let read = reader.read(next, bytes_max, want).unwrap();
        assert!(read.next > next);
        check_size(&read.bytes, bytes_max);
        all.extend_from_slice(&read.bytes);
        next = read.next;
    }
    all
}

fn read_backward(
    reader: &HistoryFiles,
    mut before: Index,
    bytes_max: usize,
    want: &DigestFilter,
) -> Vec<u8> {
    let mut parts = Vec::new();
    while before > reader.oldest() {
        let read = reader.read_backwards(before, bytes_max, want).unwrap();
        assert!(read.first < before);
        check_size(&read.bytes, bytes_max);
        parts.insert(0, read.bytes);
        before = read.first;
    }
    parts.concat()
}

fn read_listed(reader: &HistoryFiles, mut frames: &[Index], bytes_max: usize) -> Vec<u8> {
    let (mut parts, descends) = (Vec::new(), frames.first() > frames.last());
    while !frames.is_empty() {
        let (lines, count) = reader.read_stored(frames, bytes_max).unwrap();
        assert!(count > 0);
        check_size(&lines, bytes_max);
        parts.insert(if descends { 0 } else { parts.len() }, lines);
        frames = &frames[count..];
    }
    parts.concat()
}

#[test]
#[ignore = "not quick"]
fn compressed_history_answers_like_the_plain_one() {
    let twins = twins([(); 2].map(|()| tempfile::tempdir().unwrap()));
    let sizes = sample::select(vec![1, 700, 64 << 10, 240 << 10, 480 << 10, usize::MAX]);
    proptest!(ProptestConfig::with_cases(32), |(
        frame in 1..=TWIN_FRAMES,
        bytes_max in sizes,
        like in proptest::option::of((0..TWIN_FRAMES as usize, sample::select(vec![0xffff, u64::MAX]))),
        listed in collection::btree_set(1..=TWIN_FRAMES, 0..200),
        descends in any::<bool>(),
    )| {
        let (plain, compressed, frame) = (&*twins.plain, &*twins.compressed, Index(frame));
        // The topic of a frame, or its topic and key.
        let want = like.map_or(ALL, |(at, bits)| DigestFilter::Any(vec![Digest(twins.digests[at].0 & bits)]));
        for read in [read_forward, read_backward] {
            prop_assert!(read(compressed, frame, bytes_max, &want) == read(plain, frame, bytes_max, &want));
        }
        let mut listed: Vec<Index> = listed.into_iter().map(Index).collect();
        if descends {
            listed.reverse();
        }
        prop_assert!(read_listed(compressed, &listed, bytes_max) == read_listed(plain, &listed, bytes_max));
        let checksums = |reader: &HistoryFiles| reader.checksums(frame, bytes_max).unwrap();
        prop_assert_eq!(checksums(compressed), checksums(plain));
        prop_assert_eq!(compressed.segments(), plain.segments());
    });
    let read = twins.compressed.read_bytes();
    assert!(read.plain > 0 && read.compressed > 0);
    assert_eq!(twins.plain.read_bytes().compressed, 0);
}

#[test]
fn read_reports_frames_of_other_namespaces() {
    let line = lines(&[Frames::new().batch(1, 1)]);
    let line = String::from_utf8(line).unwrap();
    for (namespace, expected) in [("default", false), ("other", true)] {
        let (before, after) = line.split_once(r#""Namespace":""#).unwrap();
        let after = &after[after.find('"').unwrap()..];
        let line = format!(r#"{before}"Namespace":"{namespace}{after}"#);
        let digest = FrameView::parse(line.as_bytes()).unwrap().digest();
        let time = tidings_encoding::Timestamp::from_unix_micros(0);
        let bytes = tidings_store::compress_lines(line.as_bytes(), time, time, &[]).unwrap();
        let segment =
            CompressedSegment::open(Arc::new(Bytes::from(bytes)), Arc::default()).unwrap();
        for want in [ALL, DigestFilter::Any(vec![digest])] {
            let read = segment.read(Index(1), usize::MAX, &want).unwrap();
            assert_eq!(
                (read.other_namespaces, read.bytes.len()),
                (expected, line.len())
            );
        }
    }
}

#[test]
fn newest_bytes_stay_plain() {
    let dir = tempfile::tempdir().unwrap();
    three_segments(dir.path());
    let history = open(dir.path());
    let older = |bytes| -> Vec<u64> {
        let older = history.reader().older_plain_segments(bytes);
        older.iter().map(|frames| frames.start.get()).collect()
    };
    let active = history.segments()[2].bytes;
    assert_eq!(
        [older(active), older(active + 1), older(u64::MAX)],
        [&[1, 7][..], &[1], &[]]
    );
    finish(begin(&history, 1)).unwrap();
    assert_eq!(older(0), [7]);
    let segment = &history.segments()[0];
    assert!(segment.compressed && segment.disk_bytes < segment.bytes);
    assert_eq!(
        segment.disk_bytes,
        fs::metadata(&segment.path).unwrap().len()
    );
    // Compressed already, not the first frame of a segment, and active.
    for first in [1, 8, 19] {
        let begun = SegmentCompression::begin(history.reader(), Index(first), 0);
        assert!(
            matches!(begun, Err(StoreError::NotSealed { .. })),
            "{first}"
        );
    }
}

/// Otherwise the plain file would keep its space after the compression, until the next segment is sealed.
#[test]
fn history_closes_a_sealed_segment_at_the_first_append_after_its_sync() {
    let dir = tempfile::tempdir().unwrap();
    let (mut frames, mut history) = (Frames::new(), open(dir.path()));
    history.append(&frames.batch(1, 1)).unwrap();
    let pending = Arc::downgrade(&history.seal().unwrap().unwrap());
    history.append(&frames.batch(1, 1)).unwrap();
    pending.upgrade().unwrap().complete().unwrap();
    history.append(&frames.batch(1, 1)).unwrap();
    assert!(pending.upgrade().is_none());
}

fn prepare(history: &History, first: u64) -> SegmentCompression {
    let mut compression = begin(history, first);
    while !compression.is_prepared() {
        assert!(compression.export().is_none());
        assert!(compression.step().unwrap());
    }
    compression
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    /// A compression computes in idle time, and an export of plain lines on the caller's thread.
    #[test]
    fn prepared_file_exports_the_same_bytes_as_the_plain_segment(
        frames in 1..150usize,
        payload_bytes in 0..5_000usize,
    ) {
        let dir = tempfile::tempdir().unwrap();
        let mut history = open(dir.path());
        history.append(&Frames::new().batch(frames, payload_bytes)).unwrap();
        seal(&mut history);
        let compression = prepare(&history, 1);
        let exports = [compression.export(), history.reader().export_segment(Index(1)).ok()];
        let [prepared, plain] = exports.map(|export| {
            let mut out = Vec::new();
            export.unwrap().finish(&[], &mut out).unwrap();
            out
        });
        prop_assert!(prepared == plain);
        prop_assert!(!history.reader().is_compressed(Index(1)));
        finish(compression).unwrap();
        prop_assert!(fs::read(file(dir.path(), 1, "ndjson.zst")).unwrap() == plain);
    }
}

#[test]
fn prepared_file_is_not_used_after_its_segment_was_removed_or_truncated() {
    let changes: [fn(&mut History); 2] = [
        |history| history.retain_from(Index(19)).unwrap(),
        |history| history.truncate_after(Index(9)).unwrap(),
    ];
    for change in changes {
        let dir = tempfile::tempdir().unwrap();
        three_segments(dir.path());
        let mut history = open(dir.path());
        let compression = prepare(&history, 7);
        change(&mut history);
        assert!(!compression.is_current() && compression.export().is_none());
        finish(compression).unwrap_err();
        assert!(!names(dir.path()).concat().contains("zst"));
    }
}

#[test]
fn export_is_the_same_before_and_after_the_seal_and_the_compression() {
    let dir = tempfile::tempdir().unwrap();
    let (batch, mut history) = (Frames::new().batch(200, 3_000), open(dir.path()));
    history.append(&batch).unwrap();
    let pending = history.seal().unwrap().unwrap();
    let export = || {
        let (export, mut out) = (
            history.reader().export_segment(Index(1)).unwrap(),
            Vec::new(),
        );
        let size = export.finish(&[(SectionId::SEARCH_INDEX, &b"index"[..])], &mut out);
        assert_eq!(size.unwrap(), out.len() as u64);
        out
    };
    let unsynced = export();
    assert_eq!(zstd::decode_all(&unsynced[..]).unwrap(), batch.bytes);
    assert!(SegmentCompression::begin(history.reader(), Index(1), 0).is_err());
    pending.complete().unwrap();
    assert_eq!(export(), unsynced);
    compress_all(&history);
    assert_eq!(export(), unsynced);
}

#[test]
fn crash_after_any_step_of_a_compression_loses_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let all = lines(&three_segments(dir.path()));
    let mut crashes = Vec::new();
    let mut crash = || {
        let copy = tempfile::tempdir().unwrap();
        copy_dir(dir.path(), copy.path());
        crashes.push(copy);
    };
    let history = open(dir.path());
    let mut compression = begin(&history, 7);
    crash();
    while compression.step().unwrap() {
        crash();
    }
    // The last step renames the file and removes two others. Decompression passes through the same states.
    (0..4).for_each(|_| crash());
    let plain = crashes[0].path().to_owned();
    let kept = [&["ndjson", "idx"][..], &["idx"], &["ndjson"], &[]];
    for (copy, kept) in crashes.iter().rev().zip(kept) {
        for suffix in kept {
            fs::copy(file(&plain, 7, suffix), file(copy.path(), 7, suffix)).unwrap();
        }
    }
    for (at, copy) in crashes.iter().enumerate() {
        let history = checked(copy.path()).unwrap();
        assert_eq!(read_all(&*history.reader(), 1, 1_000), all, "{at}");
        assert_eq!(
            history.segments()[1].compressed,
            at + kept.len() >= crashes.len()
        );
        compress_all(&history);
        assert_eq!(
            names(copy.path()),
            ["1.ndjson.zst", "7.ndjson.zst", "19.idx", "19.ndjson"]
        );
    }
}

#[test]
fn plain_files_stay_if_the_compressed_file_beside_them_is_damaged() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    three_segments(dir.path());
    compressed_segments(other.path());
    let mut bytes = fs::read(file(other.path(), 7, "ndjson.zst")).unwrap();
    bytes[20] ^= 1;
    fs::write(file(dir.path(), 7, "ndjson.zst"), bytes).unwrap();
    let before = names(dir.path());
    let error = History::open(dir.path(), HistoryConfig::default()).unwrap_err();
    assert!(
        error.to_string().contains("7.ndjson.zst is damaged"),
        "{error}"
    );
    assert_eq!(names(dir.path()), before);
}

#[test]
fn readers_and_pins_continue_while_segments_are_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let (mut frames, mut history) = (Frames::new(), open(dir.path()));
    let batches: Vec<_> = (0..20).map(|_| frames.batch(3, 100)).collect();
    for batch in &batches {
        history.append(batch).unwrap();
        seal(&mut history);
    }
    let (all, reader, done) = (lines(&batches), history.reader(), AtomicBool::new(false));
    reader.set_damage_callback(|what| panic!("{what}"));
    // The second pin ends within a segment.
    let pins = [60, 59].map(|to| history.pin(Index(to)));
    let digests = [0, 1].map(|at| pins[at].digests().unwrap());
    let read_pinned = || {
        assert_eq!([0, 1].map(|at| pins[at].digests().unwrap()), digests);
        for (segment, batch) in digests[0].iter().zip(&batches) {
            pins[0].check(segment.first).unwrap();
            let read = pins[0].read(segment.first, 5, segment.bytes as usize - 5);
            assert_eq!(read.unwrap(), batch.bytes[5..]);
        }
    };
    let read_frames = || {
        assert_eq!(read_all(&*reader, 1, 300), all);
        assert_eq!(read_backward(&reader, Index(61), 300, &ALL), all);
    };
    std::thread::scope(|scope| {
        for read in [&read_pinned as &(dyn Fn() + Sync), &read_frames] {
            let done = &done;
            scope.spawn(move || {
                while !done.load(Ordering::SeqCst) {
                    read();
                }
                read();
            });
        }
        let compressed = (reader.older_plain_segments(0).into_iter()).try_for_each(|frames| {
            finish(SegmentCompression::begin(reader.clone(), frames.start, 0)?)
        });
        done.store(true, Ordering::SeqCst);
        compressed.unwrap();
    });
    history.retain_from(Index(61)).unwrap();
    read_pinned();
    drop(pins);
    assert_eq!(names(dir.path()), ["61.idx", "61.ndjson"]);
}

#[test]
fn compression_of_a_segment_that_changes_meanwhile_leaves_no_file() {
    let changes: [fn(&mut History); 3] = [
        |history| history.retain_from(Index(19)).unwrap(),
        |history| history.abandon().unwrap(),
        |history| {
            history.truncate_after(Index(10)).unwrap();
            seal(history);
        },
    ];
    for change in changes {
        let dir = tempfile::tempdir().unwrap();
        three_segments(dir.path());
        let mut history = open(dir.path());
        let mut compression = begin(&history, 7);
        assert!(compression.step().unwrap());
        change(&mut history);
        assert!(matches!(
            finish(compression),
            Err(StoreError::NotSealed { first: 7 })
        ));
        assert!(!names(dir.path()).concat().contains("zst"));
    }
}

#[test]
fn segment_stays_plain_if_it_is_damaged_or_the_disk_is_full() {
    let dir = tempfile::tempdir().unwrap();
    three_segments(dir.path());
    let (history, before) = (open(dir.path()), names(dir.path()));
    let compression = SegmentCompression::begin(history.reader(), Index(1), u64::MAX);
    assert!(finish(compression.unwrap()).unwrap_err().is_disk_full());
    let path = file(dir.path(), 7, "ndjson");
    let mut bytes = fs::read(&path).unwrap();
    bytes[30] ^= 1;
    fs::write(&path, bytes).unwrap();
    let error = finish(begin(&history, 7)).unwrap_err().to_string();
    assert!(
        error.contains("7.ndjson is damaged at byte 0: frame 7"),
        "{error}"
    );
    assert_eq!(names(dir.path()), before);
}

#[test]
fn truncation_at_every_frame_decompresses_what_it_must() {
    let original = tempfile::tempdir().unwrap();
    let all = compressed_segments(original.path());
    for (last, at_start) in (0..=30).flat_map(|last| [(last, false), (last, true)]) {
        let dir = tempfile::tempdir().unwrap();
        copy_dir(original.path(), dir.path());
        let config = HistoryConfig {
            verify: VerifyOnStart::Tail,
            durable_to: at_start.then_some(Index(last)),
        };
        let (mut history, _) = History::open(dir.path(), config).unwrap();
        history.truncate_after(Index(last)).unwrap();
        let mut expected = first_lines(&all, last as usize);
        assert_eq!(read_all(&*history.reader(), 1, 1_000), expected, "{last}");
        let compressed = history.segments().iter().filter(|it| it.compressed).count();
        assert_eq!(
            compressed,
            usize::from(last >= 6) + usize::from(last >= 18),
            "{last}"
        );

        let mut frames = Frames::new();
        (0..last).for_each(|_| drop(frames.batch(1, 0)));
        let other = frames.batch(2, 77);
        history.append(&other).unwrap();
        seal(&mut history);
        compress_all(&history);
        drop(history);
        expected.extend_from_slice(&other.bytes);
        assert_eq!(
            read_all(&*checked(dir.path()).unwrap().reader(), 1, 1_000),
            expected,
            "{last}"
        );
    }
}

#[test]
fn truncation_before_the_oldest_compressed_segment_empties_the_history() {
    let dir = tempfile::tempdir().unwrap();
    compressed_segments(dir.path());
    let mut history = open(dir.path());
    history.retain_from(Index(7)).unwrap();
    history.truncate_after(Index(3)).unwrap();
    assert_eq!(names(dir.path()), ["4.idx", "4.ndjson"]);
}

#[test]
fn damaged_compressed_segment_is_reported_with_its_file() {
    let data = tempfile::tempdir().unwrap();
    let dir = DataDir::open(data.path()).unwrap().history();
    compressed_segments(&dir);
    // A snapshot covers all frames, so that a start does not rebuild them.
    let snapshots = tidings_store::SnapshotStore::open(&data.path().join("snapshots")).unwrap();
    snapshots
        .write(1, Index(30), b"", |out| out.write_all(b"state"))
        .unwrap();
    let report = verify(data.path(), &mut |_| {}).unwrap();
    assert_eq!(
        (report.faults.len(), report.segments, report.frames),
        (0, 3, 30)
    );

    let path = file(&dir, 7, "ndjson.zst");
    let mut bytes = fs::read(&path).unwrap();
    bytes[20] ^= 1;
    fs::write(&path, &bytes).unwrap();
    let reader = open(&dir).reader();
    let (sender, reported) = std::sync::mpsc::channel();
    reader.set_damage_callback(move |what| sender.send(what.to_owned()).unwrap());
    let error = reader.read(Index(8), 1_000, &ALL).unwrap_err();
    assert!(matches!(&error, HistoryError::Damaged { path: named, .. } if *named == path));
    assert_eq!(reported.try_recv().unwrap(), error.to_string());
    assert!(matches!(checked(&dir), Err(StoreError::Damaged { .. })));
    let faults = verify(data.path(), &mut |_| {}).unwrap().faults;
    assert_eq!(
        faults.iter().map(|it| &it.path).collect::<Vec<_>>(),
        [&path]
    );
    assert!(faults[0].what.contains("frames 7 to 18"), "{faults:?}");

    // Every start finds a file that is cut off or has another name.
    for bytes in [
        bytes[..bytes.len() - 1].to_vec(),
        fs::read(file(&dir, 1, "ndjson.zst")).unwrap(),
    ] {
        fs::write(&path, bytes).unwrap();
        let opened = History::open(&dir, HistoryConfig::default());
        assert!(matches!(opened, Err(StoreError::Damaged { path: named, .. }) if named == path));
    }
}

#[test]
fn local_history_may_begin_where_the_archive_ends() {
    let dir = tempfile::tempdir().unwrap();
    compressed_segments(dir.path());
    open(dir.path()).retain_from(Index(7)).unwrap();
    fs::remove_file(dir.path().join("oldest")).unwrap();
    let mut history = open(dir.path());
    assert!(
        history
            .check_oldest_with_archive(Index(1), Index(6))
            .is_err()
    );
    history
        .check_oldest_with_archive(Index(1), Index(19))
        .unwrap();
    assert_eq!(history.reader().oldest(), Index(7));
    for (from, firsts) in [(18, &[7, 19][..]), (19, &[19])] {
        let digests = history.pin_from(Index(from), Index(30)).digests().unwrap();
        assert_eq!(
            digests.iter().map(|it| it.first.get()).collect::<Vec<_>>(),
            firsts
        );
    }
}
