//! Finds the settings of a webhook that have no effect.

use std::fmt;

use super::SinkKind;
use crate::webhook::Webhook;

/// A setting that has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UnusedSetting {
    /// Its name in the API.
    pub field: &'static str,
    /// The cause and the remedy, as the rest of a sentence.
    problem: &'static str,
}

impl fmt::Display for UnusedSetting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.field, self.problem)
    }
}

const ONLY_HTTP: &str = "has no effect without http:// or https://: remove it";
const ONLY_TLS: &str =
    "has no effect without TLS: use https://, tls:// or kafka+tls://, or remove it";

/// The settings that have no effect with this kind of sink, or that select no event.
pub(crate) fn unused_settings(webhook: &Webhook) -> Vec<UnusedSetting> {
    let Ok(kind) = SinkKind::of(&webhook.url) else {
        return Vec::new();
    };
    let (is_http, is_nats) = (kind == SinkKind::Http, kind == SinkKind::Nats);
    let is_local = matches!(kind, SinkKind::Exec | SinkKind::File);
    let lacks_tls = is_local || webhook.url.starts_with("http://");
    let has_option = |name: &str| webhook.options.contains_key(name);
    let has_unknown_part = || {
        let rest = webhook.url.replace("{topic}", "").replace("{key}", "");
        rest.contains(['{', '}', '?', '#'])
    };
    let is_pattern = |name: &str| name != "*" && name.ends_with('*');
    let topics = webhook.topics.iter();
    let mut topics = topics.map(|it| it.split_once(':').map_or(it.as_str(), |(topic, _)| topic));
    let mut unused = Vec::new();
    let mut check = |field, is_unused: bool, problem| {
        if is_unused {
            unused.push(UnusedSetting { field, problem });
        }
    };
    check(
        "Headers",
        !is_http && !webhook.headers.is_empty(),
        ONLY_HTTP,
    );
    check(
        "GiveUpOn",
        !is_http && !webhook.pace.give_up_on.is_empty(),
        ONLY_HTTP,
    );
    check("Ca", lacks_tls && webhook.tls.ca.is_some(), ONLY_TLS);
    check(
        "Certificate",
        lacks_tls && webhook.tls.certificate.is_some(),
        ONLY_TLS,
    );
    check(
        "BearerToken",
        !is_http && !is_nats && webhook.bearer_token.is_some(),
        "has no effect except for HTTP and NATS: remove it; Kafka needs a user and a password",
    );
    check(
        "Secret",
        is_local && webhook.secret.is_some(),
        "has no effect for programs and files: remove it",
    );
    check(
        "Credentials",
        !is_nats && webhook.credentials.is_some(),
        "has no effect except for NATS: remove it",
    );
    check(
        "Options",
        has_option("sasl") && !has_option("user"),
        "has sasl, which has no effect without a login: set the option user and the secret",
    );
    check(
        "Url",
        is_nats && has_unknown_part(),
        "has a query or a placeholder without an effect: a subject can contain {topic} and {key}",
    );
    check(
        "Topics",
        topics.any(|topic| topic.is_empty() || is_pattern(topic)),
        "has an empty topic or a pattern, which selects no event: use whole names, * or a filter",
    );
    check(
        "Namespace",
        is_pattern(&webhook.namespace),
        "is a pattern, which matches no namespace: use a whole name, * or a filter",
    );
    unused
}

impl Webhook {
    /// What an operator should correct although the webhook works, as a sentence.
    pub fn warning(&self) -> Option<String> {
        let name = &self.name;
        if self.lacks_secrets {
            return Some(format!(
                "paused, because it was restored from a snapshot without secrets: set its URL and its secrets with \
                 tidings webhook mod {name}, then run tidings webhook resume {name}"
            ));
        }
        let Some(reason) = self.secret_problem() else {
            return unused_settings(self).first().map(ToString::to_string);
        };
        Some(format!(
            "receivers with a library of Standard Webhooks cannot verify its signatures, because the secret {reason}: \
             set a new one with tidings webhook mod {name} --generate-secret"
        ))
    }
}
