//! `log verify`, `log dump` and `snapshot dump`: read-only inspection of a data directory.

use std::path::Path;

use dmq_log::{
    FileDisk, Record, SnapshotReader, VerifyError, VerifyReport, Visit, snapshot_files, verify,
};
use dmq_metadata::Envelope;
use dmq_raft::{Configuration, Entry, EntryKind};
use dmq_runtime::exit::{Exit, Failure};

use super::print;
use crate::cli::progress;

/// Verifies every frame of a log and prints a summary.
pub fn verify_log(root: &Path) -> Result<(), Failure> {
    let line = progress::bytes("verifying the log", 0);
    let mut segment = 0..0;
    let report = verify(&FileDisk, root, &mut |visit| match visit {
        Visit::Segment { file, .. } => {
            if segment.end == 0 {
                line.set_length(size_of_segments(file));
            }
            segment = segment.end..segment.end + size(file);
        }
        Visit::Frame { offset, .. } => line.set_position(segment.start + offset),
    });
    drop(line);
    summary(&report.map_err(damaged)?)
}

/// Returns the total size of the segments in the directory that contains `first`.
fn size_of_segments(first: &Path) -> u64 {
    let entries = first
        .with_file_name("")
        .read_dir()
        .into_iter()
        .flatten()
        .flatten();
    let segments = entries
        .map(|entry| entry.path())
        .filter(|file| file.extension() == first.extension());
    segments.map(|file| size(&file)).sum()
}

fn size(file: &Path) -> u64 {
    file.metadata().map_or(0, |found| found.len())
}

/// Prints every record of a log, followed by the same summary as `log verify`.
pub fn dump_log(root: &Path) -> Result<(), Failure> {
    let mut printed = Ok(());
    let report = verify(&FileDisk, root, &mut |visit| {
        if printed.is_ok() {
            printed = dump_visit(&visit);
        }
    });
    printed?;
    summary(&report.map_err(damaged)?)
}

fn damaged(error: VerifyError) -> Failure {
    Failure::new(Exit::DataDirectory, error)
}

fn summary(report: &VerifyReport) -> Result<(), Failure> {
    print(&report.identity)?;
    print(format_args!(
        "{} segments, {} frames, term {}, vote {}",
        report.segments,
        report.frames,
        report.hard_state.term,
        report
            .hard_state
            .vote
            .map_or_else(|| "none".to_owned(), |vote| vote.to_string()),
    ))?;
    print(format_args!(
        "entries after {} up to {}",
        report.start, report.last
    ))?;
    print(format_args!(
        "configuration at index {}: {}",
        report.configuration.0,
        members(&report.configuration.1)
    ))?;
    if let Some((file, offset)) = &report.torn {
        let file = file.display();
        print(format_args!(
            "torn write (never acknowledged) in {file} at offset {offset}"
        ))?;
    }
    if report.last_frame_unprotected {
        print(
            "the last frame cannot be checked against a later one, because the node did not shut \
             down cleanly",
        )?;
    }
    if report.locked {
        print("the directory is in use, so the end of the log may have changed since it was read")?;
    }
    print("no damage found")
}

fn dump_visit(visit: &Visit<'_>) -> Result<(), Failure> {
    match visit {
        Visit::Segment {
            file,
            sequence,
            first_index,
        } => print(format_args!(
            "segment {sequence} from index {first_index}: {}",
            file.display()
        )),
        Visit::Frame {
            offset,
            number,
            synced_to,
            records,
            ..
        } => {
            print(format_args!(
                "frame {number} at {offset}, synced to {synced_to}"
            ))?;
            records
                .iter()
                .try_for_each(|(_, record)| print(format_args!("  {}", show(record))))
        }
    }
}

