//! Builds the PodDisruptionBudget and NetworkPolicies.

use std::collections::BTreeMap;

use dmq_crd::names;
use k8s_openapi::api::networking::v1::{
    NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort,
    NetworkPolicySpec,
};
use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::meta::{Desired, Size};
use super::node::{CONTROLLER, KAFKA, MANAGEMENT, RAFT, REST};

/// Label that Kubernetes sets to the name of every namespace.
const NAMESPACE_LABEL: &str = "kubernetes.io/metadata.name";

impl Desired<'_> {
    /// Builds a PDB that allows only as many evictions as the quorum can tolerate. A single-node
    /// quorum gets none, because it would block every drain.
    pub(super) fn pod_disruption_budget(&self) -> Option<PodDisruptionBudget> {
        let Size {
            voters,
            min_available,
            ..
        } = self.size;
        if !self.cluster.spec.pod_disruption_budget.enabled || voters <= 1 {
            return None;
        }
        Some(PodDisruptionBudget {
            metadata: self.meta(names::pod_disruption_budget(self.name())),
            spec: Some(PodDisruptionBudgetSpec {
                min_available: Some(IntOrString::Int(min_available)),
                selector: Some(self.label_selector()),
                ..PodDisruptionBudgetSpec::default()
            }),
            status: None,
        })
    }

    /// Builds one policy for the Raft port and one for the remaining ports. Together they block all
    /// other ingress except kubelet probes, which originate on the pod's own Kubernetes node.
    pub(super) fn network_policies(&self) -> Option<[NetworkPolicy; 2]> {
        if !self.cluster.spec.network_policy.enabled {
            return None;
        }
        Some([self.peers_policy(), self.clients_policy()])
    }

    fn peers_policy(&self) -> NetworkPolicy {
        let members = vec![self.members()];
        let name = names::peers_policy(self.name());
        self.policy(name, vec![rule(&[RAFT], Some(members))])
    }

    fn clients_policy(&self) -> NetworkPolicy {
        let settings = &self.cluster.spec.network_policy;
        let mut clients = rule(
            &[REST, CONTROLLER],
            self.with_internal_peers(&settings.clients),
        );
        let extra = settings.extra_ports.iter();
        let extra = extra.map(|port| tcp(IntOrString::Int(*port)));
        clients.ports.get_or_insert_default().extend(extra);
        let mut rules = vec![
            clients,
            rule(
                &[MANAGEMENT],
                self.with_internal_peers(&settings.prometheus),
            ),
        ];
        if let Some(kafka) = &self.cluster.spec.kafka {
            // Neither the members nor the operator use this port.
            let from = (!kafka.clients.is_empty()).then(|| kafka.clients.clone());
            rules.push(rule(&[KAFKA], from));
        }
        self.policy(names::clients_policy(self.name()), rules)
    }

    /// Adds the members, the operator and the backup pods to the peers from the spec. Returns
    /// `None` (allow all) if the spec lists no peers.
    fn with_internal_peers(&self, given: &[NetworkPolicyPeer]) -> Option<Vec<NetworkPolicyPeer>> {
        if given.is_empty() {
            return None;
        }
        Some([&[self.members(), self.operator(), self.backups()], given].concat())
    }

    fn members(&self) -> NetworkPolicyPeer {
        NetworkPolicyPeer {
            pod_selector: Some(self.label_selector()),
            ..NetworkPolicyPeer::default()
        }
    }

    fn backups(&self) -> NetworkPolicyPeer {
        NetworkPolicyPeer {
            pod_selector: Some(LabelSelector {
                match_labels: Some(self.backup_labels()),
                ..LabelSelector::default()
            }),
            ..NetworkPolicyPeer::default()
        }
    }

    fn operator(&self) -> NetworkPolicyPeer {
        let namespace = self.settings.operator_namespace.clone();
        NetworkPolicyPeer {
            namespace_selector: Some(LabelSelector {
                match_labels: Some(BTreeMap::from([(NAMESPACE_LABEL.to_owned(), namespace)])),
                ..LabelSelector::default()
            }),
            ..NetworkPolicyPeer::default()
        }
    }

    fn policy(&self, name: String, ingress: Vec<NetworkPolicyIngressRule>) -> NetworkPolicy {
        NetworkPolicy {
            metadata: self.meta(name),
            spec: Some(NetworkPolicySpec {
                pod_selector: Some(self.label_selector()),
                policy_types: Some(vec!["Ingress".to_owned()]),
                ingress: Some(ingress),
                ..NetworkPolicySpec::default()
            }),
        }
    }
}

fn rule(ports: &[&str], from: Option<Vec<NetworkPolicyPeer>>) -> NetworkPolicyIngressRule {
    let port = |name: &&str| tcp(IntOrString::String((*name).to_owned()));
    NetworkPolicyIngressRule {
        from,
        ports: Some(ports.iter().map(port).collect()),
    }
}

fn tcp(port: IntOrString) -> NetworkPolicyPort {
    NetworkPolicyPort {
        port: Some(port),
        protocol: Some("TCP".to_owned()),
        ..NetworkPolicyPort::default()
    }
}
