//! Models the StatefulSet controller, the kubelets, and pod changes caused by users or failures.

use std::collections::BTreeSet;

use uuid::Uuid;

use super::volumes::Volume;
use super::{Disk, PodSim, Set, World};

/// Seconds from a pod's creation until its node is running.
const START: i64 = 2;
/// Seconds that a pod takes to terminate.
const STOP: i64 = 2;

impl World {
    /// Advances the world by one second.
    pub(in crate::plan::tests) fn tick(&mut self) {
        self.now += 1;
        let before = self.pods.clone();
        self.sync_stateful_set();
        self.end_stopped_pods();
        self.run_task();
        self.stop_surplus_pods();
        self.create_pods();
        self.start_pods();
        self.pin_volumes();
        self.grow_volumes();
        self.work_on_restore();
        self.replicate();
        self.update_readiness();
        for (ordinal, pod) in &mut self.pods {
            if before.get(ordinal) != Some(pod) {
                pod.version += 1;
            }
        }
        self.record_recoveries();
    }

    fn sync_stateful_set(&mut self) {
        let Some(set) = &mut self.set else { return };
        if set.is_gone || set.looked_at == set.generation && set.update.is_some() {
            return;
        }
        set.looked_at = set.generation;
        set.update = Some(revision_of(set));
    }

    fn end_stopped_pods(&mut self) {
        let now = self.now;
        self.pods
            .retain(|_, pod| pod.stuck || pod.stopping_since.is_none_or(|then| now - then < STOP));
        for ordinal in self.doomed_claims.clone() {
            if !self.pods.contains_key(&ordinal) {
                self.doomed_claims.remove(&ordinal);
                self.disks.remove(&ordinal);
                self.bad.remove(&ordinal);
                self.checker.data_was_lost |= self.following().contains(&ordinal);
            }
        }
    }

    fn stop_surplus_pods(&mut self) {
        let Some(set) = self.set.as_ref().and_then(Set::there) else {
            return;
        };
        let surplus: Vec<i32> = self
            .pods
            .range(set.replicas..)
            .map(|(ordinal, _)| *ordinal)
            .collect();
        for ordinal in surplus {
            self.stop(ordinal);
        }
    }

    fn create_pods(&mut self) {
        let Some(set) = self.set.as_ref().and_then(Set::there) else {
            return;
        };
        let (Some(revision), replicas) = (set.update, set.replicas) else {
            return;
        };
        for ordinal in 0..replicas {
            if self.pods.contains_key(&ordinal) || self.refuses.is_some() {
                continue;
            }
            let pod = PodSim {
                uid: self.fresh(),
                version: self.fresh(),
                revision,
                created: self.now,
                k8s_node: self.schedule(ordinal),
                up_since: None,
                ready_since: None,
                unready_since: Some(self.now),
                stopping_since: None,
                stuck: false,
                flapping_until: 0,
                labelled: false,
                addresses_annotation: None,
                book: self.book,
            };
            self.pods.insert(ordinal, pod);
        }
    }

    fn start_pods(&mut self) {
        let Some(set) = &self.set else { return };
        let (revisions, size) = (set.revisions.clone(), set.sizes["log"].clone());
        let mut usable = BTreeSet::new();
        for ordinal in self.pods.keys().copied().collect::<Vec<_>>() {
            let k8s_node = self.schedule(ordinal);
            let is_usable = self.can_start_on(ordinal);
            let pod = self.pods.get_mut(&ordinal).expect("pod exists");
            pod.k8s_node = pod.k8s_node.or(k8s_node);
            if is_usable && pod.k8s_node.is_some() && !pod.stuck {
                usable.insert(ordinal);
            }
        }
        let mut formatted = Vec::new();
        for (ordinal, pod) in &mut self.pods {
            let template = &revisions[pod.revision];
            // A node exits if the data has a higher feature level than it supports.
            let is_able = !template.broken() && template.level() >= self.level;
            let can = is_able && usable.contains(ordinal) && !self.bad.contains_key(ordinal);
            if can && pod.up_since.is_none() && self.now - pod.created >= START {
                pod.up_since = Some(self.now);
                formatted.push(*ordinal);
            }
        }
        for ordinal in formatted {
            if !self.disks.contains_key(&ordinal) {
                let directory = Uuid::from_u128(u128::from(self.fresh()));
                let disk = Disk {
                    directory,
                    incarnation: self.incarnation(),
                    config: 0,
                    matched: 0,
                    volume: Volume::new(&size, self.now),
                };
                self.disks.insert(ordinal, disk);
            }
        }
    }

    fn update_readiness(&mut self) {
        let now = self.now;
        let is_new = self.configs.is_empty();
        // A node becomes Ready once it has heard from a controller and caught up.
        let caught_up: Vec<i32> = self
            .pods
            .keys()
            .copied()
            .filter(|ordinal| is_new || self.follows(*ordinal) && self.lag(*ordinal) <= 1_000)
            .collect();
        // A node that was removed from the quorum is not Ready until it is added again.
        let members: Vec<i32> = self
            .pods
            .keys()
            .copied()
            .filter(|ordinal| is_new || self.follows(*ordinal))
            .collect();
        for (ordinal, pod) in &mut self.pods {
            let caught_up = caught_up.contains(ordinal);
            let up = pod.up_since.is_some_and(|then| then < now);
            let steady = pod.flapping_until <= now && pod.stopping_since.is_none();
            // A Ready pod stays Ready when its member falls behind.
            let stays_ready = pod.ready_since.is_some() && members.contains(ordinal);
            let ready = up && steady && (stays_ready || caught_up);
            match (ready, pod.ready_since) {
                (true, None) => {
                    pod.ready_since = Some(now);
                    pod.unready_since = None;
                }
                (false, Some(_)) => {
                    pod.ready_since = None;
                    pod.unready_since = Some(now);
                }
                _ => {}
            }
        }
    }

    /// Deletes a pod gracefully.
    pub(in crate::plan::tests) fn stop(&mut self, ordinal: i32) {
        let now = self.now;
        if let Some(pod) = self.pods.get_mut(&ordinal)
            && pod.stopping_since.is_none()
        {
            pod.stopping_since = Some(now);
            pod.version += 1;
        }
    }

    /// Removes a pod immediately, keeping its volume.
    pub(in crate::plan::tests) fn lose_pod(&mut self, ordinal: i32) {
        self.pods.remove(&ordinal);
        if self.leader == Some(ordinal) {
            self.leader = None;
        }
    }

    /// Fails a Kubernetes node, leaving its pod down and stuck terminating.
    pub(in crate::plan::tests) fn lose_node(&mut self, ordinal: i32) {
        let now = self.now;
        if self.leader == Some(ordinal) {
            self.leader = None;
        }
        if let Some(pod) = self.pods.get_mut(&ordinal) {
            pod.stuck = true;
            pod.up_since = None;
            pod.ready_since = None;
            pod.unready_since = Some(now);
            pod.stopping_since.get_or_insert(now);
            pod.version += 1;
        }
    }

    /// Destroys a volume along with its pod.
    pub(in crate::plan::tests) fn lose_data(&mut self, ordinal: i32) {
        self.lose_pod(ordinal);
        if self.disks.remove(&ordinal).is_some() {
            self.checker.data_was_lost = true;
        }
    }
}

fn revision_of(set: &mut Set) -> usize {
    if let Some(known) = set
        .revisions
        .iter()
        .position(|known| *known == set.template)
    {
        return known;
    }
    set.revisions.push(set.template.clone());
    set.revisions.len() - 1
}
