//! Events published through a relay reach the timeline exactly once and in order.

use serde_json::value::RawValue;
use tidings_client::{
    ListRequest, PublishStreamConfig, PutOptions, StreamEvent, StreamRequest, Transaction,
};
use tidings_encoding::{Index, Limits};

use crate::support::{
    Agent, Proxy, Server, event, in_time, publish, spool_dir, transaction, wait_until,
};

fn numbered(count: usize) -> Vec<String> {
    (1..=count).map(|number| format!("k{number}")).collect()
}

/// Publishes an event and returns its index. Repeats it with the same ID while the server is so slow that the spool
/// acknowledges it.
async fn publish_for_index(agent: &Agent, key: &str) -> Index {
    let transaction = transaction(key);
    in_time(async {
        loop {
            let published = agent.client.publish(&transaction).await.unwrap();
            if !published.spooled {
                return published.index;
            }
        }
    })
    .await
}

#[tokio::test]
async fn publish_through_relay_returns_the_timeline_index() {
    let server = Server::start().await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::patient(&spool, &[server.address]).await;
    for index in 1..=3 {
        let published = publish(&agent.client, &format!("k{index}")).await;
        assert_eq!((published.index, published.spooled), (Index(index), false));
    }
    // The timeline recognizes an `Id` regardless of the agent.
    let again = transaction("same");
    assert!(!agent.client.publish(&again).await.unwrap().duplicate);
    let repeat = server.client.publish(&again).await.unwrap();
    assert_eq!((repeat.index, repeat.duplicate), (Index(4), true));
    assert_eq!(agent.status_value("/Spool/Forwarded").await, 4);
    assert_eq!(agent.status_value("/Spool/Bytes").await, 0);
    agent.stop().await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn g5_spooled_events_reach_the_timeline_once_in_order() {
    let server = Server::start().await;
    let proxy = Proxy::to(server.address).await;
    proxy.down();
    let spool = tempfile::tempdir().unwrap();
    for round in 0..3 {
        // The spool also survives restarts.
        let agent = Agent::start(&spool, &[proxy.address]).await;
        for key in round * 5 + 1..=round * 5 + 5 {
            assert!(publish(&agent.client, &format!("k{key}")).await.spooled);
        }
        assert_eq!(
            agent.status_value("/Spool/Transactions").await,
            (round + 1) * 5
        );
        agent.stop().await;
    }
    proxy.up();
    let agent = Agent::patient(&spool, &[proxy.address]).await;
    assert_eq!(server.keys(15).await, numbered(15));
    wait_until(async || agent.status_value("/Spool/Transactions").await == 0).await;
    let published = in_time(agent.client.publish(&transaction("k16")))
        .await
        .unwrap();
    assert_eq!(published.index, Index(16), "an event was repeated");
    agent.stop().await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn g5_disconnects_and_restarts_lose_and_repeat_no_event() {
    let server = Server::start().await;
    let proxy = Proxy::to(server.address).await;
    let spool = tempfile::tempdir().unwrap();
    let mut given = 0;
    for round in 0..6_u64 {
        // Connections break within a response, at another byte in each round.
        proxy.cut_after(180 + 37 * round);
        let agent = Agent::start(&spool, &[proxy.address]).await;
        let (sender, mut answers) = agent.client.publish_stream(PublishStreamConfig::default());
        for _ in 0..60 {
            given += 1;
            sender
                .send(transaction(&format!("k{given}")))
                .await
                .unwrap();
        }
        drop(sender);
        while let Some(answer) = in_time(answers.next()).await {
            let published = answer.unwrap().outcome.unwrap();
            assert!(published.spooled || published.index > Index::ZERO);
        }
        agent.stop().await;
        if round % 2 == 0 {
            // As after a crash before the acknowledged position was written.
            let _ = std::fs::remove_file(spool_dir(&spool).join("acknowledged"));
        }
    }
    proxy.cut_after(0);
    let agent = Agent::start(&spool, &[proxy.address]).await;
    wait_until(async || agent.status_value("/Spool/Transactions").await == 0).await;
    assert_eq!(server.keys(given).await, numbered(given));
    assert_eq!(server.replica.status().frames_newest, Index(given as u64));
    assert_eq!(agent.status_value("/Spool/InDoubt").await, 0);
    agent.stop().await;
}

#[tokio::test]
async fn full_spool_rejects_events_and_keeps_accepted_ones() {
    let server = Server::start().await;
    let proxy = Proxy::to(server.address).await;
    proxy.down();
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::with(&spool, &[proxy.address], |config| {
        config.spool_bytes_max = 2_000;
    })
    .await;
    let http = agent.address;
    let mut taken = 0;
    let refused = loop {
        let key = format!("k{}", taken + 1);
        let body = serde_json::to_string(&event(&key)).unwrap();
        let answer = post(http, &body).await;
        match answer.starts_with("HTTP/1.1 202") {
            true => taken += 1,
            false => break answer,
        }
    };
    assert!(taken > 3, "{refused}");
    assert!(refused.starts_with("HTTP/1.1 507"), "{refused}");
    assert!(
        refused.to_lowercase().contains("\r\nretry-after: 10\r\n"),
        "{refused}"
    );
    assert!(refused.contains("\"Code\":\"spool_full\""), "{refused}");
    proxy.up();
    assert_eq!(server.keys(taken).await, numbered(taken));
    wait_until(async || agent.status_value("/Spool/Bytes").await == 0).await;
    let more = publish_for_index(&agent, "more").await;
    assert_eq!(more, Index(taken as u64 + 1));
    agent.stop().await;
}

#[tokio::test]
async fn relay_rejects_events_while_the_spool_is_unwritable() {
    let server = Server::start().await;
    let proxy = Proxy::to(server.address).await;
    proxy.down();
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[proxy.address]).await;
    // A directory with the name of the first file.
    let obstacle = spool_dir(&spool).join(format!("{:020}.spool", 1));
    std::fs::create_dir(&obstacle).unwrap();
    let publish = async |key: &str| {
        let body = serde_json::to_string(&event(key)).unwrap();
        post(agent.address, &body).await
    };
    let unknown = publish("k1").await;
    assert!(unknown.starts_with("HTTP/1.1 503"), "{unknown}");
    assert!(unknown.contains("outcome_unknown"), "{unknown}");
    let refused = publish("refused").await;
    assert!(refused.starts_with("HTTP/1.1 503"), "{refused}");
    assert!(refused.contains("spool_failed"), "{refused}");
    let health = agent.client.health().await.unwrap();
    assert!(health.not_ready.unwrap().contains("cannot be written"));
    std::fs::remove_dir(&obstacle).unwrap();
    wait_until(async || {
        let reason = agent.client.health().await.unwrap().not_ready;
        reason.unwrap().contains("cannot reach a server")
    })
    .await;
    let taken = publish("k2").await;
    assert!(taken.starts_with("HTTP/1.1 202"), "{taken}");
    proxy.up();
    wait_until(async || agent.client.health().await.unwrap().is_ready()).await;
    assert_eq!(server.keys(2).await, numbered(2));
    wait_until(async || agent.status_value("/Spool/Transactions").await == 0).await;
    agent.stop().await;
}

#[tokio::test]
async fn rejected_spooled_events_are_stored_and_skipped() {
    let server = Server::with(|config| {
        config.limits = Limits {
            event_bytes: 600,
            ..Limits::default()
        };
    })
    .await;
    let proxy = Proxy::to(server.address).await;
    proxy.down();
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[proxy.address]).await;
    let large = |key: &str| {
        let mut event = event(key);
        let payload = format!("{{\"x\":\"{}\"}}", "y".repeat(800));
        event.payload = RawValue::from_string(payload).unwrap();
        Transaction::try_from(event).unwrap()
    };
    for (key, is_large) in [("k1", false), ("bad", true), ("k2", false), ("k3", false)] {
        let transaction = if is_large {
            large(key)
        } else {
            transaction(key)
        };
        let published = agent.client.publish(&transaction);
        assert!(in_time(published).await.unwrap().spooled);
    }
    proxy.up();
    assert_eq!(server.keys(3).await, numbered(3));
    // The timeline has the events before the relay has processed the responses.
    wait_until(async || agent.status_value("/Spool/Transactions").await == 0).await;
    let refused = spool_dir(&spool).join("refused.ndjson");
    let text = std::fs::read_to_string(refused).unwrap();
    assert!(
        text.contains("event_too_large") && text.contains("\"bad\""),
        "{text}"
    );
    // A publisher that waits for the response gets the rejection instead.
    let mut rejections = 1_u64;
    let error = in_time(async {
        loop {
            rejections += 1;
            match agent.client.publish(&large("bad2")).await {
                // The server was too slow.
                Ok(published) => assert!(published.spooled),
                Err(error) => return error,
            }
        }
    })
    .await;
    assert_eq!(error.code(), Some("event_too_large"));
    assert_eq!(publish_for_index(&agent, "k4").await, Index(4));
    assert_eq!(agent.status_value("/Spool/Refused").await, rejections);
    agent.stop().await;
}

