//! Gives each failure to an incident: an open one, one that has just ended, or a new one.

use std::collections::BTreeMap;

use tidings_api_types::history::Confidence;
use tidings_api_types::incidents::Incident;
use tidings_cause_rules::{Sign, after, seconds_between};
use tidings_causes::Examiner;
use tidings_encoding::{Severity, Timestamp};
use tidings_history::MomentError;
use tidings_timeline::StateView;

use super::case::{Case, Lead, Member};
use super::findings::{Diagnoser, Findings};
use super::links::{Link, has_node_like, has_own_cause, link};
use crate::failure::{Failure, HOUR, Kind, MINUTE, Subject};

/// A new failure waits this long for those that begin with it.
const GATHER_TIME: i64 = 5;
/// A new incident waits at most this long for failures whose causes are still to be searched.
const HOLD_TIME_MAX: i64 = 12;
/// A failure that has ended longer ago is not announced.
const NEWS_TIME: i64 = 15 * MINUTE;
/// Nor is one that has begun longer ago, unless the state has its object. Nothing would report the end of an imported one.
const UNFOLLOWED_TIME_MAX: i64 = 2 * HOUR;
/// An incident opens again if its objects fail within this time after its end.
const REOPEN_TIME: i64 = HOUR;
/// So many failures of one kind that begin within `FLOOD_TIME` are one incident, without a search for the causes of each.
const FLOOD_COUNT: usize = 10;
const FLOOD_TIME: i64 = 5 * MINUTE;
/// An object of a further namespace joins a flood only if it has no cause of its own, and begins to fail within this time.
const FLOOD_JOIN_TIME: i64 = MINUTE;
/// From this size on, a flood takes such objects without a search.
const LARGE_FLOOD_COUNT: usize = 100;
/// If a namespace has so many new incidents in `FLOOD_TIME`, or so many open ones, its further failures share one incident.
const NEW_MAX: usize = 10;
const OPEN_MAX: usize = 200;
/// The same for the open incidents of all namespaces.
const ALL_OPEN_MAX: usize = 1_000;
/// Alerts whose objects are looked up in one step. Further ones wait for the next.
const LOOKUPS_MAX: usize = 50;
/// Members of one incident. Beyond that, it forgets those that have ended.
const MEMBERS_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct Cases {
    /// By their numbers.
    pub(crate) cases: BTreeMap<u64, Case>,
    /// The failures without an incident, and when each was first seen.
    waiting: BTreeMap<Subject, (Member, Timestamp)>,
    /// An earlier leader has handled the failures that ended before.
    handled: Option<Timestamp>,
    /// Whether a step has run. The first one finds failures that are complete already.
    has_begun: bool,
}

