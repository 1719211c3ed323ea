//! Runs jobs on a real image, as the controller does.

mod changes;
mod examples;
mod properties;
mod throttles;

use dmq_metadata::fixtures::{
    self, apply_next, brokers as ids, create_assigned, envelope, isr_proposal, set,
};
use dmq_metadata::moves::{CheckKind, Goal, GoalKind, JobId, JobSpec, JobState, Move, MoveJob};
use dmq_metadata::{
    AlterConfigs, AlterReassignment, BrokerId, BrokerSession, Command, ConfigAction, ConfigEdit,
    ConfigResource, CreateTopic, Envelope, FeatureLevel, Image, LeaderRecovery, LogTime,
    MIN_INSYNC_REPLICAS, Partition, PartitionId, PartitionKey, Principal, Reply, Scope,
    TopicConfigs, TopicId, TopicRef,
};
use uuid::Uuid;

use crate::assessment::{PlanRequest, assess};
use crate::disks::Overflow;
use crate::jobs::{self, Observed, Reason, Step};
use crate::sizes::{Report, Snapshot, Space};

const BROKERS: u32 = 5;
/// The size of every partition.
const BYTES: u64 = 1 << 30;

#[derive(Clone)]
struct Controller {
    image: Image,
    sizes: Snapshot,
    now: LogTime,
    submissions: u64,
}

fn key(topic: u32, partition: u32) -> PartitionKey {
    (
        TopicId(Uuid::from_u128(100 + u128::from(topic))),
        PartitionId(partition),
    )
}

fn request(kind: GoalKind, brokers: &[u32]) -> PlanRequest {
    PlanRequest::new(Goal {
        kind,
        brokers: ids(brokers),
        ..Goal::default()
    })
}

fn file(moves: Vec<Move>) -> PlanRequest {
    let mut request = PlanRequest::new(Goal::file(&moves));
    request.moves = Some(moves);
    request
}

/// Returns a cluster with one topic, whose partitions are all on brokers 1 and 2.
fn cluster(partitions: usize) -> Controller {
    let rows: Vec<&[u32]> = vec![&[1, 2]; partitions];
    Controller::new(10, &[&rows])
}

fn targets(rows: &[&[u32]]) -> PlanRequest {
    let rows = (0..).zip(rows);
    file(
        rows.map(|(number, to)| Move::new(key(0, number), Vec::new(), ids(to)))
            .collect(),
    )
}

impl Controller {
    /// The default `min.insync.replicas` is 2.
    fn new(level: u32, topics: &[&[&[u32]]]) -> Self {
        let mut cluster = fixtures::Cluster::at_level_with_brokers(FeatureLevel(level), BROKERS);
        cluster.expect(set("brokers/default", MIN_INSYNC_REPLICAS, "2"));
        for (number, rows) in (0..).zip(topics) {
            cluster.expect(Command::CreateTopic(CreateTopic {
                topic_id: key(number, 0).0,
                ..create_assigned(&format!("t{number}"), rows)
            }));
        }
        Self {
            image: cluster.image,
            sizes: Snapshot::default(),
            now: LogTime(1),
            submissions: 0,
        }
    }

