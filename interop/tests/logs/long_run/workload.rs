//! What operators and teams do in Nomad, with a record of the changes.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use jiff::Timestamp;
use serde_json::{Value, json};
use tidings_interop::{NomadCluster, NomadOptions, OLDEST_NOMAD};

use super::waiting::eventually;

/// Frames in Nomad's event buffer. A step causes about half as many, unless it makes the buffer overflow.
const BUFFER_FRAMES: usize = 150;

/// The job whose versions are the numbered changes. It is parameterized, so each version causes one event.
pub const MARKER_JOB: &str = "marker";

/// A short job prints the numbers from 1 to this one.
pub const SHORT_JOB_LINES: usize = 100;

/// A progress deadline that a busy machine does not exceed.
const LONG_DEADLINE: Duration = Duration::from_secs(600);

pub struct Workload {
    pub nomad: NomadCluster,
    /// In the order of their creation.
    pub namespaces: Vec<String>,
    /// The position of a marker is its number.
    pub markers: Vec<Marker>,
    /// Job and status of each finished deployment, in Nomad's order.
    pub outcomes: Vec<(String, String)>,
    /// The jobs that have printed [`SHORT_JOB_LINES`] lines and ended.
    pub short_jobs: Vec<String>,
    /// The progress deadline of a version that cannot start. With 0, its first unhealthy allocation fails the deployment,
    /// so the order of events does not depend on timing. Nomad 1.3 rejects 0.
    failure_deadline: Duration,
}

/// A change that must be on the timeline, or within a gap.
#[derive(Debug)]
pub struct Marker {
    pub namespace: String,
    /// Its index in Nomad.
    pub index: u64,
    /// It happened between these times.
    pub requested_at: Timestamp,
    pub confirmed_at: Timestamp,
    /// Whether a gap event may replace it.
    pub may_be_missed: bool,
}

/// What the follower's token may not read.
#[derive(Clone, Copy)]
pub enum Denied<'a> {
    Nothing,
    Namespace(&'a str),
    Nodes,
}

impl Workload {
    /// Starts a server and a node, with ACLs and two namespaces.
    pub fn start(program: &'static str) -> Result<Workload> {
        let mut nomad = NomadCluster::start_servers(&NomadOptions {
            program,
            acl_enabled: true,
            event_buffer_size: BUFFER_FRAMES,
            ..NomadOptions::default()
        })?;
        nomad.start_node(&[], &BTreeMap::new())?;
        let mut workload = Workload {
            nomad,
            namespaces: vec!["default".to_owned()],
            markers: Vec::new(),
            outcomes: Vec::new(),
            short_jobs: Vec::new(),
            failure_deadline: Duration::from_secs((program == OLDEST_NOMAD).into()),
        };
        workload.create_namespace()?;
        Ok(workload)
    }

    fn put(&self, target: &str, body: &Value) -> Result<Value> {
        let body = body.to_string();
        let response = self.nomad.request("PUT", target, body.as_bytes())?;
        Ok(response.json().unwrap_or_default())
    }

    fn list(&self, target: &str) -> Result<Vec<Value>> {
        Ok(serde_json::from_value(self.nomad.get(target)?)?)
    }

    pub fn create_namespace(&mut self) -> Result<String> {
        let name = format!("team-{}", self.namespaces.len());
        self.put("/v1/namespace", &json!({ "Name": name }))?;
        self.namespaces.push(name.clone());
        Ok(name)
    }

    pub fn newest_namespace(&self) -> String {
        self.namespaces.last().cloned().unwrap_or_default()
    }

    pub fn set_policy(&self, name: &str, rules: &str) -> Result<()> {
        let policy = json!({ "Name": name, "Rules": rules });
        self.put(&format!("/v1/acl/policy/{name}"), &policy)?;
        Ok(())
    }

