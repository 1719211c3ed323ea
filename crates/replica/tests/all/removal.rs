//! A removed member is out of service until it is added again.

use dmq_raft::{EntryId, LogIndex, MembershipChange, Message, MessageBody};
use dmq_replica::{AlarmKind, DriverInput};

use crate::membership::{changed, index, is_written, observe, vote};
use crate::runtime::Runtime;

fn until_removed(runtime: &mut Runtime, node: usize) {
    runtime.until("the node is out of service", |runtime| {
        runtime.status(node).out_of_service().is_some()
    });
    let status = runtime.status(node);
    assert!(!status.ready && !status.readable, "{status:?}");
}

fn until_ready(runtime: &mut Runtime, node: usize) {
    runtime.until("the node is ready", |runtime| runtime.status(node).ready);
    assert!(runtime.status(node).readable);
    assert!(!runtime.nodes[node].has_alarm(AlarmKind::Removed));
}

/// Counts how often the alarm was raised. Each time produces a log line.
fn raised(runtime: &Runtime, node: usize) -> usize {
    let alarms = runtime.nodes[node].alarms.iter();
    alarms
        .filter(|alarm| alarm.kind == AlarmKind::Removed && alarm.raised)
        .count()
}

fn set_voters(runtime: &mut Runtime, voters: &[usize]) -> LogIndex {
    let pending = vote(runtime, 0, voters);
    changed(runtime, &pending).0
}

#[test]
fn removed_voter_stays_out_of_service_until_added_again() {
    let mut runtime = Runtime::initialized(3, |_| ());
    until_ready(&mut runtime, 2);
    set_voters(&mut runtime, &[0, 1]);
    until_removed(&mut runtime, 2);
    for _ in 0..200 {
        runtime.tick();
    }
    assert_eq!(raised(&runtime, 2), 1);
    runtime.kill(2);
    runtime.start(2);
    until_removed(&mut runtime, 2);

    assert!(is_written(&mut runtime, 0, 1));
    runtime.nodes[2].applier_held = true;
    observe(&mut runtime, 0, 2);
    assert!(!runtime.status(2).readable, "the image is still stale");
    runtime.nodes[2].applier_held = false;
    until_ready(&mut runtime, 2);
    assert!(runtime.status(2).applied.index >= index(&runtime, 0));
}

#[test]
fn removed_controller_is_out_of_service() {
    let mut runtime = Runtime::initialized(3, |_| ());
    set_voters(&mut runtime, &[1, 2]);
    until_removed(&mut runtime, 0);
    assert_eq!((raised(&runtime, 1), raised(&runtime, 2)), (0, 0));
}

#[test]
fn observer_is_out_of_service_when_removed_but_not_while_it_joins() {
    let mut runtime = Runtime::initialized(1, |settings| settings.raft.append_entries_max = 1);
    let node = runtime.add();
    observe(&mut runtime, 0, node);
    until_ready(&mut runtime, node);
    assert_eq!(raised(&runtime, node), 0);
    let change = MembershipChange::RemoveLearner(runtime.member(node).node);
    let expected = index(&runtime, 0);
    let pending = runtime.change(0, change, expected);
    changed(&mut runtime, &pending);
    until_removed(&mut runtime, node);
}

#[test]
fn voter_that_missed_its_removal_learns_of_it_from_a_peer() {
    let mut runtime = Runtime::initialized(3, |_| ());
    until_ready(&mut runtime, 2);
    assert_eq!(runtime.status(0).excludes(runtime.member(2)), None);
    runtime.isolate(2);
    let removed_at = set_voters(&mut runtime, &[0, 1]);
    assert_eq!(
        runtime.status(0).excludes(runtime.member(2)),
        Some(removed_at)
    );
    assert!(runtime.status(2).ready);
    runtime.send_input(2, DriverInput::Removed(removed_at));
    until_removed(&mut runtime, 2);

    runtime.cut.clear();
    observe(&mut runtime, 0, 2);
    until_ready(&mut runtime, 2);
    // A peer that lags behind may still report the old removal.
    runtime.send_input(2, DriverInput::Removed(removed_at));
    assert!(runtime.status(2).ready);
    assert_eq!(raised(&runtime, 2), 1);
}

/// Adds an empty node as an observer, isolated so that it receives nothing.
fn isolated_observer() -> (Runtime, usize) {
    let mut runtime = Runtime::initialized(1, |_| ());
    let node = runtime.add();
    runtime.isolate(node);
    let change = MembershipChange::AddLearner(runtime.member(node));
    let expected = index(&runtime, 0);
    let pending = runtime.change(0, change, expected);
    changed(&mut runtime, &pending);
    (runtime, node)
}

/// Delivers the controller's entries up to `last`.
fn deliver(runtime: &mut Runtime, node: usize, last: LogIndex) {
    let reader = &runtime.nodes[0].member.as_ref().unwrap().reader;
    let entries = reader.read(LogIndex(1)..=last, usize::MAX).unwrap();
    let controller = runtime.status(0);
    let append = Message {
        from: runtime.member(0),
        to: runtime.member(node),
        term: controller.term,
        body: MessageBody::Append {
            seq: 0,
            prev: EntryId::ZERO,
            last: entries.last().unwrap().id(),
            entries,
            commit: controller.applied.index,
        },
    };
    runtime.send_input(node, DriverInput::Peer(append));
}

/// Creates an observer that restarted with only the first configuration and then lost contact with
/// the controller.
fn restarted_while_joining() -> (Runtime, usize) {
    let (mut runtime, node) = isolated_observer();
    deliver(&mut runtime, node, LogIndex(1));
    runtime.kill(node);
    runtime.start(node);
    deliver(&mut runtime, node, LogIndex(1));
    assert_eq!(index(&runtime, node), LogIndex(1));
    for _ in 0..200 {
        runtime.tick();
    }
    (runtime, node)
}

#[test]
fn observer_restarted_while_joining_is_not_reported_as_removed() {
    let (mut runtime, node) = restarted_while_joining();
    runtime.cut.clear();
    until_ready(&mut runtime, node);
    assert_eq!(raised(&runtime, node), 0);
}

#[test]
fn restarted_observer_ignores_a_peer_that_has_not_seen_it_join() {
    let (mut runtime, node) = isolated_observer();
    let added_at = index(&runtime, 0);
    runtime.nodes[node].applier_held = true;
    deliver(&mut runtime, node, added_at);
    runtime.kill(node);
    runtime.start(node);
    assert_eq!(runtime.status(node).configuration.0, added_at);
    runtime.send_input(node, DriverInput::Removed(LogIndex(1)));
    assert_eq!(raised(&runtime, node), 0);
}

#[test]
fn node_absent_from_its_own_log_learns_of_removal_from_a_peer() {
    let (mut runtime, node) = restarted_while_joining();
    let change = MembershipChange::RemoveLearner(runtime.member(node).node);
    let expected = index(&runtime, 0);
    let pending = runtime.change(0, change, expected);
    let (removed_at, _) = changed(&mut runtime, &pending);
    assert_eq!(raised(&runtime, node), 0);
    runtime.send_input(node, DriverInput::Removed(removed_at));
    until_removed(&mut runtime, node);
}
