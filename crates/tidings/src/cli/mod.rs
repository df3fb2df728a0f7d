//! The command line of `tidings`: all verbs and the options that they share.

#[cfg(test)]
mod reference;

use std::ffi::OsString;
use std::fmt::Write as _;

use clap::error::ErrorKind;
use clap::{
    Arg, ArgMatches, Command, CommandFactory as _, FromArgMatches as _, Parser, Subcommand,
};

use crate::access::app::AppVerb;
use crate::access::issuer::IssuerVerb;
use crate::access::policy::PolicyVerb;
use crate::access::tls::TlsVerb;
use crate::access::token::TokenVerb;
use crate::agents::agent::AgentArgs;
use crate::agents::archive::ArchiveVerb;
use crate::agents::config_check::ConfigCheckArgs;
use crate::agents::hide::HideArgs;
use crate::agents::rebuild::RebuildArgs;
use crate::agents::retention::RetentionVerb;
use crate::agents::server::ServerVerb;
use crate::agents::snapshot::SnapshotVerb;
use crate::agents::status::StatusArgs;
use crate::agents::verify::VerifyArgs;
use crate::events::catalog::CatalogArgs;
use crate::events::count::CountArgs;
use crate::events::diff::DiffArgs;
use crate::events::emit::EmitArgs;
use crate::events::erase::EraseArgs;
use crate::events::explain::ExplainArgs;
use crate::events::history::HistoryArgs;
use crate::events::incident::IncidentVerb;
use crate::events::publish::PublishArgs;
use crate::events::reporters::ReportersArgs;
use crate::events::state::StateVerb;
use crate::events::stream::StreamArgs;
use crate::events::top::TopArgs;
use crate::gluster::GlusterVerb;
use crate::logs::LogsVerb;
use crate::options::connection::Connection;
use crate::program::completions::CompletionsArgs;
use crate::program::man::ManArgs;
use crate::program::version;
use crate::serf::PoolVerb;
use crate::sinks::counter::CounterVerb;
use crate::sinks::inbox::InboxVerb;
use crate::sinks::listen::ListenArgs;
use crate::sinks::webhook::WebhookVerb;
use crate::terminal::output::OutputArgs;

/// The verbs in the order in which `help --all` and the reference list them: those of everyday use, then the others by
/// subject. The usual help lists only the first group.
const VERB_GROUPS: [(&str, &[&str]); 8] = [
    (
        "Everyday use",
        &[
            "incident", "explain", "history", "count", "diff", "stream", "top", "state", "publish",
            "status", "agent",
        ],
    ),
    (
        "More about events",
        &["catalog", "reporters", "emit", "mcp"],
    ),
    (
        "Webhooks, inboxes and alerts",
        &["webhook", "deliveries", "listen", "inbox", "counter"],
    ),
    (
        "Servers and their data",
        &[
            "config",
            "server",
            "retention",
            "snapshot",
            "archive",
            "verify",
            "rebuild",
        ],
    ),
    (
        "Access and secrets",
        &["token", "policy", "issuer", "app", "tls", "hide", "erase"],
    ),
    (
        "Pool of members (Serf)",
        &[
            "members",
            "join",
            "leave",
            "force-leave",
            "event",
            "query",
            "monitor",
            "info",
            "tags",
            "keys",
            "keygen",
            "reachability",
            "rtt",
        ],
    ),
    ("GlusterFS and Nomad", &["gluster", "logs"]),
    ("This program", &["version", "completions", "man", HELP]),
];

/// The verb that clap adds to ours.
const HELP: &str = "help";

/// Follows the verbs of everyday use in the usual help.
const WAY_TO_ALL_VERBS: &str =
    "\n`tidings help --all` lists all commands, such as those for webhooks, servers and access.\n";

/// Verbs that do not connect to an agent's HTTP API. They reject the options for it, and their help does not list them.
const VERBS_WITHOUT_CONNECTION: [&str; 9] = [
    "agent", "archive", "config", "emit", "hide", "keygen", "listen", "logs", "tls",
];

/// Further verbs that need no connection. They ignore the options, which the alias of a shell may add to every command.
const VERBS_THAT_IGNORE_CONNECTION: [&str; 5] = [
    "completions",
    "man",
    "rebuild",
    "snapshot inspect",
    "version",
];

