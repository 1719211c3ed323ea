//! Turns the clients' events into lost records, failed writes and stalls.
//!
//! An event is a line `TIME EVENT PRODUCER PARTITION SENT_AT`, with times in milliseconds. The last
//! three words are the value of a record, and identify it. The events are `sent`, `acked`,
//! `consumed` (by the group) and `stored` (read back at the end).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, bail};

/// In the order of the table's columns. The consumer group follows them.
const PRODUCERS: [&str; 6] = [
    "default",
    "short",
    "acks1",
    "busy",
    "transactional",
    "librdkafka",
];

/// What a fault did to one client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Impact {
    /// Acknowledged records that are not in the log. For the group, records in the log that it
    /// never received.
    pub(super) lost: usize,
    /// Records that were never acknowledged.
    pub(super) failed: usize,
    pub(super) stall: Duration,
    /// Whether that stall had not ended when the trial did.
    pub(super) is_stalled: bool,
}

/// Sorts the records of a partition in the order in which they were sent.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Record {
    partition: usize,
    sent_at: u64,
    producer: &'static str,
}

#[derive(Default)]
struct Fate {
    acked_at: Option<u64>,
    consumed_at: Option<u64>,
    is_stored: bool,
}

/// A record from the view of one client.
struct Delivery {
    record: Record,
    completed_at: Option<u64>,
    is_lost: bool,
    has_failed: bool,
}

#[derive(Default)]
pub(super) struct History {
    records: BTreeMap<Record, Fate>,
    ended_at: u64,
}

impl History {
    /// Adds the events of one process. Ignores a last line that is still being written.
    pub(super) fn read(&mut self, events: &str) -> anyhow::Result<()> {
        let (complete, _) = events.rsplit_once('\n').unwrap_or_default();
        for line in complete.lines() {
            self.add(line)
                .with_context(|| format!("invalid event `{line}`"))?;
        }
        Ok(())
    }

    fn add(&mut self, line: &str) -> anyhow::Result<()> {
        let words: Vec<&str> = line.split(' ').collect();
        let [time, event, producer, partition, sent_at] = words[..] else {
            bail!("expected five words");
        };
        let time: u64 = time.parse()?;
        let producer = PRODUCERS.into_iter().find(|it| *it == producer);
        let record = Record {
            partition: partition.parse()?,
            sent_at: sent_at.parse()?,
            producer: producer.context("unknown producer")?,
        };
        let fate = self.records.entry(record).or_default();
        match event {
            "sent" => {}
            "acked" => fate.acked_at = Some(time),
            "consumed" => fate.consumed_at = fate.consumed_at.or(Some(time)),
            "stored" => fate.is_stored = true,
            _ => bail!("unknown event"),
        }
        if event != "stored" {
            self.ended_at = self.ended_at.max(time);
        }
        Ok(())
    }

    /// Whether each partition has a record of each producer that was sent after `since`, and has
    /// been acknowledged and consumed.
    pub(super) fn all_clients_reached(&self, partitions: usize, since: u64) -> bool {
        let records = self.records.iter().filter(|(it, _)| it.sent_at > since);
        let complete = records.filter(|(_, it)| it.acked_at.is_some() && it.consumed_at.is_some());
        let reached: BTreeSet<_> = complete
            .map(|(it, _)| (it.partition, it.producer))
            .collect();
        reached.len() == partitions * PRODUCERS.len()
    }

    /// Returns the number of records that were read back.
    pub(super) fn stored(&self) -> usize {
        self.records.values().filter(|it| it.is_stored).count()
    }

    /// Returns the impact on each producer, and then on the group.
    pub(super) fn impacts(&self, struck_at: u64) -> Vec<Impact> {
        let producers = PRODUCERS.map(|producer| {
            let own = self
                .records
                .iter()
                .filter(|(it, _)| it.producer == producer);
            let writes = own.map(|(&record, fate)| Delivery {
                record,
                completed_at: fate.acked_at,
                is_lost: fate.acked_at.is_some() && !fate.is_stored,
                has_failed: fate.acked_at.is_none(),
            });
            self.impact(writes, struck_at)
        });
        let reads = self.records.iter().map(|(&record, fate)| Delivery {
            record,
            completed_at: fate.consumed_at,
            is_lost: fate.is_stored && fate.consumed_at.is_none(),
            has_failed: false,
        });
        producers
            .into_iter()
            .chain([self.impact(reads, struck_at)])
            .collect()
    }

