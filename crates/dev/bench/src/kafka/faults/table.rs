//! Renders the results as Markdown, with a line for each fault and side.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::ValueEnum as _;
use dmq_xtask::bench::{KafkaFault, KafkaSide};

use super::RECOVERY_LIMIT;
use super::history::Impact;
use crate::kafka::report::name;
use crate::table::median_duration;

const HEADER: &str = "| Fault | Controller | `acks=all` | Short timeouts | `acks=1` | Busy `acks=1` \
    | Transactions | librdkafka | Consumer group | Back to normal | Quarantined |\n\
    |---|---|--:|--:|--:|--:|--:|--:|--:|--:|---|";
const LEGEND: &str = "A client's cell has its longest stall in seconds, followed by any lost records and\n\
    failed writes. \"Back to normal\" is in seconds from the end of the fault. A result in bold is\n\
    clearly worse than the other controller's.";

/// A result is clearly worse if it is over 3/2 of the other. A time must also differ by more than
/// chance explains: a heartbeat interval for a stall, and two rounds of balancing for a recovery.
const STALL_MARGIN: Duration = Duration::from_secs(2);
const RECOVERY_MARGIN: Duration = Duration::from_secs(10);

pub(super) struct FaultResult {
    pub(super) impacts: Vec<Impact>,
    /// The number of records that were read back.
    pub(super) records: usize,
    /// `None` if the cluster was not back to normal within [`RECOVERY_LIMIT`].
    pub(super) recovery: Option<Duration>,
    /// The log line of each quarantine.
    pub(super) quarantines: Vec<String>,
}

impl FaultResult {
    /// Returns what the table has no room for, or hides in a median.
    pub(super) fn details(&self) -> String {
        let stall = self.impacts.first().map_or_default(|it| it.stall);
        let mut lines = vec![format!(
            "acks=all stalled for {:.1} s, {} records read back",
            stall.as_secs_f64(),
            self.records
        )];
        lines.extend_from_slice(&self.quarantines);
        lines.join("\n  ")
    }
}

/// Renders a side's trials of one fault. Times are medians, and counts are totals.
fn cells(side: KafkaSide, own: &[&FaultResult], other: &[&FaultResult]) -> String {
    let impacts = |trials: &[&FaultResult], client: usize| -> Vec<Impact> {
        trials.iter().map(|it| it.impacts[client]).collect()
    };
    let clients = 0..own.first().map_or(0, |it| it.impacts.len());
    let mut cells: Vec<String> = clients
        .map(|client| cell(&impacts(own, client), &impacts(other, client)))
        .collect();
    let [recovery, others] = [own, other].map(|trials| {
        median_duration((trials.iter()).map(|it| it.recovery.unwrap_or(RECOVERY_LIMIT)))
    });
    let over = if recovery >= RECOVERY_LIMIT {
        "over "
    } else {
        ""
    };
    let text = format!("{over}{:.0}", recovery.as_secs_f64());
    cells.push(bold_if(is_slower(recovery, others, RECOVERY_MARGIN), text));
    let quarantines: usize = own.iter().map(|it| it.quarantines.len()).sum();
    cells.push(match (side, quarantines) {
        (KafkaSide::Kraft, _) => "-".to_owned(),
        (KafkaSide::Dmq, 0) => "no".to_owned(),
        (KafkaSide::Dmq, 1) => "yes".to_owned(),
        (KafkaSide::Dmq, times) => format!("{times} times"),
    });
    cells.join(" | ")
}

fn cell(own: &[Impact], other: &[Impact]) -> String {
    let stalls = || own.iter().map(|it| it.stall);
    let stall = median_duration(stalls());
    // A stall that never ended is a lower bound, and so is every rank above it.
    let seconds = |time: Duration| {
        let is_open = own.iter().any(|it| it.is_stalled && it.stall <= time);
        let over = if is_open { "over " } else { "" };
        format!("{over}{:.1}", time.as_secs_f64())
    };
    let others = median_duration(other.iter().map(|it| it.stall));
    let mut text = bold_if(is_slower(stall, others, STALL_MARGIN), seconds(stall));
    if own.len() > 1 {
        let [min, max] = [stalls().min(), stalls().max()].map(|it| seconds(it.unwrap_or(stall)));
        text = format!("{text} ({min} to {max})");
    }
    let mut parts = vec![text];
    let lost = [own, other].map(|trials| trials.iter().map(|it| it.lost).sum::<usize>());
    let failed = [own, other].map(|trials| trials.iter().map(|it| it.failed).sum::<usize>());
    for (what, [own, other]) in [("lost", lost), ("failed", failed)] {
        if own > 0 {
            parts.push(bold_if(own * 2 > other * 3, format!("{own} {what}")));
        }
    }
    parts.join(", ")
}

fn is_slower(own: Duration, other: Duration, margin: Duration) -> bool {
    own * 2 > other * 3 && own > other + margin
}

