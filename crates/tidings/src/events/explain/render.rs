//! Explanations as text.

use serde::Deserialize;
use serde_json::value::RawValue;
use tidings_api_types::history::{
    EventContext, HealthStatus, IncidentName, Lane, ObjectHistory, ObjectName, PrecedingChanges,
    Tone,
};
use tidings_client::DescribedEvent;
use tidings_encoding::{Index, Severity};

use super::diagnosis::add_diagnosis;
use super::report::{Report, object_label};
use crate::terminal::description::describe;
use crate::terminal::local_time;
use crate::terminal::output::{Style, TerminalStyle, pluralize};
use crate::terminal::table::non_empty;

/// The newest states of a lane that are shown.
const STATES_MAX: usize = 6;
/// Changes, and fields of each, in the short list that follows the causes.
const SHORT_CHANGES_MAX: usize = 5;
const SHORT_FIELDS_MAX: usize = 2;

/// What distinguishes an event from all others.
#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "PascalCase")]
struct EventIdentity {
    index: Index,
    id: String,
}

/// With `lists_all_changes`, the list of changes is not shortened.
pub(super) fn event_text(
    context: &EventContext,
    answer: &PrecedingChanges,
    lists_all_changes: bool,
    terminal: TerminalStyle,
) -> serde_json::Result<String> {
    let mut report = Report::new(terminal);
    let severity = report.event(&context.event, "")?;
    add_diagnosis(&mut report, answer, severity > Severity::Info)?;
    if let Some(nearest) = nearest_last_lines(context)? {
        report.heading("Last lines");
        report.event(nearest, "")?;
    }
    report.objects("Objects", &context.objects);
    add_changes(
        &mut report,
        answer,
        !lists_all_changes && answer.causes.is_some(),
    )?;
    if !context.links.is_empty() {
        report.heading("Links");
    }
    for link in &context.links {
        report.phrases(None, [format!("{}: {}", link.name, link.url)]);
    }
    Ok(report.into_text())
}

/// The nearest event with last lines. Further ones are usually earlier attempts of the same task. If the event has output
/// of its own, the others of its topic are such attempts too.
fn nearest_last_lines(context: &EventContext) -> serde_json::Result<Option<&RawValue>> {
    let own: DescribedEvent = serde_json::from_str(context.event.get())?;
    let has_output = !describe(&own).output.is_empty();
    for json in &context.last_lines {
        let other: DescribedEvent = serde_json::from_str(json.get())?;
        if !has_output || other.event.topic != own.event.topic {
            return Ok(Some(json));
        }
    }
    Ok(None)
}

/// Adds the changes that are not among the causes.
fn add_changes(
    report: &mut Report,
    answer: &PrecedingChanges,
    is_short: bool,
) -> serde_json::Result<()> {
    let identity = |event: &RawValue| serde_json::from_str::<EventIdentity>(event.get()).ok();
    let causes: Vec<_> = answer
        .causes
        .iter()
        .flatten()
        .filter_map(|it| identity(&it.event))
        .collect();
    let others = answer.changes.iter();
    let others: Vec<_> = others
        .filter(|it| identity(&it.event).is_none_or(|it| !causes.contains(&it)))
        .collect();
    if others.is_empty() && !causes.is_empty() && !answer.more {
        return Ok(());
    }
    let title = if causes.is_empty() {
        "Changes"
    } else {
        "Other changes"
    };
    report.heading(&format!(
        "{title} since {}",
        local_time::describe(answer.since)
    ));
    let (changes_max, fields_max) = match is_short {
        true => (SHORT_CHANGES_MAX, SHORT_FIELDS_MAX),
        false => (usize::MAX, usize::MAX),
    };
    for change in others.iter().take(changes_max) {
        let relation = format!("{} {}", change.relation, change.via);
        report.event(&change.event, &format!("[{}] ", relation.trim_end()))?;
        let (shown, further) = change.fields.split_at(change.fields.len().min(fields_max));
        report.fields(shown, change.more_fields + further.len() as u64);
    }
    if answer.changes.is_empty() && !answer.more {
        report.note("None of its objects, node or namespace. --window looks further back.");
    }
    let omitted = answer.omitted + others.len().saturating_sub(changes_max) as u64;
    if omitted > 0 {
        let further = pluralize(omitted, "further change is", "further changes are");
        let remedy = if is_short {
            " --window 30m lists more."
        } else {
            ""
        };
        let bound = if answer.more_omitted { "At least " } else { "" };
        report.note(&format!("{bound}{further} not shown.{remedy}"));
    }
    if answer.more {
        report.note("The time was over before the search was complete: use a shorter --window.");
    }
    Ok(())
}

pub(super) fn object_text(
    history: &ObjectHistory,
    causes: Option<&PrecedingChanges>,
    terminal: TerminalStyle,
) -> serde_json::Result<String> {
    let mut report = Report::new(terminal);
    report.heading(&object_label(&history.object));
    add_health(&mut report, history);
    if let Some(causes) = causes {
        add_diagnosis(&mut report, causes, false)?;
    }
    report.objects("Belongs to", &history.owners);
    report.objects("Uses", &history.uses);
    report.heading("Versions");
    for version in &history.versions {
        let text = non_empty(&version.sentence).unwrap_or(&version.r#type);
        report.dated(version.index, Some(version.time), version.severity, text);
        report.fields(&version.fields, version.more_fields);
    }
    if history.more_versions {
        report.note("Older versions are not shown.");
    }
    let lanes = &history.lanes;
    if !lanes.lanes.is_empty() {
        report.heading("States");
    }
    lanes
        .lanes
        .iter()
        .for_each(|lane| add_lane(&mut report, lane));
    if lanes.omitted_lanes > 0 || lanes.more {
        report.note("Not all states are shown: use a later --since.");
    }
    Ok(report.into_text())
}

fn add_health(report: &mut Report, history: &ObjectHistory) {
    if let Some(health) = &history.health {
        let is = |status| health.status == status;
        let (style, sign) = if is(HealthStatus::Failing) || is(HealthStatus::Failed) {
            (Some(Style::Red), "✗ ")
        } else if is(HealthStatus::Degraded) {
            (Some(Style::Yellow), "! ")
        } else {
            (None, "")
        };
        report.paragraph(style, &format!("{sign}{health}"));
    }
    if let Some(IncidentName { id, title }) = &history.incident {
        report.paragraph(None, &format!("Incident {id}: {title}"));
        report.note(&format!("tidings incident show {id}"));
    }
}

/// One line with the start of the last span, and the states that led to it.
fn add_lane(report: &mut Report, lane: &Lane) {
    let Some(last) = lane.spans.last() else {
        return;
    };
    let mut states: Vec<&str> = lane.spans.iter().map(|span| span.state.as_str()).collect();
    states.dedup();
    if states.len() > STATES_MAX {
        states.splice(..states.len() - STATES_MAX, ["…"]);
    }
    let severity = match &last.tone {
        tone if *tone == Tone::Error => Severity::Error,
        tone if *tone == Tone::Warning => Severity::Warning,
        _ => Severity::Info,
    };
    let ObjectName { topic, name, .. } = &lane.object;
    let node = non_empty(&lane.node).filter(|node| node != name);
    let node = node.map(|node| format!(" on {node}")).unwrap_or_default();
    let text = format!("{topic} {name}{node}: {}", states.join(" → "));
    report.dated(last.index, Some(last.since), severity, &text);
}
