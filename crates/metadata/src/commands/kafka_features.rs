//! `UPDATE_KAFKA_FEATURES` changes the levels of Kafka's features, like Kafka's `UpdateFeatures`.

use super::body::Body;
use super::decision::{Context, Decision, repeated};
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::kafka::{FEATURES, FeatureUpdate, METADATA_VERSION, features};
use crate::rows::rejection::{Rejection, RejectionCode};
#[cfg(test)]
use crate::rows::reply::Reply;
use crate::rows::wire::wire_struct;

/// A request to change Kafka features atomically.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateKafkaFeatures {
    /// At most one update per feature.
    pub updates: Vec<FeatureUpdate>,
}

impl Body for UpdateKafkaFeatures {
    fn check(&self) -> Result<(), Rejection> {
        if let Some(name) = repeated(self.updates.iter().map(|update| &update.name)) {
            let rule = "the feature is listed more than once";
            let code = RejectionCode::InvalidRequest;
            return Err(Rejection::new(code, "feature", name, rule));
        }
        self.updates.iter().try_for_each(check_supported)
    }

    #[cfg(test)]
    fn example() -> Option<(Self, Reply)> {
        let updates = vec![
            tests::update(METADATA_VERSION, 27, false),
            tests::update("group.version", 0, true),
        ];
        Some((Self { updates }, Reply::KafkaUpdated(2)))
    }

    #[cfg(test)]
    fn draw(rng: &mut dmq_ids::Rng) -> Option<Self> {
        let feature = rng.pick(FEATURES)?;
        let level = *rng.pick(&[feature.min, feature.max])?;
        let updates = vec![tests::update(feature.name, level, rng.once_in(2))];
        Some(Self { updates })
    }
}

impl UpdateKafkaFeatures {
    pub(super) fn decide(&self, context: &Context<'_>) -> Result<Decision, Rejection> {
        let image = context.serving_kafka()?;
        let mut changes = Vec::new();
        for update in &self.updates {
            changes.extend(change_of(image, update)?);
        }
        Ok(Decision::for_kafka(changes))
    }
}

fn check_supported(update: &FeatureUpdate) -> Result<(), Rejection> {
    let rule = match FEATURES.iter().find(|known| known.name == update.name) {
        Some(known) if (known.min..=known.max).contains(&update.level) => return Ok(()),
        Some(known) if known.min == known.max => format!("it is fixed at level {}", known.min),
        Some(known) => format!("the quorum supports levels {} to {}", known.min, known.max),
        None => "the quorum does not support this feature".to_owned(),
    };
    Err(rejected(update, &rule))
}

/// Returns the change for one update, or `None` if the feature already has that level. Brokers that
/// are not Kafka brokers ignore these features, so they are not consulted.
fn change_of(image: &Image, update: &FeatureUpdate) -> Result<Option<Change>, Rejection> {
    let (name, level) = (update.name.as_str(), update.level);
    let current = image.kafka_feature(name);
    if level == current {
        return Ok(None);
    }
    for broker in image.brokers() {
        let levels = broker.kafka.as_ref().map(|kafka| kafka.levels(name));
        if let Some(levels) = levels.filter(|levels| !levels.contains(&level)) {
            let (id, (min, max)) = (broker.id, levels.into_inner());
            let rule = format!(
                "broker {id} supports levels {min} to {max}; upgrade or unregister the broker"
            );
            return Err(rejected(update, &rule));
        }
    }
    let rule = match (level < current, update.allow_downgrade) {
        (true, _) if name == METADATA_VERSION => "it cannot be lowered",
        (true, false) => "lowering it requires a downgrade",
        (false, true) => "a downgrade cannot raise it",
        (true, true) | (false, false) => return Ok(Some(features::put(name, level))),
    };
    Err(rejected(
        update,
        &format!("it is at level {current}, and {rule}"),
    ))
}

fn rejected(update: &FeatureUpdate, why: &str) -> Rejection {
    let rule = format!("cannot set level {}: {why}", update.level);
    let code = RejectionCode::InvalidUpdateVersion;
    Rejection::new(code, "feature", &update.name, &rule)
}

wire_struct! { UpdateKafkaFeatures = UpdateKafkaFeatures { updates } }

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RejectionCode::{InvalidRequest, InvalidUpdateVersion, UnsupportedVersion};
    use crate::tests::fixtures::{Cluster, register};
    use crate::tests::kafka::{kafka_broker, records, serving};
    use crate::{BrokerId, Command, UnregisterBroker};

    pub(super) fn update(name: &str, level: i16, allow_downgrade: bool) -> FeatureUpdate {
        FeatureUpdate {
            name: name.to_owned(),
            level,
            allow_downgrade,
        }
    }

    fn command(updates: &[(&str, i16, bool)]) -> Command {
        let updates = updates.iter().map(|it| update(it.0, it.1, it.2)).collect();
        Command::UpdateKafkaFeatures(UpdateKafkaFeatures { updates })
    }

    #[test]
    fn features_are_raised_lowered_and_disabled() {
        let mut cluster = serving(0);
        let updates = command(&[
            (METADATA_VERSION, 33, false),
            ("share.version", 2, false),
            ("group.version", 0, true),
            ("transaction.version", 1, true),
            ("kraft.version", 1, false),
        ]);
        assert_eq!(records(&mut cluster, updates.clone()), 4);
        assert_eq!(records(&mut cluster, updates), 0);
        let features = [
            (METADATA_VERSION, 33),
            ("eligible.leader.replicas.version", 1),
            ("share.version", 2),
            ("transaction.version", 1),
        ];
        assert!(cluster.image.kafka_features().eq(features));
    }

    #[test]
    fn invalid_update_rejects_the_whole_command() {
        let valid = ("streams.version", 1, false);
        Cluster::new().expect_rejection(command(&[valid]), InvalidRequest, "command");
        let mut cluster = serving(0);
        cluster.expect(command(&[(METADATA_VERSION, 27, false)]));
        cluster.expect_rejection(command(&[valid, valid]), InvalidRequest, "feature");
        for invalid in [
            (METADATA_VERSION, 26, true),
            (METADATA_VERSION, 34, false),
            ("share.version", 3, false),
            ("group.version", 0, false),
            ("group.version", -1, true),
            ("share.version", 1, true),
            ("eligible.leader.replicas.version", 0, true),
            ("kraft.version", 0, true),
            ("unknown.version", 0, true),
        ] {
            cluster.expect_rejection(command(&[valid, invalid]), InvalidUpdateVersion, "feature");
        }
    }

    #[test]
    fn levels_and_kafka_brokers_must_match_each_other() {
        let mut cluster = serving(1);
        cluster.expect(register(2));
        let updates = [(METADATA_VERSION, 26, false), ("share.version", 1, false)];
        for update in updates {
            cluster.expect_rejection(command(&[update]), InvalidUpdateVersion, "feature");
        }
        let broker_id = BrokerId(1);
        cluster.expect(Command::UnregisterBroker(UnregisterBroker { broker_id }));
        for update in updates {
            let mut raised = Cluster::empty();
            raised.image = cluster.image.clone();
            raised.expect(command(&[update]));
            let old = Command::RegisterBroker(kafka_broker(1));
            raised.expect_rejection(old, UnsupportedVersion, "features");
        }
    }
}
