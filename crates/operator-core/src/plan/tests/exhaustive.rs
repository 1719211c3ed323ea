//! Explores every short sequence of events from critical starting states, such as a new custom
//! resource, a template change, a rolling update in progress or an imminent leadership transfer.

mod choices;
mod every_step;

use std::collections::HashSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::io::Write as _;

use dmq_crd::{Reason, UpdateType};

use self::choices::{
    Events, growing_events, k8s_node_events, recovering_events, replacing_events, restoring_events,
    rolling_events, scaling_events, supervised_events,
};
use super::events::{Event, apply_event};
use super::fixture::{PlanExt as _, steady};
use super::is_exhaustive;
use super::model::{Log, Recreation, World};
use super::recovering::{lost, suggested_request};
use super::walk::converge;

/// Length of the event sequences.
const DEPTH: usize = 5;
/// Shorter length for scenarios with more possible events, such as scaling.
const SCALING_DEPTH: usize = 4;
/// Length of the sequences in which the custom resource may also be recreated.
const RECREATING_DEPTH: usize = 3;
/// Length of all sequences unless [`is_exhaustive`].
const QUICK_DEPTH: usize = 2;
/// The pod whose member is replaced.
const REPLACED: i32 = 2;
/// One in this many final states is run until it converges.
const FOLLOWED: u64 = 16;

/// Hashes the state of a world, to deduplicate states.
fn fingerprint(world: &World) -> u64 {
    let status = world.cluster.status.as_ref();
    let mut hasher = DefaultHasher::new();
    format!(
        "{} {:?} {:?} {:?} {:?} {:?} {:?} {:?} {:?} {:?} {} {} {} {:?}",
        world.now,
        status.map(|status| {
            let replaced = (&status.replacement, &status.automatic_replacement);
            (
                &status.operation,
                replaced,
                &status.spread_pod_uid,
                status.term,
            )
        }),
        (
            &world.cluster.spec.config,
            world.cluster.spec.replicas,
            &world.cluster.spec.storage.size,
            &world.cluster.metadata.annotations,
            &world.cluster.metadata.uid,
            world.claim_restores,
        ),
        (&world.identity, &world.recovery, &world.task),
        (&world.voters, &world.configs, world.book),
        world.set,
        world.pods,
        (&world.disks, &world.doomed_claims, &world.restoring),
        (&world.bad, &world.cordoned),
        world.leader,
        world.term,
        world.commit,
        world.electing,
        world.checker.stopped_by_operator,
    )
    .hash(&mut hasher);
    hasher.finish()
}

/// Starts a rolling update and runs it until `until` holds.
fn rolling(until: impl Fn(&World) -> bool) -> World {
    let mut world = steady(3);
    world.configure("new");
    for _ in 0..120 {
        world.tick();
        world.reconcile(&mut Log::default());
        if until(&world) {
            return world;
        }
    }
    panic!("the rolling update never reached the expected state");
}

#[derive(Default)]
struct WalkSummary {
    states: usize,
    followed: usize,
    log: Log,
}

impl WalkSummary {
    /// Returns how many times this action was planned.
    fn count(&self, action: &str) -> u64 {
        let fired = self.log.fired.get(&format!("action {action}"));
        fired.copied().unwrap_or_default()
    }
}

/// Explores the sequences of `events`, and shorter ones that also recreate the custom resource.
fn walk(start: World, events: Events, depth: usize) -> WalkSummary {
    let recreating = |world: &World| {
        let mut all = events(world);
        all.extend(Recreation::ALL.map(Event::Recreate));
        all
    };
    if !is_exhaustive() {
        return explore(start, recreating, QUICK_DEPTH);
    }
    explore(start.clone(), recreating, RECREATING_DEPTH);
    explore(start, events, depth)
}

