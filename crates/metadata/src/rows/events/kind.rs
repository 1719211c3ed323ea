//! The kinds of events, with their names and wording.

use std::fmt;

use crate::rows::wire::{DecodeError, Wire};

/// Defines `EventKind`. A row has the form `Variant = "NAME", "verb" "noun";`. The kinds without a
/// verb and a noun have no audit line.
macro_rules! kinds {
    ($($(#[$doc:meta])* $variant:ident = $name:literal $(, $verb:literal $noun:literal)?;)*) => {
        /// What has happened. The order breaks ties when events are dropped, so it must not change.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum EventKind {
            $($(#[$doc])* $variant,)*
        }

        impl EventKind {
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the name in the API and the database, for example `TOPIC_DELETED`.
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Returns the verb and the noun of its audit line, which are released.
            pub(crate) fn wording(self) -> Option<(&'static str, &'static str)> {
                match self {
                    $($(Self::$variant => Some(($verb, $noun)),)?)*
                    _ => None,
                }
            }
        }
    };
}

kinds! {
    TopicCreated = "TOPIC_CREATED", "created" "topic";
    PartitionsAdded = "PARTITIONS_ADDED", "added partitions to" "topic";
    TopicDeleted = "TOPIC_DELETED", "deleted" "topic";
    GroupDeleted = "GROUP_DELETED", "deleted" "consumer group";
    ConfigChanged = "CONFIG_CHANGED", "changed" "config";
    /// The controller has changed or restored a config for a move.
    ConfigOverridden = "CONFIG_OVERRIDDEN", "changed" "config";
    SecretChanged = "SECRET_CHANGED", "changed" "sensitive config";
    /// A client has changed a replication throttle, as reassignment tools do all the time.
    ThrottleChanged = "THROTTLE_CHANGED", "changed" "config";
    /// A new broker instance has registered.
    BrokerRegistered = "BROKER_REGISTERED", "registered" "broker";
    /// A running broker has changed its addresses, rack, features or directories.
    BrokerUpdated = "BROKER_UPDATED", "updated the registration of" "broker";
    BrokerShuttingDown = "BROKER_SHUTTING_DOWN", "started the controlled shutdown of" "broker";
    BrokerFenced = "BROKER_FENCED", "fenced" "broker";
    BrokerUnfenced = "BROKER_UNFENCED", "unfenced" "broker";
    BrokerUnregistered = "BROKER_UNREGISTERED", "unregistered" "broker";
    BrokerCordoned = "BROKER_CORDONED", "cordoned" "broker";
    BrokerDemoted = "BROKER_DEMOTED", "demoted" "broker";
    BrokerUncordoned = "BROKER_UNCORDONED", "uncordoned" "broker";
    /// A broker looks sick, whether or not it is then quarantined.
    BrokerSuspected = "BROKER_SUSPECTED";
    BrokerQuarantined = "BROKER_QUARANTINED", "quarantined" "broker";
    BrokerOnProbation = "BROKER_ON_PROBATION", "started the probation of" "broker";
    BrokerReleased = "BROKER_RELEASED", "released" "broker";
    /// A broker gets no metadata, because it has seen records that the quorum lacks.
    BrokerHeld = "BROKER_HELD", "held" "broker";
    DirectoryFailed = "DIRECTORY_FAILED", "lost a log directory of" "broker";
    ReassignmentStarted = "REASSIGNMENT_STARTED", "started the reassignment of" "partition";
    ReassignmentCancelled = "REASSIGNMENT_CANCELLED", "cancelled the reassignment of" "partition";
    ReassignmentCompleted = "REASSIGNMENT_COMPLETED", "completed the reassignment of" "partition";
    ReplicasAdopted = "REPLICAS_ADOPTED", "adopted the brokers' replicas of" "partition";
    /// An administrator or the balancer has elected an in-sync replica.
    LeaderElected = "LEADER_ELECTED", "elected the leader of" "partition";
    /// A replica that may be missing committed records has become leader.
    UncleanElection = "UNCLEAN_ELECTION",
        "unclean leader election may have lost acknowledged records of" "partition";
    KafkaEnabled = "KAFKA_ENABLED", "enabled Kafka with" "node ID base";
    KafkaVotersSet = "KAFKA_VOTERS_SET", "advertised" "Kafka voter";
    KafkaFeatureSet = "KAFKA_FEATURE_SET", "set" "Kafka feature";
    /// An administrator has accepted the loss of records that Kafka brokers may have read.
    KafkaRecoveryConfirmed = "KAFKA_RECOVERY_CONFIRMED", "confirmed the loss of" "Kafka offset range";
    LogComparisonSet = "LOG_COMPARISON_SET", "turned" "the comparison of logs in unclean elections";
    AclDeleted = "ACL_DELETED", "deleted" "ACL";
    AclCreated = "ACL_CREATED", "created" "ACL";
    CredentialDeleted = "CREDENTIAL_DELETED", "deleted" "credential";
    CredentialSet = "CREDENTIAL_SET", "set" "credential";
    QuotaRemoved = "QUOTA_REMOVED", "removed" "client quota";
    QuotaSet = "QUOTA_SET", "set" "client quota";
    JobSubmitted = "JOB_SUBMITTED", "set" "move job";
    /// A job was paused, resumed or asked to cancel, or has got another throttle or other limits.
    JobChanged = "JOB_CHANGED", "set" "move job";
    /// A job has completed, or its cancellation has.
    JobFinished = "JOB_FINISHED", "set" "move job";
    JobFailed = "JOB_FAILED", "set" "move job";
    FlagSet = "FLAG_SET", "set" "feature flag";
    FeatureLevelRaised = "FEATURE_LEVEL_RAISED", "raised the" "feature level";
    ControllerElected = "CONTROLLER_ELECTED";
    TransferRequested = "TRANSFER_REQUESTED";
    MembershipChanged = "MEMBERSHIP_CHANGED";
    MemberLost = "MEMBER_LOST";
    MemberReturned = "MEMBER_RETURNED";
    /// The quorum was recovered, restored, rebuilt or imported.
    IncarnationStarted = "INCARNATION_STARTED";
    /// The first partition of a topic has lost its leader. This and the later kinds need level 10.
    TopicOffline = "TOPIC_OFFLINE";
    /// All partitions of a topic have a leader again.
    TopicOnline = "TOPIC_ONLINE";
    /// The state was rebuilt from the brokers. Its time is that of their last metadata record.
    StateRebuilt = "STATE_REBUILT";
    /// A rebuild has dropped an unfinished job, or a restore or recovery has stopped it.
    JobInterrupted = "JOB_INTERRUPTED";
    TokenCreated = "TOKEN_CREATED", "created" "delegation token";
    /// A delegation token was renewed, or its life was shortened.
    TokenExpiryChanged = "TOKEN_EXPIRY_CHANGED", "changed the expiry of" "delegation token";
    /// A delegation token was removed, by a client or after its expiry.
    TokenExpired = "TOKEN_EXPIRED", "expired" "delegation token";
    /// This and the later kinds need level 11.
    TopicPolicySet = "TOPIC_POLICY_SET", "set" "topic policy";
    TopicPolicyDeleted = "TOPIC_POLICY_DELETED", "deleted" "topic policy";
    TopicUndeleted = "TOPIC_UNDELETED", "undeleted" "topic";
    /// The delay of a topic's deletion has ended, or an admin has ended it.
    TopicPurged = "TOPIC_PURGED", "purged" "topic";
}

impl EventKind {
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.as_str() == name)
    }

    /// Whether it names a SCRAM user, which only an admin may list.
    pub const fn is_for_admins(self) -> bool {
        matches!(self, Self::CredentialSet | Self::CredentialDeleted)
    }
}

impl fmt::Display for EventKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Wire for EventKind {
    type Message = String;

    fn to_message(&self) -> String {
        self.as_str().to_owned()
    }

    fn from_message(name: String) -> Result<Self, DecodeError> {
        Self::from_name(&name).ok_or_else(|| DecodeError::UnknownEntry(format!("event {name:?}")))
    }
}
