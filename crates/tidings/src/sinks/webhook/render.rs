//! Formats webhooks, dead letters and tests as text.

use std::fmt::{Display, Write as _};
use std::time::Duration;

use tidings_api_types::Extensible::Known;
use tidings_api_types::webhooks::{
    Attempt, Attempts, DeadLetter, GIVE_UP_TRIES, Owner, WebhookDetails, WebhookState,
    WebhookSummary, WebhookTestResult, WebhookTested, Webhooks,
};
use tidings_text::notation::format_duration;

use crate::terminal::output::{Style, TerminalStyle, format_index, format_number};
use crate::terminal::printable::{escaped, printable};
use crate::terminal::table::{Table, labelled, or_dash, warnings};

/// What a list of webhooks shows if it is empty.
pub const NO_WEBHOOKS: &str = "There are no webhooks. Add one with: tidings webhook add URL";

/// The state of a webhook, colored by its severity.
pub fn state(webhook: &WebhookSummary, terminal: TerminalStyle) -> String {
    let style = match webhook.state {
        Known(WebhookState::Delivering) => Style::Green,
        Known(WebhookState::Paused) => Style::Dim,
        _ => Style::Red,
    };
    terminal.paint(style, &escaped(&webhook.state))
}

pub fn all(response: &Webhooks, terminal: TerminalStyle) -> String {
    let shown = Table::of(&response.webhooks)
        .column("NAME", |it| &it.summary.name)
        .styled("STATE", |it| state(&it.summary, terminal))
        .column("BEHIND", |it| format_number(it.summary.lag))
        .column("FORMAT", |it| &it.format)
        .column("URL", |it| &it.summary.url)
        .optional("OWNER", |it| it.summary.owner.as_ref().map(owner))
        .render_or(NO_WEBHOOKS);
    let summaries = response.webhooks.iter().map(|it| &it.summary);
    shown + &warnings(summaries.map(|it| (&it.name, &it.warning)))
}

/// The settings and the progress. Omits settings that have their usual value.
pub fn one(webhook: &WebhookDetails, terminal: TerminalStyle) -> String {
    let summary = &webhook.summary;
    let number = |number: u64| Some(format_number(number));
    let unless = |usual: u64, value: u64| number(value).filter(|_| value != usual);
    // Exact, and in the syntax of the flags that set these durations.
    let seconds = |seconds: u64| Some(format_duration(Duration::from_secs(seconds)));
    let tries = webhook.give_up_tries.unwrap_or(GIVE_UP_TRIES).into();
    let fields = [
        ("url", Some(summary.url.clone())),
        ("owner", summary.owner.as_ref().map(owner)),
        ("format", Some(webhook.format.to_string())),
        ("options", list(webhook.options.keys())),
        ("topics", list(&webhook.topics).or(Some("all".to_owned()))),
        ("namespace", Some(webhook.namespace.clone())),
        ("filter", webhook.filter.clone()),
        ("severity", list(&webhook.severity)),
        ("bearer token", webhook.bearer_token.clone()),
        ("authorization", webhook.authorization.clone()),
        ("secret", webhook.secret.clone()),
        ("credentials", webhook.credentials.clone()),
        ("old secret ends", list(webhook.old_secret_until)),
        ("headers", list(webhook.headers.keys())),
        ("ca", webhook.ca.clone()),
        ("certificate", webhook.certificate.clone()),
        ("batch", unless(1, webhook.batch)),
        ("rate", unless(0, webhook.rate.into())),
        ("lanes", unless(1, webhook.lanes.into())),
        ("timeout", seconds(webhook.timeout_s)),
        ("gives up after", seconds(webhook.give_up_after_s)),
        ("gives up on", list(&webhook.give_up_on)),
        ("tries if invalid", unless(GIVE_UP_TRIES.into(), tries)),
        ("delivered up to", number(summary.index.get())),
        ("frames behind", number(summary.lag)),
        ("frames missed", number(summary.missed)),
        ("events given up", unless(0, summary.given_up)),
    ];
    format!(
        "{} is {}\n{}{}",
        terminal.paint(Style::Bold, &escaped(&summary.name)),
        state(summary, terminal),
        labelled(present(fields), 15, terminal),
        problems(summary)
    )
}

/// The items with commas; `None` if there are none.
fn list(items: impl IntoIterator<Item = impl Display>) -> Option<String> {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    (!items.is_empty()).then(|| items.join(", "))
}

/// The fields that have a value.
fn present<const N: usize>(fields: [(&str, Option<String>); N]) -> Vec<(&str, String)> {
    let present = |(label, value): (_, Option<String>)| Some((label, value?));
    fields.into_iter().filter_map(present).collect()
}

/// The owner of a webhook, with the name of its token.
fn owner(owner: &Owner) -> String {
    let id = match owner.accessor.is_empty() {
        true => owner.kind.to_string(),
        false => owner.accessor.clone(),
    };
    match owner.name.is_empty() {
        true => id,
        false => format!("{id} ({})", owner.name),
    }
}

