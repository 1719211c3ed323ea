//! Tests for upgrades: approvals, maintenance windows, feature levels, images of older releases,
//! and plan-only mode.

use dmq_crd::names::annotation;
use dmq_crd::{FeatureLevelRaise, MaintenanceWindow, MemberReplacement, Reason, UpdateType};

use super::fixture::{Fixture, PlanExt as _, steady};
use super::model::Log;
use crate::observed::Author;
use crate::plan::{Action, Plan, Requeue, Stage};

fn supervised(replicas: i32) -> Fixture {
    let fixture =
        Fixture::running(replicas).spec(|spec| spec.update_strategy.type_ = UpdateType::Supervised);
    fixture.new_template()
}

fn approved(fixture: Fixture, revision: &str) -> Fixture {
    fixture.annotated(annotation::APPROVED_REVISION, revision)
}

#[test]
fn supervised_update_waits_for_approval_after_first_pod() {
    assert_eq!(supervised(3).plan().deletes(), Some("meta-2"));
    let fixture = supervised(3).replaced(2);
    let plan = fixture.plan();
    assert!(plan.is_harmless() && plan.at(Stage::RollPaused));
    assert_eq!(plan.stalled(), Some("ApprovalRequired"));
    let command =
        "kubectl -n default annotate --overwrite dmqmc/meta dmq.io/approved-revision=meta-new";
    assert_eq!(plan.message().lines().last(), Some(command));
    for text in ["meta-new", " \"META-new\" "] {
        let plan = approved(fixture.clone(), text).plan();
        assert_eq!(plan.deletes(), Some("meta-1"), "{text}");
    }
    let plan = approved(fixture, "meta-r0").plan();
    assert_eq!(
        plan.stalled(),
        Some("ApprovalRequired"),
        "the approval is for an earlier revision"
    );
}

#[test]
fn supervised_update_does_not_request_approval_for_unhealthy_pod() {
    let plan = supervised(3)
        .replaced(2)
        .failed(2, "CrashLoopBackOff")
        .plan();
    assert_eq!(plan.stalled(), Some("RollPaused"));
    let plan = supervised(3).replaced(2).broken(2, "Error").plan();
    assert_eq!((plan.stalled(), plan.waits()), (None, Some("PodStarting")));
}

#[test]
fn supervised_rollback_needs_no_approval() {
    let before = |revision: &str| {
        let revision = Some(revision.to_owned());
        let fixture = supervised(3).replaced(2).replaced(1);
        fixture.status(|status| status.current_revision = revision)
    };
    assert!(before("meta-new").plan().transfers_to().is_some());
    assert!(before("meta-r0").plan().is_harmless());
}

/// Returns a scene in which a new operator release changes the template, at 22:30 on a Tuesday.
fn new_operator(schedule: &str, minutes: i32) -> Fixture {
    let window = MaintenanceWindow {
        schedule: schedule.to_owned(),
        duration_minutes: minutes,
    };
    let fixture =
        Fixture::running(3).spec(|spec| spec.update_strategy.maintenance_window = Some(window));
    changed_by(fixture, Author::Operator)
}

fn changed_by(mut fixture: Fixture, author: Author) -> Fixture {
    let set = fixture
        .observed
        .stateful_set
        .as_mut()
        .expect("StatefulSet exists");
    (set.applied, set.template_change) = (false, Some(author));
    fixture
}

fn applies(plan: &Plan) -> bool {
    let is_apply = |action: &Action| matches!(action, Action::ApplyStatefulSet { .. });
    plan.actions.iter().any(is_apply)
}

#[test]
fn template_change_by_the_operator_waits_for_the_maintenance_window() {
    let plan = new_operator("0 3 * * SUN", 60).plan();
    assert!(!applies(&plan) && plan.at(Stage::Steady));
    assert_eq!((plan.stalled(), plan.waits()), (None, None));
    assert_eq!(plan.requeue, Requeue::Idle);
    let why = plan.report.postponed.expect("template is postponed");
    assert_eq!(why.reason, Reason::MaintenanceWindow);
    for part in [
        "window, at 2023-11-19T03:00:00Z",
        "kubectl -n default annotate --overwrite dmqmc/meta dmq.io/restartedAt=",
    ] {
        assert!(why.message.contains(part), "{}", why.message);
    }
    for (schedule, minutes, is_open) in [
        ("0 22 * * *", 60, true),
        ("0 22 * * *", 30, false),
        ("30 22 * * TUE", 5, true),
        ("0 0 * * SUN", 10_080, true),
    ] {
        let plan = new_operator(schedule, minutes).plan();
        assert_eq!(applies(&plan), is_open, "{schedule}, {minutes} minutes");
    }
}