/// Verbs for events or entries of one namespace. `counter`, `inbox` and `webhook` have options of their own.
const VERBS_WITH_NAMESPACE: [&str; 10] = [
    "diff", "count", "erase", "explain", "history", "incident", "publish", "state", "stream", "top",
];

/// Find out why something in your cluster broke. tidings records every change on one timeline, and names the change
/// that probably caused a failure or an alert.
#[derive(Debug, Parser)]
#[command(
    name = "tidings",
    version = version::with_commit(),
    propagate_version = true,
    arg_required_else_help = true,
    help_template = help_template(&VERB_GROUPS[..1], WAY_TO_ALL_VERBS),
    after_help = "\
Examples:
  tidings agent --dev --demo   start a development server with a day of invented events
  tidings incident list        show what is broken
  tidings history --since 1h   show what has happened
  tidings stream               follow events
  tidings publish Deploy Started --key web --payload '{\"version\":7}'

Exit codes: 0 success, 1 failure, 2 invalid command line.
`tidings help COMMAND` describes a command and its options."
)]
pub struct Cli {
    #[command(flatten)]
    pub connection: Connection,
    #[command(subcommand)]
    pub verb: Verb,
}

impl Cli {
    /// Parses the command line. If it is invalid or asks for help, prints that and ends the process.
    pub fn from_words(words: Vec<OsString>) -> Cli {
        let mut command = command();
        let matches = parse(&mut command, &words);
        let matches = matches.unwrap_or_else(|error| error.exit());
        let cli = Cli::from_arg_matches(&matches);
        let cli = cli.unwrap_or_else(|error| error.format(&mut command).exit());
        if let Some(verb) = matches.subcommand_name()
            && VERBS_WITHOUT_CONNECTION.contains(&verb)
            && let Err(error) = cli.connection.reject_options_for(verb)
        {
            command.error(ErrorKind::ArgumentConflict, error).exit();
        }
        cli
    }
}

/// Like clap, returns a requested help as an error. Also accepts `help --all`: clap's own verb `help` cannot have
/// options, and rejects `--all` as an unknown verb.
fn parse(tidings: &mut Command, words: &[OsString]) -> Result<ArgMatches, clap::Error> {
    let asks_for_all = matches!(words, [.., verb, option] if verb == HELP && option == "--all");
    match tidings.try_get_matches_from_mut(words) {
        Err(error) if asks_for_all && error.kind() == ErrorKind::InvalidSubcommand => command()
            .help_template(help_template(&VERB_GROUPS, ""))
            .try_get_matches_from(["tidings", "--help"]),
        result => result,
    }
}

/// The command line. The help of a verb lists only options that it uses.
pub fn command() -> Command {
    let mut command = Cli::command();
    let all: Vec<Arg> = command
        .get_arguments()
        .filter(|option| option.is_global_set())
        .map(|option| option.clone().hide(true))
        .collect();
    let without_connection = VERBS_WITHOUT_CONNECTION
        .iter()
        .chain(&VERBS_THAT_IGNORE_CONNECTION);
    for verb in without_connection.clone() {
        command = with_options(command, verb, &all);
    }
    let namespace: Vec<Arg> = all
        .into_iter()
        .filter(|option| option.get_id() == "namespace")
        .collect();
    let verbs: Vec<String> = command
        .get_subcommands()
        .map(|verb| verb.get_name().to_owned())
        .collect();
    for verb in &verbs {
        let mut without_namespace = without_connection.clone().chain(&VERBS_WITH_NAMESPACE);
        if !without_namespace.any(|other| other == verb) {
            command = with_options(command, verb, &namespace);
        }
    }
    // Serf calls this option `--format`.
    for verb in PoolVerb::commands().get_subcommands() {
        command = command.mut_subcommand(verb.get_name(), |verb| {
            verb.mut_arg("format", |option| {
                let option = option.long("output").visible_alias("format");
                option.value_parser(["text", "json"]).help("Output format")
            })
        });
    }
    command
}

/// Adds options to a verb, such as `status` or `snapshot inspect`.
fn with_options(command: Command, path: &str, options: &[Arg]) -> Command {
    match path.split_once(' ') {
        Some((verb, rest)) => {
            command.mut_subcommand(verb, |verb| with_options(verb, rest, options))
        }
        None => command.mut_subcommand(path, |verb| verb.args(options)),
    }
}

