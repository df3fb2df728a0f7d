//! Kinds of objects, and their topics.

use std::sync::Arc;

use tidings_kubernetes_client::Resource;
use tidings_kubernetes_kinds::topic_of;
use tidings_source::Kind;

pub(crate) const ARGO_APPLICATION_TOPIC: &str = "KubeApplication.argoproj.io";
pub(crate) const ENDPOINT_SLICE_TOPIC: &str = "KubeEndpointSlice";
pub(crate) const EVENT_TOPIC: &str = "KubeEvent";
pub(crate) const NAMESPACE_TOPIC: &str = "KubeNamespace";
pub(crate) const NODE_TOPIC: &str = "KubeNode";
pub(crate) const POD_TOPIC: &str = "KubePod";
pub(crate) const SERVICE_TOPIC: &str = "KubeService";

/// Maximum length of a name in Kubernetes. The API server does not check it in references.
pub(crate) const NAME_BYTES_MAX: usize = 253;

/// `Type` of the event for a deleted object.
pub(crate) const DELETED: &str = "Deleted";

/// A kind that the cluster serves. Cheap to clone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ObjectKind {
    pub(crate) resource: Arc<Resource>,
    pub(crate) topic: Arc<str>,
}

impl ObjectKind {
    pub(crate) fn new(mut resource: Resource) -> ObjectKind {
        // Both groups serve the same Events, and only the core group exists in every version.
        if resource.group == "events.k8s.io" {
            (resource.group, resource.version) = (String::new(), "v1".to_owned());
        }
        ObjectKind {
            topic: topic_of(&resource.group, &resource.kind).into(),
            resource: Arc::new(resource),
        }
    }

    pub(crate) fn is_event(&self) -> bool {
        *self.topic == *EVENT_TOPIC
    }
}

impl Kind for ObjectKind {
    fn topic(&self) -> &str {
        &self.topic
    }

    fn is_namespaced(&self) -> bool {
        self.resource.is_namespaced
    }

    fn deletion_type(&self) -> &str {
        DELETED
    }
}

/// The group and the version in an `apiVersion`.
pub(crate) fn split_api_version(api_version: &str) -> (&str, &str) {
    api_version.split_once('/').unwrap_or(("", api_version))
}
