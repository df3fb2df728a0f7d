use std::{sync::Arc, time::Duration};

use openraft::{ChangeMembers, Raft, ReadPolicy};
use tidings_timeline::{CommandGroup, TimelineId};
use tokio::time::{self, MissedTickBehavior};

use super::leadership::Leadership;
use crate::{
    engine::type_config::TypeConfig,
    proposing::queue::Queue,
    released::ClusterSupport,
    retention_policy::RetentionCoordinator,
    storage::machine::{Machine, MachineShared},
};

/// Interval between checks for due tasks.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// A server with at most this many missing entries counts as caught up.
const LAG_ENTRIES_MAX: u64 = 16;

/// Background tasks of the leader: create the timeline with its settings, make Ids count per namespace, complete membership changes,
/// make servers voters once they have caught up, and record new addresses.
pub(crate) struct LeaderTasks {
    pub leadership: Arc<Leadership>,
    pub raft: Raft<TypeConfig, Machine>,
    pub machine: Arc<MachineShared>,
    pub queue: Arc<Queue>,
    pub retention: Arc<RetentionCoordinator>,
    pub support: ClusterSupport,
}

impl LeaderTasks {
    pub async fn run(self) {
        let mut look = time::interval(POLL_INTERVAL);
        look.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            look.tick().await;
            if !self.raft.is_leader() {
                continue;
            }
            if self.machine.view.load().timeline.is_none() {
                // The state may still lack entries of earlier leaders.
                let read = self.raft.ensure_linearizable(ReadPolicy::ReadIndex);
                if read.await.is_err() {
                    continue;
                }
                // Before the timeline exists, so that a new one remembers no Id without its namespace.
                self.count_ids_per_namespace().await;
                // Once the timeline exists, a shorter retention has to wait.
                self.retention.reconcile(None).await;
                self.create_timeline().await;
            }
            self.count_ids_per_namespace().await;
            self.complete_joint_membership().await;
            self.promote().await;
            self.record_addresses().await;
        }
    }

    async fn create_timeline(&self) {
        if self.machine.view.load().timeline.is_some() {
            return;
        }
        let timeline = TimelineId(tidings_platform::ulid().0);
        let mut group = CommandGroup::new();
        group.create_timeline(timeline);
        if self.propose(group).await {
            tracing::info!(%timeline, "timeline created");
        }
    }

    /// Makes Ids count per namespace, once every member can apply that command.
    async fn count_ids_per_namespace(&self) {
        if let Some(group) = self.support.ids_per_namespace_command()
            && self.propose(group).await
        {
            tracing::debug!("event IDs count per namespace");
        }
    }

    /// Whether the commands were recorded.
    async fn propose(&self, group: CommandGroup) -> bool {
        self.queue.propose(group).await.is_ok()
    }

    async fn complete_joint_membership(&self) {
        match self.leadership.complete_joint_membership().await {
            Ok(true) => tracing::info!("completed an interrupted change of voters"),
            Ok(false) => {}
            Err(response) => tracing::debug!(?response, "a change of voters is still incomplete"),
        }
    }

    /// Makes servers voters once they have caught up, and lets replacements take the place of the servers
    /// that they replace.
    async fn promote(&self) {
        let guard = self.leadership.lock_membership().await;
        let changes = self.leadership.promotions(LAG_ENTRIES_MAX);
        if changes.is_empty() {
            return;
        }
        let change = ChangeMembers::Batch(changes);
        match self.leadership.change_membership(&guard, change).await {
            Ok(()) => tracing::info!("servers have caught up and take their places"),
            // Retry at the next check.
            Err(response) => tracing::debug!(?response, "cannot promote servers yet"),
        }
    }

    /// Records the new names and addresses of members in the log.
    async fn record_addresses(&self) {
        let guard = self.leadership.lock_membership().await;
        let updated_peers = self.leadership.updated_peers();
        if updated_peers.is_empty() {
            return;
        }
        match self
            .leadership
            .change_membership(&guard, ChangeMembers::SetNodes(updated_peers.clone()))
            .await
        {
            Ok(()) => tracing::info!(servers = ?updated_peers, "recorded new server addresses"),
            Err(response) => tracing::debug!(?response, "cannot record new server addresses yet"),
        }
    }
}
