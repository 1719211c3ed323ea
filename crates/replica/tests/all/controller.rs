//! Responses from a controller that is stale, cannot apply the log, or is transferring leadership.

use dmq_metadata::{BrokerEpoch, Command, FeatureLevel};
use dmq_raft::{NodeId, Role, Term};
use dmq_replica::{
    Ack, AlarmKind, CommittedWrite, DriverInput, Heartbeat, HeartbeatOutcome, LogInput, LogOutput,
    Proposal, Reply, RequestError, Response, TransferOutcome, TransferRequest,
};

use crate::runtime::{self, PendingResponse, Runtime, envelope, heartbeat};

fn beat(
    runtime: &mut Runtime,
    node: usize,
    broker: u32,
    epoch: Option<u64>,
) -> PendingResponse<HeartbeatOutcome> {
    let heartbeat = Heartbeat {
        epoch: epoch.map(BrokerEpoch),
        ..heartbeat(broker)
    };
    runtime.submit(node, |reply| DriverInput::Heartbeat(heartbeat, reply))
}

fn to(node: u32) -> TransferRequest {
    TransferRequest {
        to: Some(NodeId(node)),
        ..TransferRequest::default()
    }
}

/// Ticks only these nodes, as if the others were paused.
fn tick_only(runtime: &mut Runtime, nodes: [usize; 2]) {
    for node in nodes {
        runtime.send_input(node, DriverInput::Tick);
    }
}

#[test]
fn stale_controller_does_not_reject_heartbeats() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.isolate(0);
    while (1..3).all(|node| runtime.status(node).role != Role::Leader) {
        tick_only(&mut runtime, [1, 2]);
    }
    let new = (1..3)
        .find(|node| runtime.status(*node).role == Role::Leader)
        .unwrap();
    let write = runtime.write(new, 9, Ack::Applied);
    assert!(write.is_done());
    assert_eq!(
        runtime.status(0).role,
        Role::Leader,
        "the old controller has not noticed yet"
    );
    let pending = beat(&mut runtime, 0, 9, None);
    runtime.wait_for_response(&pending);
    let error = pending.error();
    assert!(error.retriable(), "{error:?}");
}

#[test]
fn new_controller_does_not_reject_heartbeats_until_caught_up() {
    let mut runtime = Runtime::initialized(1, |_| ());
    runtime.write(0, 9, Ack::Applied);
    runtime.kill(0);
    runtime.start(0);
    let driver = &mut runtime.nodes[0].member.as_mut().unwrap().driver;
    let mut inputs = vec![DriverInput::Tick];
    while driver.status().role != Role::Leader {
        let output = driver.turn(&mut inputs.drain(..));
        inputs.push(DriverInput::Tick);
        inputs.extend(output.log.into_iter().filter_map(|input| match input {
            LogInput::Persist(persist) => Some(DriverInput::Log(LogOutput::Persisted(persist.io))),
            _ => None,
        }));
    }
    let (pending, reply) = PendingResponse::new();
    let beat = DriverInput::Heartbeat(heartbeat(9), reply);
    let output = driver.turn(&mut vec![beat].into_iter());
    output.responses.into_iter().for_each(Response::deliver);
    assert!(pending.error().retriable(), "{pending:?}");
}

#[test]
fn heartbeat_is_rejected_only_after_leadership_is_confirmed() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.write(0, 9, Ack::Applied);
    let known = beat(&mut runtime, 0, 9, None);
    assert!(known.is_done());
    for (broker, epoch) in [(77, None), (9, Some(u64::MAX))] {
        let pending = beat(&mut runtime, 0, broker, epoch);
        runtime.wait_for_response(&pending);
        let error = pending.error();
        assert!(matches!(error, RequestError::Rejected(_)), "{error:?}");
    }
    runtime.isolate(0);
    let pending = beat(&mut runtime, 0, 77, None);
    assert!(!pending.has_response());
    runtime.wait_for_response(&pending);
    assert!(pending.error().retriable());
}

#[test]
fn second_transfer_does_not_abort_the_first() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.cut.insert((0, 2));
    let first = runtime.transfer(0, to(3));
    assert!(!first.has_response());
    let second = runtime.transfer(0, to(2));
    assert!(matches!(second.error(), RequestError::Conflict(_)));
    runtime.send_input(0, DriverInput::Stop);
    assert!(
        !first.has_response(),
        "the first transfer is still in progress"
    );
    runtime.wait_for_response(&first);
}

