//! A version of an incident, whole or for one namespace.

use std::collections::{BTreeMap, BTreeSet};

use tidings_api_types::history::ObjectName;
use tidings_api_types::incidents::{
    AffectedObject, Incident, IncidentAlert, IncidentStatus, LastLines, RemarkKind,
};
use tidings_cause_rules::{ObjectId, Sign};
use tidings_causes::{Examiner, Suspects};
use tidings_encoding::{Severity, Timestamp};
use tidings_history::MomentError;

use crate::failure::{Failure, Kind, Subject, id_of};
use crate::grouping::{Case, Findings, Member, OVERFLOW_TITLE};

/// The objects, alerts and causes that an incident lists.
const OBJECTS_MAX: usize = 100;
const ALERTS_MAX: usize = 50;
const CAUSES_MAX: usize = 5;
/// Objects whose changes can have ended an incident, apart from those on the path of its cause.
const SUSPECTS_MAX: usize = 8;

/// An incident whose objects have no names or sentences yet, because those need searches.
pub(super) struct Draft<'a> {
    pub(super) incident: Incident,
    /// For each of its objects, the failure that shows it.
    shown_by: Vec<&'a Failure>,
    /// All its failures, also those that it has no room to list.
    members: Vec<&'a Member>,
    topics: BTreeSet<String>,
    is_overflow: bool,
}

/// Whether a team that reads only this namespace may know of a member.
pub(super) fn is_in(member: &Member, namespace: &str) -> bool {
    let (Subject::Object(id) | Subject::Alert(id)) = &member.failure.subject;
    id.namespace == namespace && member.failure.event.namespace == namespace
}

