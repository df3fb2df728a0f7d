//! Members and their Serf status, which combines memberlist's view with the intent of each node.
//!
//! ```text
//!          newer join intent                  gone
//!   leaving ◀──────────▶ alive       alive ─────────▶ failed ── leave intent ──▶ left
//!      │   newer leave intent          ▲                 │                        │
//!      └── gone ──▶ left               └───── rejoined ──┴────────────────────────┘
//! ```
//!
//! An intent is the message that a node joins or leaves, with a Lamport time. Only newer intents take effect. An
//! intent may arrive before the node is known. It is then kept for some minutes.
//!
//! A node that stays refutes leave intents for itself. If it never receives the intent, it is still reachable long
//! after it should have left, and counts as alive again.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use rpds::RedBlackTreeMapSync;

use crate::name::Name;
use crate::swim;
use crate::time::Time;
use crate::wire::Versions;
use crate::wire::serf::{EncodedStatusTimes, Intent, LamportTime, MemberStatus, Tags};

/// Maximum number of intents for unknown nodes. A whole pool may join at once.
const PENDING_INTENTS_MAX: usize = 1 << 16;

/// How long intents for unknown nodes are kept (serf: config.go `RecentIntentTimeout`).
const INTENT_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// How long a member may be leaving. Members that really leave are gone within about 12 seconds (serf: config.go
/// `BroadcastTimeout`, twice, and `LeavePropagateDelay`). If they crash meanwhile, memberlist detects it by then.
pub const LEAVING_TIMEOUT: Duration = Duration::from_secs(30);

/// A member of the pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SerfMember {
    /// Name of the member.
    pub name: Name,
    /// Address for datagrams and streams.
    pub addr: SocketAddr,
    /// Tags of the member.
    pub tags: Tags,
    /// Supported protocol versions.
    pub versions: Versions,
    /// Status of the member.
    pub status: MemberStatus,
    /// Lamport time of the last intent.
    pub status_ltime: LamportTime,
    /// When the member failed or left.
    pub gone_since: Option<Time>,
}

/// A kind of change of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemberChange {
    /// The member joined or rejoined.
    Join,
    /// The member left.
    Leave,
    /// The member failed.
    Failed,
    /// The member changed its tags.
    Update,
    /// The member was removed from the roster.
    Reap,
}

/// A change of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RosterEvent {
    /// The kind of change.
    pub change: MemberChange,
    /// The member after the change.
    pub member: SerfMember,
}

/// The result of an intent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IntentOutcome {
    /// Whether the intent is new and must be rebroadcast.
    pub rebroadcast: bool,
    /// Whether this node must refute the intent, which says that it leaves.
    pub refute: bool,
    /// The resulting change of the member.
    pub event: Option<RosterEvent>,
}

#[derive(Clone, Copy, Debug)]
struct PendingIntent {
    ltime: LamportTime,
    is_leave: bool,
    since: Time,
}

/// All members. Copies share unchanged data.
#[derive(Clone, Debug, Default)]
pub struct Roster {
    members: RedBlackTreeMapSync<Name, SerfMember>,
    /// Members that failed or left.
    gone: BTreeSet<Name>,
    /// When leaving members announced it. May contain members that are no longer leaving.
    leaving: BTreeMap<Name, Time>,
    /// The status times for push/pull messages, cached until a member changes.
    encoded: Arc<OnceLock<EncodedStatusTimes>>,
    pending_intents: BTreeMap<Name, PendingIntent>,
}

impl Roster {
    /// All members, by name.
    pub fn iter(&self) -> impl Iterator<Item = &SerfMember> {
        self.members.values()
    }

    /// The member with this name.
    pub fn get(&self, name: &Name) -> Option<&SerfMember> {
        self.members.get(name)
    }

    /// Number of members.
    pub fn len(&self) -> usize {
        self.members.size()
    }

    /// Whether there are no members, not even this node.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Number of members with this status.
    pub fn count(&self, status: MemberStatus) -> usize {
        self.iter().filter(|member| member.status == status).count()
    }

