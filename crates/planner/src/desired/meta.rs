//! What all builders start from, and the metadata of the children.

use std::collections::BTreeMap;

use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::{APP, FIELD_MANAGER, label};
use dmq_settings::quorum::majority;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta, OwnerReference};
use kube::Resource as _;

use crate::observed::Protection;
use crate::settings::Settings;

/// The incarnation of a quorum that was never recovered or restored.
pub const FIRST_INCARNATION: &str = "1";

/// The numbers that the children depend on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Size {
    /// Pods that should exist.
    pub pods: i32,
    /// Pods that should exist or still do. Each of them reads its own address at its start.
    pub addresses: i32,
    /// Members with a vote.
    pub voters: i32,
    /// Pods that must stay Ready while Kubernetes evicts others.
    pub min_available: i32,
}

impl Size {
    /// A quorum in which every pod holds a voter.
    pub fn of_voters(voters: i32) -> Self {
        Self {
            pods: voters,
            addresses: voters,
            voters,
            min_available: majority(voters),
        }
    }
}

/// The children of one quorum as they should be.
#[derive(Clone, Copy, Debug)]
pub struct Desired<'a> {
    pub(super) cluster: &'a DmqMetadataCluster,
    pub(super) settings: &'a Settings,
    pub(super) cluster_id: &'a str,
    pub(super) incarnation: &'a str,
    pub(super) size: Size,
    /// Every node forwards requests to the controller.
    pub(super) all_forward: bool,
    pub(super) protection: Protection,
}

impl<'a> Desired<'a> {
    /// The children of a quorum with as many voters as the spec asks for. `cluster_id` is the one in `<name>-identity-1`, or before
    /// that exists the result of [`super::cluster_id`].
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
            protection: Protection::default(),
        }
    }

    /// The same. Empty volumes are formatted for this incarnation, as `GET /quorum` shows it.
    #[must_use]
    pub fn with_incarnation(self, incarnation: &'a str) -> Self {
        Self {
            incarnation,
            ..self
        }
    }

    /// The same for a quorum of this size.
    #[must_use]
    pub fn with_size(self, size: Size) -> Self {
        Self { size, ..self }
    }

    /// The same. `all_forward`: every node forwards requests to the controller, so `<name>-controller` may lead to any node.
    #[must_use]
    pub fn with_forwarding(self, all_forward: bool) -> Self {
        Self {
            all_forward,
            ..self
        }
    }

    /// The same. New pods start with this protection.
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

    /// Name of the DMQ cluster; `None` before a backup was restored that says it.
    pub(super) fn known_cluster_id(&self) -> Option<&'a str> {
        Some(self.cluster_id).filter(|id| !id.is_empty())
    }

    /// Metadata of a child that is deleted with the object.
    pub(super) fn meta(&self, name: String) -> ObjectMeta {
        ObjectMeta {
            name: Some(name),
            namespace: Some(self.namespace().to_owned()),
            labels: Some(self.labels()),
            owner_references: self.owner().map(|owner| vec![owner]),
            ..ObjectMeta::default()
        }
    }

    /// The object as owner. With `blockOwnerDeletion` a deletion in the foreground waits for the children.
    pub(super) fn owner(&self) -> Option<OwnerReference> {
        let owner = self.cluster.controller_owner_ref(&())?;
        Some(OwnerReference {
            block_owner_deletion: Some(true),
            ..owner
        })
    }

    /// Labels of every child that is deleted with the object.
    pub(super) fn labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.selector();
        labels.insert(label::MANAGED_BY.to_owned(), FIELD_MANAGER.to_owned());
        labels.insert(label::COMPONENT.to_owned(), "metadata".to_owned());
        labels
    }

    /// Labels that select the pods. They are part of a field that Kubernetes does not let change.
    pub(super) fn selector(&self) -> BTreeMap<String, String> {
        BTreeMap::from([
            (label::NAME.to_owned(), APP.to_owned()),
            (label::INSTANCE.to_owned(), self.name().to_owned()),
        ])
    }

    /// [`Self::selector`] in the form that most kinds need.
    pub(super) fn label_selector(&self) -> LabelSelector {
        LabelSelector {
            match_labels: Some(self.selector()),
            ..LabelSelector::default()
        }
    }
}
