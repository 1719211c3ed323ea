//! Routes that support moving replicas: cordons, broker load and replication throttles.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::plans::{
    BrokerLoad, BrokerThrottle, LoadResponse, ThrottlesResponse, TopicThrottle,
};
use dmq_api::rest::query::{ReadQuery, WriteQuery};
use dmq_metadata::{BrokerId, Command, Image, Scope, SetCordon};
use dmq_runtime::handle::Handle;
use utoipa_axum::routes;

use super::brokers::BrokerPath;
use super::jobs;
use super::submit::submit;
use super::summary::scan;
use crate::error::ApiError;
use crate::extract::{NoBody, Path, Read, Write};
use crate::http::respond;
use crate::openapi::{IdempotencyKey, ReadErrors, WriteErrors};
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![
        routes!(cordon_broker, uncordon_broker),
        routes!(get_load),
        routes!(list_throttles, jobs::release_throttles),
    ]
}

const CORDON: &str = "/brokers/{id}/cordon";

/// Cordons a broker.
///
/// The broker keeps its replicas and leadership, but gets no new replicas.
#[utoipa::path(
    put, path = CORDON, tag = "brokers", operation_id = "cordonBroker",
    params(BrokerPath, WriteQuery, IdempotencyKey),
    responses(
        (status = 204, description = "The broker is now cordoned, or already was"),
        (status = 404, description = "The broker is not registered"),
        (status = 422, description = "The cluster's feature level is below 6"),
        WriteErrors,
    )
)]
async fn cordon_broker(
    State(app): State<App>,
    Path(path): Path<BrokerPath>,
    write: Write<WriteQuery, NoBody>,
) -> Result<Response, ApiError> {
    set_cordon(&app, &write, BrokerId(path.id), true).await
}

/// Uncordons a broker, so that it can get new replicas again, and ends its demotion.
#[utoipa::path(
    delete, path = CORDON, tag = "brokers", operation_id = "uncordonBroker",
    params(BrokerPath, WriteQuery, IdempotencyKey),
    responses(
        (status = 204, description = "The broker is no longer cordoned, or never was"),
        (status = 404, description = "The broker is not registered"),
        (status = 422, description = "The cluster's feature level is below 6"),
        WriteErrors,
    )
)]
async fn uncordon_broker(
    State(app): State<App>,
    Path(path): Path<BrokerPath>,
    write: Write<WriteQuery, NoBody>,
) -> Result<Response, ApiError> {
    set_cordon(&app, &write, BrokerId(path.id), false).await
}

async fn set_cordon(
    app: &App,
    write: &Write<WriteQuery, NoBody>,
    broker_id: BrokerId,
    cordoned: bool,
) -> Result<Response, ApiError> {
    let command = Command::SetCordon(SetCordon {
        broker_id,
        cordoned,
    });
    let done = submit(app, write.command(command)?).await?;
    Ok(respond::deleted(&done))
}

/// Counts the replicas and leaders of each broker.
#[utoipa::path(
    get, path = "/load", tag = "brokers", operation_id = "getLoad",
    params(ReadQuery),
    responses((status = 200, description = "The load of each broker", body = LoadResponse), ReadErrors)
)]
async fn get_load(
    State(handle): State<Handle>,
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    let view = handle.read(freshness).await?;
    scan(view, load).await
}

fn load(image: &Image) -> LoadResponse {
    let mut brokers = BTreeMap::new();
    for broker in image.brokers() {
        brokers.insert(broker.id, idle(image, broker.id));
    }
    for partition in image.partitions() {
        let is_complete =
            |id: &&BrokerId| partition.has_committed_records(**id) && image.broker(**id).is_some();
        let mut complete = partition.replicas.iter().filter(is_complete);
        let (first, second) = (complete.next(), complete.next());
        for id in &partition.replicas {
            let has_other_copy = second.is_some() || first.is_some_and(|first| first != id);
            let row = brokers.entry(*id).or_insert_with(|| idle(image, *id));
            // An undelete needs this copy too.
            row.only_copies += u64::from(!has_other_copy);
            if !image.is_live(partition) {
                continue;
            }
            row.replicas += 1;
            row.leaders += u64::from(partition.leader == Some(*id));
            row.preferred_leaders += u64::from(partition.preferred_leader() == Some(*id));
        }
    }
    LoadResponse {
        brokers: brokers
            .into_values()
            .filter(|row| row.registered || row.replicas > 0)
            .collect(),
    }
}

/// Describes a broker, with all its counts at zero.
fn idle(image: &Image, id: BrokerId) -> BrokerLoad {
    let broker = image.broker(id);
    BrokerLoad {
        id: id.0,
        rack: rack_of(image, id),
        registered: broker.is_some(),
        fenced: broker.is_none_or(|broker| broker.fenced),
        cordoned: image.is_cordoned(id),
        ..BrokerLoad::default()
    }
}

pub(super) fn rack_of(image: &Image, id: BrokerId) -> Option<String> {
    image.broker(id)?.rack.as_ref().map(ToString::to_string)
}

/// Lists the replication throttles that are set on topics and on individual brokers.
#[utoipa::path(
    get, path = "/reassignments/throttles", tag = "partitions", operation_id = "listThrottles",
    params(ReadQuery),
    responses((status = 200, description = "The throttles", body = ThrottlesResponse), ReadErrors)
)]
async fn list_throttles(
    State(handle): State<Handle>,
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    let view = handle.read(freshness).await?;
    scan(view, |image| ThrottlesResponse {
        topics: topic_throttles(image),
        brokers: broker_throttles(image),
    })
    .await
}

pub(super) fn topic_throttles(image: &Image) -> Vec<TopicThrottle> {
    let throttles = image.topics_by_name(None).filter_map(|topic| {
        let leader = topic.configs.own("leader.replication.throttled.replicas");
        let follower = topic.configs.own("follower.replication.throttled.replicas");
        leader.or(follower).map(|_| TopicThrottle {
            topic_name: topic.name.to_string(),
            topic_id: topic.id.0,
            leader: leader.unwrap_or_default().to_owned(),
            follower: follower.unwrap_or_default().to_owned(),
        })
    });
    throttles.collect()
}

pub(super) fn broker_throttles(image: &Image) -> Vec<BrokerThrottle> {
    let mut brokers = BTreeMap::<BrokerId, BrokerThrottle>::new();
    for row in image.broker_configs() {
        let Scope::Broker(Some(id)) = row.scope else {
            continue;
        };
        let unset = BrokerThrottle {
            id: id.0,
            leader_rate: None,
            follower_rate: None,
        };
        let rate = match row.name.as_str() {
            "leader.replication.throttled.rate" => {
                &mut brokers.entry(id).or_insert(unset).leader_rate
            }
            "follower.replication.throttled.rate" => {
                &mut brokers.entry(id).or_insert(unset).follower_rate
            }
            _ => continue,
        };
        *rate = row.value.parse().ok();
    }
    brokers.into_values().collect()
}
