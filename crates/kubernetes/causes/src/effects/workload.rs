//! The changes of Deployments and other workloads.

use serde_json::Value;
use tidings_cause_rules::{Aspect, ChangeKind, Delay, Effect, Field, Json, Place, Risk};
use tidings_kubernetes_kinds::Kinds;

use super::container::of_container;
use super::subject::Subject;
use super::traffic::check_addresses;
use crate::kinds::{SERVICE, is_missing, kind_of};
use crate::relations::calls_of;
use crate::selector::has_all;
use crate::spec::{containers, is_automatic, pod_labels, references, spec};

pub(super) fn effects(subject: &Subject<'_>) -> Vec<Effect> {
    let mut effects = match subject.kind() {
        ChangeKind::Deleted => return vec![subject.whole(Aspect::Capacity, Risk::Breaking)],
        ChangeKind::Created => Some(of_replacement(subject))
            .filter(|it| !it.is_empty())
            .unwrap_or_else(|| Effect::of_new_workload("created")),
        ChangeKind::Edited => subject
            .fields
            .iter()
            .flat_map(|it| of_field(it, subject))
            .collect::<Vec<_>>(),
    };
    check_references(subject, &mut effects);
    check_addresses(subject, &subject.change.record.id, &mut effects);
    effects
}

/// A static Pod or a Job cannot be edited, so it is deleted and created again. This compares their containers.
fn of_replacement(subject: &Subject<'_>) -> Vec<Effect> {
    let (record, history) = (
        &subject.change.record,
        subject.world.history(&subject.change.record.id),
    );
    let mut earlier = history
        .changes
        .iter()
        .filter(|it| it.record.index < record.index);
    let Some(deleted) = earlier.rfind(|it| it.kind == ChangeKind::Deleted) else {
        return Vec::new();
    };
    let pod_spec = Kinds::built_in().of(&record.id.topic).pod_spec.join(".");
    let mut effects = Vec::new();
    for (old, new) in containers(&deleted.record).zip(containers(record)) {
        for name in ["image", "command", "args"]
            .into_iter()
            .filter(|it| old[it] != new[it])
        {
            let path = format!(
                "Object.{pod_spec}.containers[{}].{name}",
                new["name"].text()
            );
            let field = Field::new(&path, old[name].clone(), new[name].clone());
            effects.extend(of_container(&[name], &field, subject));
        }
    }
    effects
        .into_iter()
        .map(|it| it.delayed(Delay::Rollout))
        .collect()
}

fn of_field(field: &Field, subject: &Subject<'_>) -> Vec<Effect> {
    let steps = field.steps();
    let inner = steps
        .strip_prefix(&["spec", "jobTemplate"])
        .unwrap_or(&steps);
    let effects = match inner {
        ["spec", "replicas"] => {
            return vec![Effect::of_scaling(
                "replicas",
                field,
                is_automatic(&subject.change.record),
            )];
        }
        ["spec", "strategy" | "updateStrategy", ..] => {
            return vec![
                Effect::of_field(Aspect::Strategy, Risk::Risky, "rollout strategy", field)
                    .delayed(Delay::NextStart),
            ];
        }
        ["spec", "volumeClaimTemplates", ..] => vec![Effect::of_field(
            Aspect::Storage,
            Risk::Risky,
            "claims",
            field,
        )],
        ["spec", "template", "metadata", "labels", ..] => vec![labels(field, subject)],
        ["spec", "template", "metadata", ..] => field.leaves().iter().map(annotation).collect(),
        [
            "spec",
            "template",
            "spec",
            "containers" | "initContainers",
            _,
            rest @ ..,
        ] if !rest.is_empty() => of_container(rest, field, subject),
        ["spec", "template", "spec", rest @ ..] => vec![of_pod(rest, field, subject)],
        _ => Vec::new(),
    };
    effects
        .into_iter()
        .map(|it| it.delayed(Delay::Rollout))
        .collect()
}

fn annotation(field: &Field) -> Effect {
    match field.name().contains("sidecar") || field.name().contains("inject") {
        true => Effect::of_field(
            Aspect::Containers,
            Risk::Usual,
            &format!("annotation {}", field.name()),
            field,
        ),
        false => Effect {
            path: field.path.clone(),
            ..Effect::new(Aspect::Restart, Risk::Routine, "restarted", "")
        },
    }
}

/// A label of the Pods matters if a Service selects by it.
fn labels(field: &Field, subject: &Subject<'_>) -> Effect {
    let (record, world) = (&subject.change.record, subject.world);
    let effect = Effect::of_field(
        Aspect::Restart,
        Risk::Routine,
        &format!("Pod label {}", field.name()),
        field,
    );
    let pair = format!("\"{}\":{}", field.name(), field.old);
    let services = world.containing(SERVICE, Place::Namespace(&record.id.namespace), &pair);
    let selects = |service: &Value, workload| {
        service["selector"].get(field.name()).is_some()
            && has_all(&service["selector"], pod_labels(workload))
    };
    let mut services = services
        .iter()
        .filter_map(|it| world.history(it).at(world.now()));
    match services.find(|it| {
        subject
            .change
            .before
            .as_deref()
            .is_some_and(|before| selects(spec(it), before))
            && !selects(spec(it), record)
    }) {
        Some(service) => Effect {
            aspect: Aspect::Endpoints,
            ..effect.breaking(format!(
                "The Service {} no longer selects its Pods.",
                service.id.key
            ))
        },
        None => effect,
    }
}

