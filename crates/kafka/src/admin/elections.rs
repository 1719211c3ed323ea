//! `ElectLeaders`.

use dmq_metadata::{Election, Image, Operation, Partition, Topic, UpdateLeader};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use kafka_protocol::messages::{ElectLeadersRequest, ElectLeadersResponse, TopicName};

use super::{batch, int32, invalid_request, partition_id, status, text, topic_ref};
use crate::context::Context;
use crate::failure::Failure;
use crate::plan::Plan;

pub(crate) fn elect_leaders(
    request: ElectLeadersRequest,
    _version: i16,
    context: &Context<'_>,
) -> Plan<ElectLeadersResponse> {
    let image = context.image;
    let election = match request.election_type {
        0 => Ok(Election::Preferred),
        1 => Ok(Election::Unclean),
        other => Err(invalid_request(format!("unknown election type {other}"))),
    };
    let is_for_all = request.topic_partitions.is_none();
    let topics = match (request.topic_partitions, &election) {
        (Some(topics), _) => topics,
        (None, Ok(election)) => {
            let topics = image.topics_by_name(None);
            topics.map(|topic| due(image, topic, *election)).collect()
        }
        (None, Err(_)) => Vec::new(),
    };
    let (mut items, mut results) = (Vec::new(), Vec::new());
    for (position, topic) in topics.into_iter().enumerate() {
        for index in topic.partitions {
            let election = election.clone();
            let operation = election.and_then(|election| operation(&topic.topic, index, election));
            items.push(((position, index), operation));
        }
        results.push(ReplicaElectionResult::default().with_topic(topic.topic));
    }
    // Version 0 has no field for this error, but it has no election type either.
    let (error_code, _) = status(&election);
    batch::plan(image, items, move |_, outcomes| {
        for ((position, index), outcome) in outcomes {
            let (code, message) = status(&outcome);
            if is_for_all && code == ResponseError::ElectionNotNeeded.code() {
                continue;
            }
            let result = PartitionResult::default()
                .with_partition_id(index)
                .with_error_code(code)
                .with_error_message(message);
            results[position].partition_result.push(result);
        }
        ElectLeadersResponse::default()
            .with_error_code(error_code)
            .with_replica_election_results(results)
    })
}

/// Lists the partitions that need the election, so that the others cost no log entry.
fn due(image: &Image, topic: &Topic, election: Election) -> TopicPartitions {
    let is_due = |row: &Partition| match election {
        Election::Unclean | Election::LongestLog(_) | Election::Automatic(_) => {
            row.leader.is_none()
        }
        Election::Preferred | Election::Designated(_) => !row.has_preferred_leader(),
    };
    let rows = image.partitions_of(topic.id).filter(|row| is_due(row));
    TopicPartitions::default()
        .with_topic(TopicName(text(topic.name.as_str())))
        .with_partitions(rows.map(|row| int32(row.partition_id.0)).collect())
}

fn operation(topic: &str, index: i32, election: Election) -> Result<Operation, Failure> {
    Ok(Operation::UpdateLeader(UpdateLeader {
        topic: topic_ref(topic)?,
        partition_id: partition_id(index)?,
        election,
        leader_epoch: None,
        partition_epoch: None,
    }))
}
