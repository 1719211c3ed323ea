//! The REST calls that read and change replication throttles.

use anyhow::{Context as _, bail};
use dmq_api::rest::batch::{AlterConfigsItem, OperationBody, TopicsBatchRequest};
use dmq_api::rest::configs::{AlterConfigsRequest, AlterConfigsResponse};
use dmq_api::rest::plans::ThrottlesResponse;
use dmq_api::rest::topics::{ConfigValue, PartitionResponse};
use http::Method;

use super::{Api, Partitions, by_id, found};
use crate::moves::replicas::Key;
use crate::moves::throttle::{self, Change, ThrottleRequest};
use crate::moves::wave::BATCH_MAX;

const LISTS: [&str; 2] = [
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];
const RATES: [&str; 2] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
];

impl Api<'_> {
    /// Returns the throttles that are set. An older node lists none, and cannot have any of ours.
    pub(in crate::moves) async fn throttles(self) -> anyhow::Result<ThrottlesResponse> {
        let throttles = found(Box::pin(self.connection.client.throttles()).await)?;
        Ok(throttles.map(|it| it.body).unwrap_or_default())
    }

    /// Throttles the wanted moves.
    pub(in crate::moves) async fn throttle(
        self,
        current: &ThrottlesResponse,
        wanted: &ThrottleRequest<'_>,
        moving: &Partitions,
    ) -> anyhow::Result<()> {
        let changes = throttle::changes(current, |key| moving.contains_key(key), Some(wanted));
        let changed = self.change_throttles(changes).await;
        changed.context("failed to set the replication throttle")
    }

    /// Removes those of our throttles that no moving partition needs. Returns the rate if it is
    /// now gone.
    pub(crate) async fn release_throttles(self) -> anyhow::Result<Option<u64>> {
        self.lift_throttles(|_, _| false).await
    }

    /// Like [`Self::release_throttles`], and also removes those of the selected moves.
    pub(in crate::moves) async fn lift_throttles(
        self,
        selects: impl Fn(&Key, &PartitionResponse) -> bool,
    ) -> anyhow::Result<Option<u64>> {
        // In this order, a move that another run starts in between keeps its throttle.
        let current = self.throttles().await?;
        let moving = self.moving().await?;
        let keeps = |key: &Key| moving.get(key).is_some_and(|it| !selects(key, it));
        let changes = throttle::changes(&current, keeps, None);
        let removes_rate = changes
            .iter()
            .any(|it| matches!(it, Change::Broker(_, None)));
        let changed = self.change_throttles(changes).await;
        changed.context("failed to remove the replication throttle")?;
        Ok(throttle::own_rates(&current)
            .pop_first()
            .filter(|_| removes_rate))
    }

    pub(in crate::moves) async fn change_throttles(
        self,
        changes: Vec<Change>,
    ) -> anyhow::Result<()> {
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
