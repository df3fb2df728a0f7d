use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use openraft::{
    ChangeMembers, Instant, Raft, ReadPolicy,
    async_runtime::WatchReceiver,
    errors::{ChangeMembershipError, ClientWriteError, RaftError},
};
use tokio::{
    sync::{Mutex, MutexGuard},
    time,
};

use crate::{
    engine::type_config::{Peer, TypeConfig},
    error::{RECOVERY_HINT, error_chain},
    peers::{
        local_server::LocalServer,
        wire::message::{
            ChangeRequest, ChangeResponse, MemberListResponse, MemberProgress, MembershipResponse,
            ReadIndexResponse,
        },
    },
    storage::machine::Machine,
};

/// Time limit for one membership change: both of its steps, with a busy majority.
pub(crate) const CHANGE_WAIT_MAX: Duration = Duration::from_secs(10);
/// A server counts as reachable if it answered within this time. Covers several heartbeats.
const CONTACT_AGE_MAX: Duration = Duration::from_secs(2);
/// How long a new leader waits for the first answers of the others before it treats them as unreachable.
/// Covers several heartbeats.
const FIRST_CONTACT_WAIT_MAX: Duration = Duration::from_secs(1);
/// Time limit for a majority to confirm that this server leads.
const CONFIRM_WAIT_MAX: Duration = Duration::from_secs(3);
/// Time limit for handing leadership to another server.
const TRANSFER_WAIT_MAX: Duration = Duration::from_secs(3);
/// How long a promotion waits for the server to become a voter, before the caller must check later.
const PROMOTE_WAIT_MAX: Duration = Duration::from_secs(5);
/// A server may lack this many entries and still become the leader: it receives them during the transfer.
const TRANSFER_LAG_MAX: u64 = 1024;
/// Interval between checks of a condition.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Operations and queries that only the leader can handle, except for recording commands.
pub(crate) struct Leadership {
    pub local: Arc<LocalServer>,
    pub raft: Raft<TypeConfig, Machine>,
    /// Held during a change of the membership: a change between the two steps of another one would make it fail.
    pub membership_change: Mutex<()>,
}

/// The members at one moment, as the leader sees them.
struct LeaderView {
    voters: BTreeSet<u64>,
    peers: BTreeMap<u64, Peer>,
    /// Servers that answered recently, and this server.
    reachable: BTreeSet<u64>,
    /// Servers that have not answered since this server became the leader.
    not_contacted: BTreeSet<u64>,
    /// The last log entry that each server is known to have.
    matched: BTreeMap<u64, u64>,
    last_index: u64,
}

/// The leader holds this guard while it plans and makes one change of the membership.
pub(crate) type MembershipGuard<'a> = MutexGuard<'a, ()>;

impl Leadership {
    /// Carries out a change if this server is the leader.
    pub async fn change(&self, change: &ChangeRequest) -> ChangeResponse {
        self.wait_for_first_contact(|view| view.not_contacted.is_empty())
            .await;
        let Some(view) = self.view() else {
            return self.not_leader();
        };
        let done = match change {
            ChangeRequest::Remove { server } => self.remove(&view, server).await,
            ChangeRequest::Promote { server } => self.promote(server).await,
            ChangeRequest::Transfer { to } => self.transfer(&view, to.as_deref()).await,
        };
        done.unwrap_or_else(|changed| changed)
    }

    fn not_leader(&self) -> ChangeResponse {
        let leader = self.local.leader().filter(|&id| id != self.local.server.id);
        ChangeResponse::NotLeader { leader }
    }