impl Cases {
    pub(crate) fn new<'a>(
        stored: impl Iterator<Item = &'a Incident>,
        handled: Option<Timestamp>,
        now: Timestamp,
    ) -> Cases {
        let cases = stored.map(|it| (it.id, Case::of(it)));
        let cases = cases.filter(|(_, it)| it.merged_into.is_none() && !is_forgotten(it, now));
        Cases {
            cases: cases.collect(),
            waiting: BTreeMap::new(),
            handled,
            has_begun: false,
        }
    }

    /// Takes over what people have said. A mute also brings back an incident that ended long ago.
    pub(crate) fn follow_remarks(&mut self, incident: Option<&Incident>, now: Timestamp) {
        let Some(incident) = incident else { return };
        match self.cases.get_mut(&incident.id) {
            Some(case) => case.follow_remarks(incident),
            None if incident.is_muted(now) => {
                drop(self.cases.insert(incident.id, Case::of(incident)))
            }
            None => {}
        }
    }

    /// Incidents that were opened after this time may still get members in the next steps.
    pub(crate) fn gathering_since(&self, now: Timestamp) -> Timestamp {
        let is_due = |it: &(Member, Timestamp)| is_due(it, now);
        if self.waiting.values().any(is_due) {
            after(now, -HOLD_TIME_MAX)
        } else {
            now
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.waiting.values().all(|(it, _)| it.failure.is_minor)
            && self
                .cases
                .values()
                .all(|it| it.ended.is_some() && !it.is_dirty)
    }

    /// `failures` are all that the watcher knows. `next_id` gives the number of a new incident.
    pub(crate) fn update(
        &mut self,
        failures: BTreeMap<Subject, Failure>,
        next_id: &mut dyn FnMut() -> u64,
        diagnoser: &Diagnoser,
        examiner: &Examiner<'_>,
    ) -> Result<(), MomentError> {
        let now = examiner.now();
        self.sort_in(failures, examiner.explainer().view, now);
        self.place_waiting(next_id, diagnoser, examiner)?;
        let open: Vec<u64> = self.open().map(|(id, _)| id).collect();
        for id in open {
            let Some(case) = self.cases.get_mut(&id).filter(|it| it.ended.is_none()) else {
                continue;
            };
            let before = case.first(Confidence::Medium).and_then(|it| it.index());
            case.investigate(diagnoser, examiner)?;
            case.ended = case
                .settled_end(case.members.values(), now)
                .filter(|_| !diagnoser.is_behind);
            case.is_dirty |= case.ended.is_some();
            if case.ended.is_none()
                && case.first(Confidence::Medium).and_then(|it| it.index()) != before
            {
                self.merge_with_others(id, now);
            }
        }
        self.cases
            .retain(|_, it| it.is_dirty || !is_forgotten(it, now));
        Ok(())
    }

    fn open(&self) -> impl DoubleEndedIterator<Item = (u64, &Case)> {
        self.cases
            .iter()
            .filter(|(_, it)| it.ended.is_none())
            .map(|(id, it)| (*id, it))
    }

    /// Updates the members of the open incidents, and lets the other failures wait.
    fn sort_in(
        &mut self,
        mut failures: BTreeMap<Subject, Failure>,
        view: &StateView,
        now: Timestamp,
    ) {
        for case in self.cases.values_mut().filter(|it| it.ended.is_none()) {
            let (mut updates, end) = (Vec::new(), case.last_end());
            for (subject, Member { failure, .. }) in &case.members {
                // It has failed again after a repair. Its cause decides whether that continues the incident.
                if failures.get(subject).is_some_and(|it| is_relapse(it, end)) {
                    continue;
                }
                let gone = || {
                    failure.ended.is_none().then(|| Failure {
                        ended: Some(now),
                        ..failure.clone()
                    })
                };
                updates.extend(failures.remove(subject).or_else(gone));
            }
            updates.into_iter().for_each(|it| case.update(it));
            if case.members.len() > MEMBERS_MAX
                && case.members.values().any(|it| it.failure.ended.is_none())
            {
                case.members.retain(|_, it| {
                    it.failure
                        .ended
                        .is_none_or(|end| seconds_between(end, now) < NEWS_TIME)
                });
            }
        }
        let is_handled = |failure: &Failure, end: Timestamp| {
            let is_member = |it: &Case| {
                it.members.contains_key(&failure.subject) && it.ended >= Some(failure.since)
            };
            seconds_between(end, now) > NEWS_TIME
                || Some(end) <= self.handled
                || self.cases.values().any(is_member)
        };
        let is_stale = |failure: &Failure| match &failure.subject {
            Subject::Object(id) => {
                seconds_between(failure.since, now) > UNFOLLOWED_TIME_MAX
                    && view.entry(&id.topic, &id.namespace, &id.key).is_none()
            }
            Subject::Alert(_) => false,
        };
        failures.retain(|_, it| !is_stale(it) && it.ended.is_none_or(|end| !is_handled(it, end)));
        let mut earlier = std::mem::take(&mut self.waiting);
        let seen = match std::mem::replace(&mut self.has_begun, true) {
            true => now,
            false => after(now, -GATHER_TIME),
        };
        for (subject, failure) in failures {
            let (objects, seen) = earlier
                .remove(&subject)
                .map_or((None, seen), |(it, seen)| (it.objects, seen));
            let member = Member::new(failure);
            self.waiting.insert(
                subject,
                (
                    Member {
                        objects: member.objects.or(objects),
                        ..member
                    },
                    seen,
                ),
            );
        }
    }

    fn place_waiting(
        &mut self,
        next_id: &mut dyn FnMut() -> u64,
        diagnoser: &Diagnoser,
        examiner: &Examiner<'_>,
    ) -> Result<(), MomentError> {
        let now = examiner.now();
        // A node comes before what runs on it, and a failure before the alerts about it.
        let rank = |it: &Failure| {
            (
                it.kind != Kind::Sign(Sign::Down),
                it.is_minor,
                it.is_alert(),
                it.since,
            )
        };
        let mut order: Vec<_> = self
            .waiting
            .iter()
            .map(|(subject, (it, _))| (rank(&it.failure), subject.clone()))
            .collect();
        order.sort();
        let (may_open, mut lookups) = (self.waiting.values().any(|it| is_due(it, now)), 0);
        let mut floods = self.floods();
        for (_, subject) in order {
            let Some((mut member, seen)) = self.waiting.remove(&subject) else {
                continue;
            };
            let (kind, since) = (member.failure.kind.clone(), member.failure.since);
            let flood = floods.get(&kind).copied();
            let flood = flood.filter(|(_, time)| seconds_between(*time, since).abs() <= FLOOD_TIME);
            // The flood that it may join after a search.
            let near_flood = flood.and_then(|(id, time)| {
                id.filter(|_| {
                    member.failure.is_alert()
                        || seconds_between(time, since).abs() <= FLOOD_JOIN_TIME
                })
            });
            let takes_it = |id: &u64| {
                self.cases.get(id).is_some_and(|it| {
                    it.has_neighbour(&subject)
                        || (near_flood.is_some() && it.members.len() >= LARGE_FLOOD_COUNT)
                })
            };
            let own_flood = flood.and_then(|(id, _)| id.filter(takes_it));
            let mut id = (self.of_node(&member)).or(own_flood.filter(|_| !member.failure.is_minor));
            let is_first_of_flood = flood.is_some_and(|(id, _)| id.is_none());
            if id.is_none()
                && !member.failure.is_minor
                && (member.objects.is_some() || lookups < LOOKUPS_MAX)
            {
                lookups += usize::from(member.objects.is_none());
                member.look_up(examiner)?;
                id = self.of_object(&member);
                if id.is_none() && may_open && diagnoser.has_time() {
                    let id = self.place(member, near_flood, next_id, diagnoser, examiner);
                    floods.extend(is_first_of_flood.then_some((kind, (Some(id), since))));
                    continue;
                }
                floods.extend(
                    id.filter(|_| is_first_of_flood)
                        .map(|id| (kind, (Some(id), since))),
                );
            }
            match id.and_then(|it| self.cases.get_mut(&it)) {
                Some(case) => case.add(member),
                None => drop(self.waiting.insert(subject, (member, seen))),
            }
        }
        Ok(())
    }

    /// The kinds of which many failures have begun together, each with its incident if it has one, and the time.
    fn floods(&self) -> BTreeMap<Kind, (Option<u64>, Timestamp)> {
        let mut floods = BTreeMap::new();
        if self.waiting.is_empty() {
            return floods;
        }
        let mut add = |id: Option<u64>, members: &mut dyn Iterator<Item = &Member>| {
            let mut times = BTreeMap::<&Kind, Vec<Timestamp>>::new();
            members.filter(|it| !it.failure.is_minor).for_each(|it| {
                times
                    .entry(&it.failure.kind)
                    .or_default()
                    .push(it.failure.since)
            });
            for (kind, mut times) in times {
                times.sort_unstable();
                let mut runs = times.windows(FLOOD_COUNT).rev();
                let run = runs.find(|it| seconds_between(it[0], it[FLOOD_COUNT - 1]) <= FLOOD_TIME);
                floods.extend(run.map(|it| (kind.clone(), (id, it[FLOOD_COUNT - 1]))));
            }
        };
        add(None, &mut self.waiting.values().map(|(it, _)| it));
        self.open()
            .for_each(|(id, case)| add(Some(id), &mut case.members.values()));
        floods
    }

    /// The open incident of a node on which the member's instances have failed, or that has failed together with it.
    fn of_node(&self, member: &Member) -> Option<u64> {
        let Failure {
            nodes, since, kind, ..
        } = &member.failure;
        let is_of_node = |case: &Case| {
            let known = nodes
                .iter()
                .filter_map(|it| case.members.get(&Subject::Object(it.clone())));
            let is_then = |node: &Failure| {
                after(node.since, -FLOOD_TIME) <= *since && node.ended.is_none_or(|it| *since <= it)
            };
            known.map(|it| &it.failure).any(is_then)
        };
        let can_follow = matches!(
            kind,
            Kind::Sign(Sign::NodeLost | Sign::Evicted | Sign::Unschedulable)
        );
        self.open()
            .find(|(_, it)| (can_follow && is_of_node(it)) || has_node_like(it, &member.failure))
            .map(|(id, _)| id)
    }

    /// The open incident that has one of the member's objects.
    fn of_object(&self, member: &Member) -> Option<u64> {
        let has_object = |case: &Case| member.objects().iter().any(|it| case.has_object(it));
        self.open()
            .rfind(|(_, it)| has_object(it) && !is_relapse(&member.failure, it.last_end()))
            .map(|(id, _)| id)
    }

    /// Searches for the causes of a failure, and returns the incident that has taken it.
    fn place(
        &mut self,
        member: Member,
        flood: Option<u64>,
        next_id: &mut dyn FnMut() -> u64,
        diagnoser: &Diagnoser,
        examiner: &Examiner<'_>,
    ) -> u64 {
        let (now, subject) = (examiner.now(), member.failure.subject.clone());
        // Failing workloads must not use up the incidents of critical alerts.
        let is_critical =
            |it: &Member| it.failure.is_alert() && it.failure.severity == Severity::Error;
        // Nor must the failures of other namespaces.
        let is_crowded = self.open().count() >= ALL_OPEN_MAX;
        let namespace = &member.failure.id().namespace;
        let is_here = |case: &Case| {
            case.failures()
                .next()
                .is_some_and(|it| it.id().namespace == *namespace)
        };
        let is_alike = |it: &&Case| {
            !it.is_overflow
                && is_here(it)
                && it.members.values().any(is_critical) == is_critical(&member)
        };
        let recent = self
            .cases
            .values()
            .filter(|it| seconds_between(it.opened, now) < FLOOD_TIME);
        let open = self.cases.values().filter(|it| it.ended.is_none());
        let is_full = is_crowded
            || recent.filter(is_alike).count() >= NEW_MAX
            || open.filter(is_alike).count() >= OPEN_MAX;
        let overflow = self
            .open()
            .find(|(_, it)| is_full && it.is_overflow && (is_crowded || is_here(it)))
            .map(|(id, _)| id);
        let mut new = Case::new(now);
        if overflow.is_none() {
            new.add_lead(Lead::new(
                Some(subject),
                diagnoser.find(&member.failure.event, examiner.explainer()),
                now,
            ));
        }
        new.add(member);
        let candidates = self
            .cases
            .iter()
            .filter(|(_, it)| it.merged_into.is_none() && !is_forgotten(it, now));
        let links = candidates.filter_map(|(id, it)| {
            Some((
                it.ended.is_none(),
                link(&new, it).filter(|link| continues(&new, it, *link))?,
                *id,
            ))
        });
        let flood = flood.filter(|_| !has_own_cause(&new));
        let Some(id) = links.max().map(|(.., id)| id).or(flood).or(overflow) else {
            let id = next_id();
            new.is_overflow = is_full;
            new.leads.retain(|_| !is_full);
            self.cases.insert(id, new);
            return id;
        };
        if let Some(case) = self.cases.get_mut(&id) {
            case.reopened += u32::from(case.ended.take().is_some());
            absorb(case, new);
        }
        self.merge_with_others(id, now)
    }

    /// Joins the open incidents that share a cause with this one into the oldest, which it returns.
    fn merge_with_others(&mut self, id: u64, now: Timestamp) -> u64 {
        let Some(case) = self.cases.get(&id).filter(|it| !it.is_overflow) else {
            return id;
        };
        let is_linked = |other: &Case| !other.is_overflow && link(case, other) == Some(Link::Cause);
        let linked: Vec<u64> = self
            .open()
            .filter(|(other, it)| *other == id || is_linked(it))
            .map(|(id, _)| id)
            .collect();
        let Some((oldest, others)) = linked.split_first() else {
            return id;
        };
        for other in others {
            let merged = Case {
                ended: Some(now),
                merged_into: Some(*oldest),
                ..Case::new(now)
            };
            if let (Some(other), Some(case)) = (
                self.cases.insert(*other, merged),
                self.cases.get_mut(oldest),
            ) {
                absorb(case, other);
            }
        }
        *oldest
    }
}

