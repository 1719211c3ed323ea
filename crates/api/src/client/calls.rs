//! Typed methods for the endpoints that Rust callers use.

use http::Method;
use http::header::AUTHORIZATION;
use uuid::Uuid;

use super::changes::{ChangePosition, ChangeStream, READ_TIMEOUT};
use super::download::FIRST_BYTE_TIMEOUT;
use super::retry::Failure;
use super::{
    Answer, Call, Client, ClientError, EventStream, Raw, SnapshotDownload, Target, address,
    rejected,
};
use crate::rest::PREFIX;
use crate::rest::brokers::{
    BrokerResponse, HeartbeatRequest, HeartbeatResponse, RegisterBrokerRequest,
};
use crate::rest::changes::ChangeEvent;
use crate::rest::controller::ControllerResponse;
use crate::rest::features::{FeaturesResponse, SetFeaturesRequest, StateHashResponse};
use crate::rest::health::QuorumHealth;
use crate::rest::kafka::{ConfirmRecoveryResponse, KafkaResponse};
use crate::rest::membership::{Membership, ObserverRequest, VotersRequest};
use crate::rest::quorum::{
    InitializeRequest, InitializeResponse, PreRestartResponse, QuorumResponse, SnapshotResponse,
    TransferRequest, TransferResponse,
};
use crate::rest::topics::{
    CreateTopicRequest, PartitionResponse, TopicList, TopicResponse, UpdatePartitionRequest,
};

impl Client {
    /// Returns the current controller, as reported by the first node that responds.
    pub async fn controller(&self) -> Result<Answer<ControllerResponse>, ClientError> {
        self.read("/controller").await
    }

    /// Returns one node's view of the quorum.
    pub async fn quorum_of(&self, node: &str) -> Result<Answer<QuorumResponse>, ClientError> {
        self.ask(node, "/quorum").await
    }

    /// Returns the controller's verdict on the quorum, as relayed by the first node that responds.
    pub async fn quorum_health(&self) -> Result<Answer<QuorumHealth>, ClientError> {
        self.read("/quorum/health").await
    }

    /// Creates a topic.
    pub async fn create_topic(
        &self,
        request: &CreateTopicRequest,
    ) -> Result<Answer<TopicResponse>, ClientError> {
        self.write(Method::POST, "/topics", Some(request)).await
    }

    /// Reads a topic from any node.
    pub async fn topic(&self, name: &str) -> Result<Answer<TopicResponse>, ClientError> {
        self.read(&format!("/topics/{name}")).await
    }

    /// Returns the first page of topics.
    pub async fn topics(&self) -> Result<Answer<TopicList>, ClientError> {
        self.read("/topics").await
    }

    /// Deletes a topic.
    pub async fn delete_topic(&self, name: &str) -> Result<Answer<()>, ClientError> {
        let raw = self
            .submit(Method::DELETE, &format!("/topics/{name}"), None::<&()>)
            .await?;
        Ok(raw.without_body())
    }

    /// Deletes a topic, which can be undeleted for at least `delay_ms`.
    pub async fn delete_topic_later(
        &self,
        name: &str,
        delay_ms: u64,
    ) -> Result<Answer<()>, ClientError> {
        let path = format!("/topics/{name}?delayMs={delay_ms}");
        Ok(self
            .submit(Method::DELETE, &path, None::<&()>)
            .await?
            .without_body())
    }

    /// Removes a deleted topic for good.
    pub async fn purge_topic(&self, id: Uuid) -> Result<Answer<()>, ClientError> {
        let path = format!("/deleted-topics/id:{id}");
        Ok(self
            .submit(Method::DELETE, &path, None::<&()>)
            .await?
            .without_body())
    }

    /// Reports the in-sync replicas of a partition. Using the topic ID prevents a delayed report
    /// from changing a recreated topic with the same name.
    pub async fn update_partition_by_id(
        &self,
        topic_id: Uuid,
        partition: u32,
        request: &UpdatePartitionRequest,
    ) -> Result<Answer<PartitionResponse>, ClientError> {
        self.update_partition(&format!("id:{topic_id}"), partition, request)
            .await
    }

