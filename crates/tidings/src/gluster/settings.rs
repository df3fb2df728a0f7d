//! Settings for GlusterFS's events, under the names of `gluster-eventsapi`.

use anyhow::{Context as _, anyhow};
use clap::Args;
use serde_json::{Value, json};
use tidings_client::Client;
use tidings_gluster::{EventPattern, LogLevel, RateLimit, Settings, SettingsChange, Tag};

use crate::gluster::node::health;
use crate::gluster::outcome::{Failure, JsonArgs};
use crate::gluster::report::{json_envelope, settings_table};
use crate::terminal::printable::printable;

const LOG_LEVEL: &str = "log-level";
const PORT: &str = "port";
const DISABLE_EVENTS_LOG: &str = "disable-events-log";
const NAMES: [&str; 3] = [LOG_LEVEL, PORT, DISABLE_EVENTS_LOG];
/// Stands for all settings.
const ALL: &str = "all";

#[derive(Args, Debug)]
pub struct GetArgs {
    /// Print only this setting: log-level, port or disable-events-log
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    #[command(flatten)]
    pub output: JsonArgs,
}

#[derive(Args, Debug)]
pub struct SetArgs {
    /// Setting: log-level or disable-events-log
    #[arg(value_name = "NAME")]
    name: String,
    /// For log-level: DEBUG, INFO, WARNING, ERROR or CRITICAL; for disable-events-log: true or false
    #[arg(value_name = "VALUE")]
    value: String,
    #[command(flatten)]
    pub output: JsonArgs,
}

#[derive(Args, Debug)]
pub struct ResetArgs {
    /// Setting: log-level, disable-events-log or all
    #[arg(value_name = "NAME")]
    name: String,
    #[command(flatten)]
    pub output: JsonArgs,
}

#[derive(Args, Debug)]
pub struct PatternArgs {
    /// Events, for example VOLUME_CREATE, VOLUME_*, Volume.*, Volume:gv1 or *:gv1
    #[arg(value_name = "PATTERN", required = true)]
    patterns: Vec<EventPattern>,
    #[command(flatten)]
    pub output: JsonArgs,
}

#[derive(Args, Debug)]
pub struct LimitArgs {
    /// Events, for example VOLUME_CREATE, VOLUME_*, Volume.*, Volume:gv1 or *:gv1 [default: list all limits]
    #[arg(value_name = "PATTERN", requires = "limit")]
    pattern: Option<EventPattern>,
    /// Largest rate, for example 10/s, 100/m or 1000/h; off removes the limit
    #[arg(value_name = "LIMIT", value_parser = limit_or_off)]
    limit: Option<LimitArg>,
    #[command(flatten)]
    pub output: JsonArgs,
}

/// A limit on the command line; `None` is `off`.
#[derive(Clone, Copy, Debug)]
struct LimitArg(Option<RateLimit>);

#[derive(Args, Debug)]
pub struct TagArgs {
    /// Events, for example VOLUME_CREATE, VOLUME_*, Volume.*, Volume:gv1 or *:gv1 [default: list all tags]
    #[arg(value_name = "PATTERN")]
    pattern: Option<EventPattern>,
    /// Tags for these events, which replace the existing ones; without a tag, removes them
    #[arg(value_name = "TAG")]
    tags: Vec<Tag>,
    #[command(flatten)]
    pub output: JsonArgs,
}

/// What to do with the listeners for GlusterFS's daemons, on all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListenerAction {
    Start,
    Stop,
    Restart,
}

fn limit_or_off(text: &str) -> Result<LimitArg, String> {
    if text == "off" {
        return Ok(LimitArg(None));
    }
    let limit = text.parse().map(Some).map(LimitArg);
    limit.map_err(|error: tidings_gluster::RateLimitError| format!("{error}; off removes a limit"))
}

