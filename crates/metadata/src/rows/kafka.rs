//! The rows of a cluster that serves Apache Kafka brokers. The design is described in
//! `docs/development/kafka-listener.md`.
//!
//! Apart from the end offset, this state is stored in properties and broker registrations. The
//! image parses each property once, when it is written or loaded (see [`KafkaValue`]). Feature level
//! 6 freezes everything here, because all nodes must serve the same records at the same offsets.

pub(crate) mod acls;
pub(crate) mod elections;
pub(crate) mod features;
pub(crate) mod holds;
pub(crate) mod properties;
pub(crate) mod property_codec;
pub(crate) mod quotas;
pub(crate) mod record_offsets;
pub(crate) mod registration;
pub(crate) mod replica_rows;
pub(crate) mod scram;
pub(crate) mod tokens;
mod value;
pub(crate) mod voters;

pub use self::acls::{
    Acl, AclOperation, CLUSTER_RESOURCE, PatternType, Permission, ResourceType, acl_id,
};
pub use self::elections::{ElectionCounts, UncleanElections};
pub use self::features::{FEATURES, FeatureRange, FeatureUpdate, KRAFT_VERSION, METADATA_VERSION};
pub use self::holds::{HOLDS_MAX, Hold, HoldCause};
pub use self::properties::BrokerMinimums;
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
