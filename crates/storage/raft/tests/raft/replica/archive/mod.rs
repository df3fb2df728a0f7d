//! One server with a bucket in memory.

mod erasure;
mod shared_compression;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use tidings_archive::{
    ArchiveConfig, ArchiveStatus, ArchivedSegment, BucketErrorKind, Catalog, DigestPrefix, Fault,
    MemoryBucket, Operation, Successor,
};
use tidings_encoding::{DigestFilter, Index};
use tidings_raft::{
    FreeSpaceProbe, HistoryChain, HistoryCompression, LinesHasher, ProposeError, Replica,
};
use tidings_timeline::{
    CommandGroup, HistoryError, RetentionSettings, SearchIndex, SearchIndexSource, Segment,
    Settings, TimelineId,
};

use crate::replica::{
    maintenance::until,
    retention::{confirm, pending},
    server::{Server, publish, publish_one},
};

const INTERVAL: Duration = Duration::from_millis(10);
/// Frames in each segment.
const FRAMES: u64 = 3;

struct Fixture {
    server: Server,
    bucket: Arc<MemoryBucket>,
}

impl Fixture {
    /// A server whose retention keeps one frame, so that it removes every sealed segment as early as it may.
    fn new() -> Fixture {
        let bucket = Arc::new(MemoryBucket::new("memory://a"));
        let mut server = Server::new();
        server.config.archive = Some(archive_config(&bucket));
        server.config.disk.retention_interval = INTERVAL;
        let mut fixture = Fixture { server, bucket };
        fixture.retain_frames(1);
        fixture
    }

    /// 0 keeps all.
    fn retain_frames(&mut self, frames: u64) {
        let (age_s, bytes) = (0, 0);
        self.server.config.settings = Some(Settings {
            retention: RetentionSettings {
                age_s,
                bytes,
                frames,
            },
            ..Settings::default()
        });
    }

    fn archive(&mut self) -> &mut ArchiveConfig {
        self.server.config.archive.as_mut().unwrap()
    }

    /// Leaves less than twice the reserve free from the next start on.
    fn make_disk_short(&mut self) {
        let disk = &mut self.server.config.disk;
        disk.free_space = Some(FreeSpaceProbe::new(|| 150 << 20));
        disk.free_reserve = 100 << 20;
    }

    /// Changes one bit of an object, and returns its previous bytes.
    fn damage(&self, name: &str) -> Bytes {
        let intact = self.bucket.object(name).unwrap();
        let mut bytes = intact.to_vec();
        bytes[intact.len() / 4] ^= 1;
        self.bucket.insert(name, bytes);
        intact
    }

    fn objects(&self) -> Vec<String> {
        let names = self.bucket.names().into_iter();
        names.filter(|name| name.contains("/events/")).collect()
    }

    /// Stops a replica without a snapshot, as a crash does, and opens the directory again.
    async fn crash(&self, replica: Replica) -> Replica {
        drop(replica);
        for _ in 0..2_000 {
            match self.server.try_open().await {
                Ok(replica) => return replica,
                Err(error) => assert!(format!("{error:?}").contains("Locked"), "{error:?}"),
            }
            tokio::time::sleep(INTERVAL).await;
        }
        panic!("the directory stays locked");
    }
}

fn archive_config(bucket: &Arc<MemoryBucket>) -> ArchiveConfig {
    ArchiveConfig {
        check_interval: INTERVAL,
        retry_delay_max: 2 * INTERVAL,
        ..ArchiveConfig::new(bucket.clone())
    }
}

