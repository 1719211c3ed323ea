//! What may happen in a walk: passes, users, crashes and losses.

use std::collections::BTreeSet;

use dmq_crd::{FeatureLevelRaise, MemberReplacement, Retention, UpdateType};
use proptest::prelude::*;

use super::model::{Log, World};

/// One event of a walk.
#[derive(Clone, Debug)]
pub(super) enum Event {
    /// A whole pass.
    Pass,
    /// A pass whose operator dies after this number of writes.
    Dies(usize),
    /// A pass that some nodes do not answer.
    Blind(BTreeSet<i32>),
    /// A pass that observes, and acts only after another pass and this number of seconds.
    Late(i64),
    /// Time passes, with or without a pass after each second.
    Time(i64, bool),
    /// A user edits the object.
    Template(u8),
    Version(u8),
    Replicas(i32),
    Suspend,
    Hibernate,
    /// A user asks for volumes of this size, or changes the StorageClass.
    Size(u32),
    Class(bool),
    Pause(bool),
    Keep(bool),
    Automatic(bool),
    /// A user wants approvals, a maintenance window, or to raise the feature level by hand.
    Supervised(bool),
    Window(bool),
    HoldLevel(bool),
    /// A user approves of the newest template.
    Approve,
    /// A user only wants to see the plan.
    PlanOnly(bool),
    /// Another release of the operator takes over.
    Operator(u8),
    /// A user asks to replace the member of this pod, or takes the request back.
    Replace(Option<i32>),
    /// A user asks to go on with the data of this pod, or takes the request back.
    Recover(Option<i32>),
    /// A user deletes a pod, a claim or a ConfigMap, or scales the StatefulSet.
    DeletePod(i32),
    DeleteClaim(i32),
    DeleteIdentity,
    DeleteVoters,
    ScaleSet(i32),
    /// Failures.
    LosePod(i32),
    LoseNode(i32),
    LoseData(i32),
    /// A volume becomes useless, with its machine or by damage.
    Spoil(i32, bool),
    /// A user cordons a machine, or takes that back.
    Cordon(i32),
    LoseEverything,
    LoseRestorePod,
    Flap(i32),
    Lag(i32),
    Upset,
    NoRoom(i32),
    Refuse,
    TransfersFail,
    Missing,
    Conflict,
    Invalid,
}

/// Any event, the usual ones more often.
pub(super) fn event() -> impl Strategy<Value = Event> {
    let ordinal = || 0..7_i32;
    prop_oneof![
        20 => Just(Event::Pass),
        8 => (0..9_usize).prop_map(Event::Dies),
        5 => prop::collection::btree_set(ordinal(), 1..4).prop_map(Event::Blind),
        4 => (0..4_i64).prop_map(Event::Late),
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
        1 => (ordinal(), any::<bool>()).prop_map(|(ordinal, gone)| Event::Spoil(ordinal, gone)),
        3 => (0..3_i32).prop_map(Event::Cordon),
        1 => Just(Event::LoseEverything),
        2 => ordinal().prop_map(Event::Flap),
        2 => ordinal().prop_map(Event::Lag),
        2 => Just(Event::Upset),
        1 => ordinal().prop_map(Event::NoRoom),
        1 => Just(Event::Refuse),
        1 => Just(Event::TransfersFail),
        1 => Just(Event::Missing),
        1 => Just(Event::Conflict),
        1 => Just(Event::Invalid),
    ]
}

pub(super) fn happen(world: &mut World, event: &Event, log: &mut Log) {
    let nobody = BTreeSet::new();
    match event {
        Event::Pass => {
            world.pass(log);
        }
        Event::Dies(writes) => {
            let sight = world.look(&nobody);
            world.act(&sight, *writes, true, log);
        }
        Event::Blind(silent) => {
            let sight = world.look(silent);
            world.act(&sight, usize::MAX, true, log);
        }
        Event::Late(seconds) => {
            let sight = world.look(&nobody);
            world.pass(log);
            for _ in 0..*seconds {
                world.tick();
            }
            world.act(&sight, usize::MAX, false, log);
        }
        Event::Time(seconds, passes) => {
            for _ in 0..*seconds {
                world.tick();
                if *passes {
                    world.pass(log);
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

/// The status says that there was a quorum. Without the status, the ConfigMap of the voters and all data, nothing
/// in the world shows it.
fn ever_led(world: &World) -> bool {
    let status = world.cluster.status.as_ref();
    status.is_some_and(|known| known.term.is_some())
}

/// A user edits the object or what belongs to it.
fn edit(world: &mut World, event: &Event) -> bool {
    match event {
        Event::Template(number) if *number < 2 => world.configure(&format!("broken-{number}")),
        Event::Template(number) => world.configure(&format!("good-{number}")),
        Event::Version(number) => {
            let version = ["0.2.9", "0.3.0", "0.3.1", "0.4.0", "0.5.0"][usize::from(*number)];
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
            let identity = world.watch.identity.clone();
            let id = identity.map_or(String::new(), |identity| identity.cluster_id);
            let text = ordinal.map(|ordinal| format!("{id}:{ordinal}"));
            world.ask_to_recover(text.as_deref());
        }
        Event::Pause(pause) => world.edit(|spec| spec.update_strategy.pause_on_failure = *pause),
        Event::DeletePod(ordinal) => world.stop(*ordinal),
        Event::DeleteClaim(ordinal) => {
            // At most one, and only if the quorum tolerates it. More lost claims have their own tests.
            if world.voting().len() > 1
                && !world.watch.data_was_lost
                && world.doomed_claims.is_empty()
            {
                world.doomed_claims.insert(*ordinal);
            }
        }
        // An operator cannot tell which claims are of a former incarnation without it.
        Event::DeleteIdentity if world.recovery.is_none() => world.identity = None,
        Event::DeleteIdentity => {}
        Event::DeleteVoters => {
            // Not in the moment after the initialization, when nothing else names the voters yet.
            let is_new = world.config().is_none() && !world.watch.data_was_lost;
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

/// What users do about upgrades.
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
                && !world.watch.data_was_lost
                && world.doomed_claims.is_empty()
            {
                world.lose_data(*ordinal);
            }
        }
        Event::Spoil(ordinal, with_machine) => {
            if world.voting().len() > 1
                && !world.watch.data_was_lost
                && world.doomed_claims.is_empty()
            {
                world.spoil(*ordinal, *with_machine);
            }
        }
        Event::Cordon(machine) => {
            if !world.cordoned.remove(machine) {
                world.cordoned.insert(*machine);
            }
        }
        Event::LoseEverything => {
            let written = world.voters.is_some() || world.config().is_none() || ever_led(world);
            if !world.watch.data_was_lost && world.doomed_claims.is_empty() && written {
                for ordinal in 0..8 {
                    world.lose_data(ordinal);
                }
            }
        }
        Event::LoseRestorePod => world.restoring = None,
        Event::Flap(ordinal) => {
            let until = world.now + 4;
            if let Some(pod) = world.pods.get_mut(ordinal) {
                pod.flapping_until = until;
            }
        }
        Event::Lag(ordinal) => world.fall_behind(*ordinal),
        Event::Upset => world.upset(),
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
