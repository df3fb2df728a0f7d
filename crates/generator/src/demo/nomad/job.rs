//! A job of Nomad with one group and one task, and the evaluations and deployments of a job.

use super::script::{Moment, Object};
use crate::incident::TASK;

pub(super) const GROUP: &str = "app";

#[derive(Clone, Debug)]
pub(super) struct Job {
    pub(super) id: String,
    pub(super) namespace: &'static str,
    /// The parameterized job from which a batch job was dispatched. Empty for a service.
    pub(super) parent: &'static str,
    pub(super) created: Moment,
    pub(super) submitted: Moment,
    pub(super) version: u32,
    pub(super) status: &'static str,
    pub(super) is_stable: bool,
    pub(super) count: usize,
    pub(super) memory_mb: u32,
    /// The tag of the image is `1.RELEASE.0`.
    pub(super) release: u32,
    pub(super) commit: String,
    pub(super) log_level: &'static str,
}

impl Job {
    pub(super) fn is_service(&self) -> bool {
        self.parent.is_empty()
    }

    fn scheduler(&self) -> &'static str {
        match self.is_service() {
            true => "service",
            false => "batch",
        }
    }

    /// How often Nomad restarts the task before the allocation fails.
    pub(super) fn restart_attempts(&self) -> u32 {
        match self.is_service() {
            true => 2,
            false => 0,
        }
    }

    pub(super) fn resources(&self, disk_mb: u32) -> String {
        let memory_mb = self.memory_mb;
        format!(
            r#"{{"CPU":500,"Cores":0,"Devices":null,"DiskMB":{disk_mb},"IOPS":0,"MemoryMB":{memory_mb},"MemoryMaxMB":0,"Networks":null}}"#
        )
    }
}

impl Object for Job {
    const TOPIC: &'static str = "Job";

    fn names(&self) -> (&str, &str, Vec<&str>) {
        (self.namespace, &self.id, Vec::new())
    }

    fn json(&self, modified: Moment) -> String {
        let Job {
            id,
            namespace,
            parent,
            version,
            status,
            is_stable,
            count,
            release,
            commit,
            log_level,
            ..
        } = self;
        let (create_index, modify_index) = (self.created.index, modified.index);
        let (submit_index, submit_time) = (self.submitted.index, self.submitted.nanos());
        let (scheduler, resources) = (self.scheduler(), self.resources(0));
        let (attempts, is_dispatched) = (self.restart_attempts(), !self.is_service());
        let restart = format!(
            r#"{{"Attempts":{attempts},"Delay":15000000000,"Interval":1800000000000,"Mode":"fail"}}"#
        );
        let (image, migrate, services, update) = match self.is_service() {
            true => (
                id.as_str(),
                r#"{"HealthCheck":"checks","HealthyDeadline":300000000000,"MaxParallel":1,"MinHealthyTime":10000000000}"#,
                format!(r#"[{{"Name":"{id}","PortLabel":"http","Provider":"nomad"}}]"#),
                r#"{"AutoPromote":false,"AutoRevert":false,"Canary":0,"HealthCheck":"checks","HealthyDeadline":300000000000,"MaxParallel":1,"MinHealthyTime":10000000000,"ProgressDeadline":0,"Stagger":30000000000}"#,
            ),
            false => (*parent, "null", "null".to_owned(), "null"),
        };
        format!(
            r#"{{"Affinities":null,"AllAtOnce":false,"Constraints":null,"CreateIndex":{create_index},"Datacenters":["dc1"],"Dispatched":{is_dispatched},"ID":"{id}","JobModifyIndex":{submit_index},"Meta":{{"commit":"{commit}"}},"ModifyIndex":{modify_index},"Multiregion":null,"Name":"{id}","Namespace":"{namespace}","ParameterizedJob":null,"ParentID":"{parent}","Payload":null,"Periodic":null,"Priority":50,"Region":"global","Spreads":null,"Stable":{is_stable},"Status":"{status}","StatusDescription":"","Stop":false,"SubmitTime":{submit_time},"TaskGroups":[{{"Affinities":null,"Constraints":null,"Count":{count},"EphemeralDisk":{{"Migrate":false,"SizeMB":300,"Sticky":false}},"Meta":null,"Migrate":{migrate},"Name":"{GROUP}","RestartPolicy":{restart},"Scaling":null,"Services":{services},"Tasks":[{{"Artifacts":null,"Config":{{"image":"registry.example.com/{namespace}/{image}:1.{release}.0"}},"Driver":"docker","Env":{{"LOG_LEVEL":"{log_level}"}},"KillSignal":"","KillTimeout":5000000000,"Leader":false,"Lifecycle":null,"LogConfig":{{"MaxFileSizeMB":10,"MaxFiles":10}},"Name":"{TASK}","Resources":{resources},"RestartPolicy":{restart},"ShutdownDelay":0,"Templates":null,"User":""}}],"Update":{update},"Volumes":null}}],"Type":"{scheduler}","Version":{version}}}"#
        )
    }
}

pub(super) struct Evaluation<'a> {
    pub(super) id: String,
    pub(super) job: &'a Job,
    pub(super) deployment: &'a str,
    pub(super) created: Moment,
    pub(super) trigger: &'static str,
    pub(super) status: &'static str,
}

