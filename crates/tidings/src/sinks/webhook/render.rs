//! Formats webhooks, dead letters and tests as text.

use std::fmt::Write as _;

use serde_json::Value;

use crate::terminal::output::{Style, TerminalStyle, format_number};
use crate::terminal::printable::printable;
use crate::terminal::table::table;

/// The state of a webhook, colored by its severity.
pub fn state(webhook: &Value, terminal: TerminalStyle) -> String {
    let state = printable(webhook["State"].as_str().unwrap_or("?"));
    match &*state {
        "delivering" => terminal.paint(Style::Green, &state),
        "paused" => terminal.paint(Style::Dim, &state),
        _ => terminal.paint(Style::Red, &state),
    }
}

pub fn text(value: &Value) -> String {
    printable(value.as_str().unwrap_or("-")).into_owned()
}

pub fn number(value: &Value) -> String {
    format_number(value.as_u64().unwrap_or(0))
}

pub fn all(response: &Value, terminal: TerminalStyle) -> String {
    let webhooks = response["Webhooks"].as_array();
    let rows: Vec<Vec<String>> = webhooks
        .into_iter()
        .flatten()
        .map(|webhook| {
            vec![
                text(&webhook["Name"]),
                state(webhook, terminal),
                number(&webhook["Lag"]),
                text(&webhook["Format"]),
                text(&webhook["Url"]),
                owner(&webhook["Owner"]).unwrap_or_else(|| "-".to_owned()),
            ]
        })
        .collect();
    if rows.is_empty() {
        return "There are no webhooks. Add one with: tidings webhook add URL\n".to_owned();
    }
    let mut shown = table(
        &["NAME", "STATE", "BEHIND", "FORMAT", "URL", "OWNER"],
        &rows,
    );
    for webhook in webhooks.into_iter().flatten() {
        if let Some(warning) = webhook["Warning"].as_str() {
            // Writing to a String cannot fail.
            let _ = writeln!(shown, "{}: {}", text(&webhook["Name"]), printable(warning));
        }
    }
    shown
}

pub fn one(webhook: &Value, terminal: TerminalStyle) -> String {
    let name = printable(webhook["Name"].as_str().unwrap_or("?")).into_owned();
    let mut text = format!(
        "{} is {}\n",
        terminal.paint(Style::Bold, &name),
        state(webhook, terminal)
    );
    for (field, label) in [
        ("Url", "url"),
        ("Owner", "owner"),
        ("Format", "format"),
        ("Options", "options"),
        ("Topics", "topics"),
        ("Namespace", "namespace"),
        ("Filter", "filter"),
        ("Severity", "severity"),
        ("BearerToken", "bearer token"),
        ("Authorization", "authorization"),
        ("Secret", "secret"),
        ("Credentials", "credentials"),
        ("OldSecretUntil", "old secret ends"),
        ("Headers", "headers"),
        ("Ca", "ca"),
        ("Certificate", "certificate"),
        ("Batch", "batch"),
        ("Rate", "rate"),
        ("Lanes", "lanes"),
        ("TimeoutS", "timeout"),
        ("GiveUpAfterS", "gives up after"),
        ("GiveUpOn", "gives up on"),
        ("GiveUpTries", "tries if invalid"),
        ("Index", "delivered up to"),
        ("Lag", "frames behind"),
        ("Missed", "frames missed"),
        ("GivenUp", "events given up"),
    ] {
        let Some(value) = value(field, &webhook[field]) else {
            continue;
        };
        // Writing to a String cannot fail.
        let _ = writeln!(
            text,
            "  {}  {value}",
            terminal.paint(Style::Dim, &format!("{label:<15}"))
        );
    }
    text + &problems(webhook, &name)
}

/// The owner of a webhook, with the name of its token. `None` if the server is of an earlier version.
fn owner(owner: &Value) -> Option<String> {
    let given = |field: &str| owner[field].as_str().filter(|text| !text.is_empty());
    let id = given("Accessor").or(given("Kind"))?;
    let shown = given("Name").map_or_else(|| id.to_owned(), |name| format!("{id} ({name})"));
    Some(printable(&shown).into_owned())
}

/// The text of a field; `None` if it has its usual value.
fn value(field: &str, value: &Value) -> Option<String> {
    let texts =
        |all: Vec<String>| (!all.is_empty()).then(|| printable(&all.join(", ")).into_owned());
    match value {
        Value::Null => None,
        _ if field == "Owner" => owner(value),
        Value::Array(all) if all.is_empty() && field == "Topics" => Some("all".to_owned()),
        Value::Array(all) => {
            let text = |value: &Value| value.as_str().map_or(value.to_string(), str::to_owned);
            texts(all.iter().map(text).collect())
        }
        Value::Object(all) => texts(all.keys().cloned().collect()),
        Value::Number(number) => {
            let number = number.as_u64().unwrap_or(0);
            let is_usual = match field {
                "Batch" | "Lanes" => number == 1,
                "Rate" | "GivenUp" => number == 0,
                "GiveUpTries" => number == 3,
                _ => false,
            };
            let shown = match field {
                "TimeoutS" | "GiveUpAfterS" => format!("{} s", format_number(number)),
                _ => format_number(number),
            };
            (!is_usual).then_some(shown)
        }
        value => Some(printable(value.as_str().unwrap_or("?")).into_owned()),
    }
}