/// The help of `tidings` with these groups of verbs, and a note below them. clap itself can only print one list, and
/// hiding a verb would also remove it from the manual pages.
fn help_template(groups: &[(&str, &[&str])], note: &str) -> String {
    let verbs = Verb::augment_subcommands(Command::new("tidings"));
    let header = *verbs.get_styles().get_header();
    let literal = *verbs.get_styles().get_literal();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for &(group, names) in groups {
        // Writing to a String cannot fail.
        let _ = writeln!(template, "\n{header}{group}:{header:#}");
        for name in names {
            let about = match verbs.find_subcommand(name).and_then(Command::get_about) {
                Some(about) => about.to_string(),
                None => "Show help for a command".to_owned(),
            };
            let _ = writeln!(template, "  {literal}{name:<12}{literal:#}  {about}");
        }
    }
    let _ = write!(
        template,
        "{note}\n{header}Options:{header:#}\n{{options}}{{after-help}}"
    );
    template
}

/// The verbs of `tidings`.
#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Run an agent: a server that stores the timeline, or a relay
    #[command(after_help = "\
Examples:
  tidings agent --dev
  tidings agent --dev --demo
  tidings agent --dev --kubernetes
  tidings agent --dev --nomad
  tidings agent --config /etc/tidings --node n1
  tidings agent --http 127.0.0.1:0 --data-dir ./data
  tidings agent --server --bootstrap-expect 3 --join s1.example:7946")]
    Agent(AgentArgs),
    /// Show which secrets in a file would be kept out of the timeline
    #[command(after_help = "\
Examples:
  tidings hide deployment.yaml
  kubectl get deployments -o json | tidings hide - --config /etc/tidings
  nomad job inspect web | tidings hide - --print
  tidings hide web.stderr.0 --source last-lines

This needs no agent, and changes no file. Its digests have a random key, so they differ from those
on a timeline. The column LINE is the line within the value at PATH, or within a plain text.
The JSON has Source, and Hidden with Object, Path, Line, Kind and Reason; --print adds Results.")]
    Hide(HideArgs),
    /// Publish one event, or many from a file
    #[command(after_help = "\
Examples:
  tidings publish Deploy Started --key web --payload '{\"version\":7}'
  tidings publish Backup Done --payload @report.json
  journalctl -o json -n1 | tidings publish Log Line --payload -
  tidings publish --ndjson events.ndjson

An event without an id gets a new one, so that a retry never publishes it twice.")]
    Publish(PublishArgs),
    /// Submit an event to the local agent through its Unix socket
    #[command(after_help = "\
Examples:
  tidings emit Backup.Done db=orders size=7
  tidings emit Backup.Done=orders
  tidings emit Volume.Create name=gv1

This needs no address and no token: the permissions of the socket file control access. All values
become the payload of the event, and the first value also becomes its key.")]
    Emit(EmitArgs),
    /// Follow events, from now on or from any earlier point
    #[command(aliases = ["follow", "subscribe", "tail"])]
    #[command(after_help = "\
Examples:
  tidings stream
  tidings stream Job:web Node --from beginning
  tidings stream --filter 'Payload.version > 6' --output json | jq .
  tidings stream --since 1h --search '\"connection refused\" -sample'
  tidings stream --severity error --until 18:00
  tidings stream --from snapshot --count 10

After a lost connection, the stream resumes without losing or repeating an event.
With --until, the stream ends one second after that time. There, 18:00 means today, even if it is
still to come. If --until is in the past and you give no start, the stream begins at the oldest event.
--since TIME hides events with an earlier time. --from TIME only chooses where the stream begins,
and shows every event after that place.")]
    Stream(StreamArgs),
    /// Print or search past events
    #[command(after_help = "\
Examples:
  tidings history Job:web --since today
  tidings history --severity error --limit 20
  tidings history --changes --since 2h
  tidings history --rollout 4711
  tidings history --since 'yesterday 14:00' --until 14:30 --search word:OOM
  tidings history Deploy --since 7d --output json | jq -r .Summary.Sentence

Events are in the order of the timeline, the oldest first. Times are in the local time zone.
A pipe gets these columns: index, time in UTC, severity, topic, type, key, node and sentence.
The last lines of a task follow their event, indented. After Ctrl-C, the exit code is 1.")]
    History(HistoryArgs),
    /// Count past events, by fields and over time
    #[command(after_help = "\
Examples:
  tidings count --since today --by type
  tidings count --severity error --by node --top 10
  tidings count Allocation --since yesterday --step 1h
  tidings count Allocation --by type,Payload.Allocation.JobID --output json

