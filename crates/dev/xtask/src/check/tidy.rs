//! Checks repository conventions that no other tool covers: file headers, file length, top-level
//! entries, file names and links in Markdown files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::{Verdict, links, verdict};
use crate::workspace::{files, root, texts};

/// Maximum length of a source file, excluding its tests.
const FILE_LINES_MAX: usize = 400;

/// Allowed top-level entries: the project's own, followed by those that tools require.
const TOP_LEVEL: [&str; 22] = [
    "CHANGELOG.md",
    "Cargo.toml",
    "Dockerfile",
    "README.md",
    "charts",
    "crates",
    "docs",
    "manifests",
    "tests",
    "Cargo.lock",
    "LICENSE",
    "rust-toolchain.toml",
    ".cargo",
    ".ci",
    ".clippy.toml",
    ".config",
    ".deny.toml",
    ".dockerignore",
    ".gitattributes",
    ".github",
    ".gitignore",
    ".rustfmt.toml",
];

/// Markers for deferred work. They are split so that this file passes its own check.
const BANNED: [&str; 3] = [
    concat!("TO", "DO"),
    concat!("FIX", "ME"),
    concat!("XX", "X"),
];

pub(super) fn check() -> anyhow::Result<Verdict> {
    let paths = files(&[])?;
    let mut findings: Vec<String> = paths.iter().filter_map(|it| misplaced(it)).collect();
    findings.extend(case_conflicts(&paths));
    for (path, text) in texts(&[])? {
        findings.extend(banned(&path, &text));
        findings.extend(links::missing_pages(&path, &text));
        match Path::new(&path).extension().and_then(|name| name.to_str()) {
            Some("rs") if !is_generated(&text) => {
                findings.extend(source(&path, &text));
                findings.extend(untested_examples(&path, &text));
            }
            Some("md") => findings.extend(links::broken_links(&path, &text)),
            _ => {}
        }
    }
    Ok(verdict(&findings))
}

fn misplaced(path: &str) -> Option<String> {
    let top = path.split('/').next().unwrap_or(path);
    (!TOP_LEVEL.contains(&top)).then(|| format!("{path}: `{top}` is not allowed at the top level"))
}

/// Reports files and directories that a case-insensitive file system, as on macOS, would merge.
fn case_conflicts(paths: &[String]) -> Vec<String> {
    let entries = paths.iter().flat_map(|path| Path::new(path).ancestors());
    let entries: BTreeSet<&str> = entries.filter_map(Path::to_str).collect();
    let mut seen = BTreeMap::new();
    let conflicts = entries.into_iter().filter_map(|entry| {
        let other = seen.insert(entry.to_lowercase(), entry)?;
        Some(format!("{entry}: differs from {other} only in case"))
    });
    conflicts.collect()
}

fn banned(path: &str, text: &str) -> Vec<String> {
    let lines = text.lines().enumerate();
    lines
        .filter(|(_, line)| {
            line.split(|c: char| !c.is_ascii_alphanumeric())
                .any(|word| BANNED.contains(&word))
        })
        .map(|(at, _)| format!("{path}:{}: resolve or remove this marker", at + 1))
        .collect()
}

/// Whether the first line marks the file as generated.
fn is_generated(text: &str) -> bool {
    text.starts_with("// This file is @generated")
}

fn source(path: &str, text: &str) -> Vec<String> {
    let mut findings = Vec::new();
    if !text.starts_with("//! ") {
        findings.push(format!("{path}: must start with a `//!` comment"));
    }
    let lines = lines_before_tests(text);
    if !is_test(path) && lines > FILE_LINES_MAX {
        findings.push(format!(
            "{path}: {lines} lines excluding tests, but the limit is {FILE_LINES_MAX}"
        ));
    }
    findings
}

/// Reports a doc example in a crate that disables doctests. Crates without examples disable them,
/// because running doctests for every crate takes minutes.
fn untested_examples(path: &str, text: &str) -> Option<String> {
    let (package, _) = path.split_once("/src/")?;
    let manifest = std::fs::read_to_string(root().join(package).join("Cargo.toml")).ok()?;
    (has_example(text) && manifest.contains("doctest = false"))
        .then(|| format!("{path}: has a doc example; remove `doctest = false` from Cargo.toml"))
}

/// Whether a doc comment contains a Rust code block.
fn has_example(text: &str) -> bool {
    let comments = text.lines().filter_map(|line| {
        let line = line.trim_start();
        line.strip_prefix("///")
            .or_else(|| line.strip_prefix("//!"))
    });
    let mut fences = comments.filter_map(|line| line.trim().strip_prefix("```"));
    // Every other fence closes a block.
    std::iter::from_fn(|| {
        let opening = fences.next();
        fences.next();
        opening
    })
    .any(|language| language.is_empty() || language.starts_with("rust"))
}

fn lines_before_tests(text: &str) -> usize {
    text.lines()
        .position(|line| line == "#[cfg(test)]")
        .unwrap_or_else(|| text.lines().count())
}

pub(super) fn is_test(path: &str) -> bool {
    path.ends_with("/tests.rs") || path.starts_with("tests/") || path.contains("/tests/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_file_requires_a_module_comment() {
        assert!(source("crates/a/src/lib.rs", "//! What it is for.\n").is_empty());
        assert_eq!(source("crates/a/src/lib.rs", "use std::fs;\n").len(), 1);
    }

    #[test]
    fn line_limit_excludes_tests() {
        let body = format!("//! A.\n{}#[cfg(test)]\n", "x\n".repeat(FILE_LINES_MAX - 1));
        let long = body.clone() + &"y\n".repeat(500);
        assert!(source("crates/a/src/lib.rs", &long).is_empty());
        let longer = format!("//! A.\nx\n{}", &body[7..]);
        assert_eq!(source("crates/a/src/lib.rs", &longer).len(), 1);
        assert!(source("tests/process/x.rs", &longer).is_empty());
        assert!(source("crates/a/src/b/tests.rs", &longer).is_empty());
        assert_eq!(source("crates/a/src/b_test.rs", &longer).len(), 1);
    }

    #[test]
    fn unknown_top_level_entries_are_reported() {
        assert_eq!(misplaced("crates/raft/src/lib.rs"), None);
        assert!(misplaced("notes.txt").is_some());
        assert!(misplaced("scripts/run.sh").is_some());
    }

    #[test]
    fn names_that_differ_only_in_case_are_reported() {
        let conflicts = |paths: [&str; 2]| case_conflicts(&paths.map(str::to_owned));
        assert!(conflicts(["a/b", "a/c"]).is_empty());
        assert!(conflicts(["a/b", "c/B"]).is_empty());
        for paths in [["a/b", "a/B"], ["a/b/c", "a/B/d"], ["a/b", "a/B/c"]] {
            assert_eq!(conflicts(paths), ["a/b: differs from a/B only in case"]);
        }
    }

    #[test]
    fn banned_markers_match_whole_words_only() {
        let text = format!("fine\n// {}: later\n// {}s\n", BANNED[0], BANNED[0]);
        assert_eq!(
            banned("a.rs", &text),
            ["a.rs:2: resolve or remove this marker"]
        );
    }

    #[test]
    fn only_rust_code_blocks_count_as_examples() {
        let comment = |language| format!("//! ```{language}\n//! a\n//! ```\nfn a() {{}}\n");
        assert!(has_example(&comment("")));
        assert!(has_example(&(comment("text") + &comment("rust,no_run"))));
        assert!(!has_example(&(comment("text") + &comment("text"))));
    }
}
