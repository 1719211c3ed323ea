//! Compares a response with the state machine's outcome, or with the state that was read.

use std::collections::HashMap;
use std::sync::Arc;

use dmq_api::status::Code;
use dmq_metadata::{Image, Outcome as Decided, Reply};
use serde_json::Value;
use uuid::Uuid;

use super::expected_responses;
use crate::operation::{Call, Operation, Outcome};

/// The index at which each topic was created, by topic ID.
pub(super) type Created = HashMap<Uuid, u64>;

/// Describes how a response differs from the state machine's outcome, if it does.
pub(super) fn difference(
    operation: &Operation,
    term: u64,
    decided: &Decided,
    created: &Created,
) -> Option<String> {
    let same_term = |named: u64| named == term;
    match (&operation.outcome, decided) {
        (Outcome::Done { term, body, .. }, Ok(reply)) if same_term(*term) => {
            difference_in_body(&operation.call, body, reply, created)
        }
        (
            Outcome::Rejected {
                code,
                detail,
                at: Some((_, term)),
            },
            Err(rejection),
        ) if same_term(*term) => {
            let expected = (
                Code::from(rejection.code).as_str(),
                rejection.message.as_str(),
            );
            ((&**code, &**detail) != expected).then(|| format!("should be {expected:?}"))
        }
        _ => Some(format!("should be {decided:?} in term {term}")),
    }
}

fn difference_in_body(call: &Call, body: &str, reply: &Reply, created: &Created) -> Option<String> {
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    if let (Call::CreateTopic(topic, _), Reply::TopicCreated(new)) = (call, reply) {
        // The body is rendered slightly later. If the topic has been deleted by then, the body has
        // no index.
        let shown_index = body["createdIndex"].as_u64();
        let created_then = created.get(&new.topic_id.0).copied();
        let right = body["topicId"] == new.topic_id.0.to_string()
            && body["topicName"] == **topic
            && (shown_index.is_none() || shown_index == created_then);
        return (!right).then(|| format!("should be {reply:?}, created at {created_then:?}"));
    }
    let expected = expected_responses::reply(reply);
    (body != expected).then(|| format!("should be {expected}"))
}

/// Returns the expected body of a read, or the expected error code if the resource does not exist.
pub(super) fn view(image: &Image, call: &Call) -> Result<Value, Arc<str>> {
    let json = |value: serde_json::Result<Value>| Ok(value.unwrap_or_default());
    match call {
        Call::GetTopic(topic, _) => match expected_responses::topic(image, topic) {
            Some(topic) => json(serde_json::to_value(topic)),
            None => Err("UNKNOWN_TOPIC_OR_PARTITION".into()),
        },
        Call::ListTopics(prefix, _) => json(serde_json::to_value(expected_responses::list(
            image, prefix,
        ))),
        Call::GetBroker(id, _) => match image.broker(dmq_metadata::BrokerId(*id)) {
            Some(broker) => json(serde_json::to_value(expected_responses::broker(broker))),
            None => Err("BROKER_ID_NOT_REGISTERED".into()),
        },
        _ => Err("".into()),
    }
}
