//! Incidents in chats and at Alertmanager, with scripted answers.

use serde_json::{Value, json};
use tidings_delivery::{WebhookState, commands_to_remove};
use tidings_encoding::{Limits, NewEvent};
use tidings_raft::Replica;
use tidings_timeline::{CommandGroup, EntryChange, Stamper};

use crate::receiver::{Action, Receiver};
use crate::{find, open, propose, register, start, wait_until};

const FIRST: Action = Action::Answer(r#"{"ok":true,"channel":"C1","ts":"100.1"}"#);
const SECOND: Action = Action::Answer(r#"{"ok":true,"channel":"C1","ts":"200.2"}"#);
const OK: Action = Action::Answer(r#"{"ok":true,"channel":"C1","ts":"900.9"}"#);

/// Writes a version of an incident, as the leader does.
async fn write(replica: &Replica, id: u64, kind: &str) {
    let (event_type, status) = match kind {
        "opened" => ("IncidentOpened", "open"),
        "resolved" => ("IncidentResolved", "resolved"),
        _ => ("IncidentUpdated", "open"),
    };
    let now = tidings_encoding::Timestamp::from(std::time::SystemTime::now());
    let payload = json!({ "Id": id, "Title": "web fails", "Status": status, "Impact": "error", "Started": now,
        "Update": { "Kind": kind } });
    let event = json!({ "Topic": "Incident", "Type": event_type, "Key": id.to_string(), "Payload": payload });
    let event = event.to_string();
    let change = EntryChange {
        event: &NewEvent::parse(event.as_bytes()).unwrap(),
        cas: None,
    };
    let mut stamper = Stamper::new("n1", "incidents", u128::from(replica.state().index.get()));
    stamper.set_time(now);
    let mut group = CommandGroup::new();
    group
        .put_entry(change, &mut stamper, &Limits::default())
        .unwrap();
    propose(replica, group).await;
}

async fn connect_slack(replica: &Replica, slack: &Receiver) {
    let url = format!("http://{}/api/chat.postMessage", slack.address);
    let options = json!({ "channel": "#ops", "markup": "slack" });
    register(
        replica,
        "w",
        json!({ "Url": url, "Format": "slack", "Topics": ["Incident"], "Options": options }),
    )
    .await;
}

/// Waits until the lane has passed all events.
async fn await_sent(replica: &Replica) {
    wait_until("all events are sent", || {
        find(replica, "w").lag(replica.state().index) == 0
    })
    .await;
}

/// Each request as its method, its channel, the message that it refers to, and its headline between number and title.
fn calls(slack: &Receiver) -> Vec<String> {
    let call = |request: crate::receiver::ReceivedRequest| {
        let body: Value = serde_json::from_str(&request.body).unwrap();
        let text = |name: &str| body[name].as_str().unwrap_or_default();
        let headline = text("text").split(['*', ':']).nth(1).unwrap();
        let method = match (request.path.as_str(), &body["reply_broadcast"]) {
            ("/api/chat.update", _) => "edit",
            ("/api/chat.postMessage", Value::Bool(true)) => "broadcast",
            ("/api/chat.postMessage", Value::Bool(false)) => "reply",
            ("/api/chat.postMessage", _) => "post",
            (path, _) => panic!("{path}"),
        };
        format!(
            "{method} {}/{}{} {headline}",
            text("channel"),
            text("ts"),
            text("thread_ts")
        )
    };
    slack.requests().into_iter().map(call).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn updates_stay_in_their_thread_after_a_crash_and_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let slack = Receiver::start([FIRST, SECOND].into_iter().chain([OK; 6])).await;
    let delivery = start(&replica);
    connect_slack(&replica, &slack).await;
    write(&replica, 1, "opened").await;
    write(&replica, 2, "opened").await;
    wait_until("both threads are recorded", || {
        let view = replica.state();
        view.record("threads/w")
            .is_some_and(|it| String::from_utf8_lossy(&it.value).contains("200.2"))
    })
    .await;
    // Usually before the progress is recorded, so that the lane reads both events again.
    drop(delivery);
    let delivery = start(&replica);
    write(&replica, 1, "spread").await;
    await_sent(&replica).await;
    delivery.stop().await;
    replica.shutdown().await;
    drop(replica);

    let replica = open(dir.path()).await;
    let delivery = start(&replica);
    write(&replica, 2, "resolved").await;
    write(&replica, 2, "reopened").await;
    await_sent(&replica).await;
    assert_eq!(
        calls(&slack),
        [
            "post #ops/ Incident 1",
            "post #ops/ Incident 2",
            "edit C1/100.1 Incident 1",
            "reply C1/100.1 Incident 1 has spread",
            "edit C1/200.2 Incident 2 is resolved",
            "reply C1/200.2 Incident 2 is resolved",
            "edit C1/200.2 Incident 2",
            "broadcast C1/200.2 Incident 2 is open again",
        ]
    );
    propose(&replica, commands_to_remove(&replica.state(), "w").unwrap()).await;
    assert_eq!(replica.state().records("threads/").count(), 0);
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn lost_or_locked_thread_is_replaced_and_a_rate_limit_repeats_no_reply() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let limited = Action::Respond("429 Too Many Requests", "retry-after: 1\r\n");
    let deleted = Action::Answer(r#"{"ok":false,"error":"message_not_found"}"#);
    let too_late = Action::Answer(r#"{"ok":false,"error":"edit_window_closed"}"#);
    let locked = Action::Answer(r#"{"ok":false,"error":"restricted_action_thread_locked"}"#);
    let script = [
        FIRST, limited, deleted, SECOND, too_late, locked, OK, locked, OK,
    ];
    let slack = Receiver::start(script).await;
    let delivery = start(&replica);
    write(&replica, 1, "opened").await;
    connect_slack(&replica, &slack).await;
    for kind in ["details", "cause", "spread", "resolved"] {
        write(&replica, 1, kind).await;
    }
    await_sent(&replica).await;
    assert_eq!(
        calls(&slack),
        [
            "post #ops/ Incident 1 has new details",
            "edit C1/100.1 Incident 1",
            "edit C1/100.1 Incident 1",
            "post #ops/ Incident 1 has a new likely cause",
            "edit C1/200.2 Incident 1",
            "reply C1/200.2 Incident 1 has spread",
            "edit C1/200.2 Incident 1 is resolved",
            "reply C1/200.2 Incident 1 is resolved",
            "post #ops/ Incident 1 is resolved",
        ]
    );
    assert_eq!(find(&replica, "w").progress.given_up, 0);
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn skipped_updates_advance_the_position_and_are_no_failures() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let chat = Receiver::start([]).await;
    let delivery = start(&replica);
    register(
        &replica,
        "w",
        json!({ "Url": chat.url(), "Format": "slack", "Topics": ["Incident"] }),
    )
    .await;
    for kind in ["opened", "spread", "details", "resolved", "remark"] {
        write(&replica, 1, kind).await;
    }
    await_sent(&replica).await;
    let progress = find(&replica, "w").progress;
    assert_eq!(
        (chat.requests().len(), progress.accepted, progress.given_up),
        (2, 2, 0)
    );
    assert_eq!(progress.last_error, None);
    delivery.stop().await;
    replica.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "not quick"]
async fn alertmanager_gets_incidents_that_are_open_already_and_a_failed_repeat_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let replica = open(dir.path()).await;
    let alertmanager = Receiver::start([Action::Respond("503 Service Unavailable", ""); 2]).await;
    let delivery = start(&replica);
    for id in 1..=3 {
        write(&replica, id, "opened").await;
    }
    let url = format!("http://{}", alertmanager.address);
    let settings = json!({ "Url": url, "Format": "alertmanager", "Topics": ["Incident"], "Filter": "Key != '2'" });
    register(&replica, "w", settings).await;
    wait_until("the webhook has failed and recovered", || {
        let progress = find(&replica, "w").progress;
        progress.last_error.is_some() && progress.state() == WebhookState::Delivering
    })
    .await;
    assert_eq!(alertmanager.requests()[0].path, "/api/v2/alerts");
    let alerts: Vec<Value> = serde_json::from_str(&alertmanager.accepted()[0]).unwrap();
    let numbers: Value = alerts
        .iter()
        .map(|it| it["labels"]["tidings_incident"].clone())
        .collect();
    assert_eq!(numbers, json!(["1", "3"]));
    delivery.stop().await;
    replica.shutdown().await;
}
