//! The leader's current knowledge of one incident. The stored entry follows it with some delay.

use std::collections::BTreeMap;

use tidings_api_types::history::{Cause, Confidence};
use tidings_api_types::incidents::{Incident, RemarkKind};
use tidings_cause_rules::{ObjectId, after};
use tidings_causes::Examiner;
use tidings_encoding::{Index, Timestamp};
use tidings_history::MomentError;

use super::findings::{Diagnoser, Findings, confidence_of};
use crate::failure::{EventRef, Failure, Kind, MINUTE, Subject, id_of};

/// An incident ends when nothing has failed for this time. The time doubles each time that it opens again.
const SETTLE_TIME: i64 = 2 * MINUTE;
const SETTLE_TIME_MAX: i64 = 32 * MINUTE;
/// Failures of one incident whose causes are searched, unless one has a certain cause.
const LEADS_MAX: usize = 4;
/// The pauses before the causes of a failure are searched again. Later events add evidence.
const SEARCH_PAUSES: [i64; 3] = [MINUTE, 3 * MINUTE, 10 * MINUTE];
/// Alerts of one incident whose objects are looked up, and how many of them in one step.
const NAMED_ALERTS_MAX: usize = 100;
const NAMED_IN_STEP_MAX: usize = 20;

/// The beginning of the title of an incident that takes all failures beyond the limits on incidents.
pub(crate) const OVERFLOW_TITLE: &str = "Too many failures to tell apart";

#[derive(Debug)]
pub(crate) struct Case {
    pub(crate) members: BTreeMap<Subject, Member>,
    pub(super) leads: Vec<Lead>,
    pub(crate) opened: Timestamp,
    /// When its last failure ended, once that has settled.
    pub(crate) ended: Option<Timestamp>,
    pub(crate) merged_into: Option<u64>,
    pub(super) reopened: u32,
    pub(super) muted_until: Option<Timestamp>,
    /// The causes that people have rejected.
    pub(super) rejected: Vec<Index>,
    /// Whether it takes all failures beyond the limits on incidents.
    pub(crate) is_overflow: bool,
    /// Whether the stored entries may differ from it.
    pub(crate) is_dirty: bool,
}

#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) failure: Failure,
    /// What fails, or what the alert is about. `None` until that is looked up.
    pub(crate) objects: Option<Vec<ObjectId>>,
}

/// The causes of one member.
#[derive(Debug)]
pub(super) struct Lead {
    /// `None` for the causes that an earlier leader has stored.
    pub(super) subject: Option<Subject>,
    pub(super) findings: Findings,
    searches: usize,
    searched: Timestamp,
}

impl Member {
    pub(super) fn new(failure: Failure) -> Member {
        let objects = match &failure.subject {
            Subject::Object(id) => Some(vec![id.clone()]),
            Subject::Alert(_) => None,
        };
        Member { failure, objects }
    }

    pub(crate) fn objects(&self) -> &[ObjectId] {
        self.objects.as_deref().unwrap_or_default()
    }

    pub(super) fn look_up(&mut self, examiner: &Examiner<'_>) -> Result<(), MomentError> {
        if self.objects.is_none() {
            let event = self.failure.event.read(examiner.explainer())?;
            let objects = event
                .map(|it| examiner.objects_of(&it.view()))
                .unwrap_or_default();
            // A later step has time for it.
            self.objects = Some(objects)
                .filter(|it| !it.is_empty() || !examiner.explainer().limit.is_reached());
        }
        Ok(())
    }
}

impl Lead {
    pub(super) fn new(subject: Option<Subject>, findings: Findings, now: Timestamp) -> Lead {
        Lead {
            subject,
            findings,
            searches: 0,
            searched: now,
        }
    }
}

impl Case {
    pub(super) fn new(now: Timestamp) -> Case {
        Case {
            members: BTreeMap::new(),
            leads: Vec::new(),
            opened: now,
            ended: None,
            merged_into: None,
            reopened: 0,
            muted_until: None,
            rejected: Vec::new(),
            is_overflow: false,
            is_dirty: true,
        }
    }

