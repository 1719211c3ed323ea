//! The writes of a client that owns one partition. Each is retried until its response is final.

use std::collections::BTreeMap;

use anyhow::Context as _;
use dmq_api::rest::topics::{PartitionResponse, TopicResponse};
use reqwest::Method;
use serde_json::json;

use super::client::{Client, Request};
use crate::rest::Answer;

/// Creates and deletes topics, and updates its partition.
#[derive(Debug)]
pub(crate) struct Writer {
    pub(crate) client: Client,
    /// The topic of the partition.
    pub(crate) topic: String,
}

impl Writer {
    pub(crate) async fn create(
        &mut self,
        name: &str,
        partitions: u32,
        replicas: usize,
    ) -> anyhow::Result<Answer> {
        let body = json!({
            "topicName": name,
            "numPartitions": partitions,
            "replicationFactor": replicas,
        });
        let request = Request::new(Method::POST, "/topics", Some(body));
        self.client.call(&request.keyed()).await
    }

    pub(super) async fn delete(&mut self, name: &str) -> anyhow::Result<Answer> {
        let request = Request::new(Method::DELETE, format!("/topics/{name}"), None);
        self.client.call(&request.keyed()).await
    }

    /// Reads the partitions of the topic linearizably.
    pub(crate) async fn partitions(&mut self) -> anyhow::Result<Vec<PartitionResponse>> {
        let path = format!("/topics/{}?consistency=linearizable", self.topic);
        let answer = self
            .client
            .call(&Request::new(Method::GET, path, None))
            .await?;
        Ok(answer.success()?.body::<TopicResponse>()?.partitions)
    }

    /// Shrinks the ISR to the leader, or expands it to all replicas. On success, `partition`
    /// becomes the new state.
    pub(crate) async fn update(
        &mut self,
        partition: &mut PartitionResponse,
        broker_epochs: &BTreeMap<u32, u64>,
    ) -> anyhow::Result<Answer> {
        let leader = partition.leader_id.context("the partition has no leader")?;
        let isr = if partition.isr.len() > 1 {
            &[leader][..]
        } else {
            &partition.replicas
        };
        let body = json!({
            "brokerId": leader,
            "brokerEpoch": broker_epochs.get(&leader).context("the leader is not a fake broker")?,
            "leaderEpoch": partition.leader_epoch,
            "partitionEpoch": partition.partition_epoch,
            "isr": isr,
        });
        let path = format!(
            "/topics/{}/partitions/{}",
            self.topic, partition.partition_id
        );
        let request = Request::new(Method::PATCH, path, Some(body));
        let answer = self.client.call(&request.keyed()).await?;
        if answer.is_success() {
            *partition = answer.body()?;
        }
        Ok(answer)
    }
}
