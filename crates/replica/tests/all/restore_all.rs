//! Restoring a backup on all nodes yields a single quorum.

use dmq_log::sim::SimDisk;
use dmq_log::{DataDir, FormatOptions, Identity, Incarnation};
use dmq_raft::{DirectoryId, NodeId, Role};
use dmq_replica::{Backup, RequestError};

use crate::backup::{disk_with_backup, read, take_backup};
use crate::membership::{is_written, observe};
use crate::recovery::root;
use crate::shell::Shell;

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
fn restore(shell: &mut Shell, node: usize, file: &[u8]) {
    let disk = disk_with_backup(file);
    let id = shell.member(node).node;
    let backup = for_all_nodes(&disk);
    let mut identity = backup.first_member(&disk, id, None).unwrap();
    // All simulated disks generate the same random numbers.
    let previous = shell.member(node).directory.as_u128();
    identity.directory = DirectoryId::from_u128(previous + 1);
    backup
        .restore(&disk, root(), &identity, &options())
        .unwrap();
    start_on(shell, node, disk, identity);
}

fn start_on(shell: &mut Shell, node: usize, disk: SimDisk, identity: Identity) {
    shell.kill(node);
    shell.nodes[node].disk = disk;
    shell.nodes[node].identity = identity;
    shell.start(node);
}

pub(crate) fn restored(file: &[u8]) -> Shell {
    let mut shell = Shell::new(3, |_| ());
    for node in 0..3 {
        restore(&mut shell, node, file);
    }
    shell
}

pub(crate) fn initialize(shell: &mut Shell) {
    let request = shell.initialize_request();
    let pending = shell.initialize(0, request);
    shell.until("all nodes are ready", |shell| {
        (0..3).all(|node| shell.status(node).ready)
    });
    assert!(pending.is_done());
}

fn brokers(shell: &Shell, node: usize) -> usize {
    let member = shell.nodes[node].member.as_ref().unwrap();
    member.view.image.brokers().count()
}

#[test]
fn restored_nodes_wait_for_each_other_and_form_one_quorum() {
    let mut shell = restored(&take_backup().0);
    for _ in 0..200 {
        shell.tick();
    }
    for node in 0..3 {
        let status = shell.status(node);
        assert_eq!((status.role, status.readable), (Role::Uninitialized, false));
        assert_eq!(status.identity.incarnation.number, 2);
    }
    initialize(&mut shell);
    assert_eq!(shell.status(0).configuration.1.voters.len(), 3);
    assert!(is_written(&mut shell, 0, 3));
    shell.kill(0);
    shell.until("another controller", |shell| shell.leader().is_some());
    let next = shell.leader().unwrap();
    assert!(is_written(&mut shell, next, 4));
    assert_eq!(brokers(&shell, next), 4);
}

#[test]
fn restored_quorum_admits_an_empty_node() {
    let mut shell = restored(&take_backup().0);
    initialize(&mut shell);
    let node = shell.add();
    let identity = Identity {
        incarnation: shell.nodes[0].identity.incarnation,
        ..shell.nodes[node].identity.clone()
    };
    let disk = SimDisk::new(4);
    DataDir::format(&disk, root(), &identity, &options()).unwrap();
    start_on(&mut shell, node, disk, identity);
    observe(&mut shell, 0, node);
    shell.until("the new node is ready", |shell| shell.status(node).ready);
    assert_eq!(brokers(&shell, node), 2);
}

#[test]
fn node_that_is_restored_again_joins_as_a_new_member() {
    let (file, _) = take_backup();
    let mut shell = restored(&file);
    initialize(&mut shell);
    assert!(is_written(&mut shell, 0, 3));
    restore(&mut shell, 0, &file);
    let request = shell.initialize_request();
    let second = shell.initialize(0, request);
    shell.wait_for_response(&second);
    assert!(matches!(second.error(), RequestError::Conflict(_)));
    shell.until("another controller", |shell| shell.leader().is_some());
    let controller = shell.leader().unwrap();
    assert!(is_written(&mut shell, controller, 4));
    observe(&mut shell, controller, 0);
    shell.until("the node has caught up", |shell| brokers(shell, 0) == 4);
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
