//! `tidings deliveries`: shows the delivery status of each webhook.

use anyhow::Context as _;
use tidings_api_types::deliveries::{Deliveries, DeliveryStatus};
use tidings_client::Client;

use crate::sinks::webhook::render::{NO_WEBHOOKS, state};
use crate::terminal::output::{
    OutputArgs, TerminalStyle, format_index, format_number, format_seconds,
};
use crate::terminal::table::Table;

pub async fn run(output: OutputArgs, client: Client) -> anyhow::Result<()> {
    let deliveries = client.list_deliveries().await;
    let deliveries = deliveries.context("cannot list the deliveries")?;
    output.print(&deliveries, |terminal| render(&deliveries, terminal))
}

/// The frames that a webhook is behind, and the age of its last event.
pub fn format_lag(delivery: &DeliveryStatus) -> String {
    let frames = format_number(delivery.summary.lag);
    match delivery.lag_s {
        0 => frames,
        seconds => format!("{frames} ({})", format_seconds(seconds)),
    }
}

fn render(response: &Deliveries, terminal: TerminalStyle) -> String {
    Table::of(&response.deliveries)
        .column("NAME", |it| &it.summary.name)
        .styled("STATE", |it| state(&it.summary, terminal))
        .optional("SERVER", |it| it.server.as_ref())
        .column("INDEX", |it| format_index(it.summary.index))
        .column("BEHIND", format_lag)
        .column("RATE", |it| format!("{}/s", format_number(it.rate.into())))
        .column("BREAKER", |it| &it.breaker)
        .optional("LAST ERROR", |it| Some(&it.last_error.as_ref()?.error))
        .render_or(NO_WEBHOOKS)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn deliveries_are_listed_as_a_table() {
        let delivery = json!({ "Name": "ops", "State": "failing", "Server": "s1", "Index": 7, "Lag": 3,
            "LagS": 7200, "Rate": 0, "Breaker": "open", "LastError": { "Time": "2026-11-22T07:45:47Z", "Error": "refused" } });
        let response = serde_json::from_value(json!({ "Deliveries": [delivery] })).unwrap();
        assert_eq!(
            render(&response, TerminalStyle::PLAIN),
            "NAME  STATE    SERVER  INDEX  BEHIND   RATE  BREAKER  LAST ERROR\n\
             ops   failing  s1      7      3 (2 h)  0/s   open     refused\n"
        );
    }
}
