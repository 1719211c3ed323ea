//! The snapshot content format, which is a sequence of length-prefixed protobuf records.
//!
//! A header (format, cluster ID, index, feature level, state hash and Kafka offset) is followed by
//! every row, sorted by kind and key, and then by an end record with the row count. The same image
//! produces the same bytes on every node. The `log` crate adds compression and checksums.

mod reader;
#[cfg(test)]
mod tests;

use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};

pub use self::reader::Reader;
use super::Image;
use crate::rows::hash::partition;
use crate::rows::partition::Partition;
use crate::rows::row::{Row, StateHash};
use crate::rows::wire::message::record::Kind;
use crate::rows::wire::{DecodeError, FORMAT, Wire, message};

/// The largest record that the reader accepts, in bytes. This is twice the size of the idempotency
/// record for the largest batch.
const RECORD_SIZE_MAX: usize = 8 << 20;
/// Buffered output is flushed to the sink once it reaches this many bytes.
const PIECE_SIZE: usize = 64 << 10;
/// The protobuf tag of `Record.partition`.
const PARTITION: u32 = 4;

/// An error while reading a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// A record is corrupt or of an unknown kind.
    #[error("snapshot record {number} at byte {offset}: {source}")]
    Record {
        /// The record number, counting the header as 0.
        number: u64,
        /// The byte offset of the record.
        offset: u64,
        source: DecodeError,
    },
    /// A record is out of order, inconsistent with another record, or too large.
    #[error("snapshot record {number} at byte {offset}: {reason}")]
    Order {
        /// The record number, counting the header as 0.
        number: u64,
        /// The byte offset of the record.
        offset: u64,
        reason: String,
    },
    /// The snapshot ends in the middle of a record or has no end record.
    #[error("snapshot is truncated at byte {offset}: {reason}")]
    Truncated {
        /// The number of bytes read.
        offset: u64,
        reason: &'static str,
    },
    /// The hash of the rows does not match the header.
    #[error("snapshot state hash mismatch: expected {expected}, found {found}")]
    HashMismatch {
        found: StateHash,
        expected: StateHash,
    },
}

/// Writes a snapshot of the image to `sink` in chunks of about 64 KiB.
///
/// # Errors
/// Returns the first error from `sink`.
pub fn write<E>(image: &Image, mut sink: impl FnMut(&[u8]) -> Result<(), E>) -> Result<(), E> {
    let mut piece = Vec::with_capacity(2 * PIECE_SIZE);
    append(&mut piece, Kind::Header(header(image)));
    let mut rows = 0;
    for row in image.rows() {
        append_row(&mut piece, row);
        rows += 1;
        if piece.len() >= PIECE_SIZE {
            sink(&piece)?;
            piece.clear();
        }
    }
    append(&mut piece, Kind::End(message::SnapshotEnd { rows }));
    sink(&piece)
}

fn header(image: &Image) -> message::SnapshotHeader {
    message::SnapshotHeader {
        format: FORMAT,
        cluster_id: image.cluster_id().to_message(),
        index: image.index().to_message(),
        feature_level: image.feature_level().to_message(),
        state_hash: image.state_hash().0.to_message(),
        kafka_offset: image.kafka_offset(),
    }
}

fn append_row(piece: &mut Vec<u8>, row: Row<'_>) {
    let kind = match row {
        Row::Partition(row) => return append_partition(piece, row),
        Row::Settings(row) => Kind::Settings(row.to_message()),
        Row::Topic(row) => Kind::Topic(row.to_message()),
        Row::Broker(row) => Kind::Broker(row.to_message()),
        Row::Dedup(row) => Kind::Dedup(row.to_message()),
        Row::Property(row) => Kind::Property(row.to_message()),
        Row::Group(row) => Kind::Group(row.to_message()),
        Row::Event(row) => Kind::Event(row.to_message()),
    };
    append(piece, kind);
}

/// Appends a length-prefixed record.
fn append(piece: &mut Vec<u8>, kind: Kind) {
    let record = message::Record { kind: Some(kind) };
    encode_varint(record.encoded_len() as u64, piece);
    record.encode_raw(piece);
}

/// Appends a length-prefixed partition record, bypassing the generated type.
fn append_partition(piece: &mut Vec<u8>, row: &Partition) {
    let size = partition::size(row);
    let record = key_len(PARTITION) + encoded_len_varint(size as u64) + size;
    encode_varint(record as u64, piece);
    encode_key(PARTITION, WireType::LengthDelimited, piece);
    encode_varint(size as u64, piece);
    partition::write(row, piece);
}