/// Always has this search index.
#[derive(Debug)]
struct FixedIndex(&'static [u8]);

impl SearchIndexSource for FixedIndex {
    fn search_index(&self, _: &Segment) -> SearchIndex {
        SearchIndex::Ready(Bytes::from_static(self.0))
    }
}

/// Publishes and seals segments.
async fn add_segments(replica: &Replica, count: u64) {
    for _ in 0..count {
        for _ in 0..FRAMES {
            publish_one(replica, &replica.state().index.to_string()).await;
        }
        let mut group = CommandGroup::new();
        group.seal_segment();
        replica.propose(group).await.unwrap();
    }
}

fn status(replica: &Replica) -> ArchiveStatus {
    replica.archive_status().unwrap()
}

fn catalog(replica: &Replica) -> Vec<ArchivedSegment> {
    Catalog::of(&replica.state()).segments().collect()
}

async fn until_archived(replica: &Replica, segments: u64) {
    until("archived", || status(replica).archived.segments == segments).await;
}

async fn until_local_oldest(replica: &Replica, frame: u64) {
    until("evicted", || status(replica).local_oldest == Index(frame)).await;
}

/// Waits until the files of this many segments are deleted. That happens after `local_oldest` has moved, and not at all
/// if the replica stops in between.
async fn until_files_deleted(replica: &Replica, segments: u64) {
    until("deleted", || status(replica).evicted_segments == segments).await;
}

async fn until_problem(replica: &Replica, text: &str) {
    let has_problem = || status(replica).problem.is_some_and(|it| it.contains(text));
    until(text, has_problem).await;
}

/// Waits until the server has tried to remove its copy of this object, and has kept it. The comparison with the bucket
/// names the same object, and can do so earlier.
async fn until_copy_stays(replica: &Replica, object: &str) {
    let text = format!("{object} is missing or damaged, so this server keeps its own copy");
    until_problem(replica, &text).await;
}

/// The lines from `first` on, from all tiers.
fn read_from(replica: &Replica, first: u64) -> Result<Vec<u8>, HistoryError> {
    let history = replica.broker().history();
    let (mut lines, mut next) = (Vec::new(), Index(first));
    while next <= history.newest() {
        let read = history.read(next, 1 << 20, &DigestFilter::All)?;
        lines.extend_from_slice(&read.bytes);
        next = read.next;
    }
    Ok(lines)
}

#[tokio::test]
async fn segments_stay_while_the_archive_is_away_and_then_move_there() {
    let fixture = Fixture::new();
    fixture.bucket.set_away(true);
    let replica = fixture.server.open().await;
    add_segments(&replica, 3).await;
    publish_one(&replica, "active").await;
    until_problem(&replica, "unavailable").await;
    let away = status(&replica);
    assert_eq!((away.backlog_segments, away.local_oldest), (3, Index(1)));
    let lines = read_from(&replica, 1).unwrap();

    fixture.bucket.set_away(false);
    until_local_oldest(&replica, 10).await;
    until("no problem", || status(&replica).problem.is_none()).await;
    assert_eq!(status(&replica).backlog_segments, 0);
    assert_eq!(replica.status().frames_oldest, Index(1));
    assert_eq!(read_from(&replica, 1).unwrap(), lines);
    for segment in catalog(&replica) {
        let object = fixture.bucket.object(&segment.object_name()).unwrap();
        let described = ArchivedSegment::describe(segment.timeline, &object);
        assert_eq!(described.unwrap(), segment);
        assert!(fixture.bucket.object(&segment.manifest_name()).is_some());
    }

    // First from the log, then from a snapshot. Neither start needs the bucket.
    fixture.bucket.set_away(true);
    let replica = fixture.crash(replica).await;
    fixture.bucket.set_away(false);
    until_local_oldest(&replica, 10).await;
    replica.shutdown().await;
    std::fs::remove_file(fixture.server.config.data_dir.join("history/oldest")).unwrap();
    fixture.bucket.set_away(true);
    let replica = fixture.server.open().await;
    let error = read_from(&replica, 1).unwrap_err().to_string();
    assert!(error.contains(&fixture.objects()[0]), "{error}");
    assert!(lines.ends_with(&read_from(&replica, 10).unwrap()));
    replica.shutdown().await;
}

#[tokio::test]
async fn upload_that_is_damaged_or_lost_is_never_recorded() {
    let faults = [
        (Fault::Corrupt, "differs from what was uploaded"),
        (Fault::Lose, "does not exist"),
        (Fault::Fail(BucketErrorKind::Denied), "access is denied"),
    ];
    let fixture = Fixture::new();
    let replica = fixture.server.open().await;
    for (archived, (fault, problem)) in (0..).zip(faults) {
        let hook = move |operation, _: &str| (operation == Operation::Put).then_some(fault);
        fixture.bucket.set_hook(hook);
        add_segments(&replica, 1).await;
        until_problem(&replica, problem).await;
        assert_eq!(status(&replica).archived.segments, archived);
        assert!(status(&replica).local_oldest <= Index(archived * FRAMES + 1));
        fixture.bucket.set_hook(|_, _| None);
        until_archived(&replica, archived + 1).await;
    }
    assert_eq!(fixture.objects().len(), 3);
    assert!(read_from(&replica, 1).is_ok());
    replica.shutdown().await;
}

#[tokio::test]
async fn object_of_an_interrupted_upload_is_adopted_if_intact_and_else_replaced() {
    for is_intact in [true, false] {
        let fixture = Fixture::new();
        let replica = fixture.server.open().await;
        replica.archive_search_indexes(Arc::new(FixedIndex(b"an index")));
        let hook = |_, name: &str| name.contains("/manifests/").then_some(Fault::Lose);
        fixture.bucket.set_hook(hook);
        add_segments(&replica, 1).await;
        until_problem(&replica, "/manifests/").await;
        replica.shutdown().await;
        let left = fixture.objects().remove(0);
        if !is_intact {
            fixture.bucket.insert(&left, "damaged");
        }

        // Without the index, this start makes an object with another name.
        let replica = fixture.server.open().await;
        fixture.bucket.set_hook(|_, _| None);
        until_archived(&replica, 1).await;
        let recorded = catalog(&replica)[0];
        until("one object", || {
            fixture.objects() == [recorded.object_name()]
        })
        .await;
        assert_eq!(recorded.object_name() == left, is_intact);
        assert_eq!(recorded.search_index_bytes, if is_intact { 8 } else { 0 });
        replica.shutdown().await;
    }
}

#[tokio::test]
async fn sweep_deletes_only_second_objects_of_recorded_segments() {
    let mut fixture = Fixture::new();
    fixture.archive().sweep_interval = INTERVAL;
    let replica = fixture.server.open().await;
    add_segments(&replica, 1).await;
    until_archived(&replica, 1).await;
    let recorded = catalog(&replica)[0];
    let late = ArchivedSegment {
        tag: "0123456789abcdef".parse().unwrap(),
        ..recorded
    };
    let (first, timeline) = (recorded.end, TimelineId(1));
    let uploading = ArchivedSegment { first, ..late }.object_name();
    let foreign = ArchivedSegment { timeline, ..late }.object_name();
    // From a cluster that runs on a copy of the data directory.
    let diverged = ArchivedSegment {
        tag: DigestPrefix::of(b"other"),
        digest: DigestPrefix::of(b"other lines"),
        ..recorded
    };
    let manifest = |segment| serde_json::to_vec(&segment).unwrap();
    let bucket = &fixture.bucket;
    bucket.insert(&diverged.manifest_name(), manifest(diverged));
    bucket.insert(&diverged.object_name(), "other");
    for name in [uploading, foreign, recorded.object_name() + ".parquet"] {
        fixture.bucket.insert(&name, "other");
    }
    let kept = fixture.bucket.names();
    fixture.bucket.insert(&late.manifest_name(), manifest(late));
    fixture.bucket.insert(&late.object_name(), "late");
    until("swept", || fixture.bucket.names() == kept).await;
    // Each sweep sends four lists at most, so a further one has ended by then.
    let lists = bucket.traffic().lists;
    until("swept again", || bucket.traffic().lists > lists + 8).await;
    assert_eq!(bucket.names(), kept);
    replica.shutdown().await;
}

#[tokio::test]
async fn expired_object_is_deleted_once_its_successor_is_removed() {
    let mut fixture = Fixture::new();
    fixture.archive().sweep_interval = INTERVAL;
    fixture.archive().retention_age = Some(Duration::from_secs(100));
    let replica = fixture.server.open().await;
    add_segments(&replica, 2).await;
    until_archived(&replica, 2).await;
    let (all, bucket) = (catalog(&replica), &fixture.bucket);
    let successors = [(1, 3), (2, 6)].map(|(id, last)| {
        let id = TimelineId(id);
        let name = Successor::object_name(all[0].timeline, id);
        bucket.insert(
            &name,
            format!(r#"{{"Timeline":"{id}","First":1,"Last":{last}}}"#),
        );
        name
    });
    fixture.server.pass_seconds(200);
    until("forgotten", || {
        Catalog::of(&replica.state()).end().is_none()
    })
    .await;
    assert_eq!(fixture.objects().len(), 2);
    // As a detached archive leaves it.
    let tag = DigestPrefix::of(b"other");
    let detached = ArchivedSegment { tag, ..all[1] }.object_name();
    bucket.insert(&detached, "other");
    replica.shutdown().await;

    let replica = fixture.server.open().await;
    bucket.remove(&successors[1]);
    until("one deleted", || {
        bucket.object(&all[1].object_name()).is_none()
    })
    .await;
    assert!(bucket.object(&all[0].object_name()).is_some());
    bucket.remove(&successors[0]);
    until("all deleted", || bucket.names() == [detached.as_str()]).await;
    replica.shutdown().await;
}

#[tokio::test]
async fn panic_during_an_upload_shows_in_the_status() {
    let fixture = Fixture::new();
    let bucket = &fixture.bucket;
    bucket.set_hook(|_, _| panic!("planted by the test"));
    let replica = fixture.server.open().await;
    add_segments(&replica, 1).await;
    until_problem(&replica, "ended with a panic").await;
    bucket.set_hook(|_, _| None);
    until_archived(&replica, 1).await;
    replica.shutdown().await;
}

#[tokio::test]
async fn uploads_continue_after_frames_that_a_restore_has_marked_as_missing() {
    let mut fixture = Fixture::new();
    let archive = fixture.server.config.archive.take();
    fixture.retain_frames(0);
    let replica = fixture.server.open().await;
    add_segments(&replica, 1).await;
    let time = replica.now();
    let missing = ArchivedSegment {
        timeline: TimelineId(1),
        first: Index(1),
        end: Index(FRAMES + 1),
        bytes: 0,
        object_bytes: 0,
        first_time: time,
        last_time: time,
        earliest_event: time,
        latest_event: time,
        digest: DigestPrefix::of(b""),
        tag: DigestPrefix::of(b""),
        search_index_offset: 0,
        search_index_bytes: 0,
    };
    let mut group = CommandGroup::new();
    Catalog::attach(&mut group, "memory://a").unwrap();
    let empty = Catalog::of(&replica.state());
    empty.append(&mut group, &[missing]).unwrap();
    replica.propose(group).await.unwrap();
    replica.shutdown().await;

    fixture.server.config.archive = archive;
    let replica = fixture.server.open().await;
    add_segments(&replica, 1).await;
    until_archived(&replica, 2).await;
    replica.shutdown().await;
}

#[tokio::test]
async fn quiet_segment_is_sealed_by_its_age() {
    let fixture = Fixture::new();
    let replica = fixture.server.open().await;
    publish_one(&replica, "first").await;
    fixture.server.pass_seconds(3_600);
    publish_one(&replica, "second").await;
    fixture.server.pass_seconds(1);
    until_archived(&replica, 1).await;
    assert_eq!(status(&replica).archived.newest, Some(Index(2)));
    replica.shutdown().await;
}

#[tokio::test]
async fn archive_retention_moves_the_oldest_frame_and_then_deletes_objects() {
    let mut fixture = Fixture::new();
    fixture.archive().retention_age = Some(Duration::from_secs(100));
    let replica = fixture.server.open().await;
    add_segments(&replica, 2).await;
    fixture.server.pass_seconds(60);
    add_segments(&replica, 2).await;
    until_archived(&replica, 4).await;
    let all = catalog(&replica);
    // Another timeline reads the second segment.
    let successor = Successor::object_name(all[0].timeline, TimelineId(1));
    let needs = format!(r#"{{"Timeline":"{}","First":4,"Last":6}}"#, TimelineId(1));
    fixture.bucket.insert(&successor, needs);

    // Failed deletions are repeated, and delay no upload.
    let denied = Some(BucketErrorKind::Denied);
    fixture.bucket.fail(Operation::Delete, denied);
    fixture.server.pass_seconds(60);
    until_problem(&replica, "cannot delete").await;
    let gap = read_from(&replica, 1).unwrap_err();
    assert!(matches!(gap, HistoryError::Gap { oldest: Index(7) }));
    add_segments(&replica, 1).await;
    until_archived(&replica, 3).await;
    fixture.bucket.fail(Operation::Delete, None);
    until("deleted", || status(&replica).deleted_segments == 1).await;
    assert_eq!(Catalog::of(&replica.state()).expired().count(), 0);
    let exists = |name: String| fixture.bucket.object(&name).is_some();
    assert!(!exists(all[0].object_name()) && !exists(all[0].manifest_name()));
    assert!(all[1..].iter().all(|it| exists(it.object_name())));
    let newest = catalog(&replica)[2];
    replica.shutdown().await;

    fixture.archive().retention_bytes = Some(newest.object_bytes);
    let replica = fixture.server.open().await;
    assert_eq!(confirm(&replica).await.loss.frames, 2 * FRAMES);
    until("deleted", || status(&replica).deleted_segments == 2).await;
    assert_eq!(catalog(&replica), [newest]);
    replica.shutdown().await;
}

#[tokio::test]
async fn size_limit_and_short_disk_remove_only_archived_segments() {
    let mut fixture = Fixture::new();
    fixture.retain_frames(0);
    let free = Arc::new(AtomicU64::new(1 << 40));
    let probed = free.clone();
    let disk = &mut fixture.server.config.disk;
    disk.free_space = Some(FreeSpaceProbe::new(move || probed.load(Ordering::SeqCst)));
    disk.free_reserve = 100 << 20;
    let replica = fixture.server.open().await;
    add_segments(&replica, 2).await;
    until_archived(&replica, 2).await;
    fixture.bucket.set_away(true);
    add_segments(&replica, 2).await;
    assert_eq!(status(&replica).local_oldest, Index(1));

    free.store(50 << 20, Ordering::SeqCst);
    until_local_oldest(&replica, 7).await;
    let rejected = replica.propose(publish("full", None)).await;
    assert!(matches!(rejected, Err(ProposeError::DiskFull { .. })));
    assert!(read_from(&replica, 7).is_ok());
    // The uploads continue on the full disk, and free it.
    fixture.bucket.set_away(false);
    until_local_oldest(&replica, 13).await;
    free.store(1 << 40, Ordering::SeqCst);
    add_segments(&replica, 2).await;
    until_archived(&replica, 6).await;
    let local_bytes = replica.status().history_bytes;
    replica.shutdown().await;

    fixture.archive().local_bytes_max = Some(local_bytes * 3 / 4);
    let replica = fixture.server.open().await;
    until_local_oldest(&replica, 16).await;
    assert_eq!(replica.state().oldest, Index(1));
    replica.shutdown().await;
}

#[tokio::test]
async fn lost_object_is_uploaded_again_or_its_local_copy_stays() {
    let mut fixture = Fixture::new();
    fixture.retain_frames(0);
    let replica = fixture.server.open().await;
    add_segments(&replica, 1).await;
    until_archived(&replica, 1).await;
    replica.archive_search_indexes(Arc::new(FixedIndex(b"an index")));
    add_segments(&replica, 2).await;
    until_archived(&replica, 3).await;
    replica.shutdown().await;
    let names = fixture.objects();
    let lost = [0, 1].map(|at| fixture.bucket.remove(&names[at]).unwrap());

    // This start has no index, so it can reproduce only the first object.
    fixture.archive().local_bytes_max = Some(1);
    let free = Arc::new(AtomicU64::new(1 << 40));
    let probed = free.clone();
    let disk = &mut fixture.server.config.disk;
    disk.free_space = Some(FreeSpaceProbe::new(move || probed.load(Ordering::SeqCst)));
    disk.free_reserve = 100 << 20;
    let replica = fixture.server.open().await;
    until_copy_stays(&replica, &names[1]).await;
    assert_eq!(fixture.bucket.object(&names[0]).as_ref(), Some(&lost[0]));
    assert_eq!(status(&replica).local_oldest, Index(4));

    // It stays on a short disk too, while the bucket cannot be asked.
    let lines = read_from(&replica, 4).unwrap();
    free.store(150 << 20, Ordering::SeqCst);
    fixture.bucket.set_away(true);
    until_problem(&replica, "unavailable").await;
    tokio::time::sleep(20 * INTERVAL).await;
    assert_eq!(status(&replica).local_oldest, Index(4));
    fixture.bucket.insert(&names[1], lost[1].clone());
    fixture.bucket.set_away(false);
    until_local_oldest(&replica, 10).await;

    // A second copy is outside of the history, which a leader's snapshot would replace.
    let mut kept = std::fs::read_dir(fixture.server.config.data_dir.join("lost")).unwrap();
    let file = std::fs::read(kept.next().unwrap().unwrap().path()).unwrap();
    assert!(!file.is_empty() && lines.starts_with(&file) && kept.next().is_none());
    replica.shutdown().await;
}

#[tokio::test]
async fn loss_of_the_only_object_stops_neither_uploads_nor_its_repair() {
    let mut fixture = Fixture::new();
    fixture.retain_frames(0);
    let replica = fixture.server.open().await;
    add_segments(&replica, 1).await;
    until_archived(&replica, 1).await;
    let name = fixture.objects().remove(0);
    let lost = fixture.bucket.remove(&name);
    add_segments(&replica, 1).await;
    until_archived(&replica, 2).await;
    replica.shutdown().await;

    fixture.archive().local_bytes_max = Some(1);
    let replica = fixture.server.open().await;
    until_local_oldest(&replica, 7).await;
    assert_eq!(fixture.bucket.object(&name), lost);
    replica.shutdown().await;
}

#[tokio::test]
async fn start_after_a_crash_does_not_write_removed_segments_again() {
    let mut fixture = Fixture::new();
    fixture.server.config.disk.history_compression = HistoryCompression::None;
    let replica = fixture.server.open().await;
    add_segments(&replica, 3).await;
    publish_one(&replica, "active").await;
    until_local_oldest(&replica, 10).await;
    until_files_deleted(&replica, 3).await;
    // Now no segment can be removed a second time.
    fixture.bucket.set_away(true);
    let replica = fixture.crash(replica).await;
    assert_eq!(status(&replica).local_oldest, Index(10));
    replica.shutdown().await;
}

#[tokio::test]
async fn server_with_another_bucket_or_none_removes_nothing_until_the_archive_is_detached() {
    let mut fixture = Fixture::new();
    fixture.server.config.disk.history_compression = HistoryCompression::None;
    let replica = fixture.server.open().await;
    add_segments(&replica, 2).await;
    until_local_oldest(&replica, 4).await;
    until_files_deleted(&replica, 1).await;
    until_archived(&replica, 2).await;
    replica.shutdown().await;
    let objects = fixture.bucket.names();
    let format = std::fs::read_to_string(fixture.server.config.data_dir.join("format"));
    assert_eq!(format.unwrap(), "tidings data 3\n");

    // The same address, but other storage.
    let other = Arc::new(MemoryBucket::new("memory://a"));
    let cases = [
        (Some(archive_config(&other)), None, "the same storage"),
        (None, None, "has no archive.url"),
        (None, Some("memory://b".to_owned()), "archive.detach is"),
    ];
    for (archive, detach, problem) in cases {
        fixture.server.config.archive = archive;
        fixture.server.config.detach_archive = detach;
        let replica = fixture.server.open().await;
        add_segments(&replica, 2).await;
        until_problem(&replica, problem).await;
        // Time for a wrong removal.
        tokio::time::sleep(5 * INTERVAL).await;
        let oldest = (replica.state().oldest, status(&replica).local_oldest);
        assert_eq!(oldest, (Index(1), Index(4)));
        let error = read_from(&replica, 1).unwrap_err();
        assert!(matches!(error, HistoryError::Archive { .. }), "{error}");
        replica.shutdown().await;
    }
    assert!(other.names().is_empty());

    fixture.retain_frames(0);
    fixture.server.config.detach_archive = None;
    fixture.server.open().await.shutdown().await;
    fixture.server.config.detach_archive = Some("memory://a".to_owned());
    let replica = fixture.server.open().await;
    until_problem(&replica, "archive.detach has not taken effect").await;
    assert_eq!(confirm(&replica).await.loss.frames, 2 * FRAMES);
    until("detached", || replica.archive_status().is_none()).await;
    assert_eq!(replica.status().frames_oldest, Index(7));
    assert!(read_from(&replica, 7).is_ok());
    assert_eq!(fixture.bucket.names(), objects);
    replica.shutdown().await;
}

#[tokio::test]
async fn existing_history_is_archived_and_the_chain_covers_removed_files() {
    let mut fixture = Fixture::new();
    let archive = fixture.server.config.archive.take();
    fixture.retain_frames(2 * FRAMES);
    let replica = fixture.server.open().await;
    add_segments(&replica, 3).await;
    until("trimmed", || replica.state().oldest == Index(4)).await;
    assert_eq!(replica.archive_status(), None);
    replica.shutdown().await;

    fixture.server.config.archive = archive;
    fixture.archive().local_bytes_max = Some(1);
    let replica = fixture.server.open().await;
    add_segments(&replica, 3).await;
    until_local_oldest(&replica, 19).await;
    assert_eq!(status(&replica).archived.oldest, Some(Index(4)));
    let chain = || HistoryChain::of(&replica.state());
    let is_complete = || chain().is_some_and(|it| it.head().index == Index(18));
    until("the chain is complete", is_complete).await;
    let (links, history) = (chain().unwrap().links, replica.broker().history());
    assert_eq!(links.len(), 6);
    for pair in links.windows(2) {
        let mut hasher = LinesHasher::new(pair[0].index.next(), pair[1].index);
        let digest = hasher.read(&*history, 1 << 20).unwrap().unwrap();
        assert_eq!(HistoryChain::next(&pair[0].chain, &digest), pair[1].chain);
    }
    replica.shutdown().await;
}

#[tokio::test]
async fn upload_waits_for_the_search_index() {
    #[derive(Debug, Default)]
    struct LateIndex(AtomicBool);

    impl SearchIndexSource for LateIndex {
        fn search_index(&self, _: &Segment) -> SearchIndex {
            match self.0.swap(true, Ordering::SeqCst) {
                true => SearchIndex::Ready(Bytes::from_static(b"late")),
                false => SearchIndex::Pending,
            }
        }
    }

    let fixture = Fixture::new();
    let replica = fixture.server.open().await;
    replica.archive_search_indexes(Arc::new(LateIndex::default()));
    add_segments(&replica, 1).await;
    until_archived(&replica, 1).await;
    let segment = catalog(&replica)[0];
    let object = fixture.bucket.object(&segment.object_name()).unwrap();
    let index = &object[segment.search_index_offset as usize..];
    assert_eq!(&index[..segment.search_index_bytes as usize], b"late");
    replica.shutdown().await;
}

#[tokio::test]
async fn shorter_retention_of_the_archive_deletes_only_after_a_day() {
    let mut fixture = Fixture::new();
    let replica = fixture.server.open().await;
    add_segments(&replica, 2).await;
    until_archived(&replica, 2).await;
    replica.shutdown().await;

    fixture.server.pass_seconds(3_600);
    fixture.archive().retention_age = Some(Duration::from_secs(24 * 60));
    fixture.archive().snapshots_kept = 2;
    let replica = fixture.server.open().await;
    let effect = pending(&replica).await.effect;
    for part in ["off to 24 minutes", "6 of 6 frames", "newest 2 snapshots"] {
        assert!(effect.contains(part), "{effect}");
    }
    fixture.server.pass_seconds(86_399);
    add_segments(&replica, 1).await;
    until_archived(&replica, 3).await;
    assert_eq!(replica.archive_snapshots_kept(), 24);

    fixture.server.pass_seconds(1);
    until("deleted", || status(&replica).deleted_segments == 2).await;
    assert_eq!(replica.archive_snapshots_kept(), 2);
    replica.shutdown().await;

    // A longer value counts from the first moment of a start.
    fixture.server.pass_seconds(86_400);
    fixture.archive().retention_age = None;
    let replica = fixture.server.open().await;
    add_segments(&replica, 1).await;
    until_archived(&replica, 2).await;
    assert_eq!(replica.retention().pending, None);
    replica.shutdown().await;
}

#[tokio::test]
async fn first_retention_of_an_archive_waits_if_it_deletes_the_existing_history() {
    for (minutes, is_pending) in [(24, true), (61, false)] {
        let mut fixture = Fixture::new();
        let archive = fixture.server.config.archive.take();
        fixture.retain_frames(0);
        let replica = fixture.server.open().await;
        add_segments(&replica, 2).await;
        replica.shutdown().await;

        fixture.server.pass_seconds(3_600);
        fixture.server.config.archive = archive;
        fixture.archive().retention_age = Some(Duration::from_secs(minutes * 60));
        let replica = fixture.server.open().await;
        assert_eq!(replica.retention().pending.is_some(), is_pending);
        until_archived(&replica, 2).await;
        replica.shutdown().await;
    }
}

#[tokio::test]
async fn damaged_object_is_uploaded_again_or_its_local_copy_stays() {
    let mut fixture = Fixture::new();
    fixture.retain_frames(0);
    let replica = fixture.server.open().await;
    add_segments(&replica, 1).await;
    until_archived(&replica, 1).await;
    replica.archive_search_indexes(Arc::new(FixedIndex(b"an index")));
    add_segments(&replica, 1).await;
    until_archived(&replica, 2).await;
    replica.shutdown().await;
    let names = fixture.objects();
    let intact = [0, 1].map(|at| fixture.damage(&names[at]));

    // This start has no index, so it can reproduce only the first object.
    fixture.archive().local_bytes_max = Some(1);
    let replica = fixture.server.open().await;
    until_copy_stays(&replica, &names[1]).await;
    assert_eq!(fixture.bucket.object(&names[0]).as_ref(), Some(&intact[0]));
    assert_eq!(status(&replica).local_oldest, Index(4));
    assert!(read_from(&replica, 1).is_ok());
    replica.shutdown().await;
}

#[tokio::test]
async fn status_names_an_object_that_a_moved_archive_lacks() {
    let mut fixture = Fixture::new();
    fixture.archive().local_bytes_max = Some(1);
    let replica = fixture.server.open().await;
    add_segments(&replica, 6).await;
    until_files_deleted(&replica, 6).await;
    replica.shutdown().await;
    let names = fixture.objects();
    let moved = Arc::new(MemoryBucket::new("memory://b"));
    let copy = |name: &str| moved.insert(name, fixture.bucket.object(name).unwrap());
    for at in [0, 1, 3, 4] {
        copy(&names[at]);
    }

    fixture.server.config.archive = Some(archive_config(&moved));
    let replica = fixture.server.open().await;
    for missing in [&names[2], &names[5]] {
        until_problem(&replica, &format!("memory://b/{missing} is missing")).await;
        assert_eq!(status(&replica).is_complete, Some(false));
        copy(missing);
    }
    until("no problem", || status(&replica).problem.is_none()).await;
    assert_eq!(status(&replica).is_complete, Some(true));
    replica.shutdown().await;
}

#[tokio::test]
async fn leader_uploads_a_missing_object_long_before_its_copy_leaves_the_disk() {
    let mut fixture = Fixture::new();
    fixture.retain_frames(0);
    fixture.archive().sweep_interval = INTERVAL;
    let replica = fixture.server.open().await;
    add_segments(&replica, 2).await;
    until_archived(&replica, 2).await;
    let name = fixture.objects().remove(0);
    let lost = fixture.bucket.remove(&name);
    until("uploaded", || fixture.bucket.object(&name) == lost).await;
    assert_eq!(status(&replica).local_oldest, Index(1));
    replica.shutdown().await;
}

#[tokio::test]
async fn status_names_a_damaged_object_that_a_reader_has_found() {
    let mut fixture = Fixture::new();
    fixture.archive().local_bytes_max = Some(1);
    let replica = fixture.server.open().await;
    add_segments(&replica, 1).await;
    until_files_deleted(&replica, 1).await;
    let name = fixture.objects().remove(0);
    let intact = fixture.damage(&name);
    read_from(&replica, 1).unwrap_err();
    until_problem(&replica, &name).await;
    fixture.bucket.insert(&name, intact);
    until("no problem", || status(&replica).problem.is_none()).await;
    replica.shutdown().await;
}

#[tokio::test]
async fn short_disk_is_freed_if_all_reads_are_denied_but_not_if_only_one_is() {
    let mut fixture = Fixture::new();
    fixture.retain_frames(0);
    let replica = fixture.server.open().await;
    add_segments(&replica, 2).await;
    until_archived(&replica, 2).await;
    replica.shutdown().await;

    let (name, denied) = (fixture.objects().remove(0), BucketErrorKind::Denied);
    let attempts = Arc::new(AtomicU64::new(0));
    let counted = attempts.clone();
    let manifest = catalog(&replica)[0].manifest_name();
    fixture.bucket.set_hook(move |_, requested| {
        counted.fetch_add((requested == manifest).into(), Ordering::SeqCst);
        (requested == name).then_some(Fault::Fail(denied))
    });
    fixture.make_disk_short();
    let replica = fixture.server.open().await;
    until("several attempts", || attempts.load(Ordering::SeqCst) > 2).await;
    assert_eq!(status(&replica).local_oldest, Index(1));
    fixture.bucket.fail(Operation::Get, Some(denied));
    until_local_oldest(&replica, 7).await;
    replica.shutdown().await;
}

#[tokio::test]
async fn second_object_stays_while_the_recorded_one_is_damaged() {
    let mut fixture = Fixture::new();
    fixture.retain_frames(0);
    fixture.archive().sweep_interval = INTERVAL;
    let replica = fixture.server.open().await;
    add_segments(&replica, 1).await;
    until_archived(&replica, 1).await;
    let recorded = catalog(&replica)[0];
    let intact = fixture.damage(&recorded.object_name());
    let tag = DigestPrefix::of(b"second");
    let second = ArchivedSegment { tag, ..recorded }.object_name();
    let bucket = &fixture.bucket;
    bucket.insert(&second, "second");
    let lists = bucket.traffic().lists;
    until("swept", || bucket.traffic().lists > lists + 9).await;
    assert!(bucket.object(&second).is_some());
    bucket.insert(&recorded.object_name(), intact);
    until("deleted", || bucket.object(&second).is_none()).await;
    replica.shutdown().await;
}
