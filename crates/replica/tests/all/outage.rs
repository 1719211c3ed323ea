//! Mass broker outages, and members whose image is far behind.

use dmq_metadata::Image;
use dmq_raft::{LogIndex, NodeId, Role};
use dmq_replica::{Ack, DriverInput, HeartbeatOutcome, Reply, Settings, TransferRequest};

use crate::runtime::{PendingResponse, Runtime, heartbeat};

const BROKERS: u32 = 20;
/// The session timeout, in ticks.
const SESSION: u64 = 90;

fn short_sessions(settings: &mut Settings) {
    settings.session_ticks = SESSION;
}

fn beat(broker: u32) -> impl FnOnce(Reply<HeartbeatOutcome>) -> DriverInput {
    move |reply| DriverInput::Heartbeat(heartbeat(broker), reply)
}

fn all_beat(runtime: &mut Runtime, node: usize) -> Vec<PendingResponse<HeartbeatOutcome>> {
    runtime.submit_together(node, (0..BROKERS).map(beat))
}

fn image(runtime: &Runtime, node: usize) -> &Image {
    &runtime.nodes[node].member.as_ref().unwrap().view.image
}

fn fenced(runtime: &Runtime) -> usize {
    image(runtime, 0).counts().fenced_brokers
}

/// Starts a quorum with every broker registered and unfenced.
fn with_brokers(nodes: u32) -> Runtime {
    let mut runtime = Runtime::initialized(nodes, short_sessions);
    for broker in 0..BROKERS {
        runtime.write(0, broker, Ack::Applied);
    }
    all_beat(&mut runtime, 0);
    assert_eq!(fenced(&runtime), 0);
    runtime
}

fn last(runtime: &Runtime) -> LogIndex {
    runtime.status(0).last.index
}

#[test]
fn mass_fencing_and_unfencing_take_one_entry_each() {
    let mut runtime = with_brokers(3);
    let before = last(&runtime);
    // Stagger the brokers' last heartbeats.
    for broker in 0..BROKERS {
        runtime.submit(0, beat(broker));
        runtime.tick();
    }
    runtime.until("all are fenced", |runtime| {
        fenced(runtime) == BROKERS as usize
    });
    assert_eq!(last(&runtime).0, before.0 + 1);
    all_beat(&mut runtime, 0);
    assert_eq!((fenced(&runtime), last(&runtime).0), (0, before.0 + 2));
}

#[test]
fn unfence_commands_wait_while_an_earlier_one_is_in_flight() {
    let mut runtime = Runtime::initialized(1, short_sessions);
    for broker in 0..BROKERS {
        runtime.write(0, broker, Ack::Applied);
    }
    runtime.nodes[0].applier_held = true;
    let before = last(&runtime);
    runtime.submit(0, beat(0));
    assert_eq!(
        last(&runtime).0,
        before.0 + 1,
        "only the first unfence is appended"
    );
    all_beat(&mut runtime, 0);
    all_beat(&mut runtime, 0);
    assert_eq!(last(&runtime).0, before.0 + 1);
    runtime.nodes[0].applier_held = false;
    runtime.settle();
    assert_eq!((fenced(&runtime), last(&runtime).0), (0, before.0 + 2));
}

#[test]
fn lagging_controller_serves_heartbeats_and_expires_no_sessions() {
    let mut runtime = with_brokers(3);
    runtime.nodes[0].applier_held = true;
    runtime.write(0, BROKERS, Ack::Applied);
    let before = last(&runtime);
    for _ in 0..3 * SESSION {
        runtime.tick();
    }
    for pending in all_beat(&mut runtime, 0) {
        assert!(pending.is_done());
    }
    assert_eq!((runtime.leader(), last(&runtime)), (Some(0), before));
    runtime.nodes[0].applier_held = false;
    runtime.settle();
    for _ in 0..SESSION / 2 {
        runtime.tick();
    }
    assert_eq!(
        fenced(&runtime),
        1,
        "only the new broker, which sent no heartbeat"
    );
}

/// Pauses the appliers of the members in `behind`, kills the controller after an extra `after`
/// ticks, and returns its successor.
fn successor(after: u32, behind: &[usize]) -> usize {
    let mut runtime = Runtime::initialized(3, |_| ());
    for node in behind {
        runtime.nodes[*node].applier_held = true;
    }
    runtime.write(0, 1, Ack::Applied);
    for _ in 0..100 + after {
        runtime.tick();
    }
    runtime.kill(0);
    runtime.until("another controller", |runtime| {
        (1..3).any(|node| runtime.status(node).role == Role::Leader)
    });
    runtime.leader().unwrap()
}

#[test]
fn lagging_member_is_only_elected_as_a_last_resort() {
    for after in 0..10 {
        assert_eq!(successor(after, &[1]), 2);
        assert_eq!(successor(after, &[2]), 1);
        successor(after, &[1, 2]);
    }
}

#[test]
fn transfer_prefers_a_member_that_is_caught_up() {
    for (behind, fit) in [(1, NodeId(3)), (2, NodeId(2))] {
        let mut runtime = Runtime::initialized(3, |_| ());
        runtime.nodes[behind].applier_held = true;
        runtime.write(0, 1, Ack::Applied);
        for _ in 0..100 {
            runtime.tick();
        }
        let pending = runtime.transfer(0, TransferRequest::default());
        runtime.wait_for_response(&pending);
        assert_eq!(pending.done().to, fit);
    }
}

#[test]
fn sessions_do_not_expire_while_heartbeats_are_delayed_in_the_runtime() {
    let mut runtime = with_brokers(1);
    runtime.send_input(0, DriverInput::HeartbeatsDelayed(true));
    (0..2 * SESSION).for_each(|_| runtime.tick());
    runtime.send_input(0, DriverInput::HeartbeatsDelayed(false));
    runtime.tick();
    assert_eq!(fenced(&runtime), 0);
    runtime.until("all are fenced", |runtime| {
        fenced(runtime) == BROKERS as usize
    });
}
