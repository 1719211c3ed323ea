//! A correct, in-process metadata service. It responds like a quorum and keeps a log, so its
//! histories are valid by construction.

use std::sync::Arc;

use dmq_checkers::operation::{Call, Moment, Operation, Outcome, REPLICAS};
use dmq_checkers::{CommittedLog, expected_responses};
use dmq_metadata::fixtures;
use dmq_metadata::{
    BrokerEpoch, BrokerId, BrokerSession, ClusterId, Command, Envelope, FeatureLevel, Fingerprint,
    Idempotency, IdempotencyKey, Image, LogIndex, LogTime, Principal, Reply, TopicCreated, TopicId,
};
use dmq_raft::{Entry, EntryKind, Term};
use serde_json::{Value, to_string};
use uuid::Uuid;

/// Serialises a response to JSON.
macro_rules! text {
    ($shape:expr) => {
        to_string($shape).unwrap()
    };
}

/// The service's log and all of its past states.
pub(crate) struct Service {
    /// The state at each log index.
    pub(crate) images: Vec<Image>,
    pub(crate) entries: Vec<Entry>,
    /// The log time of the next entry.
    pub(crate) log_time: LogTime,
    term: u64,
}

impl Service {
    /// Creates a service with all brokers registered and unfenced, and adds the registrations to
    /// `history`.
    pub(crate) fn new(history: &mut Vec<Operation>) -> Self {
        let mut service = Self {
            images: vec![Image::new(cluster())],
            entries: Vec::new(),
            log_time: LogTime(0),
            term: 1,
        };
        service.elect();
        service
            .apply(&controller(Command::SetFeatureLevel(FeatureLevel::MAX)))
            .unwrap();
        for (nth, id) in (0..).zip(REPLICAS) {
            let call = Call::RegisterBroker(id, u64::from(id));
            let key: Arc<str> = format!("broker-{id}").into();
            let outcome = service.write(&call, Some(&key));
            let epoch = BrokerEpoch(service.last());
            let session = BrokerSession {
                broker_id: BrokerId(id),
                epoch,
            };
            history.push(operation(
                u32::MAX,
                call,
                Some(&key),
                2 * nth,
                2 * nth + 1,
                outcome,
            ));
            service
                .apply(&controller(Command::UnfenceBroker(session)))
                .unwrap();
        }
        service
    }

    /// Returns the index of the last entry.
    pub(crate) fn last(&self) -> u64 {
        self.entries.len() as u64
    }

    /// Returns the current state.
    pub(crate) fn image(&self) -> &Image {
        self.images.last().unwrap()
    }

    /// Starts a new term with a no-op entry.
    pub(crate) fn elect(&mut self) {
        self.term += 1;
        let index = self.append(EntryKind::Noop, Vec::new().into());
        let mut image = self.image().clone();
        dmq_metadata::advance(&mut image, index).unwrap();
        self.images.push(image);
    }

    /// Executes a write and returns its outcome.
    pub(crate) fn write(&mut self, call: &Call, key: Option<&Arc<str>>) -> Outcome {
        let envelope = self.envelope(call, key);
        let outcome = self.apply(&envelope);
        let (index, term) = (self.last(), self.term);
        match outcome {
            Ok(reply) => Outcome::Done {
                index,
                term,
                body: self.body(&reply).into(),
            },
            Err(rejection) => Outcome::Rejected {
                code: dmq_api::status::Code::from(rejection.code).as_str().into(),
                detail: rejection.message.into(),
                at: Some((index, term)),
            },
        }
    }

    /// Executes a read against the state at `index`.
    pub(crate) fn read(&self, call: &Call, index: u64) -> Outcome {
        let image = &self.images[usize::try_from(index).unwrap()];
        let term = index
            .checked_sub(1)
            .map_or(0, |at| self.entries[usize::try_from(at).unwrap()].term.0);
        let (code, body) = match call {
            Call::GetTopic(topic, _) => (
                "UNKNOWN_TOPIC_OR_PARTITION",
                expected_responses::topic(image, topic).map(|topic| text!(&topic)),
            ),
            Call::ListTopics(prefix, _) => {
                ("", Some(text!(&expected_responses::list(image, prefix))))
            }
            Call::GetBroker(id, _) => {
                let broker = image.broker(BrokerId(*id));
                (
                    "BROKER_ID_NOT_REGISTERED",
                    broker.map(|row| text!(&expected_responses::broker(row))),
                )
            }
            _ => panic!("{call:?} is not a read"),
        };
        match body {
            Some(body) => Outcome::Done {
                index,
                term,
                body: body.into(),
            },
            None => Outcome::Rejected {
                code: code.into(),
                detail: "".into(),
                at: Some((index, term)),
            },
        }
    }

    /// Returns the log that the members would have on disk.
    pub(crate) fn log(&self) -> CommittedLog {
        let mut log = CommittedLog::default();
        self.entries.iter().for_each(|entry| log.push(entry));
        log
    }

    fn body(&self, reply: &Reply) -> String {
        match reply {
            Reply::TopicCreated(TopicCreated { topic_id, name, .. }) => {
                let shown = expected_responses::topic(self.image(), name.as_str());
                // If the topic has since been deleted, a retried create returns only its name and
                // original ID.
                let shown = shown.filter(|topic| topic.topic_id == topic_id.0);
                shown.map_or_else(
                    || format!(r#"{{"topicName":"{name}","topicId":"{}"}}"#, topic_id.0),
                    |topic| text!(&topic),
                )
            }
            other => match expected_responses::reply(other) {
                Value::Null => String::new(),
                body => body.to_string(),
            },
        }
    }

    fn apply(&mut self, envelope: &Envelope) -> dmq_metadata::Outcome {
        let index = self.append(EntryKind::Command, envelope.encode());
        let mut image = self.image().clone();
        let applied = dmq_metadata::apply(&mut image, index, envelope).unwrap();
        self.images.push(image);
        applied.outcome
    }

    fn append(&mut self, kind: EntryKind, payload: bytes::Bytes) -> LogIndex {
        let index = LogIndex(self.last() + 1);
        self.entries.push(Entry {
            index,
            term: Term(self.term),
            kind,
            payload,
        });
        index
    }

    fn envelope(&self, call: &Call, key: Option<&Arc<str>>) -> Envelope {
        let new_topic = TopicId(Uuid::from_u128(u128::from(self.last()) + 1_000));
        let fingerprint = Fingerprint::of(&[format!("{call:?}").as_bytes()]);
        let idempotency = key.map(|key| Idempotency {
            key: IdempotencyKey::parse(key).unwrap(),
            fingerprint,
        });
        Envelope {
            principal: Principal::anonymous(),
            idempotency,
            log_time: self.log_time,
            ..controller(call.command(new_topic).expect("a write"))
        }
    }
}

/// Returns the cluster ID used by all test histories.
pub(crate) fn cluster() -> ClusterId {
    ClusterId::parse("dmq").unwrap()
}

/// Builds an operation that was sent to node 1.
pub(crate) fn operation(
    client: u32,
    call: Call,
    key: Option<&Arc<str>>,
    invoked: u64,
    returned: u64,
    outcome: Outcome,
) -> Operation {
    let unknown = outcome == Outcome::Unknown;
    Operation {
        client,
        node: 1,
        call,
        key: key.cloned(),
        invoked: Moment(invoked),
        returned: (!unknown).then_some(Moment(returned)),
        outcome,
    }
}

fn controller(command: Command) -> Envelope {
    Envelope {
        principal: Principal::controller(),
        ..fixtures::envelope(command)
    }
}
