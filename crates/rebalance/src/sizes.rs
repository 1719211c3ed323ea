//! The latest reports of all brokers, and the sizes that follow from them.
//! A time is a `Duration` since an origin that the caller chooses.

mod report;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub use dmq_metadata::log_dirs::{Directory, LogDirs, Space};
use dmq_metadata::{BrokerId, Partition, PartitionKey};

pub use self::report::Report;

/// The sizes at one time. Clones share the reports. By default, sizes are not collected.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    pub reports: BTreeMap<BrokerId, Arc<Report>>,
    pub errors: BTreeMap<BrokerId, String>,
    /// Why there is no report. Applies only while there is none.
    pub reason: String,
    pub now: Duration,
    /// Whether the nodes are set up to collect sizes, so that users expect moves to respect them.
    /// Otherwise, the sizes that are known still count, but an unknown one holds up nothing.
    pub is_collected: bool,
}

impl Snapshot {
    /// Returns a snapshot without any size.
    pub fn unknown(reason: impl Into<String>) -> Self {
        Self {
            reason: reason.into(),
            is_collected: true,
            ..Self::default()
        }
    }

    /// Records an error for each broker whose report was requested before `time`.
    pub fn flag_reports_before(&mut self, time: Duration) {
        for (id, _) in self.reports.iter().filter(|(_, it)| it.asked_at < time) {
            let error = || "it has not responded in time".to_owned();
            self.errors.entry(*id).or_insert_with(error);
        }
    }

    /// Returns why no size is known, or `None` if any broker has reported.
    pub fn unknown_reason(&self) -> Option<&str> {
        self.reports.is_empty().then_some(&self.reason)
    }

    /// Returns the age of the oldest report.
    pub fn age(&self) -> Option<Duration> {
        self.reports
            .values()
            .map(|report| self.age_of(report))
            .max()
    }

    pub fn age_of(&self, report: &Report) -> Duration {
        self.now.saturating_sub(report.asked_at)
    }

    /// Returns a broker's latest report, unless the broker is down or the report has expired.
    pub fn broker(&self, id: BrokerId) -> Option<&Report> {
        self.reports.get(&id).map(Arc::as_ref)
    }

    /// Returns why a broker has no report, or why the latest request to it failed.
    pub fn error(&self, id: BrokerId) -> Option<&str> {
        self.errors.get(&id).map(String::as_str)
    }

    /// Returns the size of a replica. For one that a move is adding, that is what has been copied.
    pub fn replica_bytes(&self, broker: BrokerId, partition: PartitionKey) -> Option<u64> {
        self.broker(broker)?.replica_bytes(partition)
    }

    /// Returns the size of one copy of a partition: that of its largest complete replica, so that
    /// it does not depend on the leader. `None` if no such replica has been reported.
    pub fn partition_bytes(&self, partition: &Partition) -> Option<u64> {
        let complete = partition.isr.iter().chain(partition.eligible_replicas());
        let key = partition.key();
        let sizes = complete.filter_map(|id| {
            let report = self.broker(*id)?;
            let bytes = report.replica_bytes(key)?;
            // The report can predate the end of the copy.
            let was_partial = report.incomplete.binary_search(&key).is_ok();
            Some(if was_partial {
                self.largest_bytes(key)
            } else {
                bytes
            })
        });
        sizes.max()
    }

    /// Returns the largest size that any broker has reported. After a move, the reports may show
    /// the partition in full only on the broker that it has left.
    pub(crate) fn largest_bytes(&self, partition: PartitionKey) -> u64 {
        let sizes = self.reports.values().map(|it| it.replica_bytes(partition));
        sizes.max().flatten().unwrap_or(0)
    }
}

impl FromIterator<(BrokerId, Report)> for Snapshot {
    fn from_iter<I: IntoIterator<Item = (BrokerId, Report)>>(reports: I) -> Self {
        let reports = reports.into_iter();
        Self {
            reports: reports.map(|(id, it)| (id, Arc::new(it))).collect(),
            ..Self::unknown("no broker has reported its sizes")
        }
    }
}
