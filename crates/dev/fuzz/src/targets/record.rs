//! Fuzzes log records by placing arbitrary bytes in an otherwise valid frame.

use dmq_log::{Record, Visit, verify};
use dmq_raft::{Entry, EntryId, EntryKind, LogIndex, Term};

use super::directory::{
    self, BLOCK, FrameFields, command, formatted, hard_state, header_seed, segment,
};
use super::membership::of;
use crate::{Target, Verdict};

/// Exercises the record decoder and the rules for replaying records into a log.
pub(super) const TARGET: Target = Target {
    name: "record",
    run,
    seeds,
    memory_base: 1 << 20,
    memory_factor: 64,
};

/// Uses the input as the body of a new log's second frame. If the log opens, its records must
/// re-encode to the input, every entry must be readable, and reopening must recover the same state.
fn run(input: &[u8]) -> Verdict {
    if input.is_empty() {
        return Verdict::refused(&"an empty frame has no records");
    }
    let disk = formatted();
    let seed = header_seed(&disk);
    let path = segment();
    let bytes = disk.contents(&path).unwrap_or_default();
    let first_crc = bytes[BLOCK + 60..]
        .first_chunk()
        .map_or(0, |crc| u32::from_le_bytes(*crc));
    let fields = FrameFields {
        sequence: 1,
        number: 2,
        synced_to: 1,
        previous_crc: first_crc,
    };
    let (frame, _) = directory::frame(seed, fields, input);
    disk.damage(&path, |bytes| {
        bytes[2 * BLOCK..2 * BLOCK + frame.len()].copy_from_slice(&frame);
    });
    match directory::open(&disk) {
        Err(reason) => Verdict::refused(&reason),
        Ok((log, recovered)) => {
            check_entries(&log, &recovered);
            drop(log);
            let records = records_at(&disk, 2);
            let again: Vec<u8> = records.iter().flat_map(directory::record).collect();
            assert_eq!(again, input, "re-encoded records differ from the input");
            let second = directory::open(&disk).map(|(_, recovered)| recovered);
            let second =
                second.unwrap_or_else(|reason| panic!("failed to reopen the log: {reason}"));
            assert_eq!(
                (second.hard_state, second.start, &second.entries),
                (recovered.hard_state, recovered.start, &recovered.entries)
            );
            Verdict::accepted(&records)
        }
    }
}

fn check_entries(log: &dmq_log::Log<dmq_log::sim::SimDisk>, recovered: &dmq_log::RecoveredLog) {
    assert_eq!(log.last(), recovered.last());
    let (first, last) = (recovered.start.index.next(), recovered.last().index);
    if first <= last {
        let read = log.reader().read(first..=last, usize::MAX);
        let read = read.unwrap_or_else(|error| panic!("failed to read recovered entries: {error}"));
        assert_eq!(read.len(), recovered.entries.len());
        for (entry, meta) in read.iter().zip(&recovered.entries) {
            assert_eq!((entry.term, entry.kind), (meta.term, meta.kind));
        }
    }
}

fn records_at(disk: &dmq_log::sim::SimDisk, wanted: u64) -> Vec<Record> {
    let mut found = Vec::new();
    let mut visit = |visit: Visit<'_>| {
        if let Visit::Frame {
            number, records, ..
        } = visit
            && number == wanted
        {
            found.extend(records.into_iter().map(|(_, record)| record.clone()));
        }
    };
    let report = verify(disk, directory::root(), &mut visit);
    assert!(
        report.is_ok(),
        "log opened but failed verification: {report:?}"
    );
    found
}

fn seeds() -> Vec<Vec<u8>> {
    let noop = Record::Entry(Entry {
        index: LogIndex(1),
        term: Term(1),
        kind: EntryKind::Noop,
        payload: bytes::Bytes::default(),
    });
    let configuration = Record::Entry(Entry {
        index: LogIndex(2),
        term: Term(1),
        kind: EntryKind::Configuration,
        payload: of(&[1, 2, 3], &[4]).encode(),
    });
    let bodies = [
        vec![hard_state(1, Some(1))],
        vec![hard_state(1, None), noop.clone(), configuration.clone()],
        vec![
            hard_state(1, Some(1)),
            noop,
            configuration,
            command(3, 1, b"payload"),
            Record::Truncate(LogIndex(3)),
            hard_state(2, None),
            command(3, 2, b"another"),
        ],
    ];
    let encoded = |records: &Vec<Record>| records.iter().flat_map(directory::record).collect();
    bodies.iter().map(encoded).collect()
}

/// Builds a start point record.
pub(super) fn start_at(term: u64, index: u64) -> Record {
    Record::StartAt(EntryId::new(Term(term), LogIndex(index)))
}
