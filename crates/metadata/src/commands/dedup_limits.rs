//! Limits on idempotency records, and how long a rejected sender must wait.
//!
//! The limits on records and operations apply per account, and the table also has a capacity in
//! bytes:
//!
//! - An account can add a record as long as it uses less space than remains free. One account can
//!   therefore fill half of the table, the next one half of the remainder, and so on.
//! - The share of the capacity available to a write depends on its [`Priority`].
//! - Administrators are exempt from the record and operation limits, because they share a principal
//!   with every other client when accounts are disabled.

use std::sync::Arc;

use super::replay;
use super::{Command, Operation};
use crate::image::Image;
use crate::rows::dedup::{DEDUP_ENTRIES_MAX, DEDUP_OPERATIONS_MAX, DedupEntry, RecordTotals};
use crate::rows::ids::{FeatureLevel, LogTime};
use crate::rows::names::Principal;

/// The capacity is a quarter of the state budget, within these bounds.
const CAPACITY_MIN: u64 = 8 << 20;
const CAPACITY_MAX: u64 = 256 << 20;

/// Determines which writes still get a record as the table fills up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Priority {
    /// An ISR update. Its epochs make duplicates harmless, so it does not need a record.
    Optional,
    Normal,
    /// A topic deletion or undelete, or a broker registration or removal. A flood of other writes
    /// must not block these.
    Repair,
    Admin,
}

impl Priority {
    fn of(command: &Command, is_admin: bool) -> Self {
        let is_report = |operation: &Operation| matches!(operation, Operation::UpdatePartition(_));
        match command {
            Command::UpdatePartition(_) => Self::Optional,
            Command::Batch(batch) if batch.operations.iter().all(is_report) => Self::Optional,
            _ if is_admin => Self::Admin,
            Command::DeleteTopic(_)
            | Command::UndeleteTopic(_)
            | Command::RegisterBroker(_)
            | Command::UnregisterBroker(_) => Self::Repair,
            _ => Self::Normal,
        }
    }

    /// Returns the part of the capacity that is reserved for higher priorities.
    const fn reserve(self, capacity: u64) -> u64 {
        match self {
            Self::Optional => capacity / 2,
            Self::Normal => capacity / 4,
            Self::Repair => capacity / 8,
            Self::Admin => 0,
        }
    }
}

/// The properties of a write with a new idempotency key that determine its limits.
#[derive(Clone, Debug)]
pub struct KeyedWrite {
    principal: Principal,
    priority: Priority,
    has_operations: bool,
    capacity: u64,
}

impl KeyedWrite {
    /// Creates a write from the corresponding envelope fields.
    pub fn new(
        principal: &Principal,
        is_admin: bool,
        command: &Command,
        state_budget: Option<u64>,
    ) -> Self {
        Self {
            principal: principal.clone(),
            priority: Priority::of(command, is_admin),
            has_operations: matches!(command, Command::Batch(_) | Command::Transaction(_)),
            capacity: (state_budget.unwrap_or(u64::MAX) / 4).clamp(CAPACITY_MIN, CAPACITY_MAX),
        }
    }

    /// Returns how many milliseconds of log time must pass after `now` until enough records have
    /// expired for this write, assuming that no new ones are added.
    pub fn wait_ms(&self, image: &Image, now: LogTime) -> u64 {
        let own = image.records_by_age(&self.principal);
        let counted = self.cleared_at(image, own, |own, _| self.is_at_own_limit(own));
        let is_full = |own, all| self.lacks_space(own, all);
        let until = counted.max(self.cleared_at(image, image.dedup_by_age(), is_full));
        until.0.saturating_sub(now.0)
    }

    /// Whether the write is executed without a record when the table is full.
    pub(crate) fn may_skip_record(&self, image: &Image) -> bool {
        has_shares(image) && self.priority == Priority::Optional
    }

    /// Describes the limit that this write would exceed, for use in a rejection. Returns `None` if
    /// there is room.
    pub(crate) fn exceeded_limit(&self, image: &Image) -> Option<String> {
        let (own, all) = image.record_totals(&self.principal);
        if !has_shares(image) {
            return replay::exceeded_shared_limit(all, self.has_operations);
        }
        let name = &self.principal;
        if self.is_at_own_limit(own) {
            return Some(format!(
                "account `{name}` has reached its limit of {DEDUP_ENTRIES_MAX} idempotency keys \
                 or {DEDUP_OPERATIONS_MAX} idempotent batch operations per 5 minutes"
            ));
        }
        self.lacks_space(own, all).then(|| {
            format!("account `{name}` has used up its share of the memory for idempotency records")
        })
    }

    fn is_at_own_limit(&self, own: RecordTotals) -> bool {
        let lacks_operations = self.has_operations && own.operations >= DEDUP_OPERATIONS_MAX;
        self.priority != Priority::Admin && (own.count >= DEDUP_ENTRIES_MAX || lacks_operations)
    }

    fn lacks_space(&self, own: RecordTotals, all: RecordTotals) -> bool {
        let reserve = self.priority.reserve(self.capacity);
        own.bytes >= (self.capacity - reserve).saturating_sub(all.bytes)
    }

    /// Simulates the expiry of `records` in order until `is_full` returns false for the account and
    /// table totals. Returns the log time at which that happens.
    fn cleared_at<'a>(
        &self,
        image: &Image,
        records: impl Iterator<Item = &'a Arc<DedupEntry>>,
        is_full: impl Fn(RecordTotals, RecordTotals) -> bool,
    ) -> LogTime {
        let (mut own, mut all) = image.record_totals(&self.principal);
        let mut time = LogTime(0);
        for record in records {
            if !is_full(own, all) {
                break;
            }
            let totals = RecordTotals::of(record);
            all -= totals;
            if record.key.principal == self.principal {
                own -= totals;
            }
            time = record.expires_at();
        }
        time
    }
}

/// Whether each account has its own share of the table.
pub(crate) fn has_shares(image: &Image) -> bool {
    image.feature_level() >= FeatureLevel::DATA_PROTECTION
}
