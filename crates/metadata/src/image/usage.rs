//! Tracks the estimated memory usage of the image as it changes.

use std::sync::Arc;

use imbl::OrdMap;

use super::Image;
use crate::rows::changes::Change;
use crate::rows::dedup::{DedupEntry, RecordTotals};
use crate::rows::ids::LogIndex;
use crate::rows::names::Principal;
use crate::rows::row::Row;
use crate::rows::size;

/// Memory accounting. It is not part of snapshots or the state hash.
#[derive(Clone, Debug, Default)]
pub(super) struct Usage {
    state_bytes: u64,
    /// The total size of the rows replaced or deleted since this image was loaded.
    retired_bytes: u64,
    records: RecordTotals,
    /// Contains only accounts that have idempotency records.
    accounts: OrdMap<Principal, Account>,
}

/// The idempotency records of one account.
#[derive(Clone, Debug, Default)]
struct Account {
    totals: RecordTotals,
    by_age: OrdMap<LogIndex, Arc<DedupEntry>>,
}

impl Usage {
    pub(super) fn add(&mut self, row: Row<'_>) {
        self.state_bytes += state_bytes(row);
    }

    pub(super) fn remove(&mut self, row: Row<'_>) {
        let bytes = state_bytes(row);
        self.state_bytes -= bytes;
        self.retired_bytes += bytes;
    }

    pub(super) fn add_record(&mut self, record: &Arc<DedupEntry>) {
        let totals = RecordTotals::of(record);
        self.records += totals;
        let account = self
            .accounts
            .entry(record.key.principal.clone())
            .or_default();
        account.totals += totals;
        account.by_age.insert(record.index, Arc::clone(record));
    }

    pub(super) fn remove_record(&mut self, record: &DedupEntry) {
        let (totals, principal) = (RecordTotals::of(record), &record.key.principal);
        self.records -= totals;
        let Some(account) = self.accounts.get_mut(principal) else {
            return;
        };
        account.totals -= totals;
        account.by_age.remove(&record.index);
        if account.totals.count == 0 {
            self.accounts.remove(principal);
        }
    }
}

impl Image {
    /// Returns the estimated size of all rows except idempotency records, which have a separate
    /// limit. The estimate is the same on every node.
    pub fn state_bytes(&self) -> u64 {
        self.usage.state_bytes
    }

    /// Returns the estimated size of the idempotency records.
    pub fn dedup_bytes(&self) -> u64 {
        self.usage.records.bytes
    }

    /// Returns the idempotency record totals for one account and for the whole table.
    pub(crate) fn record_totals(&self, principal: &Principal) -> (RecordTotals, RecordTotals) {
        let own = self.usage.accounts.get(principal);
        let own = own.map_or_default(|account| account.totals);
        (own, self.usage.records)
    }

    /// Iterates over one account's idempotency records, oldest first.
    pub(crate) fn records_by_age(
        &self,
        principal: &Principal,
    ) -> impl Iterator<Item = &Arc<DedupEntry>> {
        let account = self.usage.accounts.get(principal).into_iter();
        account.flat_map(|account| account.by_age.values())
    }

    /// Estimates the extra memory that this image retains compared with `newer`, which is the size
    /// of the rows replaced or deleted in between.
    pub fn bytes_retained_beside(&self, newer: &Self) -> u64 {
        let retired = newer.usage.retired_bytes;
        retired
            .saturating_sub(self.usage.retired_bytes)
            .min(self.state_bytes())
    }

    /// Returns how much one command's changes would add to [`Self::state_bytes`], assuming that
    /// they write each row at most once. Deletions of topics, brokers and groups are ignored,
    /// because no command combines them with growth.
    pub(crate) fn growth(&self, changes: &[Change]) -> u64 {
        let (mut added, mut removed) = (0_u64, 0_u64);
        for change in changes {
            let (new, old) = match change {
                Change::PutTopic(row) => {
                    let old = self.topics.get(&row.id);
                    (size::topic(row), old.map(|old| size::topic(old)))
                }
                Change::PutPartition(row) => {
                    let old = self.partitions.get(&row.key());
                    (size::partition(row), old.map(|old| size::partition(old)))
                }
                Change::PutBroker(row) => {
                    let old = self.brokers.get(&row.id);
                    (size::broker(row), old.map(|old| size::broker(old)))
                }
                Change::PutProperty(row) => {
                    let old = self.property_row(&row.key());
                    (size::property(row), old.map(|old| size::property(old)))
                }
                Change::DeleteProperty(key) => {
                    (0, self.property_row(key).map(|old| size::property(old)))
                }
                Change::PutGroup(row) => {
                    let old = self.groups.get(&row.id());
                    (size::group(row), old.map(|old| size::group(old)))
                }
                Change::DeleteTopic(_)
                | Change::DeletePartitions(_)
                | Change::DeleteBroker(_)
                | Change::DeleteGroup(_)
                | Change::PutDedup(_)
                | Change::DeleteDedup(_)
                | Change::PutEvent(_)
                | Change::DeleteEvent(_) => (0, None),
            };
            added += new;
            removed += old.unwrap_or(0);
        }
        added.saturating_sub(removed)
    }
}

fn state_bytes(row: Row<'_>) -> u64 {
    match row {
        Row::Topic(row) => size::topic(row),
        Row::Partition(row) => size::partition(row),
        Row::Broker(row) => size::broker(row),
        Row::Property(row) => size::property(row),
        Row::Group(row) => size::group(row),
        Row::Settings(_) | Row::Dedup(_) | Row::Event(_) => 0,
    }
}
