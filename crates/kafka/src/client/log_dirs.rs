//! `DescribeLogDirs`, which returns the sizes of a broker's replicas and volumes.

use std::ops::RangeInclusive;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
pub use dmq_metadata::log_dirs::{Directory, LogDirs, Space};
use dmq_metadata::{BrokerId, DirectoryId, Image, PartitionId, PartitionKey, TopicName};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;
use kafka_protocol::messages::{self, DescribeLogDirsRequest};

use super::{ClientError, TAGS, body, error_code, frame};
use crate::length_check::Reader;

const DIRECTORIES_MAX: usize = 1_000;
/// Paths end up in messages and metric labels.
const PATH_CHARS_MAX: usize = 255;

/// A version of the request. Version 4 added the volumes, and version 5 the cordons.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version(i16);

/// Formats a directory's ID as it appears in `meta.properties` and in the broker's log.
pub fn format_directory_id(id: DirectoryId) -> String {
    URL_SAFE_NO_PAD.encode(id.0)
}

impl Version {
    pub(super) fn newest_of(supported: &RangeInclusive<i16>) -> Option<Self> {
        let known = [5, 4].into_iter();
        known.map(Self).find(|it| supported.contains(&it.0))
    }
}

/// Returns the frame that asks for all partitions, or only for some, which must be in order.
pub fn request(
    version: Version,
    image: &Image,
    only: Option<&[PartitionKey]>,
) -> Result<Vec<u8>, ClientError> {
    let topic = |keys: &[PartitionKey]| {
        let name = image.topic_by_id(keys.first()?.0)?.name.to_string();
        let numbers = keys.iter().map(|(_, id)| id.0.cast_signed());
        let topic = DescribableLogDirTopic::default().with_topic(messages::TopicName(name.into()));
        Some(topic.with_partitions(numbers.collect()))
    };
    let topics = only.map(|keys| {
        let by_topic = keys.chunk_by(|left, right| left.0 == right.0);
        by_topic.filter_map(topic).collect()
    });
    let request = DescribeLogDirsRequest::default().with_topics(topics);
    frame(&request, version.0)
}

/// Reads a response without its length prefix. It names topics, so `image` must predate the
/// request: a topic that was recreated since then must not get the size of its predecessor.
pub fn read(
    version: Version,
    response: &[u8],
    image: &Image,
    broker: BrokerId,
) -> Result<LogDirs, ClientError> {
    let mut reader = body::<DescribeLogDirsRequest>(response, version.0)?;
    let _throttle_time: [u8; 4] = reader.array()?;
    let count = match (error_code(&mut reader)?, length(&mut reader)?) {
        // Every broker has a directory, and Kafka's own client takes an empty list for a denial.
        (Some(ResponseError::ClusterAuthorizationFailed), _) | (None, 0) => {
            return Err(ClientError::Denied);
        }
        (Some(error), _) => return Err(ClientError::Other(error)),
        (None, count) if count > DIRECTORIES_MAX => return Err(ClientError::Malformed),
        (None, count) => count,
    };
    let mut found = LogDirs::default();
    for position in (0..=u16::MAX).take(count) {
        let (error, path) = (error_code(&mut reader)?, reader.text()?);
        let path = String::from_utf8_lossy(path)
            .chars()
            .take(PATH_CHARS_MAX)
            .collect();
        let mut replicas = Vec::new();
        let (logs, log_bytes) = read_topics(&mut reader, image, broker, &mut replicas)?;
        let (capacity, free) = (size(&mut reader)?, size(&mut reader)?);
        let is_cordoned = version.0 >= 5 && reader.array()? != [0];
        reader.skip(&TAGS)?;
        let sizes = capacity.filter(|bytes| *bytes > 0).zip(free);
        let space = sizes.map(|(capacity_bytes, free)| Space {
            capacity_bytes,
            free_bytes: free.min(capacity_bytes),
        });
        found.directories.push(Directory {
            path,
            is_offline: error == Some(ResponseError::KafkaStorageError),
            is_cordoned,
            space,
            logs,
            log_bytes,
        });
        if error.is_none() {
            let located = replicas
                .into_iter()
                .map(|(key, bytes)| (key, bytes, position));
            found.replicas.extend(located);
        }
    }
    reader.skip(&TAGS)?;
    Ok(found)
}

/// Adds a directory's replicas to `replicas`, and returns the number and size of all its logs.
fn read_topics(
    reader: &mut Reader<'_>,
    image: &Image,
    broker: BrokerId,
    replicas: &mut Vec<(PartitionKey, u64)>,
) -> Result<(u64, u64), ClientError> {
    let (mut logs, mut log_bytes) = (0, 0_u64);
    for _ in 0..length(reader)? {
        let name = str::from_utf8(reader.text()?).ok();
        let name = name.and_then(|name| TopicName::parse(name).ok());
        let topic = name.and_then(|name| Some(image.topic_by_name(&name)?.id));
        for _ in 0..length(reader)? {
            let id = PartitionId(u32::from_be_bytes(reader.array()?));
            let bytes = size(reader)?.ok_or(ClientError::Malformed)?;
            let _offset_lag: [u8; 8] = reader.array()?;
            let is_future = reader.array()? != [0];
            reader.skip(&TAGS)?;
            logs += 1;
            log_bytes = log_bytes.saturating_add(bytes);
            let partition = topic.and_then(|topic| image.partition(topic, id));
            let assigned = partition.filter(|it| !is_future && it.is_replica(broker));
            replicas.extend(assigned.map(|partition| (partition.key(), bytes)));
        }
        reader.skip(&TAGS)?;
    }
    Ok((logs, log_bytes))
}

fn length(reader: &mut Reader<'_>) -> Result<usize, ClientError> {
    Ok(reader.varint()?.saturating_sub(1))
}

/// Kafka reports an unknown size as -1.
fn size(reader: &mut Reader<'_>) -> Result<Option<u64>, ClientError> {
    Ok(u64::try_from(i64::from_be_bytes(reader.array()?)).ok())
}
