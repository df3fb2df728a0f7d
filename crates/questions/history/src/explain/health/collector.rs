//! Collects the newest state of an object and of each object that relates to it, and judges them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use tidings_api_types::history::{HealthStatus, LaneRelation, ObjectName, Tone};
use tidings_encoding::{EventView, Timestamp};
use tidings_rules::{AppliedRules, Phase, Relation, Rules};

use super::verdict::Verdict;
use super::workload::{Member, judge_workload};
use crate::entry_effect::Effect;
use crate::explain::lanes::{DELETED, tone_of};
use crate::explain::names::{is_same, object_name, own_object};
use crate::explain::stored_event::StoredEvent;

/// Maximum number of related objects. The newest ones count.
const MEMBERS_MAX: usize = 50_000;
/// How many alerts and members with a problem a health names.
const PROBLEMS_MAX: usize = 2;

/// Topic, namespace, key and instance.
type Address = [String; 4];

/// Collects events, newest first.
pub(in crate::explain) struct HealthCollector<'a> {
    rules: &'a Rules,
    object: &'a Relation<'a>,
    until: Timestamp,
    /// The newest event with a state of the object itself.
    own: Option<(Address, StoredEvent)>,
    members: BTreeMap<Address, Related>,
    /// The members whose newest event is a deletion. That does not tell how they had ended.
    deleted: BTreeSet<Address>,
}

struct Related {
    member: Member,
    /// Set if it has a problem that counts for the object.
    problem: Option<(HealthStatus, String)>,
    /// Whether its newest event has put an entry of the state.
    is_entry: bool,
}

