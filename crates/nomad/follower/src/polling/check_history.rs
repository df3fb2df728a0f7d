//! Decides which results of checks become events.
//!
//! An allocation gets an entry when a check has failed in two rounds, and an event whenever other checks fail or all pass.
//! The entry is deleted when the allocation has ended or has lost its checks. Allocations whose checks always pass get no events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use tidings_encoding::{FrameView, Index, Timestamp};
use tidings_source::{Change, FollowerState, Kind, ObjectState, known_objects};
use tidings_timeline::{Entry, StateView};
use tokio::sync::watch;

use super::checks::{CHECK_INTERVAL, CHECKS_TOPIC, CheckResult, CheckResults, CheckedAllocation};
use crate::model::Nomad;
use crate::object_kind::{CHECKS_KIND, ObjectKind};

/// The checks of an allocation that an event has, and the characters of each output.
const CHECKS_MAX: usize = 32;
const OUTPUT_CHARS_MAX: usize = 1_000;
/// Nomad removes the checks of an allocation while it restarts a task. After this time, its job no longer has them.
const ABSENCE_TIME: Duration = Duration::from_secs(45);

/// The namespace on the timeline and the ID of an allocation.
type AllocationName = (String, String);

/// What the checks of the allocations have said.
#[derive(Debug, Default)]
pub(crate) struct CheckHistories {
    /// The allocations to ask for.
    pub(crate) allocations: watch::Sender<Arc<[CheckedAllocation]>>,
    /// The results that have arrived since the last tick.
    pub(crate) received: BTreeMap<CheckedAllocation, CheckResults>,
    known: BTreeMap<AllocationName, KnownAllocation>,
    next_round: Timestamp,
}

#[derive(Debug, Default)]
struct KnownAllocation {
    history: CheckHistory,
    /// The version of its entry that was last examined.
    examined: Index,
    /// When its checks are considered removed, if it has none at present.
    expires: Option<Timestamp>,
}

/// What the checks of one allocation have said.
#[derive(Debug, Default)]
pub struct CheckHistory {
    /// Whether a check failed in the previous round.
    has_failed: bool,
    /// The version of its entry, and the names of the checks that fail in it.
    stored: Option<(u64, BTreeSet<String>)>,
}

