//! Models forced recovery: the next incarnation, and the pod that applies it to the survivor's
//! volume.

use std::collections::BTreeMap;

use dmq_crd::names::annotation;
use dmq_crd::status::{Operation, OperationType};
use uuid::Uuid;

use super::World;
use super::members::Config;
use crate::desired::Task;
use crate::observed::{Identity, Observed, Recovery, TaskPod, Voter};

/// Seconds that the recovery pod runs for.
const DURATION: i64 = 2;

/// The recovery pod.
#[derive(Clone, Debug)]
pub(in crate::plan::tests) struct TaskSim {
    name: String,
    uid: u64,
    ordinal: i32,
    incarnation: String,
    ends: i64,
    is_done: bool,
    /// Its custom resource was deleted, so the operator observes it as failed.
    pub(super) is_orphan: bool,
}

impl World {
    /// Sets or removes the `dmq.io/recover-quorum` annotation.
    pub(in crate::plan::tests) fn ask_to_recover(&mut self, text: Option<&str>) {
        let annotations = self.cluster.metadata.annotations.get_or_insert_default();
        match text {
            Some(text) => {
                annotations.insert(annotation::RECOVER_QUORUM.to_owned(), text.to_owned())
            }
            None => annotations.remove(annotation::RECOVER_QUORUM),
        };
        self.version += 1;
    }

    /// Returns the incarnation that new volumes are formatted with.
    pub(in crate::plan::tests) fn incarnation(&self) -> String {
        let identity = self.checker.identity.as_ref();
        identity.map_or("1".to_owned(), |identity| identity.incarnation.clone())
    }

    /// Whether the volume is empty or belongs to the latest incarnation. `format` rejects any other
    /// volume.
    pub(super) fn can_start_on(&self, ordinal: i32) -> bool {
        let disk = self.disks.get(&ordinal);
        disk.is_none_or(|disk| disk.incarnation == self.incarnation())
    }

    /// Checks the start of a recovery against the members' actual state, if the reconcile observed
    /// all of them.
    pub(super) fn check_recovery(&mut self, observed: &Observed, operation: &Operation) {
        let up: Vec<i32> = self
            .pods
            .keys()
            .copied()
            .filter(|it| self.up(*it))
            .collect();
        let saw_all = up
            .iter()
            .all(|ordinal| observed.members.contains_key(ordinal));
        if operation.type_ != OperationType::Recover || !self.checker.is_fresh || !saw_all {
            return;
        }
        if self.has_quorum() {
            self.record_violation("recovered a quorum that still has a majority".to_owned());
        }
        let newest = up.iter().filter_map(|ordinal| self.disks.get(ordinal));
        let newest = newest
            .filter(|disk| disk.config > 0)
            .map(|disk| disk.matched);
        let survivor = self
            .disks
            .get(&super::operator::ordinal(&operation.pod_name));
        if survivor.is_none_or(|disk| Some(disk.matched) < newest.max()) {
            self.record_violation(format!(
                "recovered from {}, which is missing entries",
                operation.pod_name
            ));
        }
    }

    pub(super) fn begin_incarnation(&mut self, identity: &Identity, recovery: &Recovery) {
        if self.recovery.as_ref().map_or(1, |known| known.number) >= recovery.number {
            return;
        }
        if self.checker.is_fresh && self.pods.keys().any(|ordinal| self.up(*ordinal)) {
            self.record_violation(
                "started an incarnation while old members were running".to_owned(),
            );
        }
        self.identity = Some(identity.clone());
        self.checker.identity = Some(identity.clone());
        self.recovery = Some(recovery.clone());
        self.voters = None;
    }

    pub(super) fn create_task(&mut self, task: &Task) {
        if self.task.is_some() {
            return;
        }
        if self.checker.is_fresh && self.up(task.ordinal) {
            self.record_violation(format!(
                "recovered the volume of running pod {}",
                task.ordinal
            ));
        }
        let mut arguments = task.command.iter();
        let incarnation = arguments.find_map(|one| one.strip_prefix("--incarnation="));
        self.task = Some(TaskSim {
            name: task.name.clone(),
            uid: self.fresh(),
            ordinal: task.ordinal,
            incarnation: incarnation.expect("--incarnation is passed").to_owned(),
            ends: self.now + DURATION,
            is_done: false,
            is_orphan: false,
        });
    }

    pub(super) fn delete_task(&mut self, uid: &str) {
        self.task.take_if(|task| task.uid.to_string() == uid);
        self.delete_restore_task(uid);
    }

    pub(super) fn tasks(&self) -> BTreeMap<String, TaskPod> {
        let task = self.task.iter();
        let observed = |task: &TaskSim| TaskPod {
            uid: task.uid.to_string(),
            succeeded: task.is_done && !task.is_orphan,
            failed: task.is_orphan,
            ..TaskPod::default()
        };
        task.map(|task| (task.name.clone(), observed(task)))
            .chain(self.restore_task())
            .collect()
    }

    /// Models `dmq-metadata recover`, which waits for a running node's lock and is idempotent.
    pub(super) fn run_task(&mut self) {
        let Some(task) = self.task.clone() else {
            return;
        };
        let ordinal = task.ordinal;
        let waits = task.is_done || self.now < task.ends || self.up(ordinal);
        if waits || !self.disks.contains_key(&ordinal) {
            return;
        }
        self.task = Some(TaskSim {
            is_done: true,
            ..task.clone()
        });
        if self.disks[&ordinal].incarnation == task.incarnation {
            return;
        }
        let directory_id = Uuid::from_u128(u128::from(self.fresh()));
        let id = u32::try_from(ordinal + 1).expect("in range");
        self.configs.push(Config {
            voters: vec![Voter { id, directory_id }],
            ..Config::default()
        });
        let config = self.membership();
        let disk = self.disks.get_mut(&ordinal).expect("disk exists");
        disk.directory = directory_id;
        disk.incarnation = task.incarnation;
        disk.config = config;
        // Entries that only the other members had are lost.
        self.commit = disk.matched;
        self.term += 1_000;
        self.leader = None;
        self.checker.stopped_by_operator.clear();
    }
}
