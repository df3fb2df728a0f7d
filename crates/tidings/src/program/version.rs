//! `tidings version`: prints the version of this program.

use std::process::ExitCode;

use serde_json::json;

use crate::terminal::output::{self, OutputArgs};

pub fn run(output: OutputArgs) -> anyhow::Result<ExitCode> {
    let version = env!("CARGO_PKG_VERSION");
    output::print_response(&json!({ "Version": version }), output, |_, _| {
        format!("tidings {version}\n")
    })?;
    Ok(ExitCode::SUCCESS)
}
