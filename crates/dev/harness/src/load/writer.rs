//! Write requests for a client that owns one partition. Each is retried until it gets a final
//! response.

use std::collections::BTreeMap;

use anyhow::Context as _;
use dmq_api::rest::topics::{PartitionResponse, TopicResponse, UpdatePartitionRequest};
use reqwest::Method;
use serde_json::json;
use uuid::Uuid;

use super::client::{Client, Request};
use crate::rest::HttpResponse;

/// Creates topics and updates a single partition.
#[derive(Debug)]
pub(crate) struct Writer {
    pub(crate) client: Client,
}

impl Writer {
    pub(crate) async fn create(
        &mut self,
        name: &str,
        partitions: u32,
        replicas: usize,
    ) -> anyhow::Result<HttpResponse> {
        let body = json!({
            "topicName": name,
            "numPartitions": partitions,
            "replicationFactor": replicas,
        });
        let request = Request::new(Method::POST, "/topics", Some(body));
        self.client.call(&request.keyed()).await
    }

    /// Reads a topic linearizably.
    pub(crate) async fn topic(&mut self, name: &str) -> anyhow::Result<TopicResponse> {
        let path = format!("/topics/{name}?consistency=linearizable");
        let response = self
            .client
            .call(&Request::new(Method::GET, path, None))
            .await?;
        response.success()?.body()
    }

    /// Sends the update built by [`toggle_isr`] and, on success, stores the new state in
    /// `partition`.
    pub(crate) async fn update(
        &mut self,
        topic_id: Uuid,
        partition: &mut PartitionResponse,
        broker_epochs: &BTreeMap<u32, u64>,
    ) -> anyhow::Result<HttpResponse> {
        let body = toggle_isr(partition, broker_epochs).context("leader is not a fake broker")?;
        let body = serde_json::to_value(body)?;
        let path = format!(
            "/topics/id:{topic_id}/partitions/{}",
            partition.partition_id
        );
        let request = Request::new(Method::PATCH, path, Some(body));
        let response = self.client.call(&request.keyed()).await?;
        if response.is_success() {
            *partition = response.body()?;
        }
        Ok(response)
    }
}

/// Builds an update that shrinks the ISR to the leader or expands it to all replicas. Returns
/// `None` unless the leader is a fake broker.
pub(super) fn toggle_isr(
    partition: &PartitionResponse,
    broker_epochs: &BTreeMap<u32, u64>,
) -> Option<UpdatePartitionRequest> {
    let leader = partition.leader_id?;
    let isr = if partition.isr.len() > 1 {
        vec![leader]
    } else {
        partition.replicas.clone()
    };
    Some(UpdatePartitionRequest {
        broker_id: Some(leader),
        broker_epoch: Some(*broker_epochs.get(&leader)?),
        leader_epoch: Some(partition.leader_epoch),
        partition_epoch: Some(partition.partition_epoch),
        isr: Some(isr),
        ..UpdatePartitionRequest::default()
    })
}
