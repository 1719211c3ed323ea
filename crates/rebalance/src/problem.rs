//! A cluster and a goal in the solvers' terms, and the partitions that take part.

use crate::brokers::{Brokers, Slot};
use crate::goal::{Subject, Verdict};
use crate::lists::Lists;
use crate::partitions::Choice;
use crate::{Cluster, Goal, Load, PlanError, SkipReason, Skipped};

/// Bytes are evened out only if the replicas of unknown size number at most one in this many of an
/// average broker's. A few new partitions then change nothing, but a broker never looks empty by
/// mistake. Moves do not change this ratio, so the next plan decides the same.
const UNMEASURED_ONE_IN: u64 = 10;

pub(crate) struct Problem<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) goal: &'a Goal,
    pub(crate) brokers: Brokers,
    pub(crate) before: Lists<Slot>,
    pub(crate) takes_part: Vec<bool>,
    pub(crate) skipped: Vec<Skipped>,
    /// Whether any size or headroom is known.
    pub(crate) has_sizes: bool,
    pub(crate) evens_bytes: bool,
}

impl<'a> Problem<'a> {
    pub(crate) fn new(cluster: &'a Cluster, goal: &'a Goal) -> Result<Self, PlanError> {
        goal.check()?;
        let brokers = Brokers::new(cluster, goal.drained(), goal.demoted())?;
        let mut before = Lists::new();
        for replicas in cluster.replicas.iter() {
            before.push(replicas.iter().map(|id| brokers.slot(*id)));
        }
        let has_sizes = cluster.rows.iter().any(|row| row.bytes.is_some())
            || brokers.iter().any(|(_, info)| info.headroom.is_some());
        let mut problem = Self {
            cluster,
            goal,
            brokers,
            before,
            takes_part: vec![false; cluster.rows.len()],
            skipped: Vec::new(),
            has_sizes,
            evens_bytes: false,
        };
        problem.evens_bytes = has_sizes && problem.is_measured();
        problem.select()?;
        Ok(problem)
    }

    pub(crate) fn subject(&self, index: usize) -> Subject<'_> {
        Subject {
            index,
            row: self.cluster.rows[index],
            replicas: self.before.get(index),
            isr: self.cluster.isrs.get(index),
            failed: self.cluster.failed.get(index),
        }
    }

    pub(crate) fn skip(&mut self, partition: usize, reason: SkipReason) {
        self.takes_part[partition] = false;
        self.skipped.push(Skipped { partition, reason });
    }

    pub(crate) fn loads(&self, partitions: &Lists<Slot>) -> Vec<Load> {
        let mut loads = vec![Load::default(); self.brokers.len()];
        for (replicas, row) in partitions.iter().zip(&self.cluster.rows) {
            for (position, slot) in replicas.iter().enumerate() {
                let load = &mut loads[usize::from(*slot)];
                load.replicas += 1;
                load.leaders += u64::from(position == 0);
                load.bytes = load.bytes.saturating_add(row.bytes.unwrap_or(0));
                load.unmeasured += u64::from(row.bytes.is_none());
            }
        }
        loads
    }

    fn is_measured(&self) -> bool {
        let (mut brokers, mut replicas, mut unmeasured) = (0, 0, 0);
        for ((_, info), load) in self.brokers.iter().zip(self.loads(&self.before)) {
            if info.is_online {
                brokers += 1;
                replicas += load.replicas;
                unmeasured += load.unmeasured;
            }
        }
        unmeasured * UNMEASURED_ONE_IN * brokers <= replicas
    }

    fn select(&mut self) -> Result<(), PlanError> {
        let open = self.brokers.open().count();
        let mut choice = Choice::default();
        for (partition, row) in self.cluster.rows.iter().enumerate() {
            if !row.is_selected {
                continue;
            }
            let subject = self.subject(partition);
            self.goal.describe(&self.brokers, &subject, &mut choice);
            match self.goal.judge(&self.brokers, open, &subject, &choice)? {
                Verdict::Unaffected => {}
                Verdict::Skip(reason) => self.skip(partition, reason),
                Verdict::Choose => self.takes_part[partition] = true,
            }
        }
        Ok(())
    }
}
