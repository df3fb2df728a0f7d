//! The current problems of an agent, for the summary of `tidings status`. An agent stays ready with most of them.

use tidings_api_types::status::AgentStatus;
use tidings_api_types::status_sections::HistoryIndexSection;

use crate::terminal::output::{Style, format_bytes, format_millis, format_seconds, pluralize};
use crate::terminal::printable::printable;

/// From this lag of the index on, questions are noticeably slower.
const INDEX_LAG_SECONDS_MIN: u64 = 5;
/// As in the alert `TidingsServerSilent`.
const SILENCE_MS_MAX: u64 = 10_000;

/// A line of the summary, and its color.
type Problem = (Style, String);

/// Lists the problems in a status. `sections` has the title of each section, and the name and formatted value of each
/// of its fields.
pub(super) fn list(
    status: &AgentStatus,
    sections: &[(String, Vec<(String, String)>)],
    open_incidents: u64,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    if open_incidents > 0 {
        let open = pluralize(open_incidents, "incident is", "incidents are");
        let line = format!("{open} open: see `tidings incident list`");
        problems.push((Style::Red, line));
    }
    for (section, fields) in sections {
        let found = fields
            .iter()
            .filter_map(|(name, value)| in_field(section, name, value));
        problems.extend(found);
    }
    problems.extend(silent_servers(status));
    problems.extend(index_lag(status));
    problems
}

/// The problem that a field describes. Fields are recognized by their names, so new sections need no code here.
fn in_field(section: &str, name: &str, value: &str) -> Option<Problem> {
    let line = match (section, name) {
        _ if value.is_empty() => return None,
        ("incidents", "tracking") if value != "ok" => {
            // An operator may have switched the tracking off.
            return Some((
                Style::Yellow,
                format!("its incidents are not current: {value}"),
            ));
        }
        ("archive", "failure" | "snapshot failure") => format!("its archive is failing: {value}"),
        ("retention", "disagreement" | "pending") => {
            format!("its retention needs attention: {value}")
        }
        ("webhooks", "failing" | "disabled") => {
            format!("{name} webhooks: {value}; see `tidings deliveries`")
        }
        (_, "reason") if section.starts_with("not joined") => format!("it has {section}: {value}"),
        (_, "problem" | "failure" | "failed" | "warning" | "not stored" | "not reached") => {
            format!("problem in {section}: {value}")
        }
        _ => {
            let part = name.strip_suffix(" problem")?;
            format!("problem in {section} {part}: {value}")
        }
    };
    Some((Style::Red, line))
}

/// The servers that do not answer the leader. Other servers have no regular contact with each other.
fn silent_servers(status: &AgentStatus) -> impl Iterator<Item = Problem> {
    let is_leader = status.role.as_deref() == Some("leader");
    let servers = status.servers.iter().flatten().map(|it| &it.server);
    let others = servers.filter(move |it| is_leader && !it.leader);
    others.filter_map(|server| {
        let duration = match server.last_contact_ms {
            Some(..=SILENCE_MS_MAX) => return None,
            Some(millis) => format!(" for {}", format_millis(millis)),
            None => String::new(),
        };
        let name = printable(&server.name);
        Some((
            Style::Red,
            format!("it has had no contact with server {name}{duration}"),
        ))
    })
}

fn index_lag(status: &AgentStatus) -> Option<Problem> {
    let index = status.section::<HistoryIndexSection>();
    let index = index.filter(|it| it.lag_seconds >= INDEX_LAG_SECONDS_MIN)?;
    let line = format!(
        "its index is behind by {} and {}: searches and counts are slower until it has caught up",
        format_seconds(index.lag_seconds),
        format_bytes(index.unindexed_bytes)
    );
    Some((Style::Yellow, line))
}
