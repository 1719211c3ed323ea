//! Batching of commands on the controller, and of applies on followers.

use dmq_raft::{LogIndex, Role};
use dmq_replica::{Ack, CommittedWrite, DriverInput, ReadRequest, RequestError, Settings};

use crate::runtime::{PendingResponse, Runtime};

const SECOND_GROUP: u32 = 3;
const FULL_GROUP: u32 = 5;

fn small_groups(settings: &mut Settings) {
    settings.second_group_commands = SECOND_GROUP as usize;
    settings.full_group_commands = FULL_GROUP as usize;
}

/// Starts a quorum led by node 0, with one write that cannot commit because the followers' disks
/// are stalled.
fn with_group_in_flight() -> Runtime {
    let mut runtime = Runtime::initialized(3, small_groups);
    stall_followers(&mut runtime, true);
    let before = last(&runtime);
    runtime.write(0, 100, Ack::Applied);
    assert_eq!(
        last(&runtime),
        before + 1,
        "an idle controller appends immediately"
    );
    runtime
}

fn stall_followers(runtime: &mut Runtime, stall: bool) {
    runtime.nodes[1].log_held = stall;
    runtime.nodes[2].log_held = stall;
    runtime.settle();
}

fn last(runtime: &Runtime) -> u64 {
    runtime.status(0).last.index.0
}

fn write(runtime: &mut Runtime, count: u32) -> Vec<PendingResponse<CommittedWrite>> {
    let write = |broker| runtime.write(0, broker, Ack::Applied);
    (1..=count).map(write).collect()
}

#[test]
fn commands_wait_for_the_batch_in_flight_and_keep_their_order() {
    let mut runtime = with_group_in_flight();
    let before = last(&runtime);
    let writes = write(&mut runtime, 2);
    assert_eq!(last(&runtime), before);
    stall_followers(&mut runtime, false);
    let indexes: Vec<_> = writes.iter().map(|write| write.done().id.index.0).collect();
    assert_eq!(indexes, [before + 1, before + 2]);
}

#[test]
fn commands_wait_no_longer_than_a_tick() {
    let mut runtime = with_group_in_flight();
    let before = last(&runtime);
    for ticks in 1..=3 {
        write(&mut runtime, 1);
        assert_eq!(last(&runtime), before + ticks - 1);
        runtime.tick();
        assert_eq!(last(&runtime), before + ticks);
    }
}

#[test]
fn further_batches_are_appended_only_when_enough_commands_are_queued() {
    let mut runtime = with_group_in_flight();
    for needed in [SECOND_GROUP, FULL_GROUP] {
        let before = last(&runtime);
        write(&mut runtime, needed - 1);
        assert_eq!(last(&runtime), before);
        write(&mut runtime, 1);
        assert_eq!(last(&runtime), before + u64::from(needed));
    }
}

#[test]
fn former_controller_rejects_commands_without_delay() {
    let mut runtime = with_group_in_flight();
    runtime.isolate(0);
    runtime.until("node 0 steps down", |runtime| {
        runtime.status(0).role != Role::Leader
    });
    let write = runtime.write(0, 1, Ack::Applied);
    assert!(matches!(write.error(), RequestError::NotController { .. }));
}

#[test]
fn follower_applies_entries_once_per_tick_unless_a_read_is_waiting() {
    let mut runtime = Runtime::initialized(3, |settings| settings.follower_apply_ticks = 1);
    let applied = |runtime: &Runtime| runtime.status(1).applied.index;
    // Each append carries the commit index of the write before it.
    let commit_more = |runtime: &mut Runtime| -> LogIndex {
        write(runtime, 3);
        let commit = runtime.status(1).commit;
        assert!(applied(runtime) < commit);
        commit
    };
    let commit = commit_more(&mut runtime);
    runtime.send_input(1, DriverInput::Tick);
    assert_eq!(applied(&runtime), commit);

    let commit = commit_more(&mut runtime);
    let read = ReadRequest {
        linearizable: false,
        min_index: Some(commit),
        wait: None,
    };
    let read = runtime.submit(1, |reply| DriverInput::Read(read, reply));
    assert_eq!(*read.done(), commit);
}
