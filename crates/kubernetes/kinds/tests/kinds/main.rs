//! The descriptions, applied to objects as their controllers write them.

mod conventions;
mod files;
mod operators;

use serde_json::{Value, json};
use tidings_kubernetes_kinds::{Health, Kinds, Verdict};

fn judge(topic: &str, object: &Value) -> Option<Verdict> {
    Kinds::built_in().of(topic).judge(&object.to_string())
}

/// An object with conditions, each of which is a type, a status and a reason.
fn with_conditions(conditions: &[[&str; 3]]) -> Value {
    let condition = |[name, status, reason]: &[&str; 3]| json!({ "type": name, "status": status, "reason": reason, "message": "why" });
    json!({ "metadata": { "generation": 1 }, "spec": {}, "status": { "conditions": Vec::from_iter(conditions.iter().map(condition)) } })
}

/// Asserts the health of each object, and whether it needs an incident if that lasts.
#[track_caller]
fn assert_judged(topic: &str, cases: &[(Value, Health, bool)]) {
    for (object, health, has_symptom) in cases {
        let found = judge(topic, object).map(|it| (it.health, it.symptom.is_some()));
        assert_eq!(found, Some((*health, *has_symptom)), "{topic} {object}");
    }
}
