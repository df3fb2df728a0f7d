use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

/// Number of changes of one kind that a watch can be behind. Older ones are compacted.
const LOG_CHANGES_MAX: usize = 100_000;

/// The objects of a [`ScriptedServer`](crate::ScriptedServer), and its faults.
#[derive(Debug)]
pub struct Cluster {
    /// Whether lists have the Events. Without them, the server's memory stays flat.
    pub keeps_events: bool,
    /// The most objects that a page has, whatever the client asks for.
    pub page_objects_max: usize,
    /// Whether each list fails after its first page, because its token has expired.
    pub truncates_lists: bool,
    /// If set, the next request for a further page of a list is rejected with this `Retry-After`, in seconds.
    pub throttles_page: Option<u64>,
    /// The only namespace that the client may read, as with a Role.
    pub only_namespace: Option<String>,
    /// The kinds that the client may not read.
    pub forbidden_kinds: BTreeSet<String>,
    /// Only the next request for each of these kinds is forbidden.
    pub kinds_forbidden_once: BTreeSet<String>,
    /// The kinds whose definition is not installed.
    pub missing_kinds: BTreeSet<String>,
    /// Whether new watches send nothing and do not end.
    pub silences_watches: bool,
    /// The kind of each list that a client has started, except those for one object.
    pub started_lists: Vec<String>,
    /// The logs of containers by `pod/container`, or by `pod/container/previous`. Its kind in `forbidden_kinds` is
    /// `pods/log`.
    pub logs: BTreeMap<String, String>,
    /// Whether requests for logs get no body while this is set.
    pub delays_logs: bool,
    /// The key in `logs` of each request for a log.
    pub requested_logs: Vec<String>,
    /// The `apiVersion` of each list of resources that a client has read.
    pub searched_groups: Vec<String>,
    pub(crate) uid: u64,
    pub(crate) revision: u64,
    /// Open watches end when the first changes, and fall silent when the second does.
    pub(crate) closings: u64,
    pub(crate) stalls: u64,
    pub(crate) kinds: BTreeMap<String, Store>,
    /// The version and the remaining objects of each unfinished list, by its token.
    pub(crate) lists: BTreeMap<u64, (u64, VecDeque<Object>)>,
    pub(crate) list_tokens: u64,
    /// The kind of each open watch, and the revision that it has sent.
    pub(crate) watches: Vec<(&'static str, Weak<AtomicU64>)>,
    /// Watches cannot start before this revision.
    compacted: u64,
}

/// The objects of one kind.
#[derive(Debug, Default)]
pub(crate) struct Store {
    /// By `namespace/name`, as in etcd.
    pub(crate) objects: BTreeMap<String, Object>,
    pub(crate) log: VecDeque<Change>,
    /// The newest revision that the log has dropped.
    dropped: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Object {
    pub(crate) namespace: Arc<str>,
    pub(crate) revision: u64,
    /// Its JSON, with `$VERSION` for its version.
    pub(crate) text: Arc<str>,
    /// Each as `name=value`.
    pub(crate) labels: Arc<[String]>,
}

/// The objects before and after a change. With neither, the watch sends `line`.
#[derive(Debug)]
pub(crate) struct Change {
    pub(crate) revision: u64,
    pub(crate) before: Option<Object>,
    pub(crate) after: Option<Object>,
    pub(crate) line: String,
}

impl Default for Cluster {
    fn default() -> Cluster {
        Cluster {
            keeps_events: true,
            page_objects_max: usize::MAX,
            truncates_lists: false,
            throttles_page: None,
            only_namespace: None,
            forbidden_kinds: BTreeSet::new(),
            kinds_forbidden_once: BTreeSet::new(),
            missing_kinds: BTreeSet::new(),
            silences_watches: false,
            started_lists: Vec::new(),
            logs: BTreeMap::new(),
            delays_logs: false,
            requested_logs: Vec::new(),
            searched_groups: Vec::new(),
            uid: 1,
            revision: 1,
            closings: 0,
            stalls: 0,
            kinds: BTreeMap::new(),
            lists: BTreeMap::new(),
            list_tokens: 0,
            watches: Vec::new(),
            compacted: 0,
        }
    }
}

impl Cluster {
    pub(crate) fn put(
        &mut self,
        kind: &str,
        namespace: &str,
        name: &str,
        text: &str,
        labels: Vec<String>,
    ) {
        let object = Object {
            namespace: namespace.into(),
            revision: self.revision + 1,
            text: text.into(),
            labels: labels.into(),
        };
        let is_kept = self.keeps_events || kind != "Event";
        let objects = &mut self.store(kind).objects;
        let before = is_kept.then(|| objects.insert(format!("{namespace}/{name}"), object.clone()));
        self.log(kind, before.flatten(), Some(object), String::new());
    }

