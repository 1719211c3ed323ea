//! The REST calls that move replicas. Every read is linearizable, even with `--local`, because it
//! can lead to a write.

mod throttles;

use std::collections::BTreeMap;

use anyhow::{Context as _, bail};
use dmq_api::client::ClientError;
use dmq_api::problem::Problem;
use dmq_api::rest::batch::{
    BatchResponse, CancelReassignmentsRequest, ElectionItem, ElectionsRequest, OperationBody,
    PartitionItem, ReassignRequest, ReassignmentItem,
};
use dmq_api::rest::brokers::BrokerResponse;
use dmq_api::rest::controller::CompactClusterResponse;
use dmq_api::rest::planning::{Goal, Plan, PlanSpec};
use dmq_api::rest::plans::{BrokerLoad, PlannedMove};
use dmq_api::rest::progress::Progress;
use dmq_api::rest::replica_ranges::ReplicaRanges;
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
use super::flags::is_pattern;
use super::replicas::{Key, key};
use super::resolve::sizes::Sizes;
use super::wave::BATCH_MAX;
use crate::connect::{Connection, Freshness};
use crate::hints::has_code;
use crate::sizes;

const CONCURRENT_READS: usize = 16;
/// These ask the controller to lower `min.insync.replicas` for as long as a copy would block writes.
/// `min_isr` has already skipped the moves that the user has not accepted. The newest comes first.
const START_OPTIONS: [&str; 2] = ["acceptLowerMinIsr", "keepWritable"];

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

    pub(super) async fn plan(self, spec: &PlanSpec) -> anyhow::Result<Plan> {
        let client = &self.connection.client;
        let outcome = Box::pin(client.plan_moves(spec)).await;
        if let Err(ClientError::Refused(_)) = &outcome
            && let Some(option) = option_since_0_3(spec)
            && let Ok(None) = found(Box::pin(client.broker_sizes()).await)
        {
            bail!("the node is too old for {option}; upgrade the quorum first");
        }
        let mut plan = outcome.context("failed to plan the moves")?.body;
        if plan.bytes.is_none() && plan.unknown_reason.is_none() {
            plan.unknown_reason = Some(sizes::TOO_OLD.to_owned());
        }
        Ok(plan)
    }

    /// Plans the rest of a goal. An unregistered broker vanishes with its last replica, and the
    /// node then rejects its ID, so such brokers are left out.
    pub(super) async fn plan_again(self, request: &PlanSpec) -> anyhow::Result<Plan> {
        let mut request = request.clone();
        loop {
            let error = match Box::pin(self.connection.client.plan_moves(&request)).await {
                Ok(plan) => return Ok(plan.body),
                Err(error) => anyhow::Error::from(error),
            };
            if let Some(ids) = &mut request.brokers
                && has_code(&error, "BROKER_ID_NOT_REGISTERED")
            {
                let (count, load) = (ids.len(), self.load().await?);
                ids.retain(|id| load.iter().any(|broker| broker.id == *id));
                if ids.is_empty() {
                    return Ok(Plan::default());
                }
                if ids.len() < count {
                    continue;
                }
            }
            return Err(error.context("failed to plan the remaining moves"));
        }
    }

    /// Returns the size of every partition and broker, or the reason why they are unknown.
    pub(super) async fn sizes(self) -> Result<Sizes, String> {
        let client = &self.connection.client;
        // A check depends on them, so this waits longer than a listing does.
        let topics = Box::pin(client.topic_sizes(true)).await;
        let topics = topics.map_err(sizes::reason)?.body;
        let brokers = Box::pin(client.broker_sizes()).await;
        let brokers = brokers.map_err(sizes::reason)?.body;
        Ok(Sizes { topics, brokers })
    }

    /// Returns the progress of all moves, or the reason why it is unknown.
    pub(super) async fn progress(self) -> Result<Progress, String> {
        sizes::observe(Box::pin(self.connection.client.progress())).await
    }

    pub(super) async fn cluster(self) -> anyhow::Result<CompactClusterResponse> {
        self.read("/cluster?compact=true").await
    }

    /// A node that is too old to list them never lowers a minimum either.
    pub(super) async fn replica_ranges(self) -> anyhow::Result<ReplicaRanges> {
        Ok(found(self.read::<ReplicaRanges>("/replica-ranges").await)?.unwrap_or_default())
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
        self.list("/reassignments?", |_| true).await
    }

    /// Returns the partitions that are not led by their first replica.
    pub(super) async fn imbalanced(self) -> anyhow::Result<Partitions> {
        let is_imbalanced = |it: &PartitionResponse| it.leader_id != it.replicas.first().copied();
        self.list("/partitions?", is_imbalanced).await
    }

    pub(super) async fn led_by(self, id: u32) -> anyhow::Result<Partitions> {
        let route = format!("/partitions?broker={id}&");
        self.list(&route, |it| it.leader_id == Some(id)).await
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
        let mut options = START_OPTIONS.as_slice();
        let response: TransactionResponse = loop {
            let query: Vec<String> = options.iter().map(|it| format!("{it}=true&")).collect();
            let path = format!("/txn?{}", query.concat());
            match self.write(Method::POST, &path, &request).await {
                // An older node rejects the options that it does not know.
                Err(ClientError::Refused(problem))
                    if options.iter().any(|it| problem.detail.contains(*it)) =>
                {
                    options = &options[1..];
                }
                outcome => break outcome?,
            }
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

    /// Runs elections, and returns how many failed.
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

    /// `route` must end with `?` or `&`.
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
        let path = format!("{route}limit=10000");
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

/// Names an option of the request that 0.2.0 rejects.
fn option_since_0_3(spec: &PlanSpec) -> Option<&'static str> {
    let has_pattern = spec.topics.iter().flatten().any(|it| is_pattern(it));
    let options = [
        (spec.goal == Goal::Demote, "`brokers demote`"),
        (spec.goal == Goal::RebalanceLeaders, "--leaders-only"),
        (spec.excluded_topics.is_some(), "--exclude-topic"),
        (spec.max_disk_percent.is_some(), "--max-disk-percent"),
        (has_pattern, "topic patterns"),
    ];
    let mut options = options.into_iter();
    options.find_map(|(is_used, name)| is_used.then_some(name))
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
