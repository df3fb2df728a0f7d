use std::cell::Cell;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::mpsc::channel;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use super::record::{LogId, LogRecord, SEGMENT_HEADER_BYTES};
use super::{RaftLog, RaftLogConfig};
use crate::checked_file::{self, Kind};
use crate::error::StoreError;
use crate::layout::DiskName;

/// Failures and delays that a test injects in place of a faulty disk.
pub(crate) struct InjectedFaults {
    /// Writes that still succeed; then the disk is full.
    writes_left: AtomicI64,
    /// Syncs that still succeed.
    syncs_left: AtomicI64,
    /// Locked by a test to block syncs.
    gate: Mutex<()>,
    syncs: AtomicI64,
    /// Syncs of preallocated space that still succeed.
    fill_syncs_left: AtomicI64,
    /// The next write panics.
    panics: AtomicBool,
    /// Simulated duration of a sync, in microseconds; 0 for the real one.
    sync_micros: AtomicU64,
}

impl Default for InjectedFaults {
    fn default() -> Self {
        Self {
            writes_left: AtomicI64::new(i64::MAX),
            syncs_left: AtomicI64::new(i64::MAX),
            gate: Mutex::new(()),
            syncs: AtomicI64::new(0),
            fill_syncs_left: AtomicI64::new(i64::MAX),
            panics: AtomicBool::new(false),
            sync_micros: AtomicU64::new(0),
        }
    }
}

impl InjectedFaults {
    pub(crate) fn check_fill_sync(&self) -> io::Result<()> {
        match self.fill_syncs_left.fetch_sub(1, Ordering::SeqCst) {
            1.. => Ok(()),
            _ => Err(io::Error::other("medium error")),
        }
    }

    pub(crate) fn sync_took(&self, measured: Duration) -> Duration {
        match self.sync_micros.load(Ordering::SeqCst) {
            0 => measured,
            micros => Duration::from_micros(micros),
        }
    }

    pub(crate) fn check_write(&self) -> io::Result<()> {
        assert!(!self.panics.load(Ordering::SeqCst), "injected panic");
        match self.writes_left.fetch_sub(1, Ordering::SeqCst) {
            1.. => Ok(()),
            _ => Err(io::ErrorKind::StorageFull.into()),
        }
    }

    pub(crate) fn check_sync(&self) -> io::Result<()> {
        drop(self.gate.lock());
        self.syncs.fetch_add(1, Ordering::SeqCst);
        match self.syncs_left.fetch_sub(1, Ordering::SeqCst) {
            1.. => Ok(()),
            _ => Err(io::Error::other("medium error")),
        }
    }

    fn hold(&self) -> MutexGuard<'_, ()> {
        self.gate.lock()
    }
}

fn record(index: u64, payload: &[u8]) -> LogRecord {
    LogRecord {
        index,
        term: 1 + index / 10,
        leader: vec![9, 9],
        kind: 2,
        parts: vec![Bytes::copy_from_slice(payload)],
    }
}

fn id(index: u64) -> LogId {
    record(index, b"").id()
}

fn small() -> RaftLogConfig {
    RaftLogConfig {
        segment_bytes: 4096,
        ..RaftLogConfig::default()
    }
}

fn open(dir: &Path, config: RaftLogConfig) -> RaftLog {
    RaftLog::open(dir, config).unwrap().0
}

fn append(log: &RaftLog, indexes: std::ops::Range<u64>) {
    let records = indexes.map(|index| record(index, format!("payload {index}").as_bytes()));
    log.append_and_wait(records.collect()).unwrap();
}

fn payloads(log: &RaftLog) -> Vec<String> {
    let state = log.state();
    let (Some(first), Some(last)) = (state.first, state.last) else {
        return Vec::new();
    };
    log.read(first.index..last.index + 1)
        .unwrap()
        .iter()
        .map(|record| String::from_utf8(record.parts.concat()).unwrap())
        .collect()
}

