use super::*;
use tidings_api_types::webhooks::WebhookState;

const DAY: i64 = 86_400;

fn position(index: u64, ordinal: usize) -> EventPosition {
    let index = Index(index);
    EventPosition { index, ordinal }
}

fn at(seconds: i64) -> Timestamp {
    Timestamp::from_unix_micros(seconds * 1_000_000)
}

fn failed(retry_after: Option<u64>) -> SendOutcome {
    SendOutcome::Failed {
        error: "it is down".into(),
        retry_after: retry_after.map(Duration::from_secs),
    }
}

fn give_up_after(seconds: i64) -> Pace {
    Pace {
        give_up_after_s: seconds as u64,
        ..Pace::default()
    }
}

fn tracker(index: u64) -> DeliveryTracker {
    let progress = Progress {
        index: Index(index),
        ..Progress::default()
    };
    DeliveryTracker::new(progress, &give_up_after(DAY), 7)
}

#[test]
fn reread_frame_skips_its_accepted_events() {
    let mut tracker = tracker(4);
    assert_eq!(tracker.next_index(), Index(5));
    assert!(!tracker.is_pending(position(4, 0)) && tracker.is_pending(position(5, 0)));
    tracker.record_accepted(position(5, 0), at(1), 1);
    let next = tracker.handle_outcome(at(1), failed(None), at(1));
    assert!(matches!(next, NextStep::RetryAfter(_)));
    // Possibly on another server.
    let progress = tracker.progress().clone();
    let mut tracker = DeliveryTracker::new(progress, &give_up_after(DAY), 8);
    assert_eq!(tracker.next_index(), Index(5));
    assert!(!tracker.is_pending(position(5, 0)) && tracker.is_pending(position(5, 1)));
    tracker.record_accepted(position(5, 1), at(2), 1);
    tracker.advance_to(Index(5));
    tracker.advance_to(Index(3));
    assert_eq!(tracker.next_index(), Index(6));
    assert!(tracker.is_pending(position(6, 0)));
    // A batch that spans several frames.
    tracker.record_accepted(position(8, 2), at(3), 9);
    assert!(!tracker.is_pending(position(8, 2)) && tracker.is_pending(position(8, 3)));
    assert_eq!(tracker.progress().accepted, 11);
}

#[test]
fn webhook_without_waiting_events_has_no_delay() {
    let mut tracker = tracker(4);
    tracker.record_accepted(position(5, 0), at(1), 1);
    tracker.advance_to(Index(5));
    // No frame has followed, so nothing needs to be recorded.
    tracker.note_no_delay(Index(5), at(50));
    assert_eq!(tracker.progress().time, Some(at(1)));
    // Frames for others have followed.
    tracker.note_no_delay(Index(9), at(60));
    assert_eq!(tracker.progress().time, Some(at(60)));
}

#[test]
fn backoff_grows_to_a_minute_and_resets_on_success() {
    let mut tracker = tracker(0);
    let mut longest = Duration::ZERO;
    for attempt in 1..=40 {
        assert_eq!(tracker.attempt(), attempt);
        let full = (RETRY_MIN * 2_u32.pow((attempt - 1).min(10))).min(RETRY_MAX);
        let next = tracker.handle_outcome(at(5), failed(None), at(5));
        let NextStep::RetryAfter(backoff) = next else {
            panic!("{next:?}");
        };
        assert!(
            backoff >= full / 2 && backoff <= full,
            "{attempt} {backoff:?}"
        );
        longest = longest.max(backoff);
    }
    assert!(longest > RETRY_MAX / 2);
    let failing = tracker.progress().failing.clone().unwrap();
    assert_eq!((failing.attempts, failing.since), (40, at(5)));
    tracker.record_accepted(position(1, 0), at(9), 1);
    assert_eq!((tracker.attempt(), &tracker.progress().failing), (1, &None));
}

#[test]
fn backoff_differs_between_lanes() {
    let first_backoff = |seed| {
        let mut tracker = DeliveryTracker::new(Progress::default(), &give_up_after(DAY), seed);
        tracker.handle_outcome(at(1), failed(None), at(1))
    };
    assert_ne!(first_backoff(1), first_backoff(2));
    assert_eq!(first_backoff(1), first_backoff(1));
}