/// Describes what keeps the webhook from receiving events, and what to do about it.
fn problems(webhook: &WebhookSummary) -> String {
    let (name, mut shown) = (escaped(&webhook.name), String::new());
    if let Some(warning) = &webhook.warning {
        let _ = writeln!(shown, "  warning: {}", escaped(warning));
    }
    if let Some(failing) = &webhook.failing {
        let (attempts, error) = (
            format_number(failing.attempts.into()),
            escaped(&failing.error),
        );
        let _ = writeln!(
            shown,
            "  failed {attempts} times since {}: {error}",
            failing.since
        );
    }
    if let Some(disabled) = &webhook.disabled {
        let (since, reason) = (disabled.since, escaped(&disabled.reason));
        let _ = writeln!(shown, "  disabled since {since}: {reason}");
        let _ = writeln!(shown, "  to resume delivery: tidings webhook resume {name}");
    }
    if webhook.dead_events > 0 {
        let _ = writeln!(
            shown,
            "  to list the dead letters: tidings webhook dead list {name}"
        );
    }
    shown
}

pub fn attempts(response: &Attempts, name: &str, terminal: TerminalStyle) -> String {
    Table::of(&response.attempts)
        .column("ID", |it| it.id)
        .column("TIME", |it| it.time)
        .column("INDEX", |it| format_index(it.index))
        .column("EVENT", event_name)
        .styled("RESULT", |it| result(it.ok, it.status, terminal))
        .column("TOOK", |it| format!("{} ms", format_number(it.ms)))
        .optional("ANSWER", |it| {
            answer(it.location.as_deref(), &it.response).or(it.error.clone())
        })
        .render_or(&format!("{} has no attempts to list", printable(name)))
}

/// Topic and key of the first event, and the number of the others.
fn event_name(attempt: &Attempt) -> String {
    let mut name = escaped(&attempt.topic);
    if !attempt.key.is_empty() {
        name = format!("{name} {}", shortened(&printable(&attempt.key)));
    }
    match attempt.events {
        0 | 1 => name,
        events => format!("{name} +{}", format_number(events - 1)),
    }
}

/// The HTTP status, or else whether the request succeeded.
fn result(is_ok: bool, status: Option<u16>, terminal: TerminalStyle) -> String {
    let (style, word) = match is_ok {
        true => (Style::Green, "ok"),
        false => (Style::Red, "failed"),
    };
    let status = status.map(|status| status.to_string());
    terminal.paint(style, status.as_deref().unwrap_or(word))
}

/// What the receiver answered: the target of a redirect, or the start of the body.
fn answer(location: Option<&str>, body: &str) -> Option<String> {
    let answer = location.map_or_else(|| body.to_owned(), |it| format!("redirect to {it}"));
    (!answer.is_empty()).then(|| shortened(&printable(&answer)))
}

