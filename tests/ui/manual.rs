//! Opens the manual's website in a real browser, which draws the diagrams and runs the search.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use dmq_harness::browser::Browser;
use dmq_harness::checkout;

/// Returns the name and the number of diagrams of each page that has any.
fn diagrams() -> anyhow::Result<Vec<(String, usize)>> {
    let manual = checkout().join("docs");
    let summary = std::fs::read_to_string(manual.join("SUMMARY.md"))?;
    let links = summary.lines().filter_map(|line| line.split_once("]("));
    let mut pages = Vec::new();
    for page in links.filter_map(|(_, target)| target.strip_suffix(".md)")) {
        let text = std::fs::read_to_string(manual.join(format!("{page}.md")))?;
        pages.push((page.to_owned(), text.matches("```mermaid").count()));
    }
    pages.retain(|(_, count)| *count > 0);
    Ok(pages)
}

async fn open(browser: &Browser, site: &Path, page: &str) -> anyhow::Result<()> {
    let url = format!("file://{}/{page}.html", site.display());
    browser.visit(&url).await
}

#[tokio::test]
#[ignore = "needs mdBook and Chromium: cargo xtask test ui"]
async fn site_draws_every_diagram_and_finds_a_page() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let site = dir.path().join("site");
    let xtask = std::env::var_os("DMQ_XTASK_BIN").context("DMQ_XTASK_BIN is not set")?;
    let mut build = Command::new(xtask);
    let built = build.args(["site", "--output"]).arg(&site).output()?;
    ensure!(built.status.success(), "{built:?}");

    let browser = Browser::start().await?;
    let pages = diagrams()?;
    assert!(!pages.is_empty());
    for (page, count) in pages {
        open(&browser, &site, &page).await?;
        // A syntax error is drawn as a picture too, but one without nodes.
        let drawn = browser.wait("pre.mermaid:has(svg .node)", |shown| shown.len() == count);
        drawn.await.context(page)?;
    }

    open(&browser, &site, "index").await?;
    let search = "document.querySelector('#mdbook-search-toggle').click()";
    browser.value(search).await?;
    browser.press("split brain").await?;
    let has_guide = |found: &[String]| found.iter().any(|it| it.contains("Resolve a split brain"));
    browser.wait("#mdbook-searchresults a", has_guide).await
}
