//! Volumes that grow, and the StatefulSet that is made again for them.

use std::collections::BTreeMap;

use super::operator::{Stopped, ordinal};
use super::{Set, Template, World};
use crate::observed::Observed;

/// Seconds until a volume has the size that was asked for.
const GROWTH: i64 = 2;

/// The sizes of a volume in GiB.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::plan::tests) struct Volume {
    pub(in crate::plan::tests) asked: u32,
    pub(in crate::plan::tests) has: u32,
    pub(in crate::plan::tests) asked_at: i64,
    /// Since when only the file system is still to grow.
    pub(in crate::plan::tests) pending_since: Option<i64>,
}

impl Volume {
    /// A new volume.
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

/// A size such as `10Gi`.
pub(in crate::plan::tests) fn gib(size: &str) -> u32 {
    let number = size.strip_suffix("Gi").expect("a size in GiB");
    number.parse().expect("a number")
}

impl World {
    /// Volumes grow while their pod runs. If they are `offline`, their file systems wait for the next pod.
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
        seen: &Observed,
        name: &str,
        uid: &str,
        size: &str,
    ) -> Result<(), Stopped> {
        let (ordinal, now, size) = (ordinal(name), self.now, gib(size));
        // Claims that no pod uses any more do not count.
        let others = self.disks.range(..crate::plan::replicas(seen));
        let others = others.filter(|(other, disk)| {
            **other != ordinal
                && disk.volume.has < disk.volume.asked
                && disk.volume.pending_since.is_none()
        });
        let is_other_growing = others.count() > 0;
        let disk = self.disks.get_mut(&ordinal).ok_or(Stopped)?;
        if uid != format!("claim-{}", disk.directory) {
            return Err(Stopped);
        }
        // A size may be lowered while the volume does not have it yet.
        let is_lowered = size < disk.volume.asked && size <= disk.volume.has;
        if !self.can_grow || is_lowered {
            if self.watch.is_fresh {
                self.complain(format!(
                    "asks for {size}Gi for {name}, which Kubernetes refuses"
                ));
            }
            return Err(Stopped);
        }
        disk.volume.asked = size;
        disk.volume.asked_at = now;
        if is_other_growing && self.watch.is_fresh {
            self.complain(format!("{name} grows while another claim does"));
        }
        Ok(())
    }

    /// Judges the deletion of the StatefulSet. Its pods stay, and change because they have no owner any more.
    pub(super) fn delete_set(&mut self, uid: &str) -> Result<(), Stopped> {
        let set = self.set.as_mut().ok_or(Stopped)?;
        if set.is_gone || set.uid() != uid {
            return Err(Stopped);
        }
        set.is_gone = true;
        let replicas = set.replicas;
        for pod in self.pods.values_mut() {
            pod.version += 1;
        }
        let is_whole = (0..replicas).all(|ordinal| self.up(ordinal) && !self.stopping(ordinal));
        if self.watch.is_fresh && !is_whole {
            self.complain("deletes the StatefulSet while a pod is down".to_owned());
        }
        Ok(())
    }

    /// Judges a change of the number of pods alone: a user asked for it, and the controller stays to the end.
    pub(super) fn scale_set(&mut self, seen: &Observed, replicas: i32) -> Result<(), Stopped> {
        let before = seen.stateful_set.as_ref().ok_or(Stopped)?;
        let set = self
            .set
            .as_mut()
            .filter(|set| !set.is_gone)
            .ok_or(Stopped)?;
        if (&before.uid, before.generation) != (&set.uid(), set.generation) {
            return Err(Stopped);
        }
        let is_fewer = replicas < set.replicas;
        set.replicas = replicas;
        set.generation += 1;
        let leads_early = replicas > 0 && self.leader.is_some_and(|leader| leader >= replicas);
        if self.watch.is_fresh && is_fewer && (!seen.cluster.spec.hibernate || leads_early) {
            self.complain(format!(
                "only {replicas} pods stay, and {:?} leads",
                self.leader
            ));
        }
        Ok(())
    }

    /// A new StatefulSet, or one in place of the deleted one, whose pods and revisions it gets.
    pub(super) fn make_set(
        &mut self,
        (template, asked): (Template, Option<i64>),
        replicas: i32,
        sizes: BTreeMap<String, String>,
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
        if let Some(voter) = self.electors().into_iter().find(|voter| *voter >= replicas) {
            self.complain(format!("{replicas} pods, although {voter} has a vote"));
        }
    }

    /// The claims have the sizes that the spec asks for, and the StatefulSet would make such ones.
    pub(in crate::plan::tests) fn sizes_are_in_place(&self) -> bool {
        let asked = gib(&self.cluster.spec.storage.size);
        let mut disks = self.disks.range(..self.cluster.spec.replicas);
        let set = self.set.as_ref();
        disks.all(|(_, disk)| disk.volume.has >= asked)
            && set.is_some_and(|set| !set.is_gone && gib(&set.sizes["log"]) >= asked)
    }
}

impl Set {
    /// The StatefulSet that is there, if there is one.
    pub(super) fn there(&self) -> Option<&Self> {
        (!self.is_gone).then_some(self)
    }

    pub(super) fn uid(&self) -> String {
        format!("set-{}", self.life)
    }
}