    /// The Lamport time of each member's status, encoded for push/pull messages.
    pub(super) fn encoded_status_times(&self) -> EncodedStatusTimes {
        let encode = || {
            // Receivers treat these times as join intents. With the time of a leave intent, they would ignore that
            // intent when it arrives, and report the member as failed.
            let ltime = |member: &SerfMember| match member.status {
                MemberStatus::Leaving => LamportTime(member.status_ltime.0.saturating_sub(1)),
                _ => member.status_ltime,
            };
            let ltimes = self.members.iter();
            EncodedStatusTimes::new(
                self.len(),
                ltimes.map(|(name, member)| (name, ltime(member))),
            )
        };
        self.encoded.get_or_init(encode).clone()
    }

    /// Discards the cached encoding. Unchanged copies of the roster keep theirs.
    fn invalidate_encoded(&mut self) {
        if self.encoded.get().is_some() {
            self.encoded = Arc::default();
        }
    }

    /// Members that failed or left.
    pub(super) fn gone(&self) -> impl Iterator<Item = &SerfMember> {
        self.gone.iter().filter_map(|name| self.members.get(name))
    }

    /// Returns the entries of another node's status times that are newer than this node's. `left` contains the members
    /// that left. Both are usually sorted by name, so most members are found without a search.
    pub(super) fn newer_statuses(
        &self,
        statuses: Vec<(Name, LamportTime)>,
        left: &BTreeSet<Name>,
    ) -> Vec<(Name, LamportTime)> {
        let mut ours = self.members.iter().peekable();
        let mut is_newer = |(name, ltime): &(Name, LamportTime)| {
            while ours.next_if(|(ours, _)| *ours < name).is_some() {}
            let known = match ours.peek() {
                Some((ours, member)) if *ours == name => Some(*member),
                _ => self.members.get(name),
            };
            known.is_none_or(|member| match member.status {
                MemberStatus::Left if left.contains(name) => false,
                _ => member.status_ltime < *ltime || left.contains(name),
            })
        };
        statuses
            .into_iter()
            .filter(|status| is_newer(status))
            .collect()
    }

    /// Handles memberlist's report that a node joined.
    pub fn node_joined(&mut self, node: &swim::Member) -> RosterEvent {
        let pending = self.pending_intents.remove(&node.name);
        let known = self.members.get(&node.name);
        let member = SerfMember {
            name: node.name.clone(),
            addr: node.addr,
            tags: Tags::decode(&node.meta).unwrap_or_default(),
            versions: node.versions,
            status: match pending {
                Some(PendingIntent { is_leave: true, .. }) if known.is_none() => {
                    MemberStatus::Leaving
                }
                _ => MemberStatus::Alive,
            },
            status_ltime: match (known, pending) {
                (Some(known), _) => known.status_ltime,
                (None, Some(pending)) => pending.ltime,
                (None, None) => LamportTime(0),
            },
            gone_since: None,
        };
        self.invalidate_encoded();
        if let (MemberStatus::Leaving, Some(pending)) = (member.status, pending) {
            self.leaving.insert(node.name.clone(), pending.since);
        }
        self.members.insert_mut(node.name.clone(), member.clone());
        self.gone.remove(&node.name);
        RosterEvent {
            change: MemberChange::Join,
            member,
        }
    }

    /// Handles memberlist's report that a node died or left.
    pub fn node_gone(&mut self, name: &Name, now: Time) -> Option<RosterEvent> {
        if self.leaving.contains_key(name) {
            self.invalidate_encoded();
        }
        let member = self.members.get_mut(name)?;
        self.gone.insert(member.name.clone());
        let change = match member.status {
            MemberStatus::Leaving => MemberChange::Leave,
            MemberStatus::Alive => MemberChange::Failed,
            MemberStatus::None | MemberStatus::Left | MemberStatus::Failed => return None,
        };
        member.status = match change {
            MemberChange::Leave => MemberStatus::Left,
            _ => MemberStatus::Failed,
        };
        member.gone_since = Some(now);
        Some(RosterEvent {
            change,
            member: member.clone(),
        })
    }

