//! Recreates the custom resource after every write of every operation, and runs the quorum until
//! it converges.

use std::collections::{BTreeSet, HashSet};

use dmq_crd::{MemberReplacement, Retention};

use super::super::events::{Event, apply_event};
use super::super::fixture::{PlanExt as _, steady};
use super::super::model::{Log, Recreation, World};
use super::super::recovering::{lost, suggested_request};
use super::super::walk::converge;
use super::{fingerprint, is_exhaustive};
use crate::plan::{Requeue, plan};

/// How long a recreated resource runs before the user steps in, for example to end a hibernation.
const UNATTENDED: Event = Event::Time(6, true);

/// One in this many recreations is run unless [`is_exhaustive`].
const QUICK_STRIDE: usize = 7;

/// Whether the operator may delete PVCs for the recreated resource.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Volumes {
    Kept,
    MayBeDeleted,
}

/// Runs the operation that `world` is about to start, branching off a recreation at every step.
fn check(mut world: World, volumes: Volumes) {
    let mut known = HashSet::new();
    let stride = if is_exhaustive() { 1 } else { QUICK_STRIDE };
    for second in 0..120 {
        let planned = plan(&world.observed(&BTreeSet::new()));
        // The status is one more write.
        for writes in 0..=planned.actions.len() + 1 {
            let mut crashed = world.clone();
            apply_event(
                &mut crashed,
                &Event::CrashAfter(writes),
                &mut Log::default(),
            );
            for how in Recreation::ALL {
                let mut recreated = crashed.clone();
                recreated.recreate(how);
                if known.insert(fingerprint(&recreated)) && known.len().is_multiple_of(stride) {
                    let outcome = finish(recreated, volumes);
                    assert_eq!(outcome, Ok(()), "{how:?}, {second} s, {writes} writes");
                }
            }
        }
        if planned.requeue == Requeue::Idle {
            assert!(second > 0, "the operation never started");
            return;
        }
        world.reconcile(&mut Log::default());
        world.tick();
    }
    panic!("the operation never completed");
}

fn finish(mut world: World, volumes: Volumes) -> Result<(), String> {
    let mut log = Log::default();
    apply_event(&mut world, &Event::Reconcile, &mut log);
    apply_event(&mut world, &UNATTENDED, &mut log);
    converge(&mut world, &mut log)?;
    if world.leader.is_none() && !world.was_recreated_before_bootstrap() {
        return Err("the quorum was lost".to_owned());
    }
    if volumes == Volumes::Kept && log.fired.contains_key("action DeleteClaims") {
        return Err("a PVC was deleted".to_owned());
    }
    Ok(())
}

#[test]
fn bootstrap_survives_recreation_at_every_step() {
    check(World::new(3), Volumes::Kept);
}

#[test]
fn restore_survives_recreation_at_every_step() {
    check(World::with_backup(3), Volumes::Kept);
}

#[test]
fn scaling_survives_recreation_at_every_step() {
    for (from, to) in [(1, 3), (3, 5), (3, 1)] {
        let mut world = steady(from);
        world.edit(|spec| spec.replicas = to);
        check(world, Volumes::Kept);
    }
    let mut world = steady(5);
    world.edit(|spec| {
        spec.replicas = 3;
        spec.storage.retention_policy.when_scaled = Retention::Delete;
    });
    check(world, Volumes::MayBeDeleted);
}

#[test]
fn requested_replacement_survives_recreation_at_every_step() {
    let mut world = steady(3);
    world.lead(2);
    world.ask_to_replace(Some("2"));
    check(world, Volumes::Kept);
}

#[test]
fn automatic_replacement_survives_recreation_at_every_step() {
    let mut world = steady(3);
    world.edit(|spec| spec.recovery.member_replacement = MemberReplacement::Automatic);
    world.damage_volume(2, false);
    check(world, Volumes::MayBeDeleted);
}

/// An upgrade is a rolling update that ends by raising the feature level.
#[test]
fn upgrade_survives_recreation_at_every_step() {
    let mut world = steady(3);
    world.edit(|spec| spec.version = Some("1.4.0".to_owned()));
    check(world, Volumes::Kept);
}

#[test]
fn recovery_survives_recreation_at_every_step() {
    let (mut world, plan) = lost(1);
    world.ask_to_recover(suggested_request(plan.message()));
    check(world, Volumes::MayBeDeleted);
}

#[test]
fn hibernation_survives_recreation_at_every_step() {
    let mut world = steady(3);
    world.lead(2);
    world.edit(|spec| spec.hibernate = true);
    check(world, Volumes::Kept);
}

#[test]
fn volume_expansion_survives_recreation_at_every_step() {
    let mut world = steady(3);
    world.edit(|spec| spec.storage.size = "20Gi".to_owned());
    check(world, Volumes::Kept);
}
