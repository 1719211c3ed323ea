//! Reconciles the pods of each quorum's Kafka brokers: their budget, updates and conditions.
//!
//! This polls, because nothing announces that a stop has become unsafe.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dmq_crd::condition::BROKERS_SERVED;
use dmq_crd::names::{BROKERS_FINALIZER, annotation};
use dmq_crd::{DmqMetadataCluster, Reason};
use futures::StreamExt as _;
use futures::stream::iter;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use kube::runtime::reflector::Store;
use tokio::time::{sleep, timeout};

use super::cluster_configs;
use crate::act::brokers::BrokerActor;
use crate::brokers::{self, CONDITIONS, ObservedBrokers, Stops, pod};
use crate::context::Context;
use crate::error::{Error, ErrorContext as _};
use crate::events;
use crate::key::Key;
use crate::member_client::MemberClient;
use crate::observe;
use crate::report::EventNote;
use crate::resources::Guarded;

const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How often the brokers' Secrets are read, unless a pod is starting.
const SECRETS_INTERVAL: Duration = Duration::from_secs(20);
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
    // A failure here must not leave the budget stale, so it is returned afterwards.
    let secrets_result = update_secrets(context, cluster, &mut observed).await;
    (context.quorums).if_known(&key, |it| observed.configs = it.cluster_configs.clone());
    let budget =
        observe::brokers::complete(&context.client, cluster, controller, &mut observed).await?;
    let stops = Stops::decide(&observed, Timestamp::now());
    report(context, cluster, &observed, &stops).await;
    let wanted = brokers::budget(cluster, &observed, &stops, Timestamp::now());
    actor.set_budget(wanted, budget).await?;
    actor.prepare_starts(&observed).await?;
    actor.label_pods(&observed).await?;
    actor.order_deletion().await?;
    secrets_result?;
    actor.record_credentials(&observed).await?;
    if cluster.spec.suspend || cluster.is_plan_only() {
        return Ok(());
    }
    update(context, cluster, controller, &observed, &stops).await
}

/// Replaces the next outdated pod, and changes the configs that are due.
async fn update(
    context: &Context,
    cluster: &DmqMetadataCluster,
    controller: Option<(&MemberClient, &str)>,
    observed: &ObservedBrokers,
    stops: &Stops<'_>,
) -> Result<(), Error> {
    let key = Key::of(cluster);
    let actor = BrokerActor::new(&context.client, cluster);
    let is_settled =
        observed.outdated.is_empty() && !observed.is_revision_pending && stops.obstacle.is_none();
    let has_certificate = observed.have_certificates_for_new_pods(Timestamp::now());
    let mut has_replaced = false;
    // Until all pods have the label, the decision overlooks some of them.
    if let Some(next) = stops
        .next_replacement(observed)
        .filter(|_| observed.unlabelled.is_empty() && has_certificate)
        && let Some(name) = actor.replace(&next).await?
    {
        (context.quorums).if_known(&key, |it| it.has_replaced_broker = true);
        let note = format!("Replacing the outdated pod {name}");
        let event = EventNote::normal(Reason::from("BrokerPodReplaced"), &note);
        events::publish(context, cluster, &[event]).await;
    } else if is_settled {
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
    // A quorum that no broker has joined may have lost its data, and be about to be rebuilt.
    let has_brokers = (observed.controller.as_ref()).is_some_and(|it| !it.load.is_empty());
    if let Some(controller) = controller.filter(|_| has_brokers) {
        cluster_configs::reconcile(context, cluster, controller, is_settled).await?;
    }
    Ok(())
}

async fn update_secrets(
    context: &Context,
    cluster: &DmqMetadataCluster,
    observed: &mut ObservedBrokers,
) -> Result<(), Error> {
    let source = cluster.request(annotation::KAFKA_CERTIFICATE);
    if source.is_none() && observed.pods.is_empty() {
        return Ok(());
    }
    let (key, mut cached) = (Key::of(cluster), None);
    (context.quorums).if_known(&key, |it| cached.clone_from(&it.broker_secrets));
    let cached = cached.filter(|it| it.0.listener.as_ref().map(|it| &*it.source) == source);
    let is_starting = observed.pods.iter().any(|it| pod::started_at(it).is_none());
    // What is recorded on a pod stays there, so it must not predate the generated Secrets.
    let is_recording = cluster.request(annotation::KAFKA_PASSWORDS).is_some()
        && (observed.managed()).any(|it| !it.annotations().contains_key(annotation::CREDENTIALS));
    let is_fresh = (cached.as_ref()).is_some_and(|it| it.1.elapsed() < SECRETS_INTERVAL);
    let (mut secrets, mut result) = (cached.map_or_default(|it| it.0), Ok(()));
    if is_starting || is_recording || !is_fresh {
        let actor = BrokerActor::new(&context.client, cluster);
        // The cached ones stand if the Secrets cannot be read.
        result = actor.load_secrets(observed).await.map(|current| {
            let entry = (current.clone(), Instant::now());
            (context.quorums).if_known(&key, |it| it.broker_secrets = Some(entry));
            secrets = current;
        });
    }
    observed.set_secrets(secrets, Timestamp::now());
    result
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
        if let Some(authorities) = observed.authorities_of_all() {
            has_changed |= quorum.trusted_by_brokers != *authorities;
            quorum.trusted_by_brokers.clone_from(authorities);
        }
    });
    (context.metrics.certificates).show_broker_deadline(&key, observed.certificate_deadline());
    if has_changed {
        context.streams.trigger(key).await;
    }
    events::publish(context, cluster, &notes).await;
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use serde_json::json;

    use super::*;
    use crate::fixture::{Api, failure};

    /// All pods can start between two polls, right after their Secret has been generated.
    #[tokio::test]
    async fn started_pod_gets_the_checksum_of_the_generated_password() {
        static IS_GENERATED: AtomicBool = AtomicBool::new(false);
        let api = Api::new(|request| {
            if request.path.ends_with("/passwords") && IS_GENERATED.load(Ordering::Relaxed) {
                return (200, json!({"data": {"broker": "YQ=="}}));
            }
            failure(404, "NotFound")
        });
        let (context, _triggers) = api.context();
        let annotations = json!({annotation::KAFKA_PASSWORDS: "passwords"});
        let metadata = json!({"name": "meta", "namespace": "n", "annotations": annotations});
        let cluster = serde_json::from_value(json!({"metadata": metadata, "spec": {}})).unwrap();
        context.quorums.with(&Key::of(&cluster), |_| {});
        let checksum = async |state: serde_json::Value| {
            let status = json!({"name": "kafka", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state});
            let pod = json!({
                "metadata": {"name": "kafka-0", "labels": {"dmq.io/broker-of": "meta", "dmq.io/safe-stop": "true"}},
                "spec": {"containers": [{"name": "kafka"}]},
                "status": {"containerStatuses": [status]},
            });
            let mut observed = ObservedBrokers {
                pods: vec![Arc::new(serde_json::from_value(pod).unwrap())],
                ..ObservedBrokers::default()
            };
            update_secrets(&context, &cluster, &mut observed)
                .await
                .unwrap();
            (
                pod::started_at(&observed.pods[0]).is_some(),
                observed.secrets.credentials,
            )
        };
        let waiting = checksum(json!({"waiting": {}})).await;
        IS_GENERATED.store(true, Ordering::Relaxed);
        let started = checksum(json!({"running": {"startedAt": Timestamp::now()}})).await;
        assert!(!waiting.0 && started.0);
        assert_ne!(waiting.1, started.1);
    }
}
