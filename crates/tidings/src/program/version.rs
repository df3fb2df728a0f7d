//! `tidings version`: prints the version of this program.

use serde_json::json;

use crate::terminal::output::OutputArgs;

pub fn run(output: OutputArgs) -> anyhow::Result<()> {
    let version = env!("CARGO_PKG_VERSION");
    output.print(&json!({ "Version": version }), |_| {
        format!("tidings {version}\n")
    })
}
