//! Row hashing. The sum of all row hashes is the state hash, which members compare to detect
//! divergence. It guards against bugs, not tampering.
//!
//! At feature level 0, every row hashes to 0. From level 1, the hash is XXH3-128 with seed 0 over a
//! kind byte followed by the row's protobuf message, with fields in tag order and defaults omitted.
//! The kinds are 1 settings, 2 topic, 3 partition, 4 broker, 5 idempotency record, 6 property, 7
//! group and 8 event.
//!
//! The messages of events and recorded rejections are not hashed, so that versions can word them
//! differently. Sensitive values are excluded because they are not written to the database.

pub(crate) mod partition;

use prost::Message;
use xxhash_rust::xxh3::xxh3_128;

use super::ids::FeatureLevel;
use super::row::{Row, StateHash};
use super::wire::{Wire, message};

/// Rows smaller than this are hashed without allocating. A partition with 20 replicas fits.
const STACK_SIZE: usize = 256;

/// Returns the hash of a row at the given feature level.
pub fn row_hash(row: Row<'_>, level: FeatureLevel) -> StateHash {
    if level == FeatureLevel::ZERO {
        return StateHash::default();
    }
    with_hashed_bytes(row, |bytes| StateHash(xxh3_128(bytes)))
}

/// Calls `consume` with the bytes that are hashed for a row.
pub(crate) fn with_hashed_bytes<T>(row: Row<'_>, consume: impl FnOnce(&[u8]) -> T) -> T {
    match row {
        Row::Settings(row) => with_message(1, &row.to_message(), consume),
        Row::Topic(row) => with_message(2, &row.to_message(), consume),
        Row::Partition(row) => {
            let write = |mut bytes: &mut [u8]| partition::write(row, &mut bytes);
            with_bytes(3, partition::size(row), write, consume)
        }
        Row::Broker(row) => with_message(4, &row.to_message(), consume),
        Row::Dedup(row) => {
            let mut message = row.to_message();
            message.outcome.iter_mut().for_each(strip_rejection_text);
            with_message(5, &message, consume)
        }
        Row::Property(row) => {
            let message = message::Property {
                value: row.hashed_value().to_owned(),
                ..row.to_message()
            };
            with_message(6, &message, consume)
        }
        Row::Group(row) => with_message(7, &row.to_message(), consume),
        Row::Event(row) => {
            let mut message = row.to_message();
            message.message.clear();
            with_message(8, &message, consume)
        }
    }
}

fn with_message<T>(kind: u8, message: &impl Message, consume: impl FnOnce(&[u8]) -> T) -> T {
    let write = |mut bytes: &mut [u8]| message.encode_raw(&mut bytes);
    with_bytes(kind, message.encoded_len(), write, consume)
}

/// Calls `consume` with the kind byte followed by `size` bytes filled in by `write`.
fn with_bytes<T>(
    kind: u8,
    size: usize,
    write: impl FnOnce(&mut [u8]),
    consume: impl FnOnce(&[u8]) -> T,
) -> T {
    let mut stack = [0; STACK_SIZE];
    let mut heap = Vec::new();
    let bytes = if size < STACK_SIZE {
        &mut stack[..=size]
    } else {
        heap.resize(1 + size, 0);
        &mut heap[..]
    };
    bytes[0] = kind;
    write(&mut bytes[1..]);
    consume(bytes)
}

/// Clears the message and field of every rejection in the outcome.
fn strip_rejection_text(outcome: &mut message::Outcome) {
    use message::outcome::Kind;
    match &mut outcome.kind {
        Some(Kind::Rejected(rejection)) => {
            rejection.message.clear();
            rejection.field = None;
        }
        Some(Kind::BatchDone(batch)) => batch.outcomes.iter_mut().for_each(strip_rejection_text),
        _ => {}
    }
}
