//! `cargo xtask test` builds and runs the suites, which have every test that `cargo test` leaves
//! out, and prints a summary.

mod build;
mod counts;
mod definition;
mod jobs;
mod lanes;
mod memory;
mod prerequisites;
mod report;
mod run;
mod selection;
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

/// Options for running test suites.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Options {
    /// Suites to run in their long form. Defaults to the short form of the quick suites.
    pub(crate) suites: Vec<String>,
    /// Run only the tests of one suite whose names contain any of these, on the test build.
    #[arg(last = true, conflicts_with_all = ["all", "short"])]
    pub(crate) tests: Vec<String>,
    /// Show the output of passing tests too.
    #[arg(long)]
    pub(crate) verbose: bool,
    /// Run every suite. Some require root or Kubernetes.
    #[arg(long, conflicts_with = "suites")]
    pub(crate) all: bool,
    /// Run the short forms, as CI does.
    #[arg(long)]
    pub(crate) short: bool,
    /// Skip this suite, for example because another CI job runs it.
    #[arg(long)]
    pub(crate) without: Vec<String>,
    /// Run each randomised suite for this many minutes instead of its default time.
    #[arg(long)]
    pub(crate) minutes: Option<u64>,
    /// Replay this seed in the randomised suites.
    #[arg(long)]
    pub(crate) seed: Option<String>,
    /// Kubernetes provider for the test clusters. By default it is chosen to suit this machine.
    #[arg(long, value_enum)]
    pub(crate) provider: Option<Provider>,
    /// The `kind` node image, which selects the Kubernetes version, such as `kindest/node:v1.34.0`.
    #[arg(long, value_name = "IMAGE")]
    pub(crate) node_image: Option<String>,
    /// Number of Kubernetes clusters to spread the tests across. Each needs one core and 2 GiB of
    /// memory. Defaults to 2, or 1 with `kind`, in the short form or for selected tests.
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=8))]
    pub(crate) clusters: Option<u8>,
}

impl Options {
    /// Whether no suites were selected, so that only the quick ones run.
    fn is_quick(&self) -> bool {
        self.suites.is_empty() && !self.all
    }

    fn is_short(&self) -> bool {
        self.short || self.is_quick()
    }

    /// Returns options that select the short form of every suite.
    pub(crate) fn for_ci(&self) -> Self {
        Self {
            all: true,
            short: true,
            ..self.clone()
        }
    }
}

/// Runs the selected suites. Fails if a test fails, or if a suite cannot run and `CI=true`.
pub(crate) fn test(options: &Options) -> anyhow::Result<()> {
    let began = Instant::now();
    conclude(&run(options)?, began)
}

/// Builds the slow prerequisites of later suites ahead of time, at low priority. Build errors are
/// ignored here and reported by the suites themselves.
pub(crate) fn prepare(options: &Options) -> anyhow::Result<()> {
    let suites = selection::chosen(options)?;
    let is_wanted = |need| suites.iter().any(|suite| suite.wants(need, options));
    process::lower_priority(10)?;
    if is_wanted(Need::Kubernetes) {
        cluster::prepare(options.provider);
    }
    if is_wanted(Need::PreviousRelease) {
        let _ = Release::NEWEST.server();
    }
    if is_wanted(Need::S3) {
        let _ = s3::servers();
    }
    Ok(())
}

/// Runs the selected suites and returns their results.
fn run(options: &Options) -> anyhow::Result<Vec<Outcome>> {
    let suites = selection::chosen(options)?;
    let began = Instant::now();
    let profile = selection::profile(&suites, options);
    let mut sharing = suites.clone();
    sharing.retain(|suite| !selection::has_own_build(suite, &suites, options));
    let tests = build::build(&sharing, profile)?;
    let mut options = options.clone();
    for suite in sharing {
        // Reject a wrong filter before any suite runs.
        let jobs = jobs::jobs(suite, &tests, &options)?;
        if !options.tests.is_empty() {
            // The prerequisites depend on the tests' full names.
            options.tests = jobs.into_iter().flat_map(|job| job.arguments).collect();
        }
    }
    let mut outcomes = vec![Outcome::step("build", began.elapsed())];
    outcomes.extend(Lanes::new(&suites, &tests, &options).run()?);
    Ok(outcomes)
}

/// Prints the summary, and fails if any suite failed.
fn conclude(outcomes: &[Outcome], began: Instant) -> anyhow::Result<()> {
    report::print(outcomes, began.elapsed());
    let failed = outcomes.iter().filter(|outcome| outcome.failed()).count();
    let skipped = outcomes.iter().filter(|outcome| outcome.skipped()).count();
    if failed > 0 {
        bail!("{failed} suites failed");
    }
    if skipped > 0 && in_ci() {
        bail!("{skipped} suites did not run, which is not allowed when CI=true");
    }
    Ok(())
}

/// Returns the time budget of a randomised suite: `--minutes` if given, or else its default.
fn search_time(suite: &Suite, options: &Options) -> Duration {
    let minutes = options
        .minutes
        .map(|minutes| Duration::from_secs(60 * minutes));
    minutes.unwrap_or(suite.form(options).time)
}
