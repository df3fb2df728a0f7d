//! `tidings deliveries`: shows the delivery status of each webhook.

use std::process::ExitCode;

use anyhow::Context as _;
use serde_json::Value;
use tidings_client::Client;

use crate::sinks::webhook::render::{number, state, text};
use crate::terminal::output::{self, OutputArgs, TerminalStyle};
use crate::terminal::table::table;

pub async fn run(output: OutputArgs, client: Client) -> anyhow::Result<ExitCode> {
    let deliveries = client.deliveries().await;
    let deliveries = deliveries.context("cannot list the deliveries")?;
    output::print_response(&deliveries, output, render)?;
    Ok(ExitCode::SUCCESS)
}

fn render(response: &Value, terminal: TerminalStyle) -> String {
    let deliveries = response["Deliveries"].as_array();
    let rows: Vec<Vec<String>> = deliveries
        .into_iter()
        .flatten()
        .map(|delivery| {
            let lag = match delivery["LagS"].as_u64() {
                Some(seconds) if seconds > 0 => {
                    format!("{} ({seconds} s)", number(&delivery["Lag"]))
                }
                _ => number(&delivery["Lag"]),
            };
            vec![
                text(&delivery["Name"]),
                state(delivery, terminal),
                text(&delivery["Server"]),
                number(&delivery["Index"]),
                lag,
                format!("{}/s", number(&delivery["Rate"])),
                text(&delivery["Breaker"]),
                text(&delivery["LastError"]["Error"]),
            ]
        })
        .collect();
    let heading = [
        "NAME",
        "STATE",
        "SERVER",
        "INDEX",
        "BEHIND",
        "RATE",
        "BREAKER",
        "LAST ERROR",
    ];
    match rows.is_empty() {
        true => "There are no webhooks. Add one with: tidings webhook add URL\n".to_owned(),
        false => table(&heading, &rows),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn deliveries_are_listed_as_a_table() {
        let delivery = json!({ "Name": "ops", "State": "failing", "Server": "s1", "Index": 7, "Lag": 3,
            "LagS": 12, "Rate": 0, "Breaker": "open", "LastError": { "Error": "refused" } });
        assert_eq!(
            render(&json!({ "Deliveries": [delivery] }), TerminalStyle::PLAIN),
            "NAME  STATE    SERVER  INDEX  BEHIND    RATE  BREAKER  LAST ERROR\n\
             ops   failing  s1      7      3 (12 s)  0/s   open     refused\n"
        );
    }
}
