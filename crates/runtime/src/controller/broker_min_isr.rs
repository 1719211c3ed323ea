//! Sends the requests of [`MinIsrChecks`], and commits its commands.

use std::time::Duration;

use dmq_controller::broker_min_isr::{MinIsrChecks, TICK, forget_all};
use dmq_metadata::Command;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::time::{MissedTickBehavior, sleep};

use super::{Controller, Tenure};
use crate::brokers::uptime;

/// Keeps a lasting rejection from filling the log.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// `interval` is `None` if the controller does not connect to the brokers.
pub(super) async fn run(controller: Controller, tenure: Tenure, interval: Option<Duration>) {
    let Some(interval) = interval else {
        while !commit(&tenure, forget_all(&tenure.handle.view().image)).await {
            sleep(RETRY_DELAY).await;
        }
        return;
    };
    let mut checks = MinIsrChecks::new(interval);
    let mut in_flight = FuturesUnordered::new();
    let mut ticks = tokio::time::interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let client = &controller.brokers;
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                for broker in checks.step(&tenure.handle.view().image, uptime()) {
                    in_flight.push(async move { (client.min_isr(&broker).await, broker) });
                }
            }
            Some((reading, broker)) = in_flight.next() => {
                let command = checks.receive(&tenure.handle.view().image, &broker, reading, uptime());
                // After a failure, the broker is asked again.
                commit(&tenure, Vec::from_iter(command)).await;
            }
        }
        controller
            .health
            .configs_denied
            .send_replace(checks.denying());
    }
}

/// Returns whether the commands have taken effect.
async fn commit(tenure: &Tenure, commands: Vec<Command>) -> bool {
    let result = tenure.commit_all(commands).await;
    if let Err(error) = &result {
        tracing::warn!(%error, "failed to store a broker's min.insync.replicas; retrying");
    }
    result.is_ok()
}
