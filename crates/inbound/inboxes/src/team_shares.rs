//! What the inboxes of one team have stored, to compare it with the team's shares.

use parking_lot::Mutex;
use tidings_access::{Usage, team_records};
use tidings_encoding::{fields_of, string_of};
use tidings_timeline::{StateView, Team};

use crate::alerts::{ALERT_PREFIX, ALERTS_MAX};
use crate::failed::{self, PART_PREFIX};
use crate::stored_inbox::{INBOX_PREFIX, StoredInbox};

/// Changes of records after which a team's alerts are counted again. Counting reads the records of all alerts.
const RECOUNT_CHANGES: u64 = 1_000;

/// The last count of the alerts of an inbox's team.
#[derive(Debug, Default)]
pub(crate) struct AlertShare(Mutex<Option<AlertCount>>);

#[derive(Debug)]
struct AlertCount {
    records_version: u64,
    all: u64,
    own: u64,
}

impl AlertShare {
    /// Whether the team may have a further alert. New alerts since the last count are taken to be its own.
    pub(crate) fn has_room(&self, view: &StateView, team: &Team) -> bool {
        let (all, records_version) = (
            view.record_kind(ALERT_PREFIX).count as u64,
            view.records_version(),
        );
        team.may_take(1, all, ALERTS_MAX as u64, || {
            let mut last = self.0.lock();
            last.take_if(|it| it.records_version + RECOUNT_CHANGES < records_version);
            let last = last.get_or_insert_with(|| AlertCount {
                records_version,
                all,
                own: count_alerts(view, team),
            });
            last.own + all.saturating_sub(last.all)
        })
    }
}

fn count_alerts(view: &StateView, team: &Team) -> u64 {
    let namespaces = view.records(ALERT_PREFIX).filter_map(|(_, record)| {
        let mut fields = fields_of(str::from_utf8(&record.value).ok()?);
        string_of(fields.find(|(name, _)| name == "Namespace")?.1)
    });
    namespaces.filter(|it| team.includes(it)).count() as u64
}

/// The inboxes of a team.
pub fn inbox_usage(view: &StateView, team: &Team) -> Usage {
    let inboxes = team_records(view, INBOX_PREFIX, team);
    inboxes.map(|(_, record)| Usage::of([record])).sum()
}

/// The failed deliveries of a team's inboxes.
pub fn failed_delivery_usage(view: &StateView, team: &Team) -> Usage {
    let inboxes = team_records(view, INBOX_PREFIX, team);
    let inboxes = inboxes.filter_map(|(name, _)| StoredInbox::find(view, name));
    let usage_of = |(inbox, _): (StoredInbox, u64)| {
        let prefix = format!("{PART_PREFIX}{}/", inbox.id);
        let parts = Usage::of(view.records(&prefix).map(|(_, record)| record));
        let count = failed::count(view, &inbox.id) as u64;
        Usage {
            count,
            records: parts.records + count,
            bytes: parts.bytes,
        }
    };
    inboxes.map(usage_of).sum()
}

#[cfg(test)]
mod tests {
    use tidings_encoding::Timestamp;
    use tidings_timeline::{Batch, CommandGroup, RecordChange, Settings, StateMachine};

    use super::*;

    fn add_alerts(machine: &mut StateMachine, numbers: std::ops::Range<usize>) {
        let mut group = CommandGroup::new();
        for number in numbers {
            let name = &format!("{ALERT_PREFIX}{number:06}");
            let value = br#"{"Inbox":"am","Namespace":"greedy"}"#;
            group
                .change_record(RecordChange { name, cas: None }, Some(value))
                .unwrap();
        }
        let (time, groups) = (Timestamp::default(), vec![group.into_bytes()]);
        machine.apply(&Batch { time, groups }).unwrap();
    }

    #[test]
    #[ignore = "not quick"]
    fn one_team_gets_half_of_the_alerts() {
        let (mut machine, half) = (StateMachine::new(Settings::default()), ALERTS_MAX / 2);
        let has_room = |machine: &StateMachine, name| {
            AlertShare::default().has_room(&machine.view(), &Team::new([name]))
        };
        add_alerts(&mut machine, 0..half - 1);
        assert!(has_room(&machine, "greedy"));
        add_alerts(&mut machine, half - 1..half);
        assert!(!has_room(&machine, "greedy") && has_room(&machine, "quiet"));
    }
}
