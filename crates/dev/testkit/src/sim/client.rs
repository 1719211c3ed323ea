//! Simulated clients. Each one creates topics, updates partitions and reads, one request at a time,
//! and retries with the same idempotency key until it knows the outcome.

use dmq_ids::Rng;
use dmq_metadata::{
    BrokerEpoch, BrokerId, Command, CreateTopic, DeleteTopic, Envelope, Fingerprint, Host,
    Idempotency, IdempotencyKey, IsrMember, LeaderRecovery, LogTime, Principal, RegisterBroker,
    Reply, RequestId, TopicConfigs, TopicId, TopicLayout, TopicName, TopicRef, UnregisterBroker,
    UpdatePartition, WallTime,
};
use dmq_raft::{LogIndex, NodeId};
use dmq_replica::{Ack, RequestError, View};
use uuid::Uuid;

use super::kafka;
use super::params::{MS, Pace, Params};
use super::responses::ClientResponse;

/// The number of clients that act as fake brokers. The remaining clients write topics.
pub(super) const BROKERS: usize = 3;

/// A broker unregisters instead of sending a heartbeat one time in this many.
const UNREGISTER_ONCE_IN: usize = 20;

#[derive(Debug)]
pub(super) struct Client {
    pub(super) number: usize,
    rng: Rng,
    keys: u64,
    /// The task in progress.
    pub(super) task: Option<Task>,
    /// The index of the node that the client believes to be the leader.
    pub(super) leader: Option<usize>,
    /// The number of completed tasks.
    pub(super) done: u64,
    /// Incremented each time the client is scheduled, which cancels its earlier wake-ups.
    pub(super) turn: u32,
    /// The minimum and maximum think time after a response.
    think: (u64, u64),
    /// The heartbeat interval, if the client is a broker.
    beat: u64,
    /// The broker's epoch, once it knows that it is registered. Only the broker unregisters itself.
    pub(super) registered: Option<BrokerEpoch>,
    /// The number of Kafka voters, if the run enables Kafka.
    kafka_voters: Option<usize>,
}

/// A request that a client retries until it completes.
#[derive(Clone, Debug)]
pub(super) enum Task {
    /// A write. Every attempt uses the same key and command.
    Write {
        key: IdempotencyKey,
        command: Box<Command>,
        ack: Ack,
    },
    /// A linearizable read.
    Read,
    /// A local read that waits for the highest index that any client has observed.
    ReadOwn,
    Heartbeat(BrokerId),
}

impl Task {
    /// Returns a description for failure messages.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Self::Write { .. } => "a write",
            Self::Read => "a linearizable read",
            Self::ReadOwn => "a read with a minimum index",
            Self::Heartbeat(_) => "a heartbeat",
        }
    }
}

/// What a client does after receiving a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    Done,
    /// Retry. The attempt definitely did not take effect.
    RetryFailed,
    /// Retry. The attempt may have taken effect.
    RetryUnknown,
    /// Fail the run. A correct member never sends this response.
    Unexpected,
}

impl Client {
    pub(super) fn new(number: usize, params: &Params, rng: Rng) -> Self {
        let beat = match params.pace {
            Pace::Busy => 500 * MS,
            Pace::Quiet => 3_000 * MS,
        };
        Self {
            turn: 0,
            think: params.think,
            beat,
            number,
            rng,
            keys: 0,
            task: None,
            leader: None,
            done: 0,
            registered: None,
            kafka_voters: params.kafka.then_some(params.nodes + params.standby),
        }
    }

    /// Whether this client acts as a fake broker.
    pub(super) fn is_broker(&self) -> bool {
        self.number < BROKERS
    }

    /// Picks the next task, based on a node's current view.
    pub(super) fn choose(&mut self, view: Option<&View>) -> Task {
        if self.is_broker() {
            return self.next_broker_task();
        }
        if let (Some(view), Some(voters)) = (view, self.kafka_voters)
            && let Some(command) = kafka::command(view, voters, &mut self.rng)
        {
            return self.write(command);
        }
        match self.rng.between(0, 9) {
            0..=2 => self.create(),
            3..=5 => view
                .and_then(|view| self.update(view))
                .unwrap_or_else(|| self.create()),
            6..=7 => view
                .and_then(|view| self.delete(view))
                .unwrap_or_else(|| self.create()),
            8 => Task::Read,
            _ => Task::ReadOwn,
        }
    }

