//! A greedy team gets its share of each limit, and leaves the rest to a quiet team and to the administrator.

use std::sync::atomic::Ordering;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tidings_api::{ApiConfig, Token};
use tidings_timeline::{BrokerConfig, CommandGroup, RecordChange};

use crate::access::{OWN, create_token, rule, send};
use crate::memory_timeline::MemoryTimeline;
use crate::support::{Connection, Server, eventually, metric};

struct Teams {
    server: Server,
    /// Two tokens with different policies for the namespace `greedy`.
    greedy: [String; 2],
    quiet: String,
}

impl Teams {
    async fn start(configure: impl FnOnce(&mut ApiConfig)) -> Teams {
        // Streams read from the history.
        let timeline = MemoryTimeline::with_broker(BrokerConfig {
            ring_bytes: 1,
            ..BrokerConfig::default()
        });
        let server = Server::on(timeline, |config| {
            config.http.token = Token::new(OWN);
            configure(config);
        })
        .await;
        let token = async |namespace| {
            let rules = [rule(namespace, &["read", "publish", "write"])];
            let rights = json!({ "Webhooks": "write", "Catalog": "write" });
            create_token(&server, &json!({ "Rules": rules, "Rights": rights }))
                .await
                .1
        };
        let (greedy, quiet) = (
            [token("greedy").await, token("greedy").await],
            token("quiet").await,
        );
        Teams {
            server,
            greedy,
            quiet,
        }
    }

    /// Starts requests of the greedy team, with its tokens in turn.
    async fn begin(&self, count: usize, target: &str) -> Vec<Connection> {
        let mut connections = Vec::new();
        for number in 0..count {
            let mut connection = Connection::connect(self.server.addr).await;
            let headers = [("x-nomad-token", &*self.greedy[number % 2])];
            connection.send_head("GET", target, &headers, None).await;
            connections.push(connection);
        }
        connections
    }

    async fn put(&self, token: &str, target: &str, body: &Value) -> Value {
        send(&self.server, token, "PUT", target, body).await
    }

    async fn status(&self, token: &str, target: &str) -> u16 {
        let headers = [("x-nomad-token", token)];
        self.server
            .request("GET", target, &headers, b"")
            .await
            .status
    }

    /// Adds records that count towards a limit, and belong to no team.
    fn add_records(&self, prefix: &str, count: usize) {
        let mut group = CommandGroup::new();
        for number in 0..count {
            let name = &format!("{prefix}other-{number}");
            group
                .change_record(RecordChange { name, cas: None }, Some(b""))
                .unwrap();
        }
        self.server.timeline.apply(group);
    }
}

fn assert_share_used(response: &Value, code: &str) {
    let error = &response["Error"];
    let names_team =
        (error["Message"].as_str()).is_some_and(|it| it.contains("the team greedy has its share"));
    assert!(error["Code"] == code && names_team, "{response}");
}

/// Ends the stall also when a test fails, because the runtime waits for its threads.
struct Stall(MemoryTimeline);

impl Drop for Stall {
    fn drop(&mut self) {
        (self.0.history().is_archive_stalled).store(false, Ordering::SeqCst);
    }
}

#[tokio::test]
async fn team_gets_half_of_the_readers_of_the_archive() {
    for target in ["/v1/history/count?", "/v1/event/stream?index=1&"] {
        let teams = Teams::start(|_| {}).await;
        let (timeline, history) = (&teams.server.timeline, teams.server.timeline.history());
        timeline.publish_many("Job", 9);
        history
            .oldest_local
            .store(timeline.newest().get(), Ordering::SeqCst);
        history.is_archive_stalled.store(true, Ordering::SeqCst);
        let _stall = Stall(timeline.clone());
        let stalled = || history.stalled_reads.load(Ordering::SeqCst);
        let mut greedy = teams.begin(20, &format!("{target}namespace=greedy")).await;
        if target.contains("count") {
            // Twelve are refused, and the others wait for the archive.
            let mut responses: futures_util::stream::FuturesUnordered<_> =
                greedy.iter_mut().map(Connection::response).collect();
            for _ in 0..12 {
                let refused = futures_util::StreamExt::next(&mut responses).await.unwrap();
                assert!(
                    refused.message().contains("the team has its share"),
                    "{}",
                    refused.text()
                );
            }
        }
        eventually("the greedy team reads", async || stalled() == 8).await;
        let mut quiet = Connection::connect(teams.server.addr).await;
        let (target, headers) = (
            format!("{target}namespace=quiet"),
            [("x-nomad-token", &*teams.quiet)],
        );
        quiet.send_head("GET", &target, &headers, None).await;
        eventually("the quiet team reads", async || stalled() == 9).await;
    }
}

