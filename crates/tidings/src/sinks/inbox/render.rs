//! Inboxes and their deliveries as text. Whatever a sender can influence passes [`printable`].

use std::fmt::Write as _;

use tidings_api_types::Extensible::Known;
use tidings_api_types::inboxes::{
    FailedDeliveries, Inbox, InboxAuthentication, InboxDelivery, InboxScheme, TrialResult,
};

use crate::terminal::local_time;
use crate::terminal::output::{format_bytes, format_number, pluralize};
use crate::terminal::printable::printable;
use crate::terminal::table::{printable_row, table};

/// A heading, and below it each label that has a value.
fn fields<const N: usize>(heading: &str, fields: [(&str, String); N]) -> String {
    let mut shown = format!("{}\n", printable(heading));
    for (label, value) in fields.iter().filter(|(_, value)| !value.is_empty()) {
        // Writing to a String cannot fail.
        let _ = writeln!(shown, "  {label:<15} {}", printable(value));
    }
    shown
}

/// A text of several lines, each with this indentation.
pub fn lines(text: &str, indentation: &str) -> String {
    let line = |line| format!("{indentation}{}\n", printable(line));
    text.lines().map(line).collect()
}

pub fn settings(inbox: &Inbox) -> String {
    let schemes: Vec<_> = inbox.authentication.iter().map(scheme).collect();
    let until = inbox.old_secrets_until.iter();
    let until: Vec<_> = until
        .map(|it| format!("until {}", local_time::describe(*it)))
        .collect();
    let secret = (inbox.secret.as_ref()).map(|it| format!("{} (shown only now)", it.reveal()));
    let owner = match inbox.owner.accessor.as_str() {
        "" => inbox.owner.kind.to_string(),
        accessor => format!("{accessor} {}", inbox.owner.name)
            .trim_end()
            .to_owned(),
    };
    let failed = (inbox.failed > 0).then(|| {
        let number = pluralize(inbox.failed, "delivery", "deliveries");
        format!("{number}: tidings inbox deliveries {} --failed", inbox.name)
    });
    fields(
        &inbox.name,
        [
            ("address", inbox.url.clone()),
            ("secret", secret.unwrap_or_default()),
            ("old secrets", until.join(", ")),
            ("authentication", schemes.join(", or ")),
            ("mapping", mapping(inbox)),
            ("namespace", inbox.namespace.clone()),
            ("owner", owner),
            ("failed", failed.unwrap_or_default()),
        ],
    )
}

/// Also the lines to paste into the sender's configuration.
pub fn with_setup(inbox: &Inbox) -> String {
    match &inbox.setup {
        Some(setup) => format!("{}\n{}", settings(inbox), lines(setup.reveal(), "")),
        None => settings(inbox),
    }
}

fn mapping(inbox: &Inbox) -> String {
    match (inbox.from.as_str(), inbox.mapping.lines().count()) {
        ("", 0) => String::from("none: the body is the payload"),
        ("", lines) => format!("its own, {}", pluralize(lines as u64, "line", "lines")),
        (preset, _) => format!("preset {preset}"),
    }
}

fn scheme(authentication: &InboxAuthentication) -> String {
    let InboxAuthentication { header, prefix, .. } = authentication;
    match &authentication.scheme {
        Known(InboxScheme::Token) if header.is_empty() => "Authorization: Bearer SECRET".to_owned(),
        Known(InboxScheme::Token) => format!("{header}: SECRET"),
        Known(InboxScheme::Basic) => "Basic with SECRET as the password".to_owned(),
        Known(InboxScheme::StandardWebhooks) => "Standard Webhooks".to_owned(),
        Known(InboxScheme::Hmac) => {
            let encoding = authentication.encoding.as_ref();
            let encoding = encoding.map_or_else(|| "hex".to_owned(), ToString::to_string);
            format!("{header}: {prefix}HMAC (SHA-256, {encoding})")
        }
        unknown => unknown.to_string(),
    }
}

pub fn list(inboxes: &[Inbox]) -> String {
    if inboxes.is_empty() {
        return "There are no inboxes. Add one with: tidings inbox add NAME --from PRESET\n"
            .to_owned();
    }
    let row = |inbox: &Inbox| {
        let last = inbox.last_delivery.as_ref();
        printable_row([
            &inbox.name,
            &inbox.namespace,
            if inbox.from.is_empty() {
                "-"
            } else {
                &inbox.from
            },
            &format_number(inbox.failed),
            &last.map_or_else(|| "never".to_owned(), |it| local_time::describe(it.time)),
            &last.map_or_else(|| "-".to_owned(), |it| it.result.to_string()),
        ])
    };
    let rows: Vec<_> = inboxes.iter().map(row).collect();
    let heading = [
        "NAME",
        "NAMESPACE",
        "FROM",
        "FAILED",
        "LAST DELIVERY",
        "RESULT",
    ];
    let mut shown = table(&heading, &rows);
    for inbox in inboxes {
        if let Some(warning) = &inbox.warning {
            // Writing to a String cannot fail.
            let _ = writeln!(shown, "{}: {}", printable(&inbox.name), printable(warning));
        }
    }
    shown
}

pub fn deliveries(deliveries: &[InboxDelivery]) -> String {
    if deliveries.is_empty() {
        return "No delivery has arrived yet.\n".to_owned();
    }
    let row = |delivery: &InboxDelivery| {
        let mut details = [&*delivery.event, &*delivery.reason].concat();
        // Writing to a String cannot fail.
        if let Some(index) = delivery.index {
            let _ = write!(details, " at index {index}");
        }
        if delivery.events > 1 {
            let _ = write!(details, ", and {} more", format_number(delivery.events - 1));
        }
        printable_row([
            &local_time::describe(delivery.time),
            &delivery.address,
            &format_bytes(delivery.bytes),
            &delivery.result.to_string(),
            &details,
        ])
    };
    let rows: Vec<_> = deliveries.iter().map(row).collect();
    table(&["TIME", "SENDER", "SIZE", "RESULT", "DETAILS"], &rows)
}

pub fn failed(list: &FailedDeliveries) -> String {
    if list.deliveries.is_empty() {
        return "There are no failed deliveries.\n".to_owned();
    }
    let row = |it: &InboxDelivery| {
        let (time, size) = (local_time::describe(it.time), format_bytes(it.bytes));
        printable_row([&it.id, &time, &size, &it.reason])
    };
    let rows: Vec<_> = list.deliveries.iter().map(row).collect();
    let shown = table(&["ID", "TIME", "SIZE", "REASON"], &rows);
    match list.total.saturating_sub(rows.len() as u64) {
        0 => shown,
        more => format!("{shown}and {} more\n", format_number(more)),
    }
}

pub fn trial(result: &TrialResult) -> String {
    if let Some(problem) = &result.problem {
        return format!(
            "It would be stored as a failed delivery: {}\n",
            printable(problem)
        );
    }
    if result.events.is_empty() {
        return "It would be ignored: the mapping makes no event of it.\n".to_owned();
    }
    let events = result.events.iter().map(|event| {
        let shown = fields(
            &format!("{} {}", event.topic, event.r#type),
            [
                ("sentence", event.sentence.clone()),
                ("severity", event.severity.clone()),
                ("key", event.key.clone()),
                ("namespace", event.namespace.clone()),
                ("filter keys", event.filter_keys.join(", ")),
                ("time", local_time::describe(event.time)),
                ("node", event.node.clone()),
            ],
        );
        format!(
            "{shown}  payload\n{}",
            lines(&format!("{:#}", event.payload), "    ")
        )
    });
    events.collect::<Vec<_>>().join("\n")
}
