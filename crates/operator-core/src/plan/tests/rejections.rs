//! Tests for changes that the operator rejects, and for the work that continues regardless.

use dmq_crd::names::annotation;

use super::fixture::{Fixture, PlanExt as _};
use crate::observed::{Conflict, CreateOnce};
use crate::plan::{Action, Plan, Requeue, Stage};

fn applies_template(plan: &Plan) -> bool {
    plan.actions
        .iter()
        .any(|action| matches!(action, Action::ApplyStatefulSet { .. }))
}

fn rejected(plan: &Plan) -> Vec<&str> {
    plan.report
        .rejected
        .iter()
        .map(|problem| problem.reason.as_str())
        .collect()
}

#[test]
fn terminating_resource_is_left_to_kubernetes() {
    let plan = Fixture::running(3).new_template().deleted().plan();
    assert!(plan.at(Stage::Deleting));
    assert!(plan.actions.is_empty());
}

#[test]
fn suspended_resource_is_only_observed() {
    let mut fixture = Fixture::running(3)
        .new_template()
        .spec(|spec| spec.suspend = true);
    fixture.pod(0).labelled_controller = false;
    let plan = fixture.plan();
    assert!(plan.at(Stage::Suspended));
    assert!(plan.actions.is_empty());
    assert_eq!(plan.report.updated, 0);
}

#[test]
fn invalid_spec_blocks_every_action_except_labelling_the_controller() {
    let mut fixture = Fixture::running(3).new_template();
    fixture.observed.invalid = vec![
        "spec.pod.env: POD_NAME is set by the operator".to_owned(),
        "spec.pod.resources: 1x is not a quantity".to_owned(),
    ];
    fixture.pod(0).labelled_controller = false;
    let plan = fixture.plan();
    assert!(plan.at(Stage::Invalid));
    assert_eq!(plan.stalled(), Some("InvalidSpec"));
    assert!(
        plan.message().contains("POD_NAME") && plan.message().contains("1x"),
        "{}",
        plan.message()
    );
    assert!(matches!(plan.actions[..], [Action::LabelController { .. }]));
}

#[test]
fn conflicting_resource_is_never_adopted() {
    let mut fixture = Fixture::created(3);
    fixture.observed.conflicts = vec![Conflict {
        object: "Service/meta".to_owned(),
        owner: "Deployment/shop".to_owned(),
        leaving: false,
    }];
    let plan = fixture.plan();
    assert!(plan.at(Stage::Blocked));
    assert_eq!(plan.stalled(), Some("NameConflict"));
    assert!(
        plan.message()
            .contains("Service/meta belongs to Deployment/shop"),
        "{}",
        plan.message()
    );
    assert!(plan.actions.is_empty());
}

#[test]
fn operator_waits_for_leftover_owned_resources_to_be_deleted() {
    let mut fixture = Fixture::running(3).leaderless();
    fixture.observed.conflicts = vec![Conflict {
        object: "Service/meta".to_owned(),
        owner: "an earlier DmqMetadataCluster/meta".to_owned(),
        leaving: true,
    }];
    let plan = fixture.clone().waiting(59).plan();
    assert_eq!((plan.stalled(), plan.waits()), (None, Some("NameConflict")));
    assert!(plan.actions.is_empty());
    assert_eq!(fixture.waiting(60).plan().stalled(), Some("NameConflict"));
}

#[test]
fn manual_stateful_set_scaling_is_reverted() {
    let mut fixture = Fixture::running(3);
    fixture
        .observed
        .stateful_set
        .as_mut()
        .expect("StatefulSet exists")
        .replicas = 2;
    let plan = fixture.plan();
    assert!(rejected(&plan).is_empty());
    assert!(
        plan.actions
            .iter()
            .any(|action| matches!(action, Action::ApplyStatefulSet { replicas: 3, .. }))
    );
}

#[test]
fn resize_is_rejected_if_the_storage_class_forbids_expansion() {
    let plan = Fixture::running(3)
        .spec(|spec| spec.storage.size = "20Gi".to_owned())
        .with_fixed_volumes()
        .plan();
    assert_eq!(rejected(&plan), ["ResizeRejected"]);
    assert!(
        plan.report.rejected[0]
            .message
            .contains("the log volume from 10Gi to 20Gi")
    );
    let sizes = plan.actions.iter().find_map(|action| match action {
        Action::ApplyStatefulSet { claim_sizes, .. } => Some(claim_sizes["log"].as_str()),
        _ => None,
    });
    assert_eq!(sizes, Some("10Gi"));
    let same = Fixture::running(3)
        .spec(|spec| spec.storage.size = "10240Mi".to_owned())
        .plan();
    assert!(rejected(&same).is_empty());
}

#[test]
fn recreated_stateful_set_keeps_size_of_existing_volumes() {
    let mut fixture = Fixture::running(3)
        .spec(|spec| spec.storage.size = "20Gi".to_owned())
        .with_fixed_volumes();
    fixture.observed.stateful_set = None;
    let plan = fixture.plan();
    assert_eq!(rejected(&plan), ["ResizeRejected"]);
    let message = &plan.report.rejected[0].message;
    assert!(
        message.contains("set spec.storage.size back to 10Gi"),
        "{message}"
    );
    let sizes = plan.actions.iter().find_map(|action| match action {
        Action::ApplyStatefulSet { claim_sizes, .. } => Some(claim_sizes["log"].as_str()),
        _ => None,
    });
    assert_eq!(sizes, Some("10Gi"));
}

