//! The table of error codes, with the HTTP status and retry semantics of each.

use std::fmt;

use dmq_metadata::RejectionCode;
use http::StatusCode;

/// The properties of an error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Row {
    /// The code as it appears in responses, for example `NOT_CONTROLLER`.
    pub name: &'static str,
    /// HTTP status code.
    pub status: StatusCode,
    /// Whether the request had no effect and may succeed if retried.
    pub retriable: bool,
    /// Whether the request may have been applied despite the error.
    pub outcome_unknown: bool,
    /// A short human-readable summary, which is the same for every occurrence.
    pub title: &'static str,
}

/// The retry semantics of an error code.
#[derive(Clone, Copy)]
enum Retry {
    /// The request had no effect, and retrying will not help.
    Never,
    /// The request had no effect and can be retried.
    Safe,
    /// The request may have been applied.
    Unknown,
}

/// Defines [`Code`] together with its rows, so that every code has one.
macro_rules! table {
    ($($variant:ident $name:literal $status:ident $retry:ident $title:literal;)*) => {
        /// An error code of the REST API.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Code {
            $(#[doc = $title] $variant,)*
        }

        impl Code {
            /// All error codes.
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the properties of this code.
            pub const fn row(self) -> Row {
                match self {
                    $(Self::$variant => Row {
                        name: $name,
                        status: StatusCode::$status,
                        retriable: matches!(Retry::$retry, Retry::Safe),
                        outcome_unknown: matches!(Retry::$retry, Retry::Unknown),
                        title: $title,
                    },)*
                }
            }

            /// Looks up a code by the name used in responses.
            pub fn from_name(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$variant),)*
                    _ => None,
                }
            }
        }
    };
}

