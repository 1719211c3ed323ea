//! Reconciles the pods of each quorum's Kafka brokers: their budget, updates and conditions.
//!
//! This polls, because nothing announces that a stop has become unsafe.

use std::sync::Arc;
use std::time::Duration;

use dmq_crd::condition::BROKERS_SERVED;
use dmq_crd::names::BROKERS_FINALIZER;
use dmq_crd::{DmqMetadataCluster, Reason};
use futures::StreamExt as _;
use futures::stream::iter;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use kube::runtime::reflector::Store;
use tokio::time::{sleep, timeout};

use super::events;
use crate::act::brokers::BrokerActor;
use crate::brokers::{self, CONDITIONS, ObservedBrokers, Stops, pod};
use crate::context::Context;
use crate::error::{Error, ErrorContext as _};
use crate::key::Key;
use crate::observe;
use crate::report::EventNote;
use crate::resources::Guarded;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
const RECONCILE_TIMEOUT: Duration = Duration::from_mins(1);
const RECONCILES_MAX: usize = 32;

/// Runs until the future is dropped.
pub(super) async fn run(context: &Context, quorums: &Store<Guarded>, pods: &Store<Pod>) {
    // An empty cache would look as if all brokers had gone.
    let _ = pods.wait_until_ready().await;
    loop {
        let all = iter(quorums.state()).for_each_concurrent(RECONCILES_MAX, |object| async move {
            let Ok(cluster) = &object.0 else { return };
            let result = timeout(RECONCILE_TIMEOUT, reconcile(context, cluster, pods)).await;
            let result = result.unwrap_or(Err(Error::TimedOut(RECONCILE_TIMEOUT)));
            if let Some(error) = result.err().filter(|it| !it.is_conflict()) {
                let (namespace, name) = (cluster.in_namespace(), cluster.instance());
                tracing::warn!(namespace, name, %error, "failed to reconcile the brokers' pods");
            }
        });
        all.await;
        sleep(POLL_INTERVAL).await;
    }
}

async fn reconcile(
    context: &Context,
    cluster: &DmqMetadataCluster,
    pods: &Store<Pod>,
) -> Result<(), Error> {
    let (key, mut known) = (Key::of(cluster), None);
    (context.quorums).if_known(&key, |it| known = Some(it.controller.clone()));
    // The quorum may belong to another operator.
    let Some(controller) = known else {
        return Ok(());
    };
    let mut observed = ObservedBrokers {
        pods: pods.state_filter(|it| {
            it.metadata.namespace == cluster.metadata.namespace
                && pod::quorum(it) == Some(cluster.instance())
        }),
        ..ObservedBrokers::default()
    };
    (observed.pods).sort_by_key(|it: &Arc<Pod>| (pod::broker_id(it), it.name_any()));
    let actor = BrokerActor::new(&context.client, cluster);
    update_finalizer(&actor, cluster, &observed).await?;
    if cluster.is_deleted() {
        return Ok(());
    }
    // A held broker may be fenced, although it serves clients and has the only copy of the metadata.
    let served = cluster
        .status
        .as_ref()
        .and_then(|it| it.condition(BROKERS_SERVED));
    let controller = controller.filter(|_| served.is_none_or(|it| it.status != "False"));
    let controller = controller
        .as_ref()
        .map(|(client, url)| (client.as_ref(), url.as_str()));
    let budget =
        observe::brokers::complete(&context.client, cluster, controller, &mut observed).await?;
    let stops = Stops::decide(&observed);
    report(context, cluster, &observed, &stops).await;
    let wanted = brokers::budget(cluster, &observed, &stops, Timestamp::now());
    actor.set_budget(wanted, budget).await?;
    actor.prepare_starts(&observed).await?;
    actor.label_pods(&observed).await?;
    if cluster.spec.suspend || cluster.is_plan_only() {
        return Ok(());
    }
    let mut has_replaced = false;
    // Until all pods have the label, the decision overlooks some of them.
    if let Some(next) = stops
        .next_replacement(&observed)
        .filter(|_| observed.unlabelled.is_empty())
        && let Some(name) = actor.replace(&next).await?
    {
        (context.quorums).if_known(&key, |it| it.has_replaced_broker = true);
        let note = format!("Replacing the outdated pod {name}");
        let event = EventNote::normal(Reason::from("BrokerPodReplaced"), &note);
        events::publish(context, cluster, &[event]).await;
    } else if observed.outdated.is_empty() && stops.obstacle.is_none() {
        (context.quorums).if_known(&key, |it| {
            has_replaced = std::mem::take(&mut it.has_replaced_broker);
        });
    }
    // If this fails, the controller's periodic elections follow.
    if let Some((client, url)) = controller.filter(|_| has_replaced) {
        client
            .elect_preferred(url)
            .await
            .doing("electing preferred leaders")?;
    }
    Ok(())
}

/// The finalizer also records that there may be a budget to delete.
async fn update_finalizer(
    actor: &BrokerActor<'_>,
    cluster: &DmqMetadataCluster,
    observed: &ObservedBrokers,
) -> Result<(), Error> {
    let has_finalizer = cluster
        .finalizers()
        .iter()
        .any(|it| it == BROKERS_FINALIZER);
    let need_quorum = observed.need_quorum(cluster, Timestamp::now());
    if has_finalizer && !need_quorum {
        actor.delete_budget().await?;
    }
    // Kubernetes rejects a new finalizer on a resource that is being deleted.
    if has_finalizer != need_quorum && (has_finalizer || !cluster.is_deleted()) {
        actor.set_finalizer(need_quorum).await?;
    }
    Ok(())
}

/// Leaves the conditions for the quorum's reconcile, which writes the status.
async fn report(
    context: &Context,
    cluster: &DmqMetadataCluster,
    observed: &ObservedBrokers,
    stops: &Stops<'_>,
) {
    let (key, mut notes, mut has_changed) = (Key::of(cluster), Vec::new(), false);
    let now = Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default();
    context.quorums.if_known(&key, |quorum| {
        let last = quorum.broker_conditions.get_or_insert_with(|| {
            let stored = |type_: &&str| cluster.status.as_ref()?.condition(type_).cloned();
            CONDITIONS.iter().filter_map(stored).collect()
        });
        let (next, events) = brokers::conditions(cluster, observed, stops, last, &Time(now));
        (notes, has_changed) = (events, next != *last);
        *last = next;
    });
    if has_changed {
        context.streams.trigger(key).await;
    }
    events::publish(context, cluster, &notes).await;
}
