//! When quorums of one cluster are restored separately, at most one keeps accepting writes.

use dmq_metadata::Incarnation;
use dmq_raft::NodeId;
use dmq_replica::{AlarmKind, DriverInput, Rival};

use crate::membership::is_written;
use crate::runtime::Runtime;

fn rival(node: u32) -> Rival {
    Rival {
        node: NodeId(node),
        incarnation: Incarnation {
            number: 2,
            nonce: node.into(),
        },
    }
}

/// Makes the controllers of two quorums call each other. Each is node 1 and sees the other as
/// node 2.
fn exchange_claims(one: &mut Runtime, two: &mut Runtime) {
    one.send_input(0, DriverInput::RivalCalled(rival(2)));
    two.send_input(0, DriverInput::RivalCalled(rival(2)));
    let claims = [&*one, &*two].map(|runtime| runtime.status(0).claim.unwrap());
    one.send_input(0, DriverInput::RivalReached(rival(2), claims[1]));
    two.send_input(0, DriverInput::RivalReached(rival(2), claims[0]));
}

/// Starts a sole voter and commits this many writes.
fn sole_voter(writes: u32) -> Runtime {
    let mut runtime = Runtime::initialized(1, |_| ());
    for broker in 1..=writes {
        assert!(is_written(&mut runtime, 0, broker));
    }
    runtime
}

fn check_superseded(runtime: &mut Runtime) {
    let status = runtime.status(0);
    assert!(status.alarms.contains_key(&AlarmKind::Superseded));
    assert!(!status.is_leader() && !status.ready && !status.readable);
    assert!(!is_written(runtime, 0, 99));
}

fn wait_for_rivals_to_expire(runtime: &mut Runtime) {
    runtime.until("no rival is left", |runtime| {
        runtime.status(0).claim.is_none()
    });
    assert!(!runtime.nodes[0].has_alarm(AlarmKind::SplitBrain));
}

#[test]
fn sole_voter_with_the_shorter_log_loses_a_split_brain_permanently() {
    let (mut used, mut fresh) = (sole_voter(3), sole_voter(0));
    exchange_claims(&mut used, &mut fresh);
    assert!(used.nodes[0].has_alarm(AlarmKind::SplitBrain));
    assert!(fresh.nodes[0].has_alarm(AlarmKind::SplitBrain));
    assert!(is_written(&mut used, 0, 4));
    check_superseded(&mut fresh);

    wait_for_rivals_to_expire(&mut used);
    wait_for_rivals_to_expire(&mut fresh);
    check_superseded(&mut fresh);
    fresh.kill(0);
    fresh.start(0);
    for _ in 0..200 {
        fresh.tick();
    }
    check_superseded(&mut fresh);
}

#[test]
fn quorum_with_several_voters_never_loses_a_split_brain() {
    let (mut grown, mut sole) = (Runtime::initialized(3, |_| ()), sole_voter(9));
    exchange_claims(&mut grown, &mut sole);
    assert!(is_written(&mut grown, 0, 1));
    check_superseded(&mut sole);
}

#[test]
fn later_writes_do_not_change_who_wins_a_split_brain() {
    let mut runtime = sole_voter(0);
    runtime.send_input(0, DriverInput::RivalCalled(rival(2)));
    let claim = runtime.status(0).claim.unwrap();
    assert!(is_written(&mut runtime, 0, 1));
    runtime.send_input(0, DriverInput::RivalCalled(rival(3)));
    assert_eq!(runtime.status(0).claim, Some(claim));
}

#[test]
fn split_brain_is_reported_only_if_both_nodes_reach_each_other() {
    let (mut runtime, mut other) = (sole_voter(0), sole_voter(3));
    other.send_input(0, DriverInput::RivalCalled(rival(2)));
    let better = other.status(0).claim.unwrap();
    runtime.send_input(0, DriverInput::RivalReached(rival(2), better));
    let mut third = rival(2);
    third.incarnation.nonce += 1;
    runtime.send_input(0, DriverInput::RivalCalled(third));
    runtime.send_input(0, DriverInput::RivalReached(rival(2), better));
    assert!(runtime.status(0).alarms.is_empty());
    assert!(is_written(&mut runtime, 0, 1));
}
