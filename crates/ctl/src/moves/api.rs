//! The REST calls that move replicas. Every read is linearizable, even with `--local`, because it
//! can lead to a write.

use std::collections::BTreeMap;

use anyhow::{Context as _, bail};
use dmq_api::client::ClientError;
use dmq_api::problem::Problem;
use dmq_api::rest::batch::{
    AlterConfigsItem, BatchResponse, CancelReassignmentsRequest, ElectionItem, ElectionsRequest,
    OperationBody, PartitionItem, ReassignRequest, ReassignmentItem, TopicsBatchRequest,
};
use dmq_api::rest::brokers::BrokerResponse;
use dmq_api::rest::configs::{AlterConfigsRequest, AlterConfigsResponse};
use dmq_api::rest::controller::CompactClusterResponse;
use dmq_api::rest::plans::{BrokerLoad, PlanRequest, PlanResponse, PlannedMove, ThrottlesResponse};
use dmq_api::rest::summary::PartitionList;
use dmq_api::rest::topics::{ConfigValue, PartitionResponse, TopicResponse};
use dmq_api::rest::transaction::{
    ComparedField, ComparisonBody, TransactionRequest, TransactionResponse,
};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use http::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;
use uuid::Uuid;

use super::blockers::Brokers;
use super::replicas::{Key, key};
use super::throttle::{self, Change, ThrottleRequest};
use super::wave::BATCH_MAX;
use crate::connect::{Connection, Freshness};
use crate::hints::has_code;

const CONCURRENT_READS: usize = 16;
/// Asks the controller to lower `min.insync.replicas` for as long as a copy would block writes.
const KEEP_WRITABLE: &str = "keepWritable";
const LISTS: [&str; 2] = [
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];
const RATES: [&str; 2] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
];

pub(crate) type Partitions = BTreeMap<Key, PartitionResponse>;

#[derive(Clone, Copy)]
pub(crate) struct Api<'a> {
    connection: &'a Connection,
}

impl<'a> Api<'a> {
    pub(crate) fn new(connection: &'a Connection) -> Self {
        Self { connection }
    }

    /// Returns each broker's load. Commands call this first, because it detects older nodes.
    pub(crate) async fn load(self) -> anyhow::Result<Vec<BrokerLoad>> {
        match found(Box::pin(self.connection.client.load()).await)? {
            Some(load) => Ok(load.body.brokers),
            None => bail!("the node is too old for this command; upgrade the quorum first"),
        }
    }

    pub(crate) async fn cordon(self, id: u32, is_cordoned: bool) -> anyhow::Result<()> {
        if is_cordoned {
            let cordoned = Box::pin(self.connection.client.cordon_broker(id)).await;
            cordoned.with_context(|| format!("failed to cordon broker {id}"))?;
        } else {
            let uncordoned = Box::pin(self.connection.client.uncordon_broker(id)).await;
            uncordoned.with_context(|| format!("failed to uncordon broker {id}"))?;
        }
        Ok(())
    }

    /// Plans the rest of a goal. An unregistered broker vanishes with its last replica, and the
    /// node then rejects its ID, so such brokers are left out.
    pub(super) async fn plan_again(self, request: &PlanRequest) -> anyhow::Result<PlanResponse> {
        let mut request = request.clone();
        loop {
            let error = match Box::pin(self.connection.client.plan(&request)).await {
                Ok(plan) => return Ok(plan.body),
                Err(error) => anyhow::Error::from(error),
            };
            if let Some(ids) = &mut request.brokers
                && has_code(&error, "BROKER_ID_NOT_REGISTERED")
            {
                let (count, load) = (ids.len(), self.load().await?);
                ids.retain(|id| load.iter().any(|broker| broker.id == *id));
                if ids.is_empty() {
                    return Ok(PlanResponse::default());
                }
                if ids.len() < count {
                    continue;
                }
            }
            return Err(error.context("failed to plan the remaining moves"));
        }
    }

    pub(super) async fn cluster(self) -> anyhow::Result<CompactClusterResponse> {
        self.read("/cluster?compact=true").await
    }

    pub(crate) async fn brokers(self) -> anyhow::Result<Brokers> {
        let brokers: Vec<BrokerResponse> = self.read("/brokers").await?;
        Ok(brokers.into_iter().map(|it| (it.id, it)).collect())
    }

    pub(crate) async fn topic(self, name: &str) -> anyhow::Result<TopicResponse> {
        self.read(&format!("/topics/{name}")).await
    }

    /// Returns the partitions that are being reassigned.
    pub(crate) async fn moving(self) -> anyhow::Result<Partitions> {
        self.list("/reassignments", |_| true).await
    }

    /// Returns the partitions that are not led by their first replica.
    pub(super) async fn imbalanced(self) -> anyhow::Result<Partitions> {
        let is_imbalanced = |it: &PartitionResponse| it.leader_id != it.replicas.first().copied();
        self.list("/partitions", is_imbalanced).await
    }

