//! The command line.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::{Args, Parser, Subcommand, ValueEnum};

use crate::archive;
use crate::broadcaster::Chunking;
use crate::causes;
use crate::delivery;
use crate::deployment::{CLUSTER_SERVERS, Deployment};
use crate::gluster;
use crate::gossip;
use crate::growth;
use crate::history;
use crate::inboxes;
use crate::incidents;
use crate::kubernetes;
use crate::report::Output;
use crate::run_options::RunOptions;
use crate::storm;
use crate::system::System;
use crate::workload::Workload;

/// Compares tidings with NATS JetStream, Redis Streams and etcd
///
/// All servers run on this machine, over loopback, with their data on the same disk. The order of the systems changes
/// from round to round, and each round also measures the limits of the machine. Missing servers are installed (apt-get,
/// go install).
#[derive(Debug, Parser)]
#[command(
    version,
    subcommand_negates_reqs = true,
    args_conflicts_with_subcommands = true
)]
pub struct Arguments {
    /// Options of the comparison of single servers.
    #[command(flatten)]
    pub options: Options,

    /// Another measurement.
    #[command(subcommand)]
    pub command: Option<Command>,
}

/// Options of a comparison.
#[derive(Args, Debug)]
pub struct Options {
    /// Format of the report on standard output
    #[arg(long, value_enum, default_value_t = Output::Text)]
    pub output: Output,

    /// Run only these workloads: realistic, publish, fanout, latency, replay, memory, filtered; for clusters realistic,
    /// publish, failover, catch-up, relay
    #[arg(long, value_delimiter = ',', value_enum, value_name = "WORKLOAD")]
    only: Vec<Workload>,

    /// Measure only these systems: tidings, nats, nats-always, redis-always, redis-everysec, redis (both), etcd, bare,
    /// bare-frame, all; for clusters tidings, nats, nats-always, etcd
    #[arg(long = "peers", value_delimiter = ',', value_parser = systems, value_name = "SYSTEM")]
    systems: Vec<SystemSet>,

    /// Also measure this other build of tidings, to see the effect of a change
    #[arg(long, value_name = "PROGRAM")]
    pub baseline: Option<PathBuf>,

    /// Seconds of each publish measurement; a long one leaves time to profile the servers [default: 5]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=3_600))]
    pub seconds: Option<u64>,

    /// Events of the workload realistic, as lines for POST /v1/events [default: invented ones]
    #[arg(long, value_name = "FILE")]
    pub events_file: Option<PathBuf>,

    /// Fail if a server is missing, instead of installing it
    #[arg(long)]
    pub no_install: bool,

    /// Options of every measurement.
    #[command(flatten)]
    pub run: RunOptions,
}

/// The measurements beside the comparison of single servers.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Compare clusters: publishing, failover, a new server that catches up, an agent that relays
    Cluster {
        /// Options of the comparison.
        #[command(flatten)]
        options: Options,

        /// Number of frames that the new server of catch-up has to copy
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
        frames: Option<u64>,

        /// Servers of each cluster; the targets are for 3
        #[arg(long, value_name = "N", default_value_t = CLUSTER_SERVERS as u64,
              value_parser = clap::value_parser!(u64).range(1..=9))]
        servers: u64,
    },
    /// Compare pools of tidings agents with pools of Serf agents: CPU, memory, propagation of events, failure detection
    Gossip(gossip::Options),
    /// Measure webhook delivery: throughput, the effect of failing webhooks on the others, and failover
    Delivery(delivery::Options),
    /// Compare an agent with Gluster's glustereventsd: datagrams to a webhook, and events of local programs. Needs root
    Gluster(gluster::Options),
    /// Measure a large state, thousands of webhooks and event types, and publishing while a snapshot is saved
    Growth(growth::Options),
    /// Compare questions about the history with ClickHouse and DuckDB: keys, payload fields, words, counts
    History(history::Options),
    /// Measure the ranking of causes with 5,000 workloads and a million events a day
    Causes(causes::Options),
    /// Measure compressed and archived history: size, replay, questions, publishing meanwhile, start and memory
    Archive(archive::Options),
    /// Measure signed deliveries to an inbox, beside publishing the same bytes
    Inboxes(inboxes::Options),
    /// Compare publishing with and without the tracking of incidents
    Incidents(incidents::Options),
    /// Measure the follower of Kubernetes against a scripted apiserver: rate, latency, lists and memory
    Kubernetes(kubernetes::Options),
    /// Measure how long each view of an incident takes to appear in the web page, in Chromium
    Page(history::web_page::Options),
    /// Measure the questions of the web page and of `explain`, and the backlogs, while 20,000 events arrive each second
    Storm(storm::Options),
    /// Run the bare broadcaster
    #[command(hide = true)]
    Bare {
        /// How responses are cut into HTTP chunks
        #[arg(long, value_enum)]
        chunking: Chunking,
        /// Length of each line
        #[arg(long)]
        line_bytes: usize,
        /// File to which the broadcaster writes its address
        #[arg(long)]
        address_file: PathBuf,
    },
}

