//! Creating, growing and deleting topics. Requests for automatic placement are only validated,
//! because its result is random.

use std::collections::BTreeMap;

use dmq_ids::SeededRng;
use kafka_protocol::messages::create_partitions_request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::{
    BrokerId, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
};
use uuid::Uuid;

use super::side::{Observation, Side, broker_ids, text, topic_name};
use super::state::Topic;
use super::{brokers, pick, pick_case};

/// The last two names collide.
const NAMES: [&str; 4] = ["a", "b", "c.d", "c_d"];
/// A name that no topic has.
pub(super) const UNKNOWN: &str = "unknown";
/// KRaft fails a request whose timeout has passed before it is processed.
pub(super) const TIMEOUT_MS: i32 = 60_000;

const CREATE_CASES: [&str; 15] = [
    "valid",
    "automatic",
    "automatic",
    "duplicate",
    "invalid name",
    "reserved name",
    "count and assignment",
    "gap",
    "uneven",
    "no replicas",
    "repeated broker",
    "unknown broker",
    "null config",
    "invalid config",
    "too many partitions",
];

/// Picks a topic. There must be one.
pub(super) fn existing(side: &Side, rng: &mut SeededRng) -> (String, Topic) {
    let topics: Vec<_> = side.state.topics.iter().collect();
    let (name, topic) = pick(rng, &topics);
    (name.clone(), topic.clone())
}

fn config(name: &str, value: Option<&str>) -> Vec<CreatableTopicConfig> {
    let config = CreatableTopicConfig::default().with_name(text(name));
    vec![config.with_value(value.map(text))]
}

fn valid_topic(side: &Side, rng: &mut SeededRng, name: &str) -> CreatableTopic {
    let factor = pick(rng, &[1, 2, 3, 3]);
    let assignments = [0, 1].map(|index| {
        CreatableReplicaAssignment::default()
            .with_partition_index(index)
            .with_broker_ids(broker_ids(&brokers::some(side, rng, factor)))
    });
    let configs = match rng.below(6) {
        0 => config("min.insync.replicas", Some("1")),
        1 => config("min.insync.replicas", Some("3")),
        2 => config("unclean.leader.election.enable", Some("true")),
        _ => Vec::new(),
    };
    CreatableTopic::default()
        .with_name(topic_name(name))
        .with_num_partitions(-1)
        .with_replication_factor(-1)
        .with_assignments(assignments.into())
        .with_configs(configs)
}

pub(super) async fn create(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    let case = pick_case(rng, &CREATE_CASES);
    let name = if case == "valid" {
        pick(rng, &NAMES)
    } else {
        UNKNOWN
    };
    let mut topic = valid_topic(side, rng, name);
    let replicas = &mut topic.assignments[1].broker_ids;
    match case {
        "uneven" => replicas.push(BrokerId(4)),
        "no replicas" => replicas.clear(),
        "repeated broker" => *replicas = broker_ids(&[1, 1]),
        "unknown broker" => replicas[0] = BrokerId(brokers::UNKNOWN),
        "gap" => topic.assignments[1].partition_index = pick(rng, &[0, 2]),
        "invalid name" => topic.name = topic_name(pick(rng, &["", "..", "a b"])),
        "reserved name" => topic.name = topic_name("__cluster_metadata"),
        "count and assignment" => topic.num_partitions = 2,
        "null config" => topic.configs = config("retention.ms", None),
        "invalid config" => topic.configs = config("segment.bytes", Some("100")),
        "automatic" => {
            topic.assignments.clear();
            topic.num_partitions = pick(rng, &[-2, -1, 0, 3, 3]);
            topic.replication_factor = pick(rng, &[-1, 0, 2, 4, 6]);
        }
        "too many partitions" => {
            topic.assignments.clear();
            topic.num_partitions = 10_001;
        }
        _ => {}
    }
    let mut topics = vec![topic; 1 + usize::from(case == "duplicate")];
    if case != "valid" && rng.once_in(2) {
        topics.push(valid_topic(side, rng, NAMES[0]));
    }
    let request = CreateTopicsRequest::default()
        .with_topics(topics)
        .with_timeout_ms(TIMEOUT_MS)
        .with_validate_only(case == "automatic" || rng.once_in(10));
    let response = side.send(&request, pick(rng, &[2, 4, 5, 7, 7])).await?;
    let mut observed = Observation::new("CreateTopics", case);
    for result in response.topics {
        let item = result.name.as_str();
        observed.error(item, result.error_code);
        observed.field(
            item,
            "counts",
            &(result.num_partitions, result.replication_factor),
        );
        observed.field(item, "topic ID", &result.topic_id.is_nil());
        observed.field(item, "config error", &result.topic_config_error_code);
        // The built-in defaults depend on the version of Kafka.
        let configs = result.configs.iter().flatten();
        let dynamic = configs.filter(|config| config.config_source <= 3);
        let dynamic = dynamic.map(|config| (&config.name, (&config.value, config.config_source)));
        observed.field(item, "configs", &dynamic.collect::<BTreeMap<_, _>>());
    }
    Ok(observed)
}

