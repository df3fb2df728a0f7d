use rskafka::client::{Credentials, SaslConfig};
use tidings_api_types::webhooks::Secret;

use super::partition::Partitioner;
use crate::network::network_url::parse_network_url;
use crate::sinks::tls;
use crate::webhook::{Webhook, WebhookError};

const USER: &str = "user";
const SASL: &str = "sasl";
const PARTITIONER: &str = "partitioner";
/// Names of the options.
pub(crate) const OPTIONS: &[&str] = &[PARTITIONER, SASL, USER];

const PARTITIONERS: [(&str, Partitioner); 2] = [
    ("murmur2", Partitioner::Murmur2),
    ("crc32", Partitioner::Crc32),
];

/// Default port of Kafka.
const PORT: u16 = 9_092;
/// Longest name of a topic, in characters. kafka: Topic.java MAX_NAME_LENGTH
const TOPIC_CHARS_MAX: usize = 249;

const EXAMPLE: &str = "add the topic after the brokers, as in kafka://host:9092,host2/events";

/// `kafka://host:9092,host2/topic`, or `kafka+tls://…`.
#[derive(Clone, Debug)]
pub(super) struct Target {
    /// Some of the brokers, as `host:port`. They announce the others.
    pub brokers: Vec<String>,
    pub topic: String,
    pub is_tls: bool,
    pub sasl: Option<SaslConfig>,
    pub partitioner: Partitioner,
}

/// Checks the URL, the options and the certificates.
///
/// # Errors
/// A setting is invalid.
pub(crate) fn check(webhook: &Webhook) -> Result<(), WebhookError> {
    Target::of(webhook)?;
    tls::check(&webhook.tls)
}

/// The brokers in the URL, as `host:port`.
pub(crate) fn brokers(webhook: &Webhook) -> Vec<String> {
    Target::of(webhook).map_or(Vec::new(), |target| target.brokers)
}

impl Target {
    pub fn of(webhook: &Webhook) -> Result<Target, WebhookError> {
        let lacks_topic = || WebhookError::options(EXAMPLE);
        let (scheme, rest) = webhook.url.split_once("://").ok_or_else(lacks_topic)?;
        let (brokers, topic) = rest.split_once('/').ok_or_else(lacks_topic)?;
        let is_name_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
        if !(1..=TOPIC_CHARS_MAX).contains(&topic.len()) || !topic.chars().all(is_name_char) {
            return Err(lacks_topic());
        }
        let brokers: Result<Vec<String>, &str> = brokers.split(',').map(broker).collect();
        let is_tls = scheme == "kafka+tls";
        if !is_tls && !webhook.tls.is_default() {
            return Err(WebhookError::options(
                "certificates need a URL with kafka+tls://",
            ));
        }
        Ok(Target {
            brokers: brokers.map_err(WebhookError::options)?,
            topic: topic.to_owned(),
            is_tls,
            sasl: sasl_config(webhook)?,
            partitioner: webhook
                .choice(PARTITIONER, &PARTITIONERS)?
                .unwrap_or_default(),
        })
    }
}

/// A broker as `host:port`.
fn broker(text: &str) -> Result<String, &'static str> {
    let url = parse_network_url(&format!("kafka://{text}"))?;
    let host = url.host_str().unwrap_or_default();
    Ok(format!("{host}:{}", url.port().unwrap_or(PORT)))
}

fn sasl_config(webhook: &Webhook) -> Result<Option<SaslConfig>, WebhookError> {
    let secret = webhook.secret.as_ref().map(Secret::reveal);
    let credentials = match (webhook.options.get(USER), secret) {
        (None, None) => return Ok(None),
        (Some(user), Some(password)) => Credentials::new(user.clone(), password.to_owned()),
        _ => {
            let sentence = "set both the option user and the secret, which is the user's password";
            return Err(WebhookError::options(sentence));
        }
    };
    match webhook.options.get(SASL).map(String::as_str) {
        None | Some("scram-sha-512") => Ok(Some(SaslConfig::ScramSha512(credentials))),
        Some("scram-sha-256") => Ok(Some(SaslConfig::ScramSha256(credentials))),
        Some("plain") => Ok(Some(SaslConfig::Plain(credentials))),
        Some(_) => Err(WebhookError::options(
            "the option sasl must be scram-sha-512, scram-sha-256 or plain",
        )),
    }
}
