//! `tidings server recover`: continues with one surviving server after the majority is lost.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::Args;
use futures_util::future::join_all;
use serde_json::json;
use tidings_raft::{FormerServer, Recovery};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::agents::file_owner::return_files_to_owner;
use crate::terminal::confirmation::confirm;
use crate::terminal::output::{OutputArgs, format_number};
use crate::terminal::printable::printable;

/// How long another server may take to accept a connection before it counts as lost.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

const WITHOUT_TERMINAL: &str = "a recovery cannot be undone and needs confirmation, but there is no terminal; check its effect with --dry-run, then repeat the command with --yes";

#[derive(Args, Debug)]
pub struct RecoverArgs {
    /// Data directory of the surviving server; its agent must be stopped
    #[arg(long, value_name = "DIR")]
    data_dir: PathBuf,
    /// Only show the last log entry, and the servers that would be removed
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(long, short)]
    yes: bool,
    /// Continue although a program accepts connections at the address of another server
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    output: OutputArgs,
}

pub async fn run(args: &RecoverArgs) -> anyhow::Result<()> {
    let path = args.data_dir.display();
    let failed = || format!("cannot recover from {path}");
    let recovery = Recovery::open(&args.data_dir).await.with_context(failed)?;
    let recovered = recover(recovery, args).await.with_context(failed);
    let returned = return_files_to_owner(&args.data_dir);
    recovered.and(returned)
}

async fn recover(recovery: Recovery, args: &RecoverArgs) -> anyhow::Result<()> {
    let (others, (term, index)) = (recovery.former_servers(), recovery.last_entry());
    let names: Vec<&str> = others.iter().map(|other| other.name.as_str()).collect();
    let mut response = json!({
        "Server": recovery.name(),
        "Term": term,
        "LogIndex": index,
        "Removed": names,
    });
    let name = printable(recovery.name()).into_owned();
    let removed = printable(&names.join(", ")).into_owned();
    let plan = format!(
        "the log of {name} ends in term {term}, at index {}\na recovery removes {removed}; events that only they have are lost\n",
        format_number(index)
    );
    if args.dry_run {
        return args.output.print(&response, |_| plan);
    }
    if !args.force {
        check_stopped(&others).await?;
    }
    if !args.yes {
        let question = format!("{plan}Continue with {name} alone?");
        confirm(&question, WITHOUT_TERMINAL).await?;
    }
    let recovered = recovery.complete().await?;
    let (timeline, newest) = (recovered.timeline.to_string(), recovered.newest.get());
    response["Timeline"] = json!(timeline);
    response["Newest"] = json!(newest);
    args.output.print(&response, |_| {
        format!(
            "removed {removed}: {name} is now the only server\n\
             the timeline has the new id {timeline}, and continues after frame {}\n\
             next: start {name} as before; then start further servers with empty data directories and {name} in peers.join\n",
            format_number(newest)
        )
    })
}

/// Fails if another server still runs: the cluster may be intact, or that server may have more data.
async fn check_stopped(others: &[FormerServer]) -> anyhow::Result<()> {
    let connections = others
        .iter()
        .map(|other| timeout(CONNECT_TIMEOUT, TcpStream::connect(&other.address)));
    let connections = join_all(connections).await;
    let mut answers = others.iter().zip(connections);
    match answers.find(|(_, connection)| matches!(connection, Ok(Ok(_)))) {
        Some((FormerServer { name, address }, _)) => bail!(
            "server {name} still accepts connections at {address}. If a majority of the servers can run, start them: that loses nothing. Otherwise, stop all servers first. If another program has that address, use --force"
        ),
        None => Ok(()),
    }
}
