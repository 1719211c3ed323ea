//! `test`: builds every test once, runs the suites, and prints what ran, what failed and what could not run.

mod build;
mod counts;
mod means;
mod report;
mod run;
mod table;

use std::time::{Duration, Instant};

use anyhow::{anyhow, bail};
use clap::Args;
use dmq_machine::progress::Steps;

use crate::cluster::{self, Provider};
use crate::process::{self, Shown, say};
use crate::release;
use crate::workspace::in_ci;
use build::TestProgram;
use report::Outcome;
use table::{Need, Suite};

/// The suite that compiles the tests a second time.
const MUTANTS: &str = "mutants";

/// Which suites, how long, and which seed.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct Options {
    /// Suites to run. Without a name, the short run: whether the product works, in minutes.
    pub(crate) suites: Vec<String>,
    /// Every suite, with long searches; some need root or a Kubernetes.
    #[arg(long, conflicts_with = "suites")]
    pub(crate) all: bool,
    /// What `--all` runs beyond the short run.
    #[arg(long, conflicts_with_all = ["suites", "all"])]
    pub(crate) rest: bool,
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
}

impl Options {
    /// Whether this is the short run.
    fn is_short(&self) -> bool {
        self.suites.is_empty() && !self.all && !self.rest
    }
}

/// Runs the chosen suites. Fails if a test failed, or, with `CI=true`, if a suite did not run.
pub(crate) fn test(options: &Options) -> anyhow::Result<()> {
    conclude(&run(options)?)
}

/// Builds what takes long and only the last suites need, at a low priority. Those suites report what goes wrong.
pub(crate) fn prepare(options: &Options) -> anyhow::Result<()> {
    let all = Options {
        all: options.suites.is_empty(),
        ..options.clone()
    };
    let suites = table::chosen(&all)?;
    let is_wanted = |need| suites.iter().any(|suite| suite.wants(need));
    process::yield_to_others(10)?;
    if is_wanted(Need::Kubernetes) {
        cluster::prepare(options.provider);
    }
    if is_wanted(Need::FirstServer) {
        let _ = release::first_server();
    }
    Ok(())
}

/// Runs the chosen suites and returns the result of each.
pub(crate) fn run(options: &Options) -> anyhow::Result<Vec<Outcome>> {
    let suites = table::chosen(options)?;
    let began = Instant::now();
    let tests = build::build(&suites)?;
    let mut outcomes = vec![Outcome::step("build", began.elapsed())];
    let (alone, together): (Vec<_>, Vec<_>) = suites.iter().partition(|suite| suite.runs_alone());
    outcomes.extend(run_together(&together, &tests, options)?);
    outcomes.extend(run_each(&alone, &tests, options, Shown::AtOnce)?);
    Ok(outcomes)
}

/// Runs one suite after the other. Beside them, at the lowest priority, run the suites that only compute.
fn run_together(
    suites: &[&Suite],
    tests: &[TestProgram],
    options: &Options,
) -> anyhow::Result<Vec<Outcome>> {
    let (beside, first): (Vec<_>, Vec<_>) = suites.iter().partition(|suite| suite.fits_beside());
    if first.is_empty() {
        return run_each(&beside, tests, options, Shown::AtOnce);
    }
    std::thread::scope(|scope| {
        let others = scope.spawn(|| {
            process::yield_to_others(19)?;
            run_each(&beside, tests, options, Shown::WhenOver)
        });
        let mut outcomes = run_each(&first, tests, options, Shown::AtOnce)?;
        let others = others.join().map_err(|_| anyhow!("a thread panicked"))?;
        outcomes.extend(others?);
        Ok(outcomes)
    })
}

/// Runs one suite after the other, each with what it needs.
fn run_each(
    suites: &[&Suite],
    tests: &[TestProgram],
    options: &Options,
    shown: Shown,
) -> anyhow::Result<Vec<Outcome>> {
    let mut means = means::Means::new(options.provider);
    let mut outcomes = Vec::new();
    let steps = Steps::new(suites.len());
    for suite in suites {
        steps.begin(&format!("suite {}", suite.name));
        let beside = if shown == Shown::WhenOver {
            " (beside the others, shown when it is over)"
        } else {
            ""
        };
        say(&format!("\n== {}{beside}: {}", suite.name, suite.about));
        let began = Instant::now();
        let outcome = if run::has_tests(suite, tests) {
            match means.provide(suite) {
                Ok(environment) => run::run(suite, tests, &environment, options, shown)?,
                Err(why) => Outcome::not_run(suite.name, format!("{why:#}")),
            }
        } else {
            Outcome::not_run(suite.name, "it has no test yet".to_owned())
        };
        outcomes.push(outcome.after(began.elapsed()));
    }
    Ok(outcomes)
}

/// Prints the table of all suites, and fails if one failed.
pub(crate) fn conclude(outcomes: &[Outcome]) -> anyhow::Result<()> {
    report::print(outcomes);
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
    let share = suite.short.filter(|_| options.is_short());
    minutes.or(share).unwrap_or(suite.share)
}
