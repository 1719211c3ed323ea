//! Tests that a state rebuilt from Kafka brokers replaces the quorum's data once, and that the status
//! points to the rebuild.

use dmq_crd::condition::BROKERS_SERVED;
use dmq_crd::names::{REBUILT_BACKUP, annotation::REBUILD_FROM};
use dmq_crd::status::OperationType;

use super::failures::unavailable;
use super::fixture::{Fixture, PlanExt as _, steady};
use super::model::World;
use super::recovering::until;
use super::scaling::settle;
use crate::plan::{Action, Stage};
use crate::report;

/// Returns a quorum that has lost all volumes, and has been asked to rebuild on `meta-1`.
fn requested(incarnation: u32) -> World {
    let mut world = steady(3);
    (0..3).for_each(|ordinal| world.lose_data(ordinal));
    until(&mut world, |plan| plan.at(Stage::DataLost));
    let uid = Fixture::of(&world).pod(1).uid.clone();
    let annotations = world.cluster.metadata.annotations.get_or_insert_default();
    annotations.insert(
        REBUILD_FROM.to_owned(),
        format!("{uid}:{incarnation}:{}", i64::MAX),
    );
    world
}

fn with_kafka(fixture: Fixture) -> Fixture {
    fixture.spec(|spec| spec.kafka = Some(serde_yaml::from_str("tls: {mode: Disabled}").unwrap()))
}

#[test]
fn rebuild_runs_once_despite_operator_crashes() {
    for writes in (0..8).chain([usize::MAX]) {
        let mut world = requested(4);
        settle(&mut world, writes);
        assert_eq!(world.voting().len(), 3, "{writes} writes");
        assert!(world.incarnation().starts_with("5-"), "{writes} writes");
        let recovery = world.recovery.clone().expect("the rebuild is recorded");
        assert_eq!((recovery.number, recovery.survivor), (2, 1));
    }
}

#[test]
fn rebuild_restores_the_received_file() {
    let is_restore = |action: &Action| {
        matches!(action, Action::CreateTask(task)
            if task.ordinal == 1 && task.command[..2] == ["restore", REBUILT_BACKUP])
    };
    until(&mut requested(1), |plan| {
        plan.actions.iter().any(is_restore)
    });
}

#[test]
fn rebuild_stops_a_controller_only_if_it_holds_brokers_and_the_request_is_current() {
    let mut fixture = Fixture::running(3);
    let (now, uid) = (fixture.observed.now.as_second(), fixture.pod(2).uid.clone());
    let request = format!("{uid}:1:{now}");
    let healthy = fixture.clone().annotated(REBUILD_FROM, &request).plan();
    assert!(healthy.at(Stage::Steady) && healthy.message().contains("holds no broker"));

    let controller = fixture.observed.members.get_mut(&0).unwrap();
    (controller.quorum.alarms).push("KAFKA_BROKERS_HELD".to_owned());
    for stale in [format!("other:1:{now}"), format!("{uid}:1:{}", now - 1)] {
        let plan = fixture.clone().annotated(REBUILD_FROM, &stale).plan();
        assert!(plan.at(Stage::Steady), "{stale}");
    }

    let requested = fixture.annotated(REBUILD_FROM, &request);
    let begins = |action: &Action| {
        matches!(action, Action::BeginOperation(it)
            if it.type_ == OperationType::Recover && it.pod_name == "meta-2")
    };
    assert!(requested.plan().actions.iter().any(begins));
    let mut unknown = requested.clone();
    unknown.observed.members.remove(&0);
    let deferred = unknown.plan();
    assert!(!deferred.actions.iter().any(begins));
    assert!(!format!("{deferred:?}").contains("holds no broker"));
    let stopping = requested.operation(OperationType::Recover, 2, 0).plan();
    let stops = |action: &Action| matches!(action, Action::ApplyStatefulSet { replicas: 0, .. });
    assert!(stopping.actions.iter().any(stops), "{stopping:?}");
}

#[test]
fn lost_data_names_the_rebuild_and_the_newest_backup_instead_of_an_empty_start() {
    let mut lost = Fixture::running(3)
        .leaderless()
        .emptied(0)
        .emptied(1)
        .emptied(2);
    lost.observed.newest_backup = Some("nightly".to_owned());
    assert!(crate::plan::is_data_lost(&lost.observed));
    assert!(lost.plan().message().contains("DmqMetadataBackup nightly"));
    let plan = with_kafka(lost).plan();
    let positions = [
        "kubectl dmq kafka rebuild",
        "nightly",
        "Do not start with an empty",
    ]
    .map(|part| plan.message().find(part).expect(part));
    assert!(positions.is_sorted() && !plan.message().contains("delete"));
}

#[test]
fn lost_majority_offers_a_forced_recovery_only_as_the_fallback_of_a_rebuild() {
    let lost = Fixture::running(3).leaderless().gone(1);
    let lost = unavailable(lost.failed(2, "CrashLoopBackOff"), 60);
    assert!(lost.plan().message().contains("To recover, run:"));
    let plan = with_kafka(lost).plan();
    let positions = [
        "kubectl dmq kafka rebuild",
        "Only if you cannot rebuild",
        "dmq.io/recover-quorum",
    ]
    .map(|part| plan.message().find(part).expect(part));
    assert!(positions.is_sorted(), "{}", plan.message());
}

#[test]
fn hold_is_a_condition_and_one_event_with_the_next_command() {
    let status = |fixture: &Fixture| report::status(&fixture.observed, &fixture.plan(), None);
    assert!(
        status(&Fixture::running(3))
            .condition(BROKERS_SERVED)
            .is_none()
    );
    let mut fixture = with_kafka(Fixture::running(3));
    let (served, leaderless) = (status(&fixture), status(&fixture.clone().leaderless()));
    let controller = fixture.observed.members.get_mut(&0).unwrap();
    controller
        .quorum
        .alarms
        .push("KAFKA_BROKERS_HELD".to_owned());
    let held = status(&fixture);
    for (status, expected) in [
        (&served, "True"),
        (&leaderless, "Unknown"),
        (&held, "False"),
    ] {
        let condition = status.condition(BROKERS_SERVED).unwrap();
        assert_eq!(condition.status, expected);
        assert!(condition.message.ends_with("lastIncarnation, is 1."));
    }
    let notes = |last| {
        let mut notes = report::events("meta", Some(last), &held, &fixture.plan(), &[]);
        notes.retain(|note| note.reason.as_str() == "BrokersHeld");
        notes
    };
    assert!(
        notes(&served)[0]
            .note
            .contains("kubectl dmq kafka rebuild -n")
    );
    assert!(notes(&held).is_empty());
}
