//! The brokers that hold the replicas, played: they register, are unfenced, and store nothing.

use std::sync::Arc;

use dmq_api::rest::brokers::BrokerResponse;
use dmq_testkit::checkers::operation::{Call, Outcome, REPLICAS};

use super::attempt::Scene;
use crate::local::{Rest, unfence, wait_until};

/// Stands for the brokers in the history.
const CLIENT: u32 = u32::MAX;

/// Registers all brokers and waits until they are unfenced.
pub(super) async fn play(scene: &Scene) -> anyhow::Result<()> {
    for id in REPLICAS {
        let epoch = register(scene, id).await?;
        let nodes: Vec<Rest> = scene.nodes().iter().map(|node| scene.rest(node)).collect();
        unfence(&nodes, id, epoch).await?;
        scene.topics().broker_epochs.insert(id, epoch);
    }
    Ok(())
}

async fn register(scene: &Scene, id: u32) -> anyhow::Result<u64> {
    let mark = scene.fresh();
    let call = Call::RegisterBroker(id, mark);
    let key: Arc<str> = format!("{}-{mark}", scene.options.prefix).into();
    wait_until("a played broker is registered", async || {
        for node in scene.nodes() {
            let attempted = scene.attempt(CLIENT, &node, &call, Some(&key)).await;
            if let Outcome::Done { body, .. } = attempted.outcome {
                let broker: BrokerResponse = serde_json::from_str(&body)?;
                return Ok(Some(broker.broker_epoch));
            }
        }
        Ok(None)
    })
    .await
}
