//! `UPDATE_KAFKA_HOLDS` stores what the controller has learned from the fetches of Kafka brokers.

use super::body::Body;
use super::decision::{Context, Decision};
use crate::rows::ids::{BrokerId, DirectoryId, FeatureLevel};
use crate::rows::kafka::{HOLDS_MAX, Hold};
use crate::rows::rejection::{Rejection, RejectionCode};
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::wire::wire_struct;
use crate::rules::kafka::{holds, served};

/// A request to replace the holds, and to record that unchecked brokers may be served.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UpdateKafkaHolds {
    pub holds: Vec<Hold>,
    /// A broker that is not unchecked is ignored.
    pub checked: Vec<BrokerId>,
    /// The metadata directories that are about to be served for the first time.
    pub served: Vec<DirectoryId>,
}

impl Body for UpdateKafkaHolds {
    fn since(&self) -> FeatureLevel {
        if self.served.is_empty() {
            FeatureLevel::ZERO
        } else {
            FeatureLevel::LINEAGE
        }
    }

    fn check(&self) -> Result<(), Rejection> {
        let count = self
            .holds
            .len()
            .max(self.checked.len())
            .max(self.served.len());
        if count > HOLDS_MAX {
            let rule = format!("at most {HOLDS_MAX} brokers are allowed in each list");
            let code = RejectionCode::InvalidRequest;
            return Err(Rejection::new(code, "holds", count, &rule));
        }
        Ok(())
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let (holds, checked) = (vec![tests::hold(1, 900)], vec![BrokerId(2)]);
        Some((
            Self {
                holds,
                checked,
                served: Vec::new(),
            },
            Reply::KafkaUpdated(2),
        ))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        Some(Self {
            holds: (0..rng.scaled(3)).map(|id| tests::hold(id, 900)).collect(),
            checked: vec![BrokerId(rng.scaled(6))],
            served: Vec::new(),
        })
    }
}

impl UpdateKafkaHolds {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let image = context.serving_kafka()?;
        let changes = holds::put(image, &self.holds).into_iter();
        let changes = changes.chain(holds::check(image, &self.checked));
        let changes = changes.chain(served::add(image, &self.served));
        Ok(Decision::for_kafka(changes.collect()))
    }
}

wire_struct! { UpdateKafkaHolds = UpdateKafkaHolds { holds, checked, served } }

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kafka::HoldCause;
    use crate::tests::fixtures::{Cluster, brokers, register};
    use crate::tests::kafka::{enable, kafka_broker, recover, serving};
    use crate::{Command, ConfirmKafkaRecovery};

    pub(super) fn hold(broker: u32, offset: u64) -> Hold {
        Hold {
            broker: BrokerId(broker),
            directory: DirectoryId::from_u128(100),
            offset,
            cause: HoldCause::Foreign,
        }
    }

    fn update(holds: &[Hold], checked: &[u32]) -> Command {
        let (holds, checked) = (holds.to_vec(), brokers(checked));
        Command::UpdateKafkaHolds(UpdateKafkaHolds {
            holds,
            checked,
            served: Vec::new(),
        })
    }

    #[test]
    fn confirmation_ends_only_the_holds_of_lost_offsets() {
        let mut cluster = serving(3);
        recover(&mut cluster);
        let with = |cause, broker| Hold {
            cause,
            ..hold(broker, 900)
        };
        let causes = [HoldCause::Lost, HoldCause::Foreign, HoldCause::Dormant];
        let holds: Vec<Hold> = causes
            .into_iter()
            .zip(1..)
            .map(|it| with(it.0, it.1))
            .collect();
        let offset = cluster.image.kafka_offset();
        cluster.expect(update(&holds, &[]));
        assert_eq!(cluster.image.holds(), holds);
        assert_eq!(cluster.image.kafka_offset(), offset);
        assert!(cluster.image.active_holds().eq(&holds[..2]));
        cluster.expect(Command::ConfirmKafkaRecovery(ConfirmKafkaRecovery));
        assert!(cluster.image.active_holds().eq(&holds[1..2]));
        let image = &cluster.image;
        let is_foreign = |it: &Hold| image.is_foreign_log(it.broker, it.directory, it.offset);
        assert!(holds.iter().map(is_foreign).eq([false, true, true]));
        assert!(!is_foreign(&hold(2, 901)));
    }

    #[test]
    fn new_incarnation_lists_its_kafka_brokers_until_each_is_checked() {
        let mut cluster = serving(2);
        cluster.expect(register(3));
        recover(&mut cluster);
        assert_eq!(cluster.image.unchecked_brokers(), brokers(&[1, 2]));
        assert_eq!(cluster.expect(update(&[], &[2, 7])), Reply::KafkaUpdated(1));
        assert_eq!(cluster.expect(update(&[], &[2])), Reply::KafkaUpdated(0));
        assert_eq!(cluster.image.unchecked_brokers(), brokers(&[1]));
        cluster.expect(update(&[], &[1]));
        assert!(cluster.image.unchecked_brokers().is_empty());
    }

    fn serve(ids: std::ops::Range<u128>) -> Command {
        Command::UpdateKafkaHolds(UpdateKafkaHolds {
            served: ids.map(DirectoryId::from_u128).collect(),
            ..UpdateKafkaHolds::default()
        })
    }

    #[test]
    fn served_directories_are_listed_only_while_the_list_is_complete() {
        let is_new =
            |cluster: &Cluster, id| cluster.image.has_never_served(DirectoryId::from_u128(id));
        let mut cluster = serving(1);
        cluster.expect(serve(1..1_001));
        assert_eq!(
            [0, 7, 5_000].map(|id| is_new(&cluster, id)),
            [false, false, true]
        );
        cluster.expect(serve(1_001..2_001));
        assert!(!is_new(&cluster, 5_000));

        let mut upgraded = Cluster::at_level(FeatureLevel::STORED_HOLDS);
        upgraded.expect(enable());
        upgraded.expect_rejection(serve(1..2), RejectionCode::UnsupportedVersion, "command");
        upgraded.expect(Command::SetFeatureLevel(FeatureLevel::LINEAGE));
        upgraded.expect(serve(1..2));
        assert!(!is_new(&upgraded, 5_000));
    }

    /// Nothing could remove a broker from the list at that level.
    #[test]
    fn no_broker_is_unchecked_at_level_6() {
        let mut cluster = Cluster::at_level(FeatureLevel::DATA_PROTECTION);
        cluster.expect(enable());
        cluster.expect(Command::RegisterBroker(kafka_broker(1)));
        recover(&mut cluster);
        assert!(cluster.image.unchecked_brokers().is_empty());
    }
}
