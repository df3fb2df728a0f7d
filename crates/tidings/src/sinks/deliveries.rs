//! `tidings deliveries`: shows the delivery status of each webhook.

use std::process::ExitCode;

use anyhow::Context as _;
use tidings_api_types::deliveries::{Deliveries, DeliveryStatus};
use tidings_client::Client;

use crate::sinks::webhook::render::{or_dash, state, text};
use crate::terminal::output::{self, OutputArgs, TerminalStyle, format_number};
use crate::terminal::table::table;

pub async fn run(output: OutputArgs, client: Client) -> anyhow::Result<ExitCode> {
    let deliveries = client.list_deliveries().await;
    let deliveries = deliveries.context("cannot list the deliveries")?;
    output::print_response(&deliveries, output, |all, terminal| render(all, terminal))?;
    Ok(ExitCode::SUCCESS)
}

/// The frames that a webhook is behind, and the age of its last event.
pub fn format_lag(delivery: &DeliveryStatus) -> String {
    let frames = format_number(delivery.summary.lag);
    match delivery.lag_s {
        0 => frames,
        seconds => format!("{frames} ({seconds} s)"),
    }
}

fn render(response: &Deliveries, terminal: TerminalStyle) -> String {
    let rows: Vec<Vec<String>> = (response.deliveries.iter())
        .map(|delivery| {
            vec![
                text(&delivery.summary.name),
                state(&delivery.summary, terminal),
                or_dash(delivery.server.as_ref()),
                format_number(delivery.summary.index.get()),
                format_lag(delivery),
                format!("{}/s", format_number(delivery.rate.into())),
                text(&delivery.breaker),
                or_dash(delivery.last_error.as_ref().map(|last| &last.error)),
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
            "LagS": 12, "Rate": 0, "Breaker": "open", "LastError": { "Time": "2026-11-22T07:45:47Z", "Error": "refused" } });
        let response = serde_json::from_value(json!({ "Deliveries": [delivery] })).unwrap();
        assert_eq!(
            render(&response, TerminalStyle::PLAIN),
            "NAME  STATE    SERVER  INDEX  BEHIND    RATE  BREAKER  LAST ERROR\n\
             ops   failing  s1      7      3 (12 s)  0/s   open     refused\n"
        );
    }
}
