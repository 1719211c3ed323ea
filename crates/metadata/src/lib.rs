//! The metadata state machine of a DMQ cluster: topics, partitions and brokers, the commands that
//! change them, and their encoding.
//!
//! The modules are layers. Each one imports only those above it in this table, and never the names
//! that this file exports. `cargo xtask lint layers` checks that.
//!
//! | Module | Has |
//! |---|---|
//! | `rows` | IDs, names, the row types, the config tables, changes, encoding and hashes |
//! | `image` | All rows at one log index, with their indexes, lookups and snapshots |
//! | `rules` | Placement, elections, reassignments, quarantines and config validation |
//! | `commands` | Each command's validation and decision, and what the controller proposes |
//! | `history` | The events and audit lines that describe what an entry did |
//! | `apply` | Advances an image by one entry, or builds one for an import |
//!
//! A module named `replay` has what only data from below [`FeatureLevel::MIN`] needs. `fixtures` has
//! a cluster for the tests of any crate, behind the feature of the same name.
//!
//! Applying an entry must give the same outcome on every node, with every version and database.
//! This crate therefore uses no clocks, unseeded randomness, floating point or hash maps.

mod apply;
mod commands;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
mod history;
mod image;
mod rows;
mod rules;
#[cfg(test)]
mod tests;

pub use apply::{Applied, ApplyError, advance, apply, preview, start_new_history_at};
pub use commands::dedup_limits::KeyedWrite;
pub use commands::envelope::Envelope;
pub use commands::proposals::{balance, floor, liveness, min_isr, throttle, undo};
pub use commands::{
    ACL_CHANGES_MAX, ASSIGNMENTS_MAX, AdoptReplicas, AdoptedPartition, AllocateProducerIds,
    AlterAcls, AlterClientQuotas, AlterConfigs, AlterReassignment, AlterScramCredentials,
    AlterTopicPolicies, AssignDirectories, Batch, BrokerSession, Command, Comparison, ConfigAction,
    ConfigEdit, ConfigResource, ConfirmKafkaRecovery, Confirmation, CordonDirectories,
    CreatePartitions, CreateTopic, DeleteGroup, DeleteTopic, DemoteBroker, DirectoryAssignment,
    DropReplicas, EditMoveJob, Election, EnableKafka, ExpireDeletions, FailDirectories,
    FindOrCreateGroup, IsrMember, OPERATIONS_MAX, Operation, OverrideConfigs,
    PARTITIONS_PER_COMMAND_MAX, PRODUCER_ID_BLOCK, PurgeTopic, QUOTA_ENTITIES_MAX,
    QuarantineCondition, QuotaEdit, QuotaUpdate, RecordEvent, RecordGaps, RegisterBroker,
    RegisterController, Relation, RemoveExpiredTokens, ReplicaCeiling, ReplicaGap,
    SCRAM_CHANGES_MAX, SetBrokerMinIsr, SetCeilings, SetCordon, SetFlags, SetKafkaVoters,
    SetLogComparison, SetQuarantine, SetTokenExpiry, Subject, TOPIC_POLICIES_MAX, TopicLayout,
    Transaction, Transfer, TransferLeaders, UndeleteTopic, UnregisterBroker, UpdateKafkaFeatures,
    UpdateKafkaHolds, UpdateLeader, UpdatePartition,
};
pub use history::audit;
pub use image::{Brokers, ConfigSource, Counts, DescribedConfig, Image, snapshot};
pub use rows::broker::{Broker, BrokerFeatures, Listener};
pub use rows::changes::{Change, Changes};
pub use rows::config::{
    ConfigKind, ConfigSpec, DEFAULT_REPLICATION_FACTOR, MIN_INSYNC_REPLICAS, TopicConfigs,
};
pub use rows::controller::ControllerRegistration;
pub use rows::dedup::{DedupEntry, DedupKey, Fingerprint, Idempotency};
pub use rows::departures::Departure;
pub use rows::directories::Directories;
pub use rows::group::Group;
pub use rows::hash::row_hash;
pub use rows::health::{PartitionState, StateCounts, is_under_replicated};
pub use rows::ids::{
    BrokerEpoch, BrokerId, BrokerIncarnation, DirectoryId, FeatureLevel, Incarnation, JobId,
    LeaderEpoch, LogIndex, LogTime, MemberId, NodeId, PARTITION_EPOCH_GAP, PartitionEpoch,
    PartitionId, RequestId, Term, TopicId, WallTime,
};
pub use rows::names::{
    AppId, ClusterId, FlagName, Host, IdempotencyKey, ListenerName, Principal, Rack, ResourceName,
    SecurityProtocol, TopicName,
};
pub use rows::partition::{
    Eligible, LeaderRecovery, Partition, PartitionKey, Reassignment, ReplicaKey,
};
pub use rows::policy::TopicPolicy;
pub use rows::property::Property;
pub use rows::rejection::{Rejection, RejectionCause, RejectionCode};
pub use rows::reply::{
    BatchDone, Noop, Outcome, Reply, SessionChanged, SessionsChanged, TopicCreated, TopicDeleted,
    TransactionDone,
};
pub use rows::row::{Row, Settings, StateHash};
pub use rows::scope::{PropertyKey, Scope};
pub use rows::topic::{DELETION_DELAY_MAX_MS, Deletion, Topic, TopicRef};
pub use rows::wire::DecodeError;
pub use rows::{encoding, log_dirs};
pub use rules::eligibility::{leaders_minimum_isr, minimum_isr};
pub use rules::policies::{Policies, Violation};
pub use rules::restart::StopImpact;
pub use rules::{ceilings, kept_leaders, longest_log, quarantine, reassignment, retention};

/// The event history: what was changed, when and by whom.
pub mod events {
    pub use crate::history::actions::{Action, EntryActions};
    pub use crate::image::history::{HISTORY_BYTES_MAX, History};
    pub use crate::rows::events::{
        ConfigChange, Event, EventId, EventKind, EventSubject, Evidence, TopicDefinition,
    };
}

/// The state and rules of a cluster that serves Apache Kafka brokers.
pub mod kafka {
    pub use crate::apply::import;
    pub use crate::rows::kafka::{
        Acl, AclOperation, BATCH_RECORDS, BrokerFeature, BrokerMinimums, CLUSTER_RESOURCE,
        DIRECTORIES_MAX, DelegationToken, ElectionCounts, EntityName, FEATURES, FeatureRange,
        FeatureUpdate, HOLDS_MAX, Hold, HoldCause, KRAFT_VERSION, KafkaValue, METADATA_TOPIC,
        METADATA_VERSION, MalformedRow, NAME_LENGTH_MAX, PatternType, Permission, Quota,
        QuotaEntity, QuotaKey, RENEWERS_MAX, Registration, ResourceType, SCRAM_ITERATIONS,
        ScramCredential, ScramMechanism, ScramUser, Span, TopicEdit, UncleanElections, Voter,
        acl_id, has_records, is_transaction,
    };
    pub use crate::rules::deletion::has_configs_of_deletion;
    pub use crate::rules::kafka::configs::{
        config_problems, property_value, property_value_at, topic_configs,
    };
}

/// Move jobs: the drains, rebalances and plan files that the controller runs.
pub mod moves {
    pub use crate::rows::ids::JobId;
    pub use crate::rows::moves::{
        CheckKind, DETAILS_MAX, EDIT_MOVES_MAX, EDIT_PAGES_MAX, Goal, GoalKind, JobEdit, JobSpec,
        JobState, Jobs, Limits, Move, MoveJob, PAGE_MOVES, Progress, Slot, matches,
    };
    pub use crate::rules::moves::check_budget;
}
