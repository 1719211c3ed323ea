//! Sets the readiness gates of Kafka brokers' pods. This is a separate controller, so that brokers
//! never delay a quorum.

use std::sync::Arc;
use std::time::Duration;

use dmq_crd::names::{FIELD_MANAGER, label};
use futures::StreamExt as _;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Patch, PatchParams};
use kube::runtime::controller::{Action as Next, Controller};
use kube::runtime::reflector::Store;
use kube::runtime::watcher;
use kube::{Api, ResourceExt as _};
use serde_json::json;

use super::broker_stops;
use crate::broker_gate::BrokerPod;
use crate::context::Context;
use crate::key::Key;
use crate::resources::{Guarded, api};
use crate::shutdown::Shutdown;

/// How often the quorum is asked about a broker that has not caught up.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until `stop`, together with [`broker_stops`], which shares the watch. A `namespace` of
/// `None` watches all namespaces.
pub(super) async fn run(
    context: Arc<Context>,
    quorums: Store<Guarded>,
    namespace: Option<&str>,
    stop: Shutdown,
) {
    let labelled = watcher::Config::default().labels(label::BROKER_OF);
    let controller = Controller::new(api::<Pod>(&context.client, namespace), labelled);
    let pods = controller.store();
    let reconcile = |pod, context| reconcile(pod, context, pods.clone());
    let on_error = |pod: Arc<Pod>, error: &kube::Error, _| {
        if !matches!(error, kube::Error::Api(status) if status.is_conflict() || status.is_not_found())
        {
            tracing::warn!(pod = pod.name_any(), %error, "failed to set a broker's readiness gate");
        }
        Next::requeue(5 * POLL_INTERVAL)
    };
    let reconciles = controller
        .run(reconcile, on_error, Arc::clone(&context))
        .for_each(async |_| {});
    let stops = Box::pin(broker_stops::run(&context, &quorums, &pods));
    tokio::select! { () = reconciles => {} () = stops => {} () = stop => {} }
}

async fn reconcile(
    pod: Arc<Pod>,
    context: Arc<Context>,
    pods: Store<Pod>,
) -> Result<Next, kube::Error> {
    let Some(broker) = BrokerPod::of(&pod) else {
        return Ok(Next::await_change());
    };
    let key = Key {
        namespace: pod.namespace().unwrap_or_default(),
        name: broker.quorum.clone(),
    };
    let mut controller = None;
    context
        .quorums
        .if_known(&key, |quorum| controller = Some(quorum.controller.clone()));
    // The quorum may belong to another operator, or this one may have only just started.
    if controller.is_none() && broker.has_verdict() {
        return Ok(Next::requeue(5 * POLL_INTERVAL));
    }
    let probe = match (controller.flatten(), broker.broker_id) {
        (Some((client, url)), Some(id)) if broker.is_waiting() => {
            client.broker_post_restart(&url, id).await.ok()
        }
        _ => None,
    };
    let neighbours = pods.state_filter(|other| other.metadata.namespace == pod.metadata.namespace);
    let neighbours = neighbours.iter().filter_map(|other| BrokerPod::of(other));
    let waiting = neighbours.filter(|other| other.quorum == broker.quorum && other.is_waiting());
    let waiting: Vec<u32> = waiting.filter_map(|other| other.broker_id).collect();
    if let Some(condition) = broker.next_condition(probe.as_ref(), &waiting, Timestamp::now()) {
        // A strategic merge patch keeps the other conditions.
        let patch = Patch::Strategic(json!({
            "metadata": {"resourceVersion": pod.resource_version()},
            "status": {"conditions": [condition]},
        }));
        let api: Api<Pod> = Api::namespaced(context.client.clone(), &key.namespace);
        let params = PatchParams {
            field_manager: Some(FIELD_MANAGER.to_owned()),
            ..PatchParams::default()
        };
        api.patch_status(&pod.name_any(), &params, &patch).await?;
        // The quorum's status counts the brokers.
        context.streams.trigger(key).await;
    }
    Ok(if broker.is_waiting() {
        Next::requeue(POLL_INTERVAL)
    } else {
        Next::await_change()
    })
}