    /// Returns `None` if this server is not the leader.
    fn view(&self) -> Option<LeaderView> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let (heartbeats, progress) = (metrics.heartbeat.as_ref()?, metrics.replication.as_ref()?);
        let membership = metrics.membership_config.membership();
        let is_reachable = |(&id, at): (&u64, &Option<_>)| {
            let at: &openraft::type_config::alias::SerdeInstantOf<TypeConfig> = at.as_ref()?;
            (at.elapsed() < CONTACT_AGE_MAX).then_some(id)
        };
        let reachable = heartbeats.iter().filter_map(is_reachable);
        let reachable = reachable.chain([self.local.server.id]);
        let not_contacted = heartbeats.iter().filter(|(_, at)| at.is_none());
        let matched = progress
            .iter()
            .filter_map(|(&id, last)| Some((id, last.as_ref()?.index)));
        Some(LeaderView {
            voters: membership.voter_ids().collect(),
            peers: membership
                .nodes()
                .map(|(&id, peer)| (id, peer.clone()))
                .collect(),
            reachable: reachable.collect(),
            not_contacted: not_contacted
                .map(|(&id, _)| id)
                .filter(|&id| id != self.local.server.id)
                .collect(),
            matched: matched.collect(),
            last_index: metrics.last_log_index.unwrap_or(0),
        })
    }

    /// Completes a change of voters that a former leader, or one that timed out, left after its first step.
    /// Until then, decisions need majorities of both sets of voters. Returns whether there was such a change.
    pub async fn complete_joint_membership(&self) -> Result<bool, ChangeResponse> {
        if !self.has_joint_membership() {
            return Ok(false);
        }
        let guard = self.lock_membership().await;
        // The change that was in progress may be complete now.
        if !self.has_joint_membership() {
            return Ok(false);
        }
        // An empty change completes the pending one: it moves to the newer set of voters and adds none.
        let nothing = ChangeMembers::AddVoterIds(BTreeSet::new());
        self.change_membership(&guard, nothing).await.map(|()| true)
    }

    /// Whether a change of voters is incomplete: the cluster has both the old and the new set of voters.
    fn has_joint_membership(&self) -> bool {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        membership.get_joint_config().len() > 1
    }

    /// Waits for the first answers of the other servers. A new leader has none yet, which does not mean
    /// that they are unreachable.
    async fn wait_for_first_contact(&self, enough: impl Fn(&LeaderView) -> bool) {
        let has_enough = || self.view().is_none_or(|view| enough(&view));
        wait_until(FIRST_CONTACT_WAIT_MAX, has_enough).await;
    }

    /// Whether a server answered recently. `false` if this server is not the leader.
    pub async fn is_reachable(&self, id: u64) -> bool {
        self.wait_for_first_contact(|view| !view.not_contacted.contains(&id))
            .await;
        self.view().is_some_and(|view| view.reachable.contains(&id))
    }

    /// Whether a majority of the voters answered recently. `false` if this server is not the leader.
    pub fn reaches_majority(&self) -> bool {
        self.view()
            .is_some_and(|view| self.local.is_majority(|id| view.reachable.contains(&id)))
    }

    /// Whether a server is a voter. `false` if this server is not the leader.
    pub fn is_voter(&self, id: u64) -> bool {
        self.view().is_some_and(|view| view.voters.contains(&id))
    }

    async fn remove(
        &self,
        view: &LeaderView,
        server: &str,
    ) -> Result<ChangeResponse, ChangeResponse> {
        view.find(server)?;
        // Refuse before locking: without a majority, another change holds the lock until it times out.
        view.check_majority(&view.voters, |voters, reachable| {
            format!(
                "of the voters {voters}, only {reachable} can be reached, which is no majority: bring back \
                 another one first; {RECOVERY_HINT}"
            )
        })?;
        let guard = self.lock_membership().await;
        let view = self.view().ok_or_else(|| self.not_leader())?;
        let id = view.find(server)?;
        let name = view.name(id);
        let change = if view.voters.contains(&id) {
            let mut rest = view.voters.clone();
            rest.remove(&id);
            view.check_majority(&rest, |rest, reachable| match rest {
                "" => format!("{name} is the only voter: without it, no server could lead"),
                rest => format!(
                    "without {name}, the voters would be {rest}, and only {reachable} of them can be reached, \
                     which is no majority: bring back another one first"
                ),
            })?;
            if id == self.local.server.id {
                // The next leader can remove this server.
                self.transfer(&view, None).await?;
                return Err(self.not_leader());
            }
            ChangeMembers::RemoveVoters(BTreeSet::from([id]))
        } else {
            ChangeMembers::RemoveNodes(BTreeSet::from([id]))
        };
        self.change_membership(&guard, change)
            .await
            .map_err(|changed| match changed {
                // If the caller asked the new leader, it might answer that the server does not exist, as if
                // the removal had failed.
                ChangeResponse::NotLeader { .. } => ChangeResponse::Unfinished {
                    sentence:
                        "another server became the leader and may complete it: check with `tidings \
                         server list`"
                            .to_owned(),
                },
                other => other,
            })?;
        tracing::info!(server = id, name, "server removed");
        Ok(ChangeResponse::Done)
    }

    async fn promote(&self, server: &str) -> Result<ChangeResponse, ChangeResponse> {
        let guard = self.lock_membership().await;
        let view = self.view().ok_or_else(|| self.not_leader())?;
        let id = view.find(server)?;
        let Some(peer) = view.peers.get(&id).filter(|_| !view.voters.contains(&id)) else {
            return Ok(ChangeResponse::Done);
        };
        if peer.standby {
            let peer = Peer {
                standby: false,
                ..peer.clone()
            };
            let change = ChangeMembers::SetNodes(BTreeMap::from([(id, peer)]));
            self.change_membership(&guard, change).await?;
        }
        drop(guard);
        // From here on, it becomes a voter like any other server that has caught up.
        let is_voter = || {
            let view = self.view();
            view.is_some_and(|view| view.voters.contains(&id))
        };
        match wait_until(PROMOTE_WAIT_MAX, is_voter).await {
            true => Ok(ChangeResponse::Done),
            false => Err(ChangeResponse::Unfinished {
                sentence: format!(
                    "{} is {} entries behind; it becomes a voter automatically once it has caught up",
                    view.name(id),
                    self.view().map_or(0, |view| view.lag(id)),
                ),
            }),
        }
    }

    async fn transfer(
        &self,
        view: &LeaderView,
        to: Option<&str>,
    ) -> Result<ChangeResponse, ChangeResponse> {
        let reject = |sentence| Err(ChangeResponse::Rejected { sentence });
        let to = match to {
            Some(server) => view.find(server)?,
            None => {
                let others = view.voters.intersection(&view.reachable);
                let others = others.filter(|&&id| id != self.local.server.id);
                match others.copied().min_by_key(|&id| view.lag(id)) {
                    Some(id) => id,
                    None => {
                        return reject(
                            "no other voter can be reached: no server could take over leadership"
                                .to_owned(),
                        );
                    }
                }
            }
        };
        if to == self.local.server.id {
            return Ok(ChangeResponse::Done);
        }
        let name = view.name(to);
        if !view.voters.contains(&to) {
            return reject(format!(
                "{name} is not a voter and cannot lead: promote it first"
            ));
        }
        if !view.reachable.contains(&to) {
            return reject(format!("{name} cannot be reached and cannot lead"));
        }
        if view.lag(to) > TRANSFER_LAG_MAX {
            return reject(format!(
                "{name} lacks {} entries and cannot lead yet: try again once it has caught up",
                view.lag(to)
            ));
        }
        if let Err(error) = self.raft.trigger().transfer_leader(to).await {
            return reject(format!("this server has stopped: {}", error_chain(&error)));
        }
        let leads = || {
            let leader = self.local.leader();
            leader.is_some_and(|leader| leader != self.local.server.id)
        };
        match wait_until(TRANSFER_WAIT_MAX, leads).await {
            true => {
                tracing::info!(server = to, name, "leadership transferred");
                Ok(ChangeResponse::Done)
            }
            false => Err(ChangeResponse::Unfinished {
                sentence: format!(
                    "{name} was asked to take over leadership and has not done so yet"
                ),
            }),
        }
    }

    /// Changes that are due because servers have caught up, with at most `lag_max` entries missing. Such a
    /// server becomes a voter, unless it is a standby, and takes the place of the server it replaces.
    pub fn promotions(&self, lag_max: u64) -> Vec<ChangeMembers<u64, Peer>> {
        let Some(view) = self.view() else {
            return Vec::new();
        };
        let mut changes = Vec::new();
        for (&id, peer) in &view.peers {
            let has_the_log = view.matched.contains_key(&id) && view.lag(id) <= lag_max;
            if view.voters.contains(&id) || !has_the_log {
                continue;
            }
            if let Some(old) = peer.replaces {
                let settled = Peer {
                    replaces: None,
                    ..peer.clone()
                };
                changes.push(ChangeMembers::SetNodes(BTreeMap::from([(id, settled)])));
                if view.voters.contains(&old) {
                    changes.push(ChangeMembers::RemoveVoters(BTreeSet::from([old])));
                } else if view.peers.contains_key(&old) {
                    changes.push(ChangeMembers::RemoveNodes(BTreeSet::from([old])));
                }
            }
            if !peer.standby {
                changes.push(ChangeMembers::AddVoterIds(BTreeSet::from([id])));
            }
        }
        changes
    }

    /// Members whose own reports differ from what the log has, with their new data.
    pub fn updated_peers(&self) -> BTreeMap<u64, Peer> {
        let recorded = self.local.peers();
        let mut updated_peers = BTreeMap::new();
        for (&id, peer) in &recorded {
            let (server, http) = if id == self.local.server.id {
                (self.local.server.clone(), self.local.http.clone())
            } else {
                match self.local.known_server(id) {
                    Some(known)
                        if known
                            .self_report
                            .is_some_and(|report| report.clock_ahead.is_some()) =>
                    {
                        (known.server, known.http)
                    }
                    // version 1 servers do not report their HTTP address
                    Some(known) if known.self_report.is_some() => (known.server, peer.http.clone()),
                    _ => continue,
                }
            };
            let name_is_taken = recorded
                .iter()
                .any(|(&other, peer)| other != id && peer.name == server.name);
            let new = Peer {
                // Server names must be unique.
                name: match name_is_taken {
                    true => peer.name.clone(),
                    false => server.name,
                },
                address: server.address,
                http,
                ..peer.clone()
            };
            if new != *peer {
                updated_peers.insert(id, new);
            }
        }
        updated_peers
    }

    /// Waits until no other change of the membership is in progress. Callers read the members only after locking.
    /// Otherwise they could treat a new voter as a learner, or add a removed server again.
    pub async fn lock_membership(&self) -> MembershipGuard<'_> {
        self.membership_change.lock().await
    }

    /// Changes the membership. A change of voters takes two steps.
    pub async fn change_membership(
        &self,
        _guard: &MembershipGuard<'_>,
        change: ChangeMembers<u64, Peer>,
    ) -> Result<(), ChangeResponse> {
        let changed = time::timeout(CHANGE_WAIT_MAX, self.raft.change_membership(change, false));
        match changed.await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(RaftError::APIError(ClientWriteError::ForwardToLeader(to)))) => {
                Err(ChangeResponse::NotLeader {
                    leader: to.leader_id,
                })
            }
            Ok(Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(
                ChangeMembershipError::InProgress(_),
            )))) => Err(ChangeResponse::Rejected {
                sentence:
                    "another change of the cluster's servers is in progress: try again when it \
                           is complete"
                        .to_owned(),
            }),
            Ok(Err(error)) => Err(ChangeResponse::Unfinished {
                sentence: error_chain(&error),
            }),
            Err(_) => Err(ChangeResponse::Unfinished {
                sentence: format!(
                    "no majority has confirmed it within {} s; it completes once one does",
                    CHANGE_WAIT_MAX.as_secs()
                ),
            }),
        }
    }

    /// The log index that a consistent read must wait for. A majority must confirm that this server leads.
    pub async fn read_index(&self) -> ReadIndexResponse {
        if !self.raft.is_leader() {
            let leader = self.local.leader().filter(|&id| id != self.local.server.id);
            return ReadIndexResponse::NotLeader { leader };
        }
        let read = self.raft.get_read_log_id(ReadPolicy::ReadIndex);
        match time::timeout(CONFIRM_WAIT_MAX, read).await {
            Ok(Ok((read, _))) => ReadIndexResponse::Index(Some(read.log_id().index)),
            _ => ReadIndexResponse::Unconfirmed,
        }
    }

    /// The progress of all members, if this server is the leader.
    pub fn member_list(&self) -> MemberListResponse {
        let progress = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let (contact, matched) = (metrics.heartbeat.clone(), metrics.replication.clone());
            contact.zip(matched).zip(Some(metrics.last_log_index))
        };
        let Some(((contact, matched), last_index)) = progress else {
            let leader = self.local.leader().filter(|&id| id != self.local.server.id);
            return MemberListResponse::NotLeader { leader };
        };
        let progress_of = |server: u64| {
            let contact_at = contact.get(&server).copied().flatten();
            let matched = matched.get(&server).copied().flatten();
            match server == self.local.server.id {
                true => MemberProgress {
                    server,
                    contact_ms: Some(0),
                    matched: last_index,
                },
                false => MemberProgress {
                    server,
                    contact_ms: contact_at.map(|at| at.elapsed().as_millis() as u64),
                    matched: matched.map(|last| last.index),
                },
            }
        };
        let members = self.local.members().into_keys();
        MemberListResponse::Members(members.map(progress_of).collect())
    }

    /// Whether a server belongs to the cluster, as far as this server knows.
    pub async fn membership_of(&self, id: u64) -> MembershipResponse {
        match self.read_index().await {
            // A majority confirmed this server after the request, so its member list is current.
            ReadIndexResponse::Index(_) => match self.local.peers().contains_key(&id) {
                true => MembershipResponse::Member,
                false => MembershipResponse::Removed,
            },
            ReadIndexResponse::NotLeader { .. } | ReadIndexResponse::Unconfirmed => {
                MembershipResponse::Unknown
            }
        }
    }
}

