//! What the age of a workload and its neighbours say about its failures.

use tidings_cause_rules::{Json, ObjectId, Place, Record, World, after, has_any, seconds_between};
use tidings_encoding::Timestamp;
use tidings_kubernetes_kinds::{Kinds, Role};

use crate::kinds::{SERVICE, servers};
use crate::spec::{condition, created, object};
use crate::status::{Header, Status};

/// How long the parts of a new application may fail while they wait for each other. The kubelet's sixth attempt is 160
/// seconds after the first.
const INSTALLATION_TIME: i64 = 200;
/// How long a new custom resource may be unready, unless it names an error.
const FIRST_START_TIME: i64 = 10 * 60;
/// How long after an edit a workload's version is new.
const NEW_VERSION_TIME: i64 = 10 * 60;
/// A neighbour that has not become ready within this time is no longer starting.
const NEIGHBOUR_START_TIME: i64 = 2 * 60;

/// The current status of an object. Empty if it is unknown.
pub(super) fn status_of(id: &ObjectId, world: &dyn World) -> Status {
    world
        .current(id)
        .map(|it| Header::of(&it.payload).status)
        .unwrap_or_default()
}

/// If an object was created together with other workloads and has not been edited since: until when it may wait for them.
pub(super) fn end_of_installation(id: &ObjectId, world: &dyn World) -> Option<Timestamp> {
    let kinds = Kinds::built_in();
    if !kinds.of(&id.topic).role.is_workload() && id.topic != SERVICE {
        return None;
    }
    let record = world.current(id)?;
    let created = created(&record).filter(|it| after(*it, INSTALLATION_TIME) > world.now())?;
    let has_companion = |minute: i64| {
        let time = after(created, minute * 60).to_string();
        let mark = format!(
            "\"creationTimestamp\":\"{}",
            &time[.."2026-01-01T00:00".len()]
        );
        let topics = servers().chain(kinds.with_role(Role::Job));
        let mut lists =
            topics.map(|it| world.containing(it, Place::Namespace(&id.namespace), &mark));
        lists.any(|ids| ids.iter().any(|it| it.key != id.key))
    };
    let is_installation =
        record.json()["Status"]["Rollout"].is_null() && (-1..=2).any(has_companion);
    is_installation.then(|| after(created, INSTALLATION_TIME))
}

/// Until when a custom resource may be unready because it is new.
pub(super) fn end_of_first_start(resource: &Record) -> Option<Timestamp> {
    let reason = condition(object(resource), "Ready")["reason"].text();
    let words = [reason, resource.json()["Status"]["State"].text()].concat();
    let created =
        created(resource).filter(|_| !has_any(&words, &["Err", "Fail", "Invalid", "Degraded"]))?;
    Some(after(created, FIRST_START_TIME))
}

/// Whether a workload has just got another Pod template, and no neighbour is starting that it could be waiting for.
pub(super) fn has_new_version(id: &ObjectId, time: Timestamp, world: &dyn World) -> bool {
    let Some(workload) = world.current(id) else {
        return false;
    };
    let rollout = &workload.json()["Status"]["Rollout"];
    let edited = workload.json()["ManagedAt"].text().parse();
    let is_new = rollout["Open"] == true
        || (edited.is_ok_and(|it| seconds_between(it, time) < NEW_VERSION_TIME)
            && (rollout.is_object() || !Kinds::built_in().of(&id.topic).has_rollouts));
    let is_starting = |other: &ObjectId| {
        let Some(other) = world.current(other).filter(|it| it.id != *id) else {
            return false;
        };
        seconds_between(other.time, time) < NEIGHBOUR_START_TIME
            && Header::of(&other.payload).status.ready == Some(0)
    };
    let place = Place::Namespace(&id.namespace);
    let marks = ["\"State\":\"Progressing\"", "\"State\":\"Unavailable\""];
    let mut unready =
        servers().flat_map(|topic| marks.map(|it| world.containing(topic, place, it)));
    is_new && !unready.any(|ids| ids.iter().any(is_starting))
}
