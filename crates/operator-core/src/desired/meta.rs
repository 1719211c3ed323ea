//! The inputs shared by all builders, and common metadata for owned resources.

use std::collections::BTreeMap;

use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::{APP, FIELD_MANAGER, label};
use dmq_settings::quorum::majority;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta, OwnerReference};
use kube::Resource as _;

use crate::observed::Protection;
use crate::settings::Settings;

/// The incarnation of a quorum that has never been recovered or restored.
pub const FIRST_INCARNATION: &str = "1";

/// The pod and voter counts that the owned resources depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Size {
    /// Desired number of pods.
    pub pods: i32,
    /// Number of address book entries. Includes surplus pods that still exist, because each node
    /// looks up its own address at startup.
    pub addresses: i32,
    pub voters: i32,
    /// Number of pods that must stay Ready during evictions.
    pub min_available: i32,
}

impl Size {
    /// Returns the size of a quorum in which every pod is a voter.
    pub fn of_voters(voters: i32) -> Self {
        Self {
            pods: voters,
            addresses: voters,
            voters,
            min_available: majority(voters),
        }
    }
}

/// The defaults that only some quorums have, because they would disturb one that predates them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Defaults {
    /// Whether containers get resource requests; see [`super::has_default_requests`].
    pub requests: bool,
    /// Whether topics get three replicas; see [`super::has_default_replication`].
    pub replication: bool,
    /// Whether clients need a token and TLS; see [`super::has_secure_defaults`].
    pub security: bool,
}

/// Builder for the desired state of a quorum's owned resources.
#[derive(Clone, Copy, Debug)]
pub struct Desired<'a> {
    pub(super) cluster: &'a DmqMetadataCluster,
    pub(super) settings: &'a Settings,
    pub(super) cluster_id: &'a str,
    pub(super) incarnation: &'a str,
    pub(super) size: Size,
    /// Whether every node can forward requests to the controller.
    pub(super) all_forward: bool,
    pub(super) defaults: Defaults,
    pub(super) protection: Protection,
}

impl<'a> Desired<'a> {
    /// Creates a builder for a quorum of `spec.replicas` voters. `cluster_id` comes from
    /// `<name>-identity-1`, or from [`super::cluster_id`] if that ConfigMap does not exist yet.
    pub fn new(
        cluster: &'a DmqMetadataCluster,
        settings: &'a Settings,
        cluster_id: &'a str,
    ) -> Self {
        Self {
            cluster,
            settings,
            cluster_id,
            incarnation: FIRST_INCARNATION,
            size: Size::of_voters(cluster.spec.replicas),
            all_forward: false,
            defaults: Defaults::default(),
            protection: Protection::default(),
        }
    }

    /// Sets the incarnation, as reported by `GET /quorum`, that empty volumes are formatted for.
    #[must_use]
    pub fn with_incarnation(self, incarnation: &'a str) -> Self {
        Self {
            incarnation,
            ..self
        }
    }

    /// Overrides the pod and voter counts.
    #[must_use]
    pub fn with_size(self, size: Size) -> Self {
        Self { size, ..self }
    }

    /// Sets whether every node can forward requests to the controller, in which case
    /// `<name>-controller` can route to any node.
    #[must_use]
    pub fn with_forwarding(self, all_forward: bool) -> Self {
        Self {
            all_forward,
            ..self
        }
    }

    /// Sets the defaults that the quorum has.
    #[must_use]
    pub fn with_defaults(self, defaults: Defaults) -> Self {
        Self { defaults, ..self }
    }

    /// Sets the TLS and authentication settings for new pods.
    #[must_use]
    pub fn with_protection(self, protection: Protection) -> Self {
        Self { protection, ..self }
    }

    pub(super) fn name(&self) -> &'a str {
        self.cluster.instance()
    }

    pub(super) fn namespace(&self) -> &'a str {
        self.cluster.in_namespace()
    }

    /// Returns the cluster ID, or `None` if it has yet to be read from a backup.
    pub(super) fn known_cluster_id(&self) -> Option<&'a str> {
        Some(self.cluster_id).filter(|id| !id.is_empty())
    }

    /// Builds the metadata for a resource that is deleted along with the custom resource.
    pub(super) fn meta(&self, name: String) -> ObjectMeta {
        ObjectMeta {
            name: Some(name),
            namespace: Some(self.namespace().to_owned()),
            labels: Some(self.labels()),
            owner_references: self.owner().map(|owner| vec![owner]),
            ..ObjectMeta::default()
        }
    }

    /// Returns an owner reference to the custom resource. `blockOwnerDeletion` makes foreground
    /// deletion wait for the owned resources.
    pub(super) fn owner(&self) -> Option<OwnerReference> {
        let owner = self.cluster.controller_owner_ref(&())?;
        Some(OwnerReference {
            block_owner_deletion: Some(true),
            ..owner
        })
    }

    /// Returns the labels for resources that are deleted along with the custom resource.
    pub(super) fn labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.selector();
        labels.insert(label::MANAGED_BY.to_owned(), FIELD_MANAGER.to_owned());
        labels.insert(label::COMPONENT.to_owned(), "metadata".to_owned());
        labels
    }

    /// Returns the pod selector labels. They must not change, because a StatefulSet's selector is
    /// immutable.
    pub(super) fn selector(&self) -> BTreeMap<String, String> {
        BTreeMap::from([
            (label::NAME.to_owned(), APP.to_owned()),
            (label::INSTANCE.to_owned(), self.name().to_owned()),
        ])
    }

    /// Returns [`Self::selector`] as a `LabelSelector`.
    pub(super) fn label_selector(&self) -> LabelSelector {
        LabelSelector {
            match_labels: Some(self.selector()),
            ..LabelSelector::default()
        }
    }
}
