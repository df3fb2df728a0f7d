//! Lists of the state, page by page, now and in the past.

use anyhow::{Context, Result, bail, ensure};
use serde::Deserialize;
use serde_json::value::RawValue;
use tidings_generator::{Random, digest, job_name};
use url::form_urlencoded::byte_serialize;

use super::Visit;
use crate::model::{Entry, Received, compare};
use crate::publisher::SERVICES;
use crate::query::Query;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ListedEntry<'a> {
    namespace: &'a str,
    key: &'a str,
    modify_index: u64,
    #[serde(borrow)]
    payload: &'a RawValue,
}

impl ListedEntry<'_> {
    fn received(&self) -> Received {
        let digest = digest("Service", self.namespace, self.key, self.payload.get());
        (self.modify_index, digest)
    }
}

/// Compares each page with the state at the index that its response names.
pub fn list(visit: &Visit<'_>, mut random: Random) -> Result<usize> {
    let day = visit.day;
    let query = Query {
        topics: Vec::new(),
        ..visit.query.clone()
    };
    let (per_page, freshness) = (
        20 + random.below(200),
        random.pick(&["", "&stale", "&consistent"]),
    );
    let first_page = format!(
        "/v1/state/Service?{}&per_page={per_page}{freshness}",
        query.parameters()
    );
    let mut target = first_page.clone();
    // Namespace and key of the last entry of the previous page.
    let mut previous = (String::new(), String::new());
    let mut previous_index = None;
    let mut compared = 0;
    loop {
        let acknowledged = day.model.read().newest();
        let response = visit.get(&target)?;
        let index: u64 = response
            .header("x-tidings-index")
            .context("no index")?
            .parse()?;
        ensure!(
            freshness != "&consistent" || index >= acknowledged,
            "{target} has only frame {index} of {acknowledged}"
        );
        let page: Vec<ListedEntry<'_>> = serde_json::from_slice(&response.body)?;
        let next_token = response.header("x-nomad-nexttoken");
        let name = |entry: &ListedEntry<'_>| (entry.namespace.to_owned(), entry.key.to_owned());
        let (first, last) = (page.first().map(name), page.last().map(name));

        day.await_model()?;
        let model = day.model.read();
        let selected = model
            .services_at(index)
            .filter(|entry| query.selects(visit.caller, &entry.fact));
        let mut entries: Vec<_> = selected
            .map(|entry| {
                let key = entry.fact.job.map(job_name).unwrap_or_default();
                (
                    (entry.fact.namespace().to_owned(), key),
                    (entry.modify_index, entry.fact.digest),
                )
            })
            .collect();
        entries.sort_unstable();
        drop(model);
        // The token names where the next page begins, so entries that were created before that meanwhile are missing.
        let is_passed = |name: &(String, String), modify_index: u64| {
            let is_before_page = first.as_ref().is_none_or(|first| name < first);
            *name <= previous
                || (is_before_page && previous_index.is_some_and(|index| modify_index > index))
        };
        let is_later = |name: &(String, String)| next_token.is_some() && Some(name) > last.as_ref();
        let on_page = entries
            .iter()
            .filter(|(name, event)| !is_passed(name, event.0) && !is_later(name));
        let expected: Vec<_> = on_page.map(|(_, event)| *event).collect();
        let received: Vec<_> = page.iter().map(ListedEntry::received).collect();
        compare(&expected, &received).with_context(|| target.clone())?;
        compared += page.len();

        let Some(token) = next_token else {
            return Ok(compared);
        };
        let token: String = byte_serialize(token.as_bytes()).collect();
        target = format!("{first_page}&next_token={token}");
        previous = last.unwrap_or(previous);
        previous_index = Some(index);
    }
}

/// Compares a list and one entry with the state at an index or a time in the past.
pub fn in_the_past(visit: &Visit<'_>, mut random: Random) -> Result<usize> {
    let query = Query {
        topics: Vec::new(),
        ..visit.query.clone()
    };
    let newest = visit.newest_everywhere()?;
    let index = visit.past_index(&mut random).min(newest).max(1);
    // At the start of the day, the timeline may not have existed a second ago.
    let moment = if random.percent(80) || visit.day.began.elapsed().as_secs() < 2 {
        index.to_string()
    } else {
        "1s".to_owned()
    };
    let list = format!(
        "/v1/state/Service?{}&per_page={}",
        query.parameters(),
        20 + random.below(200)
    );
    let mut response = visit.get(&format!("{list}&at={moment}"))?;
    let at: u64 = response
        .header("x-tidings-at")
        .context("no X-Tidings-At")?
        .parse()?;
    ensure!(
        moment == "1s" || at == index,
        "{list}&at={moment} is the state at {at}"
    );
    let mut received = Vec::new();
    loop {
        let page: Vec<ListedEntry<'_>> = serde_json::from_slice(&response.body)?;
        received.extend(page.iter().map(ListedEntry::received));
        let Some(token) = response.header("x-nomad-nexttoken") else {
            break;
        };
        let token: String = byte_serialize(token.as_bytes()).collect();
        response = visit.get(&format!("{list}&at={at}&next_token={token}"))?;
    }

    visit.day.await_model()?;
    let mut entries: Vec<_> = visit.day.model.read().services_at(at).collect();
    entries.sort_by_cached_key(|entry| (entry.fact.namespace(), entry.fact.job.map(job_name)));
    let version = |entry: &Entry| (entry.modify_index, entry.fact.digest);
    let selected = entries
        .iter()
        .filter(|entry| query.selects(visit.caller, &entry.fact));
    let expected: Vec<_> = selected.map(version).collect();
    compare(&expected, &received).with_context(|| format!("{list}&at={at}"))?;

    let (job, namespace) = (random.below(SERVICES) as u16, visit.team.namespace());
    let target = format!(
        "/v1/state/Service/{}?namespace={namespace}&at={at}",
        job_name(job)
    );
    let response = visit.day.cluster.get(visit.agent, visit.caller, &target)?;
    let found = match response.status {
        200 => Some(serde_json::from_slice::<ListedEntry<'_>>(&response.body)?.received()),
        404 => None,
        status => bail!("{target}: {status} {}", response.text()),
    };
    let is_asked_for =
        |entry: &&Entry| (entry.fact.publisher, entry.fact.job) == (visit.team, Some(job));
    let expected = entries.iter().find(is_asked_for).map(version);
    compare(expected.as_slice(), found.as_slice()).context(target)?;
    Ok(received.len() + found.as_slice().len())
}
