//! Restates a rejection in Kafka's terms. The state machine names fields and resources as the REST
//! API does, and Kafka's clients have never seen those names.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use dmq_metadata::{Rejection, RejectionCode};
use uuid::Uuid;

pub(super) fn message(rejection: &Rejection) -> String {
    let Some((field, value, rule)) = rejection.parts() else {
        return rejection.message.clone();
    };
    let rule = without_paths(rule);
    let subject = match (field, rejection.code) {
        ("configs", _) => format!("config '{value}'"),
        ("name", RejectionCode::InvalidConfig) => without_paths(value),
        // Any other field is the config's own name.
        (_, RejectionCode::InvalidConfig | RejectionCode::TopicDeletionDisabled) => {
            format!("value '{value}' of config {field}")
        }
        // The rule only adds the ID of the topic, in a form that Kafka does not use.
        ("topicName", RejectionCode::TopicAlreadyExists) => {
            return format!("topic '{value}' already exists");
        }
        // These values do not come from the client.
        ("command" | "stateBytes" | "body", _) => return rule,
        (_, code) => subject(field, value, code),
    };
    match rule.strip_prefix("the broker ") {
        Some(predicate) if subject.starts_with("broker ") => format!("{subject} {predicate}"),
        _ => format!("{subject}: {rule}"),
    }
}

fn subject(field: &str, value: &str, code: RejectionCode) -> String {
    let is_number = value.parse::<u64>().is_ok();
    let noun = match (field, code) {
        ("numPartitions" | "count", _) | ("assignments", RejectionCode::InvalidPartitions) => {
            "partition count"
        }
        ("replicationFactor" | "assignments", RejectionCode::InvalidReplicationFactor) => {
            "replication factor"
        }
        ("assignments" | "replicas" | "brokerId", _) if is_number => "broker",
        ("assignments" | "replicas", _) if value.starts_with('[') => "replica list",
        ("assignments", _) => "assignment with",
        ("partitionId", _) => "partition",
        ("iterations", _) => "iteration count",
        ("topicId", _) => return format!("topic ID {}", topic_id(value)),
        ("type", _) => return format!("{} election", value.to_ascii_lowercase()),
        ("topicName", _) => return format!("topic '{value}'"),
        ("entity", _) => return format!("quota entity ({value})"),
        ("key", _) => return format!("quota '{value}'"),
        ("name", _) => return format!("resource name '{value}'"),
        _ => return format!("{} '{value}'", words(field)),
    };
    format!("{noun} {value}")
}

/// Turns a name such as `resourceName` or `listeners.port` into words.
fn words(field: &str) -> String {
    let mut text = String::new();
    for character in field.chars() {
        if character == '.' || character.is_ascii_uppercase() {
            text.push(' ');
        }
        if character != '.' {
            text.push(character.to_ascii_lowercase());
        }
    }
    text
}

/// Kafka prints IDs in Base64.
fn topic_id(value: &str) -> String {
    Uuid::try_parse(value).map_or_else(|_| value.to_owned(), |id| URL_SAFE_NO_PAD.encode(id))
}

fn without_paths(text: &str) -> String {
    text.replace("brokers/default", "the cluster-wide broker defaults")
        .replace("topics/", "topic ")
        .replace("groups/", "group ")
        .replace("brokers/", "broker ")
}