/// Describes what keeps the webhook from receiving events, and what to do about it.
fn problems(webhook: &Value, name: &str) -> String {
    let mut text = String::new();
    if let Some(warning) = webhook["Warning"].as_str() {
        let _ = writeln!(text, "  warning: {}", printable(warning));
    }
    if let Value::Object(failing) = &webhook["Failing"] {
        let _ = writeln!(
            text,
            "  failed {} times since {}: {}",
            format_number(failing["Attempts"].as_u64().unwrap_or(0)),
            printable(failing["Since"].as_str().unwrap_or("?")),
            printable(failing["Error"].as_str().unwrap_or("?")),
        );
    }
    if let Value::Object(disabled) = &webhook["Disabled"] {
        let _ = writeln!(
            text,
            "  disabled since {}: {}\n  to resume delivery: tidings webhook resume {name}",
            printable(disabled["Since"].as_str().unwrap_or("?")),
            printable(disabled["Reason"].as_str().unwrap_or("?")),
        );
    }
    if webhook["DeadEvents"]
        .as_u64()
        .is_some_and(|events| events > 0)
    {
        let _ = writeln!(
            text,
            "  to list the dead letters: tidings webhook dead list {name}"
        );
    }
    text
}

pub fn attempts(response: &Value, name: &str, terminal: TerminalStyle) -> String {
    let attempts = response["Attempts"].as_array();
    let rows: Vec<Vec<String>> = attempts
        .into_iter()
        .flatten()
        .map(|attempt| {
            vec![
                attempt["Id"].to_string(),
                text(&attempt["Time"]),
                number(&attempt["Index"]),
                event_name(attempt),
                result(attempt, terminal),
                format!("{} ms", number(&attempt["Ms"])),
                answer(attempt).unwrap_or_else(|| text(&attempt["Error"])),
            ]
        })
        .collect();
    match rows.is_empty() {
        true => format!("{} has no attempts to list\n", printable(name)),
        false => table(
            &["ID", "TIME", "INDEX", "EVENT", "RESULT", "TOOK", "ANSWER"],
            &rows,
        ),
    }
}

/// Topic and key of the first event, and the number of the others.
fn event_name(attempt: &Value) -> String {
    let mut name = text(&attempt["Topic"]);
    if let Some(key) = attempt["Key"].as_str().filter(|key| !key.is_empty()) {
        name = format!("{name} {}", shortened(&printable(key)));
    }
    match attempt["Events"].as_u64().unwrap_or(1) {
        0 | 1 => name,
        events => format!("{name} +{}", format_number(events - 1)),
    }
}

/// The HTTP status, or whether the attempt succeeded.
fn result(attempt: &Value, terminal: TerminalStyle) -> String {
    let is_ok = attempt["Ok"].as_bool().unwrap_or(false);
    let status = attempt["Status"].as_u64().map(|status| status.to_string());
    let word = if is_ok { "ok" } else { "failed" };
    let style = if is_ok { Style::Green } else { Style::Red };
    terminal.paint(style, status.as_deref().unwrap_or(word))
}

/// What the receiver answered: the target of a redirect, or the start of the body.
fn answer(attempt: &Value) -> Option<String> {
    let location = attempt["Location"].as_str();
    let redirect = location.map(|location| format!("redirect to {location}"));
    let body = attempt["Response"].as_str().map(str::to_owned);
    let answer = redirect.or(body).filter(|answer| !answer.is_empty())?;
    Some(shortened(&printable(&answer)))
}

