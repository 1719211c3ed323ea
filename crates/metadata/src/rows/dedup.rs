//! Idempotency records. A request that is retried with the same idempotency key gets the original
//! response.

use std::ops::{AddAssign, SubAssign};

use super::ids::{LogIndex, LogTime};
use super::names::{IdempotencyKey, Principal};
use super::reply::{Outcome, Reply};
use super::size;
use super::wire::{DecodeError, Wire, message, present, wire_struct};

/// How long a record is retained, measured in log time.
pub(crate) const DEDUP_RETENTION_MS: u64 = 5 * 60 * 1000;
/// The maximum number of records per account, which allows 333 keyed requests per second. Below
/// feature level 6, all accounts share this limit.
pub(crate) const DEDUP_ENTRIES_MAX: usize = 100_000;
/// The maximum number of batch and transaction operations in an account's records. Below feature
/// level 6, all accounts share this limit.
pub(crate) const DEDUP_OPERATIONS_MAX: usize = 250_000;

/// The key of an idempotency record. Idempotency keys are scoped to the principal.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct DedupKey {
    pub principal: Principal,
    pub key: IdempotencyKey,
}

/// A 128-bit hash of a request. See [`Fingerprint::of`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fingerprint(pub u128);

/// The key and fingerprint that make a request safe to retry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Idempotency {
    pub key: IdempotencyKey,
    /// Covers the method, path and body. Reusing the key with a different fingerprint is rejected.
    pub fingerprint: Fingerprint,
}

/// An idempotency record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DedupEntry {
    pub key: DedupKey,
    /// The fingerprint of the original request.
    pub fingerprint: Fingerprint,
    /// The index of the original request's entry.
    pub index: LogIndex,
    /// The log time of that entry. The record expires 5 minutes later.
    pub log_time: LogTime,
    /// The original response, which may be a rejection.
    pub outcome: Outcome,
}

wire_struct! { DedupKey = DedupKey { principal, key } }

impl Fingerprint {
    /// Hashes the parts of a request. Each part is length-prefixed, so that different splits of the
    /// same bytes hash differently.
    pub fn of(parts: &[&[u8]]) -> Self {
        let mut hasher = xxhash_rust::xxh3::Xxh3::new();
        for part in parts {
            hasher.update(&(part.len() as u64).to_le_bytes());
            hasher.update(part);
        }
        Self(hasher.digest128())
    }
}

impl DedupEntry {
    /// Returns the number of operations in the batch or transaction, or 0 for other commands.
    pub(crate) fn operations(&self) -> usize {
        match &self.outcome {
            Ok(Reply::BatchDone(done)) => done.outcomes.len(),
            Ok(Reply::TransactionDone(done)) => done.outcomes.len(),
            _ => 0,
        }
    }

    pub fn is_expired(&self, now: LogTime) -> bool {
        self.expires_at() <= now
    }

    pub(crate) fn expires_at(&self) -> LogTime {
        self.log_time.after_ms(DEDUP_RETENTION_MS)
    }
}

impl Wire for Fingerprint {
    type Message = Vec<u8>;

    fn to_message(&self) -> Vec<u8> {
        self.0.to_message()
    }

    fn from_message(message: Vec<u8>) -> Result<Self, DecodeError> {
        u128::from_message(message).map(Self)
    }
}

impl Wire for DedupEntry {
    type Message = message::Dedup;

    fn to_message(&self) -> message::Dedup {
        message::Dedup {
            key: Some(self.key.to_message()),
            fingerprint: self.fingerprint.to_message(),
            index: self.index.to_message(),
            log_time: self.log_time.to_message(),
            outcome: Some(self.outcome.to_message()),
        }
    }

    fn from_message(message: message::Dedup) -> Result<Self, DecodeError> {
        Ok(Self {
            key: DedupKey::from_message(present("idempotency record key", message.key)?)?,
            fingerprint: Fingerprint::from_message(message.fingerprint)?,
            index: LogIndex::from_message(message.index)?,
            log_time: LogTime::from_message(message.log_time)?,
            outcome: Outcome::from_message(present(
                "idempotency record outcome",
                message.outcome,
            )?)?,
        })
    }
}

/// Totals over a set of idempotency records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecordTotals {
    pub(crate) count: usize,
    pub(crate) operations: usize,
    pub(crate) bytes: u64,
}

impl RecordTotals {
    pub(crate) fn of(record: &DedupEntry) -> Self {
        Self {
            count: 1,
            operations: record.operations(),
            bytes: size::record(record),
        }
    }
}

impl AddAssign for RecordTotals {
    fn add_assign(&mut self, other: Self) {
        self.count += other.count;
        self.operations += other.operations;
        self.bytes += other.bytes;
    }
}

impl SubAssign for RecordTotals {
    fn sub_assign(&mut self, other: Self) {
        self.count -= other.count;
        self.operations -= other.operations;
        self.bytes -= other.bytes;
    }
}