    /// Reports the in-sync replicas of a partition. `topic` is a name, or `id:` and a UUID. Brokers
    /// should use [`Self::update_partition_by_id`].
    pub async fn update_partition(
        &self,
        topic: &str,
        partition: u32,
        request: &UpdatePartitionRequest,
    ) -> Result<Answer<PartitionResponse>, ClientError> {
        let path = format!("/topics/{topic}/partitions/{partition}");
        self.write(Method::PATCH, &path, Some(request)).await
    }

    /// Registers a broker.
    pub async fn register_broker(
        &self,
        request: &RegisterBrokerRequest,
    ) -> Result<Answer<BrokerResponse>, ClientError> {
        self.write(Method::POST, "/brokers", Some(request)).await
    }

    /// Unregisters a broker, even if it holds the only copy of a partition. A live broker that has
    /// replicas needs `force`, which nodes of 0.6.0 reject as an unknown parameter.
    pub async fn unregister_broker(&self, id: u32, force: bool) -> Result<Answer<()>, ClientError> {
        let path = format!("/brokers/{id}{}", if force { "?force=true" } else { "" });
        let raw = self.submit(Method::DELETE, &path, None::<&()>).await?;
        Ok(raw.without_body())
    }

    /// Sends a broker heartbeat.
    pub async fn heartbeat(
        &self,
        broker: u32,
        request: &HeartbeatRequest,
    ) -> Result<Answer<HeartbeatResponse>, ClientError> {
        self.write(
            Method::POST,
            &format!("/brokers/{broker}/heartbeat"),
            Some(request),
        )
        .await
    }

    /// Initialises the quorum through `node`, without retries.
    pub async fn initialize(
        &self,
        node: &str,
        request: &InitializeRequest,
    ) -> Result<Answer<InitializeResponse>, ClientError> {
        let body = serde_json::to_vec(request).map_err(ClientError::Encode)?;
        let call = Call::new(Method::POST, "/quorum:initialize", Some(body.into()));
        let raw = self.attempt(node, &call, self.deadline).await;
        raw.map_err(Failure::into_error).and_then(Raw::decode)
    }

    /// Transfers leadership. Transfers are not deduplicated, so the request is not retried after an
    /// unknown outcome, because a retry could move leadership a second time.
    pub async fn transfer(
        &self,
        request: &TransferRequest,
    ) -> Result<Answer<TransferResponse>, ClientError> {
        let body = serde_json::to_vec(request).map_err(ClientError::Encode)?;
        let call = Call::new(Method::POST, "/quorum/leader:transfer", Some(body.into()));
        self.until_deadline(&call, Target::Controller)
            .await
            .and_then(Raw::decode)
    }

    /// Replaces the voters and returns once the quorum has left joint consensus. Retries are safe,
    /// because a retry either finds the voters already in place or fails the membership index
    /// check.
    pub async fn change_voters(
        &self,
        request: &VotersRequest,
    ) -> Result<Answer<Membership>, ClientError> {
        self.write(Method::PUT, "/quorum/voters", Some(request))
            .await
    }

    /// Adds an observer, which replicates the log but does not vote.
    pub async fn add_observer(
        &self,
        request: &ObserverRequest,
    ) -> Result<Answer<Membership>, ClientError> {
        self.write(Method::POST, "/quorum/observers", Some(request))
            .await
    }

    /// Removes an observer.
    pub async fn remove_observer(
        &self,
        node: u32,
        expected_membership_index: u64,
    ) -> Result<Answer<()>, ClientError> {
        let path =
            format!("/quorum/observers/{node}?expectedMembershipIndex={expected_membership_index}");
        let raw = self.submit(Method::DELETE, &path, None::<&()>).await?;
        Ok(raw.without_body())
    }

