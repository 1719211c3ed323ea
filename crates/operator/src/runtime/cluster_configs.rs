//! Reconciles the cluster-wide configs that the `dmq-kafka` chart asks for.

use std::time::{Duration, Instant};

use dmq_api::client::ClientError;
use dmq_crd::{DmqMetadataCluster, Reason};

use crate::act::brokers::BrokerActor;
use crate::brokers::configs::{ConfigsState, DesiredConfigs};
use crate::context::Context;
use crate::error::Error;
use crate::events;
use crate::key::Key;
use crate::member_client::MemberClient;
use crate::report::EventNote;

/// A rejected request can become valid, for example at a higher feature level.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// Leaves the result for the next report of the conditions.
pub(super) async fn reconcile(
    context: &Context,
    cluster: &DmqMetadataCluster,
    (client, url): (&MemberClient, &str),
    are_brokers_settled: bool,
) -> Result<(), Error> {
    let key = Key::of(cluster);
    let report = |state, rejected| {
        context.quorums.if_known(&key, |quorum| {
            quorum.cluster_configs = state;
            quorum.rejected_configs = rejected;
        });
        Ok(())
    };
    let Some(desired) = DesiredConfigs::of(cluster) else {
        return report(ConfigsState::Pending, None);
    };
    let Ok(current) = client.cluster_configs(url).await else {
        return report(ConfigsState::Pending, None);
    };
    let changes = desired.changes(&current.configs, are_brokers_settled);
    if let Some(request) = changes.request {
        let mut rejected = None;
        (context.quorums).if_known(&key, |it| rejected.clone_from(&it.rejected_configs));
        if rejected.is_some_and(|(last, at)| last == request && at.elapsed() < RETRY_INTERVAL) {
            return Ok(());
        }
        match client.alter_cluster_configs(url, &request).await {
            Ok(_) => {}
            Err(ClientError::Refused(problem)) => {
                let state = ConfigsState::Rejected(problem.detail);
                return report(state, Some((request, Instant::now())));
            }
            Err(_) => return report(ConfigsState::Pending, None),
        }
        let set = request.set.unwrap_or_default().into_keys();
        let names: Vec<String> = set.chain(request.delete.unwrap_or_default()).collect();
        let note = format!(
            "Changed {} to match the chart's properties",
            names.join(", ")
        );
        let event = EventNote::normal(Reason::from("ClusterConfigsChanged"), &note);
        events::publish(context, cluster, &[event]).await;
    }
    let actor = BrokerActor::new(&context.client, cluster);
    actor.record_managed_configs(desired.names()).await?;
    report(changes.state, None)
}