fn expected(indexes: std::ops::Range<u64>) -> Vec<String> {
    indexes.map(|index| format!("payload {index}")).collect()
}

fn segment(dir: &Path, first: u64) -> PathBuf {
    dir.join(DiskName::RaftSegment(first).file_name())
}

/// The bytes of a log with records 0 to 4, each synced separately, and the offset of each record.
fn five_records() -> (Vec<u8>, Vec<usize>) {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path(), small());
    for index in 0..5 {
        append(&log, index..index + 1);
    }
    let mut offsets: Vec<usize> = {
        let state = log.inner.shared.state.lock();
        let segment = state.segments.back().unwrap();
        let ends = std::iter::once(segment.end as usize);
        segment
            .offsets
            .iter()
            .map(|&offset| offset as usize)
            .chain(ends)
            .collect()
    };
    offsets.sort_unstable();
    drop(log);
    (fs::read(segment(dir.path(), 0)).unwrap(), offsets)
}

/// Opens a log that consists of one segment with these bytes, twice: repairs must be permanent.
fn open_bytes(bytes: &[u8]) -> Result<(Vec<String>, bool), StoreError> {
    let dir = tempfile::tempdir().unwrap();
    fs::write(segment(dir.path(), 0), bytes).unwrap();
    let (log, state) = RaftLog::open(dir.path(), small())?;
    let found = payloads(&log);
    drop(log);
    let (log, again) = RaftLog::open(dir.path(), small()).unwrap();
    assert_eq!(again.torn, None);
    assert_eq!(payloads(&log), found);
    // The log accepts new records.
    let next = found.len() as u64;
    append(&log, next..next + 1);
    assert_eq!(payloads(&log), expected(0..next + 1));
    Ok((found, state.torn.is_some()))
}

#[test]
fn torn_last_record_is_cut_off_at_any_offset() {
    let (bytes, offsets) = five_records();
    let (start, end) = (offsets[4], offsets[5]);
    for cut in start..=end {
        let whole = cut == end;
        for shorten in [false, true] {
            let mut torn = bytes.clone();
            if shorten {
                torn.truncate(cut);
            } else {
                torn[cut..].fill(0);
            }
            let (found, reported) = open_bytes(&torn).unwrap();
            assert_eq!(
                found,
                expected(0..if whole { 5 } else { 4 }),
                "cut at {cut}"
            );
            // Without its generation and `synced`, a record looks like unused space.
            assert!(!reported || !whole);
            assert!(
                reported || whole || cut < start + 14 || shorten,
                "cut at {cut}"
            );
        }
    }
}

#[test]
fn flipped_byte_is_damage_except_in_the_last_write() {
    let (bytes, offsets) = five_records();
    for at in 0..offsets[5] + 64 {
        let mut flipped = bytes.clone();
        flipped[at] ^= 0x20;
        match open_bytes(&flipped) {
            Err(StoreError::Damaged { offset, help, .. }) => {
                assert!(at < offsets[4], "flip at {at}");
                assert!(
                    offset <= at as u64 + SEGMENT_HEADER_BYTES as u64,
                    "flip at {at} was found at {offset}"
                );
                assert!(help.contains("tidings verify --data-dir"));
            }
            Err(other) => panic!("flip at {at}: {other}"),
            // The last write may always be torn, and the bytes after it are unused.
            Ok((found, _)) if at < offsets[5] => {
                assert!(at >= offsets[4], "flip at {at}");
                assert_eq!(found, expected(0..4));
            }
            Ok((found, _)) => assert_eq!(found, expected(0..5)),
        }
    }
}

