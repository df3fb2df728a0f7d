//! Delivery from a real timeline to receivers that fail in scripted ways.

// Clippy does not recognize helper functions as test code.
#![allow(clippy::unwrap_used)]
mod incidents;
mod receiver;

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use receiver::{Action, Receiver};
use serde_json::{Value, json};
use tidings_access::Creator;
use tidings_delivery::{
    AllowedNetworks, AllowedPaths, ApplyChange as _, Attempt, Delivery, DeliveryConfig,
    RegisteredWebhook, Sinks, Webhook, WebhookChange, WebhookState, commands_to_register,
    commands_to_remove, commands_to_resend, commands_to_resolve_dead_letters,
};
use tidings_encoding::{Limits, NewEvent, Timestamp};
use tidings_fixtures::rules;
use tidings_raft::{DiskLimits, QueueLimits, Replica, ReplicaConfig, VerifyHistory};
use tidings_timeline::{
    BrokerConfig, CommandGroup, Edit, EntryChange, ErasedFrames, ErasedSegment, ErasureId,
    FrameErasure, Outcome, RecordChange, Stamper,
};
use tokio::net::TcpListener;
use tokio::time::{sleep, timeout};

/// Time limit of each wait; far longer than anything takes here.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// A secret that signs requests.
const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

async fn open(dir: &Path) -> Replica {
    let config = ReplicaConfig {
        data_dir: dir.join("data"),
        node_id: 1,
        node_name: "n1".to_owned(),
        settings: None,
        allow_downgrade: false,
        queue: QueueLimits::default(),
        disk: DiskLimits::default(),
        broker: BrokerConfig::default(),
        verify: VerifyHistory::default(),
        archive: None,
        detach_archive: None,
        erasure_hooks: Vec::new(),
        clock: Arc::new(|| Timestamp::from(SystemTime::now())),
    };
    let replica = Replica::open(config).await.unwrap();
    timeout(WAIT_TIMEOUT, replica.ready()).await.unwrap();
    replica
}

fn loopback() -> AllowedNetworks {
    AllowedNetworks::parse(["127.0.0.0/8"]).unwrap()
}

fn start(replica: &Replica) -> Delivery {
    let config = DeliveryConfig {
        node_name: "n1".to_owned(),
        networks: loopback(),
        paths: AllowedPaths::default(),
    };
    Delivery::start(replica.clone(), config, Arc::new(rules().clone()))
}

