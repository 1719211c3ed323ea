//! Models volume expansion and the recreation of the StatefulSet that follows it.

use std::collections::BTreeMap;

use super::operator::{ReconcileAborted, ordinal};
use super::{Set, Template, World};
use crate::observed::Observed;

/// Seconds until a volume reaches the requested size.
const GROWTH: i64 = 2;

/// The requested and actual size of a volume, in GiB.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::plan::tests) struct Volume {
    pub(in crate::plan::tests) asked: u32,
    pub(in crate::plan::tests) has: u32,
    pub(in crate::plan::tests) asked_at: i64,
    /// When the volume started waiting for its file system resize.
    pub(in crate::plan::tests) pending_since: Option<i64>,
}

impl Volume {
    pub(super) fn new(size: &str, now: i64) -> Self {
        let size = gib(size);
        Self {
            asked: size,
            has: size,
            asked_at: now,
            pending_since: None,
        }
    }
}

/// Parses a size such as `10Gi`.
pub(in crate::plan::tests) fn gib(size: &str) -> u32 {
    let number = size.strip_suffix("Gi").expect("size is in GiB");
    number.parse().expect("size is numeric")
}

impl World {
    /// Expands volumes while their pods run. With `offline` set, the file system is resized only
    /// when the next pod starts.
    pub(super) fn grow_volumes(&mut self) {
        let (now, offline) = (self.now, self.offline);
        for (ordinal, disk) in &mut self.disks {
            let volume = &mut disk.volume;
            if volume.has >= volume.asked || now - volume.asked_at < GROWTH {
                continue;
            }
            let started = self.pods.get(ordinal).and_then(|pod| pod.up_since);
            let Some(since) = volume.pending_since else {
                volume.pending_since = Some(now);
                continue;
            };
            if started.is_some_and(|started| started > since || !offline) {
                volume.has = volume.asked;
                volume.pending_since = None;
            }
        }
    }

    pub(super) fn grow_claim(
        &mut self,
        observed: &Observed,
        name: &str,
        uid: &str,
        size: &str,
    ) -> Result<(), ReconcileAborted> {
        let (ordinal, now, size) = (ordinal(name), self.now, gib(size));
        // Ignore PVCs that no pod uses any more.
        let others = self.disks.range(..crate::plan::replicas(observed));
        let others = others.filter(|(other, disk)| {
            **other != ordinal
                && disk.volume.has < disk.volume.asked
                && disk.volume.pending_since.is_none()
        });
        // Without pods, there is no availability to protect.
        let is_other_growing = others.count() > 0 && !self.pods.is_empty();
        let live = self.disks.get(&ordinal).map(|disk| self.claim_uid(disk));
        let disk = self.disks.get_mut(&ordinal).ok_or(ReconcileAborted)?;
        if live.as_deref() != Some(uid) {
            return Err(ReconcileAborted);
        }
        // A request may be lowered as long as the volume has not reached that size.
        let is_lowered = size < disk.volume.asked && size <= disk.volume.has;
        if !self.can_grow || is_lowered {
            if self.checker.is_fresh {
                self.record_violation(format!(
                    "requested {size}Gi for {name}, which Kubernetes rejects"
                ));
            }
            return Err(ReconcileAborted);
        }
        disk.volume.asked = size;
        disk.volume.asked_at = now;
        if is_other_growing && self.checker.is_fresh {
            self.record_violation(format!("expanded {name} while another PVC was expanding"));
        }
        Ok(())
    }

    /// Checks and applies the deletion of the StatefulSet. Its pods remain, and their versions
    /// change because they lose their owner.
    pub(super) fn delete_set(&mut self, uid: &str) -> Result<(), ReconcileAborted> {
        let set = self.set.as_mut().ok_or(ReconcileAborted)?;
        if set.is_gone || set.uid() != uid {
            return Err(ReconcileAborted);
        }
        set.is_gone = true;
        let replicas = set.replicas;
        for pod in self.pods.values_mut() {
            pod.version += 1;
        }
        let is_whole = (0..replicas).all(|ordinal| self.up(ordinal) && !self.stopping(ordinal));
        if self.checker.is_fresh && !is_whole {
            self.record_violation("deleted the StatefulSet while a pod was down".to_owned());
        }
        Ok(())
    }

    /// Checks and applies a change to the replica count alone. Scaling down requires hibernation,
    /// and the controller must stop last.
    pub(super) fn scale_set(
        &mut self,
        observed: &Observed,
        replicas: i32,
    ) -> Result<(), ReconcileAborted> {
        let before = observed.stateful_set.as_ref().ok_or(ReconcileAborted)?;
        let set = self
            .set
            .as_mut()
            .filter(|set| !set.is_gone)
            .ok_or(ReconcileAborted)?;
        if (&before.uid, before.generation) != (&set.uid(), set.generation) {
            return Err(ReconcileAborted);
        }
        let is_fewer = replicas < set.replicas;
        set.replicas = replicas;
        set.generation += 1;
        let leads_early = replicas > 0 && self.leader.is_some_and(|leader| leader >= replicas);
        if self.checker.is_fresh && is_fewer && (!observed.cluster.spec.hibernate || leads_early) {
            self.record_violation(format!(
                "scaled down to {replicas} pods while the leader was {:?}",
                self.leader
            ));
        }
        Ok(())
    }

    /// Creates a StatefulSet. If it replaces a deleted one, it adopts that one's pods and
    /// revisions. It must have a pod for each of `voters`.
    pub(super) fn make_set(
        &mut self,
        (template, asked): (Template, Option<i64>),
        replicas: i32,
        sizes: BTreeMap<String, String>,
        voters: &[i32],
    ) {
        let before = self.set.take();
        let life = before.as_ref().map_or(0, |set| set.life + 1);
        self.set = Some(Set {
            generation: 1,
            looked_at: 0,
            template,
            asked,
            replicas,
            sizes,
            revisions: before.map_or_else(Vec::new, |set| set.revisions),
            update: None,
            is_gone: false,
            life,
        });
        for pod in self.pods.values_mut() {
            pod.version += 1;
        }
        if let Some(voter) = voters.iter().find(|voter| **voter >= replicas) {
            self.record_violation(format!("scaled to {replicas} while {voter} is a voter"));
        }
    }

    /// Whether the PVCs and the volume claim template have reached the requested size.
    pub(in crate::plan::tests) fn sizes_are_in_place(&self) -> bool {
        let asked = gib(&self.cluster.spec.storage.size);
        let mut disks = self.disks.range(..self.cluster.spec.replicas);
        let set = self.set.as_ref();
        disks.all(|(_, disk)| disk.volume.has >= asked)
            && set.is_some_and(|set| !set.is_gone && gib(&set.sizes["log"]) >= asked)
    }
}

impl Set {
    /// Returns the StatefulSet unless it has been deleted.
    pub(super) fn there(&self) -> Option<&Self> {
        (!self.is_gone).then_some(self)
    }

    pub(super) fn uid(&self) -> String {
        format!("set-{}", self.life)
    }
}