impl LeaderView {
    /// The ID of the server with this name or ID.
    fn find(&self, name_or_id: &str) -> Result<u64, ChangeResponse> {
        let reject = |sentence| Err(ChangeResponse::Rejected { sentence });
        let named = |(&id, peer): (&u64, &Peer)| (peer.name == name_or_id).then_some(id);
        let named: Vec<u64> = self.peers.iter().filter_map(named).collect();
        let numbered = name_or_id.parse().ok();
        match (
            &named[..],
            numbered.filter(|id| self.peers.contains_key(id)),
        ) {
            ([id], _) => Ok(*id),
            ([], Some(id)) => Ok(id),
            ([], None) => reject(format!(
                "the cluster has no server {name_or_id}; its servers are {}",
                self.names(self.peers.keys())
            )),
            (several, _) => reject(format!(
                "several servers are named {name_or_id}: use one of the IDs {several:?} instead"
            )),
        }
    }

    fn name(&self, id: u64) -> String {
        match self.peers.get(&id) {
            Some(peer) => peer.name.clone(),
            None => id.to_string(),
        }
    }

    fn names<'i>(&self, ids: impl IntoIterator<Item = &'i u64>) -> String {
        let names: Vec<String> = ids.into_iter().map(|&id| self.name(id)).collect();
        names.join(", ")
    }

    /// Number of log entries that a server lacks.
    fn lag(&self, id: u64) -> u64 {
        self.last_index
            .saturating_sub(self.matched.get(&id).copied().unwrap_or(0))
    }

    /// Rejects a change after which no majority of `voters` would be reachable.
    fn check_majority(
        &self,
        voters: &BTreeSet<u64>,
        sentence: impl Fn(&str, &str) -> String,
    ) -> Result<(), ChangeResponse> {
        let reachable: BTreeSet<u64> = voters.intersection(&self.reachable).copied().collect();
        match reachable.len() * 2 > voters.len() {
            true => Ok(()),
            false => Err(ChangeResponse::Rejected {
                sentence: sentence(&self.names(voters), &self.names(&reachable)),
            }),
        }
    }
}

/// Polls a condition that sends no notification. Returns whether it became true within `wait_max`.
async fn wait_until(wait_max: Duration, condition: impl Fn() -> bool) -> bool {
    let polling = async {
        while !condition() {
            time::sleep(POLL_INTERVAL).await;
        }
    };
    time::timeout(wait_max, polling).await.is_ok()
}
