use crate::DEFAULT_NAMESPACE;
use crate::json::text::escaped;

/// The namespaces that a subscriber wants. Events without a namespace always match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NamespaceSet {
    /// All namespaces, including future ones.
    All,
    /// One namespace, escaped as in a frame's line.
    One(Vec<u8>),
}

impl NamespaceSet {
    /// Parses the `namespace` parameter: absent or empty means `default`, `*` means all. Like Nomad,
    /// accepts names of namespaces that do not exist.
    pub fn parse(value: Option<&str>) -> NamespaceSet {
        match value {
            None | Some("") => NamespaceSet::One(DEFAULT_NAMESPACE.as_bytes().to_vec()),
            Some("*") => NamespaceSet::All,
            Some(name) => NamespaceSet::One(escaped(name)),
        }
    }

    /// Whether events of this namespace match; the name is escaped as in a frame's line.
    pub fn contains_escaped(&self, namespace: &[u8]) -> bool {
        match self {
            NamespaceSet::All => true,
            NamespaceSet::One(name) => namespace.is_empty() || name == namespace,
        }
    }

    /// Whether events of this namespace match.
    pub fn contains(&self, namespace: &str) -> bool {
        self.contains_escaped(&escaped(namespace))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_without_namespace_match_every_set() {
        for set in [
            NamespaceSet::parse(None),
            NamespaceSet::parse(Some("a")),
            NamespaceSet::parse(Some("*")),
        ] {
            assert!(set.contains(""));
        }
        assert!(NamespaceSet::parse(None).contains("default"));
        assert!(!NamespaceSet::parse(None).contains("a"));
        assert!(!NamespaceSet::parse(Some("a")).contains("default"));
        assert!(NamespaceSet::parse(Some("*")).contains("a"));
    }
}
