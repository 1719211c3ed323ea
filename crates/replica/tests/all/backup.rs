//! Restoring backups on simulated disks, including invalid files and a power failure at every step.

use std::path::Path;

use dmq_log::sim::{SimDisk, Survivors};
use dmq_log::{
    Access, DataDir, DataDirError, Disk, DiskFile, FormatOptions, Identity, Incarnation, Log,
    LogOptions, SnapshotMeta, SnapshotStore, snapshot_files,
};
use dmq_metadata::{Image, NodeId};
use dmq_raft::{Entry, EntryKind, HardState, IoSeq, Persist};
use dmq_replica::{Ack, Backup, DriverInput, INDEX_GAP, RecoveryError, TERM_GAP, View};

use crate::recovery::{root, start};
use crate::runtime::Runtime;

const FILE: &str = "/quorum.backup";

/// Backs up a quorum with two brokers. Returns the file and the controller's view.
pub(crate) fn take_backup() -> (Vec<u8>, View) {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.write(0, 1, Ack::Applied);
    runtime.write(0, 2, Ack::Applied);
    let pending = runtime.submit(0, DriverInput::TakeSnapshot);
    runtime.wait_for_response(&pending);
    let view = runtime.nodes[0].member.as_ref().unwrap().view.clone();
    (newest(&runtime.nodes[0].disk), view)
}

fn newest(disk: &SimDisk) -> Vec<u8> {
    let files = snapshot_files(disk, root()).unwrap();
    disk.contents(&files[0]).unwrap()
}

/// Returns a new disk that contains only the backup file.
pub(crate) fn disk_with_backup(file: &[u8]) -> SimDisk {
    let disk = SimDisk::new(9);
    let backup = disk.open(Path::new(FILE), Access::Create).unwrap();
    backup.write_at(file, 0).unwrap();
    backup.sync().unwrap();
    disk.sync_dir(Path::new("/")).unwrap();
    disk
}

pub(crate) fn read(disk: &SimDisk) -> Result<Backup, String> {
    Backup::read(disk, Path::new(FILE)).map_err(|error| error.to_string())
}

pub(crate) fn restore(
    disk: &SimDisk,
    latest: Option<Incarnation>,
) -> Result<(Identity, View), String> {
    let text = |error: RecoveryError| error.to_string();
    let backup = read(disk)?;
    let identity = backup.first_member(disk, NodeId(5), latest).map_err(text)?;
    let options = FormatOptions {
        segment_bytes: 64 << 10,
        ..FormatOptions::default()
    };
    let view = backup.restore(disk, root(), &identity, &options);
    Ok((identity, view.map_err(text)?))
}

/// Advances the image to the start of the new history.
fn moved(image: &Image, to: &View) -> Image {
    let mut image = image.clone();
    dmq_metadata::start_new_history_at(&mut image, to.last.index).unwrap();
    image
}

#[test]
fn restore_starts_a_new_history_with_the_backed_up_state() {
    let (file, old) = take_backup();
    let disk = disk_with_backup(&file);
    let (identity, restored) = restore(&disk, None).unwrap();
    let (found, view) = start(&disk);
    assert_eq!(found, identity);
    assert_eq!(view.image, restored.image);
    assert_eq!(view.image, moved(&old.image, &view));
    assert_eq!(view.image.brokers().count(), 2);

    assert_eq!(
        (identity.cluster_id.as_str(), identity.node),
        ("dmq", NodeId(5))
    );
    assert_eq!(identity.incarnation.number, 2);
    assert_ne!(identity.incarnation.nonce, 0);
    let voters = &view.configuration.1.voters;
    assert!(voters.iter().eq([&identity.member()]));
    assert_eq!(view.last.index.0, old.last.index.0 + INDEX_GAP);
    assert_eq!(view.last.term.0, old.last.term.0 + TERM_GAP);
}

/// The first quorum restored from this backup has issued epochs too.
#[test]
fn second_restore_does_not_reuse_epochs_of_the_first() {
    let (file, _) = take_backup();
    let (first, once) = restore(&disk_with_backup(&file), None).unwrap();
    let (second, again) = restore(&disk_with_backup(&file), Some(first.incarnation)).unwrap();
    assert_eq!(second.incarnation.number, first.incarnation.number + 1);
    assert_eq!(again.last.index.0, once.last.index.0 + INDEX_GAP);
    assert_eq!(again.last.term.0, once.last.term.0 + TERM_GAP);
}

#[test]
fn corrupt_backup_is_rejected() {
    let (file, _) = take_backup();
    let disk = disk_with_backup(&file);
    let rejected = |what: &str, change: &dyn Fn(&mut Vec<u8>)| {
        disk.damage(Path::new(FILE), |bytes| {
            bytes.clone_from(&file);
            change(bytes);
        });
        let error = read(&disk)
            .err()
            .unwrap_or_else(|| panic!("accepted: {what}"));
        assert!(error.contains(FILE), "{what}: {error}");
    };
    for at in 0..file.len() {
        rejected(&format!("byte {at}"), &|bytes| bytes[at] ^= 0x10);
        rejected(&format!("truncated to {at}"), &|bytes| bytes.truncate(at));
    }
    rejected("trailing byte", &|bytes| bytes.push(0));
    rejected("duplicated", &|bytes| bytes.extend_from_slice(&file));
}

