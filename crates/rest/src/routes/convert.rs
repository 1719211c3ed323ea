//! Converts metadata rows into JSON response types.

use std::collections::BTreeMap;

use dmq_api::rest::brokers::{BrokerFeaturesBody, BrokerResponse, BrokerStatus, ListenerBody};
use dmq_api::rest::controller::NodeState;
use dmq_api::rest::membership::Membership;
use dmq_api::rest::quorum::{SnapshotResponse, VoterBody};
use dmq_api::rest::topics::{PartitionResponse, RecoveryState, TopicResponse, TopicSummary};
use dmq_log::SnapshotInfo;
use dmq_metadata::{
    Broker, BrokerFeatures, BrokerId, Image, LeaderRecovery, Listener, MemberId, Partition,
    StateHash, Topic, TopicConfigs, TopicCreated,
};
use dmq_raft::Role;
use dmq_replica::Status;

/// Converts a topic, including its partitions from `image`.
pub(crate) fn topic(image: &Image, topic: &Topic) -> TopicResponse {
    let partitions = image.partitions_of(topic.id);
    TopicResponse {
        partitions: partitions.map(|row| partition(row)).collect(),
        ..topic_without_partitions(image, topic)
    }
}

pub(super) fn topic_without_partitions(image: &Image, topic: &Topic) -> TopicResponse {
    TopicResponse {
        topic_name: topic.name.to_string(),
        topic_id: topic.id.0,
        num_partitions: topic.partition_count,
        replication_factor: topic.replication_factor,
        created_at: topic.created_at.0,
        created_index: topic.created_index.0,
        min_insync_replicas: image.min_insync_replicas(topic.id),
        configs: configs(&topic.configs),
        partitions: Vec::new(),
    }
}

/// Converts a topic's config overrides.
pub(super) fn configs(configs: &TopicConfigs) -> BTreeMap<String, String> {
    configs
        .iter()
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

pub(super) fn created_topic(topic: &TopicCreated) -> TopicSummary {
    TopicSummary {
        topic_name: topic.name.to_string(),
        topic_id: topic.topic_id.0,
        num_partitions: topic.partition_count,
        replication_factor: topic.replication_factor,
    }
}

pub(super) fn topic_summary(topic: &Topic) -> TopicSummary {
    TopicSummary {
        topic_name: topic.name.to_string(),
        topic_id: topic.id.0,
        num_partitions: topic.partition_count,
        replication_factor: topic.replication_factor,
    }
}

pub(crate) fn partition(partition: &Partition) -> PartitionResponse {
    let moving = partition.reassignment.as_ref();
    PartitionResponse {
        partition_id: partition.partition_id.0,
        leader_id: partition.leader.map(|leader| leader.0),
        leader_epoch: partition.leader_epoch.0,
        partition_epoch: partition.partition_epoch.0,
        replicas: ids(&partition.replicas),
        isr: ids(&partition.isr),
        leader_recovery_state: match partition.recovery {
            LeaderRecovery::Recovered => RecoveryState::Recovered,
            LeaderRecovery::Recovering => RecoveryState::Recovering,
        },
        adding_replicas: moving.map_or_default(|moving| ids(&moving.adding())),
        removing_replicas: ids(&partition.removing()),
        eligible_leader_replicas: ids(partition.eligible_replicas()),
        last_known_leader_id: partition.last_known_leader().map(|leader| leader.0),
    }
}

pub(crate) fn ids(brokers: &[BrokerId]) -> Vec<u32> {
    brokers.iter().map(|broker| broker.0).collect()
}

pub(crate) fn broker(broker: &Broker) -> BrokerResponse {
    BrokerResponse {
        id: broker.id.0,
        host: broker.host.to_string(),
        port: broker.port,
        rack: broker.rack.as_ref().map(ToString::to_string),
        status: if broker.fenced {
            BrokerStatus::Offline
        } else {
            BrokerStatus::Online
        },
        address: broker.address(),
        registered_at: broker.registered_at.0,
        broker_epoch: broker.epoch.0,
        incarnation_id: broker.incarnation.map(|incarnation| incarnation.0),
        fenced: broker.fenced,
        shutting_down: broker.shutdown_index.is_some(),
        listeners: broker.listeners.iter().map(listener).collect(),
        features: broker.features.as_ref().map(features),
    }
}

fn listener(listener: &Listener) -> ListenerBody {
    ListenerBody {
        name: listener.name.to_string(),
        host: listener.host.to_string(),
        port: listener.port,
        security_protocol: Some(listener.security_protocol.to_string()),
    }
}

fn features(features: &BrokerFeatures) -> BrokerFeaturesBody {
    BrokerFeaturesBody {
        supported_min: Some(features.level_min.0).filter(|level| *level > 0),
        supported_max: Some(features.level_max.0).filter(|level| *level < u32::MAX),
        flags: Some(features.flags.iter().map(ToString::to_string).collect()),
    }
}

pub(crate) const fn state(role: Role) -> NodeState {
    match role {
        Role::Uninitialized => NodeState::Uninitialized,
        Role::Learner => NodeState::Observer,
        Role::Follower => NodeState::Follower,
        Role::PreCandidate => NodeState::PreCandidate,
        Role::Candidate => NodeState::Candidate,
        Role::Leader => NodeState::Leader,
    }
}

/// Returns the names of the active alarms.
pub(super) fn alarms(status: &Status) -> Vec<String> {
    let kinds = status.alarms.keys();
    kinds.map(|kind| kind.name().to_owned()).collect()
}

pub(crate) fn snapshot(snapshot: &SnapshotInfo) -> SnapshotResponse {
    SnapshotResponse {
        index: snapshot.meta.last.index.0,
        term: snapshot.meta.last.term.0,
        size_bytes: snapshot.file_bytes,
        state_hash: StateHash(snapshot.meta.state_hash).to_string(),
        feature_level: snapshot.meta.feature_level,
    }
}

pub(super) const fn voter(voter: &MemberId) -> VoterBody {
    VoterBody {
        id: voter.node.0,
        directory_id: voter.directory.0,
    }
}

pub(crate) fn membership(members: &dmq_replica::Membership) -> Membership {
    let configuration = &members.configuration;
    Membership {
        membership_index: members.index.0,
        voters: configuration.voters.iter().map(voter).collect(),
        observers: configuration.learners.iter().map(voter).collect(),
    }
}

/// Returns this node's wall-clock time in milliseconds since the Unix epoch. For display only.
pub(crate) fn now_ms() -> i64 {
    let since_epoch = std::time::SystemTime::now()
        .duration_since(std::time::SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}

/// Returns the broker to report as the partition's leader. Java brokers fail on a leaderless
/// partition, so an offline partition reports its first in-sync replica, or its last known leader
/// if the ISR is empty.
pub(crate) fn named_leader(partition: &Partition) -> Option<BrokerId> {
    (partition.leader)
        .or(partition.isr.first().copied())
        .or(partition.last_known_leader())
}
