//! `cargo xtask mutants` verifies that the tests catch bugs. Each mutant is a patch in
//! `crates/dev/testkit/mutants`. All patches are applied to a copy of the sources, which is compiled
//! once, and `DMQ_MUTANT` selects the active mutant at run time.
//!
//! | module | responsibility |
//! |---|---|
//! | `mutant` | parses the patches and applies them to the sources |
//! | `build` | compiles the tests against the mutated sources |
//! | `test_binary` | runs one test binary with one mutant |
//! | `gate` | runs all mutants, several at a time |
//! | `report` | formats the results for the terminal and the documentation |

mod build;
mod gate;
mod mutant;
mod report;
mod test_binary;

use anyhow::ensure;
use clap::Args;

use crate::generated;
use crate::process::say;
use crate::workspace::{LONG_PROFILE, TEST_PROFILE};
use mutant::Mutant;

/// The generated results page.
const PAGE: &str = "crates/dev/testkit/mutants/RESULTS.md";

/// Options for mutation testing.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Run only this mutant. Can be repeated.
    #[arg(long)]
    only: Vec<String>,
    /// Run only the mutants that this test catches, such as `raft/scenarios`, and compile only
    /// that test.
    #[arg(long, value_name = "TEST", conflicts_with = "write")]
    found_by: Option<String>,
    /// Run every test binary with every mutant, even after the mutant is caught.
    #[arg(long)]
    every: bool,
    /// Regenerate the results page.
    #[arg(long, conflicts_with = "only")]
    write: bool,
}

/// Runs the tests with each mutant, and fails if a designated test misses its mutant.
pub(crate) fn mutants(options: &Options) -> anyhow::Result<()> {
    let (mut mutants, sources) = mutant::load()?;
    if let Some(test) = &options.found_by {
        mutants.retain(|mutant| mutant.finder().0 == test);
        ensure!(!mutants.is_empty(), "no mutant is caught by `{test}`");
    }
    for name in &options.only {
        let is_known = mutants.iter().any(|mutant| mutant.name == *name);
        ensure!(is_known, "unknown mutant `{name}`");
    }
    let wanted = |mutant: &&Mutant| options.only.is_empty() || options.only.contains(&mutant.name);
    let chosen: Vec<&Mutant> = mutants.iter().filter(wanted).collect();
    let profile = match options.found_by.as_deref() {
        // These are quick without optimisation. Other tests would time out.
        Some("raft/scenarios") => TEST_PROFILE,
        _ => LONG_PROFILE,
    };
    let binaries = build::binaries(&mutants, sources, profile)?;
    let outcomes = gate::run(&chosen, &mutants, &binaries, options.every)?;
    if options.write {
        generated::store(PAGE, &report::page(&outcomes))?;
    }
    let bad = outcomes.iter().filter(|outcome| !outcome.is_good()).count();
    say(&format!("{} mutants, {bad} failures", chosen.len()));
    ensure!(
        bad == 0,
        "a mutant was missed, or a test failed without any mutant"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Fails if code that a mutant patches is moved or changed. The error names the mutant.
    #[test]
    fn mutants_apply_cleanly_and_are_documented() {
        let (mutants, _) = mutant::load().unwrap_or_else(|error| panic!("{error:#}"));
        let defined: BTreeSet<&str> = mutants.iter().map(|mutant| &*mutant.name).collect();
        let page = std::fs::read_to_string(crate::workspace::root().join(PAGE)).unwrap();
        let rows = page.lines().filter_map(|line| line.strip_prefix("| `"));
        let listed = rows
            .filter_map(|row| Some(row.split_once('`')?.0))
            .collect();
        assert_eq!(defined, listed, "run `cargo xtask mutants --write`");
        assert!(!page.contains(report::SURVIVOR), "a mutant survived");
    }
}
