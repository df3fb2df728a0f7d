//! The targets of tidings in a comparison.
//!
//! Most targets are ratios to another system in the same run, because absolute figures depend on the machine.

use clap::ValueEnum;
use serde::Serialize;

use crate::bound::Bound;
use crate::measurement::Measurement;
use crate::results::Results;
use crate::system::System;
use crate::workload::Workload;
use crate::workloads::{ADDED_CASES, SHARED_CASE};

/// Systems that store what they deliver, in the configuration that most users choose.
const ALTERNATIVES: [System; 3] = [System::Nats, System::RedisAlways, System::Etcd];

const PUBLISH_REDIS_RATIO_MIN: f64 = 1.5;
const PUBLISH_RANDOM_REDIS_RATIO_MIN: f64 = 1.3;
/// Cases with one event in flight on each connection: the least rate and the most CPU time, as ratios to Redis.
const PUBLISH_ONE_BY_ONE_RATIOS: [(&str, f64, f64); 2] =
    [("16 × 1", 1.5, 1.2), ("1 × 1", 1.1, 1.5)];
const PUBLISH_ETCD_RATIO_MIN: f64 = 10.0;
const PUBLISH_TLS_CPU_RATIO_MAX: f64 = 1.3;
const FANOUT_RATIO_MIN: f64 = 2.5;
const FANOUT_BARE_RATIO_MIN: f64 = 0.7;
const REPLAY_RATIO_MIN: f64 = 3.0;
const FILTERED_RATIO_MIN: f64 = 6.0;
const LATENCY_RATIO_MAX: f64 = 0.9;
const IDLE_KIB_MAX: f64 = 5.0;
const CLUSTER_PUBLISH_NATS_RATIO_MIN: f64 = 2.0;
const CLUSTER_PUBLISH_ETCD_RATIO_MIN: f64 = 12.0;
const FAILOVER_MS_MAX: f64 = 800.0;
const CATCH_UP_MB_RATE_MIN: f64 = 50.0;
const RELAY_ADDED_US_MAX: f64 = 1_000.0;
const RELAY_STREAMS_MAX: f64 = 1.0;
/// Smaller fan-outs have no target.
const FANOUT_SUBSCRIBERS_MIN: usize = 10;

/// The outcome of a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Verdict {
    /// The figure is within the bound.
    #[serde(rename = "reached")]
    Met,
    /// The figure is outside the bound.
    #[serde(rename = "short")]
    Missed,
    /// A figure is missing.
    Unmeasured,
}

/// A target and its outcome.
#[derive(Clone, Debug, Serialize)]
pub struct Target {
    /// The compared figure.
    pub what: String,
    /// The bound, with its direction.
    pub bound: String,
    /// The measured value.
    pub found: Option<f64>,
    /// The outcome.
    pub verdict: Verdict,
}

impl Target {
    fn new(what: String, unit: &str, bound: Bound, found: Option<f64>) -> Self {
        let verdict = match found {
            None => Verdict::Unmeasured,
            Some(found) if bound.is_met_by(found) => Verdict::Met,
            Some(_) => Verdict::Missed,
        };
        let bound = bound.text(|value| format!("{value}{unit}"));
        Self {
            what,
            bound,
            found,
            verdict,
        }
    }
}

/// The targets of all workloads that ran.
pub fn targets(results: &Results) -> Vec<Target> {
    Workload::value_variants()
        .iter()
        .flat_map(|&workload| {
            results
                .cases(workload)
                .into_iter()
                .flat_map(move |case| case_targets(results, workload, case))
        })
        .collect()
}

