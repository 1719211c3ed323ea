//! The commands that change the metadata. Each command has an entry in the table below and a file
//! in `commands/` with its body, validation, logic, protobuf encoding and tests.
//!
//! An `envelope` carries a command in the log. `budget` and `dedup_limits` limit what it may add to
//! the state, and `proposals` has the commands that the controller proposes by itself.

mod adopt_replicas;
mod allocate_producer_ids;
mod alter_acls;
mod alter_configs;
mod alter_quota;
mod alter_reassignment;
mod alter_scram;
mod alter_topic_policies;
mod assign_directories;
mod batch;
mod body;
pub(crate) mod budget;
mod cordon_directories;
mod create_partitions;
mod create_topic;
mod decision;
pub(crate) mod dedup_limits;
mod delete_topic;
mod drop_replicas;
mod edit_move_job;
mod enable_kafka;
mod end_deletion;
pub(crate) mod envelope;
mod fail_directories;
mod fence_brokers;
mod groups;
mod kafka_features;
mod kafka_holds;
mod kafka_recovery;
mod kafka_voters;
mod leadership;
mod noop;
mod operation;
mod override_configs;
pub(crate) mod proposals;
mod record_event;
mod record_gaps;
mod register_broker;
mod register_controller;
pub(crate) mod replay;
mod set_broker_min_isr;
mod set_ceilings;
mod set_cordon;
mod set_feature_level;
mod set_flags;
mod set_log_comparison;
mod set_quarantine;
mod table;
mod tokens;
mod transaction;
mod transfer_leaders;
pub(crate) mod unclean_elections;
mod unregister_broker;
mod update_leader;
mod update_partition;
mod weight;

pub use self::adopt_replicas::{AdoptReplicas, AdoptedPartition};
pub use self::allocate_producer_ids::{AllocateProducerIds, PRODUCER_ID_BLOCK};
pub use self::alter_acls::{ACL_CHANGES_MAX, AlterAcls};
pub use self::alter_configs::{AlterConfigs, ConfigAction, ConfigEdit, ConfigResource};
pub use self::alter_quota::{AlterClientQuotas, QUOTA_ENTITIES_MAX, QuotaEdit, QuotaUpdate};
pub use self::alter_reassignment::AlterReassignment;
pub use self::alter_scram::{AlterScramCredentials, SCRAM_CHANGES_MAX};
pub use self::alter_topic_policies::{AlterTopicPolicies, TOPIC_POLICIES_MAX};
pub use self::assign_directories::{ASSIGNMENTS_MAX, AssignDirectories, DirectoryAssignment};
pub use self::batch::Batch;
pub(crate) use self::body::Body;
pub use self::cordon_directories::CordonDirectories;
pub use self::create_partitions::CreatePartitions;
pub use self::create_topic::{CreateTopic, PARTITIONS_PER_COMMAND_MAX, TopicLayout};
pub(crate) use self::decision::{Context, Decision};
pub use self::delete_topic::DeleteTopic;
pub use self::drop_replicas::{Confirmation, DropReplicas};
pub use self::edit_move_job::EditMoveJob;
pub use self::enable_kafka::EnableKafka;
pub use self::end_deletion::{ExpireDeletions, PurgeTopic, UndeleteTopic};
pub use self::fail_directories::FailDirectories;
pub use self::fence_brokers::BrokerSession;
use self::fence_brokers::{SessionState, decide_together};
pub use self::groups::{DeleteGroup, FindOrCreateGroup};
pub use self::kafka_features::UpdateKafkaFeatures;
pub use self::kafka_holds::UpdateKafkaHolds;
pub use self::kafka_recovery::ConfirmKafkaRecovery;
pub use self::kafka_voters::SetKafkaVoters;
pub use self::operation::{OPERATIONS_MAX, Operation};
pub use self::override_configs::OverrideConfigs;
pub use self::record_event::RecordEvent;
pub use self::record_gaps::{RecordGaps, ReplicaGap};
pub use self::register_broker::RegisterBroker;
pub use self::register_controller::RegisterController;
pub use self::set_broker_min_isr::SetBrokerMinIsr;
pub use self::set_ceilings::{ReplicaCeiling, SetCeilings};
pub use self::set_cordon::{DemoteBroker, SetCordon};
pub use self::set_flags::SetFlags;
pub use self::set_log_comparison::SetLogComparison;
pub use self::set_quarantine::{QuarantineCondition, SetQuarantine};
pub use self::tokens::{RemoveExpiredTokens, SetTokenExpiry};
pub use self::transaction::{Comparison, Relation, Subject, Transaction};
pub use self::transfer_leaders::{Transfer, TransferLeaders};
pub use self::unregister_broker::UnregisterBroker;
pub use self::update_leader::{Election, UpdateLeader};
pub use self::update_partition::{IsrMember, UpdatePartition};
use crate::rows::ids::FeatureLevel;
use crate::rows::kafka::DelegationToken;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::Noop;

