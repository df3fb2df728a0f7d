//! How servers that do not know each other form a cluster.
//!
//! ```text
//!            ┌────────── all servers greet each other ────────────┐
//! Fresh ─────┤ as many fresh servers as expected, and all of them │──▶ all vote ──▶ initialize
//!            │ see the same ones: the one with the smallest ID    │    for it
//!            │ asks the others for their votes                    │
//!            └ a server is a member already ──▶ Join ──▶ learner ─┴──▶ voter, once caught up
//! ```
//!
//! **Invariant:** the servers never form two clusters. A fresh server votes for one candidate, for one set
//! of servers, and only if it sees exactly that set itself. A candidate with the votes of the whole set
//! starts the cluster. These votes are separate from Raft's. A vote is on disk before it is sent, and
//! permanent: the candidate may have started the cluster and failed before any other server noticed. It can
//! only move to another candidate if the first one votes for that candidate too, and so cannot have started
//! a cluster.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures_util::future::join_all;
use openraft::{ChangeMembers, Raft};
use parking_lot::Mutex;
use tidings_platform::spawn_blocking;
use tokio::{sync::Mutex as AsyncMutex, time};

use super::{clocks, leadership::Leadership, outage_log::OutageLog};
use crate::{
    data_dir::identity,
    engine::type_config::{Peer, TypeConfig},
    error::{OpenError, RECOVERY_HINT, error_chain},
    peers::{
        connection::{CallError, Connection},
        local_server::LocalServer,
        wire::message::{
            ChangeResponse, FormationVoteRequest, FormationVoteRequestExtension,
            FormationVoteResponse, Greeting, Hello, JoinRequest, JoinResponse, Rejection,
            RejectionReason, Stage, encode, kind,
        },
    },
    storage::machine::Machine,
};

/// Interval between greetings while this server is not in a cluster, and afterwards. Members only greet each
/// other to exchange new addresses and to compare clocks.
const GREETING_INTERVAL: Duration = Duration::from_millis(200);
const GREETING_INTERVAL_MEMBER: Duration = Duration::from_secs(5);
/// Time limit for the response to a request.
const ANSWER_WAIT_MAX: Duration = Duration::from_secs(3);
/// Time limit for the leader to add a server as a learner.
const ADMISSION_WAIT_MAX: Duration = Duration::from_secs(10);

/// Forms a cluster with other servers, joins one, and admits other servers to it.
pub(crate) struct Formation {
    local: Arc<LocalServer>,
    data_dir: PathBuf,
    /// The candidate that this server has voted for. Locked while this server asks others for their votes.
    vote: AsyncMutex<Option<u64>>,
    /// The last logged rejection for each address, so that each is logged only once.
    logged_rejections: Mutex<BTreeMap<String, String>>,
    /// Whether this server has been a member. If so, it does not join again.
    was_member: AtomicBool,
    /// Members whose clocks were too far off at the last greeting.
    drifted: Mutex<BTreeSet<u64>>,
    outages: OutageLog,
}

/// A server that answered a greeting, and the connection to it.
struct GreetedServer {
    greeting: Greeting,
    connection: Connection,
}

impl GreetedServer {
    /// Asks a fresh server to vote for this one.
    async fn request_vote(
        &self,
        form: &FormationVoteRequest,
        extension: &FormationVoteRequestExtension,
    ) -> bool {
        let requested = async {
            let body = encode(form).map_err(CallError::not_sent)?;
            let extension = encode(extension).map_err(CallError::not_sent)?;
            let response = self
                .connection
                .send(kind::FORMATION_VOTE, vec![body, extension])
                .await?;
            let response: Result<FormationVoteResponse, CallError> = response
                .receive(kind::FORMATION_VOTE_RESPONSE, ANSWER_WAIT_MAX)
                .await;
            response
        };
        requested.await.is_ok_and(|response| response.agreed)
    }

    fn hello(&self) -> &Hello {
        &self.greeting.hello
    }
}

