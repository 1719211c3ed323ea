//! Request rejections and their Kafka error codes.

use std::fmt;

use super::wire::{DecodeError, Wire, message};

/// The maximum number of characters of a value that a message quotes. This is longer than any valid
/// name.
const VALUE_LENGTH_MAX: usize = 300;

/// The reason that a request or command was rejected. A rejected command has no effect.
#[derive(Clone, Debug, Eq, thiserror::Error)]
#[error("{}: {message}", code.as_str())]
pub struct Rejection {
    pub code: RejectionCode,
    /// Describes the field, its value and the rule that it violates.
    pub message: String,
    /// The offending field as named in the REST API, or `None` if no single field is at fault.
    pub field: Option<String>,
    /// Exists only in memory, because the stored format is released. It is not hashed or compared.
    pub cause: Option<RejectionCause>,
}

/// A cause that callers act on, and that the error code does not reveal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RejectionCause {
    /// The brokers that the request needs are fenced. This is often temporary, for example just
    /// after the whole cluster has started.
    FencedBrokers,
    /// A job has changed since the revision on which the edit is based.
    StaleJobRevision,
    /// A job cannot be changed in this way in its current state.
    JobState,
    /// The metadata would exceed the state budget.
    StateBudget,
}

/// Defines `RejectionCode` and its string names.
macro_rules! codes {
    ($($(#[$doc:meta])* $variant:ident = $name:literal,)*) => {
        /// An error code. Codes have the same name as the equivalent Kafka error, if there is one.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum RejectionCode {
            $($(#[$doc])* $variant,)*
        }

        impl RejectionCode {
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the code's name, for example `TOPIC_ALREADY_EXISTS`.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Looks up a code by name.
            pub fn from_name(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$variant),)*
                    _ => None,
                }
            }
        }
    };
}

codes! {
    /// A topic with this name or ID already exists.
    TopicAlreadyExists = "TOPIC_ALREADY_EXISTS",
    /// The topic name is invalid or collides with an existing one.
    InvalidTopic = "INVALID_TOPIC",
    /// The number of partitions is out of range.
    InvalidPartitions = "INVALID_PARTITIONS",
    /// The replication factor is out of range or cannot be satisfied.
    InvalidReplicationFactor = "INVALID_REPLICATION_FACTOR",
    /// The requested replica assignment is invalid.
    InvalidReplicaAssignment = "INVALID_REPLICA_ASSIGNMENT",
    /// A config is unknown or has an invalid value.
    InvalidConfig = "INVALID_CONFIG",
    /// The named topic or the partition does not exist.
    UnknownTopicOrPartition = "UNKNOWN_TOPIC_OR_PARTITION",
    /// No topic has this ID.
    UnknownTopicId = "UNKNOWN_TOPIC_ID",
    /// The caller has newer partition state than the controller.
    NotController = "NOT_CONTROLLER",
    /// The caller's leader epoch is older than the partition's.
    FencedLeaderEpoch = "FENCED_LEADER_EPOCH",
    /// The caller's partition epoch is stale.
    InvalidUpdateVersion = "INVALID_UPDATE_VERSION",
    /// The request is malformed or conflicts with the current state.
    InvalidRequest = "INVALID_REQUEST",
    /// A proposed ISR member or leader is fenced, has a stale epoch or is not in sync.
    IneligibleReplica = "INELIGIBLE_REPLICA",
    /// The partition already has the requested leader.
    ElectionNotNeeded = "ELECTION_NOT_NEEDED",
    /// The preferred replica is fenced or not in sync.
    PreferredLeaderNotAvailable = "PREFERRED_LEADER_NOT_AVAILABLE",
    /// No replica can be elected leader.
    EligibleLeadersNotAvailable = "ELIGIBLE_LEADERS_NOT_AVAILABLE",
    /// The broker epoch does not match the current registration.
    StaleBrokerEpoch = "STALE_BROKER_EPOCH",
    /// No broker with this ID is registered.
    BrokerIdNotRegistered = "BROKER_ID_NOT_REGISTERED",
    /// Another instance of this broker is still alive.
    DuplicateBrokerRegistration = "DUPLICATE_BROKER_REGISTRATION",
    /// The broker belongs to a different cluster.
    InconsistentClusterId = "INCONSISTENT_CLUSTER_ID",
    /// The registration has an invalid field.
    InvalidRegistration = "INVALID_REGISTRATION",
    /// The command requires a higher feature level, or the feature level is not supported.
    UnsupportedVersion = "UNSUPPORTED_VERSION",
    /// The feature level or flag cannot be set to the requested value.
    FeatureUpdateFailed = "FEATURE_UPDATE_FAILED",
    /// The idempotency key was already used for a different request.
    IdempotencyKeyReused = "IDEMPOTENCY_KEY_REUSED",
    /// The idempotency record table, or the sender's share of it, is full. This rejection is never
    /// recorded.
    TooManyRequests = "TOO_MANY_REQUESTS",
    /// The partition has no reassignment to cancel.
    NoReassignmentInProgress = "NO_REASSIGNMENT_IN_PROGRESS",
    /// `delete.topic.enable` is false.
    TopicDeletionDisabled = "TOPIC_DELETION_DISABLED",
    /// A topic policy forbids the change, or the topic is one of Kafka's internal ones.
    PolicyViolation = "POLICY_VIOLATION",
}

