//! Renders the results as Markdown, with a line for each fault and side.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::ValueEnum as _;
use dmq_xtask::bench::{KafkaFault, KafkaSide};

use super::RECOVERY_LIMIT;
use super::history::Impact;
use crate::kafka::report::name;

const HEADER: &str = "| Fault | Controller | `acks=all` | Short timeouts | `acks=1` | Transactions \
    | librdkafka | Consumer group | Back to normal | Quarantined |\n\
    |---|---|--:|--:|--:|--:|--:|--:|--:|---|";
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
    /// Returns what the table has no room for.
    pub(super) fn details(&self) -> String {
        let mut lines = vec![format!("{} records read back", self.records)];
        lines.extend_from_slice(&self.quarantines);
        lines.join("\n  ")
    }

    fn cells(&self, side: KafkaSide, other: &Self) -> String {
        let impacts = self.impacts.iter().zip(&other.impacts);
        let mut cells: Vec<String> = impacts.map(|(own, other)| cell(own, other)).collect();
        let [own, others] = [self, other].map(|it| it.recovery.unwrap_or(RECOVERY_LIMIT));
        let over = if self.recovery.is_none() { "over " } else { "" };
        let recovery = format!("{over}{:.0}", own.as_secs_f64());
        cells.push(bold_if(is_slower(own, others, RECOVERY_MARGIN), recovery));
        cells.push(match (side, self.quarantines.len()) {
            (KafkaSide::Kraft, _) => "-".to_owned(),
            (KafkaSide::Dmq, 0) => "no".to_owned(),
            (KafkaSide::Dmq, 1) => "yes".to_owned(),
            (KafkaSide::Dmq, times) => format!("{times} times"),
        });
        cells.join(" | ")
    }
}

fn cell(own: &Impact, other: &Impact) -> String {
    let over = if own.is_stalled { "over " } else { "" };
    let stall = format!("{over}{:.1}", own.stall.as_secs_f64());
    let mut parts = vec![bold_if(
        is_slower(own.stall, other.stall, STALL_MARGIN),
        stall,
    )];
    for (what, own, other) in [
        ("lost", own.lost, other.lost),
        ("failed", own.failed, other.failed),
    ] {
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

/// The results so far. That of a failed trial is `None`.
#[derive(Default)]
pub(in crate::kafka) struct Table(BTreeMap<KafkaFault, BTreeMap<KafkaSide, Option<FaultResult>>>);

impl Table {
    pub(super) fn record(
        &mut self,
        fault: KafkaFault,
        side: KafkaSide,
        result: Option<FaultResult>,
    ) {
        self.0.entry(fault).or_default().insert(side, result);
    }

    pub(in crate::kafka) fn has_failures(&self) -> bool {
        self.0
            .values()
            .flat_map(BTreeMap::values)
            .any(Option::is_none)
    }

    pub(in crate::kafka) fn markdown(&self) -> String {
        let lines: Vec<String> = self.0.keys().map(|it| self.lines(*it)).collect();
        format!("{LEGEND}\n\n{HEADER}\n{}\n", lines.join("\n"))
    }

    pub(super) fn lines(&self, fault: KafkaFault) -> String {
        let value = fault.to_possible_value();
        let mut title = value.and_then(|it| it.get_help().map(ToString::to_string));
        let sides = || self.0.get(&fault).into_iter().flatten();
        let lines = sides().map(|(&side, result)| {
            let other = sides()
                .find(|(it, _)| **it != side)
                .and_then(|(_, it)| it.as_ref());
            let cells = match result {
                Some(result) => result.cells(side, other.unwrap_or(result)),
                None => "not measured | - | - | - | - | - | - | -".to_owned(),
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
            impacts: vec![impact; 6],
            records: 0,
            recovery,
            quarantines: Vec::new(),
        }
    }

    #[test]
    fn cell_is_bold_only_where_it_is_clearly_worse() {
        assert_eq!(cell(&impact(1_900, 0, 0), &impact(100, 9, 9)), "1.9");
        assert_eq!(cell(&impact(9_000, 0, 0), &impact(5_000, 0, 0)), "**9.0**");
        assert_eq!(
            cell(&impact(40_000, 1, 12), &impact(30_000, 0, 10)),
            "40.0, **1 lost**, 12 failed"
        );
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
            lines.iter().all(|it| it.matches('|').count() == 11),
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
