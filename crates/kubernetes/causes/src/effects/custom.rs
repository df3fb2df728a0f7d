//! The changes of custom resources, which their operators pass on to workloads.

use tidings_cause_rules::{Aspect, Change, ChangeKind, Delay, Effect, Field, Json, Risk, World};
use tidings_kubernetes_kinds::{FieldMeaning, Kinds};

use super::subject::{Subject, is_passed_on};
use super::workload;
use crate::status::Header;

pub(super) fn effects(subject: &Subject<'_>) -> Vec<Effect> {
    if subject.kind() != ChangeKind::Edited {
        return vec![subject.whole(Aspect::Release, Risk::Usual)];
    }
    let leaves = subject.leaves();
    let own: Vec<_> = leaves
        .iter()
        .filter_map(|it| of_field(it, subject))
        .collect();
    // The workload's change shows the effect, but the user's edit of the custom resource is the cause.
    let passed_on = subject
        .change_of_user()
        .filter(|it| is_operators(it, subject.world));
    let (Some(change), Some(edit)) = (passed_on, own.iter().max_by_key(|it| it.risk)) else {
        return own;
    };
    let derived = workload::effects(&Subject::new(&change, None, subject.world));
    let derived = derived.into_iter().map(|it| Effect {
        verb: edit.verb,
        what: edit.what.clone(),
        detail: edit.detail.clone(),
        path: edit.path.clone(),
        ..it
    });
    derived.chain(own.iter().cloned()).collect()
}

/// Whether the change of a workload only passes on an edit of its custom resource.
pub(super) fn is_operators(change: &Change, world: &dyn World) -> bool {
    let header = Header::of(&change.record.payload);
    let mut owners = header.custom_owners(&change.record.id);
    change.kind == ChangeKind::Edited
        && owners.any(|owner| {
            let history = world.history(&owner);
            let mut edits = history
                .changes
                .iter()
                .filter(|it| it.kind == ChangeKind::Edited);
            edits.any(|edit| is_passed_on(edit, change))
        })
}

/// `None` if the field is harmless.
fn of_field(field: &Field, subject: &Subject<'_>) -> Option<Effect> {
    let description = Kinds::built_in().of(&subject.change.record.id.topic);
    let what = format!("field {}", field.steps.join("."));
    let effect = |aspect, risk| {
        Effect::of_field(aspect, risk, &what, field).with_terms([field.new.text(), field.name()])
    };
    let meaning = description.meaning_of_field(&field.steps());
    Some(match meaning.or_else(|| conventional_meaning(field)) {
        Some(FieldMeaning::Harmless) => return None,
        Some(FieldMeaning::Image) => Effect::of_image(field).delayed(Delay::Rollout),
        Some(FieldMeaning::Replicas) => Effect::of_scaling(field.name(), field, false),
        Some(FieldMeaning::Resources) if field.passes(&["requests"]) => {
            effect(Aspect::Requests, Risk::Risky)
        }
        Some(FieldMeaning::Resources) if field.limit_ratio() > 1.0 && !field.old.is_null() => {
            effect(Aspect::MemoryLimit, Risk::Routine)
        }
        Some(FieldMeaning::Resources) => effect(Aspect::MemoryLimit, Risk::Risky),
        Some(FieldMeaning::Placement) => effect(Aspect::Placement, Risk::Risky),
        Some(FieldMeaning::Storage) => effect(Aspect::Storage, Risk::Risky),
        Some(FieldMeaning::Setting) => effect(Aspect::Setting, Risk::Risky),
        None => effect(Aspect::Release, Risk::Risky),
    })
}

/// Operators name their fields as Kubernetes does.
fn conventional_meaning(field: &Field) -> Option<FieldMeaning> {
    match field.name() {
        "image" | "imageName" => Some(FieldMeaning::Image),
        "replicas" | "instances" => Some(FieldMeaning::Replicas),
        _ if field.passes(&["limits", "requests"]) => Some(FieldMeaning::Resources),
        _ if field.passes(&["affinity", "nodeSelector", "tolerations"]) => {
            Some(FieldMeaning::Placement)
        }
        _ => None,
    }
}