#[test]
fn resize_rejection_names_field_and_previous_size() {
    let sized = |size: &str| {
        let fixture = Fixture::running(3).spec(|spec| spec.storage.size = size.to_owned());
        fixture.with_fixed_volumes().plan()
    };
    for size in ["20Gi", "9Gi"] {
        let plan = sized(size);
        let message = &plan.report.rejected[0].message;
        assert!(
            message.contains("set spec.storage.size back to 10Gi"),
            "{message}"
        );
    }
    assert!(
        rejected(&sized("10Gi")).is_empty(),
        "reverting the size should clear the rejection"
    );
}

#[test]
fn downgrade_or_skipped_release_requires_annotation() {
    for version in ["1.2.9", "1.5.0", "3.0.0"] {
        let fixture = Fixture::running(3).spec(|spec| spec.version = Some(version.to_owned()));
        let plan = fixture.plan();
        assert_eq!(rejected(&plan), ["UpgradeRejected"], "{version}");
        assert!(!applies_template(&plan));
        assert!(
            plan.actions.contains(&Action::ApplyOwnedResources),
            "owned resources should still be applied"
        );
        let plan = fixture
            .annotated(annotation::ALLOW_UNSAFE_UPGRADE, "true")
            .plan();
        assert!(
            rejected(&plan).is_empty() && applies_template(&plan),
            "{version}"
        );
    }
}

#[test]
fn next_release_is_rolled_out() {
    for version in ["1.3.0", "1.3.9", "1.4.0"] {
        let plan = Fixture::running(3)
            .spec(|spec| spec.version = Some(version.to_owned()))
            .plan();
        assert!(
            rejected(&plan).is_empty() && applies_template(&plan),
            "{version}"
        );
    }
}

#[test]
fn unfinished_upgrade_can_be_reverted() {
    let mut fixture = Fixture::running(3).new_template().replaced(2);
    fixture
        .observed
        .members
        .get_mut(&2)
        .expect("member exists")
        .version = "1.4.0".to_owned();
    assert!(rejected(&fixture.plan()).is_empty());
    for member in fixture.observed.members.values_mut() {
        member.version = "1.4.0".to_owned();
    }
    assert_eq!(
        rejected(&fixture.plan()),
        ["UpgradeRejected"],
        "a completed upgrade cannot be reverted"
    );
}

#[test]
fn rejected_version_does_not_block_current_rolling_update() {
    let mut fixture = Fixture::running(3)
        .new_template()
        .spec(|spec| spec.version = Some("0.9.0".to_owned()));
    fixture
        .observed
        .stateful_set
        .as_mut()
        .expect("StatefulSet exists")
        .applied = false;
    assert_eq!(fixture.plan().deletes(), Some("meta-2"));
}

#[test]
fn any_version_is_accepted_before_bootstrap() {
    let plan = Fixture::created(3)
        .spec(|spec| spec.version = Some("0.9.0".to_owned()))
        .plan();
    assert!(rejected(&plan).is_empty());
}

#[test]
fn missing_secret_blocks_pod_creation_and_restarts() {
    let mut fixture = Fixture::running(3).new_template();
    fixture.observed.missing = vec![(
        "spec.store.postgres.external.credentialsSecretRef".to_owned(),
        "Secret db has no key password".to_owned(),
    )];
    let late = fixture.clone().waiting(60).plan();
    assert_eq!(late.stalled(), Some("SecretMissing"));
    let plan = fixture.waiting(59).plan();
    assert_eq!(
        (plan.stalled(), plan.waits()),
        (None, Some("SecretMissing"))
    );
    for plan in [plan, late] {
        assert!(plan.is_harmless() && !applies_template(&plan));
        assert!(
            plan.message().contains("Secret db has no key password"),
            "{}",
            plan.message()
        );
        assert_eq!(plan.requeue, Requeue::Soon, "the Secret may appear soon");
    }
}

#[test]
fn operator_waits_for_terminating_stateful_set() {
    let mut fixture = Fixture::running(3).new_template();
    fixture
        .observed
        .stateful_set
        .as_mut()
        .expect("StatefulSet exists")
        .terminating = true;
    let plan = fixture.plan();
    assert!(plan.is_harmless() && !applies_template(&plan));
    assert_eq!(plan.waits(), Some("StatefulSetTerminating"));
}

#[test]
fn manual_scaling_is_reverted_even_if_voters_config_map_is_missing() {
    let mut fixture = Fixture::running(3);
    fixture.observed.voters = CreateOnce::Absent;
    fixture
        .observed
        .stateful_set
        .as_mut()
        .expect("StatefulSet exists")
        .replicas = 1;
    let put_back = |plan: &Plan| {
        plan.actions
            .iter()
            .any(|action| matches!(action, Action::ApplyStatefulSet { replicas: 3, .. }))
    };
    let plan = fixture.plan();
    assert!(
        put_back(&plan),
        "voters known from the controller: {plan:?}"
    );
    fixture.observed.leader = None;
    let plan = fixture.plan();
    assert!(put_back(&plan), "voters known from a member: {plan:?}");
}