async fn wait_until(what: &str, mut is_met: impl FnMut() -> bool) {
    let wait = async {
        while !is_met() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    assert!(
        timeout(WAIT_TIMEOUT, wait).await.is_ok(),
        "timed out: {what}"
    );
}

async fn propose(replica: &Replica, group: CommandGroup) {
    let outcomes = replica.propose(group).await.unwrap();
    let refused = outcomes
        .iter()
        .find(|it| matches!(it, Outcome::Rejected(_)));
    assert_eq!(refused, None);
}

async fn register(replica: &Replica, name: &str, json: Value) {
    // Retries, because the delivery records progress at the same time.
    let register = async {
        loop {
            let change: WebhookChange = serde_json::from_value(json.clone()).unwrap();
            let group = commands_to_register(
                &replica.state(),
                name,
                change,
                None,
                false,
                Timestamp::from(SystemTime::now()),
            )
            .unwrap();
            let outcomes = replica.propose(group).await.unwrap();
            if outcomes.iter().all(|outcome| *outcome == Outcome::Done) {
                break;
            }
        }
    };
    timeout(WAIT_TIMEOUT, register).await.unwrap();
}

/// Publishes an event for each number, with up to two events per transaction.
async fn publish(replica: &Replica, topic: &str, numbers: RangeInclusive<u64>) {
    let mut group = CommandGroup::new();
    let mut stamper = Stamper::new("n1", "test", u128::from(*numbers.start()));
    stamper.set_time(Timestamp::from(SystemTime::now()));
    let texts: Vec<String> = numbers
        .map(|n| format!(r#"{{"Topic":"{topic}","Type":"A","Key":"k","Payload":{{"n":{n}}}}}"#))
        .collect();
    for pair in texts.chunks(2) {
        let events: Vec<_> = pair
            .iter()
            .map(|text| NewEvent::parse(text.as_bytes()).unwrap())
            .collect();
        group
            .publish(&events, &mut stamper, &Limits::default())
            .unwrap();
    }
    propose(replica, group).await;
}

fn numbers(bodies: &[String]) -> Vec<u64> {
    let number = |body: &String| {
        let event: Value = serde_json::from_str(body).unwrap();
        event["Payload"]["n"].as_u64().unwrap()
    };
    bodies.iter().map(number).collect()
}

fn find(replica: &Replica, name: &str) -> RegisteredWebhook {
    RegisteredWebhook::find(&replica.state(), name).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn g7_failing_webhook_gets_all_events_in_order() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let receiver = Receiver::start([
        Action::Accept,
        Action::Respond("500 Internal Server Error", ""),
        Action::Accept,
        Action::Close,
        Action::Accept,
        Action::Respond("429 Too Many Requests", "retry-after: 1\r\n"),
        Action::AcceptAfter(Duration::from_millis(300)),
        Action::Respond("307 Temporary Redirect", "location: /elsewhere\r\n"),
        Action::RespondPartially,
        Action::AcceptAndClose,
    ])
    .await;
    let delivery = start(&replica);
    register(&replica, "w", json!({ "Url": receiver.url() })).await;
    publish(&replica, "T", 1..=20).await;
    wait_until("all events are accepted", || {
        numbers(&receiver.accepted()).last() == Some(&20)
    })
    .await;

    let mut accepted = numbers(&receiver.accepted());
    let count = accepted.len();
    accepted.dedup();
    assert_eq!(accepted, (1..=20).collect::<Vec<_>>());
    assert_eq!(count, 21, "only the unacknowledged event is repeated");

    // Receivers can detect duplicates: a retry has the same ID and another attempt number.
    let requests = receiver.requests();
    for pair in requests.windows(2) {
        let is_same = |name: &str| pair[0].headers[name] == pair[1].headers[name];
        let is_retry = pair[0].body == pair[1].body;
        assert_eq!(is_same("webhook-id"), is_retry);
        let attempt: u32 = pair[1].headers["tidings-attempt"].parse().unwrap();
        assert_eq!(attempt > 1, is_retry);
    }
    wait_until("the progress is recorded", || {
        let found = find(&replica, "w");
        found.lag(replica.state().index) == 0 && found.progress.state() == WebhookState::Delivering
    })
    .await;
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn webhook_that_was_down_catches_up_without_delaying_others() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let healthy = Receiver::start([]).await;
    // Bound but not listening: connections fail, and no other program can take the port.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap();
    let delivery = start(&replica);
    let down = json!({ "Url": format!("http://{address}/"), "Topics": ["T"] });
    register(&replica, "down", down).await;
    register(&replica, "up", json!({ "Url": healthy.url() })).await;
    publish(&replica, "T", 1..=10).await;
    publish(&replica, "U", 11..=12).await;
    wait_until("the healthy webhook has all events", || {
        healthy.accepted().len() == 12
    })
    .await;
    wait_until("the other one is reported as failing", || {
        find(&replica, "down").progress.failing.is_some()
    })
    .await;
    let described = json!(find(&replica, "down").describe(replica.state().index));
    assert_eq!(described["State"], "failing");
    assert_eq!(described["Lag"], 6);

    wait_until("the progress of the healthy one is recorded", || {
        find(&replica, "up").lag(replica.state().index) == 0
    })
    .await;

    // A restart keeps the registration and the progress.
    delivery.stop().await;
    replica.shutdown().await;
    drop(replica);
    let replica = open(dir.path()).await;
    let delivery = start(&replica);
    let listener: TcpListener = socket.listen(16).unwrap();
    let recovered = Receiver::on(listener, []);
    wait_until("the missed events are delivered", || {
        recovered.accepted().len() >= 10
    })
    .await;
    assert_eq!(numbers(&recovered.accepted()), (1..=10).collect::<Vec<_>>());
    assert_eq!(healthy.accepted().len(), 12, "no duplicates");
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disabled_webhook_gets_events_again_after_a_change() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let receiver = Receiver::start([Action::Accept, Action::Respond("410 Gone", "")]).await;
    let delivery = start(&replica);
    let webhook = json!({ "Url": receiver.url(), "BearerToken": "tok", "Secret": SECRET });
    register(&replica, "w", webhook).await;
    publish(&replica, "T", 1..=4).await;
    wait_until("the webhook is disabled", || {
        find(&replica, "w").progress.state() == WebhookState::Disabled
    })
    .await;
    assert_eq!(receiver.requests().len(), 2);
    let headers = &receiver.requests()[0].headers;
    assert_eq!(headers["authorization"], "Bearer tok");
    assert!(headers["webhook-signature"].starts_with("v1,"));
    let described = json!(find(&replica, "w").describe(replica.state().index));
    assert!(!described.to_string().contains("tok") && !described.to_string().contains(SECRET));

    // The transaction that was interrupted is sent again as a whole.
    register(&replica, "w", json!({})).await;
    wait_until("the rest is delivered", || receiver.accepted().len() == 5).await;
    assert_eq!(numbers(&receiver.accepted()), [1, 1, 2, 3, 4]);

    // Restart from an index, then remove the webhook.
    register(&replica, "w", json!({ "From": 2 })).await;
    wait_until("the second frame is sent again", || {
        receiver.accepted().len() == 7
    })
    .await;
    assert_eq!(numbers(&receiver.accepted())[5..], [3, 4]);
    propose(&replica, commands_to_remove(&replica.state(), "w").unwrap()).await;
    let other = Receiver::start([]).await;
    register(&replica, "x", json!({ "Url": other.url() })).await;
    publish(&replica, "T", 5..=6).await;
    // The delivery applies changes in order: once it sends to the new webhook, it has stopped the removed one.
    wait_until("the other webhook has events", || {
        other.accepted().len() == 2
    })
    .await;
    let before = receiver.accepted().len();
    publish(&replica, "T", 7..=8).await;
    wait_until("the other webhook has more events", || {
        other.accepted().len() == 4
    })
    .await;
    assert_eq!(receiver.accepted().len(), before);
    assert!(RegisteredWebhook::find(&replica.state(), "w").is_none());
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gluster_format_equals_that_of_glustereventsd() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let receiver = Receiver::start([]).await;
    let delivery = start(&replica);
    let webhook = json!({ "Url": receiver.url(), "Format": "gluster", "Secret": "key" });
    register(&replica, "g", webhook).await;
    let event = json!({
        "Topic": "Volume", "Type": "VOLUME_START", "Key": "gv1",
        "Payload": { "Number": 3, "SentAt": 1795318689, "NodeId": "1b8c", "Body": "name=gv1;force=0" },
    });
    publish(&replica, "T", 1..=1).await;
    let event = event.to_string();
    let event = NewEvent::parse(event.as_bytes()).unwrap();
    let mut group = CommandGroup::new();
    let mut stamper = Stamper::new("n1", "test", 9);
    group
        .publish(&[event], &mut stamper, &Limits::default())
        .unwrap();
    propose(&replica, group).await;
    wait_until("the event is sent", || !receiver.requests().is_empty()).await;
    let request = &receiver.requests()[0];
    assert_eq!(
        request.body,
        r#"{"event": "VOLUME_START", "message": {"force": false, "name": "gv1"}, "nodeid": "1b8c", "ts": 1795318689}"#
    );
    // The first part of a JSON Web Token that is signed with HMAC-SHA-256.
    let bearer = "Bearer eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.";
    assert!(request.headers["authorization"].starts_with(bearer));
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn test_reports_the_status_of_the_webhook() {
    let sinks = Sinks::new(loopback(), AllowedPaths::default());
    let receiver = Receiver::start([Action::Accept, Action::Respond("403 Forbidden", "")]).await;
    let change: WebhookChange = serde_json::from_value(json!({ "Url": receiver.url() })).unwrap();
    let webhook: Webhook = change.apply("w", None).unwrap();
    assert_eq!(sinks.test(&webhook, rules()).await.status, Some(204));
    assert_eq!(sinks.test(&webhook, rules()).await.status, Some(403));
    assert!(receiver.requests()[0].body.contains("WebhookTest"));

    // Tests in Gluster's format have an empty body.
    let change = json!({ "Format": "gluster", "BearerToken": "tok" });
    let change: WebhookChange = serde_json::from_value(change).unwrap();
    let webhook = change.apply("w", Some(&webhook)).unwrap();
    assert_eq!(sinks.test(&webhook, rules()).await.status, Some(204));
    let request = &receiver.requests()[2];
    assert_eq!(request.headers["content-length"], "0");
    assert_eq!(request.headers["authorization"], "Bearer tok");
    assert!(!request.headers.contains_key("content-type"));
}

/// The accepted events, sorted and without duplicates.
fn distinct(receiver: &Receiver) -> Vec<u64> {
    let mut accepted = numbers(&receiver.accepted());
    accepted.sort_unstable();
    accepted.dedup();
    accepted
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_events_can_be_retried_as_dead_letters() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let receiver = Receiver::start([
        Action::Accept,
        Action::Respond("422 Unprocessable Entity", ""),
        Action::Accept,
        Action::Respond("422 Unprocessable Entity", ""),
        Action::Respond("422 Unprocessable Entity", ""),
    ])
    .await;
    let delivery = start(&replica);
    let webhook = json!({ "Url": receiver.url(), "GiveUpOn": [422], "Topics": ["T"] });
    register(&replica, "w", webhook).await;
    publish(&replica, "T", 1..=7).await;
    wait_until("the other events are accepted", || {
        receiver.accepted().len() == 4
    })
    .await;
    assert_eq!(numbers(&receiver.accepted()), [1, 3, 6, 7]);
    let dead = find(&replica, "w").dead_letters(&replica.state());
    let events: Vec<u64> = dead.letters().iter().map(|letter| letter.events).collect();
    assert_eq!(events, [1, 2], "consecutive events share a dead letter");
    assert!(dead.letters()[0].reason.contains("422"));

    // Retry one dead letter, then all others.
    for (id, expected) in [(Some(dead.letters()[1].id), 6), (None, 7)] {
        let view = replica.state();
        let (group, _) = commands_to_resolve_dead_letters(
            &view,
            "w",
            id,
            true,
            Timestamp::from(SystemTime::now()),
        )
        .unwrap();
        propose(&replica, group).await;
        wait_until("the dead letter is delivered", || {
            receiver.accepted().len() == expected
        })
        .await;
    }
    assert_eq!(numbers(&receiver.accepted())[4..], [4, 5, 2]);
    let view = replica.state();
    assert!(find(&replica, "w").dead_letters(&view).letters().is_empty());
    assert!(
        commands_to_resolve_dead_letters(
            &view,
            "w",
            Some(99),
            true,
            Timestamp::from(SystemTime::now())
        )
        .is_err()
    );
    wait_until("the records of the retries are removed", || {
        replica.state().records("again/").next().is_none()
    })
    .await;
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn g7_dead_webhook_gives_up_expired_events() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap();
    let delivery = start(&replica);
    let url = format!("http://{address}/");
    let webhook = json!({ "Url": url, "GiveUpAfterS": 1, "Topics": ["T"] });
    register(&replica, "w", webhook).await;
    publish(&replica, "T", 1..=100).await;
    let given_up = || find(&replica, "w").progress.given_up;
    wait_until("all events are given up", || given_up() == 100).await;
    let dead = find(&replica, "w").dead_letters(&replica.state());
    let events: u64 = dead.letters().iter().map(|letter| letter.events).sum();
    assert_eq!(events, 100);

    // Each change of the delivery state is one event on the timeline.
    let notices = || {
        let view = replica.state();
        let mut subscription = replica.broker().subscribe(
            tidings_filter::Filter::everything(rules().clone()),
            tidings_encoding::Index(1),
        );
        async move {
            let mut types: Vec<String> = Vec::new();
            // After the last expected event, wait only briefly for unexpected ones.
            let limit = |types: &[String]| match types.iter().any(|it| it == "WebhookGaveUp") {
                true => Duration::from_millis(200),
                false => WAIT_TIMEOUT,
            };
            while let Ok(Ok(slice)) = timeout(limit(&types), subscription.next()).await {
                for line in slice
                    .bytes
                    .split(|&byte| byte == b'\n')
                    .filter(|it| !it.is_empty())
                {
                    let frame: Value = serde_json::from_slice(line).unwrap();
                    let event = &frame["Events"][0];
                    if event["Topic"] == "Delivery" {
                        types.push(event["Type"].as_str().unwrap().to_owned());
                    }
                }
                if slice.last >= view.index {
                    break;
                }
            }
            types
        }
    };
    let types = notices().await;
    assert_eq!(
        types.iter().filter(|it| *it == "WebhookFailing").count(),
        1,
        "{types:?}"
    );
    assert!(types.iter().any(|it| it == "WebhookGaveUp"), "{types:?}");

    // After a recovery, new events are delivered immediately, and dead letters on request.
    let recovered = Receiver::on(socket.listen(16).unwrap(), []);
    publish(&replica, "T", 101..=101).await;
    wait_until("the new event is delivered", || {
        !recovered.accepted().is_empty()
    })
    .await;
    assert_eq!(numbers(&recovered.accepted()), [101]);
    let view = replica.state();
    let (group, events) = commands_to_resolve_dead_letters(
        &view,
        "w",
        None,
        true,
        Timestamp::from(SystemTime::now()),
    )
    .unwrap();
    assert_eq!(events, 100);
    propose(&replica, group).await;
    wait_until("the dead letters are delivered", || {
        distinct(&recovered).len() == 101
    })
    .await;
    let is_reported = async {
        while notices()
            .await
            .last()
            .is_none_or(|it| it != "WebhookRecovered")
        {
            sleep(Duration::from_millis(10)).await;
        }
    };
    assert!(timeout(WAIT_TIMEOUT, is_reported).await.is_ok());
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn event_that_the_webhook_cannot_process_becomes_a_dead_letter() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let invalid = Action::Respond("400 Bad Request", "");
    let receiver = Receiver::start([Action::Accept, invalid, invalid, invalid]).await;
    let delivery = start(&replica);
    let webhook = json!({ "Url": receiver.url(), "Topics": ["T"] });
    register(&replica, "w", webhook).await;
    publish(&replica, "T", 1..=5).await;
    wait_until("the other events are accepted", || {
        receiver.accepted().len() == 4
    })
    .await;
    assert_eq!(numbers(&receiver.accepted()), [1, 3, 4, 5]);
    wait_until("the dead letter is recorded", || {
        find(&replica, "w").dead_events == 1
    })
    .await;
    wait_until("the webhook is reported as working", || {
        find(&replica, "w").state() == WebhookState::Delivering
    })
    .await;
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn g7_webhook_that_can_process_nothing_gets_all_events_in_order_later() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let invalid = Action::Respond("400 Bad Request", "");
    // It works again between two rounds, in which it gets 3, 6 and 12 events.
    let script = std::iter::once(Action::Accept).chain([invalid; 21]);
    let receiver = Receiver::start(script).await;
    let delivery = start(&replica);
    let webhook = json!({ "Url": receiver.url(), "Topics": ["T"], "GiveUpTries": 1 });
    register(&replica, "w", webhook).await;
    publish(&replica, "T", 1..=20).await;
    wait_until("the webhook is reported as failing", || {
        find(&replica, "w").state() == WebhookState::Failing
    })
    .await;
    wait_until("all events are accepted", || {
        numbers(&receiver.accepted()).last() == Some(&20)
    })
    .await;
    assert_eq!(numbers(&receiver.accepted()), (1..=20).collect::<Vec<_>>());
    wait_until("it is reported as working", || {
        find(&replica, "w").state() == WebhookState::Delivering
    })
    .await;
    assert_eq!(find(&replica, "w").progress.given_up, 0);
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_that_were_tried_while_the_webhook_recovered_are_sent_again() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    // It works again in the middle of the second round.
    let receiver = Receiver::start([Action::Respond("400 Bad Request", ""); 5]).await;
    let delivery = start(&replica);
    let webhook = json!({ "Url": receiver.url(), "Topics": ["T"], "GiveUpTries": 1 });
    register(&replica, "w", webhook).await;
    publish(&replica, "T", 1..=10).await;
    wait_until("all events are accepted", || {
        distinct(&receiver) == (1..=10).collect::<Vec<_>>()
    })
    .await;
    wait_until("there are no dead letters", || {
        find(&replica, "w").dead_events == 0
    })
    .await;
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn attempts_are_logged_and_can_be_sent_again() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let receiver = Receiver::start([
        Action::Accept,
        Action::Respond(
            "308 Permanent Redirect",
            "location: /elsewhere?t=tok-en\r\n",
        ),
    ])
    .await;
    let delivery = start(&replica);
    let webhook = json!({ "Url": receiver.url(), "Topics": ["T"], "BearerToken": "tok-en" });
    register(&replica, "w", webhook).await;
    publish(&replica, "T", 1..=2).await;
    let attempts = || -> Vec<Attempt> {
        let log = find(&replica, "w").attempts(&replica.state());
        log.newest_first().into_iter().cloned().collect()
    };
    wait_until("all attempts are logged", || attempts().len() == 3).await;
    let logged = attempts();
    let results: Vec<_> = logged
        .iter()
        .map(|it| (it.id, it.status, it.attempt))
        .collect();
    assert_eq!(
        results,
        [(3, Some(204), 2), (2, Some(308), 1), (1, Some(204), 1)]
    );
    let failed = &logged[1];
    assert!(failed.error.as_ref().unwrap().contains("redirects"));
    assert!(failed.retry_at.unwrap() > failed.time);
    assert_eq!((failed.server.as_str(), failed.topic.as_str()), ("n1", "T"));
    assert_eq!(failed.response.body, "no");
    // Secrets of the request are removed.
    let location = failed.response.location.as_deref();
    assert_eq!(location, Some("/elsewhere?t=(secret)"));

    let resend = async |id| {
        let now = Timestamp::from(SystemTime::now());
        let (group, events) = commands_to_resend(&replica.state(), "w", id, now).unwrap();
        propose(&replica, group).await;
        events
    };
    assert_eq!(resend(2).await, 1);
    wait_until("the event is sent again", || receiver.accepted().len() == 3).await;
    assert_eq!(numbers(&receiver.accepted()), [1, 2, 2]);
    wait_until("that is logged too", || attempts()[0].is_resent).await;
    // After a change of the webhook, the whole transaction is sent again: its filter may be another one.
    register(&replica, "w", json!({ "Format": "cloudevents" })).await;
    resend(1).await;
    wait_until("both events are sent again", || {
        receiver.accepted().len() == 5
    })
    .await;
    wait_until("both are logged", || attempts()[0].id == 6).await;

    // The log survives a restart, and ends with the webhook.
    delivery.stop().await;
    replica.shutdown().await;
    drop(replica);
    let replica = open(dir.path()).await;
    let log = find(&replica, "w").attempts(&replica.state());
    assert!(log.get(1).is_some() && log.get(6).is_some(), "{log:?}");
    propose(&replica, commands_to_remove(&replica.state(), "w").unwrap()).await;
    assert_eq!(replica.state().records("attempts/").count(), 0);
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resumed_webhook_continues_where_it_was_paused() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let receiver = Receiver::start([]).await;
    let delivery = start(&replica);
    register(
        &replica,
        "w",
        json!({ "Url": receiver.url(), "Topics": ["T"] }),
    )
    .await;
    publish(&replica, "T", 1..=10).await;
    wait_until("the first events are delivered", || {
        receiver.accepted().len() == 10
    })
    .await;
    register(&replica, "w", json!({ "Paused": true })).await;
    assert_eq!(find(&replica, "w").state(), WebhookState::Paused);
    // The delivery applies changes in order: once it sends to this webhook, it has paused the other.
    let other = Receiver::start([]).await;
    register(&replica, "x", json!({ "Url": other.url() })).await;
    publish(&replica, "U", 1..=1).await;
    wait_until("the other webhook has an event", || {
        other.accepted().len() == 1
    })
    .await;
    publish(&replica, "T", 11..=20).await;
    wait_until("the other webhook has all events", || {
        other.accepted().len() == 11
    })
    .await;
    assert_eq!(receiver.accepted().len(), 10);
    register(&replica, "w", json!({ "Paused": false })).await;
    wait_until("the rest is delivered", || receiver.accepted().len() >= 20).await;
    assert_eq!(numbers(&receiver.accepted()), (1..=20).collect::<Vec<_>>());
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_are_json_arrays() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let receiver = Receiver::start([
        Action::Respond("500 Internal Server Error", ""),
        Action::Accept,
        // Rejects a batch because of one event. The delivery then sends each event by itself.
        Action::Respond("422 Unprocessable Entity", ""),
        Action::Accept,
        Action::Respond("422 Unprocessable Entity", ""),
    ])
    .await;
    publish(&replica, "T", 1..=95).await;
    let webhook = json!({ "Url": receiver.url(), "Batch": 10, "BatchWaitMs": 100, "From": 1, "GiveUpOn": [422],
        "Headers": { "X-Key": "hush" } });
    register(&replica, "w", webhook).await;
    let delivery = start(&replica);
    let accepted = || -> Vec<u64> {
        let bodies = receiver.accepted();
        let events = bodies
            .iter()
            .flat_map(|body| serde_json::from_str::<Vec<Value>>(body).unwrap());
        events
            .map(|event| event["Payload"]["n"].as_u64().unwrap())
            .collect()
    };
    wait_until("all events are accepted", || accepted().last() == Some(&95)).await;
    let expected: Vec<u64> = (1..=95).filter(|number| *number != 12).collect();
    assert_eq!(accepted(), expected);
    let requests = receiver.requests();
    let id = |number: usize| &requests[number].headers["webhook-id"];
    assert_eq!(id(0), id(1));
    assert_eq!(requests[0].headers["x-key"], "hush");
    assert!(requests.len() < 30, "{} requests", requests.len());
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn slow_key_does_not_delay_other_lanes() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    // The first request takes longer than all others together.
    let receiver = Receiver::start([Action::AcceptAfter(Duration::from_secs(3))]).await;
    let delivery = start(&replica);
    let webhook = json!({ "Url": receiver.url(), "Lanes": 8 });
    register(&replica, "w", webhook).await;
    let mut group = CommandGroup::new();
    let mut stamper = Stamper::new("n1", "test", 77);
    for n in 1..=200 {
        let text = format!(
            r#"{{"Topic":"T","Type":"A","Key":"k{}","Payload":{{"n":{n}}}}}"#,
            n % 20
        );
        let event = NewEvent::parse(text.as_bytes()).unwrap();
        group
            .publish(&[event], &mut stamper, &Limits::default())
            .unwrap();
    }
    propose(&replica, group).await;
    wait_until("all events are accepted", || {
        receiver.accepted().len() == 200
    })
    .await;
    let accepted = numbers(&receiver.accepted());
    assert!(!accepted.is_sorted(), "events of other lanes are faster");
    for key in 0..20 {
        let of_key: Vec<u64> = accepted.iter().copied().filter(|n| n % 20 == key).collect();
        assert!(of_key.is_sorted() && of_key.len() == 10, "{of_key:?}");
    }
    wait_until("the progress is recorded", || {
        find(&replica, "w").progress.accepted == 200
    })
    .await;
    // A change of the number of lanes skips no events.
    register(&replica, "w", json!({ "Lanes": 1 })).await;
    publish(&replica, "T", 201..=210).await;
    wait_until("the new events are delivered", || {
        receiver.accepted().len() >= 210
    })
    .await;
    assert_eq!(distinct(&receiver).len(), 210);
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn state_is_sent_before_later_changes() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let put = async |key: &str, n: u64| {
        let mut group = CommandGroup::new();
        let mut stamper = Stamper::new("n1", "test", u128::from(n));
        let text = format!(r#"{{"Topic":"C","Type":"Put","Key":"{key}","Payload":{{"n":{n}}}}}"#);
        let event = NewEvent::parse(text.as_bytes()).unwrap();
        let change = EntryChange {
            event: &event,
            cas: None,
        };
        group
            .put_entry(change, &mut stamper, &Limits::default())
            .unwrap();
        propose(&replica, group).await;
    };
    for (key, n) in [("a", 1), ("b", 2), ("a", 3), ("c", 4)] {
        put(key, n).await;
    }
    let receiver = Receiver::start([Action::Accept, Action::Close]).await;
    let delivery = start(&replica);
    register(
        &replica,
        "w",
        json!({ "Url": receiver.url(), "From": "state", "Topics": ["C"] }),
    )
    .await;
    wait_until("the entries are sent", || receiver.accepted().len() == 3).await;
    put("b", 5).await;
    wait_until("the change is sent", || receiver.accepted().len() == 4).await;
    assert_eq!(numbers(&receiver.accepted()), [2, 3, 4, 5]);
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forbidden_addresses_get_no_requests() {
    let receiver = Receiver::start([]).await;
    let port = receiver.address.port();
    let sinks = Sinks::new(AllowedNetworks::default(), AllowedPaths::default());
    // The same address in several notations.
    for host in ["127.0.0.1", "localhost", "[::ffff:127.0.0.1]"] {
        let change = json!({ "Url": format!("http://{host}:{port}/") });
        let change: WebhookChange = serde_json::from_value(change).unwrap();
        let report = sinks.test(&change.apply("w", None).unwrap(), rules()).await;
        assert!(
            format!("{report:?}").contains("delivery.allow"),
            "{report:?}"
        );
    }
    assert!(receiver.requests().is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn webhook_gets_only_what_its_creator_may_see() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let receiver = Receiver::start([]).await;
    let put_policy = async |topic: &str| {
        let rules = json!([{ "Namespace": "default", "Topic": topic, "Permissions": ["read"] }]);
        let policy = json!({ "Rules": rules }).to_string();
        let mut group = CommandGroup::new();
        let change = RecordChange {
            name: "policy/team",
            cas: None,
        };
        group
            .change_record(change, Some(policy.as_bytes()))
            .unwrap();
        propose(&replica, group).await;
    };
    put_policy("T").await;
    let change: WebhookChange = serde_json::from_value(json!({ "Url": receiver.url() })).unwrap();
    let creator = Creator {
        policies: vec!["team".to_owned()],
        ..Creator::default()
    };
    let owner = Some((String::new(), Some(creator)));
    let now = Timestamp::from(SystemTime::now());
    let group = commands_to_register(&replica.state(), "w", change, owner, true, now);
    propose(&replica, group.unwrap()).await;
    let delivery = start(&replica);
    publish(&replica, "U", 1..=2).await;
    publish(&replica, "T", 3..=4).await;
    wait_until("permitted events are sent", || {
        receiver.accepted().len() == 2
    })
    .await;
    put_policy("U").await;
    // The change applies within the interval in which the delivery checks its records.
    let change_applies = async {
        while receiver.accepted().len() == 2 {
            publish(&replica, "U", 5..=5).await;
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(WAIT_TIMEOUT, change_applies).await.unwrap();
    publish(&replica, "T", 6..=7).await;
    publish(&replica, "U", 8..=9).await;
    wait_until("newly permitted events are sent", || {
        numbers(&receiver.accepted()).last() == Some(&9)
    })
    .await;
    let mut accepted = numbers(&receiver.accepted());
    accepted.dedup();
    assert_eq!(accepted, [3, 4, 5, 8, 9]);
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn selective_webhooks_search_a_long_history_once() {
    const OTHERS: u64 = 20_000;
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    for first in (1..=OTHERS).step_by(2_000) {
        publish(&replica, "T", first..=first + 1_999).await;
    }
    let searched = replica.state().index;
    publish(&replica, "T", 100_000..=100_000).await;
    let unavailable = Action::Respond("503 Service Unavailable", "retry-after: 3600\r\n");
    let receiver = Receiver::start([unavailable, Action::Respond("418 I'm a teapot", "")]).await;
    let delivery = start(&replica);
    let selective = json!({ "Url": receiver.url(), "From": "beginning", "GiveUpOn": [418],
        "Filter": "Payload.n == 100000" });
    register(&replica, "w", selective).await;
    wait_until("the event fails", || {
        find(&replica, "w").state() == WebhookState::Failing
    })
    .await;
    // A retry begins at the event that failed.
    assert_eq!(find(&replica, "w").progress.index, searched);

    // A change ends the backoff.
    register(&replica, "w", json!({})).await;
    wait_until("the event is given up", || {
        find(&replica, "w").dead_events == 1
    })
    .await;
    let now = Timestamp::from(SystemTime::now());
    let retry = commands_to_resolve_dead_letters(&replica.state(), "w", None, true, now);
    propose(&replica, retry.unwrap().0).await;
    wait_until("the lane of the dead letter ends", || {
        replica.state().records("again/").count() == 0
    })
    .await;
    assert_eq!(numbers(&receiver.accepted()), [100_000]);

    // These lanes read every event, and send none.
    let skipping =
        json!({ "Url": receiver.url(), "From": "beginning", "Format": "gluster", "Lanes": 2 });
    register(&replica, "g", skipping).await;
    wait_until("all events are skipped", || {
        find(&replica, "g").progress.index > searched
    })
    .await;
    assert_eq!(receiver.requests().len(), 3);
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn event_that_waits_for_its_batch_is_read_again_after_an_erasure() {
    let dir = tempfile::tempdir().unwrap();
    let (replica, receiver) = (open(dir.path()).await, Receiver::start([]).await);
    publish(&replica, "T", 1..=3).await;
    let last = replica.state().index;
    let webhook = json!({ "Url": receiver.url(), "Topics": ["T"], "Batch": 2, "BatchWaitMs": 60_000, "From": 1 });
    register(&replica, "w", webhook).await;
    let delivery = start(&replica);
    // The lane has read the third event together with the first two.
    wait_until("the first batch", || receiver.accepted().len() == 1).await;

    let (line, _) = replica.broker().history().read_stored(&[last], 1).unwrap();
    let edit = Edit {
        start: str::from_utf8(&line).unwrap().find(r#""n":3"#).unwrap() as u32,
        bytes: 5,
        replacement: r#""n":0"#.to_owned(),
    };
    let erased = ErasedFrames {
        erasure: ErasureId(9),
        frames: vec![FrameErasure::new(last, &line, vec![edit]).unwrap()],
    };
    let segment = ErasedSegment {
        first: tidings_encoding::Index::FIRST,
        last,
        lines_digest: [0; 32],
        frames_digest: [0; 32],
    };
    let mut group = CommandGroup::new();
    group.seal_segment();
    segment.record(&mut group);
    segment.record_frames(&erased, &mut group).unwrap();
    propose(&replica, group).await;
    publish(&replica, "T", 4..=4).await;
    wait_until("the second batch", || receiver.accepted().len() == 2).await;
    let batch: Value = serde_json::from_str(&receiver.accepted()[1]).unwrap();
    assert_eq!(
        [&batch[0]["Payload"]["n"], &batch[1]["Payload"]["n"]],
        [0, 4]
    );
    delivery.stop().await;
    replica.shutdown().await;
}
