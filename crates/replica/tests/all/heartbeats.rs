//! A heartbeat's response describes the broker after the heartbeat has taken effect.

use std::collections::BTreeMap;

use dmq_metadata::{Broker, BrokerId, Command, FeatureLevel, UnregisterBroker};
use dmq_raft::{LogIndex, Role};
use dmq_replica::{Ack, DriverInput, Heartbeat, HeartbeatOutcome, RequestError};

use crate::runtime::{PendingResponse, Runtime, heartbeat};
use crate::service::two_of_three;

/// The session timeout, in ticks.
pub(crate) const SESSION: u64 = 90;

pub(crate) fn want_fence(broker: u32) -> Heartbeat {
    Heartbeat {
        want_fence: true,
        ..heartbeat(broker)
    }
}

pub(crate) fn want_shut_down(broker: u32) -> Heartbeat {
    Heartbeat {
        want_shut_down: true,
        ..heartbeat(broker)
    }
}

pub(crate) fn send(
    runtime: &mut Runtime,
    node: usize,
    heartbeat: Heartbeat,
) -> PendingResponse<HeartbeatOutcome> {
    runtime.submit(node, |reply| DriverInput::Heartbeat(heartbeat, reply))
}

pub(crate) fn row(runtime: &Runtime, node: usize, broker: u32) -> &Broker {
    let view = &runtime.nodes[node].member.as_ref().unwrap().view;
    view.image.broker(BrokerId(broker)).unwrap()
}

/// Ticks only members 1 and 2 until one of them is elected, and returns it.
pub(crate) fn elect_another(runtime: &mut Runtime) -> usize {
    for _ in 0..1_000 {
        if let Some(leader) = (1..3).find(|node| runtime.status(*node).role == Role::Leader) {
            return leader;
        }
        runtime.send_input(1, DriverInput::Tick);
        runtime.send_input(2, DriverInput::Tick);
    }
    panic!("no controller was elected");
}

/// Starts three members, with brokers 1 and 2 registered and fenced.
pub(crate) fn registered() -> Runtime {
    let mut runtime = Runtime::initialized(3, |settings| settings.session_ticks = SESSION);
    for broker in [1, 2] {
        runtime.write(0, broker, Ack::Applied).done();
    }
    runtime
}

/// Waits for the response, and returns its `fenced` and `should_shut_down`.
fn response(runtime: &mut Runtime, pending: &PendingResponse<HeartbeatOutcome>) -> (bool, bool) {
    runtime.wait_for_response(pending);
    (pending.done().fenced, pending.done().should_shut_down)
}

pub(crate) fn call(runtime: &mut Runtime, heartbeat: Heartbeat) -> (bool, bool) {
    let pending = send(runtime, 0, heartbeat);
    response(runtime, &pending)
}

fn last(runtime: &Runtime) -> u64 {
    runtime.status(0).last.index.0
}

#[test]
fn heartbeat_response_shows_the_new_broker_state_at_every_feature_level() {
    for level in FeatureLevel::MIN.0..=FeatureLevel::MAX.0 {
        let mut runtime = two_of_three(Some(FeatureLevel(level)));
        let leader = runtime.leader().unwrap();
        runtime.until("the initial feature level is set", |runtime| {
            runtime.status(leader).feature_level.0 == level
        });
        runtime.write(leader, 1, Ack::Applied).done();
        for (heartbeat, expected) in [
            (heartbeat(1), (false, false)),
            (want_fence(1), (true, false)),
            (heartbeat(1), (false, false)),
            (want_shut_down(1), (true, true)),
        ] {
            let pending = send(&mut runtime, leader, heartbeat);
            assert_eq!(response(&mut runtime, &pending), expected, "level {level}");
            assert_eq!(row(&runtime, leader, 1).fenced, expected.0, "level {level}");
        }
    }
}

#[test]
fn heartbeat_that_changes_nothing_does_not_wait_for_other_brokers() {
    let mut runtime = registered();
    call(&mut runtime, heartbeat(1));
    runtime.nodes[0].applier_held = true;
    let waiting = send(&mut runtime, 0, heartbeat(2));
    let before = last(&runtime);
    assert!(!send(&mut runtime, 0, heartbeat(1)).done().fenced);
    assert!(!waiting.has_response());
    assert_eq!(last(&runtime), before);
}

#[test]
fn broker_shutdown_waits_for_a_pending_unfence_command() {
    // The unfence is either in the log or still queued behind broker 2's.
    for is_in_log in [true, false] {
        let mut runtime = registered();
        runtime.nodes[0].applier_held = true;
        if !is_in_log {
            send(&mut runtime, 0, heartbeat(2));
        }
        let first = send(&mut runtime, 0, heartbeat(1));
        let second = send(&mut runtime, 0, want_shut_down(1));
        assert!(!first.has_response() && !second.has_response());
        runtime.nodes[0].applier_held = false;
        assert_eq!(response(&mut runtime, &first), (false, false));
        assert_eq!(response(&mut runtime, &second), (true, true));
        assert_eq!(runtime.status(0).applied.index.0, last(&runtime));
        assert!(row(&runtime, 0, 1).fenced);
    }
}

