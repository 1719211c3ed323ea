//! Reports the progress of reassignments on stderr: a bar on a terminal, and occasional lines
//! otherwise.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::{Duration, Instant};

use dmq_api::client::ClientError;
use dmq_api::rest::progress::CopyProgress;
use dmq_api::rest::topics::PartitionResponse;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

use super::api::Api;
use super::blockers::{self, Brokers, JAVA_HINT, Reason, Wait};
use super::meter::{self, Meter};
use super::replicas::Key;
use crate::output::{listed, print_stderr};
use crate::sizes::sizes_unknown;

const TEMPLATE: &str = "{spinner} {bar:20} {prefix} ({elapsed}) {wide_msg}";
const POLL_MIN: Duration = Duration::from_millis(50);
const POLL_MAX: Duration = Duration::from_secs(1);
const MEASURE_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between status lines, and how long it takes for moves to count as stalled.
const LINE_INTERVAL: Duration = Duration::from_secs(15);
/// Outlasts the five minutes for which a full table of idempotency records can block writes.
const OUTAGE_MAX: Duration = Duration::from_mins(6);

/// The error of a command that has reached `--max-wait`.
#[derive(Debug)]
pub(super) struct Overdue {
    max_wait: Duration,
    waits: Vec<String>,
}

pub(crate) struct Progress {
    pub(crate) meter: Meter,
    measured_at: Option<Instant>,
    copy: Option<CopyProgress>,
    has_explained_sizes: bool,
    /// What the moves currently wait for.
    waits: Vec<String>,
    bar: ProgressBar,
    /// When a move last started or completed.
    changed_at: Instant,
    counts: (usize, usize),
    last_line: Option<Instant>,
    /// The waits that have been reported and still apply.
    reported: BTreeSet<Wait>,
    printed: BTreeSet<String>,
    failing_since: Option<Instant>,
}

impl Progress {
    pub(crate) fn start() -> Self {
        let style = ProgressStyle::with_template(TEMPLATE);
        let bar = ProgressBar::new(0)
            .with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
            .with_finish(ProgressFinish::AndClear);
        Self {
            meter: Meter::default(),
            measured_at: None,
            copy: None,
            has_explained_sizes: false,
            waits: Vec::new(),
            bar,
            changed_at: Instant::now(),
            counts: (0, 0),
            last_line: None,
            reported: BTreeSet::new(),
            printed: BTreeSet::new(),
            failing_since: None,
        }
    }

    /// Updates the bytes that [`Self::show`] reports.
    pub(crate) async fn measure(&mut self, api: Api<'_>) {
        if self.meter.lacks_sizes() {
            self.copy = None;
            return;
        }
        if self
            .measured_at
            .is_some_and(|at| at.elapsed() < MEASURE_INTERVAL)
        {
            return;
        }
        let progress = api.progress().await;
        self.measured_at = Some(Instant::now());
        match progress.and_then(|mut it| it.unknown_reason.take().map_or(Ok(it), Err)) {
            Ok(progress) => self.copy = self.meter.read(&progress, self.bar.elapsed()),
            Err(reason) => {
                self.copy = None;
                if !std::mem::replace(&mut self.has_explained_sizes, true) {
                    self.print(&sizes_unknown(&reason));
                }
            }
        }
    }

