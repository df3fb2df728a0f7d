//! Tells the failures that need attention from those of normal operation.

mod job;
mod node;
mod pod;
mod service;
mod workload;

use tidings_cause_rules::{Json, ObjectId, Record, Sign, Vital, VitalState, World};
use tidings_encoding::EventView;
use tidings_kubernetes_kinds::{Health, Role, kind_of};

pub(crate) use node::traits;

use self::pod::Pod;
use crate::health::observe;
use crate::kinds::{AUTOSCALER, ENDPOINT_SLICE, EVENT, NODE, POD, SERVICE, is_custom, role_of};
use crate::status::{Header, Status};

pub(crate) fn vital(event: &EventView<'_>, world: &dyn World) -> Option<Vital> {
    let (id, header) = (ObjectId::of(event), Header::of(event.payload()));
    let is_gone = matches!(&*event.type_(), "Deleted" | "Unselected");
    let vital = match &*id.topic {
        SERVICE => is_gone.then(|| Vital::new(id, VitalState::Stopped))?,
        ENDPOINT_SLICE => return service::of_slice(event, &header, world),
        topic if role_of(topic) == Role::Job => job::vital(&Record::of(event), is_gone)?,
        _ => {
            let mut vital = Vital::from(observe(event)?);
            // That is the time of its arrival, and later events have the cluster's own time.
            vital.started.take_if(|_| event.type_() == "Created");
            match &*id.topic {
                // An autoscaler at its maximum still serves. An alert tells if that is too little.
                _ if vital.object.topic == AUTOSCALER => vital.state = VitalState::Unchanged,
                POD => pod::judge(event, &mut vital, world),
                EVENT => judge_event(event, &mut vital, world),
                _ if is_gone => vital.state = VitalState::Stopped,
                NODE => node::judge(event, &mut vital),
                _ if id == vital.object => judge_status(&header.status, event, &mut vital),
                _ => {}
            }
            vital
        }
    };
    Some(complete(vital, &header, world))
}

/// What has been on its way for too long. No event reports that.
pub(crate) fn lingering(world: &dyn World) -> Vec<Vital> {
    let pods = pod::lingering(world).into_iter();
    let pods = pods.map(|(pod, vital)| complete(vital, &Header::of(&pod.0.payload), world));
    pods.chain(service::without_endpoints(world)).collect()
}

/// Adds what follows from the workload and its owners.
fn complete(mut vital: Vital, header: &Header, world: &dyn World) -> Vital {
    if matches!(vital.state, VitalState::Fails(sign) | VitalState::Stumbles(sign) if sign != Sign::ImagePull)
    {
        vital.excused_until =
            (vital.excused_until).max(workload::end_of_installation(&vital.object, world));
    }
    // Users know an operator's workloads by their custom resource.
    let operator = header
        .custom_owners(&vital.object)
        .rfind(|it| world.current(it).is_some());
    if let Some(operator) = operator.filter(|it| *it != vital.object) {
        let own = std::mem::replace(&mut vital.object, operator);
        vital.slot = format!("{}/{}/{}", kind_of(&own.topic), own.key, vital.slot);
        if matches!(vital.state, VitalState::Stopped) {
            vital.state = VitalState::Repaired;
        }
    }
    vital
}

/// For the own event of a workload or a custom resource.
fn judge_status(status: &Status, event: &EventView<'_>, vital: &mut Vital) {
    let (topic, meaning) = (&*vital.object.topic, status.meaning(&vital.object.topic));
    let has_all = status.ready.is_some() && status.ready >= status.desired;
    match (role_of(topic), meaning.health) {
        (Role::Run | Role::Configuration, _) => vital.state = VitalState::Unchanged,
        // Its failed Pods are history.
        (Role::Server, Some(Health::Healthy | Health::Ended)) if has_all => {
            vital.state = VitalState::Recovered
        }
        (Role::Schedule, Some(Health::Ended)) => vital.state = VitalState::Repaired,
        // A controller is busy at each retry, which does not end its failure.
        (Role::Resource | Role::Release, Some(Health::Progressing)) => {
            vital.state = VitalState::Starts
        }
        _ => {}
    }
    if let VitalState::Fails(sign) = vital.state {
        vital.is_urgent =
            meaning.is_final || (sign == Sign::CreationRefused && status.ready == Some(0));
        if is_custom(topic) {
            vital.message.clone_from(&status.message);
            vital.excused_until =
                workload::end_of_first_start(&Record::of(event)).filter(|_| !meaning.is_final);
        }
    }
}

/// For an Event of Kubernetes.
fn judge_event(event: &EventView<'_>, vital: &mut Vital, world: &dyn World) {
    // Cluster Autoscaler and Karpenter announce a node for the Pod.
    if matches!(&*event.type_(), "TriggeredScaleUp" | "Nominated") {
        vital.state = VitalState::Starts;
    }
    let VitalState::Stumbles(sign) = vital.state else {
        return;
    };
    if !vital.slot.is_empty() {
        let pod = world.current(&vital.object.sibling(POD, &vital.slot));
        vital.state = pod.map_or(VitalState::Unchanged, |pod| {
            let record = Record::of(event);
            pod::of_event(
                &Pod(pod),
                sign,
                record.json()["Object"]["message"].text(),
                vital,
                world,
            )
        });
    } else if sign == Sign::CreationRefused && role_of(&vital.object.topic) == Role::Server {
        // A StatefulSet or a DaemonSet has no condition for that.
        let status = workload::status_of(&vital.object, world);
        if status.ready < status.desired {
            (vital.state, vital.is_urgent) = (VitalState::Fails(sign), status.ready == Some(0));
        }
    }
}
