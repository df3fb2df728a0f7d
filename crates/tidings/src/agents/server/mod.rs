//! `tidings server`: lists and manages the servers that store the timeline.

mod recover;

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use tidings_client::{Client, Server};

use crate::terminal::output::{OutputArgs, Style, TerminalStyle, format_millis, format_number};
use crate::terminal::printable::printable;
use crate::terminal::table::{Table, non_empty};

/// Verbs for servers.
#[derive(Debug, Subcommand)]
pub enum ServerVerb {
    /// List the servers with their role and progress
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  tidings server list
  tidings server list --output json | jq -r '.Servers[].Name'

Only the leader knows the last contact and the log index of all servers."
    )]
    List(OutputArgs),
    /// Show a server
    #[command(
        visible_alias = "show",
        after_help = "Examples:\n  tidings server get s1"
    )]
    Get(NamedArgs),
    /// Remove a server from the cluster, for example one that is dead
    #[command(visible_aliases = ["rm", "del", "delete"], after_help = "\
Examples:
  tidings server remove s3

A removed server can only return with an empty data directory. A majority of the servers must
run; if it is lost for good, use `tidings server recover`.")]
    Remove(NamedArgs),
    /// Continue with one surviving server after the majority is lost for good
    #[command(after_help = "\
Examples:
  systemctl stop tidings
  tidings server recover --data-dir /var/lib/tidings --dry-run
  tidings server recover --data-dir /var/lib/tidings
  systemctl start tidings

The server becomes a cluster of one, with everything that it has stored. Events that only the
other servers had are lost, so the timeline gets a new id. Further servers join with empty data
directories. If a majority can be started again, do that instead: it loses nothing.

The JSON has Server, its last Term and LogIndex, the Removed servers, and without --dry-run the new
Timeline with its Newest frame.")]
    Recover(recover::RecoverArgs),
    /// Make another server the leader
    #[command(
        name = "transfer-leader",
        after_help = "\
Examples:
  tidings server transfer-leader
  tidings server transfer-leader --to s2"
    )]
    TransferLeader(TransferArgs),
    /// Give a standby server a vote
    #[command(after_help = "Examples:\n  tidings server promote s4")]
    Promote(NamedArgs),
}

#[derive(Args, Debug)]
pub struct NamedArgs {
    /// Name or id of the server, as in `tidings server list`
    #[arg(value_name = "NAME")]
    pub name: String,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Args, Debug)]
pub struct TransferArgs {
    /// Name or id of the new leader [default: the server that has most of the log]
    #[arg(long, value_name = "NAME")]
    pub to: Option<String>,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// `client` is only called by verbs that need a running agent.
pub async fn run(
    verb: ServerVerb,
    client: impl FnOnce() -> anyhow::Result<Client>,
) -> anyhow::Result<()> {
    match verb {
        ServerVerb::Recover(args) => recover::run(&args).await?,
        ServerVerb::List(output) => {
            let servers = client()?.servers().await;
            let servers = servers.context("cannot list the servers")?;
            output.print(&servers, |terminal| render(&servers.servers, terminal))?;
        }
        ServerVerb::Get(NamedArgs { name, output }) => {
            let servers = client()?.servers().await;
            let servers = servers.with_context(|| format!("cannot show server {name}"))?;
            let mut all = servers.servers.into_iter();
            let Some(server) = all.find(|server| server.name == name || server.id == name) else {
                bail!("there is no server {name}: `tidings server list` shows all");
            };
            output.print(&server, |terminal| {
                render(std::slice::from_ref(&server), terminal)
            })?;
        }
        ServerVerb::Remove(NamedArgs { name, output }) => {
            let removed = client()?.remove_server(&name).await;
            let removed = removed.with_context(|| format!("cannot remove server {name}"))?;
            output.print_line(&removed, &format!("removed server {name}"))?;
        }
        ServerVerb::Promote(NamedArgs { name, output }) => {
            let promoted = client()?.promote_server(&name).await;
            let promoted = promoted.with_context(|| format!("cannot promote server {name}"))?;
            output.print_line(&promoted, &format!("server {name} now has a vote"))?;
        }
        ServerVerb::TransferLeader(TransferArgs { to, output }) => {
            let transferred = client()?.transfer_leader(to.as_deref()).await;
            let transferred = transferred.context("cannot transfer the leadership")?;
            let line = match &transferred.leader {
                Some(leader) => &format!("server {leader} is now the leader"),
                None => "the leader stepped down; the new one is not known yet",
            };
            output.print_line(&transferred, line)?;
        }
    }
    Ok(())
}

/// A table of the servers, sorted by name.
pub fn render(servers: &[Server], terminal: TerminalStyle) -> String {
    let mut servers: Vec<&Server> = servers.iter().collect();
    servers.sort_by(|a, b| a.name.cmp(&b.name));
    Table::of(servers)
        .column("NAME", |it| &it.name)
        .styled("ROLE", |it| match it.leader {
            true => terminal.paint(Style::Green, &format!("{} (leader)", printable(&it.role))),
            false => printable(&it.role).into_owned(),
        })
        .optional("HTTP", |it| non_empty(&it.http))
        .optional("PEER", |it| non_empty(&it.peer))
        .optional("LAST CONTACT", |it| it.last_contact_ms.map(format_millis))
        .optional("LOG INDEX", |it| it.matched.map(format_number))
        .optional("ID", |it| non_empty(&it.id))
        .render()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_are_listed_by_name() {
        let server = |name: &str, leader| Server {
            id: "12".to_owned(),
            name: name.to_owned(),
            peer: "10.0.0.1:7481".to_owned(),
            http: String::new(),
            role: "voter".to_owned(),
            leader,
            last_contact_ms: (!leader).then_some(70_000),
            matched: Some(4711),
        };
        assert_eq!(
            render(
                &[server("s2\u{1b}", false), server("s1", true)],
                TerminalStyle::PLAIN
            ),
            "NAME      ROLE            HTTP  PEER           LAST CONTACT  LOG INDEX  ID\n\
             s1        voter (leader)  -     10.0.0.1:7481  -             4,711      12\n\
             s2\\u{1b}  voter           -     10.0.0.1:7481  1 min 10 s    4,711      12\n"
        );
    }
}
