//! Events about webhooks: one fails, recovers, is disabled, loses its owner, or has given up events.

use serde_json::json;
use serde_json::value::RawValue;
use tidings_encoding::NewEvent;

use crate::lane::DeliveryLane;
use crate::records::progress::Progress;
use crate::send_report::without_quote;

/// Topic of the events about webhooks. A webhook does not receive the events about itself.
pub const NOTICE_TOPIC: &str = "Delivery";
/// Failed attempts after which a webhook is reported as failing. Short failures are not worth an event, and webhooks
/// that receive each other's notices must not keep each other busy.
const NOTICE_ATTEMPTS: u32 = 3;

/// An event about a webhook. Its ID follows from its content, so the timeline ignores duplicates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Notice {
    pub id: String,
    pub r#type: &'static str,
    pub webhook: String,
    pub payload: Box<str>,
}

/// The notices that follow from the change of a lane's progress since the last record.
pub(crate) fn notices(lane: &DeliveryLane, before: &Progress, now: &Progress) -> Vec<Notice> {
    let reported_failure = |it: &Progress| {
        let failing = it.failing.clone();
        failing.filter(|failing| failing.attempts >= NOTICE_ATTEMPTS)
    };
    let mut notices = Vec::new();
    let mut push = |r#type, number: i64, payload: serde_json::Value| {
        notices.push(Notice {
            id: format!("{}/{type}/{number}", lane.record_name()),
            r#type,
            webhook: lane.webhook.clone(),
            payload: payload.to_string().into(),
        });
    };
    match (reported_failure(before), reported_failure(now)) {
        (None, Some(failing)) => push(
            "WebhookFailing",
            failing.since.as_unix_micros(),
            json!({ "Since": failing.since, "Error": without_quote(&failing.error), "Index": now.index }),
        ),
        (Some(failed), None) if now.disabled.is_none() => push(
            "WebhookRecovered",
            failed.since.as_unix_micros(),
            json!({ "Since": failed.since, "Attempts": failed.attempts, "Index": now.index }),
        ),
        _ => {}
    }
    if let (None, Some(disabled)) = (&before.disabled, &now.disabled) {
        push(
            "WebhookDisabled",
            disabled.since.as_unix_micros(),
            json!({ "Since": disabled.since, "Reason": without_quote(&disabled.reason), "Index": now.index }),
        );
    }
    if now.given_up > before.given_up {
        let error = now
            .last_error
            .as_ref()
            .map(|last| without_quote(&last.error));
        push(
            "WebhookGaveUp",
            i64::try_from(now.given_up).unwrap_or(i64::MAX),
            json!({ "Events": now.given_up - before.given_up, "Error": error, "Index": now.index }),
        );
    }
    notices
}

impl Notice {
    /// The notice that this version of a webhook is paused, because its owner has no access.
    pub fn paused(webhook: &str, version: u64, reason: &str) -> Notice {
        let r#type = "WebhookPaused";
        Notice {
            id: format!("delivery/{webhook}/{type}/{version}"),
            r#type,
            webhook: webhook.to_owned(),
            payload: json!({ "Reason": reason }).to_string().into(),
        }
    }

    pub fn event(&self) -> Option<NewEvent<'_>> {
        let payload: &RawValue = serde_json::from_str(&self.payload).ok()?;
        Some(NewEvent {
            topic: NOTICE_TOPIC.into(),
            r#type: self.r#type.into(),
            key: self.webhook.as_str().into(),
            namespace: "".into(),
            filter_keys: None,
            id: Some(self.id.as_str().into()),
            time: None,
            node: None,
            source: None,
            report_key: None,
            payload: payload.into(),
        })
    }
}

#[cfg(test)]
mod tests {
    use tidings_api_types::webhooks::{Disabled, Failing};
    use tidings_encoding::{Index, Timestamp};

    use super::*;
    use crate::lane::LaneKind;

    fn types(before: &Progress, now: &Progress) -> Vec<&'static str> {
        let lane = DeliveryLane {
            webhook: "w".into(),
            kind: LaneKind::Live(0),
        };
        let notices = notices(&lane, before, now);
        assert!(notices.iter().all(|notice| notice.event().is_some()));
        notices.iter().map(|notice| notice.r#type).collect()
    }

    #[test]
    fn notices_do_not_repeat_what_a_receiver_says_about_an_event() {
        let lane = DeliveryLane::live("w", 1).next().unwrap();
        let refused = "cannot connect to 127.0.0.1:1: connection refused";
        for (error, expected) in [
            (
                "it answered 400 Bad Request: bad value hunter2",
                "it answered 400 Bad Request",
            ),
            (
                "the template failed: cannot convert hunter2",
                "the template failed",
            ),
            (
                "the command ended with exit status: 1: hunter2",
                "the command ended with exit status: 1",
            ),
            (refused, refused),
        ] {
            let since = Timestamp::from_unix_micros(5);
            let (failing, disabled) = (error.to_owned(), error.to_owned());
            let now = Progress {
                failing: Some(Failing {
                    since,
                    attempts: 3,
                    error: failing,
                }),
                disabled: Some(Disabled {
                    since,
                    reason: disabled,
                }),
                last_error: serde_json::from_value(json!({ "Time": since, "Error": error }))
                    .unwrap(),
                given_up: 1,
                ..Progress::default()
            };
            let notices = notices(&lane, &Progress::default(), &now);
            let has_expected = |it: &&Notice| it.payload.contains(&format!("\"{expected}\""));
            assert_eq!(
                notices.iter().filter(has_expected).count(),
                3,
                "{notices:?}"
            );
        }
    }

    #[test]
    fn changes_of_the_delivery_state_are_reported_once() {
        let healthy = Progress::default();
        let failing = |attempts| Progress {
            failing: Some(Failing {
                since: Timestamp::from_unix_micros(5),
                attempts,
                error: "it is \"down\"".into(),
            }),
            ..Progress::default()
        };
        assert!(types(&healthy, &failing(1)).is_empty());
        assert!(types(&failing(2), &healthy).is_empty(), "never reported");
        assert_eq!(types(&failing(2), &failing(3)), ["WebhookFailing"]);
        assert!(types(&failing(3), &failing(9)).is_empty());
        assert_eq!(types(&failing(9), &healthy), ["WebhookRecovered"]);
        let disabled = Progress {
            disabled: Some(Disabled {
                since: Timestamp::from_unix_micros(7),
                reason: "410".into(),
            }),
            ..Progress::default()
        };
        assert_eq!(types(&failing(9), &disabled), ["WebhookDisabled"]);
        assert!(types(&disabled, &disabled).is_empty());
        let gave_up = Progress {
            given_up: 3,
            index: Index(9),
            ..Progress::default()
        };
        assert_eq!(types(&healthy, &gave_up), ["WebhookGaveUp"]);
    }
}
