//! Converts the clients' attempts into operations, grouped by object.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use dmq_api::rest::brokers::BrokerResponse;
use dmq_api::rest::topics::TopicList;
use serde_json::Value;

use super::{broker, topic};
use crate::operation::{Call, Freshness, Operation, Outcome, PAGE};
use crate::wgl::Event;

pub(super) type TopicEvent = Event<topic::Call, topic::Response>;
pub(super) type BrokerEvent = Event<broker::Call, broker::Response>;

/// All operations of a history, grouped by object.
#[derive(Debug, Default)]
pub(super) struct Objects {
    pub(super) topics: BTreeMap<Arc<str>, Vec<TopicEvent>>,
    pub(super) brokers: BTreeMap<u32, Vec<BrokerEvent>>,
    /// Responses that could not be parsed, and conflicting responses for the same key.
    pub(super) violations: Vec<String>,
}

/// All attempts that share an idempotency key, merged into one operation.
struct MergedOperation<'a> {
    call: &'a Call,
    invoked: u64,
    /// When the first response arrived, and the attempt that received it.
    completed: Option<(u64, &'a Operation)>,
    /// Whether an attempt got no response. It may have taken effect, or may still do so.
    unknown: bool,
}

impl Objects {
    pub(super) fn of(history: &[Operation]) -> Self {
        let mut objects = Self::default();
        for merged in objects.operations(history) {
            objects.add(&merged);
        }
        objects.add_lists(history);
        objects.leave_out_unseen_racks();
        objects
    }

    /// Merges attempts that share a key. Skips attempts that were rejected before reaching the log
    /// or that do not address a single object.
    fn operations<'a>(&mut self, history: &'a [Operation]) -> Vec<MergedOperation<'a>> {
        let mut operations: Vec<MergedOperation<'a>> = Vec::new();
        let mut by_key: HashMap<&str, usize> = HashMap::new();
        for attempt in history.iter().filter(|attempt| concerns_an_object(attempt)) {
            let merged = MergedOperation {
                call: &attempt.call,
                invoked: attempt.invoked.0,
                completed: attempt
                    .returned
                    .filter(|_| attempt.is_decided())
                    .map(|at| (at.0, attempt)),
                unknown: attempt.is_unknown(),
            };
            let known = attempt
                .key
                .as_deref()
                .and_then(|key| by_key.get(key).copied());
            if let Some(at) = known {
                self.join(&mut operations[at], &merged);
                continue;
            }
            if let Some(key) = attempt.key.as_deref() {
                by_key.insert(key, operations.len());
            }
            operations.push(merged);
        }
        operations
    }

    fn join<'a>(&mut self, merged: &mut MergedOperation<'a>, other: &MergedOperation<'a>) {
        merged.invoked = merged.invoked.min(other.invoked);
        merged.unknown |= other.unknown;
        merged.completed = match (merged.completed, other.completed) {
            (Some(one), Some(two)) => {
                if !is_same_response(one.1, two.1) {
                    self.violations.push(format!(
                        "conflicting responses for one key:\n  {}\n  {}",
                        one.1, two.1
                    ));
                }
                Some(if one.0 <= two.0 { one } else { two })
            }
            (one, two) => one.or(two),
        };
    }

    fn add(&mut self, merged: &MergedOperation<'_>) {
        if merged.completed.is_none() && (!merged.unknown || !merged.call.is_write()) {
            return;
        }
        let returned = merged.completed.map_or(u64::MAX, |(at, _)| at);
        let response = merged.completed.map(|(_, attempt)| attempt);
        if let Call::RegisterBroker(id, _) | Call::UnregisterBroker(id) | Call::GetBroker(id, _) =
            merged.call
        {
            let event = BrokerEvent {
                call: broker_call(merged.call),
                response: response.and_then(|attempt| self.read(attempt, broker_response)),
                invoked: merged.invoked,
                returned,
            };
            self.brokers.entry(*id).or_default().push(event);
        } else if let Some((name, call)) = topic_call(merged.call) {
            let response = response.and_then(|attempt| self.read(attempt, topic_response));
            let event = TopicEvent {
                call,
                response,
                invoked: merged.invoked,
                returned,
            };
            self.topics.entry(Arc::clone(name)).or_default().push(event);
        }
    }

    fn read<A>(&mut self, attempt: &Operation, reader: fn(&Operation) -> Option<A>) -> Option<A> {
        let response = reader(attempt);
        if response.is_none() {
            self.violations
                .push(format!("failed to parse response: {attempt}"));
        }
        response
    }

    /// Treats each linearizable list as an existence check for every name that matches its prefix.
    /// Lists outside the period in which a name was in use are skipped.
    fn add_lists(&mut self, history: &[Operation]) {
        let spans: Vec<(Arc<str>, u64, u64)> = self
            .topics
            .iter()
            .map(|(name, events)| {
                let known = |event: &&TopicEvent| event.response.is_some();
                let last = events
                    .iter()
                    .filter(known)
                    .map(|event| event.returned)
                    .max();
                let first = events.iter().map(|event| event.invoked).min();
                (
                    Arc::clone(name),
                    first.unwrap_or(0),
                    last.unwrap_or(u64::MAX),
                )
            })
            .collect();
        // Clients reuse a few prefixes, so cache the matching names.
        let mut with_prefix: HashMap<&str, Vec<usize>> = HashMap::new();
        for list in history {
            let Some((prefix, shown, returned)) = shown_by(list) else {
                continue;
            };
            let names = with_prefix.entry(prefix).or_insert_with(|| {
                let fits = |at: &usize| spans[*at].0.starts_with(prefix);
                (0..spans.len()).filter(fits).collect()
            });
            for (name, first, last) in names.iter().map(|at| &spans[*at]) {
                if *first > returned || list.invoked.0 > *last {
                    continue;
                }
                let event = TopicEvent {
                    call: topic::Call::Exists,
                    response: Some(topic::Response::Exists(shown.contains(&**name))),
                    invoked: list.invoked.0,
                    returned,
                };
                self.topics.entry(Arc::clone(name)).or_default().push(event);
            }
        }
    }

    /// Drops registrations with an unknown outcome whose rack was never observed, because no
    /// response depends on them.
    fn leave_out_unseen_racks(&mut self) {
        for events in self.brokers.values_mut() {
            let seen: HashSet<u64> = events
                .iter()
                .filter_map(|event| match event.response {
                    Some(broker::Response::Mark(mark)) => mark,
                    _ => None,
                })
                .collect();
            events.retain(|event| match event.call {
                broker::Call::Register { mark } => event.response.is_some() || seen.contains(&mark),
                broker::Call::Unregister | broker::Call::Read => true,
            });
        }
    }
}

