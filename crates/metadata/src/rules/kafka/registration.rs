//! Checks a Kafka broker's registration against the cluster.

use crate::image::Image;
use crate::rows::ids::BrokerId;
use crate::rows::kafka::features::FEATURES;
use crate::rows::kafka::registration::{Registration, invalid};
use crate::rows::rejection::{Rejection, RejectionCode};

impl Registration {
    /// Checks that the broker supports the level of every feature, and shares no directory with
    /// another broker.
    pub(crate) fn check_against(&self, image: &Image, broker: BrokerId) -> Result<(), Rejection> {
        if !image.serves_kafka() {
            let rule = "the cluster does not serve Kafka brokers";
            return Err(invalid("brokerId", broker, rule));
        }
        let reported = self.features.iter().map(|feature| feature.name.as_str());
        for name in reported.chain(FEATURES.iter().map(|feature| feature.name)) {
            let (level, levels) = (image.kafka_feature(name), self.levels(name));
            if !levels.contains(&level) {
                let (min, max) = levels.into_inner();
                let rule = format!(
                    "the cluster is at level {level}, but the broker supports levels {min} to {max}"
                );
                let code = RejectionCode::UnsupportedVersion;
                return Err(Rejection::new(code, "features", name, &rule));
            }
        }
        for other in image.brokers().filter(|other| other.id != broker) {
            let mut theirs = other.kafka.iter().flat_map(|kafka| &kafka.directories);
            if let Some(shared) = theirs.find(|id| self.directories.contains(id)) {
                let rule = format!("broker {} is registered with this directory", other.id);
                return Err(invalid("logDirs", shared, &rule));
            }
        }
        Ok(())
    }
}

impl Image {
    /// Checks that Kafka brokers can represent a broker ID, and tell it from those of the voters.
    pub(crate) fn check_kafka_broker_id(&self, broker: BrokerId) -> Result<(), Rejection> {
        if i32::try_from(broker.0).is_err() {
            let rule = format!("Kafka supports broker IDs up to {}", i32::MAX);
            return Err(invalid("brokerId", broker, &rule));
        }
        self.kafka_voter_with_id(broker).map_or(Ok(()), |node| {
            let rule = format!("this is the Kafka ID of node {node}; give the broker another ID");
            Err(invalid("brokerId", broker, &rule))
        })
    }
}
