//! Readers of frames that are only in an archive which fails or stalls.

use std::sync::atomic::Ordering;

use futures_util::StreamExt as _;
use serde_json::{Value, json};
use tidings_timeline::{ArchiveFailure, BrokerConfig};

use crate::memory_timeline::MemoryTimeline;
use crate::support::{Connection, Server, eventually};

const OBJECT: &str = "s3://events/1.ndjson.zst";

/// Ends the stall also when a test fails, because the runtime waits for its threads.
struct Stall(MemoryTimeline);

impl Drop for Stall {
    fn drop(&mut self) {
        (self.0.history().is_archive_stalled).store(false, Ordering::SeqCst);
    }
}

/// Frame 1 has the topic `Backup`. Frames 1 to 5 are archived, and 6 to 10 are local.
async fn server() -> Server {
    let broker = BrokerConfig {
        ring_bytes: 1,
        ..BrokerConfig::default()
    };
    let server = Server::on(MemoryTimeline::with_broker(broker), |_| {}).await;
    (server.timeline).publish(r#"{"Topic":"Backup","Type":"Done","Time":"2026-12-01T00:00:00Z"}"#);
    server.timeline.publish_many("Job", 9);
    (server.timeline.history().oldest_local).store(6, Ordering::SeqCst);
    server
}

fn stall(server: &Server) -> Stall {
    (server.timeline.history().is_archive_stalled).store(true, Ordering::SeqCst);
    Stall(server.timeline.clone())
}

async fn await_stalled_reads(server: &Server, count: usize) {
    let stalled = || {
        server
            .timeline
            .history()
            .stalled_reads
            .load(Ordering::SeqCst)
    };
    eventually("reads wait for the archive", async || stalled() == count).await;
}

#[tokio::test]
async fn questions_and_streams_name_the_unreadable_object() {
    let server = server().await;
    for (failure, status, code) in [
        (ArchiveFailure::Unreachable, 503, "archive_unavailable"),
        (ArchiveFailure::Missing, 500, "archive_damaged"),
        (ArchiveFailure::Damaged, 500, "archive_damaged"),
    ] {
        *server.timeline.history().archive_failure.lock().unwrap() = Some(failure);
        let check = |json: &str| {
            let error = &serde_json::from_str::<Value>(json).unwrap()["Error"];
            let is_named = error["Message"]
                .as_str()
                .is_some_and(|it| it.contains(OBJECT));
            assert!(error["Code"] == code && is_named, "{json}");
        };
        for target in [
            "/v1/history",
            "/v1/history/count",
            "/v1/history/facets?by=topic",
        ] {
            let response = server.get(target).await;
            assert_eq!(response.status, status, "{target}");
            check(response.text());
        }

        let mut lines = server.follow("/v1/event/stream?index=1", &[]).await;
        check(&lines.lines(3).await[2]);
        assert!(lines.is_truncated().await);

        let url = format!("ws://{}/v1/events?index=1", server.addr);
        let (socket, _) = tokio_tungstenite::connect_async(url).await.unwrap();
        let messages: Vec<_> = socket.take(3).map(Result::unwrap).collect().await;
        check(messages[1].to_text().unwrap());
        assert!(messages[2].is_close());
    }
}

#[tokio::test]
async fn stalled_archive_delays_no_reader_of_local_frames() {
    let server = server().await;
    let stall = stall(&server);
    let mut replays = Vec::new();
    for _ in 0..20 {
        replays.push(
            server
                .follow("/v1/event/stream?index=1&search=job", &[])
                .await,
        );
    }
    await_stalled_reads(&server, 16).await;
    let mut questions = Vec::new();
    for _ in 0..16 {
        let mut connection = Connection::connect(server.addr).await;
        connection
            .send_head("GET", "/v1/history/count", &[], None)
            .await;
        questions.push(connection);
    }
    await_stalled_reads(&server, 32).await;
    assert_eq!(
        server.get("/v1/history/count").await.code(),
        "archive_unavailable"
    );

    assert_eq!(server.get("/v1/history?after=5").await.status, 200);
    assert_eq!(
        server.get("/v1/history?after=5&timeout=1m").await.status,
        200
    );
    let mut recent = server
        .follow("/v1/event/stream?index=6&search=job", &[])
        .await;
    assert_eq!(recent.indexes(5).await, [6, 7, 8, 9, 10]);

    drop(stall);
    for mut replay in replays {
        assert_eq!(replay.indexes(9).await, Vec::from_iter(2..=10));
    }
    for mut question in questions {
        assert_eq!(question.response().await.status, 200);
    }
}

#[tokio::test]
async fn counter_finds_its_last_event_in_a_stalled_archive_without_delaying_metrics() {
    let server = server().await;
    assert_eq!(server.get("/v1/metrics").await.status, 200);
    let stall = stall(&server);
    crate::counters::add(&server, "", "backups", json!({ "Search": "topic:backup" })).await;
    eventually("the counter searches the archive", async || {
        assert_eq!(server.get("/v1/metrics").await.status, 200);
        server
            .timeline
            .history()
            .stalled_reads
            .load(Ordering::SeqCst)
            == 1
    })
    .await;
    drop(stall);
    eventually("the counter has its last event", async || {
        let counter = server.get("/v1/counters/backups").await.json();
        counter["LastEvent"] == "2026-12-01T00:00:00.000000Z"
    })
    .await;
}

#[tokio::test]
async fn counting_that_falls_behind_waits_for_the_archive_and_skips_nothing() {
    let server = server().await;
    let total = async |name| crate::support::metric(&server, name).await;
    assert_eq!(total("tidings_events_lag_frames").await, 0);
    let stall = stall(&server);
    server.timeline.publish_many("Job", 4);
    (server.timeline.history().oldest_local).store(14, Ordering::SeqCst);
    assert_eq!(total("tidings_events_lag_frames").await, 4);
    drop(stall);
    eventually("all frames are counted", async || {
        total("tidings_events_lag_frames").await == 0
    })
    .await;
    assert_eq!(total("tidings_events_frames_missed_total").await, 0);
}
