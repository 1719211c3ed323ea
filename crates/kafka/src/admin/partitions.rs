//! `CreatePartitions`.

use dmq_metadata::kafka::AclOperation;
use dmq_metadata::{CreatePartitions, Image, Operation};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::{CreatePartitionsRequest, CreatePartitionsResponse};

use super::{batch, distinct, find_topic, int32, invalid_assignment, replicas, status, topic_ref};
use crate::context::Context;
use crate::failure::Failure;
use crate::plan::Plan;
use crate::quota::Mode;

/// The first version that can be rejected for exceeding a quota.
const REPORTS_QUOTA: i16 = 3;

pub(crate) fn create_partitions(
    request: CreatePartitionsRequest,
    version: i16,
    context: &Context<'_>,
) -> Plan<CreatePartitionsResponse> {
    let (image, access) = (context.image, &context.access);
    let mut items = Vec::new();
    for (topic, unique) in distinct(request.topics, |topic| topic.name.clone()) {
        let operation = unique.and_then(|()| {
            access.require_topic(AclOperation::Alter, &topic.name)?;
            operation(&topic).or_else(|failure| check_growth(image, &topic).and(Err(failure)))
        });
        items.push((topic.name, operation));
    }
    let mode = Mode::of(version, REPORTS_QUOTA);
    let throttle = CreatePartitionsResponse::with_throttle_time_ms;
    let plan = batch::plan_charged(context, mode, items, throttle, |_, outcomes| {
        let results = outcomes.into_iter().map(|(name, outcome)| {
            let (code, message) = status(&outcome);
            CreatePartitionsTopicResult::default()
                .with_name(name)
                .with_error_code(code)
                .with_error_message(message)
        });
        CreatePartitionsResponse::default().with_results(results.collect())
    });
    plan.with_validate_only(request.validate_only)
}

fn operation(topic: &CreatePartitionsTopic) -> Result<Operation, Failure> {
    let assigned = match topic.assignments.as_deref() {
        None => None,
        Some([]) => return Err(invalid_assignment("the list of assignments is empty")),
        Some(assignments) => {
            let lists = assignments.iter().map(|new| replicas(&new.broker_ids));
            Some(lists.collect::<Result<_, _>>()?)
        }
    };
    batch::checked(Operation::CreatePartitions(CreatePartitions {
        topic: topic_ref(&topic.name)?,
        count: u32::try_from(topic.count).map_err(|_| too_few(topic, 0))?,
        assigned,
    }))
}

/// Finds the faults that Kafka reports before it looks at the assignments.
fn check_growth(image: &Image, topic: &CreatePartitionsTopic) -> Result<(), Failure> {
    let current = int32(find_topic(image, &topic.name)?.partition_count);
    if topic.count > current {
        return Ok(());
    }
    Err(too_few(topic, current))
}

fn too_few(topic: &CreatePartitionsTopic, current: i32) -> Failure {
    let message = format!(
        "partition count {}: must be greater than the current partition count ({current})",
        topic.count
    );
    Failure::new(ResponseError::InvalidPartitions, message)
}
