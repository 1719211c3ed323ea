//! The `sim` and `walker` commands, which run a randomised suite for longer or replay a seed.

use clap::Args;

use crate::suite;

/// Options for a randomised suite.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Replay this seed from a failure report (decimal, or hexadecimal with 0x).
    #[arg(long)]
    seed: Option<String>,
    /// Try new seeds for this many minutes.
    #[arg(long, conflicts_with = "seed")]
    minutes: Option<u64>,
}

/// Runs the named suite.
pub(crate) fn run(name: &str, options: &Options) -> anyhow::Result<()> {
    suite::test(&suite::Options {
        suites: vec![name.to_owned()],
        // One seed is not worth an optimised build.
        short: options.seed.is_some(),
        verbose: true,
        minutes: options.minutes,
        seed: options.seed.clone(),
        ..suite::Options::default()
    })
}
