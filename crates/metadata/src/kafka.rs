//! The state and rules of a cluster that serves Apache Kafka brokers. The design is described in
//! `docs/development/kafka-listener.md`.
//!
//! Apart from the end offset, this state is stored in properties and broker registrations. The
//! image parses each property once, when it is written or loaded (see [`KafkaValue`]). Feature level
//! 6 freezes everything here, because all nodes must serve the same records at the same offsets.

mod acls;
pub(crate) mod broker_min_isr;
pub(crate) mod configs;
pub(crate) mod elections;
pub(crate) mod features;
pub(crate) mod holds;
pub mod import;
pub(crate) mod lost_offsets;
mod property_codec;
mod quotas;
pub(crate) mod record_offsets;
mod registration;
pub(crate) mod removal_offsets;
pub(crate) mod repeated_credentials;
pub(crate) mod replica_rows;
mod scram;
pub(crate) mod served;
#[cfg(test)]
pub(crate) mod tests;
mod tokens;
mod value;
pub(crate) mod voters;

pub use self::acls::{
    Acl, AclOperation, CLUSTER_RESOURCE, PatternType, Permission, ResourceType, acl_id,
};
pub use self::broker_min_isr::BrokerMinimums;
pub use self::configs::{config_problems, property_value, property_value_at, topic_configs};
pub use self::elections::{ElectionCounts, UncleanElections};
pub use self::features::{FEATURES, FeatureRange, FeatureUpdate, KRAFT_VERSION, METADATA_VERSION};
pub use self::holds::{HOLDS_MAX, Hold, HoldCause};
pub use self::property_codec::NAME_LENGTH_MAX;
pub use self::quotas::{EntityName, Quota, QuotaEntity, QuotaKey};
pub use self::record_offsets::{BATCH_RECORDS, Span, TopicEdit, has_records, is_transaction};
pub use self::registration::{BrokerFeature, DIRECTORIES_MAX, Registration};
pub use self::scram::{SCRAM_ITERATIONS, ScramCredential, ScramMechanism, ScramUser};
pub use self::tokens::{DelegationToken, RENEWERS_MAX};
pub use self::value::{KafkaValue, MalformedRow};
pub use self::voters::Voter;

/// The topic that brokers fetch the metadata log from. No other topic may have this name.
pub const METADATA_TOPIC: &str = "__cluster_metadata";
