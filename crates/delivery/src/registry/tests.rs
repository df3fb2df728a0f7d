//! The stored form of the records. It must not change: during an upgrade, servers of different versions read each
//! other's records.

use std::cell::Cell;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tidings_api_types::deliveries::BreakerState;
use tidings_api_types::webhooks::{Disabled, Failing, LastError};

use tidings_timeline::{Batch, Settings, StateMachine};

use super::*;
use crate::event_position::EventPosition;

thread_local! {
    /// Number of webhooks that this thread has decoded.
    pub(super) static DECODED: Cell<usize> = const { Cell::new(0) };
}

/// How many webhooks a function decodes.
fn count_decoded<T>(function: impl FnOnce() -> T) -> (T, usize) {
    let before = DECODED.get();
    let result = function();
    (result, DECODED.get() - before)
}

/// A timeline with the webhooks `w0`, `w1`, … and the URLs `http://a/0`, `http://a/1`, …
fn view_with_webhooks(count: usize) -> Arc<StateView> {
    let mut timeline = StateMachine::new(Settings::default());
    for number in 0..count {
        let change = format!(r#"{{"Url":"http://a/{number}"}}"#);
        let change = serde_json::from_str(&change).unwrap();
        let name = format!("w{number}");
        let group = commands_to_register(&timeline.view(), &name, change, None, true, time(0));
        let batch = Batch {
            time: time(0),
            groups: vec![group.unwrap().into_bytes()],
        };
        timeline.apply(&batch).unwrap();
    }
    timeline.view()
}

#[test]
fn only_the_wanted_webhook_is_decoded_among_many() {
    let view = view_with_webhooks(300);
    let name = |found: Option<RegisteredWebhook>| found.map(|it| it.webhook.name);
    let find = |name_or_url| count_decoded(|| name(RegisteredWebhook::find(&view, name_or_url)));
    assert_eq!(find("w7"), (Some("w7".to_owned()), 1));
    assert_eq!(find("HTTP://a/77"), (Some("w77".to_owned()), 1));
    assert_eq!(find("http://a/"), (None, 0));
    let first = |from, wanted: &str| {
        let is_wanted = |webhook: &Webhook| webhook.name.ends_with(wanted);
        count_decoded(|| name(RegisteredWebhook::first_where(&view, from, is_wanted)))
    };
    assert_eq!(first("w298", ""), (Some("w298".to_owned()), 1));
    assert_eq!(first("w298\0", "9"), (Some("w299".to_owned()), 1));
}

fn time(seconds: i64) -> Timestamp {
    Timestamp::from_unix_micros(seconds * 1_000_000)
}

fn position(index: u64, ordinal: usize) -> EventPosition {
    let index = Index(index);
    EventPosition { index, ordinal }
}

#[track_caller]
fn check<T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug>(value: &T, stored: &str) {
    assert_eq!(serde_json::to_string(value).unwrap(), stored);
    assert_eq!(serde_json::from_str::<T>(stored).unwrap(), *value);
}

#[test]
fn stored_webhook_keeps_its_released_form() {
    let change = r#"{"Url":"https://a.example/b","Format":"cloudevents","Topics":["T:k"],"Filter":"Key == \"k\"",
        "BearerToken":"t","Headers":{"X-Key":"v"},"Batch":2,"BatchWaitMs":3,"Rate":4,"Lanes":5,
        "TimeoutS":6,"GiveUpAfterS":7,"GiveUpOn":[422],"Paused":true}"#;
    let change: WebhookChange = serde_json::from_str(change).unwrap();
    let mut webhook = change.apply("w", None).unwrap();
    // Released versions accepted any secret.
    webhook.secret = Some(Secret::new("s"));
    check(
        &webhook,
        r#"{"Name":"w","Url":"https://a.example/b","Format":"cloudevents","Topics":["T:k"],"Namespace":"*","Filter":"Key == \"k\"","BearerToken":"t","Secret":"s","Headers":{"x-key":"v"},"Pace":{"Batch":2,"BatchWaitMs":3,"Rate":4,"Lanes":5,"TimeoutS":6,"GiveUpAfterS":7,"GiveUpOn":[422]},"Paused":true}"#,
    );
    let change = r#"{"Url":"file:/a/b","Options":{"keep":"3"}}"#;
    let change: WebhookChange = serde_json::from_str(change).unwrap();
    let mut webhook = change.apply("w", None).unwrap();
    webhook.tls.ca = Some("c".to_owned());
    check(
        &webhook,
        r#"{"Name":"w","Url":"file:/a/b","Format":"event","Options":{"keep":"3"},"Topics":[],"Namespace":"*","BearerToken":null,"Secret":null,"Tls":{"Ca":"c","Certificate":null,"Key":null}}"#,
    );
}