#[test]
fn retry_after_is_respected_up_to_its_limit() {
    let mut tracker = tracker(0);
    let mut retry = |requested| tracker.handle_outcome(at(1), failed(Some(requested)), at(1));
    assert_eq!(retry(30), NextStep::RetryAfter(Duration::from_secs(30)));
    assert_eq!(retry(1_000_000), NextStep::RetryAfter(RETRY_AFTER_MAX));
}

#[test]
fn webhook_that_is_gone_becomes_disabled() {
    let mut tracker = tracker(0);
    let reason = "410 Gone".to_owned();
    let next = tracker.handle_outcome(at(1), SendOutcome::Gone { reason }, at(1));
    assert_eq!(next, NextStep::Stop);
    assert_eq!(tracker.progress().state(), WebhookState::Disabled);
}

#[test]
fn frames_that_the_timeline_dropped_count_as_missed() {
    let mut tracker = tracker(4);
    tracker.skip_to_oldest(Index(10));
    assert_eq!(tracker.next_index(), Index(10));
    assert_eq!(tracker.progress().missed, 5);
}

#[test]
fn rejected_event_is_given_up_and_others_follow() {
    let mut tracker = tracker(0);
    let reason = "it answered 422".to_owned();
    let rejected = SendOutcome::Rejected {
        reason: reason.clone(),
    };
    let next = tracker.handle_outcome(at(1), rejected, at(1));
    assert_eq!(next, NextStep::GiveUp(reason));
    tracker.record_given_up(position(1, 0));
    assert!(!tracker.is_pending(position(1, 0)) && tracker.is_pending(position(1, 1)));
    assert_eq!(tracker.progress().state(), WebhookState::Delivering);
    assert_eq!(tracker.progress().given_up, 1);
}

/// Fails until the event is given up, and returns the time of that.
fn fail_until_given_up(tracker: &mut DeliveryTracker, event_time: i64, mut now: i64) -> i64 {
    loop {
        match tracker.handle_outcome(at(event_time), failed(None), at(now)) {
            NextStep::RetryAfter(backoff) => now += backoff.as_secs().max(1) as i64,
            NextStep::GiveUp(_) => return now,
            next => panic!("{next:?}"),
        }
    }
}

#[test]
fn events_behind_a_given_up_one_are_still_attempted() {
    let mut tracker = tracker(0);
    let now = fail_until_given_up(&mut tracker, 0, 0);
    assert!((DAY..DAY + 61).contains(&now), "{now}");
    tracker.record_given_up(position(1, 0));
    // The next event is as old.
    assert!(!tracker.gives_up_unsent(at(0), at(now)));
    tracker.record_accepted(position(2, 0), at(0), 1);
    let next = tracker.handle_outcome(at(0), failed(None), at(now));
    assert!(
        matches!(next, NextStep::RetryAfter(_)),
        "a new failure has its full time: {next:?}"
    );
}

#[test]
fn dead_webhook_gives_up_expired_events_without_an_attempt() {
    let mut tracker = tracker(0);
    let mut now = 0;
    for index in 1..=u64::from(GIVE_UP_PROBES) {
        assert!(!tracker.gives_up_unsent(at(0), at(now)));
        now = fail_until_given_up(&mut tracker, 0, now);
        tracker.record_given_up(position(index, 0));
    }
    assert!(now < DAY + 61, "later events got one attempt each");
    assert!(tracker.gives_up_unsent(at(0), at(now)));
    // Events that have not expired are attempted, and so are those queued after the last attempt, at any age.
    assert!(!tracker.gives_up_unsent(at(now - 100), at(now)));
    assert!(!tracker.gives_up_unsent(at(now + 1), at(now + 2 * DAY)));
    // An event time in the future does not prevent the expiry.
    assert!(tracker.gives_up_unsent(at(now + 3 * DAY), at(now + 2 * DAY)));
    tracker.record_accepted(position(9, 0), at(now), 1);
    assert!(
        !tracker.gives_up_unsent(at(0), at(now)),
        "the webhook is back"
    );
}

