//! `tidings` tells you why something in your cluster broke, from one timeline of every change.
//!
//! The folders follow the groups of `tidings help --all`, and each verb has its own file or folder. `terminal`, `options`,
//! `process` and `failure` contain what several verbs share.
//!
//! `agent` and `config check` start or check an agent. Most other verbs are clients of an
//! agent's HTTP API; the verbs in `serf` use its Serf RPC, and `emit` its Unix socket. `archive`, `rebuild`, `tls`, `verify`,
//! `server recover` and `snapshot inspect` can work on files alone. If started as `serf` or `gluster-eventsapi`, the program behaves like
//! the original command of that name.
//!
//! # Invariants
//!
//! - `--output json` prints the JSON that the agent sent, with fields that this version does not know. The exceptions
//!   are `server` and `snapshot restore`, which print the client's structs.
//! - Only this crate knows the commit of the build, so a new commit recompiles no other crate.

mod access;
mod agents;
mod cli;
mod events;
mod failure;
mod gluster;
mod logs;
mod options;
mod process;
mod program;
mod random_key;
mod released;
mod serf;
mod sinks;
mod terminal;

use std::ffi::OsString;
use std::process::{ExitCode, Termination};

use crate::access::{app, issuer, policy, tls, token};
use crate::agents::{
    agent, archive, config_check, hide, rebuild, retention, server, snapshot, status, verify,
};
use crate::cli::{Cli, ConfigVerb, Verb};
use crate::events::{
    catalog, count, diff, emit, erase, explain, history, incident, mcp, publish, reporters, state,
    stream, top,
};
use crate::process::runtime::block_on;
use crate::program::{completions, man, version};
use crate::sinks::{counter, deliveries, inbox, listen, webhook};

fn main() -> ExitCode {
    #[cfg(target_os = "linux")]
    if std::process::id() == 1 {
        return process::orphan_reaper::run(run_arguments)
            .unwrap_or_else(|error| failure::report(&error));
    }
    run_arguments()
}

fn run_arguments() -> ExitCode {
    let args: Vec<OsString> = std::env::args_os().collect();
    let program = args.first().cloned().unwrap_or_default();
    if serf::is_serf(&program) {
        return serf::run_as_serf(args[1..].to_vec());
    }
    if gluster::is_eventsapi(&program) {
        return gluster::run_as_eventsapi(args);
    }
    let cli = Cli::from_words(serf::with_two_dashes(args));
    run(cli).unwrap_or_else(|error| failure::report(&error))
}

fn run(cli: Cli) -> anyhow::Result<ExitCode> {
    let connection = cli.connection;
    match cli.verb {
        Verb::Agent(args) => agent::run(args),
        Verb::Config(ConfigVerb::Check(args)) => config_check::run(args).map(Termination::report),
        Verb::Hide(args) => hide::run(&args).map(Termination::report),
        Verb::Emit(args) => block_on(emit::run(args)),
        Verb::Publish(args) => block_on(publish::run(args, connection.client()?)),
        Verb::History(args) => block_on(history::run(args, connection.client()?)),
        Verb::Count(args) => block_on(count::run(args, connection.client()?)),
        Verb::Stream(args) => block_on(stream::run(args, connection.client()?)),
        Verb::Top(args) => block_on(top::run(args, connection.client()?)),
        Verb::Explain(args) => block_on(explain::run(args, connection.client()?)),
        Verb::Incident(verb) => block_on(incident::run(verb, connection.client()?)),
        Verb::Mcp => block_on(mcp::run(connection.client()?)),
        Verb::Diff(args) => block_on(diff::run(args, connection.client()?)),
        Verb::Erase(args) => block_on(erase::run(*args, connection)),
        Verb::State(verb) => block_on(state::run(verb, connection.client()?)),
        Verb::Status(args) => block_on(status::run(args, connection.client()?)),
        Verb::Server(verb) => block_on(server::run(verb, || connection.client())),
        Verb::Retention(verb) => block_on(retention::run(verb, connection.client()?)),
        Verb::Webhook(verb) => block_on(webhook::run(*verb, connection.client()?)),
        Verb::Deliveries(args) => block_on(deliveries::run(args, connection.client()?)),
        Verb::Inbox(verb) => block_on(inbox::run(verb, connection.client()?)),
        Verb::Counter(verb) => block_on(counter::run(verb, connection.client()?)),
        Verb::Listen(args) => block_on(listen::run(args)),
        Verb::Token(verb) => block_on(token::run(verb, connection.client()?)),
        Verb::Policy(verb) => block_on(policy::run(verb, connection.client()?)),
        Verb::Issuer(verb) => block_on(issuer::run(verb, connection.client()?)),
        Verb::App(verb) => block_on(app::run(verb, connection.client()?)),
        Verb::Archive(verb) => block_on(archive::run(verb)),
        Verb::Snapshot(verb) => block_on(snapshot::run(verb, connection)),
        Verb::Verify(args) if args.cluster => {
            block_on(verify::cluster::run(args, connection.client()?))
        }
        Verb::Verify(args) if args.head || args.against.is_some() => {
            block_on(verify::history::run(args, || connection.client()))
        }
        Verb::Verify(args) => verify::directory::run(&args),
        Verb::Rebuild(args) => rebuild::run(&args).map(Termination::report),
        Verb::Pool(mut verb) => {
            verb.read_inputs()?;
            block_on(async {
                if let Some(rpc) = verb.rpc_args_mut() {
                    rpc.select(&connection).await?;
                }
                verb.run().await
            })
        }
        Verb::Gluster(verb) => block_on(gluster::run(verb, connection.client()?)),
        Verb::Logs(verb) => block_on(logs::run(verb)),
        Verb::Catalog(args) => block_on(catalog::run(args, connection.client()?)),
        Verb::Reporters(args) => block_on(reporters::run(args, connection.client()?)),
        Verb::Tls(verb) => tls::run(verb).map(Termination::report),
        Verb::Completions(args) => completions::run(&args, cli::command()).map(Termination::report),
        Verb::Man(args) => man::run(&args, cli::command()).map(Termination::report),
        Verb::Version(output) => version::run(output).map(Termination::report),
    }
}
