//! Writes Nomad's objects as the events that the follower stores.

use crate::demo::day::{HOUR, MILLISECOND, Micros};
use crate::demo::step::{Action, Step};

/// The server that follows Nomad.
const FOLLOWER: &str = "server-1";
/// Nomad's `eval_gc_threshold`.
const GARBAGE_AGE: Micros = HOUR;
/// Nomad's Raft index at the start of the day.
const FIRST_INDEX: i64 = 40_000_000;

/// A time, and Nomad's Raft index then.
#[derive(Clone, Copy, Debug)]
pub(super) struct Moment {
    pub(super) time: Micros,
    pub(super) index: i64,
}

impl Moment {
    pub(super) fn nanos(self) -> i64 {
        self.time * 1_000
    }
}

/// An object of Nomad.
pub(super) trait Object {
    /// The topic of its events, which is also its field in their payloads.
    const TOPIC: &'static str;

    /// Its namespace, its key and its filter keys.
    fn names(&self) -> (&str, &str, Vec<&str>);

    /// Its JSON after a change at this moment.
    fn json(&self, modified: Moment) -> String;
}

/// The steps of the current story.
pub(super) struct Script {
    start: Micros,
    pub(super) steps: Vec<Step>,
}

impl Script {
    /// For the day with this start.
    pub(super) fn new(start: Micros) -> Script {
        Script {
            start,
            steps: Vec::new(),
        }
    }

    /// Stories are invented one after the other but overlap, so the index is derived from the time.
    pub(super) fn moment(&self, time: Micros) -> Moment {
        let index = FIRST_INDEX + (time - self.start) / (10 * MILLISECOND);
        Moment { time, index }
    }

    /// Nomad's event stream reports a change.
    pub(super) fn put<O: Object>(&mut self, time: Micros, kind: &'static str, object: &O) {
        self.push(time, Action::Put, kind, "", object, time);
    }

    /// Nomad's event stream reports a deletion.
    pub(super) fn delete<O: Object>(&mut self, time: Micros, kind: &'static str, object: &O) {
        self.push(time, Action::Delete, kind, "", object, time);
    }

    /// The follower finds an object in its first list.
    pub(super) fn list<O: Object>(&mut self, kind: &'static str, object: &O) {
        let marks = r#""Reconciled":true,"#;
        self.push(self.start, Action::Put, kind, marks, object, self.start);
    }

    /// Nomad removes an object that ended at this time, without an event. The follower misses it in a list.
    pub(super) fn collect<O: Object>(&mut self, ended: Micros, kind: &'static str, object: &O) {
        let (time, marks) = (ended + GARBAGE_AGE, r#""Reconciled":true,"Deleted":true,"#);
        self.push(time, Action::Delete, kind, marks, object, ended);
    }

    fn push<O: Object>(
        &mut self,
        time: Micros,
        action: Action,
        kind: &'static str,
        marks: &str,
        object: &O,
        modified: Micros,
    ) {
        let (namespace, key, filter_keys) = object.names();
        let (topic, index) = (O::TOPIC, self.moment(time).index);
        let json = object.json(self.moment(modified));
        self.steps.push(Step {
            time,
            action,
            topic,
            kind,
            key: key.to_owned(),
            namespace: namespace.to_owned(),
            filter_keys: filter_keys.into_iter().map(str::to_owned).collect(),
            source: "nomad",
            node: FOLLOWER.to_owned(),
            payload: format!(r#"{{"OriginIndex":{index},{marks}"{topic}":{json}}}"#),
        });
    }
}