/// Returns the settings as text.
pub async fn get(client: &Client, args: &GetArgs) -> Result<String, Failure> {
    let wanted = args.name.as_deref();
    if wanted.is_some_and(|name| !NAMES.contains(&name)) {
        return Err(Failure::InvalidConfig);
    }
    let settings = current(client).await?;
    let health = health(client).await.context("cannot get the status")?;
    // The port is a setting of each agent; this is the one of the agent behind `client`.
    let port = health.gluster.and_then(|it| port(it.udp.first()?));
    let mut values = vec![
        (LOG_LEVEL, json!(settings.log_level)),
        (PORT, json!(port)),
        (DISABLE_EVENTS_LOG, json!(settings.disable_events_log)),
    ];
    values.retain(|(name, _)| wanted.is_none_or(|wanted| wanted == *name));

    let values = values.iter();
    if args.output.is_json() {
        let pairs = values.map(|(name, value)| format!("\"{name}\": {value}"));
        let pairs = pairs.collect::<Vec<_>>().join(", ");
        return Ok(json_envelope(&format!("{{{pairs}}}"), ""));
    }
    let texts = values.map(|(name, value)| (*name, python_text(value)));
    Ok(settings_table(&texts.collect::<Vec<_>>()))
}

/// Changes a setting.
pub async fn set(client: &Client, args: &SetArgs) -> Result<(), Failure> {
    let mut change = SettingsChange::default();
    match args.name.as_str() {
        LOG_LEVEL => {
            let level: LogLevel = serde_json::from_value(json!(args.value)).map_err(|_| {
                anyhow!("log-level must be DEBUG, INFO, WARNING, ERROR or CRITICAL")
            })?;
            if current(client).await?.log_level == level {
                return Err(Failure::SameConfig);
            }
            change.log_level = Some(level);
        }
        // Repeating the same value is no error, as in GlusterFS. gluster: utils.py boolify
        DISABLE_EVENTS_LOG => {
            let value = args.value.to_ascii_lowercase();
            let is_set = ["enabled", "true", "on", "yes"].contains(&value.as_str());
            change.disable_events_log = Some(is_set);
        }
        PORT => {
            let sentence = "the port cannot be set: GlusterFS's daemons always send to port 55555, and each agent listens at the addresses of its own configuration, see --gluster-udp";
            return Err(anyhow!(sentence).into());
        }
        _ => return Err(Failure::InvalidConfig),
    }
    apply(client, &change).await?;
    Ok(())
}

/// Resets a setting to its default.
pub async fn reset(client: &Client, args: &ResetArgs) -> Result<(), Failure> {
    let (now, default) = (current(client).await?, Settings::default());
    let is_selected = |name| args.name == name || args.name == ALL;
    let change = SettingsChange {
        log_level: (is_selected(LOG_LEVEL) && now.log_level != default.log_level)
            .then_some(default.log_level),
        disable_events_log: (is_selected(DISABLE_EVENTS_LOG)
            && now.disable_events_log != default.disable_events_log)
            .then_some(default.disable_events_log),
        ..SettingsChange::default()
    };
    // GlusterFS's command reports the same for unknown names.
    if change == SettingsChange::default() {
        return Err(Failure::AlreadyDefault);
    }
    apply(client, &change).await?;
    Ok(())
}

/// Keeps events off the timeline. Returns all disabled patterns as text.
pub async fn disable(client: &Client, args: PatternArgs) -> Result<String, Failure> {
    let change = SettingsChange {
        disable: args.patterns,
        ..SettingsChange::default()
    };
    let settings = apply(client, &change).await?;
    Ok(disabled(&settings, args.output.is_json()))
}

/// Records disabled events again. Returns the remaining disabled patterns as text.
pub async fn enable(client: &Client, args: PatternArgs) -> Result<String, Failure> {
    let now = current(client).await?;
    let mut patterns = args.patterns.iter();
    if let Some(unknown) = patterns.find(|pattern| !now.disabled.contains(pattern)) {
        let listed = disabled(&now, false);
        return Err(anyhow!("{unknown} is not disabled. {}", listed.trim_end()).into());
    }
    let change = SettingsChange {
        enable: args.patterns,
        ..SettingsChange::default()
    };
    let settings = apply(client, &change).await?;
    Ok(disabled(&settings, args.output.is_json()))
}

