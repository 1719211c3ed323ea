//! The events that drive a walk: reconciles, user actions, crashes and failures.

use std::collections::BTreeSet;

use dmq_crd::{FeatureLevelRaise, MemberReplacement, Retention, UpdateType};
use proptest::prelude::*;

use super::model::{Log, Recreation, World};

#[derive(Clone, Debug)]
pub(super) enum Event {
    /// A complete reconcile.
    Reconcile,
    /// A reconcile in which the operator crashes after this many writes.
    CrashAfter(usize),
    /// A reconcile in which these nodes do not respond.
    Unresponsive(BTreeSet<i32>),
    /// A reconcile that acts on a stale observation, after another reconcile and this many seconds.
    Stale(i64),
    /// This many seconds elapse, optionally with a reconcile after each one.
    Time(i64, bool),
    /// The user edits the custom resource.
    Template(u8),
    Version(u8),
    Replicas(i32),
    Suspend,
    Hibernate,
    /// The user requests this volume size, or changes whether the StorageClass allows expansion.
    Size(u32),
    Class(bool),
    Pause(bool),
    Keep(bool),
    Automatic(bool),
    /// The user toggles supervised updates, the maintenance window or manual feature levels.
    Supervised(bool),
    Window(bool),
    HoldLevel(bool),
    /// The user approves the latest template.
    Approve,
    /// The user toggles plan-only mode.
    PlanOnly(bool),
    /// A different operator release takes over.
    Operator(u8),
    /// The user requests the replacement of this pod's member, or withdraws the request.
    Replace(Option<i32>),
    /// The user requests a recovery from this pod, or withdraws the request.
    Recover(Option<i32>),
    /// The custom resource is deleted and created again, with a new UID and no status.
    Recreate(Recreation),
    /// The user deletes a pod, PVC or ConfigMap, or scales the StatefulSet.
    DeletePod(i32),
    DeleteClaim(i32),
    DeleteIdentity,
    DeleteVoters,
    ScaleSet(i32),
    /// Injected failures.
    LosePod(i32),
    LoseNode(i32),
    LoseData(i32),
    /// A volume is corrupted or, if the flag is set, lost with its Kubernetes node.
    DamageVolume(i32, bool),
    /// The user cordons or uncordons a Kubernetes node.
    Cordon(i32),
    LoseEverything,
    LoseRestorePod,
    Flap(i32),
    Lag(i32),
    ChangeLeader,
    NoRoom(i32),
    Refuse,
    TransfersFail,
    Missing,
    Conflict,
    Invalid,
}

/// Generates a random event, weighted towards the common ones.
pub(super) fn event() -> impl Strategy<Value = Event> {
    let ordinal = || 0..7_i32;
    prop_oneof![
        20 => Just(Event::Reconcile),
        8 => (0..9_usize).prop_map(Event::CrashAfter),
        5 => prop::collection::btree_set(ordinal(), 1..4).prop_map(Event::Unresponsive),
        4 => (0..4_i64).prop_map(Event::Stale),
        24 => (1..8_i64, any::<bool>()).prop_map(|(seconds, passes)| Event::Time(seconds, passes)),
        2 => (60..90_i64, any::<bool>()).prop_map(|(seconds, passes)| Event::Time(seconds, passes)),
        5 => (0..5_u8).prop_map(Event::Template),
        2 => (0..5_u8).prop_map(Event::Version),
        6 => prop_oneof![Just(1), Just(3), Just(5), Just(7)].prop_map(Event::Replicas),
        1 => any::<bool>().prop_map(Event::Keep),
        2 => any::<bool>().prop_map(Event::Automatic),
        4 => prop::option::weighted(0.8, ordinal()).prop_map(Event::Replace),
        1 => any::<bool>().prop_map(Event::Supervised),
        1 => any::<bool>().prop_map(Event::Window),
        1 => any::<bool>().prop_map(Event::HoldLevel),
        1 => Just(Event::Approve),
        1 => any::<bool>().prop_map(Event::PlanOnly),
        1 => (1..4_u8).prop_map(Event::Operator),
        1 => Just(Event::Suspend),
        1 => Just(Event::Hibernate),
        2 => (1..4_u32).prop_map(|tens| Event::Size(10 * tens)),
        1 => any::<bool>().prop_map(Event::Class),
        1 => any::<bool>().prop_map(Event::Pause),
        3 => ordinal().prop_map(Event::DeletePod),
        1 => ordinal().prop_map(Event::DeleteClaim),
        1 => Just(Event::DeleteIdentity),
        1 => Just(Event::DeleteVoters),
        1 => (1..8_i32).prop_map(Event::ScaleSet),
        3 => ordinal().prop_map(Event::LosePod),
        1 => ordinal().prop_map(Event::LoseNode),
        1 => ordinal().prop_map(Event::LoseData),
        1 => (ordinal(), any::<bool>()).prop_map(|(ordinal, gone)| Event::DamageVolume(ordinal, gone)),
        3 => (0..3_i32).prop_map(Event::Cordon),
        1 => Just(Event::LoseEverything),
        2 => ordinal().prop_map(Event::Flap),
        2 => ordinal().prop_map(Event::Lag),
        2 => Just(Event::ChangeLeader),
        1 => ordinal().prop_map(Event::NoRoom),
        1 => Just(Event::Refuse),
        1 => Just(Event::TransfersFail),
        1 => Just(Event::Missing),
        1 => Just(Event::Conflict),
        1 => Just(Event::Invalid),
    ]
}