    /// Picks a broker's next task, usually a heartbeat. Occasionally the broker unregisters and
    /// immediately registers again, which exposes a deposed controller that still accepts
    /// heartbeats for the old registration.
    fn next_broker_task(&mut self) -> Task {
        let broker_id = self.broker();
        if self.registered.is_none() && self.done > 0 {
            return self.register();
        }
        if self.registered.is_some() && self.rng.once_in(UNREGISTER_ONCE_IN) {
            return self.write(Command::UnregisterBroker(UnregisterBroker { broker_id }));
        }
        Task::Heartbeat(broker_id)
    }

    /// Returns the broker ID of a client that acts as a broker.
    pub(super) fn broker(&self) -> BrokerId {
        BrokerId(u32::try_from(self.number).unwrap_or(0) + 1)
    }

    /// Returns a task that registers this client's broker.
    pub(super) fn register(&mut self) -> Task {
        self.write(Command::RegisterBroker(RegisterBroker {
            broker_id: self.broker(),
            cluster_id: None,
            incarnation: None,
            host: Host::parse("localhost").expect("a valid host"),
            port: 9_000,
            rack: None,
            listeners: Vec::new(),
            features: None,
            previous_epoch: None,
            live_from_epoch: None,
            kafka: None,
        }))
    }

    fn create(&mut self) -> Task {
        let name = format!("topic-{}-{}", self.number, self.keys);
        let command = CreateTopic {
            topic_id: TopicId(Uuid::from_u128(self.rng.next_u128() | 2)),
            name: TopicName::parse(&name).expect("a valid name"),
            layout: TopicLayout::Automatic {
                partitions: u32::try_from(self.rng.between(1, 4)).unwrap_or(1),
                replication_factor: u32::try_from(self.rng.between(1, 3)).unwrap_or(1),
            },
            configs: TopicConfigs::default(),
        };
        self.write(Command::CreateTopic(command))
    }

    /// Returns an ISR update for a random partition, as its leader would send it.
    fn update(&mut self, view: &View) -> Option<Task> {
        let image = &view.image;
        let partitions: Vec<_> = image.partitions().collect();
        let partition = *self.rng.pick(&partitions)?;
        let leader = partition.leader?;
        let epoch = image.broker(leader)?.epoch;
        let others = partition
            .replicas
            .iter()
            .filter(|replica| **replica != leader);
        let mut isr = vec![leader];
        isr.extend(others.filter(|_| self.rng.chance(500)));
        let member = |broker_id| IsrMember {
            broker_id,
            broker_epoch: None,
        };
        Some(self.write(Command::UpdatePartition(UpdatePartition {
            topic: TopicRef::Id(partition.topic_id),
            partition_id: partition.partition_id,
            broker_id: leader,
            broker_epoch: epoch,
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            new_isr: isr.into_iter().map(member).collect(),
            recovery: LeaderRecovery::Recovered,
        })))
    }

    /// Returns a task that deletes a random topic.
    fn delete(&mut self, view: &View) -> Option<Task> {
        let topics: Vec<_> = view.image.topics().collect();
        let id = self.rng.pick(&topics)?.id;
        let topic = TopicRef::Id(id);
        Some(self.write(Command::DeleteTopic(DeleteTopic::new(topic))))
    }

    fn write(&mut self, command: Command) -> Task {
        self.keys += 1;
        let key = IdempotencyKey::parse(&format!("client-{}-{}", self.number, self.keys));
        let ack = if self.rng.chance(500) {
            Ack::Applied
        } else {
            Ack::Projected
        };
        Task::Write {
            key: key.expect("a valid key"),
            command: Box::new(command),
            ack,
        }
    }

