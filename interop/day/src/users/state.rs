//! Lists of the state, page by page.

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde_json::value::RawValue;
use tidings_generator::{Random, digest, job_name};
use url::form_urlencoded::byte_serialize;

use super::Visit;
use crate::model::compare;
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
            .entries_at(index)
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
        let received = |entry: &ListedEntry<'_>| {
            let digest = digest("Service", entry.namespace, entry.key, entry.payload.get());
            (entry.modify_index, digest)
        };
        compare(&expected, &page.iter().map(received).collect::<Vec<_>>())
            .with_context(|| target.clone())?;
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
