//! Options for the settings of a webhook.

use std::fmt;

use anyhow::Context as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, ValueEnum};
use serde_json::{Map, Value, json};
use tidings_event::Severity;

use crate::options::time_span::parse_millis;
use crate::random_key::random_key;

/// Options that select events, and control how they are sent and retried.
#[derive(Args)]
pub struct DeliveryArgs {
    /// Send only events of this topic, as Topic, Topic:key or *:key (repeatable)
    #[arg(long = "topic", value_name = "TOPIC")]
    pub topics: Vec<String>,
    /// Send only events of this namespace; * for all
    #[arg(long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Send only events that match this CEL expression; '' removes the filter
    #[arg(long, value_name = "EXPRESSION")]
    pub filter: Option<String>,
    /// Send only events of this severity or a higher one: warning or error; info sends all
    #[arg(long, value_name = "LEVEL")]
    pub severity: Option<Severity>,
    /// Format of the requests
    #[arg(long, value_enum, value_name = "FORMAT")]
    pub format: Option<BodyFormat>,
    /// Template of the body, with placeholders such as {{ Topic }} and {{ Payload.name }}; @FILE reads it
    /// from a file
    #[arg(long, value_name = "TEXT")]
    pub template: Option<String>,
    /// Option of the format or the sink (repeatable)
    #[arg(long = "option", value_name = "NAME=VALUE", value_parser = parse_pair)]
    pub options: Vec<(String, String)>,
    /// Token that is sent as Authorization: Bearer; @FILE reads it from a file, '' removes it
    #[arg(long, value_name = "TOKEN")]
    pub bearer_token: Option<String>,
    /// Whole header Authorization, such as 'ApiKey 7d1f'; @FILE reads it from a file, '' removes it. For a user name and
    /// a password, write them into the URL: `https://user:password@host.example/`
    #[arg(long, value_name = "VALUE", conflicts_with = "bearer_token")]
    pub authorization: Option<String>,
    /// Secret that signs each request: whsec_ and 24 to 64 bytes in base64. @FILE reads it from a file, ''
    /// removes it. For NATS and Kafka, the password
    #[arg(long, value_name = "SECRET")]
    pub secret: Option<String>,
    /// For NATS: .creds file with the user's JWT and key; '' removes it
    #[arg(long, value_name = "FILE")]
    pub creds: Option<String>,
    /// Generate the secret, and print it once
    #[arg(long, conflicts_with = "secret")]
    pub generate_secret: bool,
    /// How long the previous secret still signs as well, up to 30d [default: 1d]
    #[arg(long, value_name = "TIME", value_parser = parse_millis)]
    pub keep_old_secret: Option<u64>,
    /// Header of each request, whose value is never shown; an empty value removes it (repeatable)
    #[arg(long = "header", value_name = "NAME=VALUE", value_parser = parse_pair)]
    pub headers: Vec<(String, String)>,
    /// File with trusted CA certificates; '' uses those of the system
    #[arg(long, value_name = "FILE")]
    pub ca: Option<String>,
    /// File with the client certificate; '' removes it
    #[arg(long, value_name = "FILE")]
    pub cert: Option<String>,
    /// File with the key of the client certificate; '' removes it
    #[arg(long, value_name = "FILE")]
    pub cert_key: Option<String>,
    /// Largest number of events per request; more than 1 are sent as a JSON array, or as one request of OTLP
    #[arg(long, value_name = "EVENTS")]
    pub batch: Option<usize>,
    /// How long an event waits for others in the same request, such as 100ms
    #[arg(long, value_name = "TIME", value_parser = parse_millis)]
    pub batch_wait: Option<u64>,
    /// Largest number of events per second; 0 for no limit
    #[arg(long, value_name = "EVENTS")]
    pub rate: Option<u32>,
    /// Number of parallel requests; with more than 1, only events of the same key stay in order
    #[arg(long, value_name = "REQUESTS")]
    pub lanes: Option<u16>,
    /// Timeout of a request, such as 30s
    #[arg(long, value_name = "TIME", value_parser = parse_millis)]
    pub timeout: Option<u64>,
    /// How long to retry an event before it becomes a dead letter, such as 3d
    #[arg(long, value_name = "TIME", value_parser = parse_millis)]
    pub give_up_after: Option<u64>,
    /// Dead-letter an event immediately on this HTTP status (repeatable)
    #[arg(long, value_name = "STATUS")]
    pub give_up_on: Vec<u16>,
    /// How often to try an event that the webhook answers with 400, 413, 415 or 422, before it becomes a dead
    /// letter; 0: as after other errors [default: 3]
    #[arg(long, value_name = "TRIES")]
    pub give_up_tries: Option<u32>,
    /// Whose permissions select the events: self, or the accessor ID of a token
    #[arg(long, value_name = "OWNER")]
    pub owner: Option<String>,
    /// Where to start: now, beginning, snapshot (the current state, then its changes), an index, a time such
    /// as 2026-11-22T07:45:00Z, or how long ago, such as 1h
    #[arg(long, visible_alias = "since", value_name = "WHERE")]
    pub from: Option<String>,
}

