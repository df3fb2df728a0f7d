//! Decides when the failure of one instance has lasted for long enough.

use tidings_cause_rules::{ObjectId, Sign, Vital, VitalState, after, seconds_between};
use tidings_encoding::Timestamp;

use crate::failure::{DAY, HOUR, MINUTE};

/// A failure that has not healed after this time lasts. A restart takes up to a minute with its back-off.
const LASTING_TIME: i64 = 100;
/// The same for a node, whose failure is reported late, and for a batch run, whose retry is reported at once.
const LASTING_TIME_SHORT: i64 = 60;
/// The same for a failure that is unlikely to heal. The kubelet has tried three times by then.
const LASTING_TIME_URGENT: i64 = 25;
/// How long an instance can take to become ready, unless others of its workload show how long that takes.
pub(super) const START_TIME_MAX: i64 = 4 * MINUTE;
/// A batch run that failed longer ago opens no incident. After a day, it no longer counts at all.
pub(super) const RUN_NEWS_TIME: i64 = HOUR;

/// An instance that fails now.
#[derive(Debug)]
pub(super) struct Trouble {
    pub(super) sign: Sign,
    pub(super) since: Timestamp,
    /// When its instance was created.
    pub(super) created: Option<Timestamp>,
    /// Since when a new attempt is on its way.
    pub(super) restarted: Option<Timestamp>,
    /// Whether it is a batch run that gets no further attempt.
    pub(super) is_final: bool,
    /// When it ends without an event.
    pub(super) expires: Timestamp,
    /// See [`Vital::entry`].
    pub(super) entry: Option<ObjectId>,
    /// The seconds that it can take to become ready.
    start_time_max: i64,
    is_of_node: bool,
    urgent_since: Option<Timestamp>,
    excused_until: Option<Timestamp>,
}

impl Trouble {
    pub(super) fn new(sign: Sign, vital: &Vital, since: Timestamp) -> Trouble {
        Trouble {
            sign,
            since,
            created: None,
            restarted: None,
            is_final: false,
            expires: Timestamp::MAX,
            entry: None,
            start_time_max: START_TIME_MAX,
            is_of_node: sign == Sign::Down && vital.slot.is_empty(),
            urgent_since: None,
            excused_until: vital.excused_until,
        }
    }

    /// Adds a failure at `time`. The recent failures of its slot have begun at `first`.
    pub(super) fn update(&mut self, sign: Sign, vital: Vital, first: Timestamp, time: Timestamp) {
        // Otherwise, each failed run of a job that runs every minute would postpone its incident.
        let earlier_run = Some(self.since)
            .filter(|it| self.is_final && seconds_between(*it, time) <= LASTING_TIME);
        self.created = vital.started.or(self.created);
        self.entry = vital.entry.or(self.entry.take());
        self.excused_until = self.excused_until.min(vital.excused_until);
        if let Some(seconds) = vital.start_seconds {
            self.start_time_max = 2 * seconds + MINUTE;
        }
        if vital.is_urgent {
            self.urgent_since.get_or_insert(first);
        }
        // The scheduler repeats its complaint while a new node starts.
        let is_repeat = sign == Sign::Unschedulable && self.sign == sign;
        if sign != Sign::ProbeFailure && !is_repeat {
            (self.sign, self.restarted) = (sign, None);
            (self.is_final, self.expires) = (false, Timestamp::MAX);
        }
        if matches!(vital.state, VitalState::GaveUp(_)) {
            (self.is_final, self.since, self.expires) =
                (true, earlier_run.unwrap_or(time), after(time, DAY));
        }
    }

    /// Whether it has only delayed the start of a new instance, which works at `now`.
    pub(super) fn is_of_first_start(&self, now: Timestamp) -> bool {
        self.sign == Sign::StartFailure
            && self
                .created
                .is_some_and(|it| seconds_between(it, now) < LASTING_TIME)
    }

    pub(super) fn lasts(&self, now: Timestamp) -> bool {
        let is_older = |since: Timestamp, seconds| seconds_between(since, now) >= seconds;
        let start = (self.restarted).or(self.created.filter(|_| self.sign == Sign::ProbeFailure));
        let urgent_since = self.urgent_since.filter(|_| self.restarted.is_none());
        if Some(now) < self.excused_until {
            false
        } else if self.is_final {
            is_older(self.since, LASTING_TIME_SHORT) && !is_older(self.since, RUN_NEWS_TIME)
        } else if self.is_of_node {
            is_older(self.since, LASTING_TIME_SHORT)
        } else {
            urgent_since.is_some_and(|it| is_older(it, LASTING_TIME_URGENT))
                || (is_older(self.since, LASTING_TIME)
                    && start.is_none_or(|it| is_older(it, self.start_time_max)))
        }
    }
}