#[test]
fn records_after_a_hole_in_a_torn_write_never_return() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path(), small());
    append(&log, 0..2);
    // One write of three records; a power failure may keep any of its sectors.
    append(&log, 2..5);
    let offsets = log
        .inner
        .shared
        .state
        .lock()
        .segments
        .back()
        .unwrap()
        .offsets
        .clone();
    drop(log);
    let path = segment(dir.path(), 0);
    let mut bytes = fs::read(&path).unwrap();
    bytes[offsets[2] as usize..offsets[3] as usize].fill(0);
    fs::write(&path, &bytes).unwrap();

    let (log, state) = RaftLog::open(dir.path(), small()).unwrap();
    assert_eq!(
        state.torn.map(|torn| torn.offset),
        Some(u64::from(offsets[2]))
    );
    // As long as the lost record, so that the old records would follow it.
    append(&log, 2..3);
    drop(log);
    assert_eq!(payloads(&open(dir.path(), small())), expected(0..3));
}

#[test]
fn damaged_and_missing_earlier_segments_are_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let config = RaftLogConfig {
        segment_bytes: 256,
        ..small()
    };
    let log = open(dir.path(), config.clone());
    (0..20).for_each(|index| append(&log, index..index + 1));
    drop(log);
    let mut segments: Vec<PathBuf> = fs::read_dir(dir.path())
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "log"))
        .filter(|path| !path.to_string_lossy().contains("spare"))
        .collect();
    segments.sort();
    assert!(segments.len() > 3);

    // The last record of an earlier segment was synced before the next segment began.
    let whole = fs::read(&segments[1]).unwrap();
    let last_used = whole.iter().rposition(|&byte| byte != 0).unwrap();
    let mut flipped = whole.clone();
    flipped[last_used] ^= 1;
    fs::write(&segments[1], &flipped).unwrap();
    let error = RaftLog::open(dir.path(), config.clone()).unwrap_err();
    assert!(
        matches!(&error, StoreError::Damaged { path, .. } if *path == segments[1]),
        "{error}"
    );

    fs::remove_file(&segments[1]).unwrap();
    assert!(RaftLog::open(dir.path(), config.clone()).is_err());
    fs::write(&segments[1], &whole).unwrap();
    let first = fs::read(&segments[0]).unwrap();
    fs::remove_file(&segments[0]).unwrap();
    let error = RaftLog::open(dir.path(), config.clone()).unwrap_err();
    assert!(matches!(error, StoreError::Missing { .. }), "{error}");
    fs::write(&segments[0], first).unwrap();
    assert_eq!(payloads(&open(dir.path(), config)), expected(0..20));
}

#[test]
fn interrupted_truncation_is_finished_at_start() {
    let source = tempfile::tempdir().unwrap();
    let config = RaftLogConfig {
        segment_bytes: 400,
        ..small()
    };
    let log = open(source.path(), config.clone());
    (0..20).for_each(|index| append(&log, index..index + 1));
    drop(log);
    for from in 0..20 {
        for overwritten in [0, 40, 90] {
            let dir = tempfile::tempdir().unwrap();
            for entry in fs::read_dir(source.path()).unwrap() {
                let path = entry.unwrap().path();
                fs::copy(&path, dir.path().join(path.file_name().unwrap())).unwrap();
            }
            let log = open(dir.path(), config.clone());
            let (path, cut) = {
                let state = log.inner.shared.state.lock();
                let segment = state.segments.iter().rfind(|s| s.first <= from).unwrap();
                (segment.path.clone(), segment.span(from, from).0 as usize)
            };
            drop(log);
            let marker = dir.path().join("truncating");
            checked_file::write(&marker, Kind::Truncating, &u64::to_le_bytes(from)).unwrap();
            // The truncation has overwritten some sectors already.
            let mut bytes = fs::read(&path).unwrap();
            let hole = (cut + 10).min(bytes.len())..(cut + 10 + overwritten).min(bytes.len());
            bytes[hole].fill(0);
            fs::write(&path, bytes).unwrap();

            let log = open(dir.path(), config.clone());
            assert!(!marker.exists());
            assert_eq!(payloads(&log), expected(0..from), "from {from}");
            append(&log, from..from + 1);
            drop(log);
            assert_eq!(
                payloads(&open(dir.path(), config.clone())),
                expected(0..from + 1)
            );
        }
    }
}

