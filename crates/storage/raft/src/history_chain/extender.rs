use std::{sync::Arc, time::Duration};

use openraft::Raft;
use tidings_encoding::Index;
use tidings_platform::Priority;
use tidings_timeline::{
    Erasures, HistoryError, HistoryReader, Outcome, SegmentHasher, StateView, chain_end,
};
use tokio::time::{self, Instant, MissedTickBehavior};

use super::{SegmentDigest, extend, has_frame_chain};
use crate::{
    config::Clock,
    engine::type_config::TypeConfig,
    error::error_chain,
    proposing::queue::Queue,
    storage::machine::{Machine, MachineShared},
};

/// How often to look for a newly sealed segment.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Bytes that are hashed in one step, which takes a few milliseconds.
const STEP_BYTES: usize = 1 << 20;
/// Pause after a damaged line. The chain cannot continue before an operator has repaired it, or retention has removed
/// it.
const DAMAGE_PAUSE: Duration = Duration::from_secs(3600);

/// Adds sealed segments to the chain while this server is the leader. After an upgrade, it begins with the oldest
/// segment.
pub(crate) struct ChainExtender {
    pub raft: Raft<TypeConfig, Machine>,
    pub machine: Arc<MachineShared>,
    pub queue: Arc<Queue>,
    pub clock: Clock,
    /// The segment that was read last, in case that its link could not be recorded.
    pub hashed: Option<SegmentDigest>,
}

impl ChainExtender {
    pub async fn run(mut self) {
        let mut ticks = time::interval(CHECK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            while self.raft.is_leader() && self.add_segment().await {}
        }
    }

    /// Adds one segment. Returns whether it did.
    async fn add_segment(&mut self) -> bool {
        let state = self.machine.view.load_full();
        let history = self.machine.history.lock().reader();
        let next = chain_end(&state).max(state.oldest);
        // The local files of an archived segment may be gone, and the catalog has its digest.
        let archived = self.machine.tiers.catalog().find(next);
        let archived = archived.map(|segment| SegmentDigest {
            first: segment.first,
            last: segment.end.previous(),
            digest: segment.digest.to_string(),
            frames_digest: None,
        });
        let frames = archived.as_ref().map(|it| (it.first, it.last));
        let frames = frames.or_else(|| history.sealed_segment_from(next));
        let (Some(timeline), Some((first, last))) = (state.timeline, frames) else {
            return false;
        };
        // After an erasure, neither the lines nor the catalog have the original digests.
        let erased = Erasures::of(&state).recorded_segment(first, last);
        let known = erased.map(SegmentDigest::from).or(self.hashed.take());
        let segment = match known.filter(|known| (known.first, known.last) == (first, last)) {
            Some(segment) => segment,
            None => match self.digests(&state, first, last, archived).await {
                Ok(Some(segment)) => segment,
                // Retention has just removed it, or the server is stopping.
                Ok(None) | Err(HistoryError::Gap { .. }) => return false,
                Err(error) => {
                    tracing::warn!(
                        error = %error_chain(&error),
                        "cannot add a segment to the chain of digests, so `tidings verify --head` does not cover newer \
                         frames"
                    );
                    time::sleep(DAMAGE_PAUSE).await;
                    return false;
                }
            },
        };
        let proposed = match extend(&state, timeline, &segment, (self.clock)()) {
            Ok(group) => self.queue.propose(group).await.map_err(|e| error_chain(&e)),
            Err(error) => Err(error_chain(&error)),
        };
        match proposed {
            // Another server has changed the chain meanwhile, or there are too many records.
            Ok(outcomes) if outcomes.iter().any(|it| matches!(it, Outcome::Rejected(_))) => {
                tracing::debug!(?outcomes, "a link of the chain of digests was rejected");
                self.hashed = Some(segment);
                false
            }
            Ok(_) => {
                tracing::debug!(%first, %last, "segment added to the chain of digests");
                true
            }
            // Retried at the next check.
            Err(error) => {
                tracing::debug!(%error, "cannot record a link of the chain of digests yet");
                self.hashed = Some(segment);
                false
            }
        }
    }

    /// Reads a segment. If only the archive has it, its entry in the catalog can replace that.
    async fn digests(
        &self,
        state: &StateView,
        first: Index,
        last: Index,
        archived: Option<SegmentDigest>,
    ) -> Result<Option<SegmentDigest>, HistoryError> {
        let history = self.machine.tiers.reader.clone();
        let Some(archived) = archived else {
            return hash(history, first, last).await;
        };
        // A download is worth it to continue the frame chain, but not to begin one: that could read the whole archive.
        if first < history.oldest_local() && !has_frame_chain(state) {
            return Ok(Some(archived));
        }
        hash(history, first, last).await.or_else(|error| {
            tracing::warn!(
                error = %error_chain(&error),
                "cannot read an archived segment for the chain of digests; if frames up to {last} are erased, \
                 `tidings verify` checks their segments only against the erasure's record"
            );
            Ok(Some(archived))
        })
    }
}

/// Computes the digests of a segment in idle time. It also pauses as long as it works: without a processor's instructions
/// for SHA-256, the steps that find no idle time would take much of a core from publishers.
async fn hash(
    history: Arc<dyn HistoryReader>,
    first: Index,
    last: Index,
) -> Result<Option<SegmentDigest>, HistoryError> {
    let mut hasher = SegmentHasher::new(first, last).with_priority(Priority::Idle);
    loop {
        let started = Instant::now();
        let history = history.clone();
        let step = tidings_platform::spawn_blocking(move || {
            let digest = hasher.read(&*history, STEP_BYTES);
            (hasher, digest)
        });
        let Ok((continued, digest)) = step.await else {
            return Ok(None);
        };
        if let Some(digest) = digest? {
            return Ok(Some(digest.into()));
        }
        hasher = continued;
        time::sleep(started.elapsed()).await;
    }
}