pub(super) fn apply_event(world: &mut World, event: &Event, log: &mut Log) {
    let nobody = BTreeSet::new();
    match event {
        Event::Reconcile => {
            world.reconcile(log);
        }
        Event::CrashAfter(writes) => {
            let observation = world.observe(&nobody);
            world.act(&observation, *writes, true, log);
        }
        Event::Unresponsive(silent) => {
            let observation = world.observe(silent);
            world.act(&observation, usize::MAX, true, log);
        }
        Event::Stale(seconds) => {
            let observation = world.observe(&nobody);
            world.reconcile(log);
            for _ in 0..*seconds {
                world.tick();
            }
            world.act(&observation, usize::MAX, false, log);
        }
        Event::Time(seconds, passes) => {
            for _ in 0..*seconds {
                world.tick();
                if *passes {
                    world.reconcile(log);
                }
            }
        }
        user => {
            if !edit(world, user) && !upgrade(world, user) {
                disturb(world, user);
            }
        }
    }
}

/// Whether the status shows that a quorum existed. If the status, the voters ConfigMap and all data
/// are gone, no evidence of it remains.
fn ever_led(world: &World) -> bool {
    let status = world.cluster.status.as_ref();
    status.is_some_and(|known| known.term.is_some())
}

/// Applies a user's edit to the custom resource or an owned resource. Returns whether the event was
/// handled.
fn edit(world: &mut World, event: &Event) -> bool {
    match event {
        Event::Template(number) if *number < 2 => world.configure(&format!("broken-{number}")),
        Event::Template(number) => world.configure(&format!("good-{number}")),
        Event::Version(number) => {
            let version = ["1.2.9", "1.3.0", "1.3.1", "1.4.0", "1.5.0"][usize::from(*number)];
            world.edit(|spec| spec.version = Some(version.to_owned()));
        }
        Event::Replicas(replicas) => world.edit(|spec| spec.replicas = *replicas),
        Event::Suspend => world.edit(|spec| spec.suspend = !spec.suspend),
        Event::Hibernate => world.edit(|spec| spec.hibernate = !spec.hibernate),
        Event::Size(size) => world.edit(|spec| spec.storage.size = format!("{size}Gi")),
        Event::Class(can_grow) => world.can_grow = *can_grow,
        Event::Keep(keep) => world.edit(|spec| {
            spec.storage.retention_policy.when_scaled = if *keep {
                Retention::Retain
            } else {
                Retention::Delete
            };
        }),
        Event::Automatic(automatic) => world.edit(|spec| {
            spec.recovery.member_replacement = if *automatic {
                MemberReplacement::Automatic
            } else {
                MemberReplacement::Manual
            };
        }),
        Event::Replace(ordinal) => {
            let text = ordinal.map(|ordinal| ordinal.to_string());
            world.ask_to_replace(text.as_deref());
        }
        Event::Recover(ordinal) => {
            let identity = world.checker.identity.clone();
            let id = identity.map_or(String::new(), |identity| identity.cluster_id);
            let text = ordinal.map(|ordinal| format!("{id}:{ordinal}"));
            world.ask_to_recover(text.as_deref());
        }
        Event::Pause(pause) => world.edit(|spec| spec.update_strategy.pause_on_failure = *pause),
        Event::DeletePod(ordinal) => world.stop(*ordinal),
        Event::DeleteClaim(ordinal) => {
            // Delete at most one PVC, and only if the quorum can tolerate it. Losing several is
            // tested separately.
            if world.voting().len() > 1
                && !world.checker.data_was_lost
                && world.doomed_claims.is_empty()
            {
                world.doomed_claims.insert(*ordinal);
            }
        }
        // After a recovery, the operator needs the identity to recognise PVCs of an earlier
        // incarnation.
        Event::DeleteIdentity if world.recovery.is_none() => world.identity = None,
        Event::DeleteIdentity => {}
        Event::DeleteVoters => {
            // Skip the window just after initialisation, when nothing else records the voters.
            let is_new = world.config().is_none() && !world.checker.data_was_lost;
            if is_new || ever_led(world) {
                world.voters = None;
            }
        }
        Event::ScaleSet(replicas) => {
            if let Some(set) = &mut world.set {
                set.replicas = *replicas;
                set.generation += 1;
            }
        }
        _ => return false,
    }
    true
}