    /// Handles memberlist's report that a node changed its metadata.
    pub fn node_updated(&mut self, node: &swim::Member) -> Option<RosterEvent> {
        let member = self.members.get_mut(&node.name)?;
        member.tags = Tags::decode(&node.meta).unwrap_or_default();
        (member.addr, member.versions) = (node.addr, node.versions);
        Some(RosterEvent {
            change: MemberChange::Update,
            member: member.clone(),
        })
    }

    /// Handles a join intent.
    pub fn join_intent(&mut self, intent: &Intent, now: Time) -> IntentOutcome {
        if self.is_outdated(intent) {
            return IntentOutcome::default();
        }
        self.invalidate_encoded();
        let Some(member) = self.members.get_mut(&intent.node) else {
            return self.add_pending_intent(intent, false, now);
        };
        member.status_ltime = intent.ltime;
        if member.status == MemberStatus::Leaving {
            member.status = MemberStatus::Alive;
        }
        IntentOutcome {
            rebroadcast: true,
            ..IntentOutcome::default()
        }
    }

    /// Handles a leave intent, which the node itself or another one may have sent. `own_unless_leaving` is this node's
    /// own name while it stays.
    pub fn leave_intent(
        &mut self,
        intent: &Intent,
        own_unless_leaving: Option<&Name>,
        now: Time,
    ) -> IntentOutcome {
        if self.is_outdated(intent) {
            return IntentOutcome::default();
        }
        self.invalidate_encoded();
        let Some(member) = self.members.get_mut(&intent.node) else {
            return self.add_pending_intent(intent, true, now);
        };
        if own_unless_leaving == Some(&intent.node) {
            return IntentOutcome {
                refute: true,
                ..IntentOutcome::default()
            };
        }
        // Set the time even if the status stays the same. Otherwise nodes would rebroadcast the intent endlessly.
        member.status_ltime = intent.ltime;
        let mut event = None;
        match member.status {
            MemberStatus::Alive => {
                member.status = MemberStatus::Leaving;
                self.leaving.insert(member.name.clone(), now);
            }
            MemberStatus::Failed => {
                member.status = MemberStatus::Left;
                event = Some(RosterEvent {
                    change: MemberChange::Leave,
                    member: member.clone(),
                });
            }
            MemberStatus::None | MemberStatus::Leaving | MemberStatus::Left => {}
        }
        // Do not remove live members: they would return with the next push/pull.
        if intent.prune && member.gone_since.is_some() {
            event = self.remove(&intent.node);
        }
        IntentOutcome {
            rebroadcast: true,
            refute: false,
            event,
        }
    }

    /// Removes members that failed or left long ago, and expired intents. Members that are still reachable long after
    /// their leave intent become alive again.
    pub fn reap(
        &mut self,
        now: Time,
        failed_for: Duration,
        left_for: Duration,
    ) -> Vec<RosterEvent> {
        self.pending_intents
            .retain(|_, intent| now.since(intent.since) < INTENT_TIMEOUT);
        if !self.leaving.is_empty() {
            self.invalidate_encoded();
        }
        let members = &mut self.members;
        self.leaving.retain(|name, since| {
            let may_leave = now.since(*since) < LEAVING_TIMEOUT;
            if !may_leave
                && let Some(member) = members.get_mut(name)
                && member.status == MemberStatus::Leaving
            {
                member.status = MemberStatus::Alive;
            }
            may_leave
        });
        let is_expired = |member: &&SerfMember| {
            let kept = match member.status {
                MemberStatus::Failed => failed_for,
                MemberStatus::Left => left_for,
                _ => return false,
            };
            member
                .gone_since
                .is_some_and(|since| now.since(since) > kept)
        };
        let expired: Vec<_> = self
            .gone()
            .filter(is_expired)
            .map(|member| member.name.clone())
            .collect();
        expired
            .iter()
            .filter_map(|name| self.remove(name))
            .collect()
    }

    fn remove(&mut self, name: &Name) -> Option<RosterEvent> {
        let member = self.members.get(name)?.clone();
        self.invalidate_encoded();
        self.members.remove_mut(name);
        self.gone.remove(name);
        Some(RosterEvent {
            change: MemberChange::Reap,
            member,
        })
    }

