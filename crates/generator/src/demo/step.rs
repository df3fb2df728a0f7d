//! One event of the demo.

use super::day::Micros;

/// What an event does to the entry with its topic, namespace and key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Nothing.
    Publish,
    /// It creates or replaces the entry.
    Put,
    /// It deletes the entry.
    Delete,
}

/// One event of the demo.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// Its `Time`.
    pub time: Micros,
    /// Its effect on the state.
    pub action: Action,
    /// Its `Topic`.
    pub topic: &'static str,
    /// Its `Type`.
    pub kind: &'static str,
    /// Its `Key`.
    pub key: String,
    /// Its `Namespace`.
    pub namespace: String,
    /// Its `FilterKeys`.
    pub filter_keys: Vec<String>,
    /// Its `Source`.
    pub source: &'static str,
    /// Its `Node`.
    pub node: String,
    /// Its `Payload`, a JSON object.
    pub payload: String,
}
