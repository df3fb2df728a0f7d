//! The topics of the kinds that the rules know.

use tidings_cause_rules::{Json, ObjectId, World, cluster_of};
pub(crate) use tidings_kubernetes_kinds::kind_of;
use tidings_kubernetes_kinds::{Kinds, Role, group_of};

pub(crate) const POD: &str = "KubePod";
pub(crate) const EVENT: &str = "KubeEvent";
pub(crate) const NODE: &str = "KubeNode";
pub(crate) const NAMESPACE: &str = "KubeNamespace";
pub(crate) const SERVICE: &str = "KubeService";
pub(crate) const ENDPOINT_SLICE: &str = "KubeEndpointSlice";
pub(crate) const CONFIG_MAP: &str = "KubeConfigMap";
pub(crate) const SECRET: &str = "KubeSecret";
pub(crate) const ACCOUNT: &str = "KubeServiceAccount";
pub(crate) const CLAIM: &str = "KubePersistentVolumeClaim";
pub(crate) const VOLUME: &str = "KubePersistentVolume";
pub(crate) const STORAGE_CLASS: &str = "KubeStorageClass";
pub(crate) const PRIORITY_CLASS: &str = "KubePriorityClass";
pub(crate) const AUTOSCALER: &str = "KubeHorizontalPodAutoscaler";
pub(crate) const NETWORK_POLICY: &str = "KubeNetworkPolicy";
pub(crate) const QUOTA: &str = "KubeResourceQuota";
pub(crate) const LIMIT_RANGE: &str = "KubeLimitRange";
pub(crate) const ROLE: &str = "KubeRole";
pub(crate) const CLUSTER_ROLE: &str = "KubeClusterRole";
pub(crate) const BINDING: &str = "KubeRoleBinding";
pub(crate) const CLUSTER_BINDING: &str = "KubeClusterRoleBinding";
pub(crate) const MUTATING_WEBHOOKS: &str = "KubeMutatingWebhookConfiguration";
pub(crate) const VALIDATING_WEBHOOKS: &str = "KubeValidatingWebhookConfiguration";
pub(crate) const INGRESS: &str = "KubeIngress";
pub(crate) const GATEWAY: &str = "KubeGateway";
pub(crate) const HELM_RELEASE: &str = "KubeHelmRelease.helm.toolkit.fluxcd.io";
pub(crate) const KUSTOMIZATION: &str = "KubeKustomization.kustomize.toolkit.fluxcd.io";
pub(crate) const APPLICATION: &str = "KubeApplication.argoproj.io";
pub(crate) const PEER_AUTHENTICATION: &str = "KubePeerAuthentication.security.istio.io";
pub(crate) const AUTHORIZATION_POLICY: &str = "KubeAuthorizationPolicy.security.istio.io";
pub(crate) const VIRTUAL_SERVICE: &str = "KubeVirtualService.networking.istio.io";
pub(crate) const DESTINATION_RULE: &str = "KubeDestinationRule.networking.istio.io";
/// The label of the Pods that implement a Gateway.
pub(crate) const GATEWAY_LABEL: &str = "gateway.networking.k8s.io/gateway-name";
pub(crate) const CHAOS_GROUP: &str = ".chaos-mesh.org";

pub(crate) const ROUTES: [&str; 4] = [INGRESS, "KubeHTTPRoute", "KubeGRPCRoute", VIRTUAL_SERVICE];
pub(crate) const CHAOS_KINDS: [&str; 10] = [
    "Schedule",
    "Workflow",
    "NetworkChaos",
    "PodChaos",
    "StressChaos",
    "HTTPChaos",
    "IOChaos",
    "DNSChaos",
    "JVMChaos",
    "TimeChaos",
];

pub(crate) fn role_of(topic: &str) -> Role {
    Kinds::built_in().of(topic).role
}

pub(crate) fn is_workload(topic: &str) -> bool {
    role_of(topic).is_workload()
}

pub(crate) fn is_custom(topic: &str) -> bool {
    group_of(topic).is_some()
}

/// The kinds whose Pods can serve requests.
pub(crate) fn servers<'a>() -> impl Iterator<Item = &'a str> + Clone {
    topics_with(Role::Server)
}

pub(crate) fn topics_with<'a>(role: Role) -> impl Iterator<Item = &'a str> + Clone {
    let kinds: &'a Kinds = Kinds::built_in();
    kinds.with_role(role)
}

/// Whether the follower of an object's cluster watches a topic in its namespace. `None` if there is no follower, or if
/// it follows only objects with some labels.
pub(crate) fn is_watched(topic: &str, near: &ObjectId, world: &dyn World) -> Option<bool> {
    let cursor = world.cursor("kubernetes", cluster_of(&near.namespace));
    let watches = cursor.get("Watches")?;
    let watch = ["*", "", near.own_namespace()]
        .into_iter()
        .find_map(|it| watches.get(format!("{topic}/{it}")));
    match watch {
        Some(watch) => watch["Selection"].text().is_empty().then_some(true),
        None => Some(false),
    }
}

/// Whether it is certain that an object did not exist at the time of the question.
pub(crate) fn is_missing(id: &ObjectId, near: &ObjectId, world: &dyn World) -> bool {
    let place = if id.namespace == cluster_of(&near.namespace) {
        near
    } else {
        id
    };
    is_watched(&id.topic, place, world) == Some(true)
        && world.may_read(&id.topic, &id.namespace)
        && world.history(id).versions().is_empty()
}
