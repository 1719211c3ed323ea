//! The content of a snapshot: protobuf records, each with its length before it.
//!
//! First comes a header (format, cluster id, index, feature level, state hash), then every row, sorted by kind and key, then
//! an end record with the number of rows. The same image gives the same bytes on every node. The crate `log` adds
//! compression and checksums.

mod reader;
#[cfg(test)]
mod tests;

use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint, encoded_len_varint, key_len};

pub use self::reader::Reader;
use crate::hash::partition;
use crate::image::Image;
use crate::partition::Partition;
use crate::row::{Row, StateHash};
use crate::wire::message::{self, record::Kind};
use crate::wire::{DecodeError, FORMAT, Wire};

/// Longest record that a reader accepts, in bytes: twice the remembered answer to the largest batch.
const RECORD_SIZE_MAX: usize = 8 << 20;
/// A piece goes to the sink once it has this size, in bytes.
const PIECE_SIZE: usize = 64 << 10;
/// Number of the field `partition` in a record.
const PARTITION: u32 = 4;

/// Why a snapshot was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// A record is damaged or unknown.
    #[error("snapshot record {number} at byte {offset}: {source}")]
    Record {
        /// Number of the record. The header is 0.
        number: u64,
        /// Where it begins.
        offset: u64,
        /// What is wrong with it.
        source: DecodeError,
    },
    /// A record is out of place, contradicts another one, or is longer than the limit.
    #[error("snapshot record {number} at byte {offset}: {reason}")]
    Order {
        /// Number of the record. The header is 0.
        number: u64,
        /// Where it begins.
        offset: u64,
        /// What is wrong with it.
        reason: String,
    },
    /// The snapshot ends within a record, or without its end record.
    #[error("snapshot ends early, at byte {offset}: {reason}")]
    Truncated {
        /// Bytes seen.
        offset: u64,
        /// What is missing.
        reason: &'static str,
    },
    /// The hash of the rows is not the one in the header.
    #[error("snapshot rows hash to {found}, the header says {expected}")]
    HashMismatch {
        /// Hash of the rows that were read.
        found: StateHash,
        /// Hash in the header.
        expected: StateHash,
    },
}

/// Writes the image's content in pieces of about 64 KiB to `sink`.
///
/// # Errors
/// The first error of `sink`.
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
    };
    append(piece, kind);
}

/// Appends a record with its length before it.
fn append(piece: &mut Vec<u8>, kind: Kind) {
    let record = message::Record { kind: Some(kind) };
    encode_varint(record.encoded_len() as u64, piece);
    record.encode_raw(piece);
}

/// Does the same for a partition, without the generated type.
fn append_partition(piece: &mut Vec<u8>, row: &Partition) {
    let size = partition::size(row);
    let record = key_len(PARTITION) + encoded_len_varint(size as u64) + size;
    encode_varint(record as u64, piece);
    encode_key(PARTITION, WireType::LengthDelimited, piece);
    encode_varint(size as u64, piece);
    partition::write(row, piece);
}
