//! The machines, and the volumes that are lost or damaged with them.

use std::collections::BTreeMap;

use dmq_crd::Reason;

use super::{PodSim, World};
use crate::observed::{Machine, Problem};

/// Number of machines. Quorums of five and seven share them, and survive the loss of any one.
const MACHINES: i32 = 3;

/// Why no pod can use a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::plan::tests) enum Bad {
    /// Its data is damaged.
    Damaged,
    /// It was on this machine, which is gone.
    Gone(i32),
}

impl World {
    /// The machine that takes the pod of this ordinal: the one with the fewest pods.
    pub(super) fn schedule(&self, ordinal: i32) -> Option<i32> {
        if self.no_room.contains(&ordinal) || matches!(self.bad.get(&ordinal), Some(Bad::Gone(_))) {
            return None;
        }
        let pods = |machine: i32| {
            let pods = self.pods.iter();
            let others =
                pods.filter(|(other, pod)| **other != ordinal && pod.machine == Some(machine));
            others.count()
        };
        let open = (0..MACHINES).filter(|machine| !self.cordoned.contains(machine));
        open.min_by_key(|machine| (pods(*machine), *machine))
    }

    /// The data of a volume becomes useless. The pod is made again if its machine went too.
    pub(in crate::plan::tests) fn spoil(&mut self, ordinal: i32, with_machine: bool) {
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
            self.bad.insert(ordinal, Bad::Gone(machine));
            return;
        }
        self.bad.insert(ordinal, Bad::Damaged);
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

    /// The machine that has the volume of this ordinal. `None` if the pod was on two of them: then the volume is on none.
    fn machine_of_volume(&self, ordinal: i32) -> Option<i32> {
        let mut members = self.cluster.status.as_ref()?.members.iter();
        let member = members.find(|member| member.pod_name == format!("meta-{ordinal}"))?;
        let known = (0..MACHINES).find(|machine| member.machine == Some(name(*machine)))?;
        let present = self.pods.get(&ordinal)?.machine;
        (present.is_none() || present == Some(known)).then_some(known)
    }

    /// The machine of this pod may take it away at any time.
    pub(super) fn is_leaving(&self, ordinal: i32) -> bool {
        let machine = self.pods[&ordinal].machine.map(name);
        machine.is_some_and(|machine| self.machines().get(&machine) != Some(&Machine::Open))
    }

    /// The machines by name. A machine of its own stands for each one that is gone.
    pub(super) fn machines(&self) -> BTreeMap<String, Machine> {
        let state = |machine: i32| {
            let is_here = |pod: &PodSim| pod.machine == Some(machine);
            if self.pods.values().any(|pod| is_here(pod) && pod.stuck) {
                Machine::Silent
            } else if self.cordoned.contains(&machine) {
                Machine::Closed
            } else {
                Machine::Open
            }
        };
        let all = (0..MACHINES).map(|machine| (name(machine), state(machine)));
        let gone = self.bad.values().filter_map(|bad| match bad {
            Bad::Gone(machine) => Some((name(*machine), Machine::Gone)),
            Bad::Damaged => None,
        });
        all.chain(gone).collect()
    }

    /// The machine that the volume cannot leave.
    pub(super) fn tied_to(&self, ordinal: i32) -> Vec<String> {
        match self.bad.get(&ordinal) {
            Some(Bad::Gone(machine)) => vec![name(*machine)],
            _ => Vec::new(),
        }
    }

    /// Why a pod with a useless volume does not run.
    pub(super) fn bad_volume(&self, ordinal: i32) -> Option<Problem> {
        Some(match self.bad.get(&ordinal)? {
            Bad::Damaged => Problem::new(Reason::DataDamaged, "exit code 7"),
            Bad::Gone(_) => {
                let message =
                    "0/3 nodes are available: 3 node(s) had volume node affinity conflict";
                Problem::new(Reason::Unschedulable, message)
            }
        })
    }
}

/// The name of a machine.
pub(super) fn name(machine: i32) -> String {
    format!("node{machine}")
}
