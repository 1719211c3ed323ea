//! The output of `dmq-load`: one JSON line per interval.

use std::time::SystemTime;

use dmq_checkers::operation::Moment;
use serde::{Deserialize, Serialize};

use super::meter::{Event, Meter, millis};

/// One line of the report. Times are in milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Line {
    /// Unix time at which the line was generated.
    pub unix_ms: u64,
    /// Acknowledged writes since the previous line.
    pub acks: u64,
    /// Acknowledged writes since the start.
    pub acked_total: u64,
    /// Writes that failed although the client followed redirects and retried.
    pub failed_total: u64,
    /// Writes rejected because broker fencing or another load generator had changed the partition.
    /// They count as neither acknowledged nor failed.
    pub stale_total: u64,
    /// The longest time without an acknowledgement since the first one, including an ongoing gap.
    pub max_gap_ms: u64,
    /// Like `max_gap_ms`, but only for gaps that are ongoing or ended since the previous line.
    pub gap_ms: u64,
    /// The most recent error of any kind.
    pub last_error: Option<String>,
}

impl Line {
    /// Computes the next report line.
    pub(super) fn next(&self, meter: &Meter, now: Moment) -> Self {
        let acked_total = meter.count(Event::Write);
        let gap_start = meter.moment(Event::Write, self.acked_total.saturating_sub(1));
        let gap_ms = gap_start.map_or(0, |start| millis(meter.window(start, now).longest_gap));
        Self {
            unix_ms: SystemTime::UNIX_EPOCH.elapsed().map_or(0, millis),
            acks: acked_total - self.acked_total,
            acked_total,
            failed_total: meter.count(Event::Failed),
            stale_total: meter.count(Event::Stale),
            max_gap_ms: gap_ms.max(self.max_gap_ms),
            gap_ms,
            last_error: meter.last_error(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_gap_is_reported_in_every_interval_it_overlaps() {
        let at = |ms: u64| Moment(ms * 1_000_000);
        let (meter, mut line) = (Meter::default(), Line::default());
        // Each case lists the preceding writes, the report time, and the expected
        // `(gap_ms, max_gap_ms)`.
        for (writes, now, gaps) in [
            (&[][..], 50, (0, 0)),
            (&[100], 120, (20, 20)),
            (&[], 130, (30, 30)),
            (&[140], 141, (40, 40)),
            (&[145, 147], 150, (5, 40)),
        ] {
            for write in writes {
                meter.record_at(Event::Write, at(*write));
            }
            line = line.next(&meter, at(now));
            assert_eq!((line.gap_ms, line.max_gap_ms), gaps, "at {now} ms");
            assert_eq!(line.acks, writes.len() as u64);
        }
        assert_eq!(line.acked_total, 4);
    }
}