fn explore(start: World, events: impl Fn(&World) -> Vec<Event>, depth: usize) -> WalkSummary {
    let mut walked = WalkSummary::default();
    let mut known = HashSet::new();
    let mut layer = vec![(start, Vec::<Event>::new())];
    for _ in 0..depth {
        let mut next = Vec::new();
        for (world, path) in &layer {
            for event in events(world) {
                let mut world = world.clone();
                apply_event(&mut world, &event, &mut walked.log);
                let mut path = path.clone();
                path.push(event);
                assert_eq!(world.checker.violation, None, "{path:?}");
                if known.insert(fingerprint(&world)) {
                    next.push((world, path));
                }
            }
        }
        layer = next;
    }
    walked.states = known.len();
    for (world, path) in layer {
        if fingerprint(&world).is_multiple_of(FOLLOWED) {
            walked.followed += 1;
            let mut world = world;
            let rest = converge(&mut world, &mut walked.log);
            assert_eq!(rest, Ok(()), "{path:?}");
        }
    }
    walked
}

fn must_hold_from(start: World) {
    check(&walk(start, rolling_events, DEPTH));
}

fn check(walked: &WalkSummary) {
    if !is_exhaustive() {
        return assert!(walked.states > 10, "only {} states", walked.states);
    }
    assert!(walked.states > 1_000, "only {} states", walked.states);
    assert!(
        walked.followed > 20,
        "only {} states were run to convergence",
        walked.followed
    );
    let _ = writeln!(
        std::io::stderr(),
        "{} states, {} run to convergence, {} deletions, {} transfers, {} voter changes",
        walked.states,
        walked.followed,
        walked.count("DeletePod"),
        walked.count("Transfer"),
        walked.count("Voters"),
    );
}

#[test]
fn bootstrap_is_safe_from_the_start() {
    must_hold_from(World::new(3));
}

#[test]
fn bootstrap_is_safe_after_voters_are_recorded() {
    let mut world = World::new(3);
    while world.voters.is_none() {
        world.tick();
        world.reconcile(&mut Log::default());
    }
    must_hold_from(world);
}

#[test]
fn restore_is_safe_from_the_start() {
    check(&walk(World::with_backup(3), restoring_events, DEPTH));
}

#[test]
fn restore_is_safe_after_data_is_restored() {
    let mut world = World::with_backup(3);
    while world.disks.is_empty() {
        world.tick();
        world.reconcile(&mut Log::default());
    }
    check(&walk(world, restoring_events, DEPTH));
}

#[test]
fn rolling_update_is_safe_after_template_change() {
    let mut world = steady(3);
    world.configure("new");
    must_hold_from(world);
}

#[test]
fn rolling_update_is_safe_after_first_pod_deletion() {
    must_hold_from(rolling(|world| !world.checker.restarts.is_empty()));
}

#[test]
fn rolling_update_is_safe_while_awaiting_approval() {
    let mut world = steady(3);
    world.edit(|spec| spec.update_strategy.type_ = UpdateType::Supervised);
    world.configure("new");
    for _ in 0..120 {
        world.tick();
        let plan = world.reconcile(&mut Log::default());
        let stalled = plan.report.stalled.as_ref();
        if stalled.is_some_and(|stalled| stalled.reason == Reason::ApprovalRequired) {
            return check(&walk(world, supervised_events, SCALING_DEPTH));
        }
    }
    panic!("the rolling update never asked for approval");
}

#[test]
fn rolling_update_is_safe_before_leadership_transfer() {
    must_hold_from(rolling(|world| {
        world.checker.restarts.len() == 2 && world.checker.stopped_by_operator.is_empty()
    }));
}

/// Starts scaling the quorum and runs until `until` holds.
fn scaling(from: i32, to: i32, until: impl Fn(&World) -> bool) -> World {
    let mut world = steady(from);
    world.edit(|spec| spec.replicas = to);
    for _ in 0..120 {
        if until(&world) {
            return world;
        }
        world.tick();
        world.reconcile(&mut Log::default());
    }
    panic!("scaling from {from} to {to} never reached the expected state");
}

fn must_hold_while_scaling(from: i32, to: i32, until: impl Fn(&World) -> bool) {
    let start = scaling(from, to, until);
    check(&walk(start, scaling_events, SCALING_DEPTH));
}

fn observers(world: &World) -> usize {
    world.config().map_or(0, |config| config.observers.len())
}

#[test]
fn scale_out_from_one_to_three_is_safe() {
    must_hold_while_scaling(1, 3, |_| true);
}

