//! `tidings reporters`: lists the nodes that reported an event.

use std::process::ExitCode;

use anyhow::Context as _;
use clap::Args;
use tidings_api_types::reporters::Reporters;
use tidings_client::Client;
use tidings_event::Index;

use crate::terminal::output::{self, OutputArgs};
use crate::terminal::printable::printable;
use crate::terminal::table::table;

#[derive(Args, Debug)]
pub struct ReportersArgs {
    /// Index of the event, as `tidings stream` prints it
    #[arg(value_name = "INDEX")]
    pub index: u64,
    #[command(flatten)]
    pub output: OutputArgs,
}

pub async fn run(args: ReportersArgs, client: Client) -> anyhow::Result<ExitCode> {
    let reporters = client.list_reporters(Index(args.index)).await;
    let reporters =
        reporters.with_context(|| format!("cannot list the reporters of event {}", args.index))?;
    output::print_response(&reporters, args.output, |reporters, _| render(reporters))?;
    Ok(ExitCode::SUCCESS)
}

fn render(response: &Reporters) -> String {
    let rows: Vec<Vec<String>> = (response.reporters.iter())
        .map(|report| {
            vec![
                printable(&report.node).into_owned(),
                report.time.to_string(),
            ]
        })
        .collect();
    table(&["NODE", "REPORTED AT"], &rows)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn reporters_are_listed_as_a_table() {
        let response = json!({ "Index": 7, "Reporters": [
            { "Node": "n1", "Time": "2026-12-18T07:00:00.000000Z" },
            { "Node": "n2\u{1b}", "Time": "2026-12-18T07:00:01.000000Z" },
        ] });
        assert_eq!(
            render(&serde_json::from_value(response).unwrap()),
            "NODE      REPORTED AT\n\
             n1        2026-12-18T07:00:00.000000Z\n\
             n2\\u{1b}  2026-12-18T07:00:01.000000Z\n"
        );
    }
}