/// The systems that one name in `--peers` selects.
#[derive(Clone, Debug)]
struct SystemSet(Vec<System>);

impl Options {
    /// The systems to measure, each once, in the order of the tables.
    pub fn chosen_systems(&self, deployment: Deployment) -> Result<Vec<System>> {
        choose(deployment, deployment.systems(), |system| match system {
            System::Baseline => self.baseline.is_some(),
            _ => self.systems.is_empty() || self.systems.iter().any(|set| set.0.contains(system)),
        })
    }

    /// The workloads to run, each once, in the order in which they run.
    pub fn chosen_workloads(&self, deployment: Deployment) -> Result<Vec<Workload>> {
        choose(deployment, deployment.workloads(), |workload| {
            self.only.is_empty() || self.only.contains(workload)
        })
    }
}

fn choose<T: Copy + ToString>(
    deployment: Deployment,
    all: &[T],
    is_selected: impl Fn(&T) -> bool,
) -> Result<Vec<T>> {
    let chosen: Vec<T> = all.iter().copied().filter(is_selected).collect();
    ensure!(
        !chosen.is_empty(),
        "none of these is measured for {}: choose from {}",
        deployment.name(),
        names(all)
    );
    Ok(chosen)
}

fn names<T: ToString>(values: &[T]) -> String {
    let names: Vec<String> = values.iter().map(T::to_string).collect();
    names.join(", ")
}

fn systems(name: &str) -> Result<SystemSet, String> {
    let all = System::value_variants();
    let systems = match name {
        "redis" => vec![System::RedisAlways, System::RedisEverysec],
        "all" => all.to_vec(),
        "baseline" => return Err("name its program with --baseline instead".to_owned()),
        _ => {
            let unknown = |_| format!("unknown system; choose from {}, redis and all", names(all));
            vec![System::from_str(name, false).map_err(unknown)?]
        }
    };
    Ok(SystemSet(systems))
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn command_line_is_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn overlapping_names_select_each_system_once() {
        let options = Arguments::parse_from([
            "bench",
            "--peers",
            "etcd,redis,redis-always",
            "--only",
            "fanout",
            "--quick",
        ])
        .options;
        assert_eq!(
            options.chosen_systems(Deployment::Single).unwrap(),
            vec![System::RedisAlways, System::RedisEverysec, System::Etcd]
        );
        assert_eq!(
            options.chosen_workloads(Deployment::Single).unwrap(),
            vec![Workload::Fanout]
        );
        assert_eq!(options.run.rounds(), 1);
        assert!(Arguments::try_parse_from(["bench", "--peers", "kafka"]).is_err());
    }

    #[test]
    fn baseline_is_measured_only_if_its_program_is_named() {
        let chosen = |line: &str| {
            let options = Arguments::parse_from(line.split(' ')).options;
            options.chosen_systems(Deployment::Single).unwrap()
        };
        let both = chosen("bench --peers tidings --baseline old");
        assert_eq!(both, [System::Tidings, System::Baseline]);
        assert!(!chosen("bench --peers all").contains(&System::Baseline));
        assert!(Arguments::try_parse_from(["bench", "--peers", "baseline"]).is_err());
    }

    #[test]
    fn cluster_restricts_systems_and_workloads() {
        let arguments =
            Arguments::parse_from(["bench", "cluster", "--peers", "redis,etcd", "--frames", "7"]);
        let Some(Command::Cluster {
            options,
            frames,
            servers: 3,
        }) = arguments.command
        else {
            panic!("not a cluster");
        };
        let cluster = Deployment::Cluster {
            servers: CLUSTER_SERVERS,
        };
        assert_eq!(frames, Some(7));
        assert_eq!(options.chosen_systems(cluster).unwrap(), vec![System::Etcd]);
        assert_eq!(
            options.chosen_workloads(cluster).unwrap(),
            cluster.workloads()
        );
        let only = Arguments::parse_from(["bench", "--only", "failover"]).options;
        let error = only.chosen_workloads(Deployment::Single).unwrap_err();
        assert!(
            error.to_string().contains("choose from realistic"),
            "{error}"
        );
    }
}