fn bold_if(is_worse: bool, text: String) -> String {
    if is_worse {
        format!("**{text}**")
    } else {
        text
    }
}

/// The result of a failed trial is `None`.
type Trials = Vec<Option<FaultResult>>;

/// Returns `None` if a trial has failed, because leaving it out could flatter a side.
fn measured(trials: &Trials) -> Option<Vec<&FaultResult>> {
    trials.iter().map(Option::as_ref).collect()
}

/// The results so far.
#[derive(Default)]
pub(in crate::kafka) struct Table(BTreeMap<KafkaFault, BTreeMap<KafkaSide, Trials>>);

impl Table {
    pub(super) fn record(
        &mut self,
        fault: KafkaFault,
        side: KafkaSide,
        result: Option<FaultResult>,
    ) {
        let sides = self.0.entry(fault).or_default();
        sides.entry(side).or_default().push(result);
    }

    pub(in crate::kafka) fn has_failures(&self) -> bool {
        self.0
            .values()
            .flat_map(BTreeMap::values)
            .any(|trials| measured(trials).is_none())
    }

    pub(in crate::kafka) fn markdown(&self) -> String {
        let lines: Vec<String> = self.0.keys().map(|it| self.lines(*it)).collect();
        format!("{LEGEND}\n\n{HEADER}\n{}\n", lines.join("\n"))
    }

    pub(super) fn lines(&self, fault: KafkaFault) -> String {
        let value = fault.to_possible_value();
        let mut title = value.and_then(|it| it.get_help().map(ToString::to_string));
        let sides = || self.0.get(&fault).into_iter().flatten();
        let lines = sides().map(|(&side, trials)| {
            let other = sides()
                .find(|(it, _)| **it != side)
                .and_then(|(_, it)| measured(it));
            let cells = match measured(trials) {
                Some(own) => cells(side, &own, other.as_ref().unwrap_or(&own)),
                None => "not measured | - | - | - | - | - | - | - | -".to_owned(),
            };
            let title = title.take().unwrap_or_default();
            format!("| {title} | {} | {cells} |", name(side))
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn impact(millis: u64, lost: usize, failed: usize) -> Impact {
        Impact {
            lost,
            failed,
            stall: Duration::from_millis(millis),
            is_stalled: false,
        }
    }

    fn result(impact: Impact, recovery: Option<Duration>) -> FaultResult {
        FaultResult {
            impacts: vec![impact; 7],
            records: 0,
            recovery,
            quarantines: Vec::new(),
        }
    }

    #[test]
    fn cell_is_bold_only_where_it_is_clearly_worse() {
        assert_eq!(cell(&[impact(1_900, 0, 0)], &[impact(100, 9, 9)]), "1.9");
        assert_eq!(
            cell(&[impact(9_000, 0, 0)], &[impact(5_000, 0, 0)]),
            "**9.0**"
        );
        assert_eq!(
            cell(&[impact(40_000, 1, 12)], &[impact(30_000, 0, 10)]),
            "40.0, **1 lost**, 12 failed"
        );
    }

    #[test]
    fn cell_of_several_trials_has_the_median_the_range_and_the_totals() {
        let mut own = [impact(9_000, 1, 0), impact(600, 0, 0), impact(900, 2, 0)];
        let other = [impact(8_000, 0, 0), impact(100, 0, 0), impact(8_200, 0, 0)];
        assert_eq!(cell(&own, &other), "0.9 (0.6 to 9.0), **3 lost**");
        assert_eq!(cell(&other, &own), "**8.0** (0.1 to 8.2)");
        own[0].is_stalled = true;
        assert_eq!(cell(&own, &other), "0.9 (0.6 to over 9.0), **3 lost**");
    }

    #[test]
    fn table_compares_the_sides_and_keeps_failed_trials() {
        let mut table = Table::default();
        let kraft = result(impact(9_000, 0, 0), Some(Duration::from_secs(8)));
        table.record(
            KafkaFault::Crash,
            KafkaSide::Dmq,
            Some(result(impact(500, 0, 0), None)),
        );
        table.record(KafkaFault::Crash, KafkaSide::Kraft, Some(kraft));
        assert!(!table.has_failures());
        table.record(KafkaFault::Wipe, KafkaSide::Dmq, None);
        assert!(table.has_failures());
        let text = table.markdown();
        let lines: Vec<&str> = text.lines().filter(|it| it.starts_with('|')).collect();
        assert!(
            lines.iter().all(|it| it.matches('|').count() == 12),
            "{text}"
        );
        assert!(
            lines[2].starts_with("| A broker crashes | KRaft | **9.0** |"),
            "{text}"
        );
        assert!(lines[3].ends_with("| 0.5 | **over 75** | no |"), "{text}");
        assert!(lines[4].contains("| DMQ | not measured |"), "{text}");
    }
}
