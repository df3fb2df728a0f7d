//! Compares the incidents of a recording with its faults.

use std::fmt;

use tidings_faults::Micros;

use super::labels::{Fault, Labels};
use crate::incidents::{SECOND, Tracked, Version};

/// The share of faults that must have exactly one incident, which ends after the repair.
const GOAL_PERCENT: usize = 95;
/// The longest median time from a visible failure to its incident.
const GOAL_DELAY: Micros = 45 * SECOND;

/// How well tidings has told one recording.
pub struct Score {
    name: String,
    faults: Vec<Outcome>,
    /// The titles of the incidents that belong to no fault.
    false_alarms: Vec<String>,
}

struct Outcome {
    name: String,
    is_held_out: bool,
    flaw: Option<&'static str>,
    /// From the visible failure, or from the start of tidings, to the first incident.
    delay: Option<Micros>,
    /// Its incidents, with the seconds from the start of the fault to their opening and to their end.
    incidents: Vec<String>,
}

impl Score {
    pub fn new(name: String, labels: &Labels, tracked: &Tracked) -> Score {
        let incidents: Vec<&[Version]> = tracked.incidents.values().map(Vec::as_slice).collect();
        let false_alarms = incidents
            .iter()
            .filter(|it| !labels.faults.iter().any(|fault| has(it, fault)));
        Score {
            name,
            faults: labels
                .faults
                .iter()
                .map(|it| Outcome::new(it, labels, &incidents))
                .collect(),
            false_alarms: false_alarms
                .map(|it| describe(it, labels.started.as_unix_micros()))
                .collect(),
        }
    }

    fn good(&self) -> usize {
        self.faults.iter().filter(|it| it.flaw.is_none()).count()
    }

    /// A fault without an incident counts as the latest.
    fn median_delay(&self) -> Option<Micros> {
        let mut delays: Vec<_> = self
            .faults
            .iter()
            .map(|it| it.delay.unwrap_or(Micros::MAX))
            .collect();
        delays.sort_unstable();
        delays.get(delays.len() / 2).copied()
    }

    pub fn missed_goals(&self) -> Vec<&'static str> {
        let goals = [
            (
                self.good() * 100 >= self.faults.len() * GOAL_PERCENT,
                "one incident for each fault",
            ),
            (self.false_alarms.is_empty(), "no incident without a fault"),
            (self.median_delay() <= Some(GOAL_DELAY), "the median time"),
        ];
        goals
            .into_iter()
            .filter(|it| !it.0)
            .map(|it| it.1)
            .collect()
    }
}

impl Outcome {
    fn new(fault: &Fault, labels: &Labels, incidents: &[&[Version]]) -> Outcome {
        let own: Vec<&[Version]> = incidents
            .iter()
            .copied()
            .filter(|it| has(it, fault))
            .collect();
        let (began, repaired) = (
            fault.began.as_unix_micros(),
            fault.repaired.as_unix_micros(),
        );
        let flaw = match own[..] {
            [] => Some("no incident"),
            [versions] if labels.faults.iter().filter(|it| has(versions, it)).count() > 1 => {
                Some("shares its incident")
            }
            [versions] if versions[0].time < began => Some("opened before the fault"),
            [versions] if versions[0].time > repaired => Some("opened after the repair"),
            [versions]
                if versions
                    .iter()
                    .any(|it| !it.incident.is_open() && it.time < repaired) =>
            {
                Some("ended before the repair")
            }
            [versions] if versions.last().is_some_and(|it| it.incident.is_open()) => {
                Some("did not end")
            }
            [versions] if versions.iter().filter(|it| it.is_opening).count() > 1 => {
                Some("opened again")
            }
            [_] => None,
            _ => Some("several incidents"),
        };
        let visible = fault
            .visible
            .unwrap_or(fault.began)
            .max(labels.started)
            .as_unix_micros();
        Outcome {
            name: fault.name.clone(),
            is_held_out: fault.held_out,
            flaw,
            delay: own
                .iter()
                .map(|it| it[0].time)
                .find(|it| *it >= began)
                .map(|it| it - visible),
            incidents: own.iter().map(|it| describe(it, began)).collect(),
        }
    }
}

fn has(versions: &[Version], fault: &Fault) -> bool {
    versions.iter().any(|it| fault.is_in(&it.incident))
}