    /// Whether a newer intent for the same node is known. Leaves the roster unchanged, so that copies share its data.
    fn is_outdated(&self, intent: &Intent) -> bool {
        let known = self.members.get(&intent.node);
        known.is_some_and(|member| intent.ltime <= member.status_ltime)
    }

    fn add_pending_intent(
        &mut self,
        intent: &Intent,
        is_leave: bool,
        since: Time,
    ) -> IntentOutcome {
        let is_new = match self.pending_intents.get(&intent.node) {
            Some(known) => known.ltime < intent.ltime,
            None => {
                self.pending_intents.len() < PENDING_INTENTS_MAX
                    && intent.node.len() <= swim::NAME_BYTES_MAX
            }
        };
        if is_new {
            let kept = PendingIntent {
                ltime: intent.ltime,
                is_leave,
                since,
            };
            self.pending_intents.insert(intent.node.detached(), kept);
        }
        IntentOutcome {
            rebroadcast: is_new,
            ..IntentOutcome::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::State;
    use bytes::Bytes;

    const DAY: Duration = Duration::from_secs(24 * 3600);

    fn node(name: &str) -> swim::Member {
        swim::Member {
            name: Name::from(name),
            addr: "10.0.0.1:7946".parse().unwrap(),
            meta: Bytes::from_static(b"web"),
            versions: Versions::SERF,
            incarnation: 1,
            state: State::Alive,
            changed: Time::ZERO,
        }
    }

    fn intent(name: &str, ltime: u64) -> Intent {
        Intent {
            ltime: LamportTime(ltime),
            node: Name::from(name),
            prune: false,
        }
    }

    fn at(seconds: u64) -> Time {
        Time::after(Duration::from_secs(seconds))
    }

    fn roster_of(names: &[&str]) -> Roster {
        let mut roster = Roster::default();
        for name in names {
            assert_eq!(roster.node_joined(&node(name)).change, MemberChange::Join);
        }
        roster
    }

    fn status(roster: &Roster, name: &str) -> MemberStatus {
        roster.get(&Name::from(name)).unwrap().status
    }

    #[test]
    fn departure_is_leave_after_an_intent_otherwise_failure() {
        let mut roster = roster_of(&["a", "b"]);
        assert!(
            roster
                .leave_intent(&intent("a", 5), None, at(1))
                .rebroadcast
        );
        assert_eq!(status(&roster, "a"), MemberStatus::Leaving);
        let gone = |roster: &mut Roster, name: &str| {
            roster
                .node_gone(&Name::from(name), at(2))
                .map(|event| event.change)
        };
        assert_eq!(gone(&mut roster, "a"), Some(MemberChange::Leave));
        assert_eq!(gone(&mut roster, "a"), None, "reported once");
        assert_eq!(gone(&mut roster, "b"), Some(MemberChange::Failed));
        // Another node may send the leave intent for a failed one.
        let outcome = roster.leave_intent(&intent("b", 6), None, at(3));
        assert_eq!(outcome.event.unwrap().change, MemberChange::Leave);
        assert_eq!(roster.count(MemberStatus::Left), 2);
        roster.node_joined(&node("a"));
        assert_eq!(status(&roster, "a"), MemberStatus::Alive);
    }

    #[test]
    fn only_newer_intents_apply_and_are_rebroadcast() {
        let mut roster = roster_of(&["a"]);
        assert!(roster.join_intent(&intent("a", 5), at(1)).rebroadcast);
        assert!(!roster.join_intent(&intent("a", 5), at(1)).rebroadcast);
        assert!(
            !roster
                .leave_intent(&intent("a", 5), None, at(1))
                .rebroadcast
        );
        assert_eq!(status(&roster, "a"), MemberStatus::Alive);
        assert!(
            roster
                .leave_intent(&intent("a", 6), None, at(1))
                .rebroadcast
        );
        assert!(
            roster
                .leave_intent(&intent("a", 7), None, at(1))
                .rebroadcast,
            "newer"
        );
        assert!(
            !roster
                .leave_intent(&intent("a", 7), None, at(1))
                .rebroadcast,
            "already known"
        );
        assert!(roster.join_intent(&intent("a", 8), at(1)).rebroadcast);
        assert_eq!(status(&roster, "a"), MemberStatus::Alive);
    }

    #[test]
    fn leave_intent_for_staying_node_is_refuted() {
        let mut roster = roster_of(&["me"]);
        let me = Name::from("me");
        let outcome = roster.leave_intent(&intent("me", 5), Some(&me), at(1));
        assert_eq!(
            outcome,
            IntentOutcome {
                refute: true,
                ..IntentOutcome::default()
            }
        );
        assert_eq!(status(&roster, "me"), MemberStatus::Alive);
        roster.leave_intent(&intent("me", 5), None, at(1));
        assert_eq!(
            status(&roster, "me"),
            MemberStatus::Leaving,
            "while leaving"
        );
    }

    #[test]
    fn early_intent_applies_until_it_expires() {
        let mut roster = Roster::default();
        assert!(roster.join_intent(&intent("a", 5), at(0)).rebroadcast);
        assert!(!roster.join_intent(&intent("a", 5), at(0)).rebroadcast);
        assert!(
            roster
                .leave_intent(&intent("a", 6), None, at(0))
                .rebroadcast
        );
        let member = roster.node_joined(&node("a")).member;
        assert_eq!(
            (member.status, member.status_ltime),
            (MemberStatus::Leaving, LamportTime(6))
        );
        roster.leave_intent(&intent("b", 6), None, at(0));
        roster.reap(at(301), DAY, DAY);
        assert_eq!(
            roster.node_joined(&node("b")).member.status,
            MemberStatus::Alive
        );
    }

    #[test]
    fn leaving_member_that_stays_becomes_alive_again() {
        let mut roster = roster_of(&["a", "b"]);
        roster.leave_intent(&intent("a", 5), None, at(1));
        roster.leave_intent(&intent("b", 5), None, at(1));
        roster.node_gone(&Name::from("b"), at(2));
        roster.reap(at(30), DAY, DAY);
        assert_eq!(status(&roster, "a"), MemberStatus::Leaving);
        roster.reap(at(31), DAY, DAY);
        assert_eq!(status(&roster, "a"), MemberStatus::Alive);
        assert_eq!(status(&roster, "b"), MemberStatus::Left);
        // The same intent is not new. A newer one has its own timeout.
        assert!(
            !roster
                .leave_intent(&intent("a", 5), None, at(32))
                .rebroadcast
        );
        roster.leave_intent(&intent("a", 6), None, at(32));
        roster.reap(at(61), DAY, DAY);
        assert_eq!(status(&roster, "a"), MemberStatus::Leaving);
    }

    #[test]
    fn departed_members_are_reaped_after_timeout_or_prune() {
        let mut roster = roster_of(&["a", "b", "c"]);
        roster.node_gone(&Name::from("a"), at(0));
        roster.node_gone(&Name::from("b"), at(0));
        assert_eq!(roster.reap(at(3600), DAY, DAY), []);
        let prune = |name| Intent {
            prune: true,
            ..intent(name, 9)
        };
        let outcome = roster.leave_intent(&prune("a"), None, at(1));
        assert_eq!(outcome.event.unwrap().change, MemberChange::Reap);
        roster.leave_intent(&prune("c"), None, at(1));
        assert_eq!(
            status(&roster, "c"),
            MemberStatus::Leaving,
            "live members are not pruned"
        );
        let reaped = roster.reap(at(24 * 3600 + 1), DAY, DAY);
        assert_eq!(reaped.len(), 1);
        assert_eq!(reaped[0].member.name, Name::from("b"));
        assert_eq!(roster.iter().count(), 1);
    }

    #[test]
    fn g9_intents_for_unknown_nodes_are_limited() {
        let mut roster = Roster::default();
        for number in 0..PENDING_INTENTS_MAX + 10 {
            roster.join_intent(&intent(&number.to_string(), 1), at(0));
        }
        assert_eq!(roster.pending_intents.len(), PENDING_INTENTS_MAX);
        assert!(
            !roster
                .join_intent(&intent(&"x".repeat(600), 1), at(0))
                .rebroadcast
        );
    }
}
