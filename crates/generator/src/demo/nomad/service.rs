//! A job that runs all day, and the rollout of its versions.

use super::allocation::{Allocation, Registration};
use super::failure::Exit;
use super::job::{Deployment, Job};
use super::node::Node;
use super::scheduler::{LATENCY, Scheduler};
use crate::demo::day::{Micros, SECOND};

/// The job's `min_healthy_time`.
const HEALTHY_AFTER: Micros = 10 * SECOND;

/// The state of a service after its latest story.
pub(super) struct Service {
    pub(super) job: Job,
    pub(super) allocations: Vec<Allocation>,
    /// The end of its latest story. The next one cannot begin earlier.
    pub(super) busy_until: Micros,
}

impl Service {
    /// A service that has run on these nodes since before the day.
    pub(super) fn existing(job: Job, nodes: &[Node], nomad: &mut Scheduler) -> Service {
        let known_steps = nomad.script.steps.len();
        let deployment = nomad.random.uuid();
        let plan = nomad.evaluate(job.submitted.time, &job, &deployment, "job-register");
        let mut allocations = Vec::new();
        for number in 0..job.count {
            let (mut allocation, started) =
                nomad.start(&plan, number, &nodes[number % nodes.len()]);
            allocation.health = Some((true, started + HEALTHY_AFTER));
            allocations.push(allocation);
        }
        // The timeline begins with the result.
        nomad.script.steps.truncate(known_steps);
        nomad.script.list("JobRegistered", &job);
        for allocation in &allocations {
            nomad.script.list("AllocationUpdated", allocation);
            let service = Registration::of(allocation);
            nomad.script.list("ServiceRegistration", &service);
        }
        Service {
            busy_until: job.submitted.time,
            job,
            allocations,
        }
    }

    /// Changes the job as a new commit of its code does.
    pub(super) fn release(&mut self, nomad: &mut Scheduler) {
        self.job.release += 1;
        self.job.commit = nomad.random.commit();
    }

    /// Registers the changed job as a new version, and replaces its allocations one by one with new ones on `nodes`.
    /// With a `failure`, the first new one fails, and so does the deployment.
    pub(super) fn roll_out(
        &mut self,
        mut time: Micros,
        nodes: &[Node],
        failure: Option<&Exit>,
        nomad: &mut Scheduler,
    ) {
        let job = &mut self.job;
        (job.version, job.submitted, job.is_stable) =
            (job.version + 1, nomad.script.moment(time), false);
        nomad.script.put(time, "JobRegistered", job);
        let mut deployment = Deployment {
            id: nomad.random.uuid(),
            job,
            created: nomad.script.moment(time + LATENCY),
            status: "running",
            placed: 0,
            healthy: 0,
            unhealthy: 0,
        };
        let job = deployment.job;
        let surplus = self
            .allocations
            .split_off(job.count.min(self.allocations.len()));
        for allocation in surplus {
            nomad.stop(
                time + LATENCY,
                allocation,
                "alloc not needed due to job update",
            );
        }
        let mut trigger = "job-register";
        for number in 0..job.count {
            let plan = nomad.evaluate(time, job, &deployment.id, trigger);
            trigger = "deployment-watcher";
            deployment.placed += 1;
            nomad.script.put(plan.time, "PlanResult", &deployment);
            if let Some(old) = self.allocations.get(number) {
                nomad.stop(
                    plan.time,
                    old.clone(),
                    "alloc is being updated due to job update",
                );
            }
            let mut allocation;
            (allocation, time) = nomad.start(&plan, number, &nodes[number % nodes.len()]);
            if let Some(failure) = failure {
                while allocation.status != "failed" {
                    time = nomad.exit(time + 9 * SECOND, &mut allocation, failure);
                }
                deployment.unhealthy += 1;
            } else {
                time += HEALTHY_AFTER;
                allocation.health = Some((true, time));
                nomad.script.put(time, "AllocationUpdated", &allocation);
                deployment.healthy += 1;
            }
            nomad.script.put(time, "AllocationUpdated", &deployment);
            match self.allocations.get_mut(number) {
                Some(old) => *old = allocation,
                None => self.allocations.push(allocation),
            }
            time += 6 * LATENCY;
            if failure.is_some() {
                break;
            }
        }
        deployment.status = failure.map_or("successful", |_| "failed");
        nomad
            .script
            .put(time, "DeploymentStatusUpdate", &deployment);
        nomad.script.collect(time, "DeploymentDeleted", &deployment);
        if failure.is_none() {
            self.job.is_stable = true;
            nomad.script.put(time, "DeploymentStatusUpdate", &self.job);
        }
        self.busy_until = time;
    }

    /// Moves the allocations from a node that is down or draining to `target`.
    pub(super) fn leave(
        &mut self,
        time: Micros,
        node: &Node,
        target: &Node,
        nomad: &mut Scheduler,
    ) {
        for (number, allocation) in self.allocations.iter_mut().enumerate() {
            if allocation.node.id != node.id {
                continue;
            }
            let trigger = if node.is_draining {
                "node-drain"
            } else {
                "node-update"
            };
            let plan = nomad.evaluate(time, &self.job, &allocation.deployment, trigger);
            let (new, started) = nomad.start(&plan, number, target);
            let old = std::mem::replace(allocation, new);
            match node.is_draining {
                true => nomad.stop(plan.time, old, "alloc is being migrated"),
                false => nomad.lose(plan.time, old),
            }
            self.busy_until = self.busy_until.max(started);
        }
    }
}
