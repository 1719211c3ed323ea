//! Models a custom resource that is deleted and created again from its manifest, which gives it a
//! new UID and no status. Its PVCs are retained.

use dmq_crd::DmqMetadataClusterStatus;
use dmq_crd::status::Phase;
use uuid::Uuid;

use super::{Disk, World};

/// What happens to the owned resources when the custom resource is recreated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::plan::tests) enum Recreation {
    /// They keep running, as with `kubectl delete --cascade=orphan`.
    Orphaned,
    /// Kubernetes garbage-collects them, as with `kubectl replace --force`.
    Collected,
    /// They are lost, and the PVCs come back from a backup with new UIDs, as with Velero.
    Restored,
}

impl Recreation {
    pub(in crate::plan::tests) const ALL: [Self; 3] =
        [Self::Orphaned, Self::Collected, Self::Restored];
}

impl World {
    /// Recreates the custom resource with the same spec and annotations.
    pub(in crate::plan::tests) fn recreate(&mut self, how: Recreation) {
        let uid = Uuid::from_u128(u128::from(self.fresh()));
        self.cluster.metadata.uid = Some(uid.to_string());
        self.cluster.metadata.generation = Some(1);
        // The CRD has defaults for the status, so it is never absent.
        self.cluster.status = Some(DmqMetadataClusterStatus {
            phase: Some(Phase::Pending),
            ..DmqMetadataClusterStatus::default()
        });
        self.version += 1;
        if how == Recreation::Orphaned {
            if let Some(set) = &mut self.set {
                set.asked = None;
            }
            if let Some(task) = &mut self.task {
                task.is_orphan = true;
            }
            if let Some(restoring) = &mut self.restoring {
                restoring.is_orphan = true;
            }
            return;
        }
        if let Some(set) = &mut self.set {
            set.is_gone = true;
        }
        self.pods.clear();
        (self.leader, self.task, self.restoring) = (None, None, None);
        self.checker.stopped_by_operator.clear();
        self.claim_restores += u32::from(how == Recreation::Restored);
    }

    /// Returns the current UID of a volume's PVC.
    pub(super) fn claim_uid(&self, disk: &Disk) -> String {
        match self.claim_restores {
            0 => format!("claim-{}", disk.directory),
            count => format!("claim-{}-{count}", disk.directory),
        }
    }

    /// Whether the custom resource was recreated after the identity was recorded, but before the
    /// voters were. The operator cannot tell that from the loss of the voters and all data.
    pub(in crate::plan::tests) fn was_recreated_before_bootstrap(&self) -> bool {
        let identity = self.identity.as_ref();
        identity.is_some_and(|identity| identity.cluster_uid != self.cluster.object_uid())
            && self.voters.is_none()
            && self.config().is_none()
    }
}
