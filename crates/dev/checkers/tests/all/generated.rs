//! Generates random histories from a correct service, including lost responses, retries, failed
//! connections and elections.

use std::sync::Arc;

use dmq_checkers::operation::{
    Call, EXTRA_BROKER, Freshness, Operation, Outcome, REPLICAS, UNREACHABLE,
};
use dmq_ids::Rng;
use dmq_metadata::TopicName;

use crate::service::{Service, operation};

/// A history and the service that produced it.
pub(crate) struct Run {
    pub(crate) history: Vec<Operation>,
    pub(crate) service: Service,
}

/// A client's in-flight operation.
struct Open {
    call: Call,
    key: Option<Arc<str>>,
    invoked: u64,
    /// Set once the operation has been executed.
    outcome: Option<Outcome>,
}

/// How often each fault occurs: one time in `n` on average, or never if `n` is 0.
#[derive(Clone, Copy)]
pub(crate) struct FaultRates {
    pub(crate) unknown: usize,
    pub(crate) rejected: usize,
    pub(crate) election: usize,
}

pub(crate) const FAULTS: FaultRates = FaultRates {
    unknown: 40,
    rejected: 15,
    election: 50,
};
pub(crate) const NO_FAULTS: FaultRates = FaultRates {
    unknown: 0,
    rejected: 0,
    election: 0,
};

struct Generator {
    rng: Rng,
    run: Run,
    faults: FaultRates,
    now: u64,
    mark: u64,
    /// Writes that their client has given up on. They may still take effect.
    abandoned: Vec<(Call, Option<Arc<str>>)>,
    /// Completed writes, which clients may send again.
    completed: Vec<(Call, Arc<str>)>,
}

/// Generates a history with the given number of operations and clients.
pub(crate) fn run(seed: u64, operations: usize, clients: usize, faults: FaultRates) -> Run {
    let mut history = Vec::new();
    let service = Service::new(&mut history);
    let mut generator = Generator {
        rng: Rng::new(seed),
        run: Run { history, service },
        faults,
        now: 100,
        mark: 1_000,
        abandoned: Vec::new(),
        completed: Vec::new(),
    };
    let mut open: Vec<Option<Open>> = Vec::new();
    open.resize_with(clients, || None);
    let mut begun = 0;
    while begun < operations || open.iter().any(Option::is_some) {
        generator.now += 1;
        generator.drift();
        let client = generator.rng.below(clients);
        open[client] = match open[client].take() {
            None if begun < operations => {
                begun += 1;
                Some(generator.begin())
            }
            None => None,
            Some(going) => generator.advance(client, going),
        };
    }
    generator.run
}

impl Generator {
    fn happens(&mut self, once_in: usize) -> bool {
        once_in > 0 && self.rng.once_in(once_in)
    }

    fn drift(&mut self) {
        if self.happens(self.faults.election) {
            self.run.service.elect();
        }
        if !self.abandoned.is_empty() && self.rng.once_in(10) {
            let (call, key) = self.abandoned.remove(0);
            // Half of the abandoned writes never arrive.
            if self.rng.once_in(2) {
                self.run.service.write(&call, key.as_ref());
            }
        }
    }

    fn begin(&mut self) -> Open {
        let invoked = self.now;
        if !self.completed.is_empty() && self.rng.once_in(15) {
            let (call, key) = self.completed[self.rng.below(self.completed.len())].clone();
            return Open {
                call,
                key: Some(key),
                invoked,
                outcome: None,
            };
        }
        let call = self.draw();
        self.mark += 1;
        let key = call.is_write().then(|| format!("key-{}", self.mark).into());
        Open {
            call,
            key,
            invoked,
            outcome: None,
        }
    }

    fn advance(&mut self, client: usize, mut open: Open) -> Option<Open> {
        let client = u32::try_from(client).unwrap();
        if let Some(outcome) = open.outcome.take() {
            let lost = self.happens(self.faults.unknown);
            let outcome = if lost { Outcome::Unknown } else { outcome };
            if let (Some(key), false) = (&open.key, lost) {
                self.completed.push((open.call.clone(), Arc::clone(key)));
            }
            self.record(client, open, outcome);
            return None;
        }
        if self.happens(self.faults.rejected) {
            let outcome = Outcome::Rejected {
                code: UNREACHABLE.into(),
                detail: "".into(),
                at: None,
            };
            self.record(client, open, outcome);
            return None;
        }
        if open.call.is_write() && self.happens(self.faults.unknown) {
            self.abandoned.push((open.call.clone(), open.key.clone()));
            self.record(client, open, Outcome::Unknown);
            return None;
        }
        open.outcome = Some(self.execute(&open));
        Some(open)
    }

    fn execute(&mut self, open: &Open) -> Outcome {
        let last = self.run.service.last();
        match open.call.freshness() {
            None => self.run.service.write(&open.call, open.key.as_ref()),
            Some(Freshness::Linearizable) => self.run.service.read(&open.call, last),
            Some(Freshness::Local(min_index)) => {
                let behind = self.rng.below(20) as u64;
                self.run
                    .service
                    .read(&open.call, last.saturating_sub(behind).max(min_index))
            }
        }
    }

    fn record(&mut self, client: u32, open: Open, outcome: Outcome) {
        let recorded = operation(
            client,
            open.call,
            open.key.as_ref(),
            open.invoked,
            self.now,
            outcome,
        );
        self.run.history.push(recorded);
    }

    fn draw(&mut self) -> Call {
        let topic: Arc<str> = format!("t-0-{}", self.rng.below(3)).into();
        let broker = REPLICAS[self.rng.below(3)];
        let id = if self.rng.once_in(2) {
            broker
        } else {
            EXTRA_BROKER
        };
        self.mark += 1;
        match self.rng.below(13) {
            0 | 1 => Call::CreateTopic(topic, self.mark),
            2 | 10 => Call::simple_write(self.mark, topic),
            3 | 4 => self.draw_update(topic),
            5 => Call::ElectLeader(topic, broker),
            6 => Call::RegisterBroker(id, self.mark),
            7 => Call::GetBroker(id, Freshness::Linearizable),
            8 => Call::ListTopics("t-0-".into(), Freshness::Linearizable),
            9 => Call::GetTopic(topic, Freshness::Local(self.run.service.last() / 2)),
            _ => Call::GetTopic(topic, Freshness::Linearizable),
        }
    }

    /// Generates a partition update based on the current state or a slightly stale one.
    fn draw_update(&mut self, topic: Arc<str>) -> Call {
        let images = &self.run.service.images;
        let behind = if self.rng.once_in(3) {
            1 + self.rng.below(4)
        } else {
            1
        };
        let image = &images[images.len().saturating_sub(behind)];
        let found = image.topic_by_name(&TopicName::parse(&topic).unwrap());
        let Some(row) = found.and_then(|found| image.partitions_of(found.id).next()) else {
            return Call::DeleteTopic(topic);
        };
        let leader = row.leader.unwrap();
        let isr = if row.isr.len() > 1 {
            vec![leader.0]
        } else {
            REPLICAS.to_vec()
        };
        Call::UpdatePartition {
            topic,
            leader: leader.0,
            broker_epoch: image.broker(leader).unwrap().epoch.0,
            leader_epoch: row.leader_epoch.0,
            partition_epoch: row.partition_epoch.0,
            isr,
        }
    }
}
