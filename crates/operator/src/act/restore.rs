//! The pod that restores a backup, and the volumes that it fills.

use std::collections::BTreeMap;

use dmq_crd::BackupFile;

use super::Actor;
use crate::error::Error;

impl Actor<'_> {
    /// Creates the claims of the first node, and the pod that makes its data directory.
    pub(super) async fn restore_backup(&self, file: &BackupFile) -> Result<bool, Error> {
        self.create_claims(1, &BTreeMap::new()).await?;
        self.create_task_pod(&self.desired.restore_pod(file)).await
    }
}
