//! The command `serf`: the binary behaves like it if started under that name.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Command, FromArgMatches as _};

use crate::failure::EXIT_FAILURE;
use crate::process::runtime::block_on;
use crate::serf::flags;
use crate::serf::help;
use crate::serf::rpc::FailedAction;
use crate::serf::text::{foreign_lines, print_line};
use crate::serf::verb::PoolVerb;

/// Exit code for an unknown command, as in a shell.
const NO_COMMAND: u8 = 127;

/// The release of Serf whose behavior this reproduces. Scripts expect a version number in this place.
const SERF_VERSION: &str = "0.9.4";
/// The versions of the protocol between agents that are supported. serf: config.go
const PROTOCOL_VERSIONS: &str = "Agent Protocol: 5 (Understands back to: 2)";

/// Commands of Serf that are not verbs of a pool.
const EXTRA_COMMANDS: [(&str, &str); 2] = [
    ("agent", "Run a member of a pool, like Serf's agent"),
    ("version", "Show the version"),
];

/// Whether the binary was started as Serf's command.
pub fn is_serf(program: &OsStr) -> bool {
    Path::new(program).file_name() == Some(OsStr::new("serf"))
}

/// Runs Serf's command. The arguments do not include the name of the program.
pub fn run_as_serf(args: Vec<OsString>) -> ExitCode {
    if args.iter().any(|arg| arg == "-v" || arg == "--version")
        || args.first().is_some_and(|first| first == "-version")
    {
        return version();
    }
    let commands = PoolVerb::commands();
    let wants_help = args
        .iter()
        .take_while(|&arg| arg != "--")
        .any(|arg| ["-h", "-help", "--help"].iter().any(|help| arg == help));
    let is_flag = |arg: &&OsString| arg.is_empty() || arg.as_encoded_bytes()[0] == b'-';
    let flag_count = args.iter().take_while(is_flag).count();
    let (flags, rest) = args.split_at(flag_count);
    let name = rest
        .first()
        .and_then(|name| name.to_str())
        .unwrap_or_default();
    let command = commands.find_subcommand(name);
    if command.is_none() && EXTRA_COMMANDS.iter().all(|(extra, _)| *extra != name) {
        eprintln!("{}", help::overview(&commands, &EXTRA_COMMANDS));
        let only_help = wants_help && rest.is_empty();
        return ExitCode::from(if only_help { 0 } else { NO_COMMAND });
    }
    if let Some(command) = command {
        if wants_help {
            eprint!("{}", help::command_help(command));
            return ExitCode::SUCCESS;
        }
        if !flags.is_empty() {
            eprint!(
                "Put the flags after the command: serf {name} …\n\n{}",
                help::command_help(command)
            );
            return ExitCode::FAILURE;
        }
        return run_verb(command, &rest[1..]);
    }
    match name {
        "agent" => agent(&rest[1..]),
        _ => version(),
    }
}

fn version() -> ExitCode {
    let ours = env!("CARGO_PKG_VERSION");
    print_output(&format!(
        "{SERF_VERSION} (tidings {ours})\n{PROTOCOL_VERSIONS}"
    ));
    ExitCode::SUCCESS
}

fn agent(args: &[OsString]) -> ExitCode {
    let args = args.iter().map(|arg| arg.to_string_lossy().into_owned());
    #[cfg(target_os = "linux")]
    crate::process::program_memory::keep_returning();
    let code = tidings_serf_agent::run_command(args);
    ExitCode::from(u8::try_from(code).unwrap_or(EXIT_FAILURE))
}

/// Runs a command that is a client of an agent.
fn run_verb(command: &Command, args: &[OsString]) -> ExitCode {
    let verb = match parse(command, args) {
        Ok(verb) => verb,
        Err(error) => {
            error.print(command);
            return ExitCode::FAILURE;
        }
    };
    block_on(verb.run()).unwrap_or_else(|error| {
        let prefix = if error.is::<FailedAction>() {
            "Error "
        } else {
            ""
        };
        // The sentence can contain text of the agent.
        let _ = print_line(foreign_lines(format!("{prefix}{error:#}").as_bytes()));
        ExitCode::FAILURE
    })
}

/// Prints on standard output, as Serf does for errors. If that fails, the exit code is all that remains.
fn print_output(text: &str) {
    let _ = print_line(text);
}

