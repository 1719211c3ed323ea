//! Kafka's errors, and how our rejections map to them.

mod wording;

use dmq_metadata::{Rejection, RejectionCode, Reply};
use kafka_protocol::ResponseError;
use kafka_protocol::protocol::StrBytes;

/// Why a request, or one of its items, failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub error: ResponseError,
    pub message: String,
}

/// The result of one command.
pub type Outcome = Result<Reply, Failure>;

impl Failure {
    pub fn new(error: ResponseError, message: impl Into<String>) -> Self {
        Self {
            error,
            message: message.into(),
        }
    }

    /// Makes the client look for the leader and retry.
    pub fn not_controller() -> Self {
        let message = "this node is not the active controller";
        Self::new(ResponseError::NotController, message)
    }

    /// Reports a reply that does not belong to its command, which is a bug.
    pub fn unexpected_reply() -> Self {
        let message = "the state machine returned an unexpected reply";
        Self::new(ResponseError::UnknownServerError, message)
    }

    /// Returns the value for a response's `error_code`.
    pub fn code(&self) -> i16 {
        self.error.code()
    }

    /// Returns the value for a response's `error_message`.
    pub fn text(&self) -> StrBytes {
        StrBytes::from_string(self.message.clone())
    }
}

impl From<Rejection> for Failure {
    fn from(rejection: Rejection) -> Self {
        Self::new(error_of(rejection.code), wording::message(&rejection))
    }
}

fn error_of(code: RejectionCode) -> ResponseError {
    use {RejectionCode as Ours, ResponseError as Kafka};
    match code {
        Ours::TopicAlreadyExists => Kafka::TopicAlreadyExists,
        Ours::InvalidTopic => Kafka::InvalidTopicException,
        Ours::InvalidPartitions => Kafka::InvalidPartitions,
        Ours::InvalidReplicationFactor => Kafka::InvalidReplicationFactor,
        Ours::InvalidReplicaAssignment => Kafka::InvalidReplicaAssignment,
        Ours::InvalidConfig => Kafka::InvalidConfig,
        Ours::UnknownTopicOrPartition => Kafka::UnknownTopicOrPartition,
        Ours::UnknownTopicId => Kafka::UnknownTopicId,
        Ours::NotController => Kafka::NotController,
        Ours::FencedLeaderEpoch => Kafka::FencedLeaderEpoch,
        Ours::InvalidUpdateVersion => Kafka::InvalidUpdateVersion,
        Ours::InvalidRequest | Ours::IdempotencyKeyReused => Kafka::InvalidRequest,
        Ours::IneligibleReplica => Kafka::IneligibleReplica,
        Ours::ElectionNotNeeded => Kafka::ElectionNotNeeded,
        Ours::PreferredLeaderNotAvailable => Kafka::PreferredLeaderNotAvailable,
        Ours::EligibleLeadersNotAvailable => Kafka::EligibleLeadersNotAvailable,
        Ours::StaleBrokerEpoch => Kafka::StaleBrokerEpoch,
        Ours::BrokerIdNotRegistered => Kafka::BrokerIdNotRegistered,
        Ours::DuplicateBrokerRegistration => Kafka::DuplicateBrokerRegistration,
        Ours::InconsistentClusterId => Kafka::InconsistentClusterId,
        Ours::InvalidRegistration => Kafka::InvalidRegistration,
        Ours::UnsupportedVersion => Kafka::UnsupportedVersion,
        Ours::FeatureUpdateFailed => Kafka::FeatureUpdateFailed,
        Ours::TooManyRequests => Kafka::ThrottlingQuotaExceeded,
        Ours::NoReassignmentInProgress => Kafka::NoReassignmentInProgress,
        Ours::TopicDeletionDisabled => Kafka::TopicDeletionDisabled,
        Ours::PolicyViolation => Kafka::PolicyViolation,
    }
}

/// Splits the outcome of a command with `count` items, such as a batch, into one outcome each. If
/// the whole command failed, so did every item.
pub(crate) fn item_outcomes(outcome: Outcome, count: usize) -> Vec<Outcome> {
    match outcome {
        Ok(Reply::BatchDone(done)) if done.outcomes.len() == count => {
            let outcomes = done.outcomes.into_iter();
            outcomes.map(|item| item.map_err(Failure::from)).collect()
        }
        Ok(_) => vec![Err(Failure::unexpected_reply()); count],
        Err(failure) => vec![Err(failure); count],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejection_maps_to_the_kafka_error_of_the_same_name() {
        let renamed = [
            RejectionCode::InvalidTopic,
            RejectionCode::IdempotencyKeyReused,
            RejectionCode::TooManyRequests,
        ];
        for code in RejectionCode::ALL {
            let is_same = format!("{code:?}") == format!("{:?}", error_of(*code));
            assert_eq!(is_same, !renamed.contains(code), "{code}");
        }
    }
}