    /// Raises the feature level or changes feature flags.
    pub async fn set_features(
        &self,
        request: &SetFeaturesRequest,
    ) -> Result<Answer<FeaturesResponse>, ClientError> {
        self.write(Method::PUT, "/features", Some(request)).await
    }

    /// Returns the state of the Kafka listener from any node. Only the controller lists the held
    /// brokers.
    pub async fn kafka(&self) -> Result<Answer<KafkaResponse>, ClientError> {
        self.read("/kafka").await
    }

    /// Releases the Kafka brokers that have seen changes lost in a restore or recovery. They then
    /// delete the data of every topic that the quorum does not have.
    pub async fn confirm_kafka_recovery(
        &self,
    ) -> Result<Answer<ConfirmRecoveryResponse>, ClientError> {
        self.write(Method::POST, "/kafka:confirm-recovery", None::<&()>)
            .await
    }

    /// Takes a snapshot on the controller.
    pub async fn take_snapshot(&self) -> Result<Answer<SnapshotResponse>, ClientError> {
        self.write(Method::POST, "/quorum/snapshots", None::<&()>)
            .await
    }

    /// Asks the controller whether it is safe to stop a member.
    pub async fn pre_restart(&self, node: u32) -> Result<Answer<PreRestartResponse>, ClientError> {
        let path = format!("/quorum/probe/pre-restart?nodeId={node}");
        let call = Call::new(Method::GET, &path, None);
        self.until_deadline(&call, Target::Controller)
            .await
            .and_then(Raw::decode)
    }

    /// Returns one node's state hash at `index`.
    pub async fn state_hash_of(
        &self,
        node: &str,
        index: u64,
    ) -> Result<Answer<StateHashResponse>, ClientError> {
        self.ask(node, &format!("/state-hash?index={index}")).await
    }

    /// Streams quorum events from one node.
    pub async fn events_of(&self, node: &str) -> Result<EventStream, ClientError> {
        self.stream(node, "/quorum/events?follow=true")
            .await
            .map(EventStream::new)
    }

    /// Reads a full snapshot of the metadata from any node, to initialise a mirror.
    pub async fn state(&self) -> Result<Answer<ChangeEvent>, ClientError> {
        self.read("/snapshot").await
    }

    /// Streams the changes after `position` from one node.
    ///
    /// # Errors
    /// See [`ChangeStream::next`].
    pub async fn changes_of(
        &self,
        node: &str,
        position: ChangePosition,
    ) -> Result<ChangeStream, ClientError> {
        let from = position.index.saturating_add(1);
        let path = format!("/changes?from={from}&follow=true");
        let opened = tokio::time::timeout(READ_TIMEOUT, self.stream(node, &path)).await;
        let response = opened.map_err(|_| ClientError::Silent(READ_TIMEOUT))??;
        Ok(ChangeStream::new(response, position))
    }

    /// Downloads a fresh snapshot file from one node. It includes every write acknowledged before
    /// the call.
    pub async fn snapshot_of(&self, node: &str) -> Result<SnapshotDownload, ClientError> {
        let asked = self.stream(node, "/quorum/snapshots/latest?fresh=true");
        let begun = tokio::time::timeout(FIRST_BYTE_TIMEOUT, asked).await;
        begun
            .map_err(|_| ClientError::Silent(FIRST_BYTE_TIMEOUT))?
            .map(SnapshotDownload::new)
    }

    /// Sends a GET request to one node without a timeout, for streaming responses.
    pub(super) async fn stream(
        &self,
        node: &str,
        path: &str,
    ) -> Result<reqwest::Response, ClientError> {
        let mut request = self.http.get(format!("{}{PREFIX}{path}", address(node)?));
        if let Some(token) = &self.token {
            request = request.header(AUTHORIZATION, token.clone());
        }
        let response = request.send().await.map_err(ClientError::Transport)?;
        if response.status().is_success() {
            Ok(response)
        } else {
            Err(rejected(response).await.into_error())
        }
    }
}