#[test]
fn truncated_records_never_return() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path(), small());
    append(&log, 0..10);
    log.truncate_after(3).unwrap();
    assert_eq!(payloads(&log), expected(0..4));
    assert_eq!(log.state().last, Some(id(3)));
    drop(log);
    let log = open(dir.path(), small());
    assert_eq!(payloads(&log), expected(0..4));
    log.append_and_wait(vec![record(4, b"other")]).unwrap();
    log.truncate_from(0).unwrap();
    assert_eq!((log.state().first, log.state().last), (None, None));
    drop(log);
    let log = open(dir.path(), small());
    assert_eq!(log.state().last, None);
    append(&log, 0..1);
    assert_eq!(payloads(&log), expected(0..1));
}

#[test]
fn callbacks_run_in_order_after_the_sync() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path(), small());
    append(&log, 0..1);
    let (sender, receiver) = channel();
    let held = log.inner.shared.injected.hold();
    let before = log.inner.shared.injected.syncs.load(Ordering::SeqCst);
    for index in 1..50 {
        let sender = sender.clone();
        let done =
            Box::new(move |result: io::Result<()>| sender.send((index, result.is_ok())).unwrap());
        log.append(vec![record(index, b"x")], done);
    }
    // The records can be read before they are on disk, but no callback has run yet.
    assert_eq!(log.read(0..50).unwrap().len(), 50);
    assert!(receiver.try_recv().is_err());
    drop(held);
    let results: Vec<(u64, bool)> = (1..50).map(|_| receiver.recv().unwrap()).collect();
    assert_eq!(
        results,
        (1..50).map(|index| (index, true)).collect::<Vec<_>>()
    );
    let syncs = log.inner.shared.injected.syncs.load(Ordering::SeqCst) - before;
    // All appends that were queued during the first sync share the next one.
    assert!((1..=2).contains(&syncs), "{syncs} syncs");
}

#[test]
fn failed_write_stops_the_log_and_keeps_acknowledged_records() {
    for full_disk in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let log = open(dir.path(), small());
        append(&log, 0..3);
        let injected = &log.inner.shared.injected;
        let left = if full_disk {
            &injected.writes_left
        } else {
            &injected.syncs_left
        };
        left.store(0, Ordering::SeqCst);
        let error = log.append_and_wait(vec![record(3, b"lost")]).unwrap_err();
        assert_eq!(
            error.kind() == io::ErrorKind::StorageFull,
            full_disk,
            "{error}"
        );
        left.store(i64::MAX, Ordering::SeqCst);
        // There is no retry: a sync that succeeds after a failed one proves nothing.
        let error = log.append_and_wait(vec![record(4, b"later")]).unwrap_err();
        assert!(
            error.to_string().contains("stopped after a failed write"),
            "{error}"
        );
        assert!(matches!(
            log.truncate_after(1),
            Err(StoreError::Poisoned { .. })
        ));
        assert!(matches!(
            log.purge_to(id(1)),
            Err(StoreError::Poisoned { .. })
        ));
        assert!(log.poison_reason().is_some());
        drop(log);
        let found = payloads(&open(dir.path(), small()));
        assert_eq!(found[..3], expected(0..3));
    }
}

#[test]
fn records_must_be_consecutive_and_within_limits() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path(), small());
    assert!(
        log.append_and_wait(vec![record(5, b"")]).is_err(),
        "a log begins at 0 or 1"
    );
    append(&log, 1..3);
    assert!(log.append_and_wait(vec![record(4, b"")]).is_err());
    let long = LogRecord {
        leader: vec![0; 256],
        ..record(3, b"")
    };
    assert!(log.append_and_wait(vec![long]).is_err());
    append(&log, 3..4);
    assert!(matches!(
        log.read(0..2),
        Err(StoreError::NotInLog {
            wanted: 0,
            first: 1,
            end: 4
        })
    ));
    assert!(matches!(
        log.read(2..5),
        Err(StoreError::NotInLog { wanted: 4, .. })
    ));
    assert_eq!(log.read(2..2).unwrap(), []);
}

