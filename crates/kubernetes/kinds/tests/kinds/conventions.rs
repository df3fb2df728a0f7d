//! Kinds without a description.

use serde_json::json;
use tidings_kubernetes_kinds::Health::{
    Degraded, Ended, Failed, Failing, Healthy, Progressing, Unknown,
};

use crate::{assert_judged, judge, with_conditions};

const TOPIC: &str = "KubeCache.example.com";

#[test]
fn conditions_tell_a_failure_from_work_and_from_rest() {
    let ready = |status, reason| with_conditions(&[["Ready", status, reason]]);
    assert_judged(
        TOPIC,
        &[
            (ready("True", ""), Healthy, false),
            (ready("False", "BackendUnreachable"), Failing, true),
            (ready("False", "Provisioning"), Progressing, false),
            (ready("False", "ProvisioningFailed"), Failing, true),
            (ready("False", "Suspended"), Ended, false),
            (ready("Unknown", ""), Progressing, false),
            (
                with_conditions(&[["Available", "False", ""]]),
                Failing,
                true,
            ),
            (with_conditions(&[["Degraded", "True", ""]]), Degraded, true),
        ],
    );
    let stalled = judge(
        TOPIC,
        &with_conditions(&[["Ready", "True", ""], ["Stalled", "True", ""]]),
    )
    .unwrap();
    assert_eq!(
        (stalled.health, stalled.is_final, &*stalled.message),
        (Failing, true, "why")
    );
}

#[test]
fn status_of_an_earlier_generation_is_not_healthy() {
    let mut object = with_conditions(&[["Ready", "True", ""]]);
    (
        object["metadata"]["generation"],
        object["status"]["observedGeneration"],
    ) = (json!(3), json!(2));
    assert_judged(TOPIC, &[(object, Progressing, false)]);
}

#[test]
fn phases_and_counts_have_their_usual_meaning() {
    let phase = |phase| json!({ "status": { "phase": phase } });
    let counts = |ready, desired| json!({ "spec": { "replicas": desired }, "status": { "replicas": desired, "readyReplicas": ready } });
    assert_judged(
        TOPIC,
        &[
            (phase("Running"), Healthy, false),
            (phase("Error"), Failing, true),
            (phase("Upgrading"), Progressing, false),
            (
                json!({ "status": { "phase": "Failed", "finishedAt": "2026-05-05T00:00:00Z" } }),
                Failed,
                false,
            ),
            (counts(3, 3), Healthy, false),
            (counts(1, 3), Degraded, false),
            (counts(0, 3), Failing, true),
            (counts(0, 0), Ended, false),
        ],
    );
}

#[test]
fn what_no_convention_knows_is_never_healthy() {
    assert_judged(
        TOPIC,
        &[(json!({ "status": { "phase": "Purple" } }), Unknown, false)],
    );
    for status in [
        json!(null),
        json!({}),
        json!("fine"),
        json!({ "conditions": 7, "phase": [] }),
        json!({ "conditions": [1, {}] }),
    ] {
        assert_eq!(judge(TOPIC, &json!({ "status": status })), None, "{status}");
    }
}
