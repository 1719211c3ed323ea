//! Models the pod that restores a backup for a new quorum, and the volume it populates.

use dmq_crd::{BackupFile, Bootstrap, RestoreFrom, names};
use serde_json::json;
use uuid::Uuid;

use super::members::Config;
use super::volumes::Volume;
use super::{Disk, World};
use crate::observed::{TaskPod, Voter};

/// Seconds that the restore takes.
const DURATION: i64 = 2;

/// The incarnation of a restored quorum.
const INCARNATION: &str = "2-a";

/// The restore pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::plan::tests) struct RestorePod {
    uid: u64,
    begun: i64,
    done: bool,
    /// Its custom resource was deleted, so the operator observes it as failed.
    pub(super) is_orphan: bool,
}

impl World {
    /// Creates a world with a new custom resource that bootstraps from a backup.
    pub(in crate::plan::tests) fn with_backup(replicas: i32) -> Self {
        let mut world = Self::new(replicas);
        let restore_from = Some(RestoreFrom {
            file: Some(BackupFile::default()),
            ..RestoreFrom::default()
        });
        world.cluster.spec.bootstrap = Some(Bootstrap { restore_from });
        world
    }

    pub(super) fn restore_backup(&mut self) {
        if self.checker.is_fresh && (self.identity.is_some() || self.term > 0) {
            self.record_violation("restored a backup over an existing quorum".to_owned());
        }
        if self.restoring.is_none() {
            self.restoring = Some(RestorePod {
                uid: self.fresh(),
                begun: self.now,
                done: false,
                is_orphan: false,
            });
        }
    }

    pub(super) fn work_on_restore(&mut self) {
        let now = self.now;
        let Some(restoring) = &mut self.restoring else {
            return;
        };
        if restoring.done || now - restoring.begun < DURATION {
            return;
        }
        restoring.done = true;
        // A repeated restore finds the directory that the first run created.
        if self.disks.contains_key(&0) || self.identity.is_some() {
            return;
        }
        let directory = Uuid::from_u128(u128::from(self.fresh()));
        let disk = Disk {
            directory,
            config: 1,
            matched: 0,
            incarnation: INCARNATION.to_owned(),
            volume: Volume::new(&self.cluster.spec.storage.size, now),
        };
        self.disks.insert(0, disk);
        let first = Voter {
            id: 1,
            directory_id: directory,
        };
        self.configs = vec![Config {
            voters: vec![first],
            ..Config::default()
        }];
    }

    /// Returns the restore pod as the operator observes it.
    pub(super) fn restore_task(&self) -> Option<(String, TaskPod)> {
        let restoring = self.restoring.as_ref()?;
        let output = json!({"clusterId": "orders", "incarnation": INCARNATION}).to_string();
        let succeeded = restoring.done && !restoring.is_orphan;
        let task = TaskPod {
            uid: restoring.uid.to_string(),
            succeeded,
            failed: restoring.is_orphan,
            exit_code: succeeded.then_some(0),
            message: succeeded.then_some(output),
            ..TaskPod::default()
        };
        Some((names::restore_pod("meta"), task))
    }

    pub(super) fn delete_restore_task(&mut self, uid: &str) {
        self.restoring
            .take_if(|restoring| restoring.uid.to_string() == uid);
    }

    pub(super) fn restore_from(&self) -> Option<Result<BackupFile, String>> {
        let has_begun = self.identity.is_some() || self.set.is_some();
        let from = self.cluster.restore_from().filter(|_| !has_begun)?;
        from.file.clone().map(Ok)
    }
}