impl<'a> HealthCollector<'a> {
    /// For the health just before `until`.
    pub(in crate::explain) fn new(
        rules: &'a Rules,
        object: &'a Relation<'a>,
        until: Timestamp,
    ) -> HealthCollector<'a> {
        HealthCollector {
            rules,
            object,
            until,
            own: None,
            members: BTreeMap::new(),
            deleted: BTreeSet::new(),
        }
    }

    /// Adds an event that is older than the previous one.
    pub(in crate::explain) fn add(
        &mut self,
        event: &EventView<'_>,
        applied: &AppliedRules<'_>,
        relation: LaneRelation,
    ) {
        let effect = Effect::of(event);
        let (status, is_deletion) = (applied.status(), effect == Some(Effect::Deleted));
        if event.time() >= self.until || (status.is_none() && !is_deletion) {
            return;
        }
        let instance = status
            .as_ref()
            .map(|it| it.instance.clone())
            .unwrap_or_default();
        let address = [event.topic(), event.namespace(), event.key(), instance].map(String::from);
        if relation == LaneRelation::Own {
            let own = self
                .own
                .get_or_insert_with(|| (address.clone(), StoredEvent::of(event)));
            if own.0 == address {
                return;
            }
        }
        if self.members.contains_key(&address) || self.members.len() == MEMBERS_MAX {
            return;
        }
        let Some(status) = status.filter(|_| !is_deletion) else {
            self.deleted.insert(address);
            return;
        };
        let node = applied.node();
        // A node is not unhealthy because something that runs on it fails.
        if relation == LaneRelation::Member && node == self.object.name {
            return;
        }
        let traits = self.rules.traits(event);
        let (is_end, is_busy) = (status.phase == Phase::Ended, status.phase == Phase::Busy);
        let member = Member {
            object: object_name(&own_object(event, self.rules)),
            node: node.into_owned(),
            state: status.state.into_owned(),
            tone: tone_of(applied.severity(), status.phase),
            is_end,
            is_retired: traits.is_retired || (!is_end && self.deleted.contains(&address)),
            created: traits.created.unwrap_or_default().into_owned(),
        };
        let is_user = traits.uses.iter().any(|it| is_same(it, self.object));
        let problem = (member.tone >= Tone::Warning && !is_end && !is_user).then(|| {
            let is_critical = member.tone == Tone::Error && relation == LaneRelation::Name;
            let status = if is_critical {
                HealthStatus::Failing
            } else {
                HealthStatus::Degraded
            };
            let title = applied.summary().map(|it| it.title);
            let named = || format!("{} {}: {}", event.topic(), member.object.name, member.state);
            let title = title.unwrap_or_else(named);
            // The state alone would not explain the warning, as with a rollout that still runs.
            match is_busy && relation == LaneRelation::Member && member.tone == Tone::Warning {
                true => (status, format!("{title}, with a warning")),
                false => (status, title),
            }
        });
        let is_entry = effect.is_some();
        self.members.insert(
            address,
            Related {
                member,
                problem,
                is_entry,
            },
        );
    }

    /// Retires the entries for which `deletion_of` finds a deletion. Without a payload, that has no relations, so it was
    /// not among the added events.
    pub(in crate::explain) fn retire_deleted<E>(
        &mut self,
        deletion_of: impl Fn(&ObjectName) -> Result<Option<StoredEvent>, E>,
    ) -> Result<(), E> {
        for Related {
            member, is_entry, ..
        } in self.members.values_mut()
        {
            if *is_entry && !member.is_end && !member.is_retired {
                let deletion = deletion_of(&member.object)?;
                member.is_retired = deletion.is_some_and(|it| it.view().time() < self.until);
            }
        }
        Ok(())
    }

    /// The latest run, if the object starts such runs.
    pub(in crate::explain) fn latest_run(&self) -> Option<&ObjectName> {
        let own = self.own.as_ref()?.1.view();
        let topic = self.rules.traits(&own).runs?;
        let runs = self.members.iter();
        let runs =
            runs.filter(|(address, _)| address[0] == topic && !self.deleted.contains(*address));
        let runs = runs.map(|(_, it)| &it.member).filter(|it| !it.is_retired);
        Some(&runs.max_by_key(|it| it.creation_order())?.object)
    }

    /// `None` for an object without a state, unless something that relates to it has a problem. `latest_run` is the
    /// verdict on [`latest_run`](Self::latest_run).
    pub(in crate::explain) fn finish(&self, latest_run: Option<Verdict>) -> Option<Verdict> {
        let event = self.own.as_ref().map(|(_, event)| event.view());
        let traits = event
            .as_ref()
            .map(|it| self.rules.traits(it))
            .unwrap_or_default();
        let own = event
            .as_ref()
            .and_then(|it| self.own_state(it, traits.health.as_deref()));
        let is_deleted = event.is_some_and(|it| Effect::of(&it) == Some(Effect::Deleted));
        let mut judged_topic = traits.runs;
        let verdict = own.map(|own| match &traits.workload {
            _ if is_deleted => own,
            Some(workload) => {
                let topic = judged_topic.insert(&workload.instances.topic);
                let members = self.members.values().map(|it| &it.member);
                let instances: Vec<_> = members.filter(|it| it.object.topic == *topic).collect();
                judge_workload(workload, own, &instances)
            }
            None if traits.runs.is_some() && own.status == HealthStatus::Healthy => latest_run
                .map_or_else(
                    || Verdict::new(HealthStatus::Healthy, "no run is recorded"),
                    Verdict::of_latest_run,
                ),
            None => own,
        });
        let has = |status| verdict.as_ref().is_some_and(|it| it.status == status);
        let has_ended = has(HealthStatus::Ended);
        // It shares its subject with others, so an alert that fires after its end means one of those.
        if traits.name.is_some() && (has_ended || has(HealthStatus::Failed)) {
            return verdict;
        }
        // What belongs to a stopped object is often down because of that.
        let least = if has_ended {
            HealthStatus::Failing
        } else {
            HealthStatus::Degraded
        };
        Verdict::combine(verdict, self.problems(judged_topic, least))
    }

    /// The health that an event's state gives. `stated` is the word of a rule: a status, or `none`.
    fn own_state(&self, event: &EventView<'_>, stated: Option<&str>) -> Option<Verdict> {
        if Effect::of(event) == Some(Effect::Deleted) {
            return Some(Verdict::new(HealthStatus::Ended, DELETED));
        }
        let status = self.rules.status(event)?;
        let health = match (stated, tone_of(self.rules.severity(event), status.phase)) {
            (Some(word), _) => serde_json::from_value(word.into()).ok()?,
            (None, Tone::Warning | Tone::Error) if status.phase == Phase::Ended => {
                HealthStatus::Failed
            }
            (None, Tone::Error) => HealthStatus::Failing,
            (None, Tone::Warning) => HealthStatus::Degraded,
            (None, Tone::Busy) => HealthStatus::Progressing,
            (None, Tone::Good) => HealthStatus::Healthy,
            (None, Tone::Ended) => HealthStatus::Ended,
        };
        Some(Verdict::new(health, status.state))
    }

    /// The problems of alerts, and of members that are not instances or runs, from the status `least` on.
    fn problems(&self, judged_topic: Option<&str>, least: HealthStatus) -> Option<Verdict> {
        let members = self.members.values();
        let members = members
            .filter(|it| !it.member.is_retired && judged_topic != Some(&it.member.object.topic));
        let problems = members.filter_map(|it| it.problem.as_ref());
        let mut problems: Vec<_> = problems.filter(|(status, _)| *status >= least).collect();
        problems.sort_by_key(|(status, text)| (Reverse(*status), text.clone()));
        problems.dedup();
        let named = problems.iter().take(PROBLEMS_MAX);
        let further = problems.len().saturating_sub(PROBLEMS_MAX);
        let further = (further > 0).then(|| format!("{further} more"));
        Some(Verdict {
            status: problems.first()?.0,
            reasons: named.map(|(_, text)| text.clone()).chain(further).collect(),
        })
    }
}
