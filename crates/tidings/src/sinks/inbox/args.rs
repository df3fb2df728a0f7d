//! The verbs and options of `tidings inbox`.

use anyhow::Context as _;
use clap::{Args, Subcommand};
use tidings_api_types::inboxes::{
    InboxAuthentication, InboxChange, InboxScheme, SignatureEncoding,
};
use tidings_api_types::webhooks::Secret;
use tidings_mapping::PRESETS;

use crate::options::time_span::parse_millis;
use crate::terminal::output::OutputArgs;

/// Verbs for inboxes.
#[derive(Debug, Subcommand)]
pub enum InboxVerb {
    /// Add an inbox, and print its address, its secret and the configuration for the sender
    #[command(
        visible_alias = "create",
        after_help = "\
Examples:
  tidings inbox add alerts --from alertmanager
  tidings inbox add ci --from github --namespace shop
  tidings inbox add backups --mapping backups.toml --auth hmac:X-Signature,prefix=sha256=
  tidings inbox add notes

Without --from and --mapping, each body becomes the payload of one event. The inbox publishes with the
permissions of your token."
    )]
    Add(Box<AddArgs>),
    /// Change an inbox, and become its owner
    #[command(
        visible_alias = "edit",
        after_help = "\
Examples:
  tidings inbox mod ci --rotate-secret --keep-old-secret 1h
  tidings inbox mod errors --secret @client-secret.txt
  tidings inbox mod backups --mapping backups.toml"
    )]
    Mod(Box<ModArgs>),
    /// Show an inbox and its last deliveries, without its secret
    #[command(
        visible_alias = "show",
        after_help = "Examples:\n  tidings inbox get ci\n  tidings inbox get ci --output json"
    )]
    Get(NameArgs),
    /// List all inboxes
    #[command(visible_alias = "ls", after_help = "Examples:\n  tidings inbox list")]
    List(OutputArgs),
    /// Remove an inbox and its failed deliveries; its firing alerts expire
    #[command(
        visible_aliases = ["del", "delete", "remove"],
        after_help = "Examples:\n  tidings inbox rm ci"
    )]
    Rm(NameArgs),
    /// Show the events that a body would become, without storing them
    #[command(after_help = "\
Examples:
  tidings inbox try alerts notification.json
  tidings inbox try ci push.json --header 'X-GitHub-Event: push'
  tidings inbox body backups 01KD7ZQ5T4W2N8RXG0V3M9HJEC | tidings inbox try backups - --mapping new.toml

The exit status is 1 if the body cannot be mapped.")]
    Try(TryArgs),
    /// List the last deliveries and their results
    #[command(
        after_help = "Examples:\n  tidings inbox deliveries ci\n  tidings inbox deliveries ci --failed"
    )]
    Deliveries(DeliveriesArgs),
    /// Print the body of a failed delivery; JSON also has its headers
    #[command(
        after_help = "Examples:\n  tidings inbox body ci 01KD7ZQ5T4W2N8RXG0V3M9HJEC > body.json"
    )]
    Body(BodyArgs),
    /// Map failed deliveries again, the oldest first
    #[command(after_help = "\
Examples:
  tidings inbox retry ci
  tidings inbox retry ci 01KD7ZQ5T4W2N8RXG0V3M9HJEC

The exit status is 1 if any of them fails again.")]
    Retry(RetryArgs),
    /// Drop failed deliveries
    #[command(
        after_help = "Examples:\n  tidings inbox drop ci 01KD7ZQ5T4W2N8RXG0V3M9HJEC\n  tidings inbox drop ci --all"
    )]
    Drop(DropArgs),
    /// List the presets, or print one as the start of your own mapping
    #[command(
        visible_alias = "presets",
        after_help = "\
Examples:
  tidings inbox preset
  tidings inbox preset github > github.toml

The JSON has Name, Description and Mapping, or a list Presets."
    )]
    Preset(PresetArgs),
}

#[derive(Args, Debug)]
pub struct NameArgs {
    /// Name of the inbox
    #[arg(value_name = "NAME")]
    pub name: String,
    #[command(flatten)]
    pub output: OutputArgs,
}

#[derive(Args, Debug)]
pub struct AddArgs {
    #[command(flatten)]
    pub inbox: NameArgs,
    /// Namespace of its events [env: TIDINGS_NAMESPACE] [default: default]
    #[arg(long, value_name = "NAME")]
    pub namespace: Option<String>,
    #[command(flatten)]
    pub settings: SettingArgs,
}

#[derive(Args, Debug)]
pub struct ModArgs {
    #[command(flatten)]
    pub inbox: NameArgs,
    #[command(flatten)]
    pub settings: SettingArgs,
    /// Replace the secret with a generated one, and print it once
    #[arg(long, conflicts_with = "secret", visible_alias = "generate-secret")]
    pub rotate_secret: bool,
    /// How long replaced secrets are still accepted, up to 30d; 0s ends them now [default: 1d]
    #[arg(long, value_name = "DURATION", value_parser = parse_millis)]
    pub keep_old_secret: Option<u64>,
}

/// The options that `add` and `mod` have in common. No `Debug` is derived, because of the secret.
#[derive(Args)]
pub struct SettingArgs {
    /// The sender, whose preset maps the bodies
    #[arg(long, value_name = "PRESET", value_parser = PRESETS, conflicts_with = "mapping")]
    from: Option<String>,
    /// File with your own mapping, in TOML; '' for none
    #[arg(long, value_name = "FILE")]
    mapping: Option<String>,
    /// How the sender authenticates, overriding the preset or mapping (repeatable): token, token:HEADER, basic,
    /// standard-webhooks, hmac:HEADER or default. After hmac:HEADER can follow ,prefix=TEXT ,encoding=base64 and
    /// ,timestamp=HEADER
    #[arg(long = "auth", value_name = "SCHEME", value_parser = parse_scheme)]
    schemes: Vec<Schemes>,
    /// The secret, instead of a generated one; @FILE reads it from a file
    #[arg(long, value_name = "SECRET")]
    secret: Option<String>,
}

