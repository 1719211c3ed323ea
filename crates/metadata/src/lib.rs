//! The metadata state machine of a DMQ cluster: topics, partitions and brokers, the commands that
//! change them, and their encoding.
//!
//! Start with `ids` and `names`, then the row types (`topic`, `partition`, `broker`, `property`,
//! `group` and `dedup`), `command` and `reply`. `image` holds all rows at one log index, and
//! `apply` advances an image by one entry. The other modules are:
//!
//! - `placement`, `election`, `eligibility`, `reassignment` and `directories`: replica and leader
//!   rules.
//! - `config`: config definitions and validation.
//! - `kafka`: the state and rules of a cluster that serves Kafka brokers.
//! - `wire`, `encoding`, `hash` and `snapshot`: serialisation and the state hash.
//! - `liveness` and `balance`: broker sessions and periodic elections on the controller.
//! - `quarantine`: keeping a sick broker out of its partitions.
//! - `kept_leaders`: the partitions that a safe quarantine moves only on evidence.
//! - `longest_log`, `ceilings` and `gaps`: how the controller chooses the leader in an unclean election.
//! - `min_isr`, `throttle` and `undo`: the configs that change during a copy, and are restored.
//! - `moves`: the jobs that move replicas.
//! - `size`, `budget` and `dedup_limits`: memory estimates and limits.
//! - `health`: the definition of each partition state.
//! - `events` and `audit`: the history of what was changed and by whom, and a node's log of it.
//! - `fixtures`: a cluster for the tests of any crate, behind the feature of the same name.
//!
//! Applying an entry must give the same outcome on every node, with every version and database.
//! This crate therefore uses no clocks, unseeded randomness, floating point or hash maps.

mod apply;
pub mod audit;
pub mod balance;
mod broker;
mod budget;
pub mod ceilings;
mod changes;
mod command;
mod config;
mod controller;
mod dedup;
mod dedup_limits;
mod departures;
mod directories;
mod election;
mod eligibility;
pub mod encoding;
mod envelope;
pub mod events;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
pub mod floor;
mod gaps;
mod group;
mod hash;
mod health;
mod ids;
mod image;
pub mod kafka;
pub mod kept_leaders;
pub mod liveness;
pub mod log_dirs;
pub mod longest_log;
pub mod min_isr;
pub mod moves;
mod names;
mod partition;
mod placement;
mod property;
pub mod quarantine;
pub mod reassignment;
mod rejection;
mod reply;
mod restart;
mod row;
mod scope;
mod size;
pub mod snapshot;
#[cfg(test)]
mod tests;
pub mod throttle;
mod topic;
pub mod undo;
mod wire;

pub use apply::{
    Applied, ApplyError, PARTITION_EPOCH_GAP, advance, apply, preview, start_new_history_at,
};
pub use broker::{Broker, BrokerFeatures, Listener};
pub use changes::{Change, Changes};
pub use command::*;
pub use config::{
    ConfigKind, ConfigSpec, DEFAULT_REPLICATION_FACTOR, MIN_INSYNC_REPLICAS, TopicConfigs,
};
pub use controller::ControllerRegistration;
pub use dedup::{DedupEntry, DedupKey, Fingerprint, Idempotency};
pub use dedup_limits::KeyedWrite;
pub use departures::Departure;
pub use directories::Directories;
pub use eligibility::{leaders_minimum_isr, minimum_isr};
pub use envelope::Envelope;
pub use group::Group;
pub use hash::row_hash;
pub use health::{PartitionState, StateCounts, is_under_replicated};
pub use ids::*;
pub use image::{Brokers, ConfigSource, Counts, DescribedConfig, Image};
pub use names::{
    AppId, ClusterId, FlagName, Host, IdempotencyKey, ListenerName, Principal, Rack, ResourceName,
    SecurityProtocol, TopicName,
};
pub use partition::{Eligible, LeaderRecovery, Partition, PartitionKey, Reassignment, ReplicaKey};
pub use property::Property;
pub use rejection::{Rejection, RejectionCause, RejectionCode};
pub use reply::{
    BatchDone, Noop, Outcome, Reply, SessionChanged, SessionsChanged, TopicCreated, TopicDeleted,
    TransactionDone,
};
pub use restart::StopImpact;
pub use row::{Row, Settings, StateHash};
pub use scope::{PropertyKey, Scope};
pub use topic::{Topic, TopicRef};
pub use wire::DecodeError;
