//! After an erasure, no file of a server has the erased bytes.

use std::{
    fs,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use tidings_encoding::{DigestFilter, Index};
use tidings_raft::{
    ErasureHook, FreeSpaceProbe, LogCompression, Replica, SaveHistory,
    create_cluster_from_snapshot, stored_node_id,
};
use tidings_store::CompressedSegment;
use tidings_timeline::{
    CommandGroup, Edit, ErasedFrames, ErasureHolder, ErasureId, Erasures, FrameErasure,
    HistoryReader, RecordChange, SegmentHasher, Settings,
};

use crate::replica::{
    maintenance::until,
    restart::wait_until_free,
    server::{Server, history, publish_one, put},
};

pub const SECRET: &str = "not-a-real-secret";
const MARKER: &str = "[erased:1]";
/// The record of an erasure whose search continues, and of one whose search has ended.
const SEARCHING: &str = "{}";
pub const SEARCHED: &str = r#"{"SearchEnded":"2027-01-15T08:00:00Z"}"#;

/// Seals the newest segment, and erases `text` in all frames. Returns the version to wait for.
pub async fn erase(replica: &Replica, text: &str, record: &str) -> u64 {
    let mut group = CommandGroup::new();
    group.seal_segment();
    replica.propose(group).await.unwrap();
    let (history, mut group) = (replica.broker().history(), CommandGroup::new());
    let erasure = ErasureId(replica.state().records_version());
    for segment in history.segments() {
        let lines = read(&*history, segment.first, segment.end);
        let frames =
            (lines.split_inclusive('\n').zip(segment.first.get()..)).filter_map(|(line, index)| {
                let edit = Edit {
                    start: line.find(text)? as u32,
                    bytes: text.len() as u32,
                    replacement: MARKER.to_owned(),
                };
                FrameErasure::new(Index(index), line.as_bytes(), vec![edit])
            });
        let frames = Vec::from_iter(frames);
        if !frames.is_empty() {
            let mut hasher = SegmentHasher::new(segment.first, segment.end.previous());
            hasher.push(lines.as_bytes());
            let segment = hasher.result().unwrap();
            segment.record(&mut group);
            (segment.record_frames(&ErasedFrames { erasure, frames }, &mut group)).unwrap();
        }
    }
    let (name, cas) = (&erasure.record_name(), None);
    (group.change_record(RecordChange { name, cas }, Some(record.as_bytes()))).unwrap();
    replica.propose(group).await.unwrap();
    Erasures::of(&replica.state()).version()
}

fn read(history: &dyn HistoryReader, mut next: Index, end: Index) -> String {
    let mut lines = String::new();
    while next < end {
        let read = history.read(next, usize::MAX, &DigestFilter::All).unwrap();
        lines += str::from_utf8(&read.bytes).unwrap();
        next = read.next;
    }
    lines
}

/// The files below `dir` that contain `text`, by their first folder. The log must not be compressed.
pub fn folders_with(dir: &Path, text: &str) -> Vec<String> {
    fn search(path: PathBuf, text: &str) -> bool {
        if path.is_dir() {
            return (fs::read_dir(path).unwrap()).any(|it| search(it.unwrap().path(), text));
        }
        // A file that disappears meanwhile has no bytes.
        let mut bytes = fs::read(&path).unwrap_or_default();
        if !bytes.is_empty() && path.extension().is_some_and(|it| it == "zst") {
            let source = Arc::new(Bytes::from(bytes.clone()));
            let segment = CompressedSegment::open(source, Arc::default()).unwrap();
            segment
                .verify(true, &mut |lines| bytes.extend(lines))
                .unwrap();
        }
        String::from_utf8_lossy(&bytes).contains(text)
    }
    let entries = fs::read_dir(dir).unwrap().map(Result::unwrap);
    let found = entries.filter(|it| search(it.path(), text));
    let mut names = Vec::from_iter(found.map(|it| it.file_name().into_string().unwrap()));
    names.sort();
    names
}

/// Waits until `replica` knows that the server `id` is done, and then searches that server's files.
pub async fn check_done(replica: &Replica, id: u64, version: u64, dir: &Path) {
    let progress = || Erasures::of(&replica.state()).progress(ErasureHolder::Server(id));
    until("the server has erased the bytes", || progress() >= version).await;
    assert_eq!(folders_with(dir, SECRET), [""; 0], "{}", dir.display());
}

/// A server with segments of about ten events, whose log reuses its files.
fn server() -> Server {
    let mut server = Server::new();
    server.config.settings = Some(Settings {
        segment_bytes: 2_000,
        ..Settings::default()
    });
    server.config.disk.log_segment_bytes = 4096;
    server.config.disk.log_compression = LogCompression::None;
    server.config.disk.log_entries_kept = 4;
    server.config.disk.retention_interval = Duration::from_millis(20);
    server
}

/// Publishes several segments, of which the second has no secret.
async fn publish_secrets(replica: &Replica) {
    for n in 0..40 {
        let key = if (5..30).contains(&n) {
            "other"
        } else {
            SECRET
        };
        publish_one(replica, &format!("{key}-{n}")).await;
    }
}

async fn check_alone(replica: &Replica, version: u64, server: &Server) {
    check_done(
        replica,
        server.config.node_id,
        version,
        &server.config.data_dir,
    )
    .await;
    assert_eq!(replica.status().erasing.problem, None);
}

#[tokio::test]
async fn erased_bytes_are_in_no_file_and_other_segments_stay_untouched() {
    let mut server = server();
    server.config.disk.plain_history_bytes = 3_000;
    let (replica, dir) = (server.open().await, &server.config.data_dir);
    // Only an older snapshot has this entry.
    let value = format!("{SECRET}-of-an-entry");
    replica.propose(put_record(Some(&value))).await.unwrap();
    publish_secrets(&replica).await;
    assert!(replica.snapshot().await);
    replica.propose(put_record(None)).await.unwrap();
    replica.propose(put("other", None)).await.unwrap();
    until("older segments are compressed", || {
        let compression = replica.status().compression;
        compression.segments > 0 && compression.backlog_segments == 0
    })
    .await;
    let oldest = "00000000000000000001.ndjson.zst";
    for folder in ["lost", "incoming", "damaged-1800000000", "damaged-notes"] {
        fs::create_dir(dir.join(folder)).unwrap();
        fs::hard_link(
            dir.join("history").join(oldest),
            dir.join(folder).join(oldest),
        )
        .unwrap();
    }
    fs::remove_file(dir.join("damaged-notes").join(oldest)).unwrap();
    let everywhere = [
        "damaged-1800000000",
        "history",
        "incoming",
        "lost",
        "raft",
        "snapshots",
    ];
    assert_eq!(folders_with(dir, SECRET), everywhere);
    let all = |replica: &Replica| read(&*replica.broker().history(), Index::FIRST, Index(42));
    let expected = all(&replica).replace(SECRET, MARKER);

    let version = erase(&replica, SECRET, SEARCHED).await;
    check_alone(&replica, version, &server).await;
    let (status, state) = (replica.status(), replica.state());
    let touched = Erasures::of(&state).segments_from(Index::ZERO).count();
    assert_eq!(status.erasing.rewritten_segments, touched as u64);
    assert!(!status.erasing.is_pending && touched + 1 < status.history_segments);
    assert_eq!(
        folders_with(dir, &format!("{MARKER}-0")),
        ["history", "lost"]
    );
    assert!(dir.join("damaged-notes").exists());
    assert_eq!(fs::read(dir.join("format")).unwrap(), b"tidings data 4\n");
    drop(replica);
    wait_until_free(&server).await;

    assert_eq!(tidings_store::verify(dir, &mut |_| {}).unwrap().faults, []);
    let replica = server.open().await;
    assert!(!replica.status().erasing.is_pending);
    assert_eq!(all(&replica), expected);
    replica.shutdown().await;
    assert_eq!(folders_with(dir, SECRET), [""; 0]);
}

fn put_record(value: Option<&str>) -> CommandGroup {
    let (mut group, name, cas) = (CommandGroup::new(), "test/value", None);
    (group.change_record(RecordChange { name, cas }, value.map(str::as_bytes))).unwrap();
    group
}

#[tokio::test]
async fn erasure_continues_after_a_crash_at_each_obstacle() {
    let (mut server, free) = (server(), Arc::new(AtomicU64::new(1 << 40)));
    let probe = free.clone();
    server.config.disk.free_space = Some(FreeSpaceProbe::new(move || probe.load(Ordering::SeqCst)));
    let hook = ErasureHook::new("the test");
    server.config.erasure_hooks.push(hook.clone());
    let (mut replica, dir) = (server.open().await, &server.config.data_dir);
    publish_secrets(&replica).await;
    let holder = ErasureHolder::Server(server.config.node_id);

    // The snapshot, a segment and the hook each hold up the pass in turn.
    free.store(1, Ordering::SeqCst);
    let version = erase(&replica, SECRET, SEARCHED).await;
    let obstacle = dir.join("history/00000000000000000001.idx.erased.tmp");
    let stages = [
        ("the disk has no room", &["history", "raft"][..]),
        ("cannot create", &["history"]),
        ("waiting for the test to open", &[]),
    ];
    for (problem, remaining) in stages {
        let has_problem = || {
            replica
                .status()
                .erasing
                .problem
                .is_some_and(|it| it.contains(problem))
        };
        until(problem, has_problem).await;
        replica.sync_history().unwrap();
        assert_eq!(folders_with(dir, SECRET), remaining);
        assert_eq!(Erasures::of(&replica.state()).progress(holder), 0);
        drop(replica);
        wait_until_free(&server).await;
        let _ = fs::remove_dir(&obstacle);
        replica = server.open().await;
        if free.load(Ordering::SeqCst) == 1 {
            fs::create_dir(&obstacle).unwrap();
            free.store(1 << 40, Ordering::SeqCst);
        }
    }
    let seen = Arc::new(AtomicU64::new(u64::MAX));
    let done = seen.clone();
    hook.set(move |_, version| {
        done.store(version, Ordering::SeqCst);
        Ok(())
    });
    check_alone(&replica, version, &server).await;
    assert_eq!(seen.load(Ordering::SeqCst), 0);
    let next = erase(&replica, "other-7", SEARCHED).await;
    check_alone(&replica, next, &server).await;
    assert_eq!(seen.load(Ordering::SeqCst), version);
    replica.shutdown().await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn lasting_problem_is_recorded_until_it_ends() {
    let (mut server, hook) = (server(), ErasureHook::new("the test"));
    server.config.erasure_hooks.push(hook.clone());
    let replica = server.open().await;
    publish_one(&replica, SECRET).await;
    let version = erase(&replica, SECRET, SEARCHED).await;
    let holder = ErasureHolder::Server(server.config.node_id);
    let problem = || Erasures::of(&replica.state()).problem(holder);
    until("the problem is recorded", || problem().is_some()).await;
    assert_eq!(problem().unwrap(), "waiting for the test to open");
    hook.set(|_, _| Ok(()));
    until("the problem is removed", || problem().is_none()).await;
    check_alone(&replica, version, &server).await;
    replica.shutdown().await;
}

#[tokio::test]
async fn steps_of_a_search_share_one_pass_and_expired_records_need_none() {
    let server = server();
    let (replica, dir) = (server.open().await, &server.config.data_dir);
    publish_secrets(&replica).await;
    for text in ["other-5", "other-6", "other-7"] {
        erase(&replica, text, SEARCHING).await;
    }
    let has_noticed = || fs::read(dir.join("format")).unwrap() == b"tidings data 4\n";
    until("the task has noticed the steps", has_noticed).await;
    let status = replica.status();
    assert_eq!((status.snapshot, status.erasing.is_pending), (None, true));
    let version = erase(&replica, SECRET, SEARCHED).await;
    check_alone(&replica, version, &server).await;
    let touched = || {
        Erasures::of(&replica.state())
            .segments_from(Index::ZERO)
            .count()
    };
    let status = replica.status();
    assert_eq!(status.erasing.rewritten_segments, touched() as u64);

    let mut group = CommandGroup::new();
    group.drop_frames_before(Index(41));
    replica.propose(group).await.unwrap();
    until("the records have expired", || touched() == 0).await;
    check_alone(&replica, Erasures::of(&replica.state()).version(), &server).await;
    assert_eq!(replica.status().snapshot, status.snapshot);
    replica.shutdown().await;
}

#[tokio::test]
async fn cluster_from_a_snapshot_file_finishes_its_erasures() {
    let (saved, mut restored) = (server(), server());
    let replica = saved.open().await;
    publish_secrets(&replica).await;
    erase(&replica, SECRET, SEARCHING).await;
    let mut file = Vec::new();
    (replica
        .snapshot_save(&mut file, SaveHistory::Included)
        .await)
        .unwrap();
    replica.shutdown().await;

    let dir = restored.config.data_dir.clone();
    (create_cluster_from_snapshot(&dir, "new", &file[..]).await).unwrap();
    restored.config.node_id = stored_node_id(&dir).unwrap().unwrap();
    let replica = restored.open().await;
    let version = erase(&replica, SECRET, SEARCHED).await;
    check_alone(&replica, version, &restored).await;
    // The file has the erased lines, although the saving server had not rewritten its segments.
    assert_eq!(replica.status().erasing.rewritten_segments, 0);
    replica.shutdown().await;
    let expected = String::from_utf8(history(&saved.config.data_dir)).unwrap();
    assert!(history(&dir) == expected.replace(SECRET, MARKER).as_bytes());
}