    /// Builds the envelope for one attempt, with a fresh request ID.
    pub(super) fn envelope(&mut self, key: &IdempotencyKey, command: &Command) -> Envelope {
        let fingerprint = Fingerprint::of(&[key.as_str().as_bytes()]);
        Envelope {
            request_id: RequestId(Uuid::from_u128(self.rng.next_u128())),
            principal: Principal::anonymous(),
            idempotency: Some(Idempotency {
                key: key.clone(),
                fingerprint,
            }),
            log_time: LogTime::default(),
            wall_clock: WallTime(0),
            seed: self.rng.next_u64(),
            is_admin: false,
            state_budget: None,
            evidence: Vec::new(),
            command: command.clone(),
        }
    }

    /// Picks the node for the next request: a random one for reads, otherwise the presumed leader
    /// if there is one.
    pub(super) fn target(&mut self, nodes: usize) -> usize {
        let any = self.rng.below(nodes);
        match self.task {
            Some(Task::Read | Task::ReadOwn) => any,
            _ => self.leader.unwrap_or(any),
        }
    }

    /// Returns the delay before the next task, in microseconds.
    pub(super) fn pause(&mut self) -> u64 {
        if self.is_broker() {
            self.beat
        } else {
            self.rng.between(self.think.0, self.think.1)
        }
    }

    /// Shortens the think time and the heartbeat interval.
    pub(super) fn speed_up(&mut self) {
        self.think = (MS, 60 * MS);
        self.beat = 500 * MS;
    }

    /// Updates the client's state from a response and decides what to do next.
    pub(super) fn react(
        &mut self,
        answer: &Result<ClientResponse, RequestError>,
        is_any_held: bool,
    ) -> Next {
        match answer {
            Err(error) => self.react_to_failure(error),
            Ok(ClientResponse::Committed(write)) => {
                self.registered = match &write.outcome {
                    Ok(Reply::BrokerRegistered(broker)) => Some(broker.epoch),
                    _ => None,
                };
                Next::Done
            }
            // These heartbeats ask to be unfenced, and the response already reflects that, unless
            // the controller knows of a held broker.
            Ok(ClientResponse::Heartbeat(beat))
                if (beat.fenced && !is_any_held)
                    || *self.registered.get_or_insert(beat.epoch) != beat.epoch =>
            {
                Next::Unexpected
            }
            _ => Next::Done,
        }
    }

    fn react_to_failure(&mut self, error: &RequestError) -> Next {
        let position = |node: &NodeId| usize::try_from(node.0).map_or(0, |node| node - 1);
        match error {
            RequestError::NotController { leader } => {
                self.leader = leader.as_ref().map(position);
                Next::RetryFailed
            }
            RequestError::Uninitialized
            | RequestError::LeaderChanged
            | RequestError::NoQuorum
            | RequestError::Overloaded
            | RequestError::NoSpace
            | RequestError::Transferring
            | RequestError::Stopping
            | RequestError::NotApplied { .. }
            | RequestError::Unavailable(_) => {
                self.leader = None;
                Next::RetryFailed
            }
            RequestError::BrokersHeld => Next::RetryFailed,
            RequestError::OutcomeUnknown => {
                self.leader = None;
                Next::RetryUnknown
            }
            // Only an unregistered broker may be rejected. For a registered broker with the current
            // epoch, a rejection is a violation.
            RequestError::Rejected(_) if self.is_broker() && self.registered.is_none() => {
                self.task = Some(self.register());
                Next::RetryFailed
            }
            RequestError::Rejected(_)
            | RequestError::TooLarge { .. }
            | RequestError::StaleTerm { .. }
            | RequestError::StaleMembership { .. }
            | RequestError::MembershipChanging(_)
            | RequestError::NotCaughtUp(_)
            | RequestError::UnknownMember(_)
            | RequestError::Undecided(_)
            | RequestError::Conflict(_)
            | RequestError::Invalid(_) => Next::Unexpected,
        }
    }
}

/// An in-flight request.
#[derive(Clone, Debug)]
pub(super) struct Call {
    pub(super) client: usize,
    /// The node that the request was sent to.
    pub(super) node: usize,
    /// The request ID, if this is a write.
    pub(super) attempt: Option<RequestId>,
    /// The highest index that any client had observed when the request was sent.
    pub(super) observed: LogIndex,
    pub(super) sent_at: u64,
}