impl Object for Evaluation<'_> {
    const TOPIC: &'static str = "Evaluation";

    fn names(&self) -> (&str, &str, Vec<&str>) {
        let filter_keys = vec![self.job.id.as_str(), self.deployment];
        (self.job.namespace, &self.id, filter_keys)
    }

    fn json(&self, modified: Moment) -> String {
        let Evaluation {
            id,
            job,
            trigger,
            status,
            ..
        } = self;
        let (create_index, create_time) = (self.created.index, self.created.nanos());
        let (modify_index, modify_time) = (modified.index, modified.nanos());
        let (job_id, job_index, namespace) = (&job.id, job.submitted.index, job.namespace);
        let (scheduler, deployment) = (job.scheduler(), optional("DeploymentID", self.deployment));
        let queued = match *status {
            "complete" => {
                format!(r#""QueuedAllocations":{{"{GROUP}":0}},"SnapshotIndex":{create_index},"#)
            }
            _ => String::new(),
        };
        format!(
            r#"{{"CreateIndex":{create_index},"CreateTime":{create_time},{deployment}"ID":"{id}","JobID":"{job_id}","JobModifyIndex":{job_index},"ModifyIndex":{modify_index},"ModifyTime":{modify_time},"Namespace":"{namespace}","Priority":50,{queued}"Status":"{status}","TriggeredBy":"{trigger}","Type":"{scheduler}"}}"#
        )
    }
}

pub(super) struct Deployment<'a> {
    pub(super) id: String,
    pub(super) job: &'a Job,
    pub(super) created: Moment,
    pub(super) status: &'static str,
    pub(super) placed: usize,
    pub(super) healthy: usize,
    pub(super) unhealthy: usize,
}

impl Object for Deployment<'_> {
    const TOPIC: &'static str = "Deployment";

    fn names(&self) -> (&str, &str, Vec<&str>) {
        (self.job.namespace, &self.id, vec![self.job.id.as_str()])
    }

    fn json(&self, modified: Moment) -> String {
        let Deployment {
            id,
            job,
            status,
            placed,
            healthy,
            unhealthy,
            ..
        } = self;
        let (create_index, modify_index) = (self.created.index, modified.index);
        let (job_id, namespace, version, count) = (&job.id, job.namespace, job.version, job.count);
        let (job_created, job_index) = (job.created.index, job.submitted.index);
        let description = match *status {
            "running" => "Deployment is running",
            "successful" => "Deployment completed successfully",
            _ => "Failed due to unhealthy allocations",
        };
        format!(
            r#"{{"CreateIndex":{create_index},"ID":"{id}","IsMultiregion":false,"JobCreateIndex":{job_created},"JobID":"{job_id}","JobModifyIndex":{job_index},"JobSpecModifyIndex":{job_index},"JobVersion":{version},"ModifyIndex":{modify_index},"Namespace":"{namespace}","Status":"{status}","StatusDescription":"{description}","TaskGroups":{{"{GROUP}":{{"AutoPromote":false,"AutoRevert":false,"DesiredCanaries":0,"DesiredTotal":{count},"HealthyAllocs":{healthy},"PlacedAllocs":{placed},"PlacedCanaries":null,"ProgressDeadline":0,"Promoted":false,"RequireProgressBy":null,"UnhealthyAllocs":{unhealthy}}}}}}}"#
        )
    }
}

/// A field and its comma, or nothing: Nomad's events omit the empty texts of evaluations and allocations.
pub(super) fn optional(name: &str, text: &str) -> String {
    match text {
        "" => String::new(),
        text => format!(r#""{name}":"{text}","#),
    }
}
