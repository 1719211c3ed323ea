//! `CreateTopics`.

use dmq_metadata::kafka::{AclOperation, METADATA_TOPIC, ResourceType};
use dmq_metadata::{
    BrokerId, CreateTopic, Image, LogIndex, Operation, PARTITIONS_PER_COMMAND_MAX, Reply, Topic,
    TopicConfigs, TopicLayout, TopicName, WallTime,
};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::create_topics_response::{
    CreatableTopicConfigs, CreatableTopicResult,
};
use kafka_protocol::messages::{CreateTopicsRequest, CreateTopicsResponse};

use super::describe_configs::of_topic;
use super::{
    batch, distinct, find_topic, int32, invalid_assignment, invalid_request, replicas, status,
};
use crate::auth::Access;
use crate::context::Context;
use crate::failure::{Failure, Outcome};
use crate::plan::Plan;
use crate::quota::Mode;
use crate::ratio::without_exponent;

/// The count that asks for the cluster's default, or that accompanies an explicit assignment.
const UNSET: i32 = -1;
/// The first version whose response describes the new topic.
const DESCRIBES_TOPIC: i16 = 5;
/// The first version that can be rejected for exceeding a quota.
const REPORTS_QUOTA: i16 = 6;

pub(crate) fn create_topics(
    request: CreateTopicsRequest,
    version: i16,
    context: &Context<'_>,
) -> Plan<CreateTopicsResponse> {
    let (image, access) = (context.image, &context.access);
    let may_create_any = access.allows_cluster(AclOperation::Create);
    let mut topics = distinct(request.topics, |topic| topic.name.clone());
    for (topic, admitted) in &mut topics {
        if admitted.is_ok() {
            *admitted = admit(access, may_create_any, &topic.name);
        }
    }
    let wanted = topics.iter().filter(|(_, admitted)| admitted.is_ok());
    let total = check_total(image, wanted.map(|(topic, _)| topic));
    let mut items = Vec::new();
    for (topic, admitted) in topics {
        let operation = total.clone().and(admitted).and_then(|()| {
            operation(context, &topic).map_err(|failure| unless_exists(image, &topic, failure))
        });
        let configs = match &operation {
            Ok(Operation::CreateTopic(create)) if may_describe(access, &topic.name) => {
                Some(create.configs.clone())
            }
            _ => None,
        };
        items.push(((topic.name, configs), operation));
    }
    let mode = Mode::of(version, REPORTS_QUOTA);
    let throttle = CreateTopicsResponse::with_throttle_time_ms;
    let plan = batch::plan_charged(context, mode, items, throttle, move |context, outcomes| {
        let mut response = CreateTopicsResponse::default();
        for ((name, configs), outcome) in outcomes {
            let result = result(context.image, version, configs, outcome);
            response.topics.push(result.with_name(name));
        }
        response
    });
    plan.with_validate_only(request.validate_only)
}

fn admit(access: &Access<'_>, may_create_any: bool, name: &str) -> Result<(), Failure> {
    if name == METADATA_TOPIC {
        let message = format!("the name {METADATA_TOPIC} is reserved for Kafka's metadata log");
        Err(invalid_request(message))
    } else if may_create_any {
        Ok(())
    } else {
        access.require_topic(AclOperation::Create, name)
    }
}

fn may_describe(access: &Access<'_>, name: &str) -> bool {
    access.allows(AclOperation::DescribeConfigs, ResourceType::Topic, name)
}

/// Bounds the work of one request, with the same limit as Kafka.
fn check_total<'a>(
    image: &Image,
    topics: impl Iterator<Item = &'a CreatableTopic>,
) -> Result<(), Failure> {
    let partitions = |topic: &CreatableTopic| match (topic.assignments.len(), topic.num_partitions)
    {
        (0, UNSET) => image.default_partitions() as usize,
        (0, count) => usize::try_from(count).unwrap_or(0),
        (assigned, _) => assigned,
    };
    let total = topics.map(partitions).fold(0, usize::saturating_add);
    if total <= PARTITIONS_PER_COMMAND_MAX as usize {
        return Ok(());
    }
    let message = format!(
        "the request creates {total} partitions, but the limit is {PARTITIONS_PER_COMMAND_MAX}; \
         split it into several requests"
    );
    Err(Failure::new(ResponseError::PolicyViolation, message))
}

