//! What Nomad does with an allocation: it places, starts, restarts and stops it.
//!
//! Each method writes its events to the script, and returns the time of the last one.

use super::allocation::{Allocation, Registration, Task, TaskEvent};
use super::failure::{Exit, SUCCESS};
use super::job::{Evaluation, GROUP, Job};
use super::node::Node;
use super::script::Script;
use crate::demo::day::{MILLISECOND, Micros, SECOND};
use crate::demo::step::{Action, Step};
use crate::incident::TASK;
use crate::random::Random;

/// The time from a trigger to its plan, and from a change on a node to its event.
pub(super) const LATENCY: Micros = 40 * MILLISECOND;
const RESTART_DELAY: Micros = 16 * SECOND;

pub(super) struct Scheduler {
    pub(super) script: Script,
    pub(super) random: Random,
}

/// The result of an evaluation.
pub(super) struct Plan<'a> {
    pub(super) time: Micros,
    job: &'a Job,
    evaluation: String,
    deployment: String,
}

impl Scheduler {
    /// Between `seconds` and twice as long.
    pub(super) fn pause(&mut self, seconds: Micros) -> Micros {
        seconds * SECOND + self.random.below((seconds * SECOND) as usize) as Micros
    }

    pub(super) fn evaluate<'a>(
        &mut self,
        time: Micros,
        job: &'a Job,
        deployment: &str,
        trigger: &'static str,
    ) -> Plan<'a> {
        let mut evaluation = Evaluation {
            id: self.random.uuid(),
            job,
            deployment,
            created: self.script.moment(time),
            trigger,
            status: "pending",
        };
        let kind = match trigger {
            "job-register" => "JobRegistered",
            "node-update" => "EvaluationUpdated",
            _ => "AllocationUpdateDesiredStatus",
        };
        let script = &mut self.script;
        script.put(time, kind, &evaluation);
        script.put(time + LATENCY, "PlanResult", &evaluation);
        evaluation.status = "complete";
        script.put(time + 2 * LATENCY, "EvaluationUpdated", &evaluation);
        script.collect(time + 2 * LATENCY, "EvaluationDeleted", &evaluation);
        Plan {
            time: time + LATENCY,
            job,
            evaluation: evaluation.id,
            deployment: deployment.to_owned(),
        }
    }

    /// Places the allocation with this number, and starts its task.
    pub(super) fn start(
        &mut self,
        plan: &Plan<'_>,
        number: usize,
        node: &Node,
    ) -> (Allocation, Micros) {
        let mut allocation = Allocation {
            id: self.random.uuid(),
            name: format!("{}.{GROUP}[{number}]", plan.job.id),
            job: plan.job.clone(),
            node: node.clone(),
            evaluation: plan.evaluation.clone(),
            deployment: plan.deployment.clone(),
            created: self.script.moment(plan.time),
            port: 20_000 + self.random.below(12_000),
            status: "pending",
            stop_reason: "",
            health: None,
            task: Task::default(),
        };
        self.script.put(plan.time, "PlanResult", &allocation);
        let (received, task) = (plan.time + 2 * LATENCY, &mut allocation.task);
        task.state = "pending";
        task.note(received, "Received", "Task received by client");
        task.note(received, "Task Setup", "Building Task Directory");
        // The nodes for batch jobs have the images, so their first update has the task running.
        if plan.job.is_service() {
            task.note(received, "Driver", "Downloading image");
            self.script.put(received, "AllocationUpdated", &allocation);
        }
        let started = received + self.pause(if plan.job.is_service() { 4 } else { 1 });
        self.run(started, &mut allocation);
        (allocation, started)
    }

    fn run(&mut self, time: Micros, allocation: &mut Allocation) {
        let task = &mut allocation.task;
        task.note(time, "Started", "Task started by client");
        (allocation.status, task.state, task.started) = ("running", "running", Some(time));
        self.script.put(time, "AllocationUpdated", allocation);
        if allocation.job.is_service() {
            let service = Registration::of(allocation);
            self.script.put(time, "ServiceRegistration", &service);
        }
    }

    /// The task exits. After a failure, Nomad restarts it as often as the job allows.
    pub(super) fn exit(
        &mut self,
        time: Micros,
        allocation: &mut Allocation,
        exit: &Exit,
    ) -> Micros {
        self.deregister(time, allocation);
        let (code, reason) = (exit.code, exit.reason());
        let details = format!(
            r#""exit_code":"{code}","exit_message":"{reason}","oom_killed":"{}","signal":"0""#,
            exit.is_out_of_memory
        );
        let terminated = TaskEvent {
            kind: "Terminated",
            message: &exit.message(),
            details: &details,
            exit_code: code,
            ..TaskEvent::default()
        };
        let task = &mut allocation.task;
        task.record(time, &terminated);
        let reported = time + LATENCY;
        if code == 0 {
            return self.finish(reported, allocation, "complete");
        }
        if task.restarts < allocation.job.restart_attempts() {
            let restarting = TaskEvent {
                kind: "Restarting",
                message: "Task restarting in 16s",
                restart_reason: "Restart within policy",
                ..TaskEvent::default()
            };
            task.record(time, &restarting);
            (allocation.status, task.state) = ("pending", "pending");
            task.restarts += 1;
            self.script.put(reported, "AllocationUpdated", allocation);
            self.publish_output(reported, allocation, exit);
            self.run(time + RESTART_DELAY, allocation);
            return time + RESTART_DELAY;
        }
        let reason = match allocation.job.restart_attempts() {
            0 => "Policy allows no restarts",
            _ => r#"Exceeded allowed attempts 2 in interval 30m0s and mode is \"fail\""#,
        };
        let not_restarting = TaskEvent {
            kind: "Not Restarting",
            message: reason,
            fails_task: true,
            restart_reason: reason,
            ..TaskEvent::default()
        };
        task.record(time, &not_restarting);
        if allocation.job.is_service() && allocation.health.is_none() {
            task.note(time, "Alloc Unhealthy", "Unhealthy because of failed task");
            allocation.health = Some((false, time));
        }
        self.finish(reported, allocation, "failed");
        self.publish_output(reported, allocation, exit);
        reported
    }

    /// The scheduler stops an allocation, unless it has ended.
    pub(super) fn stop(&mut self, time: Micros, mut allocation: Allocation, reason: &'static str) {
        if allocation.status != "running" {
            return;
        }
        allocation.stop_reason = reason;
        self.script.put(time, "PlanResult", &allocation);
        let (killing, message) = (
            time + 2 * LATENCY,
            "Sent interrupt. Waiting 5s before force killing",
        );
        allocation.task.note(killing, "Killing", message);
        self.script.put(killing, "AllocationUpdated", &allocation);
        let exited = killing + self.pause(1);
        self.exit(exited, &mut allocation, &SUCCESS);
    }

    /// The scheduler gives up an allocation whose node is down.
    pub(super) fn lose(&mut self, time: Micros, mut allocation: Allocation) {
        allocation.status = "lost";
        allocation.stop_reason = "alloc is lost since its node is down";
        self.deregister(time, &allocation);
        self.script.put(time, "PlanResult", &allocation);
        self.script.collect(time, "AllocationDeleted", &allocation);
    }

    fn deregister(&mut self, time: Micros, allocation: &Allocation) {
        if allocation.job.is_service() {
            let service = Registration::of(allocation);
            self.script.delete(time, "ServiceDeregistration", &service);
        }
    }

    fn finish(
        &mut self,
        time: Micros,
        allocation: &mut Allocation,
        status: &'static str,
    ) -> Micros {
        let task = &mut allocation.task;
        (allocation.status, task.state, task.finished) = (status, "dead", Some(time));
        self.script.put(time, "AllocationUpdated", allocation);
        self.script.collect(time, "AllocationDeleted", allocation);
        time
    }

    /// The event of `tidings logs` with the task's last lines.
    fn publish_output(&mut self, time: Micros, allocation: &Allocation, exit: &Exit) {
        let Allocation {
            id,
            name,
            job,
            node,
            ..
        } = allocation;
        let (job_id, node_id, node_name) = (&job.id, &node.id, &node.name);
        let (code, is_out_of_memory, message) = (exit.code, exit.is_out_of_memory, exit.message());
        let (restarts, has_failed) = (allocation.task.restarts, allocation.status == "failed");
        let [stdout, stderr] = exit.output(time);
        self.script.steps.push(Step {
            time,
            action: Action::Publish,
            topic: "TaskOutput",
            kind: "TaskFailed",
            key: id.clone(),
            namespace: job.namespace.to_owned(),
            filter_keys: vec![job_id.clone(), node_id.clone()],
            source: "logs",
            node: node_name.clone(),
            payload: format!(
                r#"{{"TaskOutput":{{"AllocationID":"{id}","AllocationName":"{name}","JobID":"{job_id}","Task":"{TASK}","NodeID":"{node_id}","NodeName":"{node_name}","ExitCode":{code},"OOMKilled":{is_out_of_memory},"Message":"{message}","Restarts":{restarts},"Failed":{has_failed},"Stdout":"{stdout}","Stderr":"{stderr}","Truncated":false}}}}"#
            ),
        });
    }
}