#[test]
fn retried_dead_letter_expires_after_its_full_time() {
    let progress = Progress {
        since: at(10 * DAY),
        ..Progress::default()
    };
    let mut tracker = DeliveryTracker::new(progress, &give_up_after(DAY), 7);
    let now = fail_until_given_up(&mut tracker, 0, 10 * DAY);
    assert!((11 * DAY..11 * DAY + 61).contains(&now), "{now}");
}

#[test]
fn lane_with_an_end_finishes_after_its_last_event() {
    let progress = Progress {
        index: Index(3),
        ordinal: 1,
        until: Some(position(5, 0)),
        ..Progress::default()
    };
    let mut tracker = DeliveryTracker::new(progress, &give_up_after(DAY), 7);
    assert!(!tracker.is_pending(position(4, 0)) && tracker.is_pending(position(4, 1)));
    assert!(tracker.is_pending(position(5, 0)) && !tracker.is_pending(position(5, 1)));
    tracker.advance_to(Index(4));
    assert!(!tracker.is_finished());
    tracker.record_accepted(position(5, 0), at(1), 1);
    assert!(tracker.is_finished());
}

#[test]
fn flapping_webhook_gets_each_event_once_and_in_order() {
    let mut tracker = tracker(0);
    let (mut now, mut accepted, mut random) = (0, Vec::new(), 0x9e37_u64);
    while accepted.len() < 1_000 {
        let next = position(tracker.next_index().get(), tracker.progress().ordinal);
        assert!(tracker.is_pending(next));
        random = random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        match (random >> 60) % 4 {
            0 => match tracker.handle_outcome(at(now), failed(None), at(now)) {
                NextStep::RetryAfter(backoff) => now += backoff.as_secs() as i64,
                next => panic!("{next:?}"),
            },
            1 => {
                tracker.record_accepted(next, at(now), 1);
                accepted.push(next);
            }
            // The last event of its frame.
            _ => {
                tracker.record_accepted(next, at(now), 1);
                accepted.push(next);
                tracker.advance_to(next.index);
            }
        }
    }
    assert!(accepted.is_sorted_by(|a, b| a < b));
    assert_eq!(tracker.progress().accepted, 1_000);
}

/// Sends one event per frame until the webhook has accepted the one at `last`, or a day is over. The webhook answers 400
/// if `can_process` is false for an event and the time in seconds. Returns the accepted and the given up events, and the
/// time.
fn send_all(
    tracker: &mut DeliveryTracker,
    last: u64,
    can_process: impl Fn(u64, f64) -> bool,
) -> (Vec<u64>, Vec<u64>, f64) {
    let (mut accepted, mut set_aside, mut given_up) = (Vec::new(), Vec::new(), Vec::new());
    let mut now = 0.0;
    while accepted.last() != Some(&last) && now < DAY as f64 {
        let index = tracker.next_index().get();
        let event = position(index, 0);
        let time = at(now as i64);
        let next = if index > last {
            tracker.handle_end()
        } else if can_process(index, now) {
            tracker.record_accepted(event, time, 1);
            accepted.push(index);
            given_up.append(&mut set_aside);
            tracker.advance_to(event.index);
            continue;
        } else {
            let reason = "it answered 400 Bad Request".to_owned();
            tracker.handle_outcome(at(0), SendOutcome::Unprocessable { reason }, time)
        };
        match next {
            NextStep::SetAside(_) => {
                tracker.record_set_aside(event);
                tracker.advance_to(event.index);
                set_aside.push(index);
            }
            NextStep::RetryAfter(delay) => now += delay.as_secs_f64(),
            NextStep::GoBackAfter(delay) => {
                set_aside.clear();
                now += delay.as_secs_f64();
            }
            NextStep::Continue => break,
            next => panic!("{next:?}"),
        }
    }
    given_up.append(&mut set_aside);
    (accepted, given_up, now)
}

