//! Selects the tests of a suite, and groups them into processes.

use std::collections::BTreeMap;

use anyhow::ensure;

use super::Options;
use super::build::TestBinary;
use super::definition::{Need, Suite};

/// One process of a suite.
pub(super) struct Job<'a> {
    pub(super) name: String,
    /// `None` if the suite is an xtask subcommand.
    pub(super) binary: Option<&'a TestBinary>,
    /// The full names of the tests, or the arguments of the subcommand.
    pub(super) arguments: Vec<String>,
}

/// Returns one job per test binary. A Kubernetes suite has one per module instead, so that its
/// tests can be spread across the clusters.
pub(super) fn jobs<'a>(
    suite: &Suite,
    binaries: &'a [TestBinary],
    options: &Options,
) -> anyhow::Result<Vec<Job<'a>>> {
    let job = |name, binary, arguments| Job {
        name,
        binary,
        arguments,
    };
    let mut selection = suite.form(options).arguments.to_vec();
    if suite.is_command() {
        let arguments = selection.into_iter().map(str::to_owned).collect();
        return Ok(vec![job(suite.name.to_owned(), None, arguments)]);
    }
    selection.extend(suite.filters);
    if !options.tests.is_empty() {
        selection = options.tests.iter().map(String::as_str).collect();
    }
    let mut jobs = Vec::new();
    for binary in binaries.iter().filter(|one| one.suite == suite.name) {
        let tests = binary.list(&selection)?;
        if suite.needs.contains(&Need::Kubernetes) {
            for (module, tests) in modules(&tests, suite.longest) {
                jobs.push(job(
                    format!("{}::{module}", binary.name),
                    Some(binary),
                    tests,
                ));
            }
        } else if !tests.is_empty() {
            jobs.push(job(binary.name.clone(), Some(binary), tests));
        }
    }
    // Otherwise a renamed test would silently leave the short form.
    for filter in selection.iter().filter(|word| !word.starts_with("--")) {
        let mut tests = jobs.iter().flat_map(|job| &job.arguments);
        let has_match = tests.any(|test| test.contains(filter));
        ensure!(has_match, "no test in `{}` matches `{filter}`", suite.name);
    }
    ensure!(!jobs.is_empty(), "`{}` has no tests", suite.name);
    Ok(jobs)
}

/// Groups tests by top-level module, starting with the `longest` ones.
fn modules<'a>(tests: &'a [String], longest: &[&str]) -> Vec<(&'a str, Vec<String>)> {
    let mut modules = BTreeMap::<_, Vec<_>>::new();
    for test in tests {
        let module = test.split_once("::").map_or("", |(module, _)| module);
        modules.entry(module).or_default().push(test.clone());
    }
    let mut modules = Vec::from_iter(modules);
    let rank = |module: &str| longest.iter().position(|name| *name == module);
    modules.sort_by_key(|(module, _)| rank(module).unwrap_or(usize::MAX));
    modules
}

#[cfg(test)]
mod tests {
    use super::super::table::SUITES;
    use super::*;

    #[test]
    fn tests_are_grouped_by_module_with_the_longest_first() {
        let tests = ["a::one", "a::b::two", "b::one", "c::one"].map(str::to_owned);
        let expected = [
            ("c", tests[3..].to_vec()),
            ("a", tests[..2].to_vec()),
            ("b", tests[2..3].to_vec()),
        ];
        assert_eq!(modules(&tests, &["c"]), expected);
    }

    #[test]
    fn every_filter_must_match_a_test() {
        let suite = SUITES.iter().find(|suite| suite.name == "tools").unwrap();
        let binaries = [TestBinary {
            suite: suite.name,
            name: "this".to_owned(),
            path: std::env::current_exe().unwrap(),
            directory: ".".into(),
        }];
        let mut options = Options::default();
        options.tests.push("filter_must_match".to_owned());
        let selected = jobs(suite, &binaries, &options).unwrap();
        let name = "suite::jobs::tests::every_filter_must_match_a_test";
        assert_eq!(selected[0].arguments, [name]);

        options.tests.push("renamed-away".to_owned());
        let error = jobs(suite, &binaries, &options).err().unwrap().to_string();
        assert_eq!(error, "no test in `tools` matches `renamed-away`");
    }
}