#[test]
fn scale_out_from_three_to_five_is_safe_before_promotion() {
    must_hold_while_scaling(3, 5, |world| observers(world) == 2 && world.pods.len() == 5);
}

#[test]
fn scale_out_from_five_to_seven_is_safe_after_first_join() {
    must_hold_while_scaling(5, 7, |world| observers(world) == 1);
}

#[test]
fn scale_in_from_seven_to_three_is_safe() {
    must_hold_while_scaling(7, 3, |_| true);
}

#[test]
fn scale_in_from_five_to_one_is_safe_after_voter_removal() {
    must_hold_while_scaling(5, 1, |world| world.voting().len() == 1);
}

/// Runs a member replacement until `until` holds, then explores from that state.
fn must_hold_while_replacing(until: impl Fn(&World) -> bool) {
    let mut world = steady(3);
    world.ask_to_replace(Some("2"));
    for _ in 0..120 {
        if until(&world) {
            return check(&walk(world, replacing_events, SCALING_DEPTH));
        }
        world.tick();
        world.reconcile(&mut Log::default());
    }
    panic!("the replacement never reached the expected state");
}

/// Runs a volume expansion until `until` holds, then explores from that state.
fn must_hold_while_growing(until: impl Fn(&World) -> bool) {
    let mut world = steady(3);
    world.edit(|spec| spec.storage.size = "20Gi".to_owned());
    while !until(&world) {
        assert!(world.now < 1_200, "timed out waiting for the expansion");
        world.tick();
        world.reconcile(&mut Log::default());
    }
    check(&walk(world, growing_events, SCALING_DEPTH));
}

#[test]
fn volume_expansion_is_safe_from_the_start() {
    must_hold_while_growing(|_| true);
}

#[test]
fn volume_expansion_is_safe_after_stateful_set_deletion() {
    must_hold_while_growing(|world| world.set.as_ref().is_some_and(|set| set.is_gone));
}

#[test]
fn spreading_voters_is_safe_after_a_drain_puts_them_on_one_node() {
    let mut world = steady(3);
    world.cordoned.insert(2);
    world.stop(2);
    for _ in 0..20 {
        world.tick();
        world.reconcile(&mut Log::default());
    }
    check(&walk(world, k8s_node_events, SCALING_DEPTH));
}

#[test]
fn spreading_voters_is_safe_if_their_volumes_are_pinned() {
    let mut world = super::local_volumes::pinned_together(dmq_crd::MemberReplacement::Automatic);
    world.cordoned.clear();
    check(&walk(world, k8s_node_events, SCALING_DEPTH));
}

#[test]
fn replacement_is_safe_from_the_start() {
    must_hold_while_replacing(|_| true);
}

#[test]
fn replacement_is_safe_after_voter_removal() {
    must_hold_while_replacing(|world| world.voting().len() == 2);
}

#[test]
fn replacement_is_safe_after_pvc_deletion() {
    must_hold_while_replacing(|world| !world.doomed_claims.is_empty());
}

#[test]
fn replacement_is_safe_after_new_member_joins() {
    must_hold_while_replacing(|world| observers(world) == 1);
}

/// Runs a quorum recovery until `until` holds, then explores from that state.
fn must_hold_while_recovering(until: impl Fn(&World) -> bool) {
    let (mut world, plan) = lost(0);
    world.ask_to_recover(suggested_request(plan.message()));
    for _ in 0..60 {
        if until(&world) {
            return check(&walk(world, recovering_events, DEPTH));
        }
        world.tick();
        world.reconcile(&mut Log::default());
    }
    panic!("the recovery never reached the expected state");
}

#[test]
fn recovery_is_safe_from_the_start() {
    must_hold_while_recovering(|_| true);
}

#[test]
fn recovery_is_safe_after_all_pods_stop() {
    must_hold_while_recovering(|world| world.pods.is_empty());
}

#[test]
fn recovery_is_safe_before_survivor_starts() {
    must_hold_while_recovering(|world| world.voting().len() == 1);
}

#[test]
fn recovery_is_safe_before_old_volumes_are_deleted() {
    must_hold_while_recovering(|world| world.voting().len() == 1 && world.leader.is_some());
}
