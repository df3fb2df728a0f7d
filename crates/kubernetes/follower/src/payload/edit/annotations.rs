//! Recognises the annotations in which controllers keep their own state, by their names and by their values.

/// Beginnings of names.
const PREFIXES: [&str; 31] = [
    // Kubernetes' own controllers.
    "autoscaling.alpha.kubernetes.io/conditions",
    "autoscaling.alpha.kubernetes.io/current-metrics",
    "batch.kubernetes.io/",
    "control-plane.alpha.kubernetes.io/",
    "deployment.kubernetes.io/",
    "deprecated.daemonset.template.generation",
    "endpoints.kubernetes.io/",
    "kubernetes.io/service-account.uid",
    "pv.kubernetes.io/",
    "volume.beta.kubernetes.io/storage-provisioner",
    "volume.kubernetes.io/",
    // Nodes, their networks and their drivers.
    "alpha.kubernetes.io/provided-node-ip",
    "csi.volume.kubernetes.io/",
    "flannel.alpha.coreos.com/",
    "io.cilium.network.",
    "k8s.ovn.org/",
    "kubeadm.alpha.kubernetes.io/",
    "network.cilium.io/",
    "node.alpha.kubernetes.io/",
    "projectcalico.org/",
    "volumes.kubernetes.io/",
    // Load balancers.
    "field.cattle.io/publicEndpoints",
    "ingress.kubernetes.io/backends",
    "ingress.kubernetes.io/forwarding-rule",
    "ingress.kubernetes.io/target-proxy",
    "ingress.kubernetes.io/url-map",
    "metallb.io/ip-allocated-from-pool",
    // Requests to reconcile, and their receipts.
    "argocd.argoproj.io/refresh",
    "notified.notifications.argoproj.io",
    "reconcile.fluxcd.io/",
    "rollout.argoproj.io/revision",
];

/// Ends of names in lower case, without punctuation.
const ENDINGS: [&str; 10] = [
    "heartbeat",
    "lastreconciled",
    "lastsynctime",
    "lastupdated",
    "lastupdatetime",
    "leader",
    "observedgeneration",
    "renewtime",
    "status",
    "synctimestamp",
];

pub(super) fn is_bookkeeping(name: &str) -> bool {
    let letters = name.replace(['-', '_', '.'], "").to_ascii_lowercase();
    PREFIXES.iter().any(|it| name.starts_with(it)) || ENDINGS.iter().any(|it| letters.ends_with(it))
}

/// Whether a value has a time of day, or the seconds, milliseconds or nanoseconds since 1970.
pub(super) fn has_time(value: &str) -> bool {
    let is_clock = |it: &[u8]| {
        let is_expected = |(at, byte): (usize, &u8)| match at % 3 {
            2 => *byte == b':',
            _ => byte.is_ascii_digit(),
        };
        it.iter().enumerate().all(is_expected)
    };
    let is_unix_time =
        |number: &str| matches!(number.len(), 10 | 13 | 16 | 19) && number.starts_with(['1', '2']);
    value.as_bytes().windows("23:59:59".len()).any(is_clock)
        || (value.split(|it: char| !it.is_ascii_alphanumeric()))
            .any(|word| word.bytes().all(|it| it.is_ascii_digit()) && is_unix_time(word))
}