/// The start of a text that fits into a table.
fn shortened(text: &str) -> String {
    const CHARS_MAX: usize = 60;
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

pub fn attempt(attempt: &Attempt, name: &str, terminal: TerminalStyle) -> String {
    let (name, id) = (printable(name), attempt.id);
    let result = match attempt.ok {
        true => terminal.paint(Style::Green, "succeeded"),
        false => terminal.paint(Style::Red, "failed"),
    };
    let title = terminal.paint(Style::Bold, &format!("attempt {id} of {name}"));
    let response = Some(attempt.response.clone()).filter(|it| !it.is_empty());
    let fields = [
        ("time", Some(attempt.time.to_string())),
        ("took", Some(format!("{} ms", format_number(attempt.ms)))),
        ("server", Some(attempt.server.clone())),
        ("event", Some(event_name(attempt))),
        ("index", Some(format_number(attempt.index.get()))),
        ("event ID", Some(attempt.event_id.clone())),
        ("attempt", Some(format_number(attempt.attempt.into()))),
        ("status", attempt.status.map(escaped)),
        ("error", attempt.error.clone()),
        ("redirect to", attempt.location.clone()),
        ("response", response),
        ("next attempt", attempt.retry_at.map(escaped)),
    ];
    let next = match attempt.kept {
        true => format!("to send it again: tidings webhook attempts resend {name} {id}"),
        false => "the timeline no longer keeps the event".to_owned(),
    };
    format!(
        "{title} {result}\n{}  {next}\n",
        labelled(present(fields), 12, terminal)
    )
}

/// A table of dead letters. `lost` is the number of events in those that were dropped.
pub fn dead(letters: &[DeadLetter], lost: u64, name: &str) -> String {
    let shown = Table::of(letters)
        .column("ID", |it| it.id)
        .column("EVENTS", |it| format_number(it.events))
        .column("FRAMES", |it| match it.first == it.last {
            true => format_index(it.first),
            false => format!("{} – {}", format_index(it.first), format_index(it.last)),
        })
        .column("SINCE", |it| it.since)
        .column("REASON", |it| match it.kept {
            true => it.reason.to_string(),
            false => format!("{} (partly no longer retained)", it.reason),
        })
        .render_or(&format!("{} has no dead letters", printable(name)));
    if lost == 0 {
        return shown;
    }
    let lost = format_number(lost);
    format!("{shown}{lost} more events are no longer retained by the timeline\n")
}

pub fn tested(response: &WebhookTested, terminal: TerminalStyle) -> String {
    Table::of(&response.servers)
        .column("SERVER", |it| &it.node)
        .styled("RESULT", |it| result(it.ok, None, terminal))
        .optional("STATUS", |it| it.status)
        .column("TIME", |it| format!("{} ms", format_number(it.ms)))
        .column("ERROR", test_error)
        .render()
}

/// The error of a test, and what the receiver answered.
fn test_error(server: &WebhookTestResult) -> String {
    let (error, response) = (or_dash(server.error.as_ref()), &server.response);
    match answer(response.location.as_deref(), &response.body).filter(|_| !server.ok) {
        Some(answer) => format!("{error}: {answer}"),
        None => error,
    }
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde_json::{Value, json};

    use super::*;

    const TIME: &str = "2026-11-22T07:45:47.000000Z";

    fn parse<T: DeserializeOwned>(json: &Value) -> T {
        T::deserialize(json).unwrap()
    }

    #[test]
    fn webhook_of_another_version_is_shown() {
        // It lacks Owner and GiveUpTries, and has an unknown format and field.
        let webhook = json!({ "Name": "ops", "Url": "http://a", "State": "paused", "Format": "later", "Later": 1,
            "Topics": [], "Namespace": "*", "Secret": "(set)", "Headers": { "a": "(set)", "b": "(set)" }, "Batch": 1,
            "Lanes": 8, "Rate": 0, "TimeoutS": 30, "GiveUpAfterS": 259_200, "GiveUpOn": [404], "Index": 7, "Lag": 0 });
        let expected = [
            "ops is paused",
            "  url              http://a",
            "  format           later",
            "  topics           all",
            "  namespace        *",
            "  secret           (set)",
            "  headers          a, b",
            "  lanes            8",
            "  timeout          30s",
            "  gives up after   3d",
            "  gives up on      404",
            "  delivered up to  7",
            "  frames behind    0",
            "  frames missed    0",
        ];
        let shown = one(&parse(&webhook), TerminalStyle::PLAIN);
        assert_eq!(shown.lines().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn webhooks_are_listed_as_a_table() {
        let response = json!({ "Webhooks": [{ "Name": "ops", "State": "failing", "Lag": 1234,
            "Format": "event", "Url": "http://a/\u{1b}", "Owner": { "Accessor": "01K", "Name": "ci" } }] });
        assert_eq!(
            all(&parse(&response), TerminalStyle::PLAIN),
            "NAME  STATE    BEHIND  FORMAT  URL              OWNER\n\
             ops   failing  1,234   event   http://a/\\u{1b}  01K (ci)\n"
        );
    }

    #[test]
    fn dead_letters_are_listed_as_a_table() {
        let letter = json!({ "Id": 3, "Events": 2, "First": 7, "Last": 9, "Since": TIME,
            "Reason": "it is down", "Kept": true });
        assert_eq!(
            dead(&[parse(&letter)], 5, "w"),
            "ID  EVENTS  FRAMES  SINCE                        REASON\n\
             3   2       7 – 9   2026-11-22T07:45:47.000000Z  it is down\n\
             5 more events are no longer retained by the timeline\n"
        );
        assert_eq!(dead(&[], 0, "w"), "w has no dead letters\n");
    }

    #[test]
    fn answers_of_receivers_are_escaped() {
        let attempt = json!({ "Id": 17, "Time": TIME, "Server": "s1", "Ok": false, "Attempt": 2, "Index": 4711,
            "Events": 3, "EventId": "e1", "Topic": "Volume", "Key": "gv1", "Status": 422, "Ms": 12,
            "Error": "it answered 422", "Response": "a\n\u{1b}[2J", "RetryAt": TIME, "Kept": true });
        let answer = "a\\n\\u{1b}[2J";
        assert_eq!(
            attempts(
                &parse(&json!({ "Attempts": [attempt] })),
                "w",
                TerminalStyle::PLAIN
            ),
            format!(
                "ID  TIME                         INDEX  EVENT          RESULT  TOOK   ANSWER\n\
                 17  {TIME}  4,711  Volume gv1 +2  422     12 ms  {answer}\n"
            )
        );
        let shown = super::attempt(&parse(&attempt), "w", TerminalStyle::PLAIN);
        assert!(shown.starts_with("attempt 17 of w failed\n"), "{shown}");
        assert!(
            shown.contains(&format!("  response      {answer}\n")),
            "{shown}"
        );
    }

    #[test]
    fn redirect_is_shown_with_its_target() {
        let server = json!({ "Node": "s1", "Ok": false, "Status": 308, "Ms": 1, "Error": "it answered 308",
            "Location": "https://b.example/\u{202e}" });
        assert_eq!(
            test_error(&parse(&server)),
            "it answered 308: redirect to https://b.example/\\u{202e}"
        );
    }
}
