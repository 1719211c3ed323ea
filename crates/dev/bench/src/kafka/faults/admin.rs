//! The admin requests that faults need. They go to a broker, so they are the same on both sides.

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::Connection;
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::alter_replica_log_dirs_request::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic,
};
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopicConfig,
};
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, BrokerId, DeleteTopicsRequest,
    IncrementalAlterConfigsRequest,
};

use super::cluster::{Cluster, DATA_DIRS, VICTIM, WITNESS};
use crate::kafka::connection::{
    check, connect, create_once, create_request, metadata, topic, topic_name,
};

/// The partitions of a topic in each of the victim's data directories.
pub(super) const PLACEMENT: [[i32; 3]; 2] = [[0, 1, 2], [3, 4, 5]];

const BROKER_RESOURCE: i8 = 4;
const SET: i8 = 0;
const DELETE: i8 = 1;

impl Cluster<'_> {
    pub(super) async fn create(
        &mut self,
        name: &str,
        assignment: &[Vec<i32>],
        configs: &[(&'static str, &'static str)],
    ) -> anyhow::Result<()> {
        self.choose_directories(name).await?;
        let assignments = assignment.iter().zip(0..).map(|(replicas, index)| {
            CreatableReplicaAssignment::default()
                .with_partition_index(index)
                .with_broker_ids(ids(replicas))
        });
        let configs = configs.iter().map(|&(key, value)| {
            CreatableTopicConfig::default()
                .with_name(key.into())
                .with_value(Some(value.into()))
        });
        let topic = topic(name, -1, -1)
            .with_assignments(assignments.collect())
            .with_configs(configs.collect());
        let request = create_request(vec![topic]);
        self.until("the topic is created", async |it| {
            create_once(it.addresses[WITNESS], &request).await
        })
        .await?;
        self.expect_assignment(name, assignment).await
    }

    /// The broker responds with an error for a replica that does not exist, but remembers the choice.
    async fn choose_directories(&self, name: &str) -> anyhow::Result<()> {
        let dirs = DATA_DIRS
            .into_iter()
            .zip(PLACEMENT)
            .map(|(dir, partitions)| {
                let topic = AlterReplicaLogDirTopic::default()
                    .with_name(topic_name(name))
                    .with_partitions(partitions.to_vec());
                let path = self.homes[VICTIM].join(dir).display().to_string();
                AlterReplicaLogDir::default()
                    .with_path(path.into())
                    .with_topics(vec![topic])
            });
        let request = AlterReplicaLogDirsRequest::default().with_dirs(dirs.collect());
        self.connect(VICTIM)
            .await?
            .send(&request, 2)
            .await
            .map(drop)
    }

    /// Deletes all topics but Kafka's own.
    pub(super) async fn delete_topics(&self) -> anyhow::Result<()> {
        let topics = metadata(self.addresses[WITNESS], None).await?.topics;
        let names = topics
            .into_iter()
            .filter(|it| !it.is_internal)
            .filter_map(|it| it.name);
        let request = DeleteTopicsRequest::default()
            .with_topic_names(names.collect())
            .with_timeout_ms(30_000);
        for topic in self
            .connect(WITNESS)
            .await?
            .send(&request, 5)
            .await?
            .responses
        {
            check(topic.error_code).context("failed to delete a topic")?;
        }
        Ok(())
    }

    /// Moves the clients' partitions, and waits until they have arrived.
    pub(super) async fn reassign(&mut self, assignment: &[Vec<i32>]) -> anyhow::Result<()> {
        let name = self.topic.clone();
        let partitions = assignment.iter().zip(0..).map(|(replicas, index)| {
            ReassignablePartition::default()
                .with_partition_index(index)
                .with_replicas(Some(ids(replicas)))
        });
        let topic = ReassignableTopic::default()
            .with_name(topic_name(&name))
            .with_partitions(partitions.collect());
        let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
        let response = self.connect(WITNESS).await?.send(&request, 0).await?;
        check(response.error_code)?;
        for partition in response.responses.iter().flat_map(|it| &it.partitions) {
            check(partition.error_code).context("failed to reassign a partition")?;
        }
        self.expect_assignment(&name, assignment).await
    }

    /// Sets or removes the replication throttle of every broker, in bytes per second.
    pub(super) async fn throttle(&self, rate: Option<&'static str>) -> anyhow::Result<()> {
        let configs = ["leader", "follower"].map(|role| {
            AlterableConfig::default()
                .with_name(format!("{role}.replication.throttled.rate").into())
                .with_config_operation(if rate.is_some() { SET } else { DELETE })
                .with_value(rate.map(Into::into))
        });
        for id in 0..self.brokers.len() {
            let resource = AlterConfigsResource::default()
                .with_resource_type(BROKER_RESOURCE)
                .with_resource_name(id.to_string().into())
                .with_configs(configs.to_vec());
            let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
            for resource in self.connect(id).await?.send(&request, 1).await?.responses {
                check(resource.error_code).context("failed to change a throttle")?;
            }
        }
        Ok(())
    }

    /// Fails unless the victim is missing from an ISR of the topic.
    pub(super) async fn check_victim_lags(&self, name: &str) -> anyhow::Result<()> {
        let victim = BrokerId(VICTIM.try_into()?);
        let partitions = self.partitions(name).await?;
        ensure!(
            partitions.iter().any(|it| !it.isr_nodes.contains(&victim)),
            "broker {VICTIM} is in every ISR of {name}"
        );
        Ok(())
    }

    async fn expect_assignment(
        &mut self,
        name: &str,
        assignment: &[Vec<i32>],
    ) -> anyhow::Result<()> {
        self.until("the replicas are in place", async |it| {
            let partitions = it.partitions(name).await?.into_iter();
            let in_sync = partitions.filter(|it| it.isr_nodes.len() == it.replica_nodes.len());
            let expected = assignment.iter().map(|it| ids(it));
            ensure!(
                in_sync.map(|it| it.replica_nodes).eq(expected),
                "{name} has other replicas"
            );
            Ok(())
        })
        .await
    }

    async fn partitions(&self, name: &str) -> anyhow::Result<Vec<MetadataResponsePartition>> {
        let topics = metadata(self.addresses[WITNESS], Some(name)).await?.topics;
        let mut partitions: Vec<_> = topics.into_iter().flat_map(|it| it.partitions).collect();
        partitions.sort_by_key(|it| it.partition_index);
        Ok(partitions)
    }

    async fn connect(&self, broker: usize) -> anyhow::Result<Connection> {
        connect(self.addresses[broker]).await
    }
}

fn ids(replicas: &[i32]) -> Vec<BrokerId> {
    replicas.iter().copied().map(BrokerId).collect()
}
