//! Runs the test that is known to find a mutant, with the mutant and without it. If it misses the mutant, the others are tried, so that
//! the result names one that finds it.

use super::mutant::Mutant;
use super::page;
use super::program::{Finding, Program};
use crate::process::say;
use crate::workers;

/// Mutants at the same time.
const WORKERS: [(); 2] = [(); 2];

/// The result of one mutant.
pub(super) struct Outcome<'a> {
    /// The mutant, or `None` for the run without one.
    pub(super) mutant: Option<&'a Mutant>,
    /// What the programs said, in the order in which they ran.
    pub(super) findings: Vec<Finding>,
}

impl Outcome<'_> {
    /// What the first program said that failed.
    pub(super) fn found(&self) -> Option<&Finding> {
        self.findings.iter().find(|finding| finding.found)
    }

    /// The first program must find the mutant: only of what is known to find one is it certain that it passes without. If there is no
    /// mutant, nothing may be found.
    pub(super) fn is_good(&self) -> bool {
        match self.mutant {
            Some(_) => self.findings.first().is_some_and(|finding| finding.found),
            None => self.found().is_none(),
        }
    }
}

/// Runs the programs without a mutant and with each of `chosen`. `all` says what they are known to find, and with `every` they go on
/// after a mutant is found. Prints each result at once, and returns them in the order of the mutants.
pub(super) fn run<'a>(
    chosen: &[&'a Mutant],
    all: &[Mutant],
    programs: &[Program],
    every: bool,
) -> anyhow::Result<Vec<Outcome<'a>>> {
    let with_each = chosen.iter().copied().map(Some);
    let runs: Vec<Option<&Mutant>> = std::iter::once(None).chain(with_each).collect();
    workers::share(&WORKERS, &runs, |(), &mutant| {
        let findings = match mutant {
            Some(mutant) => search(mutant, programs, every)?,
            None => check(all, programs)?,
        };
        let outcome = Outcome { mutant, findings };
        say(&page::line(&outcome));
        Ok(outcome)
    })
}

/// Runs the programs with a mutant until one finds it. The one that is known to find it goes first, with the named test alone.
fn search(mutant: &Mutant, programs: &[Program], every: bool) -> anyhow::Result<Vec<Finding>> {
    let (finder, test) = mutant.finder();
    let known = programs.iter().filter(|program| program.name == finder);
    let known = known.map(|program| (program, test.as_slice()));
    let mut findings: Vec<Finding> = Vec::new();
    for (program, tests) in known.chain(programs.iter().map(|program| (program, [].as_slice()))) {
        let mut found = findings.iter().filter(|finding| finding.found);
        if found.any(|finding| !every || finding.program == program.name) {
            continue;
        }
        findings.push(program.run(&mutant.name, tests)?);
    }
    Ok(findings)
}

/// Runs what finds mutants without one.
fn check(all: &[Mutant], programs: &[Program]) -> anyhow::Result<Vec<Finding>> {
    let check = |program: &Program| {
        let finders = all.iter().map(Mutant::finder);
        let tests = finders.filter(|(finder, _)| *finder == program.name);
        // Without a name, the whole program is known to find a mutant.
        let tests: Option<Vec<&str>> = tests.map(|(_, test)| test).collect();
        program.run("", &tests.unwrap_or_default())
    };
    programs.iter().map(check).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_mutant_that_its_own_test_misses_is_a_failure() {
        let finding = |found: &bool| Finding {
            program: String::new(),
            found: *found,
            after: String::new(),
            words: String::new(),
            elapsed: Duration::ZERO,
        };
        let mutant = Mutant::default();
        let is_good = |mutant: Option<&Mutant>, found: &[bool]| {
            let findings = found.iter().map(finding).collect();
            Outcome { mutant, findings }.is_good()
        };
        assert!(is_good(Some(&mutant), &[true]));
        assert!(!is_good(Some(&mutant), &[false, true]));
        assert!(!is_good(Some(&mutant), &[false, false]));
        assert!(is_good(None, &[false, false]));
        assert!(!is_good(None, &[false, true]));
    }
}
