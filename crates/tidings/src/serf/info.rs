//! `info`: prints the statistics of an agent.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::Args;
use serde::Serialize;

use crate::serf::format::FormatArgs;
use crate::serf::rpc::{FailedAction, RpcArgs};
use crate::serf::text::{Printable, foreign, print_line, texts};

/// The arguments of `info`.
#[derive(Args, Debug)]
pub struct InfoArgs {
    #[command(flatten)]
    pub format: FormatArgs,
    #[command(flatten)]
    pub rpc: RpcArgs,
}

pub async fn run(args: InfoArgs) -> anyhow::Result<ExitCode> {
    let client = args.rpc.connect().await?;
    let sections = client.stats().await;
    let sections = sections.context(FailedAction("querying agent"))?;
    let sections = sections
        .iter()
        .map(|(name, it)| (name.to_string(), texts(it)));
    let facts = Facts(sections.collect());
    print_line(facts.in_format(&args.format.format)?)?;
    Ok(ExitCode::SUCCESS)
}

#[derive(Serialize)]
struct Facts(BTreeMap<String, BTreeMap<String, String>>);

impl Printable for Facts {
    fn text(&self) -> String {
        let mut text = String::new();
        for (section, facts) in &self.0 {
            let _ = writeln!(text, "{}:", foreign(section));
            for (name, fact) in facts {
                let _ = writeln!(text, "\t{} = {}", foreign(name), foreign(fact));
            }
        }
        text
    }
}
