//! The routes that Nomad's programs read.

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use tidings_generator::{Random, job_name};

use super::Visit;
use crate::query::Query;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct NamespaceServices {
    namespace: String,
    services: Vec<Service>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Service {
    service_name: String,
}

/// Compares the names of services with the state at the index that the response names.
pub fn services(visit: &Visit<'_>, _: Random) -> Result<usize> {
    let query = Query {
        namespace: visit.query.namespace,
        ..Query::everything()
    };
    let acknowledged = visit.day.model.read().newest();
    let response = visit.get(&format!("/v1/services?{}", query.parameters()))?;
    let index: u64 = response
        .header("x-nomad-index")
        .context("no index")?
        .parse()?;
    ensure!(
        index >= acknowledged,
        "the services are those of frame {index}, not {acknowledged}"
    );
    let mut received = Vec::new();
    for NamespaceServices {
        namespace,
        services,
    } in serde_json::from_slice::<Vec<_>>(&response.body)?
    {
        received.extend(
            services
                .into_iter()
                .map(|service| (namespace.clone(), service.service_name)),
        );
    }

    visit.day.await_model()?;
    let model = visit.day.model.read();
    let facts = model.services_at(index).map(|entry| entry.fact);
    let mut expected: Vec<_> = facts
        .filter(|fact| query.selects(visit.caller, fact))
        .map(|fact| {
            (
                fact.namespace().to_owned(),
                fact.job.map(job_name).unwrap_or_default(),
            )
        })
        .collect();
    expected.sort_unstable();
    ensure!(
        received == expected,
        "the services are {received:?}, not {expected:?}"
    );
    Ok(received.len())
}
