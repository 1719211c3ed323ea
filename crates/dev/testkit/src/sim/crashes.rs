//! Reports brokers as crashed in runs that enable Kafka, rightly or not, and checks that no other
//! broker is fenced for that reason.

use std::collections::BTreeSet;

use dmq_metadata::BrokerSession;
use dmq_replica::{DriverInput, DriverOutput, FenceReason};

use super::history::Violation;
use super::world::World;

/// The crashes that one process has been told about.
#[derive(Debug, Default)]
pub(super) struct CrashChecker(BTreeSet<BrokerSession>);

impl CrashChecker {
    pub(super) fn before_turn(&mut self, inputs: &[DriverInput]) {
        for input in inputs {
            if let DriverInput::BrokerCrashed(session) = input {
                self.0.insert(*session);
            }
        }
    }

    /// Returns the number of brokers that were fenced because they had crashed.
    pub(super) fn check(&self, output: &DriverOutput) -> Result<u64, Violation> {
        let fenced = output.fenced.iter();
        let mut crashed = fenced.filter(|(_, reason)| *reason == FenceReason::Crashed);
        crashed.try_fold(0, |count, (session, _)| {
            let problem = || format!("{session:?} was fenced early without a report");
            let is_reported = self.0.contains(session);
            is_reported.then_some(count + 1).ok_or_else(problem)
        })
    }
}

impl World {
    /// Sometimes tells a node, whatever its role, that some of the brokers in its view have crashed.
    pub(super) fn report_crashed_brokers(&mut self) {
        let rng = &mut self.kafka.rng;
        if !self.params.kafka || !self.plan.chaos || !rng.once_in(2) {
            return;
        }
        let node = rng.below(self.nodes.len());
        let Some(process) = &self.nodes[node].process else {
            return;
        };
        let crashed = process.view.image.brokers().filter(|_| rng.once_in(2));
        let crashed = crashed.map(|broker| BrokerSession {
            broker_id: broker.id,
            epoch: broker.epoch,
        });
        for session in crashed.collect::<Vec<_>>() {
            let pid = self.nodes[node].pid;
            self.queue_driver(node, pid, DriverInput::BrokerCrashed(session));
        }
    }
}
