//! The comparison: all rounds of all workloads on all systems.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::arguments::Options;
use crate::data_folder::Disk;
use crate::deployment::Deployment;
use crate::machine::{Description, Limits, memory};
use crate::measurement::Measurement;
use crate::page::count;
use crate::payload::PAYLOAD_BYTES;
use crate::process::stop_servers_on_signals;
use crate::programs::{Programs, Search};
use crate::results::{Failure, Results};
use crate::scale::Scale;
use crate::system::System;
use crate::systems::RunningSystem;
use crate::workload::Workload;
use crate::workloads::{self, RealisticEvents};

/// Open files that a full run needs: a socket for each subscriber, with room to spare.
const OPEN_FILES_MIN: u64 = 8_192;
/// Open files that a quick run needs. It reduces the number of subscribers to what the limit allows.
const OPEN_FILES_MIN_QUICK: u64 = 512;
/// Open files of a server beside the sockets of its subscribers.
const OPEN_FILES_SPARE: u64 = 300;
/// The limit to set if the hard limit allows it; the servers inherit it.
const OPEN_FILES_WANTED: u64 = 20_000;
/// The length of the bare broadcaster's lines if tidings is not measured.
const LINE_BYTES_DEFAULT: usize = 520;

/// Runs the selected workloads, and prints the progress to stderr.
///
/// # Errors
///
/// The comparison cannot start: a program is missing, or the machine allows too few open files. Later failures are part
/// of the results.
pub fn run(options: &Options, deployment: Deployment, frames: Option<u64>) -> Result<Results> {
    let systems = options.chosen_systems(deployment)?;
    let workloads = options.chosen_workloads(deployment)?;
    let rounds = usize::from(options.run.rounds());
    let scale = scale(options, frames)?;
    let events = (workloads.contains(&Workload::Realistic))
        .then(|| RealisticEvents::load(options.events_file.as_deref(), scale.realistic_events))
        .transpose()?;
    if let Some(events) = &events {
        eprintln!(
            "realistic events have {} bytes on average",
            events.average_bytes()
        );
    }
    let programs = Programs::find(
        &systems,
        &Search {
            run: &options.run,
            baseline: options.baseline.as_deref(),
            install: !options.no_install,
        },
    )?;
    let data = options.run.data_folder(Disk::Required)?;
    stop_servers_on_signals()?;

    let line_bytes = if deployment == Deployment::Single && systems.contains(&System::Tidings) {
        let running = RunningSystem::start(
            System::Tidings,
            deployment,
            &programs,
            &data.path().join("probe"),
            LINE_BYTES_DEFAULT,
        )?;
        workloads::event_line_bytes(&running).context("measure a line of tidings")?
    } else {
        LINE_BYTES_DEFAULT
    };
    let mut results = Results {
        deployment,
        machine: Description::read(),
        limits: Vec::new(),
        versions: programs.versions().clone(),
        rounds,
        quick: options.run.quick,
        scale: scale.clone(),
        payload_bytes: PAYLOAD_BYTES,
        line_bytes,
        cells: Vec::new(),
        failures: Vec::new(),
    };
    for round in 1..=rounds {
        eprintln!("round {round} of {rounds}: limits of the machine");
        let limits = Limits::measure(data.path(), scale.machine)
            .context("measure the limits of the machine")?;
        results.limits.push(limits);
        for workload in &workloads {
            for system in rotated(&systems, round) {
                if !deployment.includes(*workload, system) {
                    continue;
                }
                eprintln!("round {round} of {rounds}: {workload} on {system}");
                for repetition in 0..scale.repetitions(*workload) {
                    let name = format!("{workload}-{system}-{round}-{repetition}");
                    let folder = data.path().join(name);
                    memory::warm_up();
                    let start =
                        || RunningSystem::start(system, deployment, &programs, &folder, line_bytes);
                    let measured = measure(
                        *workload,
                        system,
                        start,
                        &scale,
                        events.as_ref(),
                        &mut results,
                    );
                    if let Err(error) = measured {
                        let reason = format!("{error:#}");
                        eprintln!("    failed: {reason}");
                        results.failures.push(Failure {
                            workload: *workload,
                            system,
                            round,
                            reason,
                        });
                    }
                }
            }
        }
    }
    Ok(results)
}

