//! What an event says about the health of an object.

use tidings_encoding::Timestamp;

use crate::object::ObjectId;

/// A kind of symptom. The specific ones come first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Sign {
    /// A node, a brick or a server has failed.
    Down,
    /// An instance is lost with its node.
    NodeLost,
    /// An instance had to make room for another.
    Preempted,
    /// An instance was removed from its node.
    Evicted,
    /// An instance cannot be created.
    CreationRefused,
    /// An instance fits on no node.
    Unschedulable,
    /// An image or an artifact cannot be fetched.
    ImagePull,
    /// Something that an instance refers to does not exist.
    MissingReference,
    /// A volume does not work.
    StorageFailure,
    /// A process was killed for its memory.
    OutOfMemory,
    /// A process cannot be started.
    StartFailure,
    /// A deployment tool or an operator reports a failure.
    ReleaseFailure,
    /// An autoscaler is at its maximum.
    AtMaximum,
    /// A process exits.
    Crash,
    /// A health check fails.
    ProbeFailure,
    /// An instance does not become ready.
    NotReady,
    /// An instance does not end, so it gets no successor.
    Terminating,
    /// No instance is left.
    Unavailable,
    /// A rollout makes no progress.
    RolloutStuck,
    /// Requests are slow.
    Latency,
    /// Requests fail.
    Errors,
}

/// The health of an instance, or of a whole object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// It works.
    Healthy,
    /// It is not ready. That is a symptom if it lasts.
    Starting,
    /// It has ended, or is being stopped.
    Ended,
    /// It fails until a later event says otherwise.
    Failing(Sign),
    /// It has failed at this moment.
    Failed(Sign),
    /// The event has only a text about it, such as its last lines.
    Unknown,
}

/// What an event says about the health of an object.
#[derive(Clone, Debug)]
pub struct Observation {
    /// The object that people think of: for a Pod, its workload.
    pub object: ObjectId,
    /// The Pod, allocation or brick; empty for the object as a whole.
    pub instance: String,
    /// When the instance was created.
    pub started: Option<Timestamp>,
    /// Its node.
    pub node: Option<ObjectId>,
    /// Its health.
    pub health: Health,
    /// Messages and last lines that can name the cause.
    pub text: String,
}

impl Observation {
    /// An observation of the whole object.
    pub fn new(object: ObjectId, health: Health, text: &str) -> Observation {
        Observation {
            object,
            instance: String::new(),
            started: None,
            node: None,
            health,
            text: text.to_owned(),
        }
    }
}

/// Whether a text has one of these parts.
pub fn has_any(text: &str, parts: &[&str]) -> bool {
    parts.iter().any(|it| text.contains(it))
}

/// Whether a text has `word`, and not only as a part of a longer name.
pub fn has_word(text: &str, word: &str) -> bool {
    let is_of_name = |it: char| it.is_alphanumeric() || matches!(it, '-' | '_');
    !word.is_empty()
        && text.match_indices(word).any(|(at, _)| {
            !text[..at].ends_with(is_of_name) && !text[at + word.len()..].starts_with(is_of_name)
        })
}
