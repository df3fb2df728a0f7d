//! A real Nomad with ACLs, a server that follows it, and a log shipper go through faults in a seeded order.
//!
//! Each step has a fault of [`following`] and one of [`shipping`] at the same time. After each step:
//!
//! - the state equals Nomad's ([`state`]);
//! - each change is on the timeline, or within a gap event ([`timeline`]);
//! - the chat has the outcome of each deployment once, in Nomad's order ([`chat`]);
//! - each numbered line has arrived ([`target`]), or is counted as lost ([`losses`]);
//! - the statuses have named each problem while it lasted, and report "ok" again ([`statuses`]).
//!
//! `CONTRIBUTING.md` describes the variables that select other runs.

mod chat;
pub mod endpoint;
mod following;
mod losses;
mod plan;
mod printer;
mod shipper;
mod shipping;
mod state;
mod statuses;
mod target;
mod timeline;
pub mod waiting;
mod workload;

use std::thread;
use std::time::Instant;

use anyhow::{Context, Result, bail};

use following::Following;
use plan::{Plan, Step};
use shipping::Shipping;
use waiting::eventually;
use workload::Workload;

/// Lets both parts reach their steady state, and checks it.
const NO_FAULT: Step = Step {
    follower: None,
    shipper: None,
};

#[test]
fn long_run_with_faults_loses_nothing_silently() -> Result<()> {
    let plan = Plan::from_env()?;
    let mut following = Following::start(Workload::start(plan.nomad)?)?;
    let mut shipping = Shipping::start(&following.workload, &following.server.url())?;
    let begun = Instant::now();
    for step in [NO_FAULT].into_iter().chain(plan.steps) {
        println!("{:3} s  {step:?}", begun.elapsed().as_secs());
        run_step(step, &mut following, &mut shipping)
            .with_context(|| format!("{step:?} failed with the seed {}", plan.seed))
            .inspect_err(|_| {
                println!("--- server\n{}", following.server.log_tail());
                println!("--- shipper\n{}", shipping.shipper.log_tail());
            })?;
    }
    // The shipper may delay an event, to combine several losses.
    eventually(|| {
        following.timeline.read(&following.server)?;
        shipping.check_gap_events(&following.timeline)
    })
}

fn run_step(step: Step, following: &mut Following, shipping: &mut Shipping) -> Result<()> {
    let results = thread::scope(|scope| {
        let shipped = scope.spawn(|| shipping.run(step.shipper));
        (following.run(step.follower), shipped.join().unwrap())
    });
    match results {
        (Err(one), Err(other)) => bail!("{one:#}\nand: {other:#}"),
        (followed, shipped) => followed.and(shipped)?,
    }
    shipping.await_healthy(&following.workload.short_jobs)
}