#[test]
fn expected_term_is_only_checked_by_the_controller() {
    let mut runtime = Runtime::initialized(3, |_| ());
    let term = runtime.status(0).term;
    let expecting = |term| TransferRequest {
        expected_term: Some(Term(term)),
        ..to(2)
    };
    let follower = runtime.transfer(1, expecting(term.0 - 1));
    let error = follower.error();
    assert!(
        matches!(
            error,
            RequestError::NotController {
                leader: Some(NodeId(1))
            }
        ),
        "{error:?}"
    );
    let rejected = runtime.transfer(0, expecting(term.0 - 1));
    assert_eq!(*rejected.error(), RequestError::StaleTerm { actual: term });
    assert!(!rejected.error().retriable());
    assert_eq!(runtime.leader(), Some(0), "leadership did not move");
    let done = runtime.transfer(0, expecting(term.0));
    runtime.wait_for_response(&done);
    let TransferOutcome { to, term: new } = *done.done();
    assert_eq!(to, NodeId(2));
    assert_eq!(new, runtime.status(1).term);
    assert!(new > term);
}

#[test]
fn transfer_timeout_reports_the_current_leader() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.cut.insert((0, 2));
    let pending = runtime.transfer(0, to(3));
    runtime.wait_for_response(&pending);
    let error = pending.error();
    assert!(error.retriable(), "{error:?}");
    let term = runtime.status(0).term;
    assert_eq!(
        error.to_string(),
        format!("leadership transfer failed; this node still leads in term {term}")
    );
}

#[test]
fn transfer_has_an_unknown_outcome_if_no_controller_is_elected() {
    let mut runtime = Runtime::initialized(3, |_| ());
    // The target's vote request ends the term, but the target is isolated before it wins a
    // majority. The old controller has stepped down, and there is no new one.
    runtime.cut.insert((1, 2));
    runtime.nodes[0].log_held = true;
    let pending = runtime.transfer(0, to(3));
    runtime.isolate(2);
    runtime.isolate(1);
    runtime.nodes[0].log_held = false;
    runtime.wait_for_response(&pending);
    let error = pending.error();
    assert!(error.outcome_unknown() && !error.retriable(), "{error:?}");
    assert!(error.to_string().contains("has stepped down"), "{error}");
}

/// The target stalls mid-election, as it might on a busy host, and one of the other two members
/// wins.
#[test]
fn transfer_waits_for_the_next_controller() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.cut.insert((1, 2));
    runtime.nodes[0].log_held = true;
    let pending = runtime.transfer(0, to(3));
    runtime.isolate(2);
    runtime.nodes[0].log_held = false;
    runtime.wait_for_response(&pending);
    assert_eq!(pending.done().to, NodeId(2));
}

const UNKNOWN: FeatureLevel = FeatureLevel(FeatureLevel::MAX.0 + 1);

/// Proposes a command that this version does not support, so every applier stops at it.
fn unknown(reply: Reply<CommittedWrite>) -> DriverInput {
    let envelope = envelope(Command::SetFeatureLevel(UNKNOWN));
    let ack = Ack::Applied;
    DriverInput::Propose(
        Proposal {
            envelope,
            ack,
            weight: 1,
        },
        reply,
    )
}

#[test]
fn unsupported_entry_fails_pending_requests_and_blocks_writes() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.handshake_at_level(0, 1, UNKNOWN);
    runtime.handshake_at_level(0, 2, UNKNOWN);
    let pending = runtime.submit(0, unknown);
    let write = runtime.write(0, 9, Ack::Applied);
    for _ in 0..200 {
        runtime.tick();
    }
    let raised = |node: &runtime::Node| {
        let mut alarms = node.alarms.iter();
        alarms.any(|alarm| alarm.kind == AlarmKind::UnknownEntry && alarm.raised)
    };
    assert!(runtime.nodes.iter().all(raised));
    assert_eq!(*pending.error(), RequestError::OutcomeUnknown);
    write.error();
    assert!(
        (1..3).any(|node| runtime.status(node).counters.elected > 0),
        "the first controller transferred leadership"
    );
    for node in 0..3 {
        assert!(runtime.nodes[node].exit.is_none(), "the node keeps running");
        let late = runtime.write(node, 9, Ack::Applied);
        let error = late.error();
        assert!(error.retriable(), "{error:?}");
        let late = beat(&mut runtime, node, 9, None);
        assert!(late.error().retriable());
        assert_eq!(runtime.status(node).waiting, 0);
    }
}
