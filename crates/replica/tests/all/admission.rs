//! Admission control on the controller. In AutoMQ#2057, a single oversized batch took down a
//! quorum.

use dmq_replica::{Ack, CommittedWrite, DriverInput, Proposal, RequestError, Settings};

use crate::runtime::{self, PendingResponse, Runtime, envelope};

const ENTRY_BYTES: usize = 200;

fn small_entries(settings: &mut Settings) {
    settings.raft.entry_size_max = ENTRY_BYTES;
}

fn few_bytes(settings: &mut Settings) {
    settings.raft.entry_size_max = 1_000;
    settings.raft.uncommitted_bytes_max = 2_000;
}

/// Builds a broker registration with a host name of roughly `host` bytes.
fn register(broker: u32, host: usize) -> Proposal {
    let host = vec!["a".repeat(host.min(60)); host.div_ceil(60)].join(".");
    let envelope = envelope(runtime::register(broker, &host));
    let ack = Ack::Applied;
    Proposal {
        envelope,
        ack,
        weight: 1,
    }
}

#[test]
fn oversized_command_is_rejected_without_affecting_its_batch() {
    let mut runtime = Runtime::initialized(3, small_entries);
    let hosts = [(1, 5), (2, 240), (3, 5)];
    let write = |(broker, host)| {
        let proposal = register(broker, host);
        move |reply| DriverInput::Propose(proposal, reply)
    };
    let writes = runtime.submit_together(0, hosts.map(write));
    assert!(writes[0].is_done() && writes[2].is_done(), "{writes:?}");
    let RequestError::TooLarge {
        size_bytes,
        limit_bytes,
    } = writes[1].error()
    else {
        panic!("{writes:?}")
    };
    assert!(*size_bytes > ENTRY_BYTES && *limit_bytes == ENTRY_BYTES);
    let late = runtime.write(0, 4, Ack::Applied);
    assert!(late.is_done());
}

#[test]
fn writes_are_rejected_while_too_much_data_is_uncommitted() {
    let mut runtime = Runtime::initialized(3, few_bytes);
    runtime.nodes[1].log_held = true;
    runtime.nodes[2].log_held = true;
    let mut accepted = Vec::new();
    let rejected = loop {
        let broker = u32::try_from(accepted.len()).unwrap() + 10;
        let pending = runtime.write(0, broker, Ack::Applied);
        if pending.has_response() {
            break pending;
        }
        accepted.push(pending);
        assert!(accepted.len() < 1_000, "uncommitted writes are unbounded");
    };
    let error = rejected.error();
    assert_eq!(*error, RequestError::Overloaded);
    assert!(error.retriable() && !accepted.is_empty());
    runtime.nodes[1].log_held = false;
    runtime.nodes[2].log_held = false;
    runtime.settle();
    for pending in accepted {
        assert!(pending.is_done());
    }
    let late = runtime.write(0, 5, Ack::Applied);
    assert!(late.is_done());
}

fn propose(runtime: &mut Runtime, broker: u32, weight: usize) -> PendingResponse<CommittedWrite> {
    let proposal = Proposal {
        weight,
        ..register(broker, 5)
    };
    runtime.submit(0, |reply| DriverInput::Propose(proposal, reply))
}

#[test]
fn brokers_command_overtakes_the_admin_commands_that_wait_for_the_applier() {
    let mut runtime = Runtime::initialized(1, |settings| settings.admin_weight_max = 10);
    runtime.nodes[0].applier_held = true;
    let before = runtime.status(0).last.index.0;
    let admin: Vec<_> = [5, 5, 1_999, 1]
        .map(|weight| propose(&mut runtime, 1, weight))
        .into();
    assert_eq!(
        *propose(&mut runtime, 1, 1).error(),
        RequestError::Overloaded
    );
    let urgent = propose(&mut runtime, 2, 0);
    runtime.nodes[0].applier_held = false;
    runtime.settle();
    let position = |write: &PendingResponse<CommittedWrite>| write.done().id.index.0 - before;
    assert_eq!(position(&urgent), 3);
    assert_eq!(admin.iter().map(position).collect::<Vec<_>>(), [1, 2, 4, 5]);
}

#[test]
fn waiting_admin_commands_are_redirected_when_leadership_is_lost() {
    let mut runtime = Runtime::initialized(3, |settings| settings.admin_weight_max = 1);
    runtime.isolate(0);
    let (appended, waiting) = (propose(&mut runtime, 1, 1), propose(&mut runtime, 2, 1));
    runtime.wait_for_response(&waiting);
    assert!(matches!(
        waiting.error(),
        RequestError::NotController { .. }
    ));
    assert!(!appended.has_response());
}

#[test]
fn admin_command_that_waits_too_long_is_rejected() {
    let mut runtime = Runtime::initialized(1, |settings| settings.admin_weight_max = 1);
    runtime.nodes[0].applier_held = true;
    let (appended, waiting) = (propose(&mut runtime, 1, 1), propose(&mut runtime, 2, 1));
    runtime.wait_for_response(&waiting);
    assert_eq!(*waiting.error(), RequestError::Overloaded);
    runtime.nodes[0].applier_held = false;
    runtime.settle();
    assert!(appended.is_done() && propose(&mut runtime, 3, 1).is_done());
}