Counts are exact. The value - stands for events without that field. Strings that look like numbers
are quoted.")]
    Count(CountArgs),
    /// Watch events, rates, members, servers and deliveries live
    #[command(after_help = "\
Examples:
  tidings top
  tidings top --topic Job --topic Node:n1
  tidings top --severity error
  tidings top --addr s1.example:7480 --filter 'Payload.version > 6'

Keys: q quits, Tab and 1 to 4 switch views, Space pauses, Enter expands an event,
s searches like the web page, e shows only errors, t and / set topics and an expression.")]
    Top(TopArgs),
    /// Name the causes of an alert or a failure, or show how an object has developed
    #[command(after_help = "\
Examples:
  tidings explain 4711
  tidings explain 4711 --window 2h
  tidings explain deployment/web --namespace shop
  tidings explain Job:web --since yesterday

For an event, this ranks the likely causes of the last day, each with its reasons. Symptoms, last
lines, other changes and links follow. For an object, it shows the causes if the object fails
now, its versions, and the states of what belongs to it.

The JSON has two responses of the HTTP API in one object.")]
    Explain(ExplainArgs),
    /// Show what is broken and why, and add notes
    #[command(aliases = ["incidents"])]
    #[command(
        subcommand,
        after_help = "\
Examples:
  tidings incident list
  tidings incident show 7
  tidings incident confirm 7
  tidings incident show 7 --output markdown"
    )]
    Incident(IncidentVerb),
    /// Let an assistant ask the timeline, over the Model Context Protocol
    #[command(after_help = "\
Examples:
  tidings mcp
  tidings mcp --addr https://tidings.example:7480 --token-file assistant.token

An assistant starts this command, and exchanges messages with it on standard input and output.
Its tools only read, with the permissions of the token. Agents offer the same tools at /mcp.
The JSON is that of the protocol, with one message on each line.")]
    Mcp,
    /// Show what changed in an object
    #[command(after_help = "\
Examples:
  tidings diff Job:web
  tidings diff Job:web --from yesterday
  tidings diff Config:limits --from 4711 --to 14:30 --all

The versions of an object are the events with its topic and key. Without --from, this compares
the last two that differ in a shown field. Long texts are compared line by line. The exit code
is 0 whether or not the versions differ.")]
    Diff(DiffArgs),
    /// Read and change the state: the latest value of each key
    #[command(
        subcommand,
        after_help = "\
Examples:
  tidings state put Config limits '{\"max\":7}'
  tidings state get Config limits
  tidings state list
  tidings state list Config --prefix li"
    )]
    State(StateVerb),
    /// Show the status of an agent
    #[command(after_help = "\
Examples:
  tidings status
  tidings status --output json | jq .
  tidings status --ready && echo ready

The JSON is the response of /v1/status. With --ready, it has Ready, and the reason in NotReady.")]
    Status(StatusArgs),
    /// List and manage the servers that store the timeline
    #[command(aliases = ["servers"])]
    #[command(
        subcommand,
        after_help = "\
Examples:
  tidings server list
  tidings server remove s3
  tidings server transfer-leader --to s2"
    )]
    Server(ServerVerb),
    /// Show how much history the cluster keeps, or confirm a change that keeps less
    #[command(
        subcommand,
        after_help = "\
Examples:
  tidings retention show
  tidings retention confirm 17

Each server has a retention in its configuration, and the one that keeps the most applies. A change
that keeps less takes effect after a day, or when you confirm it."
    )]
    Retention(RetentionVerb),
    /// Send events to webhooks, programs, files, NATS or Kafka
    #[command(aliases = ["webhooks"])]
    #[command(
        subcommand,
        after_help = "\
Examples:
  tidings webhook add https://host.example/events --topic Volume
  tidings webhook list
  tidings webhook del host.example-events

Each webhook receives every matching event at least once and in order."
    )]
    Webhook(Box<WebhookVerb>),
    /// Show the delivery status of each webhook
    #[command(after_help = "\
Examples:
  tidings deliveries
  tidings deliveries --output json | jq '.Deliveries[] | select(.State != \"delivering\")'")]
    Deliveries(OutputArgs),
    /// Receive webhooks and print them, to try them out
    #[command(after_help = "\
Examples:
  tidings listen
  tidings webhook add http://127.0.0.1:9000/ --name try
  tidings listen 127.0.0.1:9000 --status 503

Servers send to loopback only if delivery.allow permits it, as it does with `tidings agent --dev`.