impl<'a> Draft<'a> {
    /// `base` has the number, the namespace of a part, the remarks, and all else from the stored version.
    pub(super) fn new(
        base: Incident,
        case: &'a Case,
        findings: Option<&Findings>,
        now: Timestamp,
    ) -> Draft<'a> {
        let mut draft = Draft {
            topics: base.topics.iter().cloned().collect(),
            incident: base,
            shown_by: Vec::new(),
            members: Vec::new(),
            is_overflow: case.is_overflow,
        };
        let part = draft.incident.part_in.clone();
        let mut members: Vec<_> = case
            .members
            .values()
            .filter(|it| part.as_ref().is_none_or(|part| is_in(it, part)))
            .collect();
        members.sort_by_key(|it| it.failure.since);
        let incident = &mut draft.incident;
        incident.merged_into = case.merged_into;
        incident.ended = match part {
            Some(_) if case.merged_into.is_none() => case
                .settled_end(members.iter().copied(), now)
                .or(case.ended),
            _ => case.ended,
        };
        incident.status = incident
            .ended
            .map_or(IncidentStatus::Open, |_| IncidentStatus::Resolved)
            .into();
        if let Some(first) = members.first() {
            let impact = members
                .iter()
                .filter(|it| !it.failure.is_minor)
                .map(|it| it.failure.severity)
                .max();
            incident.impact = impact.unwrap_or(Severity::Error).max(incident.impact);
            incident.started = if incident.title.is_empty() {
                first.failure.since
            } else {
                incident.started.min(first.failure.since)
            };
            draft.list_objects(&members);
            draft.list_alerts(&members);
            draft.add_last_lines(&members);
        }
        if let Some(findings) = findings {
            draft.add_causes(findings);
        }
        draft.members = members;
        draft
    }

    fn list_objects(&mut self, members: &[&'a Member]) {
        let mut objects = BTreeMap::<&ObjectId, (AffectedObject, &Failure)>::new();
        // An object's own failure says more than an alert about it.
        let (alerts, own): (Vec<&Member>, Vec<&Member>) =
            members.iter().partition(|it| it.failure.is_alert());
        for member in own.into_iter().chain(alerts) {
            let Failure {
                since,
                ended,
                event,
                ..
            } = &member.failure;
            for id in member.objects().iter().filter(|it| {
                self.incident
                    .part_in
                    .as_ref()
                    .is_none_or(|part| it.namespace == *part)
            }) {
                let new = AffectedObject {
                    object: unnamed(id, ""),
                    message: String::new(),
                    since: *since,
                    ended: *ended,
                    index: event.index,
                };
                let (known, _) = objects.entry(id).or_insert((new, &member.failure));
                known.since = known.since.min(*since);
                known.ended = known.ended.zip(*ended).map(|(one, other)| one.max(other));
            }
        }
        let mut objects: Vec<_> = objects.into_values().collect();
        objects.sort_by_key(|(it, _)| it.since);
        self.incident.more_objects = shorten(&mut objects, OBJECTS_MAX, |(it, _)| it.ended);
        (self.incident.objects, self.shown_by) = objects.into_iter().unzip();
    }

    fn list_alerts(&mut self, members: &[&Member]) {
        let mut alerts: Vec<_> = members
            .iter()
            .map(|it| &it.failure)
            .filter(|it| it.is_alert())
            .collect();
        self.incident.more_alerts = shorten(&mut alerts, ALERTS_MAX, |it| it.ended);
        let listed = alerts
            .into_iter()
            .filter_map(|it| match (&it.subject, &it.kind) {
                (Subject::Alert(id), Kind::Alert(name)) => Some(IncidentAlert {
                    alert: unnamed(id, name),
                    message: it.message.clone(),
                    severity: it.severity,
                    since: it.since,
                    ended: it.ended,
                    index: it.event.index,
                }),
                _ => None,
            });
        self.incident.alerts = listed.collect();
    }

    /// The lines of the earliest failure that has any.
    fn add_last_lines(&mut self, members: &[&Member]) {
        let found = members
            .iter()
            .find_map(|it| Some((it.objects().first()?, it.failure.lines.as_ref()?)));
        if let Some((object, lines)) = found {
            self.topics.insert(lines.event.topic.clone());
            self.incident.last_lines = Some(LastLines {
                object: unnamed(object, ""),
                index: lines.event.index,
                lines: lines.lines.clone(),
            });
        }
    }

    /// A confirmed cause stays, whatever a later search finds.
    fn add_causes(&mut self, findings: &Findings) {
        let incident = &mut self.incident;
        let mut causes = std::mem::take(&mut incident.causes);
        causes.retain(|it| incident.verdict(it) == Some(RemarkKind::Confirm));
        let confirmed: Vec<_> = causes.iter().map(|it| it.index()).collect();
        causes.extend(
            findings
                .causes
                .iter()
                .filter(|it| !confirmed.contains(&it.index()))
                .cloned(),
        );
        (incident.causes, incident.blind_spots) = (causes, findings.blind_spots.clone());
        incident.apply_verdicts();
        incident.causes.truncate(CAUSES_MAX);
    }

    /// Adds the names, the title, the ending change and the quoted topics. `examiner` has the grants of the readers.
    pub(super) fn complete(mut self, examiner: &Examiner<'_>) -> Result<Incident, MomentError> {
        let incident = &mut self.incident;
        for (object, failure) in incident.objects.iter_mut().zip(&self.shown_by) {
            let id = id_of(&object.object);
            object.object = examiner.object_name(&id);
            object.message = match &failure.kind {
                Kind::Sign(sign) if failure.message.is_empty() => {
                    examiner.symptom(&id, *sign, None)
                }
                Kind::Sign(sign) => {
                    let symptom = examiner.symptom(&id, *sign, None);
                    format!("{}: {}", symptom.trim_end_matches('.'), failure.message)
                }
                Kind::Alert(name) => examiner.symptom(&id, Sign::Errors, Some(name)),
                Kind::Stored => failure.message.clone(),
            };
            self.topics.insert(failure.event.topic.clone());
        }
        if let Some(lines) = &mut incident.last_lines {
            lines.object = examiner.object_name(&id_of(&lines.object));
        }
        if incident.merged_into.is_none() {
            let title = title_of_nodes(incident, &self.members, examiner);
            let title = title.unwrap_or_else(|| title_of_objects(incident, &self.shown_by));
            incident.title = match self.is_overflow && !title.starts_with(OVERFLOW_TITLE) {
                true => format!("{OVERFLOW_TITLE}: {title}"),
                false => title,
            };
        }
        incident.ended_by = match incident.ended.filter(|_| incident.merged_into.is_none()) {
            Some(ended) => {
                // An alert ends minutes after the failure that it is about.
                let own_ends = self
                    .shown_by
                    .iter()
                    .filter(|it| !it.is_alert())
                    .filter_map(|it| it.ended);
                examiner.ending_change(
                    &suspects(incident),
                    incident.started..own_ends.max().unwrap_or(ended).min(ended),
                )?
            }
            None => None,
        };
        if let Some(change) = &mut incident.ended_by {
            change.event = Findings::without_payload(&change.event);
        }

        let changes = incident.causes.iter().map(|it| (&it.event, &it.changed_by));
        for (event, authors) in changes.chain(
            incident
                .ended_by
                .iter()
                .map(|it| (&it.event, &it.changed_by)),
        ) {
            let topic = Findings::object_of(event).topic;
            self.topics.extend(
                examiner
                    .authors_topic(&topic)
                    .filter(|_| !authors.is_empty())
                    .map(str::to_owned),
            );
            self.topics.insert(topic);
        }
        let steps = incident
            .causes
            .iter()
            .flat_map(|it| &it.path)
            .map(|it| &it.object);
        let names = steps
            .chain(incident.objects.iter().map(|it| &it.object))
            .chain(incident.alerts.iter().map(|it| &it.alert));
        self.topics.extend(names.map(|it| it.topic.clone()));
        incident.topics = self
            .topics
            .into_iter()
            .filter(|it| !it.is_empty())
            .collect();
        Ok(self.incident)
    }
}