/// The log's record of a server, made from its greeting.
fn peer_from_greeting(greeting: &Greeting) -> Peer {
    let (server, extension) = (&greeting.hello.server, &greeting.extension);
    Peer {
        name: server.name.clone(),
        address: server.address.clone(),
        http: extension.http.clone(),
        standby: extension.standby,
        replaces: extension.replaces,
    }
}

/// Whether a server that has voted for `current_vote` may now vote for `to`, which has the votes of the
/// servers in `agreed`.
fn may_vote_for(current_vote: Option<u64>, own: u64, to: u64, agreed: &[u64]) -> bool {
    // No other server can have used a vote that this server cast for itself.
    current_vote.is_none_or(|current_vote| {
        current_vote == to || current_vote == own || agreed.contains(&current_vote)
    })
}

impl Formation {
    /// Reads the vote cast before a restart.
    pub fn new(local: Arc<LocalServer>, data_dir: PathBuf) -> Result<Formation, OpenError> {
        Ok(Formation {
            vote: AsyncMutex::new(identity::stored_formation_vote(&data_dir)?),
            was_member: AtomicBool::new(identity::was_member(&data_dir)?),
            local,
            data_dir,
            logged_rejections: Mutex::default(),
            drifted: Mutex::default(),
            outages: OutageLog::default(),
        })
    }

    /// Whether this server has ever belonged to the cluster.
    pub fn was_member(&self) -> bool {
        self.was_member.load(Ordering::Relaxed)
    }

    /// Votes for `from`, if this server sees the same servers and has not voted for another candidate.
    pub async fn vote_for(
        &self,
        from: u64,
        form: &FormationVoteRequest,
        extension: &FormationVoteRequestExtension,
    ) -> bool {
        let servers: BTreeSet<u64> = form.servers.iter().copied().collect();
        let sees_them = self.local.stage() == Stage::Fresh && servers == self.local.fresh_servers();
        if !sees_them || !servers.contains(&from) || self.local.standby {
            return false;
        }
        // While this server asks for votes, it casts none for others.
        let Ok(mut vote) = self.vote.try_lock() else {
            return false;
        };
        if !may_vote_for(*vote, self.local.server.id, from, &extension.agreed) {
            let candidate = vote.unwrap_or_default();
            self.log_rejection_once(
                &format!("vote for {candidate}"),
                &Rejection {
                    reason: RejectionReason::Unexpected,
                    sentence: format!(
                        "this server has voted to form a cluster with server {candidate}, which cannot be \
                         reached: start that server; if it is lost, restart all of these servers with \
                         empty data directories"
                    ),
                },
            );
            return false;
        }
        self.record_vote(&mut vote, from).await
    }

    /// Writes the vote to disk. Returns `false` if that fails.
    async fn record_vote(&self, vote: &mut Option<u64>, to: u64) -> bool {
        if *vote == Some(to) {
            return true;
        }
        let data_dir = self.data_dir.clone();
        let written = spawn_blocking(move || identity::record_formation_vote(&data_dir, to)).await;
        match written {
            Ok(Ok(())) => {
                *vote = Some(to);
                true
            }
            Ok(Err(error)) => {
                tracing::warn!(error = %error_chain(&error), "cannot record the vote to form a cluster");
                false
            }
            Err(_) => false,
        }
    }

    /// Adds a server to the cluster, if this one is the leader.
    pub async fn admit_server(
        &self,
        leadership: &Leadership,
        greeting: &Greeting,
    ) -> Result<JoinResponse, Rejection> {
        let server = &greeting.hello.server;
        let members = self.local.members();
        let leader = self.local.leader();
        if !leadership.raft.is_leader() {
            let leader = leader.and_then(|id| self.local.others().remove(&id));
            return Ok(JoinResponse::NotLeader { leader });
        }
        if members.contains_key(&server.id) {
            return Ok(JoinResponse::Done);
        }
        let guard = leadership.lock_membership().await;
        // The leader may have admitted this server while this request waited for the lock.
        if self.local.peers().contains_key(&server.id) {
            return Ok(JoinResponse::Done);
        }
        let change = self.plan_admission(leadership, greeting).await?;
        match leadership.change_membership(&guard, change).await {
            Ok(()) => {
                let (server, name) = (server.id, &server.name);
                tracing::info!(server, name, "a server joined");
                Ok(JoinResponse::Done)
            }
            Err(ChangeResponse::NotLeader { leader }) => {
                let leader = leader.and_then(|id| self.local.others().remove(&id));
                Ok(JoinResponse::NotLeader { leader })
            }
            Err(_) => Ok(JoinResponse::Busy),
        }
    }

