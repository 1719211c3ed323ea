//! Lines at the bottom of a terminal that say which step runs. A pipe gets none of them.

use std::sync::LazyLock;
use std::time::Duration;

use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressFinish, ProgressStyle};

static LINES: LazyLock<MultiProgress> = LazyLock::new(MultiProgress::new);

/// One line for a known number of steps. The line goes with this value.
pub struct Steps(ProgressBar);

impl Steps {
    /// No step has begun.
    pub fn new(count: usize) -> Self {
        let style = ProgressStyle::with_template("{spinner} {pos}/{len} {msg} ({elapsed})");
        let style = style.unwrap_or_else(|_| ProgressStyle::default_spinner());
        let line = LINES.add(
            ProgressBar::new(count as u64)
                .with_style(style)
                .with_finish(ProgressFinish::AndClear),
        );
        line.enable_steady_tick(Duration::from_millis(250));
        Self(line)
    }

    /// Begins the next step.
    pub fn begin(&self, what: &str) {
        self.0.inc(1);
        self.0.set_message(what.to_owned());
    }
}

/// Lets `print` write above the lines.
pub(crate) fn above(print: impl FnOnce()) {
    LINES.suspend(print);
}

/// Hides the lines while a child shows its own progress.
pub(crate) fn hidden<T>(work: impl FnOnce() -> T) -> T {
    let _ = LINES.clear();
    LINES.set_draw_target(ProgressDrawTarget::hidden());
    let done = work();
    LINES.set_draw_target(ProgressDrawTarget::stderr());
    done
}
