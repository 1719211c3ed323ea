//! Runs the programs of one suite one after the other and counts what their closing lines say.

use std::process::Command;
use std::time::{Duration, Instant};

use super::build::TestProgram;
use super::counts::Counts;
use super::means::Environment;
use super::report::Outcome;
use super::table::Suite;
use super::{Options, search_time};
use crate::process::{self, End, Shown};
use crate::workspace::{TEST_PROFILE, cargo};

/// The suite that `cargo` runs.
const DOC: &str = "doc";
/// The suites that are commands of this program.
const COMMANDS: [&str; 2] = ["lint", super::MUTANTS];

/// Lines of an error that the table repeats.
const CAUSE_LINES: usize = 8;

/// Whether a suite has tests. Without any, nothing needs to be provided.
pub(super) fn has_tests(suite: &Suite, programs: &[TestProgram]) -> bool {
    suite.name == DOC
        || COMMANDS.contains(&suite.name)
        || programs.iter().any(|program| program.suite == suite.name)
}

/// Runs one suite. When its time is over, the program that still runs is killed as hung.
pub(super) fn run(
    suite: &Suite,
    programs: &[TestProgram],
    environment: &Environment,
    options: &Options,
    shown: Shown,
) -> anyhow::Result<Outcome> {
    let mine: Vec<&TestProgram> = programs
        .iter()
        .filter(|program| program.suite == suite.name)
        .collect();
    let search = search_time(suite, options);
    let commands: Vec<(String, Command)> = match suite.name {
        DOC => vec![("doc tests".to_owned(), doc_tests())],
        name if COMMANDS.contains(&name) => vec![(name.to_owned(), own_command(name)?)],
        _ => {
            let share = search / u32::try_from(mine.len().max(1))?;
            mine.iter()
                .map(|program| (name(program), command(suite, program, share, options)))
                .collect()
        }
    };
    execute(
        suite,
        commands,
        environment,
        suite.hung_after(search),
        shown,
    )
}

fn execute(
    suite: &Suite,
    commands: Vec<(String, Command)>,
    environment: &Environment,
    limit: Duration,
    shown: Shown,
) -> anyhow::Result<Outcome> {
    let started = Instant::now();
    let mut total = Counts::default();
    let mut troubles = Vec::new();
    for (name, mut command) in commands {
        command.envs(environment.iter().map(|(key, value)| (key, value)));
        let (mut counts, mut cause) = (None, Vec::new());
        let left = limit.saturating_sub(started.elapsed());
        let end = process::stream(command, Some(left), shown, &mut |line| {
            note_cause(&mut cause, line);
            if let Some(more) = Counts::of_line(line) {
                *counts.get_or_insert_default() += more;
            }
        })?;
        troubles.extend(trouble(&name, &end, counts).map(|trouble| trouble + &cause.concat()));
        total += counts.unwrap_or_default();
    }
    Ok(Outcome::ran(suite.name, total, troubles))
}

/// Keeps the first lines of a program's first error. The table repeats them, since the output of a long run may be cut.
fn note_cause(cause: &mut Vec<String>, line: &str) {
    let begins = line.starts_with("Error: ") || line.contains(" panicked at ");
    if (begins || !cause.is_empty()) && cause.len() < CAUSE_LINES {
        cause.push(format!("\n    {line:.400}"));
    }
}

fn trouble(name: &str, end: &End, counts: Option<Counts>) -> Option<String> {
    match end {
        End::TimedOut => Some(format!("{name} hung and was ended")),
        End::Exited(status) if !status.success() => Some(format!("{name}: {status}")),
        End::Exited(_) if counts.is_none() => Some(format!("{name} printed no result")),
        End::Exited(_) => None,
    }
}

fn name(program: &TestProgram) -> String {
    format!("{}/{}", program.package, program.target)
}

fn command(suite: &Suite, program: &TestProgram, share: Duration, options: &Options) -> Command {
    let mut command = Command::new(&program.path);
    command
        .current_dir(&program.folder)
        .env("CARGO_MANIFEST_DIR", &program.folder)
        // `cargo test` leaves out what needs more than cargo, and says so.
        .arg("--include-ignored")
        // Errors say where they come from by themselves; panics keep their traces.
        .env("RUST_LIB_BACKTRACE", "0");
    if let Some(threads) = suite.threads {
        command.arg(format!("--test-threads={threads}"));
    }
    if suite.shows {
        command.arg("--nocapture");
    }
    if suite.searches {
        command.env("DMQ_TEST_SECONDS", share.as_secs().max(1).to_string());
        if let Some(seed) = &options.seed {
            command.env("DMQ_TEST_SEED", seed);
        }
    }
    command
}

fn own_command(name: &str) -> anyhow::Result<Command> {
    let mut command = Command::new(std::env::current_exe()?);
    command.arg(name);
    Ok(command)
}

fn doc_tests() -> Command {
    cargo(&["test", "--doc", "--workspace", "--profile", TEST_PROFILE])
}