    /// The membership change that adds a server, or why the server must not join.
    async fn plan_admission(
        &self,
        leadership: &Leadership,
        greeting: &Greeting,
    ) -> Result<ChangeMembers<u64, Peer>, Rejection> {
        let reject = |reason, sentence| Err(Rejection { reason, sentence });
        let (server, extension) = (&greeting.hello.server, &greeting.extension);
        let ahead = self.local.clock_ahead(server.id);
        if let Some(skew) =
            ahead.and_then(|ahead| clocks::describe_skew(ahead, self.clock_skew_max()))
        {
            return reject(
                RejectionReason::ClockSkew,
                format!(
                    "the clock of {} is {skew} that of the leader, {}: {}; then it joins automatically",
                    server.name,
                    self.local.server.name,
                    clocks::SYNC_HINT,
                ),
            );
        }
        let peers = self.local.peers();
        let replaced = extension.replaces.filter(|old| peers.contains_key(old));
        let same_name = |(id, peer): &(&u64, &Peer)| {
            let is_replaced = |old: u64| {
                **id == old
                    || peers
                        .get(&old)
                        .is_some_and(|old| old.replaces == Some(**id))
            };
            peer.name == server.name && !replaced.is_some_and(is_replaced)
        };
        if let Some((id, other)) = peers.iter().find(same_name) {
            // A new leader has not heard from the others yet.
            if !leadership.is_reachable(*id).await && !leadership.reaches_majority() {
                return reject(
                    RejectionReason::NameTaken,
                    format!(
                        "the cluster already has a server named {}, and cannot replace it while a majority \
                         of its servers does not respond: start those servers; {RECOVERY_HINT}",
                        other.name
                    ),
                );
            }
            return reject(
                RejectionReason::NameTaken,
                format!(
                    "the cluster already has a server named {0}, with ID {id} at {1}. If this is the same \
                     server without its data, run `tidings server remove {0}` on another server, and it \
                     joins as a new server. If it is a different server, start it under another name. \
                     (To repair a server with damaged data, use `tidings rebuild`, which keeps its place \
                     in the cluster.)",
                    other.name, other.address
                ),
            );
        }
        let Some(old) = replaced else {
            let peer = Peer {
                replaces: None,
                ..peer_from_greeting(greeting)
            };
            return Ok(ChangeMembers::AddNodes(BTreeMap::from([(server.id, peer)])));
        };
        if leadership.is_reachable(old).await {
            return reject(
                RejectionReason::ReplacedServerAlive,
                format!(
                    "{} is configured to replace server {old}, which is still running: stop that one \
                     first",
                    server.name
                ),
            );
        }
        // The replaced server may itself have been a replacement that was lost before it took over.
        let predecessor = peers.get(&old).and_then(|old| old.replaces);
        let was_voter = leadership.is_voter(predecessor.unwrap_or(old));
        let peer = Peer {
            replaces: Some(predecessor.unwrap_or(old)),
            standby: extension.standby && !was_voter,
            ..peer_from_greeting(greeting)
        };
        let add = ChangeMembers::AddNodes(BTreeMap::from([(server.id, peer)]));
        Ok(match predecessor {
            Some(_) => {
                let remove = ChangeMembers::RemoveNodes(BTreeSet::from([old]));
                ChangeMembers::Batch(vec![remove, add])
            }
            None => add,
        })
    }