fn show(record: &Record) -> String {
    match record {
        Record::Entry(entry) => show_entry(entry),
        Record::HardState(state) => {
            let vote = state
                .vote
                .map_or_else(|| "none".to_owned(), |vote| vote.to_string());
            format!("hard state: term {}, vote {vote}", state.term)
        }
        Record::Truncate(index) => format!("truncate from {index}"),
        Record::StartAt(id) => format!("log starts after {id}"),
        Record::Configuration(index, configuration) => {
            format!("configuration at index {index}: {}", members(configuration))
        }
    }
}

fn show_entry(entry: &Entry) -> String {
    let content = match entry.kind {
        EntryKind::Noop => "no-op".to_owned(),
        EntryKind::Configuration => Configuration::decode(&entry.payload).map_or_else(
            |_| "unreadable configuration".to_owned(),
            |found| members(&found),
        ),
        EntryKind::Command => Envelope::decode(&entry.payload).map_or_else(
            |error| format!("command of {} bytes: {error}", entry.payload.len()),
            |envelope| {
                let (by, time) = (&envelope.principal, envelope.log_time);
                format!("{:?} by {by} at log time {time} ms", envelope.command)
            },
        ),
    };
    format!("{} {content}", entry.id())
}

/// Formats the voters and learners of a configuration for display.
pub(super) fn members(configuration: &Configuration) -> String {
    let names = |members: &std::collections::BTreeSet<dmq_raft::MemberId>| {
        members
            .iter()
            .map(ToString::to_string)
            .collect::<Vec<_>>()
            .join(", ")
    };
    let (voters, learners) = (names(&configuration.voters), names(&configuration.learners));
    let outgoing = match names(&configuration.outgoing) {
        none if none.is_empty() => String::new(),
        outgoing => format!(" replacing [{outgoing}]"),
    };
    format!("voters [{voters}]{outgoing}, learners [{learners}]")
}

/// Prints a snapshot file, or the latest snapshot if `path` is a data directory.
pub fn dump_snapshot(path: &Path) -> Result<(), Failure> {
    let data_dir_error = |error: &dyn std::fmt::Display| Failure::new(Exit::DataDirectory, error);
    let disk = FileDisk;
    let file = if path.is_dir() {
        let files = snapshot_files(&disk, path).map_err(|error| data_dir_error(&error))?;
        let none = || data_dir_error(&format_args!("no snapshot found in {}", path.display()));
        files.into_iter().next().ok_or_else(none)?
    } else {
        path.to_owned()
    };
    let reader = SnapshotReader::open(&disk, &file).map_err(|error| data_dir_error(&error))?;
    let info = reader.info();
    print(file.display())?;
    print(format_args!(
        "cluster {}, incarnation {}, last {}, feature level {}, state hash {:032x}",
        info.meta.cluster_id,
        info.meta.incarnation,
        info.meta.last,
        info.meta.feature_level,
        info.meta.state_hash,
    ))?;
    let (index, configuration) = &info.meta.configuration;
    print(format_args!(
        "configuration at index {index}: {}",
        members(configuration)
    ))?;
    let mut content = dmq_metadata::snapshot::Reader::new();
    for chunk in reader.chunks().map_err(|error| data_dir_error(&error))? {
        content
            .push(&chunk.map_err(|error| data_dir_error(&error))?)
            .map_err(|error| data_dir_error(&error))?;
    }
    dump_image(&content.finish().map_err(|error| data_dir_error(&error))?)
}

fn dump_image(image: &dmq_metadata::Image) -> Result<(), Failure> {
    image
        .brokers()
        .try_for_each(|broker| print(format_args!("{broker:?}")))?;
    image
        .topics()
        .try_for_each(|topic| print(format_args!("{topic:?}")))?;
    image
        .partitions()
        .try_for_each(|partition| print(format_args!("{partition:?}")))?;
    image
        .properties()
        .try_for_each(|property| print(format_args!("{property:?}")))?;
    image
        .groups()
        .try_for_each(|group| print(format_args!("{group:?}")))?;
    image
        .dedup_entries()
        .try_for_each(|entry| print(format_args!("{entry:?}")))
}
