//! The stored incidents, and the commands that change them.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::value::to_raw_value;
use tidings_api_types::incidents::{
    Incident, OPENED, REMOVED, RESOLVED, SOURCE, TEAM_TOPIC, TOPIC, UPDATED, UpdateKind,
};
use tidings_cause_rules::seconds_between;
use tidings_encoding::{
    EventError, FrameView, Index, Limits, NamespaceSet, NewEvent, Payload, Timestamp,
};
use tidings_timeline::{CommandGroup, Entry, EntryChange, RecordChange, Stamper, StateView};

use crate::failure::DAY;

/// The record with the last number. All commands depend on its version, so those of a previous leader are rejected.
const RECORD: &str = "incident/last";
/// How long a resolved incident stays in the state, and how many do.
const KEPT_TIME: i64 = 30 * DAY;
const KEPT_MAX: usize = 500;
/// Objects whose keys are filter keys of an incident's events.
const FILTER_KEYS_MAX: usize = 16;

/// The number of an incident, and the namespace of a part.
pub(super) type Name = (u64, Option<String>);

#[derive(Debug)]
pub(super) struct Stored {
    pub(super) incident: Incident,
    pub(super) namespace: String,
    pub(super) time: Timestamp,
    index: Index,
}

/// The value of [`RECORD`]. This is a stored format.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Last {
    id: u64,
    /// Identifies the tracker that has written it.
    writer: String,
    time: Option<Timestamp>,
}

#[derive(Debug)]
pub(crate) struct Ledger {
    pub(super) entries: BTreeMap<Name, Stored>,
    /// The keys of users' own entries in these topics.
    foreign: BTreeSet<String>,
    /// The latest change of each topic when it was read.
    read: Option<[Index; 2]>,
    last: Last,
    /// The version of the record when this tracker began.
    first_version: u64,
}

impl Ledger {
    pub(crate) fn new(view: &StateView, stamper: &Stamper) -> Ledger {
        let (last, first_version) = read_last(view);
        let last = Last {
            writer: format!("{} {}", stamper.node(), stamper.time()),
            ..last
        };
        let mut ledger = Ledger {
            entries: BTreeMap::new(),
            foreign: BTreeSet::new(),
            read: None,
            last,
            first_version,
        };
        ledger.refresh(view);
        ledger
    }

    /// Whether another tracker has written since this one began.
    pub(crate) fn has_rival(&self, view: &StateView) -> bool {
        let (last, version) = read_last(view);
        version != self.first_version && last.writer != self.last.writer
    }

    /// When a tracker has last written.
    pub(crate) fn last_write(&self) -> Option<Timestamp> {
        self.last.time
    }

    /// Reads the entries that have changed, and returns the numbers of their incidents.
    pub(crate) fn refresh(&mut self, view: &StateView) -> Vec<u64> {
        let read = Some([TOPIC, TEAM_TOPIC].map(|it| view.topic_index(it)));
        if std::mem::replace(&mut self.read, read) == read {
            return Vec::new();
        }
        let (mut earlier, mut changed) = (std::mem::take(&mut self.entries), Vec::new());
        self.foreign.clear();
        for entry in [TOPIC, TEAM_TOPIC]
            .into_iter()
            .flat_map(|it| view.list(it, &NamespaceSet::All, ""))
        {
            let Ok(id) = entry.name.key.parse::<u64>() else {
                continue;
            };
            let name = (
                id,
                (*entry.name.topic == *TEAM_TOPIC).then(|| entry.name.namespace.to_string()),
            );
            let known = earlier
                .remove(&name)
                .filter(|it| it.index == entry.modify_index);
            changed.extend(known.is_none().then_some(id));
            match known.or_else(|| Stored::of(entry, id)) {
                Some(stored) => {
                    self.last.id = self.last.id.max(id);
                    self.entries.insert(name, stored);
                }
                None => drop(self.foreign.insert(entry.name.key.to_string())),
            }
        }
        changed
    }

    pub(crate) fn wholes(&self) -> impl Iterator<Item = &Incident> + Clone {
        self.entries
            .iter()
            .filter(|((_, part), _)| part.is_none())
            .map(|(_, it)| &it.incident)
    }

    pub(crate) fn whole(&self, id: u64) -> Option<&Incident> {
        self.entries.get(&(id, None)).map(|it| &it.incident)
    }

    pub(crate) fn next_id(&mut self) -> u64 {
        self.last.id += 1;
        while self.foreign.contains(&self.last.id.to_string()) {
            self.last.id += 1;
        }
        self.last.id
    }