/// Whether an attempt is an operation on a single object. Local reads may be stale and are left to
/// the witness check. Lists are handled by `add_lists`.
fn concerns_an_object(attempt: &Operation) -> bool {
    let local = matches!(attempt.call.freshness(), Some(Freshness::Local(..)));
    let list = matches!(attempt.call, Call::ListTopics(..));
    let elsewhere = match &attempt.outcome {
        // Unlike other outcomes, this one leaves no idempotency record, so a retry with the same
        // key may still be executed.
        Outcome::Rejected { code, at, .. } => at.is_none() || &**code == "TOO_MANY_REQUESTS",
        Outcome::Done { .. } | Outcome::Unknown | Outcome::Broken { .. } => false,
    };
    !local && !list && !elsewhere
}

/// Whether two attempts got the same response. A create response shows the topic's later state, so
/// only its ID is compared.
fn is_same_response(one: &Operation, two: &Operation) -> bool {
    match (&one.outcome, &two.outcome) {
        (Outcome::Done { body: one_body, .. }, Outcome::Done { body: two_body, .. }) => {
            let id = |body: &str| {
                let body: Value = serde_json::from_str(body).unwrap_or_default();
                body["topicId"].clone()
            };
            match one.call {
                Call::CreateTopic(..) => id(one_body) == id(two_body),
                _ => one_body == two_body,
            }
        }
        (Outcome::Rejected { code: one, .. }, Outcome::Rejected { code: two, .. }) => one == two,
        _ => false,
    }
}

/// Returns the prefix, topic names and response time of a linearizable list that fits on one page.
fn shown_by(list: &Operation) -> Option<(&str, HashSet<String>, u64)> {
    let Call::ListTopics(prefix, Freshness::Linearizable) = &list.call else {
        return None;
    };
    let Outcome::Done { body, .. } = &list.outcome else {
        return None;
    };
    let TopicList { topics, .. } = serde_json::from_str(body).ok()?;
    if topics.len() >= PAGE as usize {
        return None;
    }
    let names = topics.into_iter().map(|topic| topic.topic_name);
    Some((prefix, names.collect(), list.returned?.0))
}

fn topic_call(call: &Call) -> Option<(&Arc<str>, topic::Call)> {
    Some(match call {
        Call::CreateTopic(topic, mark) => (topic, topic::Call::Create { mark: *mark }),
        Call::DeleteTopic(topic) => (topic, topic::Call::Delete),
        Call::UpdatePartition {
            topic,
            leader,
            leader_epoch,
            partition_epoch,
            isr,
            ..
        } => (
            topic,
            topic::Call::Update {
                leader: *leader,
                leader_epoch: *leader_epoch,
                epoch: *partition_epoch,
                isr: isr.iter().copied().collect(),
            },
        ),
        Call::ElectLeader(topic, broker) => (topic, topic::Call::Elect { broker: *broker }),
        Call::GetTopic(topic, _) => (topic, topic::Call::Read),
        _ => return None,
    })
}

fn topic_response(attempt: &Operation) -> Option<topic::Response> {
    match &attempt.outcome {
        Outcome::Rejected { code, .. } => Some(topic::Response::Rejected(code.to_string())),
        Outcome::Done { body, .. } => match attempt.call {
            Call::CreateTopic(..) | Call::DeleteTopic(..) => Some(topic::Response::Done),
            Call::GetTopic(..) => {
                let shown = serde_json::from_str(body).ok()?;
                topic::Topic::of(shown).map(topic::Response::Topic)
            }
            _ => {
                let shown = serde_json::from_str(body).ok()?;
                topic::Partition::of(shown).map(topic::Response::Partition)
            }
        },
        Outcome::Unknown | Outcome::Broken { .. } => None,
    }
}

fn broker_call(call: &Call) -> broker::Call {
    match call {
        Call::RegisterBroker(_, mark) => broker::Call::Register { mark: *mark },
        Call::UnregisterBroker(_) => broker::Call::Unregister,
        _ => broker::Call::Read,
    }
}

fn broker_response(attempt: &Operation) -> Option<broker::Response> {
    match &attempt.outcome {
        Outcome::Rejected { code, .. } if &**code == "BROKER_ID_NOT_REGISTERED" => {
            Some(broker::Response::Mark(None))
        }
        Outcome::Rejected { .. } => Some(broker::Response::Rejected),
        Outcome::Done { .. } if matches!(attempt.call, Call::UnregisterBroker(_)) => {
            Some(broker::Response::Unregistered)
        }
        Outcome::Done { body, .. } => {
            let broker: BrokerResponse = serde_json::from_str(body).ok()?;
            Some(broker::Response::Mark(broker.rack?.parse().ok()))
        }
        Outcome::Unknown | Outcome::Broken { .. } => None,
    }
}