/// Reports an existing topic in preference to any other fault, because clients that create a topic
/// on every start ignore only that error.
fn unless_exists(image: &Image, topic: &CreatableTopic, failure: Failure) -> Failure {
    find_topic(image, &topic.name).map_or(failure, |existing| {
        let message = format!("topic '{}' already exists", existing.name);
        Failure::new(ResponseError::TopicAlreadyExists, message)
    })
}

fn operation(context: &Context<'_>, topic: &CreatableTopic) -> Result<Operation, Failure> {
    let name = TopicName::parse(&topic.name)?;
    let configs = configs(context.image, topic)?;
    let layout = if topic.assignments.is_empty() {
        automatic(context.image, topic)?
    } else {
        TopicLayout::Assigned(assigned(topic)?)
    };
    batch::checked(Operation::CreateTopic(CreateTopic {
        topic_id: (context.new_topic_id)(),
        name,
        layout,
        configs,
    }))
}

fn configs(image: &Image, topic: &CreatableTopic) -> Result<TopicConfigs, Failure> {
    let mut pairs = Vec::new();
    for config in &topic.configs {
        let Some(value) = &config.value else {
            let message = "a topic config has a null value; omit it to use the default";
            return Err(Failure::new(ResponseError::InvalidConfig, message));
        };
        pairs.push((config.name.as_str(), without_exponent(&config.name, value)));
    }
    let pairs = pairs.iter().map(|(name, value)| (*name, value.as_ref()));
    Ok(TopicConfigs::parse_for(image, pairs)?)
}

fn automatic(image: &Image, topic: &CreatableTopic) -> Result<TopicLayout, Failure> {
    let count = |given: i32, default: u32, error: ResponseError, what: &str| {
        if given == UNSET {
            return Ok(default);
        }
        let count = u32::try_from(given).ok().filter(|count| *count > 0);
        count.ok_or_else(|| {
            let message = format!("the {what} is {given}: must be positive, or -1 for the default");
            Failure::new(error, message)
        })
    };
    let replication_factor = count(
        topic.replication_factor.into(),
        image.default_replication_factor(),
        ResponseError::InvalidReplicationFactor,
        "replication factor",
    )?;
    let partitions = count(
        topic.num_partitions,
        image.default_partitions(),
        ResponseError::InvalidPartitions,
        "partition count",
    )?;
    Ok(TopicLayout::Automatic {
        partitions,
        replication_factor,
    })
}

fn assigned(topic: &CreatableTopic) -> Result<Vec<Vec<BrokerId>>, Failure> {
    if topic.num_partitions != UNSET || i32::from(topic.replication_factor) != UNSET {
        return Err(invalid_request(
            "the partition count and replication factor must be -1 if replicas are assigned",
        ));
    }
    let mut assignments: Vec<_> = topic.assignments.iter().collect();
    assignments.sort_by_key(|assignment| assignment.partition_index);
    let mut assigned = Vec::new();
    for (index, assignment) in (0..).zip(assignments) {
        if assignment.partition_index != index {
            let message = "partitions must be numbered from 0, without gaps or duplicates";
            return Err(invalid_assignment(message));
        }
        assigned.push(replicas(&assignment.broker_ids)?);
    }
    Ok(assigned)
}

/// `configs` is `None` if the client may not see them.
fn result(
    image: &Image,
    version: i16,
    configs: Option<TopicConfigs>,
    outcome: Outcome,
) -> CreatableTopicResult {
    let (code, message) = status(&outcome);
    let result = CreatableTopicResult::default()
        .with_error_code(code)
        .with_error_message(message);
    let (Ok(Reply::TopicCreated(created)), DESCRIBES_TOPIC..) = (outcome, version) else {
        return result;
    };
    let result = result.with_topic_id(created.topic_id.0);
    let Some(configs) = configs else {
        return result.with_topic_config_error_code(ResponseError::TopicAuthorizationFailed.code());
    };
    // The image lacks a topic that was only validated, or that has been deleted again.
    let topic = Topic {
        id: created.topic_id,
        name: created.name,
        partition_count: created.partition_count,
        replication_factor: created.replication_factor,
        created_at: WallTime::default(),
        created_index: LogIndex::default(),
        deletion: None,
        configs,
    };
    let configs = of_topic(image, &topic).into_iter().map(|config| {
        CreatableTopicConfigs::default()
            .with_name(config.name)
            .with_value(config.value)
            .with_config_source(config.config_source)
    });
    result
        .with_num_partitions(int32(topic.partition_count))
        .with_replication_factor(i16::try_from(topic.replication_factor).unwrap_or(i16::MAX))
        .with_configs(Some(configs.collect()))
}