/// An error in the command line.
#[derive(Debug, PartialEq, Eq)]
enum CommandLineError {
    /// An invalid flag or value.
    Flag(String),
    /// Missing or excess arguments. Without a text, the help is enough.
    Arguments(&'static str),
    /// Flags that exclude each other.
    Conflict(&'static str),
}

fn parse(command: &Command, args: &[OsString]) -> Result<PoolVerb, CommandLineError> {
    let name = command.get_name();
    let flags =
        flags::from_go(command, args).map_err(|error| CommandLineError::Flag(error.to_string()))?;
    let line = std::iter::once(OsString::from(name)).chain(flags);
    let commands = PoolVerb::commands()
        .no_binary_name(true)
        .args_override_self(true);
    let parsed = commands.try_get_matches_from(line);
    parsed
        .and_then(|matches| PoolVerb::from_arg_matches(&matches))
        .map_err(|error| CommandLineError::new(name, &error))
}

impl CommandLineError {
    /// Converts an error of clap into Serf's text.
    fn new(command: &str, error: &clap::Error) -> CommandLineError {
        let is_missing = error.kind() == ErrorKind::MissingRequiredArgument;
        let text = |kind| match error.get(kind) {
            Some(ContextValue::String(text)) => text.as_str(),
            _ => "",
        };
        match (error.kind(), command) {
            (ErrorKind::ValueValidation | ErrorKind::InvalidValue, _) => {
                let flag = text(ContextKind::InvalidArg).trim_start_matches('-');
                let name = flag.split([' ', '=']).next().unwrap_or_default();
                let value = text(ContextKind::InvalidValue);
                CommandLineError::Flag(format!(
                    "invalid value {value:?} for flag -{name}: parse error"
                ))
            }
            (ErrorKind::InvalidUtf8, _) => {
                CommandLineError::Flag("only a payload may contain invalid UTF-8".to_owned())
            }
            (ErrorKind::ArgumentConflict, _) => {
                CommandLineError::Conflict("Only one of -install, -use, -remove, or -list allowed")
            }
            (_, "event") if is_missing => {
                CommandLineError::Arguments("An event name must be specified.")
            }
            (_, "query") if is_missing => {
                CommandLineError::Arguments("A query name must be specified.")
            }
            (_, "event" | "query") => CommandLineError::Arguments(
                "Too many command line arguments. Only a name and payload must be specified.",
            ),
            (_, "force-leave") => {
                CommandLineError::Arguments("A node name must be specified to force leave.")
            }
            (_, "join") => {
                CommandLineError::Arguments("At least one address to join must be specified.")
            }
            (_, "rtt") => CommandLineError::Arguments("One or two node names must be specified"),
            _ => CommandLineError::Arguments(""),
        }
    }

    fn print(&self, command: &Command) {
        let help = help::command_help(command);
        let help = help.trim_end();
        match self {
            CommandLineError::Flag(sentence) => {
                eprintln!("{sentence}");
                print_output(help);
            }
            CommandLineError::Arguments("") => print_output(help),
            CommandLineError::Arguments(sentence) => print_output(&format!("{sentence}\n\n{help}")),
            CommandLineError::Conflict(sentence) => print_output(sentence),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(line: &[&str]) -> CommandLineError {
        let args: Vec<OsString> = line[1..].iter().map(OsString::from).collect();
        let commands = PoolVerb::commands();
        parse(commands.find_subcommand(line[0]).unwrap(), &args).unwrap_err()
    }

    #[test]
    fn usage_errors_match_serf() {
        let flag = |sentence: &str| CommandLineError::Flag(sentence.to_owned());
        let too_many = CommandLineError::Arguments(
            "Too many command line arguments. Only a name and payload must be specified.",
        );
        for (line, error) in [
            (
                &["event"][..],
                CommandLineError::Arguments("An event name must be specified."),
            ),
            (&["event", "a", "b", "c"], too_many),
            (
                &["query", "-no-ack"],
                CommandLineError::Arguments("A query name must be specified."),
            ),
            (&["tags"], CommandLineError::Arguments("")),
            (&["keys"], CommandLineError::Arguments("")),
            (
                &["keys", "-list", "-use=x"],
                CommandLineError::Conflict("Only one of -install, -use, -remove, or -list allowed"),
            ),
            (
                &["rtt", "a", "b", "c"],
                CommandLineError::Arguments("One or two node names must be specified"),
            ),
            (
                &["query", "-timeout", "300", "a"],
                flag("invalid value \"300\" for flag -timeout: parse error"),
            ),
            (
                &["query", "-relay-factor=x", "a"],
                flag("invalid value \"x\" for flag -relay-factor: parse error"),
            ),
        ] {
            assert_eq!(error_of(line), error, "{line:?}");
        }
    }

    #[test]
    fn last_occurrence_of_a_flag_wins() {
        let commands = PoolVerb::commands();
        let args = [
            "-rpc-addr=a",
            "-coalesce=false",
            "-rpc-addr=b",
            "-coalesce",
            "x",
        ];
        let args = args.map(OsString::from);
        let verb = parse(commands.find_subcommand("event").unwrap(), &args).unwrap();
        let PoolVerb::Event(args) = verb else {
            panic!("{verb:?}");
        };
        assert_eq!(args.rpc.rpc_addr.as_deref(), Some("b"));
        assert!(args.coalesce);
    }

    #[test]
    fn program_name_selects_the_serf_command() {
        for (program, expected) in [
            ("serf", true),
            ("/usr/bin/serf", true),
            ("tidings", false),
            ("", false),
        ] {
            assert_eq!(is_serf(OsStr::new(program)), expected);
        }
    }
}
