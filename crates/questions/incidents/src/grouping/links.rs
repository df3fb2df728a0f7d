//! The reasons for which two groups of failures are one incident.

use tidings_api_types::history::{Cause, Confidence};
use tidings_cause_rules::{ObjectId, Sign, after, seconds_between};

use super::case::Case;
use super::findings::Findings;
use crate::failure::{Failure, Kind, MINUTE, id_of};

/// A caller can show a failure this long before its dependency does, because alerts wait for different times.
const EARLY_TIME: i64 = 20 * MINUTE;
/// A failure can seem to begin this long before its cause, because sources report with different delays.
const SKEW_TIME: i64 = MINUTE;
/// A failure within this time after a change of its own object is unlikely to come from elsewhere.
const OWN_CHANGE_TIME: i64 = MINUTE;
/// A caller that begins to fail later than this after its dependency has another reason, unless the ranking says otherwise.
const LATE_TIME: i64 = 60 * MINUTE;
/// Alerts with one name that begin within this time can have one reason.
const TOGETHER_TIME: i64 = 5 * MINUTE;
/// The same for nodes that go down, and for the instances of one node.
const NODES_TOGETHER_TIME: i64 = 90;

/// How certainly two cases are one, the weakest reason first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Link {
    /// Both have alerts of one name that began together, and need the same object, or concern none.
    Alike,
    /// One needs the other, and has no certain cause of its own.
    Dependency,
    /// The cause of one is that of the other, or reaches it through the other.
    Cause,
    /// Both concern the same object.
    Object,
}

pub(super) fn link(one: &Case, other: &Case) -> Option<Link> {
    let mut objects = one.members.values().flat_map(|it| it.objects());
    if one.members.keys().any(|it| other.members.contains_key(it))
        || objects.any(|it| other.has_object(it))
    {
        return Some(Link::Object);
    }
    if other.failures().any(|it| has_node_like(one, it)) || share_starved_node(one, other) {
        return Some(Link::Cause);
    }
    if is_release_of(one, other) || is_release_of(other, one) {
        return Some(Link::Dependency);
    }
    if is_older_than_cause(one, other) || is_older_than_cause(other, one) {
        return None;
    }
    let certain = [one, other].map(|it| it.first(Confidence::High));
    if let [Some(first), Some(second)] = certain {
        let is_one = is_same(first, second) || is_node_of(first, other) || is_node_of(second, one);
        return is_one.then_some(Link::Cause);
    }
    if shares_cause(one, other) || shares_cause(other, one) {
        Some(Link::Cause)
    } else if depends_on(one, other) || depends_on(other, one) {
        Some(Link::Dependency)
    } else {
        (certain.iter().all(Option::is_none) && are_alike(one, other)).then_some(Link::Alike)
    }
}

/// Whether a failure is that of a node, and a case has another node of its cluster that has failed at about that time.
pub(super) fn has_node_like(case: &Case, node: &Failure) -> bool {
    let is_alike = |other: &Failure| {
        other.is_of_node
            && other.id().sibling(&other.id().topic, &node.id().key) == *node.id()
            && seconds_between(other.since, node.since).abs() <= NODES_TOGETHER_TIME
    };
    node.is_of_node && case.ended.is_none() && case.failures().any(is_alike)
}

/// A node that is short of processor time stays ready, while the health checks of all its instances time out.
fn share_starved_node(one: &Case, other: &Case) -> bool {
    let is_shared = |failure: &Failure| {
        other.failures().any(|it| {
            it.suspected_node() == failure.suspected_node()
                && seconds_between(it.since, failure.since).abs() <= NODES_TOGETHER_TIME
        })
    };
    !has_own_cause(one)
        && !has_own_cause(other)
        && one
            .failures()
            .any(|it| it.suspected_node().is_some() && is_shared(it))
}

/// A deployment tool or an operator reports the failure of its workload again, when it has waited for long enough.
fn is_release_of(release: &Case, workload: &Case) -> bool {
    let is_its = |id: &ObjectId| {
        findings(workload).any(|it| it.dependencies.contains(id))
            && findings(release)
                .flat_map(|it| &it.dependencies)
                .any(|it| workload.has_object(it))
    };
    (-SKEW_TIME..LATE_TIME).contains(&seconds_between(workload.since(), release.since()))
        && release
            .failures()
            .any(|it| it.kind == Kind::Sign(Sign::ReleaseFailure) && is_its(it.id()))
}

