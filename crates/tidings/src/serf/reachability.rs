//! `reachability`: tests whether all living members respond.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use clap::Args;
use futures_util::StreamExt as _;
use serde_json::{Value, json};
use tidings_gossip::Name;
use tidings_serf_rpc::wire::{QueryRecord, QueryRequest};
use tidings_serf_rpc::{Client, Records};

use crate::process::exit_code::exit_code;
use crate::serf::format::FormatArgs;
use crate::serf::rpc::{FailedAction, RpcArgs};
use crate::serf::text::{foreign_bytes, print_line};

/// Members acknowledge this internal query and do nothing else. serf: internal_query.go
const PING: &str = "_serf_ping";

/// The arguments of `reachability`.
#[derive(Args, Debug)]
pub struct ReachabilityArgs {
    /// Show each response and the response times
    #[arg(long)]
    pub verbose: bool,
    #[command(flatten)]
    pub format: FormatArgs,
    #[command(flatten)]
    pub rpc: RpcArgs,
}

/// What to print while responses arrive.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    None,
    Duplicates,
    All,
}

pub async fn run(args: ReachabilityArgs) -> anyhow::Result<ExitCode> {
    let is_json = args.format.is_json()?;
    let progress = match (is_json, args.verbose) {
        (true, _) => Progress::None,
        (false, false) => Progress::Duplicates,
        (false, true) => Progress::All,
    };
    let client = args.rpc.connect().await?;
    let members = client.members().await;
    let members = members.context(FailedAction("getting members"))?;
    let alive = members
        .iter()
        .filter(|member| member.status.as_ref() == b"alive");
    let alive: BTreeSet<Name> = alive.map(|member| member.name.clone()).collect();
    if !is_json {
        print_line(format!(
            "Total members: {}, live members: {}",
            members.len(),
            alive.len()
        ))?;
    }
    let acks = ping(&client).await.context(FailedAction("sending query"))?;
    if !is_json {
        print_line("Starting reachability test...")?;
    }
    let acks = tokio::select! {
        acks = collect_acks(acks, progress) => acks?,
        _ = tokio::signal::ctrl_c() => bail!("Test interrupted"),
    };
    if is_json {
        print_line(result_json(members.len(), &alive, &acks).to_string())?;
        let is_complete = acks.count == alive.len() && acks.duplicates.is_empty();
        return Ok(exit_code(is_complete));
    }
    report_result(&alive, &acks)
}

fn result_json(members: usize, alive: &BTreeSet<Name>, acks: &Acks) -> Value {
    fn names<'a>(all: impl IntoIterator<Item = &'a Name>) -> Vec<String> {
        all.into_iter().map(ToString::to_string).collect()
    }
    json!({
        "Members": members,
        "Alive": alive.len(),
        "Responses": acks.count,
        "Missing": names(alive.difference(&acks.from)),
        "Unexpected": names(acks.from.difference(alive)),
        "Duplicates": names(&acks.duplicates),
        "LastResponseMs": acks.last_after.as_secs_f64() * 1000.0,
    })
}

async fn ping(client: &Client) -> Result<Records<QueryRecord>, tidings_serf_rpc::ClientError> {
    let query = QueryRequest {
        name: PING.into(),
        request_ack: true,
        ..QueryRequest::default()
    };
    client.query(query).await
}

/// The members that responded, and the number of responses including duplicates.
#[derive(Default)]
struct Acks {
    from: BTreeSet<Name>,
    count: usize,
    duplicates: BTreeSet<Name>,
    /// Time until the last response.
    last_after: Duration,
}

async fn collect_acks(
    mut records: Records<QueryRecord>,
    progress: Progress,
) -> anyhow::Result<Acks> {
    let start = Instant::now();
    let mut acks = Acks::default();
    while let Some(QueryRecord::Ack { from }) = records.next().await.transpose()?
        && !from.is_empty()
    {
        if progress == Progress::All {
            print_line([b"\tAck from '", &*foreign_bytes(from.as_ref()), b"'"].concat())?;
        }
        acks.count += 1;
        if !acks.from.insert(from.clone()) {
            if progress != Progress::None {
                let name = foreign_bytes(from.as_ref());
                print_line([b"Duplicate response from '", &*name, b"'"].concat())?;
            }
            acks.duplicates.insert(from);
        }
        acks.last_after = start.elapsed();
    }
    if progress == Progress::All {
        print_line(format!(
            "Query time: {:.2} sec, time to last response: {:.2} sec",
            start.elapsed().as_secs_f64(),
            acks.last_after.as_secs_f64()
        ))?;
    }
    Ok(acks)
}

/// Compares the responses with the living members.
fn report_result(alive: &BTreeSet<Name>, acks: &Acks) -> anyhow::Result<ExitCode> {
    let has_duplicates = !acks.duplicates.is_empty();
    if has_duplicates {
        print_line(DUPLICATE_NAMES)?;
    }
    let (sentence, others, reason) = match acks.count.cmp(&alive.len()) {
        std::cmp::Ordering::Equal => {
            print_line("Successfully contacted all live nodes")?;
            return Ok(exit_code(!has_duplicates));
        }
        std::cmp::Ordering::Greater => (
            "Received more acks than live nodes! Acks from non-live nodes:",
            acks.from.difference(alive),
            UNEXPECTED_ACKS,
        ),
        std::cmp::Ordering::Less => (
            "Received less acks than live nodes! Missing acks from:",
            alive.difference(&acks.from),
            MISSING_ACKS,
        ),
    };
    print_line(sentence)?;
    for name in others {
        print_line([b"\t", &*foreign_bytes(name.as_ref())].concat())?;
    }
    print_line(reason)?;
    print_line(TROUBLESHOOTING)?;
    Ok(ExitCode::FAILURE)
}

const DUPLICATE_NAMES: &str = "Several members seem to have the same name: give each a unique one.";
const UNEXPECTED_ACKS: &str =
    "Members respond although they count as failed: messages may be lost or delayed.";
const MISSING_ACKS: &str = "Messages between members are lost or sent to a wrong address.";
const TROUBLESHOOTING: &str = "
Check the following:
* Can every member reach the address and port of every other member over UDP and TCP?
* Does the advertised address of each member lead to the address that it listens on?
* Is there a NAT or a firewall between members?";
