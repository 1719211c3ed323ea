//! Fake brokers that register and send heartbeats but store no data.

use std::time::{Duration, Instant};

use anyhow::ensure;
use dmq_api::rest::brokers::{BrokerResponse, HeartbeatResponse};
use reqwest::Method;
use serde_json::json;

use super::client::{Client, Request};
use crate::wait::WAIT_TIMEOUT;

const UNFENCE_INTERVAL: Duration = Duration::from_millis(10);

/// Registers a broker, waits until it is unfenced, and returns its epoch. No incarnation ID is
/// sent, so the controller identifies the broker by address and still recognises it after the load
/// generator restarts.
pub(crate) async fn start(client: &mut Client, id: u32) -> anyhow::Result<u64> {
    let body = json!({ "id": id, "host": "127.0.0.1", "port": 9092 });
    let request = Request::new(Method::POST, "/brokers", Some(body));
    let broker: BrokerResponse = client.call(&request).await?.success()?.body()?;
    unfence(client, id, broker.broker_epoch).await?;
    Ok(broker.broker_epoch)
}

/// Sends heartbeats until the broker is unfenced, and fails if one is rejected. Only the older
/// releases in the upgrade tests need more than one heartbeat.
pub(crate) async fn unfence(client: &mut Client, id: u32, epoch: u64) -> anyhow::Result<()> {
    let body = json!({ "brokerEpoch": epoch });
    let request = Request::new(Method::POST, format!("/brokers/{id}/heartbeat"), Some(body));
    let started = Instant::now();
    loop {
        let heartbeat: HeartbeatResponse = client.call(&request).await?.success()?.body()?;
        if !heartbeat.is_fenced {
            return Ok(());
        }
        ensure!(
            started.elapsed() < WAIT_TIMEOUT,
            "broker {id} is still fenced"
        );
        tokio::time::sleep(UNFENCE_INTERVAL).await;
    }
}