#[test]
fn purge_beyond_the_end_moves_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path(), small());
    append(&log, 0..5);
    log.purge_to(id(99)).unwrap();
    assert_eq!((log.state().first, log.state().last), (None, Some(id(99))));
    assert!(log.append_and_wait(vec![record(5, b"")]).is_err());
    append(&log, 100..103);
    log.purge_to(id(50)).unwrap();
    drop(log);
    let log = open(dir.path(), small());
    let state = log.state();
    assert_eq!(state.first, Some(id(100)));
    assert_eq!((state.last, state.purged), (Some(id(102)), Some(id(99))));
    assert_eq!(payloads(&log), expected(100..103));
}

#[test]
fn vote_survives_a_restart_and_a_damaged_one_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path(), small());
    assert_eq!((log.vote(), log.committed()), (None, None));
    log.save_vote(b"term 3").unwrap();
    append(&log, 0..9);
    log.save_committed(&id(7)).unwrap();
    log.save_committed(&id(8)).unwrap();
    drop(log);
    let log = open(dir.path(), small());
    assert_eq!(log.vote().as_deref(), Some(&b"term 3"[..]));
    assert_eq!(log.committed(), Some(id(8)));
    assert!(log.available_bytes() > 0);
    drop(log);
    fs::write(dir.path().join("vote"), b"garbage").unwrap();
    assert!(matches!(
        RaftLog::open(dir.path(), small()),
        Err(StoreError::Damaged { .. })
    ));
}

#[test]
fn segments_grow_in_steps_and_are_reused_after_a_purge() {
    let dir = tempfile::tempdir().unwrap();
    let config = RaftLogConfig {
        cache_bytes: 0,
        ..RaftLogConfig::default()
    };
    let log = open(dir.path(), config.clone());
    append(&log, 0..1);
    let size = fs::metadata(segment(dir.path(), 0)).unwrap().len();
    assert_eq!(
        size,
        super::preallocation::FIRST_FILL_BYTES,
        "a small agent does not wait for 64 MiB"
    );
    let large = vec![7; 3 << 20];
    for index in 1..6 {
        log.append_and_wait(vec![record(index, &large)]).unwrap();
    }
    assert!(fs::metadata(segment(dir.path(), 0)).unwrap().len() >= 15 << 20);
    assert_eq!(log.read(5..6).unwrap()[0].parts.concat(), large);
    assert_eq!(log.read_limited(0..6, 1).unwrap().len(), 1);
    assert_eq!(log.read_limited(1..6, 4 << 20).unwrap().len(), 2);
    log.purge_to(id(5)).unwrap();
    assert!(dir.path().join("spare.0.log").exists());
    append(&log, 6..8);
    assert!(!dir.path().join("spare.0.log").exists());
    drop(log);
    let log = open(dir.path(), config);
    assert_eq!(payloads(&log), expected(6..8));
    let file = fs::read(segment(dir.path(), 6)).unwrap();
    let end = SEGMENT_HEADER_BYTES + log.state().bytes as usize;
    assert!(
        file[end..].iter().any(|&byte| byte != 0),
        "old records of the recycled file"
    );
}

#[cfg(target_os = "linux")]
#[test]
fn large_flushes_fill_reserved_space_and_survive_a_restart() {
    use std::os::unix::fs::MetadataExt as _;

    let dir = tempfile::tempdir().unwrap();
    let config = RaftLogConfig {
        segment_bytes: 8 << 20,
        ..RaftLogConfig::default()
    };
    let payload = |index: u64| vec![index as u8 + 1; if index < 200 { 100_000 } else { 10 }];
    let log = open(dir.path(), config.clone());
    for index in 0..210 {
        log.append_and_wait(vec![record(index, &payload(index))])
            .unwrap();
    }
    drop(log);
    for file in fs::read_dir(dir.path()).unwrap() {
        let metadata = file.unwrap().metadata().unwrap();
        assert!(metadata.blocks() * 512 >= metadata.len(), "no holes");
    }
    let (log, state) = RaftLog::open(dir.path(), config).unwrap();
    assert!(state.torn.is_none());
    for (index, record) in (0..).zip(log.read(0..210).unwrap()) {
        assert!(record.parts.concat() == payload(index), "record {index}");
    }
}