fn case_targets(results: &Results, workload: Workload, case: &str) -> Vec<Target> {
    let ours = |number| results.median(workload, case, System::Tidings, number);
    let rate = |system| results.median(workload, case, system, |measurement| measurement.rate);
    let best = || {
        ALTERNATIVES
            .into_iter()
            .filter_map(rate)
            .max_by(f64::total_cmp)
    };
    let ratio_to = |what: &str, least: f64, theirs: Option<f64>| {
        Target::new(
            format!("{workload} {case} ÷ {what}"),
            " ×",
            Bound::AtLeast(least),
            ratio(rate(System::Tidings), theirs),
        )
    };
    const BEST: &str = "best of nats, redis-always, etcd";
    let ours_is = |unit: &str, bound: Bound, number: fn(&Measurement) -> Option<f64>| {
        let what = format!("{workload} {case}");
        Target::new(what, unit, bound, ours(number))
    };
    let cpu: fn(&Measurement) -> Option<f64> = |measurement| measurement.cpu_us;
    let ratio_to_redis = |least| ratio_to("redis-always", least, rate(System::RedisAlways));
    match workload {
        Workload::Realistic if !results.deployment.is_cluster() => {
            vec![ratio_to_redis(PUBLISH_REDIS_RATIO_MIN)]
        }
        Workload::Publish if results.deployment.is_cluster() && case == "16 × 64" => {
            vec![
                ratio_to("etcd", CLUSTER_PUBLISH_ETCD_RATIO_MIN, rate(System::Etcd)),
                ratio_to("nats", CLUSTER_PUBLISH_NATS_RATIO_MIN, rate(System::Nats)),
            ]
        }
        Workload::Publish if case == "16 × 64" => vec![
            ratio_to_redis(PUBLISH_REDIS_RATIO_MIN),
            ratio_to("etcd", PUBLISH_ETCD_RATIO_MIN, rate(System::Etcd)),
            Target::new(
                format!("server CPU of {workload} {case} over HTTPS ÷ over HTTP"),
                " ×",
                Bound::AtMost(PUBLISH_TLS_CPU_RATIO_MAX),
                ratio(
                    results.median(workload, case, System::TidingsTls, cpu),
                    ours(cpu),
                ),
            ),
        ],
        Workload::Publish
            if !results.deployment.is_cluster() && case.ends_with("random payloads") =>
        {
            vec![ratio_to_redis(PUBLISH_RANDOM_REDIS_RATIO_MIN)]
        }
        Workload::Publish if !results.deployment.is_cluster() => PUBLISH_ONE_BY_ONE_RATIOS
            .into_iter()
            .filter(|(name, ..)| *name == case)
            .flat_map(|(_, rate_min, cpu_max)| {
                let redis_cpu = results.median(workload, case, System::RedisAlways, cpu);
                [
                    ratio_to_redis(rate_min),
                    Target::new(
                        format!("server CPU of {workload} {case} ÷ redis-always"),
                        " ×",
                        Bound::AtMost(cpu_max),
                        ratio(ours(cpu), redis_cpu),
                    ),
                ]
            })
            .collect(),
        Workload::Fanout
            if case
                .parse()
                .is_ok_and(|count: usize| count >= FANOUT_SUBSCRIBERS_MIN) =>
        {
            vec![
                ratio_to(BEST, FANOUT_RATIO_MIN, best()),
                ratio_to("bare", FANOUT_BARE_RATIO_MIN, rate(System::Bare)),
            ]
        }
        Workload::Replay => vec![ratio_to(BEST, REPLAY_RATIO_MIN, best())],
        Workload::Filtered => vec![ratio_to(BEST, FILTERED_RATIO_MIN, best())],
        Workload::Latency => {
            let p50: fn(&Measurement) -> Option<f64> = |measurement| measurement.p50_us;
            vec![Target::new(
                "latency p50 ÷ redis-always".to_owned(),
                " ×",
                Bound::AtMost(LATENCY_RATIO_MAX),
                ratio(
                    ours(p50),
                    results.median(workload, case, System::RedisAlways, p50),
                ),
            )]
        }
        Workload::Memory => vec![Target::new(
            format!("memory of one of {case} idle subscribers"),
            " KiB",
            Bound::AtMost(IDLE_KIB_MAX),
            ours(|measurement| measurement.kib),
        )],
        Workload::Failover => vec![ours_is(
            " ms",
            Bound::AtMost(FAILOVER_MS_MAX),
            |measurement| measurement.gap_ms,
        )],
        Workload::CatchUp => vec![ours_is(
            " MB/s",
            Bound::AtLeast(CATCH_UP_MB_RATE_MIN),
            |measurement| measurement.mb_rate,
        )],
        Workload::Relay if case == ADDED_CASES[1] => vec![Target::new(
            "relay, added to the median by an agent".to_owned(),
            " µs",
            Bound::AtMost(RELAY_ADDED_US_MAX),
            added_us(results),
        )],
        Workload::Relay if case == SHARED_CASE => vec![Target::new(
            format!(
                "relay, streams of the servers for {} subscribers of an agent",
                results.scale.relay_subscribers
            ),
            "",
            Bound::AtMost(RELAY_STREAMS_MAX),
            ours(|measurement| measurement.streams),
        )],
        Workload::Realistic | Workload::Publish | Workload::Fanout | Workload::Relay => Vec::new(),
    }
}