/// The value of one `--auth`; `default` has no scheme.
#[derive(Clone, Debug, PartialEq)]
struct Schemes(Option<InboxAuthentication>);

#[derive(Args, Debug)]
pub struct TryArgs {
    #[command(flatten)]
    pub inbox: NameArgs,
    /// File with the body; - reads standard input
    #[arg(value_name = "FILE")]
    pub file: String,
    /// A header of the request, such as 'X-GitHub-Event: push' (repeatable)
    #[arg(long = "header", short = 'H', value_name = "NAME: VALUE", value_parser = parse_header)]
    pub headers: Vec<(String, String)>,
    /// File with a mapping to use instead of the inbox's
    #[arg(long, value_name = "FILE")]
    pub mapping: Option<String>,
}

#[derive(Args, Debug)]
pub struct DeliveriesArgs {
    #[command(flatten)]
    pub inbox: NameArgs,
    /// List the stored deliveries that could not be mapped instead, the oldest first
    #[arg(long)]
    pub failed: bool,
}

#[derive(Args, Debug)]
pub struct BodyArgs {
    #[command(flatten)]
    pub inbox: NameArgs,
    /// ID of the failed delivery
    #[arg(value_name = "ID")]
    pub id: String,
}

#[derive(Args, Debug)]
pub struct RetryArgs {
    #[command(flatten)]
    pub inbox: NameArgs,
    /// ID of one failed delivery [default: all]
    #[arg(value_name = "ID")]
    pub id: Option<String>,
}

#[derive(Args, Debug)]
pub struct DropArgs {
    #[command(flatten)]
    pub inbox: NameArgs,
    /// ID of the failed delivery
    #[arg(value_name = "ID", required_unless_present = "all")]
    pub id: Option<String>,
    /// Drop all failed deliveries of the inbox
    #[arg(long, conflicts_with = "id")]
    all: bool,
}

#[derive(Args, Debug)]
pub struct PresetArgs {
    /// Name of the preset [default: list them]
    #[arg(value_name = "PRESET", value_parser = PRESETS)]
    pub preset: Option<String>,
    #[command(flatten)]
    pub output: OutputArgs,
}

impl std::fmt::Debug for SettingArgs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SettingArgs").finish_non_exhaustive()
    }
}

impl SettingArgs {
    /// Reads the files that the options name.
    pub fn to_change(&self) -> anyhow::Result<InboxChange> {
        let read_secret = |given: &str| match given.strip_prefix('@') {
            Some(path) => tidings_text::text_file::read_secret(path)
                .with_context(|| format!("cannot read {path}")),
            None => Ok(given.to_owned()),
        };
        let secret = self.secret.as_deref().map(read_secret).transpose()?;
        let schemes = self.schemes.iter().filter_map(|it| it.0.clone());
        Ok(InboxChange {
            from: self.from.clone(),
            mapping: self.mapping.as_deref().map(read_mapping).transpose()?,
            authentication: (!self.schemes.is_empty()).then(|| schemes.collect()),
            secret: secret.map(Secret::new),
            ..InboxChange::default()
        })
    }
}

/// The text of a mapping; empty for an empty path.
pub fn read_mapping(path: &str) -> anyhow::Result<String> {
    if path.is_empty() {
        return Ok(String::new());
    }
    let text = tidings_text::text_file::read_document(path);
    let text = text.with_context(|| format!("cannot read {path}"))?;
    anyhow::ensure!(
        !text.trim().is_empty(),
        "{path} is empty: tidings inbox preset flux prints an example of a mapping"
    );
    Ok(text)
}

fn parse_header(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once(':').ok_or("write 'NAME: VALUE'")?;
    Ok((name.trim().to_ascii_lowercase(), value.trim().to_owned()))
}

fn parse_scheme(text: &str) -> Result<Schemes, &'static str> {
    let mut parts = text.split(',');
    let first = parts.next().unwrap_or_default();
    let (name, header) = first.split_once(':').unwrap_or((first, ""));
    let scheme = match (name, header) {
        ("default", "") => return Ok(Schemes(None)),
        ("token", _) => InboxScheme::Token,
        ("basic", "") => InboxScheme::Basic,
        ("standard-webhooks", "") => InboxScheme::StandardWebhooks,
        ("hmac", "") => return Err("name the header with the signature, such as hmac:X-Signature"),
        ("hmac", _) => InboxScheme::Hmac,
        _ => {
            return Err(
                "write token, token:HEADER, basic, standard-webhooks, hmac:HEADER or default",
            );
        }
    };
    let mut parsed = InboxAuthentication {
        scheme: scheme.into(),
        header: header.to_owned(),
        ..InboxAuthentication::default()
    };
    for option in parts {
        match option
            .split_once('=')
            .filter(|_| scheme == InboxScheme::Hmac)
        {
            Some(("prefix", prefix)) => prefix.clone_into(&mut parsed.prefix),
            Some(("timestamp", header)) => header.clone_into(&mut parsed.timestamp_header),
            Some(("encoding", "hex")) => parsed.encoding = None,
            Some(("encoding", "base64")) => {
                parsed.encoding = Some(SignatureEncoding::Base64.into())
            }
            _ => {
                return Err(
                    "only hmac has options: prefix=TEXT, encoding=hex or base64, and timestamp=HEADER",
                );
            }
        }
    }
    Ok(Schemes(Some(parsed)))
}