table! {
    MalformedRequest "MALFORMED_REQUEST" BAD_REQUEST Never "Request is not valid HTTP";
    MalformedJson "MALFORMED_JSON" BAD_REQUEST Never "Body is not valid JSON";
    UnknownField "UNKNOWN_FIELD" BAD_REQUEST Never "Unknown field";
    DuplicateField "DUPLICATE_FIELD" BAD_REQUEST Never "Duplicate field";
    InvalidType "INVALID_TYPE" BAD_REQUEST Never "Value has the wrong type";
    InvalidParameter "INVALID_PARAMETER" BAD_REQUEST Never "Invalid parameter";
    InvalidHeader "INVALID_HEADER" BAD_REQUEST Never "Invalid header";
    TlsRequired "TLS_REQUIRED" BAD_REQUEST Never "TLS is required on this port";
    Unauthenticated "UNAUTHENTICATED" UNAUTHORIZED Never "Missing or invalid credentials";
    Forbidden "FORBIDDEN" FORBIDDEN Never "Permission denied";
    TooManyWrongTokens "TOO_MANY_WRONG_TOKENS" TOO_MANY_REQUESTS Safe "Too many invalid tokens from this address";
    NotFound "NOT_FOUND" NOT_FOUND Never "Not found";
    MethodNotAllowed "METHOD_NOT_ALLOWED" METHOD_NOT_ALLOWED Never "Method not allowed";
    RequestTimeout "REQUEST_TIMEOUT" REQUEST_TIMEOUT Safe "Timed out reading the request";
    Conflict "CONFLICT" CONFLICT Never "Request conflicts with the current state";
    StaleTerm "STALE_TERM" CONFLICT Never "Expected term does not match";
    StaleMembership "STALE_MEMBERSHIP" CONFLICT Never "Expected membership index does not match";
    MembershipChanging "MEMBERSHIP_CHANGING" CONFLICT Never "Another membership change is in progress";
    NotCaughtUp "NOT_CAUGHT_UP" CONFLICT Never "Member is not caught up";
    UnknownMember "UNKNOWN_MEMBER" NOT_FOUND Never "Member not found";
    Compacted "COMPACTED" GONE Never "Requested index is no longer available";
    PreconditionFailed "PRECONDITION_FAILED" PRECONDITION_FAILED Never "If-Match precondition failed";
    BodyTooLarge "BODY_TOO_LARGE" PAYLOAD_TOO_LARGE Never "Body too large";
    UriTooLong "URI_TOO_LONG" URI_TOO_LONG Never "URI too long";
    UnsupportedMediaType "UNSUPPORTED_MEDIA_TYPE" UNSUPPORTED_MEDIA_TYPE Never "Unsupported content type or encoding";
    HeadersTooLarge "HEADERS_TOO_LARGE" REQUEST_HEADER_FIELDS_TOO_LARGE Never "Headers too large";
    InvalidRequest "INVALID_REQUEST" UNPROCESSABLE_ENTITY Never "Request failed validation";
    Internal "INTERNAL" INTERNAL_SERVER_ERROR Never "Internal server error";

    NotController "NOT_CONTROLLER" SERVICE_UNAVAILABLE Safe "Not the controller";
    NoLeader "NO_LEADER" SERVICE_UNAVAILABLE Safe "No controller is known";
    LeaderChanged "LEADER_CHANGED" SERVICE_UNAVAILABLE Safe "Controller changed; the request was not applied";
    NoQuorum "NO_QUORUM" SERVICE_UNAVAILABLE Safe "A majority of voters is unreachable";
    Uninitialized "UNINITIALIZED" SERVICE_UNAVAILABLE Safe "Quorum is not initialised";
    Stopping "STOPPING" SERVICE_UNAVAILABLE Safe "Node is shutting down";
    NotReady "NOT_READY" SERVICE_UNAVAILABLE Safe "Node has not caught up yet";
    NotLive "NOT_LIVE" SERVICE_UNAVAILABLE Safe "Node failed its liveness check";
    Overloaded "OVERLOADED" SERVICE_UNAVAILABLE Safe "Too many requests in flight";
    NoSpace "NO_SPACE" SERVICE_UNAVAILABLE Safe "No disk space left for the log";
    Unavailable "UNAVAILABLE" SERVICE_UNAVAILABLE Safe "Temporarily unavailable";
    ReadTimeout "READ_TIMEOUT" GATEWAY_TIMEOUT Safe "Timed out waiting for the index to be applied";
    OutcomeUnknown "OUTCOME_UNKNOWN" GATEWAY_TIMEOUT Unknown "Outcome unknown";

    TopicAlreadyExists "TOPIC_ALREADY_EXISTS" CONFLICT Never "Topic already exists";
    InvalidTopic "INVALID_TOPIC" UNPROCESSABLE_ENTITY Never "Invalid topic name";
    InvalidPartitions "INVALID_PARTITIONS" UNPROCESSABLE_ENTITY Never "Invalid number of partitions";
    InvalidReplicationFactor "INVALID_REPLICATION_FACTOR" UNPROCESSABLE_ENTITY Never "Invalid replication factor";
    InvalidReplicaAssignment "INVALID_REPLICA_ASSIGNMENT" UNPROCESSABLE_ENTITY Never "Invalid replica assignment";
    InvalidConfig "INVALID_CONFIG" UNPROCESSABLE_ENTITY Never "Invalid config";
    UnknownTopicOrPartition "UNKNOWN_TOPIC_OR_PARTITION" NOT_FOUND Never "Topic or partition not found";
    UnknownTopicId "UNKNOWN_TOPIC_ID" NOT_FOUND Never "Topic ID not found";
    NewerStateKnown "NEWER_STATE_KNOWN" CONFLICT Never "Request has a newer epoch than the controller";
    FencedLeaderEpoch "FENCED_LEADER_EPOCH" CONFLICT Never "Leader epoch is stale";
    InvalidUpdateVersion "INVALID_UPDATE_VERSION" CONFLICT Never "Partition epoch is stale";
    IneligibleReplica "INELIGIBLE_REPLICA" UNPROCESSABLE_ENTITY Never "Replica is not eligible";
    ElectionNotNeeded "ELECTION_NOT_NEEDED" CONFLICT Never "Election is not needed";
    PreferredLeaderNotAvailable "PREFERRED_LEADER_NOT_AVAILABLE" CONFLICT Safe "Preferred leader is not available";
    EligibleLeadersNotAvailable "ELIGIBLE_LEADERS_NOT_AVAILABLE" CONFLICT Safe "No eligible leader is available";
    StaleBrokerEpoch "STALE_BROKER_EPOCH" CONFLICT Never "Broker epoch is stale";
    BrokerIdNotRegistered "BROKER_ID_NOT_REGISTERED" NOT_FOUND Never "Broker is not registered";
    DuplicateBrokerRegistration "DUPLICATE_BROKER_REGISTRATION" CONFLICT Safe "Broker ID is in use by a live broker";
    InconsistentClusterId "INCONSISTENT_CLUSTER_ID" CONFLICT Never "Cluster ID does not match";
    InvalidRegistration "INVALID_REGISTRATION" UNPROCESSABLE_ENTITY Never "Invalid broker registration";
    UnsupportedVersion "UNSUPPORTED_VERSION" UNPROCESSABLE_ENTITY Never "Unsupported at this feature level";
    FeatureUpdateFailed "FEATURE_UPDATE_FAILED" CONFLICT Never "Feature update failed";
    IdempotencyKeyReused "IDEMPOTENCY_KEY_REUSED" UNPROCESSABLE_ENTITY Never "Idempotency key was used for a different request";
    TooManyRequests "TOO_MANY_REQUESTS" TOO_MANY_REQUESTS Safe "Too many idempotency keys";
    NoReassignmentInProgress "NO_REASSIGNMENT_IN_PROGRESS" CONFLICT Never "No reassignment is in progress";
    PolicyViolation "POLICY_VIOLATION" UNPROCESSABLE_ENTITY Never "A topic policy forbids the change";
    ThrottlingQuotaExceeded "THROTTLING_QUOTA_EXCEEDED" TOO_MANY_REQUESTS Safe "User quota exceeded";
    UnknownRequest "UNKNOWN_REQUEST" NOT_FOUND Never "No idempotency record for this key";
}

