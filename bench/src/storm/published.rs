//! What the history must contain, and whether the answers agree with it.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};

use super::load::{RARE_TOPIC, Sent};
use crate::agent::{self, AgentStatus};

/// What an answer has said about the frames up to `newest`.
#[derive(Debug)]
pub struct Claim {
    pub newest: u64,
    pub content: Content,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Content {
    /// The number of all events.
    Total(u64),
    /// The number of events of each topic that has any.
    Topics(BTreeMap<String, u64>),
    /// The number of events with the rare word.
    RareTotal(u64),
    /// Their indexes, in ascending order.
    RareIndexes(Vec<u64>),
}

/// The ascending indexes of the events of each topic.
pub struct Published(BTreeMap<String, Vec<u64>>);

impl Published {
    /// Adds the agent's own events, such as those of incidents: it reads each frame that was not sent.
    pub fn new(sent: &Sent, address: SocketAddr) -> Result<Published> {
        let mut topics = BTreeMap::<String, Vec<u64>>::new();
        for (topic, numbers) in &sent.topics {
            let indexes = numbers.iter().map(|it| sent.indexes[*it as usize]);
            topics.insert(topic.clone(), indexes.collect());
        }
        let mut acknowledged = sent.indexes.iter().peekable();
        for index in 1..=AgentStatus::fetch(address)?.newest_index {
            if acknowledged.next_if_eq(&&index).is_some() {
                continue;
            }
            let path = format!("/v1/history?namespace=*&limit=1&after={}", index - 1);
            let page = agent::get(address, &path)?;
            let events = page["Frames"][0]["Events"].as_array();
            for event in events.with_context(|| format!("the frame {index} is missing"))? {
                let topic = event["Topic"].as_str().unwrap_or_default();
                topics.entry(topic.to_owned()).or_default().push(index);
            }
        }
        topics.values_mut().for_each(|indexes| indexes.sort());
        Ok(Published(topics))
    }

    /// Fails if the claim is wrong.
    pub fn check(&self, claim: &Claim) -> Result<()> {
        let count = |indexes: &[u64]| indexes.partition_point(|it| *it <= claim.newest);
        let counts = (self.0.iter()).map(|(topic, it)| (topic.clone(), count(it) as u64));
        let rare = self
            .0
            .get(RARE_TOPIC)
            .map_or(&[][..], |it| &it[..count(it)]);
        let expected = match claim.content {
            Content::Total(_) => Content::Total(counts.map(|(_, count)| count).sum()),
            Content::Topics(_) => Content::Topics(counts.filter(|(_, it)| *it > 0).collect()),
            Content::RareTotal(_) => Content::RareTotal(rare.len() as u64),
            Content::RareIndexes(_) => Content::RareIndexes(rare.to_vec()),
        };
        ensure!(
            claim.content == expected,
            "a wrong answer: {claim:?} instead of {expected:?}"
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claim_must_have_exactly_the_events_up_to_its_newest_frame() {
        let topics = [("A", vec![1, 3, 4]), (RARE_TOPIC, vec![2, 5])];
        let published = Published(topics.map(|(topic, it)| (topic.to_owned(), it)).into());
        let is_true = |newest, content| published.check(&Claim { newest, content }).is_ok();
        assert!(is_true(4, Content::Total(4)) && !is_true(4, Content::Total(5)));
        assert!(is_true(4, Content::RareIndexes(vec![2])));
        assert!(!is_true(5, Content::RareIndexes(vec![2])));
        assert!(is_true(1, Content::Topics([("A".to_owned(), 1)].into())));
    }
}