#[tokio::test]
async fn team_gets_half_of_the_streams_with_all_its_tokens() {
    let teams = Teams::start(|config| config.stream.streams_max = 8).await;
    let mut open = Vec::new();
    for token in teams.greedy.iter().cycle().take(4) {
        let headers = [("x-nomad-token", &**token)];
        open.push(
            teams
                .server
                .follow("/v1/event/stream?namespace=greedy", &headers)
                .await,
        );
    }
    let further = async || {
        teams.begin(1, "/v1/event/stream?namespace=greedy").await[0]
            .head()
            .await
            .status
    };
    assert_eq!(further().await, 503);
    let headers = [("x-nomad-token", &*teams.quiet)];
    open.push(
        teams
            .server
            .follow("/v1/event/stream?namespace=quiet", &headers)
            .await,
    );
    open.clear();
    eventually("closed streams free the share", async || {
        further().await == 200
    })
    .await;
}

#[tokio::test]
async fn blocking_queries_of_a_team_get_half_of_the_connections() {
    // Requests without a token may read the metrics.
    let teams = Teams::start(|config| config.http.connections_max = 10).await;
    let anonymous = json!({ "Rules": [], "Rights": { "Agents": "read" } });
    teams.put(OWN, "/v1/policies/anonymous", &anonymous).await;
    let query = "/v1/state/Job?namespace=greedy&index=1000";
    let is_idle = async || metric(&teams.server, "tidings_http_connections").await == 1;
    eventually("earlier connections are closed", is_idle).await;
    let _waiting = teams.begin(4, query).await;
    let wait = async || metric(&teams.server, "tidings_blocking_queries").await == 4;
    eventually("the queries wait", wait).await;
    let _idle = join_all((0..2).map(|_| Connection::connect(teams.server.addr))).await;
    assert_share_used(
        &send(&teams.server, &teams.greedy[0], "GET", query, &Value::Null).await,
        "too_many_connections",
    );
    let is_answered = async || {
        teams
            .status(&teams.quiet, "/v1/state/Job?namespace=quiet")
            .await
            == 200
    };
    eventually("the quiet team is answered", is_answered).await;
}

#[tokio::test]
async fn team_gets_half_of_the_queue_of_changes() {
    let teams = Teams::start(|config| config.publish.queue.groups_max = 4).await;
    let (server, timeline) = (&teams.server, &teams.server.timeline);
    let publish = async |token: &str, namespace: &str| {
        let event = json!({ "Topic": "T", "Type": "X", "Namespace": namespace });
        send(server, token, "POST", "/v1/events", &event).await["status"].clone()
    };
    let before = timeline.groups();
    timeline.close_gate();
    let waiting = join_all(teams.greedy.iter().map(|token| publish(token, "greedy")));
    let others = async {
        eventually("two changes wait", async || timeline.groups() == before + 2).await;
        assert_eq!(publish(&teams.greedy[0], "greedy").await, 503);
        let open = async {
            eventually("three changes wait", async || {
                timeline.groups() == before + 3
            })
            .await;
            timeline.open_gate();
        };
        tokio::join!(publish(&teams.quiet, "quiet"), open).0
    };
    assert_eq!(
        json!(tokio::join!(waiting, others)),
        json!([[200, 200], 200])
    );
    assert_eq!(publish(&teams.greedy[0], "greedy").await, 200);
}

