//! Raises data from an older release to [`FeatureLevel::MIN`].
//!
//! The level is part of the state hash, so it must be raised through the log. A member of the
//! previous release may apply those entries too, so they use only what that release knows.

use crate::commands::{Command, RegisterBroker};
use crate::image::Brokers;
use crate::rows::broker::{Broker, BrokerFeatures};
use crate::rows::ids::FeatureLevel;

/// Returns the commands that raise an image at `level` with these brokers. No other command may
/// change a registration until they are applied.
///
/// A broker that declared a lower level would block the raise, so its registration is amended
/// first. It keeps its epoch and its session, but must support the level when it registers again.
pub fn raise(level: FeatureLevel, brokers: &Brokers) -> Vec<Command> {
    let brokers = brokers.values();
    let blocking = brokers.filter(|broker| !broker.supports_level(FeatureLevel::MIN));
    blocking
        .map(|broker| Command::RegisterBroker(amendment(broker, level)))
        .chain([Command::SetFeatureLevel(FeatureLevel::MIN)])
        .collect()
}

fn amendment(broker: &Broker, level: FeatureLevel) -> RegisterBroker {
    let features = broker.features.clone().map(|features| BrokerFeatures {
        level_min: features.level_min.min(level),
        level_max: features.level_max.max(FeatureLevel::MIN),
        ..features
    });
    RegisterBroker {
        broker_id: broker.id,
        cluster_id: None,
        incarnation: broker.incarnation,
        host: broker.host.clone(),
        port: broker.port,
        rack: broker.rack.clone(),
        listeners: broker.listeners.clone(),
        features,
        previous_epoch: None,
        live_from_epoch: None,
        kafka: broker.kafka.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{Cluster, assigned};
    use crate::{BrokerId, RejectionCode};

    #[test]
    fn broker_that_declared_a_lower_level_keeps_its_session_and_partitions() {
        for level in (4..FeatureLevel::MIN.0).map(FeatureLevel) {
            let mut cluster = Cluster::at_level_with_brokers(level, 2);
            cluster.expect(assigned("t", &[&[1, 2]]));
            let mut limited = amendment(cluster.image.broker(BrokerId(1)).unwrap(), level);
            limited.features = Some(BrokerFeatures {
                level_min: FeatureLevel(1),
                level_max: level,
                flags: vec!["zstd".parse().unwrap()],
            });
            cluster.expect(Command::RegisterBroker(limited.clone()));
            let before = cluster.image.clone();

            let commands = raise(level, before.broker_rows());
            assert_eq!(commands.len(), 2);
            for command in commands {
                cluster.expect(command);
            }
            assert_eq!(cluster.image.feature_level(), FeatureLevel::MIN);
            assert!(cluster.image.partitions().eq(before.partitions()));
            let [old, new] = [&before, &cluster.image].map(|image| image.broker(BrokerId(1)));
            let (old, new) = (old.unwrap(), new.unwrap());
            assert!(new.epoch == old.epoch && !new.fenced && new.supports_flag("zstd"));

            let code = |outcome: crate::Outcome| outcome.unwrap_err().code;
            let further = cluster.run(Command::SetFeatureLevel(FeatureLevel::MAX));
            assert_eq!(code(further), RejectionCode::FeatureUpdateFailed);
            let again = cluster.run(Command::RegisterBroker(limited));
            assert_eq!(code(again), RejectionCode::UnsupportedVersion);
        }
    }
}
