//! Which failures of an allocation count, and how soon.

use serde_json::Value;
use tidings_cause_rules::{
    Json, ObjectId, Place, Record, Sign, Vital, VitalState, World, after, has_any, seconds_between,
};
use tidings_encoding::Timestamp;

use crate::fields::Fields;
use crate::health::{failing_checks, observe_object, task_failure};
use crate::job::{ALLOCATION, CHECKS, JOB, groups, job, parent_of};

/// How long the jobs of a new application may fail while they wait for each other.
const INSTALLATION_TIME: i64 = 200;
/// Jobs that were first registered within this time of each other belong to one installation.
const COMPANION_TIME: i64 = 2 * 60;
const COMPANIONS_MAX: usize = 200;
/// How long after its registration a version of a job is new.
const NEW_VERSION_TIME: i64 = 10 * 60;
/// How long after its start a task may fail its checks: with an answer that is an error, and otherwise.
const START_TIME_WITH_ERROR: i64 = 90;
const START_TIME: i64 = 4 * 60;
/// A check that begins to fail later than this after the start of its task has passed before.
const SETTLED_TIME: i64 = 40;
/// The follower stores a failing check in the second round in which it fails.
const ROUND_TIME: i64 = 10;

/// What servers and registries say about an artifact or an image that a retry will not bring.
const MISSING_ARTIFACT: [&str; 5] = [
    "404",
    "not found",
    "manifest unknown",
    "does not exist",
    "access denied",
];

/// For the allocation's own event.
pub(super) fn judge(id: &ObjectId, allocation: &Fields<'_>, vital: &mut Vital, world: &dyn World) {
    let version = world.current(&vital.object);
    let is_batch = place(allocation, version.as_deref(), vital);
    let status = allocation.text("ClientStatus");
    let has_successor =
        ["FollowupEvalID", "NextAllocation"].map(|it| !allocation.text(it).is_empty());
    let checks = world.current(&id.sibling(CHECKS, &id.key));
    let fails_checks = checks.map(|it| {
        failing_checks(&it.json()[CHECKS]["Checks"])
            .next()
            .is_some()
    });
    vital.state = match vital.state {
        VitalState::Stumbles(_) | VitalState::Fails(_)
            if version
                .as_ref()
                .is_some_and(|it| !is_wanted(allocation, it)) =>
        {
            VitalState::Gone
        }
        // The scheduler replaces it, or reports that it cannot.
        VitalState::Stumbles(Sign::NodeLost | Sign::Preempted) => vital.state,
        VitalState::Stumbles(sign)
            if is_batch
                && status == "failed"
                && has_successor == [false; 2]
                && !version
                    .as_ref()
                    .is_some_and(|it| gets_retry(allocation, it)) =>
        {
            vital.since = allocation.time("ModifyTime");
            VitalState::GaveUp(sign)
        }
        VitalState::Stumbles(_) if has_successor[1] && !is_batch => VitalState::Unchanged,
        VitalState::Stumbles(Sign::MissingReference) if !has_successor[1] => {
            VitalState::Fails(Sign::MissingReference)
        }
        VitalState::Stumbles(_) if is_batch => VitalState::Gone,
        // Nomad restarts the task for a check of Consul, whose recovery no event reports.
        VitalState::Stumbles(Sign::ProbeFailure)
            if fails_checks.is_none() && status != "failed" =>
        {
            vital.state
        }
        VitalState::Stumbles(sign) => VitalState::Fails(sign),
        // Only the end of a run tells whether it works.
        VitalState::Gone if is_batch && status == "complete" => VitalState::Works,
        VitalState::Works | VitalState::Starts if is_batch => VitalState::Gone,
        VitalState::Works if fails_checks == Some(true) => VitalState::Starts,
        // Nomad never takes back that a deployment has found it unhealthy.
        VitalState::Fails(Sign::ProbeFailure) if fails_checks == Some(false) => VitalState::Works,
        state => state,
    };
    if let (VitalState::Fails(sign), Some(version)) = (vital.state, version) {
        vital.entry = world.current(id).map(|it| it.id.clone());
        vital.is_urgent = is_urgent(sign, allocation, &version);
        vital.excused_until = end_of_installation(&version, world).filter(|_| !vital.is_urgent);
    }
}

/// For an event about the checks of an allocation. `None` unless its tasks run: their own failure says more.
pub(super) fn of_checks(
    record: &Record,
    checks: &Value,
    time: Timestamp,
    world: &dyn World,
) -> Option<Vital> {
    let allocation = &Fields::of(&record.payload).object(ALLOCATION)?;
    let mut vital = Vital::from(observe_object(record.id.clone(), allocation, false)?);
    let version = world.current(&vital.object);
    let is_batch = place(allocation, version.as_deref(), &mut vital);
    if is_batch
        || !matches!(
            vital.state,
            VitalState::Works | VitalState::Fails(Sign::ProbeFailure)
        )
    {
        return None;
    }
    let Some(check) = failing_checks(checks).next() else {
        vital.state = VitalState::Works;
        return Some(vital);
    };
    let tasks = allocation.decode("TaskStates");
    let starts = tasks
        .members()
        .filter_map(|(_, it)| it["StartedAt"].text().parse::<Timestamp>().ok());
    let start = starts.max().unwrap_or(time);
    // The status 503 is the usual answer of a program that is still starting.
    let has_error = check["StatusCode"]
        .as_u64()
        .is_some_and(|it| it >= 400 && it != 503);
    vital.state = VitalState::Fails(Sign::ProbeFailure);
    vital.since = Some(after(time, -ROUND_TIME));
    vital.entry = Some(record.id.clone());
    vital.is_unresponsive = has_any(check["Output"].text(), &["deadline exceeded", "timeout"]);
    vital.is_urgent = has_error || seconds_between(start, time) > SETTLED_TIME;
    if seconds_between(start, time) <= SETTLED_TIME {
        let own_start = after(
            start,
            if has_error {
                START_TIME_WITH_ERROR
            } else {
                START_TIME
            },
        );
        vital.excused_until = version
            .and_then(|it| end_of_installation(&it, world))
            .max(Some(own_start));
    }
    Some(vital)
}

