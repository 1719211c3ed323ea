//! Mass broker outages, and members whose image is far behind.

use dmq_metadata::Image;
use dmq_raft::{LogIndex, NodeId, Role};
use dmq_replica::{Ack, DriverInput, HeartbeatOutcome, Reply, Settings, TransferRequest};

use crate::shell::{PendingResponse, Shell, heartbeat};

const BROKERS: u32 = 20;
/// The session timeout, in ticks.
const SESSION: u64 = 90;

fn short_sessions(settings: &mut Settings) {
    settings.session_ticks = SESSION;
}

fn beat(broker: u32) -> impl FnOnce(Reply<HeartbeatOutcome>) -> DriverInput {
    move |reply| DriverInput::Heartbeat(heartbeat(broker), reply)
}

fn all_beat(shell: &mut Shell, node: usize) -> Vec<PendingResponse<HeartbeatOutcome>> {
    shell.submit_together(node, (0..BROKERS).map(beat))
}

fn image(shell: &Shell, node: usize) -> &Image {
    &shell.nodes[node].member.as_ref().unwrap().view.image
}

fn fenced(shell: &Shell) -> usize {
    image(shell, 0).counts().fenced_brokers
}

/// Starts a quorum with every broker registered and unfenced.
fn with_brokers(nodes: u32) -> Shell {
    let mut shell = Shell::initialized(nodes, short_sessions);
    for broker in 0..BROKERS {
        shell.write(0, broker, Ack::Applied);
    }
    all_beat(&mut shell, 0);
    assert_eq!(fenced(&shell), 0);
    shell
}

fn last(shell: &Shell) -> LogIndex {
    shell.status(0).last.index
}

#[test]
fn mass_fencing_and_unfencing_take_one_entry_each() {
    let mut shell = with_brokers(3);
    let before = last(&shell);
    // Stagger the brokers' last heartbeats.
    for broker in 0..BROKERS {
        shell.submit(0, beat(broker));
        shell.tick();
    }
    shell.until("all are fenced", |shell| fenced(shell) == BROKERS as usize);
    assert_eq!(last(&shell).0, before.0 + 1);
    all_beat(&mut shell, 0);
    assert_eq!((fenced(&shell), last(&shell).0), (0, before.0 + 2));
}

#[test]
fn unfence_commands_wait_while_an_earlier_one_is_in_flight() {
    let mut shell = Shell::initialized(1, short_sessions);
    for broker in 0..BROKERS {
        shell.write(0, broker, Ack::Applied);
    }
    shell.nodes[0].applier_held = true;
    let before = last(&shell);
    shell.submit(0, beat(0));
    assert_eq!(
        last(&shell).0,
        before.0 + 1,
        "only the first unfence is appended"
    );
    all_beat(&mut shell, 0);
    all_beat(&mut shell, 0);
    assert_eq!(last(&shell).0, before.0 + 1);
    shell.nodes[0].applier_held = false;
    shell.settle();
    assert_eq!((fenced(&shell), last(&shell).0), (0, before.0 + 2));
}

#[test]
fn lagging_controller_serves_heartbeats_and_expires_no_sessions() {
    let mut shell = with_brokers(3);
    shell.nodes[0].applier_held = true;
    shell.write(0, BROKERS, Ack::Applied);
    let before = last(&shell);
    for _ in 0..3 * SESSION {
        shell.tick();
    }
    for pending in all_beat(&mut shell, 0) {
        assert!(pending.is_done());
    }
    assert_eq!((shell.leader(), last(&shell)), (Some(0), before));
    shell.nodes[0].applier_held = false;
    shell.settle();
    for _ in 0..SESSION / 2 {
        shell.tick();
    }
    assert_eq!(
        fenced(&shell),
        1,
        "only the new broker, which sent no heartbeat"
    );
}

/// Pauses the appliers of the members in `behind`, kills the controller after an extra `after`
/// ticks, and returns its successor.
fn successor(after: u32, behind: &[usize]) -> usize {
    let mut shell = Shell::initialized(3, |_| ());
    for node in behind {
        shell.nodes[*node].applier_held = true;
    }
    shell.write(0, 1, Ack::Applied);
    for _ in 0..100 + after {
        shell.tick();
    }
    shell.kill(0);
    shell.until("another controller", |shell| {
        (1..3).any(|node| shell.status(node).role == Role::Leader)
    });
    shell.leader().unwrap()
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
        let mut shell = Shell::initialized(3, |_| ());
        shell.nodes[behind].applier_held = true;
        shell.write(0, 1, Ack::Applied);
        for _ in 0..100 {
            shell.tick();
        }
        let pending = shell.transfer(0, TransferRequest::default());
        shell.wait_for_response(&pending);
        assert_eq!(pending.done().to, fit);
    }
}

#[test]
fn sessions_do_not_expire_while_heartbeats_are_delayed_in_the_runtime() {
    let mut shell = with_brokers(1);
    shell.send_input(0, DriverInput::HeartbeatsDelayed(true));
    (0..2 * SESSION).for_each(|_| shell.tick());
    shell.send_input(0, DriverInput::HeartbeatsDelayed(false));
    shell.tick();
    assert_eq!(fenced(&shell), 0);
    shell.until("all are fenced", |shell| fenced(shell) == BROKERS as usize);
}
