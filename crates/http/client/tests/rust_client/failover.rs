//! Clusters in which some servers are down, behind, or belong to another cluster.

use std::time::Duration;

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use http::{HeaderMap, Method};
use tidings_client::{
    Client, ClientConfig, ClientError, EventStream, From, PassedRequest, PublishStreamConfig,
    PutOptions, SenderNumbers, StreamEvent, StreamRequest,
};
use tidings_encoding::Index;

use crate::scripted::{
    Exchange, Scene, ScriptedAgent, client_of, config_of, frame, in_time, json, progress, respond,
    scene, stream_of, transaction, unused_address, with_growing_limit,
};

fn error_body(code: &str) -> String {
    format!(r#"{{"Error":{{"Code":"{code}","Message":"test"}}}}"#)
}

fn ok(body: &str) -> Scene {
    respond(json("200 OK", "", body))
}

fn unavailable(code: &str) -> Scene {
    respond(json("503 Service Unavailable", "", &error_body(code)))
}

fn from(from: From) -> StreamRequest {
    StreamRequest {
        from,
        ..StreamRequest::default()
    }
}

/// Reads `count` frames. Returns their indexes, and descriptions of gaps, resets and errors.
async fn frames(stream: &mut EventStream, count: usize) -> (Vec<u64>, Vec<String>) {
    let (mut indexes, mut notices) = (Vec::new(), Vec::new());
    while indexes.len() < count {
        match in_time(stream.next())
            .await
            .expect("the stream ended")
            .unwrap()
        {
            StreamEvent::Frame(line) => indexes.push(line.index().get()),
            StreamEvent::Progress(_) | StreamEvent::Connected => {}
            StreamEvent::Reconnecting { error, .. } => notices.push(error.to_string()),
            other => notices.push(format!("{other:?}")),
        }
    }
    (indexes, notices)
}

#[tokio::test]
async fn publish_switches_servers_and_keeps_the_id() {
    let disconnecting = ScriptedAgent::start(vec![scene(|mut exchange: Exchange| async move {
        exchange.body().await;
    })])
    .await;
    let without_leader = ScriptedAgent::start(vec![unavailable("no_leader")]).await;
    let working = ScriptedAgent::start(vec![ok(r#"{"Index":7}"#), ok(r#"{"Index":8}"#)]).await;
    let client = client_of(&[
        &disconnecting.address,
        &without_leader.address,
        &working.address,
    ]);
    let published = in_time(client.publish(&transaction("a"))).await.unwrap();
    assert_eq!(published.index, Index(7));
    assert_eq!(disconnecting.bodies(), working.bodies());
    assert_eq!(without_leader.bodies(), working.bodies());
    // The client keeps the working server.
    in_time(client.publish(&transaction("b"))).await.unwrap();
    assert!(client.address().ends_with(&working.address));
}

#[tokio::test]
async fn error_lists_the_failure_of_each_address() {
    let unused = unused_address().await;
    let stopping = ScriptedAgent::start(vec![unavailable("stopping")]).await;
    let client = client_of(&[&unused, &stopping.address]);
    let error = in_time(client.state_get("T", "k", None)).await.unwrap_err();
    let text = error.to_string();
    assert!(
        text.contains(&format!("http://{unused}: cannot connect")),
        "{text}"
    );
    assert!(
        text.contains(&format!(
            "http://{}: the agent rejected the request",
            stopping.address
        )),
        "{text}"
    );
    assert!(matches!(error, ClientError::NoServer { .. }));
    assert_eq!(error.code(), Some("stopping"));
}

#[tokio::test]
async fn abandoned_publish_lists_all_tried_servers() {
    let (one, two) = (unused_address().await, unused_address().await);
    with_growing_limit(Duration::from_millis(200), async |retry_time: Duration| {
        let client = Client::new(ClientConfig {
            retry_time,
            ..config_of(&[&one, &two])
        })
        .unwrap();
        let error = in_time(client.publish(&transaction("a")))
            .await
            .unwrap_err();
        let ClientError::GaveUp { last, .. } = &error else {
            panic!("unexpected {error:?}");
        };
        let ClientError::NoServer { tried, .. } = &**last else {
            return false;
        };
        // No source, so that an error chain has each address once.
        assert!(std::error::Error::source(&**last).is_none());
        tried.iter().count() == 2
            && last
                .to_string()
                .contains(&format!("{two}: cannot connect: "))
    })
    .await;
}

#[tokio::test]
async fn put_switches_servers_only_if_certainly_not_executed() {
    let payload = serde_json::value::RawValue::from_string("{}".to_owned()).unwrap();
    let options = PutOptions {
        compare_and_set: Some(Index(3)),
        ..PutOptions::default()
    };
    let working = ScriptedAgent::start(vec![ok(r#"{"Index":4}"#), ok(r#"{"Index":5}"#)]).await;
    for certain in ["no_leader", "stopping"] {
        let first = ScriptedAgent::start(vec![unavailable(certain)]).await;
        let client = client_of(&[&first.address, &working.address]);
        in_time(client.state_put("T", "k", &payload, &options))
            .await
            .unwrap();
    }
    assert_eq!(working.requests()[0], "PUT /v1/state/T/k?cas=3");
    let unknown = ScriptedAgent::start(vec![unavailable("outcome_unknown")]).await;
    let disconnecting = ScriptedAgent::start(vec![scene(|mut exchange: Exchange| async move {
        exchange.body().await;
    })])
    .await;
    for first in [&unknown, &disconnecting] {
        let client = client_of(&[&first.address, &working.address]);
        let put = client.state_put("T", "k", &payload, &options);
        assert!(in_time(put).await.unwrap_err().is_transient());
        assert_eq!(
            working.requests().len(),
            2,
            "no other server got the request"
        );
    }
}

/// While a cluster changes to TLS, some servers still accept requests without it.
#[tokio::test]
async fn forwarded_request_avoids_a_server_that_requires_tls() {
    let bad_request = |code| respond(json("400 Bad Request", "", &error_body(code)));
    let encrypted = ScriptedAgent::start(vec![bad_request("https_required")]).await;
    let plain = ScriptedAgent::start(vec![bad_request("field_text")]).await;
    let client = client_of(&[&encrypted.address, &plain.address]);
    let request = PassedRequest {
        method: Method::POST,
        target: "/v1/events".to_owned(),
        headers: HeaderMap::new(),
        body: Bytes::new(),
        extra: Duration::ZERO,
    };
    let answer = in_time(client.pass(&request)).await.unwrap();
    assert_eq!(answer.status(), 400);
    let body: Vec<Bytes> = in_time(answer.into_body().try_collect()).await.unwrap();
    assert_eq!(body.concat(), error_body("field_text").as_bytes());
}

#[tokio::test]
async fn stream_resumes_at_another_server_after_last_frame() {
    let one =
        ScriptedAgent::start(vec![stream_of("A", vec![frame(5), frame(6), progress(8)])]).await;
    let two = ScriptedAgent::start(vec![stream_of("A", vec![frame(9), frame(10)])]).await;
    let client = client_of(&[&one.address, &two.address]);
    let mut stream = client.stream(from(From::Index(Index(5))));
    let (indexes, _) = frames(&mut stream, 4).await;
    assert_eq!(indexes, [5, 6, 9, 10]);
    assert!(
        two.requests()[0].ends_with("&index=9"),
        "{:?}",
        two.requests()
    );
}

#[tokio::test]
async fn stream_leaves_a_server_that_is_behind() {
    let one = ScriptedAgent::start(vec![stream_of("A", vec![frame(5)])]).await;
    let behind = ScriptedAgent::start(vec![
        respond(json("409 Conflict", "", &error_body("index_ahead"))),
        stream_of("A", vec![]),
    ])
    .await;
    let up_to_date = ScriptedAgent::start(vec![stream_of("A", vec![frame(6)])]).await;
    let client = client_of(&[&one.address, &behind.address, &up_to_date.address]);
    let mut stream = client.stream(from(From::Index(Index(5))));
    let (indexes, notices) = frames(&mut stream, 2).await;
    assert_eq!(indexes, [5, 6]);
    assert!(
        notices.iter().any(|text| text.contains("index_ahead")),
        "{notices:?}"
    );
    assert!(
        behind.requests()[1].ends_with("&from=now"),
        "only to learn its timeline"
    );
}

#[tokio::test]
async fn server_of_another_cluster_does_not_reset_a_stream() {
    let one = ScriptedAgent::start(vec![stream_of("A", vec![frame(5)])]).await;
    let foreign = ScriptedAgent::start(vec![stream_of("B", vec![frame(6)])]).await;
    let same = ScriptedAgent::start(vec![stream_of("A", vec![frame(6)])]).await;
    let client = client_of(&[&one.address, &foreign.address, &same.address]);
    let mut stream = client.stream(from(From::Index(Index(5))));
    let (indexes, notices) = frames(&mut stream, 2).await;
    assert_eq!(indexes, [5, 6]);
    assert!(
        notices
            .iter()
            .any(|text| text.contains("the timeline was reset")),
        "{notices:?}"
    );
    assert_eq!(stream.timeline(), Some("A"));
}

#[tokio::test]
async fn reset_is_reported_when_all_servers_have_new_timeline() {
    let one = ScriptedAgent::start(vec![
        stream_of("A", vec![frame(5)]),
        stream_of("B", vec![]),
        stream_of("B", vec![frame(1)]),
    ])
    .await;
    let two =
        ScriptedAgent::start(vec![stream_of("B", vec![]), stream_of("B", vec![frame(1)])]).await;
    let client = client_of(&[&one.address, &two.address]);
    let mut stream = client.stream(from(From::Index(Index(5))));
    let (indexes, notices) = frames(&mut stream, 2).await;
    assert_eq!(indexes, [5, 1]);
    assert!(
        notices.iter().any(|text| text.starts_with("Reset")),
        "{notices:?}"
    );
    assert_eq!(stream.timeline(), Some("B"));
}

#[tokio::test]
async fn pipeline_switches_servers_and_continues_its_sequence_numbers() {
    let one = ScriptedAgent::start(vec![scene(|mut exchange: Exchange| async move {
        exchange.open().await;
        exchange.body_line().await;
        exchange.body_line().await;
        exchange.chunk("{\"Index\":1}\n").await;
    })])
    .await;
    let two = ScriptedAgent::start(vec![scene(|mut exchange: Exchange| async move {
        exchange.open().await;
        let mut index = 2;
        while exchange.body_line().await.is_some() {
            let line = format!("{{\"Index\":{index},\"Duplicate\":{}}}\n", index == 2);
            exchange.chunk(&line).await;
            index += 1;
        }
        exchange.finish().await;
    })])
    .await;
    let client = client_of(&[&one.address, &two.address]);
    let (sender, mut acknowledgements) = client.publish_stream(PublishStreamConfig {
        sender: Some(SenderNumbers {
            id: "01K0000000000000000000000A".to_owned(),
            epoch: 3,
            first: 11,
        }),
        ..PublishStreamConfig::default()
    });
    for key in ["a", "b", "c"] {
        sender.send(transaction(key)).await.unwrap();
    }
    drop(sender);
    let mut indexes = Vec::new();
    while let Some(answer) = in_time(acknowledgements.next()).await {
        let published = answer.unwrap().outcome.unwrap();
        indexes.push((published.index.get(), published.duplicate));
    }
    assert_eq!(indexes, [(1, false), (2, true), (3, false)]);
    assert!(
        one.head(0)
            .contains("x-tidings-sender: 01k0000000000000000000000a 3 11\r")
    );
    assert!(
        two.head(0)
            .contains("x-tidings-sender: 01k0000000000000000000000a 3 12\r")
    );
}

#[tokio::test]
async fn discovered_server_replaces_the_configured_one() {
    let two = ScriptedAgent::start(vec![stream_of("A", vec![frame(6)])]).await;
    let list = format!(
        r#"{{"Servers":[{{"Name":"a","Http":""}},{{"Name":"b","Http":"{}"}}],"Leader":"a"}}"#,
        two.address
    );
    let (listed, was_listed) = tokio::sync::oneshot::channel();
    let one = ScriptedAgent::start(vec![
        scene(|mut exchange: Exchange| async move {
            exchange.open_with("X-Tidings-Timeline: A\r\n").await;
            exchange.chunk(&frame(5)).await;
            // Disconnects after the client has requested the list.
            let _ = was_listed.await;
        }),
        scene(move |mut exchange: Exchange| async move {
            exchange.write(json("200 OK", "", &list).as_bytes()).await;
            exchange.hang().await;
            let _ = listed.send(());
        }),
    ])
    .await;
    let client = Client::new(ClientConfig {
        learn_servers_every: Some(Duration::from_secs(60)),
        ..config_of(&[&one.address])
    })
    .unwrap();
    let mut stream = client.stream(from(From::Index(Index(5))));
    assert_eq!(frames(&mut stream, 2).await.0, [5, 6]);
    assert_eq!(one.requests()[1], "GET /v1/addresses");
}

#[tokio::test]
async fn servers_of_earlier_versions_are_discovered_too() {
    let two = ScriptedAgent::start(vec![stream_of("A", vec![frame(6)])]).await;
    let list = format!(r#"{{"Servers":[{{"Http":"{}"}}]}}"#, two.address);
    let (listed, was_listed) = tokio::sync::oneshot::channel();
    let one = ScriptedAgent::start(vec![
        scene(|mut exchange: Exchange| async move {
            exchange.open_with("X-Tidings-Timeline: A\r\n").await;
            exchange.chunk(&frame(5)).await;
            let _ = was_listed.await;
        }),
        scene(|mut exchange: Exchange| async move {
            let unknown = json("404 Not Found", "", "{}");
            exchange.write(unknown.as_bytes()).await;
        }),
        scene(move |mut exchange: Exchange| async move {
            exchange.write(json("200 OK", "", &list).as_bytes()).await;
            exchange.hang().await;
            let _ = listed.send(());
        }),
    ])
    .await;
    let client = Client::new(ClientConfig {
        learn_servers_every: Some(Duration::from_secs(60)),
        ..config_of(&[&one.address])
    })
    .unwrap();
    let mut stream = client.stream(from(From::Index(Index(5))));
    assert_eq!(frames(&mut stream, 2).await.0, [5, 6]);
    assert_eq!(one.requests()[2], "GET /v1/servers");
}

#[tokio::test]
async fn forwarded_history_request_waits_for_a_busy_server_but_not_for_a_silent_one() {
    let long = Duration::from_secs(300);
    tokio::join!(
        forward_to_busy_and_silent_servers("/v1/history/rates", Duration::ZERO),
        forward_to_busy_and_silent_servers("/v1/history/count", long),
        forward_to_busy_and_silent_servers("/v1/state/Job?at=7", long),
    );
}

async fn forward_to_busy_and_silent_servers(target: &str, extra: Duration) {
    with_growing_limit(Duration::from_millis(1_500), async |limit: Duration| {
        only_silent_server_times_out(target, extra, limit).await
    })
    .await;
}

async fn only_silent_server_times_out(target: &str, extra: Duration, limit: Duration) -> bool {
    let config = || ClientConfig {
        request_timeout: limit,
        ..ClientConfig::default()
    };
    let request = tidings_client::PassedRequest {
        method: Method::GET,
        target: target.to_owned(),
        headers: HeaderMap::new(),
        body: Bytes::new(),
        extra,
    };
    let ok = || json("200 OK", "", "{}");
    let late = || {
        scene(move |mut exchange| async move {
            tokio::time::sleep(limit * 3 / 2).await;
            exchange.write(ok().as_bytes()).await;
        })
    };
    let health_checks = (0..30).map(|_| respond(ok()));
    let scenes = std::iter::once(late()).chain(health_checks).collect();
    let busy = ScriptedAgent::start_with(config(), scenes).await;
    let silent = ScriptedAgent::start_with(config(), vec![late(), late()]).await;
    let (of_busy, of_silent) =
        tokio::join!(busy.client.pass(&request), silent.client.pass(&request));
    of_busy.is_ok_and(|answer| answer.status() == 200)
        && matches!(of_silent, Err(ClientError::TimedOut { .. }))
}
