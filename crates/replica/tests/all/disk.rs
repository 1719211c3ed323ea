//! How full, stalled or corrupt disks and lagging databases affect leadership, requests and alarms.

use std::path::{Path, PathBuf};

use dmq_log::sim::SimDisk;
use dmq_raft::{LogIndex, Role};
use dmq_replica::{
    Ack, Alarm, AlarmKind, DriverInput, ProjectionHealth, ProjectionReport, RequestError, Settings,
    TransferRequest,
};

use crate::runtime::Runtime;

/// Writes to the controller until the condition holds, and returns the number of writes. Every
/// write must succeed.
fn write_until(runtime: &mut Runtime, holds: impl Fn(&Runtime) -> bool) -> u32 {
    for count in 0..5_000 {
        if holds(runtime) {
            return count;
        }
        let leader = runtime.leader().unwrap();
        let pending = runtime.write(leader, count % 5, Ack::Applied);
        runtime.wait_for_response(&pending);
        pending.done();
    }
    panic!("the condition was never met");
}

#[test]
fn full_disk_moves_leadership_without_failing_writes() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.nodes[0].disk.set_capacity(0);
    write_until(&mut runtime, |runtime| {
        runtime.leader().is_some_and(|leader| leader != 0)
    });
    assert!(runtime.nodes[0].has_alarm(AlarmKind::NoSpace));
    let elections = runtime.status(0).counters.elections;
    let leader = runtime.leader().unwrap();
    let last = runtime.status(leader).last.index;
    runtime.isolate(0);
    for _ in 0..500 {
        runtime.tick();
    }
    assert_eq!(
        runtime.status(0).counters.elections,
        elections,
        "a node that cannot persist its vote must not campaign"
    );
    runtime.nodes[0].disk.set_capacity(u64::MAX);
    runtime.cut.clear();
    runtime.until("node 0 catches up", |runtime| {
        runtime.status(0).durable >= last
    });
    assert!(!runtime.nodes[0].has_alarm(AlarmKind::NoSpace));
    runtime.isolate(leader);
    runtime.until("another controller", |runtime| {
        (0..3).any(|node| node != leader && runtime.status(node).role == Role::Leader)
    });
}

#[test]
fn leader_with_a_full_disk_stays_if_the_others_lack_a_majority() {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.kill(2);
    for _ in 0..20 {
        // Let the controller notice that the node is down.
        runtime.tick();
    }
    runtime.nodes[0].disk.set_capacity(0);
    let mut last = None;
    while !runtime.status(0).no_space {
        last = Some(runtime.write(0, 1, Ack::Applied));
    }
    let rejected = runtime.write(0, 2, Ack::Applied);
    assert_eq!(*rejected.error(), RequestError::NoSpace);
    for _ in 0..200 {
        runtime.tick();
    }
    assert_eq!(runtime.leader(), Some(0));
    runtime.start(2);
    runtime.until("a node with free space leads", |runtime| {
        (1..3).any(|node| runtime.status(node).role == Role::Leader)
    });
    runtime.wait_for_response(last.as_ref().unwrap());
    last.unwrap().done();
}

fn short_cooldown(settings: &mut Settings) {
    settings.transfer_cooldown_ticks = 3_000;
}

#[test]
fn stalled_disk_moves_leadership_once_per_cooldown() {
    let mut runtime = Runtime::initialized(3, short_cooldown);
    runtime.nodes[0].log_held = true;
    let first = runtime.write(0, 1, Ack::Applied);
    assert!(first.is_done(), "the followers commit the write");
    for _ in 0..39 {
        runtime.tick();
    }
    assert!(!runtime.nodes[0].has_alarm(AlarmKind::DiskStalled));
    runtime.tick();
    assert!(runtime.nodes[0].has_alarm(AlarmKind::DiskStalled));
    runtime.until("another controller", |runtime| {
        (1..3).any(|node| runtime.status(node).role == Role::Leader)
    });
    runtime.nodes[0].log_held = false;
    runtime.until("the disk recovers", |runtime| {
        !runtime.nodes[0].has_alarm(AlarmKind::DiskStalled)
    });

    let leader = runtime.leader().unwrap();
    let back = TransferRequest {
        to: Some(runtime.member(0).node),
        ..TransferRequest::default()
    };
    runtime.transfer(leader, back);
    runtime.until("node 0 leads again", |runtime| runtime.leader() == Some(0));
    runtime.nodes[0].log_held = true;
    let second = runtime.write(0, 2, Ack::Applied);
    for _ in 0..1_000 {
        runtime.tick();
    }
    assert!(runtime.nodes[0].has_alarm(AlarmKind::DiskStalled));
    assert!(second.is_done());
    assert_eq!(runtime.leader(), Some(0), "the cooldown is still active");
    runtime.until("the cooldown expires", |runtime| {
        (1..3).any(|node| runtime.status(node).role == Role::Leader)
    });
}