/// Sets the slot, and returns whether the allocation belongs to a batch job.
fn place(allocation: &Fields<'_>, version: Option<&Record>, vital: &mut Vital) -> bool {
    let job_type = version.map_or("", |it| job(it)["Type"].text());
    // A replacement has the same name, such as `web.app[0]`. All allocations of a system job have the same.
    if let Some(name) = allocation.string("Name") {
        let node = if job_type.starts_with("sys") {
            allocation.text("NodeID")
        } else {
            "".into()
        };
        vital.slot = format!(
            "{}{node}",
            name.strip_prefix(&vital.object.key).unwrap_or(&name)
        );
    }
    job_type.ends_with("batch") || parent_of(vital.object.clone()) != vital.object
}

/// Whether the job still asks for this allocation. Nomad leaves a failed one as it is when its job stops or shrinks.
fn is_wanted(allocation: &Fields<'_>, version: &Record) -> bool {
    let (name, group) = (allocation.text("Name"), allocation.text("TaskGroup"));
    let position = name
        .strip_suffix(']')
        .and_then(|it| it.rsplit_once('[')?.1.parse::<u64>().ok());
    let has_place = |it: &Value| {
        it["Name"] == *group
            && it["Count"]
                .as_u64()
                .is_none_or(|count| position < Some(count))
    };
    job(version)["Stop"] != true
        && (group.is_empty() || groups(version).is_empty() || groups(version).iter().any(has_place))
}

/// Whether the job's policy allows a further allocation. The client reports a failure before the scheduler says so.
fn gets_retry(allocation: &Fields<'_>, version: &Record) -> bool {
    let group = groups(version)
        .iter()
        .find(|it| it["Name"] == *allocation.text("TaskGroup"));
    let used = allocation.decode("RescheduleTracker")["Events"]
        .items()
        .len() as u64;
    let policy = group.map_or(&Value::Null, |it| &it["ReschedulePolicy"]);
    job(version)["Type"] == "batch"
        && (policy["Unlimited"] == true || policy["Attempts"].as_u64() > Some(used))
}

fn is_urgent(sign: Sign, allocation: &Fields<'_>, version: &Record) -> bool {
    let message = task_failure(allocation)
        .map(|(_, it)| it)
        .unwrap_or_default();
    let has_restarted = || {
        allocation
            .decode("TaskStates")
            .members()
            .any(|(_, it)| it["Restarts"].as_u64() >= Some(2))
    };
    let is_new = || {
        let times = submitted(version).zip(allocation.time("ModifyTime"));
        job(version)["Version"].as_u64() > Some(0)
            && submitted(version) <= allocation.time("CreateTime")
            && times
                .is_some_and(|(submitted, now)| seconds_between(submitted, now) < NEW_VERSION_TIME)
    };
    match sign {
        Sign::ImagePull => has_any(&message, &MISSING_ARTIFACT),
        Sign::StartFailure | Sign::MissingReference
            if allocation.text("ClientStatus") == "failed" =>
        {
            true
        }
        Sign::Crash | Sign::OutOfMemory | Sign::StartFailure => is_new() && has_restarted(),
        Sign::ProbeFailure => message.contains("healthcheck") && has_restarted(),
        _ => false,
    }
}

fn submitted(version: &Record) -> Option<Timestamp> {
    Some(Timestamp::from_unix_micros(
        job(version)["SubmitTime"].as_i64()? / 1_000,
    ))
}

/// If a job was registered together with others and has not been edited since: until when it may wait for them.
fn end_of_installation(version: &Record, world: &dyn World) -> Option<Timestamp> {
    let registered = submitted(version).filter(|_| job(version)["Version"] == 0)?;
    let end = Some(after(registered, INSTALLATION_TIME)).filter(|it| *it > world.now())?;
    let unedited = world.containing(
        JOB,
        Place::Namespace(&version.id.namespace),
        "\"Version\":0",
    );
    let others = unedited
        .iter()
        .filter(|it| **it != version.id)
        .take(COMPANIONS_MAX);
    let others = others
        .filter_map(|it| world.current(it))
        .filter(|it| job(it)["ParentID"].text().is_empty());
    let mut times = others.filter_map(|it| submitted(&it));
    times
        .any(|it| seconds_between(it, registered).abs() <= COMPANION_TIME)
        .then_some(end)
}
