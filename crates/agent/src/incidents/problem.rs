//! Why the incidents in the state are not current.

use serde::{Deserialize, Serialize};
use tidings_timeline::{
    CommandGroup, INCIDENT_TRACKING_RECORD, RecordChange, StateView, Unsupported,
};

/// A reason why incidents are not tracked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Problem {
    /// The cause and the remedy. Every caller may read it.
    pub(super) message: String,
    /// Names of servers, or an error. Only the status and the log have it.
    pub(super) detail: Option<String>,
}

/// The record through which the leader tells all servers whether it tracks incidents. A stored format.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct TrackingRecord {
    pub(super) problem: Option<Problem>,
}

impl Problem {
    fn new(message: &str) -> Problem {
        Problem {
            message: message.to_owned(),
            detail: None,
        }
    }

    pub(super) fn switched_off() -> Problem {
        Problem::new("tracking is switched off: set timeline.track_incidents = true on all servers")
    }

    pub(super) fn demo_incomplete() -> Problem {
        Problem::new("the demo is still storing or indexing its day: wait a few seconds")
    }

    pub(super) fn no_leader() -> Problem {
        Problem::new("the cluster has no leader: start a majority of its servers")
    }

    pub(super) fn not_begun() -> Problem {
        Problem::new(
            "the leader has not begun to track incidents: if this lasts, run `tidings status` on the leader",
        )
    }

    pub(super) fn stalled() -> Problem {
        Problem::new(
            "the leader's search for failures does not finish: check its disk, its processor and the archive",
        )
    }

    pub(super) fn behind() -> Problem {
        Problem::new(
            "events arrive faster than the leader examines them, so only alerts and error rates open incidents, and none gets a cause or ends: wait until the storm is over, or publish less",
        )
    }

    pub(super) fn failing(error: String) -> Problem {
        Problem {
            detail: Some(error),
            ..Problem::new(
                "the leader cannot update the incidents: `tidings status` shows the error",
            )
        }
    }

    pub(super) fn unsupported(reason: Unsupported) -> Problem {
        let upgrade = "not all servers are known to have a version with incidents: upgrade them, or start those that are down";
        match reason {
            Unsupported::DowngradeAllowed => Problem::new(
                "timeline.allow_downgrade is set, and earlier versions cannot protect incidents: remove it from all servers",
            ),
            Unsupported::Servers(names) => Problem {
                detail: Some(names.join(", ")),
                ..Problem::new(upgrade)
            },
            Unsupported::Unconfirmed => Problem::new(upgrade),
        }
    }

    /// The message with its detail.
    pub(super) fn full_text(&self) -> String {
        match &self.detail {
            Some(detail) => format!("{} ({detail})", self.message),
            None => self.message.clone(),
        }
    }
}

impl TrackingRecord {
    /// `None` until a leader has begun to track incidents.
    pub(super) fn of(state: &StateView) -> Option<TrackingRecord> {
        let record = state.record(INCIDENT_TRACKING_RECORD)?;
        Some(serde_json::from_slice(&record.value).unwrap_or_default())
    }

    /// The command that stores it.
    pub(super) fn command(&self) -> Result<CommandGroup, String> {
        let value = serde_json::to_vec(self).map_err(|error| error.to_string())?;
        let change = RecordChange {
            name: INCIDENT_TRACKING_RECORD,
            cas: None,
        };
        let mut group = CommandGroup::new();
        let added = group.change_record(change, Some(&value));
        added.map(|()| group).map_err(|error| error.to_string())
    }
}