fn is_due((member, seen): &(Member, Timestamp), now: Timestamp) -> bool {
    !member.failure.is_minor && seconds_between(*seen, now) >= GATHER_TIME
}

fn absorb(case: &mut Case, other: Case) {
    other.members.into_values().for_each(|it| case.add(it));
    other.leads.into_iter().for_each(|it| case.add_lead(it));
    case.is_dirty = true;
}

/// An incident that has ended opens again only for its own objects or its own cause, and not for a later change.
fn continues(new: &Case, case: &Case, link: Link) -> bool {
    let Some(end) = case.last_end() else {
        return true;
    };
    let cause = new.first(Confidence::Medium).filter(|_| has_own_cause(new));
    // The repair itself is the last change before the end.
    let is_later = cause
        .and_then(Findings::time_of_change)
        .is_some_and(|it| it > end);
    !is_later && (link >= Link::Cause || case.ended.is_none())
}

/// Whether an object has begun to fail after the last failure of an incident has ended.
fn is_relapse(failure: &Failure, end: Option<Timestamp>) -> bool {
    !failure.is_alert() && !failure.is_minor && end.is_some_and(|it| failure.since > it)
}

fn is_forgotten(case: &Case, now: Timestamp) -> bool {
    case.ended
        .is_some_and(|it| seconds_between(it, now) > REOPEN_TIME)
        && case.muted_until.is_none_or(|it| it <= now)
}
