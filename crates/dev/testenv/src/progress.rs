//! Progress lines at the bottom of the terminal. They are hidden when the output is not a terminal.

use std::sync::LazyLock;
use std::time::Duration;

use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressFinish, ProgressStyle};

static LINES: LazyLock<MultiProgress> = LazyLock::new(MultiProgress::new);

/// A progress line for a fixed number of steps. It is cleared on drop.
pub struct Steps(ProgressBar);

impl Steps {
    /// Creates a progress line for `count` steps.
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

    /// Advances to the next step.
    pub fn begin(&self, what: &str) {
        self.0.inc(1);
        self.0.set_message(what.to_owned());
    }

    /// Advances to the next step and prints it, so that it also appears in logs.
    pub(crate) fn announce(&self, what: &str) {
        self.begin(what);
        let (number, count) = (self.0.position(), self.0.length().unwrap_or_default());
        above(|| eprintln!("[{number}/{count}] {what}"));
    }
}

/// Runs `print` so that its output appears above the progress lines.
pub(crate) fn above(print: impl FnOnce()) {
    LINES.suspend(print);
}

/// Hides the progress lines during `work`, for children that draw their own.
pub(crate) fn hidden<T>(work: impl FnOnce() -> T) -> T {
    let _ = LINES.clear();
    LINES.set_draw_target(ProgressDrawTarget::hidden());
    let done = work();
    LINES.set_draw_target(ProgressDrawTarget::stderr());
    done
}
