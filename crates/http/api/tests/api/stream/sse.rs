use std::time::Duration;

use crate::support::{Connection, Server, metric};

const SSE: (&str, &str) = ("accept", "text/event-stream");

/// The ID and data of the next messages.
async fn messages(connection: &mut Connection, count: usize) -> Vec<(Option<u64>, String)> {
    let mut found = Vec::new();
    while found.len() < count {
        let chunk = connection.chunk().await.unwrap();
        let text = String::from_utf8(chunk).unwrap();
        assert!(text.ends_with("\n\n"));
        for message in text
            .split_terminator("\n\n")
            .filter(|message| !message.starts_with(':'))
        {
            let mut id = None;
            let mut data = None;
            for line in message.lines() {
                match line.split_once(": ").unwrap() {
                    ("id", text) => id = Some(text.parse().unwrap()),
                    ("data", text) => data = Some(text.to_owned()),
                    other => panic!("{other:?}"),
                }
            }
            found.push((id, data.unwrap()));
        }
    }
    assert_eq!(found.len(), count);
    found
}

#[tokio::test]
async fn messages_have_index_and_line_and_heartbeats_are_comments() {
    let server = Server::with(|config| config.stream.heartbeat = Duration::from_millis(30)).await;
    server.timeline.publish_many("Job", 2);
    let mut connection = Connection::connect(server.addr).await;
    let accept = ("accept", "text/html, text/event-stream;q=0.9");
    connection
        .send_head("GET", "/v1/event/stream", &[accept], None)
        .await;
    let head = connection.head().await;
    assert_eq!(head.header("content-type"), Some("text/event-stream"));
    assert_eq!(head.header("cache-control"), Some("no-cache"));
    assert_eq!(connection.chunk().await.unwrap(), b": \nid: 0\n\n");
    let found = messages(&mut connection, 2).await;
    assert_eq!(found[0].0, Some(1));
    assert!(
        found[0]
            .1
            .starts_with(r#"{"Index":1,"Events":[{"Index":1,"Topic":"Job""#)
    );
    assert_eq!(found[1].0, Some(2));
    assert_eq!(connection.chunk().await.unwrap(), b": \n\n");
}

#[tokio::test]
async fn temporary_error_lets_an_event_source_connect_again() {
    let server = Server::with(|config| config.stream.streams_max = 0).await;
    let plain = server.request("GET", "/v1/event/stream", &[SSE], b"").await;
    assert_eq!(
        (plain.status, plain.header("retry-after")),
        (503, Some("1"))
    );
    assert!(plain.text().contains("stream.streams_max"));

    let before = metric(&server, "tidings_http_errors_total{class=\"5xx\"}").await;
    let event_source = [SSE, ("cache-control", "no-cache")];
    let response = server
        .request("GET", "/v1/event/stream", &event_source, b"")
        .await;
    assert_eq!(response.status, 200);
    assert_eq!(response.header("content-type"), Some("text/event-stream"));
    let text = response.text();
    assert!(text.starts_with(": 503 0 streams are open"), "{text}");
    assert!(text.ends_with("\nretry: 1000\n\n"), "{text}");
    let after = metric(&server, "tidings_http_errors_total{class=\"5xx\"}").await;
    assert_eq!(after, before + 1);

    // A permanent error keeps its status, which ends the EventSource.
    let invalid = "/v1/event/stream?index=x";
    let response = server.request("GET", invalid, &event_source, b"").await;
    assert_eq!(response.status, 400);
}

#[tokio::test]
async fn last_event_id_overrides_every_other_start() {
    let server = Server::start().await;
    server.timeline.publish_many("Job", 5);
    for query in [
        "",
        "?index=1",
        "?last_index=1",
        "?from=beginning",
        "?from=now",
        "?from=snapshot",
    ] {
        let target = format!("/v1/event/stream{query}");
        let mut connection = server.follow(&target, &[SSE, ("last-event-id", "3")]).await;
        let ids: Vec<_> = messages(&mut connection, 2)
            .await
            .into_iter()
            .map(|message| message.0)
            .collect();
        assert_eq!(ids, [Some(4), Some(5)], "{query}");
    }
    let response = server
        .request(
            "GET",
            "/v1/event/stream",
            &[SSE, ("last-event-id", "x")],
            b"",
        )
        .await;
    assert_eq!(response.status, 400);
    // Other streams ignore the header.
    let mut connection = server
        .follow("/v1/event/stream?index=5", &[("last-event-id", "1")])
        .await;
    assert_eq!(connection.indexes(1).await, [5]);
}

#[tokio::test]
async fn late_resume_after_a_snapshot_repeats_the_snapshot() {
    let server = Server::start().await;
    server
        .request("PUT", "/v1/state/Volume/a", &[], b"{}")
        .await;
    server.timeline.publish_many("Job", 5);
    server.timeline.retain(5);
    let target = "/v1/event/stream?from=snapshot&strict=true";
    let mut connection = server.follow(target, &[SSE, ("last-event-id", "2")]).await;
    let found = messages(&mut connection, 2).await;
    // Only the end of the snapshot has an ID. So a client that loses the connection before it gets the snapshot again.
    assert_eq!((found[0].0, found[1].0), (None, Some(6)));
    assert!(found[0].1.starts_with(r#"{"Index":1,"#));
    assert_eq!(
        found[1].1,
        r#"{"Index":6,"Events":[],"Marker":"SnapshotEnd"}"#
    );
    let late = server
        .request(
            "GET",
            "/v1/event/stream?strict=1",
            &[SSE, ("last-event-id", "2")],
            b"",
        )
        .await;
    assert_eq!(late.status, 410);
}

#[tokio::test]
async fn only_last_cloudevent_of_a_frame_has_an_id() {
    let server = Server::start().await;
    server
        .timeline
        .publish(r#"{"Events":[{"Topic":"Job","Type":"A"},{"Topic":"Node","Type":"B"}]}"#);
    let mut connection = server
        .follow("/v1/event/stream?index=1&format=cloudevents", &[SSE])
        .await;
    let found = messages(&mut connection, 2).await;
    assert_eq!((found[0].0, found[1].0), (None, Some(1)));
}

#[tokio::test]
async fn stream_begins_with_the_id_after_which_a_browser_resumes() {
    let server = Server::with(|config| config.stream.backlog_frames = 2).await;
    server.timeline.publish_many("Job", 5);
    for (query, first) in [
        ("from=now", ": \nid: 5\n\n"),
        ("from=now&format=cloudevents", ": \nid: 5\n\n"),
        ("from=now&format=gluster", ": \nid: 5\n\n"),
        (
            "from=now&progress=true",
            "id: 5\ndata: {\"Index\":5,\"Events\":[]}\n\n",
        ),
        ("", ": \nid: 3\n\n"),
        ("index=99", ": \nid: 4\n\n"),
        ("from=snapshot", ": \n\n"),
    ] {
        let target = format!("/v1/event/stream?topic=None&{query}");
        let mut connection = server.follow(&target, &[SSE]).await;
        let chunk = String::from_utf8(connection.chunk().await.unwrap()).unwrap();
        assert_eq!(chunk, first, "{query}");
    }
}
