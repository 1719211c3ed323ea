//! Models Kubernetes nodes, and volumes that are damaged or lost with them.

use std::collections::BTreeMap;

use dmq_crd::Reason;

use super::{PodSim, World};
use crate::observed::{Machine, Problem, Reach};

/// Number of Kubernetes nodes. Quorums of five or seven share them and survive the loss of any one.
const MACHINES: i32 = 3;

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
        let pods = |machine: i32| {
            let pods = self.pods.iter();
            let others =
                pods.filter(|(other, pod)| **other != ordinal && pod.machine == Some(machine));
            others.count()
        };
        let open = (0..MACHINES).filter(|machine| !self.cordoned.contains(machine));
        let home = self.home(ordinal);
        open.filter(|machine| home.is_none_or(|home| home == *machine))
            .min_by_key(|machine| (pods(*machine), *machine))
    }

    /// Ties each new node-local volume to the Kubernetes node of its pod.
    pub(super) fn pin_volumes(&mut self) {
        let Some(homes) = &mut self.homes else { return };
        for (ordinal, disk) in &self.disks {
            if let Some(machine) = self.pods.get(ordinal).and_then(|pod| pod.machine) {
                homes.entry(disk.directory).or_insert(machine);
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
            provisionable_on: (0..MACHINES).map(name).collect(),
        })
    }

    /// Makes a volume unusable. If its Kubernetes node is lost too, the pod is recreated.
    pub(in crate::plan::tests) fn damage_volume(&mut self, ordinal: i32, with_machine: bool) {
        if !self.pods.contains_key(&ordinal) || !self.disks.contains_key(&ordinal) {
            return;
        }
        let machine = self.machine_of_volume(ordinal);
        if with_machine && machine.is_none() {
            return;
        }
        self.watch.data_was_lost = true;
        if let Some(machine) = machine.filter(|_| with_machine) {
            self.lose_pod(ordinal);
            self.bad.insert(ordinal, VolumeFault::Gone(machine));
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
    fn machine_of_volume(&self, ordinal: i32) -> Option<i32> {
        let mut members = self.cluster.status.as_ref()?.members.iter();
        let member = members.find(|member| member.pod_name == format!("meta-{ordinal}"))?;
        let known = (0..MACHINES).find(|machine| member.machine == Some(name(*machine)))?;
        let present = self.pods.get(&ordinal)?.machine;
        (present.is_none() || present == Some(known)).then_some(known)
    }

    /// Whether this pod may be evicted from its Kubernetes node at any time.
    pub(super) fn is_leaving(&self, ordinal: i32) -> bool {
        let machine = self.pods[&ordinal].machine.map(name);
        machine.is_some_and(|machine| self.machines().get(&machine) != Some(&Machine::Open))
    }

    /// Returns the state of each Kubernetes node by name. A node that lost a volume is reported as
    /// gone.
    pub(super) fn machines(&self) -> BTreeMap<String, Machine> {
        let state = |machine: i32| {
            let is_here = |pod: &PodSim| pod.machine == Some(machine);
            if self.pods.values().any(|pod| is_here(pod) && pod.stuck) {
                Machine::Unreachable
            } else if self.cordoned.contains(&machine) {
                Machine::Closed
            } else {
                Machine::Open
            }
        };
        let all = (0..MACHINES).map(|machine| (name(machine), state(machine)));
        let gone = self.bad.values().filter_map(|bad| match bad {
            VolumeFault::Gone(machine) => Some((name(*machine), Machine::Gone)),
            VolumeFault::Damaged => None,
        });
        all.chain(gone).collect()
    }

    /// Returns the Kubernetes node that the volume is pinned to, if any.
    pub(super) fn tied_to(&self, ordinal: i32) -> Vec<String> {
        match self.bad.get(&ordinal) {
            Some(VolumeFault::Gone(machine)) => vec![name(*machine)],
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

pub(super) fn name(machine: i32) -> String {
    format!("node{machine}")
}
