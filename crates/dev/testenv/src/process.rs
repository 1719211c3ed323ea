//! Runs child processes, streaming their output and printing a heartbeat while they are quiet.

use std::io::{BufRead as _, BufReader, Read, Write as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use rustix::process::{Pid, Signal, kill_process_group};

use crate::progress;

/// How long a child may show no output before a heartbeat line is printed.
const HEARTBEAT: Duration = Duration::from_mins(1);

/// When a child's process group is killed.
#[derive(Clone, Copy)]
pub struct Timeouts {
    /// The limit on its run time.
    pub total: Duration,
    /// The limit on the time between two lines of its output, excluding its wait for a CPU.
    pub idle: Duration,
}

impl Timeouts {
    pub const NONE: Self = Self {
        total: Duration::MAX,
        idle: Duration::MAX,
    };
}

/// How a child process terminated.
pub enum End {
    Exited(ExitStatus),
    /// The timeout expired, and the child's whole process group was killed.
    TimedOut,
}

/// When a child's output is printed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OutputMode {
    /// Prints each line as it arrives.
    Streamed,
    /// Buffers the output, and prints it only if the child fails.
    OnFailure,
}

/// Runs a command to completion, and fails if it exits unsuccessfully.
pub fn run(command: Command) -> anyhow::Result<()> {
    step(&format!("$ {}", describe(&command)), command)
}

/// Like [`run`], but prints `title` instead of the command line, which only appears in errors.
pub(crate) fn step(title: &str, command: Command) -> anyhow::Result<()> {
    let label = describe(&command);
    let end = stream(
        title,
        command,
        Timeouts::NONE,
        OutputMode::Streamed,
        &mut |_| (),
    )?;
    let success = matches!(end, End::Exited(status) if status.success());
    ensure!(success, "`{label}` failed");
    Ok(())
}

/// Runs a command, passing each line of its output to `on_line`.
pub fn stream(
    title: &str,
    mut command: Command,
    timeouts: Timeouts,
    shown: OutputMode,
    on_line: &mut dyn FnMut(&str),
) -> anyhow::Result<End> {
    let label = describe(&command);
    let mut kept = String::new();
    let mut show = |is_error: bool, text: &str| match shown {
        OutputMode::OnFailure => kept.extend([text, "\n"]),
        OutputMode::Streamed if is_error => progress::above(|| eprintln!("{text}")),
        OutputMode::Streamed => say(text),
    };
    show(true, title);
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .process_group(0);
    let mut child = command
        .spawn()
        .with_context(|| format!("failed to start `{label}`"))?;
    interrupt::watch(&child);
    let lines = follow(&mut child);
    let end = wait(
        &mut child,
        &lines,
        title,
        timeouts,
        shown,
        &mut |is_error, line| {
            on_line(line);
            show(is_error, line);
        },
    );
    interrupt::forget(&child);
    if !kept.is_empty() && !matches!(end, Ok(End::Exited(status)) if status.success()) {
        say(kept.trim_end());
    }
    end
}

/// Kills the children on Ctrl-C, which does not reach them because they run in their own process
/// groups.
mod interrupt {
    use std::process::Child;
    use std::sync::{Mutex, MutexGuard, Once, PoisonError};

    use rustix::process::Pid;
    use signal_hook::consts::TERM_SIGNALS;
    use signal_hook::iterator::Signals;

    static RUNNING: Mutex<Vec<Pid>> = Mutex::new(Vec::new());
    static LISTENER: Once = Once::new();

    pub(super) fn watch(child: &Child) {
        running().extend(super::group_of(child));
        LISTENER.call_once(|| {
            std::thread::spawn(listen);
        });
    }

    pub(super) fn forget(child: &Child) {
        let group = super::group_of(child);
        running().retain(|running| Some(*running) != group);
    }

    fn running() -> MutexGuard<'static, Vec<Pid>> {
        RUNNING.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn listen() {
        let Ok(mut signals) = Signals::new(TERM_SIGNALS) else {
            return;
        };
        if signals.forever().next().is_some() {
            for group in running().iter() {
                super::kill_group(Some(*group));
            }
            std::process::exit(130);
        }
    }
}

/// A line of output, and whether it came from stderr.
type Line = (bool, String);

fn follow(child: &mut Child) -> mpsc::Receiver<Line> {
    let (sender, receiver) = mpsc::channel();
    if let Some(out) = child.stdout.take() {
        read_lines(out, false, sender.clone());
    }
    if let Some(err) = child.stderr.take() {
        read_lines(err, true, sender);
    }
    receiver
}

fn read_lines(from: impl Read + Send + 'static, is_error: bool, to: mpsc::Sender<Line>) {
    thread::spawn(move || {
        for line in BufReader::new(from).split(b'\n').map_while(Result::ok) {
            let line = String::from_utf8_lossy(&line).trim_end().to_owned();
            if to.send((is_error, line)).is_err() {
                return;
            }
        }
    });
}

