//! Tells the failures that need attention from those of normal operation.

mod allocation;

use tidings_cause_rules::{ObjectId, Vital, VitalState, World};
use tidings_encoding::EventView;

use crate::fields::Fields;
use crate::health::{self, observe_object};
use crate::job::{ALLOCATION, CHECKS, JOB, NODE, job, parent_of};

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
        // Each later plan of a system job repeats its last deployment.
        ("Deployment", status) if event.type_() == "PlanResult" => {
            let version = world.current(&id.sibling(JOB, &object.text("JobID")));
            if status == "failed" || version.is_some_and(|it| job(&it)["Type"] == "system") {
                return None;
            }
        }
        // Each evaluation places all that the job lacks.
        ("Evaluation", "complete") if !object.has_members("FailedTGAllocs") => {
            let job = id.sibling(JOB, &object.text("JobID"));
            return Some(Vital::new(parent_of(job), VitalState::Works));
        }
        _ => {}
    }
    let mut vital = Vital::from(observe_object(id.clone(), object, is_deleted)?);
    match (&*id.topic, vital.state) {
        ("Deployment", VitalState::Works) => vital.state = VitalState::Repaired,
        (ALLOCATION, _) => allocation::judge(&id, object, &mut vital, world),
        (CHECKS, _) => {
            let allocation = world.current(&id.sibling(ALLOCATION, &id.key))?;
            vital =
                allocation::of_checks(&allocation, &object.decode("Checks"), event.time(), world)?;
        }
        _ => {}
    }
    vital.object = parent_of(vital.object);
    Some(vital)
}