    /// Continues what an earlier leader has stored.
    pub(super) fn of(incident: &Incident) -> Case {
        let mut case = Case {
            ended: incident.ended,
            merged_into: incident.merged_into,
            reopened: incident.reopened,
            is_overflow: incident.title.starts_with(OVERFLOW_TITLE),
            ..Case::new(incident.started)
        };
        for it in &incident.alerts {
            let (subject, kind) = (
                Subject::Alert(id_of(&it.alert)),
                Kind::Alert(it.alert.name.clone()),
            );
            let failure = Failure::new(subject, kind, it.since, EventRef::at(it.index, &it.alert));
            let failure = Failure {
                severity: it.severity,
                ended: it.ended,
                message: it.message.clone(),
                ..failure
            };
            case.add(Member::new(failure));
        }
        for it in incident
            .objects
            .iter()
            .filter(|it| incident.alerts.iter().all(|alert| alert.index != it.index))
        {
            let failure = Failure::new(
                Subject::Object(id_of(&it.object)),
                Kind::Stored,
                it.since,
                EventRef::at(it.index, &it.object),
            );
            case.add(Member::new(Failure {
                ended: it.ended,
                message: it.message.clone(),
                ..failure
            }));
        }
        let findings = Findings {
            causes: incident.causes.clone(),
            blind_spots: incident.blind_spots.clone(),
            ..Findings::default()
        };
        case.leads.push(Lead::new(None, findings, incident.started));
        case.follow_remarks(incident);
        case
    }

    pub(crate) fn follow_remarks(&mut self, incident: &Incident) {
        let verdicts = incident
            .remarks
            .iter()
            .filter_map(|it| Some((it.cause?, it.kind == RemarkKind::Reject)));
        let verdicts: BTreeMap<_, _> = verdicts.collect();
        self.rejected = verdicts
            .into_iter()
            .filter(|(_, is_rejected)| *is_rejected)
            .map(|(it, _)| it)
            .collect();
        (self.muted_until, self.is_dirty) = (incident.muted_until, true);
        self.drop_rejected();
    }

    fn drop_rejected(&mut self) {
        for lead in &mut self.leads {
            lead.findings
                .causes
                .retain(|it| it.index().is_none_or(|it| !self.rejected.contains(&it)));
        }
    }

    /// Adds a member, or updates the one with its subject.
    pub(super) fn add(&mut self, member: Member) {
        match self.members.get_mut(&member.failure.subject) {
            Some(known) => {
                known.objects = member.objects.or(known.objects.take());
                self.update(member.failure);
            }
            None => {
                self.members.insert(member.failure.subject.clone(), member);
                self.is_dirty = true;
            }
        }
    }

    pub(super) fn update(&mut self, mut failure: Failure) {
        let Some(Member { failure: known, .. }) = self.members.get_mut(&failure.subject) else {
            return;
        };
        failure.since = failure.since.min(known.since);
        failure.severity = failure.severity.max(known.severity);
        failure.is_minor &= known.is_minor;
        failure.lines = failure.lines.or_else(|| known.lines.clone());
        if *known != failure {
            (*known, self.is_dirty) = (failure, true);
        }
    }

    pub(super) fn add_lead(&mut self, lead: Lead) {
        let is_better = lead.findings.first(Confidence::High).is_some()
            && self.first(Confidence::High).is_none();
        if !self.is_overflow && (is_better || self.leads.len() < LEADS_MAX) {
            self.leads.push(lead);
            self.drop_rejected();
            self.is_dirty = true;
        }
    }

    /// The findings with the most certain cause, and among those the earliest.
    pub(crate) fn findings(&self) -> Option<&Findings> {
        self.best_lead().map(|it| &it.findings)
    }

    fn best_lead(&self) -> Option<&Lead> {
        self.leads
            .iter()
            .rev()
            .max_by_key(|it| it.findings.causes.first().map(confidence_of))
    }

    /// The member whose causes the incident has.
    pub(crate) fn leading(&self) -> Option<&Member> {
        self.members.get(self.best_lead()?.subject.as_ref()?)
    }

    pub(crate) fn first(&self, least: Confidence) -> Option<&Cause> {
        self.findings()?.first(least)
    }

    pub(super) fn has_object(&self, id: &ObjectId) -> bool {
        self.members.values().any(|it| it.objects().contains(id))
    }