The JSON is one object for each request, with Method, Path, Headers and Body.")]
    Listen(ListenArgs),
    /// Receive the webhooks of Alertmanager, GitHub and other systems as events
    #[command(aliases = ["inboxes"])]
    #[command(
        subcommand,
        after_help = "\
Examples:
  tidings inbox add alerts --from alertmanager
  tidings inbox try alerts notification.json
  tidings inbox get alerts

Every server and relay accepts deliveries at /v1/inbox/NAME."
    )]
    Inbox(InboxVerb),
    /// Count events for alerts in Prometheus
    #[command(aliases = ["counters"])]
    #[command(
        subcommand,
        after_help = "\
Examples:
  tidings counter add backups --topic Backup --by Payload.db
  tidings counter list
  tidings counter rm backups

Every server exports each counter, and the time of its last event, at /v1/metrics."
    )]
    Counter(CounterVerb),
    /// Manage applications: programs with their own credentials
    #[command(aliases = ["apps"])]
    #[command(
        subcommand,
        after_help = "\
Examples:
  tidings app add dashboard
  tidings app list
  tidings app del dashboard"
    )]
    App(AppVerb),
    /// Create, list and revoke tokens
    #[command(aliases = ["tokens"])]
    #[command(
        subcommand,
        after_help = "\
Examples:
  tidings policy put team-a --allow team-a=read,publish
  tidings token create --policy team-a"
    )]
    Token(TokenVerb),
    /// Manage policies, which say what tokens permit
    #[command(aliases = ["policies"])]
    #[command(
        subcommand,
        after_help = "\
Examples:
  tidings policy put team-a --allow team-a=read,publish
  tidings policy list"
    )]
    Policy(PolicyVerb),
    /// Accept tokens of other systems, such as Nomad
    #[command(aliases = ["issuers"])]
    #[command(
        subcommand,
        after_help = "Examples:\n  tidings issuer put nomad nomad.toml"
    )]
    Issuer(IssuerVerb),
    /// Manage GlusterFS events, as gluster-eventsapi does
    #[command(
        subcommand,
        after_help = "\
Examples:
  tidings gluster webhook-add http://host.example:9000/listen
  tidings gluster status

A symbolic link to this program with the name gluster-eventsapi accepts the same verbs."
    )]
    Gluster(GlusterVerb),
    /// Collect the logs of Nomad tasks, with or without Vector
    #[command(
        subcommand,
        after_help = "\
Examples:
  tidings logs generate --dry-run
  tidings logs run --out /etc/vector/nomad
  tidings logs status"
    )]
    Logs(LogsVerb),
    /// Describe event types, or register one
    #[command(after_help = "\
Examples:
  tidings catalog
  tidings catalog 'VOLUME_*'
  tidings catalog quorum
  tidings catalog --output json | jq '.[].name'
  tidings catalog register Backup Done @backup-done.schema.json --check")]
    Catalog(CatalogArgs),
    /// Show which nodes reported an event
    #[command(after_help = "\
Examples:
  tidings reporters 4711

When a node fails, several other nodes may report it. The timeline records one event with all its
reporters.")]
    Reporters(ReportersArgs),
    /// Remove a secret or personal data from past events
    #[command(after_help = "\
Examples:
  tidings erase --text-file leaked.txt --reason 'INC-42: database password'
  tidings erase --text-file - --dry-run
  tidings erase 4711 4720-4730 --payload --reason 'INC-43: dump of the environment'
  tidings erase --topic Signup --since 30d --field user.email --reason 'request 1207' --yes
  tidings erase status

This shows what would change, and asks you to confirm. It cannot be undone, and the token needs the
right `erase`. Rotate a leaked secret first, because subscribers may already have a copy of it.
The text to erase is never stored or logged.

Indexes and a text apply to all namespaces that the token may read, unless you add --namespace.
Ctrl-C is safe: run the command again to erase what is left.

Exit codes: 0 done, 1 failure, 2 invalid command line, 3 begun but not done, 4 nothing matches,
5 some bytes remain, for example in a locked object of the archive.