    /// Greets the other servers regularly; less often once this server is in a cluster.
    pub async fn run(self: Arc<Self>, raft: Raft<TypeConfig, Machine>) {
        loop {
            let greeted = self.greet().await;
            let is_member = self.local.is_member();
            if is_member {
                self.warn_of_clock_skew(&greeted);
                self.record_membership(&raft).await;
            } else if !self.was_member() {
                self.join_or_form(&raft, greeted).await;
            }
            let wait = match is_member {
                true => GREETING_INTERVAL_MEMBER,
                false => GREETING_INTERVAL,
            };
            time::sleep(wait).await;
        }
    }

    /// Records on disk that this server has been a member, so that it does not rejoin after its removal.
    ///
    /// Waits until its admission is committed. An uncommitted admission can be lost with the leader that
    /// wrote it, and then this server must ask again.
    async fn record_membership(&self, raft: &Raft<TypeConfig, Machine>) {
        if self.was_member() {
            return;
        }
        let id = self.local.server.id;
        let admitted = raft.with_raft_state(move |state| {
            let committed = state.membership_state.committed();
            committed.membership().get_node(&id).is_some()
        });
        if !admitted.await.unwrap_or(false) {
            return;
        }
        let data_dir = self.data_dir.clone();
        let recorded = spawn_blocking(move || identity::record_member(&data_dir, id)).await;
        if matches!(recorded, Ok(Ok(()))) {
            self.was_member.store(true, Ordering::Relaxed);
        }
    }

    /// Greets all known servers. Returns those that answered, by ID.
    async fn greet(&self) -> BTreeMap<u64, GreetedServer> {
        let others = self.local.others().into_values().map(|other| other.address);
        let mut addresses: BTreeSet<String> = others.chain(self.local.join_addresses()).collect();
        addresses.remove("");
        addresses.remove(&self.local.server.address);
        let greetings = addresses.iter().map(|address| async move {
            let opened = Connection::open(&self.local, address).await;
            match &opened {
                Ok(_) => {}
                Err(CallError::Rejected(rejection)) => {
                    self.log_rejection_once(address, rejection);
                    if rejection.reason == RejectionReason::Recovered {
                        self.local.is_superseded.store(true, Ordering::Relaxed);
                    }
                }
                Err(error) => tracing::debug!(address, %error, "no server answered"),
            }
            (address.as_str(), opened)
        });
        let (mut greeted, mut failures) = (BTreeMap::new(), BTreeMap::new());
        for (address, opened) in join_all(greetings).await {
            match opened {
                Ok((connection, greeting)) => {
                    let server = GreetedServer {
                        greeting,
                        connection,
                    };
                    greeted.insert(server.hello().server.id, server);
                }
                Err(error) => {
                    failures.insert(address, error);
                }
            }
        }
        self.outages
            .update(&self.local, |id| greeted.contains_key(&id), &failures);
        for greeted in greeted.values() {
            self.local.record_greeting(&greeted.greeting);
        }
        for greeted in greeted.values() {
            let http_addresses = &greeted.greeting.extension.known_http_addresses;
            for server in &greeted.hello().known_servers {
                let http = http_addresses.iter().find(|(id, _)| *id == server.id);
                self.local
                    .record_mention(server, http.map_or("", |(_, http)| http));
            }
        }
        greeted
    }

    /// Logs why a server rejected this one, unless that was the last rejection logged for its address.
    fn log_rejection_once(&self, address: &str, rejection: &Rejection) {
        let sentence = &rejection.sentence;
        let previous = self
            .logged_rejections
            .lock()
            .insert(address.to_owned(), sentence.clone());
        if previous.as_ref() == Some(sentence) {
            return;
        }
        match rejection.reason {
            // Usually this server's own address in a list of all servers.
            RejectionReason::SameServer => {
                tracing::info!(address, reason = sentence, "not greeted")
            }
            // The other server's sentence would advise emptying the only directory that has the new timeline.
            RejectionReason::OtherTimeline if self.local.replaced_timeline.is_some() => {
                tracing::warn!(
                    address,
                    "the server at this address is not part of the recovered cluster: stop it, and start it \
                     with an empty data directory"
                )
            }
            _ => tracing::warn!(address, reason = sentence, "rejected"),
        }
    }

