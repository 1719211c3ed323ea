//! Faults and requests that matter only in close succession, which independent incidents would
//! almost never produce.

use dmq_ids::Rng;
use dmq_metadata::{
    AlterReassignment, BrokerId, Command, Election, Image, Partition, TopicRef, balance,
};

use super::brokers::{BUSY, Cluster, Health};
use super::params::SECOND;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Makes the broker the leader wherever it is in sync.
    Elect(BrokerId),
    /// Kills one broker, or else all of them, until the given time.
    Crash(Option<BrokerId>, u64),
    /// Pauses or resumes the producers.
    Quiet(bool),
    /// Cancels each move, and removes a replica from some other partitions.
    Shrink,
}

/// The steps that are still to come, each with its time.
#[derive(Debug, Default)]
pub(super) struct Overlaps(Vec<(u64, Step)>);

impl Overlaps {
    /// A broker that was just cut off leads briefly and dies. The others then commit what it lacks,
    /// and crash before it returns.
    pub(super) fn add_brief_leader(&mut self, id: BrokerId, now: u64) {
        let end = now + 30 * SECOND;
        self.0.extend([
            (now, Step::Quiet(false)),
            (now + SECOND, Step::Elect(id)),
            (now + 2 * SECOND, Step::Quiet(true)),
            (now + 2 * SECOND, Step::Crash(Some(id), end)),
            (now + 20 * SECOND, Step::Crash(None, end)),
        ]);
    }

    /// An administrator changes targets after a power cut, before the brokers are fenced.
    pub(super) fn add_requests(&mut self, now: u64) {
        self.0.push((now, Step::Shrink));
    }

    /// Takes the steps that are due, and returns the requests among them.
    pub(super) fn run(
        &mut self,
        cluster: &mut Cluster,
        image: &Image,
        now: u64,
        rng: &mut Rng,
    ) -> Vec<Command> {
        let mut commands = Vec::new();
        for (_, step) in self.0.extract_if(.., |(at, _)| *at <= now) {
            let rows = image.partitions();
            match step {
                Step::Elect(id) => {
                    let elections =
                        rows.map(|row| balance::election(row, Election::Designated(id)));
                    commands.extend(elections.map(Command::from));
                }
                Step::Crash(only, until) => {
                    let mut ids: Vec<BrokerId> = cluster.brokers.keys().copied().collect();
                    ids.retain(|id| only.is_none_or(|only| only == *id));
                    ids.retain(|id| cluster.brokers[id].health != Health::Down);
                    for id in ids {
                        cluster.crash(id, false, rng);
                        let broker = cluster.brokers.entry(id).or_default();
                        (broker.sick_since, broker.heals_at) = (now, until);
                    }
                }
                Step::Quiet(is_quiet) => cluster.set_quiet(is_quiet),
                Step::Shrink => commands.extend(rows.filter_map(|row| shrink(row, rng))),
            }
        }
        commands
    }
}

fn shrink(row: &Partition, rng: &mut Rng) -> Option<Command> {
    let target = if row.reassignment.is_some() {
        Vec::new()
    } else if row.topic_id != BUSY && row.replicas.len() > 1 && rng.once_in(4) {
        row.replicas[1..].to_vec()
    } else {
        return None;
    };
    Some(Command::AlterReassignment(AlterReassignment {
        topic: TopicRef::Id(row.topic_id),
        partition_id: row.partition_id,
        target,
    }))
}
