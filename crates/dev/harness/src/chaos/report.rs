//! Output of a run: the plan at the start, a line after each fault, and a final summary table.

use std::io::Write as _;
use std::time::Duration;

use clap::ValueEnum as _;

use super::faults::FaultName;
use super::plan::Step;
use crate::load::Window;

/// Measurements for one fault.
#[derive(Debug, Clone)]
pub(super) struct Row {
    pub(super) step: Step,
    /// The targeted node.
    pub(super) node: u32,
    /// The fault-free period before the injection.
    pub(super) baseline: Window,
    /// The period during which the fault was active.
    pub(super) during: Window,
    /// Time from the end of the fault until all nodes had caught up.
    pub(super) recovered_after: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Report {
    /// One row per step, in order.
    pub(super) rows: Vec<Row>,
}

impl Report {
    /// Returns the operations per second across all fault-free periods.
    pub(super) fn baseline_rate(&self) -> u64 {
        rate(self.rows.iter().map(|row| row.baseline))
    }

    /// Returns the reason why the run is invalid, if its throughput was too low.
    pub(super) fn invalid(&self, rate_min: u64) -> Option<String> {
        let rate = self.baseline_rate();
        (rate < rate_min)
            .then(|| format!("only {rate} ops/s without faults, expected at least {rate_min}"))
    }

    /// Renders a Markdown table with one row per fault type.
    pub(super) fn table(&self) -> String {
        let head = "| fault | count | ops/s before | ops/s during | max write gap (s) | unknown | recovery (s) |\n\
                    |---|---:|---:|---:|---:|---:|---:|\n";
        let lines = FaultName::value_variants()
            .iter()
            .filter_map(|fault| self.line(*fault));
        head.to_owned() + &lines.collect::<String>()
    }

    fn line(&self, fault: FaultName) -> Option<String> {
        let rows: Vec<&Row> = self
            .rows
            .iter()
            .filter(|row| row.step.fault == fault)
            .collect();
        let gap = rows.iter().map(|row| row.during.longest_gap).max()?;
        let recovered = rows.iter().map(|row| row.recovered_after).max()?;
        let unknown: usize = rows.iter().map(|row| row.during.unknown).sum();
        Some(format!(
            "| {fault} | {} | {} | {} | {:.1} | {unknown} | {:.1} |\n",
            rows.len(),
            rate(rows.iter().map(|row| row.baseline)),
            rate(rows.iter().map(|row| row.during)),
            gap.as_secs_f64(),
            recovered.as_secs_f64(),
        ))
    }
}

fn rate(windows: impl Iterator<Item = Window>) -> u64 {
    let mut all = Window::default();
    for window in windows {
        all.length += window.length;
        all.reads += window.reads;
        all.writes += window.writes;
    }
    all.operations_per_second()
}

/// Prints a line and flushes stdout, so that progress is visible immediately.
pub fn print_line(line: &str) {
    let mut out = std::io::stdout().lock();
    let _ = writeln!(out, "{line}");
    let _ = out.flush();
}