    async fn join_or_form(
        &self,
        raft: &Raft<TypeConfig, Machine>,
        greeted: BTreeMap<u64, GreetedServer>,
    ) {
        // Only these form a cluster: standbys wait to be promoted, replacements take the place of another
        // server, and servers that expect none only join existing clusters.
        let is_fresh = |greeted: &&GreetedServer| {
            let extension = &greeted.greeting.extension;
            let can_form = greeted.hello().expected_servers > 0
                && !extension.standby
                && extension.replaces.is_none();
            greeted.hello().stage == Stage::Fresh && can_form
        };
        let own = (self.local.expected_servers > 0).then_some(self.local.server.id);
        let fresh: BTreeSet<u64> = greeted
            .values()
            .filter(is_fresh)
            .map(|greeted| greeted.hello().server.id)
            .chain(own)
            .collect();
        self.local.set_fresh_servers(fresh.clone());
        let skew = match self.local.stage() {
            Stage::Fresh => fresh
                .iter()
                .find_map(|id| self.clock_disagreement(greeted.get(id)?)),
            Stage::Contacted | Stage::Member => None,
        };
        self.local.set_formation_obstacle(skew.clone());
        let has_members = |greeted: &GreetedServer| greeted.hello().stage == Stage::Member;
        if greeted.values().any(has_members) {
            self.join(&greeted).await;
        } else if self.local.stage() == Stage::Fresh
            && skew.is_none()
            && self.may_form(&fresh, &greeted)
        {
            self.form(raft, &fresh, &greeted).await;
        }
    }

    /// Asks the leader to add this server. Asks other members only to find the leader.
    async fn join(&self, greeted: &BTreeMap<u64, GreetedServer>) {
        let leaders: BTreeSet<u64> = greeted
            .values()
            .filter_map(|greeted| greeted.hello().leader)
            .collect();
        let members = greeted
            .values()
            .filter(|greeted| greeted.hello().stage == Stage::Member);
        let mut members: Vec<&GreetedServer> = members.collect();
        members.sort_by_key(|greeted| !leaders.contains(&greeted.hello().server.id));
        for greeted in members {
            let kinds = (kind::JOIN, kind::JOIN_RESPONSE);
            let wait_max = ADMISSION_WAIT_MAX + ANSWER_WAIT_MAX;
            match greeted
                .connection
                .call(kinds, &JoinRequest {}, wait_max)
                .await
            {
                Ok(JoinResponse::Done | JoinResponse::Busy) => {
                    self.local.set_admission_rejection(None);
                    return;
                }
                Ok(JoinResponse::NotLeader { leader }) => {
                    leader
                        .iter()
                        .for_each(|leader| self.local.record_mention(leader, ""));
                }
                Err(CallError::Rejected(rejection)) => {
                    self.log_rejection_once(&greeted.hello().server.address, &rejection);
                    self.local.set_admission_rejection(Some(rejection.sentence));
                    return;
                }
                Err(error) => tracing::debug!(%error, "no response to the request to join"),
            }
        }
    }

    fn clock_skew_max(&self) -> Duration {
        self.local.limits.clock_skew_max
    }

    /// Why this server must not form a cluster with another one because of their clocks. The first leader's
    /// clock sets the time of the timeline, which never goes back.
    fn clock_disagreement(&self, greeted: &GreetedServer) -> Option<String> {
        let server = &greeted.hello().server;
        let ahead = self.local.clock_ahead(server.id)?;
        let skew = clocks::describe_skew(ahead, self.clock_skew_max())?;
        Some(format!(
            "the clock of {} is {skew} this server's: {}; then they form a cluster automatically",
            server.name,
            clocks::SYNC_HINT
        ))
    }