/// The fields that are read from the payloads of services, allocations and checks.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Payload {
    service: Option<CheckedAllocation>,
    allocation: Allocation,
    allocation_checks: StoredChecks,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Allocation {
    client_status: String,
    deployment_status: serde_json::Value,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct StoredChecks {
    checks: Vec<CheckResult>,
}

impl CheckHistories {
    /// Continues with the entries of the state.
    pub(crate) fn new(follower: &FollowerState<Nomad>, state: &StateView) -> CheckHistories {
        let kind = &&CHECKS_KIND;
        let known =
            known_objects::<Nomad>(state, &follower.scope, kind).map(|(_, entry, origin)| {
                let failing = failing_names(&payload_of(entry).allocation_checks.checks);
                let history = CheckHistory {
                    has_failed: !failing.is_empty(),
                    stored: Some((origin.version, failing)),
                };
                (
                    (entry.name.namespace.to_string(), entry.name.key.to_string()),
                    KnownAllocation {
                        history,
                        ..KnownAllocation::default()
                    },
                )
            });
        CheckHistories {
            known: known.collect(),
            ..CheckHistories::default()
        }
    }

    /// Queues the events for the received results. `index` is that of Nomad's latest event.
    pub(crate) fn on_tick(
        &mut self,
        follower: &mut FollowerState<Nomad>,
        state: &StateView,
        index: u64,
        now: Timestamp,
    ) {
        for (allocation, results) in std::mem::take(&mut self.received) {
            let namespace = follower.scope.timeline_namespace(&allocation.namespace);
            let entry = state.entry("Allocation", &namespace, &allocation.id);
            let KnownAllocation {
                history,
                examined,
                expires,
            } = self
                .known
                .entry((namespace.clone(), allocation.id.clone()))
                .or_default();
            let has_checks = results.values().any(CheckResult::is_of_health);
            *expires = (!has_checks).then(|| expires.unwrap_or(after(now, ABSENCE_TIME)));
            let is_marked_unhealthy = || {
                let changed = entry
                    .filter(|it| std::mem::replace(examined, it.modify_index) != it.modify_index);
                changed.is_some_and(|it| {
                    payload_of(it).allocation.deployment_status["Healthy"] == false
                })
            };
            if let Some(change) = history.observe(&allocation, results, index, is_marked_unhealthy)
            {
                follower.push(Change {
                    namespace,
                    ..change
                });
            }
        }
        if now >= self.next_round {
            self.next_round = after(now, CHECK_INTERVAL / 2);
            self.find_allocations(follower, state, index, now);
        }
    }

    /// Takes the allocations from the registered services, and deletes the entries of checks that have ended.
    fn find_allocations(
        &mut self,
        follower: &mut FollowerState<Nomad>,
        state: &StateView,
        index: u64,
        now: Timestamp,
    ) {
        let (scope, kind) = (&follower.scope, ObjectKind::of("Service"));
        let services = kind
            .iter()
            .flat_map(|kind| known_objects::<Nomad>(state, scope, kind));
        let allocations: BTreeSet<_> = services
            .filter_map(|(_, entry, _)| payload_of(entry).service)
            .collect();
        let names = allocations
            .iter()
            .map(|it| (scope.timeline_namespace(&it.namespace), it.id.clone()));
        let registered: BTreeSet<AllocationName> = names.collect();
        let has_ended = |name: &AllocationName, known: &mut KnownAllocation| {
            let is_over = |entry: &Arc<Entry>| {
                !matches!(
                    &*payload_of(entry).allocation.client_status,
                    "running" | "pending"
                )
            };
            if !registered.contains(name) {
                known.expires.get_or_insert(after(now, ABSENCE_TIME));
                if state
                    .entry("Allocation", &name.0, &name.1)
                    .is_none_or(is_over)
                {
                    return true;
                }
            }
            known.expires.is_some_and(|it| it <= now)
        };
        for ((namespace, key), known) in self.known.extract_if(.., has_ended) {
            if let Some((version, _)) = known.history.stored {
                let event_type = (&CHECKS_KIND).deletion_type().to_owned();
                follower.push(Change {
                    namespace,
                    key,
                    ..change(
                        event_type,
                        index.max(version + 1),
                        ObjectState::DeletedSilently,
                    )
                });
            }
        }
        self.allocations
            .send_replace(allocations.into_iter().collect());
    }
}

impl CheckHistory {
    /// Returns the change for the results of one round, if they must be stored. `index` is that of Nomad's latest event.
    ///
    /// Nomad never resets `DeploymentStatus.Healthy` from false, so passing checks are stored for such an allocation.
    pub fn observe(
        &mut self,
        allocation: &CheckedAllocation,
        results: CheckResults,
        index: u64,
        is_marked_unhealthy: impl FnOnce() -> bool,
    ) -> Option<Change<Nomad>> {
        let mut checks: Vec<_> = results
            .into_values()
            .filter(CheckResult::is_of_health)
            .collect();
        checks.sort_by_key(|it| it.status != "failure");
        checks.truncate(CHECKS_MAX);
        let failing = failing_names(&checks);
        if failing.is_empty()
            && (checks.is_empty() || checks.iter().any(|it| it.status != "success"))
        {
            return None;
        }
        let has_failed_before = std::mem::replace(&mut self.has_failed, !failing.is_empty());
        let is_news = match &self.stored {
            Some((_, stored)) if *stored == failing => false,
            _ if !failing.is_empty() => has_failed_before,
            Some(_) => true,
            None => is_marked_unhealthy(),
        };
        is_news.then(|| self.store(allocation, checks, index))
    }

    fn store(
        &mut self,
        allocation: &CheckedAllocation,
        mut checks: Vec<CheckResult>,
        index: u64,
    ) -> Change<Nomad> {
        let failing = failing_names(&checks);
        let event_type = if failing.is_empty() {
            "ChecksPassed"
        } else {
            "ChecksFailed"
        };
        let version = index.max(self.stored.as_ref().map_or(0, |(version, _)| version + 1));
        self.stored = Some((version, failing));
        for check in &mut checks {
            check.output = check.output.chars().take(OUTPUT_CHARS_MAX).collect();
        }
        let payload = json!({ CHECKS_TOPIC: {
            "ID": allocation.id,
            "Name": checks.first().map(|it| &it.group),
            "Namespace": allocation.namespace,
            "JobID": allocation.job_id,
            "NodeID": allocation.node_id,
            "Checks": checks,
        }});
        Change {
            namespace: allocation.namespace.clone(),
            key: allocation.id.clone(),
            filter_keys: Some(vec![allocation.job_id.clone(), allocation.node_id.clone()]),
            ..change(
                event_type.to_owned(),
                version,
                ObjectState::Exists(payload.to_string().into()),
            )
        }
    }
}

fn change(event_type: String, version: u64, object: ObjectState) -> Change<Nomad> {
    Change {
        position: None,
        undone: None,
        unstored: String::new(),
        version,
        topic: CHECKS_TOPIC.to_owned(),
        event_type,
        key: String::new(),
        namespace: String::new(),
        filter_keys: None,
        object,
    }
}

fn after(time: Timestamp, pause: Duration) -> Timestamp {
    Timestamp::from_unix_micros(
        time.as_unix_micros() + i64::try_from(pause.as_micros()).unwrap_or_default(),
    )
}

fn failing_names(checks: &[CheckResult]) -> BTreeSet<String> {
    let failing = checks.iter().filter(|it| it.status == "failure");
    failing
        .map(|it| format!("{}/{}", it.service, it.check))
        .collect()
}

fn payload_of(entry: &Entry) -> Payload {
    let line = entry.line();
    let frame = FrameView::parse_stored(&line).ok();
    let event = frame.as_ref().and_then(|it| it.events().first());
    event
        .and_then(|it| serde_json::from_str(it.payload()).ok())
        .unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn results(statuses: &[(&str, &str)]) -> CheckResults {
        let result = |(name, status): &(&str, &str)| {
            let result = CheckResult {
                check: (*name).to_owned(),
                mode: if *name == "leader" {
                    "readiness"
                } else {
                    "healthiness"
                }
                .to_owned(),
                status: (*status).to_owned(),
                ..CheckResult::default()
            };
            ((*name).to_owned(), result)
        };
        statuses.iter().map(result).collect()
    }

    #[test]
    fn passing_checks_are_stored_once_for_an_allocation_that_is_marked_as_unhealthy() {
        let mut known = CheckHistory::default();
        let mut observe = || {
            known.observe(
                &CheckedAllocation::default(),
                results(&[("ready", "success")]),
                7,
                || true,
            )
        };
        assert_eq!(observe().unwrap().event_type, "ChecksPassed");
        assert_eq!(observe(), None);
    }

    #[test]
    fn check_is_stored_when_it_has_failed_twice_and_when_it_passes_again() {
        let (passes, fails) = ([("ready", "success")], [("ready", "failure")]);
        let rounds: [(&[_], _); 12] = [
            (&passes, None),
            (&fails, None),
            (&passes, None),
            (&[("ready", "success"), ("leader", "failure")], None),
            (&fails, None),
            (&fails, Some("ChecksFailed")),
            (&fails, None),
            (&[("ready", "pending")], None),
            (&[], None),
            (
                &[("ready", "failure"), ("disk", "failure")],
                Some("ChecksFailed"),
            ),
            (&passes, Some("ChecksPassed")),
            (&passes, None),
        ];
        let (mut known, mut last_version) = (CheckHistory::default(), 0);
        for (round, (statuses, expected)) in rounds.into_iter().enumerate() {
            let change = known.observe(&CheckedAllocation::default(), results(statuses), 7, || {
                false
            });
            assert_eq!(
                change.as_ref().map(|it| &*it.event_type),
                expected,
                "round {round}"
            );
            if let Some(change) = change {
                assert!(
                    change.version > last_version,
                    "the follower drops a version that it has"
                );
                last_version = change.version;
            }
        }
    }
}