    /// A stall lasts from sending a record until it, or a later one in its partition, completes. So
    /// a failure does not end a stall, and a pause in traffic does not start one.
    fn impact(
        &self,
        deliveries: impl DoubleEndedIterator<Item = Delivery>,
        struck_at: u64,
    ) -> Impact {
        let mut impact = Impact::default();
        let mut next_progress: BTreeMap<usize, Option<u64>> = BTreeMap::new();
        for delivery in deliveries.rev() {
            impact.lost += usize::from(delivery.is_lost);
            impact.failed += usize::from(delivery.has_failed);
            let progress = next_progress.entry(delivery.record.partition).or_default();
            *progress = (*progress).into_iter().chain(delivery.completed_at).min();
            let start = delivery.record.sent_at.max(struck_at);
            let stall =
                Duration::from_millis(progress.unwrap_or(self.ended_at).saturating_sub(start));
            if stall > impact.stall {
                impact.stall = stall;
                impact.is_stalled = progress.is_none();
            }
        }
        impact
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEFAULT: usize = 0;
    const ACKS_1: usize = 2;
    const GROUP: usize = PRODUCERS.len();

    fn impacts(struck_at: u64, events: &[&str]) -> Vec<Impact> {
        let mut history = History::default();
        history.read(&(events.join("\n") + "\n")).unwrap();
        history.impacts(struck_at)
    }

    #[test]
    fn record_is_lost_only_if_it_was_acknowledged_even_before_the_fault() {
        let events = [
            "11 acked acks1 0 10",
            "21 acked acks1 0 20",
            "30 sent acks1 0 30",
            "40 sent acks1 0 40",
            "99 stored acks1 0 20",
            "99 stored acks1 0 20",
            "99 stored acks1 0 40",
            "99 stored default 0 10",
        ];
        let impact = impacts(15, &events)[ACKS_1];
        assert_eq!((impact.lost, impact.failed), (1, 2));
    }

    #[test]
    fn stall_ends_only_with_progress_of_the_same_producer_and_partition() {
        let events = [
            "10 sent default 0 10",
            "21 acked default 1 20",
            "21 acked acks1 0 20",
            "75 acked default 0 70",
        ];
        let impact = impacts(0, &events)[DEFAULT];
        assert_eq!((impact.stall.as_millis(), impact.is_stalled), (65, false));
    }

    #[test]
    fn stall_excludes_the_time_before_the_fault_and_pauses_in_traffic() {
        let events = ["107 acked default 0 10", "902 acked default 0 900"];
        assert_eq!(impacts(100, &events)[DEFAULT].stall.as_millis(), 7);
    }

    #[test]
    fn stall_without_an_end_lasts_until_the_last_traffic() {
        let events = [
            "10 sent default 0 10",
            "50 acked acks1 0 40",
            "99 stored acks1 0 40",
        ];
        let impact = impacts(0, &events)[DEFAULT];
        assert_eq!((impact.stall.as_millis(), impact.is_stalled), (40, true));
    }

    #[test]
    fn group_loses_stored_records_that_it_skipped_and_may_receive_others_twice() {
        let events = [
            "11 acked acks1 0 10",
            "50 consumed default 0 30",
            "90 consumed default 0 30",
            "99 stored default 0 20",
            "99 stored default 0 30",
        ];
        let impact = impacts(0, &events)[GROUP];
        assert_eq!(
            (impact.lost, impact.failed, impact.stall.as_millis()),
            (1, 0, 40)
        );
    }

    #[test]
    fn incomplete_line_is_ignored_but_an_invalid_one_is_rejected() {
        let mut history = History::default();
        history
            .read("9 stored short 0 1\n9 stored short 0 2")
            .unwrap();
        assert_eq!(history.stored(), 1);
        assert!(history.read("9 stored other 0 1\n").is_err());
    }
}