#[tokio::test]
async fn new_timeline_accepts_events_from_a_used_spool() {
    let first = Server::start().await;
    let proxy = Proxy::to(first.address).await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::patient(&spool, &[proxy.address]).await;
    for key in 1..=5 {
        in_time(agent.client.publish(&transaction(&format!("k{key}"))))
            .await
            .unwrap();
    }
    agent.stop().await;
    // A server with another timeline.
    let second = Server::start().await;
    let agent = Agent::patient(&spool, &[second.address]).await;
    let published = in_time(agent.client.publish(&transaction("k6")))
        .await
        .unwrap();
    assert_eq!(published.index, Index(1));
    agent.stop().await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn relay_forwards_state_reads_and_changes() {
    let server = Server::start().await;
    let proxy = Proxy::to(server.address).await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[proxy.address]).await;
    let payload = RawValue::from_string("{\"a\":1}".to_owned()).unwrap();
    let any = PutOptions::default();
    let only_new = PutOptions {
        compare_and_set: Some(Index::ZERO),
        ..PutOptions::default()
    };
    let put = agent.client.state_put("T", "k/1", &payload, &only_new);
    assert_eq!(in_time(put).await.unwrap(), Index(1));
    let put = agent.client.state_put("T", "k/1", &payload, &only_new);
    assert_eq!(in_time(put).await.unwrap_err().code(), Some("cas_mismatch"));
    let entry = in_time(agent.client.state_get("T", "k/1", None))
        .await
        .unwrap();
    assert_eq!(entry.unwrap().payload.get(), "{\"a\":1}");
    assert!(
        in_time(agent.client.state_get("T", "none", None))
            .await
            .unwrap()
            .is_none()
    );
    let mut pages = agent.client.state_list("T", ListRequest::default());
    let page = in_time(pages.next()).await.unwrap().unwrap();
    assert_eq!(
        (page.entries.len(), page.index),
        (1, Index(1)),
        "headers are forwarded"
    );
    let delete = agent.client.state_delete("T", "k/1", &any);
    assert_eq!(in_time(delete).await.unwrap(), Some(Index(2)));
    proxy.down();
    // The request was sent, but has no response.
    let put = agent.client.state_put("T", "k", &payload, &any);
    let error = in_time(put).await.unwrap_err();
    assert_eq!(error.code(), Some("outcome_unknown"), "{error}");
    agent.stop().await;
    // The port stays bound, so that no other test can listen there.
    let reserved = tokio::net::TcpSocket::new_v4().unwrap();
    reserved.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let unused = reserved.local_addr().unwrap();
    let agent = Agent::start(&spool, &[unused]).await;
    let put = agent.client.state_put("T", "k", &payload, &any);
    let error = in_time(put).await.unwrap_err();
    assert_eq!(error.code(), Some("no_server"), "{error}");
    agent.stop().await;
}

