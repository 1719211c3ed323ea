//! Collects the results of both sides and compares them with the goals.

use std::collections::BTreeMap;

use dmq_testenv::kafka::NEWEST;
use dmq_xtask::bench::{KafkaOptions, KafkaRow, KafkaSide};

use super::simulated::Layout;
use crate::process::say;

/// A line of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Metric {
    IdleMemory,
    LoadedMemory,
    ChurnedMemory,
    Stall,
    Create,
    Shutdown,
    Start,
    CatchUp,
    Fencing,
}

impl Metric {
    /// Returns the value of `--rows` that selects it.
    pub(super) fn row(self) -> KafkaRow {
        match self {
            Self::IdleMemory | Self::LoadedMemory => KafkaRow::Memory,
            Self::ChurnedMemory => KafkaRow::Churn,
            Self::CatchUp => KafkaRow::CatchUp,
            Self::Stall => KafkaRow::Stall,
            Self::Create => KafkaRow::Create,
            Self::Shutdown => KafkaRow::Shutdown,
            Self::Start => KafkaRow::Start,
            Self::Fencing => KafkaRow::Fencing,
        }
    }

    /// Returns the goal, and whether our result meets it, given that and its ratio to KRaft's.
    fn goal(self, ours: f64, ratio: f64) -> (&'static str, bool) {
        match self {
            Self::IdleMemory | Self::LoadedMemory => ("under 1/4", ratio < 1.0 / 4.0),
            Self::ChurnedMemory => ("under 100 MiB", ours < 100.0),
            Self::Stall => ("under 1/5", ratio < 1.0 / 5.0),
            Self::Create | Self::Start => ("under 1/3", ratio < 1.0 / 3.0),
            Self::CatchUp | Self::Shutdown | Self::Fencing => ("no slower", ratio <= 1.0),
        }
    }

    fn show(self, measurement: Measurement) -> String {
        let Measurement { value, samples } = measurement;
        match self {
            Self::IdleMemory | Self::LoadedMemory | Self::ChurnedMemory => {
                format!("{value:.0} MiB")
            }
            Self::Create | Self::Fencing => format!("{:.1} ms (n={samples})", value * 1_000.0),
            _ => format!("{value:.2} s (n={samples})"),
        }
    }
}

/// The result of one side, in seconds or MiB.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Measurement {
    value: f64,
    samples: usize,
}

impl Measurement {
    pub(super) fn single(value: f64) -> Self {
        Self { value, samples: 1 }
    }

    /// Averages the two middle values of an even count. The higher one would count against the
    /// slower side, which often has time for only two trials.
    pub(super) fn median(mut values: Vec<f64>) -> Option<Self> {
        values.sort_by(f64::total_cmp);
        let samples = values.len();
        let lower = samples.checked_sub(1)? / 2;
        let value = f64::midpoint(values[lower], values[samples / 2]);
        Some(Self { value, samples })
    }
}

pub(super) struct Report<'a> {
    options: &'a KafkaOptions,
    /// A failed measurement is `None`.
    results: BTreeMap<Metric, BTreeMap<KafkaSide, Option<Measurement>>>,
}

impl<'a> Report<'a> {
    pub(super) fn new(options: &'a KafkaOptions) -> Self {
        Self {
            options,
            results: BTreeMap::new(),
        }
    }

    /// Stores and prints a result, followed by its line of the table if that is now complete.
    pub(super) fn record(
        &mut self,
        side: KafkaSide,
        metric: Metric,
        result: anyhow::Result<Measurement>,
    ) {
        let text = match &result {
            Ok(measurement) => metric.show(*measurement),
            Err(error) => format!("failed: {error:#}"),
        };
        say(&format!("{}, {}: {text}", name(side), self.title(metric)));
        let sides = self.results.entry(metric).or_default();
        sides.insert(side, result.ok());
        if self.options.sides.iter().all(|it| sides.contains_key(it)) {
            say(&self.line(metric));
        }
    }

    /// If a side's run ended early, records the selected `metrics` that it did not reach as failed.
    pub(super) fn finish(&mut self, side: KafkaSide, metrics: &[Metric], ran: anyhow::Result<()>) {
        let Err(error) = ran else {
            return;
        };
        say(&format!("failed to set up {}: {error:#}", name(side)));
        for &metric in metrics {
            if self.options.rows.contains(&metric.row()) {
                let sides = self.results.entry(metric).or_default();
                sides.entry(side).or_insert(None);
            }
        }
    }

    pub(super) fn has_failures(&self) -> bool {
        let mut results = self.results.values().flat_map(BTreeMap::values);
        results.any(Option::is_none)
    }

    pub(super) fn table(&self) -> String {
        let lines: Vec<String> = self.results.keys().map(|it| self.line(*it)).collect();
        format!(
            "| | KRaft {NEWEST} | DMQ | ratio | goal | met |\n|---|--:|--:|--:|---|---|\n{}\n",
            lines.join("\n")
        )
    }

