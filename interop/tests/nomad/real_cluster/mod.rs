//! Events that tidings records from a real Nomad.

mod gaps;
mod polling;

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use tidings_interop::{Agent, AgentOptions, GoClient, NomadCluster, NomadOptions, OLDEST_NOMAD};

/// How long to wait for an event, far longer than it takes.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Topics that a token needs few permissions for.
const TOPICS: [&str; 6] = [
    "Job",
    "Evaluation",
    "Allocation",
    "Deployment",
    "Node",
    "Service",
];

/// A job whose tasks keep running. Each color is another version.
fn web(color: &str) -> String {
    include_str!("../../../fixtures/web.nomad.hcl").replace("none", color)
}

/// A job that stays pending, because there is no node.
const BATCH_JOB: &str = r#"
job "count" {
  datacenters = ["dc1"]
  type = "batch"
  group "app" {
    task "true" {
      driver = "raw_exec"
      config {
        command = "/bin/true"
      }
    }
  }
}
"#;

/// Starts an agent that follows this Nomad, with further settings of the section `[nomad]`.
fn follow(nomad: &NomadCluster, more: &str) -> Result<Agent> {
    Agent::start_with(AgentOptions {
        config: format!("[nomad]\naddresses = {:?}\n{more}", nomad.addresses()),
        ..AgentOptions::default()
    })
}

