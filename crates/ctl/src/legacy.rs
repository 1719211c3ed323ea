//! Stands in for what the nodes of older releases do not report.

use dmq_api::rest::brokers::BrokerResponse;
use dmq_api::rest::health::PartitionStatus;
use dmq_api::rest::kafka::KafkaResponse;
use dmq_api::rest::summary::TopicPartition;

use crate::connect::Connection;

/// Stands in for the unchecked brokers of a controller from before version 0.3.0. A broker that is
/// stopped, cut off or denied is fenced after a while.
pub(crate) async fn fenced_brokers(
    connection: &Connection,
    status: &KafkaResponse,
) -> anyhow::Result<Option<Vec<u32>>> {
    if !status.is_controller {
        return Ok(None);
    }
    let brokers: Vec<BrokerResponse> = connection.read("/brokers").await?;
    let is_held = |id: &u32| status.held_brokers.iter().any(|held| held.id == *id);
    let fenced = brokers.iter().filter(|it| it.fenced).map(|it| it.id);
    Ok(Some(fenced.filter(|id| !is_held(id)).collect()))
}

/// Gives rows that have no state the one that the client infers for an older node's rows.
pub(crate) fn with_inferred_states(
    rows: &[TopicPartition],
) -> anyhow::Result<Vec<PartitionStatus>> {
    Ok(serde_json::from_slice(&serde_json::to_vec(rows)?)?)
}
