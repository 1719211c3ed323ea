//! Builds the desired state of a quorum's owned resources. The builders are pure functions of the
//! spec and the operator's settings, and return complete objects for server-side apply. They
//! neither call Kubernetes nor write the status.
//!
//! Start with [`Desired`], then read:
//!
//! - `effective` and `secure_defaults` (the spec with defaults applied), and `config` (the node
//!   config file)
//! - `stateful_set`, which uses `pod`, `node`, `sidecar`, `requests` and `security_context`, and
//!   `digest`
//! - `services`, `policy`, `security`, `monitoring`, `java` and `kafka`
//! - `create_once` (immutable resources) and `retention` (resources that may outlive the custom
//!   resource)
//! - `task`, `restore` and `backup` (one-off pods)
//! - `validation` (spec validation)

mod backup;
mod broker_connection;
mod config;
mod create_once;
mod digest;
mod effective;
mod format;
mod java;
mod kafka;
mod manifest;
mod meta;
mod monitoring;
mod node;
mod pod;
mod policy;
mod replication;
mod requests;
mod restore;
mod retention;
mod secure_defaults;
mod security;
mod security_context;
mod services;
mod sidecar;
mod stateful_set;
mod task;
#[cfg(test)]
mod tests;
mod validation;
mod volumes;

use std::collections::BTreeMap;

use dmq_crd::names;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, ServiceAccount};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::core::ApiResource;

pub use self::backup::BackupTask;
pub(crate) use self::broker_connection::value as broker_setting;
pub use self::create_once::{
    cleanup_command, kept_settings, parse_identity, parse_recovery, parse_voters, repeated_restore,
    restore_conflict, restore_record,
};
pub use self::digest::{APPLIED, MarkedStatefulSet};
pub(crate) use self::effective::version_of_image;
pub use self::effective::{cluster_domain, cluster_id, image, rest_url, version};
pub use self::manifest::{OwnedResource, digest};
pub use self::meta::{Defaults, Desired, FIRST_INCARNATION, Size};
pub use self::monitoring::monitoring_kinds;
pub use self::node::{FORMAT, NODE};
pub use self::pod::KUBECTL_RESTARTED_AT;
pub use self::replication::has_default_replication;
pub use self::requests::has_default_requests;
pub use self::retention::first_uid;
pub use self::secure_defaults::{apply_secure_defaults, has_secure_defaults, undeclared_openings};
pub use self::security::{certificate_resource, service_host};
pub use self::task::{TASK_CONTAINERS, Task};
pub use self::validation::invalid;
pub use self::volumes::{DATA, LOG};

impl Desired<'_> {
    /// Returns the resources that every reconcile applies, except the StatefulSet. The ConfigMap
    /// comes first, so that it exists before any pod is created from a template that refers to it.
    pub fn owned_resources(&self) -> Vec<OwnedResource> {
        let mut resources = vec![
            OwnedResource::of(&self.config_map()),
            OwnedResource::of(&self.service_account()),
            OwnedResource::of(&self.raft_service()),
            OwnedResource::of(&self.client_service()),
            OwnedResource::of(&self.controller_service()),
        ];
        resources.extend(self.java_services().as_ref().map(OwnedResource::of));
        resources.extend(self.kafka_service().as_ref().map(OwnedResource::of));
        resources.extend(self.kafka_config_map().as_ref().map(OwnedResource::of));
        resources.extend(self.pod_disruption_budget().as_ref().map(OwnedResource::of));
        resources.extend(
            self.network_policies()
                .iter()
                .flatten()
                .map(OwnedResource::of),
        );
        resources
    }

    /// Returns the resources that the spec disables. The operator deletes them if this quorum owns
    /// them.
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

    /// Builds the StatefulSet with the given replica count.
    pub fn stateful_set(&self, replicas: i32) -> StatefulSet {
        self.stateful_set_keeping(replicas, &BTreeMap::new())
    }

    /// Builds the pods' ServiceAccount. It has no permissions, and its token is not mounted.
    pub fn service_account(&self) -> ServiceAccount {
        ServiceAccount {
            metadata: self.meta(names::service_account(self.name())),
            automount_service_account_token: Some(false),
            ..ServiceAccount::default()
        }
    }
}
