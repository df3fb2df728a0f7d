use percent_encoding::percent_decode_str;

use super::login::{Login, USER};
use crate::network::network_url::parse_network_url;
use crate::sinks::tls;
use crate::webhook::{Webhook, WebhookError};

const ACKNOWLEDGE: &str = "acknowledge";
const INBOX_PREFIX: &str = "inbox-prefix";
/// Names of the options.
pub(crate) const OPTIONS: &[&str] = &[ACKNOWLEDGE, INBOX_PREFIX, USER];

/// Default prefix of the subjects for responses.
const INBOX_PREFIX_DEFAULT: &str = "_INBOX";
/// Default port of NATS.
pub(crate) const PORT: u16 = 4_222;

/// `nats://host:4222/subject`, or `tls://…`. In the subject, `{topic}` and `{key}` are replaced by those of the event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Target {
    pub host: String,
    pub port: u16,
    pub subject: String,
    pub is_tls: bool,
    pub login: Login,
    /// Prefix of the subjects for responses, without the last dot.
    pub inbox_prefix: String,
    /// Whether events are acknowledged after JetStream has stored them, or as soon as the server has received them.
    pub is_stored: bool,
}

/// Checks the URL, the options and the certificates.
///
/// # Errors
/// A setting is invalid.
pub(crate) fn check(webhook: &Webhook) -> Result<(), WebhookError> {
    let login = Target::of(webhook)?.login;
    login.connect_options().map_err(WebhookError::options)?;
    tls::check(&webhook.tls)
}

impl Target {
    pub fn of(webhook: &Webhook) -> Result<Target, WebhookError> {
        let url = parse_network_url(&webhook.url).map_err(WebhookError::options)?;
        let subject = percent_decode_str(url.path().trim_matches('/')).decode_utf8();
        let subject = subject.map_err(|_| WebhookError::options("the URL is not UTF-8"))?;
        let is_subject = |text: &str| {
            let is_plain = |c: char| !c.is_whitespace() && !matches!(c, '*' | '>' | '/' | '%');
            text.split('.').all(|token| !token.is_empty()) && text.chars().all(is_plain)
        };
        if !is_subject(&subject) {
            let sentence = "add the subject after the host, as in nats://host:4222/events.{topic}";
            return Err(WebhookError::options(sentence));
        }
        let inbox_prefix = webhook.options.get(INBOX_PREFIX);
        let inbox_prefix = inbox_prefix.map_or(INBOX_PREFIX_DEFAULT, String::as_str);
        if !is_subject(inbox_prefix) {
            let sentence = "the option inbox-prefix must be a subject without wildcards, such as _INBOX_tidings";
            return Err(WebhookError::options(sentence));
        }
        let acknowledgements = [("stored", true), ("received", false)];
        let host = url.host_str().unwrap_or_default();
        Ok(Target {
            host: host.trim_matches(['[', ']']).to_owned(),
            port: url.port().unwrap_or(PORT),
            subject: subject.into_owned(),
            is_tls: url.scheme() == "tls",
            login: Login::of(webhook).map_err(WebhookError::options)?,
            inbox_prefix: inbox_prefix.to_owned(),
            is_stored: webhook
                .choice(ACKNOWLEDGE, &acknowledgements)?
                .unwrap_or(true),
        })
    }

    /// The subject of an event.
    pub fn subject_of(&self, topic: &str, key: &str) -> String {
        let subject = self.subject.replace("{topic}", &token(topic));
        subject.replace("{key}", &token(key))
    }
}

/// A text as one token of a subject. Characters with a special meaning become underscores.
fn token(text: &str) -> String {
    let replaced = |c: char| match c {
        '.' | '*' | '>' => '_',
        c if c.is_whitespace() || c.is_control() => '_',
        c => c,
    };
    match text {
        "" => "_".to_owned(),
        text => text.chars().map(replaced).collect(),
    }
}
