//! Fake brokers for `dev`. They register and send heartbeats but store nothing, which is enough to
//! create topics.

use std::sync::Arc;
use std::time::Duration;

use dmq_api::client::{Client, ClientError};
use dmq_api::rest::brokers::{HeartbeatRequest, RegisterBrokerRequest};
use dmq_runtime::exit::Failure;
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::layout::{Layout, NodeLayout};

const FIRST_BROKER_ID: u32 = 101;
/// Port advertised by the first broker. Nothing listens on it.
const FIRST_BROKER_PORT: u16 = 19_092;
/// Number of racks to spread the brokers across.
const RACKS: u32 = 3;
/// Matches Kafka's default.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
/// Backoff after a request fails, for example because there is no controller.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// Runs `count` fake brokers until the returned set is dropped.
pub(super) fn spawn_fakes(count: u32, layout: &Layout) -> Result<JoinSet<()>, Failure> {
    let client = Client::new(layout.nodes.iter().map(NodeLayout::url)).map_err(Failure::failed)?;
    let client = Arc::new(client);
    let mut brokers = JoinSet::new();
    for (number, port) in (0..count).zip(FIRST_BROKER_PORT..) {
        let request = RegisterBrokerRequest {
            id: Some(FIRST_BROKER_ID + number),
            host: Some("localhost".to_owned()),
            port: Some(port),
            rack: Some(format!("rack-{}", number % RACKS + 1)),
            // With no incarnation ID, restarting `dev` does not count as a broker restart, so the
            // replicas stay in sync.
            ..RegisterBrokerRequest::default()
        };
        brokers.spawn(run_broker(
            Arc::clone(&client),
            FIRST_BROKER_ID + number,
            request,
        ));
    }
    Ok(brokers)
}

/// Registers and sends heartbeats, registering again whenever a heartbeat is rejected.
async fn run_broker(client: Arc<Client>, id: u32, request: RegisterBrokerRequest) {
    loop {
        match client.register_broker(&request).await {
            Ok(registered) => beat(&client, id, registered.body.broker_epoch).await,
            Err(_) => sleep(RETRY_BACKOFF).await,
        }
    }
}

/// Sends heartbeats until the controller rejects one.
async fn beat(client: &Client, id: u32, broker_epoch: u64) {
    let beat = HeartbeatRequest {
        broker_epoch: Some(broker_epoch),
        ..HeartbeatRequest::default()
    };
    loop {
        match client.heartbeat(id, &beat).await {
            Ok(_) => sleep(HEARTBEAT_INTERVAL).await,
            Err(ClientError::Refused(_)) => return,
            Err(_) => sleep(RETRY_BACKOFF).await,
        }
    }
}
