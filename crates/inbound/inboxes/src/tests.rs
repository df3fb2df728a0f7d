//! The sweep and the limits of records, with the real state machine.

use std::rc::Rc;

use bytes::Bytes;
use serde_json::json;
use tidings_api_types::inboxes::{DeliveryResult, INBOX_BODY_BYTES_MAX, InboxChange};
use tidings_encoding::{FrameView, Limits, NewEvent, Timestamp};
use tidings_event_types::PayloadValidatorCache;
use tidings_mapping::Mapping;
use tidings_timeline::{
    Batch, CommandGroup, EntryChange, Outcome, RecordChange, Settings, Stamper, StateMachine,
};
use ulid::Ulid;

use crate::alerts::{ALERT_PREFIX, ALERTS_MAX};
use crate::failed::{
    self, FAILED_BYTES_MAX, FAILED_IN_ALL_MAX, FAILED_MAX, FAILED_PREFIX, PART_PREFIX,
    TooManyFailures,
};
use crate::{ActiveInbox, Delivery, DeliveryFailure, Publication, StoredInbox, commands_to_sweep};

/// A timeline with an inbox for Alertmanager, and a clock.
struct Server {
    machine: StateMachine,
    inbox: Rc<ActiveInbox>,
    stamper: Stamper,
    hours: i64,
    /// The types of the events so far.
    types: Vec<String>,
}

impl Server {
    fn new() -> Server {
        Server::with_inbox(&InboxChange {
            from: Some("alertmanager".to_owned()),
            ..InboxChange::default()
        })
    }

    fn with_inbox(change: &InboxChange) -> Server {
        let machine = StateMachine::new(Settings::default());
        let now = Timestamp::default();
        let added = StoredInbox::apply("am", change, None, now).unwrap();
        let mut group = CommandGroup::new();
        added.inbox.push_command(0, &mut group).unwrap();
        let mut server = Server {
            inbox: Rc::new(ActiveInbox::new(
                added.inbox,
                1,
                Ok(added.mapping),
                &machine.view(),
                now,
            )),
            machine,
            stamper: Stamper::new("n1", "inbox", 1),
            hours: 0,
            types: Vec::new(),
        };
        server.apply([group]);
        server
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_unix_micros((1_800_000_000 + self.hours * 3_600) * 1_000_000)
    }

    fn apply(&mut self, groups: impl IntoIterator<Item = CommandGroup>) -> Vec<Outcome> {
        let batch = Batch {
            time: self.now(),
            groups: groups.into_iter().map(CommandGroup::into_bytes).collect(),
        };
        let applied = self.machine.apply(&batch).unwrap();
        let lines = applied
            .frames
            .iter()
            .flat_map(|it| (0..it.len()).map(|at| it.line(at)));
        for line in lines {
            let frame = FrameView::parse(&line).unwrap();
            self.types.push(frame.events()[0].type_().into_owned());
        }
        applied.outcomes
    }

    fn delivery(&self, body: impl Into<Bytes>) -> Delivery {
        Delivery {
            id: Ulid::from_parts(self.now().as_unix_millis(), Ulid::generate().random()),
            time: self.now(),
            body: body.into(),
            ..Delivery::default()
        }
    }

    fn notify(&mut self, alert: &str, status: &str) -> Result<(), DeliveryFailure> {
        self.notify_all(&[(alert, status)])
    }

    fn notify_all(&mut self, alerts: &[(&str, &str)]) -> Result<(), DeliveryFailure> {
        let alerts = alerts.iter().map(|(alert, status)| {
            json!({
                "status": status, "labels": { "alertname": alert }, "fingerprint": "f0",
                "startsAt": "2026-12-01T10:00:00Z", "endsAt": "2026-12-01T10:30:00Z",
            })
        });
        let alerts: Vec<_> = alerts.collect();
        let body = json!({ "version": "4", "truncatedAlerts": 0, "alerts": alerts });
        let delivery = self.delivery(body.to_string());
        let (view, limits) = (self.machine.view(), Limits::default());
        let validators = PayloadValidatorCache::default().for_state(&view);
        let events = self.inbox.map(&delivery, &limits, &validators)?;
        let inbox = Rc::clone(&self.inbox);
        let mut publication = Publication::new(&inbox, &delivery, &events);
        let group = publication.commands(&view, &mut self.stamper, &limits)?;
        publication.settle(self.apply([group]))
    }

