//! Forced recovery on simulated disks, including its error cases and a power failure at every step.

use std::path::{Path, PathBuf};

use dmq_log::sim::{SimDisk, Survivors};
use dmq_log::{
    DataDir, DataDirError, Disk, FormatOptions, Identity, Log, LogOptions, SnapshotStore,
};
use dmq_metadata::{BrokerId, StateHash};
use dmq_raft::{EntryId, HardState, IoSeq, LogIndex, Persist, Role, Term};
use dmq_replica::{
    Ack, INDEX_GAP, Member, Recovery, RecoveryError, RecoveryOutcome, Settings, Survey, TERM_GAP,
    View,
};

use crate::runtime::Runtime;

const ROOT: &str = "/node";
const STAGING: &str = "/node.recovering";
const KEPT: &str = "/node.before-recovery-1";

pub(crate) fn root() -> &'static Path {
    Path::new(ROOT)
}

/// Returns the disk of a controller that was partitioned and then killed. Brokers 1 and 2 are
/// committed, and broker 3 is not.
fn survivor() -> (Runtime, SimDisk) {
    let mut runtime = Runtime::initialized(3, |_| ());
    runtime.write(0, 1, Ack::Applied);
    runtime.write(0, 2, Ack::Applied);
    runtime.isolate(0);
    runtime.write(0, 3, Ack::Applied);
    for node in 0..3 {
        runtime.kill(node);
    }
    let disk = runtime.nodes[0].disk.fork();
    (runtime, disk)
}

fn find(disk: &SimDisk) -> Result<Recovery<SimDisk>, RecoveryError> {
    Recovery::find(disk, root())
}

fn survey(disk: &SimDisk) -> Survey {
    match find(disk).unwrap() {
        Recovery::Needed(survivor) => survivor.survey,
        _ => panic!("the directory was already recovered"),
    }
}

fn recover(disk: &SimDisk) -> Result<RecoveryOutcome, RecoveryError> {
    find(disk)?.finish()
}

/// Opens the member as `serve` would.
pub(crate) fn start(disk: &SimDisk) -> (Identity, View) {
    let dir = DataDir::open(disk, root()).unwrap();
    let raft = dmq_raft::Config::new(dir.identity().member(), 1);
    let settings = Settings::new(std::time::Duration::from_millis(10), raft);
    let member = Member::open(&dir, settings, LogOptions::default()).unwrap();
    (dir.identity().clone(), member.view.clone())
}

fn brokers(view: &View) -> Vec<u32> {
    let ids = view.image.brokers().map(|broker| broker.id.0);
    ids.collect()
}

#[test]
fn recovery_starts_a_new_history_from_the_whole_log() {
    let (runtime, disk) = survivor();
    let before = survey(&disk);
    assert_eq!(before.configuration.1.voters.len(), 3);
    let recovered = recover(&disk).unwrap();
    let (identity, view) = start(&disk);
    assert_eq!(identity, recovered.identity);
    assert_eq!(
        brokers(&view),
        [1, 2, 3],
        "the uncommitted broker is included"
    );
    assert_eq!(view.image.rehash(), view.image.state_hash());

    let old = &runtime.nodes[0].identity;
    assert_eq!(identity.cluster_id, old.cluster_id);
    assert_eq!(identity.node, old.node);
    assert_ne!(identity.directory, old.directory);
    assert_eq!(identity.incarnation.number, old.incarnation.number + 1);
    assert_ne!(identity.incarnation.nonce, 0);

    let (index, configuration) = &view.configuration;
    assert_eq!(*index, view.last.index);
    assert!(configuration.voters.iter().eq([&identity.member()]));
    assert!(configuration.learners.is_empty());
    assert_eq!(view.last.index.0, before.last.index.0 + INDEX_GAP);
    assert_eq!(view.last.term.0, before.term.0 + TERM_GAP);
    assert_eq!(recovered.kept.as_deref(), Some(Path::new(KEPT)));
}

#[test]
fn recovered_node_leads_alone_and_epochs_keep_increasing() {
    let (mut runtime, disk) = survivor();
    let recovered = recover(&disk).unwrap();
    let epoch = |runtime: &Runtime, broker| {
        let member = runtime.nodes[0].member.as_ref().unwrap();
        let found = member.view.image.broker(BrokerId(broker)).cloned();
        found.unwrap().epoch
    };
    runtime.nodes.truncate(1);
    runtime.cut.clear();
    runtime.nodes[0].disk = disk;
    runtime.nodes[0].identity = recovered.identity;
    runtime.start(0);
    let old = epoch(&runtime, 3);
    runtime.until("node 0 leads", |runtime| {
        runtime.status(0).role == Role::Leader
    });
    assert_eq!(epoch(&runtime, 3), old);
    runtime.write(0, 9, Ack::Applied);
    let new = epoch(&runtime, 9);
    assert!(new.0 > old.0 + INDEX_GAP, "{new:?} after {old:?}");
    // The epochs survive a restart.
    runtime.kill(0);
    runtime.nodes[0].disk.crash(Survivors::None);
    runtime.start(0);
    runtime.until("node 0 leads again", |runtime| {
        runtime.status(0).role == Role::Leader
    });
    assert_eq!((epoch(&runtime, 3), epoch(&runtime, 9)), (old, new));
}

