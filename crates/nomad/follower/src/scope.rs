use crate::ObjectKind;

/// The followed part of a Nomad cluster, and its namespaces on the timeline.
///
/// If only one cluster is followed, its namespaces keep their names. With several clusters or regions, their names are
/// prefixes: `berlin/default`, and `berlin` for objects without a namespace. Nomad's namespaces cannot contain `/`, so
/// the namespaces of two clusters never collide.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scope {
    /// Name of the cluster, of the region, or `cluster/region`. Empty if namespaces have no prefix.
    pub name: String,
    /// The followed namespace in Nomad. `*`: all.
    pub namespace: String,
}

impl Default for Scope {
    fn default() -> Scope {
        Scope {
            name: String::new(),
            namespace: "*".to_owned(),
        }
    }
}

impl Scope {
    /// Converts a namespace of Nomad to its name on the timeline.
    pub fn timeline_namespace(&self, namespace: &str) -> String {
        match (self.name.as_str(), namespace) {
            ("", _) => namespace.to_owned(),
            (name, "") => name.to_owned(),
            (name, _) => format!("{name}/{namespace}"),
        }
    }

    /// Converts a namespace of the timeline to that in Nomad, for an object of this kind. `None` if the object does not
    /// belong to this scope.
    pub fn nomad_namespace<'a>(&self, kind: &ObjectKind, name: &'a str) -> Option<&'a str> {
        if !kind.is_namespaced {
            return (name == self.name).then_some("");
        }
        let namespace = match self.name.as_str() {
            "" => name,
            prefix => name.strip_prefix(prefix)?.strip_prefix('/')?,
        };
        let is_followed = self.namespace == "*" || self.namespace == namespace;
        (is_followed && !namespace.contains('/')).then_some(namespace)
    }

    /// Name of the record with the cursor. Stored: never change it.
    pub(crate) fn cursor_record(&self) -> String {
        match self.name.as_str() {
            "" => "nomad/cursor".to_owned(),
            name => format!("nomad/cursor/{name}"),
        }
    }

    /// Name of the record with the namespaces and topics of the streams. Stored: never change it.
    pub(crate) fn coverage_record(&self) -> String {
        format!("nomad/coverage/{}", self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::OBJECT_KINDS;

    fn kind(topic: &str) -> &'static ObjectKind {
        OBJECT_KINDS
            .iter()
            .find(|kind| kind.topic == topic)
            .unwrap()
    }

    #[test]
    fn timeline_namespace_belongs_to_one_cluster() {
        let scope = |name: &str, namespace: &str| Scope {
            name: name.to_owned(),
            namespace: namespace.to_owned(),
        };
        let (job, node) = (kind("Job"), kind("Node"));
        let all = [
            scope("", "*"),
            scope("eu", "*"),
            scope("eu-west", "*"),
            scope("b/eu", "*"),
        ];
        for scope in &all {
            for (kind, namespace) in [(job, "default"), (job, "eu"), (node, "")] {
                let name = scope.timeline_namespace(namespace);
                for other in &all {
                    let expected = (other == scope).then_some(namespace);
                    assert_eq!(
                        other.nomad_namespace(kind, &name),
                        expected,
                        "{other:?} {name}"
                    );
                }
            }
        }
        assert_eq!(scope("", "team").nomad_namespace(job, "default"), None);
        assert_eq!(scope("", "team").nomad_namespace(node, ""), Some(""));
    }
}