#[test]
fn event_that_the_webhook_cannot_process_is_given_up_after_three_attempts() {
    let mut tracker = tracker(0);
    let (accepted, given_up, seconds) = send_all(&mut tracker, 5, |event, _| event != 3);
    assert_eq!((accepted, given_up), (vec![1, 2, 4, 5], vec![3]));
    assert!((0.5..2.0).contains(&seconds), "{seconds}");
    assert_eq!(tracker.progress().given_up, 1);
    assert_eq!(tracker.progress().state(), WebhookState::Delivering);
    // Also if it is the last one for now.
    let (_, given_up, seconds) = send_all(&mut tracker, 6, |_, _| false);
    assert_eq!(given_up, [6]);
    assert!(seconds < 2.0, "{seconds}");
}

#[test]
fn webhook_that_can_process_nothing_gets_all_events_in_order_when_it_works_again() {
    let mut tracker = tracker(0);
    let hour = 3_600.0;
    let (accepted, given_up, seconds) = send_all(&mut tracker, 500, |_, now| now >= hour);
    assert_eq!(accepted, (1..=500).collect::<Vec<_>>());
    assert!(given_up.is_empty(), "{given_up:?}");
    assert!(seconds < hour + 61.0, "{seconds}");
}

#[test]
fn webhook_that_can_process_nothing_is_reported_as_failing() {
    let mut tracker = tracker(0);
    let reason = || "it answered 400 Bad Request".to_owned();
    let mut index = 0;
    while !tracker.is_webhook_at_fault() {
        let outcome = SendOutcome::Unprocessable { reason: reason() };
        let next = tracker.handle_outcome(at(1), outcome, at(1));
        if let NextStep::SetAside(_) = next {
            index += 1;
            tracker.record_set_aside(position(index, 0));
            let shown = tracker.progress_before_set_aside().unwrap();
            assert_eq!((shown.index, shown.given_up), (Index(0), 0));
            assert_eq!(shown.failing, None, "it may be right about one event");
        }
    }
    assert_eq!(index, 2);
    let failing = tracker.progress().failing.clone().unwrap();
    assert_eq!((failing.since, failing.error), (at(1), reason()));
    // The state stays the same while other events are tried.
    let outcome = SendOutcome::Unprocessable { reason: reason() };
    let next = tracker.handle_outcome(at(1), outcome, at(1));
    assert_eq!(
        next,
        NextStep::SetAside(reason()),
        "one attempt is enough now"
    );
    tracker.record_set_aside(position(1, 0));
    let shown = tracker.progress_before_set_aside().unwrap();
    assert!(shown.failing.unwrap().attempts > failing.attempts);
}

#[test]
fn long_series_of_invalid_events_delays_the_others_for_minutes_only() {
    let mut tracker = tracker(0);
    let (accepted, given_up, seconds) = send_all(&mut tracker, 1_001, |event, _| event > 1_000);
    assert_eq!(accepted, [1_001]);
    assert_eq!(given_up, (1..=1_000).collect::<Vec<_>>());
    assert!(seconds < 600.0, "{seconds}");
}

#[test]
fn webhook_without_a_limit_of_attempts_is_retried_as_in_an_outage() {
    let pace = Pace {
        give_up_tries: 0,
        ..give_up_after(DAY)
    };
    let mut tracker = DeliveryTracker::new(Progress::default(), &pace, 7);
    let (accepted, _, seconds) = send_all(&mut tracker, 3, |event, _| event != 1);
    assert!(
        accepted.is_empty() && seconds >= DAY as f64 - 61.0,
        "{seconds}"
    );
}

#[test]
fn retried_dead_letter_does_not_wait_for_its_invalid_events() {
    let progress = Progress {
        until: Some(position(50, 0)),
        ..Progress::default()
    };
    let mut tracker = DeliveryTracker::new(progress, &give_up_after(DAY), 7);
    let (_, given_up, seconds) = send_all(&mut tracker, 50, |_, _| false);
    assert_eq!(given_up.len(), 50);
    assert!(seconds < 10.0, "{seconds}");
}
