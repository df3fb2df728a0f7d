//! Incidents with Nomad, GlusterFS and applications' own events.
//!
//! A `World` simulates a cluster. A fault adjusts the application, schedules its cause and returns a `Plot`. Restarts,
//! reschedules and failed deployments then follow from the simulation, also for the harmless changes of `noise`.

mod alerts;
mod application;
mod batch;
mod client;
mod conventions;
mod dice;
mod faults;
mod noise;
mod objects;
mod plot;
mod publishers;
mod scheduler;
mod storage;
mod stories;
mod world;

use self::dice::Dice;
use self::faults::{applications, gluster, jobs, nodes, services, uncaused};
use self::plot::Plot;
use self::storage::Pool;
pub(crate) use self::stories::stories;
use self::world::World;
use crate::incident::{Fault, Incident};

/// A [`Fault`] for each row: source, name, whether it has a cause, and its function.
macro_rules! catalogue {
    ($($source:literal, $name:literal, $has_cause:literal, $arrange:path;)*) => {
        vec![$(Fault {
            source: $source,
            name: $name,
            has_cause: $has_cause,
            invent: |seed| invent(Dice::new(seed, $name), $arrange),
        }),*]
    };
}

pub(crate) fn faults() -> Vec<Fault> {
    catalogue! {
        "nomad", "memory too low", true, jobs::memory_too_low;
        "nomad", "missing image", true, jobs::missing_image;
        "nomad", "bad command", true, jobs::bad_command;
        "nomad", "impossible constraint", true, jobs::impossible_constraint;
        "nomad", "requests too high", true, jobs::requests_too_high;
        "nomad", "changed variable", true, jobs::changed_variable;
        "nomad", "deleted variable", true, jobs::deleted_variable;
        "nomad", "stopped upstream", true, services::stopped_upstream;
        "nomad", "upstream scaled to zero", true, services::upstream_scaled_to_zero;
        "nomad", "failing upstream", true, services::failing_upstream;
        "nomad", "renamed service", true, services::renamed_service;
        "nomad", "wrong upstream address", true, services::wrong_address;
        "nomad", "node down", true, nodes::node_down;
        "nomad", "node drained or ineligible", true, nodes::node_withdrawn;
        "nomad", "deleted host volume", true, nodes::deleted_host_volume;
        "nomad", "grown data", false, uncaused::grown_data;
        "nomad", "bad input", false, uncaused::bad_input;
        "gluster", "brick down", true, gluster::brick_down;
        "gluster", "peer down", true, gluster::peer_down;
        "gluster", "volume stopped", true, gluster::volume_stopped;
        "gluster", "harmful option", true, gluster::harmful_option;
        "gluster", "quota too low", true, gluster::quota_too_low;
        "gluster", "slow disk", false, uncaused::slow_disk;
        "applications", "feature flag", true, applications::registered_flag;
        "applications", "unregistered feature flag", true, applications::unregistered_flag;
        "applications", "schema migration", true, applications::migration;
        "applications", "faulty commit", true, applications::faulty_commit;
        "applications", "declared dependency", true, applications::declared_dependency;
        "applications", "own failure event", true, applications::own_failure_event;
        "applications", "service in last lines", true, applications::service_in_last_lines;
        "applications", "outage of a provider", false, uncaused::provider_outage;
    }
}

fn invent(dice: Dice, arrange: fn(&mut World) -> Plot) -> Incident {
    let mut world = World::new(dice);
    world.invent_application();
    let plot = arrange(&mut world);
    let mut pool = plot.pool.clone();
    // A pool gives jobs mounts, which would replace one that the fault needs.
    if world.jobs.iter().all(|it| it.spec.mount.is_none()) && world.dice.chance(30) {
        pool = Some(Pool::install(&mut world));
    }
    world.register_types();
    world.install();
    let asked = world.onset + world.dice.minutes(4, 13);
    noise::add(&mut world, &plot, pool.as_ref(), asked);
    plot.spread(&mut world);
    plot.play(&mut world, asked);
    world.into_incident(plot.story)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "not quick"]
    fn incidents_have_one_question_after_their_cause_and_repeat_with_their_seed() {
        for (fault, seed) in faults().into_iter().zip(0..) {
            let messages = (fault.invent)(seed).messages;
            let name = fault.name;
            assert!(messages.is_sorted_by_key(|it| it.time), "{name}");
            assert_eq!(
                messages.iter().filter(|it| it.is_question).count(),
                1,
                "{name}"
            );
            let mut before = messages.iter().take_while(|it| !it.is_question);
            assert_eq!(before.any(|it| it.is_cause), fault.has_cause, "{name}");
            let again = (fault.invent)(seed).messages;
            assert!(
                messages
                    .iter()
                    .map(|it| it.time)
                    .eq(again.iter().map(|it| it.time)),
                "{name}"
            );
        }
    }
}