/// Does not contain the secrets.
impl fmt::Debug for DeliveryArgs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DeliveryArgs").finish_non_exhaustive()
    }
}

/// Formats of requests.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum BodyFormat {
    /// One event as JSON, as it is on the timeline
    Event,
    /// Events of GlusterFS only, as glustereventsd sends them
    Gluster,
    /// All events of a transaction in one frame, like tidings stream --output json
    Frame,
    /// CloudEvents 1.0
    #[value(name = "cloudevents")]
    CloudEvents,
    /// A chat message for Slack, Mattermost or Rocket.Chat
    Slack,
    /// The output of --template
    Template,
    /// Log records of OpenTelemetry (OTLP over HTTP)
    Otlp,
}

impl DeliveryArgs {
    /// The changed settings in the format of the API.
    pub fn change(&self, url: Option<String>) -> anyhow::Result<Value> {
        let mut change = Map::new();
        let mut add = |name: &str, value: Option<Value>| {
            if let Some(value) = value {
                change.insert(name.to_owned(), value);
            }
        };
        add("Url", url.map(Value::from));
        add("Topics", non_empty(&self.topics));
        add("Namespace", self.namespace.as_deref().map(Value::from));
        add("Filter", self.filter.as_deref().map(or_null));
        add("Severity", self.severity.map(|it| it.as_str().into()));
        let template = read_secret(self.template.as_deref())?;
        let format = self
            .format
            .or(template.is_some().then_some(BodyFormat::Template));
        let format = format.and_then(|format| format.to_possible_value());
        add("Format", format.map(|format| json!(format.get_name())));
        let pairs = |all: &[(String, String)], value: fn(&str) -> Value| {
            let all = all.iter().map(|(name, text)| (name.clone(), value(text)));
            let all: Map<String, Value> = all.collect();
            (!all.is_empty()).then_some(Value::Object(all))
        };
        let mut options = pairs(&self.options, |text| json!(text));
        if let Some(template) = template {
            options.get_or_insert_with(|| json!({}))["template"] = template;
        }
        add("Options", options);
        add("BearerToken", read_secret(self.bearer_token.as_deref())?);
        add("Authorization", read_secret(self.authorization.as_deref())?);
        add("Secret", self.new_secret()?);
        add("Credentials", read_file(self.creds.as_deref())?);
        add("KeepOldSecretS", self.keep_old_secret.map(whole_seconds));
        add("Headers", pairs(&self.headers, or_null));
        add("Ca", read_file(self.ca.as_deref())?);
        add("Certificate", read_file(self.cert.as_deref())?);
        add("CertificateKey", read_file(self.cert_key.as_deref())?);
        add("Batch", self.batch.map(Value::from));
        add("BatchWaitMs", self.batch_wait.map(Value::from));
        add("Rate", self.rate.map(Value::from));
        add("Lanes", self.lanes.map(Value::from));
        add("TimeoutS", self.timeout.map(whole_seconds));
        add("GiveUpAfterS", self.give_up_after.map(whole_seconds));
        add("GiveUpOn", non_empty(&self.give_up_on));
        add("GiveUpTries", self.give_up_tries.map(Value::from));
        add("Owner", self.owner.as_deref().map(Value::from));
        add("From", self.from.as_deref().map(start_position));
        Ok(Value::Object(change))
    }