#[test]
fn stored_progress_keeps_its_released_form() {
    check(&RecordedProgress::default(), r#"{"Index":0}"#);
    let error = || "it is down".to_owned();
    let progress = Progress {
        index: Index(1),
        ordinal: 2,
        state_until: Some(Index(3)),
        until: Some(position(4, 5)),
        share: KeyShare { number: 6, of: 7 },
        since: time(8),
        epoch: 9,
        replay: 20,
        version: 10,
        accepted: 11,
        given_up: 12,
        missed: 13,
        time: Some(time(14)),
        failing: Some(Failing {
            since: time(15),
            attempts: 16,
            error: error(),
        }),
        last_error: Some(Arc::new(LastError {
            time: time(17),
            error: error(),
        })),
        disabled: Some(Disabled {
            since: time(18),
            reason: error(),
        }),
    };
    let recorded = RecordedProgress {
        progress,
        server: "n1".to_owned(),
        rate: 19,
        breaker: BreakerState::HalfOpen,
    };
    check(
        &recorded,
        r#"{"Index":1,"Ordinal":2,"StateUntil":3,"Until":{"Index":4,"Ordinal":5},"Share":{"Number":6,"Of":7},"Since":"1970-01-01T00:00:08.000000Z","Epoch":9,"Replay":20,"Version":10,"Taken":11,"GivenUp":12,"Missed":13,"Time":"1970-01-01T00:00:14.000000Z","Failing":{"Since":"1970-01-01T00:00:15.000000Z","Attempts":16,"Error":"it is down"},"LastError":{"Time":"1970-01-01T00:00:17.000000Z","Error":"it is down"},"Disabled":{"Since":"1970-01-01T00:00:18.000000Z","Reason":"it is down"},"Server":"n1","Rate":19,"Breaker":"half-open"}"#,
    );
}

#[test]
fn progress_replaces_earlier_progress_only() {
    let progress = |epoch, version, index, ordinal| Progress {
        epoch,
        version,
        index: Index(index),
        ordinal,
        ..Progress::default()
    };
    let recorded = progress(1, 1, 7, 2);
    assert!(progress(1, 1, 7, 2).replaces(&recorded));
    assert!(progress(1, 1, 8, 0).replaces(&recorded));
    assert!(!progress(1, 1, 7, 1).replaces(&recorded));
    assert!(!progress(2, 1, 8, 0).replaces(&recorded));
    assert!(!progress(1, 0, 8, 0).replaces(&recorded));
    // A change of the webhook restarts the frame that was sent in part.
    assert!(progress(1, 2, 7, 0).replaces(&recorded));
    assert!(!progress(1, 2, 6, 3).replaces(&recorded));
}

#[test]
fn stored_dead_letters_keep_their_released_form() {
    let mut dead = DeadLetters::default();
    let share = KeyShare { number: 1, of: 2 };
    for (index, share) in [(3, KeyShare::default()), (5, share)] {
        let letter = DeadLetter::new(position(index, 4), share, "it is down".to_owned(), time(6));
        dead.add(None, &letter);
    }
    check(
        &dead,
        r#"{"LastId":2,"Lost":0,"Letters":[{"Id":1,"First":{"Index":3,"Ordinal":4},"Last":{"Index":3,"Ordinal":4},"Events":1,"Since":"1970-01-01T00:00:06.000000Z","Until":"1970-01-01T00:00:06.000000Z","Reason":"it is down"},{"Id":2,"First":{"Index":5,"Ordinal":4},"Last":{"Index":5,"Ordinal":4},"Events":1,"Since":"1970-01-01T00:00:06.000000Z","Until":"1970-01-01T00:00:06.000000Z","Reason":"it is down","Share":{"Number":1,"Of":2}}]}"#,
    );
}

#[test]
fn retries_of_dead_letters_have_a_limit() {
    let mut timeline = StateMachine::new(Settings::default());
    let mut apply = |group: CommandGroup| {
        let groups = vec![group.into_bytes()];
        timeline
            .apply(&Batch {
                time: time(0),
                groups,
            })
            .unwrap();
        timeline.view()
    };
    let change = serde_json::from_str(r#"{"Url":"http://a"}"#).unwrap();
    let empty = StateMachine::new(Settings::default()).view();
    let mut view = apply(commands_to_register(&empty, "w", change, None, true, time(0)).unwrap());
    for number in 0..=RESENDS_MAX {
        let mut dead = dead_letters(&view, "w");
        let letter = DeadLetter::new(
            position(1, number),
            KeyShare::default(),
            String::new(),
            time(0),
        );
        dead.add(None, &letter);
        let mut group = CommandGroup::new();
        push_dead_letters(&mut group, &view, "w", &dead).unwrap();
        view = apply(group);
        match commands_to_resolve_dead_letters(&view, "w", None, true, time(0)) {
            Ok((group, _)) => view = apply(group),
            Err(error) => assert!(matches!(error, RegisterError::TooManyResends)),
        }
    }
    assert_eq!(view.records(RETRY_RECORDS).count(), RESENDS_MAX);
}