#[test]
fn broker_shutdown_waits_for_a_pending_unfence_after_a_heartbeat_timeout() {
    let mut runtime = registered();
    runtime.nodes[0].applier_held = true;
    let first = send(&mut runtime, 0, heartbeat(1));
    runtime.wait_for_response(&first);
    assert!(matches!(first.error(), RequestError::Unavailable(_)));
    let second = send(&mut runtime, 0, want_shut_down(1));
    assert!(!second.has_response());
    runtime.nodes[0].applier_held = false;
    assert_eq!(response(&mut runtime, &second), (true, true));
    assert_eq!(runtime.status(0).applied.index.0, last(&runtime));
    assert!(row(&runtime, 0, 1).fenced);
}

#[test]
fn shutdown_is_not_approved_before_other_brokers_have_read_it() {
    let mut runtime = registered();
    let read_up_to = |index| Heartbeat {
        metadata_index: Some(LogIndex(index)),
        ..heartbeat(2)
    };
    call(&mut runtime, heartbeat(1));
    let before = last(&runtime);
    call(&mut runtime, read_up_to(before));
    assert_eq!(call(&mut runtime, want_shut_down(1)), (false, false));
    let moved = row(&runtime, 0, 1).shutdown_index.unwrap();
    call(&mut runtime, read_up_to(moved.0));
    assert_eq!(call(&mut runtime, want_shut_down(1)), (true, true));
}

#[test]
fn shutdown_is_not_approved_by_a_stale_controller() {
    let mut runtime = registered();
    runtime.isolate(0);
    let new = elect_another(&mut runtime);
    assert!(!send(&mut runtime, new, heartbeat(1)).done().fenced);
    assert_eq!(runtime.status(0).role, Role::Leader);
    let stale = send(&mut runtime, 0, want_shut_down(1));
    runtime.wait_for_response(&stale);
    assert!(stale.error().retriable(), "{stale:?}");
}

#[test]
fn late_heartbeat_waits_for_the_pending_fence_and_then_unfences() {
    let mut runtime = registered();
    call(&mut runtime, heartbeat(1));
    let before = last(&runtime);
    for _ in 0..SESSION - 5 {
        runtime.tick();
    }
    runtime.nodes[0].applier_held = true;
    runtime.until("the fence is in the log", |runtime| last(runtime) > before);
    let late = send(&mut runtime, 0, heartbeat(1));
    assert!(!late.has_response());
    runtime.nodes[0].applier_held = false;
    assert_eq!(response(&mut runtime, &late), (false, false));
    assert_eq!(last(&runtime), before + 2);
    assert!(row(&runtime, 0, 1).is_active());
}

#[test]
fn heartbeats_fail_on_failover_and_succeed_on_retry() {
    let mut runtime = registered();
    // The followers receive the unfence, but their acknowledgements are lost.
    runtime.cut.extend([(1, 0), (2, 0)]);
    let waiting = [heartbeat(1), want_shut_down(1)].map(|beat| send(&mut runtime, 0, beat));
    for pending in &waiting {
        runtime.wait_for_response(pending);
        assert!(matches!(
            pending.error(),
            RequestError::NotController { .. }
        ));
    }
    runtime.isolate(0);
    let new = elect_another(&mut runtime);
    assert!(row(&runtime, new, 1).is_active());
    let retried = send(&mut runtime, new, want_shut_down(1));
    assert_eq!(response(&mut runtime, &retried), (true, true));
    assert!(row(&runtime, new, 1).fenced);
}

#[test]
fn pending_heartbeat_is_rejected_if_its_broker_is_unregistered() {
    let mut runtime = registered();
    runtime.nodes[0].applier_held = true;
    let broker_id = BrokerId(1);
    let unregister = Command::UnregisterBroker(UnregisterBroker { broker_id });
    runtime.propose(0, unregister, Ack::Applied);
    let pending = send(&mut runtime, 0, heartbeat(1));
    runtime.nodes[0].applier_held = false;
    runtime.wait_for_response(&pending);
    assert!(matches!(pending.error(), RequestError::Rejected(_)));
}

#[test]
fn heartbeat_fails_at_once_when_its_command_cannot_be_appended() {
    let mut runtime = Runtime::initialized(1, |_| ());
    runtime.write(0, 1, Ack::Applied).done();
    runtime.send_input(0, DriverInput::Stop);
    let pending = send(&mut runtime, 0, heartbeat(1));
    assert_eq!(*pending.error(), RequestError::Stopping);
}

#[test]
fn random_heartbeats_each_get_the_requested_state() {
    let mut runtime = registered();
    let mut state = 41_u64;
    let mut below = |limit: u64| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (state >> 33) % limit
    };
    // Brokers that have reported no index never delay a shutdown.
    call(&mut runtime, heartbeat(1));
    call(&mut runtime, heartbeat(2));
    for round in 0..50 {
        let mut sent = Vec::new();
        for _ in 0..=below(8) {
            let broker = 1 + u32::from(below(2) == 0);
            let beat = match below(3) {
                0 => heartbeat(broker),
                1 => want_fence(broker),
                _ => want_shut_down(broker),
            };
            runtime.nodes[0].applier_held = below(4) > 0;
            sent.push((beat, send(&mut runtime, 0, beat)));
        }
        runtime.nodes[0].applier_held = false;
        runtime.settle();
        let mut fenced = BTreeMap::new();
        for (beat, pending) in &sent {
            let expected = (beat.want_fence || beat.want_shut_down, beat.want_shut_down);
            assert_eq!(response(&mut runtime, pending), expected, "round {round}");
            fenced.insert(beat.broker_id.0, expected.0);
        }
        for (broker, fenced) in fenced {
            assert_eq!(row(&runtime, 0, broker).fenced, fenced, "round {round}");
        }
    }
}
