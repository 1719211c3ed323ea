//! Models a topic as clients see it. The rules are implemented independently here, so that bugs in
//! the state machine itself are also detected.

use std::collections::BTreeSet;

use dmq_api::rest::topics::{PartitionResponse, TopicResponse};

use crate::operation::REPLICAS;
use crate::wgl::Model;

/// The model of one topic name.
pub(super) struct Topics;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Topic {
    /// Identifies the request that created the topic.
    pub(super) mark: u64,
    pub(super) partition: Partition,
}

/// The topic's only partition.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Partition {
    leader: u32,
    leader_epoch: u32,
    epoch: u32,
    isr: BTreeSet<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Call {
    Create {
        mark: u64,
    },
    Delete,
    Update {
        leader: u32,
        leader_epoch: u32,
        epoch: u32,
        isr: BTreeSet<u32>,
    },
    Elect {
        broker: u32,
    },
    Read,
    /// Checks whether a list includes the name.
    Exists,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Response {
    /// The topic was created or deleted.
    Done,
    /// The partition after an update or election.
    Partition(Partition),
    /// The result of a read.
    Topic(Topic),
    /// Whether a list included the name.
    Exists(bool),
    /// The request was rejected with this error code.
    Rejected(String),
}

impl Model for Topics {
    type State = Option<Topic>;
    type Call = Call;
    type Response = Response;

    fn initial(&self) -> Option<Topic> {
        None
    }

    fn step(
        &self,
        state: &Option<Topic>,
        call: &Call,
        response: Option<&Response>,
    ) -> Option<Option<Topic>> {
        let (next, right) = done(state.as_ref(), call);
        response
            .is_none_or(|response| *response == right)
            .then_some(next)
    }

    fn changes_nothing(&self, call: &Call, response: &Response) -> bool {
        matches!(call, Call::Read | Call::Exists) || matches!(response, Response::Rejected(_))
    }
}

/// Applies a call and returns the new state and the expected response.
fn done(state: Option<&Topic>, call: &Call) -> (Option<Topic>, Response) {
    let rejected = |code: &str| (state.cloned(), Response::Rejected(code.to_owned()));
    let changed = |topic: &Topic, partition: Partition| {
        let response = Response::Partition(partition.clone());
        (
            Some(Topic {
                mark: topic.mark,
                partition,
            }),
            response,
        )
    };
    match (state, call) {
        (_, Call::Exists) => (state.cloned(), Response::Exists(state.is_some())),
        (None, Call::Create { mark }) => (
            Some(Topic {
                mark: *mark,
                partition: Partition::new(),
            }),
            Response::Done,
        ),
        (Some(_), Call::Create { .. }) => rejected("TOPIC_ALREADY_EXISTS"),
        (None, _) => rejected("UNKNOWN_TOPIC_OR_PARTITION"),
        (Some(_), Call::Delete) => (None, Response::Done),
        (Some(topic), Call::Read) => (state.cloned(), Response::Topic(topic.clone())),
        (Some(topic), Call::Elect { broker }) => match topic.partition.led_by(*broker) {
            Ok(partition) => changed(topic, partition),
            Err(code) => rejected(code),
        },
        (
            Some(topic),
            Call::Update {
                leader,
                leader_epoch,
                epoch,
                isr,
            },
        ) => {
            match topic
                .partition
                .with_isr(*leader, *leader_epoch, *epoch, isr)
            {
                Ok(partition) => changed(topic, partition),
                Err(code) => rejected(code),
            }
        }
    }
}

impl Partition {
    fn new() -> Self {
        Self {
            leader: REPLICAS[0],
            leader_epoch: 0,
            epoch: 0,
            isr: REPLICAS.into(),
        }
    }

    fn led_by(&self, broker: u32) -> Result<Self, &'static str> {
        if self.leader == broker {
            return Err("ELECTION_NOT_NEEDED");
        }
        if !self.isr.contains(&broker) {
            return Err("INELIGIBLE_REPLICA");
        }
        Ok(Self {
            leader: broker,
            leader_epoch: self.leader_epoch + 1,
            epoch: self.epoch + 1,
            isr: self.isr.clone(),
        })
    }

    fn with_isr(
        &self,
        leader: u32,
        leader_epoch: u32,
        epoch: u32,
        isr: &BTreeSet<u32>,
    ) -> Result<Self, &'static str> {
        if epoch > self.epoch || leader_epoch > self.leader_epoch {
            return Err("NEWER_STATE_KNOWN");
        }
        if leader_epoch < self.leader_epoch {
            return Err("FENCED_LEADER_EPOCH");
        }
        if leader != self.leader {
            return Err("INVALID_REQUEST");
        }
        if epoch < self.epoch {
            return Err("INVALID_UPDATE_VERSION");
        }
        if !isr.contains(&self.leader) {
            return Err("INVALID_REQUEST");
        }
        let grows = u32::from(*isr != self.isr);
        Ok(Self {
            epoch: self.epoch + grows,
            isr: isr.clone(),
            ..self.clone()
        })
    }

    /// Converts a REST response. Returns `None` if the partition has no leader.
    pub(super) fn of(shown: PartitionResponse) -> Option<Self> {
        Some(Self {
            leader: shown.leader_id?,
            leader_epoch: shown.leader_epoch,
            epoch: shown.partition_epoch,
            isr: shown.isr.into_iter().collect(),
        })
    }
}

impl Topic {
    /// Converts a REST response. Returns `None` unless the topic has a mark and exactly one
    /// partition.
    pub(super) fn of(shown: TopicResponse) -> Option<Self> {
        let mark = shown.configs.get("retention.ms")?.parse().ok()?;
        let [partition] = <[_; 1]>::try_from(shown.partitions).ok()?;
        let partition = Partition::of(partition)?;
        Some(Self { mark, partition })
    }
}
