//! The committed files that are derived from the code.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use anyhow::Result;

use crate::commands::run;
use crate::workspace::Workspace;

/// The file in which a source has its rules, relative to its crate.
const RULES: &str = "src/summary_rules.json";
/// The folder with a link to each source's rules, and the list of these links. Relative to `crates`.
const LINKS: &str = "built-in-rules/src/generated";
/// The path from [`LINKS`] back to `crates`.
const FROM_LINKS: &str = "../../..";

/// Writes the list of the built-in rules, the API's document and reference, and the references of the settings and
/// of the commands.
pub fn write_all(workspace: &Workspace) -> Result<()> {
    link_rules(&workspace.path("crates"))?;
    // With the variable, the tests that compare these files write them instead.
    let types = "test --quiet -p tidings-api-types -p tidings-logs --lib committed_files";
    let mut settings = workspace.cargo_for_tests("test --test agent");
    settings.arg("reference::");
    let mut commands = workspace.cargo_for_tests("test --bin tidings");
    commands.arg("committed_files");
    for mut tests in [workspace.cargo(types.split(' ')), settings, commands] {
        run(tests.env("TIDINGS_WRITE_REFERENCE", "1"))?;
    }
    Ok(())
}

/// Changes nothing if the list is current, because the program would be compiled again.
fn link_rules(crates: &Path) -> Result<()> {
    let (folder, links) = (crates.join(LINKS), find_rules(crates, Path::new(""))?);
    let list = list_of(&links);
    if fs::read_to_string(folder.join("mod.rs")).is_ok_and(|current| current == list) {
        return Ok(());
    }
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    for (name, target) in links {
        symlink(target, folder.join(name))?;
    }
    Ok(fs::write(folder.join("mod.rs"), list)?)
}

/// The name and target of a link for each crate below `group` that has rules.
fn find_rules(crates: &Path, group: &Path) -> Result<BTreeMap<String, PathBuf>> {
    let mut links = BTreeMap::new();
    for entry in fs::read_dir(crates.join(group))? {
        let entry = entry?;
        let (path, relative) = (entry.path(), group.join(entry.file_name()));
        if path.join(RULES).exists() {
            let name = format!("{}.json", relative.display()).replace('/', "-");
            links.insert(name, Path::new(FROM_LINKS).join(relative).join(RULES));
        } else if path.is_dir() && !path.join("Cargo.toml").exists() {
            links.extend(find_rules(crates, &relative)?);
        }
    }
    Ok(links)
}

fn list_of(links: &BTreeMap<String, PathBuf>) -> String {
    let mut list = "\
//! `cargo xtask generate` writes this folder.

/// The text of each file. Two files must not have a rule for the same topic and type.
pub const FILES: &[&str] = &[
    include_str!(\"../tidings.json\"),
"
    .to_owned();
    for name in links.keys() {
        let _ = writeln!(list, "    include_str!({name:?}),");
    }
    list + "];\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_of_every_source_are_built_in() {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates");
        let found = list_of(&find_rules(&crates, Path::new("")).unwrap());
        let listed = fs::read_to_string(crates.join(LINKS).join("mod.rs")).unwrap();
        assert_eq!(listed, found, "run `cargo xtask generate`");
    }

    #[test]
    fn links_follow_added_and_removed_sources() {
        let crates = tempfile::tempdir().unwrap();
        let (source, links) = (
            crates.path().join("shop/follower"),
            crates.path().join(LINKS),
        );
        let read = |name| fs::read_to_string(links.join(name)).unwrap();
        fs::create_dir_all(source.join("src")).unwrap();
        fs::write(source.join(RULES), "{}").unwrap();
        link_rules(crates.path()).unwrap();
        assert_eq!(read("shop-follower.json"), "{}");
        assert!(read("mod.rs").contains("shop-follower.json"));

        fs::remove_dir_all(source).unwrap();
        link_rules(crates.path()).unwrap();
        assert!(!links.join("shop-follower.json").is_symlink());
        assert!(!read("mod.rs").contains("shop"));
    }
}
