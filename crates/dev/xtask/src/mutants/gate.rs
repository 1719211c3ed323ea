//! Runs each mutant's designated test with and without the mutant. If that test misses the mutant,
//! the other tests are tried, so that the report can suggest one that catches it.

use super::mutant::Mutant;
use super::report;
use super::test_binary::{Finding, TestBinary};
use crate::process::say;
use crate::workers;

/// Two mutants run concurrently.
const WORKERS: [(); 2] = [(); 2];

/// The result of testing one mutant.
pub(super) struct Outcome<'a> {
    /// The mutant, or `None` for the baseline run.
    pub(super) mutant: Option<&'a Mutant>,
    /// The result of each test binary, in the order they ran.
    pub(super) findings: Vec<Finding>,
}

impl Outcome<'_> {
    /// Returns the result of the first test binary that failed.
    pub(super) fn found(&self) -> Option<&Finding> {
        self.findings.iter().find(|finding| finding.found)
    }

    /// Whether the designated test caught the mutant. Other tests do not count, because only
    /// designated tests are verified to pass in the baseline run. The baseline run must have no
    /// failures.
    pub(super) fn is_good(&self) -> bool {
        let is_catch = |finding: &Finding| finding.found && !finding.was_killed;
        match self.mutant {
            Some(_) => self.findings.first().is_some_and(is_catch),
            None => self.found().is_none(),
        }
    }
}

/// Runs the baseline and then each mutant in `chosen`, printing results as they arrive and
/// returning them in order. The baseline covers the designated tests of `all`. If `every` is set,
/// the remaining binaries run even after a mutant is caught.
pub(super) fn run<'a>(
    chosen: &[&'a Mutant],
    all: &[Mutant],
    binaries: &[TestBinary],
    every: bool,
) -> anyhow::Result<Vec<Outcome<'a>>> {
    let with_each = chosen.iter().copied().map(Some);
    let runs: Vec<Option<&Mutant>> = std::iter::once(None).chain(with_each).collect();
    workers::share(&WORKERS, &runs, |(), &mutant| {
        let findings = match mutant {
            Some(mutant) => search(mutant, binaries, every)?,
            None => check(all, binaries)?,
        };
        let outcome = Outcome { mutant, findings };
        say(&report::line(&outcome));
        Ok(outcome)
    })
}

/// Runs test binaries until one catches the mutant, starting with just the designated test.
fn search(mutant: &Mutant, binaries: &[TestBinary], every: bool) -> anyhow::Result<Vec<Finding>> {
    let (finder, test) = mutant.finder();
    let known = binaries.iter().filter(|binary| binary.name == finder);
    let known = known.map(|binary| (binary, test.as_slice()));
    let mut findings: Vec<Finding> = Vec::new();
    for (binary, tests) in known.chain(binaries.iter().map(|binary| (binary, [].as_slice()))) {
        let mut found = findings.iter().filter(|finding| finding.found);
        if found.any(|finding| !every || finding.binary == binary.name) {
            continue;
        }
        findings.push(binary.run(&mutant.name, tests)?);
    }
    Ok(findings)
}

/// Runs the designated tests without any mutant.
fn check(all: &[Mutant], binaries: &[TestBinary]) -> anyhow::Result<Vec<Finding>> {
    let check = |binary: &TestBinary| {
        let finders = all.iter().map(Mutant::finder);
        let tests = finders.filter(|(finder, _)| *finder == binary.name);
        // If a mutant names no specific test, the whole binary must run.
        let tests: Option<Vec<&str>> = tests.map(|(_, test)| test).collect();
        binary.run("", &tests.unwrap_or_default())
    };
    binaries.iter().map(check).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn finding(found: bool) -> Finding {
        Finding {
            binary: String::new(),
            found,
            was_killed: false,
            failures: String::new(),
            message: String::new(),
            elapsed: Duration::ZERO,
        }
    }

    #[test]
    fn timeout_catches_no_mutant_and_fails_the_baseline() {
        for mutant in [Some(&Mutant::default()), None] {
            let findings = vec![Finding {
                was_killed: true,
                ..finding(true)
            }];
            assert!(!Outcome { mutant, findings }.is_good());
        }
    }

    #[test]
    fn mutant_missed_by_its_designated_test_is_a_failure() {
        let mutant = Mutant::default();
        let is_good = |mutant: Option<&Mutant>, found: &[bool]| {
            let findings = found.iter().copied().map(finding).collect();
            Outcome { mutant, findings }.is_good()
        };
        assert!(is_good(Some(&mutant), &[true]));
        assert!(!is_good(Some(&mutant), &[false, true]));
        assert!(!is_good(Some(&mutant), &[false, false]));
        assert!(is_good(None, &[false, false]));
        assert!(!is_good(None, &[false, true]));
    }
}
