//! Readiness, feature levels, and on-demand snapshots.

use std::path::Path;

use dmq_metadata::{Batch, Command, FeatureLevel, RecordGaps};
use dmq_raft::{EntryId, LogIndex, Message, MessageBody, Role};
use dmq_replica::{Ack, ApplierInput, DriverInput, RequestError};

use crate::runtime::Runtime;

/// Starts three voters and isolates the third right after it pins the initialize request. `third`
/// is the feature level it has advertised, if any.
pub(crate) fn two_of_three(third: Option<FeatureLevel>) -> Runtime {
    let mut runtime = Runtime::new(3, |_| ());
    let request = runtime.initialize_request();
    let digest = request.digest();
    runtime.submit(2, |reply| DriverInput::PinRequest(digest, reply));
    let from = runtime.nodes[2].identity.member();
    runtime.isolate(2);
    let pending = runtime.initialize(0, request);
    if let Some(level) = third {
        runtime.handshake_at_level(0, 2, level);
    }
    let result = Ok(());
    runtime.send_input(0, DriverInput::PinReply { from, result });
    runtime.wait_for_response(&pending);
    assert!(pending.is_done());
    runtime.until("a controller", |runtime| runtime.leader().is_some());
    runtime
}

#[test]
fn two_of_three_voters_serve_without_a_report_from_the_third() {
    let mut runtime = two_of_three(Some(FeatureLevel::MAX));
    runtime.until("the initial feature level is set", |runtime| {
        runtime.status(0).feature_level == FeatureLevel::MAX
    });
    let leader = runtime.leader().unwrap();
    let write = runtime.write(leader, 9, Ack::Applied);
    assert!(write.done().outcome.is_ok(), "{write:?}");
}

#[test]
fn writes_get_a_retriable_error_until_the_initial_feature_level_is_set() {
    let mut runtime = two_of_three(None);
    let leader = runtime.leader().unwrap();
    let write = runtime.write(leader, 9, Ack::Applied);
    runtime.wait_for_response(&write);
    let error = write.error();
    assert!(error.retriable() && !error.outcome_unknown(), "{error}");
    assert!(error.to_string().contains("voters 3"), "{error}");
    // The third voter reconnects.
    runtime.cut.clear();
    runtime.until("the initial feature level is set", |runtime| {
        runtime.status(leader).feature_level == FeatureLevel::MAX
    });
    let write = runtime.write(leader, 9, Ack::Applied);
    assert!(write.is_done());
}

/// During a rolling upgrade, an older voter would stop at such an entry.
#[test]
fn entries_unsupported_by_a_voter_are_not_appended() {
    let (mut runtime, leader) = at_lowest_level();
    let (newer, raise) = (newer_command(), Command::SetFeatureLevel(FeatureLevel::MAX));
    let last = runtime.status(leader).last;
    for (command, why) in [(&newer, "the current level is"), (&raise, "voters 3")] {
        let pending = runtime.propose(leader, command.clone(), Ack::Applied);
        runtime.wait_for_response(&pending);
        let error = pending.error();
        assert!(
            error.retriable() && error.to_string().contains(why),
            "{error}"
        );
    }
    assert_eq!(runtime.status(leader).last, last);

    runtime.handshake(leader, 2);
    for command in [raise, newer] {
        assert!(runtime.propose(leader, command, Ack::Applied).is_done());
    }
}

/// Returns the empty entry that `GET /requests/{id}` commits before it reports a write as not
/// found.
fn barrier() -> Command {
    Command::Batch(Batch::default())
}

/// Returns a command that needs a higher level than the lowest.
fn newer_command() -> Command {
    let command = Command::RecordGaps(RecordGaps {
        replicas: Vec::new(),
    });
    assert!(command.since() > FeatureLevel::MIN);
    command
}

/// Starts a quorum whose third voter supports only the lowest level, and returns it with its
/// controller.
fn at_lowest_level() -> (Runtime, usize) {
    let mut runtime = two_of_three(Some(FeatureLevel::MIN));
    let leader = runtime.leader().unwrap();
    runtime.until("the initial feature level is set", |runtime| {
        runtime.status(leader).feature_level == FeatureLevel::MIN
    });
    (runtime, leader)
}

