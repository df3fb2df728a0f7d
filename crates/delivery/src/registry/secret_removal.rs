//! Removes the secrets of webhooks from a copy of the state, so that a backup can be kept in a less protected place.

use tidings_timeline::{CommandGroup, StateView};

use crate::network::network_url::public_url;
use crate::registry::connection_check::WebhookTest;
use crate::registry::{
    read_webhook, to_json, unconditional, webhook_record_name, webhook_versions,
};
use crate::webhook::{Webhook, is_http};

/// The commands that remove all secrets of webhooks. Webhooks that had one are paused, and their
/// [`warning`](Webhook::warning) says why.
pub fn commands_to_remove_secrets(view: &StateView) -> CommandGroup {
    let mut group = CommandGroup::new();
    for (name, _) in webhook_versions(view) {
        let record = webhook_record_name(name);
        let Some((webhook, _)) = read_webhook(view, name) else {
            // A newer version wrote it, so it is unknown where its secrets are.
            push(&mut group, &record, None);
            continue;
        };
        let without = without_secrets(webhook.clone());
        if without != webhook {
            let without = Webhook {
                paused: true,
                lacks_secrets: true,
                ..without
            };
            push(&mut group, &record, Some(&without));
        }
    }
    // A requested test contains a copy of its webhook.
    for name in WebhookTest::record_names(view) {
        push(&mut group, name, None);
    }
    group
}

fn push(group: &mut CommandGroup, name: &str, webhook: Option<&Webhook>) {
    let value = webhook.map(to_json);
    let pushed = group.change_record(unconditional(name), value.as_deref());
    debug_assert!(pushed.is_ok(), "the record was valid, and became shorter");
}

fn without_secrets(mut webhook: Webhook) -> Webhook {
    webhook.bearer_token = None;
    webhook.authorization = None;
    webhook.secret = None;
    webhook.credentials = None;
    webhook.old_secrets.clear();
    webhook.headers.clear();
    if webhook.tls.key.take().is_some() {
        webhook.tls.certificate = None;
    }
    // The URLs of chat services are secrets, and templates can contain a key. The topic of a broker is no secret.
    if is_http(&webhook.url) {
        webhook.url = public_url(&webhook.url).replace('…', "");
    } else if webhook.url.starts_with("exec:")
        && let Some((program, _)) = webhook.url.split_once(' ')
    {
        webhook.url = program.to_owned();
    }
    webhook.options.remove("template");
    webhook
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ApplyChange as _;
    use tidings_api_types::webhooks::WebhookChange;

    #[test]
    fn only_the_address_of_a_webhook_is_left() {
        let without = |json: &str| {
            let change: WebhookChange = serde_json::from_str(json).unwrap();
            let webhook = change.apply("w", None).unwrap();
            let without = without_secrets(webhook.clone());
            (
                without != webhook,
                String::from_utf8(to_json(&without)).unwrap(),
            )
        };
        for json in [
            r#"{"Url":"https://a.example/HUSH?key=HUSH","BearerToken":"HUSH","Headers":{"X-Key":"HUSH"}}"#,
            r#"{"Url":"https://me:HUSH@a.example/"}"#,
            r#"{"Url":"https://a.example","Format":"template","Options":{"template":"\"HUSH\""}}"#,
            r#"{"Url":"exec:/bin/notify HUSH"}"#,
            r#"{"Url":"nats://me:HUSH@a.example/events"}"#,
        ] {
            let (is_changed, left) = without(json);
            assert!(is_changed && !left.contains("HUSH"), "{left}");
        }
        for json in [
            r#"{"Url":"file:/var/log/events"}"#,
            r#"{"Url":"https://a.example/"}"#,
            r#"{"Url":"kafka://a.example/events"}"#,
        ] {
            assert!(!without(json).0, "{json}");
        }
    }
}