fn of_pod(steps: &[&str], field: &Field, subject: &Subject<'_>) -> Effect {
    let effect = |aspect, risk, what: &str| Effect::of_field(aspect, risk, what, field);
    let names = || field.new.all_named("name").into_iter().map(Json::text);
    match steps.first().copied().unwrap_or_default() {
        "containers" | "initContainers" => {
            let verb = if field.old.is_null() {
                "extended"
            } else {
                "changed"
            };
            let what = if steps[0] == "containers" {
                "containers"
            } else {
                "init containers"
            };
            Effect {
                verb,
                ..effect(Aspect::Containers, Risk::Risky, what)
            }
        }
        "volumes"
            if field.passes(&["sizeLimit"]) || !field.new.all_named("sizeLimit").is_empty() =>
        {
            effect(
                Aspect::DiskLimit,
                if field.limit_ratio() > 1.0 {
                    Risk::Routine
                } else {
                    Risk::Risky
                },
                "size limit of a volume",
            )
        }
        "volumes" => effect(Aspect::Reference, Risk::Usual, "volumes"),
        "imagePullSecrets" => {
            effect(Aspect::PullSecret, Risk::Risky, "image pull secrets").with_terms(names())
        }
        "serviceAccountName" | "serviceAccount" | "automountServiceAccountToken" => {
            effect(Aspect::Permission, Risk::Risky, "service account")
        }
        "nodeSelector"
        | "nodeName"
        | "affinity"
        | "topologySpreadConstraints"
        | "schedulerName"
        | "runtimeClassName"
        | "hostNetwork" => {
            let is_soft = field.new.is_null()
                || field.path.contains("preferred")
                || ["preferredDuring", "ScheduleAnyway"]
                    .iter()
                    .any(|it| field.new.to_string().contains(it));
            let is_soft = is_soft && !field.new.to_string().contains("requiredDuring");
            effect(
                Aspect::Placement,
                if is_soft { Risk::Routine } else { Risk::Risky },
                steps[0],
            )
        }
        "tolerations" => effect(
            Aspect::Placement,
            if field.old.is_null() {
                Risk::Routine
            } else {
                Risk::Risky
            },
            "tolerations",
        ),
        "priorityClassName" => effect(Aspect::Competition, Risk::Usual, "priority class"),
        "dnsPolicy"
            if matches!(field.new.text(), "Default" | "None")
                && !calls_of(&subject.change.record, subject.world).is_empty() =>
        {
            effect(Aspect::Dns, Risk::Risky, "DNS policy").breaking(
                "With this policy, its Pods cannot resolve the Services that it names.".to_owned(),
            )
        }
        "dnsPolicy" | "hostAliases" => effect(Aspect::Dns, Risk::Risky, steps[0]),
        "dnsConfig" => effect(
            Aspect::Dns,
            if field.new.to_string().contains("nameservers") || field.passes(&["nameservers"]) {
                Risk::Risky
            } else {
                Risk::Slight
            },
            "DNS configuration",
        ),
        "securityContext" => effect(Aspect::Security, Risk::Risky, "security context"),
        other => effect(Aspect::Restart, Risk::Routine, other),
    }
}

/// Adds an effect for each new reference: errors name it, and it may not exist.
fn check_references(subject: &Subject<'_>, effects: &mut Vec<Effect>) {
    let change = subject.change;
    let old = change.before.as_deref().map(references).unwrap_or_default();
    let new = references(&change.record)
        .into_iter()
        .filter(|it| old.iter().all(|old| old.id != it.id) && it.id.key != "default");
    for reference in new.filter(|_| change.before.is_some() || change.kind == ChangeKind::Created) {
        let (kind, name) = (kind_of(&reference.id.topic), &reference.id.key);
        let field = subject
            .fields
            .iter()
            .find(|it| it.new.plain().contains(name));
        let effect = Effect {
            path: field.map(|it| it.path.clone()).unwrap_or_default(),
            detail: format!("to refer to the {kind} {name}"),
            ..Effect::new(Aspect::Reference, Risk::Slight, "changed", "").delayed(Delay::Rollout)
        };
        effects.push(
            match !reference.is_optional
                && is_missing(&reference.id, &change.record.id, subject.world)
            {
                true => effect
                    .breaking(format!("There is no {kind} {name}."))
                    .with_terms([name]),
                false if subject.world.history(&reference.id).is_known() => effect,
                false => effect.with_terms([name]),
            },
        );
    }
}
