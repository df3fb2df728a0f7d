//! Delivers events to subscribers, immediately or coalesced.

use std::sync::Arc;
use std::time::Duration;

use tidings_gossip::Time;
use tidings_gossip::serf::{
    MemberChange, MemberEventCoalescer, RosterEvent, SerfMember, UserEventCoalescer,
};
use tidings_gossip::wire::serf::UserEvent;

use crate::pool::{PoolEvent, PoolQuery, Subscriber, SubscriptionMode};

/// All subscribers of a node.
#[derive(Debug, Default)]
pub(crate) struct Subscribers {
    immediate: Vec<Subscriber>,
    coalesced: Vec<Subscriber>,
    user_events: UserEventCoalescer,
    member_events: MemberEventCoalescer,
}

impl Subscribers {
    pub(crate) fn add(&mut self, mode: SubscriptionMode, subscriber: Subscriber) {
        match mode {
            SubscriptionMode::Immediate => self.immediate.push(subscriber),
            SubscriptionMode::Coalesced => self.coalesced.push(subscriber),
        }
    }

    /// Delivers a change of a member.
    pub(crate) fn on_member_event(&mut self, event: &RosterEvent, now: Time) {
        send(&mut self.immediate, || PoolEvent::Members {
            change: event.change,
            members: vec![event.member.clone()],
        });
        let ready = self.member_events.push(event.clone(), now);
        self.send_member_events(ready);
    }

    /// Delivers a user event.
    pub(crate) fn on_user_event(&mut self, event: UserEvent, now: Time) {
        send(&mut self.immediate, || PoolEvent::User(event.clone()));
        let ready = self.user_events.push(event, now);
        self.send_user_events(ready);
    }

    /// Delivers a query. Queries are never delayed.
    pub(crate) fn on_query(&mut self, query: &PoolQuery) {
        for subscribers in [&mut self.immediate, &mut self.coalesced] {
            send(subscribers, || PoolEvent::Query(query.clone()));
        }
    }

    /// When [`tick`](Subscribers::tick) must be called next to deliver coalesced events.
    pub(crate) fn next_deadline(&self) -> Option<Time> {
        let deadlines = [
            self.user_events.next_deadline(),
            self.member_events.next_deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Delivers the coalesced events that are due.
    pub(crate) fn tick(&mut self, now: Time) {
        let member_events = self.member_events.flush(now);
        self.send_member_events(member_events);
        let user_events = self.user_events.flush(now);
        self.send_user_events(user_events);
    }

    /// Delivers all coalesced events, because the node stops.
    pub(crate) fn finish(&mut self) {
        self.tick(Time::after(Duration::MAX));
    }

    fn send_user_events(&mut self, events: Vec<UserEvent>) {
        for event in events {
            send(&mut self.coalesced, || PoolEvent::User(event));
        }
    }

    /// Combines the members that changed in the same way into one event. `events` is sorted by the kind of change.
    fn send_member_events(&mut self, events: Vec<RosterEvent>) {
        let mut groups: Vec<(MemberChange, Vec<SerfMember>)> = Vec::new();
        for RosterEvent { change, member } in events {
            match groups.last_mut() {
                Some((last, members)) if *last == change => members.push(member),
                _ => groups.push((change, vec![member])),
            }
        }
        for (change, members) in groups {
            send(&mut self.coalesced, || PoolEvent::Members {
                change,
                members,
            });
        }
    }
}

/// Sends an event to the subscribers, and removes those that have ended their subscription.
fn send(subscribers: &mut Vec<Subscriber>, event: impl FnOnce() -> PoolEvent) {
    if subscribers.is_empty() {
        return;
    }
    let event = Arc::new(event());
    subscribers.retain(|subscriber| subscriber.send(&event));
}