    fn observed(&self) -> Observed<'_> {
        Observed {
            image: &self.image,
            sizes: &self.sizes,
            now: self.now,
            is_held: false,
        }
    }

    fn job(&self, id: JobId) -> &MoveJob {
        self.image.jobs().get(id).unwrap()
    }

    fn row(&self, key: PartitionKey) -> &Partition {
        self.image.partition(key.0, key.1).unwrap()
    }

    fn moving(&self) -> Vec<PartitionKey> {
        self.image.moving_partitions().map(|it| it.key()).collect()
    }

    /// Returns whether the command took effect.
    fn apply(&mut self, command: Command) -> bool {
        let envelope = Envelope {
            log_time: self.now,
            ..envelope(command)
        };
        match apply_next(&mut self.image, &envelope).outcome {
            Ok(Reply::TransactionDone(done)) => done.holds,
            outcome => outcome.is_ok(),
        }
    }

    /// Returns whether all writes have taken effect.
    fn commit(&mut self, writes: Vec<Command>) -> bool {
        writes.into_iter().all(|command| self.apply(command))
    }

    fn session(&mut self, id: u32, command: fn(BrokerSession) -> Command) {
        self.apply(command(fixtures::session(&self.image, id)));
    }

    fn reassign(&mut self, key: PartitionKey, target: &[u32]) -> bool {
        self.apply(Command::AlterReassignment(AlterReassignment {
            topic: TopicRef::Id(key.0),
            partition_id: key.1,
            target: ids(target),
        }))
    }

    /// Adds the replicas on all active brokers to the ISR.
    fn catch_up(&mut self, key: PartitionKey) {
        let row = self.row(key);
        let Some(leader) = row.leader.filter(|_| row.isr != row.replicas) else {
            return;
        };
        let is_up = |id: &&BrokerId| match row.recovery {
            LeaderRecovery::Recovered => row.is_in_sync(**id) || self.image.is_active(**id),
            LeaderRecovery::Recovering => **id == leader,
        };
        let isr: Vec<_> = row.replicas.iter().filter(is_up).copied().collect();
        let update = isr_proposal(&self.image, row, &isr);
        self.apply(Command::UpdatePartition(update));
    }

    /// Reports disks that each have room for `replicas`. A copy takes no space until it is in sync.
    fn measure(&mut self, replicas: u64) {
        let report = |id: BrokerId| {
            let mut rows = self.image.partitions_on_any(&[id]);
            rows.retain(|row| row.original().contains(&id) || row.has_committed_records(id));
            let space = Space {
                capacity_bytes: replicas * BYTES,
                free_bytes: replicas.saturating_sub(rows.len() as u64) * BYTES,
            };
            let sizes = rows.iter().map(|row| (row.key(), BYTES)).collect();
            (id, Report::new(sizes, Some(space)))
        };
        self.sizes = (1..=BROKERS).map(BrokerId).map(report).collect();
    }

    fn revert(&mut self, partition: PartitionKey) {
        let broker = self.row(partition).target()[0];
        let overflow = Overflow {
            partition,
            broker,
            path: "/data".to_owned(),
        };
        assert!(self.commit(jobs::revert(
            &overflow,
            self.row(partition),
            self.observed()
        )));
    }

    fn submission(
        &mut self,
        request: &PlanRequest,
        wave_size: u32,
    ) -> Option<(JobId, Vec<Command>)> {
        self.submissions += 1;
        let observed = self.observed();
        let plan = assess(observed.image, observed.sizes, request).ok()?;
        let mut spec = JobSpec::new(Principal::anonymous(), request.goal.clone());
        spec.submission = Uuid::from_u128(self.submissions.into());
        spec.limits.wave_size = wave_size;
        spec.limits.per_broker = 2;
        spec.throttle = plan.throttle;
        spec.accepted = CheckKind::ALL.to_vec();
        Some(jobs::submit(JobId(self.submissions), spec, &plan, observed, None).unwrap())
    }

    fn submit(&mut self, request: &PlanRequest, wave_size: u32) -> JobId {
        let (id, writes) = self.submission(request, wave_size).unwrap();
        assert!(self.commit(writes));
        id
    }

    fn set_state(&mut self, id: JobId, state: JobState) {
        let command = jobs::set_state(self.job(id), state, &self.image);
        self.commit(vec![command]);
    }

    fn decide(&self, id: JobId) -> Result<Vec<Command>, Reason> {
        match jobs::next_step(self.job(id), self.observed()) {
            Step::Write(command) => Ok(vec![*command]),
            Step::Plan => Ok(jobs::plan_again(self.job(id), self.observed())),
            Step::Wait(reason) => Err(reason),
        }
    }

    /// Takes steps until the job waits, or returns `None` once it has finished.
    fn run(&mut self, id: JobId) -> Option<Reason> {
        for _ in 0..100 {
            if self.job(id).state.is_finished() {
                return None;
            }
            match self.decide(id) {
                Ok(writes) => assert!(self.commit(writes.clone()), "{writes:?}"),
                Err(reason) => return Some(reason),
            }
        }
        panic!("the job never stops writing: {:?}", self.decide(id));
    }

    /// Lets every copy complete, and returns the job's error.
    fn finish(&mut self, id: JobId) -> Option<String> {
        for _ in 0..100 {
            if self.run(id).is_none() {
                return self.job(id).progress.error.clone();
            }
            for key in self.moving() {
                self.catch_up(key);
            }
        }
        panic!("the job does not finish: {:?}", self.decide(id));
    }
}
