//! The sizes of brokers, topics and partitions.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::query::ReadQuery;
use dmq_api::rest::sizes::{BrokerSize, BrokerSizes, TopicSize, TopicSizes};
use dmq_metadata::{BrokerId, Image, Topic, TopicName};
use dmq_replica::View;
use dmq_runtime::brokers::{Report, Snapshot};
use http::HeaderMap;
use serde::Deserialize;
use utoipa_axum::routes;

use super::summary::{on_scan_thread, topic_name};
use crate::error::ApiError;
use crate::extract::Read;
use crate::http::respond;
use crate::http::streaming::{self, ChunkWriter, Disconnected, around};
use crate::openapi::{ReadErrors, ValidationFailed};
use crate::state::{App, Routes};

/// The topics are measured in batches that end at this many partitions.
const BATCH_PARTITIONS: u32 = 10_000;

pub(crate) fn routes() -> Vec<Routes> {
    vec![routes!(get_broker_sizes), routes!(get_topic_sizes)]
}

/// Returns the disk usage of each broker.
#[utoipa::path(
    get, path = "/sizes", tag = "brokers", operation_id = "getBrokerSizes",
    params(ReadQuery),
    responses((status = 200, description = "The sizes, even if they are unknown", body = BrokerSizes), ValidationFailed, ReadErrors)
)]
async fn get_broker_sizes(
    State(app): State<App>,
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    let view = app.handle.read(freshness).await?;
    let sizes = app.brokers.recent_sizes(&view.image).await;
    let mut body = BrokerSizes::default();
    body.unknown_reason = sizes.unknown_reason().map(str::to_owned);
    let brokers = view.image.brokers();
    body.brokers = brokers.map(|it| broker_size(&sizes, it.id)).collect();
    respond::viewed(&view, &body)
}

fn broker_size(sizes: &Snapshot, id: BrokerId) -> BrokerSize {
    let (report, mut size) = (sizes.broker(id), BrokerSize::default());
    let space = report.and_then(|report| report.space);
    size.id = id.0;
    size.bytes = report.map(Report::total_bytes);
    size.capacity_bytes = space.map(|space| space.capacity_bytes);
    size.free_bytes = space.map(|space| space.free_bytes);
    size.age_ms = report.map(|report| millis(sizes.age_of(report)));
    size.error = sizes.error(id).map(str::to_owned);
    size
}

#[derive(Deserialize, utoipa::IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct TopicSizesQuery {
    /// Only these topics, separated by commas. A topic that does not exist is left out.
    topic: Option<String>,
    /// Include the size of each partition. Default: false.
    partitions: Option<bool>,
}

/// Returns the size of each topic.
///
/// The response is streamed, so discard it if the transfer is interrupted.
#[utoipa::path(
    get, path = "/sizes/topics", tag = "topics", operation_id = "getTopicSizes",
    params(ReadQuery, TopicSizesQuery),
    responses((status = 200, description = "The sizes, even if they are unknown", body = TopicSizes), ValidationFailed, ReadErrors)
)]
async fn get_topic_sizes(
    State(app): State<App>,
    headers: HeaderMap,
    Read { freshness, query }: Read<TopicSizesQuery>,
) -> Result<Response, ApiError> {
    let names = query.topic.as_deref().map(|list| {
        let names = list.split(',').map(str::trim);
        names.map(topic_name).collect()
    });
    let only = names.transpose()?;
    let view = app.handle.read(freshness).await?;
    let last = view.last;
    let listing = Arc::new(Listing {
        sizes: app.brokers.recent_sizes(&view.image).await,
        view,
        only,
        with_partitions: query.partitions.unwrap_or(false),
    });
    let response = streaming::json(&headers, |chunks| listing.write(chunks))?;
    Ok(respond::with_position(response, last.index, last.term))
}

struct Listing {
    view: Arc<View>,
    sizes: Snapshot,
    only: Option<BTreeSet<TopicName>>,
    with_partitions: bool,
}

impl Listing {
    async fn write(self: Arc<Self>, mut chunks: ChunkWriter) -> Result<ChunkWriter, Disconnected> {
        let mut body = TopicSizes::default();
        body.unknown_reason = self.sizes.unknown_reason().map(str::to_owned);
        let [head, tail] = around("topics", &body);
        chunks.text(&head).await?;
        let (mut after, mut comma, mut has_more) = (None, "", body.unknown_reason.is_none());
        while has_more {
            let listing = Arc::clone(&self);
            let batch = on_scan_thread(move || listing.batch(after.as_ref())).await;
            let (topics, last) = batch.map_err(|_| Disconnected)?;
            for topic in topics {
                chunks.text(std::mem::replace(&mut comma, ",")).await?;
                chunks.value(&topic).await?;
            }
            (has_more, after) = (last.is_some(), last);
        }
        chunks.text(&tail).await?;
        chunks.text("\n").await?;
        Ok(chunks)
    }

    /// Returns the next topics, and the name to continue after if there may be more.
    fn batch(&self, after: Option<&TopicName>) -> (Vec<TopicSize>, Option<TopicName>) {
        let image = &self.view.image;
        let topics: Box<dyn Iterator<Item = &Arc<Topic>>> = match &self.only {
            Some(names) => {
                let rest =
                    names.range::<TopicName, _>((after.map_or(Unbounded, Excluded), Unbounded));
                Box::new(rest.filter_map(|name| image.topic_by_name(name)))
            }
            None => Box::new(image.topics_by_name(after)),
        };
        let (mut sizes, mut partitions) = (Vec::new(), 0);
        for topic in topics {
            sizes.extend(self.measure(image, topic));
            partitions += topic.partition_count;
            if partitions >= BATCH_PARTITIONS {
                return (sizes, Some(topic.name.clone()));
            }
        }
        (sizes, None)
    }

    /// A total that lacks partitions is returned only together with the list that shows them.
    fn measure(&self, image: &Image, topic: &Topic) -> Option<TopicSize> {
        let (mut size, mut oldest) = (TopicSize::default(), None);
        for partition in image.partitions_of(topic.id) {
            let bytes = self.sizes.partition_bytes(partition);
            if self.with_partitions {
                size.partition_bytes.push(bytes);
            }
            let Some(bytes) = bytes else {
                if self.with_partitions {
                    continue;
                }
                return None;
            };
            size.bytes = size.bytes.saturating_add(bytes);
            for id in &partition.replicas {
                let report = self.sizes.broker(*id);
                let own = report.map(|it| it.replica_bytes(partition.key()).unwrap_or(0));
                size.replica_bytes = size.replica_bytes.saturating_add(own.unwrap_or(bytes));
                oldest = oldest.max(report.map(|it| self.sizes.age_of(it)));
            }
        }
        size.age_ms = millis(oldest?);
        size.topic_name = topic.name.to_string();
        Some(size)
    }
}

pub(super) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