    pub(crate) fn delete(&mut self, kind: &str, namespace: &str, name: &str) {
        let before = self
            .store(kind)
            .objects
            .remove(&format!("{namespace}/{name}"));
        assert!(before.is_some(), "there is no {kind} {namespace}/{name}");
        self.log(kind, before, None, String::new());
    }

    /// Lets the watches of a kind send this line. `$VERSION` in it is replaced.
    pub fn send_line(&mut self, kind: &str, line: &str) {
        self.log(kind, None, None, line.to_owned());
    }

    /// Expires all positions except the newest, and ends the watches.
    pub fn compact(&mut self) {
        self.compacted = self.revision;
        self.kinds.values_mut().for_each(|store| store.log.clear());
        self.closings += 1;
    }

    /// Ends the watches.
    pub fn close_watches(&mut self) {
        self.closings += 1;
    }

    /// Lets the open watches send nothing more, without ending them.
    pub fn stall(&mut self) {
        self.stalls += 1;
    }

    /// The version of the latest change.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns to an earlier version, as a restore of etcd does. Objects that have changed since then are lost.
    pub fn restore(&mut self, revision: u64) {
        for store in self.kinds.values_mut() {
            store
                .objects
                .retain(|_, object| object.revision <= revision);
        }
        self.revision = revision;
        self.compact();
    }

    /// Replaces the cluster by one with another identity and no objects.
    pub fn recreate(&mut self) {
        self.uid += 1;
        self.kinds.clear();
        self.restore(1);
    }

    /// The most changes that an open watch has not sent yet.
    pub fn unsent_changes(&self) -> usize {
        let unsent = |(kind, sent): &(&str, Weak<AtomicU64>)| {
            let (log, sent) = (
                &self.kinds.get(*kind)?.log,
                sent.upgrade()?.load(Ordering::Relaxed),
            );
            Some(log.len() - log.partition_point(|change| change.revision <= sent))
        };
        self.watches.iter().filter_map(unsent).max().unwrap_or(0)
    }

    /// Whether a watch can no longer continue after this revision.
    pub(crate) fn is_expired(&self, kind: &str, revision: u64) -> bool {
        revision < self.compacted
            || self
                .kinds
                .get(kind)
                .is_some_and(|store| revision < store.dropped)
    }

    fn store(&mut self, kind: &str) -> &mut Store {
        self.kinds.entry(kind.to_owned()).or_default()
    }

    fn log(&mut self, kind: &str, before: Option<Object>, after: Option<Object>, line: String) {
        self.revision += 1;
        let revision = self.revision;
        let store = self.store(kind);
        store.log.push_back(Change {
            revision,
            before,
            after,
            line,
        });
        if store.log.len() > LOG_CHANGES_MAX {
            store.dropped = store.log.pop_front().map_or(0, |change| change.revision);
        }
    }
}

impl Object {
    /// `labels` is a selector such as `a=b,c=d`.
    pub(crate) fn is_selected(&self, namespace: Option<&str>, labels: &str) -> bool {
        namespace.is_none_or(|it| it == &*self.namespace)
            && labels
                .split_terminator(',')
                .all(|label| self.labels.iter().any(|it| it == label))
    }
}

/// Appends a text with this revision in place of `$VERSION`.
pub(crate) fn push_with_version(text: &str, revision: u64, out: &mut String) {
    match text.split_once("$VERSION") {
        Some((start, end)) => out.extend([start, &revision.to_string(), end]),
        None => out.push_str(text),
    }
}
