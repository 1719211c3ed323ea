//! ISR changes, elections and reassignments.

use std::collections::BTreeSet;

use dmq_ids::SeededRng;
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionRequest, BrokerId, ElectLeadersRequest,
    ListPartitionReassignmentsRequest,
};
use uuid::Uuid;

use super::side::{Observation, Side, broker_ids, topic_name};
use super::state::{NO_LEADER, Partition};
use super::{brokers, pick, pick_case, topics};
use crate::kafka::FakeBroker;

const ISR_FAULTS: [&str; 11] = [
    "stale broker epoch",
    "stale member epoch",
    "stale leader epoch",
    "stale partition epoch",
    "future epoch",
    "not the leader",
    "without the leader",
    "not a replica",
    "recovering",
    "unknown topic",
    "unknown partition",
];

/// Picks a partition, and returns its topic's name and ID, its index and its state.
fn existing(side: &Side, rng: &mut SeededRng) -> (String, Uuid, i32, Partition) {
    let (name, topic) = topics::existing(side, rng);
    let (index, partition) = pick(rng, &Vec::from_iter(topic.partitions));
    (name, topic.id, index, partition)
}

/// An inactive member fails the change, so one is proposed only occasionally.
fn proposed_isr(side: &Side, rng: &mut SeededRng, partition: &Partition, sender: i32) -> Vec<i32> {
    let mut members = partition.replicas.clone();
    members.retain(|id| {
        let broker = side.state.brokers.get(id);
        let is_active = broker.is_some_and(|broker| !broker.is_fenced);
        *id == sender || rng.below(8) < if is_active { 6 } else { 1 }
    });
    members
}

pub(super) async fn alter_isr(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    let (_, mut topic_id, index, partition) = existing(side, rng);
    let case = if rng.once_in(4) {
        pick(rng, &ISR_FAULTS)
    } else {
        "valid"
    };
    let sender = if case == "not the leader" || partition.leader == NO_LEADER {
        pick(rng, &partition.replicas)
    } else {
        partition.leader
    };
    let members = proposed_isr(side, rng, &partition, sender);
    let member = |id: &i32| {
        let state = BrokerState::default().with_broker_id(BrokerId(*id));
        state.with_broker_epoch(brokers::epoch(side, *id))
    };
    let mut data = PartitionData::default()
        .with_partition_index(index)
        .with_leader_epoch(partition.leader_epoch)
        .with_partition_epoch(partition.epoch)
        .with_new_isr_with_epochs(members.iter().map(member).collect());
    let mut epoch = brokers::epoch(side, sender);
    let isr = &mut data.new_isr_with_epochs;
    match case {
        "stale broker epoch" => epoch -= 1,
        "stale member epoch" => isr[0].broker_epoch -= 1,
        "without the leader" => isr.retain(|state| state.broker_id.0 != sender),
        "not a replica" => isr.push(member(&brokers::UNKNOWN)),
        "stale leader epoch" => data.leader_epoch -= 1,
        "stale partition epoch" if partition.leader == sender => data.partition_epoch -= 1,
        "future epoch" => data.partition_epoch += 1,
        "recovering" => data.leader_recovery_state = 1,
        "unknown topic" => topic_id = Uuid::max(),
        "unknown partition" => data.partition_index = 99,
        _ => {}
    }
    let topic = TopicData::default().with_topic_id(topic_id);
    let request = AlterPartitionRequest::default()
        .with_broker_id(BrokerId(sender))
        .with_broker_epoch(epoch)
        .with_topics(vec![topic.with_partitions(vec![data])]);
    let port = side.connection.port()?;
    let response = FakeBroker::while_fetching(port, sender, side.send(&request, 3)).await?;
    let mut observed = Observation::new("AlterPartition", case);
    observed.error("", response.error_code);
    for result in response.topics.iter().flat_map(|topic| &topic.partitions) {
        observed.error("partition", result.error_code);
        observed.field("partition", "leader", &result.leader_id);
        observed.field("partition", "ISR", &set(&result.isr));
        observed.field(
            "partition",
            "leader recovery",
            &result.leader_recovery_state,
        );
        let mut topics = side.state.topics.values();
        let topic = topics.find(|topic| topic.id == topic_id);
        let logged = topic.and_then(|topic| topic.partitions.get(&index));
        let logged = logged.map(|row| (row.leader_epoch, row.epoch));
        let is_logged = logged == Some((result.leader_epoch, result.partition_epoch));
        observed.field(
            "partition",
            "epochs",
            &(result.error_code != 0 || is_logged),
        );
    }
    Ok(observed)
}

