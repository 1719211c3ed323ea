//! Raises the feature level. Older releases cannot read the data afterwards, so this happens only
//! after a rolling update has completed.

use dmq_api::rest::features::FeaturesResponse;
use dmq_crd::{FeatureLevelRaise, Reason};

use super::builder::PlanBuilder;
use super::types::Action;
use super::view::{Health, View};
use crate::observed::Leader;

/// Raises the level to the highest one the controller supports, and returns whether a raise was
/// planned. No pod is outdated, so the other members support that level too; otherwise the
/// controller rejects the request.
pub(super) fn raise(view: &View<'_>, leader: &Leader, plan: &mut PlanBuilder) -> bool {
    let is_automatic = view.strategy().feature_level == FeatureLevelRaise::Automatic;
    let Some(levels) = behind(leader).filter(|_| is_automatic && all_are_healthy(view)) else {
        return false;
    };
    let (now, next) = (levels.feature_level, levels.supported_max);
    let message = format!("raising the feature level from {now} to {next}");
    plan.wait(Reason::RaisingFeatureLevel, message);
    plan.act(Action::RaiseFeatureLevel {
        controller: leader.ordinal(),
        level: next,
    });
    true
}

/// Returns the levels if the active one is below the highest that the controller supports. Ignores
/// level 0, which a new quorum has briefly until the controller sets the first level.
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
