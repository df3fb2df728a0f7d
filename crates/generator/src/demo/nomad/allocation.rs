//! An allocation of Nomad with one task, and the registration of its service.

use super::job::{GROUP, Job, optional};
use super::node::Node;
use super::script::{Moment, Object};
use crate::demo::day::{Micros, time_text};
use crate::incident::TASK;

/// Nomad keeps the latest events of a task (nomad: `defaultMaxEvents`).
const TASK_EVENTS_MAX: usize = 10;

#[derive(Clone, Debug)]
pub(super) struct Allocation {
    pub(super) id: String,
    pub(super) name: String,
    /// The version of the job that it runs.
    pub(super) job: Job,
    pub(super) node: Node,
    pub(super) evaluation: String,
    /// Empty for a batch job.
    pub(super) deployment: String,
    pub(super) created: Moment,
    pub(super) port: usize,
    pub(super) status: &'static str,
    /// Why the scheduler stops it. Empty while it should run.
    pub(super) stop_reason: &'static str,
    /// Whether its deployment found it healthy, and when.
    pub(super) health: Option<(bool, Micros)>,
    pub(super) task: Task,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Task {
    /// `pending`, `running` or `dead`. Empty until the node receives the task.
    pub(super) state: &'static str,
    pub(super) restarts: u32,
    pub(super) started: Option<Micros>,
    pub(super) finished: Option<Micros>,
    events: Vec<String>,
}

/// An event of a task. Its texts are escaped for JSON.
#[derive(Default)]
pub(super) struct TaskEvent<'a> {
    pub(super) kind: &'a str,
    pub(super) message: &'a str,
    /// The fields of `Details`.
    pub(super) details: &'a str,
    pub(super) exit_code: u8,
    pub(super) fails_task: bool,
    pub(super) restart_reason: &'a str,
}

impl Task {
    /// Adds an event that has only a type and a message.
    pub(super) fn note(&mut self, time: Micros, kind: &str, message: &str) {
        let event = TaskEvent {
            kind,
            message,
            ..TaskEvent::default()
        };
        self.record(time, &event);
    }

    pub(super) fn record(&mut self, time: Micros, event: &TaskEvent<'_>) {
        let TaskEvent {
            kind,
            message,
            details,
            exit_code,
            fails_task,
            restart_reason,
        } = event;
        if self.events.len() == TASK_EVENTS_MAX {
            self.events.remove(0);
        }
        self.events.push(format!(
            r#"{{"Details":{{{details}}},"DiskLimit":0,"DisplayMessage":"{message}","DownloadError":"","DriverError":"","DriverMessage":"","ExitCode":{exit_code},"FailedSibling":"","FailsTask":{fails_task},"GenericSource":"","KillError":"","KillReason":"","KillTimeout":0,"Message":"","RestartReason":"{restart_reason}","SetupError":"","Signal":0,"StartDelay":0,"TaskSignal":"","TaskSignalReason":"","Time":{time}000,"Type":"{kind}","ValidationError":"","VaultError":""}}"#
        ));
    }

    /// The field `TaskStates` and a comma before it, if the node has reported one.
    fn field(&self, has_failed: bool) -> String {
        let Task {
            state, restarts, ..
        } = self;
        if state.is_empty() {
            return String::new();
        }
        let [started, finished] = [self.started, self.finished].map(|time| match time {
            Some(time) => format!(r#""{}""#, time_text(time)),
            None => "null".to_owned(),
        });
        let events = self.events.join(",");
        format!(
            r#","TaskStates":{{"{TASK}":{{"Events":[{events}],"Failed":{has_failed},"FinishedAt":{finished},"Restarts":{restarts},"StartedAt":{started},"State":"{state}","TaskHandle":null}}}}"#
        )
    }
}

impl Object for Allocation {
    const TOPIC: &'static str = "Allocation";

    fn names(&self) -> (&str, &str, Vec<&str>) {
        let filter_keys = [&self.job.id, &self.deployment, &self.node.id];
        let filter_keys = filter_keys.map(String::as_str).into();
        (self.job.namespace, &self.id, filter_keys)
    }

