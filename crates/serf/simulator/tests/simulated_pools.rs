//! Properties of all pools, for a few seeds: the pool converges, no live member stays failed, and events reach all
//! members.

use std::time::Duration;

use tidings_gossip_simulator::{Options, Pool};

const SEEDS: u64 = 2;

/// Runs until the pool has converged, at most ten simulated minutes.
fn converge(pool: &mut Pool, seed: u64) {
    for _ in 0..600 {
        if pool.has_converged() {
            return;
        }
        pool.run(Duration::from_secs(1));
    }
    panic!(
        "seed {seed}: the pool has not converged after {:?}",
        pool.now()
    );
}

fn assert_every_event_reached(pool: &Pool, nodes: usize, seed: u64) {
    for (number, event) in &pool.observations.events {
        assert_eq!(event.delays.len(), nodes, "seed {seed}, event {number}");
    }
    assert_eq!(pool.observations.duplicates, 0, "seed {seed}");
}

#[test]
#[ignore = "not quick"]
fn events_reach_all_members_despite_loss() {
    for seed in 0..SEEDS {
        let mut pool = Pool::joined(&Options::new(15, seed));
        pool.network.loss = 100_000;
        for event in 0..1_000 {
            pool.event(event % 15, 32);
            pool.run(Duration::from_millis(2));
        }
        pool.run(Duration::from_secs(60));
        assert_every_event_reached(&pool, 15, seed);
        assert_eq!(pool.observations.out_of_order, 0, "seed {seed}");
    }
}

#[test]
fn mixed_pool_converges_after_partition() {
    for seed in 0..SEEDS {
        let options = Options {
            plain: 3,
            ..Options::new(12, seed)
        };
        let mut pool = Pool::joined(&options);
        pool.cut(0..5);
        pool.run(Duration::from_secs(60));
        assert!(
            !pool.has_converged(),
            "seed {seed}: the partition had no effect"
        );
        pool.heal();
        converge(&mut pool, seed);
        pool.event(3, 32);
        pool.run(Duration::from_secs(60));
        assert_every_event_reached(&pool, 12, seed);
    }
}

#[test]
#[ignore = "not quick"]
fn events_sent_during_partition_arrive_after_healing() {
    for seed in 0..SEEDS {
        let mut pool = Pool::joined(&Options::new(10, seed));
        pool.cut(0..5);
        for event in 0..2_000 {
            pool.event(event % 10, 32);
            pool.run(Duration::from_millis(30));
        }
        pool.heal();
        converge(&mut pool, seed);
        pool.run(Duration::from_secs(90));
        assert_every_event_reached(&pool, 10, seed);
    }
}

#[test]
fn pool_converges_after_joins_and_crashes() {
    for seed in 0..SEEDS {
        let mut pool = Pool::new(&Options::new(20, seed));
        pool.network.loss = 50_000;
        for node in 1..20 {
            pool.join(node, node / 2);
            pool.run(Duration::from_millis(300));
        }
        for node in [3, 8, 13] {
            pool.crash(node);
            pool.run(Duration::from_secs(7));
        }
        converge(&mut pool, seed);
    }
}

#[test]
#[ignore = "not quick"]
fn large_pool_receives_event_and_detects_crash() {
    let mut pool = Pool::converged(&Options::new(300, 1));
    pool.event(7, 32);
    pool.run(Duration::from_secs(5));
    assert_every_event_reached(&pool, 300, 1);
    pool.crash(100);
    pool.run(Duration::from_secs(90));
    assert!(pool.has_converged());
    assert_eq!(pool.observations.false_failures, (0, 0));
}