    /// Warns once when the clock of a member drifts too far.
    fn warn_of_clock_skew(&self, greeted: &BTreeMap<u64, GreetedServer>) {
        let mut drifted = self.drifted.lock();
        for (&id, greeted) in greeted {
            let ahead = self.local.clock_ahead(id);
            let skew = ahead.and_then(|ahead| clocks::describe_skew(ahead, self.clock_skew_max()));
            match skew {
                None => {
                    drifted.remove(&id);
                }
                Some(skew) if drifted.insert(id) => tracing::warn!(
                    server = greeted.hello().server.name,
                    "its clock is {skew} this server's: {}; the leader's clock sets the times of frames, and \
                     retention uses these",
                    clocks::SYNC_HINT
                ),
                Some(_) => {}
            }
        }
    }

    /// Whether this server should ask the others in `fresh` to form a cluster.
    fn may_form(&self, fresh: &BTreeSet<u64>, greeted: &BTreeMap<u64, GreetedServer>) -> bool {
        let expected_servers = self.local.expected_servers;
        let agrees = |id: &u64| {
            // `greeted` does not include this server.
            greeted.get(id).is_none_or(|greeted| {
                let sees: BTreeSet<u64> = greeted.hello().fresh.iter().copied().collect();
                greeted.hello().expected_servers == expected_servers && sees == *fresh
            })
        };
        expected_servers > 0
            && !self.local.standby
            && self.local.replaces.is_none()
            && fresh.len() >= expected_servers as usize
            && fresh.first() == Some(&self.local.server.id)
            && fresh.iter().all(agrees)
    }

    async fn form(
        &self,
        raft: &Raft<TypeConfig, Machine>,
        fresh: &BTreeSet<u64>,
        greeted: &BTreeMap<u64, GreetedServer>,
    ) {
        let own_id = self.local.server.id;
        let mut vote = self.vote.lock().await;
        let may_ask = may_vote_for(*vote, own_id, own_id, &[]);
        if !may_ask || !self.record_vote(&mut vote, own_id).await {
            return;
        }
        let form = FormationVoteRequest {
            servers: fresh.iter().copied().collect(),
        };
        // The second round reaches servers that had voted for one that agreed in the first round.
        let mut agreed = BTreeSet::from([own_id]);
        for _ in 0..2 {
            let extension = FormationVoteRequestExtension {
                agreed: agreed.iter().copied().collect(),
            };
            let missing = fresh.difference(&agreed).filter_map(|id| greeted.get(id));
            let requests = missing.map(|greeted| {
                let (form, extension) = (&form, &extension);
                async move {
                    let agrees = greeted.request_vote(form, extension).await;
                    agrees.then_some(greeted.hello().server.id)
                }
            });
            agreed.extend(join_all(requests).await.into_iter().flatten());
        }
        if agreed != *fresh {
            return;
        }
        let own = self.local.greeting();
        let others = fresh.iter().filter_map(|id| greeted.get(id));
        let greetings = others.map(|greeted| &greeted.greeting).chain([&own]);
        let members: BTreeMap<u64, Peer> = greetings
            .map(|greeting| (greeting.hello.server.id, peer_from_greeting(greeting)))
            .collect();
        match raft.initialize(members).await {
            Ok(()) => tracing::info!(servers = ?fresh, "formed a cluster"),
            // Another server was faster.
            Err(error) => tracing::info!(error = %error_chain(&error), "did not form a cluster"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vote_moves_only_after_its_candidate_gave_up() {
        let (own, first, second) = (3, 1, 2);
        assert!(may_vote_for(None, own, first, &[]));
        assert!(may_vote_for(Some(first), own, first, &[]), "repeated");
        // The first server may have started a cluster and failed.
        assert!(!may_vote_for(Some(first), own, second, &[second]));
        // It has not: it votes for the second itself.
        assert!(may_vote_for(Some(first), own, second, &[second, first]));
        assert!(
            may_vote_for(Some(own), own, second, &[]),
            "its own attempt has ended"
        );
    }
}
