//! Models Kubernetes nodes, and volumes that are damaged or lost with them.

use std::collections::BTreeMap;

use dmq_crd::Reason;

use super::{PodSim, World};
use crate::observed::{K8sNodeState, Problem, Reach};

/// Number of Kubernetes nodes. Quorums of five or seven share them and survive the loss of any one.
const K8S_NODES: i32 = 3;

/// Why a volume is unusable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::plan::tests) enum VolumeFault {
    Damaged,
    /// The volume was lost with this Kubernetes node.
    Gone(i32),
}

impl World {
    /// Schedules a pod on the Kubernetes node with the fewest pods.
    pub(super) fn schedule(&self, ordinal: i32) -> Option<i32> {
        if self.no_room.contains(&ordinal)
            || matches!(self.bad.get(&ordinal), Some(VolumeFault::Gone(_)))
        {
            return None;
        }
        let pods = |k8s_node: i32| {
            let pods = self.pods.iter();
            let others =
                pods.filter(|(other, pod)| **other != ordinal && pod.k8s_node == Some(k8s_node));
            others.count()
        };
        let open = (0..K8S_NODES).filter(|k8s_node| !self.cordoned.contains(k8s_node));
        let home = self.home(ordinal);
        open.filter(|k8s_node| home.is_none_or(|home| home == *k8s_node))
            .min_by_key(|k8s_node| (pods(*k8s_node), *k8s_node))
    }

    /// Ties each new node-local volume to the Kubernetes node of its pod.
    pub(super) fn pin_volumes(&mut self) {
        let Some(homes) = &mut self.homes else { return };
        for (ordinal, disk) in &self.disks {
            if let Some(k8s_node) = self.pods.get(ordinal).and_then(|pod| pod.k8s_node) {
                homes.entry(disk.directory).or_insert(k8s_node);
            }
        }
    }

    fn home(&self, ordinal: i32) -> Option<i32> {
        let disk = self.disks.get(&ordinal)?;
        self.homes.as_ref()?.get(&disk.directory).copied()
    }

    pub(super) fn reach(&self, ordinal: i32) -> Option<Reach> {
        Some(Reach {
            mountable_on: [name(self.home(ordinal)?)].into(),
            provisionable_on: (0..K8S_NODES).map(name).collect(),
        })
    }

    /// Makes a volume unusable. If its Kubernetes node is lost too, the pod is recreated.
    pub(in crate::plan::tests) fn damage_volume(&mut self, ordinal: i32, with_k8s_node: bool) {
        if !self.pods.contains_key(&ordinal) || !self.disks.contains_key(&ordinal) {
            return;
        }
        let k8s_node = self.k8s_node_of_volume(ordinal);
        if with_k8s_node && k8s_node.is_none() {
            return;
        }
        self.checker.data_was_lost = true;
        if let Some(k8s_node) = k8s_node.filter(|_| with_k8s_node) {
            self.lose_pod(ordinal);
            self.bad.insert(ordinal, VolumeFault::Gone(k8s_node));
            return;
        }
        self.bad.insert(ordinal, VolumeFault::Damaged);
        let now = self.now;
        if self.leader == Some(ordinal) {
            self.leader = None;
        }
        if let Some(pod) = self.pods.get_mut(&ordinal) {
            (pod.up_since, pod.ready_since) = (None, None);
            pod.unready_since = Some(now);
            pod.version += 1;
        }
    }

    /// Returns the Kubernetes node that holds this ordinal's volume, or `None` if the pod has moved
    /// between nodes, which means the volume is not local.
    fn k8s_node_of_volume(&self, ordinal: i32) -> Option<i32> {
        let mut members = self.cluster.status.as_ref()?.members.iter();
        let member = members.find(|member| member.pod_name == format!("meta-{ordinal}"))?;
        let known = (0..K8S_NODES).find(|k8s_node| member.machine == Some(name(*k8s_node)))?;
        let present = self.pods.get(&ordinal)?.k8s_node;
        (present.is_none() || present == Some(known)).then_some(known)
    }

    /// Whether this pod may be evicted from its Kubernetes node at any time.
    pub(super) fn is_leaving(&self, ordinal: i32) -> bool {
        let k8s_node = self.pods[&ordinal].k8s_node.map(name);
        k8s_node.is_some_and(|k8s_node| {
            self.k8s_nodes().get(&k8s_node) != Some(&K8sNodeState::Schedulable)
        })
    }

    /// Returns the state of each Kubernetes node by name. A node that lost a volume is reported as
    /// gone.
    pub(super) fn k8s_nodes(&self) -> BTreeMap<String, K8sNodeState> {
        let state = |k8s_node: i32| {
            let is_here = |pod: &PodSim| pod.k8s_node == Some(k8s_node);
            if self.pods.values().any(|pod| is_here(pod) && pod.stuck) {
                K8sNodeState::Unreachable
            } else if self.cordoned.contains(&k8s_node) {
                K8sNodeState::Unschedulable
            } else {
                K8sNodeState::Schedulable
            }
        };
        let all = (0..K8S_NODES).map(|k8s_node| (name(k8s_node), state(k8s_node)));
        let gone = self.bad.values().filter_map(|bad| match bad {
            VolumeFault::Gone(k8s_node) => Some((name(*k8s_node), K8sNodeState::Gone)),
            VolumeFault::Damaged => None,
        });
        all.chain(gone).collect()
    }

    /// Returns the Kubernetes node that the volume is pinned to, if any.
    pub(super) fn tied_to(&self, ordinal: i32) -> Vec<String> {
        match self.bad.get(&ordinal) {
            Some(VolumeFault::Gone(k8s_node)) => vec![name(*k8s_node)],
            _ => Vec::new(),
        }
    }

    /// Returns the problem reported for a pod with an unusable volume.
    pub(super) fn bad_volume(&self, ordinal: i32) -> Option<Problem> {
        Some(match self.bad.get(&ordinal)? {
            VolumeFault::Damaged => Problem::new(Reason::DataDamaged, "exit code 7"),
            VolumeFault::Gone(_) => {
                let message =
                    "0/3 nodes are available: 3 node(s) had volume node affinity conflict";
                Problem::new(Reason::Unschedulable, message)
            }
        })
    }
}

pub(super) fn name(k8s_node: i32) -> String {
    format!("node{k8s_node}")
}