/// Applies an upgrade-related event. Returns whether the event was handled.
fn upgrade(world: &mut World, event: &Event) -> bool {
    match event {
        Event::Supervised(supervised) => world.edit(|spec| {
            spec.update_strategy.type_ = if *supervised {
                UpdateType::Supervised
            } else {
                UpdateType::RollingUpdate
            };
        }),
        Event::Window(window) => {
            let window = window.then(World::window);
            world.edit(|spec| spec.update_strategy.maintenance_window = window);
        }
        Event::HoldLevel(hold) => world.edit(|spec| {
            spec.update_strategy.feature_level = if *hold {
                FeatureLevelRaise::Manual
            } else {
                FeatureLevelRaise::Automatic
            };
        }),
        Event::Approve => {
            if let Some(newest) = world.set.as_ref().and_then(|set| set.update) {
                world.approve(&format!("meta-r{newest}"));
            }
        }
        Event::PlanOnly(only) => world.plan_only(*only),
        Event::Operator(release) => world.operator = *release,
        _ => return false,
    }
    true
}

fn disturb(world: &mut World, event: &Event) {
    match event {
        Event::LosePod(ordinal) => world.lose_pod(*ordinal),
        Event::LoseNode(ordinal) => world.lose_node(*ordinal),
        Event::LoseData(ordinal) => {
            if world.voting().len() > 1
                && !world.checker.data_was_lost
                && world.doomed_claims.is_empty()
            {
                world.lose_data(*ordinal);
            }
        }
        Event::DamageVolume(ordinal, with_k8s_node) => {
            if world.voting().len() > 1
                && !world.checker.data_was_lost
                && world.doomed_claims.is_empty()
            {
                world.damage_volume(*ordinal, *with_k8s_node);
            }
        }
        Event::Cordon(k8s_node) => {
            if !world.cordoned.remove(k8s_node) {
                world.cordoned.insert(*k8s_node);
            }
        }
        Event::LoseEverything => {
            let written = world.voters.is_some() || world.config().is_none() || ever_led(world);
            if !world.checker.data_was_lost && world.doomed_claims.is_empty() && written {
                for ordinal in 0..8 {
                    world.lose_data(ordinal);
                }
            }
        }
        Event::LoseRestorePod => world.restoring = None,
        Event::Recreate(how) => world.recreate(*how),
        Event::Flap(ordinal) => {
            let until = world.now + 4;
            if let Some(pod) = world.pods.get_mut(ordinal) {
                pod.flapping_until = until;
            }
        }
        Event::Lag(ordinal) => world.fall_behind(*ordinal),
        Event::ChangeLeader => world.change_leader(),
        Event::NoRoom(ordinal) => {
            world.no_room.insert(*ordinal);
        }
        Event::Refuse => world.refuses = Some(world.refuses.unwrap_or(world.now)),
        Event::TransfersFail => world.transfers_fail = !world.transfers_fail,
        Event::Missing => world.missing = !world.missing,
        Event::Conflict => world.conflict = !world.conflict,
        _ => world.invalid = !world.invalid,
    }
}
