//! A broker that is known to have crashed is fenced without waiting for its session.

use dmq_metadata::events::EventKind;
use dmq_metadata::{BrokerEpoch, BrokerId, BrokerIncarnation, BrokerSession, Command};
use dmq_replica::{Ack, DriverInput, FenceReason, HeldBroker};

use crate::heartbeats::{SESSION, call, registered, row, want_fence, want_shut_down};
use crate::runtime::{Runtime, heartbeat, register};

fn serving() -> Runtime {
    let mut runtime = registered();
    runtime.write(0, 3, Ack::Applied).done();
    for broker in 1..=3 {
        call(&mut runtime, heartbeat(broker));
    }
    runtime
}

fn session(runtime: &Runtime, broker: u32) -> BrokerSession {
    BrokerSession {
        broker_id: BrokerId(broker),
        epoch: row(runtime, 0, broker).epoch,
    }
}

fn crash(runtime: &mut Runtime, broker: u32) {
    runtime.send_input(0, DriverInput::BrokerCrashed(session(runtime, broker)));
}

/// Returns which brokers are fenced after a third of the session timeout.
fn fenced_soon(runtime: &mut Runtime) -> [bool; 3] {
    (0..SESSION / 3).for_each(|_| runtime.tick());
    [1, 2, 3].map(|broker| row(runtime, 0, broker).fenced)
}

#[test]
fn brokers_that_crash_together_are_fenced_early_in_one_entry() {
    let mut runtime = serving();
    let before = runtime.status(0).last.index.0;
    crash(&mut runtime, 1);
    runtime.tick();
    runtime.tick();
    crash(&mut runtime, 3);
    assert_eq!(fenced_soon(&mut runtime), [true, false, true]);
    let status = runtime.status(0);
    assert_eq!(status.last.index.0, before + 1);
    assert_eq!(status.counters.fenced, [2, 0, 0, 0, 0]);
    assert_eq!(status.counters.sessions_timed_out, 0);
}

#[test]
fn crash_of_every_broker_waits_for_the_timeout() {
    let mut runtime = serving();
    (1..=3).for_each(|broker| crash(&mut runtime, broker));
    assert_eq!(fenced_soon(&mut runtime), [false; 3]);
    call(&mut runtime, heartbeat(1));
    assert_eq!(fenced_soon(&mut runtime), [false; 3]);
}

#[test]
fn crashed_broker_registers_again_at_once() {
    let instance = |number: u8| {
        let Command::RegisterBroker(mut register) = register(4, "host") else {
            unreachable!()
        };
        let id = format!("00000000-0000-0000-0000-00000000000{number}");
        register.incarnation = Some(BrokerIncarnation(id.parse().unwrap()));
        Command::RegisterBroker(register)
    };
    let mut runtime = serving();
    runtime.propose(0, instance(1), Ack::Applied);
    call(&mut runtime, heartbeat(4));
    let old = session(&runtime, 4);
    crash(&mut runtime, 4);
    fenced_soon(&mut runtime);
    let pending = runtime.propose(0, instance(2), Ack::Applied);
    runtime.wait_for_response(&pending);
    assert_ne!(session(&runtime, 4), old);
}

#[test]
fn crash_report_is_void_after_a_heartbeat_or_for_another_epoch() {
    let mut runtime = serving();
    crash(&mut runtime, 1);
    call(&mut runtime, heartbeat(1));
    let earlier = BrokerSession {
        epoch: BrokerEpoch(1),
        ..session(&runtime, 2)
    };
    runtime.send_input(0, DriverInput::BrokerCrashed(earlier));
    assert_eq!(fenced_soon(&mut runtime), [false; 3]);
}

#[test]
fn crash_before_or_during_a_hold_waits_for_the_timeout() {
    let mut runtime = serving();
    let held = HeldBroker {
        id: BrokerId(3),
        offset: 7,
        has_replicas: true,
        is_duplicate: false,
    };
    crash(&mut runtime, 1);
    runtime.send_input(0, DriverInput::HeldBrokers(vec![held]));
    runtime.tick();
    crash(&mut runtime, 2);
    runtime.send_input(0, DriverInput::HeldBrokers(Vec::new()));
    assert_eq!(fenced_soon(&mut runtime), [false; 3]);
}

#[test]
fn every_fencing_has_its_reason() {
    let mut runtime = serving();
    call(&mut runtime, want_fence(1));
    call(&mut runtime, want_shut_down(2));
    runtime.until("the session expires", |it| row(it, 0, 3).fenced);
    let status = runtime.status(0);
    let image = &runtime.nodes[0].member.as_ref().unwrap().view.image;
    let fences = image.history().range(..);
    let fences = fences.filter(|event| event.kind == EventKind::BrokerFenced);
    let reasons: Vec<_> = fences.map(|event| event.evidence.as_str()).collect();
    let expected = [
        FenceReason::Requested,
        FenceReason::ControlledShutdown,
        FenceReason::SessionTimeout,
    ];
    assert_eq!(reasons, expected.map(FenceReason::name));
    assert_eq!(status.counters.fenced, [0, 1, 1, 1, 0]);
}
