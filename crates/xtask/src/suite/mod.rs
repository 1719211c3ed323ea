//! `test`: builds every test once, runs the suites, and prints what ran, what failed and what could not run.

mod build;
mod counts;
mod definition;
mod lanes;
mod memory;
mod prerequisites;
mod report;
mod run;
mod table;

use std::time::{Duration, Instant};

use anyhow::bail;
use clap::Args;

use crate::cluster::{self, Provider};
use crate::release::Release;
use crate::workspace::in_ci;
use crate::{process, s3};
use definition::{Need, Suite};
use lanes::Lanes;
use report::Outcome;

/// The suite that compiles the tests a second time.
const MUTANTS: &str = "mutants";

/// Which suites, how long, and which seed.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Options {
    /// Suites to run, in their long form. Without a name, the short form of the quick suites.
    pub(crate) suites: Vec<String>,
    /// Run every suite; some need root or Kubernetes.
    #[arg(long, conflicts_with = "suites")]
    pub(crate) all: bool,
    /// Run the short forms, as the gate does.
    #[arg(long)]
    pub(crate) short: bool,
    /// A suite to leave out, because another machine runs it.
    #[arg(long)]
    pub(crate) without: Vec<String>,
    /// Minutes that each search takes, instead of its planned time.
    #[arg(long)]
    pub(crate) minutes: Option<u64>,
    /// Replay exactly this seed in the suites that draw seeds.
    #[arg(long)]
    pub(crate) seed: Option<String>,
    /// What the cluster of the tests is made of, instead of the choice for this machine.
    #[arg(long, value_enum)]
    pub(crate) provider: Option<Provider>,
    /// Clusters that share the tests on Kubernetes. Each takes a core and 2 GiB of memory. Default: 2, or 1 with `kind`.
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=8))]
    pub(crate) clusters: Option<u8>,
}

impl Options {
    /// Whether this is a plain `cargo xtask test`.
    fn is_quick(&self) -> bool {
        self.suites.is_empty() && !self.all
    }

    fn is_short(&self) -> bool {
        self.short || self.is_quick()
    }

    /// The short form of every suite that a plain `cargo xtask test` does not run.
    pub(crate) fn rest_of_gate(&self) -> Self {
        let quick = table::SUITES.iter().filter(|suite| suite.quick);
        let quick = quick.map(|suite| suite.name.to_owned());
        Self {
            all: true,
            short: true,
            without: quick.chain(self.without.iter().cloned()).collect(),
            ..self.clone()
        }
    }
}

/// Runs the chosen suites. Fails if a test failed, or, with `CI=true`, if a suite did not run.
pub(crate) fn test(options: &Options) -> anyhow::Result<()> {
    let began = Instant::now();
    conclude(&run(options)?, began)
}

/// Builds what takes long and only the last suites need, at a low priority. Those suites report what goes wrong.
pub(crate) fn prepare(options: &Options) -> anyhow::Result<()> {
    let suites = table::chosen(options)?;
    let is_wanted = |need| suites.iter().any(|suite| suite.wants(need, options));
    process::yield_to_others(10)?;
    if is_wanted(Need::Kubernetes) {
        cluster::prepare(options.provider);
    }
    if is_wanted(Need::Release(Release::NEWEST)) {
        let _ = Release::NEWEST.server();
    }
    if is_wanted(Need::S3) {
        let _ = s3::server();
    }
    Ok(())
}

/// Runs the chosen suites and returns the result of each.
pub(crate) fn run(options: &Options) -> anyhow::Result<Vec<Outcome>> {
    let suites = table::chosen(options)?;
    let began = Instant::now();
    let tests = build::build(&suites, options)?;
    let mut outcomes = vec![Outcome::step("build", began.elapsed())];
    outcomes.extend(Lanes::new(&suites, &tests, options).run()?);
    Ok(outcomes)
}

/// Prints the table of all suites, and fails if one failed.
pub(crate) fn conclude(outcomes: &[Outcome], began: Instant) -> anyhow::Result<()> {
    report::print(outcomes, began.elapsed());
    let failed = outcomes.iter().filter(|outcome| outcome.failed()).count();
    let skipped = outcomes.iter().filter(|outcome| outcome.skipped()).count();
    if failed > 0 {
        bail!("{failed} suites failed");
    }
    if skipped > 0 && in_ci() {
        bail!("{skipped} suites did not run, which is a failure with CI=true");
    }
    Ok(())
}

/// How long a suite may search for failures: what the command line says, or its planned time.
fn search_time(suite: &Suite, options: &Options) -> Duration {
    let minutes = options
        .minutes
        .map(|minutes| Duration::from_secs(60 * minutes));
    minutes.unwrap_or(suite.form(options).time)
}