    fn new_secret(&self) -> anyhow::Result<Option<Value>> {
        match self.generate_secret {
            true => Ok(Some(json!(format!(
                "whsec_{}",
                STANDARD.encode(random_key()?)
            )))),
            false => read_secret(self.secret.as_deref()),
        }
    }

    /// Adds a generated secret to the response, which does not contain it. `change` is the change that was sent.
    pub fn reveal_generated_secret(&self, change: &Value, response: &mut Value) {
        if self.generate_secret {
            response["Secret"] = change["Secret"].clone();
        }
    }
}

/// Converts the start position into the format of the API.
pub fn start_position(from: &str) -> Value {
    match (from, from.parse::<u64>()) {
        // The API has another name for it than for streams.
        ("snapshot", _) => json!("state"),
        (_, Ok(index)) => json!(index),
        _ => json!(from),
    }
}

fn non_empty<T: serde::Serialize>(all: &[T]) -> Option<Value> {
    (!all.is_empty()).then(|| json!(all))
}

fn or_null(text: &str) -> Value {
    match text {
        "" => Value::Null,
        text => json!(text),
    }
}

/// Rounds up to whole seconds.
fn whole_seconds(millis: u64) -> Value {
    json!(millis.div_ceil(1_000))
}

fn parse_pair(text: &str) -> Result<(String, String), String> {
    let pair = text.split_once('=').filter(|(name, _)| !name.is_empty());
    let (name, value) = pair.ok_or("write NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// The text on the command line, or in the file after `@`. An empty text becomes `null`, which removes the setting.
fn read_secret(given: Option<&str>) -> anyhow::Result<Option<Value>> {
    match given.and_then(|given| given.strip_prefix('@')) {
        None => Ok(given.map(or_null)),
        Some(path) => {
            let text = tidings_text_file::read(path);
            let text = text.with_context(|| format!("cannot read {path}"))?;
            Ok(Some(json!(text.trim_end_matches(['\r', '\n']))))
        }
    }
}

/// The content of a file. An empty path becomes `null`, which removes the setting.
fn read_file(path: Option<&str>) -> anyhow::Result<Option<Value>> {
    let Some(path) = path.filter(|path| !path.is_empty()) else {
        return Ok(path.map(or_null));
    };
    let text = tidings_text_file::read(path).with_context(|| format!("cannot read {path}"))?;
    Ok(Some(json!(text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secret_is_set_removed_or_left_unchanged() {
        assert_eq!(read_secret(None).unwrap(), None);
        assert_eq!(read_secret(Some("")).unwrap(), Some(Value::Null));
        assert_eq!(read_secret(Some("a")).unwrap(), Some(json!("a")));
        assert!(read_secret(Some("@/no/such/file")).is_err());
        assert!(read_file(Some("/no/such/file")).is_err());
        assert_eq!(read_file(Some("")).unwrap(), Some(Value::Null));
    }

    #[test]
    fn starts_have_the_same_names_as_for_streams() {
        assert_eq!(start_position("snapshot"), json!("state"));
        assert_eq!(start_position("7"), json!(7));
        assert_eq!(start_position("1h"), json!("1h"));
    }

    #[test]
    fn pairs_have_a_name_and_a_value() {
        assert_eq!(parse_pair("a=b=c"), Ok(("a".into(), "b=c".into())));
        assert!(parse_pair("=b").is_err());
    }
}
