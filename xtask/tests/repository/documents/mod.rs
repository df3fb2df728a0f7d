//! Checks of the documentation: tests of the guarantees, links, limits, quoted messages, and the reasons for dependencies.

mod limits;
mod messages;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

use crate::files::{find_files, is_rust, root};

/// Folders that contain tests.
const TEST_FOLDERS: [&str; 4] = ["crates", "interop", "sim", "xtask"];
/// Folders that contain a `Cargo.toml`.
const MANIFEST_FOLDERS: [&str; 6] = ["bench", "crates", "fuzz", "interop", "sim", "xtask"];

/// Names of all functions with a test attribute.
fn test_names() -> Result<BTreeSet<String>> {
    let mut files = Vec::new();
    for folder in TEST_FOLDERS {
        find_files(&root().join(folder), &is_rust, &mut files)?;
    }
    let mut names = BTreeSet::new();
    for file in files {
        let text = fs::read_to_string(&file)?;
        let mut marked = false;
        for line in text.lines().map(str::trim_start) {
            if line.starts_with("#[test") || line.starts_with("#[tokio::test") {
                marked = true;
            } else if marked && let Some(after) = line.split("fn ").nth(1) {
                names.extend(after.split(['(', '<']).next().map(str::to_owned));
                marked = false;
            }
        }
    }
    Ok(names)
}

/// The guarantees at the beginning of a test's name: `g1` and `g2` of `g1_g2_leader_is_replaced`.
fn guarantees_of(test: &str) -> impl Iterator<Item = &str> {
    test.split('_').take_while(|word| {
        word.strip_prefix('g')
            .is_some_and(|number| number.parse::<u8>().is_ok())
    })
}

#[test]
fn documented_and_tested_guarantees_are_the_same() -> Result<()> {
    let page = fs::read_to_string(root().join("docs/concepts/guarantees.md"))?;
    let anchors = anchors(&page);
    let first_words = anchors.iter().filter_map(|anchor| anchor.split('-').next());
    let documented: BTreeSet<_> = first_words.flat_map(guarantees_of).collect();
    ensure!(documented.len() >= 9, "too few guarantees: {documented:?}");
    let names = test_names()?;
    let tested: BTreeSet<_> = names.iter().flat_map(|name| guarantees_of(name)).collect();
    assert_eq!(documented, tested);
    Ok(())
}

/// The anchors of a page's headings, as GitHub derives them.
fn anchors(page: &str) -> BTreeSet<String> {
    let outside_of_code = page.split("```").step_by(2).flat_map(str::lines);
    outside_of_code
        .filter(|line| line.starts_with('#'))
        .map(|line| {
            let mut heading = line.trim_start_matches('#').trim().to_lowercase();
            heading.retain(|c| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_'));
            heading.replace(' ', "-")
        })
        .collect()
}

fn is_markdown(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "md")
}

#[test]
fn relative_links_in_documents_have_a_target() -> Result<()> {
    let mut documents = Vec::new();
    for entry in fs::read_dir(root())? {
        documents.push(entry?.path());
    }
    documents.retain(|path| is_markdown(path));
    find_files(&root().join("docs"), &is_markdown, &mut documents)?;
    ensure!(documents.len() > 10, "too few documents: {documents:?}");
    for path in documents {
        let document = path.display();
        let folder = path.parent().context("a document has no folder")?;
        let text = fs::read_to_string(&path).with_context(|| format!("cannot read {document}"))?;
        for target in text
            .split("](")
            .skip(1)
            .filter_map(|rest| rest.split(')').next())
        {
            if target.contains("://") {
                continue;
            }
            let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
            let file = match file {
                "" => path.clone(),
                file => folder.join(file),
            };
            assert!(
                file.exists(),
                "{document} links to {target}, which does not exist"
            );
            assert!(
                anchor.is_empty() || anchors(&fs::read_to_string(file)?).contains(anchor),
                "{document} links to {target}, but there is no such heading"
            );
        }
    }
    Ok(())
}

/// The decisions are not for users, so they have a list of their own.
#[test]
fn table_of_contents_or_list_of_decisions_has_every_page_once() -> Result<()> {
    let docs = root().join("docs");
    let decisions = docs.join("decisions");
    let mut pages = Vec::new();
    find_files(&docs, &is_markdown, &mut pages)?;
    for page in pages.iter().filter(|page| !page.ends_with("SUMMARY.md")) {
        let (folder, list) = if page.starts_with(&decisions) && !page.ends_with("README.md") {
            (&decisions, decisions.join("README.md"))
        } else {
            (&docs, docs.join("SUMMARY.md"))
        };
        let page = page.strip_prefix(folder)?.display();
        let text = fs::read_to_string(&list)?;
        let links = text.matches(&format!("]({page})")).count();
        assert_eq!(links, 1, "{} must list {page} once", list.display());
    }
    Ok(())
}

/// A crate from a registry that a `Cargo.toml` names.
#[derive(Debug, PartialEq)]
struct Dependency<'a> {
    name: &'a str,
    /// Whether the line has the crate's version, and a comment above it.
    is_explained: bool,
}

/// The dependencies in a `Cargo.toml`, except crates of this repository.
fn dependencies(manifest: &str) -> Vec<Dependency<'_>> {
    let mut found = Vec::new();
    let mut within = false;
    let mut previous = "";
    for line in manifest.lines() {
        if let Some(table) = line.strip_prefix('[') {
            within = table.trim_end_matches(']').ends_with("dependencies");
        } else if within
            && let Some((name, rest)) = line.split_once(['=', '.', ' '])
            && !name.is_empty()
            && !name.starts_with(['#', '}', ']'])
            && !name.starts_with("tidings-")
            && name != "xtask"
        {
            let is_explained = previous.starts_with('#') && !rest.contains("workspace");
            found.push(Dependency { name, is_explained });
        }
        previous = line;
    }
    found
}

#[test]
fn only_a_comment_above_a_version_explains_a_dependency() {
    let manifest = "[dependencies]\n# Why.\na = \"1\"\nb = \"1\"\n# How.\nc.workspace = true\n";
    let expected = [("a", true), ("b", false), ("c", false)];
    let expected = expected.map(|(name, is_explained)| Dependency { name, is_explained });
    assert_eq!(dependencies(manifest), expected);
}

#[test]
fn every_direct_dependency_has_a_reason() -> Result<()> {
    let mut manifests = vec![root().join("Cargo.toml")];
    for folder in MANIFEST_FOLDERS {
        find_files(
            &root().join(folder),
            &|path| path.ends_with("Cargo.toml"),
            &mut manifests,
        )?;
    }
    ensure!(manifests.len() > 30, "too few manifests: {manifests:?}");
    let texts = manifests.iter().map(fs::read_to_string);
    let texts = texts.collect::<Result<Vec<_>, _>>()?;
    let all: Vec<_> = texts.iter().flat_map(|text| dependencies(text)).collect();
    let mut unexplained: BTreeSet<_> = all.iter().map(|dependency| dependency.name).collect();
    for dependency in all.iter().filter(|dependency| dependency.is_explained) {
        unexplained.remove(dependency.name);
    }
    assert!(
        unexplained.is_empty(),
        "write the reason for each of {unexplained:?} in a comment above its version in Cargo.toml"
    );
    Ok(())
}
