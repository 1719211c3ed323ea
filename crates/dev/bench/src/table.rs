//! Computes medians across rounds and renders them as Markdown tables.

use std::collections::BTreeMap;
use std::time::Duration;

use dmq_xtask::bench::{Side, Workload};

use crate::cell::{Cell, request, system, title};
use crate::cpu::CpuTime;
use crate::load::Sample;

/// The median sample of each cell.
pub(crate) type Medians = BTreeMap<Cell, Sample>;

/// The samples of every round, grouped by cell.
#[derive(Debug, Default)]
pub(crate) struct Rounds(BTreeMap<Cell, Vec<Sample>>);

impl Rounds {
    pub(crate) fn add(&mut self, cell: Cell, sample: Sample) {
        self.0.entry(cell).or_default().push(sample);
    }

    pub(crate) fn medians(&self) -> Medians {
        let cells = self.0.iter();
        cells
            .map(|(cell, rounds)| (*cell, median(rounds)))
            .collect()
    }
}

/// Renders the table for one workload, including throughput relative to etcd.
pub(crate) fn markdown(workload: Workload, medians: &Medians) -> String {
    let request = request(workload);
    let mut text = format!(
        "**{}**\n\n\
         | clients | system | {request}s/s | vs etcd | p50 | p99 | CPU per {request}, servers | CPU per {request}, clients |\n\
         |--:|---|--:|--:|--:|--:|--:|--:|\n",
        title(workload)
    );
    for (cell, sample) in medians.iter().filter(|(it, _)| it.workload == workload) {
        let side = Side::Etcd;
        text += &row(*cell, sample, medians.get(&Cell { side, ..*cell }));
    }
    text
}

fn row(cell: Cell, sample: &Sample, etcd: Option<&Sample>) -> String {
    let ratio = etcd.map(|etcd| format!("{:.2}x", sample.per_second / etcd.per_second));
    format!(
        "| {} | {} | {:.0} | {} | {} | {} | {} | {} |\n",
        cell.clients,
        system(cell.side),
        sample.per_second,
        ratio.as_deref().unwrap_or("-"),
        milliseconds(sample.p50),
        milliseconds(sample.p99),
        microseconds(sample.cpu.servers),
        microseconds(sample.cpu.clients)
    )
}

/// Takes the median of each metric independently, since rounds of the same cell differ only by
/// noise.
fn median(rounds: &[Sample]) -> Sample {
    let mut rates: Vec<f64> = rounds.iter().map(|round| round.per_second).collect();
    rates.sort_by(f64::total_cmp);
    let of = |metric: fn(&Sample) -> Duration| median_duration(rounds.iter().map(metric));
    Sample {
        per_second: rates.get(rates.len() / 2).copied().unwrap_or_default(),
        p50: of(|round| round.p50),
        p99: of(|round| round.p99),
        cpu: CpuTime {
            servers: of(|round| round.cpu.servers),
            clients: of(|round| round.cpu.clients),
        },
    }
}

/// Returns the median (the upper one for an even count), or zero if there are no durations.
pub(crate) fn median_duration(durations: impl Iterator<Item = Duration>) -> Duration {
    let mut sorted: Vec<Duration> = durations.collect();
    sorted.sort();
    sorted.get(sorted.len() / 2).copied().unwrap_or_default()
}

/// Formats a duration like `1.23 ms`.
pub(crate) fn milliseconds(duration: Duration) -> String {
    format!("{:.2} ms", duration.as_secs_f64() * 1_000.0)
}

/// Formats a duration like `515 us`.
pub(crate) fn microseconds(duration: Duration) -> String {
    format!("{} us", duration.as_micros())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cell(side: Side) -> Cell {
        Cell {
            workload: Workload::Update,
            clients: 16,
            side,
        }
    }

    fn sample(per_second: f64, p50: u64) -> Sample {
        Sample {
            per_second,
            p50: Duration::from_millis(p50),
            p99: Duration::from_millis(2 * p50),
            cpu: CpuTime {
                servers: Duration::from_micros(500 * p50),
                clients: Duration::from_micros(100),
            },
        }
    }

    #[test]
    fn rows_show_medians_and_ratio_to_etcd() {
        let mut rounds = Rounds::default();
        rounds.add(cell(Side::Default), sample(2500.0, 1));
        for rate in [900.0, 1000.0, 5000.0] {
            rounds.add(cell(Side::Etcd), sample(rate, 3));
        }
        let text = markdown(Workload::Update, &rounds.medians());
        let rows: Vec<&str> = text.lines().skip(4).collect();
        let expected = [
            "| 16 | etcd | 1000 | 1.00x | 3.00 ms | 6.00 ms | 1500 us | 100 us |",
            "| 16 | DMQ, defaults | 2500 | 2.50x | 1.00 ms | 2.00 ms | 500 us | 100 us |",
        ];
        assert_eq!(rows, expected);
    }

    #[test]
    fn ratio_is_omitted_without_etcd() {
        let mut rounds = Rounds::default();
        rounds.add(cell(Side::Applied), sample(2500.0, 1));
        let text = markdown(Workload::Update, &rounds.medians());
        assert!(text.contains("| DMQ, ack applied | 2500 | - |"), "{text}");
    }
}
