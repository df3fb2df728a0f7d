//! Tells the failures that need attention from those of normal operation.

use tidings_cause_rules::{Json, ObjectId, Sign, Vital, VitalState, World};
use tidings_encoding::EventView;

use crate::fields::Fields;
use crate::health::{self, observe_object};
use crate::job::{JOB, NODE, job};

/// What Nomad appends to the ID of a job for each of its runs.
const RUN_MARKS: [&str; 2] = ["/periodic-", "/dispatch-"];

pub(crate) fn selectors(id: &ObjectId, world: &dyn World) -> Vec<String> {
    let mut selectors = health::selectors(id);
    if id.topic == JOB {
        let has_runs = world.current(id).is_some_and(|it| {
            !job(&it)["Periodic"].is_null() || !job(&it)["ParameterizedJob"].is_null()
        });
        if has_runs {
            selectors.iter_mut().for_each(|it| it.push_str("/*"));
        }
        selectors.push(format!("{JOB}:{}", id.key));
    }
    selectors
}

pub(crate) fn vital(event: &EventView<'_>, world: &dyn World) -> Option<Vital> {
    let id = ObjectId::of(event);
    let payload = Fields::of(event.payload());
    let (object, is_deleted) = (&payload.object(&id.topic)?, payload.is_true("Deleted"));
    match (&*id.topic, &*object.text("Status")) {
        (JOB, _) => {
            return (is_deleted || object.is_true("Stop"))
                .then(|| Vital::new(id, VitalState::Stopped));
        }
        // Administrators and autoscalers drain a node before they shut it down.
        (NODE, _)
            if is_deleted
                || object.text("SchedulingEligibility") == "ineligible"
                || event.type_() == "NodeDeregistration" =>
        {
            return Some(Vital::new(id, VitalState::Gone));
        }
        ("Evaluation" | "Deployment", _) if is_deleted => return None,
        // Each evaluation places all that the job lacks.
        ("Evaluation", "complete") if !object.has_members("FailedTGAllocs") => {
            let job = id.sibling(JOB, &object.text("JobID"));
            return Some(Vital::new(parent_of(job), VitalState::Works));
        }
        _ => {}
    }
    let mut vital = Vital::from(observe_object(id, object, is_deleted)?);
    match (&*event.topic(), vital.state) {
        ("Deployment", VitalState::Works) => vital.state = VitalState::Recovered,
        ("Allocation", _) => judge_allocation(object, &mut vital, world),
        _ => {}
    }
    vital.object = parent_of(vital.object);
    Some(vital)
}

fn parent_of(mut id: ObjectId) -> ObjectId {
    let mark = RUN_MARKS.iter().find_map(|it| id.key.find(it));
    id.key.truncate(mark.unwrap_or(id.key.len()));
    id
}

fn judge_allocation(allocation: &Fields<'_>, vital: &mut Vital, world: &dyn World) {
    let version = world.current(&vital.object);
    let job_type = version.as_ref().map_or("", |it| job(it)["Type"].text());
    let is_batch = job_type.ends_with("batch") || parent_of(vital.object.clone()) != vital.object;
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
    let status = allocation.text("ClientStatus");
    let has_successor =
        ["FollowupEvalID", "NextAllocation"].map(|it| !allocation.text(it).is_empty());
    vital.state = match vital.state {
        // The scheduler replaces it, or reports that it cannot.
        VitalState::Stumbles(Sign::NodeLost | Sign::Preempted) => vital.state,
        VitalState::Stumbles(sign)
            if is_batch && status == "failed" && has_successor == [false; 2] =>
        {
            vital.since = allocation.time("ModifyTime");
            VitalState::GaveUp(sign)
        }
        VitalState::Stumbles(Sign::MissingReference) => VitalState::Fails(Sign::MissingReference),
        VitalState::Stumbles(_) if is_batch => VitalState::Gone,
        VitalState::Stumbles(_) if has_successor[1] => VitalState::Unchanged,
        VitalState::Stumbles(sign) => VitalState::Fails(sign),
        // Only the end of a run tells whether it works.
        VitalState::Gone if is_batch && status == "complete" => VitalState::Works,
        VitalState::Works | VitalState::Starts if is_batch => VitalState::Gone,
        state => state,
    };
}
