//! Only the end of a Job tells whether it has failed. Its Pods are attempts.

use tidings_cause_rules::{Json, Record, Sign, Vital, VitalState, seconds_between};

use crate::health::workload_of;
use crate::spec::{condition, created, object};

/// The slot that all Jobs of a CronJob share.
const RUNS: &str = "(runs)";
/// A Job that is deleted within so many seconds after its failure was deleted by its TTL or a hook policy, not by a user.
const AUTOMATIC_DELETION_TIME: i64 = 120;

pub(super) fn vital(job: &Record, is_gone: bool) -> Option<Vital> {
    let workload = workload_of(job);
    let failed = condition(object(job), "Failed")["lastTransitionTime"]
        .text()
        .parse()
        .ok();
    let is_unseen =
        failed.is_some_and(|it| seconds_between(it, job.time) <= AUTOMATIC_DELETION_TIME);
    let state = match job.json()["Status"]["State"].text() {
        // A CronJob deletes its older Jobs.
        _ if is_gone && workload != job.id => return None,
        _ if is_gone && is_unseen => VitalState::Discarded,
        _ if is_gone => VitalState::Repaired,
        "Failed" => VitalState::GaveUp(Sign::Crash),
        "Completed" => VitalState::Works,
        _ => return None,
    };
    Some(Vital {
        slot: if state == VitalState::Repaired {
            ""
        } else {
            RUNS
        }
        .to_owned(),
        started: created(job),
        since: failed,
        ..Vital::new(workload, state)
    })
}
