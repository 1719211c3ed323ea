//! Asks a broker what its logs record about idempotent producers. Any replica responds, with or
//! without a leader, but not while an append to one of those logs hangs.

use std::collections::BTreeMap;

use dmq_metadata::{Image, PartitionId, PartitionKey, TopicId, TopicName};
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::{self, DescribeProducersRequest};

use super::{ClientError, TAGS, body, error_code, frame};
use crate::length_check::Field::{Fixed, Text};
use crate::length_check::Reader;

const VERSION: i16 = 0;

/// The state of one producer in one log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Producer {
    pub epoch: i32,
    /// The sequence number of its last record, or -1 if this epoch has none.
    pub last_sequence: i32,
    /// The first offset of its open transaction.
    pub transaction_start: Option<u64>,
}

/// The producers of one log, by producer ID.
pub type Producers = BTreeMap<i64, Producer>;

/// Returns the frame that asks for the producers of these partitions.
pub fn request(
    image: &Image,
    keys: impl IntoIterator<Item = PartitionKey>,
) -> Result<Vec<u8>, ClientError> {
    let mut by_topic = BTreeMap::<TopicId, Vec<i32>>::new();
    for (topic, partition) in keys {
        let indexes = by_topic.entry(topic).or_default();
        indexes.push(partition.0.cast_signed());
    }
    let topics = by_topic.into_iter().filter_map(|(id, indexes)| {
        let name = messages::TopicName(image.topic_by_id(id)?.name.to_string().into());
        let topic = TopicRequest::default().with_name(name);
        Some(topic.with_partition_indexes(indexes))
    });
    let request = DescribeProducersRequest::default().with_topics(topics.collect());
    frame(&request, VERSION)
}

/// Reads a response without its length prefix. Leaves out the partitions that have an error.
pub fn read(
    response: &[u8],
    image: &Image,
) -> Result<BTreeMap<PartitionKey, Producers>, ClientError> {
    let mut reader = body::<DescribeProducersRequest>(response, VERSION)?;
    let _throttle_time: [u8; 4] = reader.array()?;
    let mut found = BTreeMap::new();
    for _ in 1..reader.varint()? {
        let name = str::from_utf8(reader.text()?).ok();
        let name = name.and_then(|name| TopicName::parse(name).ok());
        let topic = name.and_then(|name| image.topic_by_name(&name));
        let topic = topic.ok_or(ClientError::Malformed)?;
        for _ in 1..reader.varint()? {
            let partition = PartitionId(u32::from_be_bytes(reader.array()?));
            let error = error_code(&mut reader)?;
            reader.skip(&Text)?;
            let producers = (1..reader.varint()?).map(|_| producer(&mut reader));
            let producers = producers.collect::<Result<Producers, _>>()?;
            reader.skip(&TAGS)?;
            if error.is_none() {
                found.insert((topic.id, partition), producers);
            }
        }
        reader.skip(&TAGS)?;
    }
    Ok(found)
}

fn producer(reader: &mut Reader<'_>) -> Result<(i64, Producer), ClientError> {
    let id = i64::from_be_bytes(reader.array()?);
    let epoch = i32::from_be_bytes(reader.array()?);
    let last_sequence = i32::from_be_bytes(reader.array()?);
    // The last timestamp, and the coordinator's epoch.
    reader.skip(&Fixed(12))?;
    let transaction_start = u64::try_from(i64::from_be_bytes(reader.array()?)).ok();
    reader.skip(&TAGS)?;
    let producer = Producer {
        epoch,
        last_sequence,
        transaction_start,
    };
    Ok((id, producer))
}

#[cfg(test)]
mod tests {
    use dmq_metadata::fixtures::{assigned, serving};
    use kafka_protocol::ResponseError;
    use kafka_protocol::messages::DescribeProducersResponse;
    use kafka_protocol::messages::describe_producers_response::{
        PartitionResponse, ProducerState, TopicResponse,
    };

    use super::*;
    use crate::client::tests::response;

    #[test]
    fn partition_with_an_error_is_not_one_without_producers() {
        let mut cluster = serving(1);
        cluster.expect(assigned("orders", &[&[1], &[1]]));
        let state = ProducerState::default()
            .with_producer_id(7.into())
            .with_producer_epoch(2)
            .with_last_sequence(40)
            .with_current_txn_start_offset(-1);
        let denied = PartitionResponse::default()
            .with_partition_index(1)
            .with_error_code(ResponseError::TopicAuthorizationFailed.code());
        let served = PartitionResponse::default().with_active_producers(vec![state]);
        let topic = TopicResponse::default()
            .with_name(messages::TopicName("orders".into()))
            .with_partitions(vec![denied, served]);
        let body = DescribeProducersResponse::default().with_topics(vec![topic]);
        let bytes = response::<DescribeProducersRequest>(&body, VERSION);
        let producer = Producer {
            epoch: 2,
            last_sequence: 40,
            transaction_start: None,
        };
        let key = cluster.partition("orders", 0).key();
        let expected = BTreeMap::from([(key, Producers::from([(7, producer)]))]);
        assert_eq!(read(&bytes, &cluster.image), Ok(expected));
        let truncated = &bytes[..bytes.len() - 10];
        assert_eq!(read(truncated, &cluster.image), Err(ClientError::Malformed));
    }
}
