//! Looks up Kafka's features and voters.

use crate::image::Image;
use crate::rows::ids::{BrokerId, FeatureLevel, NodeId};
use crate::rows::kafka::features::{FEATURES, KRAFT_VERSION, METADATA_VERSION};
use crate::rows::kafka::voters::{Voter, id_of};

/// The first `metadata.version` with cordoned log directories.
const CORDONS_METADATA_VERSION: i16 = 30;

impl Image {
    /// Iterates over the enabled Kafka features and their levels, starting with
    /// `metadata.version`. `kraft.version` is not included.
    pub fn kafka_features(&self) -> impl Iterator<Item = (&str, i16)> {
        let levels = &self.kafka().features;
        FEATURES
            .iter()
            .filter_map(|feature| Some((feature.name, *levels.get(feature.name)?)))
    }

    /// Returns the level of a Kafka feature, or 0 if it is disabled or unknown.
    pub fn kafka_feature(&self, name: &str) -> i16 {
        if name == KRAFT_VERSION {
            return i16::from(self.serves_kafka());
        }
        self.kafka().features.get(name).copied().unwrap_or(0)
    }

    /// Whether Kafka brokers can cordon their log directories.
    pub fn supports_cordoned_directories(&self) -> bool {
        self.feature_level() >= FeatureLevel::STORED_HOLDS
            && self.kafka_feature(METADATA_VERSION) >= CORDONS_METADATA_VERSION
    }

    /// Returns the voters that brokers are told about, in ID order.
    pub fn kafka_voters(&self) -> Vec<Voter> {
        let voters = self.kafka().voters.iter();
        voters.map(|(_, voter)| voter.clone()).collect()
    }

    /// Returns the ID under which brokers know a node. It saturates for a node whose ID is too
    /// high to be a Kafka voter.
    pub fn kafka_id(&self, node: NodeId) -> i32 {
        id_of(self.kafka_id_base(), node).unwrap_or(i32::MAX)
    }

    /// Returns the number that is added to node IDs, or 0 if the cluster does not serve Kafka.
    pub fn kafka_id_base(&self) -> i32 {
        self.kafka().id_base
    }

    /// Returns the voter whose Kafka ID equals this broker ID.
    pub(crate) fn kafka_voter_with_id(&self, broker: BrokerId) -> Option<NodeId> {
        let mut voters = self.kafka().voters.iter();
        let (_, voter) = voters.find(|(id, _)| i64::from(*id) == i64::from(broker.0))?;
        Some(voter.node)
    }
}