    fn line(&self, metric: Metric) -> String {
        let result = |side: KafkaSide| self.results.get(&metric)?.get(&side).copied();
        let (kraft, dmq) = (result(KafkaSide::Kraft), result(KafkaSide::Dmq));
        let [kraft_cell, dmq_cell] = [kraft, dmq].map(|result| match result {
            Some(Some(measurement)) => metric.show(measurement),
            Some(None) => "failed".to_owned(),
            None => "-".to_owned(),
        });
        let both = kraft.flatten().zip(dmq.flatten());
        let ratio = both.map(|(kraft, dmq)| dmq.value / kraft.value);
        let ours = both.map_or(0.0, |(_, dmq)| dmq.value);
        let (goal, is_met) = metric.goal(ours, ratio.unwrap_or_default());
        let (ratio, verdict) = match ratio {
            Some(ratio) => (format!("{ratio:.2}"), if is_met { "yes" } else { "no" }),
            None => ("-".to_owned(), "-"),
        };
        let title = self.title(metric);
        format!("| {title} | {kraft_cell} | {dmq_cell} | {ratio} | {goal} | {verdict} |")
    }

    fn title(&self, metric: Metric) -> String {
        let partitions = Layout::new(self.options).partitions;
        let (leaders, brokers) = (self.options.leaders, self.options.brokers);
        match metric {
            Metric::CatchUp => format!("start of a new broker, {partitions} partitions"),
            Metric::IdleMemory => "memory of an idle controller".to_owned(),
            Metric::LoadedMemory => format!("memory at {partitions} partitions"),
            Metric::ChurnedMemory => format!("memory after {} writes", self.options.writes),
            Metric::Stall => "admin stall after `kill -9` of the controller".to_owned(),
            Metric::Create => "`CreateTopics` through a broker".to_owned(),
            Metric::Shutdown => "controlled shutdown of a broker".to_owned(),
            Metric::Start => format!("controller start to serving, {partitions} partitions"),
            Metric::Fencing => format!("fencing of {leaders} leaders, sent to {brokers} brokers"),
        }
    }
}

pub(super) fn name(side: KafkaSide) -> &'static str {
    match side {
        KafkaSide::Kraft => "KRaft",
        KafkaSide::Dmq => "DMQ",
    }
}

#[cfg(test)]
mod tests {
    use anyhow::anyhow;

    use super::*;

    fn options() -> KafkaOptions {
        KafkaOptions {
            rows: vec![KafkaRow::Stall, KafkaRow::Shutdown],
            sides: vec![KafkaSide::Kraft, KafkaSide::Dmq],
            faults: Vec::new(),
            fault_trials: 1,
            clusters: 1,
            trials: 5,
            seconds: 20,
            fault_seconds: 45,
            requests: 100,
            writes: 300_000,
            partitions: 100_000,
            leaders: 10_000,
            brokers: 100,
            delay_ms: 0,
            dir: None,
        }
    }

    #[test]
    fn median_averages_the_middle_values() {
        let measurement = |value, samples| Some(Measurement { value, samples });
        assert_eq!(
            Measurement::median(vec![9.0, 1.0, 2.0]),
            measurement(2.0, 3)
        );
        assert_eq!(Measurement::median(vec![4.0, 2.0]), measurement(3.0, 2));
        assert_eq!(Measurement::median(Vec::new()), None);
    }

    #[test]
    fn line_shows_the_ratio_and_whether_the_goal_is_met() {
        let options = options();
        let mut report = Report::new(&options);
        for metric in [Metric::Stall, Metric::Shutdown] {
            report.record(KafkaSide::Kraft, metric, Ok(Measurement::single(2.0)));
            report.record(KafkaSide::Dmq, metric, Ok(Measurement::single(1.0)));
        }
        let (stall, shutdown) = (report.line(Metric::Stall), report.line(Metric::Shutdown));
        let expected = "| 2.00 s (n=1) | 1.00 s (n=1) | 0.50 | under 1/5 | no |";
        assert!(stall.ends_with(expected), "{stall}");
        assert!(shutdown.ends_with("| no slower | yes |"), "{shutdown}");
        assert!(!report.has_failures());
    }

    #[test]
    fn early_end_fails_only_the_selected_rows_without_a_result() {
        let options = options();
        let mut report = Report::new(&options);
        report.record(KafkaSide::Dmq, Metric::Stall, Ok(Measurement::single(1.0)));
        let metrics = [Metric::Stall, Metric::Create, Metric::Shutdown];
        report.finish(KafkaSide::Dmq, &metrics, Err(anyhow!("no leader")));
        let table = report.table();
        let lines: Vec<&str> = table.lines().skip(2).collect();
        assert_eq!(lines.len(), 2, "{table}");
        assert!(lines[0].ends_with("| - | 1.00 s (n=1) | - | under 1/5 | - |"));
        assert!(lines[1].ends_with("| - | failed | - | no slower | - |"));
        assert!(report.has_failures());
    }
}