#[tokio::test]
async fn rate_limit_of_a_team_counts_all_its_tokens() {
    let teams = Teams::start(|config| config.http.team_bytes_per_second_max = Some(10)).await;
    let event = |namespace| json!({ "Topic": "T", "Type": "X", "Namespace": namespace, "Key": "k".repeat(200) });
    let mut slow = Connection::connect(teams.server.addr).await;
    let headers = [
        ("x-nomad-token", &*teams.greedy[0]),
        ("content-type", "application/json"),
    ];
    slow.send_head("POST", "/v1/events", &headers, Some(100_000))
        .await;
    slow.send(&[b' '; 10_000]).await;
    let status = async |token: &str, body: &Value| {
        send(&teams.server, token, "POST", "/v1/events", body).await["status"].clone()
    };
    eventually("the other token is limited", async || {
        status(&teams.greedy[1], &json!(0)).await == 429
    })
    .await;
    assert_eq!(status(&teams.quiet, &json!(0)).await, 400);
    assert_eq!(status(OWN, &event("greedy")).await, 200);
}

#[tokio::test]
#[ignore = "not quick"]
async fn team_gets_half_of_the_free_webhooks_counters_inboxes_and_types() {
    let webhook = json!({ "Url": "http://127.0.0.1:1/", "Namespace": "OWN" });
    for (path, prefix, max, code, body) in [
        (
            "webhooks/",
            "webhook/",
            200_000,
            "too_many_webhooks",
            webhook,
        ),
        (
            "counters/",
            "counter/",
            100,
            "too_many_counters",
            json!({ "Namespace": "OWN" }),
        ),
        (
            "inboxes/",
            "inbox/",
            1_000,
            "too_many_inboxes",
            json!({ "Namespace": "OWN", "From": "alertmanager" }),
        ),
        (
            "catalog/T/",
            "catalog/",
            4_096,
            "too_many_types",
            json!({ "Means": "OWN" }),
        ),
    ] {
        let teams = Teams::start(|_| {}).await;
        teams.add_records(prefix, max - 4);
        let put = async |token: &str, namespace: &str, name: usize| {
            let body = serde_json::from_str(&body.to_string().replace("OWN", namespace)).unwrap();
            teams.put(token, &format!("/v1/{path}n{name}"), &body).await
        };
        // At the same time, so that each request first sees that all four are free.
        let responses = join_all((0..4).map(|it| put(&teams.greedy[it % 2], "greedy", it))).await;
        let (stored, refused): (Vec<usize>, Vec<usize>) =
            (0..4).partition(|it| responses[*it]["status"] == 200);
        assert_eq!(stored.len(), 2, "{responses:?}");
        assert_share_used(&responses[refused[0]], code);
        for (token, namespace, name) in [
            (&*teams.quiet, "quiet", 4),
            (OWN, "greedy", 5),
            (&*teams.greedy[stored[0] % 2], "greedy", stored[0]),
        ] {
            let response = put(token, namespace, name).await;
            assert_eq!(response["status"], 200, "{response}");
        }
    }
}

#[tokio::test]
#[ignore = "not quick"]
async fn team_without_quotas_stores_more_than_half() {
    let teams = Teams::start(|config| config.http.team_quotas = false).await;
    teams.server.timeline.set_state_bytes_max(1_000_000);
    let entry = json!({ "text": "x".repeat(95_000) });
    for key in 0..8 {
        let target = format!("/v1/state/T/{key}?namespace=greedy");
        assert_eq!(
            teams.put(&teams.greedy[0], &target, &entry).await["status"],
            200
        );
    }
    let counter = json!({ "Namespace": "greedy" });
    for name in 0..51 {
        let target = format!("/v1/counters/c{name}");
        let added = teams.put(&teams.greedy[0], &target, &counter).await;
        assert_eq!(added["status"], 200, "{added}");
    }
}

#[tokio::test]
async fn team_gets_half_of_the_state_and_can_still_change_its_entries() {
    let teams = Teams::start(|_| {}).await;
    teams.server.timeline.set_state_bytes_max(1_000_000);
    let put = async |token: &str, namespace: &str, key: usize, bytes: usize| {
        let target = format!("/v1/state/T/{key}?namespace={namespace}");
        teams
            .put(token, &target, &json!({ "text": "x".repeat(bytes) }))
            .await
    };
    for key in 0..5 {
        assert_eq!(
            put(&teams.greedy[key % 2], "greedy", key, 95_000).await["status"],
            200
        );
    }
    assert_share_used(
        &put(&teams.greedy[0], "greedy", 5, 95_000).await,
        "state_full",
    );
    assert_eq!(put(&teams.quiet, "quiet", 0, 95_000).await["status"], 200);
    assert_eq!(put(OWN, "greedy", 5, 95_000).await["status"], 200);
    assert_eq!(
        put(&teams.greedy[0], "greedy", 0, 95_000).await["status"],
        200
    );
    // Smaller and deleted entries make room.
    assert_eq!(put(&teams.greedy[0], "greedy", 1, 0).await["status"], 200);
    assert_share_used(
        &put(&teams.greedy[0], "greedy", 6, 95_000).await,
        "state_full",
    );
    send(
        &teams.server,
        &teams.greedy[0],
        "DELETE",
        "/v1/state/T/2?namespace=greedy",
        &Value::Null,
    )
    .await;
    assert_eq!(
        put(&teams.greedy[0], "greedy", 6, 95_000).await["status"],
        200
    );
}

