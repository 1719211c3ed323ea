//! Runs the untimed walker on the Raft core, with one thread per CPU core.
//!
//! - `DMQ_TEST_SECONDS` sets the time budget. A minimum number of walks always runs.
//! - `DMQ_TEST_SEED` replays a single walk and shrinks it if it fails.
//! - `DMQ_TEST_TRIES`, which `cargo xtask mutants` sets, runs that many walks on one thread, using
//!   the same seeds on every machine.
#![allow(clippy::print_stdout, reason = "the test prints its statistics")]

use std::time::Duration;

use dmq_testkit::number;
use dmq_testkit::walker::{Budget, Failure, Totals, shrink, walk, walk_on};

/// The minimum number of walks, regardless of the time budget, so that every coverage event has a
/// chance to occur.
const WALKS_MIN: u64 = 4_000;

#[test]
#[ignore = "needs an optimised build: cargo xtask test walker"]
fn raft_invariants_hold_in_random_walks() {
    if let Some(seed) = number("DMQ_TEST_SEED") {
        let coverage = walk(seed).unwrap_or_else(|failure| panic!("{}", describe(&failure)));
        println!("walk {seed}: {coverage:?}");
        return;
    }
    if let Some(tries) = number("DMQ_TEST_TRIES") {
        let broken = |Failure { seed, what }| panic!("walk {seed}: {what}");
        return first_walks(tries).unwrap_or_else(broken);
    }
    let threads = std::thread::available_parallelism().map_or(1, usize::from);
    let time = Duration::from_secs(number("DMQ_TEST_SECONDS").unwrap_or(5));
    let mut totals = Totals::default();
    let mut budget = Budget {
        walks_min: WALKS_MIN,
        time,
    };
    while totals.walks == 0 || (!totals.coverage.never().is_empty() && totals.walks < 200_000) {
        let more = walk_on(threads, 1 + totals.walks, budget);
        totals.add(&more.unwrap_or_else(|failure| panic!("{}", describe(&failure))));
        budget.time = Duration::ZERO;
    }
    println!("{totals}on {threads} threads");
    let never = totals.coverage.never();
    assert!(
        never.is_empty(),
        "events that never occurred in {} walks: {never:#?}",
        totals.walks
    );
}

#[test]
fn walks_are_deterministic() {
    for seed in 0..20 {
        assert_eq!(walk(seed), walk(seed), "seed {seed}");
    }
}

fn first_walks(tries: u64) -> Result<(), Failure> {
    // Silence the panic hook, so that the violation is reported only once.
    std::panic::set_hook(Box::new(|_| {}));
    let done = (1..=tries).try_for_each(|seed| walk(seed).map(drop));
    let _silent = std::panic::take_hook();
    done
}

/// Formats a failure together with the shortest walk that reproduces it.
fn describe(failure: &Failure) -> String {
    // Shrinking causes hundreds of panics, and only the last one is worth reporting.
    std::panic::set_hook(Box::new(|_| {}));
    let shorter = shrink(failure.seed, Duration::from_secs(30));
    let _silent = std::panic::take_hook();
    let shorter = shorter.map_or_else(String::new, |shorter| shorter.to_string());
    format!("{shorter}\n\n{failure}")
}
