//! The events that the exhaustive tests choose from, for each kind of operation.

use super::super::events::Event;
use super::super::model::World;
use super::REPLACED;

/// Returns the events that can happen next.
pub(super) type Events = fn(&World) -> Vec<Event>;

pub(super) fn rolling_events(world: &World) -> Vec<Event> {
    let leader = world.leader.unwrap_or(0);
    let other = if leader == 1 { 2 } else { 1 };
    vec![
        Event::Reconcile,
        Event::CrashAfter(1),
        Event::CrashAfter(3),
        Event::CrashAfter(4),
        Event::Stale(2),
        Event::Time(1, false),
        Event::Time(5, true),
        Event::LosePod(leader),
        Event::LosePod(other),
        Event::Template(1),
        Event::Template(3),
    ]
}

/// Events during scaling. The user may revert or change the replica count at any time.
pub(super) fn scaling_events(world: &World) -> Vec<Event> {
    let leader = world.leader.unwrap_or(0);
    let highest = world.pods.keys().copied().max().unwrap_or(0);
    let others = [1, 3, 5, 7].into_iter();
    let others = others.filter(|replicas| *replicas != world.cluster.spec.replicas);
    let usual = vec![
        Event::Reconcile,
        Event::CrashAfter(1),
        Event::CrashAfter(3),
        Event::Stale(2),
        Event::Time(1, false),
        Event::Time(4, true),
        Event::LosePod(leader),
        Event::LosePod(highest),
        Event::Template(3),
    ];
    usual
        .into_iter()
        .chain(others.map(Event::Replicas))
        .collect()
}

/// Events during a member replacement. The user may withdraw the request or select another member.
pub(super) fn replacing_events(world: &World) -> Vec<Event> {
    let leader = world.leader.unwrap_or(0);
    vec![
        Event::Reconcile,
        Event::CrashAfter(1),
        Event::CrashAfter(3),
        Event::Unresponsive([REPLACED].into()),
        Event::Stale(2),
        Event::Time(1, false),
        Event::Time(4, true),
        Event::LosePod(leader),
        Event::LosePod(REPLACED),
        Event::Template(3),
        Event::Replace(None),
        Event::Replace(Some(REPLACED)),
        Event::Replace(Some(0)),
    ]
}

/// Events during the recovery of a quorum in which only pod 0 still has its volume.
pub(super) fn recovering_events(_: &World) -> Vec<Event> {
    vec![
        Event::Reconcile,
        Event::CrashAfter(1),
        Event::CrashAfter(3),
        Event::Unresponsive([0].into()),
        Event::Stale(2),
        Event::Time(1, false),
        Event::Time(4, true),
        Event::LosePod(0),
        Event::Recover(None),
        Event::Recover(Some(0)),
        Event::Recover(Some(1)),
        Event::Replicas(5),
    ]
}

/// Events during a rolling update that is waiting for approval.
pub(super) fn supervised_events(world: &World) -> Vec<Event> {
    let leader = world.leader.unwrap_or(0);
    vec![
        Event::Reconcile,
        Event::CrashAfter(1),
        Event::CrashAfter(3),
        Event::Stale(2),
        Event::Time(1, false),
        Event::Time(5, true),
        Event::LosePod(leader),
        Event::Template(1),
        Event::Template(3),
        Event::Approve,
        Event::PlanOnly(true),
        Event::PlanOnly(false),
    ]
}

/// Events during a volume expansion. The user may request another size or revert the change.
pub(super) fn growing_events(world: &World) -> Vec<Event> {
    let leader = world.leader.unwrap_or(0);
    vec![
        Event::Reconcile,
        Event::CrashAfter(1),
        Event::CrashAfter(3),
        Event::Stale(2),
        Event::Time(1, false),
        Event::Time(4, true),
        Event::LosePod(leader),
        Event::Template(3),
        Event::Replicas(5),
        Event::Size(10),
        Event::Size(30),
    ]
}

/// Events involving drained Kubernetes nodes and a member with damaged data.
pub(super) fn k8s_node_events(world: &World) -> Vec<Event> {
    let leader = world.leader.unwrap_or(0);
    vec![
        Event::Reconcile,
        Event::CrashAfter(3),
        Event::CrashAfter(4),
        Event::Stale(2),
        Event::Time(1, false),
        Event::Time(4, true),
        Event::LosePod(leader),
        Event::DeletePod(leader),
        Event::Cordon(0),
        Event::Cordon(2),
        Event::DamageVolume(REPLACED, false),
        Event::DamageVolume(REPLACED, true),
        Event::Automatic(true),
    ]
}

/// Events while a new quorum is restored from a backup.
pub(super) fn restoring_events(world: &World) -> Vec<Event> {
    let mut events = rolling_events(world);
    events.extend([
        Event::CrashAfter(2),
        Event::LoseRestorePod,
        Event::LoseData(0),
    ]);
    events
}
