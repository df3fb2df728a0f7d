//! Follows every link of the built site.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};

use super::files::{add_from_repository, write};

/// The pages that mdBook has built, by their paths in the site.
type Pages = BTreeMap<PathBuf, String>;

/// Adds the files of the repository that pages link to. Fails if a link or an anchor has no target, or if a page loads
/// anything from another host.
pub fn complete_and_check(repository: &Path, site: &Path) -> Result<()> {
    let mut pages = Pages::new();
    read_pages(site, Path::new(""), &mut pages)?;
    let links = Links {
        repository,
        site,
        pages: &pages,
    };
    let mut problems = Vec::new();
    for (page, html) in &pages {
        // A `<` in text is escaped, so each part begins with a tag.
        let parts = html.split('<').map(|part| {
            links.follow_tag(page, part).unwrap_or_else(|error| {
                problems.push(format!("{}: {error:#}", page.display()));
                part.to_owned()
            })
        });
        write(&site.join(page), parts.collect::<Vec<_>>().join("<"))?;
    }
    ensure!(
        problems.is_empty(),
        "the site has broken links:\n{}",
        problems.join("\n")
    );
    Ok(())
}

fn read_pages(site: &Path, folder: &Path, pages: &mut Pages) -> Result<()> {
    for entry in fs::read_dir(site.join(folder))? {
        let path = folder.join(entry?.file_name());
        if site.join(&path).is_dir() {
            read_pages(site, &path, pages)?;
        } else if path.extension().is_some_and(|it| it == "html") {
            pages.insert(path.clone(), fs::read_to_string(site.join(path))?);
        }
    }
    Ok(())
}

/// Where the targets of links can be.
struct Links<'a> {
    repository: &'a Path,
    site: &'a Path,
    pages: &'a Pages,
}

// === impl Links ===

impl Links<'_> {
    /// Returns a tag and the text after it, with the address at which the site has the tag's target.
    fn follow_tag(&self, page: &Path, part: &str) -> Result<String> {
        let tag = part.split('>').next().unwrap_or_default();
        let attribute = tag.split_once(" href=\"").or(tag.split_once(" src=\""));
        let Some(url) = attribute.and_then(|(_, rest)| rest.split('"').next()) else {
            return Ok(part.to_owned());
        };
        if url.contains("://") || url.starts_with("//") || url.starts_with("mailto:") {
            ensure!(tag.starts_with("a "), "it loads {url} from another host");
            return Ok(part.to_owned());
        }
        let new = self.follow(page, url).with_context(|| url.to_owned())?;
        Ok(part.replacen(&format!("=\"{url}\""), &format!("=\"{new}\""), 1))
    }

    fn follow(&self, page: &Path, url: &str) -> Result<String> {
        let (file, anchor) = url.split_once('#').unwrap_or((url, ""));
        let target = resolve(page, file).context("it leads out of the repository")?;
        if let Some(html) = self.pages.get(&target) {
            let has_anchor = anchor.is_empty() || html.contains(&format!(" id=\"{anchor}\""));
            ensure!(has_anchor, "the page has no such heading");
            return Ok(url.to_owned());
        }
        if self.site.join(&target).is_file() {
            return Ok(url.to_owned());
        }
        if !self.repository.join(&target).exists() {
            // mdBook has changed the `.md` of the link to `.html`.
            let markdown = target.with_extension("md");
            if self.repository.join(&markdown).exists() {
                bail!("add {} to docs/SUMMARY.md", markdown.display());
            }
            bail!("there is no such file");
        }
        let suffix = add_from_repository(self.repository, self.site, &target)?;
        let root = "../".repeat(page.components().count() - 1);
        Ok(format!("{root}{}{suffix}", target.display()))
    }
}

/// The path that a relative address on a page stands for.
fn resolve(page: &Path, address: &str) -> Option<PathBuf> {
    let mut path = page.to_owned();
    if !address.is_empty() {
        path.pop();
    }
    for name in address.split('/') {
        match name {
            "" | "." => {}
            ".." => path.pop().then_some(())?,
            name => path.push(name),
        }
    }
    Some(path)
}

#[cfg(test)]
mod tests {
    use tempfile::TempDir;

    use super::*;

    /// Completes a site with this page, in a repository with a folder `deploy`.
    fn complete(html: &str) -> Result<TempDir> {
        let (repository, site) = (tempfile::tempdir()?, tempfile::tempdir()?);
        write(&repository.path().join("deploy/a.toml"), "a = '<b>'")?;
        write(&repository.path().join("NOTES.md"), "")?;
        write(&site.path().join("docs/page.html"), html)?;
        write(&site.path().join("other.html"), r#"<h1 id="title">"#)?;
        complete_and_check(repository.path(), site.path()).map(|()| site)
    }

    #[test]
    fn linked_files_and_folders_get_pages() {
        let others = r#"<a href="../other.html#title"><a href="https://a.example/"> href="text""#;
        let site = complete(&format!(r#"<a href="../deploy/">{others}"#)).unwrap();
        let read = |file| fs::read_to_string(site.path().join(file)).unwrap();
        assert_eq!(
            read("docs/page.html"),
            format!(r#"<a href="../deploy.source.html">{others}"#)
        );
        assert!(read("deploy.source.html").contains(r#"href="deploy/a.toml.source.html""#));
        assert!(read("deploy/a.toml.source.html").contains("a = '&lt;b>'"));
    }

    #[test]
    fn broken_links_and_foreign_resources_are_errors() {
        for (html, problem) in [
            (r#"<a href="../other.html#tit">"#, "no such heading"),
            (r##"<a href="#title">"##, "no such heading"),
            (r#"<img src="missing.png">"#, "no such file"),
            (
                r#"<a href="../NOTES.html">"#,
                "add NOTES.md to docs/SUMMARY.md",
            ),
            (r#"<a href="../../other.html">"#, "out of the repository"),
            (r#"<script src="https://a.example/a.js">"#, "another host"),
            (
                r#"<link rel="stylesheet" href="//a.example/a.css">"#,
                "another host",
            ),
        ] {
            let error = complete(html).unwrap_err().to_string();
            assert!(error.contains(problem), "{html}: {error}");
        }
    }
}