    fn json(&self, modified: Moment) -> String {
        let Allocation {
            id,
            name,
            job,
            node,
            evaluation,
            status,
            port,
            ..
        } = self;
        let (create_index, create_time) = (self.created.index, self.created.nanos());
        let (modify_index, modify_time) = (modified.index, modified.nanos());
        let (job_id, namespace, memory_mb) = (&job.id, job.namespace, job.memory_mb);
        let (node_id, node_name, resources) = (&node.id, &node.name, job.resources(300));
        let description = match *status {
            "pending" if !self.task.state.is_empty() => "No tasks have started",
            "running" => "Tasks are running",
            "complete" => "All tasks have completed",
            "failed" => "Failed tasks",
            _ => "",
        };
        let description = optional("ClientDescription", description);
        let deployment = optional("DeploymentID", &self.deployment);
        let health = self.health.map_or(String::new(), |(is_healthy, time)| {
            let time = time_text(time);
            format!(
                r#""DeploymentStatus":{{"Canary":false,"Healthy":{is_healthy},"Timestamp":"{time}"}},"#
            )
        });
        let stop_reason = optional("DesiredDescription", self.stop_reason);
        let desired = match self.stop_reason {
            "" => "run",
            _ => "stop",
        };
        let tasks = self.task.field(*status == "failed");
        format!(
            r#"{{"AllocatedResources":{{"Shared":{{"DiskMB":300,"Networks":null,"Ports":null}},"Tasks":{{"{TASK}":{{"Cpu":{{"CpuShares":500,"ReservedCores":null}},"Devices":null,"Memory":{{"MemoryMB":{memory_mb},"MemoryMaxMB":0}},"Networks":null}}}}}},{description}"ClientStatus":"{status}","CreateIndex":{create_index},"CreateTime":{create_time},{deployment}{health}{stop_reason}"DesiredStatus":"{desired}","EvalID":"{evaluation}","ID":"{id}","JobID":"{job_id}","Metrics":{{"AllocationTime":{port}7,"CoalescedFailures":0,"NodesAvailable":{{"dc1":36}},"NodesEvaluated":6,"NodesExhausted":0,"NodesFiltered":0,"ScoreMetaData":[{{"NodeID":"{node_id}","NormScore":0.{port}1,"Scores":{{"binpack":0.{port}1}}}}]}},"ModifyIndex":{modify_index},"ModifyTime":{modify_time},"Name":"{name}","Namespace":"{namespace}","NodeID":"{node_id}","NodeName":"{node_name}","Resources":{resources},"TaskGroup":"{GROUP}"{tasks}}}"#
        )
    }
}

/// The service of an allocation, in Nomad's own registry.
pub(super) struct Registration<'a> {
    id: String,
    allocation: &'a Allocation,
}

impl Registration<'_> {
    pub(super) fn of(allocation: &Allocation) -> Registration<'_> {
        let (id, service) = (&allocation.id, &allocation.job.id);
        Registration {
            id: format!("_nomad-task-{id}-group-{GROUP}-{service}-http"),
            allocation,
        }
    }
}

impl Object for Registration<'_> {
    const TOPIC: &'static str = "Service";

    fn names(&self) -> (&str, &str, Vec<&str>) {
        let Allocation { job, node, .. } = self.allocation;
        let filter_keys = [&job.id, &job.id, &node.id].map(String::as_str).into();
        (job.namespace, &self.id, filter_keys)
    }

    fn json(&self, _modified: Moment) -> String {
        let Allocation {
            id: allocation,
            job,
            node,
            port,
            created,
            ..
        } = self.allocation;
        let (id, job_id, namespace) = (&self.id, &job.id, job.namespace);
        let (address, node_id, index) = (&node.address, &node.id, created.index);
        format!(
            r#"{{"Address":"{address}","AllocID":"{allocation}","CreateIndex":{index},"Datacenter":"dc1","ID":"{id}","JobID":"{job_id}","ModifyIndex":{index},"Namespace":"{namespace}","NodeID":"{node_id}","Port":{port},"ServiceName":"{job_id}","Tags":[]}}"#
        )
    }
}
