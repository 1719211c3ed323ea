//! Checks that every test named in the tables of safety rules exists.

use std::collections::BTreeSet;

use anyhow::Context as _;

use super::{Verdict, verdict};
use crate::workspace::{root, texts};

const DOCUMENT: &str = "tests/RULES.md";
const SCENARIOS: &str = "crates/raft/testdata";
/// Lists the cases that a macro turns into tests for each database, one per line.
const CONFORMANCE: &str = "crates/store/src/conformance.rs";
/// Suites that the table may cite in place of an individual test.
const SUITES: [&str; 6] = ["walker", "sim", "mutants", "chaos", "crash", "fuzz"];

pub(super) fn check() -> anyhow::Result<Verdict> {
    let text = std::fs::read_to_string(root().join(DOCUMENT)).context(DOCUMENT)?;
    let sources = texts(&["*.rs"])?;
    let cases = std::fs::read_to_string(root().join(CONFORMANCE)).context(CONFORMANCE)?;
    let functions: BTreeSet<&str> = sources
        .iter()
        .flat_map(|(_, text)| tests_in(text))
        .chain(cases.lines().map(str::trim))
        .collect();
    let scenario = |name: &str| root().join(SCENARIOS).join(name).is_file();
    let known = |name: &str| SUITES.contains(&name) || functions.contains(name) || scenario(name);
    let named = named_in(&text);
    if named.is_empty() {
        return Ok(Verdict::Failed(format!("{DOCUMENT} has no rules")));
    }
    let missing = named.into_iter().filter(|(_, name)| !known(name));
    let findings: Vec<String> = missing
        .map(|(rule, name)| format!("{DOCUMENT}: rule \"{rule}\" cites unknown test `{name}`"))
        .collect();
    Ok(verdict(&findings))
}

/// Returns a (rule, test) pair for each test named in the last column of the table.
fn named_in(text: &str) -> Vec<(String, String)> {
    let rows = text.lines().filter_map(|line| {
        let cells: Vec<&str> = line
            .strip_prefix('|')?
            .strip_suffix('|')?
            .split('|')
            .collect();
        Some((
            cells.first()?.trim().to_owned(),
            cells.last()?.trim().to_owned(),
        ))
    });
    let tests = |(rule, cell): (String, String)| {
        let names: Vec<String> = cell
            .split('`')
            .skip(1)
            .step_by(2)
            .map(str::to_owned)
            .collect();
        names.into_iter().map(move |name| (rule.clone(), name))
    };
    rows.flat_map(tests).collect()
}

/// Returns the names of all test functions, including those in `proptest!`. Other attributes may
/// appear between `#[test]` and the function.
fn tests_in(text: &str) -> impl Iterator<Item = &str> {
    let mut marked = false;
    text.lines().filter_map(move |line| {
        let line = line.trim();
        marked |= line == "#[test]" || line.starts_with("#[tokio::test");
        let name = function(line)?;
        std::mem::take(&mut marked).then_some(name)
    })
}

/// Returns the function name if `line` declares a function.
fn function(line: &str) -> Option<&str> {
    let (before, after) = line.split_once("fn ")?;
    let modifier =
        |word: &str| ["pub", "async", "const", "pub(crate)", "pub(super)"].contains(&word);
    let (name, _) = after.split_once(['(', '<'])?;
    before.split_whitespace().all(modifier).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn test_names_are_read_from_the_last_column() {
        let text = "`prose`\n| rule | held by |\n|---|---|\n| a `b` | `one`, `two.txt` |";
        let rule = "a `b`".to_owned();
        let expected = [
            (rule.clone(), "one".to_owned()),
            (rule, "two.txt".to_owned()),
        ];
        assert_eq!(named_in(text), expected);
    }

    #[test]
    fn helper_functions_are_not_counted_as_tests() {
        let text = "fn a() {}\n#[test]\n#[ignore]\nfn b() {\n    #[tokio::test(flavor = 1)]\n    async fn c() {}\nfn d() {}";
        assert_eq!(tests_in(text).collect::<Vec<_>>(), ["b", "c"]);
    }

    #[test]
    fn function_name_is_parsed_from_a_declaration() {
        assert_eq!(
            function("    async fn a_rule_holds() {"),
            Some("a_rule_holds")
        );
        assert_eq!(function("pub(crate) fn of<T>(x: T)"), Some("of"));
        assert_eq!(function("// the fn of(this)"), None);
    }
}
