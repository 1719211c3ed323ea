//! The requests and responses with which logs are examined.

use std::collections::BTreeMap;

use dmq_metadata::longest_log::Question;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, FetchRequest, ListOffsetsRequest, TopicName};

use super::gaps::Batch;
use crate::client::{ClientError, TAGS, body, error_code};
use crate::length_check::{Field, Reader};

/// The first version that can ask for the start of the local log.
pub(super) const LIST_OFFSETS_VERSION: i16 = 8;
/// The first version with `lastFetchedEpoch`, and the last that names topics.
pub(super) const FETCH_VERSION: i16 = 12;
/// Makes a follower respond, and with its log end instead of the high watermark.
const DEBUGGING_REPLICA: BrokerId = BrokerId(-2);
const NO_SESSION: i32 = -1;
const DIVERGING_EPOCH_TAG: usize = 0;
/// What follows the offsets of a fetched partition: the aborted transactions and the preferred
/// replica.
const BEFORE_RECORDS: [Field; 2] = [
    Field::Array(&Field::Struct(&[Field::Fixed(16)])),
    Field::Fixed(4),
];

/// One value for each partition of a request.
pub(super) type ByTopic<T> = BTreeMap<String, BTreeMap<i32, T>>;

pub(super) fn insert<T>(all: &mut ByTopic<T>, topic: &str, question: Question, value: T) {
    let (_, id) = question.key;
    let partitions = all.entry(topic.to_owned()).or_default();
    partitions.insert(id.0.cast_signed(), value);
}

pub(super) fn list_offsets<T>(
    asked: &ByTopic<T>,
    timestamp: i64,
    leader_epoch: impl Fn(&T) -> i32,
) -> ListOffsetsRequest {
    let topics = asked.iter().map(|(name, values)| {
        let partitions = values.iter().map(|(index, value)| {
            ListOffsetsPartition::default()
                .with_partition_index(*index)
                .with_current_leader_epoch(leader_epoch(value))
                .with_timestamp(timestamp)
        });
        ListOffsetsTopic::default()
            .with_name(TopicName(name.clone().into()))
            .with_partitions(partitions.collect())
    });
    ListOffsetsRequest::default()
        .with_replica_id(DEBUGGING_REPLICA)
        .with_topics(topics.collect())
}

pub(super) fn fetch<T>(
    asked: &ByTopic<T>,
    partition: impl Fn(&T) -> FetchPartition,
) -> FetchRequest {
    let topics = asked.iter().map(|(name, values)| {
        let partitions = values
            .iter()
            .map(|(index, value)| partition(value).with_partition(*index));
        FetchTopic::default()
            .with_topic(TopicName(name.clone().into()))
            .with_partitions(partitions.collect())
    });
    FetchRequest::default()
        .with_max_bytes(0)
        .with_session_epoch(NO_SESSION)
        .with_topics(topics.collect())
}

/// Returns the number of topics in a response, and a reader at the first.
pub(super) fn topics(response: &[u8], is_fetch: bool) -> Result<(usize, Reader<'_>), ClientError> {
    let mut reader = if is_fetch {
        body::<FetchRequest>(response, FETCH_VERSION)?
    } else {
        body::<ListOffsetsRequest>(response, LIST_OFFSETS_VERSION)?
    };
    let _throttle_time: [u8; 4] = reader.array()?;
    if is_fetch {
        if let Some(error) = error_code(&mut reader)? {
            return Err(ClientError::Other(error));
        }
        let _session: [u8; 4] = reader.array()?;
    }
    Ok((reader.varint()?.saturating_sub(1), reader))
}

/// Takes each partition's value out of `asked`, and lets `read` continue at its error code.
pub(super) fn read_partitions<'a, T>(
    topics: usize,
    reader: &mut Reader<'a>,
    asked: &mut ByTopic<T>,
    mut read: impl FnMut(&str, T, &mut Reader<'a>) -> Result<(), ClientError>,
) -> Result<(), ClientError> {
    for _ in 0..topics {
        let topic = str::from_utf8(reader.text()?).map_err(|_| ClientError::Malformed)?;
        for _ in 1..reader.varint()? {
            let index = i32::from_be_bytes(reader.array()?);
            let value = asked
                .get_mut(topic)
                .and_then(|values| values.remove(&index));
            read(topic, value.ok_or(ClientError::Malformed)?, reader)?;
        }
        reader.skip(&TAGS)?;
    }
    Ok(())
}

/// Reads the rest of a listed partition.
pub(super) fn read_offset(reader: &mut Reader<'_>) -> Result<Option<u64>, ClientError> {
    let _timestamp: [u8; 8] = reader.array()?;
    let offset = u64::try_from(i64::from_be_bytes(reader.array()?));
    let _leader_epoch: [u8; 4] = reader.array()?;
    reader.skip(&TAGS)?;
    Ok(offset.ok())
}

/// A fetched partition.
pub(super) struct Fetched {
    pub(super) log_start: i64,
    /// The latest epoch up to `lastFetchedEpoch`, and the offset at which it ends.
    pub(super) diverging_epoch: Option<(i32, i64)>,
}

impl Fetched {
    /// Reads the rest of a fetched partition.
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, ClientError> {
        let log_start = read_up_to_records(reader)?;
        reader.skip(&Field::Text)?;
        let mut diverging_epoch = None;
        for _ in 0..reader.varint()? {
            let (tag, size) = (reader.varint()?, reader.varint()?);
            if tag == DIVERGING_EPOCH_TAG {
                let epoch = i32::from_be_bytes(reader.array()?);
                diverging_epoch = Some((epoch, i64::from_be_bytes(reader.array()?)));
                reader.skip(&TAGS)?;
            } else {
                reader.skip(&Field::Fixed(size))?;
            }
        }
        Ok(Self {
            log_start,
            diverging_epoch,
        })
    }

    /// Reads up to the header of the first batch, and returns the length of the records after it.
    pub(super) fn read_first_batch(
        reader: &mut Reader<'_>,
    ) -> Result<(Option<Batch>, usize), ClientError> {
        read_up_to_records(reader)?;
        let length = reader.varint()?.saturating_sub(1);
        let before = reader.remaining();
        let batch = (length > 0).then(|| Batch::read(reader)).transpose()?;
        let rest = length.checked_sub(before - reader.remaining());
        Ok((batch, rest.ok_or(ClientError::Malformed)?))
    }
}

/// Skips to the end of a fetched partition.
pub(super) fn skip_records(reader: &mut Reader<'_>, length: usize) -> Result<(), ClientError> {
    reader.skip(&Field::Fixed(length))?;
    Ok(reader.skip(&TAGS)?)
}

/// Returns the start of the log.
fn read_up_to_records(reader: &mut Reader<'_>) -> Result<i64, ClientError> {
    let _watermarks: [u8; 16] = reader.array()?;
    let log_start = i64::from_be_bytes(reader.array()?);
    BEFORE_RECORDS
        .iter()
        .try_for_each(|field| reader.skip(field))?;
    Ok(log_start)
}
