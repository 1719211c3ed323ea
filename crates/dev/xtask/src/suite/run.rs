//! Runs the test binaries of one suite and adds up their results.

use std::process::Command;
use std::time::Duration;

use super::build::TestBinary;
use super::counts::Counts;
use super::definition::Suite;
use super::jobs::Job;
use super::prerequisites::Environment;
use super::report::Outcome;
use super::{Options, search_time};
use crate::process::{self, End, OutputMode, Timeouts};
use crate::workers;

/// The number of lines of an error to include in the summary.
const CAUSE_LINES: usize = 8;

/// Runs a suite's jobs, one at a time per environment.
pub(super) fn run(
    suite: &Suite,
    jobs: &[Job<'_>],
    environments: &[Environment],
    options: &Options,
) -> anyhow::Result<Outcome> {
    let search = search_time(suite, options);
    let shown = if options.verbose || !options.tests.is_empty() {
        OutputMode::Streamed
    } else {
        OutputMode::OnFailure
    };
    let results = workers::share(environments, jobs, |environment, job| {
        let mut command = match job.binary {
            Some(binary) => command(suite, binary, search, options),
            None => xtask_command(suite.name)?,
        };
        command.args(&job.arguments);
        command.envs(environment.iter().map(|(key, value)| (key, value)));
        execute(&job.name, command, suite.timeouts(search), shown)
    })?;
    let (mut total, mut problems) = (Counts::default(), Vec::new());
    for (counts, problem) in results {
        total += counts;
        problems.extend(problem);
    }
    Ok(Outcome::ran(suite.name, total, problems))
}

/// Runs one test binary. Returns its counts and, if it failed, the reason.
fn execute(
    name: &str,
    command: Command,
    timeouts: Timeouts,
    shown: OutputMode,
) -> anyhow::Result<(Counts, Option<String>)> {
    let (mut counts, mut cause) = (None, Vec::new());
    let end = process::stream(name, command, timeouts, shown, &mut |line| {
        record_cause(&mut cause, line);
        if let Some(more) = Counts::of_line(line) {
            *counts.get_or_insert_default() += more;
        }
        let is_skip = line.contains("SKIPPED: ") || line.contains(": not run: ");
        if is_skip && shown == OutputMode::OnFailure {
            process::say(line);
        }
    })?;
    let problem = problem(name, &end, counts).map(|problem| problem + &cause.concat());
    Ok((counts.unwrap_or_default(), problem))
}

/// Collects the start of the first error for the summary, since the output of a long run may be
/// truncated.
fn record_cause(cause: &mut Vec<String>, line: &str) {
    let begins = line.starts_with("Error: ") || line.contains(" panicked at ");
    if (begins || !cause.is_empty()) && cause.len() < CAUSE_LINES {
        cause.push(format!("\n    {line:.400}"));
    }
}

fn problem(name: &str, end: &End, counts: Option<Counts>) -> Option<String> {
    match end {
        End::TimedOut => Some(format!("{name} timed out and was killed")),
        End::Exited(status) if !status.success() => Some(format!("{name}: {status}")),
        End::Exited(_) if counts.is_none() => Some(format!("{name} printed no result")),
        End::Exited(_) => None,
    }
}

fn command(suite: &Suite, binary: &TestBinary, search: Duration, options: &Options) -> Command {
    let mut command = Command::new(&binary.path);
    command
        .current_dir(&binary.directory)
        .env("CARGO_MANIFEST_DIR", &binary.directory)
        // Tests that need more than Cargo are marked `#[ignore]`.
        .args(["--include-ignored", "--exact"])
        .env("DMQ_TEST_EXHAUSTIVE", "1")
        // Errors carry their own context, so only panics need backtraces.
        .env("RUST_LIB_BACKTRACE", "0");
    if let Some(threads) = suite.threads {
        command.arg(format!("--test-threads={threads}"));
    }
    if suite.shows_output {
        command.arg("--nocapture");
    }
    if suite.is_randomised {
        command.env("DMQ_TEST_SECONDS", search.as_secs().max(1).to_string());
        if let Some(seed) = &options.seed {
            command.env("DMQ_TEST_SEED", seed);
        }
    }
    command
}

fn xtask_command(name: &str) -> anyhow::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(name);
    Ok(command)
}
