//! Compares the state of the timeline with Nomad's lists.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tidings_interop::{Agent, NomadCluster};

/// The followed topics, each with its list in Nomad, and the fields that are compared.
pub const TOPICS: [(&str, &str, &[&str]); 6] = [
    ("Namespace", "namespaces", &["Name"]),
    ("Node", "nodes", &["ID", "Status", "SchedulingEligibility"]),
    ("Job", "jobs", &["Namespace", "ID", "ModifyIndex", "Status"]),
    (
        "Evaluation",
        "evaluations",
        &["ID", "ModifyIndex", "Status"],
    ),
    (
        "Deployment",
        "deployments",
        &["ID", "ModifyIndex", "Status"],
    ),
    (
        "Allocation",
        "allocations",
        &["ID", "ModifyIndex", "ClientStatus"],
    ),
];

/// Checks that the state has exactly the objects that Nomad lists, in the same versions.
pub fn check_equal(nomad: &NomadCluster, server: &Agent) -> Result<()> {
    for (topic, list, fields) in TOPICS {
        let describe = |object: &Value| {
            let values: Vec<_> = fields.iter().map(|it| object[it].to_string()).collect();
            values.join(" ")
        };
        let listed = nomad.get(&format!("/v1/{list}?namespace=*"))?;
        let listed = listed.as_array().context("a list")?.iter();
        // Only a management token sees the cancelled evaluations of Nomad's own garbage collection.
        let listed = listed.filter(|it| it["Namespace"] != "-");
        let listed: BTreeSet<_> = listed.map(describe).collect();
        let entries = server.get_json(&format!("/v1/state/{topic}?namespace=*"))?;
        let entries = entries.as_array().context("a list")?.iter();
        let stored: BTreeSet<_> = entries.map(|it| describe(&it["Payload"][topic])).collect();
        ensure!(
            listed == stored,
            "topic {topic}: only Nomad has {:#?}, and only the state has {:#?}",
            &listed - &stored,
            &stored - &listed
        );
    }
    Ok(())
}
