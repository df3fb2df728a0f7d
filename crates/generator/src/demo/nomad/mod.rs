//! The demo's Nomad cluster, as the follower records it: services are rolled out, batch jobs are dispatched, and now
//! and then a task or a node fails.
//!
//! Objects have the names, types and order of Nomad's fields. Some that are always empty are left out.

mod allocation;
mod batch;
mod cluster;
mod failure;
mod job;
mod node;
mod scheduler;
mod script;
mod service;

use super::day::Day;
use super::step::Step;
use super::stories::stories;
use crate::random::Random;
use cluster::Cluster;

pub(super) fn steps(day: Day, percent: u64, random: Random) -> impl Iterator<Item = Step> + Send {
    let (mut cluster, opening) = Cluster::new(day, random);
    stories(day, percent, opening, move |time| cluster.story(time))
}
