//! Restoring a backup on all nodes yields a single quorum.

use dmq_log::sim::SimDisk;
use dmq_log::{DataDir, FormatOptions, Identity, Incarnation};
use dmq_raft::{DirectoryId, NodeId, Role};
use dmq_replica::{Backup, RequestError};

use crate::backup::{disk_with_backup, read, take_backup};
use crate::membership::{is_written, observe};
use crate::recovery::root;
use crate::runtime::Runtime;

fn options() -> FormatOptions {
    FormatOptions {
        segment_bytes: 64 << 10,
        ..FormatOptions::default()
    }
}

fn for_all_nodes(disk: &SimDisk) -> Backup {
    read(disk).unwrap().on_all_nodes()
}

/// Gives a node a new disk with the restored backup, and starts it.
fn restore(runtime: &mut Runtime, node: usize, file: &[u8]) {
    let disk = disk_with_backup(file);
    let id = runtime.member(node).node;
    let backup = for_all_nodes(&disk);
    let mut identity = backup.first_member(&disk, id, None).unwrap();
    // All simulated disks generate the same random numbers.
    let previous = runtime.member(node).directory.as_u128();
    identity.directory = DirectoryId::from_u128(previous + 1);
    backup
        .restore(&disk, root(), &identity, &options())
        .unwrap();
    start_on(runtime, node, disk, identity);
}

fn start_on(runtime: &mut Runtime, node: usize, disk: SimDisk, identity: Identity) {
    runtime.kill(node);
    runtime.nodes[node].disk = disk;
    runtime.nodes[node].identity = identity;
    runtime.start(node);
}

pub(crate) fn restored(file: &[u8]) -> Runtime {
    let mut runtime = Runtime::new(3, |_| ());
    for node in 0..3 {
        restore(&mut runtime, node, file);
    }
    runtime
}

pub(crate) fn initialize(runtime: &mut Runtime) {
    let request = runtime.initialize_request();
    let pending = runtime.initialize(0, request);
    runtime.until("all nodes are ready", |runtime| {
        (0..3).all(|node| runtime.status(node).ready)
    });
    assert!(pending.is_done());
}

fn brokers(runtime: &Runtime, node: usize) -> usize {
    let member = runtime.nodes[node].member.as_ref().unwrap();
    member.view.image.brokers().count()
}

#[test]
fn restored_nodes_wait_for_each_other_and_form_one_quorum() {
    let mut runtime = restored(&take_backup().0);
    for _ in 0..200 {
        runtime.tick();
    }
    for node in 0..3 {
        let status = runtime.status(node);
        assert_eq!((status.role, status.readable), (Role::Uninitialized, false));
        assert_eq!(status.identity.incarnation.number, 2);
    }
    initialize(&mut runtime);
    assert_eq!(runtime.status(0).configuration.1.voters.len(), 3);
    assert!(is_written(&mut runtime, 0, 3));
    runtime.kill(0);
    runtime.until("another controller", |runtime| runtime.leader().is_some());
    let next = runtime.leader().unwrap();
    assert!(is_written(&mut runtime, next, 4));
    assert_eq!(brokers(&runtime, next), 4);
}

#[test]
fn restored_quorum_admits_an_empty_node() {
    let mut runtime = restored(&take_backup().0);
    initialize(&mut runtime);
    let node = runtime.add();
    let identity = Identity {
        incarnation: runtime.nodes[0].identity.incarnation,
        ..runtime.nodes[node].identity.clone()
    };
    let disk = SimDisk::new(4);
    DataDir::format(&disk, root(), &identity, &options()).unwrap();
    start_on(&mut runtime, node, disk, identity);
    observe(&mut runtime, 0, node);
    runtime.until("the new node is ready", |runtime| {
        runtime.status(node).ready
    });
    assert_eq!(brokers(&runtime, node), 2);
}

#[test]
fn node_that_is_restored_again_joins_as_a_new_member() {
    let (file, _) = take_backup();
    let mut runtime = restored(&file);
    initialize(&mut runtime);
    assert!(is_written(&mut runtime, 0, 3));
    restore(&mut runtime, 0, &file);
    let request = runtime.initialize_request();
    let second = runtime.initialize(0, request);
    runtime.wait_for_response(&second);
    assert!(matches!(second.error(), RequestError::Conflict(_)));
    runtime.until("another controller", |runtime| runtime.leader().is_some());
    let controller = runtime.leader().unwrap();
    assert!(is_written(&mut runtime, controller, 4));
    observe(&mut runtime, controller, 0);
    runtime.until("the node has caught up", |runtime| brokers(runtime, 0) == 4);
}

#[test]
fn restored_incarnation_depends_only_on_the_backup_and_previous_incarnation() {
    let disk = disk_with_backup(&take_backup().0);
    let member =
        |backup: &Backup, node, latest| backup.first_member(&disk, NodeId(node), latest).unwrap();
    let mut backup = for_all_nodes(&disk);
    let (first, again) = (member(&backup, 1, None), member(&backup, 1, None));
    assert_eq!(first.incarnation, again.incarnation);
    assert_ne!(first.directory, again.directory);
    assert_eq!(first.incarnation, member(&backup, 2, None).incarnation);
    let latest: Option<Incarnation> = Some(first.incarnation);
    assert_eq!(member(&backup, 1, latest).incarnation.number, 3);
    backup.sha256.push('0');
    assert_ne!(first.incarnation, member(&backup, 1, None).incarnation);
}

#[test]
fn single_node_restore_is_rejected_after_a_restore_for_all_nodes() {
    let disk = disk_with_backup(&take_backup().0);
    let backup = for_all_nodes(&disk);
    let identity = backup.first_member(&disk, NodeId(1), None).unwrap();
    backup
        .restore(&disk, root(), &identity, &options())
        .unwrap();
    let found = for_all_nodes(&disk).find_restored(&disk, root(), None);
    assert_eq!(found.unwrap(), Some((identity, false)));
    let plain = read(&disk).unwrap().find_restored(&disk, root(), None);
    let rejection = plain.unwrap_err().to_string();
    assert!(rejection.contains("never overwritten"), "{rejection}");
}
