//! The uploader and the compressor share one compression of a large segment.

use std::{fs, os::unix::fs::MetadataExt, path::PathBuf};

use tidings_encoding::{Limits, NewEvent};
use tidings_raft::Replica;
use tidings_timeline::CommandGroup;

use super::{Fixture, add_segments, read_from, until_archived, until_local_oldest};
use crate::replica::{maintenance::until, server::stamper};

/// Publishes and seals a segment of more than a mebibyte.
async fn add_large_segment(replica: &Replica) {
    let text = "text ".repeat(10_000);
    let json = format!(r#"{{"Topic":"Job","Type":"Large","Payload":{{"Text":"{text}"}}}}"#);
    let (mut group, mut stamper) = (CommandGroup::new(), stamper(1));
    for _ in 0..25 {
        let event = NewEvent::parse(json.as_bytes()).unwrap();
        (group.publish(&[event], &mut stamper, &Limits::default())).unwrap();
    }
    group.seal_segment();
    replica.propose(group).await.unwrap();
}

/// Starts a server, and waits until it has archived a large segment that is not due for compression yet.
async fn archive_large_segment(fixture: &mut Fixture) -> Replica {
    fixture.bucket.set_away(true);
    let replica = fixture.server.open().await;
    add_large_segment(&replica).await;
    // The stop completes the segment's files. The uploader prepares no file for a segment that is still being synced.
    replica.shutdown().await;
    fixture.bucket.set_away(false);
    let replica = fixture.server.open().await;
    until_archived(&replica, 1).await;
    replica
}

fn first_segment(fixture: &Fixture, suffix: &str) -> PathBuf {
    let name = format!("history/{:020}.{suffix}", 1);
    fixture.server.config.data_dir.join(name)
}

#[tokio::test]
async fn compressor_uses_the_file_that_the_uploader_has_prepared() {
    let mut fixture = Fixture::new();
    fixture.retain_frames(0);
    fixture.server.config.disk.plain_history_bytes = 1;
    let replica = archive_large_segment(&mut fixture).await;
    let lines = read_from(&replica, 1).unwrap();
    // While the file is open, no other one gets its inode.
    let prepared = fs::File::open(first_segment(&fixture, "ndjson.zst.tmp")).unwrap();

    add_segments(&replica, 1).await;
    until("compressed", || !first_segment(&fixture, "ndjson").exists()).await;
    let compressed = fs::metadata(first_segment(&fixture, "ndjson.zst")).unwrap();
    assert_eq!(compressed.ino(), prepared.metadata().unwrap().ino());
    assert!(read_from(&replica, 1).unwrap().starts_with(&lines));
    replica.shutdown().await;
}

#[tokio::test]
async fn prepared_file_is_removed_after_its_segment_has_left_the_disk() {
    let mut fixture = Fixture::new();
    fixture.retain_frames(3);
    let replica = archive_large_segment(&mut fixture).await;
    let prepared = first_segment(&fixture, "ndjson.zst.tmp");
    assert!(prepared.exists());

    add_segments(&replica, 1).await;
    until_local_oldest(&replica, 26).await;
    until("removed", || !prepared.exists()).await;
    replica.shutdown().await;
}
