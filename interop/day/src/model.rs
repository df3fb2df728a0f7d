//! What the timeline must contain: the facts of each acknowledged frame, by its index.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use anyhow::{Result, bail, ensure};
use tidings_generator::{Fact, Team, Topic};

/// Index and digest of an event that a client received.
pub type Received = (u64, u64);

#[derive(Default)]
pub struct Model {
    facts: Vec<Fact>,
    /// For each index, the position and number of its facts. The agents' own frames, such as audit events, have none.
    frames: Vec<(u32, u8)>,
    /// Number of requests that have begun.
    requests: u64,
    /// The numbers of the requests without a response.
    pending: BTreeSet<u64>,
    /// The changes of each entry, oldest first: their index, and whether the entry exists afterwards.
    entries: BTreeMap<(Team, u16), Vec<(u64, bool)>>,
}

/// An entry of the state.
pub struct Entry {
    pub modify_index: u64,
    pub fact: Fact,
}

impl Model {
    /// The newest acknowledged frame.
    pub fn newest(&self) -> u64 {
        (self.frames.len() as u64).saturating_sub(1)
    }

    /// Call this before a request that adds frames. Returns its number.
    pub fn begin_request(&mut self) -> u64 {
        self.requests += 1;
        self.pending.insert(self.requests);
        self.requests
    }

    /// Call this when all frames of a request are recorded.
    pub fn end_request(&mut self, number: u64) {
        self.pending.remove(&number);
    }

    /// The number of the request that began last.
    pub fn last_request(&self) -> u64 {
        self.requests
    }

    /// Whether this request and all earlier ones have ended.
    pub fn has_answered(&self, number: u64) -> bool {
        self.pending.first().is_none_or(|first| *first > number)
    }

    pub fn record(&mut self, index: u64, facts: &[Fact]) -> Result<()> {
        let at = index as usize;
        if at >= self.frames.len() {
            self.frames.resize(at + 1, (0, 0));
        }
        ensure!(
            index > 0 && self.frames[at].1 == 0,
            "a new transaction was acknowledged with the index of another one: {index}"
        );
        self.frames[at] = (self.facts.len() as u32, facts.len() as u8);
        self.facts.extend_from_slice(facts);
        Ok(())
    }

    pub fn record_entry(&mut self, team: Team, job: u16, index: u64, exists: bool) {
        let changes = self.entries.entry((team, job)).or_default();
        changes.push((index, exists));
    }

    /// The events of these frames, in order.
    pub fn events(&self, indexes: RangeInclusive<u64>) -> impl Iterator<Item = (u64, &Fact)> {
        let indexes = *indexes.start()..=self.newest().min(*indexes.end());
        indexes.flat_map(|index| {
            let (start, count) = self.frames.get(index as usize).copied().unwrap_or_default();
            let facts = &self.facts[start as usize..][..count.into()];
            facts.iter().map(move |fact| (index, fact))
        })
    }

    /// The entries of the topic `Service` after the frame `index`.
    pub fn services_at(&self, index: u64) -> impl Iterator<Item = Entry> {
        self.entries_at(index)
            .filter(|entry| entry.fact.topic == Topic::Service)
    }

    /// The entries after the frame `index`.
    pub fn entries_at(&self, index: u64) -> impl Iterator<Item = Entry> {
        self.entries.values().filter_map(move |changes| {
            let &(modify_index, exists) = changes.iter().rfind(|(at, _)| *at <= index)?;
            let (_, &fact) = self.events(modify_index..=modify_index).next()?;
            exists.then_some(Entry { modify_index, fact })
        })
    }
}

/// Checks that a client received exactly the expected events, in order.
pub fn compare(expected: &[Received], received: &[Received]) -> Result<()> {
    let same = expected.iter().zip(received).take_while(|(a, b)| a == b);
    let at = same.count();
    let (wanted, got) = (expected.len(), received.len());
    match (expected.get(at), received.get(at)) {
        (None, None) => Ok(()),
        (expected, received) => bail!(
            "expected {wanted} events and received {got}; number {at} should have (index, digest) {expected:?}, not {received:?}"
        ),
    }
}

#[cfg(test)]
mod tests {
    use tidings_generator::{Generator, Random};

    use super::*;

    #[test]
    fn missing_repeated_and_changed_events_are_noticed() {
        let expected = [(1, 10), (2, 20)];
        assert!(compare(&expected, &expected).is_ok());
        for wrong in [
            &[(1, 10)][..],
            &[(1, 10), (2, 20), (2, 20)],
            &[(1, 10), (2, 21)],
        ] {
            assert!(compare(&expected, wrong).is_err());
        }
    }

    #[test]
    fn two_transactions_cannot_have_one_index() {
        let mut events = Generator::new(Team::Shop, 10, 1_000_000..1_000_010, Random::new(1));
        let facts = events.next().unwrap().facts;
        let mut model = Model::default();
        model.record(2, &facts).unwrap();
        assert!(model.record(2, &facts).is_err());
        model.record(1, &facts).unwrap();
        assert_eq!(model.events(1..=9).count(), 2 * facts.len());
    }
}
