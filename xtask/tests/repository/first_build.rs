//! The README's test command reuses the build of its first command.

use std::collections::BTreeSet;
use std::process::Command;

use anyhow::{Result, ensure};

use crate::files::root;

/// Each library that cargo compiles for a selection of packages, with its features.
fn libraries(selection: &str) -> Result<BTreeSet<String>> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args("tree --offline --prefix none --format {p}|{f}".split(' '));
    let output = tree
        .args(selection.split(' '))
        .current_dir(root())
        .output()?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "cargo tree failed: {errors}");
    let lines = String::from_utf8(output.stdout)?;
    let library = |line: &str| line.trim_end_matches(" (*)").to_owned();
    Ok(lines.lines().map(library).collect())
}

#[test]
fn tests_enable_no_further_feature_of_a_library_of_the_program() -> Result<()> {
    let of_program = libraries("--package tidings --edges normal,build")?;
    let of_tests = libraries("--workspace --no-default-features --edges normal,build,dev")?;
    ensure!(of_program.len() > 100, "too few libraries: {of_program:?}");
    let rebuilt: Vec<_> = of_program.difference(&of_tests).collect();
    ensure!(
        rebuilt.is_empty(),
        "the tests would compile {rebuilt:?} again: enable their features in the workspace's Cargo.toml"
    );
    Ok(())
}
