//! Corrupts a log at rest by flipping every byte, truncating at every length and zeroing every
//! block. Recovery must either report the file and offset or keep all acknowledged data.

use std::path::PathBuf;

use dmq_log::sim::SimDisk;
use dmq_log::{Corruption, OpenError};
use dmq_raft::{LogIndex, Persist};

use crate::support::small::{running, stopped};
use crate::support::*;

fn segments(disk: &SimDisk) -> Vec<PathBuf> {
    let is_segment = |path: &PathBuf| path.extension().is_some_and(|suffix| suffix == "seg");
    disk.files().into_iter().filter(is_segment).collect()
}

/// The result of opening a corrupted log.
#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Rejected(Corruption),
    /// The log matches the model.
    Intact,
    /// The log opened but differs from the model. Holds its last index.
    Other(u64),
}

fn outcome(disk: &SimDisk, model: &Model) -> Outcome {
    match open(disk, root()) {
        Ok((log, recovered)) => match model.difference(&log, &recovered) {
            None => Outcome::Intact,
            Some(_) => Outcome::Other(log.last().index.0),
        },
        Err(OpenFailed::Log(OpenError::Corrupt(corruption))) => Outcome::Rejected(corruption),
        Err(other) => panic!("{other:?}"),
    }
}

/// Applies `change` at each location in `damages`, using a fresh copy of the disk each time.
fn sweep(
    disk: &SimDisk,
    model: &Model,
    damages: impl Iterator<Item = (PathBuf, usize)>,
    change: impl Fn(&mut Vec<u8>, usize),
    mut check: impl FnMut(&PathBuf, usize, Outcome),
) {
    for (path, at) in damages {
        let disk = disk.fork();
        disk.damage(&path, |bytes| change(bytes, at));
        let outcome = outcome(&disk, model);
        if let Outcome::Rejected(corruption) = &outcome {
            assert!(corruption.file.starts_with(log_dir()), "{corruption}");
        }
        check(&path, at, outcome);
    }
}

fn every_byte(disk: &SimDisk) -> impl Iterator<Item = (PathBuf, usize)> {
    segments(disk)
        .into_iter()
        .flat_map(|path| (0..16 << 10).map(move |at| (path.clone(), at)))
}

fn flip(bytes: &mut [u8], at: usize) {
    bytes[at] ^= 1 << (at % 8);
}

#[test]
fn bit_flip_never_loses_data_after_clean_shutdown() {
    let (disk, model) = stopped();
    let (mut rejected, mut intact) = (0, 0);
    sweep(
        &disk,
        &model,
        every_byte(&disk).step_by(stride()),
        |bytes, at| flip(bytes, at),
        |path, at, outcome| match outcome {
            Outcome::Rejected(_) => rejected += 1,
            Outcome::Intact => intact += 1,
            Outcome::Other(_) => panic!("{path:?} at {at}: silent data loss"),
        },
    );
    assert!(
        rejected > 3 * 4096 / stride() && intact > 0,
        "{rejected} rejected, {intact} harmless"
    );
}

#[test]
fn bit_flip_in_any_acknowledged_record_is_detected() {
    let (disk, model) = stopped();
    let frames = acknowledged_bytes(&disk);
    assert!(frames.len() > 3000, "{}", frames.len());
    sweep(
        &disk,
        &model,
        frames.into_iter(),
        |bytes, at| flip(bytes, at),
        |path, at, outcome| {
            assert!(
                matches!(outcome, Outcome::Rejected(_)),
                "{path:?} at {at}: {outcome:?}"
            );
        },
    );
}

/// Returns the location of every header and record byte in non-empty frames, excluding padding.
fn acknowledged_bytes(disk: &SimDisk) -> Vec<(PathBuf, usize)> {
    let mut bytes = Vec::new();
    let mut visit = |visit: dmq_log::Visit<'_>| {
        if let dmq_log::Visit::Frame {
            file,
            offset,
            records,
            ..
        } = visit
        {
            let Some((last, record)) = records.last() else {
                return;
            };
            let payload = match record {
                dmq_log::Record::Entry(entry) => entry.payload.len(),
                dmq_log::Record::Configuration(_, configuration) => configuration.encode().len(),
                dmq_log::Record::HardState(_) => 20,
                _ => 0,
            };
            let end = usize::try_from(*last).unwrap() + 24 + payload;
            let start = usize::try_from(offset).unwrap();
            // Include the header's reserved zero bytes, which the checksum also covers.
            bytes.extend((start..end).map(|at| (file.to_path_buf(), at)));
        }
    };
    dmq_log::verify(disk, root(), &mut visit).unwrap();
    bytes
}

