//! Tests for the conditions of postponed upgrades and plan-only mode.

use dmq_api::rest::features::FeaturesResponse;
use dmq_crd::condition::{PAUSED, READY, RECONCILING, STALLED, UP_TO_DATE};
use dmq_crd::{FeatureLevelRaise, Reason};

use super::fixture::{condition, running, summary};
use crate::observed::Problem;
use crate::plan::Stage;

/// Upgrading the operator must not make a quorum look unhealthy.
#[test]
fn quorum_stays_ready_while_waiting_for_the_maintenance_window() {
    let mut reconcile = running().not_applied();
    let problem = Problem::new(Reason::MaintenanceWindow, "It begins on Sunday.");
    reconcile.plan.report.postponed = Some(problem);
    let status = reconcile.status(Some(&running().settled()));
    assert_eq!(summary(&status, UP_TO_DATE), "False MaintenanceWindow");
    assert_eq!(
        condition(&status, UP_TO_DATE).message,
        "It begins on Sunday."
    );
    assert_eq!(summary(&status, READY), "True AsExpected");
    assert_eq!(status.condition(RECONCILING), None);
    assert_eq!(status.condition(STALLED), None);
}

#[test]
fn feature_level_that_must_be_raised_manually_is_reported() {
    let message_for = |feature_level: u32, raise: FeatureLevelRaise| {
        let mut reconcile = running().spec(|spec| spec.update_strategy.feature_level = raise);
        let leader = reconcile.observed.leader.as_mut().expect("a leader");
        leader.features = Some(FeaturesResponse {
            feature_level,
            supported_min: 1,
            supported_max: 3,
            flags: Vec::new(),
        });
        let status = reconcile.status(None);
        condition(&status, UP_TO_DATE).message.clone()
    };
    let held = message_for(1, FeatureLevelRaise::Manual);
    assert!(held.contains("The feature level is 1"), "{held}");
    assert!(
        held.contains("`spec.updateStrategy.featureLevel: Automatic` to raise it to 3."),
        "{held}"
    );
    for (level, raise) in [
        (3, FeatureLevelRaise::Manual),
        (1, FeatureLevelRaise::Automatic),
    ] {
        let actual = message_for(level, raise);
        assert!(!actual.contains("feature level"), "{actual}");
    }
}

#[test]
fn plan_only_preview_appears_in_the_paused_condition() {
    let mut reconcile = running()
        .stage(Stage::Suspended)
        .generation(2)
        .not_applied();
    reconcile.plan.report.preview =
        Some("Its next steps would be: apply the changed spec".to_owned());
    let status = reconcile.status(None);
    assert_eq!(summary(&status, PAUSED), "True PlanOnly");
    let message = &condition(&status, PAUSED).message;
    assert!(
        message.ends_with("would be: apply the changed spec."),
        "{message}"
    );
    assert_eq!(summary(&status, READY), "False PlanOnly");
}