/// How much an agent adds to the median latency.
fn added_us(results: &Results) -> Option<f64> {
    let p50 = |case| {
        results.median(Workload::Relay, case, System::Tidings, |measurement| {
            measurement.p50_us
        })
    };
    let [direct, relayed] = ADDED_CASES;
    Some(p50(relayed)? - p50(direct)?)
}

fn ratio(ours: Option<f64>, theirs: Option<f64>) -> Option<f64> {
    let theirs = theirs.filter(|theirs| *theirs > 0.0)?;
    Some(ours? / theirs)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::deployment::Deployment;
    use crate::results::rates;

    #[test]
    fn fanout_is_compared_with_the_best_alternative() {
        let mut measured = rates(
            Workload::Fanout,
            "10",
            &[
                (System::Tidings, 5_000.0),
                (System::Nats, 1_000.0),
                (System::RedisAlways, 2_000.0),
                (System::RedisEverysec, 9_000.0),
                (System::Bare, 8_000.0),
            ],
        );
        measured.extend(rates(Workload::Fanout, "1", &[(System::Tidings, 1.0)]));
        let results = Results::of(measured);
        let found: Vec<_> = targets(&results)
            .into_iter()
            .map(|target| (target.found, target.verdict))
            .collect();
        assert_eq!(
            found,
            vec![(Some(2.5), Verdict::Met), (Some(0.625), Verdict::Missed)]
        );
    }

    #[test]
    fn latency_and_memory_have_upper_bounds() {
        let p50 = |p50_us| Measurement {
            p50_us: Some(p50_us),
            ..Measurement::default()
        };
        let kib = Measurement {
            kib: Some(5.5),
            ..Measurement::default()
        };
        let results = Results::of(vec![
            (Workload::Latency, "x", System::Tidings, p50(400.0)),
            (Workload::Latency, "x", System::RedisAlways, p50(500.0)),
            (Workload::Memory, "1000", System::Tidings, kib),
        ]);
        let verdicts: Vec<_> = targets(&results)
            .into_iter()
            .map(|target| target.verdict)
            .collect();
        assert_eq!(verdicts, vec![Verdict::Met, Verdict::Missed]);
    }

    #[test]
    fn cluster_has_its_own_targets() {
        let p50 = |p50_us| Measurement {
            p50_us: Some(p50_us),
            ..Measurement::default()
        };
        let gap = |gap_ms| Measurement {
            gap_ms: Some(gap_ms),
            ..Measurement::default()
        };
        let [direct, relayed] = ADDED_CASES;
        let mut measured = rates(
            Workload::Publish,
            "16 × 64",
            &[
                (System::Tidings, 90.0),
                (System::Nats, 100.0),
                (System::Etcd, 7.5),
            ],
        );
        measured.extend([
            (Workload::Failover, "x", System::Tidings, gap(1_400.0)),
            (Workload::Failover, "x", System::Tidings, gap(1_700.0)),
            (Workload::Relay, direct, System::Tidings, p50(300.0)),
            (Workload::Relay, relayed, System::Tidings, p50(900.0)),
        ]);
        let mut results = Results::of(measured);
        results.deployment = Deployment::Cluster { servers: 3 };
        let found: Vec<_> = targets(&results)
            .into_iter()
            .map(|target| (target.found, target.verdict))
            .collect();
        assert_eq!(
            found,
            vec![
                (Some(12.0), Verdict::Met),
                (Some(0.9), Verdict::Missed),
                (Some(1_550.0), Verdict::Missed),
                (Some(600.0), Verdict::Met),
            ]
        );
    }

    #[test]
    fn target_without_the_other_system_is_unmeasured() {
        let ours = [(System::Tidings, 1.0)];
        let results = Results::of(rates(Workload::Replay, "1000", &ours));
        assert_eq!(targets(&results)[0].verdict, Verdict::Unmeasured);
    }
}
