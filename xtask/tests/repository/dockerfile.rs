//! Checks of the `Dockerfile` that need no other program. `interop/tests/packages` builds it.

use std::fs;

use anyhow::Result;

use crate::files::root;

#[test]
fn dockerfile_uses_the_rust_version_of_the_workspace() -> Result<()> {
    let dockerfile = fs::read_to_string(root().join("Dockerfile"))?;
    let from = concat!("FROM rust:", env!("CARGO_PKG_RUST_VERSION"), "-");
    assert!(
        dockerfile.lines().any(|line| line.starts_with(from)),
        "the Dockerfile must have a line that begins with `{from}`"
    );
    Ok(())
}