/// Forwards the child's output until it exits, or kills it on a timeout.
fn wait(
    child: &mut Child,
    lines: &mpsc::Receiver<Line>,
    title: &str,
    timeouts: Timeouts,
    shown: OutputMode,
    show: &mut dyn FnMut(bool, &str),
) -> anyhow::Result<End> {
    let started = Instant::now();
    let (mut last_line, mut last_shown) = (started, started);
    loop {
        let idle = last_line.elapsed().saturating_sub(cpu_wait(child));
        let left = Duration::min(
            timeouts.total.saturating_sub(started.elapsed()),
            timeouts.idle.saturating_sub(idle),
        );
        if left.is_zero() {
            kill_group(group_of(child));
            child.wait()?;
            // An unfinished last line names the test that hung.
            let next = || lines.recv_timeout(Duration::from_secs(1)).ok();
            for (is_error, line) in std::iter::from_fn(next).take(100) {
                show(is_error, &line);
            }
            return Ok(End::TimedOut);
        }
        match lines.recv_timeout(left.min(HEARTBEAT.saturating_sub(last_shown.elapsed()))) {
            Ok((is_error, line)) => {
                show(is_error, &line);
                last_line = Instant::now();
                if shown == OutputMode::Streamed {
                    last_shown = last_line;
                }
            }
            Err(RecvTimeoutError::Disconnected) => return Ok(End::Exited(child.wait()?)),
            Err(RecvTimeoutError::Timeout) if last_shown.elapsed() < HEARTBEAT => {}
            Err(RecvTimeoutError::Timeout) => {
                last_shown = Instant::now();
                let seconds = started.elapsed().as_secs();
                progress::above(|| eprintln!("... still running after {seconds} s: {title}"));
            }
        }
    }
}

/// Returns the longest time that one of the child's threads has waited for a CPU. A test at the
/// lowest priority can wait for many minutes without being hung.
fn cpu_wait(child: &Child) -> Duration {
    let threads = std::fs::read_dir(format!("/proc/{}/task", child.id()));
    let nanos = threads.into_iter().flatten().filter_map(|thread| {
        let text = std::fs::read_to_string(thread.ok()?.path().join("schedstat")).ok()?;
        text.split(' ').nth(1)?.parse().ok()
    });
    Duration::from_nanos(nanos.max().unwrap_or_default())
}

/// Kills a whole process group, because tests start servers that would otherwise outlive them.
fn kill_group(group: Option<Pid>) {
    if let Some(group) = group {
        // The group may have already exited.
        let _ = kill_process_group(group, Signal::KILL);
    }
}

fn group_of(child: &Child) -> Option<Pid> {
    Pid::from_raw(child.id().cast_signed())
}

/// Lowers the priority of this thread and of everything it starts afterwards. A higher `nice` (up
/// to 19) means a lower priority.
pub fn lower_priority(nice: i32) -> anyhow::Result<()> {
    // On Linux, niceness is per thread and is inherited by children.
    rustix::process::nice(nice)?;
    Ok(())
}

/// Runs a command and returns its stdout. On failure, the error includes its stderr.
pub fn output(mut command: Command) -> anyhow::Result<String> {
    let label = describe(&command);
    let output = command
        .output()
        .with_context(|| format!("failed to start `{label}`"))?;
    if !output.status.success() {
        let text = String::from_utf8_lossy(&output.stderr);
        bail!("`{label}` failed ({}): {}", output.status, text.trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Prints a line to stdout and flushes it, even if stdout is a pipe.
pub fn say(line: &str) {
    progress::above(|| {
        let mut out = std::io::stdout().lock();
        let _ = writeln!(out, "{line}");
        let _ = out.flush();
    });
}

/// Returns a path for re-executing this binary. On Linux it goes through `/proc`, because a build
/// may have replaced the original file.
pub fn own_executable() -> String {
    if cfg!(target_os = "linux") {
        format!("/proc/{}/exe", std::process::id())
    } else {
        std::env::current_exe()
            .unwrap_or_default()
            .display()
            .to_string()
    }
}

/// Formats a command for display.
pub(crate) fn describe(command: &Command) -> String {
    let program = Path::new(command.get_program());
    let name = program.file_name().unwrap_or(program.as_os_str());
    let words = std::iter::once(name).chain(command.get_args());
    let words: Vec<_> = words.map(|word| word.to_string_lossy()).collect();
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times_out(script: &str, timeouts: Timeouts) -> bool {
        let mut shell = Command::new("sh");
        shell.args(["-c", script]);
        let end = stream(script, shell, timeouts, OutputMode::OnFailure, &mut |_| ());
        matches!(end.unwrap(), End::TimedOut)
    }

    #[test]
    fn hung_child_is_killed_whether_or_not_it_prints() {
        let (short, mut idle, mut total) =
            (Duration::from_millis(100), Timeouts::NONE, Timeouts::NONE);
        (idle.idle, total.total) = (short, short);
        assert!(times_out("sleep 600", idle));
        assert!(times_out("while echo; do sleep 0.02; done", total));
        assert!(!times_out("true", Timeouts::NONE));
    }
}
