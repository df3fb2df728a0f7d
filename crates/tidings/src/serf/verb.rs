//! The verbs for a pool.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{Command, Subcommand};

use crate::serf::rpc::RpcArgs;
use crate::serf::{
    event, flags, info, keys, members, monitor, pool, query, reachability, rtt, tags,
};

/// The verbs for a pool. Their descriptions are also the help of the command `serf`.
#[derive(Debug, Subcommand)]
pub enum PoolVerb {
    /// Send a user event to all members of the pool
    #[command(after_help = "\
Examples:
  tidings event deploy v7
  tidings event --coalesce=false job-done 42
  tidings event notes - < notes.txt

The JSON has Name and Coalesce.")]
    Event(event::EventArgs),
    /// Send a query to members of the pool, and print their responses
    #[command(after_help = "\
Examples:
  tidings query load
  tidings query --tag role=web --timeout 5s uptime
  tidings query --until-answered --node web7 uptime
  tidings query --output json version | jq .Responses")]
    Query(query::QueryArgs),
    /// List the members of the pool
    #[command(after_help = "\
Examples:
  tidings members
  tidings members --status failed
  tidings members --tag role=web --output json | jq .")]
    Members(members::MembersArgs),
    /// Make the agent join a pool
    #[command(after_help = "\
Examples:
  tidings join 10.0.0.7
  tidings join --replay a.example:7946 b.example

The JSON has the number of members as Contacted.")]
    Join(pool::JoinArgs),
    /// Make the agent leave its pool until it is restarted
    #[command(after_help = "\
Examples:
  tidings leave

The agent keeps its timeline, and joins the pool again when it is restarted.

The JSON has Left, which is true.")]
    Leave(pool::LeaveArgs),
    /// Mark a failed member as left
    #[command(after_help = "\
Examples:
  tidings force-leave web7
  tidings force-leave --prune web7

The JSON has Left, which is true.")]
    ForceLeave(pool::ForceLeaveArgs),
    /// Change the tags of the agent
    #[command(after_help = "\
Examples:
  tidings tags --set role=web --set zone=b
  tidings tags --delete canary

The JSON has Set and Deleted.")]
    Tags(tags::TagsArgs),
    /// List or change the encryption keys of the pool
    #[command(after_help = "\
Examples:
  tidings keys --list
  tidings keys --list --output json | jq -r '.Keys[].Key'
  (umask 077 && tidings keygen > key)
  tidings keys --install @key && tidings keys --use @key
  tidings keys --remove @old-key

Other users of this machine can read keys on a command line, but not those in your files.

The JSON has Members, Responses, Failed, and Messages by member. With --list, it has Keys, each with
Key and Members.")]
    Keys(keys::KeysArgs),
    /// Generate an encryption key for a pool
    #[command(after_help = "Examples:\n  tidings keygen\n\nThe JSON has the Key.")]
    Keygen(keys::KeygenArgs),
    /// Follow the agent's log and the events of its pool
    #[command(after_help = "\
Examples:
  tidings monitor
  tidings monitor --log-level debug
  tidings monitor --output json | jq -c 'select(.Event)'

The JSON is one object a line, with Log or Event. User events and queries have Name, Payload and
LTime, and member changes have Members.")]
    Monitor(monitor::MonitorArgs),
    /// Test whether all living members of the pool respond
    #[command(after_help = "\
Examples:
  tidings reachability
  tidings reachability --verbose

The JSON has Members, Alive, Responses, LastResponseMs, and names in Missing, Unexpected and
Duplicates.")]
    Reachability(reachability::ReachabilityArgs),
    /// Estimate the round-trip time between two members
    #[command(after_help = "\
Examples:
  tidings rtt web7
  tidings rtt web7 db1
  tidings rtt web7 --output json | jq .RttMs

The JSON has From, To and RttMs.")]
    Rtt(rtt::RttArgs),
    /// Show statistics of the agent and its pool
    #[command(after_help = "\
Examples:
  tidings info
  tidings info --output json | jq .serf")]
    Info(info::InfoArgs),
}

impl PoolVerb {
    /// Runs the verb.
    pub async fn run(self) -> anyhow::Result<ExitCode> {
        match self {
            PoolVerb::Event(args) => event::run(args).await,
            PoolVerb::Query(args) => query::run(args).await,
            PoolVerb::Members(args) => members::run(args).await,
            PoolVerb::Join(args) => pool::join(args).await,
            PoolVerb::Leave(args) => pool::leave(args).await,
            PoolVerb::ForceLeave(args) => pool::force_leave(args).await,
            PoolVerb::Tags(args) => tags::run(args).await,
            PoolVerb::Keys(args) => keys::run(args).await,
            PoolVerb::Keygen(args) => keys::keygen(&args),
            PoolVerb::Monitor(args) => monitor::run(args).await,
            PoolVerb::Reachability(args) => reachability::run(args).await,
            PoolVerb::Rtt(args) => rtt::run(args).await,
            PoolVerb::Info(args) => info::run(args).await,
        }
    }

    /// The options that select the agent. `None` for a verb without an agent.
    pub fn rpc_args_mut(&mut self) -> Option<&mut RpcArgs> {
        Some(match self {
            PoolVerb::Event(args) => &mut args.rpc,
            PoolVerb::Query(args) => &mut args.rpc,
            PoolVerb::Members(args) => &mut args.rpc,
            PoolVerb::Join(args) => &mut args.rpc,
            PoolVerb::Leave(args) => &mut args.rpc,
            PoolVerb::ForceLeave(args) => &mut args.rpc,
            PoolVerb::Tags(args) => &mut args.rpc,
            PoolVerb::Keys(args) => &mut args.rpc,
            PoolVerb::Keygen(_) => return None,
            PoolVerb::Monitor(args) => &mut args.rpc,
            PoolVerb::Reachability(args) => &mut args.rpc,
            PoolVerb::Rtt(args) => &mut args.rpc,
            PoolVerb::Info(args) => &mut args.rpc,
        })
    }

    /// Reads the payload from standard input if it is `-`, and keys from files if they are `@FILE`. Only `tidings` does
    /// that: `serf` sends these texts themselves.
    pub fn read_inputs(&mut self) -> anyhow::Result<()> {
        match self {
            PoolVerb::Event(args) => args.payload.read_stdin(),
            PoolVerb::Query(args) => args.payload.read_stdin(),
            PoolVerb::Keys(args) => args.read_files(),
            _ => Ok(()),
        }
    }

    /// All verbs as commands of clap.
    pub fn commands() -> Command {
        PoolVerb::augment_subcommands(Command::new("serf"))
    }
}

/// Lets the verbs for a pool also accept their long flags with one dash, so that command lines for `serf` work with
/// `tidings`.
pub fn with_two_dashes(mut args: Vec<OsString>) -> Vec<OsString> {
    let verb = args.get(1).and_then(|verb| verb.to_str());
    let commands = PoolVerb::commands();
    if let Some(command) = verb.and_then(|verb| commands.find_subcommand(verb)) {
        let flags = args.split_off(2);
        args.extend(flags::with_two_dashes(command, flags));
    }
    args
}
