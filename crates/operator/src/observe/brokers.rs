//! Reads what the decisions about the pods of Kafka brokers need, besides the pods themselves.

use std::collections::BTreeMap;

use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::{self, annotation, label};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::ListParams;
use kube::core::{Selector, SelectorExt as _};
use kube::{Api, Client, ResourceExt as _};

use super::k8s_nodes::{LISTED_MAX, why_not_ready};
use super::volumes::pinned_labels;
use crate::brokers::{BrokerStatefulSet, ControllerView, ObservedBrokers, pod};
use crate::error::{Error, ErrorContext as _};
use crate::member_client::{MemberClient, RequestError};

/// Fills in `observed`, which has only its pods. Returns the operator's current budget.
pub(crate) async fn complete(
    client: &Client,
    cluster: &DmqMetadataCluster,
    controller: Option<(&MemberClient, &str)>,
    observed: &mut ObservedBrokers,
) -> Result<Option<PodDisruptionBudget>, Error> {
    let (namespace, mut own) = (cluster.in_namespace(), None);
    compare_with_templates(client, namespace, observed).await?;
    if observed.managed().next().is_some() {
        let api: Api<PodDisruptionBudget> = Api::namespaced(client.clone(), namespace);
        let budgets = api.list(&ListParams::default()).await;
        for budget in budgets.doing("listing PodDisruptionBudgets")? {
            if budget.name_any() == names::broker_budget(cluster.instance()) {
                own = Some(budget);
            } else if observed.managed().any(|it| selects(&budget, it)) {
                observed.other_budget = budget.metadata.name;
            }
        }
    }
    for pod in observed.pods.iter().filter(|it| !pod::is_true(it, "Ready")) {
        if let Some(node) = lost_node(client, namespace, pod).await {
            observed.lost_nodes.insert(pod.name_any(), node);
        }
    }
    // Last, so that the verdicts are as fresh as they can be.
    if let Some((members, url)) = controller.filter(|_| !observed.pods.is_empty()) {
        observed.controller = ask(members, url, observed).await.ok();
    }
    Ok(own)
}

fn selects(budget: &PodDisruptionBudget, pod: &Pod) -> bool {
    let selector = budget.spec.as_ref().and_then(|it| it.selector.clone());
    let selector = selector.and_then(|it| Selector::try_from(it).ok());
    selector.is_some_and(|it| it.matches(pod.labels()))
}

async fn ask(
    members: &MemberClient,
    url: &str,
    observed: &ObservedBrokers,
) -> Result<ControllerView, RequestError> {
    let mut view = ControllerView {
        load: members.load(url).await?.brokers,
        ..ControllerView::default()
    };
    let is_unfenced = |id: &u32| view.load.iter().any(|it| it.id == *id && !it.fenced);
    let ids: Vec<u32> = observed
        .managed()
        .filter_map(pod::broker_id)
        .filter(is_unfenced)
        .collect();
    if observed.managed().next().is_some() || view.load.iter().any(|it| it.fenced) {
        view.health = members.broker_health(url).await?;
    }
    for &id in &ids {
        view.post_restart
            .insert(id, members.broker_post_restart(url, id).await?);
    }
    for &id in &ids {
        view.pre_restart
            .insert(id, members.broker_pre_restart(url, id).await?);
    }
    Ok(view)
}

