use std::time::Duration;

use tidings_encoding::Index;
use tidings_raft::{HistoryChain, LinesHasher, Replica};
use tidings_timeline::{RetentionSettings, Settings};
use tokio::time::timeout;

use crate::replica::server::{Server, frames, publish_one, put};

/// Polls until background maintenance has had the expected effect.
pub async fn until(what: &str, mut reached: impl FnMut() -> bool) {
    let wait = async {
        while !reached() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    timeout(Duration::from_secs(60), wait)
        .await
        .unwrap_or_else(|_| panic!("timeout: {what}"));
}

#[tokio::test]
async fn large_log_triggers_a_snapshot() {
    let mut server = Server::new();
    server.config.disk.snapshot_log_bytes = 10_000;
    server.config.disk.log_entries_kept = 3;
    let replica = server.open().await;
    for n in 0..100 {
        publish_one(&replica, &n.to_string()).await;
    }
    until("snapshot", || replica.status().snapshot.is_some()).await;
    until("log cut", || {
        let status = replica.status();
        status.log_first.is_some_and(|first| first > 50)
    })
    .await;
    // Entries that were applied after the first snapshot began can make another one due.
    until("no snapshot is due", || {
        replica.status().log_bytes_since_snapshot < 10_000
    })
    .await;
    let status = replica.status();
    assert!(status.log_bytes_since_snapshot < 10_000, "{status:?}");
    assert!(
        status.log_last > status.log_first,
        "some entries are kept: {status:?}"
    );
    replica.shutdown().await;
    let replica = server.open().await;
    assert_eq!(replica.state().index, Index(100));
    replica.shutdown().await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn large_state_is_saved_only_after_as_much_log() {
    let mut server = Server::new();
    server.config.disk.snapshot_log_bytes = 10_000;
    server.config.disk.retention_interval = Duration::from_millis(10);
    let replica = server.open().await;
    for n in 0..1_000 {
        let put = put(&n.to_string(), None);
        replica.propose(put).await.unwrap();
    }
    // Saves the state.
    replica.shutdown().await;
    let replica = server.open().await;
    let saved = replica.status().snapshot;
    while replica.status().log_bytes_since_snapshot < 15_000 {
        publish_one(&replica, "a").await;
    }
    tokio::time::sleep(10 * server.config.disk.retention_interval).await;
    assert_eq!(replica.status().snapshot, saved);
    let publish = async {
        while replica.status().snapshot == saved {
            publish_one(&replica, "a").await;
        }
    };
    timeout(Duration::from_secs(60), publish).await.unwrap();
    replica.shutdown().await;
}

#[tokio::test]
async fn retention_removes_expired_frames() {
    let mut server = Server::new();
    let retention = RetentionSettings {
        age_s: 60,
        bytes: 0,
        frames: 0,
    };
    server.config.settings = Some(Settings {
        retention,
        ..Settings::default()
    });
    server.config.disk.retention_interval = Duration::from_millis(10);
    let replica = server.open().await;
    for n in 0..5 {
        publish_one(&replica, &format!("old{n}")).await;
    }
    server.pass_seconds(30);
    assert_eq!(publish_one(&replica, "middle").await, Index(6));
    assert_eq!(replica.state().oldest, Index(1));
    server.pass_seconds(31);
    until("sealed", || replica.status().history_segments == 2).await;
    assert_eq!(publish_one(&replica, "young").await, Index(7));
    assert_eq!(
        replica.state().oldest,
        Index(1),
        "\"middle\" is not expired yet"
    );
    server.pass_seconds(30);
    until("dropped", || replica.state().oldest == Index(7)).await;
    until("gone", || replica.status().frames_oldest == Index(7)).await;
    replica.shutdown().await;
    assert_eq!(frames(&server.config.data_dir), [(7, "young".to_owned())]);

    let replica = server.open().await;
    assert_eq!(
        (replica.state().oldest, replica.state().index),
        (Index(7), Index(7))
    );
    assert_eq!(publish_one(&replica, "next").await, Index(8));
    replica.shutdown().await;
}

#[tokio::test]
async fn segment_boundaries_are_identical_after_replay() {
    let mut server = Server::new();
    let settings = Settings {
        segment_bytes: 2_000,
        ..Settings::default()
    };
    server.config.settings = Some(settings);
    let replica = server.open().await;
    for n in 0..40 {
        publish_one(&replica, &n.to_string()).await;
    }
    let segments = replica.status().history_segments;
    assert!(segments > 3, "{segments}");
    let names = |server: &Server| {
        let mut names: Vec<_> = std::fs::read_dir(server.config.data_dir.join("history"))
            .unwrap()
            .map(|file| file.unwrap().file_name())
            .collect();
        names.sort();
        names
    };
    let before = names(&server);
    drop(replica);
    crate::replica::restart::wait_until_free(&server).await;
    // The whole log is applied again, with the same segment boundaries.
    let replica = server.open().await;
    assert_eq!(names(&server), before);
    replica.shutdown().await;
}

#[tokio::test]
async fn chain_of_digests_covers_sealed_segments_and_survives_retention() {
    let mut server = Server::new();
    let retention = RetentionSettings {
        age_s: 60,
        bytes: 0,
        frames: 0,
    };
    server.config.settings = Some(Settings {
        segment_bytes: 2_000,
        retention,
        ..Settings::default()
    });
    server.config.disk.retention_interval = Duration::from_millis(10);
    let replica = server.open().await;
    for n in 0..40 {
        publish_one(&replica, &n.to_string()).await;
    }
    // One link for each sealed segment, and one before the first.
    let links = |replica: &Replica| {
        let chain = HistoryChain::of(&replica.state());
        chain.map_or(Vec::new(), |chain| chain.links)
    };
    until("covered", || {
        links(&replica).len() == replica.status().history_segments
    })
    .await;
    let before = links(&replica);
    let history = replica.broker().history();
    let timeline = replica.state().timeline.unwrap();
    let mut expected = HistoryChain::start(timeline, Index(1));
    for pair in before.windows(2) {
        assert_eq!(pair[0].chain, expected);
        let mut lines = LinesHasher::new(pair[0].index.next(), pair[1].index);
        let digest = loop {
            if let Some(digest) = lines.read(&*history, 500).unwrap() {
                break digest;
            }
        };
        expected = HistoryChain::next(&expected, &digest);
    }
    assert_eq!(before.last().unwrap().chain, expected);

    // The remaining frames before 41 are in the active segment, which these ones keep.
    let sealed_to = before.last().unwrap().index;
    server.pass_seconds(30);
    publish_one(&replica, "young").await;
    server.pass_seconds(31);
    until("removed", || replica.state().oldest == sealed_to.next()).await;
    let link = |at: usize| links(&replica).get(at).map(|link| link.index);
    until("covered", || link(1) == Some(Index(41))).await;
    assert_eq!(links(&replica)[0], *before.last().unwrap());
    drop(history);
    replica.shutdown().await;
    let replica = server.open().await;
    for n in 41..80 {
        publish_one(&replica, &n.to_string()).await;
    }
    until("continued", || links(&replica).len() > 2).await;
    assert_eq!(links(&replica)[0], *before.last().unwrap());
    assert_eq!(HistoryChain::of(&replica.state()).unwrap().first, Index(1));
    replica.shutdown().await;
}
