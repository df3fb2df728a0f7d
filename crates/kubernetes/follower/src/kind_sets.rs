//! The words in `kinds` that stand for several kinds.

/// Stands for [`BASIC`], [`RELATED`] and [`CUSTOM`]. For a cluster that an earlier version has followed, it stands only
/// for those that this version had.
pub(crate) const DEFAULTS: &str = "defaults";
/// Stands for [`BASIC_KINDS`].
pub(crate) const BASIC: &str = "basic";
/// Stands for [`RELATED_KINDS`].
pub(crate) const RELATED: &str = "related";
/// Stands for the custom kinds that the descriptions name, and for those that own Pods.
pub(crate) const CUSTOM: &str = "custom";

/// The optional sets that [`DEFAULTS`] includes in one cluster.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Defaults {
    pub(crate) have_related: bool,
    pub(crate) have_custom: bool,
}

pub(crate) const BASIC_KINDS: [&str; 8] = [
    "events",
    "deployments.apps",
    "replicasets.apps",
    "statefulsets.apps",
    "daemonsets.apps",
    "jobs.batch",
    "cronjobs.batch",
    "pods",
];
/// Further basic kinds, unless namespaces are selected: a Role cannot grant them.
pub(crate) const BASIC_CLUSTER_KINDS: [&str; 2] = ["nodes", "namespaces"];

/// The kinds whose changes break workloads. Each is optional: the cluster may lack it, and the account may lack the
/// permission. If the limit of watches does not suffice for all, the first ones are followed.
///
/// The chart has the same lists in `templates/_helpers.tpl`.
pub(crate) const RELATED_KINDS: [&str; 44] = [
    "configmaps",
    "services",
    "endpointslices.discovery.k8s.io",
    "networkpolicies.networking.k8s.io",
    "ingresses.networking.k8s.io",
    "horizontalpodautoscalers.autoscaling",
    "resourcequotas",
    "limitranges",
    "persistentvolumeclaims",
    "serviceaccounts",
    "roles.rbac.authorization.k8s.io",
    "rolebindings.rbac.authorization.k8s.io",
    "gateways.gateway.networking.k8s.io",
    "httproutes.gateway.networking.k8s.io",
    "grpcroutes.gateway.networking.k8s.io",
    "tlsroutes.gateway.networking.k8s.io",
    "tcproutes.gateway.networking.k8s.io",
    "udproutes.gateway.networking.k8s.io",
    "referencegrants.gateway.networking.k8s.io",
    "helmcharts.helm.cattle.io",
    "helmchartconfigs.helm.cattle.io",
    "helmreleases.helm.toolkit.fluxcd.io",
    "kustomizations.kustomize.toolkit.fluxcd.io",
    "gitrepositories.source.toolkit.fluxcd.io",
    "ocirepositories.source.toolkit.fluxcd.io",
    "helmrepositories.source.toolkit.fluxcd.io",
    "applications.argoproj.io",
    "applicationsets.argoproj.io",
    "peerauthentications.security.istio.io",
    "authorizationpolicies.security.istio.io",
    "virtualservices.networking.istio.io",
    "destinationrules.networking.istio.io",
    "schedules.chaos-mesh.org",
    "podchaos.chaos-mesh.org",
    "networkchaos.chaos-mesh.org",
    "stresschaos.chaos-mesh.org",
    "httpchaos.chaos-mesh.org",
    "iochaos.chaos-mesh.org",
    "dnschaos.chaos-mesh.org",
    "timechaos.chaos-mesh.org",
    "jvmchaos.chaos-mesh.org",
    "kernelchaos.chaos-mesh.org",
    "blockchaos.chaos-mesh.org",
    "workflows.chaos-mesh.org",
];
/// Further related kinds, unless namespaces are selected.
pub(crate) const RELATED_CLUSTER_KINDS: [&str; 7] = [
    "persistentvolumes",
    "storageclasses.storage.k8s.io",
    "priorityclasses.scheduling.k8s.io",
    "clusterroles.rbac.authorization.k8s.io",
    "clusterrolebindings.rbac.authorization.k8s.io",
    "validatingwebhookconfigurations.admissionregistration.k8s.io",
    "mutatingwebhookconfigurations.admissionregistration.k8s.io",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chart_grants_the_same_optional_kinds() {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../deploy/helm/tidings/templates/_helpers.tpl"
        );
        let templates = std::fs::read_to_string(path).unwrap();
        let words = |template: &str| -> Vec<&str> {
            let (_, rest) = templates
                .split_once(&format!("define \"tidings.{template}\" -}}}}"))
                .unwrap();
            rest.split_once("{{")
                .unwrap()
                .0
                .split_whitespace()
                .collect()
        };
        assert_eq!(words("relatedKinds"), RELATED_KINDS);
        assert_eq!(words("relatedClusterKinds"), RELATED_CLUSTER_KINDS);
        let described = tidings_kubernetes_kinds::Kinds::built_in().followed();
        assert_eq!(words("customKinds"), Vec::from_iter(described));
    }
}
