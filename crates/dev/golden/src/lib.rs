//! Compares the text that a test generates with a file in the repository.
//!
//! `cargo xtask fix` runs these tests with `DMQ_WRITE` set, which makes them update the files. It
//! finds them by name, so each name must end in `up_to_date`. Data that a release has written must
//! never be regenerated, so its tests do not use this crate.
#![allow(clippy::panic, reason = "a mismatch must fail the test")]

mod commands;

use std::fs;
use std::path::{Path, PathBuf};

pub use self::commands::check_commands;

/// Checks that a file contains exactly `generated`. A relative path starts at the repository's root.
#[track_caller]
pub fn check_file(path: impl AsRef<Path>, generated: &str) {
    if let Some(mismatch) = mismatch(path, generated) {
        panic!("{mismatch}");
    }
}

/// Like [`check_file`], but returns the failure, so that a test can report several.
pub fn mismatch(path: impl AsRef<Path>, generated: &str) -> Option<String> {
    let thread = std::thread::current();
    let test = thread.name().unwrap_or_default();
    // With `--test-threads=1`, a test runs on the main thread.
    assert!(
        test == "main" || test.ends_with("up_to_date"),
        "`cargo xtask fix` would miss {test}, because its name does not end in `up_to_date`"
    );
    let path = root().join(path);
    let stored = fs::read_to_string(&path).unwrap_or_default();
    if stored == generated {
        return None;
    }
    if std::env::var_os("DMQ_WRITE").is_some() {
        let error = fs::write(&path, generated).err()?;
        return Some(format!("failed to write {}: {error}", path.display()));
    }
    Some(format!(
        "{}:{}The file is out of date. If this change is intended, run `cargo xtask fix`",
        path.display(),
        difference(&stored, generated)
    ))
}

/// Checks the text between `<!-- NAME:begin -->` and `<!-- NAME:end -->` on a page.
#[track_caller]
pub fn check_section(page: &str, name: &str, generated: &str) {
    let stored = fs::read_to_string(root().join(page)).unwrap_or_default();
    let Some(text) = with_section(&stored, name, generated) else {
        panic!("{page} has no markers for the section `{name}`");
    };
    check_file(page, &text);
}

fn with_section(page: &str, name: &str, text: &str) -> Option<String> {
    let begin = format!("<!-- {name}:begin -->\n");
    let end = format!("<!-- {name}:end -->");
    let (before, rest) = page.split_once(&begin)?;
    let (_, after) = rest.split_once(&end)?;
    Some([before, &begin, text, &end, after].concat())
}

fn root() -> PathBuf {
    let here = std::env::current_dir().unwrap_or_default();
    let root = here
        .ancestors()
        .find(|dir| dir.join("Cargo.lock").is_file());
    root.unwrap_or(&here).to_path_buf()
}

/// Returns the number of the first line that differs, and a diff without the common lines around it.
fn difference(stored: &str, generated: &str) -> String {
    let old: Vec<&str> = stored.lines().collect();
    let new: Vec<&str> = generated.lines().collect();
    let is_same = |(old, new): &(&&str, &&str)| old == new;
    let head = old.iter().zip(&new).take_while(is_same).count();
    let (old, new) = (&old[head..], &new[head..]);
    let from_the_end = old.iter().rev().zip(new.iter().rev());
    let tail = from_the_end.take_while(is_same).count();
    let mut diff = format!("{}\n", head + 1);
    for (sign, lines) in [("- ", old), ("+ ", new)] {
        for line in &lines[..lines.len() - tail] {
            diff.extend([sign, line, "\n"]);
        }
    }
    diff
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_named_section_is_replaced() {
        let page = "a\n<!-- x:begin -->\nold\n<!-- x:end -->\nb\n";
        let replaced = with_section(page, "x", "new\n");
        assert_eq!(replaced, Some(page.replace("old", "new")));
        assert_eq!(with_section(page, "y", "new\n"), None);
    }

    #[test]
    fn difference_omits_the_common_lines() {
        assert_eq!(difference("a\nb\nc", "a\nx\nc"), "2\n- b\n+ x\n");
        assert_eq!(difference("a\na", "a"), "2\n- a\n");
    }

    #[test]
    fn missing_file_is_not_up_to_date() {
        assert!(mismatch("no-such-directory/file", "text").is_some());
    }
}
