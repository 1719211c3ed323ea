//! `SET_FEATURE_LEVEL` raises the feature level. Its body is the new level.

use super::body::Body;
use super::decision::{Context, Decision};
use crate::rows::config::LEVEL_7;
use crate::rows::ids::FeatureLevel;
use crate::rows::rejection::{Rejection, RejectionCode};
use crate::rows::reply::Reply;
use crate::rules::replay;

impl Body for FeatureLevel {
    fn check(&self) -> Result<(), Rejection> {
        if *self > Self::MAX {
            let rule = format!("this version supports levels up to {}", Self::MAX);
            let code = RejectionCode::UnsupportedVersion;
            return Err(Rejection::new(code, "featureLevel", self, &rule));
        }
        Ok(())
    }
}

/// Rejects a downgrade, and any level that a registered broker does not support. Setting the
/// current level again has no effect.
pub(super) fn decide(context: &Context<'_>, level: FeatureLevel) -> Result<Decision, Rejection> {
    let current = context.image.feature_level();
    if level < current {
        let rule = format!("the feature level is already {current} and cannot be lowered");
        let code = RejectionCode::FeatureUpdateFailed;
        return Err(Rejection::new(code, "featureLevel", level, &rule));
    }
    if let Some(broker) = context
        .image
        .brokers()
        .find(|broker| !broker.supports_level(level))
    {
        let rule = format!(
            "broker {} does not support it; upgrade or unregister the broker",
            broker.id
        );
        let code = RejectionCode::FeatureUpdateFailed;
        return Err(Rejection::new(code, "featureLevel", level, &rule));
    }
    let mut decision = Decision::new(Reply::FeatureLevelSet(level), Vec::new());
    if current < LEVEL_7 && level >= LEVEL_7 {
        decision.changes = replay::delete_namesakes(context.image);
    }
    decision.feature_level = (level > current).then_some(level);
    Ok(decision)
}

#[cfg(test)]
mod tests {
    use crate::RejectionCode::{FeatureUpdateFailed, UnsupportedVersion};
    use crate::tests::fixtures::{Cluster, create, register};
    use crate::{ApplyError, Command, FeatureLevel, Reply, StateHash, apply, preview};

    #[test]
    fn level_0_accepts_only_set_feature_level() {
        let mut cluster = Cluster::empty();
        cluster.expect_rejection(register(1), UnsupportedVersion, "command");
        let applied = cluster.keyed("k", 1, create("orders", 1, 1));
        assert_eq!(applied.outcome.unwrap_err().code, UnsupportedVersion);
        assert_eq!(applied.changes.rows, []);
        let level = FeatureLevel(1);
        assert_eq!(
            cluster.expect(Command::SetFeatureLevel(level)),
            Reply::FeatureLevelSet(level)
        );
        assert_eq!(cluster.image.feature_level(), level);
        cluster.expect(register(1));
    }

    #[test]
    fn state_hash_is_zero_at_level_0() {
        let mut cluster = Cluster::empty();
        cluster.log_time = 5;
        cluster.expect(Command::SetFeatureLevel(FeatureLevel::ZERO));
        assert_eq!(cluster.image.state_hash(), StateHash(0));
        cluster.expect(Command::SetFeatureLevel(FeatureLevel(1)));
        assert_ne!(cluster.image.state_hash(), StateHash(0));
        assert_eq!(cluster.image.state_hash(), cluster.image.rehash());
    }

    #[test]
    fn level_can_be_set_again_but_not_lowered() {
        let mut cluster = Cluster::at_level(FeatureLevel(1));
        cluster.expect(Command::SetFeatureLevel(FeatureLevel(1)));
        cluster.expect(Command::SetFeatureLevel(FeatureLevel(2)));
        let lower = Command::SetFeatureLevel(FeatureLevel(1));
        cluster.expect_rejection(lower, FeatureUpdateFailed, "featureLevel");
    }

    #[test]
    fn entry_with_unsupported_level_is_not_applied() {
        let mut cluster = Cluster::new();
        let before = cluster.image.clone();
        let level = FeatureLevel(FeatureLevel::MAX.0 + 1);
        let envelope = cluster.envelope(Command::SetFeatureLevel(level));
        let index = cluster.image.index().next();
        let error = apply(&mut cluster.image, index, &envelope).unwrap_err();
        assert_eq!(error, ApplyError::UnknownEntry { index, level });
        assert_eq!(cluster.image, before);
        assert_eq!(
            preview(&cluster.image, &envelope).unwrap_err().code,
            UnsupportedVersion
        );
    }
}