fn disabled(settings: &Settings, is_json: bool) -> String {
    let patterns = settings.disabled.iter().map(EventPattern::as_str);
    let patterns: Vec<&str> = patterns.collect();
    match (is_json, patterns.is_empty()) {
        (true, _) => json_envelope(&json!({ "disabled": patterns }).to_string(), ""),
        (false, true) => "Disabled: None\n".to_owned(),
        (false, false) => format!("Disabled: {}\n", printable(&patterns.join(", "))),
    }
}

/// Sets or removes a rate limit. Returns all limits as text.
pub async fn limit(client: &Client, args: LimitArgs) -> Result<String, Failure> {
    let settings = match (args.pattern, args.limit) {
        (Some(pattern), Some(LimitArg(limit))) => {
            let change = SettingsChange {
                limit: [(pattern, limit)].into(),
                ..SettingsChange::default()
            };
            apply(client, &change).await?
        }
        _ => current(client).await?,
    };
    let limits = settings.limits.iter();
    let limits = limits.map(|(pattern, limit)| (pattern.as_str(), limit.to_string()));
    let limits: Vec<(&str, String)> = limits.collect();
    Ok(match args.output.is_json() {
        true => json_envelope(&json!({ "limits": settings.limits }).to_string(), ""),
        false if limits.is_empty() => "Limits: None\n".to_owned(),
        false => settings_table(&limits),
    })
}

/// Sets or removes the tags of events. Returns all tags as text.
pub async fn tag(client: &Client, args: TagArgs) -> Result<String, Failure> {
    let settings = match args.pattern {
        Some(pattern) => {
            let change = SettingsChange {
                tag: [(pattern, args.tags)].into(),
                ..SettingsChange::default()
            };
            apply(client, &change).await?
        }
        None => current(client).await?,
    };
    let tags = settings.tags.iter().map(|(pattern, tags)| {
        let tags: Vec<&str> = tags.iter().map(Tag::as_str).collect();
        (pattern.as_str(), tags.join(", "))
    });
    let tags: Vec<(&str, String)> = tags.collect();
    Ok(match args.output.is_json() {
        true => json_envelope(&json!({ "tags": settings.tags }).to_string(), ""),
        false if tags.is_empty() => "Tags: None\n".to_owned(),
        false => settings_table(&tags),
    })
}

/// Starts, stops or restarts the listeners on all nodes. Returns the number of restarts so far.
pub async fn change_listeners(client: &Client, action: ListenerAction) -> Result<u64, Failure> {
    let change = SettingsChange {
        stopped: match action {
            ListenerAction::Start => Some(false),
            ListenerAction::Stop => Some(true),
            ListenerAction::Restart => None,
        },
        restart: action == ListenerAction::Restart,
        ..SettingsChange::default()
    };
    Ok(apply(client, &change).await?.restarts)
}

async fn current(client: &Client) -> anyhow::Result<Settings> {
    let settings = client.gluster_settings().await;
    parse(settings.context("cannot get the settings")?)
}

async fn apply(client: &Client, change: &SettingsChange) -> anyhow::Result<Settings> {
    let changed = client.change_gluster_settings(&json!(change)).await;
    parse(changed.context("cannot change the settings")?)
}

fn parse(settings: Value) -> anyhow::Result<Settings> {
    serde_json::from_value(settings)
        .context("cannot parse the agent's settings; is it another version?")
}

/// The port of an address.
fn port(address: &str) -> Option<u16> {
    address.rsplit_once(':')?.1.parse().ok()
}

/// The value as Python prints it.
fn python_text(value: &Value) -> String {
    match value {
        Value::Null => "None".to_owned(),
        Value::Bool(true) => "True".to_owned(),
        Value::Bool(false) => "False".to_owned(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
