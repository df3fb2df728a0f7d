use std::collections::BTreeSet;
use std::sync::Arc;

use ring::rand::{SystemRandom, generate};
use serde::{Deserialize, Serialize};
use tidings_encoding::Timestamp;
use tidings_source::{GapReason, Model, Part};

use crate::kind::ObjectKind;
use crate::payload::edit::EDIT_FIELDS;
use crate::position::{Position, Progress};

/// The data of Kubernetes. The version of an object is the digest of its stored fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Kubernetes;

impl Model for Kubernetes {
    const NAME: &'static str = "Kubernetes";
    const ID: &'static str = "kubernetes";
    /// One full proposal; another waits in the channel from the watches. A list arrives faster than it is stored, so it
    /// would fill any queue.
    const QUEUE_BYTES_MAX: usize = 1 << 20;
    const EVENT_FIELDS: &'static [&'static str] = &EDIT_FIELDS;

    type Version = String;
    type Kind = ObjectKind;
    /// The new position of a watch. `None` removes it.
    type Position = (Arc<Part>, Option<Position>);
    type Progress = Progress;
    type Notes = Notes;

    fn gap_message(reason: GapReason) -> Option<&'static str> {
        Some(match reason {
            GapReason::SnapshotRestored => {
                "Kubernetes returned to an earlier resource version, because etcd was restored or the cluster was recreated."
            }
            GapReason::PermissionDenied => {
                "tidings was not allowed to watch, and Kubernetes no longer has the changes of that time."
            }
            _ => return None,
        })
    }
}

/// Further fields of the cursor. Stored: only add fields.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Notes {
    /// The UID of the namespace `kube-system`, once it was readable.
    pub(crate) cluster_uid: Option<String>,
    /// After a restore of etcd: the time until which Events were stored before it.
    pub(crate) events_stored_until: Option<Timestamp>,
    /// The key of the digests that replace hidden values. Readers of the timeline do not have it, so they cannot test
    /// guesses of a value.
    pub(crate) values_key: [u8; 16],
    /// Whether `defaults` in `kinds` includes the related kinds. The cursor of an earlier version lacks this field, so an
    /// upgrade adds no kinds.
    #[serde(default)]
    pub(crate) defaults_have_related: bool,
    /// The same for the custom kinds.
    #[serde(default)]
    pub(crate) defaults_have_custom: bool,
    /// The topics of the custom kinds that were seen to own Pods.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) owner_kinds: BTreeSet<String>,
}

impl Default for Notes {
    fn default() -> Notes {
        let key = generate(&SystemRandom::new()).expect("the system provides random bytes");
        Notes {
            cluster_uid: None,
            events_stored_until: None,
            values_key: key.expose(),
            defaults_have_related: true,
            defaults_have_custom: true,
            owner_kinds: BTreeSet::new(),
        }
    }
}