pub(super) async fn elect(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    let (mut name, _, index, _) = existing(side, rng);
    let case = pick_case(
        rng,
        &[
            "valid",
            "all",
            "all",
            "all",
            "unknown topic",
            "unknown type",
        ],
    );
    if case == "unknown topic" {
        topics::UNKNOWN.clone_into(&mut name);
    }
    let topic = TopicPartitions::default()
        .with_topic(topic_name(&name))
        .with_partitions(if rng.once_in(5) {
            vec![index, 99]
        } else {
            vec![index]
        });
    let request = ElectLeadersRequest::default()
        .with_election_type(if case == "unknown type" {
            5
        } else {
            pick(rng, &[0, 1])
        })
        .with_topic_partitions((case != "all").then(|| vec![topic]));
    let response = side.send(&request, pick(rng, &[1, 2])).await?;
    let mut observed = Observation::new("ElectLeaders", case);
    observed.error("", response.error_code);
    for topic in response.replica_election_results {
        let name = topic.topic.as_str();
        observed.field(name, "results", &topic.partition_result.len());
        for result in &topic.partition_result {
            observed.error(
                &format!("{name}-{}", result.partition_id),
                result.error_code,
            );
        }
    }
    Ok(observed)
}

pub(super) async fn reassign(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    let (name, _, index, partition) = existing(side, rng);
    let count = pick(rng, &[1, 2, 2, 3, 3, 3]);
    let target = brokers::some(side, rng, count);
    let usual = if partition.is_moving() {
        "new target"
    } else if count < partition.replicas.len() {
        "fewer replicas"
    } else {
        "valid"
    };
    let cases = [
        (usual, index, Some(target.clone())),
        (usual, index, Some(target.clone())),
        ("cancel", index, None),
        ("cancel", index, None),
        ("no replicas", index, Some(Vec::new())),
        ("repeated broker", index, Some(vec![1, 1])),
        ("unknown broker", index, Some(vec![1, brokers::UNKNOWN])),
        ("unknown partition", 99, Some(target)),
    ];
    let (case, index, target) = pick_case(rng, &cases);
    let partition = ReassignablePartition::default()
        .with_partition_index(index)
        .with_replicas(target.as_deref().map(broker_ids));
    let topic = ReassignableTopic::default()
        .with_name(topic_name(&name))
        .with_partitions(vec![partition]);
    let request = AlterPartitionReassignmentsRequest::default()
        .with_allow_replication_factor_change(!rng.once_in(5))
        .with_topics(vec![topic]);
    let response = side.send(&request, 1).await?;
    let mut observed = Observation::new("AlterPartitionReassignments", case);
    observed.error("", response.error_code);
    // KRaft repeats a denial for each partition, but clients read only the first error.
    if observed.is_denied() {
        return Ok(observed);
    }
    observed.field(
        "",
        "allows resizing",
        &response.allow_replication_factor_change,
    );
    for result in response
        .responses
        .iter()
        .flat_map(|topic| &topic.partitions)
    {
        observed.error("partition", result.error_code);
    }
    Ok(observed)
}

pub(super) async fn list_reassignments(side: &mut Side) -> anyhow::Result<Observation> {
    let response = side
        .send(&ListPartitionReassignmentsRequest::default(), 0)
        .await?;
    let mut observed = Observation::new("ListPartitionReassignments", "valid");
    observed.error("", response.error_code);
    for topic in response.topics {
        for moving in &topic.partitions {
            let item = format!("{}-{}", topic.name.as_str(), moving.partition_index);
            let changes = (&moving.adding_replicas, &moving.removing_replicas);
            observed.field(&item, "replicas", &moving.replicas);
            observed.field(&item, "adding and removing", &changes);
        }
    }
    Ok(observed)
}

fn set(ids: &[BrokerId]) -> BTreeSet<i32> {
    ids.iter().map(|id| id.0).collect()
}