#[tokio::test]
async fn relay_switches_to_the_next_server() {
    let server = Server::start().await;
    let (one, two) = (
        Proxy::to(server.address).await,
        Proxy::to(server.address).await,
    );
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::patient(&spool, &[one.address, two.address]).await;
    for key in 1..=20 {
        if key % 5 == 0 {
            let (down, up) = if key % 2 == 0 {
                (&one, &two)
            } else {
                (&two, &one)
            };
            up.up();
            down.down();
        }
        let published = publish(&agent.client, &format!("k{key}")).await;
        assert_eq!(published.index, Index(key));
    }
    agent.stop().await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn relay_switches_away_from_unresponsive_server() {
    let server = Server::start().await;
    let (hung, well) = (
        Proxy::to(server.address).await,
        Proxy::to(server.address).await,
    );
    hung.hang();
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[hung.address, well.address]).await;
    // The spool acknowledges the event after `answer_within`.
    let first = publish(&agent.client, "k1").await;
    assert!(first.spooled);
    assert_eq!(server.keys(1).await, numbered(1));
    wait_until(async || agent.status_value("/Spool/Transactions").await == 0).await;
    assert_eq!(publish_for_index(&agent, "k2").await, Index(2));
    agent.stop().await;
}

#[tokio::test]
async fn g5_chained_relays_publish_once_in_order() {
    let server = Server::start().await;
    let (upper_proxy, upper_spool) = (
        Proxy::to(server.address).await,
        tempfile::tempdir().unwrap(),
    );
    let upper = Agent::start(&upper_spool, &[upper_proxy.address]).await;
    let lower_proxy = Proxy::to(upper.address).await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[lower_proxy.address]).await;
    let mut streamed = agent.client.stream(tidings_client::StreamRequest {
        from: tidings_client::From::Now,
        ..Default::default()
    });
    in_time(streamed.open()).await.unwrap();
    for key in 1..=40 {
        if key % 8 == 0 {
            let proxy = if key % 16 == 0 {
                &upper_proxy
            } else {
                &lower_proxy
            };
            proxy.cut();
        }
        publish(&agent.client, &format!("k{key}")).await;
    }
    assert_eq!(server.keys(40).await, numbered(40));
    assert_eq!(crate::support::keys(&mut streamed, 40).await, numbered(40));
    wait_until(async || agent.status_value("/Spool/Transactions").await == 0).await;
    assert_eq!(
        upper.status_value("/Spool/Forwarded").await,
        0,
        "numbered transactions are not spooled again"
    );
    drop(streamed);
    agent.stop().await;
    upper.stop().await;
}

