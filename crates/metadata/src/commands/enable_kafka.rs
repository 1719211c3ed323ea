//! `ENABLE_KAFKA` makes the cluster serve Apache Kafka brokers. It cannot be undone.

use super::alter_configs::{AlterConfigs, ConfigAction, ConfigEdit, ConfigResource};
use super::body::Body;
use super::decision::{Context, Decision};
use super::kafka_voters::{check_ids, check_list};
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::config::MIN_INSYNC_REPLICAS;
use crate::rows::ids::FeatureLevel;
use crate::rows::kafka::voters::ID_BASE;
use crate::rows::kafka::{METADATA_TOPIC, Voter, features};
use crate::rows::names::TopicName;
use crate::rows::rejection::{Rejection, RejectionCode};
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::scope::Scope;
use crate::rows::wire::wire_struct;
use crate::rules::config::conflicts;
use crate::rules::kafka::{lost_offsets, served, voters};
#[cfg(test)]
use crate::tests::kafka as fixtures;

/// The cluster-wide value overrides the brokers' own files, so Kafka's default of 1 would weaken
/// the value that those usually have.
const INITIAL_MIN_INSYNC_REPLICAS: &str = "2";

/// A request to start serving Kafka. It has no effect on a cluster that already does.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnableKafka {
    /// The number that is added to a node ID to get its Kafka ID. With -1, node 1 has the ID 0.
    pub id_base: i32,
    /// See [`super::SetKafkaVoters`].
    pub voters: Vec<Voter>,
}

impl Body for EnableKafka {
    fn since(&self) -> FeatureLevel {
        if self.id_base < 0 {
            FeatureLevel::STORED_HOLDS
        } else {
            FeatureLevel::ZERO
        }
    }

    fn check(&self) -> Result<(), Rejection> {
        check_list(&self.voters)
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let (id_base, voters) = (9000, fixtures::voters(&[1, 2]));
        Some((Self { id_base, voters }, Reply::KafkaUpdated(7)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let id_base = if rng.once_in(4) { 4 } else { 9000 };
        let voters = fixtures::voters(&[1]);
        Some(Self { id_base, voters })
    }
}

impl EnableKafka {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let image = context.image;
        if image.serves_kafka() {
            return Ok(Decision::for_kafka(Vec::new()));
        }
        check_existing_rows(image)?;
        check_ids(image, self.id_base, &self.voters)?;
        let (offset, lost) = lost_offsets::start_at(image, context.index);
        let base = self.id_base.to_string();
        let mut changes = vec![Change::put(Scope::Kafka, ID_BASE, base)];
        changes.extend(voters::put(image, self.id_base, &self.voters));
        changes.extend(lost);
        changes.extend(served::start(image));
        changes.extend(features::INITIAL_LEVELS.map(|(name, level)| features::put(name, level)));
        changes.extend(default_min_isr(context)?);
        let mut decision = Decision::for_kafka(changes);
        decision.kafka_offset = Some(offset);
        Ok(decision)
    }
}

/// Rejects a state that would stop a broker.
fn check_existing_rows(image: &Image) -> Result<(), Rejection> {
    let reserved = TopicName::parse(METADATA_TOPIC)?;
    if image.topic_by_name(&reserved).is_some() {
        let rule = "Kafka reserves this name; delete the topic before you enable Kafka";
        let code = RejectionCode::InvalidTopic;
        return Err(Rejection::new(code, "topicName", reserved, rule));
    }
    conflicts::check_kafka_brokers(image)?;
    image
        .brokers()
        .try_for_each(|broker| image.check_kafka_broker_id(broker.id))
}

/// Returns the changes that set a cluster-wide `min.insync.replicas`, unless there is one.
fn default_min_isr(context: &Context<'_>) -> Result<Vec<Change>, Rejection> {
    let scope = Scope::Broker(None);
    let current = context.image.property(&scope, MIN_INSYNC_REPLICAS);
    if current.is_some() {
        return Ok(Vec::new());
    }
    let alter = AlterConfigs {
        resource: ConfigResource::Scope(scope),
        edits: vec![ConfigEdit {
            name: MIN_INSYNC_REPLICAS.to_owned(),
            action: ConfigAction::Set,
            value: INITIAL_MIN_INSYNC_REPLICAS.to_owned(),
        }],
    };
    Ok(alter.decide(context)?.changes)
}

wire_struct! { EnableKafka = EnableKafka { id_base, voters } }

#[cfg(test)]
mod tests {
    use crate::RejectionCode::{InvalidRequest, InvalidTopic};
    use crate::tests::fixtures::{Cluster, create, delete, register, set};
    use crate::tests::kafka::{enable, serving, voters};
    use crate::{Command, EnableKafka, MIN_INSYNC_REPLICAS, Reply, Scope};