/// The spare segments and their sizes.
fn spares(dir: &Path) -> Vec<(String, u64)> {
    let mut found: Vec<_> = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap())
        .map(|entry| {
            (
                entry.file_name().into_string().unwrap(),
                entry.metadata().unwrap().len(),
            )
        })
        .filter(|(name, _)| name.starts_with("spare."))
        .collect();
    found.sort();
    found
}

#[test]
fn purged_segments_fill_all_places_for_spare_ones() {
    let dir = tempfile::tempdir().unwrap();
    let config = RaftLogConfig {
        segment_bytes: 256,
        ..small()
    };
    let log = open(dir.path(), config.clone());
    (0..40).for_each(|index| append(&log, index..index + 1));
    let segments = log.state().segments;
    assert!(segments > 6, "{segments}");
    log.purge_to(id(35)).unwrap();
    let names = ["spare.0.log", "spare.1.log", "spare.2.log", "spare.3.log"];
    let kept = spares(dir.path());
    assert_eq!(
        kept.iter()
            .map(|(name, _)| name.as_str())
            .collect::<Vec<_>>(),
        names
    );
    drop(log);

    // The next run reuses them and ignores their old records.
    let log = open(dir.path(), config.clone());
    assert_eq!(spares(dir.path()), kept);
    (40..48).for_each(|index| append(&log, index..index + 1));
    assert!(spares(dir.path()).len() < 4);
    drop(log);
    let log = open(dir.path(), config);
    assert_eq!(payloads(&log), expected(36..48));
    assert_eq!(log.state().torn, None);
}

#[test]
fn old_records_in_a_spare_segment_never_return() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path(), small());
    append(&log, 0..5);
    // The only segment is purged, and no other one has the highest generation.
    log.purge_to(id(9)).unwrap();
    assert_eq!(log.state().segments, 0);
    drop(log);
    let log = open(dir.path(), small());
    append(&log, 10..11);
    assert_eq!(spares(dir.path()), [], "the spare one was used");
    drop(log);
    let log = open(dir.path(), small());
    assert_eq!(payloads(&log), expected(10..11));
    assert_eq!(log.state().torn, None);
}

#[test]
fn unusable_spare_segments_are_removed() {
    let dir = tempfile::tempdir().unwrap();
    let config = RaftLogConfig {
        segment_bytes: 256,
        ..small()
    };
    fs::write(dir.path().join("spare.0.log"), vec![0; 256]).unwrap();
    fs::write(dir.path().join("spare.1.log"), vec![0; 300]).unwrap();
    fs::write(dir.path().join("spare.2.log"), vec![0; 40]).unwrap();
    fs::write(dir.path().join("spare.3.log"), vec![7; 256]).unwrap();
    let log = open(dir.path(), config);
    assert_eq!(spares(dir.path()), [("spare.0.log".to_owned(), 256)]);
    append(&log, 0..1);
    assert_eq!(spares(dir.path()), []);
    assert_eq!(payloads(&log), expected(0..1));
}

#[test]
fn flushes_are_counted() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path(), small());
    assert_eq!(log.stats().flushes, 0);
    append(&log, 0..5);
    append(&log, 5..6);
    assert_eq!(log.stats().flushes, 2);
    drop(log);
    assert_eq!(open(dir.path(), small()).stats().flushes, 0);
}

