//! Replays a checkpoint and the segments after it.
//!
//! The whole log is replayed, because that is what KRaft's next leader would commit. A metadata
//! transaction takes effect only at its end.

use std::collections::BTreeSet;
use std::io::Read;

use super::batches::{Batch, Position, ReadError, Scan, read_batches};
use super::problems::{Fix, Problems};
use super::records::{Control, Record};
use super::state::State;

/// The state of a KRaft cluster after the files that have been read.
#[derive(Default)]
pub struct Replay {
    scan: Scan,
    pub(super) state: State,
    /// The records of the open transaction, with their offsets.
    pub(super) transaction: Option<Vec<(u64, Record)>>,
    /// Empty for a static quorum, whose log does not list them.
    voters: BTreeSet<u32>,
    /// The latest time in any batch.
    pub(super) timestamp: i64,
    /// The records that were skipped because they are unknown.
    pub(super) problems: Problems,
}

impl Replay {
    pub fn position(&self) -> Position {
        self.scan.position()
    }

    /// Returns the IDs of the voters, or none if the quorum is static.
    pub fn voters(&self) -> &BTreeSet<u32> {
        &self.voters
    }

    /// Reads the checkpoint that has `id` in its name. It must be the first file.
    pub fn read_checkpoint(&mut self, id: Position, input: impl Read) -> Result<(), ReadError> {
        let mut is_complete = false;
        let size = read_batches(input, 0, |batch| {
            if batch.epoch != id.epoch {
                let (expected, found) = (id.epoch, batch.epoch);
                return Err(format!("expected epoch {expected}, found {found}"));
            }
            self.timestamp = self.timestamp.max(batch.timestamp);
            batch.for_each(|offset, key, value| {
                let control = batch.is_control.then(|| Control::decode(key, value));
                let control = control.transpose()?;
                if is_complete || (offset == 0) != (control == Some(Control::Header)) {
                    return Err("it is not between the checkpoint's header and footer".to_owned());
                }
                is_complete = control == Some(Control::Footer);
                match control {
                    Some(control) => self.control(control),
                    // Formatting puts proposals here, which the first leader writes to the log.
                    None if id.end_offset == 0 => {}
                    None => self.record(offset, value)?,
                }
                Ok(())
            })
        })?;
        if !is_complete {
            let reason = "the checkpoint ends before its footer".to_owned();
            return Err(ReadError { byte: size, reason });
        }
        self.scan = Scan::after(id);
        Ok(())
    }

    /// Reads the next segment, which has the offset `base` in its name.
    pub fn read_segment(&mut self, base: u64, input: impl Read) -> Result<(), ReadError> {
        let mut scan = self.scan;
        scan.visit(base, input, |batch, first| self.batch(batch, first))?;
        self.scan = scan;
        Ok(())
    }

    fn batch(&mut self, batch: &Batch<'_>, first: u64) -> Result<(), String> {
        self.timestamp = self.timestamp.max(batch.timestamp);
        batch.for_each(|offset, key, value| {
            if offset < first {
                return Ok(());
            }
            if batch.is_control {
                self.control(Control::decode(key, value)?);
                return Ok(());
            }
            self.record(offset, value)
        })
    }

    fn control(&mut self, control: Control) {
        match control {
            Control::Voters(voters) => self.voters = voters,
            Control::Unknown(name) => self.skip(&name),
            Control::Header | Control::Footer | Control::Other => {}
        }
    }

    fn record(&mut self, offset: u64, value: &[u8]) -> Result<(), String> {
        match (Record::decode(value)?, self.transaction.take()) {
            (Record::Unknown(name), open) => {
                self.transaction = open;
                self.skip(&name);
            }
            (Record::Begin, None) => self.transaction = Some(Vec::new()),
            (Record::Abort, Some(_)) => {}
            (Record::End, Some(records)) => {
                for (offset, record) in records {
                    self.apply(record).map_err(|reason| {
                        format!("it commits an invalid record at offset {offset}: {reason}")
                    })?;
                }
            }
            (Record::Begin | Record::Abort | Record::End, _) => {
                self.unless_skipped(Err("the transaction markers are not paired"))?;
            }
            (record, Some(mut records)) => {
                records.push((offset, record));
                self.transaction = Some(records);
            }
            (record, None) => self.apply(record)?,
        }
        Ok(())
    }

    fn apply(&mut self, record: Record) -> Result<(), &'static str> {
        let result = self.state.apply(record);
        self.unless_skipped(result)
    }

    /// After a record was skipped, the import fails anyway, and those that depend on it are not
    /// damaged.
    fn unless_skipped(&self, result: Result<(), &'static str>) -> Result<(), &'static str> {
        if self.problems.is_empty() {
            result
        } else {
            Ok(())
        }
    }

    fn skip(&mut self, name: &str) {
        self.problems.add(Fix::Upgrade, &format!("unknown {name}"));
    }
}
