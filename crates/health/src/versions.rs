//! Reports brokers whose Kafka is too old for the cluster, or newer than any that this release has met.

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::rest::broker_health::{BrokerProblem, FindingKind};
use dmq_metadata::kafka::{FEATURES, METADATA_VERSION};
use dmq_metadata::{BrokerId, Image};

use crate::wording::{Wording, named};

/// Leaves out a broker that is online, because the rejection then concerns another process.
pub(crate) fn rejections(
    image: &Image,
    reasons: &BTreeMap<BrokerId, String>,
) -> impl Iterator<Item = BrokerProblem> {
    let absent = reasons
        .iter()
        .filter(|(id, _)| image.broker(**id).is_none_or(|it| it.fenced));
    absent.map(|(id, reason)| {
        let summary = format!("the Kafka of broker {id} is too old to register: {reason}");
        let finding = FindingKind::KafkaVersion.finding(summary, "kafka status");
        finding
            .with_advice("return it to a Kafka that supports that level")
            .about("broker", id)
    })
}

pub(crate) fn note(image: &Image) -> Option<BrokerProblem> {
    let ours = FEATURES.iter().find(|it| it.name == METADATA_VERSION)?.max;
    let newer = image.brokers().filter_map(|broker| {
        let mut features = broker.kafka.as_ref()?.features.iter();
        let theirs = features.find(|it| it.name == METADATA_VERSION)?.max;
        (theirs > ours).then_some((broker.id, theirs))
    });
    let (brokers, levels): (BTreeSet<BrokerId>, BTreeSet<i16>) = newer.unzip();
    let summary = format!(
        "The Kafka on {} supports {METADATA_VERSION} {}, but this node only {ours}.",
        named(&brokers),
        levels.last()?
    );
    let advice = "That Kafka is untested here, and its new features need newer nodes.";
    let note = FindingKind::KafkaVersion.finding(summary, "");
    Some(note.with_advice_after(" ", advice))
}

#[cfg(test)]
mod tests {
    use dmq_metadata::Command;
    use dmq_metadata::fixtures::{kafka_broker, serving};

    use super::*;

    #[test]
    fn only_a_broker_beyond_our_metadata_version_is_noted() {
        let (mut cluster, ours) = (serving(0), FEATURES[0].max);
        for (id, max) in [(1, ours), (2, ours + 1)] {
            assert_eq!(note(&cluster.image), None);
            let mut broker = kafka_broker(id);
            broker.kafka.as_mut().unwrap().features[0].max = max;
            cluster.expect(Command::RegisterBroker(broker));
        }
        let expected = format!("on broker 2 supports metadata.version {}", ours + 1);
        assert!(note(&cluster.image).unwrap().message.contains(&expected));
    }
}
