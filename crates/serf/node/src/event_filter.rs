//! Filters that select events for handlers and RPC clients, in Serf's notation.

use std::fmt;
use std::str::FromStr;

use thiserror::Error;
use tidings_gossip::Name;
use tidings_gossip::serf::MemberChange;

use crate::pool::PoolEvent;

/// Selects one kind of event, or all: `member-join`, `member-leave`, `member-failed`, `member-update`, `member-reap`,
/// `user`, `user:NAME`, `query`, `query:NAME`, `*`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventFilter {
    kind: &'static str,
    /// Name of the user event or query. Empty: any name.
    name: Name,
}

/// The text is not a filter that Serf accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("Invalid event filter")]
pub struct EventFilterError;

const ANY: &str = "*";
const USER: &str = "user";
const QUERY: &str = "query";

const CHANGES: [MemberChange; 5] = [
    MemberChange::Join,
    MemberChange::Leave,
    MemberChange::Failed,
    MemberChange::Update,
    MemberChange::Reap,
];

fn change_kind(change: MemberChange) -> &'static str {
    match change {
        MemberChange::Join => "member-join",
        MemberChange::Leave => "member-leave",
        MemberChange::Failed => "member-failed",
        MemberChange::Update => "member-update",
        MemberChange::Reap => "member-reap",
    }
}

impl PoolEvent {
    /// Serf's name for this kind of event: `member-join`, …, `user`, `query`.
    pub fn kind(&self) -> &'static str {
        match self {
            PoolEvent::Members { change, .. } => change_kind(*change),
            PoolEvent::User(_) => USER,
            PoolEvent::Query(_) => QUERY,
        }
    }
}

impl EventFilter {
    /// Parses one filter. The name in it need not be UTF-8.
    ///
    /// # Errors
    ///
    /// The text is not a valid filter.
    pub fn parse(text: &[u8]) -> Result<EventFilter, EventFilterError> {
        for kind in [USER, QUERY] {
            let name = text.strip_prefix(kind.as_bytes());
            if let Some([b':', name @ ..]) = name {
                let name = Name::new(bytes::Bytes::copy_from_slice(name));
                return Ok(EventFilter { kind, name });
            }
        }
        let kind = CHANGES
            .map(change_kind)
            .into_iter()
            .chain([USER, QUERY, ANY])
            .find(|kind| kind.as_bytes() == text)
            .ok_or(EventFilterError)?;
        let name = Name::default();
        Ok(EventFilter { kind, name })
    }

    /// Parses a comma-separated list of filters. An empty text selects all events.
    ///
    /// # Errors
    ///
    /// An entry is not a valid filter. Spaces are part of the entries, and an entry must not be empty.
    pub fn parse_list(text: &[u8]) -> Result<Vec<EventFilter>, EventFilterError> {
        let text = if text.is_empty() { b"*" } else { text };
        text.split(|byte| *byte == b',')
            .map(EventFilter::parse)
            .collect()
    }

    /// Whether the filter selects this event.
    pub fn matches(&self, event: &PoolEvent) -> bool {
        if self.kind == ANY {
            return true;
        }
        let has_name = |name: &Name| self.name.is_empty() || self.name == *name;
        self.kind == event.kind()
            && match event {
                PoolEvent::Members { .. } => true,
                PoolEvent::User(event) => has_name(&event.name),
                PoolEvent::Query(query) => has_name(&query.received().query.name),
            }
    }
}

impl FromStr for EventFilter {
    type Err = EventFilterError;

    fn from_str(text: &str) -> Result<EventFilter, EventFilterError> {
        EventFilter::parse(text.as_bytes())
    }
}

impl fmt::Display for EventFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind)?;
        if self.name.is_empty() {
            return Ok(());
        }
        write!(f, ":{}", self.name)
    }
}

#[cfg(test)]
mod tests {
    use tidings_gossip::wire::serf::UserEvent;

    use super::*;

    fn user(name: &str) -> PoolEvent {
        PoolEvent::User(UserEvent {
            name: Name::from(name),
            ..UserEvent::default()
        })
    }

    #[test]
    fn filter_selects_kind_and_name() {
        let failed = PoolEvent::Members {
            change: MemberChange::Failed,
            members: Vec::new(),
        };
        let matches = |filter: &str| {
            let filter: EventFilter = filter.parse().unwrap();
            [&failed, &user("deploy"), &user("user")].map(|event| filter.matches(event))
        };
        assert_eq!(matches("*"), [true, true, true]);
        assert_eq!(matches("member-failed"), [true, false, false]);
        assert_eq!(matches("member-join"), [false, false, false]);
        assert_eq!(matches("user"), [false, true, true]);
        assert_eq!(matches("user:"), [false, true, true]);
        assert_eq!(matches("user:deploy"), [false, true, false]);
        assert_eq!(matches("query:deploy"), [false, false, false]);
    }

    #[test]
    fn filter_list_is_parsed_as_by_serf() {
        let parse = |text: &str| {
            let filters = EventFilter::parse_list(text.as_bytes())?;
            Ok(filters.iter().map(EventFilter::to_string).collect())
        };
        let list = |texts: &[&str]| Ok(texts.iter().copied().map(String::from).collect::<Vec<_>>());
        assert_eq!(parse(""), list(&["*"]));
        assert_eq!(parse("user:a:b,query"), list(&["user:a:b", "query"]));
        for invalid in ["foo", "user,", "member-join, user", "member", "User"] {
            assert_eq!(parse(invalid), Err(EventFilterError), "{invalid}");
        }
    }
}
