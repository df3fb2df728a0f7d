//! The output format of the verbs for a pool.

use std::process::ExitCode;

use anyhow::bail;
use clap::Args;
use serde_json::Value;

use crate::serf::text::print_line;

/// The option for the format. Serf's name for it is `--format`; `tidings` lists it as `--output`, like the other verbs.
#[derive(Args, Clone, Debug)]
pub struct FormatArgs {
    /// Output format: text or json
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub format: String,
}

impl FormatArgs {
    /// Whether the format is JSON. Verbs that change something check this first.
    pub fn is_json(&self) -> anyhow::Result<bool> {
        match self.format.as_str() {
            "text" => Ok(false),
            "json" => Ok(true),
            other => bail!("Invalid format: {other}"),
        }
    }
}

/// Prints the result of a successful verb.
pub fn print_result(is_json: bool, value: &Value, text: &str) -> anyhow::Result<ExitCode> {
    match is_json {
        true => print_line(value.to_string())?,
        false => print_line(text)?,
    }
    Ok(ExitCode::SUCCESS)
}