#[test]
fn log_inspection_reports_the_snapshot_as_committed() {
    let (_, disk) = survivor();
    let before = survey(&disk);
    assert_eq!(before.committed, EntryId::ZERO);
    // Add a snapshot to the same log. A snapshot only covers committed entries.
    let (_, view) = start(&disk);
    let dir = DataDir::open(&disk, root()).unwrap();
    let store = SnapshotStore::open(&dir).unwrap();
    let view = View {
        last: EntryId::new(Term(1), LogIndex(1)),
        image: {
            let mut image = view.image;
            dmq_metadata::start_new_history_at(&mut image, LogIndex(1)).unwrap();
            image
        },
        ..view
    };
    dmq_replica::write_snapshot(&store, dir.identity(), &view).unwrap();
    drop((store, dir));
    let after = survey(&disk);
    assert_eq!(after.committed, view.last);
    assert_eq!(
        (after.last, after.term, after.configuration),
        (before.last, before.term, before.configuration)
    );
}

#[test]
fn recovery_uses_a_snapshot_whose_install_was_interrupted() {
    let (_, disk) = survivor();
    let before = survey(&disk);
    let (_, view) = start(&disk);
    let dir = DataDir::open(&disk, root()).unwrap();
    let store = SnapshotStore::open(&dir).unwrap();
    let mut view = view;
    let beyond = before.last.index.0 + 100;
    dmq_metadata::start_new_history_at(&mut view.image, LogIndex(beyond)).unwrap();
    view.last = EntryId::new(Term(before.term.0 + 3), LogIndex(beyond));
    dmq_replica::write_snapshot(&store, dir.identity(), &view).unwrap();
    drop((store, dir));
    let after = survey(&disk);
    assert_eq!((after.last, after.committed), (view.last, view.last));
    recover(&disk).unwrap();
    let (_, recovered) = start(&disk);
    assert_eq!(recovered.last.index.0, beyond + INDEX_GAP);
    assert_eq!(recovered.last.term.0, before.term.0 + 3 + TERM_GAP);
}

#[test]
fn separately_recovered_nodes_get_distinct_incarnations() {
    let (runtime, first) = survivor();
    let second = runtime.nodes[1].disk.fork();
    let first = recover(&first).unwrap().identity.incarnation;
    let second = recover(&second).unwrap().identity.incarnation;
    let third = runtime.nodes[2].identity.incarnation;
    assert_eq!(first.number, second.number);
    assert_ne!(first, second);
    assert!(first > third && second > third);
}

#[test]
fn recovery_rejects_a_node_that_was_never_a_member() {
    let runtime = Runtime::new(1, |_| ());
    let disk = runtime.nodes[0].disk.fork();
    let rejected = find(&disk).err().unwrap();
    assert!(
        matches!(rejected, RecoveryError::NoState { .. }),
        "{rejected}"
    );
    let rejected = Recovery::find(&SimDisk::new(1), root()).err().unwrap();
    let text = rejected.to_string();
    assert!(text.contains("is not formatted"), "{text}");
}

#[test]
fn recovery_rejects_a_running_node() {
    let (mut runtime, _) = survivor();
    runtime.start(0);
    let rejected = find(&runtime.nodes[0].disk).err().unwrap();
    let locked = RecoveryError::Directory(DataDirError::Locked {
        path: root().into(),
    });
    assert_eq!(rejected.to_string(), locked.to_string());
}

#[test]
fn recovery_rejects_a_corrupt_log() {
    let (_, disk) = survivor();
    let segment = disk.files().into_iter().find(|path| {
        let name = path.to_string_lossy();
        name.ends_with(".seg")
    });
    disk.flip_bit(&segment.unwrap(), 4096 + 100, 3);
    assert!(matches!(find(&disk).err().unwrap(), RecoveryError::Log(_)));
}

#[test]
fn repeated_recovery_is_a_noop_until_the_node_writes() {
    let (_, disk) = survivor();
    let first = recover(&disk).unwrap();
    let second = recover(&disk).unwrap();
    assert_eq!(second.identity, first.identity);
    assert_eq!((second.origin, second.kept), (first.origin, None));
    append_one(&disk);
    let third = recover(&disk).unwrap();
    assert_eq!(third.identity.incarnation.number, 3);
    let kept = third.kept.unwrap();
    assert_eq!(kept, Path::new("/node.before-recovery-2"));
}

/// Appends one entry to the new history.
fn append_one(disk: &SimDisk) {
    let dir = DataDir::open(disk, root()).unwrap();
    let (mut log, _) = Log::open(&dir, LogOptions::default()).unwrap();
    let last = log.last();
    let term = last.term;
    let entry = dmq_raft::Entry {
        index: last.index.next(),
        term,
        kind: dmq_raft::EntryKind::Noop,
        payload: Vec::new().into(),
    };
    let persist = Persist {
        io: IoSeq(1),
        hard_state: Some(HardState { term, vote: None }),
        start: None,
        truncate_from: None,
        entries: vec![entry],
    };
    log.append(&[persist]).unwrap();
}

