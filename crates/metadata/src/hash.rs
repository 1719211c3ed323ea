//! The hash of a row. The sum over all rows is the state hash, by which members notice that they differ.
//!
//! At feature level 0 every row counts 0. From level 1 on the hash is XXH3-128 with seed 0 over one byte for the kind
//! (1 settings, 2 topic, 3 partition, 4 broker, 5 answer, 6 property, 7 group) and the protobuf message of the row, with the fields
//! in the order of their numbers and without defaults. Of a remembered rejection only the code counts, so that a newer version may use
//! better words. A sensitive value does not count, because databases do not get it. The hash finds mistakes, not forgeries.

pub(crate) mod partition;

use prost::Message;
use xxhash_rust::xxh3::xxh3_128;

use crate::ids::FeatureLevel;
use crate::row::{Row, StateHash};
use crate::wire::{Wire, message};

/// Shorter rows are hashed without allocating memory. A partition with 20 replicas is shorter.
const STACK_SIZE: usize = 256;

/// Hash of a row at a feature level.
pub fn row_hash(row: Row<'_>, level: FeatureLevel) -> StateHash {
    if level == FeatureLevel::ZERO {
        return StateHash::default();
    }
    with_hashed_bytes(row, |bytes| StateHash(xxh3_128(bytes)))
}

/// Hands the bytes that are hashed for a row to `consume`.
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
            message.outcome.iter_mut().for_each(remove_words);
            with_message(5, &message, consume)
        }
        Row::Property(row) => {
            let message = message::Property {
                value: row.shown().unwrap_or_default().to_owned(),
                ..row.to_message()
            };
            with_message(6, &message, consume)
        }
        Row::Group(row) => with_message(7, &row.to_message(), consume),
    }
}

fn with_message<T>(kind: u8, message: &impl Message, consume: impl FnOnce(&[u8]) -> T) -> T {
    let write = |mut bytes: &mut [u8]| message.encode_raw(&mut bytes);
    with_bytes(kind, message.encoded_len(), write, consume)
}

/// Hands the kind and the `size` bytes that `write` fills in to `consume`.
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

/// Removes message and field from every rejection.
fn remove_words(outcome: &mut message::Outcome) {
    use message::outcome::Kind;
    match &mut outcome.kind {
        Some(Kind::Rejected(rejection)) => {
            rejection.message.clear();
            rejection.field = None;
        }
        Some(Kind::BatchDone(batch)) => batch.outcomes.iter_mut().for_each(remove_words),
        _ => {}
    }
}