#[test]
fn backup_from_a_newer_version_gets_a_specific_error() {
    let (file, view) = take_backup();
    let disk = disk_with_backup(&file);
    disk.damage(Path::new(FILE), |bytes| bytes[8] = 9);
    let text = read(&disk).err().unwrap();
    assert!(text.contains("format version 9"), "{text}");

    // A snapshot with a future feature level.
    let runtime = Runtime::new(1, |_| ());
    let disk = runtime.nodes[0].disk.fork();
    let dir = DataDir::open(&disk, root()).unwrap();
    let store = SnapshotStore::open(&dir).unwrap();
    let meta = SnapshotMeta {
        last: view.last,
        configuration: (view.configuration.0, view.configuration.1.as_ref().clone()),
        cluster_id: "dmq".to_owned(),
        incarnation: Incarnation::FIRST,
        feature_level: 99,
        state_hash: view.image.state_hash().0,
    };
    store.create(meta).unwrap().finish([].into()).unwrap();
    let text = read(&disk_with_backup(&newest(&disk))).err().unwrap();
    assert!(text.contains("feature level 99"), "{text}");
}

#[test]
fn restore_does_not_overwrite_an_existing_directory() {
    let (file, _) = take_backup();
    let disk = disk_with_backup(&file);
    restore(&disk, None).unwrap();
    let before = disk.files();
    let rejected = restore(&disk, None).unwrap_err();
    assert!(rejected.contains("never overwritten"), "{rejected}");
    assert_eq!(disk.files(), before);

    let disk = disk_with_backup(&file);
    disk.create_dir(root()).unwrap();
    disk.open(&root().join("mine"), Access::Create).unwrap();
    let rejected = restore(&disk, None).unwrap_err();
    assert!(rejected.contains("it contains `mine`"), "{rejected}");
}

/// Appends the no-op that a new controller would write.
fn lead(disk: &SimDisk) {
    let (_, view) = start(disk);
    let dir = DataDir::open(disk, root()).unwrap();
    let (mut log, _) = Log::open(&dir, LogOptions::default()).unwrap();
    let first = Entry {
        index: view.last.index.next(),
        term: view.last.term,
        kind: EntryKind::Noop,
        payload: Vec::new().into(),
    };
    let append = Persist {
        io: IoSeq(1),
        hard_state: Some(HardState {
            term: view.last.term,
            vote: None,
        }),
        start: None,
        truncate_from: None,
        entries: vec![first],
    };
    log.append(&[append]).unwrap();
    log.close().unwrap();
}

/// The user may not have seen the first run finish.
#[test]
fn repeated_restore_is_recognised_and_a_different_one_rejected() {
    let (file, _) = take_backup();
    let disk = disk_with_backup(&file);
    let find = |latest| {
        let found = read(&disk)?.find_restored(&disk, root(), latest);
        found.map_err(|error| error.to_string())
    };
    assert_eq!(find(None), Ok(None));
    let (identity, _) = restore(&disk, None).unwrap();
    let before = disk.files();
    assert_eq!(find(None), Ok(Some((identity.clone(), false))));
    assert_eq!(disk.files(), before);
    lead(&disk);
    assert_eq!(find(None), Ok(Some((identity.clone(), true))));

    let rejected = find(Some(identity.incarnation)).unwrap_err();
    assert!(rejected.contains("never overwritten"), "{rejected}");
    let other = newest(&disk);
    disk.damage(Path::new(FILE), |bytes| bytes.clone_from(&other));
    let rejected = find(None).unwrap_err();
    assert!(rejected.contains("never overwritten"), "{rejected}");
}

/// Cuts the power before each disk operation in turn. An incomplete directory must never be used,
/// and the next run must succeed.
#[test]
fn restore_can_be_rerun_after_a_crash_at_any_step() {
    let (file, _) = take_backup();
    let uninterrupted = disk_with_backup(&file);
    let before = uninterrupted.stats().changes;
    let (_, expected) = restore(&uninterrupted, None).unwrap();
    let changes = uninterrupted.stats().changes - before;
    assert!(changes > 20, "only {changes} changes");
    for cut in 0..=changes {
        let disk = disk_with_backup(&file);
        disk.cut_power_after(cut);
        assert_eq!(restore(&disk, None).is_ok(), cut == changes, "cut {cut}");
        for seed in 0..4 {
            let disk = disk.fork();
            match seed {
                0 => disk.kill(),
                1 => disk.crash(Survivors::None),
                _ => disk.crash(Survivors::Seeded(cut * 4 + seed)),
            }
            if let Err(error) = DataDir::open(&disk, root()) {
                assert!(cut < changes, "a completed restore was lost: {error}");
                check_unfinished(&disk, &error);
                restore(&disk, None).unwrap_or_else(|error| panic!("cut {cut}: {error}"));
            }
            let (identity, view) = start(&disk);
            assert_eq!(
                (identity.incarnation.number, &view.image),
                (2, &expected.image)
            );
        }
    }
}

/// Checks that either nothing was written yet, or only another `restore` can proceed.
fn check_unfinished(disk: &SimDisk, error: &DataDirError) {
    let text = error.to_string();
    if disk.list(Path::new("/node.recovering")).is_err() {
        assert!(text.contains("is not formatted"), "{text}");
        return;
    }
    assert!(text.contains("run `dmq-metadata restore` again"), "{text}");
    let identity = Identity {
        cluster_id: "dmq".to_owned(),
        incarnation: Incarnation::FIRST,
        node: NodeId(5),
        directory: dmq_raft::DirectoryId::from_u128(99),
    };
    let formatted = DataDir::format(disk, root(), &identity, &FormatOptions::default());
    assert!(
        formatted.is_err(),
        "format succeeded despite an unfinished restore"
    );
}
