//! Bootstrap with concurrent requests: a voter pins only one request, and every caller gets a
//! response.

use dmq_raft::{DirectoryId, MemberId, Message, MessageBody, NodeId, Role, Term};
use dmq_replica::{
    DriverInput, DriverOutput, ExitReason, InitializeRequest, LogOutput, PinError, RequestError,
    Response, Settings,
};

use crate::runtime::{PendingResponse, Runtime};

/// Runs one driver turn without executing its I/O, so that the test controls when disk writes
/// complete.
fn turn(runtime: &mut Runtime, node: usize, inputs: Vec<DriverInput>) -> DriverOutput {
    let member = runtime.nodes[node].member.as_mut().unwrap();
    let mut output = member.driver.turn(&mut inputs.into_iter());
    output.responses.drain(..).for_each(Response::deliver);
    output
}

fn pin_request(digest: u8) -> (PendingResponse<()>, DriverInput) {
    let (pending, reply) = PendingResponse::new();
    (pending, DriverInput::PinRequest([digest; 32], reply))
}

fn initialize(request: InitializeRequest) -> (PendingResponse<()>, DriverInput) {
    let (pending, reply) = PendingResponse::new();
    (pending, DriverInput::Initialize(request, reply))
}

fn stored(digest: u8) -> DriverInput {
    DriverInput::PinStored {
        digest: [digest; 32],
        result: Ok(()),
    }
}

fn pins(output: &DriverOutput) -> Vec<u8> {
    output.pins.iter().map(|digest| digest[0]).collect()
}

fn is_conflict(pending: &PendingResponse<()>) -> bool {
    matches!(pending.error(), RequestError::Conflict(_))
}

#[test]
fn second_initialize_digest_is_rejected_while_the_first_is_being_stored() {
    let mut runtime = Runtime::new(3, |_| ());
    let (first, one) = pin_request(1);
    let (other, two) = pin_request(2);
    let (again, three) = pin_request(1);
    let output = turn(&mut runtime, 2, vec![one, two, three]);
    assert_eq!(pins(&output), vec![1], "only the first digest is written");
    assert!(is_conflict(&other));
    turn(&mut runtime, 2, vec![stored(1)]);
    assert!(first.is_done() && again.is_done());
}

#[test]
fn initialize_is_rejected_while_another_digest_is_being_stored() {
    let mut runtime = Runtime::new(3, |_| ());
    let (_, pin) = pin_request(1);
    let (pending, request) = initialize(runtime.initialize_request());
    let output = turn(&mut runtime, 0, vec![pin, request]);
    assert_eq!(pins(&output), vec![1]);
    assert!(is_conflict(&pending));
}

#[test]
fn conflicting_initialize_requests_on_disk_are_fatal() {
    let mut runtime = Runtime::new(3, |_| ());
    let inputs = vec![pin_request(1).1, stored(1), stored(2)];
    let output = turn(&mut runtime, 2, inputs);
    let exit = output.exit;
    assert!(matches!(exit, Some(ExitReason::LogFailed(_))), "{exit:?}");
}

#[test]
fn member_that_has_voted_rejects_initialize_requests_from_peers() {
    let mut runtime = Runtime::new(3, |_| ());
    let to = runtime.nodes[0].identity.member();
    let non_member = MemberId {
        node: NodeId(9),
        directory: DirectoryId::from_u128(9),
    };
    let body = MessageBody::Vote {
        last: dmq_raft::EntryId::ZERO,
        transfer: false,
    };
    let (from, term) = (non_member, Term(4));
    let message = Message {
        from,
        to,
        term,
        body,
    };
    turn(&mut runtime, 0, vec![DriverInput::Peer(message)]);
    assert_eq!(runtime.status(0).role, Role::Uninitialized);
    assert!(runtime.status(0).term > Term(0), "the vote was granted");
    let (pinned, pin) = pin_request(1);
    let (initialized, request) = initialize(runtime.initialize_request());
    let output = turn(&mut runtime, 0, vec![pin, request]);
    assert!(pins(&output).is_empty(), "nothing is written");
    assert!(is_conflict(&pinned) && is_conflict(&initialized));
}

#[test]
fn bootstrap_times_out_on_a_slow_disk() {
    let pin_ticks = |settings: &mut Settings| settings.pin_ticks = 50;
    let mut runtime = Runtime::new(3, pin_ticks);
    let (initialized, request) = initialize(runtime.initialize_request());
    let output = turn(&mut runtime, 0, vec![request]);
    assert_eq!(pins(&output).len(), 1);
    let ticks = || (0..50).map(|_| DriverInput::Tick).collect();
    turn(&mut runtime, 0, ticks());
    assert!(initialized.error().retriable(), "{initialized:?}");
    let (pinned, pin) = pin_request(1);
    turn(&mut runtime, 2, vec![pin]);
    turn(&mut runtime, 2, ticks());
    pinned.error();
}

#[test]
fn bootstrap_completes_after_timing_out_with_an_unknown_outcome() {
    let mut runtime = Runtime::new(3, |settings| settings.pin_ticks = 50);
    runtime.nodes[0].log_held = true;
    let request = runtime.initialize_request();
    let pending = runtime.initialize(0, request);
    runtime.wait_for_response(&pending);
    assert_eq!(*pending.error(), RequestError::OutcomeUnknown);
    runtime.nodes[0].log_held = false;
    runtime.until("a controller", |runtime| runtime.leader().is_some());
}

#[test]
fn exit_fails_pending_bootstrap_requests() {
    let mut runtime = Runtime::new(3, |_| ());
    let failure = || DriverInput::Log(LogOutput::Fatal("the disk is gone".into()));
    let (initialized, request) = initialize(runtime.initialize_request());
    turn(&mut runtime, 0, vec![request, failure()]);
    initialized.error();
    let (pinned, pin) = pin_request(1);
    turn(&mut runtime, 1, vec![pin, failure()]);
    pinned.error();
}

#[test]
fn disk_failure_during_bootstrap_is_retriable() {
    let mut runtime = Runtime::new(3, |_| ());
    let request = runtime.initialize_request();
    let digest = request.digest();
    let result = Err(PinError::Unreachable("no space".into()));
    let (pending, request) = initialize(request);
    let stored = DriverInput::PinStored { digest, result };
    turn(&mut runtime, 0, vec![request, stored]);
    let text = pending.error().to_string();
    assert!(text.contains("no space") && pending.error().retriable());
}
