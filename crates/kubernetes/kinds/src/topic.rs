//! The topics of kinds.

/// The topic of a kind. Stored: never change it.
///
/// The prefix separates it from Nomad's topics. A custom resource adds its group, because kinds such as `Service` and
/// `Cluster` exist in several.
pub fn topic_of(group: &str, kind: &str) -> String {
    match !group.contains('.') || group.ends_with(".k8s.io") {
        true => format!("Kube{kind}"),
        false => format!("Kube{kind}.{group}"),
    }
}

/// The kind of a topic, such as `HelmRelease`.
pub fn kind_of(topic: &str) -> &str {
    let name = topic.strip_prefix("Kube").unwrap_or(topic);
    name.split_once('.').map_or(name, |(kind, _)| kind)
}

/// The API group of a custom resource's topic. `None` for Kubernetes' own kinds.
pub fn group_of(topic: &str) -> Option<&str> {
    Some(topic.split_once('.')?.1)
}
