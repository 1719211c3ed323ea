//! Tests for rebuilding a member on an empty volume, either on request or after it lost its disk.

use std::collections::BTreeSet;

use dmq_crd::condition::READY;
use dmq_crd::names::annotation;
use dmq_crd::{MemberReplacement, Reason};

use super::fixture::{Fixture, PlanExt as _, steady};
use super::model::{Log, Recreation, World};
use super::scaling::{settle, steps};
use crate::plan::Stage;

/// Requests the replacement of this pod's member and returns the steps taken.
fn replace(world: &mut World, ordinal: i32, writes: usize) -> Vec<String> {
    let old = world.disks[&ordinal].directory;
    world.ask_to_replace(None);
    world.reconcile(&mut Log::default());
    world.ask_to_replace(Some(&ordinal.to_string()));
    let taken = settle(world, writes);
    assert_ne!(world.disks[&ordinal].directory, old);
    taken
        .into_iter()
        .filter(|step| !step.ends_with("pods"))
        .collect()
}

#[test]
fn replacement_removes_voter_then_wipes_volume_then_promotes() {
    let mut world = steady(3);
    world.lead(0);
    let expected = [
        "voters +[] -[3]",
        "delete log-meta-2",
        "restart meta-2",
        "+3",
        "voters +[3] -[]",
    ];
    assert_eq!(replace(&mut world, 2, usize::MAX), expected);
    let of_controller = replace(&mut world, 0, usize::MAX);
    assert!(of_controller[0].starts_with("leader "), "{of_controller:?}");
    assert_eq!(of_controller[1], "voters +[] -[1]");
    assert_eq!(of_controller.len(), 6, "{of_controller:?}");
}

#[test]
fn replacement_runs_once_despite_operator_crashes() {
    for writes in 0..8 {
        for ordinal in 0..3 {
            let mut world = steady(3);
            let taken = replace(&mut world, ordinal, writes);
            let count = |what: &str| taken.iter().filter(|step| step.starts_with(what)).count();
            assert_eq!(count("voters"), 2, "{ordinal}, {writes} writes: {taken:?}");
            assert!(
                count("delete") <= 1,
                "{ordinal}, {writes} writes: {taken:?}"
            );
            // The annotation is still set, but the request is complete.
            for _ in 0..20 {
                world.tick();
                assert!(world.reconcile(&mut Log::default()).is_harmless());
            }
        }
    }
}

/// The guide waits for `status.replacement`, and then for `Ready`.
#[test]
fn quorum_is_not_ready_from_the_record_of_a_replacement_until_its_end() {
    for ordinal in 0..3 {
        let mut world = steady(3);
        let old = world.disks[&ordinal].directory;
        world.ask_to_replace(Some(&ordinal.to_string()));
        loop {
            assert!(world.now < 1_200, "the replacement never completed");
            world.reconcile(&mut Log::default());
            let status = world.cluster.status.as_ref().unwrap();
            if status.replacement.is_some() && status.condition(READY).unwrap().status == "True" {
                break;
            }
            world.tick();
        }
        assert_ne!(world.disks[&ordinal].directory, old);
        assert_eq!(world.voting().len(), 3);
    }
}

#[test]
fn replacing_a_lost_disk_takes_only_one_membership_change() {
    let once = ["3 pods", "+2", "voters +[2] -[]"];
    let mut world = steady(3);
    world.edit(|spec| spec.recovery.member_replacement = MemberReplacement::Automatic);
    world.lead(0);
    world.lose_data(1);
    assert_eq!(settle(&mut world, usize::MAX), once);

    let mut world = steady(3);
    world.lead(0);
    world.lose_data(1);
    for _ in 0..20 {
        world.tick();
        world.reconcile(&mut Log::default());
    }
    let plan = world.reconcile(&mut Log::default());
    assert_eq!(
        plan.stalled(),
        Some("MemberDataLost"),
        "manual mode should wait for a request"
    );
    world.ask_to_replace(Some("1"));
    assert_eq!(settle(&mut world, usize::MAX), once);
}

/// Runs for `seconds`, during which the operator must not act, and returns its last message.
fn idle(world: &mut World, seconds: usize) -> String {
    for _ in 0..seconds {
        world.tick();
        assert_eq!(steps(&world.reconcile(&mut Log::default())), [""; 0]);
    }
    Fixture::of(world).plan().message().to_owned()
}

#[test]
fn completed_or_ignored_request_does_not_authorise_a_later_replacement() {
    let faults: [fn(&mut World); 3] = [
        |world| world.lose_data(2),
        |world| world.damage_volume(2, false),
        |world| world.damage_volume(2, true),
    ];
    let commands = "\n\
        kubectl -n default annotate dmqmc/meta dmq.io/replace-\n\
        while [ -n \"$(kubectl -n default get dmqmc/meta -o jsonpath='{.status.replacement}')\" ]; \
        do sleep 1; done\n\
        kubectl -n default annotate --overwrite dmqmc/meta dmq.io/replace=2";
    for fault in faults {
        for is_recreated in [false, true] {
            let mut world = steady(3);
            world.lead(0);
            replace(&mut world, 2, usize::MAX);
            if is_recreated {
                world.recreate(Recreation::Orphaned);
            }
            idle(&mut world, 10);
            let old = world.disks[&2].directory;
            fault(&mut world);
            let message = idle(&mut world, 70);
            assert!(message.ends_with(commands), "{message}");
            world.ask_to_replace(None);
            idle(&mut world, 1);
            world.ask_to_replace(Some("2"));
            settle(&mut world, usize::MAX);
            assert_ne!(world.disks[&2].directory, old);
        }
    }
}

