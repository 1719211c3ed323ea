//! `mutants`: proof that the tests find bugs. `crates/testkit/mutants` has bugs as changes of the sources. All of them are put into a
//! copy of the sources, which is compiled once, and the variable `DMQ_MUTANT` chooses the one that a process has.
//!
//! | file | has |
//! |---|---|
//! | `mutant` | the bugs, and the sources with them |
//! | `build` | the tests, compiled from these sources |
//! | `program` | one of these tests, run with one bug |
//! | `gate` | the tests and all bugs, several at a time |
//! | `page` | the results for people: lines on a terminal, and docs/mutants.md |

mod build;
mod gate;
mod mutant;
mod page;
mod program;

use anyhow::ensure;
use clap::Args;

use crate::generated;
use crate::process::say;
use mutant::Mutant;

/// The page with the results.
const PAGE: &str = "docs/mutants.md";

/// Which mutants, and which programs.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Only this mutant; may be given more than once.
    #[arg(long)]
    only: Vec<String>,
    /// Only the mutants that this test catches, such as `raft/scenarios`; no other test is compiled.
    #[arg(long, value_name = "TEST", conflicts_with = "write")]
    found_by: Option<String>,
    /// Run every program with every mutant, also after one has found it.
    #[arg(long)]
    every: bool,
    /// Write docs/mutants.md.
    #[arg(long, conflicts_with = "only")]
    write: bool,
}

/// Runs the tests with each mutant, and fails if a test misses a mutant that it is known to find.
pub(crate) fn mutants(options: &Options) -> anyhow::Result<()> {
    let (mut mutants, sources) = mutant::load()?;
    if let Some(test) = &options.found_by {
        mutants.retain(|mutant| mutant.finder().0 == test);
        ensure!(!mutants.is_empty(), "no mutant is found by `{test}`");
    }
    for name in &options.only {
        let is_known = mutants.iter().any(|mutant| mutant.name == *name);
        ensure!(is_known, "no mutant `{name}`");
    }
    let wanted = |mutant: &&Mutant| options.only.is_empty() || options.only.contains(&mutant.name);
    let chosen: Vec<&Mutant> = mutants.iter().filter(wanted).collect();
    let programs = build::programs(&mutants, sources)?;
    let outcomes = gate::run(&chosen, &mutants, &programs, options.every)?;
    if options.write {
        generated::store(PAGE, &page::page(&outcomes))?;
    }
    let bad = outcomes.iter().filter(|outcome| !outcome.is_good()).count();
    say(&format!("{} mutants, {bad} failures", chosen.len()));
    ensure!(bad == 0, "a test misses its mutant, or fails without one");
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Fails when code is moved or changed that a mutant quotes. The error says which.
    #[test]
    fn every_mutant_fits_the_sources_and_is_on_the_page() {
        let (mutants, _) = mutant::load().unwrap_or_else(|error| panic!("{error:#}"));
        let defined: BTreeSet<&str> = mutants.iter().map(|mutant| &*mutant.name).collect();
        let page = std::fs::read_to_string(crate::workspace::root().join(PAGE)).unwrap();
        let rows = page.lines().filter_map(|line| line.strip_prefix("| `"));
        let listed = rows
            .filter_map(|row| Some(row.split_once('`')?.0))
            .collect();
        assert_eq!(defined, listed, "`cargo xtask mutants --write`");
        assert!(!page.contains(page::SURVIVOR), "the page has a survivor");
    }
}