#[test]
fn torn_record_that_was_committed_is_damage() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path(), small());
    append(&log, 0..3);
    append(&log, 3..4);
    log.save_committed(&id(2)).unwrap();
    let path = segment(dir.path(), 0);
    let start = log.inner.shared.state.lock().segments[0].offsets[3] as usize;
    drop(log);
    let mut torn = fs::read(&path).unwrap();
    torn[start + 20] ^= 1;
    fs::write(&path, &torn).unwrap();
    // The last record was not committed, so it may be a torn write.
    let log = open(dir.path(), small());
    assert_eq!(payloads(&log), expected(0..3));
    append(&log, 3..4);
    log.save_committed(&id(3)).unwrap();
    drop(log);

    fs::write(&path, &torn).unwrap();
    let error = RaftLog::open(dir.path(), small()).unwrap_err();
    assert!(
        matches!(&error, StoreError::Damaged { path: at, offset, help, .. }
            if *at == path && *offset == start as u64 && help.contains("tidings verify")),
        "{error}"
    );
    assert_eq!(fs::read(&path).unwrap(), torn);
    // A log that has lost its only file is not mistaken for an empty one.
    fs::remove_file(&path).unwrap();
    let error = RaftLog::open(dir.path(), small()).unwrap_err();
    assert!(matches!(error, StoreError::Damaged { .. }), "{error}");
}

#[test]
fn no_spare_segments_are_kept_while_disk_space_is_low() {
    let dir = tempfile::tempdir().unwrap();
    let config = RaftLogConfig {
        segment_bytes: 256,
        ..small()
    };
    let log = open(dir.path(), config);
    (0..20).for_each(|index| append(&log, index..index + 1));
    log.purge_to(id(10)).unwrap();
    assert_ne!(spares(dir.path()), []);
    log.keep_spares(false).unwrap();
    assert_eq!(spares(dir.path()), []);
    log.purge_to(id(18)).unwrap();
    assert_eq!(spares(dir.path()), []);
    log.keep_spares(true).unwrap();
    (20..40).for_each(|index| append(&log, index..index + 1));
    log.purge_to(id(38)).unwrap();
    assert_ne!(spares(dir.path()), []);
    assert_eq!(payloads(&log), expected(39..40));
}

#[test]
fn failed_sync_of_preallocated_space_stops_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path(), RaftLogConfig::default());
    append(&log, 0..1);
    let injected = &log.inner.shared.injected;
    injected.fill_syncs_left.store(0, Ordering::SeqCst);
    let large = vec![7; 3 << 20];
    // Uses more than half of the space, which starts the next extension.
    log.append_and_wait(vec![record(1, &large)]).unwrap();
    let error = log.append_and_wait(vec![record(2, &large)]).unwrap_err();
    assert!(error.to_string().contains("medium error"), "{error}");
    assert!(log.poison_reason().is_some());
    assert!(log.append_and_wait(vec![record(2, b"")]).is_err());
}

#[test]
fn flusher_panic_fails_all_waiting_callers() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path(), small());
    append(&log, 0..3);
    log.inner
        .shared
        .injected
        .panics
        .store(true, Ordering::SeqCst);
    let (sender, receiver) = channel();
    let held = log.inner.flusher.lock();
    for index in 3..6 {
        let sender = sender.clone();
        let done = Box::new(move |result: io::Result<()>| sender.send(result.is_ok()).unwrap());
        log.append(vec![record(index, b"x")], done);
    }
    drop(held);
    drop(sender);
    assert_eq!(receiver.iter().collect::<Vec<_>>(), [false; 3]);
    assert!(matches!(
        log.purge_to(id(1)),
        Err(StoreError::Poisoned { .. })
    ));
    assert!(log.truncate_after(1).is_err());
    assert!(log.append_and_wait(vec![record(6, b"")]).is_err());
}