#[test]
fn request_during_an_automatic_replacement_does_not_cause_a_second_one() {
    for voters in [3, 2] {
        let mut world = steady(3);
        world.lead(0);
        world.edit(|spec| spec.recovery.member_replacement = MemberReplacement::Automatic);
        world.damage_volume(2, false);
        let has_begun = |world: &World| {
            let status = world.cluster.status.as_ref().unwrap();
            status.automatic_replacement.is_some() && world.voting().len() == voters
        };
        while !has_begun(&world) {
            assert!(world.now < 1_200, "the replacement never started");
            world.tick();
            world.reconcile(&mut Log::default());
        }
        world.ask_to_replace(Some("2"));
        let taken = settle(&mut world, usize::MAX);
        let deletions = taken.iter().filter(|step| step.starts_with("delete"));
        assert_eq!(deletions.count(), 1, "{taken:?}");
        idle(&mut world, 20);
    }
}

/// With only two of three voters left, no pod may stop, so a rolling update must wait for the
/// third.
#[test]
fn withdrawn_request_restores_original_member() {
    for rolls in [false, true] {
        let mut world = steady(3);
        let old = world.disks[&2].directory;
        world.ask_to_replace(Some("2"));
        while world.voting().len() == 3 {
            world.tick();
            world.reconcile(&mut Log::default());
        }
        world.ask_to_replace(None);
        if rolls {
            world.configure("new");
        }
        world.tick();
        settle(&mut world, usize::MAX);
        assert_eq!(world.disks[&2].directory, old, "the volume should be kept");
        assert_eq!(world.voting().len(), 3);
    }
}

#[test]
fn unschedulable_member_can_be_replaced() {
    let mut world = steady(5);
    world.lead(0);
    world.no_room.insert(3);
    world.lose_pod(3);
    // A second member is down, leaving three of five.
    world.no_room.insert(4);
    world.lose_pod(4);
    for _ in 0..70 {
        world.tick();
        world.reconcile(&mut Log::default());
    }
    world.ask_to_replace(Some("3"));
    while world.disks.contains_key(&3) {
        assert!(
            world.now < 1_400,
            "timed out waiting for the volume deletion"
        );
        world.tick();
        world.reconcile(&mut Log::default());
        assert_eq!(world.checker.violation, None);
    }
    world.no_room.clear();
    settle(&mut world, usize::MAX);
    assert_eq!(world.voting().len(), 5);
}

#[test]
fn replacement_is_blocked_if_quorum_needs_the_member() {
    let asked = |fixture: Fixture| fixture.annotated(annotation::REPLACE, "2").recorded(2);
    let plan = asked(Fixture::running(3)).plan();
    assert_eq!(steps(&plan), ["voters +[] -[3]"]);
    assert!(plan.at(Stage::Replacing));
    let one_down = asked(Fixture::running(3).down(1, 5));
    let plan = one_down.plan();
    assert!(plan.is_harmless(), "{plan:?}");
    assert_eq!(plan.waits(), Some("MembersUnhealthy"));
    let plan = one_down.waiting(61).plan();
    assert_eq!(plan.report.rejected[0].reason, Reason::ReplaceRejected);
    let message = plan.message();
    assert!(
        message.contains("Bring meta-1 back, or remove the annotation"),
        "{message}"
    );
    // With five voters, one may be down if the member being replaced is down too.
    let down = Fixture::running(5).down(1, 5);
    assert!(asked(down.clone()).plan().is_harmless());
    assert_eq!(steps(&asked(down.down(2, 5)).plan()), ["voters +[] -[3]"]);
}

#[test]
fn request_with_invalid_ordinal_is_rejected() {
    for text in ["3", "-1", "two", "", "1.0", "meta-1"] {
        let plan = Fixture::running(3)
            .annotated(annotation::REPLACE, text)
            .plan();
        assert!(plan.is_harmless() && plan.at(Stage::Steady), "{text}");
        assert_eq!(plan.report.replacement, None);
        let message = plan.message();
        assert!(message.contains("a value from 0 to 2"), "{text}: {message}");
    }
    let plan = Fixture::running(1)
        .annotated(annotation::REPLACE, "0")
        .plan();
    assert!(plan.is_harmless() && plan.at(Stage::Steady));
    assert!(
        plan.message().contains("set spec.replicas to 3 first"),
        "{}",
        plan.message()
    );
    for text in ["2", " 2 ", "\"2\"", "'2'"] {
        let plan = Fixture::running(3)
            .annotated(annotation::REPLACE, text)
            .plan();
        let recorded = plan.report.replacement.expect(text);
        assert_eq!(recorded.pod_name, "meta-2");
    }
}

/// Between the PVC deletion and the new node's first response, only the PVC distinguishes the old
/// node from the new one.
#[test]
fn unresponsive_new_node_keeps_its_volume() {
    let mut world = steady(3);
    world.ask_to_replace(Some("2"));
    let old = world.disks[&2].directory;
    while world.disks.get(&2).is_none_or(|disk| disk.directory == old) {
        world.tick();
        world.reconcile(&mut Log::default());
    }
    let silent = BTreeSet::from([2]);
    for _ in 0..10 {
        let observation = world.observe(&silent);
        let plan = world.act(&observation, usize::MAX, true, &mut Log::default());
        assert!(steps(&plan).is_empty(), "{plan:?}");
    }
}
