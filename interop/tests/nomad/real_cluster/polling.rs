//! Checks and variables, which are not in Nomad's stream.

use std::net::TcpListener;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tidings_interop::{Agent, NomadCluster};

use super::{follow, web};

/// Far longer than the follower's rounds, and shorter than the interval of its comparisons in these tests.
const TIMEOUT: Duration = Duration::from_secs(240);
const NO_COMPARISONS: &str = "compare_every = \"1h\"";

/// Waits until the history has so many events of a topic, and returns them in their order.
fn events(agent: &Agent, topic: &str, count: usize) -> Result<Vec<Value>> {
    let start = Instant::now();
    loop {
        let history = agent.get_json(&format!("/v1/history?topic={topic}"))?;
        let mut frames = history["Frames"].as_array().context("frames")?.clone();
        frames.sort_by_key(|it| it["Index"].as_u64());
        if frames.len() >= count {
            return Ok(frames.iter().map(|it| it["Events"][0].clone()).collect());
        }
        ensure!(start.elapsed() < TIMEOUT, "{topic} has only {frames:#?}");
        sleep(Duration::from_millis(200));
    }
}

/// A job with one allocation, whose task does not listen on the port of its service.
fn job(check: &str) -> String {
    let job = web("red").replace("count = 2", "network {\nport \"main\" {}\n}");
    job.replace(
        "provider = \"nomad\"",
        &format!("provider = \"nomad\"\nport = \"main\"\n{check}"),
    )
}

#[test]
fn checks_are_recorded_when_they_fail_pass_and_are_removed() -> Result<()> {
    let nomad = NomadCluster::start()?;
    let agent = follow(&nomad, NO_COMPARISONS)?;
    nomad.apply(
        &["job", "run"],
        &job("check {\nname = \"port\"\ntype = \"tcp\"\ninterval = \"2s\"\ntimeout = \"20s\"\n}"),
    )?;
    let failed = events(&agent, "AllocationChecks", 1)?.remove(0);
    let check = &failed["Payload"]["AllocationChecks"]["Checks"][0];
    assert_eq!(
        [&failed["Type"], &check["Check"], &check["Service"]],
        ["ChecksFailed", "port", "web"]
    );
    assert!(check["Output"].to_string().contains("refused"), "{check}");

    let service = nomad.get("/v1/service/web")?[0].take();
    assert_eq!(failed["Key"], service["AllocID"]);
    let listener = TcpListener::bind(format!("127.0.0.1:{}", service["Port"]))?;
    assert_eq!(
        events(&agent, "AllocationChecks", 2)?[1]["Type"],
        "ChecksPassed"
    );

    nomad.apply(&["job", "run"], &job(""))?;
    assert_eq!(
        events(&agent, "AllocationChecks", 3)?[2]["Type"],
        "ChecksEnded"
    );
    drop(listener);
    assert_eq!(
        agent
            .get_json("/v1/state/AllocationChecks")?
            .to_string()
            .matches("ChecksPassed")
            .count(),
        0
    );
    Ok(())
}

#[test]
fn variables_are_recorded_without_their_values_and_without_a_regular_comparison() -> Result<()> {
    let nomad = NomadCluster::start()?;
    let put = |value: &str| {
        nomad.command(&[
            "var",
            "put",
            "-force",
            "shop/api",
            &format!("LEVEL={value}"),
        ])
    };
    put("first-value")?;
    let agent = follow(&nomad, NO_COMPARISONS)?;
    events(&agent, "Variable", 1)?;
    put("second-value")?;
    let changed = events(&agent, "Variable", 2)?.remove(1);
    assert_eq!(changed["Key"], "shop/api");
    assert!(!changed.to_string().contains("second-value"));
    nomad.command(&["var", "purge", "shop/api"])?;
    assert_eq!(
        events(&agent, "Variable", 3)?[2]["Payload"]["Deleted"],
        true
    );
    Ok(())
}