    /// Returns the current state of each move's partition, or `None` if its topic was deleted.
    pub(super) async fn partitions(
        self,
        moves: &[PlannedMove],
    ) -> anyhow::Result<Vec<Option<PartitionResponse>>> {
        let paths = moves.iter().map(|step| {
            let topic = by_id(step.topic_id);
            format!("/topics/{topic}/partitions/{}", step.partition_id)
        });
        let reads = stream::iter(paths)
            .map(|path| async move { found(self.read::<PartitionResponse>(&path).await) });
        let partitions: Vec<_> = reads.buffered(CONCURRENT_READS).try_collect().await?;
        Ok(partitions)
    }

    /// Starts all moves atomically, and returns their partitions. Returns `None` and starts none if
    /// any of the given partition epochs has changed.
    pub(super) async fn start(
        self,
        moves: &[PlannedMove],
        epochs: Vec<(String, &PartitionResponse)>,
    ) -> Result<Option<Vec<PartitionResponse>>, ClientError> {
        let compare = epochs.into_iter().map(|(topic, partition)| ComparisonBody {
            field: ComparedField::PartitionEpoch,
            op: None,
            value: ConfigValue::Number(partition.partition_epoch.into()),
            topic_name: Some(topic),
            partition_id: Some(partition.partition_id),
            name: None,
            broker_id: None,
        });
        let then = moves.iter().map(|step| OperationBody {
            reassign: Some(reassignment(step)),
            ..OperationBody::default()
        });
        let request = TransactionRequest {
            compare: Some(compare.collect()),
            then: Some(then.collect()),
            otherwise: None,
        };
        let path = format!("/txn?{KEEP_WRITABLE}=true&");
        let response: TransactionResponse = match self.write(Method::POST, &path, &request).await {
            // The plan of an older node warns about the moves that block writes.
            Err(ClientError::Refused(problem)) if problem.detail.contains(KEEP_WRITABLE) => {
                self.write(Method::POST, "/txn?", &request).await?
            }
            outcome => outcome?,
        };
        let partitions = response.results.into_iter().filter_map(|it| it.partition);
        Ok(response.succeeded.then(|| partitions.collect()))
    }

    /// Returns the moves that the controller would reject, with the reasons. Changes nothing.
    pub(super) async fn rejections(
        self,
        moves: &[PlannedMove],
    ) -> anyhow::Result<Vec<(Key, String)>> {
        let mut rejections = Vec::new();
        for batch in moves.chunks(BATCH_MAX) {
            let partitions = batch.iter().map(reassignment).collect();
            let (path, request) = (
                "/reassignments?validateOnly=true&",
                ReassignRequest { partitions },
            );
            let errors = self.batch(Method::PUT, path, &request).await?;
            for (step, error) in batch.iter().zip(errors) {
                // A move of a deleted topic is skipped when its turn comes.
                let error = error.filter(|error| error.status != 404);
                rejections.extend(error.map(|error| (key(step), error.detail)));
            }
        }
        Ok(rejections)
    }

    /// Runs elections, and returns how many failed to make the preferred replica the leader.
    pub(super) async fn elect(self, elections: &[ElectionItem]) -> anyhow::Result<usize> {
        let mut failed = 0;
        for batch in elections.chunks(BATCH_MAX) {
            let partitions = batch.to_vec();
            let request = ElectionsRequest { partitions };
            let errors = self.batch(Method::POST, "/elections?", &request).await?;
            let errors = errors.iter().flatten();
            failed += errors.filter(|it| it.code != "ELECTION_NOT_NEEDED").count();
        }
        Ok(failed)
    }

    /// Cancels reassignments, and returns the error of each, if any.
    pub(crate) async fn cancel(self, keys: &[Key]) -> anyhow::Result<Vec<Option<Problem>>> {
        let mut errors = Vec::new();
        for batch in keys.chunks(BATCH_MAX) {
            let items = batch.iter().map(|key| PartitionItem {
                topic_name: key.topic.clone(),
                partition_id: key.partition,
            });
            let partitions = items.collect();
            let request = CancelReassignmentsRequest { partitions };
            errors.extend(
                self.batch(Method::DELETE, "/reassignments?", &request)
                    .await?,
            );
        }
        Ok(errors)
    }

    /// Returns the throttles that are set. An older node lists none, and cannot have any of ours.
    pub(super) async fn throttles(self) -> anyhow::Result<ThrottlesResponse> {
        let throttles = found(Box::pin(self.connection.client.throttles()).await)?;
        Ok(throttles.map(|it| it.body).unwrap_or_default())
    }

