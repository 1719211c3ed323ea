//! A streaming, validating snapshot reader. The input can be split at any byte.

use std::sync::Arc;

use super::{RECORD_SIZE_MAX, SnapshotError};
use crate::image::Image;
use crate::rows::broker::Broker;
use crate::rows::changes::Change;
use crate::rows::dedup::{DedupEntry, DedupKey};
use crate::rows::events::{Event, EventId};
use crate::rows::group::Group;
use crate::rows::ids::{BrokerId, FeatureLevel, LogIndex, TopicId};
use crate::rows::names::ClusterId;
use crate::rows::partition::{Partition, PartitionKey};
use crate::rows::property::Property;
use crate::rows::row::{Settings, StateHash};
use crate::rows::scope::PropertyKey;
use crate::rows::topic::Topic;
use crate::rows::wire::message::record::Kind;
use crate::rows::wire::{DecodeError, Wire, check_format, decode, known, malformed, message};

/// The maximum length of a 64-bit varint.
const VARINT_SIZE_MAX: usize = 10;

/// Rebuilds an image from a snapshot. Call `push` for each chunk, then `finish`.
#[derive(Debug, Default)]
pub struct Reader {
    /// Buffered bytes that do not yet form a complete record.
    rest: Vec<u8>,
    /// The offset of `rest` within the snapshot.
    offset: u64,
    /// The number of the next record.
    number: u64,
    /// `None` until the header has been read.
    loading: Option<PartialImage>,
}

/// A partially loaded image.
#[derive(Debug)]
struct PartialImage {
    image: Image,
    level: FeatureLevel,
    expected: StateHash,
    last: Position,
    rows: u64,
    ended: bool,
}

/// The kind and key of a row. Positions must strictly increase through the snapshot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Position {
    Header,
    Settings,
    Topic(TopicId),
    Partition(PartitionKey),
    Broker(BrokerId),
    Dedup(DedupKey),
    Property(PropertyKey),
    Group(String),
    Event(EventId),
}

/// The reason that a record is invalid. [`SnapshotError`] adds its location.
enum RecordError {
    Content(DecodeError),
    Order(String),
}

impl From<DecodeError> for RecordError {
    fn from(error: DecodeError) -> Self {
        Self::Content(error)
    }
}

impl Reader {
    pub fn new() -> Self {
        Self::default()
    }

    /// Reads the next chunk. Apart from the image, at most one incomplete record is kept in memory.
    ///
    /// # Errors
    /// See [`SnapshotError`]. The reader must not be used after an error.
    pub fn push(&mut self, piece: &[u8]) -> Result<(), SnapshotError> {
        self.rest.extend_from_slice(piece);
        let mut start = 0;
        while let Some((head, size)) = self.next_record(start)? {
            let record = start + head..start + head + size;
            self.take(record.clone())?;
            self.offset += (record.end - start) as u64;
            self.number += 1;
            start = record.end;
        }
        self.rest.drain(..start);
        Ok(())
    }

    /// Returns the image once all chunks have been pushed.
    ///
    /// # Errors
    /// See [`SnapshotError`].
    pub fn finish(self) -> Result<Image, SnapshotError> {
        let offset = self.offset + self.rest.len() as u64;
        let truncated = |reason| SnapshotError::Truncated { offset, reason };
        if !self.rest.is_empty() {
            return Err(truncated("the last record is incomplete"));
        }
        let loading = self
            .loading
            .ok_or_else(|| truncated("the header is missing"))?;
        if !loading.ended {
            return Err(truncated("the end record is missing"));
        }
        let found = loading.image.state_hash();
        if found != loading.expected {
            return Err(SnapshotError::HashMismatch {
                found,
                expected: loading.expected,
            });
        }
        Ok(loading.image)
    }

    /// Returns the lengths of the prefix and the record at `start` in `rest`, or `None` if the
    /// record is incomplete.
    fn next_record(&self, start: usize) -> Result<Option<(usize, usize)>, SnapshotError> {
        let bytes = &self.rest[start..];
        let Some(head) = bytes
            .iter()
            .take(VARINT_SIZE_MAX)
            .position(|byte| *byte < 0x80)
        else {
            return if bytes.len() >= VARINT_SIZE_MAX {
                Err(self.with_location(RecordError::Order("invalid length prefix".to_owned())))
            } else {
                Ok(None)
            };
        };
        let mut prefix = &bytes[..=head];
        let size = prost::encoding::decode_varint(&mut prefix).unwrap_or(u64::MAX);
        match usize::try_from(size) {
            Ok(size) if size <= RECORD_SIZE_MAX => {
                Ok((bytes.len() > head + size).then_some((head + 1, size)))
            }
            _ => {
                let reason =
                    format!("record size {size} exceeds the limit of {RECORD_SIZE_MAX} bytes");
                Err(self.with_location(RecordError::Order(reason)))
            }
        }
    }

    fn take(&mut self, record: std::ops::Range<usize>) -> Result<(), SnapshotError> {
        let kind = decode("record", &self.rest[record])
            .and_then(|record: message::Record| known("a record", record.kind))
            .map_err(|error| self.with_location(error.into()))?;
        let taken = match (&mut self.loading, kind) {
            (None, Kind::Header(header)) => PartialImage::begin(header).map(|loading| {
                self.loading = Some(loading);
            }),
            (None, _) => out_of_order("the first record is not a header"),
            (Some(loading), kind) => loading.take(kind),
        };
        taken.map_err(|cause| self.with_location(cause))
    }