#[test]
fn user_change_ignores_maintenance_window() {
    let plan = changed_by(new_operator("0 3 * * SUN", 60), Author::User).plan();
    assert!(applies(&plan));
    let mut scaled = new_operator("0 3 * * SUN", 60);
    scaled
        .observed
        .stateful_set
        .as_mut()
        .expect("StatefulSet exists")
        .replicas = 5;
    assert!(applies(&scaled.plan()), "scaling should not wait");
}

/// Returns a scene in which the members support level 3 and `level` is active.
fn at_level(level: u32) -> Fixture {
    let mut fixture = Fixture::running(3);
    let features = fixture
        .leader()
        .features
        .as_mut()
        .expect("features are known");
    features.feature_level = level;
    fixture
}

fn raises(plan: &Plan) -> bool {
    let is_raise = |action: &Action| matches!(action, Action::RaiseFeatureLevel { level: 3, .. });
    plan.actions.iter().any(is_raise)
}

#[test]
fn feature_level_is_raised_after_rolling_update_completes() {
    let plan = at_level(2).plan();
    assert!(raises(&plan));
    assert_eq!(plan.waits(), Some("RaisingFeatureLevel"));
    let not = vec![
        (at_level(3), "already at the highest level"),
        (at_level(0), "the controller sets the first level"),
        (
            at_level(2).new_template().replaced(1).replaced(2),
            "a pod is outdated",
        ),
        (at_level(2).down(1, 5), "a member is down"),
        (at_level(2).silent(1), "a node is unresponsive"),
        (at_level(2).leaderless(), "there is no controller"),
    ];
    for (fixture, why) in not {
        assert!(!raises(&fixture.plan()), "{why}");
    }
    let held = |spec: &mut dmq_crd::DmqMetadataClusterSpec| {
        spec.update_strategy.feature_level = FeatureLevelRaise::Manual;
    };
    let plan = at_level(2).spec(held).plan();
    assert!(!raises(&plan) && plan.at(Stage::Steady));
    assert_eq!(plan.waits(), None);
}

/// Returns a scene in which all pods run the tag `pods` and the spec requests `tag`.
fn image(pods: &str, tag: &str) -> Fixture {
    let tag = tag.to_owned();
    let mut fixture = Fixture::running(3).spec(|spec| spec.image.tag = Some(tag));
    for pod in fixture.observed.pods.values_mut() {
        pod.image = Some(format!("example.test/dmq-metadata:{pods}"));
    }
    fixture
}

#[test]
fn image_tag_is_checked_like_a_version() {
    for tag in ["1.2.9", "v1.2.9", "1.2.9-alpine", "1.5.0"] {
        let plan = image("1.3.0", tag).plan();
        assert_eq!(plan.report.rejected.len(), 1, "{tag}");
        assert_eq!(plan.report.rejected[0].reason, Reason::UpgradeRejected);
        assert!(!applies(&plan), "{tag}");
    }
    for tag in ["1.3.0", "1.4.0", "latest", "nightly_2026-11-23"] {
        assert!(applies(&image("1.3.0", tag).plan()), "{tag}");
    }
    assert!(
        applies(&image("1.2.9", "1.2.9").plan()),
        "a pod already runs this image"
    );
}

#[test]
fn version_of_a_digest_pinned_image_is_checked_on_the_first_new_pod() {
    let first = |version: &str, allowed: &str| {
        let digest = Some(format!("sha256:{}", "0".repeat(64)));
        let mut fixture = Fixture::running(3).spec(|spec| spec.image.digest = digest);
        fixture = fixture.new_template().replaced(2);
        fixture
            .observed
            .members
            .get_mut(&2)
            .expect("member exists")
            .version = version.to_owned();
        fixture
            .annotated(annotation::ALLOW_UNSAFE_UPGRADE, allowed)
            .plan()
    };
    for version in ["1.3.0", "1.4.0"] {
        assert_eq!(first(version, "").deletes(), Some("meta-1"), "{version}");
    }
    for version in ["1.2.0", "1.5.0"] {
        let plan = first(version, "");
        assert!(plan.is_harmless());
        assert_eq!(plan.stalled(), Some("UpgradeRejected"), "{version}");
        assert!(plan.message().contains(version), "{}", plan.message());
        assert_eq!(
            first(version, "true").deletes(),
            Some("meta-1"),
            "{version}"
        );
    }
}

