use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Map, json};
use tidings_nomad_client::Allocation;
use tidings_vector_config::{NodeInfo, TaskSettings, logs_dir};
use tokio::sync::mpsc;
use tokio::time::sleep;

use crate::Error;
use crate::log_files::log_files;
use crate::watch::AllocationUpdate;

/// Interval of the search for log files of new tasks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The allocation in which the collector runs as a task, to collect the logs of its other tasks.
///
/// The shared directory of the allocation and the environment variables of the task suffice for this, so the collector
/// needs no access to Nomad's API.
#[derive(Clone, Debug)]
pub struct Sidecar {
    /// The allocation in the JSON format of Nomad's API, without its tasks.
    fields: Map<String, serde_json::Value>,
    own_task: String,
    /// The directory that all tasks of the allocation share.
    shared_dir: PathBuf,
    pub(crate) node: NodeInfo,
    /// Settings in the job that have no effect here.
    pub(crate) problems: Vec<String>,
}

impl Sidecar {
    /// Reads the variables that Nomad sets for each task, such as `NOMAD_ALLOC_ID`.
    ///
    /// # Errors
    /// If a variable is missing, because this process is not a task of Nomad.
    pub fn from_variables(get: impl Fn(&str) -> Option<String>) -> Result<Sidecar, Error> {
        let required = |name: &str| {
            get(name).ok_or_else(|| {
                Error::Settings(format!(
                    "{name} is not set: --beside requires that this process runs as a task of Nomad"
                ))
            })
        };
        let optional = |name: &str| get(name).unwrap_or_default();
        // Nomad passes the `meta` of the job, the group and this task, but not that of the other tasks.
        let setting = |key: &str| Some((key.to_owned(), get(&format!("NOMAD_META_{key}"))?.into()));
        let mut meta: Map<_, _> = TaskSettings::KEYS.into_iter().filter_map(setting).collect();
        let mut problems = Vec::new();
        // A job with a sidecar sets this so that the node's collector does not ship its lines as well.
        if meta
            .get("logs_enabled")
            .and_then(|it| it.as_str())
            .map(str::trim)
            == Some("false")
        {
            meta.remove("logs_enabled");
            problems.push("logs_enabled = \"false\" is ignored with --beside: it applies to the node's collector".to_owned());
        }
        let fields = json!({
            "ID": required("NOMAD_ALLOC_ID")?,
            "JobID": get("NOMAD_JOB_ID").or_else(|| get("NOMAD_JOB_NAME")),
            "Name": optional("NOMAD_ALLOC_NAME"),
            "Namespace": optional("NOMAD_NAMESPACE"),
            "TaskGroup": optional("NOMAD_GROUP_NAME"),
            "ClientStatus": "running",
            "Job": { "Meta": meta },
        });
        Ok(Sidecar {
            fields: fields.as_object().cloned().unwrap_or_default(),
            own_task: required("NOMAD_TASK_NAME")?,
            shared_dir: required("NOMAD_ALLOC_DIR")?.into(),
            node: NodeInfo {
                datacenter: optional("NOMAD_DC"),
                ..NodeInfo::default()
            },
            problems,
        })
    }

    /// Creates a directory with the structure of Nomad's directory for allocations. It links to the shared directory.
    pub(crate) fn alloc_dir(&self, data_dir: &Path) -> Result<PathBuf, Error> {
        let dir = data_dir.join("beside");
        let own = dir.join(self.allocation(&BTreeSet::new(), 0)?.id);
        fs::create_dir_all(&own).map_err(Error::file("create", &own))?;
        let link = own.join("alloc");
        match std::os::unix::fs::symlink(&self.shared_dir, &link) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => {
                Err(Error::file("create", &link)(error))
            }
            _ => Ok(dir),
        }
    }

    fn allocation(&self, tasks: &BTreeSet<String>, index: u64) -> Result<Allocation, Error> {
        let states: Map<_, _> = tasks.iter().map(|task| (task.clone(), json!({}))).collect();
        let mut fields = self.fields.clone();
        fields.insert("TaskStates".to_owned(), states.into());
        fields.insert("ModifyIndex".to_owned(), index.into());
        serde_json::from_value(fields.into()).map_err(|error| Error::Nomad(error.into()))
    }

    /// The allocation with all other tasks that have log files now.
    pub(crate) fn find_tasks(&self, alloc_dir: &Path, index: u64) -> Result<Allocation, Error> {
        let id = self.allocation(&BTreeSet::new(), index)?.id;
        let files = log_files(&logs_dir(alloc_dir, &id)).into_iter();
        let tasks = files.map(|(_, file, _)| file.task);
        let tasks = tasks.filter(|task| *task != self.own_task).collect();
        self.allocation(&tasks, index)
    }

    /// Sends an update with all tasks that have log files, at regular intervals. Their indexes begin at `index`.
    pub(crate) async fn watch(
        self,
        alloc_dir: PathBuf,
        mut index: u64,
        updates: mpsc::Sender<AllocationUpdate>,
    ) {
        let mut known = Vec::new();
        loop {
            let update = match self.find_tasks(&alloc_dir, index) {
                Ok(mut allocation) => {
                    let tasks = allocation.task_names().into_iter().map(str::to_owned);
                    let tasks: Vec<_> = tasks.collect();
                    if tasks != known {
                        known = tasks;
                        index += 1;
                        allocation.modify_index = index;
                    }
                    AllocationUpdate::Listed(vec![allocation], index)
                }
                Err(error) => AllocationUpdate::Failed(error.to_string()),
            };
            if updates.send(update).await.is_err() {
                return;
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use tidings_vector_config::{CollectionRules, Stream};

    use super::*;

    #[test]
    fn settings_of_the_job_apply_to_other_tasks_or_are_reported() {
        let sidecar = Sidecar::from_variables(|name| match name {
            "NOMAD_META_logs_streams" => Some("stderr".to_owned()),
            "NOMAD_META_logs_enabled" => Some("false".to_owned()),
            _ => (!name.starts_with("NOMAD_META")).then(|| "x".to_owned()),
        });
        let sidecar = sidecar.unwrap();
        let allocation = sidecar.allocation(&["web".to_owned()].into(), 1).unwrap();
        let tasks = CollectionRules::default()
            .select(&allocation, &sidecar.node)
            .tasks;
        assert!(tasks[0].collected && tasks[0].settings.streams() == [Stream::Stderr]);
        assert!(sidecar.problems[0].contains("logs_enabled"));
    }
}