fn describe(versions: &[Version], start: Micros) -> String {
    let seconds = |version: &Version| ((version.time - start) / SECOND).to_string();
    let end = versions.last().filter(|it| !it.incident.is_open());
    let (first, end) = (&versions[0], end.map(seconds).unwrap_or_default());
    format!("{}..{end} s: {}", seconds(first), first.incident.title)
}

impl fmt::Display for Score {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.name)?;
        for Outcome {
            name,
            flaw,
            delay,
            incidents,
            ..
        } in &self.faults
        {
            let delay = delay
                .map(|it| format!("{} s", it / SECOND))
                .unwrap_or_default();
            writeln!(
                f,
                "  {name:30} {:24} {delay:>6}  {}",
                flaw.unwrap_or("ok"),
                incidents.join("; ")
            )?;
        }
        for incident in &self.false_alarms {
            writeln!(f, "  without a fault: {incident}")?;
        }
        if let Some(delay) = self.median_delay() {
            let (good, all) = (self.good(), self.faults.len());
            writeln!(
                f,
                "faults with exactly one incident, which ends after the repair: {good} of {all}"
            )?;
            writeln!(
                f,
                "median time from the visible failure to the incident: {} s",
                delay / SECOND
            )?;
        }
        let held_out = self.faults.iter().filter(|it| it.is_held_out);
        if let all @ 1.. = held_out.clone().count() {
            let good = held_out.filter(|it| it.flaw.is_none()).count();
            writeln!(
                f,
                "the same among the faults that were written after the rules: {good} of {all}"
            )?;
        }
        writeln!(f, "incidents without a fault: {}", self.false_alarms.len())?;
        self.missed_goals()
            .iter()
            .try_for_each(|it| writeln!(f, "MISSED GOAL: {it}"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use tidings_api_types::incidents::{Incident, IncidentStatus};
    use tidings_encoding::Timestamp;

    use super::*;

    /// An incident about these namespaces, with the seconds of its opening and its end.
    fn incident(namespaces: &[&str], opened: Micros, ended: Option<Micros>) -> Vec<Version> {
        let object = |namespace: &&str| {
            let object = json!({
                "Object": {"Topic": "Job", "Namespace": namespace, "Key": "api", "Name": "api"},
                "Message": "It fails.", "Since": "1970-01-01T00:01:40Z", "Index": 1,
            });
            serde_json::from_value(object).unwrap()
        };
        let version = |second: Micros| Version {
            time: second * SECOND,
            is_opening: second == opened,
            incident: Incident {
                objects: namespaces.iter().map(object).collect(),
                status: if second == opened {
                    IncidentStatus::Open
                } else {
                    IncidentStatus::Resolved
                }
                .into(),
                ..Incident::default()
            },
        };
        [opened].into_iter().chain(ended).map(version).collect()
    }

    #[test]
    fn fault_needs_one_incident_of_its_own_that_lasts_until_the_repair() {
        let time = |second: Micros| Timestamp::from_unix_micros(second * SECOND);
        let fault = |name| json!({"name": name, "nodes": [], "began": time(100), "visible": time(110), "repaired": time(300)});
        let labels = json!({"system": "nomad", "started": time(0), "ended": time(900), "gaps": [], "faults": [fault("a"), fault("b")]});
        let labels: Labels = serde_json::from_value(labels).unwrap();
        let score = |incidents: Vec<_>| {
            let incidents = (1..).zip(incidents).collect();
            Score::new(
                String::new(),
                &labels,
                &Tracked {
                    incidents,
                    ..Tracked::default()
                },
            )
        };
        let good = |namespace| incident(&[namespace], 150, Some(350));
        for (incidents, flaw) in [
            (vec![good("a")], None),
            (vec![good("b")], Some("no incident")),
            (vec![good("a"), good("a")], Some("several incidents")),
            (
                vec![incident(&["a", "b"], 150, Some(350))],
                Some("shares its incident"),
            ),
            (
                vec![incident(&["a"], 90, Some(350))],
                Some("opened before the fault"),
            ),
            (
                vec![incident(&["a"], 310, Some(350))],
                Some("opened after the repair"),
            ),
            (
                vec![incident(&["a"], 150, Some(290))],
                Some("ended before the repair"),
            ),
            (vec![incident(&["a"], 150, None)], Some("did not end")),
        ] {
            assert_eq!(score(incidents).faults[0].flaw, flaw);
        }
        assert!(score(vec![good("a"), good("b")]).missed_goals().is_empty());
        let missed = score(vec![good("a"), good("c")]).missed_goals();
        assert_eq!(missed.len(), 3, "{missed:?}");
    }
}
