//! Corruption of a data directory beyond single bit flips: overwritten bytes, sectors and pages,
//! and truncated, missing, duplicated or swapped files. Recovery must either report the file and
//! offset or keep all acknowledged data. These tests also document what the log alone cannot
//! detect.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use dmq_log::sim::{SimDisk, Survivors};
use dmq_log::{Corruption, DataDir, DataDirError, OpenError, SnapshotMeta, SnapshotStore};
use dmq_raft::{EntryId, LogIndex, Term};

use crate::support::small::{SMALL, stopped};
use crate::support::*;

fn segments(disk: &SimDisk) -> Vec<PathBuf> {
    files(disk, "seg")
}

fn files(disk: &SimDisk, suffix: &str) -> Vec<PathBuf> {
    let is = |path: &PathBuf| path.extension().is_some_and(|end| end == suffix);
    disk.files().into_iter().filter(is).collect()
}

/// The result of opening a corrupted log.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Rejected(Corruption),
    /// The log matches the model.
    Intact,
    /// Acknowledged data is missing.
    Lost(String),
}

fn outcome(disk: &SimDisk, model: &Model) -> Outcome {
    match open(disk, root()) {
        Ok((log, recovered)) => model
            .difference(&log, &recovered)
            .map_or(Outcome::Intact, Outcome::Lost),
        Err(OpenFailed::Log(OpenError::Corrupt(corruption))) => {
            assert!(corruption.file.starts_with(log_dir()), "{corruption}");
            assert!(corruption.offset <= SMALL, "{corruption}");
            Outcome::Rejected(corruption)
        }
        Err(other) => panic!("{other:?}"),
    }
}

/// Applies `damage` to each segment at every multiple of `step`, and checks that no acknowledged
/// data is silently lost.
fn nothing_is_lost(what: &str, step: usize, damage: impl Fn(&mut [u8])) {
    let (disk, model) = stopped();
    let (mut rejected, mut intact) = (0, 0);
    for path in segments(&disk) {
        for at in (0..usize::try_from(SMALL).unwrap()).step_by(step) {
            let disk = disk.fork();
            disk.damage(&path, |bytes| damage(&mut bytes[at..]));
            match outcome(&disk, &model) {
                Outcome::Rejected(_) => rejected += 1,
                Outcome::Intact => intact += 1,
                Outcome::Lost(difference) => {
                    panic!("{what}: {} at {at}: {difference}", path.display())
                }
            }
        }
    }
    println!("{what}: {rejected} rejected, {intact} harmless");
    assert!(rejected > 0 && intact > 0, "{what}");
}

#[test]
fn inverted_byte_is_detected_or_harmless() {
    nothing_is_lost("flipped", stride(), |rest| rest[0] ^= 0xff);
}

#[test]
fn flipped_high_bit_is_detected_or_harmless() {
    nothing_is_lost("highest bit", stride(), |rest| rest[0] ^= 0x80);
}

#[test]
fn zeroed_byte_is_detected_or_harmless() {
    nothing_is_lost("zeroed byte", stride(), |rest| rest[0] = 0);
}

#[test]
fn stray_magic_byte_is_detected_or_harmless() {
    nothing_is_lost("set byte", stride(), |rest| rest[0] = b'D');
}

#[test]
fn overwritten_sector_or_page_is_detected_or_harmless() {
    for (len, value) in [(512, 0), (512, 0xff), (4096, 0), (4096, 0xff), (4096, 0x5a)] {
        let what = format!("{len} bytes of {value}");
        nothing_is_lost(&what, len, |rest| rest[..len].fill(value));
    }
}

/// The header that proves the corrupt frame was durable is more than 1 MiB after it, so recovery
/// must search the whole segment.
#[test]
fn corruption_in_a_very_large_frame_is_detected() {
    let disk = formatted(8 << 20);
    let mut model = Model::default();
    let (mut log, _) = open_sim(&disk);
    for persist in [commands(1, 3, 1, 900_000), commands(4, 4, 1, 10)] {
        log.append(std::slice::from_ref(&persist)).unwrap();
        model.append(&persist);
    }
    log.close().unwrap();
    drop(log);
    disk.kill();
    let path = segments(&disk).remove(0);
    let content = disk.contents(&path).unwrap();
    let body = content.windows(8).position(|bytes| bytes == b"entry 1 ");
    // Corrupt the first entry, then the header of its frame.
    for at in [body.unwrap(), body.unwrap() & !4095] {
        let disk = disk.fork();
        disk.damage(&path, |bytes| bytes[at] ^= 1);
        let outcome = outcome(&disk, &model);
        assert!(
            matches!(outcome, Outcome::Rejected(_)),
            "byte {at}: {outcome:?}"
        );
    }
}