The JSON is the response of /v1/erasures/ID. With --dry-run, or if nothing matches, it is the sum of
the responses of /v1/erasures/preview.")]
    Erase(Box<EraseArgs>),
    /// Save, inspect or restore a snapshot of the timeline
    #[command(aliases = ["snapshots"])]
    #[command(
        subcommand,
        after_help = "\
Examples:
  tidings snapshot save tidings.snap
  tidings snapshot inspect tidings.snap
  tidings snapshot restore tidings.snap"
    )]
    Snapshot(SnapshotVerb),
    /// List or check the archive, or start a lost cluster from it
    #[command(
        subcommand,
        after_help = "\
Examples:
  tidings archive list --config /etc/tidings
  tidings archive verify --url s3://tidings/production
  tidings archive restore --config /etc/tidings --data-dir /var/lib/tidings

These commands need no agent. They use the section [archive] of the configuration, and the variables
TIDINGS_ARCHIVE_*."
    )]
    Archive(ArchiveVerb),
    /// Check a data directory for damage, compare all servers, or prove that the history was not changed
    #[command(after_help = "\
Examples:
  tidings verify --data-dir /var/lib/tidings
  tidings verify --data-dir /var/lib/tidings --config /etc/tidings
  tidings verify --cluster
  tidings verify --cluster --quick --addr s1.example:7480
  tidings verify --head --seal > head.json
  tidings verify --against head.json

This changes no event. Stop the agent before you check its data directory.

The JSON has:
  --data-dir  Ok, Segments, Frames, Bytes, and Faults with File, Offset, Fault and Help; Archive
              with its Url, First and Last frame, and Checked as for `tidings archive verify`
  --cluster   Same, From, To, FirstDifference, Servers, NotCompared and ArchiveFault
  --head      the head
  --against   Result, Same and Changed")]
    Verify(VerifyArgs),
    /// Reset a damaged server, which then copies its data from the others
    #[command(after_help = "\
Examples:
  systemctl stop tidings
  tidings rebuild --data-dir /var/lib/tidings
  systemctl start tidings

The old files are moved to a folder damaged-… in the data directory. The server returns with a new
id and replaces the old one. This only works in a cluster: restore a single server from a snapshot.

The JSON has the Folder with the old files, Moved, and the old id of the Server.")]
    Rebuild(RebuildArgs),
    #[command(flatten)]
    Pool(PoolVerb),
    /// Check the configuration of an agent
    #[command(
        subcommand,
        after_help = "Examples:\n  tidings config check --config /etc/tidings"
    )]
    Config(ConfigVerb),
    /// Create certificates for servers, agents and the HTTP API
    #[command(
        subcommand,
        after_help = "\
Examples:
  tidings tls init --server s1=10.0.0.1 --server s2=10.0.0.2 --server s3=10.0.0.3
  tidings tls add --agent n1
  tidings tls show /etc/tidings/tls/s1/cert.pem"
    )]
    Tls(TlsVerb),
    /// Print a completion script for a shell
    #[command(after_help = "\
Examples:
  tidings completions bash > /etc/bash_completion.d/tidings
  tidings completions zsh > ~/.zfunc/_tidings")]
    Completions(CompletionsArgs),
    /// Print the manual page, or write the pages of all commands
    #[command(after_help = "\
Examples:
  tidings man | man -l -
  tidings man --out /usr/share/man/man1")]
    Man(ManArgs),
    /// Print the version of this program, and its commit
    #[command(after_help = "\
Examples:
  tidings version
  tidings version --output json

`tidings status` shows the version of an agent.
The JSON has the Version, and the Commit, which is null if the sources came without it.")]
    Version(OutputArgs),
}

/// Verbs for the configuration.
#[derive(Debug, Subcommand)]
pub enum ConfigVerb {
    /// Check the configuration, and print it with the source of each value
    #[command(after_help = "\
Examples:
  tidings config check --config /etc/tidings
  tidings config check --config tidings.toml --http 127.0.0.1:7480

The JSON has Settings, with the Value and the Source of each by its name, such as http.address.")]
    Check(ConfigCheckArgs),
}

#[cfg(test)]
mod tests {
    use clap::builder::PossibleValue;

    use super::*;

    #[test]
    fn clap_accepts_the_command_line() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_verb_has_an_example() {
        fn check(command: &mut Command, path: &str) {
            let help = command.render_long_help().to_string();
            assert!(help.contains("Examples:"), "{path} has no example:\n{help}");
            let ours = |verb: &&mut Command| verb.get_name() != HELP;
            for verb in command.get_subcommands_mut().filter(ours) {
                let path = format!("{path} {}", verb.get_name());
                check(verb, &path);
            }
        }
        check(&mut Cli::command(), "tidings");
    }