    /// The entries of the oldest resolved incident that the state no longer keeps.
    pub(super) fn expired(&self, now: Timestamp) -> Vec<&Name> {
        let resolved = self
            .wholes()
            .filter(|it| !it.is_open() && !it.is_muted(now));
        let is_crowded = resolved.clone().count() > KEPT_MAX;
        let oldest = resolved.min_by_key(|it| it.ended);
        let expired = oldest.filter(|it| {
            is_crowded
                || it
                    .ended
                    .is_none_or(|end| seconds_between(end, now) > KEPT_TIME)
        });
        // The whole comes last, so a lost command leaves no part behind.
        self.entries
            .keys()
            .rev()
            .filter(|(id, _)| expired.is_some_and(|it| it.id == *id))
            .collect()
    }

    /// An empty group for the commands of one step.
    pub(super) fn begin(view: &StateView) -> CommandGroup {
        CommandGroup::fenced(RECORD, read_last(view).1)
    }

    /// `None` if the group has no commands.
    pub(super) fn finish(&self, mut group: CommandGroup, now: Timestamp) -> Option<CommandGroup> {
        if group.is_empty() {
            return None;
        }
        let last = Last {
            id: self.last.id,
            writer: self.last.writer.clone(),
            time: Some(now),
        };
        let change = RecordChange {
            name: RECORD,
            cas: None,
        };
        group
            .change_record(change, Some(&serde_json::to_vec(&last).ok()?))
            .ok()?;
        Some(group)
    }

    /// Adds the command that stores a version. `namespace` counts only for a new entry.
    pub(super) fn put(
        &self,
        incident: &Incident,
        namespace: &str,
        group: &mut CommandGroup,
        stamper: &mut Stamper,
    ) -> Result<(), EventError> {
        let stored = self.entries.get(&(incident.id, incident.part_in.clone()));
        let r#type = match &incident.update.kind {
            kind if *kind == UpdateKind::Opened => OPENED,
            kind if *kind == UpdateKind::Resolved || *kind == UpdateKind::Merged => RESOLVED,
            _ => UPDATED,
        };
        let event = event_of(
            incident,
            r#type,
            stored.map_or(namespace, |it| &it.namespace),
        );
        let cas = Some(stored.map_or(Index::ZERO, |it| it.index));
        group.put_entry(
            EntryChange { cas, event: &event },
            stamper,
            &Limits::default(),
        )
    }

    pub(super) fn remove(
        &self,
        name: &Name,
        group: &mut CommandGroup,
        stamper: &mut Stamper,
    ) -> Result<(), EventError> {
        let Some(Stored {
            incident,
            namespace,
            index,
            ..
        }) = self.entries.get(name)
        else {
            return Ok(());
        };
        let event = event_of(incident, REMOVED, namespace);
        group.delete_entry(
            EntryChange {
                cas: Some(*index),
                event: &event,
            },
            stamper,
            &Limits::default(),
        )
    }
}

impl Stored {
    /// `None` for an entry that a user has written. An erasure can leave a payload that is no incident, which then counts
    /// as an old one.
    fn of(entry: &Entry, id: u64) -> Option<Stored> {
        let line = entry.line();
        let frame = FrameView::parse_stored(&line).ok()?;
        let event = frame.events().first().filter(|it| it.source() == SOURCE)?;
        let part_in = (event.topic() == TEAM_TOPIC).then(|| entry.name.namespace.to_string());
        let incident = Incident {
            id,
            part_in,
            ..serde_json::from_str(event.payload()).unwrap_or_default()
        };
        Some(Stored {
            incident,
            namespace: entry.name.namespace.to_string(),
            time: entry.time,
            index: entry.modify_index,
        })
    }
}

fn read_last(view: &StateView) -> (Last, u64) {
    let record = view.record(RECORD);
    record
        .map(|it| {
            (
                serde_json::from_slice(&it.value).unwrap_or_default(),
                it.version,
            )
        })
        .unwrap_or_default()
}

fn event_of<'a>(incident: &'a Incident, r#type: &'a str, namespace: &'a str) -> NewEvent<'a> {
    let keys = incident
        .objects
        .iter()
        .map(|it| &*it.object.key)
        .filter(|it| it.len() <= Limits::default().key_bytes);
    let keys: BTreeSet<_> = keys.take(FILTER_KEYS_MAX).collect();
    NewEvent {
        topic: if incident.part_in.is_some() {
            TEAM_TOPIC
        } else {
            TOPIC
        }
        .into(),
        r#type: r#type.into(),
        key: incident.id.to_string().into(),
        namespace: namespace.into(),
        filter_keys: Some(keys.into_iter().map(Cow::from).collect()),
        id: None,
        time: None,
        node: None,
        source: Some(SOURCE.into()),
        report_key: None,
        payload: Payload::from(to_raw_value(incident).unwrap_or_default()),
    }
}