impl Rejection {
    /// Creates a rejection with the message `FIELD is 'VALUE': RULE`. Long values are truncated and
    /// control characters are escaped, because the message ends up in terminals and logs.
    pub fn new(code: RejectionCode, field: &str, value: impl fmt::Display, rule: &str) -> Self {
        let message = format!("{field} is '{}': {rule}", sanitise(&value.to_string()));
        Self {
            code,
            message,
            field: Some(field.to_owned()),
            cause: None,
        }
    }

    /// Sets the cause.
    #[must_use]
    pub(crate) fn due_to(mut self, cause: impl Into<Option<RejectionCause>>) -> Self {
        self.cause = cause.into();
        self
    }

    pub fn is_due_to(&self, cause: RejectionCause) -> bool {
        self.cause == Some(cause)
    }

    /// Returns the field, value and rule of a message from [`Self::new`]. The rule is empty if the
    /// message was truncated before it.
    pub fn parts(&self) -> Option<(&str, &str, &str)> {
        let field = self.field.as_deref()?;
        let rest = self.message.strip_prefix(field)?.strip_prefix(" is '")?;
        let (value, rule) = rest.split_once("': ").unwrap_or((rest, ""));
        Some((field, value, rule))
    }

    /// Prefixes the field with its location in a larger request, such as `then[2]`.
    #[must_use]
    pub fn within(self, part: &str) -> Self {
        Self {
            message: format!("{part}.{}", self.message),
            field: self.field.map(|field| format!("{part}.{field}")),
            ..self
        }
    }
}

/// Ignores the cause, so that an idempotency record equals its stored form.
impl PartialEq for Rejection {
    fn eq(&self, other: &Self) -> bool {
        self.code == other.code && self.message == other.message && self.field == other.field
    }
}

/// Truncates and escapes a value for use in a message.
fn sanitise(value: &str) -> String {
    let mut text = String::new();
    for character in value.chars().take(VALUE_LENGTH_MAX) {
        if character.is_control() {
            text.extend(character.escape_default());
        } else {
            text.push(character);
        }
    }
    if value.chars().nth(VALUE_LENGTH_MAX).is_some() {
        text.push_str("...");
    }
    text
}

impl Wire for Rejection {
    type Message = message::Rejection;

    fn to_message(&self) -> message::Rejection {
        message::Rejection {
            code: self.code.to_message(),
            message: self.message.clone(),
            field: self.field.clone(),
        }
    }

    /// An idempotency record has no field for the cause, but a retry must get the original
    /// response. So every message with the cause `FencedBrokers` must contain the word "fenced".
    /// Only the writes of jobs depend on the other causes, and they have no idempotency records.
    fn from_message(stored: message::Rejection) -> Result<Self, DecodeError> {
        let code = RejectionCode::from_message(stored.code)?;
        let is_about_replicas = matches!(
            code,
            RejectionCode::InvalidReplicationFactor
                | RejectionCode::InvalidReplicaAssignment
                | RejectionCode::IneligibleReplica
        );
        let is_fenced = is_about_replicas && stored.message.contains("fenced");
        Ok(Self {
            code,
            message: stored.message,
            field: stored.field,
            cause: is_fenced.then_some(RejectionCause::FencedBrokers),
        })
    }
}

impl Wire for RejectionCode {
    type Message = String;

    fn to_message(&self) -> String {
        self.as_str().to_owned()
    }

    fn from_message(name: String) -> Result<Self, DecodeError> {
        Self::from_name(&name)
            .ok_or_else(|| DecodeError::UnknownEntry(format!("rejection code {name:?}")))
    }
}

impl fmt::Display for RejectionCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::RejectionCause::{FencedBrokers, StateBudget};
    use super::*;
    use crate::tests::fixtures::{Cluster, assigned, create, elect};
    use crate::{BrokerId, Command, Election};

    fn stored(rejection: &Rejection) -> Rejection {
        Rejection::from_message(rejection.to_message()).unwrap()
    }

    #[test]
    fn cause_survives_nesting_but_is_neither_stored_nor_compared() {
        let mut cluster = Cluster::with_brokers(1);
        cluster.state_budget = Some(cluster.image.state_bytes());
        let rejection = cluster.reject(create("a", 1, 1)).within("then[0]");
        assert_eq!(rejection.cause, Some(StateBudget));
        assert_eq!(stored(&rejection).cause, None);
        assert_eq!(stored(&rejection), rejection);
    }

    #[test]
    fn rejections_caused_by_fenced_brokers_are_detected() {
        let mut cluster = Cluster::with_brokers(2);
        cluster.expect(assigned("shared", &[&[1, 2]]));
        cluster.expect(assigned("alone", &[&[2]]));
        let designate = |broker| elect("alone", 0, Election::Designated(BrokerId(broker)));
        for other in [create("a", 1, 3), assigned("a", &[&[9]]), designate(1)] {
            let rejection = cluster.reject(other);
            assert_eq!(rejection.cause, None, "{rejection}");
            assert_eq!(stored(&rejection).cause, None, "{rejection}");
        }
        cluster.fence(2);
        let both = Command::UpdatePartition(cluster.isr_proposal("shared", 0, &[1, 2]));
        let mut rejections = vec![cluster.reject(both), cluster.reject(designate(2))];
        cluster.fence(1);
        rejections.push(cluster.reject(create("a", 1, 1)));
        rejections.push(cluster.reject(assigned("a", &[&[1, 2]])));
        for rejection in rejections {
            assert!(rejection.is_due_to(FencedBrokers), "{rejection}");
            assert!(stored(&rejection).is_due_to(FencedBrokers), "{rejection}");
        }
    }
}