#[test]
fn barrier_does_not_overtake_a_command_waiting_for_a_feature_level() {
    let raise = Command::SetFeatureLevel(FeatureLevel::MAX);
    for command in [raise.clone(), newer_command()] {
        let (mut runtime, leader) = at_lowest_level();
        let held = runtime.propose(leader, command, Ack::Applied);
        let barrier = runtime.propose(leader, barrier(), Ack::Applied);
        let other = runtime.write(leader, 9, Ack::Applied);
        assert!(other.is_done(), "other writes do not wait");
        runtime.handshake(leader, 2);
        runtime.propose(leader, raise.clone(), Ack::Applied);
        runtime.wait_for_response(&held);
        runtime.wait_for_response(&barrier);
        assert!(held.done().id.index < barrier.done().id.index);
    }
}

#[test]
fn barrier_commits_once_the_command_ahead_of_it_is_rejected() {
    let (mut runtime, leader) = at_lowest_level();
    let held = runtime.propose(leader, newer_command(), Ack::Applied);
    let barrier = runtime.propose(leader, barrier(), Ack::Applied);
    runtime.wait_for_response(&barrier);
    assert!(held.error().retriable() && barrier.is_done());
}

#[test]
fn stale_commit_index_does_not_make_a_node_ready() {
    let mut runtime = Runtime::initialized(3, |_| ());
    let (old_term, old_commit) = (runtime.status(0).term, runtime.status(0).commit);
    runtime.isolate(0);
    runtime.until("another controller", |runtime| {
        (1..3).any(|node| runtime.status(node).role == Role::Leader)
    });
    let leads = |node: &usize| runtime.status(*node).role == Role::Leader;
    let leader = (1..3).find(leads).unwrap();
    let member = 3 - leader;
    runtime.write(leader, 9, Ack::Applied);
    let (term, commit) = (runtime.status(leader).term, runtime.status(leader).commit);
    assert!(old_term < term && old_commit < commit);

    runtime.kill(member);
    // Without its commit hint, the member can only learn the commit index from a leader.
    let hint = Path::new("/node/committed");
    assert!(runtime.nodes[member].disk.lose_file(hint));
    runtime.isolate(member);
    runtime.start(member);
    let heartbeat = |runtime: &Runtime, from: usize, term, commit| {
        DriverInput::Peer(Message {
            from: runtime.nodes[from].identity.member(),
            to: runtime.nodes[member].identity.member(),
            term,
            body: MessageBody::Heartbeat { round: 1, commit },
        })
    };
    // A heartbeat from the previous leader arrives late.
    let late = heartbeat(&runtime, 0, old_term, old_commit);
    runtime.send_input(member, late);
    // The new leader only knows that the member's log matches up to the old commit index.
    let first = heartbeat(&runtime, leader, term, old_commit);
    runtime.send_input(member, first);
    assert_eq!(runtime.status(member).applied.index, old_commit);
    assert!(
        !runtime.status(member).ready,
        "acknowledged writes are missing"
    );
    runtime.cut.clear();
    runtime.isolate(0);
    runtime.until("the node is ready", |runtime| runtime.status(member).ready);
    assert!(runtime.status(member).applied.index >= commit);
}

#[test]
fn snapshot_request_is_rejected_before_initialisation() {
    let mut runtime = Runtime::new(3, |_| ());
    let pending = runtime.submit(1, DriverInput::TakeSnapshot);
    assert_eq!(pending.error(), &RequestError::Uninitialized);
}

#[test]
fn requested_snapshot_covers_all_applied_entries() {
    let mut runtime = Runtime::initialized(3, |_| ());
    // The snapshot waits for the local disk while the other two members keep committing.
    runtime.nodes[0].log_held = true;
    let first = runtime.submit(0, DriverInput::TakeSnapshot);
    runtime.write(0, 9, Ack::Applied);
    let applied = runtime.status(0).applied.index;
    let second = runtime.submit(0, DriverInput::TakeSnapshot);
    runtime.nodes[0].log_held = false;
    runtime.tick();
    assert!(first.done().index <= second.done().index);
    assert!(second.done().index >= applied);
}

#[test]
fn missing_snapshot_file_is_skipped_if_a_newer_one_is_queued() {
    let mut runtime = Runtime::initialized(1, |_| ());
    let pending = runtime.submit(0, DriverInput::TakeSnapshot);
    let last = *pending.done();
    let gone = EntryId::new(last.term, LogIndex(1));
    let applier = &mut runtime.nodes[0].member.as_mut().unwrap().applier;
    applier.push(ApplierInput::Install(gone));
    applier.push(ApplierInput::Install(last));
    assert!(applier.work().unwrap().driver.is_empty());
    let installed = applier.work().unwrap().driver;
    assert!(matches!(installed[..], [DriverInput::Installed(_)]));
    applier.push(ApplierInput::Install(gone));
    let stopped = applier.work().unwrap().driver;
    assert!(matches!(stopped[..], [DriverInput::ApplierStopped(_)]));
}