#[test]
fn block_copied_within_a_segment_is_detected_or_harmless() {
    let (disk, model) = stopped();
    let paths = segments(&disk);
    for path in &paths {
        for from in (0..16 << 10).step_by(4096) {
            for to in (0..16 << 10).step_by(4096).filter(|to| *to != from) {
                let disk = disk.fork();
                disk.damage(path, |bytes| bytes.copy_within(from..from + 4096, to));
                let outcome = outcome(&disk, &model);
                assert!(
                    !matches!(outcome, Outcome::Lost(_)),
                    "{path:?}: block {from} copied over {to}: {outcome:?}"
                );
            }
        }
    }
}

#[test]
fn block_copied_between_segments_is_detected_or_harmless() {
    let (disk, model) = stopped();
    let paths = segments(&disk);
    for from in &paths {
        let source = disk.contents(from).unwrap();
        for to in paths.iter().filter(|to| *to != from) {
            for at in (0..16 << 10).step_by(4096) {
                let disk = disk.fork();
                disk.damage(to, |bytes| {
                    bytes[at..at + 4096].copy_from_slice(&source[at..at + 4096]);
                });
                let outcome = outcome(&disk, &model);
                assert!(
                    !matches!(outcome, Outcome::Lost(_)),
                    "{from:?} in {to:?} at {at}: {outcome:?}"
                );
            }
        }
    }
}

#[test]
fn swapped_duplicated_or_renamed_segments_are_rejected() {
    let (disk, model) = stopped();
    let paths = segments(&disk);
    for (one, other) in [(0, 1), (1, 2), (0, paths.len() - 1)] {
        let disk = disk.fork();
        let (first, second) = (&paths[one], &paths[other]);
        let (a, b) = (
            disk.contents(first).unwrap(),
            disk.contents(second).unwrap(),
        );
        disk.damage(first, |bytes| bytes.clone_from(&b));
        disk.damage(second, |bytes| bytes.clone_from(&a));
        assert!(
            matches!(outcome(&disk, &model), Outcome::Rejected(_)),
            "{one} and {other}"
        );
    }
    // Copy the newest segment under a later sequence number.
    let newest = paths.last().unwrap();
    for (sequence, first) in [
        (paths.len() + 1, 8),
        (paths.len() + 1, 1),
        (paths.len() + 2, 8),
    ] {
        let disk = disk.fork();
        let copy = disk.contents(newest).unwrap();
        put(
            &disk,
            &log_dir().join(format!("{sequence:020}-{first:020}.seg")),
            &copy,
        );
        let Outcome::Rejected(corruption) = outcome(&disk, &model) else {
            panic!("segment {sequence} with first index {first} was not rejected")
        };
        assert!(
            corruption
                .file
                .ends_with(format!("{sequence:020}-{first:020}.seg"))
        );
    }
}

fn put(disk: &SimDisk, path: &Path, bytes: &[u8]) {
    use dmq_log::{Access, Disk, DiskFile};
    let file = disk.open(path, Access::Create).unwrap();
    file.write_at(bytes, 0).unwrap();
    file.sync().unwrap();
    disk.sync_dir(&log_dir()).unwrap();
}

/// Whole files go missing through human or file system error rather than disk corruption. A gap in
/// the middle is detected. Losing the oldest segment looks like a purge, and losing the newest
/// looks like a switch that never happened. The log can then only report its start and end;
/// detection is left to the snapshot, the database and the peers.
#[test]
fn missing_segment_is_detected_unless_oldest_or_newest() {
    let (disk, model) = stopped();
    let paths = segments(&disk);
    assert!(paths.len() > 3);
    for (number, path) in paths.iter().enumerate() {
        let disk = disk.fork();
        assert!(disk.lose_file(path));
        let is_inner = 0 < number && number + 1 < paths.len();
        match outcome(&disk, &model) {
            Outcome::Rejected(corruption) => {
                assert!(is_inner, "{corruption}");
                assert_eq!(
                    &corruption.file,
                    &paths[number + 1],
                    "expected the segment after the gap"
                );
            }
            // The segment held only its first frame, which the next segment repeats.
            Outcome::Intact => assert!(!is_inner),
            Outcome::Lost(difference) => {
                assert!(!is_inner, "silent data loss: {difference}");
                let expected_prefix = if number == 0 { "begins at" } else { "ends at" };
                assert!(
                    difference.starts_with(expected_prefix) || difference.contains("HardState"),
                    "{difference}"
                );
            }
        }
    }
}