    fn store_failed(&mut self, delivery: &Delivery) -> Result<(), TooManyFailures> {
        let report = delivery.report(DeliveryResult::Failed, "no rule applies");
        let (view, id) = (self.machine.view(), &self.inbox.stored.id);
        let groups = failed::commands_to_store(&view, id, delivery, &report)?;
        self.apply(groups);
        Ok(())
    }

    fn drop_failed(&mut self, delivery: &Delivery) {
        let (view, id) = (self.machine.view(), &self.inbox.stored.id);
        let groups = failed::commands_to_remove(&view, id, &[delivery.id.to_string()]);
        self.apply(groups);
    }

    fn sweep_commands(&mut self, hours: i64) -> Vec<CommandGroup> {
        self.hours = hours;
        let (view, now) = (self.machine.view(), self.now());
        commands_to_sweep(&view, now, &mut self.stamper, &Limits::default())
    }

    fn sweep(&mut self, hours: i64) {
        let groups = self.sweep_commands(hours);
        self.apply(groups);
    }

    fn add_records(&mut self, prefix: &str, count: usize) {
        let mut group = CommandGroup::new();
        for number in 0..count {
            let name = &format!("{prefix}{number:06}");
            group
                .change_record(RecordChange { name, cas: None }, Some(b""))
                .unwrap();
        }
        self.apply([group]);
    }

    fn records(&self, prefix: &str) -> usize {
        self.machine.view().record_kind(prefix).count
    }
}

#[test]
fn alert_expires_once_when_its_repeats_end_and_is_forgotten_a_day_later() {
    let mut server = Server::new();
    for hours in [0, 20, 40] {
        server.sweep(hours);
        server.notify("Down", "firing").unwrap();
    }
    server.sweep(40 + 25);
    assert_eq!(server.types, ["AlertFiring"]);

    // A previous leader proposes the same.
    let late = server.sweep_commands(40 + 26);
    server.sweep(40 + 26);
    server.apply(late);
    server.sweep(40 + 27);
    assert_eq!(server.types, ["AlertFiring", "AlertExpired"]);
    assert_eq!(
        (
            server.machine.view().entries_len(),
            server.records(ALERT_PREFIX)
        ),
        (0, 1)
    );
    server.sweep(40 + 26 + 25);
    assert_eq!((server.types.len(), server.records(ALERT_PREFIX)), (2, 0));
}

#[test]
fn alerts_that_tidings_has_sent_are_left_out_of_their_group() {
    let alert = |labels| json!({ "status": "firing", "labels": labels, "fingerprint": "f0", "startsAt": "2026-12-01T10:00:00Z" });
    let own = alert(json!({ "alertname": "TidingsIncident", "tidings_incident": "7" }));
    let other = alert(json!({ "alertname": "tidings_incident" }));
    // Users have their own copies of the presets, also of earlier versions.
    for text in ["alertmanager", "grafana"].map(|it| Mapping::preset(it).unwrap().text().to_owned())
    {
        let mut server = Server::new();
        let (view, limits) = (server.machine.view(), Limits::default());
        let mapping = Ok(Mapping::parse(&text).unwrap());
        let inbox = ActiveInbox::new(server.inbox.stored.clone(), 1, mapping, &view, server.now());
        let validators = PayloadValidatorCache::default().for_state(&view);
        for (alerts, result) in [
            (json!([own]), DeliveryResult::Ignored),
            (json!([own, other]), DeliveryResult::Published),
        ] {
            let delivery =
                server.delivery(json!({ "truncatedAlerts": 0, "alerts": alerts }).to_string());
            let events = inbox.map(&delivery, &limits, &validators).unwrap();
            let mut publication = Publication::new(&inbox, &delivery, &events);
            let group = publication.commands(&view, &mut server.stamper, &limits);
            publication.settle(server.apply(group)).unwrap();
            let report = publication.report();
            assert_eq!(report.result, result);
            assert!(report.reason.ends_with("has sent them: 1"), "{report:?}");
        }
        assert_eq!(server.types, ["AlertFiring"]);
    }
}