    fn with_location(&self, cause: RecordError) -> SnapshotError {
        let (number, offset) = (self.number, self.offset);
        match cause {
            RecordError::Content(source) => SnapshotError::Record {
                number,
                offset,
                source,
            },
            RecordError::Order(reason) => SnapshotError::Order {
                number,
                offset,
                reason,
            },
        }
    }
}

impl PartialImage {
    fn begin(header: message::SnapshotHeader) -> Result<Self, RecordError> {
        check_format("a snapshot", header.format)?;
        let level = FeatureLevel::from_message(header.feature_level)?;
        if level > FeatureLevel::MAX {
            let unknown = format!("a snapshot at feature level {level}");
            return Err(DecodeError::UnknownEntry(unknown).into());
        }
        let mut image = Image::new(ClusterId::from_message(header.cluster_id)?);
        image.set_index(LogIndex::from_message(header.index)?);
        image.set_kafka_offset(header.kafka_offset);
        Ok(Self {
            image,
            level,
            expected: u128::from_message(header.state_hash).map(StateHash)?,
            last: Position::Header,
            rows: 0,
            ended: false,
        })
    }

    fn take(&mut self, kind: Kind) -> Result<(), RecordError> {
        if self.ended {
            return out_of_order("unexpected record after the end record");
        }
        let (position, change) = match kind {
            Kind::Header(_) => return out_of_order("duplicate header"),
            Kind::End(end) => return self.end(end),
            Kind::Settings(row) => return self.settings(Settings::from_message(row)?),
            Kind::Topic(row) => {
                let row = Arc::<Topic>::from_message(row)?;
                (Position::Topic(row.id), Change::PutTopic(row))
            }
            Kind::Partition(row) => {
                let row = Arc::<Partition>::from_message(row)?;
                self.check_partition(&row)?;
                (Position::Partition(row.key()), Change::PutPartition(row))
            }
            Kind::Broker(row) => {
                let row = Arc::<Broker>::from_message(row)?;
                (Position::Broker(row.id), Change::PutBroker(row))
            }
            Kind::Dedup(row) => {
                let row = Arc::<DedupEntry>::from_message(row)?;
                (Position::Dedup(row.key.clone()), Change::PutDedup(row))
            }
            Kind::Property(row) => {
                let row = Arc::<Property>::from_message(row)?;
                (Position::Property(row.key()), Change::PutProperty(row))
            }
            Kind::Group(row) => {
                let row = Arc::<Group>::from_message(row)?;
                (Position::Group(row.id()), Change::PutGroup(row))
            }
            Kind::Event(row) => {
                let row = Arc::<Event>::from_message(row)?;
                (Position::Event(row.id), Change::PutEvent(row))
            }
        };
        self.check_order(position)?;
        let result = self.image.update(&[change]);
        result.map_err(|error| malformed("property", error.to_string()).into())
    }

    /// Checks that rows are in ascending order, and counts this one.
    fn check_order(&mut self, position: Position) -> Result<(), RecordError> {
        if self.last == Position::Header && position != Position::Settings {
            return out_of_order("expected the settings record after the header");
        }
        if position <= self.last {
            return out_of_order("the record is out of order or is a duplicate");
        }
        self.last = position;
        self.rows += 1;
        Ok(())
    }

    fn settings(&mut self, settings: Settings) -> Result<(), RecordError> {
        self.check_order(Position::Settings)?;
        if settings.feature_level != self.level {
            let level = settings.feature_level;
            return out_of_order(format!("feature level {level} does not match the header"));
        }
        self.image.set_log_time(settings.log_time);
        self.image.set_feature_level(settings.feature_level);
        Ok(())
    }

    fn check_partition(&self, row: &Partition) -> Result<(), RecordError> {
        let topic = self.image.topic_by_id(row.topic_id);
        if topic.is_some_and(|topic| row.partition_id.0 < topic.partition_count) {
            return Ok(());
        }
        let key = format!("partition {} of topic {}", row.partition_id, row.topic_id);
        out_of_order(format!("{key} is out of range, or its topic is missing"))
    }

    fn end(&mut self, end: message::SnapshotEnd) -> Result<(), RecordError> {
        let (written, read) = (end.rows, self.rows);
        if written != read {
            return out_of_order(format!("expected {written} rows, found {read}"));
        }
        let topics = self.image.topics();
        let expected: usize = topics.map(|topic| topic.partition_count as usize).sum();
        let read = self.image.counts().partitions;
        if expected != read {
            return out_of_order(format!(
                "expected {expected} partitions across all topics, found {read}"
            ));
        }
        // The offset is not covered by the state hash.
        let offset = self.image.kafka_offset();
        let has_voters = !self.image.kafka_voters().is_empty();
        if self.image.serves_kafka() != has_voters || i64::try_from(offset).is_err() {
            return out_of_order(format!("Kafka offset {offset} does not match the rows"));
        }
        self.ended = true;
        Ok(())
    }
}

fn out_of_order<T>(reason: impl Into<String>) -> Result<T, RecordError> {
    Err(RecordError::Order(reason.into()))
}