#[test]
fn closed_log_rejects_writes() {
    let dir = tempfile::tempdir().unwrap();
    let log = open(dir.path(), small());
    append(&log, 0..3);
    log.close();
    log.close();
    assert!(log.append_and_wait(vec![record(3, b"")]).is_err());
    assert!(log.purge_to(id(1)).is_err());
    assert_eq!(log.read(0..3).unwrap().len(), 3, "reading still works");
    // The files can be opened again.
    assert_eq!(payloads(&open(dir.path(), small())), expected(0..3));
}

/// Appends one record. Returns whether this thread synced it.
fn is_direct(log: &RaftLog, index: u64) -> bool {
    let (sender, receiver) = channel();
    let done = Box::new(move |result: io::Result<()>| {
        result.unwrap();
        sender.send(std::thread::current().id()).unwrap();
    });
    log.append(vec![record(index, b"x")], done);
    receiver.recv().unwrap() == std::thread::current().id()
}

#[test]
fn small_single_appends_are_synced_by_the_appending_thread() {
    let dir = tempfile::tempdir().unwrap();
    let config = RaftLogConfig {
        direct_bytes_max: 200,
        ..RaftLogConfig::default()
    };
    let log = open(dir.path(), config);
    let injected = &log.inner.shared.injected;
    injected.sync_micros.store(100, Ordering::SeqCst);
    let next = Cell::new(0);
    let direct = || {
        let from = next.replace(next.get() + 60);
        let appended = from..from + 60;
        appended.filter(|&index| is_direct(&log, index)).count()
    };
    // Other load on the machine can make syncs slow, too.
    let most_become_direct = || (0..50).any(|_| direct() >= 30);
    let first = direct();
    assert!(first < 60, "no sync was measured before the first one");
    assert!(first >= 30 || most_become_direct(), "{first}");
    injected.sync_micros.store(50_000, Ordering::SeqCst);
    let slow = direct();
    assert!(slow <= 1, "{slow}: one is enough to detect a slow disk");
    injected.sync_micros.store(100, Ordering::SeqCst);
    assert!(most_become_direct());
    let large = next.get();
    log.append_and_wait(vec![record(large, &[7; 300])]).unwrap();

    // An append does not wait for a sync that another thread has begun.
    let held = injected.hold();
    let (sender, receiver) = channel();
    let under_way = large + 1;
    let mut index = under_way;
    std::thread::scope(|scope| {
        let done = {
            let sender = sender.clone();
            Box::new(move |_: io::Result<()>| sender.send(()).unwrap())
        };
        scope.spawn(|| log.append(vec![record(under_way, b"x")], done));
        while log.state().last != Some(id(under_way)) {
            std::thread::yield_now();
        }
        for _ in 0..20 {
            index += 1;
            let sender = sender.clone();
            let done = Box::new(move |_: io::Result<()>| sender.send(()).unwrap());
            log.append(vec![record(index, b"x")], done);
        }
        let before = log.stats().flushes;
        drop(held);
        (0..21).for_each(|_| receiver.recv().unwrap());
        assert!(log.stats().flushes - before <= 3, "they share a sync");
    });
}

#[test]
fn compressed_and_plain_records_are_read_alike() {
    let dir = tempfile::tempdir().unwrap();
    let records: Vec<_> = (0..20)
        .map(|index| record(index, &vec![index as u8; 100_000]))
        .collect();
    let log = open(dir.path(), RaftLogConfig::default());
    log.append_and_wait(records[..1].to_vec()).unwrap();
    log.enable_compression();
    log.append_and_wait(records[1..].to_vec()).unwrap();
    assert!((100_000..120_000).contains(&log.state().bytes));
    log.truncate_after(17).unwrap();
    drop(log);

    let log = open(dir.path(), RaftLogConfig::default());
    assert_eq!(log.state().last, Some(id(17)));
    assert_eq!(log.read(0..18).unwrap(), records[..18]);
    // The limit is that of memory, although all these records together are smaller on disk.
    assert_eq!(log.read_limited(1..18, 150_000).unwrap(), records[1..3]);
}
