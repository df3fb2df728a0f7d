//! Something that has failed for long enough to need attention.

use tidings_api_types::history::ObjectName;
use tidings_cause_rules::{ObjectId, Sign};
use tidings_encoding::{EventView, Index, Severity, Timestamp};
use tidings_history::{Explainer, MomentError, StoredEvent};

/// Times are in seconds.
pub(crate) const MINUTE: i64 = 60;
pub(crate) const HOUR: i64 = 60 * MINUTE;
pub(crate) const DAY: i64 = 24 * HOUR;

/// Maximum number of last lines, and of the characters of a line or a sentence.
pub(crate) const LINES_MAX: usize = 20;
const LINE_CHARS_MAX: usize = 300;

/// What fails.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    /// A workload, a node, a volume, or a service with too many errors.
    Object(ObjectId),
    /// The topic, namespace and key of an alert's events.
    Alert(ObjectId),
}

/// How it fails.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Sign(Sign),
    /// An alert with this name.
    Alert(String),
    /// An earlier leader has stored it, and nothing has confirmed it yet.
    Stored,
}

/// Finds an event again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EventRef {
    pub(crate) index: Index,
    /// `None` means the most severe event of the frame.
    pub(crate) id: Option<String>,
    pub(crate) topic: String,
    pub(crate) namespace: String,
}

/// Last lines, with their event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Lines {
    pub(crate) event: EventRef,
    pub(crate) lines: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    pub(crate) subject: Subject,
    pub(crate) kind: Kind,
    pub(crate) severity: Severity,
    pub(crate) since: Timestamp,
    pub(crate) ended: Option<Timestamp>,
    /// The event whose causes count.
    pub(crate) event: EventRef,
    /// The sentence of an alert or of a stored object; otherwise the words of the failing system, or empty.
    pub(crate) message: String,
    /// The nodes of the failing instances.
    pub(crate) nodes: Vec<ObjectId>,
    /// Whether it is the failure of a whole node.
    pub(crate) is_of_node: bool,
    /// Whether its instances leave their health checks unanswered.
    pub(crate) is_unresponsive: bool,
    /// Whether it matters only as a part of its node's incident.
    pub(crate) is_minor: bool,
    pub(crate) lines: Option<Lines>,
}

impl Failure {
    /// An error that still lasts.
    pub(crate) fn new(subject: Subject, kind: Kind, since: Timestamp, event: EventRef) -> Failure {
        Failure {
            subject,
            kind,
            severity: Severity::Error,
            since,
            ended: None,
            event,
            message: String::new(),
            nodes: Vec::new(),
            is_of_node: false,
            is_unresponsive: false,
            is_minor: false,
            lines: None,
        }
    }

    /// The topic, namespace and key of its object or alert.
    pub(crate) fn id(&self) -> &ObjectId {
        let (Subject::Object(id) | Subject::Alert(id)) = &self.subject;
        id
    }

    /// The only node of its instances, if they do not respond.
    pub(crate) fn suspected_node(&self) -> Option<&ObjectId> {
        match &self.nodes[..] {
            [node] if self.is_unresponsive => Some(node),
            _ => None,
        }
    }

    pub(crate) fn is_alert(&self) -> bool {
        matches!(self.subject, Subject::Alert(_))
    }
}

impl EventRef {
    pub(crate) fn of(event: &EventView<'_>) -> EventRef {
        EventRef {
            index: event.index(),
            id: Some(event.id().into_owned()),
            topic: event.topic().into_owned(),
            namespace: event.namespace().into_owned(),
        }
    }

    /// An event of an object, of which only the index is known.
    pub(crate) fn at(index: Index, object: &ObjectName) -> EventRef {
        EventRef {
            index,
            id: None,
            topic: object.topic.clone(),
            namespace: object.namespace.clone(),
        }
    }

    /// `None` if the history has lost it, or the explainer's caller may not read it.
    pub(crate) fn read(
        &self,
        explainer: &Explainer<'_>,
    ) -> Result<Option<StoredEvent>, MomentError> {
        match explainer.find_event(self.index, self.id.as_deref()) {
            Err(MomentError::TooShort { .. } | MomentError::TimeLimit) => Ok(None),
            result => result,
        }
    }
}

pub(crate) fn id_of(name: &ObjectName) -> ObjectId {
    ObjectId::new(&name.topic, &name.namespace, &name.key)
}

/// The beginning of a long line.
pub(crate) fn cut(line: &str) -> String {
    match line.char_indices().nth(LINE_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line.to_owned(),
    }
}