async fn compare_with_templates(
    client: &Client,
    namespace: &str,
    observed: &mut ObservedBrokers,
) -> Result<(), Error> {
    let mut sets: BTreeMap<&str, Vec<&Pod>> = BTreeMap::new();
    for pod in &observed.pods {
        if let Some(owner) = pod
            .owner_references()
            .iter()
            .find(|it| it.kind == "StatefulSet")
        {
            sets.entry(&owner.name).or_default().push(pod);
        }
    }
    let api: Api<StatefulSet> = Api::namespaced(client.clone(), namespace);
    for (name, pods) in sets {
        let set = api
            .get_opt(name)
            .await
            .doing(format!("reading StatefulSet {name}"))?;
        observed.is_revision_pending |= set.as_ref().is_some_and(|it| !is_observed(it));
        observed.stateful_sets.extend(set.as_ref().map(summarise));
        let Some(revision) = set.as_ref().and_then(wanted_revision) else {
            continue;
        };
        let labels = set.as_ref().and_then(|it| {
            it.spec
                .as_ref()?
                .template
                .metadata
                .as_ref()?
                .labels
                .as_ref()
        });
        let opts_in = labels
            .and_then(|it| it.get(label::SAFE_STOP))
            .is_some_and(|it| it == "true");
        for pod in pods
            .into_iter()
            .filter(|it| it.labels().get(label::REVISION) != Some(revision))
        {
            if pod::has_opted_in(pod) {
                observed.outdated.insert(pod.name_any());
            } else if opts_in {
                observed.unlabelled.insert(pod.name_any());
            }
        }
    }
    Ok(())
}

fn summarise(set: &StatefulSet) -> BrokerStatefulSet {
    let replicas = set.spec.as_ref().and_then(|it| it.replicas);
    let revision = set.annotations().get(annotation::BROKER_REVISION);
    BrokerStatefulSet {
        revision: revision.map(|it| names::bare(it).to_owned()),
        client_protocol: set.annotations().get(annotation::CLIENT_PROTOCOL).cloned(),
        replicas: usize::try_from(replicas.unwrap_or(1)).unwrap_or_default(),
    }
}

fn is_observed(set: &StatefulSet) -> bool {
    (set.status.as_ref()).is_some_and(|it| it.observed_generation == set.metadata.generation)
}

/// Returns `None` unless the StatefulSet leaves updates to others, and its status is current.
fn wanted_revision(set: &StatefulSet) -> Option<&String> {
    let (status, strategy) = (
        set.status.as_ref()?,
        set.spec.as_ref()?.update_strategy.as_ref()?,
    );
    let is_current = is_observed(set) && set.metadata.deletion_timestamp.is_none();
    let is_ours = strategy.type_.as_deref() == Some("OnDelete");
    status
        .update_revision
        .as_ref()
        .filter(|_| is_current && is_ours)
}

/// Returns the Kubernetes node or zone of the pod or its volume, if it is known to be gone or not
/// ready.
async fn lost_node(client: &Client, namespace: &str, pod: &Pod) -> Option<String> {
    let nodes: Api<Node> = Api::all(client.clone());
    let is_lost = |node: &Node| why_not_ready(node).is_some();
    if let Some(name) = &pod.spec.as_ref()?.node_name {
        let node = nodes.get_opt(name).await.ok()?;
        return node.iter().all(is_lost).then(|| name.clone());
    }
    // Storage drivers pin volumes with labels of their own, and a hostname need not be a node's name.
    let volume = volume(client, namespace, pod).await?;
    for (key, value) in pinned_labels(&volume) {
        let params = ListParams::default().labels(&format!("{key}={value}"));
        let found = nodes.list(&params.limit(LISTED_MAX)).await.ok()?;
        if found.iter().all(is_lost) {
            return Some(value.to_owned());
        }
    }
    None
}

async fn volume(client: &Client, namespace: &str, pod: &Pod) -> Option<PersistentVolume> {
    let mut volumes = pod.spec.as_ref()?.volumes.iter().flatten();
    let claim = volumes.find_map(|it| it.persistent_volume_claim.as_ref())?;
    // The operator may list PVCs, but not get them.
    let only = ListParams::default().fields(&format!("metadata.name={}", claim.claim_name));
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), namespace);
    let claim = claims.list(&only).await.ok()?.items.pop()?;
    let name = claim.spec?.volume_name?;
    Api::all(client.clone()).get(&name).await.ok()
}
