//! What an event means for the question whether people must act.

use tidings_encoding::Timestamp;

use crate::object::ObjectId;
use crate::sign::{Health, Observation, Sign};

/// The state of an instance, or of a whole object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VitalState {
    /// It works.
    Works,
    /// It is not ready yet.
    Starts,
    /// It is no longer needed.
    Gone,
    /// It fails until it works or is gone.
    Fails(Sign),
    /// It has failed for a moment, and no event will tell when that is over. Only repeats matter.
    Stumbles(Sign),
    /// A batch run has failed, and gets no further attempt.
    GaveUp(Sign),
    /// A cleanup policy deleted a failed batch run right after its failure.
    Discarded,
    /// All instances work whose slots begin with this one. They may fail again, as in a crash loop.
    Recovered,
    /// The same, and their earlier failures say nothing about the next one.
    Repaired,
    /// Its shutdown is announced, so its failures do not count until it works again.
    Retired,
    /// The object was stopped on purpose, so the failures of its shutdown do not count.
    Stopped,
    /// The event changes nothing, but can have last lines.
    Unchanged,
}

/// Unlike an [`Observation`], which keeps every hint at a cause, it leaves out the failures of normal operation.
#[derive(Clone, Debug)]
pub struct Vital {
    /// The workload: for a run of a periodic job, that job.
    pub object: ObjectId,
    /// The place of an instance in the workload, which its replacement takes over. Empty for the object as a whole.
    pub slot: String,
    /// When the instance was created.
    pub started: Option<Timestamp>,
    /// When the state began, if that can be long before the event.
    pub since: Option<Timestamp>,
    /// The seconds that the working instances of the workload have needed to become ready, if that is known.
    pub start_seconds: Option<i64>,
    /// Its node.
    pub node: Option<ObjectId>,
    /// Its state.
    pub state: VitalState,
    /// Whether its failure is unlikely to heal by itself, as with an image that does not exist.
    pub is_urgent: bool,
    /// Until when its failure is expected, as during an installation.
    pub excused_until: Option<Timestamp>,
    /// Whether it leaves its health checks unanswered, which can be the fault of its node.
    pub is_unresponsive: bool,
    /// The entry of the state that shows its failure. The failure is over when that entry is gone or healthy.
    pub entry: Option<ObjectId>,
    /// The reason of its failure in the words of its system, if its sign says too little.
    pub message: String,
}

impl Vital {
    /// The state of a whole object.
    pub fn new(object: ObjectId, state: VitalState) -> Vital {
        Vital {
            object,
            slot: String::new(),
            started: None,
            since: None,
            start_seconds: None,
            node: None,
            state,
            is_urgent: false,
            excused_until: None,
            is_unresponsive: false,
            entry: None,
            message: String::new(),
        }
    }
}

impl From<Observation> for Vital {
    fn from(observation: Observation) -> Vital {
        let state = match observation.health {
            Health::Healthy => VitalState::Works,
            Health::Starting => VitalState::Starts,
            Health::Ended => VitalState::Gone,
            Health::Failing(sign) => VitalState::Fails(sign),
            Health::Failed(sign) => VitalState::Stumbles(sign),
            Health::Unknown => VitalState::Unchanged,
        };
        Vital {
            slot: observation.instance,
            started: observation.started,
            node: observation.node,
            ..Vital::new(observation.object, state)
        }
    }
}
