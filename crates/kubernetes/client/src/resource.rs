use std::fmt;

use url::form_urlencoded::{Serializer, byte_serialize};

/// A kind of objects, in one version of its API.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resource {
    /// The API group, such as `apps`. Empty for the core group.
    pub group: String,
    /// The version of the group, such as `v1`.
    pub version: String,
    /// The name in paths and roles, such as `deployments`.
    pub plural: String,
    /// The name in objects, such as `Deployment`.
    pub kind: String,
    /// Whether each object belongs to a namespace.
    pub is_namespaced: bool,
}

/// The objects that a list or a watch covers.
#[derive(Clone, Debug)]
pub struct Scope {
    /// Their kind.
    pub resource: Resource,
    /// Their namespace; `None` for all. Ignored for kinds without namespaces.
    pub namespace: Option<String>,
    /// As for `kubectl --selector`.
    pub label_selector: Option<String>,
    /// As for `kubectl --field-selector`.
    pub field_selector: Option<String>,
}

/// The path of a version of a group.
pub(crate) fn group_path(group: &str, version: &str) -> String {
    match group {
        "" => format!("/api/{version}"),
        _ => format!("/apis/{group}/{version}"),
    }
}

// === impl Resource ===

impl Resource {
    /// The `apiVersion` of its objects, such as `apps/v1`.
    pub fn api_version(&self) -> String {
        match self.group.as_str() {
            "" => self.version.clone(),
            group => format!("{group}/{}", self.version),
        }
    }
}

/// The name that is unique in a cluster, such as `deployments.apps`.
impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.group.as_str() {
            "" => f.write_str(&self.plural),
            group => write!(f, "{}.{group}", self.plural),
        }
    }
}

// === impl Scope ===

impl Scope {
    /// Path and query of a request, with the selectors and those `parameters` that have a value.
    pub(crate) fn path(&self, parameters: &[(&str, Option<&str>)]) -> String {
        let resource = &self.resource;
        let mut path = group_path(&resource.group, &resource.version);
        if let Some(namespace) = self.namespace.as_ref().filter(|_| resource.is_namespaced) {
            path.push_str("/namespaces/");
            path.extend(byte_serialize(namespace.as_bytes()));
        }
        let selectors = [
            ("labelSelector", self.label_selector.as_deref()),
            ("fieldSelector", self.field_selector.as_deref()),
        ];
        let all = parameters.iter().copied().chain(selectors);
        let query = Serializer::new(String::new())
            .extend_pairs(all.filter_map(|(name, value)| Some((name, value?))))
            .finish();
        format!("{path}/{}?{query}", resource.plural)
    }
}
