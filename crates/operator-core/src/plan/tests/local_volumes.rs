//! Tests for voters that share a Kubernetes node and whose volumes cannot leave it.

use std::collections::{BTreeMap, BTreeSet};

use dmq_crd::MemberReplacement;
use dmq_crd::condition::SPREAD;

use super::fixture::{Fixture, steady};
use super::model::{Log, World};
use super::scaling::{settle, steps};
use crate::observed::{K8sNodeState, Observed};
use crate::report;

const REPLACED: [&str; 5] = [
    "voters +[] -[3]",
    "delete log-meta-2",
    "restart meta-2",
    "+3",
    "voters +[3] -[]",
];
const COMMAND: &str = "\nkubectl -n default annotate --overwrite dmqmc/meta dmq.io/replace=2";

/// Runs for `seconds` with `change` applied to every observation, and returns the steps taken.
fn run_with(world: &mut World, seconds: usize, change: impl Fn(&mut Observed)) -> Vec<String> {
    let mut taken = Vec::new();
    for _ in 0..seconds {
        world.tick();
        let mut observation = world.observe(&BTreeSet::new());
        change(&mut observation.observed);
        let plan = world.act(&observation, usize::MAX, true, &mut Log::default());
        taken.extend(steps(&plan));
        assert_eq!(world.checker.violation, None, "{taken:?}");
    }
    taken
}

fn run(world: &mut World, seconds: usize) -> Vec<String> {
    run_with(world, seconds, |_| {})
}

/// Returns a quorum whose `meta-0` and `meta-2` are pinned to `node0`, while `node2` is cordoned.
pub(super) fn pinned_together(policy: MemberReplacement) -> World {
    let mut world = steady(3);
    world.lead(0);
    world.cordoned.insert(2);
    world.stop(2);
    run(&mut world, 20);
    world.homes = Some(BTreeMap::new());
    world.edit(|spec| spec.recovery.member_replacement = policy);
    assert_eq!(run(&mut world, 20), [""; 0], "there is nowhere to go");
    world
}

pub(super) fn spread(world: &World, status: &str) -> String {
    let known = world.cluster.status.as_ref().unwrap();
    let spread = known.condition(SPREAD).unwrap();
    assert_eq!(spread.status, status, "{}", spread.message);
    spread.message.clone()
}

#[test]
fn pinned_voter_is_not_restarted_and_the_advised_replacement_spreads_it() {
    let mut world = pinned_together(MemberReplacement::Manual);
    let message = spread(&world, "False");
    assert!(
        message.contains("Add or uncordon") && !message.contains("kubectl"),
        "{message}"
    );
    world.cordoned.clear();
    assert_eq!(run(&mut world, 30), [""; 0]);
    let message = spread(&world, "False");
    assert!(message.ends_with(COMMAND), "{message}");
    world.ask_to_replace(Some("2"));
    assert_eq!(run(&mut world, 60), REPLACED);
    spread(&world, "True");
}

/// Setting the annotation to the value that it already has would do nothing.
#[test]
fn advice_removes_a_completed_replacement_request_first() {
    let mut world = pinned_together(MemberReplacement::Manual);
    world.ask_to_replace(Some("2"));
    assert_eq!(run(&mut world, 60), REPLACED);
    world.cordoned.clear();
    run(&mut world, 1);
    let message = spread(&world, "False");
    assert!(message.contains("dmq.io/replace-\n"), "{message}");
    assert!(message.ends_with(COMMAND), "{message}");
    world.ask_to_replace(None);
    run(&mut world, 1);
    world.ask_to_replace(Some("2"));
    assert_eq!(run(&mut world, 60), REPLACED);
    spread(&world, "True");
}

#[test]
fn pinned_voter_is_replaced_once_in_automatic_mode_despite_operator_crashes() {
    for writes in [0, 1, 2, 3, 4, 5, usize::MAX] {
        let mut world = pinned_together(MemberReplacement::Automatic);
        world.cordoned.clear();
        let taken = settle(&mut world, writes);
        let changes = taken.iter().filter(|step| step.starts_with("voters"));
        assert_eq!(changes.count(), 2, "{writes} writes: {taken:?}");
        assert_eq!(run(&mut world, 20), [""; 0]);
        spread(&world, "True");
        let status = world.cluster.status.as_ref().unwrap();
        assert!(status.automatic_replacement.is_none() && status.spread_pod_uid.is_none());
    }
}

#[test]
fn automatic_replacement_is_not_repeated_if_the_new_volume_lands_on_the_same_node() {
    let mut world = pinned_together(MemberReplacement::Automatic);
    // The third Kubernetes node looks available, but the scheduler never picks it.
    let open = |observed: &mut Observed| {
        observed
            .k8s_nodes
            .insert("node2".to_owned(), K8sNodeState::Schedulable);
    };
    assert_eq!(run_with(&mut world, 200, open), REPLACED);
    world.configure("new");
    let rolled = run_with(&mut world, 200, open);
    assert!(
        !rolled.iter().any(|step| step.starts_with("voters")),
        "{rolled:?}"
    );
    let message = spread(&world, "False");
    assert!(
        message.contains("already tried") && message.contains("dmq.io/replace="),
        "{message}"
    );
}

/// Without a volume for the new pod, the quorum would be left with two voters.
#[test]
fn automatic_replacement_needs_a_storage_class_that_provisions_on_the_free_node() {
    let mut world = pinned_together(MemberReplacement::Automatic);
    world.cordoned.clear();
    let by_hand = |observed: &mut Observed| {
        for claim in observed.claims.values_mut() {
            claim.reach.as_mut().unwrap().provisionable_on.clear();
        }
    };
    assert_eq!(run_with(&mut world, 30, by_hand), [""; 0]);
    let message = spread(&world, "False");
    assert!(
        message.contains("can be bound on node2") && message.ends_with(COMMAND),
        "{message}"
    );
}

#[test]
fn automatic_replacement_of_a_pinned_voter_waits_until_all_else_is_in_order() {
    let mut world = pinned_together(MemberReplacement::Automatic);
    world.cordoned.clear();
    let starts = |fixture: Fixture| fixture.plan().report.automatic_replacement.is_some();
    let fixture = || Fixture::of(&world);
    assert!(starts(fixture()));
    assert!(!starts(fixture().down(1, 5)));
    assert!(!starts(fixture().new_template()));
    assert!(!starts(fixture().spec(|spec| spec.replicas = 1)));
    let mut doomed = fixture();
    let log = doomed.observed.claims.get_mut(&("log".to_owned(), 1));
    log.unwrap().terminating = true;
    assert!(!starts(doomed));
}

#[test]
fn voter_is_only_restarted_if_its_volume_reaches_the_free_node() {
    let mut world = pinned_together(MemberReplacement::Automatic);
    world.cordoned.clear();
    let mut fixture = Fixture::of(&world);
    for claim in fixture.observed.claims.values_mut() {
        let zone = &mut claim.reach.as_mut().unwrap().mountable_on;
        zone.insert("node2".to_owned());
    }
    let plan = fixture.plan();
    assert_eq!(steps(&plan), ["restart meta-2"]);
    let status = report::status(&fixture.observed, &plan, None);
    let message = &status.condition(SPREAD).unwrap().message;
    assert!(message.ends_with("will spread the pods."), "{message}");
}