/// Index in Nomad and fields of an event, without its index on the timeline.
type NomadEvent = (u64, BTreeMap<&'static str, Value>);

/// The events that Nomad's own client receives from this URL, up to the one of the node pool `end`.
fn events_up_to(url: &str, end: &str) -> Result<Vec<NomadEvent>> {
    let everywhere = [("NOMAD_NAMESPACE", "*")];
    let mut client = GoClient::start_at(url, &everywhere, &["-index", "1", "dump"])?;
    let mut events = Vec::new();
    loop {
        let line = client
            .next_line_within(TIMEOUT)?
            .context("no further event arrived")?;
        let event: Value = serde_json::from_str(&line)?;
        let mut payload = event["Payload"].clone();
        let added = payload.as_object_mut().context("a payload")?;
        let origin = added.remove("OriginIndex");
        if added.remove("Reconciled").is_some() {
            continue;
        }
        let index = origin.as_ref().unwrap_or(&event["Index"]);
        let fields = ["Topic", "Type", "Key", "Namespace"];
        let mut fields: BTreeMap<_, _> = fields.map(|name| (name, event[name].clone())).into();
        fields.insert("Payload", payload);
        // For these topics, tidings adds the ID of the node.
        if !["Allocation", "Service"].contains(&event["Topic"].as_str().unwrap_or_default()) {
            fields.insert("FilterKeys", event["FilterKeys"].clone());
        }
        events.push((index.as_u64().context("an index")?, fields));
        if event["Topic"] == "NodePool" && event["Key"] == end {
            return Ok(events);
        }
    }
}

/// Creates a node pool, whose event marks the end. Returns the events up to there, from Nomad and from tidings.
fn events_of_both(nomad: &NomadCluster, agent: &Agent, end: &str) -> Result<[Vec<NomadEvent>; 2]> {
    nomad.apply(
        &["node", "pool", "apply"],
        &format!("node_pool {end:?} {{}}"),
    )?;
    Ok([
        events_up_to(&nomad.url()?, end)?,
        events_up_to(&agent.url(), end)?,
    ])
}

/// Checks that both have the same events. The error contains the first difference.
fn check_equal([expected, found]: &[Vec<NomadEvent>; 2]) -> Result<()> {
    for (number, (expected, found)) in expected.iter().zip(found).enumerate() {
        ensure!(
            expected == found,
            "event {number} is {found:#?}\ninstead of {expected:#?}"
        );
    }
    ensure!(
        expected.len() == found.len(),
        "{} events instead of {}",
        found.len(),
        expected.len()
    );
    Ok(())
}

#[test]
fn nomad_events_are_recorded_unchanged_in_order() -> Result<()> {
    let nomad = NomadCluster::start()?;
    let agent = follow(&nomad, "")?;
    nomad.apply(&["job", "run"], &web("red"))?;
    nomad.apply(&["job", "run"], &web("blue"))?;
    let node = nomad.get("/v1/nodes")?;
    let node = node[0]["ID"].as_str().context("a node")?;
    nomad.command(&["node", "eligibility", "-disable", node])?;
    nomad.command(&["job", "stop", "-purge", "web"])?;
    let both = events_of_both(&nomad, &agent, "end")?;
    for topic in TOPICS {
        let mut events = both[0].iter();
        ensure!(
            events.any(|(_, event)| event["Topic"] == topic),
            "Nomad sent no event of the topic {topic}"
        );
    }
    check_equal(&both)
}

/// Key and modification index of each object in a list.
fn modify_indexes(objects: &Value, key: &str) -> Result<BTreeMap<String, u64>> {
    let objects = objects.as_array().context("a list")?;
    let key_and_index = |it: &Value| {
        let key = it[key].as_str().context("a key")?.to_owned();
        Ok((key, it["ModifyIndex"].as_u64().context("an index")?))
    };
    objects.iter().map(key_and_index).collect()
}

/// The objects of a topic: those that Nomad lists, and those in the state of the timeline.
fn objects_of_both(
    (topic, list, key): (&str, &str, &str),
    nomad: &NomadCluster,
    agent: &Agent,
) -> Result<[BTreeMap<String, u64>; 2]> {
    let expected = nomad.get(&format!("{list}?namespace=*"))?;
    let entries = agent.get_json(&format!("/v1/state/{topic}?namespace=*"))?;
    let entries = entries.as_array().context("a list")?.iter();
    let objects = entries.map(|entry| {
        let fields = entry["Payload"].as_object().into_iter().flatten();
        let mut objects = fields.map(|(_, value)| value).filter(|it| it.is_object());
        objects.next().cloned().unwrap_or_default()
    });
    Ok([
        modify_indexes(&expected, key)?,
        modify_indexes(&objects.collect(), key)?,
    ])
}

/// Waits until the state of the timeline has exactly the objects that Nomad lists.
fn await_same_state(nomad: &NomadCluster, agent: &Agent) -> Result<()> {
    let lists = [
        ("Job", "/v1/jobs", "ID"),
        ("Evaluation", "/v1/evaluations", "ID"),
        ("Allocation", "/v1/allocations", "ID"),
        ("Deployment", "/v1/deployments", "ID"),
        ("Node", "/v1/nodes", "ID"),
        ("NodePool", "/v1/node/pools", "Name"),
        ("Namespace", "/v1/namespaces", "Name"),
        ("Variable", "/v1/vars", "Path"),
    ];
    for list in lists {
        let both = || objects_of_both(list, nomad, agent);
        let same = nomad.wait_until("equal states", |_| {
            both().is_ok_and(|[expected, found]| expected == found)
        });
        same.with_context(|| format!("{}: {:?}\n{}", list.0, both(), agent.log_tail()))?;
    }
    Ok(())
}

/// Checks that Nomad let the agent list all topics.
fn check_all_topics_are_listed(agent: &Agent) -> Result<()> {
    let status = agent.get_json("/v1/status")?;
    ensure!(status["Nomad"][0]["Unlisted"].is_null(), "{status}");
    Ok(())
}

#[test]
fn changes_missed_during_downtime_are_recorded_by_listing() -> Result<()> {
    // Nomad buffers only few events, and many changes happen while the agent is stopped.
    let mut nomad = NomadCluster::start_servers(&NomadOptions {
        event_buffer_size: 5,
        ..NomadOptions::default()
    })?;
    nomad.start_node(&[], &BTreeMap::new())?;
    let mut agent = follow(&nomad, "")?;
    nomad.apply(&["job", "run"], &web("red"))?;
    await_same_state(&nomad, &agent)?;
    // Without ACLs, Nomad has no policies and tokens to list. This must not count as a failure.
    check_all_topics_are_listed(&agent)?;
    agent.stop()?;
    nomad.command(&["job", "stop", "-purge", "web"])?;
    nomad.command(&["system", "gc"])?;
    nomad.command(&["namespace", "apply", "team"])?;
    nomad.command(&["var", "put", "-namespace", "team", "colors", "sky=blue"])?;
    let later = web("blue").replace("\"web\"", "\"later\"");
    nomad.apply(&["job", "run", "-namespace", "team"], &later)?;
    agent.restart()?;
    await_same_state(&nomad, &agent)?;

    // Subscribers receive the changes as events.
    let mut jobs = agent.stream("/v1/event/stream?topic=Job&index=1&namespace=*")?;
    let deleted = loop {
        let frame: Value = serde_json::from_str(&jobs.next_frame_text()?)?;
        let event = &frame["Events"][0];
        if event["Payload"]["Deleted"] == true {
            break event.clone();
        }
    };
    assert_eq!(deleted["Key"], "web");
    assert_eq!(deleted["Type"], "JobDeregistered");
    assert_eq!(deleted["Payload"]["Reconciled"], true);
    Ok(())
}

/// The value at a path in the payload of an entry. `None` if there is no such entry.
fn entry(agent: &Agent, entry: &str, path: &str) -> Option<Value> {
    let entry = agent.get_json(&format!("/v1/state/{entry}")).ok()?;
    entry["Payload"].pointer(path).cloned()
}

/// Changes that Nomad reports in no event, with all topics.
fn follow_unreported_changes(program: &'static str) -> Result<()> {
    let nomad = NomadCluster::start_servers(&NomadOptions {
        program,
        ..NomadOptions::default()
    })?;
    let agent = follow(&nomad, "compare_every = \"1s\"\n")?;
    let until = |name: &str, path: &str, value: Option<Value>| {
        let followed = nomad.wait_until(name, |_| entry(&agent, name, path) == value);
        followed.with_context(|| agent.log_tail())
    };
    nomad.apply(&["job", "run", "-detach"], BATCH_JOB)?;
    until("Job/count", "/Job/Type", Some("batch".into()))?;
    nomad.command(&["job", "scale", "-detach", "count", "app", "3"])?;
    let count = "/ScalingEvent/Count";
    until("ScalingEvent/count", count, Some(3.into()))?;
    nomad.command(&["namespace", "apply", "team"])?;
    until("Namespace/team", "/Namespace/Name", Some("team".into()))?;
    let algorithm = "/SchedulerConfig/SchedulerAlgorithm";
    let binpack = Some("binpack".into());
    until("SchedulerConfig/scheduler", algorithm, binpack)?;
    let cleanup = "/AutopilotConfig/CleanupDeadServers";
    until("AutopilotConfig/autopilot", cleanup, Some(true.into()))?;

    nomad.command(&["job", "stop", "-purge", "-detach", "count"])?;
    nomad.command(&["namespace", "delete", "team"])?;
    until("Job/count", "/Job/Type", None)?;
    until("ScalingEvent/count", count, None)?;
    until("Namespace/team", "/Namespace/Name", None)?;
    check_all_topics_are_listed(&agent)?;
    let status = agent.get_json("/v1/status")?;
    ensure!(status["Nomad"][0]["Problem"].is_null(), "{status}");
    Ok(())
}

#[test]
fn unreported_changes_of_newest_nomad_are_recorded() -> Result<()> {
    follow_unreported_changes("TIDINGS_NOMAD")
}

#[test]
fn unreported_changes_of_oldest_nomad_are_recorded() -> Result<()> {
    follow_unreported_changes(OLDEST_NOMAD)
}

#[test]
fn nomad_token_with_few_permissions_is_enough() -> Result<()> {
    let mut nomad = NomadCluster::start_servers(&NomadOptions {
        acl_enabled: true,
        ..NomadOptions::default()
    })?;
    nomad.start_node(&[], &BTreeMap::new())?;
    let rules = "namespace \"*\" {\n capabilities = [\"list-jobs\", \"read-job\"]\n}\nnode {\n policy = \"read\"\n}\n";
    nomad.apply(&["acl", "policy", "apply", "follow"], rules)?;
    let token = ["acl", "token", "create", "-json", "-policy", "follow"];
    let token: Value = serde_json::from_str(&nomad.command(&token)?)?;
    let more = format!("token = {}\ntopics = {TOPICS:?}\n", token["SecretID"]);
    let agent = follow(&nomad, &more)?;
    nomad.apply(&["job", "run"], &web("red"))?;
    let services = || agent.get_json("/v1/state/Service?namespace=*");
    let followed = nomad.wait_until("services on the timeline", |_| {
        services().is_ok_and(|all| all[1].is_object())
    });
    followed.with_context(|| agent.log_tail())?;
    check_all_topics_are_listed(&agent)
}

#[test]
fn objects_that_a_changed_nomad_policy_hides_are_kept() -> Result<()> {
    let nomad = NomadCluster::start_servers(&NomadOptions {
        acl_enabled: true,
        ..NomadOptions::default()
    })?;
    let allow = |namespace: &str| {
        let rules = format!("namespace {namespace:?} {{\n policy = \"read\"\n}}\n");
        nomad.apply(&["acl", "policy", "apply", "follow"], &rules)
    };
    allow("*")?;
    let token = ["acl", "token", "create", "-json", "-policy", "follow"];
    let token: Value = serde_json::from_str(&nomad.command(&token)?)?;
    nomad.command(&["namespace", "apply", "team"])?;
    nomad.apply(&["job", "run", "-detach"], BATCH_JOB)?;
    nomad.apply(&["job", "run", "-detach", "-namespace", "team"], BATCH_JOB)?;
    let more = format!(
        "token = {}\ntopics = [\"Job\", \"Namespace\"]\ncompare_every = \"1s\"\n",
        token["SecretID"]
    );
    let agent = follow(&nomad, &more)?;
    let keys = |topic: &str| {
        let entries = agent.get_json(&format!("/v1/state/{topic}?namespace=*"));
        entries.map_or(0, |entries| entries.as_array().map_or(0, Vec::len))
    };
    let both = nomad.wait_until("both jobs", |_| keys("Job") == 2 && keys("Namespace") == 2);
    both.with_context(|| agent.log_tail())?;

    allow("default")?;
    let status = || agent.get_json("/v1/status");
    let hidden = nomad.wait_until("the hidden namespace", |_| {
        status().is_ok_and(|it| it["Nomad"][0]["UnlistedNamespaces"][0] == "team")
    });
    hidden.with_context(|| agent.log_tail())?;
    // Comparisons still find other deletions.
    nomad.command(&["job", "stop", "-purge", "-detach", "count"])?;
    let deleted = nomad.wait_until("the deletion", |_| keys("Job") == 1);
    deleted.with_context(|| agent.log_tail())?;
    ensure!(keys("Namespace") == 2, "the namespace was deleted");
    Ok(())
}

#[test]
fn nomad_server_crash_causes_no_gap() -> Result<()> {
    let mut nomad = NomadCluster::start_servers(&NomadOptions {
        servers: 3,
        ..NomadOptions::default()
    })?;
    nomad.start_node(&[], &BTreeMap::new())?;
    let agent = follow(&nomad, "")?;
    nomad.apply(&["job", "run"], &web("red"))?;
    let status = agent.get_json("/v1/status")?;
    let followed = status["Nomad"][0]["Address"]
        .as_str()
        .context("the agent does not follow Nomad")?;
    let number = nomad.addresses().iter().position(|it| it == followed);
    nomad.kill_server(number.with_context(|| format!("{followed} is not a server"))?);
    nomad.wait_until("another leader", |nomad| {
        nomad.command(&["operator", "raft", "list-peers"]).is_ok()
    })?;
    // Do not wait for the deployment: it may take longer after the crash.
    nomad.apply(&["job", "run", "-detach"], &web("blue"))?;
    check_equal(&events_of_both(&nomad, &agent, "end")?)
}
