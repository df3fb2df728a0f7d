//! Publishes the events of a team, at any server or at the relay, changes its entries of the state, and sends
//! alerts to its inbox.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::Instant;

use anyhow::{Context, Result, bail};
use serde::Deserialize;
use serde_json::Value;
use tidings_generator::{
    DAY_SECONDS, Detail, Fact, Generator, Random, Team, Topic, Transaction, digest, job_name,
};

use crate::alert_sender::AlertSender;
use crate::cluster::{AGENTS, name, wait_for};
use crate::day::{Day, now};

/// Transactions in one request.
const LINES_MAX: usize = 600;
/// After this share of requests, an alert fires or resolves.
const ALERTS_PERCENT: usize = 25;
/// Entries of each team.
pub const SERVICES: usize = 300;

/// The response to one line. It has neither field if a relay has spooled the transaction.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Outcome {
    index: Option<u64>,
    error: Option<Value>,
}

struct Publisher<'a> {
    day: &'a Day,
    team: Team,
    random: Random,
    /// `ModifyIndex` of each entry that exists.
    entries: BTreeMap<u16, u64>,
}

pub fn publish(day: &Day, team: Team, mut random: Random) -> Result<()> {
    let (events, times) = (
        team.share_of(day.events),
        day.start..day.start + DAY_SECONDS,
    );
    let mut generator = Generator::new(team, events, times, random.fork());
    let mut publisher = Publisher {
        day,
        team,
        random,
        entries: BTreeMap::new(),
    };
    let mut alerts = AlertSender::new(day, team)?;
    let (began, mut sent) = (Instant::now(), 0);
    while sent < events && !day.has_ended() {
        let lines = 1 + publisher.random.below(LINES_MAX);
        let transactions: Vec<_> = generator.by_ref().take(lines).collect();
        let agent = publisher.random.below(AGENTS);
        let context = || format!("{team:?} at {}", name(agent));
        day.change(|| publisher.send(agent, &transactions))
            .with_context(context)?;
        day.change(|| publisher.change_entry(agent))
            .with_context(context)?;
        if let Some(fact) = transactions.last().and_then(|it| it.facts.last())
            && (sent == 0 || publisher.random.percent(ALERTS_PERCENT))
        {
            let notified = day.change(|| alerts.notify(fact.time, &mut publisher.random));
            notified.with_context(|| format!("the inbox of {team:?}"))?;
        }
        let count = transactions.iter().map(|it| it.facts.len()).sum();
        day.add_published(count);
        sent += count as u64;
        let due = day.duration_min.mul_f64(sent as f64 / events as f64);
        sleep(due.saturating_sub(began.elapsed()));
    }
    Ok(())
}

impl Publisher<'_> {
    /// Sends transactions until each has an index. Their IDs prevent duplicates.
    fn send(&self, agent: usize, transactions: &[Transaction]) -> Result<()> {
        let cluster = &self.day.cluster;
        let token = &cluster.token(self.team).secret;
        let mut unanswered: Vec<&Transaction> = transactions.iter().collect();
        wait_for("the indexes of events", || {
            let body: String = unanswered.iter().map(|it| &*it.line).collect();
            let response = cluster.send(agent, token, "POST", "/v1/events", body.as_bytes())?;
            if response.status != 200 {
                bail!(
                    "publishing failed with {}: {}",
                    response.status,
                    response.text()
                );
            }
            let mut outcomes = serde_json::Deserializer::from_slice(&response.body).into_iter();
            for transaction in std::mem::take(&mut unanswered) {
                match outcomes.next().transpose()? {
                    Some(Outcome {
                        index: Some(index), ..
                    }) => self.day.model.write().record(index, &transaction.facts)?,
                    Some(Outcome {
                        error: Some(error), ..
                    }) if !is_temporary(&error) => bail!("an event was rejected: {error}"),
                    _ => unanswered.push(transaction),
                }
            }
            Ok(unanswered.is_empty().then_some(()))
        })
    }

    /// Writes or deletes an entry. With `cas`, a repeated request changes nothing.
    fn change_entry(&mut self, agent: usize) -> Result<()> {
        let (day, team) = (self.day, self.team);
        let job = self.random.below(SERVICES) as u16;
        let cas = self.entries.get(&job).copied().unwrap_or_default();
        let exists = cas == 0 || self.random.percent(80);
        let (key, namespace) = (job_name(job), team.namespace());
        let port = self.random.below(65_536);
        let payload = format!(r#"{{"Service":{{"Port":{port},"ServiceName":"{key}"}}}}"#);
        let (method, body, payload) = match exists {
            true => ("PUT", &*payload, &*payload),
            false => ("DELETE", "", "null"),
        };
        let target = format!("/v1/state/Service/{key}?namespace={namespace}&cas={cas}");
        let token = &day.cluster.token(team).secret;
        let response = day
            .cluster
            .send(agent, token, method, &target, body.as_bytes())?;
        let index = match response.status {
            409 => self.find_change(agent, &key)?,
            _ => response.json()?["Index"].as_u64().context("no index")?,
        };
        self.entries.insert(job, if exists { index } else { 0 });
        let fact = Fact {
            publisher: team,
            topic: Topic::Service,
            kind: if exists { "EntryPut" } else { "EntryDeleted" },
            job: Some(job),
            node: None,
            detail: Detail::None,
            time: now(),
            digest: digest("Service", namespace, &key, payload),
        };
        let mut model = day.model.write();
        model.record_entry(team, job, index, exists);
        model.record(index, &[fact])
    }

    /// Finds the index of a change whose first response was lost.
    fn find_change(&self, agent: usize, key: &str) -> Result<u64> {
        let namespace = self.team.namespace();
        let target = format!("/v1/history?namespace={namespace}&topic=Service:{key}&limit=1");
        wait_for("the change that made cas fail", || {
            let page = self.day.cluster.get(agent, self.team, &target)?.json()?;
            let is_new = |index: &u64| self.day.model.read().events(*index..=*index).count() == 0;
            Ok(page["Frames"][0]["Index"].as_u64().filter(is_new))
        })
    }
}

/// Whether a client should send the line again.
fn is_temporary(error: &Value) -> bool {
    let codes = [
        "behind",
        "no_leader",
        "no_server",
        "outcome_unknown",
        "overloaded",
        "stopping",
    ];
    codes.iter().any(|code| error["Code"] == *code)
}