fn unnamed(id: &ObjectId, name: &str) -> ObjectName {
    let ObjectId {
        topic,
        namespace,
        key,
    } = id.clone();
    ObjectName {
        topic,
        namespace,
        key,
        name: name.to_owned(),
    }
}

/// Removes those that have ended first, and then the latest. Returns their number.
fn shorten<T>(list: &mut Vec<T>, count_max: usize, ended: impl Fn(&T) -> Option<Timestamp>) -> u64 {
    let count = list.len();
    let mut room = count_max.saturating_sub(list.iter().filter(|it| ended(it).is_none()).count());
    list.retain(|it| ended(it).is_none() || room.checked_sub(1).map(|left| room = left).is_some());
    list.truncate(count_max);
    (count - list.len()) as u64
}

/// Says what the failures have in common, if several nodes are down or several workloads on one node are unresponsive.
fn title_of_nodes(
    incident: &Incident,
    members: &[&Member],
    examiner: &Examiner<'_>,
) -> Option<String> {
    let failures = || members.iter().map(|it| &it.failure);
    let down: Vec<_> = failures()
        .filter(|it| it.is_of_node)
        .map(|it| it.id().clone())
        .collect();
    let hanging: Vec<_> = failures().filter_map(Failure::suspected_node).collect();
    let (main, count) = match (&down[..], &hanging[..]) {
        ([_, _, ..], _) => (examiner.outage_of_nodes(&down)?, down.len()),
        // A team may not know the nodes.
        ([], [node, _, ..])
            if incident.part_in.is_none() && hanging.iter().all(|it| it == node) =>
        {
            let (count, name) = (hanging.len(), examiner.object_name(node).name);
            (
                format!("{count} workloads do not answer their health checks, all on node {name}"),
                count,
            )
        }
        _ => return None,
    };
    let objects = incident.objects.len() as u64 + incident.more_objects;
    Some(with_further(
        main,
        objects.saturating_sub(count as u64),
        "object",
    ))
}

/// Names the failure that is closest to the cause.
fn title_of_objects(incident: &Incident, shown_by: &[&Failure]) -> String {
    let path = incident.causes.first().map_or(&[][..], |it| &it.path);
    let rank = |(object, failure): &(&AffectedObject, &&Failure)| {
        let distance = path
            .iter()
            .position(|it| id_of(&it.object) == id_of(&object.object));
        let is_general = matches!(
            failure.kind,
            Kind::Sign(Sign::Unavailable | Sign::ReleaseFailure)
        );
        (
            failure.is_minor,
            failure.is_alert(),
            is_general,
            distance.unwrap_or(usize::MAX),
            std::cmp::Reverse(failure.severity),
        )
    };
    let main = incident
        .objects
        .iter()
        .zip(shown_by)
        .min_by_key(rank)
        .map(|(it, _)| it.message.trim_end_matches('.').to_owned());
    let (main, further, noun) = match (main, incident.alerts.first()) {
        (Some(main), _) => (
            main,
            incident.objects.len() as u64 + incident.more_objects - 1,
            "object",
        ),
        (None, Some(it)) => (
            format!("The alert {} fires", it.alert.name),
            incident.alerts.len() as u64 + incident.more_alerts - 1,
            "alert",
        ),
        (None, None) => return incident.title.clone(),
    };
    with_further(main, further, noun)
}

fn with_further(main: String, further: u64, noun: &str) -> String {
    match further {
        0 => main,
        1 => format!("{main} (and 1 more {noun})"),
        _ => format!("{main} (and {further} more {noun}s)"),
    }
}

fn suspects(incident: &Incident) -> Suspects {
    let cause = incident.causes.first();
    let path = cause
        .into_iter()
        .flat_map(|it| &it.path)
        .map(|it| &it.object);
    let others: BTreeSet<_> = path
        .chain(
            incident
                .objects
                .iter()
                .take(SUSPECTS_MAX)
                .map(|it| &it.object),
        )
        .map(id_of)
        .collect();
    Suspects {
        cause: cause.map(|it| {
            (
                Findings::object_of(&it.event),
                it.fields
                    .first()
                    .map(|it| it.path.clone())
                    .unwrap_or_default(),
            )
        }),
        others: others.into_iter().collect(),
    }
}
