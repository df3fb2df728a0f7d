//! Checks that the product still has the messages that the page about troubleshooting quotes.

use std::fs;
use std::path::Path;

use anyhow::{Result, ensure};

use crate::files::{find_files, root};

const PAGE: &str = "docs/operating/troubleshooting.md";

/// The quoted text of each heading and of each table row that begins with one.
fn quoted_messages(page: &str) -> impl Iterator<Item = &str> {
    page.lines().filter_map(|line| {
        let quoted = line.strip_prefix("### `").or(line.strip_prefix("| `"))?;
        quoted.split('`').next()
    })
}

/// Whether a line of source has all parts of a message in order. `…` stands for a value between two parts.
fn has_message(line: &str, message: &str) -> bool {
    let mut parts = message.split('…');
    let rest = parts.try_fold(line, |rest, part| Some(rest.split_once(part)?.1));
    rest.is_some()
}

/// The lines of the program and of the web page that can contain a message, without tests and comments.
fn product_lines() -> Result<Vec<String>> {
    let root = root();
    let is_product = |path: &Path| {
        let name = path.strip_prefix(&root).unwrap_or(path).to_string_lossy();
        !name.contains("test") && [".rs", ".ts", ".tsx"].iter().any(|it| name.ends_with(it))
    };
    let mut files = Vec::new();
    for folder in ["crates", "web/src"] {
        find_files(&root.join(folder), &is_product, &mut files)?;
    }
    let mut lines = Vec::new();
    for file in files {
        let source = fs::read_to_string(&file)?;
        let is_markup = file.extension().is_some_and(|it| it == "tsx");
        let mut joined = String::new();
        for line in source.lines().take_while(|line| *line != "mod tests {") {
            joined.push_str(line.trim_start());
            // A string of Rust continues after a backslash.
            if joined.ends_with('\\') {
                joined.pop();
            } else if !joined.starts_with("//") && (is_markup || joined.contains('"')) {
                lines.push(std::mem::take(&mut joined));
            } else {
                joined.clear();
            }
        }
    }
    Ok(lines)
}

#[test]
fn parts_of_a_message_must_occur_in_order() {
    let line = r#"#[error("the file {path} is in use by {holder}")]"#;
    assert!(has_message(line, "the file … is in use by"));
    assert!(!has_message(line, "is in use by … the file"));
    assert!(!has_message(line, "the file … is used by"));
}

#[test]
fn messages_in_troubleshooting_occur_in_the_source() -> Result<()> {
    let page = fs::read_to_string(root().join(PAGE))?;
    let mut missing: Vec<_> = quoted_messages(&page).collect();
    ensure!(missing.len() > 50, "too few messages: {missing:?}");
    let lines = product_lines()?;
    missing.retain(|message| !lines.iter().any(|line| has_message(line, message)));
    assert!(
        missing.is_empty(),
        "{PAGE} quotes messages that the source does not have: {missing:#?}"
    );
    Ok(())
}