    /// Sets the policy `follow` to that of `docs/guides/nomad.md`, with one exception.
    pub fn set_follower_policy(&self, denied: Denied<'_>) -> Result<()> {
        let jobs = "namespace \"*\" {\n capabilities = [\"list-jobs\", \"read-job\"]\n}\n";
        let nodes = "node {\n policy = \"read\"\n}\n";
        let rules = match denied {
            Denied::Nothing => format!("{jobs}{nodes}"),
            Denied::Namespace(name) => {
                format!("{jobs}{nodes}namespace {name:?} {{\n policy = \"deny\"\n}}\n")
            }
            Denied::Nodes => jobs.to_owned(),
        };
        self.set_policy("follow", &rules)
    }

    /// Returns the secret of a new token.
    pub fn create_token(&self, policy: &str) -> Result<String> {
        let token = json!({ "Type": "client", "Policies": [policy] });
        text(&self.put("/v1/acl/token", &token)?, "SecretID")
    }

    /// Registers a new version of the marker job.
    pub fn mark(&mut self, namespace: &str, may_be_missed: bool) -> Result<()> {
        let mut job = job(namespace, MARKER_JOB, "batch", &["/bin/true"]);
        job["ParameterizedJob"] = json!({ "Payload": "optional" });
        job["Meta"] = json!({ "number": self.markers.len().to_string() });
        let requested_at = Timestamp::now();
        let registered = self.put("/v1/jobs", &json!({ "Job": job }))?;
        self.markers.push(Marker {
            namespace: namespace.to_owned(),
            index: registered["JobModifyIndex"].as_u64().context("an index")?,
            requested_at,
            confirmed_at: Timestamp::now(),
            may_be_missed,
        });
        Ok(())
    }

    /// Sets two markers in each namespace. A comparison can find only the second one.
    pub fn mark_everywhere(&mut self, may_be_missed: impl Fn(&str) -> bool) -> Result<()> {
        for namespace in self.namespaces.clone() {
            self.mark(&namespace, may_be_missed(&namespace))?;
            self.mark(&namespace, may_be_missed(&namespace))?;
        }
        Ok(())
    }

    /// Evicts all earlier changes from Nomad's event buffer.
    pub fn overflow_buffer(&mut self) -> Result<()> {
        (0..BUFFER_FRAMES + 5).try_for_each(|_| self.mark("default", true))
    }

    /// Changes the node, which only the topic `Node` reports.
    pub fn toggle_node(&self) -> Result<()> {
        let node = text(&self.nomad.get("/v1/nodes")?[0], "ID")?;
        for eligibility in ["ineligible", "eligible"] {
            let body = json!({ "NodeID": node, "Eligibility": eligibility });
            self.put(&format!("/v1/node/{node}/eligibility"), &body)?;
        }
        Ok(())
    }

    /// Deploys a new job, and then a version that cannot start, which Nomad reverts. Stops the job at the end.
    pub fn deploy_and_revert(&mut self, namespace: &str) -> Result<()> {
        let name = format!("web{}x", self.outcomes.len());
        let path = |list: &str| format!("/v1/job/{name}{list}?namespace={namespace}");
        let deploy = |command: &[&str], deadline: Duration, expected: &[&str]| {
            let mut job = job(namespace, &name, "service", command);
            let healthy = if deadline.is_zero() {
                LONG_DEADLINE
            } else {
                deadline
            } / 2;
            job["TaskGroups"][0]["Update"] = json!({
                "AutoRevert": true, "HealthCheck": "task_states", "MinHealthyTime": 100_000_000,
                "HealthyDeadline": healthy.as_nanos(), "ProgressDeadline": deadline.as_nanos(),
            });
            self.put("/v1/jobs", &json!({ "Job": job }))?;
            eventually(|| {
                let mut deployments = self.list(&path("/deployments"))?;
                deployments.sort_by_key(|it| it["ModifyIndex"].as_u64());
                let found: Vec<_> = deployments.iter().map(|it| &it["Status"]).collect();
                ensure!(found == expected, "Nomad's deployments are {found:?}");
                Ok(())
            })
        };
        let outcomes = ["successful", "failed", "successful"];
        deploy(&["/bin/sleep", "3600"], LONG_DEADLINE, &outcomes[..1])?;
        // The reverted job has the long deadline again, so a busy machine does not fail it.
        deploy(&["/nonexistent"], self.failure_deadline, &outcomes)?;
        self.nomad.request("DELETE", &path(""), b"")?;
        self.await_allocation(namespace, &name, &["complete", "failed"])?;
        let outcomes = outcomes.map(|status| (name.clone(), status.to_owned()));
        self.outcomes.extend(outcomes);
        Ok(())
    }

