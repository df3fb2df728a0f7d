//! `tidings version`: prints the version of this program, and the commit that it was built from.

use std::sync::LazyLock;

use serde_json::json;

use crate::terminal::output::OutputArgs;

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The commit that `build.rs` has found. Sources that were copied without git's files have none.
pub fn commit() -> Option<&'static str> {
    Some(env!("BUILT_COMMIT")).filter(|commit| !commit.is_empty())
}

/// Such as `1.0.0 (7293a6cb41f0)`. Scripts take the first word as the version.
pub fn with_commit() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| match commit() {
        Some(commit) => format!("{VERSION} ({commit})"),
        None => VERSION.to_owned(),
    });
    &TEXT
}

pub fn run(output: OutputArgs) -> anyhow::Result<()> {
    output.print(&json!({ "Version": VERSION, "Commit": commit() }), |_| {
        format!("tidings {}\n", with_commit())
    })
}
