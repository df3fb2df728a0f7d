//! Notices the custom kinds that own Pods, directly or through other objects.

use std::collections::BTreeSet;

use tidings_kubernetes_kinds::{Kinds, Role, group_of};
use tokio::sync::watch;

use crate::payload::json::Json;

/// Maximum number of such kinds. A cluster with very many operators has some dozens.
const OWNER_KINDS_MAX: usize = 100;

/// The topics of those kinds. The search for kinds follows them.
pub(super) struct OwnerKinds(watch::Sender<BTreeSet<String>>);

impl OwnerKinds {
    /// Begins with the kinds that earlier followers have noticed.
    pub(super) fn new(topics: BTreeSet<String>) -> OwnerKinds {
        OwnerKinds(watch::Sender::new(topics))
    }

    pub(super) fn subscribe(&self) -> watch::Receiver<BTreeSet<String>> {
        self.0.subscribe()
    }

    /// Notes the owners in the payload of an object.
    pub(super) fn notice(&self, topic: &str, payload: &str) {
        let kinds = Kinds::built_in();
        if !kinds.of(topic).role.is_workload() && !self.0.borrow().contains(topic) {
            return;
        }
        for owner in Json(payload).split_at_object().0.get("Owners").items() {
            let topic = owner.get("Topic").text();
            // The runs of a pipeline are many and large, and their failures need no incident.
            if group_of(&topic).is_some() && kinds.of(&topic).role != Role::Run {
                self.0.send_if_modified(|known| {
                    known.len() < OWNER_KINDS_MAX && known.insert(topic.into_owned())
                });
            }
        }
    }

    /// Adds the kinds to those of the cursor. Returns whether any was missing there.
    pub(super) fn save_in(&self, saved: &mut BTreeSet<String>) -> bool {
        let known = self.0.borrow();
        let is_outdated = known.len() != saved.len();
        if is_outdated {
            saved.clone_from(&known);
        }
        is_outdated
    }
}