    /// Runs a job that ends immediately. Its last line has no line feed.
    pub fn run_short_job(&mut self, namespace: &str) -> Result<()> {
        let name = format!("short-{}", self.short_jobs.len());
        let script = format!("seq {}; printf {SHORT_JOB_LINES}", SHORT_JOB_LINES - 1);
        self.run_script((namespace, &name), &script, "complete")?;
        self.short_jobs.push(name);
        Ok(())
    }

    /// Starts a batch job with a shell script, and waits until its allocation has this status. Returns the path of its
    /// log files, without their number.
    pub fn run_script(
        &self,
        (namespace, name): (&str, &str),
        script: &str,
        status: &str,
    ) -> Result<PathBuf> {
        let job = job(namespace, name, "batch", &["/bin/sh", "-c", script]);
        self.put("/v1/jobs", &json!({ "Job": job }))?;
        let id = self.await_allocation(namespace, name, &[status])?;
        let allocation = self.nomad.alloc_dir().join(id);
        Ok(allocation.join("alloc/logs/main.stdout"))
    }

    /// Waits until all allocations of a job have one of these statuses. Returns the ID of one.
    fn await_allocation(&self, namespace: &str, job: &str, statuses: &[&str]) -> Result<String> {
        eventually(|| {
            let all = self.list(&format!("/v1/job/{job}/allocations?namespace={namespace}"))?;
            for allocation in &all {
                let status = text(allocation, "ClientStatus")?;
                ensure!(statuses.contains(&&*status), "{job} is {status}");
            }
            text(all.first().context("there is no allocation")?, "ID")
        })
    }

    /// `nomad system gc`, until Nomad has forgotten all deployments.
    pub fn collect_garbage(&self) -> Result<()> {
        eventually(|| {
            self.put("/v1/system/gc", &Value::Null)?;
            let left = self.list("/v1/deployments?namespace=*")?;
            ensure!(left.is_empty(), "Nomad keeps {} deployments", left.len());
            Ok(())
        })
    }

    pub fn save_snapshot(&self) -> Result<Vec<u8>> {
        let response = self.nomad.request("GET", "/v1/operator/snapshot", b"")?;
        Ok(response.body)
    }

    pub fn restore_snapshot(&self, snapshot: &[u8]) -> Result<()> {
        let path = "/v1/operator/snapshot";
        self.nomad.request("PUT", path, snapshot)?;
        self.nomad.await_leader()
    }

    /// Registers a job that runs nothing.
    pub fn register_idle_job(&self, name: &str) -> Result<()> {
        let mut job = job("default", name, "batch", &["/bin/true"]);
        job["ParameterizedJob"] = json!({ "Payload": "optional" });
        self.put("/v1/jobs", &json!({ "Job": job }))?;
        Ok(())
    }
}

/// A job with one task, which is never restarted, and has the smallest log files that Nomad allows.
fn job(namespace: &str, name: &str, kind: &str, command: &[&str]) -> Value {
    json!({
        "ID": name, "Namespace": namespace, "Type": kind, "Datacenters": ["dc1"],
        "TaskGroups": [{
            "Name": "app",
            "RestartPolicy": { "Attempts": 0, "Mode": "fail" },
            "ReschedulePolicy": { "Attempts": 0, "Unlimited": false },
            "Tasks": [{
                "Name": "main", "Driver": "raw_exec", "KillTimeout": 1_000_000_000,
                "Config": { "command": command[0], "args": command[1..] },
                "Resources": { "CPU": 20, "MemoryMB": 64 },
                "LogConfig": { "MaxFiles": 2, "MaxFileSizeMB": 1 },
            }],
        }],
    })
}

fn text(object: &Value, field: &str) -> Result<String> {
    let text = object[field].as_str().map(str::to_owned);
    text.with_context(|| format!("no {field} in {object}"))
}