#[tokio::test]
async fn relay_spools_events_until_it_finds_a_server() {
    let server = Server::start().await;
    let spool = tempfile::tempdir().unwrap();
    let (found, is_found) = tokio::sync::watch::channel(false);
    let address = server.address;
    let agent = Agent::with(&spool, &[], |config| {
        config.find_servers = Some(std::sync::Arc::new(move || {
            let is_found = *is_found.borrow();
            Box::pin(async move {
                match is_found {
                    true => Ok(vec![address.to_string()]),
                    false => Err("no server found".to_owned()),
                }
            })
        }));
    })
    .await;
    assert!(
        in_time(agent.client.publish(&transaction("k1")))
            .await
            .unwrap()
            .spooled
    );
    assert!(
        agent
            .relay
            .disconnected_reason()
            .unwrap()
            .contains("no server found")
    );
    found.send_replace(true);
    assert_eq!(server.keys(1).await, ["k1"]);
    agent.stop().await;
}

#[tokio::test]
#[ignore = "not quick"]
async fn idle_relay_reports_whether_it_reaches_a_server() {
    let server = Server::start().await;
    let proxy = Proxy::to(server.address).await;
    let spool = tempfile::tempdir().unwrap();
    let agent = Agent::start(&spool, &[proxy.address]).await;
    let is_reached = async || agent.status_value("/Relay/Reached").await == true;
    wait_until(is_reached).await;
    assert!(agent.client.health().await.unwrap().is_ready());
    proxy.down();
    wait_until(async || !agent.client.health().await.unwrap().is_ready()).await;
    let mut stream = agent.client.stream(StreamRequest::default());
    let Some(Ok(StreamEvent::Reconnecting { error, .. })) = in_time(stream.next()).await else {
        panic!("the relay opened a stream without a server");
    };
    let error = error.to_string();
    assert!(error.contains("no server can be reached"), "{error}");
    proxy.up();
    wait_until(is_reached).await;
    agent.stop().await;
}

#[tokio::test]
async fn servers_found_late_count_as_reachable() {
    let server = Server::start().await;
    let spool = tempfile::tempdir().unwrap();
    let address = server.address;
    let has_asked = std::sync::Arc::new(std::sync::atomic::AtomicBool::new(false));
    let agent = Agent::with(&spool, &[], |config| {
        config.find_servers = Some(std::sync::Arc::new(move || {
            let is_second = has_asked.swap(true, std::sync::atomic::Ordering::Relaxed);
            Box::pin(async move {
                match is_second {
                    true => Ok(vec![address.to_string()]),
                    false => Err("no server found".to_owned()),
                }
            })
        }));
    })
    .await;
    wait_until(async || agent.relay.disconnected_reason().is_none()).await;
    assert!(agent.relay.describe_server().contains(&address.to_string()));
    agent.stop().await;
}

/// Publishes an event without the client library. Returns the complete response.
async fn post(address: std::net::SocketAddr, body: &str) -> String {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let mut socket = tokio::net::TcpStream::connect(address).await.unwrap();
    let request = format!(
        "POST /v1/events HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    in_time(socket.read_to_string(&mut answer)).await.unwrap();
    answer
}