    #[test]
    fn every_verb_has_the_usual_synonyms() {
        const SYNONYMS: [&[&str]; 4] = [
            &["list", "ls"],
            &["get", "show"],
            &["rm", "del", "delete", "remove"],
            &["add", "create"],
        ];
        fn check(command: &Command, path: &str) {
            for names in SYNONYMS {
                let found = |name: &&str| command.find_subcommand(name).map(Command::get_name);
                let first = names.iter().find_map(found);
                for name in names.iter().filter(|_| first.is_some()) {
                    assert_eq!(found(name), first, "{path} {name}");
                }
            }
            let has = |name| command.find_subcommand(name).is_some();
            assert!(!has("list") || has("get"), "{path} has no verb get");
            for verb in command.get_subcommands() {
                check(verb, &format!("{path} {}", verb.get_name()));
            }
        }
        check(&command(), "tidings");
    }

    /// Calls a function for each verb without further verbs, such as `webhook dead list`.
    fn for_each_verb(check: &mut dyn FnMut(&Command, &str)) {
        fn walk(command: &Command, path: &str, check: &mut dyn FnMut(&Command, &str)) {
            if !command.has_subcommands() {
                return check(command, path);
            }
            let ours = |verb: &&Command| verb.get_name() != HELP;
            for verb in command.get_subcommands().filter(ours) {
                walk(verb, format!("{path} {}", verb.get_name()).trim(), check);
            }
        }
        let mut command = command();
        command.build();
        walk(&command, "", check);
    }

    #[test]
    fn every_verb_has_the_option_output() {
        /// They print no result.
        const OTHERS: [(&str, &str); 6] = [
            ("agent", "runs until it is stopped, and writes a log"),
            ("completions", "prints a script for a shell"),
            ("logs run", "runs until it is stopped, and writes a log"),
            ("man", "prints a page for man"),
            ("mcp", "speaks a protocol with an assistant"),
            ("top", "shows a view on a terminal"),
        ];
        let mut without = Vec::new();
        for_each_verb(&mut |verb, path| {
            let mut options = verb.get_arguments();
            match options.find(|option| option.get_long() == Some("output")) {
                None => without.push(path.to_owned()),
                Some(option) => {
                    let formats = option.get_possible_values();
                    let names: Vec<&str> = formats.iter().map(PossibleValue::get_name).collect();
                    assert_eq!(names[..2], ["text", "json"], "{path}");
                }
            }
        });
        without.sort();
        assert_eq!(without, OTHERS.map(|(verb, _)| verb));
    }

    #[test]
    fn json_of_every_verb_is_documented() {
        let page = include_str!("../../../../docs/reference/command-line.md");
        let (_, section) = page.split_once("## Output for programs").unwrap();
        let is_named = |name: &str| section.contains(&format!("`{name}`"));
        for_each_verb(&mut |verb, path| {
            let group = path.split(' ').next().unwrap_or_default();
            let help = verb.get_after_help().map(ToString::to_string);
            let is_in_help = help.is_some_and(|help| help.contains("The JSON "));
            assert!(is_in_help || is_named(path) || is_named(group), "{path}");
        });
    }

    #[test]
    fn help_lists_only_options_that_the_verb_uses() {
        for_each_verb(&mut |verb, path| {
            let is_listed = |name: &str| {
                let mut options = verb.get_arguments();
                options.any(|option| option.get_long() == Some(name) && !option.is_hide_set())
            };
            let is_in = |verbs: &[&str]| {
                let mut verbs = verbs.iter();
                verbs.any(|verb| path == *verb || path.starts_with(&format!("{verb} ")))
            };
            let connects =
                !is_in(&VERBS_WITHOUT_CONNECTION) && !is_in(&VERBS_THAT_IGNORE_CONNECTION);
            for option in ["addr", "token", "token-file", "ca-cert", "tls-server-name"] {
                assert_eq!(is_listed(option), connects, "{path} --{option}");
            }
            let has_own =
                ["counter add", "inbox add", "webhook add", "webhook mod"].contains(&path);
            let has_namespace = is_in(&VERBS_WITH_NAMESPACE) || has_own;
            assert_eq!(is_listed("namespace"), has_namespace, "{path}");
        });
    }

