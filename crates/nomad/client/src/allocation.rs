use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer};

use crate::failed_run::{FailedRun, TaskEvent, failed_runs};

/// An allocation: a job's task group placed on a node.
///
/// Nomad's lists, single objects and events contain different subsets of these fields; absent fields are empty.
/// For other fields, parse the object's JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Allocation {
    /// UUID.
    #[serde(rename = "ID", deserialize_with = "or_default")]
    pub id: String,
    /// Namespace of the job.
    #[serde(deserialize_with = "or_default")]
    pub namespace: String,
    /// Name in the form `job.group[0]`.
    #[serde(deserialize_with = "or_default")]
    pub name: String,
    /// ID of the node on which it is placed.
    #[serde(rename = "NodeID", deserialize_with = "or_default")]
    pub node_id: String,
    /// Name of that node.
    #[serde(deserialize_with = "or_default")]
    pub node_name: String,
    /// ID of the job.
    #[serde(rename = "JobID", deserialize_with = "or_default")]
    pub job_id: String,
    /// Name of the task group.
    #[serde(deserialize_with = "or_default")]
    pub task_group: String,
    /// Status reported by the node.
    #[serde(deserialize_with = "or_default")]
    pub client_status: ClientStatus,
    /// Status set by the servers: `run`, `stop` or `evict`.
    #[serde(deserialize_with = "or_default")]
    pub desired_status: String,
    /// One entry for each task. Empty until the node has reported the first status.
    #[serde(deserialize_with = "or_default")]
    task_states: BTreeMap<String, TaskState>,
    /// One entry for each task.
    #[serde(deserialize_with = "or_default")]
    allocated_resources: AllocatedResources,
    /// One entry for each task. Predecessor of `allocated_resources`, deprecated since Nomad 0.9.
    #[serde(deserialize_with = "or_default")]
    task_resources: BTreeMap<String, Ignored>,
    /// The job at the time of the placement. Absent in events and in stubs of lists.
    #[serde(deserialize_with = "or_default")]
    pub job: Option<Job>,
    /// Raft index of the latest change by the servers or the node.
    #[serde(deserialize_with = "or_default")]
    pub modify_index: u64,
}

impl Allocation {
    /// Names of the tasks, sorted, from all fields that contain them.
    pub fn task_names(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self
            .allocated_resources
            .tasks
            .keys()
            .map(String::as_str)
            .collect();
        names.extend(self.task_resources.keys().map(String::as_str));
        names.extend(self.task_states.keys().map(String::as_str));
        names.sort_unstable();
        names.dedup();
        names
    }

    /// Names of the tasks that have ended, or wait for their start or restart.
    pub fn stopped_tasks(&self) -> Vec<String> {
        let states = self.task_states.iter();
        let stopped = states.filter(|(_, it)| matches!(it.state.as_str(), "dead" | "pending"));
        stopped.map(|(name, _)| name.clone()).collect()
    }

    /// When a task last started, as RFC 3339. If it never did, this is `None` or in the year 1.
    pub fn task_started_at(&self, task: &str) -> Option<&str> {
        self.task_states.get(task)?.started_at.as_deref()
    }

    /// The runs of a task that failed, oldest first. Nomad reports only the latest ten events of a task.
    pub fn failed_runs(&self, task: &str) -> Vec<FailedRun> {
        let state = self.task_states.get(task);
        state.map_or_else(Vec::new, |state| failed_runs(&state.events))
    }

    /// How often Nomad has restarted a task.
    pub fn task_restarts(&self, task: &str) -> u64 {
        self.task_states.get(task).map_or(0, |state| state.restarts)
    }

    /// Index within the task group: 2 for `web.app[2]`.
    pub fn index_in_group(&self) -> Option<u32> {
        let (_, rest) = self.name.rsplit_once('[')?;
        rest.strip_suffix(']')?.parse().ok()
    }
}

