//! The commands that change the metadata. Each command has a file of its own in `command/`, with
//! its body, checks, decision, protobuf message and tests, and a row in the table here.

mod allocate_producer_ids;
mod alter_configs;
mod alter_reassignment;
mod batch;
mod body;
mod create_partitions;
mod create_topic;
mod decision;
mod delete_topic;
mod fence_brokers;
mod groups;
mod noop;
mod operation;
mod register_broker;
mod register_controller;
mod set_feature_level;
mod set_flags;
mod table;
mod transaction;
mod unregister_broker;
mod update_leader;
mod update_partition;

pub use self::allocate_producer_ids::{AllocateProducerIds, PRODUCER_ID_BLOCK};
pub use self::alter_configs::{AlterConfigs, ConfigAction, ConfigEdit, ConfigResource};
pub use self::alter_reassignment::AlterReassignment;
pub use self::batch::Batch;
pub(crate) use self::body::Body;
pub use self::create_partitions::CreatePartitions;
pub use self::create_topic::{CreateTopic, PARTITIONS_PER_COMMAND_MAX, TopicLayout};
pub(crate) use self::decision::{Context, Decision};
pub use self::delete_topic::DeleteTopic;
pub use self::fence_brokers::BrokerSession;
use self::fence_brokers::{SessionState, decide_together};
pub use self::groups::{DeleteGroup, FindOrCreateGroup};
pub use self::operation::{OPERATIONS_MAX, Operation};
pub use self::register_broker::RegisterBroker;
pub use self::register_controller::RegisterController;
pub use self::set_flags::SetFlags;
pub use self::transaction::{Comparison, Relation, Subject, Transaction};
pub use self::unregister_broker::UnregisterBroker;
pub use self::update_leader::{Election, UpdateLeader};
pub use self::update_partition::{IsrMember, UpdatePartition};
use crate::ids::FeatureLevel;
use crate::rejection::{Rejection, RejectionCode};
use crate::reply::Noop;

table::commands! { context:
    /// Creates a topic with all its partitions.
    CREATE_TOPIC since 1: CreateTopic(create: CreateTopic) => create.decide(context);
    /// Deletes a topic with all its partitions.
    DELETE_TOPIC since 1: DeleteTopic(delete: DeleteTopic) => delete.decide(context);
    /// Replaces the in-sync replicas of a partition, as its leader proposes.
    UPDATE_PARTITION since 1: UpdatePartition(update: UpdatePartition) => update.decide(context);
    /// Elects a leader on request.
    UPDATE_LEADER since 1: UpdateLeader(update: UpdateLeader) => update.decide(context);
    /// Registers a broker, or changes its registration.
    REGISTER_BROKER since 1: RegisterBroker(register: RegisterBroker) => register.decide(context);
    /// Ends the session of a broker that was silent for too long or wants to stop.
    FENCE_BROKER since 1: FenceBroker(session: BrokerSession) => session.decide(context, SessionState::Fenced);
    /// Begins the session of a broker that is alive and has read its registration.
    UNFENCE_BROKER since 1: UnfenceBroker(session: BrokerSession) => session.decide(context, SessionState::Active);
    /// Raises the feature level.
    SET_FEATURE_LEVEL since 0: SetFeatureLevel(level: FeatureLevel)
        => set_feature_level::decide(context, *level);
    /// Ends the sessions of many brokers that fell silent together.
    FENCE_BROKERS since 2: FenceBrokers(sessions: Vec<BrokerSession>)
        => Ok(decide_together(context, sessions, SessionState::Fenced));
    /// Begins the sessions of many brokers.
    UNFENCE_BROKERS since 2: UnfenceBrokers(sessions: Vec<BrokerSession>)
        => Ok(decide_together(context, sessions, SessionState::Active));
    /// Forgets a broker that will not come back.
    UNREGISTER_BROKER since 3: UnregisterBroker(unregister: UnregisterBroker) => unregister.decide(context);
    /// Begins the controlled shutdown of a broker: its partitions get other leaders while it still serves.
    SHUT_DOWN_BROKER since 4: ShutDownBroker(session: BrokerSession) => session.decide(context, SessionState::ShuttingDown);
    /// Adds partitions to a topic.
    CREATE_PARTITIONS since 4: CreatePartitions(create: CreatePartitions) => create.decide(context);
    /// Begins, changes or cancels the move of a partition to other brokers.
    ALTER_REASSIGNMENT since 4: AlterReassignment(alter: AlterReassignment) => alter.decide(context);
    /// Changes settings of a topic, a broker or a user.
    ALTER_CONFIGS since 4: AlterConfigs(alter: AlterConfigs) => alter.decide(context);
    /// Gives a broker a block of producer ids.
    ALLOCATE_PRODUCER_IDS since 4: AllocateProducerIds(allocate: AllocateProducerIds) => allocate.decide(context);
    /// Switches feature flags on and off.
    SET_FLAGS since 4: SetFlags(set: SetFlags) => set.decide(context);
    /// Runs operations, each with its own outcome.
    BATCH since 4: Batch(batch: Batch) => batch.decide(context);
    /// Compares, and then runs all operations of one branch or none.
    TRANSACTION since 4: Transaction(transaction: Transaction) => transaction.decide(context);
    /// Finds a consumer group, or creates it.
    FIND_OR_CREATE_GROUP since 4: FindOrCreateGroup(find: FindOrCreateGroup) => find.decide(context);
    /// Deletes a consumer group.
    DELETE_GROUP since 4: DeleteGroup(delete: DeleteGroup) => delete.decide(context);
    /// Stores or removes the address and the feature levels of a member of the quorum.
    REGISTER_CONTROLLER since 5: RegisterController(register: RegisterController) => Ok(register.decide(context));
    /// Only takes an index.
    NOOP since 5: Noop(noop: Noop) => Ok(noop.decide());
}

impl Command {
    /// Checks that a feature level knows the command. Below that level the command may not enter the log: an older voter
    /// stops before it.
    ///
    /// # Errors
    /// `UNSUPPORTED_VERSION`.
    pub fn check_level(&self, level: FeatureLevel) -> Result<(), Rejection> {
        let since = self.since();
        if level >= since {
            return Ok(());
        }
        let rule = if level == FeatureLevel::ZERO {
            "the feature level in force, 0, knows only SET_FEATURE_LEVEL".to_owned()
        } else {
            format!("the command needs feature level {since}, and {level} is in force")
        };
        let code = RejectionCode::UnsupportedVersion;
        Err(Rejection::new(code, "command", self.name(), &rule))
    }
}
