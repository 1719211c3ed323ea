//! Runs the test binaries of one suite and adds up their results.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::{Duration, Instant};

use super::build::TestBinary;
use super::counts::Counts;
use super::definition::{Need, Suite};
use super::prerequisites::Environment;
use super::report::Outcome;
use super::{Options, search_time};
use crate::process::{self, End, OutputMode};
use crate::workers;
use crate::workspace::{TEST_PROFILE, cargo, without_tools};

/// The doctest suite, which is run through `cargo test`.
const DOC: &str = "doc";
/// Suites that are xtask subcommands.
const COMMANDS: [&str; 2] = ["lint", super::MUTANTS];

/// The number of lines of an error to include in the summary.
const CAUSE_LINES: usize = 8;

/// One process of a suite.
struct Job<'a> {
    name: String,
    /// `None` if the suite is a command instead of test binaries.
    binary: Option<&'a TestBinary>,
    arguments: Vec<String>,
}

/// Runs a suite, with one process at a time per environment. Processes that are still running at
/// the suite's deadline are killed.
pub(super) fn run(
    suite: &Suite,
    binaries: &[TestBinary],
    environments: &[Environment],
    options: &Options,
    shown: OutputMode,
) -> anyhow::Result<Outcome> {
    let jobs = jobs(suite, binaries, options)?;
    if jobs.is_empty() {
        return Ok(Outcome::not_run(suite.name, "it has no tests".to_owned()));
    }
    let search = search_time(suite, options);
    let share = search / u32::try_from(jobs.len())?;
    let deadline = Instant::now() + suite.hung_after(search);
    let results = workers::share(environments, &jobs, |environment, job| {
        let mut command = match job.binary {
            Some(binary) => command(suite, binary, share, options),
            None if suite.name == DOC => doc_tests(),
            None => xtask_command(suite.name)?,
        };
        command.args(&job.arguments);
        command.envs(environment.iter().map(|(key, value)| (key, value)));
        execute(&job.name, command, deadline, shown)
    })?;
    let (mut total, mut problems) = (Counts::default(), Vec::new());
    for (counts, problem) in results {
        total += counts;
        problems.extend(problem);
    }
    if total.ran() == 0 && problems.is_empty() && !suite.form(options).arguments.is_empty() {
        problems.push("the short form's filter matches no tests".to_owned());
    }
    Ok(Outcome::ran(suite.name, total, problems))
}

/// Returns one job per test binary. A Kubernetes suite has one per module instead, so that its
/// tests can be spread across the clusters.
fn jobs<'a>(
    suite: &Suite,
    binaries: &'a [TestBinary],
    options: &Options,
) -> anyhow::Result<Vec<Job<'a>>> {
    let form = suite.form(options).arguments;
    let job = |name, binary, arguments: &[&str]| Job {
        name,
        binary,
        arguments: arguments.iter().map(|&word| word.to_owned()).collect(),
    };
    if suite.name == DOC || COMMANDS.contains(&suite.name) {
        return Ok(vec![job(suite.name.to_owned(), None, form)]);
    }
    let mut jobs = Vec::new();
    for binary in binaries.iter().filter(|one| one.suite == suite.name) {
        let name = format!("{}/{}", binary.package, binary.target);
        if !suite.wants(Need::Kubernetes, options) {
            jobs.push(job(name, Some(binary), form));
            continue;
        }
        let mut list = Command::new(&binary.path);
        list.args(["--list", "--include-ignored"]).args(form);
        for (module, mut tests) in modules(&process::output(list)?, suite.longest) {
            tests.push("--exact");
            jobs.push(job(format!("{name}::{module}"), Some(binary), &tests));
        }
    }
    Ok(jobs)
}

/// Groups the tests that `--list` printed by top-level module, starting with the `longest` ones.
fn modules<'a>(list: &'a str, longest: &[&str]) -> Vec<(&'a str, Vec<&'a str>)> {
    let mut modules = BTreeMap::<_, Vec<_>>::new();
    for test in list.lines().filter_map(|line| line.strip_suffix(": test")) {
        let module = test.split_once("::").map_or("", |(module, _)| module);
        modules.entry(module).or_default().push(test);
    }
    let mut modules = Vec::from_iter(modules);
    let rank = |module: &str| longest.iter().position(|name| *name == module);
    modules.sort_by_key(|(module, _)| rank(module).unwrap_or(usize::MAX));
    modules
}

/// Runs one test binary. Returns its counts and, if it failed, the reason.
fn execute(
    name: &str,
    command: Command,
    deadline: Instant,
    shown: OutputMode,
) -> anyhow::Result<(Counts, Option<String>)> {
    let (mut counts, mut cause) = (None, Vec::new());
    let left = deadline.saturating_duration_since(Instant::now());
    let end = process::stream(command, Some(left), shown, &mut |line| {
        record_cause(&mut cause, line);
        if let Some(more) = Counts::of_line(line) {
            *counts.get_or_insert_default() += more;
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

fn command(suite: &Suite, binary: &TestBinary, share: Duration, options: &Options) -> Command {
    let mut command = Command::new(&binary.path);
    command
        .current_dir(&binary.directory)
        .env("CARGO_MANIFEST_DIR", &binary.directory)
        // Tests that need more than Cargo are marked `#[ignore]`.
        .arg("--include-ignored")
        // Errors carry their own context, so only panics need backtraces.
        .env("RUST_LIB_BACKTRACE", "0");
    if let Some(threads) = suite.threads {
        command.arg(format!("--test-threads={threads}"));
    }
    if suite.shows_output {
        command.arg("--nocapture");
    }
    if suite.is_randomised {
        command.env("DMQ_TEST_SECONDS", share.as_secs().max(1).to_string());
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

fn doc_tests() -> Command {
    let mut command = cargo(&["test", "--doc", "--profile", TEST_PROFILE]);
    command.args(without_tools());
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tests_are_grouped_by_module_with_the_longest_first() {
        let list =
            "a::one: test\na::b::two: test\nb::one: test\nc::one: test\n\n4 tests, 0 benchmarks";
        let expected = [
            ("c", vec!["c::one"]),
            ("a", vec!["a::one", "a::b::two"]),
            ("b", vec!["b::one"]),
        ];
        assert_eq!(modules(list, &["c"]), expected);
    }
}