#[test]
fn alert_with_the_name_of_an_incident_leaves_its_entry_unchanged() {
    let mapping = r#"
        [[event]]
        each = "body.alerts"
        topic = "Incident"
        type = "Paging{{ item.status.camel() }}"
        key = "{{ item.labels.alertname }}"
        state = { firing = "item.status != 'resolved'", expire_after = "25h", expired_type = "PagingExpired" }
    "#;
    let mut server = Server::with_inbox(&InboxChange {
        mapping: Some(mapping.to_owned()),
        ..InboxChange::default()
    });
    let incident =
        br#"{"Topic":"Incident","Type":"IncidentOpened","Key":"7","Source":"incidents"}"#;
    let event = &NewEvent::parse(incident).unwrap();
    let (mut group, change) = (CommandGroup::new(), EntryChange { cas: None, event });
    group
        .put_entry(change, &mut server.stamper, &Limits::default())
        .unwrap();
    server.apply([group]);
    server.notify("7", "firing").unwrap();
    server.sweep(26);
    assert_eq!(server.types, ["IncidentOpened", "PagingFiring"]);
    assert!(
        server
            .machine
            .view()
            .entry("Incident", "default", "7")
            .unwrap()
            .is_about_incident()
    );
}

#[test]
fn repeat_that_overtakes_the_sweep_keeps_the_alert_firing() {
    let mut server = Server::new();
    server.notify("Down", "firing").unwrap();
    let overtaken = server.sweep_commands(30);
    assert!(!overtaken.is_empty());
    server.notify("Down", "firing").unwrap();
    server.apply(overtaken);
    assert_eq!(server.types, ["AlertFiring"]);
    assert_eq!(server.machine.view().entries_len(), 1);
}

#[test]
fn sweep_removes_only_abandoned_parts_and_those_of_removed_inboxes() {
    let mut server = Server::new();
    let (id, listed) = (server.inbox.stored.id.clone(), server.delivery("listed"));
    server.store_failed(&listed).unwrap();
    server.add_records(&format!("{PART_PREFIX}{id}/{}/", server.delivery("").id), 1);
    server.add_records(&format!("{PART_PREFIX}removed/"), 1);
    for (days, parts) in [(29, 2), (31, 1)] {
        server.sweep(days * 24);
        assert_eq!(server.records(PART_PREFIX), parts);
    }
    let loaded = failed::load(&server.machine.view(), &id, &listed.id.to_string());
    assert_eq!(loaded.unwrap().body, "listed");
}

#[test]
#[ignore = "not quick"]
fn at_the_limit_of_alerts_new_ones_fail_and_known_ones_resolve() {
    let mut server = Server::new();
    server.add_records(ALERT_PREFIX, ALERTS_MAX - 1);
    server.notify("Last", "firing").unwrap();
    let refused = server.notify("Further", "firing");
    assert!(matches!(
        refused,
        Err(DeliveryFailure::TooManyAlerts(ALERTS_MAX))
    ));
    let mixed = server.notify_all(&[("Further", "firing"), ("Last", "resolved")]);
    assert!(matches!(mixed, Err(DeliveryFailure::TooManyAlerts(_))));
    assert_eq!(server.types, ["AlertFiring", "AlertResolved"]);
}

#[test]
#[ignore = "not quick"]
fn at_each_limit_of_failed_deliveries_new_ones_are_refused_until_one_is_dropped() {
    type Fill = fn(&mut Server);
    let fillings: [(Fill, usize); 3] = [
        (
            |it| {
                it.add_records(
                    &format!("{FAILED_PREFIX}{}/", it.inbox.stored.id),
                    FAILED_MAX - 1,
                )
            },
            1,
        ),
        (
            |it| it.add_records(&format!("{FAILED_PREFIX}other/"), FAILED_IN_ALL_MAX - 1),
            1,
        ),
        (
            |it| {
                for _ in 1..FAILED_BYTES_MAX / INBOX_BODY_BYTES_MAX {
                    let delivery = it.delivery(vec![0; INBOX_BODY_BYTES_MAX]);
                    it.store_failed(&delivery).unwrap();
                }
            },
            INBOX_BODY_BYTES_MAX,
        ),
    ];
    for (fill, bytes) in fillings {
        let mut server = Server::new();
        fill(&mut server);
        let [last, further] = [(); 2].map(|()| server.delivery(vec![0; bytes]));
        server.store_failed(&last).unwrap();
        assert_eq!(server.store_failed(&further), Err(TooManyFailures));
        // A stored one can fail again.
        server.store_failed(&last).unwrap();
        server.drop_failed(&last);
        server.store_failed(&further).unwrap();
    }
}