/// The contents of a spare are never read, and a spare of the wrong size is not used.
#[test]
fn contents_of_spare_segments_do_not_affect_the_log() {
    let (disk, model) = stopped();
    let older = disk.contents(&segments(&disk)[0]).unwrap();
    let newest = disk.contents(segments(&disk).last().unwrap()).unwrap();
    let noise: Vec<u8> = (0..SMALL)
        .map(|at| (at * at % 251).to_le_bytes()[0])
        .collect();
    for content in [older.clone(), newest, noise, older[..5000].to_vec(), vec![]] {
        let disk = disk.fork();
        put(
            &disk,
            &log_dir().join(format!("{:020}.spare", 77)),
            &content,
        );
        assert_eq!(outcome(&disk, &model), Outcome::Intact);
        let mut model = model.clone();
        let (mut log, _) = open_sim(&disk);
        for index in 8..=12 {
            let write = commands(index, index, 2, 3000);
            log.append(std::slice::from_ref(&write)).unwrap();
            model.append(&write);
        }
        drop(log);
        disk.crash(Survivors::None);
        assert_eq!(outcome(&disk, &model), Outcome::Intact);
    }
}

/// Corrupts every byte of both files, and truncates them at every length.
#[test]
fn corrupt_identity_file_or_pin_file_is_rejected() {
    let disk = formatted(SMALL);
    DataDir::open(&disk, root()).unwrap().pin([7; 32]).unwrap();
    disk.kill();
    for name in ["identity", "pin"] {
        let path = root().join(name);
        let good = disk.contents(&path).unwrap();
        let mut bad: Vec<Vec<u8>> = (0..good.len()).map(|len| good[..len].to_vec()).collect();
        for at in 0..good.len() {
            for mask in [0x01, 0x80, 0xff, good[at]] {
                let mut bytes = good.clone();
                bytes[at] ^= mask;
                bad.push(bytes);
            }
        }
        bad.push([good.as_slice(), &[0]].concat());
        bad.push(vec![0; good.len()]);
        for bytes in bad.into_iter().filter(|bytes| *bytes != good) {
            let disk = disk.fork();
            disk.damage(&path, |content| content.clone_from(&bytes));
            let opened = DataDir::open(&disk, root()).and_then(|dir| dir.pinned());
            assert_eq!(
                opened,
                Err(DataDirError::Damaged { path: path.clone() }),
                "{bytes:?}"
            );
        }
    }
}

/// Corrupts every byte of a snapshot, and truncates it at every length. The file must be reported
/// as damaged, and the older snapshot loaded instead.
#[test]
fn corrupt_snapshot_is_never_loaded() {
    let disk = formatted(SMALL);
    let dir = DataDir::open(&disk, root()).unwrap();
    let store = SnapshotStore::open(&dir).unwrap();
    for index in [3, 9] {
        let mut writer = store.create(meta(index)).unwrap();
        writer.write(&payload(index, 2, 3000)).unwrap();
        writer
            .finish(BTreeMap::from([("rows".to_owned(), index)]))
            .unwrap();
    }
    drop((store, dir));
    disk.kill();
    let path = files(&disk, "snap").pop().unwrap();
    let good = disk.contents(&path).unwrap();
    let mut damages: Vec<Vec<u8>> = (0..good.len()).map(|len| good[..len].to_vec()).collect();
    for at in 0..good.len() {
        for mask in [0x01, 0x80, 0xff, good[at]] {
            let mut bytes = good.clone();
            bytes[at] ^= mask;
            damages.push(bytes);
        }
    }
    damages.push([good.as_slice(), &[0]].concat());
    damages.push([good.as_slice(), good.as_slice()].concat());
    for bytes in damages.into_iter().filter(|bytes| *bytes != good) {
        let disk = disk.fork();
        disk.damage(&path, |content| content.clone_from(&bytes));
        let dir = DataDir::open(&disk, root()).unwrap();
        let newest = SnapshotStore::open(&dir).unwrap().newest().unwrap();
        let files: Vec<_> = newest.damaged.iter().map(|damage| &damage.file).collect();
        assert_eq!(files, [&path], "{} bytes", bytes.len());
        assert_eq!(newest.reader.unwrap().info().meta.last, meta(3).last);
    }
}

fn meta(index: u64) -> SnapshotMeta {
    let identity = identity();
    SnapshotMeta {
        last: EntryId::new(Term(2), LogIndex(index)),
        configuration: (LogIndex(1), voters(&[1, 2, 3])),
        cluster_id: identity.cluster_id,
        incarnation: identity.incarnation,
        feature_level: 1,
        state_hash: u128::from(index),
    }
}