#[test]
fn unsynced_entries_count_towards_the_limit_even_if_committed() {
    let mut runtime = Runtime::initialized(3, |settings| {
        settings.raft.entry_size_max = 1_000;
        settings.raft.uncommitted_bytes_max = 2_000;
        settings.stall_ticks = u64::MAX;
    });
    runtime.nodes[0].log_held = true;
    let mut taken = 0;
    let rejected = loop {
        let pending = runtime.write(0, taken + 10, Ack::Applied);
        if !pending.is_done() {
            break pending;
        }
        taken += 1;
        assert!(taken < 1_000, "unsynced entries are unbounded");
    };
    let error = rejected.error();
    assert!(*error == RequestError::Overloaded && error.retriable() && taken > 0);
    runtime.nodes[0].log_held = false;
    runtime.settle();
    let late = runtime.write(0, 1, Ack::Applied);
    assert!(late.is_done());
}

fn projection(index: LogIndex) -> DriverInput {
    let health = ProjectionHealth::Healthy;
    DriverInput::Projection(ProjectionReport { index, health })
}

#[test]
fn writes_do_not_wait_for_a_lagging_database_until_it_catches_up() {
    let mut runtime = Runtime::initialized(1, |_| ());
    let before = runtime.status(0).applied.index;
    runtime.send_input(0, projection(before));
    let first = runtime.write(0, 1, Ack::Projected);
    assert!(!first.is_done(), "the write waits for the database");
    runtime.until("the wait times out", |_| first.is_done());
    for broker in 2..50 {
        let pending = runtime.write(0, broker, Ack::Projected);
        assert!(
            pending.is_done(),
            "write {broker} waited for a lagging database"
        );
    }
    // The database makes progress but does not catch up.
    runtime.send_input(0, projection(before.next()));
    let pending = runtime.write(0, 50, Ack::Projected);
    assert!(pending.is_done());
    let applied = runtime.status(0).applied.index;
    runtime.send_input(0, projection(applied));
    let waits = runtime.write(0, 51, Ack::Projected);
    assert!(
        !waits.is_done(),
        "writes wait again once the database has caught up"
    );
    runtime.send_input(0, projection(applied.next()));
    assert!(waits.is_done());
}

/// Each sync takes half of the database timeout. The database receives entries as soon as they are
/// durable.
#[test]
fn slow_disk_delays_only_the_first_response() {
    let mut runtime = Runtime::initialized(3, |settings| settings.projected_wait_ticks = 20);
    let start = runtime.status(0).applied.index;
    runtime.send_input(0, projection(start));
    let mut waited = 0;
    for _ in 0..10 {
        runtime.nodes[0].log_held = true;
        for broker in 0..10 {
            let pending = runtime.write(0, broker % 5, Ack::Projected);
            while !pending.is_done() {
                runtime.tick();
                waited += 1;
                assert!(waited < 10, "responses keep waiting for the database");
            }
            runtime.tick();
        }
        runtime.nodes[0].log_held = false;
        runtime.settle();
        let durable = runtime.status(0).durable;
        runtime.send_input(0, projection(durable));
    }
    assert!(waited > 0, "the first response waits for the database");
    for _ in 0..100 {
        runtime.tick();
    }
    let pending = runtime.write(0, 1, Ack::Projected);
    assert!(
        !pending.is_done(),
        "writes wait again once the disk is fast"
    );
}

/// The controller's syncs run back to back, and each takes longer than the database timeout. The
/// databases have every durable entry.
#[test]
fn slow_disk_is_not_mistaken_for_a_lagging_database() {
    let mut runtime = Runtime::initialized(3, |settings| settings.projected_wait_ticks = 20);
    for node in 1..3 {
        runtime.send_input(node, projection(LogIndex(u64::MAX)));
    }
    for _ in 0..60 {
        runtime.nodes[0].log_held = false;
        runtime.settle();
        let durable = runtime.status(0).durable;
        runtime.nodes[0].log_held = true;
        for broker in 0..30 {
            assert_eq!(runtime.leader(), Some(0));
            runtime.write(0, broker % 5, Ack::Applied);
            runtime.send_input(0, projection(durable));
            runtime.tick();
        }
    }
}