pub(super) async fn delete(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    let (name, topic) = existing(side, rng);
    let target = |name: Option<&str>, id: Uuid| {
        let state = DeleteTopicState::default().with_name(name.map(topic_name));
        state.with_topic_id(id)
    };
    let (by_name, by_id) = (target(Some(&name), Uuid::nil()), target(None, topic.id));
    let cases = [
        ("by name", vec![by_name.clone()]),
        ("by ID", vec![by_id.clone()]),
        ("duplicate", vec![by_name.clone(), by_name.clone()]),
        ("name and ID", vec![target(Some(&name), topic.id)]),
        ("by name and by ID", vec![by_name, by_id]),
        ("unidentified", vec![target(None, Uuid::nil())]),
        ("unknown name", vec![target(Some("a b"), Uuid::nil())]),
        ("unknown ID", vec![target(None, Uuid::max())]),
    ];
    let (case, topics) = pick(rng, &cases);
    let request = DeleteTopicsRequest::default().with_topics(topics);
    let response = side.send(&request.with_timeout_ms(TIMEOUT_MS), 6).await?;
    let mut observed = Observation::new("DeleteTopics", case);
    observed.field("", "results", &response.responses.len());
    for result in response.responses {
        // KRaft shuffles the results.
        let item = format!("{:?}, has ID: {}", result.name, result.topic_id == topic.id);
        observed.error(&item, result.error_code);
    }
    Ok(observed)
}

/// Deletes a topic if it exists.
pub(super) async fn remove(side: &mut Side, name: &str) -> anyhow::Result<()> {
    let request = DeleteTopicsRequest::default().with_topic_names(vec![topic_name(name)]);
    side.send(&request.with_timeout_ms(TIMEOUT_MS), 5).await?;
    anyhow::ensure!(
        !side.state.topics.contains_key(name),
        "failed to delete topic {name}"
    );
    Ok(())
}

pub(super) async fn grow(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    let (name, topic) = existing(side, rng);
    let first = topic.partitions.get(&0).cloned().unwrap_or_default();
    let cases = [
        "valid",
        "automatic",
        "duplicate",
        "unknown topic",
        "no growth",
        "too few",
        "uneven",
    ];
    let case = if first.is_moving() {
        "during a reassignment"
    } else {
        pick_case(rng, &cases)
    };
    let factor = first.replicas.len() + usize::from(case == "uneven");
    let replicas = broker_ids(&brokers::some(side, rng, factor));
    let assignment = CreatePartitionsAssignment::default().with_broker_ids(replicas);
    let mut topic = CreatePartitionsTopic::default()
        .with_name(topic_name(&name))
        .with_count(i32::try_from(topic.partitions.len())? + 1)
        .with_assignments(Some(vec![assignment]));
    match case {
        "automatic" => topic.assignments = None,
        "unknown topic" => topic.name = topic_name(UNKNOWN),
        "no growth" => topic.count -= 1,
        "too few" => topic.count += 1,
        _ => {}
    }
    let request = CreatePartitionsRequest::default()
        .with_topics(vec![topic; 1 + usize::from(case == "duplicate")])
        .with_timeout_ms(TIMEOUT_MS)
        .with_validate_only(case == "automatic");
    let response = side.send(&request, pick(rng, &[0, 3])).await?;
    let mut observed = Observation::new("CreatePartitions", case);
    observed.field("", "results", &response.results.len());
    for result in response.results {
        observed.error(&result.name, result.error_code);
    }
    Ok(observed)
}
