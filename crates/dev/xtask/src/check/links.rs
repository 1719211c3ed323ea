//! Checks that links and references to the manual point to pages and headings that exist.

use std::path::Path;

use crate::workspace::root;

/// Reports the relative links of a Markdown page whose file or heading does not exist.
pub(super) fn broken_links(path: &str, text: &str) -> Vec<String> {
    let page = root().join(path);
    let dir = page.parent().unwrap_or(&page);
    link_targets(text)
        .filter(|target| {
            let (file, anchor) = split_anchor(target);
            let linked = if file.is_empty() {
                &page
            } else {
                &dir.join(file)
            };
            !exists(linked, anchor)
        })
        .map(|target| format!("{path}: broken link to `{target}`"))
        .collect()
}

/// Reports the pages of the manual that a message, comment or alert names but that do not exist.
pub(super) fn missing_pages(path: &str, text: &str) -> Vec<String> {
    // Golden files hold the output of earlier releases.
    let mentions = page_mentions(text).filter(|_| !path.starts_with("tests/golden/release-"));
    mentions
        .filter(|mention| {
            let (file, anchor) = split_anchor(mention);
            !exists(&root().join(file), anchor)
        })
        .map(|mention| format!("{path}: `{mention}` does not exist"))
        .collect()
}

pub(crate) fn split_anchor(target: &str) -> (&str, Option<&str>) {
    let split = target.split_once('#');
    split.map_or((target, None), |(file, anchor)| (file, Some(anchor)))
}

fn exists(file: &Path, anchor: Option<&str>) -> bool {
    let Some(anchor) = anchor else {
        return file.exists();
    };
    std::fs::read_to_string(file).is_ok_and(|page| anchors(&page).any(|known| known == anchor))
}

/// Returns the anchors that GitHub derives from the headings of a page.
fn anchors(page: &str) -> impl Iterator<Item = String> {
    let prose = page.split("\n```").step_by(2).flat_map(str::lines);
    prose.filter(|line| line.starts_with('#')).map(|heading| {
        let title = heading.trim_start_matches('#').trim().to_lowercase();
        let kept = |c: &char| c.is_alphanumeric() || "-_".contains(*c);
        title.replace(' ', "-").chars().filter(kept).collect()
    })
}

/// Returns the targets of Markdown links, except URLs.
pub(crate) fn link_targets(text: &str) -> impl Iterator<Item = &str> {
    text.split("](")
        .skip(1)
        .filter_map(|rest| rest.split([')', ' ', '\n']).next())
        .filter(|target| !target.is_empty() && !target.contains(':'))
}

/// Returns the paths of Markdown files under the manual's directory, with their anchors.
fn page_mentions(text: &str) -> impl Iterator<Item = &str> {
    let is_in_path = |c: char| c.is_ascii_alphanumeric() || "/-_.#".contains(c);
    text.match_indices("docs/")
        .filter_map(move |(start, _)| text[start..].split(|c| !is_in_path(c)).next())
        .map(|mention| mention.trim_end_matches('.'))
        .filter(|mention| Path::new(split_anchor(mention).0).extension() == Some("md".as_ref()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn link_targets_exclude_urls() {
        let text = "[a](b.md) [c](https://example.org/x) [d](#e) [f](g/h.md#i)";
        let found: Vec<&str> = link_targets(text).collect();
        assert_eq!(found, ["b.md", "#e", "g/h.md#i"]);
    }

    #[test]
    fn anchors_follow_github_and_skip_code_blocks() {
        let page = "# Back up, restore\n```sh\n# a comment\n```\n## `spec.tls` (on_off)?\n";
        let found: Vec<String> = anchors(page).collect();
        assert_eq!(found, ["back-up-restore", "spectls-on_off"]);
    }

    #[test]
    fn missing_page_or_heading_is_reported() {
        let missing = |target: &str| missing_pages("a.rs", &format!("see docs/{target}.")).len();
        assert_eq!(missing("README.md"), 0);
        assert_eq!(missing("README.md#no-such-heading"), 1);
        assert_eq!(missing("no-such-page.md"), 1);
        assert_eq!(broken_links("README.md", "[a](#no-such-heading)").len(), 1);
    }
}
