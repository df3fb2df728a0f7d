use std::time::Duration;

use serde_json::{Value, json};
use tidings_api::ProposeFailure;
use tidings_encoding::Limits;

use crate::support::{Connection, Response, Server, eventually, metric};

const JSON: (&str, &str) = ("content-type", "application/json");
const LINES: (&str, &str) = ("content-type", "application/x-ndjson");

async fn post_lines(server: &Server, body: &str) -> Vec<Value> {
    let response = server
        .request("POST", "/v1/events", &[LINES], body.as_bytes())
        .await;
    assert_eq!(response.status, 200, "{}", response.text());
    assert_eq!(
        response.header("content-type"),
        Some("application/x-ndjson")
    );
    response
        .text()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

#[tokio::test]
async fn transaction_becomes_one_frame_and_repeats_are_detected() {
    let server = Server::start().await;
    let body = r#"{"Events":[{"Topic":"Job","Type":"A","Key":"a","Id":"one","Payload":{"x": 1.0}},{"Topic":"Job","Type":"B","Id":"two"}]}"#;
    let response = server.post(body).await;
    assert_eq!((response.status, response.text()), (200, "{\"Index\":1}\n"));
    assert_eq!(response.header("content-type"), Some("application/json"));
    assert_eq!(
        server.post(body).await.json(),
        json!({"Index": 1, "Duplicate": true})
    );
    let bare = server.post(r#"{"Topic":"Job","Type":"C"}"#).await;
    assert_eq!(bare.json(), json!({"Index": 2}));

    let partly = server
        .post(r#"{"Events":[{"Topic":"Job","Type":"A","Id":"one"},{"Topic":"Job","Type":"B","Id":"new"}]}"#)
        .await;
    assert_eq!(
        (partly.status, partly.code().as_str()),
        (409, "partly_duplicate")
    );
    assert_eq!(partly.json()["Error"]["Index"], 1);

    let mut connection = server.follow("/v1/event/stream?index=1", &[]).await;
    let frames = connection.frames(2).await;
    let events = frames[0]["Events"].as_array().unwrap();
    assert_eq!(
        (events.len(), &events[0]["Id"], &events[0]["Node"]),
        (2, &"one".into(), &"n1".into())
    );
    assert_eq!(
        (&events[0]["Source"], &events[0]["Namespace"]),
        (&"api".into(), &"default".into())
    );
    assert_eq!(frames[1]["Events"][0]["Id"].as_str().unwrap().len(), 26);
}

#[tokio::test]
async fn sequence_numbers_detect_repeats_and_gaps() {
    let server = Server::start().await;
    // The time of the test timeline. It would reject an epoch that is much older or later.
    let epoch = 1_700_000_000_000_000_u64;
    let post = async |kind, first: u64, body: &str| {
        let sender = format!("01K0000000000000000000000A {epoch} {first}");
        let headers = [kind, ("x-tidings-sender", sender.as_str())];
        let path = "/v1/events";
        server
            .request("POST", path, &headers, body.as_bytes())
            .await
    };
    let line = |key: u64| format!("{{\"Topic\":\"T\",\"Type\":\"A\",\"Key\":\"{key}\"}}\n");
    let first = post(JSON, 1, &line(1)).await;
    assert_eq!((first.status, first.text()), (200, "{\"Index\":1}\n"));
    // A blank line has no number; a rejected line has one.
    let lines = format!("{}\n{}nonsense\n{}", line(1), line(2), line(4));
    let response = post(LINES, 1, &lines).await;
    let responses: Vec<Value> = response
        .text()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(responses[0], json!({"Index": 1, "Duplicate": true}));
    assert_eq!(responses[1], json!({"Index": 2}));
    assert_eq!(responses[2]["Error"]["Code"], "malformed_json");
    assert_eq!(responses[3]["Error"]["Code"], "sender_gap");
    let gap = post(JSON, 4, &line(4)).await;
    assert_eq!((gap.status, gap.code().as_str()), (409, "sender_gap"));
    assert_eq!(gap.json()["Error"]["Expected"], 3);
    let status = server.get("/v1/status").await.json();
    assert!(status.to_string().contains("\"Senders\":1"), "{status}");

    let cloud = ("content-type", "application/cloudevents+json");
    for (kind, sender) in [(JSON, "me 1 1"), (cloud, "01K0000000000000000000000A 1 1")] {
        let headers = [kind, ("x-tidings-sender", sender)];
        let refused = server.request("POST", "/v1/events", &headers, b"{}").await;
        assert_eq!(
            (refused.status, refused.code().as_str()),
            (400, "sender_invalid")
        );
    }
}

#[tokio::test]
async fn invalid_publishes_are_rejected_with_their_reason() {
    let server = Server::with(|config| {
        config.limits = Limits {
            event_bytes: 2_000,
            transaction_bytes: 3_000,
            transaction_events: 3,
            ..Limits::default()
        };
        config.publish.body_bytes = 10_000;
    })
    .await;
    let event = |bytes: usize| {
        format!(
            r#"{{"Topic":"Job","Type":"A","Payload":{{"p":"{}"}}}}"#,
            "x".repeat(bytes)
        )
    };
    let many = |events: &[String]| format!(r#"{{"Events":[{}]}}"#, events.join(","));
    for (body, status, code) in [
        (String::from("{"), 400, "malformed_json"),
        (String::new(), 400, "malformed_json"),
        (String::from(r#"{"Events":[]}"#), 400, "no_events"),
        (String::from(r#"{"Topic":"Job"}"#), 400, "field_missing"),
        (
            String::from(r#"{"Topic":"a:b","Type":"A"}"#),
            400,
            "field_text",
        ),
        (
            String::from(r#"{"Topic":"Job","Type":"A","Payload":[1]}"#),
            400,
            "payload_kind",
        ),
        (
            String::from(r#"{"Topic":"Job","Type":"A","Payload":{"n":1e999999}}"#),
            400,
            "payload_number",
        ),
        (
            format!(
                r#"{{"Topic":"Job","Type":"A","Payload":{{"n":{}}}}}"#,
                "9".repeat(1_001)
            ),
            400,
            "payload_number",
        ),
        (
            String::from(r#"{"Topic":"Job","Type":"A","Payload":{"t":"\ud800"}}"#),
            400,
            "payload_surrogate",
        ),
        (
            String::from(r#"{"Topic":"Job","Type":"A","Tpoic":1}"#),
            400,
            "malformed_json",
        ),
        (event(1_500), 200, ""),
        (event(2_000), 413, "event_too_large"),
        (many(&vec![event(10); 3]), 200, ""),
        (many(&vec![event(10); 4]), 413, "too_many_events"),
        (many(&vec![event(1_500); 2]), 413, "transaction_too_large"),
        (event(11_000), 413, "transaction_too_large"),
    ] {
        let response = server.post(&body).await;
        assert_eq!(response.status, status, "{body:.80} {}", response.text());
        if status != 200 {
            assert_eq!(response.code(), code);
            assert_eq!(response.header("content-type"), Some("application/json"));
        }
    }
    for headers in [&[][..], &[("content-type", "text/plain")]] {
        let response = server.request("POST", "/v1/events", headers, b"{}").await;
        assert_eq!(
            (response.status, response.code().as_str()),
            (415, "content_type_unsupported")
        );
        for accepted in [
            "application/json",
            "application/x-ndjson",
            "application/cloudevents+json",
        ] {
            assert!(response.message().contains(accepted));
        }
    }
    let typed = ("content-type", "Application/JSON; charset=utf-8");
    let response = server
        .request("POST", "/v1/events", &[typed], event(1).as_bytes())
        .await;
    assert_eq!(response.status, 200);
}

#[tokio::test]
async fn chunked_body_has_size_and_pause_limits() {
    let server = Server::with(|config| config.publish.body_bytes = 10_000).await;
    let chunked = ("transfer-encoding", "chunked");
    let mut connection = Connection::connect(server.addr).await;
    connection
        .send_head("POST", "/v1/events", &[JSON, chunked], None)
        .await;
    for _ in 0..3 {
        connection.send_chunk(&[b' '; 4_000]).await;
    }
    assert_eq!(connection.response().await.status, 413);

    let server = Server::with(|config| config.publish.body_pause = Duration::from_millis(50)).await;
    let mut connection = Connection::connect(server.addr).await;
    connection
        .send_head("POST", "/v1/events", &[JSON, chunked], None)
        .await;
    connection.send_chunk(b"{\"Topic\":").await;
    // The default pause of 30 s must not pass for the configured one.
    let response = tokio::time::timeout(Duration::from_secs(29), connection.response());
    let response = response.await.unwrap();
    assert_eq!(
        (response.status, response.code().as_str()),
        (408, "body_timeout")
    );
}

#[tokio::test]
async fn g9_slow_bodies_and_lines_time_out() {
    let server = Server::with(|config| {
        config.publish.body_timeout = Duration::from_millis(200);
    })
    .await;
    let mut connection = Connection::connect(server.addr).await;
    let headers = [JSON, ("transfer-encoding", "chunked")];
    connection
        .send_head("POST", "/v1/events", &headers, None)
        .await;
    for _ in 0..6 {
        connection.send_chunk(b" ").await;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let response = connection.response().await;
    assert_eq!(
        (response.status, response.code().as_str()),
        (408, "body_timeout")
    );

    let mut connection = Connection::connect(server.addr).await;
    let headers = [LINES, ("transfer-encoding", "chunked")];
    connection
        .send_head("POST", "/v1/events", &headers, None)
        .await;
    connection.head().await;
    let line = b"{\"Topic\":\"Job\",\"Type\":\"A\"}\n{";
    // The time limit applies to each line, not to the whole stream.
    for index in 1..4 {
        connection.send_chunk(&line[..line.len() - 1]).await;
        tokio::time::sleep(Duration::from_millis(120)).await;
        assert_eq!(
            connection.lines(1).await,
            [format!("{{\"Index\":{index}}}")]
        );
    }
    connection.send_chunk(line).await;
    assert_eq!(connection.lines(1).await, ["{\"Index\":4}"]);
    let refused = connection.lines(1).await.remove(0);
    assert!(refused.contains("body_timeout"), "{refused}");
    assert_eq!(connection.chunk().await, None);
}

#[tokio::test]
async fn g9_incomplete_bodies_share_one_memory_limit() {
    let server = Server::with(|config| config.publish.buffered_bytes = 1_000).await;
    let mut half = Connection::connect(server.addr).await;
    half.send_head("POST", "/v1/events", &[JSON], Some(2_000))
        .await;
    half.send(&[b' '; 900]).await;
    eventually("the server has received the bytes", async || {
        metric(&server, "tidings_http_buffered_bytes").await == 900
    })
    .await;
    let event = format!("{{\"Topic\":\"Job\",\"Type\":\"A\"}}{}", " ".repeat(200));
    let response = server.post(&event).await;
    assert_eq!(
        (response.status, response.code().as_str()),
        (503, "overloaded")
    );
    assert_eq!(response.header("retry-after"), Some("1"));
    let responses = post_lines(&server, &event).await;
    assert_eq!(responses[0]["Error"]["Code"], "overloaded");
    drop(half);
    eventually("the buffer is released", async || {
        metric(&server, "tidings_http_buffered_bytes").await == 0
    })
    .await;
    assert_eq!(server.post(&event).await.status, 200);
}

#[tokio::test]
async fn lines_are_answered_in_order_despite_errors() {
    let server = Server::start().await;
    let responses = post_lines(
        &server,
        concat!(
            "{\"Topic\":\"Job\",\"Type\":\"A\",\"Id\":\"x\"}\n",
            "{\"Events\":[{\"Topic\":\"Job\",\"Type\":\"A\"},{\"Topic\":\"Job\",\"Type\":\"B\"}]}\r\n",
            "\n",
            "not json\n",
            "{\"Topic\":\"Job\",\"Type\":\"A\",\"Id\":\"x\"}\n",
            "{\"Topic\":\"Job\"}\n",
            "{\"Topic\":\"Job\",\"Type\":\"last, without a newline\"}",
        ),
    )
    .await;
    assert_eq!(responses.len(), 6);
    assert_eq!(responses[0], json!({"Index": 1}));
    assert_eq!(responses[1], json!({"Index": 2}));
    assert_eq!(responses[2]["Error"]["Code"], "malformed_json");
    assert_eq!(responses[3], json!({"Index": 1, "Duplicate": true}));
    assert_eq!(responses[4]["Error"]["Code"], "field_missing");
    assert_eq!(responses[5], json!({"Index": 3}));
    assert_eq!(
        metric(&server, "tidings_published_transactions_total").await,
        3
    );
    assert_eq!(metric(&server, "tidings_publish_refused_total").await, 2);
}

#[tokio::test]
async fn responses_stream_back_while_lines_arrive() {
    let server = Server::start().await;
    let mut connection = Connection::connect(server.addr).await;
    let headers = [LINES, ("transfer-encoding", "chunked")];
    connection
        .send_head("POST", "/v1/events", &headers, None)
        .await;
    // The response begins before the first line.
    assert_eq!(connection.head().await.status, 200);
    for index in 1..=3 {
        connection.send_chunk(b"{\"Topic\":\"Job\",").await;
        connection.send_chunk(b"\"Type\":\"A\"}\n").await;
        let response = connection.lines(1).await.remove(0);
        assert_eq!(response, format!("{{\"Index\":{index}}}"));
    }
    connection.send(b"0\r\n\r\n").await;
    assert_eq!(connection.chunk().await, None);
}

#[tokio::test]
#[ignore = "not quick"]
async fn many_lines_are_submitted_in_few_groups() {
    let server = Server::start().await;
    let line = "{\"Topic\":\"Job\",\"Type\":\"A\",\"Payload\":{\"n\":12345}}\n";
    let responses = post_lines(&server, &line.repeat(20_000)).await;
    assert_eq!(responses.len(), 20_000);
    for (at, response) in responses.iter().enumerate() {
        assert_eq!(response["Index"], at as u64 + 1);
    }
    assert!(
        server.timeline.groups() < 500,
        "{}",
        server.timeline.groups()
    );
}

#[tokio::test]
async fn publish_stream_is_paused_at_the_in_flight_limit() {
    let server = Server::with(|config| {
        config.publish.groups_in_flight = 2;
        config.publish.group_bytes = 1;
    })
    .await;
    server.timeline.close_gate();
    let mut connection = Connection::connect(server.addr).await;
    let headers = [LINES, ("transfer-encoding", "chunked")];
    connection
        .send_head("POST", "/v1/events", &headers, None)
        .await;
    connection.head().await;
    for sent in 1..=4 {
        connection
            .send_chunk(b"{\"Topic\":\"Job\",\"Type\":\"A\"}\n")
            .await;
        let taken = sent.min(2);
        eventually("the line is taken", async || {
            server.timeline.groups() == taken
        })
        .await;
    }
    assert_eq!(server.timeline.groups(), 2);
    server.timeline.open_gate();
    let responses = connection.lines(4).await;
    assert_eq!(
        responses,
        [
            "{\"Index\":1}",
            "{\"Index\":2}",
            "{\"Index\":3}",
            "{\"Index\":4}"
        ]
    );
}

#[tokio::test]
async fn too_long_line_ends_the_stream() {
    let server = Server::with(|config| config.publish.line_bytes = 200).await;
    let good = "{\"Topic\":\"Job\",\"Type\":\"A\"}\n";
    let long = format!("{{\"Topic\":\"Job\",\"Type\":\"{}\"}}\n", "x".repeat(300));
    let responses = post_lines(&server, &format!("{good}{long}{good}")).await;
    assert_eq!(responses.len(), 2);
    assert_eq!(responses[0], json!({"Index": 1}));
    assert_eq!(responses[1]["Error"]["Code"], "line_too_long");
    // Also without a newline.
    let responses = post_lines(&server, &long.trim_end().replace('}', "")).await;
    assert_eq!(responses[0]["Error"]["Code"], "line_too_long");
    assert_eq!(server.timeline.newest().get(), 1);
}

#[tokio::test]
async fn client_that_expects_continue_receives_it() {
    let server = Server::start().await;
    let mut connection = Connection::connect(server.addr).await;
    let headers = [
        LINES,
        ("transfer-encoding", "chunked"),
        ("expect", "100-continue"),
    ];
    connection
        .send_head("POST", "/v1/events", &headers, None)
        .await;
    assert_eq!(connection.head().await.status, 100);
    connection
        .send_chunk(b"{\"Topic\":\"Job\",\"Type\":\"A\"}\n")
        .await;
    assert_eq!(connection.head().await.status, 200);
    assert_eq!(connection.lines(1).await, ["{\"Index\":1}"]);
}

#[tokio::test]
async fn streams_retry_while_overloaded_but_requests_are_rejected() {
    let server = Server::start().await;
    let event = "{\"Topic\":\"Job\",\"Type\":\"A\"}";
    server.timeline.overload(1);
    let response = server.post(event).await;
    assert_eq!(
        (response.status, response.code().as_str()),
        (503, "overloaded")
    );
    assert_eq!(response.header("retry-after"), Some("1"));
    server.timeline.overload(3);
    assert_eq!(post_lines(&server, event).await, [json!({"Index": 1})]);
    assert_eq!(metric(&server, "tidings_publish_overloaded_total").await, 1);

    let server = Server::with(|config| config.publish.overload_wait = Duration::ZERO).await;
    server.timeline.overload(1);
    let responses = post_lines(&server, &format!("{event}\nbad\n{event}\n")).await;
    let codes: Vec<_> = responses
        .iter()
        .map(|response| &response["Error"]["Code"])
        .collect();
    assert_eq!(codes, ["overloaded", "malformed_json", "overloaded"]);
}

#[tokio::test]
#[ignore = "not quick"]
async fn timeline_failures_map_to_http_statuses() {
    let server = Server::start().await;
    type Case = (fn() -> ProposeFailure, u16, &'static str, bool);
    let cases: [Case; 5] = [
        (
            || ProposeFailure::DiskFull {
                free: 1,
                reserve: 2,
            },
            507,
            "disk_full",
            true,
        ),
        (
            || ProposeFailure::TooLarge { bytes: 2, limit: 1 },
            413,
            "transaction_too_large",
            false,
        ),
        (|| ProposeFailure::NoLeader, 503, "no_leader", true),
        (|| ProposeFailure::Stopped, 503, "stopping", true),
        (|| ProposeFailure::Unknown, 503, "outcome_unknown", true),
    ];
    for (failure, status, code, retry) in cases {
        server.timeline.fail(Some(failure));
        let event = "{\"Topic\":\"Job\",\"Type\":\"A\"}";
        let check = |response: Response| {
            assert_eq!((response.status, response.code().as_str()), (status, code));
            assert_eq!(response.header("retry-after").is_some(), retry, "{code}");
        };
        check(server.post(event).await);
        check(
            server
                .request("PUT", "/v1/state/Volume/a", &[], b"{}")
                .await,
        );
        assert_eq!(post_lines(&server, event).await[0]["Error"]["Code"], code);
    }
}

#[tokio::test]
async fn only_repeatable_transactions_are_retried_after_lost_outcome() {
    let server = Server::start().await;
    server.timeline.lose_results(2);
    let response = server
        .post("{\"Topic\":\"Job\",\"Type\":\"A\",\"Id\":\"a\"}")
        .await;
    assert_eq!(response.status, 200);
    assert_eq!(response.json(), json!({"Index": 1, "Duplicate": true}));
    // Without an Id, a retry could publish the event twice.
    server.timeline.lose_results(1);
    let response = server.post("{\"Topic\":\"Job\",\"Type\":\"A\"}").await;
    let result = (response.status, response.code());
    assert_eq!(result, (503, "outcome_unknown".to_owned()));
    let next = server.post("{\"Topic\":\"Job\",\"Type\":\"B\"}").await;
    assert_eq!(next.json(), json!({"Index": 3}));
}

#[tokio::test]
async fn cloudevents_are_accepted_singly_and_in_batches() {
    let server = Server::start().await;
    let event = |id: u32| json!({"specversion": "1.0", "id": id.to_string(), "source": "/here", "type": "a.b", "subject": "s", "data": {"n": id}});
    let single = (
        "content-type",
        "application/cloudevents+json; charset=UTF-8",
    );
    let body = event(1).to_string();
    let response = server
        .request("POST", "/v1/events", &[single], body.as_bytes())
        .await;
    assert_eq!(
        (response.status, response.json()),
        (200, json!({"Index": 1}))
    );
    let response = server
        .request("POST", "/v1/events", &[single], body.as_bytes())
        .await;
    assert_eq!(response.json(), json!({"Index": 1, "Duplicate": true}));
    let batch = ("content-type", "application/cloudevents-batch+json");
    let body = json!([event(2), event(3)]).to_string();
    let response = server
        .request("POST", "/v1/events", &[batch], body.as_bytes())
        .await;
    assert_eq!(response.json(), json!({"Index": 2}));
    let wrong = server
        .request("POST", "/v1/events", &[single], br#"{"specversion":"0.3"}"#)
        .await;
    assert_eq!(
        (wrong.status, wrong.code().as_str()),
        (400, "cloudevent_version")
    );

    // Binary mode.
    let mut headers = vec![
        ("ce-specversion", "1.0"),
        ("ce-id", "4"),
        ("ce-source", "/here"),
        ("ce-traceparent", "00-0af7-b7ad-01"),
        ("content-type", "application/json"),
    ];
    let incomplete = server.request("POST", "/v1/events", &headers, b"[1]").await;
    assert_eq!(
        (incomplete.status, incomplete.code().as_str()),
        (400, "field_missing")
    );
    headers.push(("ce-type", "a.b"));
    let response = server.request("POST", "/v1/events", &headers, b"[1]").await;
    assert_eq!(response.json(), json!({"Index": 3}));
    let path = "/v1/event/stream?index=3&format=cloudevents";
    let mut connection = server.follow(path, &[]).await;
    let event = &connection.frames(1).await[0];
    assert_eq!(event["traceparent"], "00-0af7-b7ad-01");
    assert_eq!(
        (&event["id"], &event["source"], &event["type"]),
        (&json!("4"), &json!("/here"), &json!("a.b"))
    );
    assert_eq!(event["data"], json!([1]));

    let mut connection = server.follow("/v1/event/stream?index=1", &[]).await;
    let frames = connection.frames(3).await;
    assert_eq!(frames[0]["Events"][0]["Type"], "a.b");
    assert_eq!(frames[0]["Events"][0]["Key"], "s");
    assert_eq!(frames[1]["Events"].as_array().unwrap().len(), 2);
}