    pub(super) fn failures(&self) -> impl Iterator<Item = &Failure> {
        self.members.values().map(|it| &it.failure)
    }

    /// Whether it has a member with the topic and the namespace of this one.
    pub(super) fn has_neighbour(&self, subject: &Subject) -> bool {
        let (Subject::Object(id) | Subject::Alert(id)) = subject;
        let first = id.sibling(&id.topic, "");
        let first = match subject {
            Subject::Object(_) => Subject::Object(first),
            Subject::Alert(_) => Subject::Alert(first),
        };
        let next = self.members.range(first..).next();
        next.is_some_and(|(_, it)| {
            (&it.failure.id().topic, &it.failure.id().namespace) == (&id.topic, &id.namespace)
        })
    }

    /// When its last failure ended, even if that has not settled yet.
    pub(super) fn last_end(&self) -> Option<Timestamp> {
        let last = || {
            self.failures()
                .try_fold(Timestamp::MIN, |last, it| Some(last.max(it.ended?)))
        };
        self.ended.or_else(last)
    }

    pub(super) fn since(&self) -> Timestamp {
        self.members
            .values()
            .map(|it| it.failure.since)
            .min()
            .unwrap_or(self.opened)
    }

    /// When the last of these members ended, if that is long enough ago.
    pub(crate) fn settled_end<'a>(
        &self,
        members: impl Iterator<Item = &'a Member>,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let end = members
            .map(|it| it.failure.ended.unwrap_or(Timestamp::MAX))
            .max()
            .unwrap_or(self.opened);
        let settle_time = (SETTLE_TIME << self.reopened.min(8)).min(SETTLE_TIME_MAX);
        (end <= after(now, -settle_time)).then_some(end)
    }

    /// Looks up the objects of further alerts, and searches for a better cause.
    pub(super) fn investigate(
        &mut self,
        diagnoser: &Diagnoser,
        examiner: &Examiner<'_>,
    ) -> Result<(), MomentError> {
        let (now, explainer) = (examiner.now(), examiner.explainer());
        let named = self
            .members
            .values()
            .filter(|it| it.failure.is_alert() && it.objects.is_some())
            .count();
        let unnamed = self.members.values_mut().filter(|it| it.objects.is_none());
        for member in unnamed.take(
            NAMED_ALERTS_MAX
                .saturating_sub(named)
                .min(NAMED_IN_STEP_MAX),
        ) {
            member.look_up(examiner)?;
            self.is_dirty = true;
        }
        let is_settled = self.is_overflow || self.first(Confidence::High).is_some();
        if is_settled || diagnoser.is_behind || !diagnoser.has_time() {
            return Ok(());
        }
        let is_new = |it: &&Member| {
            self.leads
                .iter()
                .all(|lead| lead.subject.as_ref() != Some(&it.failure.subject))
        };
        let next = self
            .members
            .values()
            .filter(is_new)
            .min_by_key(|it| it.failure.since);
        if let Some(Member { failure, .. }) = next.filter(|_| self.leads.len() < LEADS_MAX) {
            let findings = diagnoser.find(&failure.event, explainer);
            self.add_lead(Lead::new(Some(failure.subject.clone()), findings, now));
            return Ok(());
        }
        for lead in &mut self.leads {
            let Some(Member { failure, .. }) =
                lead.subject.as_ref().and_then(|it| self.members.get(it))
            else {
                continue;
            };
            let is_due = SEARCH_PAUSES
                .get(lead.searches)
                .is_some_and(|it| after(lead.searched, *it) <= now);
            // An end after a rollback is evidence.
            let has_ended = lead.searches <= SEARCH_PAUSES.len()
                && failure.ended.is_some_and(|it| it > lead.searched);
            if (is_due || has_ended) && diagnoser.has_time() {
                let findings = diagnoser.find(&failure.event, explainer);
                if findings.causes.len() >= lead.findings.causes.len().min(1) {
                    lead.findings = findings;
                }
                (lead.searches, lead.searched, self.is_dirty) = (lead.searches + 1, now, true);
            }
        }
        self.drop_rejected();
        Ok(())
    }
}
