//! The claims of the pods.

use jiff::Timestamp;

use super::Observed;
use crate::desired;

impl Observed {
    /// The claim of a pod's log.
    pub fn log_claim(&self, ordinal: i32) -> Option<&Claim> {
        self.claims.get(&(desired::LOG.to_owned(), ordinal))
    }

    /// That claim is being deleted: the data goes when the pod stops.
    pub fn has_doomed_log(&self, ordinal: i32) -> bool {
        self.log_claim(ordinal)
            .is_some_and(|claim| claim.terminating)
    }
}

/// A claim of a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// Name.
    pub name: String,
    /// uid.
    pub uid: String,
    /// Requested size.
    pub size: String,
    /// `Bound`.
    pub bound: bool,
    /// StorageClass.
    pub storage_class: Option<String>,
    /// The StorageClass does not exist.
    pub class_missing: bool,
    /// Name of its volume, once there is one.
    pub volume: Option<String>,
    /// Where its volume is tied to, such as a zone, or for a local disk one machine. It is only read for pods that no machine takes.
    pub tied_to: Vec<String>,
    /// It is being deleted.
    pub terminating: bool,
    /// Name of the DMQ cluster whose data it holds. Claims of earlier releases do not have it.
    pub cluster_id: Option<String>,
    /// How far Kubernetes is with its size.
    pub growth: Growth,
}

impl Claim {
    /// Its volume is on a disk of this machine. A label of a machine may have the first part of its name only.
    pub fn is_tied_to(&self, machine: &str) -> bool {
        let short = machine.split('.').next();
        let mut places = self.tied_to.iter().map(String::as_str);
        places.any(|place| place == machine || Some(place) == short)
    }
}

/// How far Kubernetes is with the size of a claim.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Growth {
    /// Size of the volume, once there is one.
    pub capacity: Option<String>,
    /// When the claim was last changed, apart from its status.
    pub asked_at: Option<Timestamp>,
    /// Since when only the file system is still to grow (`FileSystemResizePending`).
    pub pending_since: Option<Timestamp>,
    /// Why the volume does not grow, in Kubernetes' words.
    pub error: Option<String>,
    /// The StorageClass lets no volume grow. It is only read for claims that are to grow.
    pub refused_by_class: bool,
}
