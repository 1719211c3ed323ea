//! Feeds the brokers' heartbeats to [`Removals`], and commits its commands.

use std::sync::Arc;

use dmq_controller::removals::{Removals, TICK};

use super::{Activity, Moment, Tenure};
use crate::brokers::{blocking, uptime};

pub(super) async fn run(tenure: Tenure, activity: Arc<Activity>) {
    let mut removals = Removals::default();
    loop {
        // Heartbeats from before the tenure, or from during a slow commit, may be long outdated.
        let since = uptime();
        tokio::time::sleep(TICK).await;
        let heartbeats = activity.positions().heartbeats_since(since);
        if heartbeats.is_empty() {
            continue;
        }
        let moment = Moment::of(&tenure.handle);
        let step = move || (removals.step(moment.local(), &heartbeats), removals);
        let commands;
        (commands, removals) = blocking(step).await.unwrap_or_else(|error| {
            tracing::warn!(error, "failed to check for replicas to remove; retrying");
            Default::default()
        });
        if let Err(error) = tenure.commit_all(commands).await {
            tracing::warn!(%error, "failed to remove replicas; retrying");
        }
    }
}