    #[test]
    fn help_lists_every_verb_in_one_group() {
        let mut listed: Vec<&str> = VERB_GROUPS
            .iter()
            .flat_map(|(_, names)| *names)
            .copied()
            .collect();
        let command = Cli::command();
        let mut verbs: Vec<&str> = command.get_subcommands().map(Command::get_name).collect();
        verbs.push(HELP);
        listed.sort_unstable();
        verbs.sort_unstable();
        assert_eq!(listed, verbs);
    }

    /// The help or the error that clap prints for these arguments.
    fn printed(arguments: &str) -> clap::Error {
        let words = ["tidings"].into_iter().chain(arguments.split_whitespace());
        let words: Vec<OsString> = words.map(OsString::from).collect();
        parse(&mut command(), &words).unwrap_err()
    }

    fn listed_verbs(help: &str) -> Vec<&'static str> {
        let verbs = VERB_GROUPS.iter().flat_map(|(_, names)| *names).copied();
        verbs
            .filter(|name| help.contains(&format!("\n  {name:<12}  ")))
            .collect()
    }

    #[test]
    fn usual_help_lists_everyday_verbs_and_the_way_to_the_others() {
        for arguments in ["", "-h", "--help", "help"] {
            let help = printed(arguments).to_string();
            assert!(help.starts_with("Find out why something"), "{help}");
            assert!(help.contains("`tidings help --all`"), "{help}");
            let listed = listed_verbs(&help);
            assert_eq!(listed, VERB_GROUPS[0].1, "{help}");
            assert!(listed.len() <= 12, "{help}");
        }
    }

    #[test]
    fn help_all_lists_every_verb_under_its_group() {
        for arguments in ["help --all", "--addr h:1 help --all"] {
            let printed = printed(arguments);
            assert_eq!(printed.exit_code(), 0, "{printed}");
            let help = printed.to_string();
            let listed = listed_verbs(&help);
            for (group, names) in VERB_GROUPS {
                assert!(help.contains(&format!("\n{group}:\n")), "{help}");
                assert!(names.iter().all(|name| listed.contains(name)), "{help}");
            }
        }
        assert_eq!(printed("help stream --all").exit_code(), 2);
    }

    #[test]
    fn verbs_outside_of_the_usual_help_have_help_and_are_suggested() {
        let help = printed("help webhook").to_string();
        assert!(help.contains("Usage: tidings webhook"), "{help}");
        let error = printed("webhok").to_string();
        assert!(error.contains("'webhook'"), "{error}");
    }

    #[test]
    fn connection_options_work_before_and_after_the_verb() {
        for line in [
            ["tidings", "--addr", "h:1", "status"],
            ["tidings", "status", "--addr", "h:1"],
        ] {
            let cli = Cli::try_parse_from(line).unwrap();
            assert_eq!(cli.connection.addr, ["h:1"]);
        }
    }

    #[test]
    fn invalid_command_lines_exit_with_two() {
        for line in [
            vec!["tidings", "publish"],
            vec!["tidings", "publish", "Topic"],
            vec!["tidings", "publish", "Topic", "Type", "--ndjson", "-"],
            vec!["tidings", "publish", "--ndjson", "-", "--key", "k"],
            vec!["tidings", "stream", "--from", "soon"],
            vec!["tidings", "stream", "--count", "0"],
            vec!["tidings", "stream", "--from", "now", "--since", "1h"],
            vec!["tidings", "history", "--limit", "1", "--first", "1"],
            vec!["tidings", "history", "--severity", "bad"],
            vec!["tidings", "count", "--top", "3"],
            vec!["tidings", "count", "--step", "500ms"],
            vec!["tidings", "completions", "cmd"],
            vec!["tidings", "verify"],
            vec!["tidings", "verify", "--cluster", "--data-dir", "d"],
            vec!["tidings", "verify", "--quick", "--data-dir", "d"],
            vec!["tidings", "verify", "--seal"],
            vec!["tidings", "verify", "--head", "--against", "head.json"],
            vec!["tidings", "server", "remove"],
            vec!["tidings", "snapshot", "save"],
            vec![
                "tidings",
                "snapshot",
                "save",
                "f",
                "--stale",
                "--consistent",
            ],
            vec!["tidings", "snapshot", "restore", "f", "--node", "n"],
            vec![
                "tidings",
                "snapshot",
                "restore",
                "f",
                "--data-dir",
                "d",
                "--yes",
            ],
            vec!["tidings", "state"],
        ] {
            let error = Cli::try_parse_from(&line).unwrap_err();
            assert_eq!(error.exit_code(), 2, "{line:?}: {error}");
        }
    }
}
