//! `tidings token`: tokens with limited permissions.

use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tidings_client::Client;

use crate::terminal::output::{self, OutputArgs};
use crate::terminal::printable::printable;
use crate::terminal::table::table;

/// Verbs for tokens.
#[derive(Debug, Subcommand)]
pub enum TokenVerb {
    /// Create a token, and print its secret once
    #[command(
        visible_alias = "add",
        after_help = "\
Examples:
  tidings token create --policy team-a --name ci
  tidings token create --policy team-a --ttl 720h --output json | jq -r .Secret
  tidings token create --policy agent --name n7

Clients send the secret as `Authorization: Bearer …` or, like clients of Nomad, as `X-Nomad-Token`. The
policy management permits everything."
    )]
    Create(CreateArgs),
    /// List all tokens
    #[command(
        visible_alias = "ls",
        after_help = "Examples:\n  tidings token list\n  tidings token list --output json"
    )]
    List(OutputArgs),
    /// Show a token: your own, or the one with this accessor ID
    #[command(
        visible_alias = "get",
        after_help = "Examples:\n  tidings token show\n  tidings token show 01KD7ZQ5T4W2N8RXG0V3M9HJEC"
    )]
    Show(ShowArgs),
    /// Revoke a token; its streams end within a second
    #[command(
        visible_aliases = ["rm", "del", "delete", "remove"],
        after_help = "Examples:\n  tidings token revoke 01KD7ZQ5T4W2N8RXG0V3M9HJEC"
    )]
    Revoke(RevokeArgs),
}

#[derive(Args, Debug)]
pub struct CreateArgs {
    /// Policy whose permissions the token gets; can be repeated
    #[arg(long = "policy", value_name = "NAME", required = true)]
    policies: Vec<String>,
    /// What the token is for
    #[arg(long, value_name = "TEXT", default_value = "")]
    name: String,
    /// Time after which it expires, such as 720h [default: never]
    #[arg(long, value_name = "DURATION")]
    ttl: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Args, Debug)]
pub struct ShowArgs {
    /// Accessor ID of the token
    #[arg(value_name = "ACCESSOR", default_value = "self")]
    accessor: String,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Args, Debug)]
pub struct RevokeArgs {
    /// Accessor ID of the token
    #[arg(value_name = "ACCESSOR")]
    accessor: String,
    #[command(flatten)]
    output: OutputArgs,
}

pub async fn run(verb: TokenVerb, client: Client) -> anyhow::Result<ExitCode> {
    match verb {
        TokenVerb::Create(args) => create(args, &client).await?,
        TokenVerb::List(output) => {
            let tokens = client.tokens().await.context("cannot list the tokens")?;
            output::print_response(&tokens, output, |tokens, _| render_list(tokens))?;
        }
        TokenVerb::Show(ShowArgs { accessor, output }) => {
            let token = client.token(&accessor).await;
            let token = token.with_context(|| format!("cannot show token {accessor}"))?;
            output::print_response(&token, output, |token, _| render(token))?;
        }
        TokenVerb::Revoke(RevokeArgs { accessor, output }) => {
            let revoked = client.revoke_token(&accessor).await;
            let revoked = revoked.with_context(|| format!("cannot revoke token {accessor}"))?;
            output::print_response(&revoked, output, |_, _| {
                format!("revoked token {}\n", printable(&accessor))
            })?;
        }
    }
    Ok(ExitCode::SUCCESS)
}

async fn create(args: CreateArgs, client: &Client) -> anyhow::Result<()> {
    let request = json!({ "Name": args.name, "Policies": args.policies, "Ttl": args.ttl });
    let created = client.create_token(&request).await;
    let created = created.context("cannot create the token")?;
    output::print_warning(&created);
    output::print_response(&created, args.output, |created, _| {
        let secret = printable(text(created, "Secret")).into_owned();
        render(created) + &format!("Secret    {secret}\n")
    })
}

fn text<'a>(value: &'a Value, field: &str) -> &'a str {
    value[field].as_str().unwrap_or_default()
}

fn policies(token: &Value) -> String {
    let names = token["Policies"].as_array().into_iter().flatten();
    let names: Vec<&str> = names.filter_map(Value::as_str).collect();
    printable(&names.join(", ")).into_owned()
}

/// When the token expires, or since when it has.
fn expiry(token: &Value) -> String {
    match (token["Expires"].as_str(), token["Expired"] == true) {
        (None, _) => String::from("never"),
        (Some(time), true) => format!("expired {}", printable(time)),
        (Some(time), false) => printable(time).into_owned(),
    }
}

fn render(token: &Value) -> String {
    let accessor = match text(token, "Accessor") {
        "" => "(the agents' own token)",
        accessor => accessor,
    };
    let policies = match token["Unlimited"] == true {
        true => String::from("everything is permitted"),
        false => policies(token),
    };
    let mut lines = vec![("Accessor", printable(accessor).into_owned())];
    if token["Name"].is_string() {
        lines.push(("Name", printable(text(token, "Name")).into_owned()));
    }
    lines.push(("Policies", policies));
    if token["Created"].is_string() {
        lines.push(("Expires", expiry(token)));
    }
    let line = |(name, value): (&str, String)| format!("{name:<10}{value}").trim_end().to_owned();
    lines.into_iter().map(|it| line(it) + "\n").collect()
}

fn render_list(response: &Value) -> String {
    let tokens = response["Tokens"].as_array().into_iter().flatten();
    let rows: Vec<Vec<String>> = tokens
        .map(|token| {
            vec![
                printable(text(token, "Accessor")).into_owned(),
                printable(text(token, "Name")).into_owned(),
                policies(token),
                expiry(token),
            ]
        })
        .collect();
    match rows.is_empty() {
        true => {
            "There are no tokens. Create one with: tidings token create --policy NAME\n".to_owned()
        }
        false => table(&["ACCESSOR", "NAME", "POLICIES", "EXPIRES"], &rows),
    }
}
