//! `cargo xtask ci` runs the checks that every change must pass before it is merged.

use anyhow::ensure;

use crate::suite::{self, Options};

/// Runs the quick suites and the short form of every other suite. They share one run, so that the
/// CPU-bound ones use the time in which the others wait.
pub(crate) fn ci(options: &Options) -> anyhow::Result<()> {
    ensure!(
        options.suites.is_empty() && !options.all,
        "`ci` always runs every suite; use `--without NAME`, or `cargo xtask test NAME`"
    );
    let every = options.for_ci();
    std::thread::scope(|scope| {
        scope.spawn(|| suite::prepare(&every));
        suite::test(&every)
    })
}
