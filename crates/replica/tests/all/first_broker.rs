//! After an import, no broker is fenced until one has reached the controller.

use dmq_metadata::{Command, ConfirmKafkaRecovery};
use dmq_replica::{Ack, AlarmKind};

use crate::heartbeats::{row, send};
use crate::registration::{imported, registers};
use crate::runtime::{Runtime, heartbeat, register};

/// The default session timeout, in ticks.
const SESSION: u64 = 900;

fn wait(runtime: &mut Runtime, ticks: u64) {
    (0..ticks).for_each(|_| runtime.tick());
}

/// Returns whether brokers 1 and 2 are fenced, and whether any running node has the alarm.
fn state(runtime: &Runtime) -> ([bool; 2], bool) {
    let leader = runtime.leader().unwrap();
    let mut running = (0..3).filter(|node| runtime.nodes[*node].member.is_some());
    let kind = AlarmKind::KafkaBrokersMissing;
    let is_raised = running.any(|node| runtime.status(node).alarms.contains_key(&kind));
    ([1, 2].map(|id| row(runtime, leader, id).fenced), is_raised)
}

/// Lets two sessions pass without a broker, and returns the controller.
fn outlast_sessions(runtime: &mut Runtime) -> usize {
    runtime.until("a controller", |it| it.leader().is_some());
    wait(runtime, 2 * SESSION);
    assert_eq!(state(runtime), ([false; 2], true));
    runtime.leader().unwrap()
}

#[test]
fn import_fences_no_broker_until_one_has_reached_it_across_failovers_and_restarts() {
    let mut runtime = imported(false);
    assert_eq!(state(&runtime), ([false; 2], false));
    let first = outlast_sessions(&mut runtime);
    runtime.kill(first);
    outlast_sessions(&mut runtime);
    for node in 0..3 {
        if node != first {
            runtime.kill(node);
        }
    }
    (0..3).for_each(|node| runtime.start(node));
    let leader = outlast_sessions(&mut runtime);

    // An unknown process does not count.
    send(&mut runtime, leader, heartbeat(9));
    let Command::RegisterBroker(mut foreign) = register(1, "localhost") else {
        unreachable!()
    };
    foreign.cluster_id = Some("other".parse().unwrap());
    let foreign = runtime.propose(leader, Command::RegisterBroker(foreign), Ack::Applied);
    assert!(foreign.done().outcome.is_err());
    outlast_sessions(&mut runtime);
    for (ticks, expected) in [(SESSION - 10, [false; 2]), (20, [false, true])] {
        assert!(!send(&mut runtime, leader, heartbeat(1)).done().fenced);
        wait(&mut runtime, ticks);
        assert_eq!(state(&runtime), (expected, false));
    }
}

#[test]
fn restarted_broker_ends_the_wait_although_it_cannot_register_yet() {
    let mut runtime = imported(false);
    let leader = outlast_sessions(&mut runtime);
    assert!(!registers(&mut runtime, leader, 2));
    wait(&mut runtime, SESSION + 10);
    assert_eq!(state(&runtime), ([true; 2], false));
    assert!(registers(&mut runtime, leader, 2));
}

#[test]
fn confirmation_ends_the_wait_with_a_full_session() {
    let mut runtime = imported(false);
    let leader = outlast_sessions(&mut runtime);
    let confirm = Command::ConfirmKafkaRecovery(ConfirmKafkaRecovery);
    runtime.propose(leader, confirm, Ack::Applied).done();
    for (ticks, expected) in [(SESSION - 10, [false; 2]), (20, [true; 2])] {
        wait(&mut runtime, ticks);
        assert_eq!(state(&runtime), (expected, false));
    }
}

#[test]
fn import_of_stopped_brokers_raises_no_alarm() {
    let mut runtime = imported(true);
    wait(&mut runtime, SESSION);
    assert_eq!(state(&runtime), ([true; 2], false));
}
