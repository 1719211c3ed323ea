//! The children of a quorum as they should be. Pure builders make complete objects for server-side apply from the spec and the
//! defaults of the process. They ask Kubernetes nothing and write no status.
//!
//! Reading order: [`Desired`], `effective` (the spec with its defaults), `config` (the configuration file of the nodes),
//! `stateful_set` -> `pod` -> `node` and `sidecar`, `marked`, `services`, `policy`, `security`, `create_once` (objects that never change), `task` (pods for one
//! task) -> `restore`, `backup`, `monitoring`, `java`,
//! `kept` (children that may outlive the object), `invalid`.

mod backup;
mod child;
mod config;
mod create_once;
mod effective;
mod format;
mod invalid;
mod java;
mod kept;
mod marked;
mod meta;
mod monitoring;
mod node;
mod pod;
mod policy;
mod restore;
mod security;
mod services;
mod sidecar;
mod stateful_set;
mod task;
#[cfg(test)]
mod tests;
mod volumes;

use std::collections::BTreeMap;

use dmq_crd::names;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::core::ApiResource;

pub use self::backup::BackupTask;
pub use self::child::{Child, digest};
pub use self::create_once::{
    forgetting, kept_settings, other_beginning, parse_identity, parse_recovery, parse_voters,
};
pub use self::effective::{cluster_domain, cluster_id, image, rest_url, version};
pub use self::invalid::invalid;
pub use self::marked::{APPLIED, MarkedStatefulSet};
pub use self::meta::{Desired, FIRST_INCARNATION, Size};
pub use self::monitoring::monitoring_kinds;
pub use self::node::{FORMAT, NODE};
pub use self::pod::KUBECTL_RESTARTED_AT;
pub use self::security::service_host;
pub use self::task::Task;
pub use self::volumes::{DATA, LOG};

impl Desired<'_> {
    /// All children that every pass applies, without the StatefulSet. The ConfigMap comes first, so that a pod from a newer
    /// template finds the newer file.
    pub fn children(&self) -> Vec<Child> {
        let mut children = vec![
            Child::of(&self.config_map()),
            Child::of(&self.service_account()),
            Child::of(&self.raft_service()),
            Child::of(&self.client_service()),
            Child::of(&self.controller_service()),
        ];
        children.extend(self.java_services().as_ref().map(Child::of));
        children.extend(self.pod_disruption_budget().as_ref().map(Child::of));
        children.extend(self.network_policies().iter().flatten().map(Child::of));
        children
    }

    /// Children that the spec has switched off. The operator deletes them if they belong to the object.
    pub fn absent(&self) -> Vec<(ApiResource, String)> {
        let name = self.name();
        let mut absent = Vec::new();
        if self.pod_disruption_budget().is_none() {
            let budget = ApiResource::erase::<PodDisruptionBudget>(&());
            absent.push((budget, names::pod_disruption_budget(name)));
        }
        if self.network_policies().is_none() {
            let policy = ApiResource::erase::<NetworkPolicy>(&());
            absent.push((policy.clone(), names::peers_policy(name)));
            absent.push((policy, names::clients_policy(name)));
        }
        if self.cluster.dmq_java().is_none() {
            absent.push((
                ApiResource::erase::<ConfigMap>(&()),
                names::java_services(name),
            ));
        }
        absent
    }

    /// The StatefulSet with this number of pods.
    pub fn stateful_set(&self, replicas: i32) -> StatefulSet {
        self.stateful_set_keeping(replicas, &BTreeMap::new())
    }

    /// The account of the pods. It has no rights, and the pods get no token for it.
    pub fn service_account(&self) -> ServiceAccount {
        ServiceAccount {
            metadata: self.meta(names::service_account(self.name())),
            automount_service_account_token: Some(false),
            ..ServiceAccount::default()
        }
    }
}