    /// Throttles the wanted moves, and names the settings of users that were left as they are.
    pub(super) async fn throttle(
        self,
        wanted: &ThrottleRequest<'_>,
        moving: &Partitions,
    ) -> anyhow::Result<Vec<String>> {
        let current = self.throttles().await?;
        let changes = throttle::changes(&current, |key| moving.contains_key(key), Some(wanted));
        let changed = self.change_throttles(changes).await;
        changed.context("failed to set the replication throttle")?;
        Ok(throttle::conflicts(&current, wanted.moves))
    }

    /// Removes those of our throttles that no moving partition needs.
    pub(crate) async fn release_throttles(self) -> anyhow::Result<()> {
        // In this order, a move that another run starts in between keeps its throttle.
        let current = self.throttles().await?;
        let moving = self.moving().await?;
        let changes = throttle::changes(&current, |key| moving.contains_key(key), None);
        let changed = self.change_throttles(changes).await;
        changed.context("failed to remove the replication throttle")
    }

    async fn change_throttles(self, changes: Vec<Change>) -> anyhow::Result<()> {
        let mut operations = Vec::new();
        for change in changes {
            match change {
                Change::Topic(id, lists) => operations.push(OperationBody {
                    alter_configs: Some(AlterConfigsItem {
                        topic_name: by_id(id),
                        configs: edit(LISTS, lists),
                    }),
                    ..OperationBody::default()
                }),
                Change::Broker(id, rates) => {
                    let edit = edit(RATES, rates.map(|rates| rates.map(|rate| rate.to_string())));
                    let path = format!("/configs/brokers/{id}?");
                    let _: AlterConfigsResponse = self.write(Method::PATCH, &path, &edit).await?;
                }
            }
        }
        for batch in operations.chunks(BATCH_MAX) {
            let operations = batch.to_vec();
            let request = TopicsBatchRequest { operations };
            let errors = self.batch(Method::POST, "/topics:batch?", &request).await?;
            // A deleted topic needs no throttle.
            if let Some(error) = errors.into_iter().flatten().find(|it| it.status != 404) {
                bail!("{}: {}", error.code, error.detail);
            }
        }
        Ok(())
    }

    async fn list(
        self,
        route: &str,
        keep: impl Fn(&PartitionResponse) -> bool,
    ) -> anyhow::Result<Partitions> {
        let mut partitions = Partitions::new();
        let take = |page: PartitionList| {
            let kept = page
                .partitions
                .into_iter()
                .filter(|row| keep(&row.partition));
            partitions.extend(kept.map(|row| {
                let key = Key::new(&row.topic_name, row.partition.partition_id);
                (key, row.partition)
            }));
            page.next
        };
        let path = format!("{route}?limit=10000");
        self.connection
            .read_pages(&path, Freshness::Latest, take)
            .await?;
        Ok(partitions)
    }

    /// Sends a batch, and returns the error of each item, if any.
    async fn batch(
        self,
        method: Method,
        path: &str,
        body: &impl Serialize,
    ) -> Result<Vec<Option<Problem>>, ClientError> {
        let response: BatchResponse = self.write(method, path, body).await?;
        Ok(response.results.into_iter().map(|it| it.error).collect())
    }

    async fn read<T: DeserializeOwned>(self, path: &str) -> anyhow::Result<T> {
        Box::pin(self.connection.read_at(path, Freshness::Latest)).await
    }

    /// `path` must end with `?` or `&`. The write does not wait for the SQL projection.
    async fn write<T: DeserializeOwned>(
        self,
        method: Method,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, ClientError> {
        let path = format!("{path}ack=applied");
        Ok(
            Box::pin(self.connection.client.write(method, &path, Some(body)))
                .await?
                .body,
        )
    }
}

/// Turns a 404 response into `None`.
pub(crate) fn found<T>(outcome: Result<T, impl Into<anyhow::Error>>) -> anyhow::Result<Option<T>> {
    let is_missing = |error: &anyhow::Error| matches!(error.downcast_ref(), Some(ClientError::Refused(problem)) if problem.status == 404);
    match outcome.map_err(Into::into) {
        Err(error) if is_missing(&error) => Ok(None),
        other => other.map(Some),
    }
}

/// Refers to a topic in a way that cannot match a recreated topic with the same name.
pub(super) fn by_id(topic: Uuid) -> String {
    format!("id:{topic}")
}

fn reassignment(step: &PlannedMove) -> ReassignmentItem {
    ReassignmentItem {
        topic_name: by_id(step.topic_id),
        partition_id: step.partition_id,
        replicas: step.to.clone(),
    }
}

/// Sets two configs, or deletes them if there are no values.
fn edit(names: [&str; 2], values: Option<[String; 2]>) -> AlterConfigsRequest {
    let names = names.map(str::to_owned);
    match values {
        Some(values) => AlterConfigsRequest {
            set: Some(
                names
                    .into_iter()
                    .zip(values.map(ConfigValue::Text))
                    .collect(),
            ),
            ..AlterConfigsRequest::default()
        },
        None => AlterConfigsRequest {
            delete: Some(names.into()),
            ..AlterConfigsRequest::default()
        },
    }
}
