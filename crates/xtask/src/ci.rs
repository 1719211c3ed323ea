//! `ci`: everything that must hold before a change lands.

use std::time::Instant;

use crate::suite::{self, Options};

/// Runs what `cargo xtask test` runs, then all other suites, also after a failure.
pub(crate) fn ci(options: &Options) -> anyhow::Result<()> {
    let began = Instant::now();
    std::thread::scope(|scope| {
        scope.spawn(|| suite::prepare(options));
        let mut outcomes = suite::run(options)?;
        if options.suites.is_empty() && !options.all {
            let rest = Options {
                rest: true,
                ..options.clone()
            };
            outcomes.extend(suite::run(&rest)?);
        }
        suite::conclude(&outcomes, began)
    })
}
