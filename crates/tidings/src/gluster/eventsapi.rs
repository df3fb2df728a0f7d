//! The command `gluster-eventsapi` of GlusterFS: the binary behaves like it if started under that name.

use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::process::ExitCode;

use clap::{CommandFactory as _, Parser};
use tidings_client::Client;

use crate::failure;
use crate::gluster::verb::{self, GlusterVerb};
use crate::process::runtime::block_on;

const NAME: &str = "gluster-eventsapi";

/// Manage GlusterFS events and the webhooks that receive them.
#[derive(Debug, Parser)]
#[command(
    name = NAME,
    version,
    disable_help_subcommand = true,
    after_help = "\
Examples:
  gluster-eventsapi webhook-add http://host.example:9000/listen
  gluster-eventsapi status

TIDINGS_ADDR selects the agent. TIDINGS_TOKEN_FILE is the file with its token, and TIDINGS_CACERT the file
with its CA certificate."
)]
struct Eventsapi {
    #[command(subcommand)]
    verb: Option<GlusterVerb>,
}

/// Whether the binary was started as GlusterFS's command.
pub fn is_eventsapi(program: &OsStr) -> bool {
    Path::new(program).file_name() == Some(OsStr::new(NAME))
}

/// Runs GlusterFS's command. The first argument is its name.
pub fn run_as_eventsapi(args: Vec<OsString>) -> ExitCode {
    let done = match Eventsapi::parse_from(args).verb {
        Some(verb) => Client::from_env()
            .map_err(anyhow::Error::from)
            .and_then(|client| block_on(verb::run(verb, client))),
        // GlusterFS's command also succeeds without a verb.
        None => Eventsapi::command()
            .print_help()
            .map(|()| ExitCode::SUCCESS)
            .map_err(anyhow::Error::from),
    };
    done.unwrap_or_else(|error| failure::report(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_line_matches_gluster() {
        Eventsapi::command().debug_assert();
        let url = "http://127.0.0.1:9000/listen";
        for line in [
            vec![],
            vec!["status"],
            vec!["sync", "--json"],
            vec!["reload", "--json"],
            vec!["webhook-add", url],
            vec!["webhook-add", url, "-t", "T", "-s", "S", "--json"],
            vec!["webhook-mod", url, "--bearer_token", "T", "--secret", "S"],
            vec!["webhook-add", url, "--bearer-token", "T"],
            vec!["webhook-del", url, "--json"],
            vec!["webhook-test", url],
            vec!["config-get", "--name", "port", "--json"],
            vec!["config-set", "log-level", "DEBUG", "--json"],
            vec!["config-reset", "all", "--json"],
            vec!["disable", "Volume.*", "CLIENT_*"],
            vec!["start"],
            vec!["stop", "--json"],
            vec!["restart"],
            vec!["limit", "CLIENT_*", "10/s"],
            vec!["limit", "CLIENT_*", "off", "--json"],
            vec!["tag", "*:gv1", "one", "two"],
        ] {
            let args = [NAME].into_iter().chain(line.iter().copied());
            assert!(Eventsapi::try_parse_from(args).is_ok(), "{line:?}");
        }
        for line in [
            vec!["nosuch"],
            vec!["webhook-add"],
            vec!["limit", "CLIENT_*"],
            vec!["limit", "CLIENT_*", "many"],
            vec!["--json", "status"],
        ] {
            let args = [NAME].into_iter().chain(line.iter().copied());
            let error = Eventsapi::try_parse_from(args).unwrap_err();
            assert_eq!(error.exit_code(), 2, "{line:?}");
        }
    }

    #[test]
    fn program_name_selects_the_gluster_command() {
        assert!(is_eventsapi(OsStr::new("/usr/sbin/gluster-eventsapi")));
        assert!(!is_eventsapi(OsStr::new("/gluster-eventsapi/tidings")));
    }
}
