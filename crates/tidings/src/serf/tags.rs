//! `tags`: changes the tags of an agent.

use std::collections::BTreeMap;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{ArgGroup, Args};
use serde_json::json;
use thiserror::Error;
use tidings_gossip::Name;

use crate::serf::format::{FormatArgs, print_result};
use crate::serf::rpc::{FailedAction, RpcArgs};
use crate::serf::text::texts;

/// The arguments of `tags`.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("change").required(true).multiple(true).args(["set", "delete"]))]
pub struct TagsArgs {
    /// Set this tag of the agent (repeatable)
    #[arg(long, value_name = "KEY=VALUE")]
    pub set: Vec<String>,
    /// Delete this tag of the agent (repeatable)
    #[arg(long, value_name = "KEY")]
    pub delete: Vec<String>,
    #[command(flatten)]
    pub format: FormatArgs,
    #[command(flatten)]
    pub rpc: RpcArgs,
}

pub async fn run(args: TagsArgs) -> anyhow::Result<ExitCode> {
    let is_json = args.format.is_json()?;
    let client = args.rpc.connect().await?;
    let set = parse_tags(&args.set)?;
    let result = json!({ "Set": texts(&set), "Deleted": args.delete });
    let delete = args.delete.into_iter().map(Into::into).collect();
    client
        .change_tags(set, delete)
        .await
        .context(FailedAction("setting tags"))?;
    print_result(is_json, &result, "Successfully updated agent tags")
}

/// A tag without a key or without `=`.
#[derive(Debug, PartialEq, Eq, Error)]
#[error("Error: Invalid tag: '{0}'")]
pub struct InvalidTag(String);

/// Parses tags of the form `key=value`.
pub fn parse_tags(tags: &[String]) -> Result<BTreeMap<Name, Name>, InvalidTag> {
    let parse = |tag: &String| match tag.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.into(), value.into())),
        _ => Err(InvalidTag(tag.clone())),
    };
    tags.iter().map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_are_parsed_as_key_and_value() {
        let tags = ["a=b=c", "d="].map(str::to_owned);
        let parsed = [("a", "b=c"), ("d", "")].map(|(key, value)| (key.into(), value.into()));
        assert_eq!(parse_tags(&tags), Ok(parsed.into()));
        for wrong in ["a", "=b", ""] {
            let error = parse_tags(&[wrong.to_owned()]).unwrap_err();
            assert_eq!(error.to_string(), format!("Error: Invalid tag: '{wrong}'"));
        }
    }
}