/// Whether a case has begun before the likely cause of `other`, and so has another reason.
fn is_older_than_cause(case: &Case, other: &Case) -> bool {
    let cause = other.first(Confidence::Medium);
    let is_own_cause = cause
        .zip(case.first(Confidence::High))
        .is_some_and(|(cause, own)| is_same(cause, own));
    let earliest = cause.map(|it| match Findings::time_of_change(it) {
        Some(time) => after(time, -SKEW_TIME),
        None => after(other.since(), -EARLY_TIME),
    });
    !is_own_cause && earliest.is_some_and(|it| case.since() < it)
}

/// Whether its cause is certain, or the ranking prefers a change of the object itself just before its failure.
pub(super) fn has_own_cause(case: &Case) -> bool {
    let own = case
        .first(Confidence::Medium)
        .filter(|it| it.path.len() == 1);
    let time = own.and_then(Findings::time_of_change);
    case.first(Confidence::High).is_some()
        || time.is_some_and(|it| seconds_between(it, case.since()) <= OWN_CHANGE_TIME)
}

/// Whether a cause is one of the nodes that are down in a case. That case names only the first as its own cause.
fn is_node_of(cause: &Cause, case: &Case) -> bool {
    let object = cause.path.first().map(|it| id_of(&it.object));
    case.failures()
        .any(|it| it.is_of_node && Some(it.id()) == object.as_ref())
}

/// One act can change an object twice, and a node's failure has several events.
fn is_same(one: &Cause, other: &Cause) -> bool {
    Findings::object_of(&one.event) == Findings::object_of(&other.event)
}

fn findings(case: &Case) -> impl Iterator<Item = &Findings> {
    case.leads.iter().map(|it| &it.findings)
}

/// Whether the likely cause of `case` explains `other` too, or comes from it.
fn shares_cause(case: &Case, other: &Case) -> bool {
    let Some(cause) = case.first(Confidence::Medium) else {
        return false;
    };
    if has_driven_out(cause, case, other) || has_driven_out(cause, other, case) {
        return false;
    }
    let is_on_path = cause
        .path
        .iter()
        .any(|it| other.has_object(&id_of(&it.object)));
    is_on_path
        || !has_own_cause(other)
            && (findings(other)
                .flat_map(|it| &it.causes)
                .any(|it| is_same(cause, it))
                || findings(case)
                    .flat_map(|it| &it.symptoms)
                    .any(|it| other.has_object(it)))
}

/// Whether a cause is a change of `neighbour`, which may have taken the room of `victim`. It does that by running, so its
/// own failure is another matter, unless it lacks room too.
fn has_driven_out(cause: &Cause, neighbour: &Case, victim: &Case) -> bool {
    let lacks_room = |it: &Failure| {
        matches!(
            it.kind,
            Kind::Sign(Sign::Evicted | Sign::Preempted | Sign::OutOfMemory)
        )
    };
    let is_driven_out =
        |it: &Failure| matches!(it.kind, Kind::Sign(Sign::Evicted | Sign::Preempted));
    victim.failures().all(is_driven_out)
        && cause
            .path
            .first()
            .is_some_and(|it| neighbour.has_object(&id_of(&it.object)))
        && !neighbour
            .failures()
            .any(|it| it.is_of_node || lacks_room(it))
}

fn depends_on(caller: &Case, other: &Case) -> bool {
    let can_follow = |kind: &Kind| match kind {
        Kind::Sign(sign) => *sign >= Sign::Crash || *sign == Sign::ReleaseFailure,
        Kind::Alert(_) | Kind::Stored => true,
    };
    !has_own_cause(caller)
        && caller
            .members
            .values()
            .all(|it| can_follow(&it.failure.kind))
        && (-EARLY_TIME..LATE_TIME).contains(&seconds_between(other.since(), caller.since()))
        && findings(caller)
            .flat_map(|it| &it.dependencies)
            .any(|it| other.has_object(it))
}

fn are_alike(one: &Case, other: &Case) -> bool {
    let has_objects = |case: &Case| case.members.values().any(|it| !it.objects().is_empty());
    let is_needed_by_other = |id| findings(other).any(|it| it.dependencies.contains(id));
    let mut needed = findings(one).flat_map(|it| &it.dependencies);
    if (has_objects(one) || has_objects(other)) && !needed.any(is_needed_by_other) {
        return false;
    }
    let mut alerts = one
        .members
        .values()
        .map(|it| &it.failure)
        .filter(|it| it.is_alert());
    alerts.any(|alert| {
        let mut others = other.members.values().map(|it| &it.failure);
        others.any(|it| {
            it.kind == alert.kind && seconds_between(it.since, alert.since).abs() <= TOGETHER_TIME
        })
    })
}
