//! The feature level. An older release cannot read the data after a raise, so the raise comes after a complete roll.

use dmq_api::rest::features::FeaturesResponse;
use dmq_crd::{FeatureLevelRaise, Reason};

use super::builder::PlanBuilder;
use super::types::Action;
use super::view::{Health, View};
use crate::observed::Leader;

/// Raises the level to the highest that the controller knows. No pod is outdated, so the others know it too; the controller
/// refuses it otherwise. Returns whether there is something to raise.
pub(super) fn raise(view: &View<'_>, leader: &Leader, plan: &mut PlanBuilder) -> bool {
    let is_automatic = view.strategy().feature_level == FeatureLevelRaise::Automatic;
    let Some(levels) = behind(leader).filter(|_| is_automatic && all_are_healthy(view)) else {
        return false;
    };
    let (now, next) = (levels.feature_level, levels.supported_max);
    let message = format!("the feature level is raised from {now} to {next}");
    plan.wait(Reason::RaisingFeatureLevel, message);
    plan.act(Action::RaiseFeatureLevel {
        controller: leader.ordinal(),
        level: next,
    });
    true
}

/// The levels, if the one in force is not the highest that the controller knows. A new quorum has no level for a moment, and the
/// controller sets the first one.
pub(super) fn behind(leader: &Leader) -> Option<&FeaturesResponse> {
    let levels = leader.features.as_ref()?;
    (1..levels.supported_max)
        .contains(&levels.feature_level)
        .then_some(levels)
}

fn all_are_healthy(view: &View<'_>) -> bool {
    view.ordinals().all(|ordinal| {
        let pod = view.pod(ordinal).filter(|pod| !pod.terminating);
        pod.is_some_and(|pod| view.health(ordinal, pod) == Health::Healthy)
    })
}