    /// Shows how many moves are done, and what the moving partitions wait for.
    pub(crate) fn show<'a>(
        &mut self,
        (done, total): (usize, usize),
        moving: impl Iterator<Item = (&'a Key, &'a PartitionResponse)>,
        brokers: &Brokers,
    ) {
        let (mut waiting, mut count) = (BTreeMap::<Wait, Vec<&Key>>::new(), 0);
        for (key, partition) in moving {
            count += 1;
            for wait in blockers::of(partition, brokers) {
                waiting.entry(wait).or_default().push(key);
            }
        }
        if self.counts != (done, count) {
            (self.counts, self.changed_at) = ((done, count), Instant::now());
        }
        let bytes = self.copy.filter(|it| it.bytes > Some(0));
        let text = bytes.as_ref().and_then(meter::describe);
        self.draw((done, total), bytes, text.as_deref(), waiting.keys().next());
        let is_due = match self.last_line {
            Some(at) => at.elapsed() >= LINE_INTERVAL,
            // Moves that copy nothing are never in progress, but many of them take a while.
            None => count > 0 || self.bar.elapsed() >= LINE_INTERVAL,
        };
        if is_due && self.bar.is_hidden() {
            let text = text.map(|it| format!("; copied {it}")).unwrap_or_default();
            print_stderr(&format!(
                "{done} of {total} moves done, {count} in progress{text}"
            ));
            self.last_line = Some(Instant::now());
        }
        // Catching up is normal, so it is worth a line only once nothing else happens.
        let is_stalled = self.changed_at.elapsed() >= LINE_INTERVAL;
        self.reported.retain(|wait| waiting.contains_key(wait));
        for (wait, keys) in &waiting {
            if (is_stalled || wait.reason != Reason::CatchingUp) && self.reported.insert(*wait) {
                self.print(&describe(*wait, keys));
                self.print(&wait.remedy().unwrap_or_default());
            }
            if is_stalled && wait.may_need_rejoin(brokers) {
                self.print_once(JAVA_HINT.to_owned());
            }
        }
        self.waits = waiting
            .iter()
            .map(|(it, keys)| describe(*it, keys))
            .collect();
    }

    /// Updates the bar, which fills with the bytes if they are known, and otherwise with the moves.
    fn draw(
        &self,
        (done, total): (usize, usize),
        bytes: Option<CopyProgress>,
        text: Option<&str>,
        wait: Option<&Wait>,
    ) {
        let bytes = bytes.and_then(|it| it.copied_bytes.zip(it.bytes));
        let (position, length) = bytes.unwrap_or((done as u64, total as u64));
        // With a partition's name, the reason would not fit in 80 columns.
        let wait = wait.filter(|it| text.is_none() || it.reason != Reason::CatchingUp);
        let wait = wait.map(|it| format!("waiting for {it}"));
        let parts: Vec<&str> = wait.as_deref().into_iter().chain(text).collect();
        // A bar without a length is drawn as full, so it starts to tick only once it has one.
        let is_first = self.bar.length() == Some(0);
        self.bar.set_length(length);
        self.bar.set_position(position);
        self.bar.set_prefix(format!("{done}/{total}"));
        self.bar.set_message(parts.join("; "));
        if is_first && !self.bar.is_hidden() {
            self.bar.enable_steady_tick(Duration::from_millis(200));
        }
    }

    /// Fails with [`Overdue`] once the command has run for `max_wait`.
    pub(crate) fn ensure_within(&self, max_wait: Option<Duration>) -> anyhow::Result<()> {
        match max_wait.filter(|limit| self.bar.elapsed() >= *limit) {
            Some(max_wait) => Err(anyhow::anyhow!(Overdue {
                max_wait,
                waits: self.waits.clone(),
            })),
            None => Ok(()),
        }
    }

    /// Prints a line above the bar.
    pub(crate) fn print(&self, text: &str) {
        self.bar.suspend(|| print_stderr(text));
    }

    pub(crate) fn print_once(&mut self, text: String) {
        if !self.printed.contains(&text) {
            self.print(&text);
            self.printed.insert(text);
        }
    }

    /// Returns `None` for a timeout that is worth retrying. The moves continue while the quorum is
    /// unavailable, so an outage longer than `--timeout` should not end the command.
    pub(crate) fn tolerate<T>(&mut self, outcome: anyhow::Result<T>) -> anyhow::Result<Option<T>> {
        let error = match outcome {
            Ok(value) => {
                self.failing_since = None;
                return Ok(Some(value));
            }
            Err(error) => error,
        };
        let is_timeout = matches!(
            error.downcast_ref::<ClientError>(),
            Some(ClientError::Deadline { .. })
        );
        let is_first = self.failing_since.is_none();
        let since = *self.failing_since.get_or_insert_with(Instant::now);
        if !is_timeout || since.elapsed() >= OUTAGE_MAX {
            return Err(error);
        }
        if is_first {
            let text = format!("A request timed out ({}); retrying.", error.root_cause());
            self.print(&text);
        }
        Ok(None)
    }

    /// Waits before the next poll, for longer if nothing has changed recently.
    pub(crate) async fn pause(&self) {
        let delay = (self.changed_at.elapsed() / 4).clamp(POLL_MIN, POLL_MAX);
        tokio::time::sleep(delay).await;
    }
}

impl fmt::Display for Overdue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.max_wait.as_secs_f64();
        write!(
            f,
            "the moves did not complete within {seconds} s (--max-wait)"
        )?;
        if self.waits.is_empty() {
            return Ok(());
        }
        write!(f, ":\n{}", listed(self.waits.iter().cloned()))
    }
}

fn describe(wait: Wait, keys: &[&Key]) -> String {
    match keys {
        [] => String::new(),
        [key] => format!("{key} waits for {wait}"),
        [key, others @ ..] => format!("{key} and {} more wait for {wait}", others.len()),
    }
}