/// The start of a text that fits into a table.
fn shortened(text: &str) -> String {
    const CHARS_MAX: usize = 60;
    match text.char_indices().nth(CHARS_MAX) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

pub fn attempt(attempt: &Value, name: &str, terminal: TerminalStyle) -> String {
    let (name, id) = (printable(name), attempt["Id"].to_string());
    let is_ok = attempt["Ok"].as_bool().unwrap_or(false);
    let result = match is_ok {
        true => terminal.paint(Style::Green, "succeeded"),
        false => terminal.paint(Style::Red, "failed"),
    };
    let title = terminal.paint(Style::Bold, &format!("attempt {id} of {name}"));
    let mut shown = format!("{title} {result}\n");
    let given = |field: &str| attempt[field].as_str().map(|_| text(&attempt[field]));
    let status = attempt["Status"].as_u64().map(|status| status.to_string());
    let response = given("Response").filter(|response| !response.is_empty());
    for (label, value) in [
        ("time", given("Time")),
        ("took", Some(format!("{} ms", number(&attempt["Ms"])))),
        ("server", given("Server")),
        ("event", Some(event_name(attempt))),
        ("index", Some(number(&attempt["Index"]))),
        ("event ID", given("EventId")),
        ("attempt", Some(number(&attempt["Attempt"]))),
        ("status", status),
        ("error", given("Error")),
        ("redirect to", given("Location")),
        ("response", response),
        ("next attempt", given("RetryAt")),
    ] {
        if let Some(value) = value {
            // Writing to a String cannot fail.
            let label = terminal.paint(Style::Dim, &format!("{label:<12}"));
            let _ = writeln!(shown, "  {label}  {value}");
        }
    }
    match attempt["Kept"].as_bool() {
        Some(false) => shown += "  the timeline no longer keeps the event\n",
        _ => {
            let _ = writeln!(
                shown,
                "  to send it again: tidings webhook attempts resend {name} {id}"
            );
        }
    }
    shown
}

pub fn dead(response: &Value, name: &str) -> String {
    let letters = response["DeadLetters"].as_array();
    let rows: Vec<Vec<String>> = letters
        .into_iter()
        .flatten()
        .map(|letter| {
            let frames = match letter["First"] == letter["Last"] {
                true => number(&letter["First"]),
                false => format!("{} – {}", number(&letter["First"]), number(&letter["Last"])),
            };
            let reason = match letter["Kept"].as_bool() {
                Some(false) => format!("{} (partly no longer retained)", text(&letter["Reason"])),
                _ => text(&letter["Reason"]),
            };
            vec![
                letter["Id"].to_string(),
                number(&letter["Events"]),
                frames,
                text(&letter["Since"]),
                reason,
            ]
        })
        .collect();
    let mut shown = match rows.is_empty() {
        true => format!("{} has no dead letters\n", printable(name)),
        false => table(&["ID", "EVENTS", "FRAMES", "SINCE", "REASON"], &rows),
    };
    if response["Lost"].as_u64().is_some_and(|lost| lost > 0) {
        let lost = number(&response["Lost"]);
        let _ = writeln!(
            shown,
            "{lost} more events are no longer retained by the timeline"
        );
    }
    shown
}

pub fn tested(response: &Value, terminal: TerminalStyle) -> String {
    let servers = response["Servers"].as_array();
    let rows: Vec<Vec<String>> = servers
        .into_iter()
        .flatten()
        .map(|server| {
            let (style, word) = match server["Ok"].as_bool() {
                Some(true) => (Style::Green, "ok"),
                _ => (Style::Red, "failed"),
            };
            vec![
                text(&server["Node"]),
                terminal.paint(style, word),
                server["Status"]
                    .as_u64()
                    .map_or("-".to_owned(), |it| it.to_string()),
                format!("{} ms", number(&server["Ms"])),
                test_error(server),
            ]
        })
        .collect();
    table(&["SERVER", "RESULT", "STATUS", "TIME", "ERROR"], &rows)
}

/// The error of a test, and what the receiver answered.
fn test_error(server: &Value) -> String {
    let error = text(&server["Error"]);
    match answer(server).filter(|_| server["Ok"] != true) {
        Some(answer) => format!("{error}: {answer}"),
        None => error,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn webhooks_are_listed_as_a_table() {
        let response = json!({ "Webhooks": [{ "Name": "ops", "State": "failing", "Lag": 1234,
            "Format": "event", "Url": "http://a/\u{1b}", "Owner": { "Accessor": "01K", "Name": "ci" } }] });
        assert_eq!(
            all(&response, TerminalStyle::PLAIN),
            "NAME  STATE    BEHIND  FORMAT  URL              OWNER\n\
             ops   failing  1,234   event   http://a/\\u{1b}  01K (ci)\n"
        );
    }

    #[test]
    fn dead_letters_are_listed_as_a_table() {
        let letter = json!({ "Id": 3, "Events": 2, "First": 7, "Last": 9, "Since": "then",
            "Reason": "it is down", "Kept": true });
        assert_eq!(
            dead(&json!({ "DeadLetters": [letter], "Lost": 5 }), "w"),
            "ID  EVENTS  FRAMES  SINCE  REASON\n\
             3   2       7 – 9   then   it is down\n\
             5 more events are no longer retained by the timeline\n"
        );
        assert_eq!(
            dead(&json!({ "DeadLetters": [] }), "w"),
            "w has no dead letters\n"
        );
    }

    #[test]
    fn answers_of_receivers_are_escaped() {
        let attempt = json!({ "Id": 17, "Time": "then", "Server": "s1", "Ok": false, "Attempt": 2, "Index": 4711,
            "Events": 3, "EventId": "e1", "Topic": "Volume", "Key": "gv1", "Status": 422, "Ms": 12,
            "Error": "it answered 422", "Response": "a\n\u{1b}[2J", "RetryAt": "soon", "Kept": true });
        let answer = "a\\n\\u{1b}[2J";
        assert_eq!(
            attempts(&json!({ "Attempts": [attempt] }), "w", TerminalStyle::PLAIN),
            format!(
                "ID  TIME  INDEX  EVENT          RESULT  TOOK   ANSWER\n\
                 17  then  4,711  Volume gv1 +2  422     12 ms  {answer}\n"
            )
        );
        let shown = super::attempt(&attempt, "w", TerminalStyle::PLAIN);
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
            test_error(&server),
            "it answered 308: redirect to https://b.example/\\u{202e}"
        );
    }
}