#[tokio::test]
async fn failed_deliveries_of_all_inboxes_of_a_team_get_one_share_of_the_state() {
    let teams = Teams::start(|_| {}).await;
    // With their reserve, records may have 1,000,000 bytes.
    teams.server.timeline.set_state_bytes_max(800_000);
    let deliver = async |token: &str, namespace: &str, name: usize| {
        let secret = "the secret of the tests";
        let inbox = json!({ "Namespace": namespace, "From": "alertmanager", "Secret": secret });
        assert_eq!(
            teams
                .put(token, &format!("/v1/inboxes/n{name}"), &inbox)
                .await["status"],
            200
        );
        let (target, bearer) = (format!("/v1/inbox/n{name}"), format!("Bearer {secret}"));
        teams
            .server
            .request(
                "POST",
                &target,
                &[("authorization", &bearer)],
                &vec![b'x'; 95_000],
            )
            .await
    };
    for name in 0..5 {
        assert_eq!(
            deliver(&teams.greedy[name % 2], "greedy", name)
                .await
                .json()["Result"],
            "failed"
        );
    }
    assert_share_used(
        &deliver(&teams.greedy[0], "greedy", 5).await.json(),
        "state_full",
    );
    assert_eq!(
        deliver(&teams.quiet, "quiet", 6).await.json()["Result"],
        "failed"
    );
}

#[tokio::test]
async fn report_of_an_invalid_payload_is_hidden_from_those_who_may_not_read_its_event() {
    let teams = Teams::start(|_| {}).await;
    let server = &teams.server;
    let schema = json!({ "Check": true, "Schema": { "type": "string" } });
    teams.put(OWN, "/v1/catalog/Secret/Set", &schema).await;
    // The time of the test timeline.
    let sender = "00000000000000000000000007 1700000000000000 1";
    let headers = [
        ("x-nomad-token", OWN),
        ("content-type", "application/json"),
        ("x-tidings-sender", sender),
    ];
    let event = json!({ "Topic": "Secret", "Type": "Set", "Key": "db/root", "Namespace": "shop", "Payload": { "pin": "new-quote" } });
    let published = server
        .request("POST", "/v1/events", &headers, event.to_string().as_bytes())
        .await;
    assert_eq!(published.status, 200);
    // Earlier versions stored no key.
    let payload = json!({ "Topic": "Secret", "Problem": "old-quote" });
    let old = json!({ "Topic": "Catalog", "Type": "PayloadMisfit", "Namespace": "shop", "Payload": payload });
    server.timeline.publish(&old.to_string());

    let deny = |prefix| json!({ "Namespace": "shop", "Topic": "Secret", "KeyPrefix": prefix, "Permissions": ["deny"] });
    let catalog = json!({ "Namespace": "shop", "Topic": "Catalog", "Permissions": ["read"] });
    let all = rule("shop", &["read"]);
    for (rules, expected) in [
        (json!([all]), [true, true]),
        (json!([all, deny("web/")]), [true, false]),
        (json!([all, deny("db/")]), [false, false]),
        (json!([catalog]), [false, false]),
    ] {
        let (_, token) = create_token(server, &json!({ "Rules": rules })).await;
        for path in ["history?", "history/count?by=Payload.Problem&"] {
            let target = format!("/v1/{path}namespace=shop&topic=Catalog");
            let answer = send(server, &token, "GET", &target, &Value::Null).await;
            assert_eq!(answer["status"], 200, "{answer}");
            let shown = ["new-quote", "old-quote"].map(|it| answer.to_string().contains(it));
            assert_eq!(shown, expected, "{rules} {target}");
        }
    }
}
