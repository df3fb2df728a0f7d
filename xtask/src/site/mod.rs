//! `cargo xtask site`: builds the manual as a web site with mdBook, and checks its links.
//!
//! The site has the layout of the repository, so the same relative links work there and in the Markdown files.

mod files;
mod links;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::tools;
use crate::workspace::Workspace;
use files::write;

const SUMMARY: &str = "docs/SUMMARY.md";
/// Lists the decisions, which the table of contents leaves out.
const DECISIONS: &str = "docs/decisions/README.md";
const ICON: &str = "web/public/icon.svg";
/// Replaces mdBook's copy of the first page, whose relative links would be wrong in the root folder.
const INDEX: &str = r#"<!DOCTYPE html>
<meta charset="utf-8">
<meta http-equiv="refresh" content="0; url=docs/README.html">
<title>tidings</title>
<a href="docs/README.html">The tidings manual</a>
"#;

/// Builds the site, and returns its folder.
pub fn build(workspace: &Workspace) -> Result<PathBuf> {
    let mdbook = tools::mdbook(workspace)?;
    let (book, site) = (workspace.target("site-source"), workspace.target("site"));
    collect_book(workspace.root(), &book)?;
    let mut command = Command::new(mdbook);
    command.arg("build").arg(&book).arg("--dest-dir").arg(&site);
    command.env(
        "MDBOOK_BOOK__TITLE",
        concat!("tidings ", env!("CARGO_PKG_VERSION")),
    );
    let built = command
        .env("MDBOOK_LOG", "warn")
        .output()
        .context("cannot run mdbook")?;
    // It only warns about text that it drops, such as a `<NAME>` outside of backticks.
    let warnings = String::from_utf8_lossy(&built.stderr);
    ensure!(
        built.status.success() && warnings.is_empty(),
        "mdbook has found problems:\n{warnings}"
    );
    write(&site.join("index.html"), INDEX)?;
    links::complete_and_check(workspace.root(), &site)?;
    Ok(site)
}

/// Writes the folder that mdBook reads: its settings, and a copy of each page.
fn collect_book(repository: &Path, book: &Path) -> Result<()> {
    if book.exists() {
        fs::remove_dir_all(book)?;
    }
    let summary = fs::read_to_string(repository.join(SUMMARY))?;
    // Its paths begin in `docs`, and mdBook's begin in the root of the repository.
    let summary = summary.replace("](", "](docs/").replace("](docs/../", "](");
    let decisions = fs::read_to_string(repository.join(DECISIONS))?;
    let summary = with_decisions(&summary, &decisions);
    let summary = format!("{summary}\n---\n\n[Table of contents]({SUMMARY})\n");
    for page in summary
        .split("](")
        .skip(1)
        .filter_map(|it| it.split(')').next())
    {
        let text = fs::read(repository.join(page));
        let text = text.with_context(|| format!("cannot read {page}, which {SUMMARY} lists"))?;
        write(&book.join("src").join(page), text)?;
    }
    write(&book.join("src/SUMMARY.md"), summary)?;
    write(&book.join("book.toml"), include_str!("book.toml"))?;
    write(&book.join("site.css"), include_str!("site.css"))?;
    write(
        &book.join("theme/favicon.svg"),
        fs::read(repository.join(ICON))?,
    )
}

/// Inserts the decisions below the entry of their list, because mdBook builds only the pages of its summary.
///
/// The sidebar folds them away until the reader opens that entry.
fn with_decisions(summary: &str, decisions: &str) -> String {
    let entry = format!("]({DECISIONS})\n");
    let mut entries = entry.clone();
    for line in decisions.lines().filter(|line| line.starts_with("- [")) {
        entries.push_str("  ");
        entries.push_str(&line.replace("](", "](docs/decisions/"));
        entries.push('\n');
    }
    summary.replace(&entry, &entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decisions_are_nested_below_their_list() {
        let summary = "- [Decisions](docs/decisions/README.md)\n- [Next](next.md)\n";
        assert_eq!(
            with_decisions(summary, "# Decisions\n\n- [One](one.md)\n"),
            "- [Decisions](docs/decisions/README.md)\n  - [One](docs/decisions/one.md)\n- [Next](next.md)\n"
        );
    }
}