/// The state expected after an interrupted recovery, and after the next run.
struct ExpectedState {
    old: Identity,
    last: EntryId,
    hash: StateHash,
}

/// Checks that the old directory is intact at the given path.
fn check_old_intact(disk: &SimDisk, at: &Path, expected: &ExpectedState) {
    let disk = disk.fork();
    let moved = PathBuf::from("/elsewhere");
    disk.rename(at, &moved).unwrap();
    let dir = DataDir::open(&disk, &moved).unwrap();
    assert_eq!(dir.identity(), &expected.old);
    let (log, _) = Log::open(&dir, LogOptions::default()).unwrap();
    assert_eq!(log.last(), expected.last);
}

fn check_killed(disk: &SimDisk, expected: &ExpectedState, what: &str) {
    let exists = |path: &str| disk.list(Path::new(path)).is_ok();
    match DataDir::open(disk, root()) {
        Ok(dir) if dir.identity() == &expected.old => {
            assert!(!exists(STAGING) && !exists(KEPT), "{what}");
        }
        Ok(dir) => {
            assert_eq!(dir.identity().incarnation.number, 2, "{what}");
            drop(dir);
            // Writes to the new history must survive a crash.
            let used = disk.fork();
            append_one(&used);
            used.crash(Survivors::None);
            let dir = DataDir::open(&used, root()).unwrap();
            let (log, _) = Log::open(&dir, LogOptions::default()).unwrap();
            let begins = expected.last.index.0 + INDEX_GAP;
            assert_eq!(log.last().index.0, begins + 1, "{what}");
        }
        Err(error) => {
            let unfinished = matches!(error, DataDirError::Unfinished { .. });
            assert!(unfinished, "{what}: {error}");
            assert!(error.to_string().contains("recover` again"), "{what}");
            let identity = Identity {
                directory: dmq_raft::DirectoryId::from_u128(99),
                ..expected.old.clone()
            };
            let again = DataDir::format(disk, root(), &identity, &FormatOptions::default());
            let unfinished = matches!(again, Err(DataDirError::Unfinished { .. }));
            assert!(
                unfinished,
                "{what}: format succeeded despite an unfinished recovery"
            );
        }
    }
}

fn check_ended(disk: &SimDisk, expected: &ExpectedState, what: &str) {
    let (identity, view) = start(disk);
    assert_eq!(identity.incarnation.number, 2, "{what}");
    assert_eq!(view.image.state_hash(), expected.hash, "{what}");
    let begins = expected.last.index.0 + INDEX_GAP;
    assert_eq!(view.last.index.0, begins, "{what}");
    assert!(disk.list(Path::new(STAGING)).is_err(), "{what}");
    check_old_intact(disk, Path::new(KEPT), expected);
}

/// Cuts the power before each disk operation in turn, and again during the next run, with different
/// sets of unsynced changes surviving. The recovery must always be repeatable and lose nothing.
#[test]
fn recovery_can_be_rerun_after_a_crash_at_any_step() {
    let (_, disk) = survivor();
    let uninterrupted = disk.fork();
    let before = survey(&uninterrupted);
    let changes_before = uninterrupted.stats().changes;
    let recovered = recover(&uninterrupted).unwrap();
    let changes = uninterrupted.stats().changes - changes_before;
    let (_, view) = start(&uninterrupted);
    let expected = ExpectedState {
        old: before.identity,
        last: recovered.origin.last,
        hash: view.image.state_hash(),
    };
    assert!(changes > 30, "only {changes} changes");
    for cut in 0..=changes {
        let disk = disk.fork();
        disk.cut_power_after(cut);
        let ended = recover(&disk).is_ok();
        assert_eq!(ended, cut == changes, "cut {cut} of {changes}");
        for survivors in [None, Some(Survivors::None), Some(Survivors::All)]
            .into_iter()
            .chain((0..3).map(|seed| Some(Survivors::Seeded(cut * 3 + seed))))
        {
            let what = format!("cut {cut} of {changes}, {survivors:?}");
            let disk = disk.fork();
            end_process(&disk, survivors);
            check_killed(&disk, &expected, &what);
            run_again(&disk, cut, &what);
            recover(&disk).unwrap_or_else(|error| panic!("{what}: {error}"));
            check_ended(&disk, &expected, &what);
        }
    }
}

fn end_process(disk: &SimDisk, survivors: Option<Survivors>) {
    match survivors {
        Some(survivors) => disk.crash(survivors),
        None => disk.kill(),
    }
}

/// Runs the recovery again and interrupts that run too.
fn run_again(disk: &SimDisk, cut: u64, what: &str) {
    disk.cut_power_after(cut.wrapping_mul(0x9e37_79b9) % 60);
    if let Err(error) = recover(disk) {
        assert!(disk.is_without_power(), "{what}: {error}");
    }
    end_process(disk, Some(Survivors::Seeded(cut)));
}