/// Status of an allocation, reported by its node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ClientStatus {
    /// Placed, but no task runs yet.
    #[default]
    Pending,
    /// At least one task is running.
    Running,
    /// All tasks finished successfully.
    Complete,
    /// A task failed.
    Failed,
    /// The node was lost.
    Lost,
    /// The node is disconnected and may reconnect.
    Unknown,
    /// A status that a newer version of Nomad introduced.
    #[serde(untagged)]
    Other(String),
}

impl ClientStatus {
    /// Whether no task runs now or will run again.
    pub fn is_terminal(&self) -> bool {
        matches!(
            self,
            ClientStatus::Complete | ClientStatus::Failed | ClientStatus::Lost
        )
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct TaskState {
    #[serde(deserialize_with = "or_default")]
    state: String,
    started_at: Option<String>,
    restarts: u64,
    #[serde(deserialize_with = "or_default")]
    events: Vec<TaskEvent>,
}

/// A value of which only the key matters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
struct Ignored {}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct AllocatedResources {
    #[serde(deserialize_with = "or_default")]
    tasks: BTreeMap<String, Ignored>,
}

/// A job, with the fields that log collection needs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Job {
    /// ID, unique in its namespace.
    #[serde(rename = "ID", deserialize_with = "or_default")]
    pub id: String,
    /// Type: `service`, `batch`, `system` or `sysbatch`.
    #[serde(rename = "Type", deserialize_with = "or_default")]
    pub job_type: String,
    /// Version, incremented by each change.
    #[serde(deserialize_with = "or_default")]
    pub version: u64,
    /// ID of the periodic or parameterized job that created this one.
    #[serde(rename = "ParentID", deserialize_with = "or_default")]
    pub parent_id: String,
    /// The `meta` block of the job.
    #[serde(deserialize_with = "or_default")]
    pub meta: BTreeMap<String, String>,
    /// The task groups.
    #[serde(deserialize_with = "or_default")]
    pub task_groups: Vec<TaskGroup>,
}

/// A task group of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TaskGroup {
    /// Name.
    #[serde(deserialize_with = "or_default")]
    pub name: String,
    /// The `meta` block of the group.
    #[serde(deserialize_with = "or_default")]
    pub meta: BTreeMap<String, String>,
    /// The tasks.
    #[serde(deserialize_with = "or_default")]
    pub tasks: Vec<Task>,
    /// The services of the group.
    #[serde(deserialize_with = "or_default")]
    pub services: Vec<Service>,
}

/// A task of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Task {
    /// Name.
    #[serde(deserialize_with = "or_default")]
    pub name: String,
    /// Task driver, such as `docker` or `exec`.
    #[serde(deserialize_with = "or_default")]
    pub driver: String,
    /// The `meta` block of the task.
    #[serde(deserialize_with = "or_default")]
    pub meta: BTreeMap<String, String>,
    /// The services of the task.
    #[serde(deserialize_with = "or_default")]
    pub services: Vec<Service>,
}

/// A service in a job, by which other programs find a task.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Service {
    /// Tags.
    #[serde(deserialize_with = "or_default")]
    pub tags: Vec<String>,
    /// The task to which a service of a group belongs. Empty: none in particular.
    #[serde(deserialize_with = "or_default")]
    pub task_name: String,
}

/// Nomad serializes empty values as `null`.
fn or_default<'de, D: Deserializer<'de>, T: Default + Deserialize<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn allocation_parses_with_absent_fields_and_unknown_status() {
        let allocation: Allocation = serde_json::from_str(
            r#"{"ID":"a","Name":"j.g[12]","TaskStates":null,"ClientStatus":"dozing"}"#,
        )
        .unwrap();
        assert_eq!(allocation.index_in_group(), Some(12));
        assert_eq!(
            allocation.client_status,
            ClientStatus::Other("dozing".into())
        );
        assert!(allocation.task_names().is_empty());
    }
}