#[test]
fn segment_with_wrong_length_is_rejected() {
    let (disk, model) = stopped();
    sweep(
        &disk,
        &model,
        every_byte(&disk).step_by(stride()),
        Vec::truncate,
        |path, at, outcome| {
            let Outcome::Rejected(corruption) = outcome else {
                panic!("{path:?} truncated at {at}: {outcome:?}")
            };
            assert_eq!(&corruption.file, path);
        },
    );
    let path = segments(&disk).pop().unwrap();
    disk.damage(&path, |bytes| bytes.push(0));
    assert!(matches!(outcome(&disk, &model), Outcome::Rejected(_)));
}

#[test]
fn zeroed_sector_is_detected_or_harmless() {
    let (disk, model) = stopped();
    let sectors = every_byte(&disk).filter(|(_, at)| at % 512 == 0);
    let zero = |bytes: &mut Vec<u8>, at: usize| bytes[at..at + 512].fill(0);
    sweep(&disk, &model, sectors, zero, |path, at, outcome| {
        assert!(
            !matches!(outcome, Outcome::Other(_)),
            "{path:?} at {at}: silent data loss"
        );
    });
}

#[test]
fn zeroed_tail_is_detected_or_harmless() {
    let (disk, model) = stopped();
    let sectors = every_byte(&disk).filter(|(_, at)| at % 512 == 0);
    let last = segments(&disk).pop().unwrap();
    let tail = last_frame(&disk);
    let zero = |bytes: &mut Vec<u8>, at: usize| bytes[at..].fill(0);
    sweep(&disk, &model, sectors, zero, |path, at, outcome| {
        // Losing both the last frame and the empty frame after it is a double fault, and looks as
        // if neither had been written.
        let both = *path == last && at < tail + 4096;
        assert!(
            both || !matches!(outcome, Outcome::Other(_)),
            "{path:?} at {at}: silent data loss"
        );
    });
}

/// Returns the offset of the last non-empty frame in the newest segment.
fn last_frame(disk: &SimDisk) -> usize {
    let mut last = 0;
    let mut visit = |visit: dmq_log::Visit<'_>| {
        if let dmq_log::Visit::Frame {
            offset, records, ..
        } = visit
            && !records.is_empty()
        {
            last = offset;
        }
    };
    dmq_log::verify(disk, root(), &mut visit).unwrap();
    usize::try_from(last).unwrap()
}

/// Until another frame follows it, nothing proves that the last acknowledged frame was durable, so
/// corrupting it looks like a torn write. The empty frame closes this window.
#[test]
fn corrupt_last_frame_is_detected_only_once_another_frame_follows() {
    let (disk, model) = running();
    let newest = segments(&disk).pop().unwrap();
    let at = last_frame(&disk) + 64 + 30;
    let mut before = model.clone();
    before.entries.truncate(5);
    let rotten = disk.fork();
    rotten.damage(&newest, |bytes| flip(bytes, at));
    assert_eq!(
        outcome(&rotten, &before),
        Outcome::Intact,
        "entries 6 and 7 should be discarded as a torn write"
    );

    let (mut log, _) = open_sim(&disk);
    log.append(&[commands(8, 9, 2, 50)]).unwrap();
    let at = last_frame(&disk) + 64 + 30;
    let newest = segments(&disk).pop().unwrap();
    log.idle().unwrap();
    drop(log);
    disk.damage(&newest, |bytes| flip(bytes, at));
    let Outcome::Rejected(corruption) = outcome(&disk, &model) else {
        panic!("the corruption was not detected")
    };
    assert_eq!(corruption.file, newest);
    assert_eq!(
        corruption.offset,
        last_frame_block(at),
        "the error should report the frame's offset"
    );
}

fn last_frame_block(at: usize) -> u64 {
    (at as u64) / 4096 * 4096
}

