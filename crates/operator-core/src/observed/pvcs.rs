//! The observed state of the pods' PVCs.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::Observed;
use crate::desired;

impl Observed {
    /// Returns the PVC that holds a pod's Raft log.
    pub fn log_claim(&self, ordinal: i32) -> Option<&Claim> {
        self.claims.get(&(desired::LOG.to_owned(), ordinal))
    }

    /// Whether the pod's log PVC is being deleted, so that its data will be lost when the pod
    /// stops.
    pub fn has_doomed_log(&self, ordinal: i32) -> bool {
        self.log_claim(ordinal)
            .is_some_and(|claim| claim.terminating)
    }
}

/// The observed state of a PVC.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    pub name: String,
    pub uid: String,
    /// Identifies the volume in stored records. Unlike `uid`, it survives a restore of the PVC.
    pub first_uid: String,
    /// The requested size.
    pub size: String,
    pub bound: bool,
    pub storage_class: Option<String>,
    /// Whether the PVC refers to a StorageClass that does not exist.
    pub class_missing: bool,
    /// Name of the bound volume, if any.
    pub volume: Option<String>,
    /// The Kubernetes node that the scheduler chose when the volume was provisioned.
    pub provisioned_for: Option<String>,
    /// Values from the volume's node affinity, such as a zone or, for a local disk, a Kubernetes
    /// node. Read only for unschedulable pods.
    pub tied_to: Vec<String>,
    /// Set if the volume has a node affinity. Read only for voters that need to be spread.
    pub reach: Option<Reach>,
    pub terminating: bool,
    /// ID of the DMQ cluster whose data the PVC holds. Not set on PVCs from earlier releases.
    pub cluster_id: Option<String>,
    pub growth: Growth,
}

impl Claim {
    /// Whether the volume is local to this Kubernetes node. The affinity may use the short hostname
    /// instead of the full name.
    pub fn is_tied_to(&self, k8s_node: &str) -> bool {
        let short = k8s_node.split('.').next();
        let mut places = self.tied_to.iter().map(String::as_str);
        places.any(|place| place == k8s_node || Some(place) == short)
    }
}

/// The Kubernetes nodes that are open to a pod whose volume has a node affinity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reach {
    /// Where the volume can be mounted.
    pub mountable_on: BTreeSet<String>,
    /// Where its StorageClass would create a new volume for the pod.
    pub provisionable_on: BTreeSet<String>,
}

/// The progress of a volume expansion.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Growth {
    /// Actual size of the volume, once it is bound.
    pub capacity: Option<String>,
    /// When the PVC was last modified, ignoring status updates.
    pub asked_at: Option<Timestamp>,
    /// When the PVC entered `FileSystemResizePending`.
    pub pending_since: Option<Timestamp>,
    /// Why the expansion is failing, as reported by Kubernetes.
    pub error: Option<String>,
    /// Whether the StorageClass disallows expansion. Read only for PVCs that need to grow.
    pub refused_by_class: bool,
}