    #[test]
    fn enabling_sets_the_features_voters_and_first_offset() {
        let mut cluster = Cluster::with_brokers(1);
        assert!(!cluster.image.serves_kafka());
        assert_eq!(cluster.image.kafka_features().count(), 0);
        let applied = cluster.apply(&cluster.envelope(enable()));
        assert_eq!(applied.outcome, Ok(Reply::KafkaUpdated(8)));
        assert_eq!(applied.changes.kafka, None);
        let image = &cluster.image;
        assert!(image.serves_kafka() && image.lost_offsets().is_empty());
        assert_eq!(image.kafka_offset(), 1);
        assert_eq!(image.kafka_voters(), voters(&[1]));
        let features = [
            ("metadata.version", 25),
            ("eligible.leader.replicas.version", 1),
            ("group.version", 1),
            ("transaction.version", 2),
        ];
        assert!(image.kafka_features().eq(features));
        assert_eq!(image.flags().count(), 0);
    }

    #[test]
    fn enabling_sets_min_insync_replicas_only_if_it_is_unset() {
        let mut configured = Cluster::new();
        configured.expect(set("brokers/default", MIN_INSYNC_REPLICAS, "1"));
        for (mut cluster, expected) in [(Cluster::new(), "2"), (configured, "1")] {
            cluster.expect(enable());
            let scope = Scope::Broker(None);
            let value = cluster.image.property(&scope, MIN_INSYNC_REPLICAS);
            assert_eq!(value, Some(expected));
        }
    }

    #[test]
    fn base_of_minus_one_gives_node_1_the_id_0_from_level_7() {
        let enable = |id_base| {
            let voters = voters(&[1]);
            Command::EnableKafka(EnableKafka { id_base, voters })
        };
        assert_eq!((enable(0).since().0, enable(-1).since().0), (6, 7));
        let mut cluster = Cluster::new();
        cluster.expect_rejection(enable(-2), InvalidRequest, "voters.nodeId");
        cluster.expect(enable(-1));
        assert_eq!(cluster.image.kafka_id(crate::NodeId(1)), 0);
        assert_eq!(cluster.image.kafka_id_base(), -1);
    }

    #[test]
    fn enabling_again_changes_nothing() {
        let mut cluster = serving(1);
        let before = cluster.image.clone();
        let again = Command::EnableKafka(EnableKafka {
            id_base: 100,
            voters: voters(&[2]),
        });
        assert_eq!(cluster.expect(again), Reply::KafkaUpdated(0));
        assert_eq!(cluster.image.state_hash(), before.state_hash());
        assert_eq!(cluster.image.kafka_offset(), before.kafka_offset());
    }

    #[test]
    fn enabling_is_rejected_if_existing_rows_would_stop_a_broker() {
        let mut cluster = Cluster::with_brokers(1);
        cluster.expect(create("__cluster_metadata", 1, 1));
        cluster.expect_rejection(enable(), InvalidTopic, "topicName");
        cluster.expect(delete("__cluster_metadata"));
        cluster.expect(register(9001));
        cluster.expect_rejection(enable(), InvalidRequest, "voters.nodeId");
        assert!(!cluster.image.serves_kafka());
    }
}