fn measure(
    workload: Workload,
    system: System,
    start: impl FnOnce() -> Result<RunningSystem>,
    scale: &Scale,
    events: Option<&RealisticEvents>,
    results: &mut Results,
) -> Result<()> {
    let mut running = start()?;
    workloads::run(
        workload,
        &mut running,
        scale,
        events,
        &mut |case, measurement| {
            eprintln!("    {case}: {}", summary(&measurement));
            results.add(workload, case, system, measurement);
        },
    )
    .map_err(|error| anyhow::anyhow!("{error:#}{}", running.exit_report()))
}

/// The systems in the order of this round: each round starts with another one.
fn rotated(systems: &[System], round: usize) -> Vec<System> {
    let mut systems = systems.to_vec();
    if !systems.is_empty() {
        let first = (round - 1) % systems.len();
        systems.rotate_left(first);
    }
    systems
}

fn summary(measurement: &Measurement) -> String {
    let parts = [
        measurement.rate.map(|rate| format!("{}/s", count(rate))),
        measurement.cpu_us.map(|cpu| format!("{cpu:.2} µs CPU")),
        measurement
            .p50_us
            .map(|p50| format!("p50 {} µs", count(p50))),
        measurement
            .p99_us
            .map(|p99| format!("p99 {} µs", count(p99))),
        measurement.kib.map(|kib| format!("{kib:.1} KiB")),
        measurement.mb_rate.map(|rate| format!("{rate:.1} MB/s")),
        measurement.gap_ms.map(|gap| format!("{gap:.0} ms")),
        measurement
            .streams
            .map(|streams| format!("{streams:.0} streams")),
        measurement
            .generator_busy
            .map(|busy| format!("generator {:.0} %", busy * 100.0)),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
}

/// The sizes and durations of this run.
fn scale(options: &Options, frames: Option<u64>) -> Result<Scale> {
    let mut scale = if options.run.quick {
        let mut scale = Scale::quick();
        let open_files = raise_open_files(OPEN_FILES_MIN_QUICK)?;
        let subscribers_max = usize::try_from(open_files - OPEN_FILES_SPARE)?;
        for counts in [&mut scale.subscribers, &mut scale.idle] {
            for count in counts.iter_mut() {
                *count = subscribers_max.min(*count);
            }
            counts.dedup();
        }
        scale.relay_subscribers = subscribers_max.min(scale.relay_subscribers);
        scale
    } else {
        raise_open_files(OPEN_FILES_MIN)?;
        Scale::full()
    };
    if let Some(frames) = frames {
        scale.catch_up_events = frames;
    }
    if let Some(seconds) = options.seconds {
        scale.publish = Duration::from_secs(seconds);
    }
    Ok(scale)
}

/// Raises the limit of open files, as each subscriber needs a socket, and returns the new limit.
fn raise_open_files(min: u64) -> Result<u64> {
    let limit = getrlimit(Resource::Nofile);
    let hard = limit.maximum.unwrap_or(OPEN_FILES_WANTED);
    let current = hard.min(OPEN_FILES_WANTED);
    if current < min {
        bail!(
            "this program may open {hard} files but needs {min}: raise the hard limit (`ulimit -Hn`)"
        );
    }
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: Some(current.max(limit.current.unwrap_or(0))),
            maximum: limit.maximum,
        },
    )
    .context("raise the limit of open files")?;
    Ok(current)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_round_starts_with_another_system() {
        let systems = [System::Tidings, System::Nats, System::Etcd];
        assert_eq!(rotated(&systems, 1), systems);
        assert_eq!(
            rotated(&systems, 3),
            [System::Etcd, System::Tidings, System::Nats]
        );
        assert!(rotated(&[], 1).is_empty());
    }
}