impl Code {
    /// Returns the name used in responses.
    pub const fn as_str(self) -> &'static str {
        self.row().name
    }

    /// Returns the HTTP status code.
    pub const fn status(self) -> StatusCode {
        self.row().status
    }

    /// Whether the error is specific to the responding node, so that the request had no effect and
    /// can be retried immediately on another node.
    pub const fn asks_elsewhere(self) -> bool {
        matches!(
            self,
            Self::NotController
                | Self::NoLeader
                | Self::LeaderChanged
                | Self::NoQuorum
                | Self::Uninitialized
                | Self::Stopping
                | Self::NotReady
        )
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl From<RejectionCode> for Code {
    /// Maps rejections to the code of the same name, with two exceptions. The state machine's
    /// `NOT_CONTROLLER` means that the caller's epochs are ahead, which would be hidden if it were
    /// reported as the usual 503. `TOPIC_DELETION_DISABLED` is newer than the released codes.
    fn from(code: RejectionCode) -> Self {
        match code {
            RejectionCode::NotController => Self::NewerStateKnown,
            RejectionCode::TopicDeletionDisabled => Self::Conflict,
            other => Self::from_name(other.as_str()).unwrap_or(Self::InvalidRequest),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_rejection_maps_to_the_code_of_the_same_name() {
        for &rejection in RejectionCode::ALL {
            let code = Code::from(rejection);
            if !matches!(
                rejection,
                RejectionCode::NotController | RejectionCode::TopicDeletionDisabled
            ) {
                assert_eq!(code.as_str(), rejection.as_str());
            }
            assert!(
                code.status().is_client_error(),
                "{rejection} should be a client error"
            );
        }
    }

    #[test]
    fn code_names_are_unique_and_round_trip() {
        for &code in Code::ALL {
            assert_eq!(Code::from_name(code.as_str()), Some(code));
        }
    }

    #[test]
    fn only_transient_errors_are_retriable() {
        // These conflicts clear when a session expires or a broker returns.
        let transient = [
            Code::PreferredLeaderNotAvailable,
            Code::EligibleLeadersNotAvailable,
            Code::DuplicateBrokerRegistration,
        ];
        for &code in Code::ALL {
            let row = code.row();
            assert!(!(row.retriable && row.outcome_unknown), "{code}");
            let is_transient = transient.contains(&code)
                || row.status.is_server_error()
                || matches!(
                    row.status,
                    StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT
                );
            assert!(!row.retriable || is_transient, "{code}");
        }
    }
}
