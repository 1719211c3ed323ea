//! Terminal output. Results go to stdout and diagnostics to stderr.

use std::fmt::{self, Display};
use std::io::{self, ErrorKind, Write as _};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use clap::ValueEnum;
use indicatif::HumanDuration;
use serde::Serialize;

use crate::escape::printable;
use crate::table::Table;

const NOTICE_AFTER: Duration = Duration::from_secs(2);
/// The most items that a message lists.
const LISTED_MAX: usize = 10;

static IS_NOTICE_SUPPRESSED: AtomicBool = AtomicBool::new(false);

/// The value of `--output`.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    Table,
    Wide,
    Json,
    Yaml,
    Name,
}

/// The reader closed the pipe, as `head` does. This is not treated as a failure.
#[derive(Debug)]
pub(crate) struct StdoutClosed;

impl Format {
    /// Prints a list. `nouns` is the plural used in the message for an empty list.
    pub(crate) fn list(
        self,
        value: &impl Serialize,
        table: &Table,
        nouns: &str,
    ) -> anyhow::Result<()> {
        if self == Self::Name {
            return write(&table.names());
        }
        self.one(value, "", || {
            if table.is_empty() {
                print_stderr(&format!("No {nouns} found."));
            }
            self.table(table)
        })
    }

    /// Prints a single value as JSON or YAML, by name, or in human-readable form via `human`.
    pub(crate) fn one(
        self,
        value: &impl Serialize,
        name: impl Display,
        human: impl FnOnce() -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        match self {
            Self::Json => write(&(serde_json::to_string_pretty(value)? + "\n")),
            Self::Yaml => write(&yaml(&serde_json::to_value(value)?)?),
            Self::Name => line(&name.to_string()),
            Self::Table | Self::Wide => human(),
        }
    }

    /// Prints a table. Cells are truncated only on a terminal, and never with `--output wide`.
    pub(crate) fn table(self, table: &Table) -> anyhow::Result<()> {
        let is_wide = self == Self::Wide;
        let columns = console::Term::stdout().size_checked().filter(|_| !is_wide);
        write(&table.render(is_wide, columns.map(|(_, columns)| columns.into())))
    }
}

/// Renders YAML from a JSON value, so that both formats have the same fields and values.
pub(crate) fn yaml(value: &serde_json::Value) -> anyhow::Result<String> {
    Ok(serde_yaml::to_string(value)?)
}

/// Prints aligned `name: value` pairs, one per line.
pub(crate) fn key_values(key_values: &[(&str, String)]) -> anyhow::Result<()> {
    let width = key_values
        .iter()
        .map(|(name, _)| name.len() + 1)
        .max()
        .unwrap_or(0);
    key_values
        .iter()
        .try_for_each(|(name, value)| line(&format!("{:width$}  {value}", format!("{name}:"))))
}

pub(crate) fn line(text: &str) -> anyhow::Result<()> {
    write(&(printable(text) + "\n"))
}

pub(crate) fn write(text: &str) -> anyhow::Result<()> {
    match io::stdout().lock().write_all(text.as_bytes()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Err(anyhow::anyhow!(StdoutClosed)),
        written => Ok(written?),
    }
}

pub(crate) fn print_stderr(text: &str) {
    for line in text.lines() {
        let _ = writeln!(io::stderr(), "{}", printable(line));
    }
}

/// Runs a command, printing a notice on a terminal if it takes longer than two seconds.
pub(crate) async fn with_notice<T>(timeout: u64, command: impl Future<Output = T>) -> T {
    let mut command = pin!(command);
    if let Ok(done) = tokio::time::timeout(NOTICE_AFTER, &mut command).await {
        return done;
    }
    if console::user_attended_stderr() && !IS_NOTICE_SUPPRESSED.load(Ordering::Relaxed) {
        print_stderr(&format!(
            "Waiting for the quorum (timeout: {timeout} s per request)..."
        ));
    }
    command.await
}

/// Disables the notice of [`with_notice`]. A long-running command calls this once it is connected.
pub(crate) fn suppress_notice() {
    IS_NOTICE_SUPPRESSED.store(true, Ordering::Relaxed);
}

pub(crate) fn or_dash(value: Option<impl Display>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

pub(crate) fn joined(values: impl IntoIterator<Item = impl Display>) -> String {
    let values: Vec<String> = values.into_iter().map(|value| value.to_string()).collect();
    or_dash((!values.is_empty()).then(|| values.join(",")))
}

/// Formats items as an indented list, and abbreviates a long one.
pub(crate) fn listed(items: impl IntoIterator<Item = String>) -> String {
    let mut items = items.into_iter();
    let shown = items.by_ref().take(LISTED_MAX);
    let mut lines: Vec<String> = shown.map(|item| format!("  {item}")).collect();
    match items.count() {
        0 => {}
        more => lines.push(format!("  and {more} more")),
    }
    lines.join("\n")
}

/// Formats a count with a noun that has a regular plural.
pub(crate) fn counted(count: impl Display, noun: &str) -> String {
    let count = count.to_string();
    format!("{count} {noun}{}", if count == "1" { "" } else { "s" })
}

/// Formats milliseconds in one unit, as in `40s` or `3h`.
pub(crate) fn period(milliseconds: u64) -> String {
    format!("{:#}", HumanDuration(Duration::from_millis(milliseconds)))
}

/// Formats milliseconds in the largest unit that needs no rounding, as in `7d` or `90m`.
pub(crate) fn exact_period(milliseconds: u64) -> String {
    let units = [
        (86_400_000, "d"),
        (3_600_000, "h"),
        (60_000, "m"),
        (1_000, "s"),
    ];
    let fits =
        |(size, _): &(u64, &str)| milliseconds >= *size && milliseconds.is_multiple_of(*size);
    let (size, unit) = units.into_iter().find(fits).unwrap_or((1, "ms"));
    format!("{}{unit}", milliseconds / size)
}

/// Formats a Unix timestamp in milliseconds as UTC.
pub(crate) fn time(milliseconds: i64) -> String {
    or_dash(jiff::Timestamp::from_second(milliseconds / 1000).ok())
}

impl Display for StdoutClosed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("standard output is closed")
    }
}
