//! The run of a dispatched batch job. Most events of a busy cluster belong to those.

use super::failure::{BATCH_FAILURES, SUCCESS};
use super::job::Job;
use super::node::Node;
use super::scheduler::Scheduler;
use crate::demo::day::{Day, Micros, SECOND};
use crate::random::Random;

/// The namespace and ID of each parameterized job, the busiest first.
const PARENTS: [(&str, &str); 6] = [
    ("media", "resize-image"),
    ("data", "export-report"),
    ("media", "transcode-video"),
    ("data", "import-feed"),
    ("data", "render-invoice"),
    ("platform", "scan-image"),
];
/// One of this many runs fails.
const FAILING_RUNS: usize = 700;

pub(super) fn run(time: Micros, day: Day, nodes: &[Node], nomad: &mut Scheduler) {
    let number = nomad.random.skewed_below(PARENTS.len());
    let (namespace, parent) = PARENTS[number];
    let created = nomad.script.moment(time);
    let mut job = Job {
        id: format!(
            "{parent}/dispatch-{}-{:08x}",
            time / SECOND,
            nomad.random.bits() as u32
        ),
        namespace,
        parent,
        created,
        submitted: created,
        version: 0,
        status: "pending",
        is_stable: false,
        count: 1,
        memory_mb: 512,
        release: 7 + number as u32,
        commit: Random::new(number as u64).commit(),
        log_level: "info",
    };
    nomad.script.put(time, "JobRegistered", &job);
    job.status = "running";
    let plan = nomad.evaluate(time, &job, "", "job-register");
    nomad.script.put(plan.time, "PlanResult", &job);
    let node = &nodes[nomad.random.below(nodes.len())];
    let (mut allocation, started) = nomad.start(&plan, 0, node);
    let exit = match nomad.random.below(FAILING_RUNS) {
        0 if day.allows_failure(time) => nomad.random.pick(&BATCH_FAILURES),
        _ => &SUCCESS,
    };
    let exited = started + nomad.pause(10 + 15 * number as Micros);
    let ended = nomad.exit(exited, &mut allocation, exit);
    job.status = "dead";
    nomad.script.put(ended, "AllocationUpdated", &job);
    nomad.script.collect(ended, "JobDeregistered", &job);
}
