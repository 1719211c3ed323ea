//! Reads the node affinity of the volumes of unschedulable pods, and of voters that share a
//! Kubernetes node.

use std::collections::BTreeSet;

use dmq_crd::Reason;
use k8s_openapi::api::core::v1::{Node, NodeSelector, PersistentVolume};
use k8s_openapi::api::storage::v1::StorageClass;
use kube::{Api, Client};

use super::affinity;
use super::k8s_nodes::K8sNodes;
use crate::observed::{Claim, Observed, Reach};
use crate::plan;

/// Adds volume node affinity to the observation. An unreadable volume is treated as unconstrained.
pub(super) async fn record(client: &Client, observed: &mut Observed) {
    let is_unscheduled = |reason: Option<&Reason>| reason == Some(&Reason::Unschedulable);
    let pods = observed.pods.iter();
    let pods = pods.filter(|(_, pod)| is_unscheduled(pod.problem.as_ref().map(|it| &it.reason)));
    let pods: BTreeSet<i32> = pods.map(|(ordinal, _)| *ordinal).collect();
    let volumes: Api<PersistentVolume> = Api::all(client.clone());
    for ((_, ordinal), claim) in &mut observed.claims {
        if let Some(name) = claim.volume.as_ref().filter(|_| pods.contains(ordinal)) {
            let found = volumes.get_opt(name).await.ok().flatten();
            claim.tied_to = found.as_ref().map_or_default(pinned_values);
        }
    }
}

/// Records where the volumes of voters that need to be spread can be used or created again.
pub(super) async fn record_reach(client: &Client, observed: &mut Observed, k8s_nodes: &K8sNodes) {
    let Some(colocated) = plan::colocated(observed) else {
        return;
    };
    let ordinals: Vec<i32> = colocated.pods.into_keys().collect();
    for ((_, ordinal), claim) in &mut observed.claims {
        if ordinals.contains(ordinal) {
            claim.reach = reach(client, claim, k8s_nodes).await;
        }
    }
}

/// Returns `None` if the volume is unconstrained or unreadable. An unreadable StorageClass is
/// assumed to create no volumes.
async fn reach(client: &Client, claim: &Claim, k8s_nodes: &K8sNodes) -> Option<Reach> {
    let volumes: Api<PersistentVolume> = Api::all(client.clone());
    let volume = volumes.get(claim.volume.as_ref()?).await.ok()?;
    let required = required_affinity(&volume)?;
    let classes: Api<StorageClass> = Api::all(client.clone());
    let class = match claim.storage_class.as_deref() {
        None | Some("") => None,
        Some(name) => classes.get(name).await.ok(),
    };
    Some(Reach {
        mountable_on: matching(k8s_nodes, |node| affinity::selects(required, node)),
        provisionable_on: class.map_or_else(BTreeSet::new, |class| {
            matching(k8s_nodes, |node| affinity::provisions(&class, node))
        }),
    })
}

fn matching(k8s_nodes: &K8sNodes, is_match: impl Fn(&Node) -> bool) -> BTreeSet<String> {
    let all = k8s_nodes.iter();
    let found = all.filter(|(_, node)| node.as_ref().is_some_and(&is_match));
    found.map(|(name, _)| name.clone()).collect()
}

fn required_affinity(volume: &PersistentVolume) -> Option<&NodeSelector> {
    let affinity = volume.spec.as_ref()?.node_affinity.as_ref()?;
    affinity.required.as_ref()
}

/// Returns the node labels that pin a volume, taken from its single-valued `In` requirements.
pub(super) fn pinned_labels(volume: &PersistentVolume) -> Vec<(&str, &str)> {
    let terms = required_affinity(volume)
        .into_iter()
        .flat_map(|required| &required.node_selector_terms);
    let rules = terms.flat_map(|term| term.match_expressions.iter().flatten());
    let single = rules.filter_map(|rule| match rule.values.as_deref() {
        Some([only]) if rule.operator == "In" => Some((rule.key.as_str(), only.as_str())),
        _ => None,
    });
    single.collect()
}

fn pinned_values(volume: &PersistentVolume) -> Vec<String> {
    let labels = pinned_labels(volume).into_iter();
    labels.map(|(_, value)| value.to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::convert::claims;
    use crate::fixture::{self, failure};
    use crate::observed::{CreateOnce, Voter};

    fn tied_to(values: &[&str]) -> Vec<String> {
        let rule = json!({"key": "kubernetes.io/hostname", "operator": "In", "values": values});
        let terms = json!([{"matchExpressions": [rule]}]);
        let affinity = json!({"required": {"nodeSelectorTerms": terms}});
        pinned_values(&serde_json::from_value(json!({"spec": {"nodeAffinity": affinity}})).unwrap())
    }

    #[test]
    fn volume_is_pinned_only_if_its_node_affinity_has_a_single_value() {
        assert_eq!(tied_to(&["worker-1"]), ["worker-1"]);
        assert!(tied_to(&["worker-1", "worker-2"]).is_empty());
        assert!(pinned_values(&PersistentVolume::default()).is_empty());
    }

    /// Observes three voters on the given Kubernetes nodes, with volumes that are local to `a`.
    /// Returns the reach of the first volume, and the number of requests.
    async fn reach_on(nodes: [&str; 3], class_is_readable: bool) -> (Option<Reach>, usize) {
        let api = fixture::Api::new(move |sent| {
            if sent.path.contains("persistentvolumes") {
                let rule = json!({"key": "host", "operator": "In", "values": ["a"]});
                let required = json!({"nodeSelectorTerms": [{"matchExpressions": [rule]}]});
                let spec = json!({"nodeAffinity": {"required": required}});
                return (200, json!({"metadata": {}, "spec": spec}));
            }
            if !class_is_readable {
                return failure(403, "Forbidden");
            }
            let mode = "WaitForFirstConsumer";
            let class = json!({"metadata": {}, "provisioner": "p", "volumeBindingMode": mode});
            (200, class)
        });
        let mut observed = fixture::observation([true; 3]).state;
        let voter = |id| Voter {
            id,
            directory_id: uuid::Uuid::nil(),
        };
        observed.voters = CreateOnce::Set((1..=3).map(voter).collect());
        for (pod, node) in observed.pods.values_mut().zip(nodes) {
            pod.node = Some(node.to_owned());
        }
        let spec = json!({"volumeName": "pv", "storageClassName": "local"});
        let live = json!({"metadata": {"name": "log-meta-0"}, "spec": spec});
        observed.claims = claims(&[serde_json::from_value(live).unwrap()], "meta", &[]);
        let k8s_nodes = ["a", "b", "c"].map(|name| {
            let node = json!({"metadata": {"name": name, "labels": {"host": name}}});
            (name.to_owned(), Some(serde_json::from_value(node).unwrap()))
        });
        let (context, _triggers) = api.context();
        record_reach(&context.client, &mut observed, &K8sNodes::from(k8s_nodes)).await;
        let reach = observed.log_claim(0).unwrap().reach.clone();
        (reach, api.sent().len())
    }

    #[tokio::test]
    async fn reach_is_read_only_for_voters_that_share_a_node() {
        assert_eq!(reach_on(["a", "b", "c"], true).await, (None, 0));
        let reach = reach_on(["a", "b", "a"], true).await.0.unwrap();
        assert_eq!(Vec::from_iter(reach.mountable_on), ["a"]);
        assert_eq!(Vec::from_iter(reach.provisionable_on), ["a", "b", "c"]);
        let unknown = reach_on(["a", "b", "a"], false).await.0.unwrap();
        assert!(unknown.provisionable_on.is_empty());
    }
}
