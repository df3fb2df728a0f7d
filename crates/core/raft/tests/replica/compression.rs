use tidings_raft::{LogCompression, ReadOnlyTimeline};
use tidings_store::{RaftLog, RaftLogConfig};
use tidings_timeline::CommandGroup;

use crate::{
    restart::wait_until_free,
    server::{Server, add_event, frames},
};

const EVENTS: usize = 500;

/// Starts the server, publishes one large entry, and ends the server without a snapshot. Returns the entry's size.
async fn publish_and_crash(server: &Server) -> u64 {
    let replica = server.open().await;
    let mut group = CommandGroup::new();
    (0..EVENTS).for_each(|n| add_event(&mut group, &format!("k{n}"), None));
    let bytes = group.bytes_len() as u64;
    replica.propose(group).await.unwrap();
    drop(replica);
    wait_until_free(server).await;
    bytes
}

/// Size of the log's records on disk.
fn log_bytes(server: &Server) -> u64 {
    let dir = server.config.data_dir.join("raft");
    RaftLog::open(&dir, RaftLogConfig::default())
        .unwrap()
        .1
        .bytes
}

fn format(server: &Server) -> String {
    std::fs::read_to_string(server.config.data_dir.join("format")).unwrap()
}

#[tokio::test]
async fn g2_compressed_log_is_applied_after_a_crash() {
    let server = Server::new();
    let bytes = publish_and_crash(&server).await;
    assert_eq!(format(&server), "tidings data 2\n");
    assert!(log_bytes(&server) < bytes / 2);

    let (read_only, lock) = ReadOnlyTimeline::open(server.config.clone()).unwrap();
    assert_eq!(read_only.state().index.get(), EVENTS as u64);
    drop(lock);

    let replica = server.open().await;
    // Otherwise the next snapshot would come too late to limit the time of a start.
    assert!(replica.status().log_bytes_since_snapshot >= bytes);
    replica.shutdown().await;
    let expected = (0..EVENTS).map(|n| (n as u64 + 1, format!("k{n}")));
    assert_eq!(frames(&server.config.data_dir), Vec::from_iter(expected));
}

#[tokio::test]
async fn existing_log_keeps_its_format_until_compression_is_requested() {
    let mut server = Server::new();
    let starts = [
        (LogCompression::None, 1, false),
        (LogCompression::Auto, 1, false),
        (LogCompression::Lz4, 2, true),
        (LogCompression::Auto, 2, true),
        (LogCompression::None, 2, false),
    ];
    let mut before = 0;
    for (setting, version, compresses) in starts {
        server.config.disk.log_compression = setting;
        let bytes = publish_and_crash(&server).await;
        assert_eq!(format(&server), format!("tidings data {version}\n"));
        let after = log_bytes(&server);
        assert_eq!(after - before < bytes, compresses, "{setting:?}");
        before = after;
    }
    server.open().await.shutdown().await;
    assert_eq!(frames(&server.config.data_dir).len(), starts.len() * EVENTS);
}
