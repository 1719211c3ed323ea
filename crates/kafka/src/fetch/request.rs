//! Reads the fields of a `Fetch` request, in any of its versions.

use std::time::Duration;

use dmq_metadata::kafka::METADATA_TOPIC;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_request::FetchPartition;

use super::{TOPIC_ID, WAIT_MAX};

pub(super) fn replica_of(request: &FetchRequest, version: i16) -> i32 {
    if version >= 15 {
        request.replica_state.replica_id.0
    } else {
        request.replica_id.0
    }
}

pub(super) fn wait_of(request: &FetchRequest) -> Option<Duration> {
    let wait = u64::try_from(request.max_wait_ms).ok().filter(|ms| *ms > 0);
    wait.map(|ms| Duration::from_millis(ms).min(WAIT_MAX))
}

/// Returns the request's only partition and its offset. The error must go on the response as a
/// whole, because a broker exits if the partition has it.
pub(super) fn partition_of(
    request: &FetchRequest,
    version: i16,
) -> Result<(&FetchPartition, u64), ResponseError> {
    if let [topic] = &request.topics[..]
        && let [partition] = &topic.partitions[..]
        && let Ok(offset) = u64::try_from(partition.fetch_offset)
        && partition.partition == 0
        && (topic.topic_id == TOPIC_ID
            || (version < 13 && topic.topic.0.as_str() == METADATA_TOPIC))
    {
        return Ok((partition, offset));
    }
    Err(ResponseError::InvalidRequest)
}