#[test]
fn bit_flip_after_kill_loses_at_most_the_last_frame() {
    let (disk, model) = running();
    let newest = segments(&disk).pop().unwrap();
    let last = last_frame(&disk);
    sweep(
        &disk,
        &model,
        every_byte(&disk).step_by(stride()),
        |bytes, at| flip(bytes, at),
        |path, at, outcome| {
            let in_window = *path == newest && at >= last;
            match outcome {
                Outcome::Other(index) => {
                    assert!(in_window && index == 5, "{path:?} at {at}: {index}");
                }
                Outcome::Rejected(_) | Outcome::Intact => {}
            }
        },
    );
}

#[test]
fn missing_segment_is_detected() {
    let (disk, model) = stopped();
    let all = segments(&disk);
    let middle = disk.fork();
    middle.lose_file(&all[1]);
    let Outcome::Rejected(corruption) = outcome(&middle, &model) else {
        panic!("the missing segment was not detected")
    };
    assert_eq!(
        corruption.file, all[2],
        "expected the segment after the gap"
    );
    for path in &all {
        disk.lose_file(path);
    }
    assert!(
        matches!(outcome(&disk, &model), Outcome::Rejected(_)),
        "a log without segments should be rejected"
    );
}

#[test]
fn segment_from_another_directory_is_rejected() {
    let (disk, model) = stopped();
    let other = SimDisk::new(99);
    let options = format_options(16 << 10);
    dmq_log::DataDir::format(&other, root(), &identity(), &options).unwrap();
    let foreign = other.contents(&segments(&other)[0]).unwrap();
    disk.damage(&segments(&disk)[0], |bytes| bytes.clone_from(&foreign));
    assert!(
        matches!(outcome(&disk, &model), Outcome::Rejected(_)),
        "the segment's checksums use a different seed"
    );
}

#[test]
fn forged_frame_in_payload_is_ignored() {
    let disk = formatted(64 << 10);
    let (mut log, _) = open_sim(&disk);
    let bytes = disk.contents(&segments(&disk)[0]).unwrap();
    log.append(&[commands(1, 1, 1, 10)]).unwrap();
    // Simulate a client that knows the format but not the seed. Its payload has an unseeded frame
    // header at each block boundary, claiming that everything is durable.
    let mut forged = bytes[4096..8192].to_vec();
    forged[16..32].fill(0x7f);
    let checksum = crc32c::crc32c(&forged[..60]).to_le_bytes();
    forged[60..64].copy_from_slice(&checksum);
    let mut entry = command(2, 1, 0);
    entry.payload = [vec![0; 4096 - 64 - 24], forged.clone(), forged]
        .concat()
        .into();
    let torn = Persist {
        entries: vec![entry],
        ..nothing()
    };
    disk.cut_power_after(1);
    log.append(&[torn]).unwrap_err();
    drop(log);
    disk.crash(dmq_log::sim::Survivors::Prefix {
        changes: 0,
        torn_bytes: 8192 + 70,
    });
    let (log, _) = open_sim(&disk);
    assert_eq!(
        log.last().index,
        LogIndex(1),
        "the torn write should be discarded, not reported as corruption"
    );
}

/// The disk returns an intact frame from a different history at the right offset. Its number and
/// checksums are valid, but it does not link to the previous frame.
#[test]
fn frame_that_does_not_link_to_its_predecessor_is_rejected() {
    let disk = formatted(64 << 10);
    open_sim(&disk);
    disk.kill();
    let write = |disk: &SimDisk, len: usize| {
        let (mut log, _) = open_sim(disk);
        log.append(&[commands(1, 1, 1, len)]).unwrap();
        log.append(&[commands(2, 2, 1, 10)]).unwrap();
        log.close().unwrap();
    };
    let other = disk.fork();
    write(&disk, 10);
    write(&other, 11);
    let path = segments(&disk)[0].clone();
    let second = last_frame(&disk);
    assert_eq!(second, last_frame(&other));
    let foreign_frame = other.contents(&path).unwrap()[second..second + 4096].to_vec();
    disk.kill();
    disk.damage(&path, |bytes| {
        bytes[second..second + 4096].copy_from_slice(&foreign_frame);
    });
    let Outcome::Rejected(corruption) = outcome(&disk, &Model::default()) else {
        panic!("the foreign frame was not detected")
    };
    assert_eq!((corruption.file, corruption.offset), (path, second as u64));
}
