//! The operators that have a description. The conditions and phases are those in their sources.

use serde_json::json;
use tidings_kubernetes_kinds::Health::{Degraded, Ended, Failed, Failing, Healthy, Progressing};

use crate::{assert_judged, with_conditions};

#[test]
fn argo_rollout_fails_when_it_is_aborted_and_not_while_it_pauses() {
    let rollout = |phase, observed: &str| {
        let status = json!({ "phase": phase, "observedGeneration": observed, "replicas": 2, "readyReplicas": 2 });
        json!({ "metadata": { "generation": 4 }, "spec": { "replicas": 2 }, "status": status })
    };
    assert_judged(
        "KubeRollout.argoproj.io",
        &[
            (rollout("Healthy", "4"), Healthy, false),
            (rollout("Paused", "4"), Progressing, false),
            (rollout("Degraded", "4"), Degraded, true),
            (rollout("Degraded", "3"), Progressing, false),
        ],
    );
}

#[test]
fn argo_application_forgets_a_failed_sync_when_it_is_in_sync() {
    let application = |health, sync, operation| json!({ "status": { "health": { "status": health }, "sync": { "status": sync }, "operationState": { "phase": operation } } });
    assert_judged(
        "KubeApplication.argoproj.io",
        &[
            (
                application("Healthy", "OutOfSync", "Failed"),
                Degraded,
                true,
            ),
            (application("Healthy", "Synced", "Failed"), Healthy, false),
            (
                application("Missing", "OutOfSync", "Running"),
                Progressing,
                false,
            ),
            (
                application("Degraded", "Synced", "Succeeded"),
                Degraded,
                true,
            ),
        ],
    );
}

#[test]
fn failed_runs_of_pipelines_need_no_incident() {
    assert_judged(
        "KubeWorkflow.argoproj.io",
        &[(json!({ "status": { "phase": "Failed" } }), Failed, false)],
    );
    assert_judged(
        "KubeCronWorkflow.argoproj.io",
        &[(with_conditions(&[["SpecError", "True", ""]]), Failing, true)],
    );
    assert_judged(
        "KubeTaskRun.tekton.dev",
        &[
            (
                with_conditions(&[["Succeeded", "False", "Failed"]]),
                Failed,
                false,
            ),
            (
                with_conditions(&[["Succeeded", "False", "TaskRunCancelled"]]),
                Ended,
                false,
            ),
            (
                with_conditions(&[["Succeeded", "Unknown", "Running"]]),
                Progressing,
                false,
            ),
        ],
    );
}

#[test]
fn flux_release_fails_only_for_its_own_reason() {
    let mut suspended = with_conditions(&[["Ready", "False", "UpgradeFailed"]]);
    suspended["spec"]["suspend"] = json!(true);
    assert_judged(
        "KubeHelmRelease.helm.toolkit.fluxcd.io",
        &[
            (
                with_conditions(&[["Ready", "False", "UpgradeFailed"]]),
                Failing,
                true,
            ),
            (
                with_conditions(&[["Ready", "False", "DependencyNotReady"]]),
                Progressing,
                false,
            ),
            (suspended, Ended, false),
        ],
    );
}

#[test]
fn certificate_fails_when_it_has_expired_or_cannot_be_renewed() {
    assert_judged(
        "KubeCertificate.cert-manager.io",
        &[
            (
                with_conditions(&[
                    ["Ready", "False", "Expired"],
                    ["Issuing", "True", "Expired"],
                ]),
                Failing,
                true,
            ),
            (
                with_conditions(&[
                    ["Ready", "False", "DoesNotExist"],
                    ["Issuing", "True", "DoesNotExist"],
                ]),
                Progressing,
                false,
            ),
            (
                with_conditions(&[["Ready", "True", "Ready"], ["Issuing", "False", "Failed"]]),
                Degraded,
                true,
            ),
            (
                with_conditions(&[["Ready", "True", "Ready"], ["Issuing", "True", "Renewing"]]),
                Healthy,
                false,
            ),
        ],
    );
}

#[test]
fn databases_and_brokers_are_judged_by_their_own_words() {
    let cluster = |phase| json!({ "spec": { "instances": 3 }, "status": { "phase": phase, "readyInstances": 2 } });
    assert_judged(
        "KubeCluster.postgresql.cnpg.io",
        &[
            (cluster("Cluster in healthy state"), Healthy, false),
            (cluster("Switchover in progress"), Progressing, false),
            (
                cluster("Unable to create required cluster objects"),
                Failing,
                true,
            ),
        ],
    );
    assert_judged(
        "KubeKafkaTopic.kafka.strimzi.io",
        &[
            (
                with_conditions(&[["NotReady", "True", "Creating"]]),
                Progressing,
                false,
            ),
            (
                with_conditions(&[["NotReady", "True", "TimeoutException"]]),
                Failing,
                true,
            ),
            (
                with_conditions(&[["Warning", "True", "KafkaStorage"], ["Ready", "True", ""]]),
                Healthy,
                false,
            ),
        ],
    );
}

#[test]
fn idle_scalers_are_healthy_and_failed_attempts_are_left_to_their_owners() {
    assert_judged(
        "KubeScaledObject.keda.sh",
        &[
            (
                with_conditions(&[
                    ["Ready", "True", ""],
                    ["Active", "False", "ScalerNotActive"],
                ]),
                Healthy,
                false,
            ),
            (
                with_conditions(&[
                    ["Ready", "True", ""],
                    ["Fallback", "True", "FallbackExists"],
                ]),
                Degraded,
                true,
            ),
        ],
    );
    let not_ready = |reason| with_conditions(&[["Ready", "False", reason]]);
    assert_judged(
        "KubeExternalSecret.external-secrets.io",
        &[(not_ready("SecretSyncedError"), Failing, true)],
    );
    assert_judged(
        "KubeNodePool.karpenter.sh",
        &[(not_ready("UnhealthyDependents"), Failing, true)],
    );
    assert_judged(
        "KubeNodeClaim.karpenter.sh",
        &[(not_ready("UnhealthyDependents"), Degraded, false)],
    );
    assert_judged(
        "KubeService.serving.knative.dev",
        &[(not_ready("RevisionFailed"), Failing, true)],
    );
    assert_judged(
        "KubeRevision.serving.knative.dev",
        &[(not_ready("ContainerMissing"), Failed, false)],
    );
}
