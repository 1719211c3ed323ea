//! Reports the progress of moves on stderr: a bar on a terminal, and occasional lines otherwise.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::anyhow;
use dmq_api::client::ClientError;
use dmq_api::rest::jobs::JobWait;
use dmq_api::rest::progress::{CopyProgress, WaitReason};
use dmq_api::rest::sizes::ByteSize;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

use crate::output::{listed, period, print_stderr, suppress_notice};

const TEMPLATE: &str = "{spinner} {bar:20} {prefix} ({elapsed}) {wide_msg}";
const POLL_MIN: Duration = Duration::from_millis(50);
const POLL_MAX: Duration = Duration::from_secs(1);
/// The interval between status lines, and how long it takes for moves to count as stalled.
const LINE_INTERVAL: Duration = Duration::from_secs(15);
/// Outlasts the five minutes for which a full table of idempotency records can block writes.
const OUTAGE_MAX: Duration = Duration::from_mins(6);

pub(crate) struct Progress {
    bar: ProgressBar,
    /// When a move last started or completed.
    changed_at: Instant,
    counts: (u64, u64),
    last_line: Option<Instant>,
    /// What the moves currently wait for.
    waits: Vec<String>,
    /// The waits that have been reported and still apply.
    reported: BTreeSet<(WaitReason, Option<u32>)>,
    pub(super) printed: BTreeSet<String>,
    failing_since: Option<Instant>,
}

impl Progress {
    pub(crate) fn start() -> Self {
        suppress_notice();
        let style = ProgressStyle::with_template(TEMPLATE);
        let bar = ProgressBar::new(0)
            .with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
            .with_finish(ProgressFinish::AndClear);
        Self {
            bar,
            changed_at: Instant::now(),
            counts: (0, 0),
            last_line: None,
            waits: Vec::new(),
            reported: BTreeSet::new(),
            printed: BTreeSet::new(),
            failing_since: None,
        }
    }

    /// Shows how many moves are done, running and pending, and what they wait for.
    pub(crate) fn show(&mut self, counts: [u64; 3], copy: &CopyProgress, waits: &[JobWait]) {
        let ([done, running, _], total) = (counts, counts.iter().sum::<u64>());
        if self.counts != (done, running) {
            (self.counts, self.changed_at) = ((done, running), Instant::now());
        }
        let text = describe(copy);
        let is_due = match self.last_line {
            Some(at) => at.elapsed() >= LINE_INTERVAL,
            // Moves that copy nothing are never in progress, but many of them take a while.
            None => running > 0 || self.bar.elapsed() >= LINE_INTERVAL,
        };
        // Catching up is normal, so it is worth a line only once nothing else happens.
        let is_unusual = |wait: &JobWait| {
            !matches!(
                wait.reason,
                WaitReason::CatchingUp | WaitReason::Unconfirmed
            )
        };
        if !self.bar.is_hidden() {
            let bytes = copy.copied_bytes.zip(copy.bytes).filter(|_| text.is_some());
            let (position, length) = bytes.unwrap_or((done, total));
            let wait = waits.first().filter(|it| text.is_none() || is_unusual(it));
            let message = wait.map(|it| it.message.clone()).or(text);
            self.bar.set_length(length);
            self.bar.set_position(position);
            self.bar.set_prefix(format!("{done}/{total}"));
            self.bar.set_message(message.unwrap_or_default());
            self.bar.enable_steady_tick(Duration::from_millis(200));
        } else if is_due {
            let text = text.map_or_default(|it| format!("; copied {it}"));
            print_stderr(&format!(
                "{done} of {total} moves done, {running} in progress{text}"
            ));
            self.last_line = Some(Instant::now());
        }
        let is_stalled = self.changed_at.elapsed() >= LINE_INTERVAL;
        let key = |wait: &JobWait| (wait.reason, wait.broker_id);
        self.reported
            .retain(|it| waits.iter().any(|wait| key(wait) == *it));
        for wait in waits {
            if (is_stalled || is_unusual(wait)) && self.reported.insert(key(wait)) {
                self.print(&wait.message);
                self.print_once(wait.remedy.as_deref().unwrap_or_default());
            }
        }
        self.waits = waits.iter().map(|it| it.message.clone()).collect();
    }

    /// Prints a line above the bar.
    pub(super) fn print(&self, text: &str) {
        self.bar.suspend(|| print_stderr(text));
    }

    pub(crate) fn print_once(&mut self, text: &str) {
        if self.printed.insert(text.to_owned()) {
            self.print(text);
        }
    }

    /// Returns `None` for a timeout that is worth retrying. The moves do not need this connection,
    /// so an outage longer than `--timeout` should not end the command.
    pub(crate) fn tolerate<T>(&mut self, outcome: anyhow::Result<T>) -> anyhow::Result<Option<T>> {
        let since = self.failing_since.take();
        let Err(error) = &outcome else {
            return outcome.map(Some);
        };
        let is_timeout = matches!(error.downcast_ref(), Some(ClientError::Deadline { .. }));
        if !is_timeout || since.is_some_and(|it| it.elapsed() >= OUTAGE_MAX) {
            return outcome.map(Some);
        }
        if since.is_none() {
            self.print(&format!(
                "A request timed out ({}); retrying.",
                error.root_cause()
            ));
        }
        self.failing_since = Some(since.unwrap_or_else(Instant::now));
        Ok(None)
    }

    /// Waits before the next poll, for longer if nothing has changed recently. Fails once the
    /// command has run for `max_wait`.
    pub(crate) async fn next_poll(&self, max_wait: Option<Duration>) -> anyhow::Result<()> {
        if let Some(limit) = max_wait.filter(|limit| self.bar.elapsed() >= *limit) {
            let (seconds, waits) = (limit.as_secs_f64(), listed(self.waits.iter().cloned()));
            let separator = if waits.is_empty() { "" } else { ":\n" };
            return Err(anyhow!(
                "the moves did not complete within {seconds} s (--max-wait){separator}{waits}"
            ));
        }
        tokio::time::sleep((self.changed_at.elapsed() / 4).clamp(POLL_MIN, POLL_MAX)).await;
        Ok(())
    }
}

/// Describes as much of a copy as is known, as in `1.00 GB of 3.00 GB, 50.0 MB/s, 40s left`.
pub(crate) fn describe(copy: &CopyProgress) -> Option<String> {
    let bytes = ByteSize::new(copy.bytes.filter(|bytes| *bytes > 0)?);
    let mut parts = vec![format!("{} of {bytes}", ByteSize::new(copy.copied_bytes?))];
    parts.extend(copy.bytes_per_second.map(per_second));
    parts.extend(copy.remaining_ms.map(|it| format!("{} left", period(it))));
    Some(parts.join(", "))
}

pub(crate) fn per_second(rate: u64) -> String {
    format!("{}/s", ByteSize::new(rate))
}