#[test]
fn quorum_of_an_unsupported_release_is_left_unchanged() {
    let on = |version: &str| {
        let mut fixture = Fixture::running(3).new_template();
        fixture = fixture.spec(|spec| spec.version = Some("0.6.0".to_owned()));
        for member in fixture.observed.members.values_mut() {
            member.version = version.to_owned();
        }
        fixture.status(|status| status.version = Some(version.to_owned()))
    };
    let mut unresponsive = on("0.5.9").leaderless();
    unresponsive.observed.members.clear();
    let overridden = on("0.5.9").annotated(annotation::ALLOW_UNSAFE_UPGRADE, "true");
    for fixture in [on("0.5.9"), unresponsive, overridden] {
        let plan = fixture.plan();
        assert_eq!(plan.stalled(), Some("UpgradeRejected"));
        assert!(
            plan.message().contains("Install operator 0.6.0"),
            "{plan:?}"
        );
        assert!(plan.is_harmless() && !applies(&plan), "{plan:?}");
        assert!(!plan.actions.contains(&Action::ApplyOwnedResources));
    }
    assert_eq!(on("0.6.0").plan().deletes(), Some("meta-2"));
}

#[test]
fn unsupported_release_is_not_started() {
    let created = Fixture::created(3).spec(|spec| spec.version = Some("0.5.0".to_owned()));
    let plan = created.plan();
    assert_eq!(plan.stalled(), Some("UpgradeRejected"));
    assert!(plan.message().contains("requires 0.6.0 or later"));
    assert!(plan.at(Stage::Blocked) && !applies(&plan), "{plan:?}");
}

#[test]
fn plan_only_mode_describes_steps_without_acting() {
    let preview = |fixture: &Fixture, value: &str| {
        let plan = fixture
            .clone()
            .annotated(annotation::PLAN_ONLY, value)
            .plan();
        assert!(plan.actions.is_empty() && plan.at(Stage::Suspended));
        plan.report.preview.expect("preview is set")
    };
    let rolling = Fixture::running(3).new_template();
    let wanted = "Planned steps: restart pod meta-2: pod template changed";
    for value in ["true", "TRUE ", "yes", ""] {
        assert_eq!(preview(&rolling, value), wanted, "{value:?}");
    }
    for value in ["false", " \"No\""] {
        let plan = rolling
            .clone()
            .annotated(annotation::PLAN_ONLY, value)
            .plan();
        assert_eq!(plan.deletes(), Some("meta-2"), "{value}");
    }
    assert_eq!(
        preview(&Fixture::running(3), "true"),
        "No changes are needed"
    );
    let changed = changed_by(Fixture::running(3), Author::User);
    assert_eq!(
        preview(&changed, "true"),
        "Planned steps: apply the changed spec; restart the pods one at a time, controller last"
    );
    let blind = Fixture::running(3).new_template().terminating(1);
    assert_eq!(
        preview(&blind, "true"),
        "No steps can be planned yet: pod meta-1 is terminating"
    );
    assert!(preview(&Fixture::created(3), "true").contains("assign cluster ID"));
}

/// A replacement that was only previewed must not later be treated as started.
#[test]
fn plan_only_mode_does_not_record_replacement() {
    let mut world = steady(3);
    world.edit(|spec| spec.recovery.member_replacement = MemberReplacement::Automatic);
    world.plan_only(true);
    world.damage_volume(2, false);
    for _ in 0..60 {
        world.tick();
        let plan = world.reconcile(&mut Log::default());
        assert!(plan.report.automatic_replacement.is_none(), "{plan:?}");
    }
    let status = world.cluster.status.as_ref().expect("status is written");
    assert_eq!(status.automatic_replacement, None);
}
