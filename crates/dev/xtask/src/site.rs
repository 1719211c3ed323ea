//! `cargo xtask site` builds the manual as a searchable website, with mdBook.
//!
//! The pages are written for GitHub. mdBook gets a copy, in which links that leave the manual point
//! to the repository.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use dmq_testenv::tools;

use crate::process::{self, say};
use crate::workspace::{files, metadata, root};
use crate::{apt, check};

const MANUAL: &str = "docs";
/// mdBook's configuration, which belongs beside the manual's directory.
const CONFIGURATION: &str = "docs/site/";
const SUMMARY: &str = "docs/SUMMARY.md";
const SOURCES: &str = concat!(env!("CARGO_PKG_REPOSITORY"), "/blob/main/");

/// Builds the site in `output`, or else in the target directory.
pub(crate) fn site(output: Option<PathBuf>) -> anyhow::Result<()> {
    let output = match output {
        Some(output) => {
            // mdBook deletes whatever it finds there.
            ensure!(!output.exists(), "{} already exists", output.display());
            std::path::absolute(output)?
        }
        None => metadata()?.target_directory.join("site").into(),
    };
    let findings = build(&output)?;
    ensure!(findings.is_empty(), "{}", findings.join("\n"));
    say(&format!("open {}", output.join("index.html").display()));
    Ok(())
}

/// Builds the site, and returns what is wrong with it.
fn build(output: &Path) -> anyhow::Result<Vec<String>> {
    let (mdbook, mermaid) = (tools::mdbook()?, tools::mdbook_mermaid()?);
    let book = tempfile::tempdir()?;
    let pages = stage(book.path())?;
    let mut install = Command::new(&mermaid);
    install.arg("install").arg(book.path());
    process::output(install)?;

    let plugins = mermaid.parent().map(Path::to_path_buf);
    let path = std::env::join_paths(plugins.into_iter().chain(apt::search_path()))?;
    let mut command = Command::new(mdbook);
    command.arg("build").arg(book.path());
    command.arg("--dest-dir").arg(output);
    command.env("PATH", path).env("MDBOOK_LOG", "warn");
    let built = command.output().context("failed to start mdbook")?;
    let log = String::from_utf8_lossy(&built.stderr);
    ensure!(built.status.success(), "mdbook failed: {log}");

    // mdBook only warns about text that it drops, such as a placeholder that looks like HTML.
    let warnings = log.lines().filter(|line| line.contains("WARN"));
    let mut findings: Vec<String> = warnings.map(str::to_owned).collect();
    for (page, text) in &pages {
        findings.extend(defects(output, page, text));
    }
    Ok(findings)
}

/// Copies the manual and the configuration to `book`, and returns the pages as mdBook reads them.
fn stage(book: &Path) -> anyhow::Result<BTreeMap<String, String>> {
    let mut pages = BTreeMap::new();
    for file in files(&[MANUAL])? {
        let Ok(mut contents) = fs::read(root().join(&file)) else {
            // Git still lists a file that was deleted.
            continue;
        };
        if Path::new(&file).extension() == Some("md".as_ref()) && file != SUMMARY {
            let text = with_repository_links(&file, &String::from_utf8(contents)?);
            contents = text.clone().into_bytes();
            pages.insert(file.clone(), text);
        }
        let copy = book.join(file.strip_prefix(CONFIGURATION).unwrap_or(&file));
        fs::create_dir_all(copy.parent().unwrap_or(book))?;
        fs::write(copy, contents)?;
    }
    Ok(pages)
}

/// Rewrites the links that go up to the root of the repository.
fn with_repository_links(page: &str, text: &str) -> String {
    let to_root = "../".repeat(page.matches('/').count());
    text.replace(&format!("]({to_root}"), &format!("]({SOURCES}"))
}

/// Reports a page that the site lacks, and links that work on GitHub but not on the site. The two
/// derive their anchors differently.
fn defects(site: &Path, page: &str, text: &str) -> Vec<String> {
    let name = page.strip_prefix("docs/").unwrap_or(page);
    let html = site.join(name.replace("README.md", "index.md"));
    let html = html.with_extension("html");
    if !html.is_file() {
        return vec![format!("{page}: missing from {SUMMARY}")];
    }
    let exists = |target: &str| {
        let (file, anchor) = check::split_anchor(target);
        let linked = match file {
            "" => html.clone(),
            file => html.with_file_name(file.replace(".md", ".html")),
        };
        anchor.map_or(linked.is_file(), |anchor| {
            let id = format!("id=\"{anchor}\"");
            fs::read_to_string(&linked).is_ok_and(|html| html.contains(&id))
        })
    };
    let broken = check::link_targets(text).filter(|target| !exists(target));
    broken
        .map(|target| format!("{page}: the link to `{target}` is broken on the site"))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_links_that_leave_the_manual_point_to_the_repository() {
        let text = "[a](../quickstart.md) [b](../../tests/README.md#c)";
        assert_eq!(
            with_repository_links("docs/guides/install.md", text),
            format!("[a](../quickstart.md) [b]({SOURCES}tests/README.md#c)")
        );
        assert_eq!(
            with_repository_links("docs/quickstart.md", "[a](../LICENSE)"),
            format!("[a]({SOURCES}LICENSE)")
        );
    }

    #[test]
    fn unlisted_page_and_broken_links_are_reported() {
        let site = tempfile::tempdir().unwrap();
        fs::write(site.path().join("index.html"), r#"<h1 id="top">"#).unwrap();
        fs::write(site.path().join("quickstart.html"), r#"<h2 id="run">"#).unwrap();
        let index = |text| defects(site.path(), "docs/README.md", text).len();
        assert_eq!(index("[a](#top) [b](quickstart.md#run)"), 0);
        assert_eq!(index("[a](#run) [b](quickstart.md#top)"), 2);
        // mdBook renames this page, but not the links to it.
        assert_eq!(index("[a](README.md)"), 1);
        assert_eq!(
            defects(site.path(), "docs/guides/install.md", ""),
            ["docs/guides/install.md: missing from docs/SUMMARY.md"]
        );
    }
}
