//! Writes the files of the site.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

/// Writes a file, and creates its folder if necessary.
pub fn write(file: &Path, content: impl AsRef<[u8]>) -> Result<()> {
    fs::create_dir_all(file.with_file_name(""))?;
    fs::write(file, content).with_context(|| format!("cannot write {}", file.display()))
}

/// Adds a file or a folder of the repository to the site. Returns what a link must append to its path.
///
/// Browsers would download a source file instead of showing it, so a text gets a page. A folder gets a page that links
/// to those of its entries.
pub fn add_from_repository(repository: &Path, site: &Path, path: &Path) -> Result<&'static str> {
    let source = repository.join(path);
    let body = if source.is_dir() {
        list_folder(repository, site, path)?
    } else {
        let bytes =
            fs::read(&source).with_context(|| format!("cannot read {}", source.display()))?;
        match std::str::from_utf8(&bytes) {
            Ok(text) if path.extension().is_none_or(|it| it != "svg") => escape(text),
            _ => return write(&site.join(path), bytes).map(|()| ""),
        }
    };
    let name = escape(&path.to_string_lossy());
    let root = "../".repeat(path.components().count().saturating_sub(1));
    let page = format!(
        r#"<!DOCTYPE html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>{name}</title>
<body style="font-family: sans-serif; margin: 2em">
<a href="{root}index.html">The tidings manual</a>
<h1>{name}</h1>
<pre>{body}</pre>
"#
    );
    write(&site.join(format!("{}{PAGE_SUFFIX}", path.display())), page)?;
    Ok(PAGE_SUFFIX)
}

/// Unlike `.html`, this cannot be the name of a page of the manual: `docs/reference/nomad` may be a folder and a page.
const PAGE_SUFFIX: &str = ".source.html";

/// What tools leave in the folders of a checkout.
const NOT_LISTED: [&str; 4] = ["__pycache__", "build", "node_modules", "target"];

fn list_folder(repository: &Path, site: &Path, folder: &Path) -> Result<String> {
    let entries = fs::read_dir(repository.join(folder))?;
    let names = entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    let mut names = names.collect::<Result<Vec<_>>>()?;
    names.retain(|name| !name.starts_with('.') && !NOT_LISTED.contains(&name.as_str()));
    names.sort();
    let parent = folder.file_name().unwrap_or_default().display();
    let mut lines = String::new();
    for name in names {
        let suffix = add_from_repository(repository, site, &folder.join(&name))?;
        lines += &format!("<a href=\"{parent}/{0}{suffix}\">{0}</a>\n", escape(&name));
    }
    Ok(lines)
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('"', "&quot;")
}