#[test]
fn lagging_database_moves_leadership_once_per_cooldown() {
    let mut runtime = Runtime::initialized(3, short_cooldown);
    let before = runtime.status(0).applied.index;
    runtime.send_input(0, projection(before));
    let write = runtime.write(0, 1, Ack::Applied);
    assert!(write.is_done());
    for _ in 0..1_500 {
        runtime.tick();
    }
    assert!(runtime.status(0).projection_lags);
    assert_eq!(runtime.leader(), Some(0), "no other voter is healthier");
    runtime.until("node 2 applies the entry", |runtime| {
        runtime.status(2).applied.index > before
    });
    runtime.send_input(2, projection(LogIndex(u64::MAX)));
    runtime.until("the healthy voter leads", |runtime| {
        runtime.leader() == Some(2)
    });

    let down = ProjectionReport {
        index: before,
        health: ProjectionHealth::Down(None),
    };
    runtime.send_input(2, DriverInput::Projection(down));
    runtime.send_input(0, projection(LogIndex(u64::MAX)));
    for _ in 0..2_500 {
        runtime.tick();
    }
    assert_eq!(runtime.leader(), Some(2), "the cooldown is still active");
    runtime.until("the cooldown expires", |runtime| {
        runtime.leader() == Some(0)
    });
}

/// Returns the snapshot files, oldest first.
fn snapshots(disk: &SimDisk) -> Vec<PathBuf> {
    let mut files = disk.files();
    files.retain(|file| file.extension().is_some_and(|it| it == "snap"));
    files
}

fn damage(disk: &SimDisk, file: &Path) {
    let middle = disk.contents(file).unwrap().len() / 2;
    disk.flip_bit(file, middle, 3);
}

#[test]
fn corrupt_snapshot_found_at_startup_is_replaced() {
    let mut runtime = Runtime::initialized(1, |settings| settings.snapshot_bytes_min = 4 << 10);
    for broker in 0..500 {
        runtime.write(0, broker % 5, Ack::Applied);
    }
    let disk = runtime.nodes[0].disk.clone();
    runtime.kill(0);
    damage(&disk, snapshots(&disk).last().unwrap());
    runtime.start(0);
    // A single-node quorum replaces the snapshot immediately, so the alarm may already be cleared.
    let is_raised = |alarm: &Alarm| alarm.kind == AlarmKind::SnapshotDamaged && alarm.raised;
    assert!(runtime.nodes[0].alarms.iter().any(is_raised));
    runtime.until("the snapshot is replaced", |runtime| {
        !runtime.nodes[0].has_alarm(AlarmKind::SnapshotDamaged)
    });
    runtime.kill(0);
    runtime.nodes[0].alarms.clear();
    runtime.start(0);
    assert!(runtime.nodes[0].alarms.is_empty());
}

/// Keeps member 2 down until it needs a snapshot to catch up.
fn left_behind() -> Runtime {
    let mut runtime = Runtime::initialized(3, |settings| {
        settings.snapshot_bytes_min = 4 << 10;
        settings.kept_entries = 10;
        settings.session_ticks = u64::from(u32::MAX);
    });
    runtime.kill(2);
    for broker in 0..3_000 {
        runtime.write(0, broker % 50, Ack::Applied);
    }
    runtime.until("the log is purged", |runtime| {
        runtime.status(0).start.index.0 > 100
    });
    runtime
}

#[test]
fn corrupt_snapshot_is_replaced_so_that_the_peer_catches_up() {
    let mut runtime = left_behind();
    let disk = runtime.nodes[0].disk.clone();
    for file in &snapshots(&disk) {
        damage(&disk, file);
    }
    let applied = runtime.status(0).applied.index;
    let taken = runtime.status(0).counters.snapshots_taken;
    let offered = runtime.nodes[0].snapshots_offered;
    runtime.start(2);
    runtime.until("the peer catches up", |runtime| {
        runtime.status(2).applied.index >= applied
    });
    let raised = runtime.nodes[0]
        .alarms
        .iter()
        .any(|alarm| alarm.kind == AlarmKind::SnapshotDamaged && alarm.raised);
    assert!(raised && !runtime.nodes[0].has_alarm(AlarmKind::SnapshotDamaged));
    assert_eq!(runtime.status(0).counters.snapshots_taken, taken + 1);
    let offered = runtime.nodes[0].snapshots_offered - offered;
    assert_eq!(offered, 2, "one failed attempt and one retry");
}

#[test]
fn missing_snapshot_is_not_offered_again_until_it_is_rewritten() {
    let mut runtime = left_behind();
    let disk = runtime.nodes[0].disk.clone();
    for file in snapshots(&disk) {
        assert!(disk.lose_file(&file));
    }
    disk.set_capacity(0);
    let offered = runtime.nodes[0].snapshots_offered;
    runtime.start(2);
    for _ in 0..3_000 {
        runtime.tick();
    }
    assert!(runtime.nodes[0].has_alarm(AlarmKind::SnapshotDamaged));
    assert!(runtime.nodes[0].has_alarm(AlarmKind::SnapshotFailed));
    assert_eq!(runtime.nodes[0].snapshots_offered, offered + 1);
    disk.set_capacity(u64::MAX);
    let applied = runtime.status(0).applied.index;
    runtime.until("the peer catches up", |runtime| {
        runtime.status(2).applied.index >= applied
    });
}
