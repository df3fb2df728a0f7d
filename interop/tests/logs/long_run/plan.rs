//! The faults of a run, and their order.

use std::env;
use std::fmt::Debug;

use anyhow::{Context, Result, ensure};
use tidings_interop::OLDEST_NOMAD;
use xxhash_rust::xxh3::xxh3_64_with_seed;

const DEFAULT_SEED: u64 = 1;

/// What happens to Nomad, or to the server that follows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FollowerFault {
    NamespaceCreated,
    /// Nomad's buffer overflows while the token may not read a namespace.
    NamespaceDenied,
    TopicDenied,
    GarbageCollected,
    NomadKilled,
    SnapshotRestored,
    SnapshotRestoredUnseen,
    /// Nomad's buffer keeps all changes of the downtime.
    ServerStopped,
    /// Nomad's buffer overflows during the downtime.
    ServerKilled,
}

/// What happens to the shipper, or to its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShipperFault {
    TargetDown,
    TargetHangs,
    /// Nomad deletes no file during the downtime.
    ShipperKilled,
    /// Nomad deletes files during the downtime.
    ShipperStopped,
    ShipperKilledDuringOutage,
}

const FOLLOWER_FAULTS: [FollowerFault; 9] = [
    FollowerFault::NamespaceCreated,
    FollowerFault::NamespaceDenied,
    FollowerFault::TopicDenied,
    FollowerFault::GarbageCollected,
    FollowerFault::NomadKilled,
    FollowerFault::SnapshotRestored,
    FollowerFault::SnapshotRestoredUnseen,
    FollowerFault::ServerStopped,
    FollowerFault::ServerKilled,
];

const SHIPPER_FAULTS: [ShipperFault; 5] = [
    ShipperFault::TargetDown,
    ShipperFault::TargetHangs,
    ShipperFault::ShipperKilled,
    ShipperFault::ShipperStopped,
    ShipperFault::ShipperKilledDuringOutage,
];

/// Faults that happen at the same time.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    pub follower: Option<FollowerFault>,
    pub shipper: Option<ShipperFault>,
}

pub struct Plan {
    pub seed: u64,
    /// The variable that names the Nomad program.
    pub nomad: &'static str,
    pub steps: Vec<Step>,
}

impl Plan {
    /// Reads the variables `TIDINGS_LONG_RUN_…`. Each round has every fault once.
    pub fn from_env() -> Result<Plan> {
        let seed = number("TIDINGS_LONG_RUN_SEED")?.unwrap_or(DEFAULT_SEED);
        let rounds = number("TIDINGS_LONG_RUN_ROUNDS")?.unwrap_or(1);
        let nomad = match env::var("TIDINGS_LONG_RUN_NOMAD").as_deref() {
            Ok("oldest") => OLDEST_NOMAD,
            Ok(other) => anyhow::bail!("TIDINGS_LONG_RUN_NOMAD is {other:?}, not \"oldest\""),
            Err(_) => "TIDINGS_NOMAD",
        };
        let only = env::var("TIDINGS_LONG_RUN_FAULTS").ok();
        let follower = select(&FOLLOWER_FAULTS, only.as_deref());
        let shipper = select(&SHIPPER_FAULTS, only.as_deref());
        let length = follower.len().max(shipper.len());
        let round = |round: u64| {
            let follower = shuffle(&follower, length, seed, 2 * round);
            let shipper = shuffle(&shipper, length, seed, 2 * round + 1);
            let pairs = follower.into_iter().zip(shipper);
            pairs.map(|(follower, shipper)| Step { follower, shipper })
        };
        let steps: Vec<Step> = (0..rounds).flat_map(round).collect();
        ensure!(
            !steps.is_empty(),
            "there is no step; the faults are {FOLLOWER_FAULTS:?} and {SHIPPER_FAULTS:?}"
        );
        Ok(Plan { seed, nomad, steps })
    }
}

fn number(variable: &str) -> Result<Option<u64>> {
    let number = env::var(variable).ok().map(|text| text.parse());
    let number = number.transpose();
    number.with_context(|| format!("{variable} is not a number"))
}

/// The faults whose names are in a list with commas; without a list, all.
fn select<F: Copy + Debug>(faults: &[F], names: Option<&str>) -> Vec<F> {
    let is_named =
        |fault: &F| names.is_none_or(|it| it.split(',').any(|name| name == format!("{fault:?}")));
    faults.iter().copied().filter(is_named).collect()
}

/// Distributes the faults over `length` steps.
fn shuffle<F: Copy>(faults: &[F], length: usize, seed: u64, salt: u64) -> Vec<Option<F>> {
    let mut order: Vec<usize> = (0..length).collect();
    order.sort_by_key(|it| xxh3_64_with_seed(format!("{salt} {it}").as_bytes(), seed));
    order.iter().map(|it| faults.get(*it).copied()).collect()
}
