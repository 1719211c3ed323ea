//! Holds and releases brokers in runs that enable Kafka, and checks that no controller changes a
//! broker, a leader or an ISR meanwhile.

use dmq_ids::Rng;
use dmq_metadata::quarantine::Stage;
use dmq_metadata::{
    Batch, BrokerId, Command, Election, Envelope, Operation, TopicRef, UpdateLeader,
};
use dmq_raft::{Entry, EntryKind, LogIndex};
use dmq_replica::{Driver, DriverInput, DriverOutput, HeldBroker, LogInput, View};

use super::history::Violation;
use super::world::World;

/// What one process has been told about held brokers.
#[derive(Debug, Default)]
pub(super) struct HoldChecker {
    /// The end of the log when a broker with replicas was reported, until it is released.
    held_after: Option<LogIndex>,
    /// Whether a broker was held at any point of the last turn. After a pause, one turn can start a
    /// hold, respond to a heartbeat, and end the hold.
    was_active: bool,
}

impl HoldChecker {
    pub(super) fn was_active(&self) -> bool {
        self.was_active
    }

    pub(super) fn before_turn(&mut self, driver: &Driver, inputs: &[DriverInput]) {
        self.was_active = self.held_after.is_some();
        for input in inputs {
            if let DriverInput::HeldBrokers(held) = input {
                let start = self
                    .held_after
                    .unwrap_or_else(|| driver.status().last.index);
                let has_replicas = held.iter().any(|broker| broker.has_replicas);
                self.held_after = has_replicas.then_some(start);
                self.was_active |= has_replicas;
            }
        }
    }

    pub(super) fn check_turn(
        &self,
        driver: &Driver,
        output: &DriverOutput,
    ) -> Result<(), Violation> {
        let Some(held_after) = self.held_after else {
            return Ok(());
        };
        let status = driver.status();
        let is_own = |entry: &&Entry| {
            status.is_leader() && entry.term == status.term && entry.index > held_after
        };
        let appended = output.log.iter().flat_map(|input| match input {
            LogInput::Persist(persist) => &persist.entries[..],
            _ => &[],
        });
        match appended.filter(is_own).find_map(forbidden_command) {
            Some(name) => Err(format!("{name} was appended while a broker was held")),
            None => Ok(()),
        }
    }
}

/// Lists the commands itself, so that it also checks the controller's own list.
fn forbidden_command(entry: &Entry) -> Option<&'static str> {
    let envelope = (entry.kind == EntryKind::Command).then(|| Envelope::decode(&entry.payload));
    let command = envelope?.ok()?.command;
    let name = command.name();
    // The only batches in a run are elections.
    let is_forbidden = matches!(
        command,
        Command::UpdatePartition(_) | Command::UpdateLeader(_) | Command::Batch(_)
    );
    let is_quarantine =
        matches!(&command, Command::SetQuarantine(it) if it.stage == Some(Stage::Quarantined));
    (is_forbidden || is_quarantine || name.contains("BROKER")).then_some(name)
}

/// Returns an administrator's election for a random partition, alone or in a batch.
pub(super) fn election(view: &View, rng: &mut Rng) -> Option<Command> {
    let partitions: Vec<_> = view.image.partitions().collect();
    let partition = *rng.pick(&partitions)?;
    let election = Operation::UpdateLeader(UpdateLeader {
        topic: TopicRef::Id(partition.topic_id),
        partition_id: partition.partition_id,
        election: Election::Designated(*rng.pick(&partition.isr)?),
        leader_epoch: None,
        partition_epoch: None,
    });
    Some(if rng.once_in(2) {
        election.into()
    } else {
        let operations = vec![election];
        Command::Batch(Batch { operations })
    })
}

impl World {
    /// Sometimes changes what the listeners hold. A hold often outlasts the brokers' sessions, and
    /// none outlasts the faults.
    pub(super) fn report_held_brokers(&mut self) {
        let rng = &mut self.kafka.rng;
        if !self.params.kafka || (self.plan.chaos && !rng.once_in(8)) {
            return;
        }
        let broker = HeldBroker {
            id: BrokerId(1),
            offset: 0,
            has_replicas: !rng.once_in(4),
            is_duplicate: false,
        };
        let held = Vec::from_iter((self.plan.chaos && rng.once_in(2)).then_some(broker));
        self.set_held_brokers(&held);
    }

    pub(super) fn set_held_brokers(&mut self, held: &[HeldBroker]) {
        for node in 0..self.nodes.len() {
            let pid = self.nodes[node].pid;
            self.queue_driver(node, pid, DriverInput::HeldBrokers(held.to_vec()));
        }
    }
}