table::commands! { context:
    /// Creates a topic with all its partitions.
    CREATE_TOPIC since 1: CreateTopic(create: CreateTopic) => create.decide(context);
    /// Deletes a topic with all its partitions.
    DELETE_TOPIC since 1: DeleteTopic(delete: DeleteTopic) => delete.decide(context);
    /// Replaces a partition's ISR at the request of its leader.
    UPDATE_PARTITION since 1: UpdatePartition(update: UpdatePartition) => update.decide(context);
    /// Runs a leader election for a partition.
    UPDATE_LEADER since 1: UpdateLeader(update: UpdateLeader) => update.decide(context);
    /// Registers a broker or updates its registration.
    REGISTER_BROKER since 1: RegisterBroker(register: RegisterBroker) => register.decide(context);
    /// Fences a broker that has timed out or asked to stop.
    FENCE_BROKER since 1: FenceBroker(session: BrokerSession) => session.decide(context, SessionState::Fenced);
    /// Unfences a broker that is sending heartbeats and has read its own registration.
    UNFENCE_BROKER since 1: UnfenceBroker(session: BrokerSession) => session.decide(context, SessionState::Active);
    /// Raises the feature level.
    SET_FEATURE_LEVEL since 0: SetFeatureLevel(level: FeatureLevel)
        => set_feature_level::decide(context, *level);
    /// Fences several brokers that timed out together.
    FENCE_BROKERS since 2: FenceBrokers(sessions: Vec<BrokerSession>)
        => Ok(decide_together(context, sessions, SessionState::Fenced));
    /// Unfences several brokers at once.
    UNFENCE_BROKERS since 2: UnfenceBrokers(sessions: Vec<BrokerSession>)
        => Ok(decide_together(context, sessions, SessionState::Active));
    /// Removes a broker's registration permanently.
    UNREGISTER_BROKER since 3: UnregisterBroker(unregister: UnregisterBroker) => unregister.decide(context);
    /// Starts a controlled shutdown, which moves leadership away from a broker while it is still
    /// serving.
    SHUT_DOWN_BROKER since 4: ShutDownBroker(session: BrokerSession) => session.decide(context, SessionState::ShuttingDown);
    /// Adds partitions to a topic.
    CREATE_PARTITIONS since 4: CreatePartitions(create: CreatePartitions) => create.decide(context);
    /// Starts, changes or cancels a partition reassignment.
    ALTER_REASSIGNMENT since 4: AlterReassignment(alter: AlterReassignment) => alter.decide(context);
    /// Changes the configs of a topic, broker or user.
    ALTER_CONFIGS since 4: AlterConfigs(alter: AlterConfigs) => alter.decide(context);
    /// Allocates a block of producer IDs to a broker.
    ALLOCATE_PRODUCER_IDS since 4: AllocateProducerIds(allocate: AllocateProducerIds) => allocate.decide(context);
    /// Enables and disables feature flags.
    SET_FLAGS since 4: SetFlags(set: SetFlags) => set.decide(context);
    /// Runs several operations, each of which succeeds or fails independently.
    BATCH since 4: Batch(batch: Batch) => batch.decide(context);
    /// Evaluates conditions, then runs one of two branches atomically.
    TRANSACTION since 4: Transaction(transaction: Transaction) => transaction.decide(context);
    /// Returns a consumer group, creating it if necessary.
    FIND_OR_CREATE_GROUP since 4: FindOrCreateGroup(find: FindOrCreateGroup) => find.decide(context);
    /// Deletes a consumer group.
    DELETE_GROUP since 4: DeleteGroup(delete: DeleteGroup) => delete.decide(context);
    /// Stores or removes a quorum member's address and supported feature levels.
    REGISTER_CONTROLLER since 5: RegisterController(register: RegisterController) => Ok(register.decide(context));
    /// Advances the log index without changing anything.
    NOOP since 5: Noop(noop: Noop) => Ok(noop.decide());
    /// Starts to serve Kafka brokers.
    ENABLE_KAFKA since 6: EnableKafka(enable: EnableKafka) => enable.decide(context);
    /// Replaces the nodes that Kafka brokers are told about.
    SET_KAFKA_VOTERS since 6: SetKafkaVoters(set: SetKafkaVoters) => set.decide(context);
    /// Changes the levels of Kafka's features.
    UPDATE_KAFKA_FEATURES since 6: UpdateKafkaFeatures(update: UpdateKafkaFeatures) => update.decide(context);
    /// Releases the Kafka brokers that have read more than a recovery or restore has kept.
    CONFIRM_KAFKA_RECOVERY since 6: ConfirmKafkaRecovery(_confirm: ConfirmKafkaRecovery)
        => kafka_recovery::decide(context);
    /// Records the log directories in which a broker keeps its replicas.
    ASSIGN_DIRECTORIES since 6: AssignDirectories(assign: AssignDirectories) => assign.decide(context);
    /// Takes a broker's failed log directories offline.
    FAIL_DIRECTORIES since 6: FailDirectories(fail: FailDirectories) => fail.decide(context);
    /// Creates and deletes Kafka ACLs.
    ALTER_ACLS since 6: AlterAcls(alter: AlterAcls) => alter.decide(context);
    /// Sets and deletes the SCRAM credentials of Kafka users.
    ALTER_SCRAM_CREDENTIALS since 6: AlterScramCredentials(alter: AlterScramCredentials) => alter.decide(context);
    /// Sets and removes the quotas of Kafka's clients.
    ALTER_CLIENT_QUOTAS since 6: AlterClientQuotas(alter: AlterClientQuotas) => alter.decide(context);
    /// Cordons or uncordons a broker.
    SET_CORDON since 6: SetCordon(set: SetCordon) => set.decide(context);
    /// Stores which Kafka brokers are held, and which have been checked.
    UPDATE_KAFKA_HOLDS since 7: UpdateKafkaHolds(update: UpdateKafkaHolds) => update.decide(context);
    /// Replaces the list of a broker's cordoned log directories.
    CORDON_DIRECTORIES since 7: CordonDirectories(cordon: CordonDirectories) => cordon.decide(context);
    /// Keeps new leadership off a broker.
    DEMOTE_BROKER since 8: DemoteBroker(demote: DemoteBroker) => demote.decide(context);
    /// Stores whether the controller compares the replicas' logs before an unclean election.
    SET_LOG_COMPARISON since 8: SetLogComparison(set: SetLogComparison) => set.decide(context);
    /// Edits configs for a replica move, and records what must be restored.
    OVERRIDE_CONFIGS since 8: OverrideConfigs(write: OverrideConfigs) => write.decide(context);
    /// Gives restored partitions the replicas that a held Kafka broker knows them to have.
    ADOPT_REPLICAS since 8: AdoptReplicas(adopt: AdoptReplicas) => adopt.decide(context);
    /// Creates or changes a move job, together with the partitions that it moves.
    EDIT_MOVE_JOB since 8: EditMoveJob(edit: Box<EditMoveJob>) => edit.decide(context);
    /// Quarantines a broker, puts it on probation or releases it.
    SET_QUARANTINE since 8: SetQuarantine(set: SetQuarantine) => set.decide(context);
    /// Adds an event for something that changes no other row.
    RECORD_EVENT since 9: RecordEvent(_event: RecordEvent) => Ok(RecordEvent::decide());
    /// Removes the replicas that reassignments no longer need.
    DROP_REPLICAS since 10: DropReplicas(removal: DropReplicas) => Ok(removal.decide(context));
    /// Stores bounds on the logs of replicas that are out of sync.
    SET_CEILINGS since 11: SetCeilings(set: SetCeilings) => set.decide(context);
    /// Stores which replicas have a gap in their logs.
    RECORD_GAPS since 11: RecordGaps(gaps: RecordGaps) => gaps.decide(context);
    /// Stores a new delegation token.
    CREATE_TOKEN since 10: CreateToken(token: DelegationToken) => tokens::create(context, token);
    /// Renews a delegation token, shortens its life or removes it.
    SET_TOKEN_EXPIRY since 10: SetTokenExpiry(set: SetTokenExpiry) => Ok(set.decide(context));
    /// Removes delegation tokens that have expired.
    REMOVE_EXPIRED_TOKENS since 10: RemoveExpiredTokens(remove: RemoveExpiredTokens) => Ok(remove.decide(context));
    /// Pauses the partitions that a safe quarantine has left to a broker, or ends their pauses.
    TRANSFER_LEADERS since 11: TransferLeaders(transfer: TransferLeaders) => Ok(transfer.decide(context));
    /// Stores that a Kafka broker uses a lower `min.insync.replicas` than the cluster, or no longer does.
    SET_BROKER_MIN_ISR since 11: SetBrokerMinIsr(set: SetBrokerMinIsr) => set.decide(context);
    /// Sets and deletes topic policies.
    ALTER_TOPIC_POLICIES since 11: AlterTopicPolicies(alter: AlterTopicPolicies) => alter.decide(context);
    /// Brings back a topic whose deletion is delayed.
    UNDELETE_TOPIC since 11: UndeleteTopic(undelete: UndeleteTopic) => undelete.decide(context);
    /// Completes a delayed deletion now.
    PURGE_TOPIC since 11: PurgeTopic(purge: PurgeTopic) => purge.decide(context);
    /// Purges the topics whose delay has ended, and ends the grace periods of undeleted ones.
    EXPIRE_DELETIONS since 11: ExpireDeletions(_expire: ExpireDeletions)
        => Ok(ExpireDeletions::decide(context));
}

impl Command {
    /// Checks that the command is supported at `level`. An unsupported command must not be appended
    /// to the log, because an older voter would be unable to apply it.
    ///
    /// # Errors
    /// Returns `UNSUPPORTED_VERSION` if the command requires a higher level.
    pub fn check_level(&self, level: FeatureLevel) -> Result<(), Rejection> {
        let since = self.since();
        if level >= since {
            return Ok(());
        }
        let rule = if level == FeatureLevel::ZERO {
            "only SET_FEATURE_LEVEL is allowed at feature level 0".to_owned()
        } else {
            format!("requires feature level {since}, but the cluster is at level {level}")
        };
        let code = RejectionCode::UnsupportedVersion;
        Err(Rejection::new(code, "command", self.name(), &rule))
    }
}
