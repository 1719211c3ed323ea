//! Kafka's features (KIP-584). Each one with a level above 0 is a property in
//! [`Scope::KafkaFeatures`].

use crate::rows::changes::Change;
use crate::rows::scope::Scope;
use crate::rows::wire::{wire_list, wire_struct};

/// The feature that selects the formats of Kafka's records and requests.
pub const METADATA_VERSION: &str = "metadata.version";
/// The feature that brokers learn from a control record. It is always 1, and is not stored.
pub const KRAFT_VERSION: &str = "kraft.version";
const ELIGIBLE_REPLICAS_VERSION: &str = "eligible.leader.replicas.version";
const GROUP_VERSION: &str = "group.version";
const TRANSACTION_VERSION: &str = "transaction.version";

/// The levels of a Kafka feature that the quorum supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FeatureRange {
    pub name: &'static str,
    pub min: i16,
    /// Inclusive.
    pub max: i16,
}

/// Every supported feature. `metadata.version` comes first, as it must in a Kafka snapshot.
pub const FEATURES: &[FeatureRange] = &[
    range(METADATA_VERSION, 25, 33),
    range(ELIGIBLE_REPLICAS_VERSION, 1, 1),
    range(GROUP_VERSION, 0, 1),
    range(KRAFT_VERSION, 1, 1),
    range("share.version", 0, 2),
    range("streams.version", 0, 1),
    range(TRANSACTION_VERSION, 0, 2),
];

/// The levels that `ENABLE_KAFKA` sets. Kafka 4.0 supports all of them.
pub(crate) const INITIAL_LEVELS: [(&str, i16); 4] = [
    (METADATA_VERSION, 25),
    (ELIGIBLE_REPLICAS_VERSION, 1),
    (GROUP_VERSION, 1),
    (TRANSACTION_VERSION, 2),
];

const fn range(name: &'static str, min: i16, max: i16) -> FeatureRange {
    FeatureRange { name, min, max }
}

/// A request to change the level of one Kafka feature.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureUpdate {
    pub name: String,
    /// 0 disables the feature.
    pub level: i16,
    /// Whether this is a downgrade. As in Kafka, a downgrade cannot raise the level.
    pub allow_downgrade: bool,
}

wire_struct! { FeatureUpdate = KafkaFeatureUpdate { name, level, allow_downgrade } }
wire_list!(FeatureUpdate);

/// Returns the change that sets a feature's level.
pub(crate) fn put(name: &str, level: i16) -> Change {
    if level == 0 {
        Change::DeleteProperty(Scope::KafkaFeatures.key(name))
    } else {
        Change::put(Scope::KafkaFeatures, name, level.to_string())
    }
}

/// Parses the row that [`put`] writes.
pub(super) fn parse(name: &str, value: &str) -> Option<(&'static str, i16)> {
    let mut stored = FEATURES.iter().filter(|it| it.name != KRAFT_VERSION);
    let feature = stored.find(|it| it.name == name)?;
    let level = value.parse().ok().filter(|level| *level > 0)?;
    Some((feature.name, level))
}
