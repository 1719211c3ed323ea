//! Replays a checkpoint and the segments after it.
//!
//! The whole log is replayed, because that is what KRaft's next leader would commit. A metadata
//! transaction takes effect only at its end.

use std::collections::BTreeSet;
use std::io::Read;

use dmq_metadata::{Image, Term};

use super::batches::{Batch, Position, ReadError, Scan, read_batches};
use super::problems::{Fix, Problems};
use super::records::{Control, Record, Voters};
use super::rows::Endpoint;
use super::state::{BROKER, State, TOPIC};
use crate::snapshot::Snapshot;

/// The state of a KRaft cluster after the files that have been read.
#[derive(Default)]
pub struct Replay {
    scan: Scan,
    pub(super) state: State,
    /// The records of the open transaction, with their offsets.
    pub(super) transaction: Option<Vec<(u64, Record)>>,
    /// Empty for a static quorum, whose log does not list them.
    voters: Voters,
    pub(super) static_configs: Vec<(String, String)>,
    /// An end offset from which on the topic configs have not changed.
    topic_configs_since: u64,
    /// The end offset of the checkpoint, or 0 if there is none.
    pub(super) log_start: u64,
    /// The resources and names of the configs that the log has deleted since.
    pub(super) deleted_configs: BTreeSet<((i8, String), String)>,
    /// The latest time in any batch.
    pub(super) timestamp: i64,
    /// The records that were skipped because they are unknown.
    pub(super) problems: Problems,
}

/// The facts in the log that decide what a controller's properties mean.
#[derive(Clone, Debug, Default)]
pub struct Overview {
    /// Empty for a static quorum.
    pub voters: Voters,
    /// The listeners that the controllers have registered.
    pub endpoints: Vec<Endpoint>,
    pub brokers: BTreeSet<u32>,
    pub has_acls: bool,
    /// The names of the cluster-wide dynamic configs.
    pub defaults: BTreeSet<String>,
}

impl Replay {
    /// Replays the snapshot that a broker would get of an image that serves Kafka.
    pub fn of_image(image: &Image, term: Term) -> Result<Self, ReadError> {
        let snapshot = Snapshot::encode(image, term);
        let id = Position {
            epoch: snapshot.id().epoch.cast_unsigned(),
            end_offset: snapshot.id().end_offset,
        };
        let mut replay = Self::default();
        replay.read_checkpoint(id, &snapshot.bytes[..])?;
        Ok(replay)
    }

    /// Returns the lowest end offset at which a copy of the same log has the same topic configs, or
    /// `None` if there are none.
    pub fn topic_configs_since(&self) -> Option<u64> {
        let mut resources = self.state.configs.keys();
        (resources.any(|resource| resource.0 == TOPIC)).then_some(self.topic_configs_since)
    }

    pub fn position(&self) -> Position {
        self.scan.position()
    }

    /// Returns the IDs of the voters, or none if the quorum is static.
    pub fn voters(&self) -> BTreeSet<u32> {
        self.voters.keys().copied().collect()
    }

    pub fn overview(&self) -> Overview {
        let defaults = self.state.configs.get(&(BROKER, String::new()));
        let defaults = defaults.into_iter().flatten();
        Overview {
            voters: self.voters.clone(),
            endpoints: self.state.controllers.values().flatten().cloned().collect(),
            brokers: self.state.brokers.keys().map(|id| id.0).collect(),
            has_acls: !self.state.acls.is_empty(),
            defaults: defaults.map(|(name, _)| name.clone()).collect(),
        }
    }

    /// Takes cluster-wide configs from a controller's file. They replace those in the log.
    pub fn set_static_configs(&mut self, configs: Vec<(String, String)>) {
        self.static_configs = configs;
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
        self.log_start = id.end_offset;
        self.topic_configs_since = id.end_offset;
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
        if batch.end_offset() <= first {
            return Ok(());
        }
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
                if records.iter().any(|(_, it)| changes_topic_configs(it)) {
                    self.topic_configs_since = offset + 1;
                }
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
            (record, None) => {
                if changes_topic_configs(&record) {
                    self.topic_configs_since = offset + 1;
                }
                self.apply(record)?;
            }
        }
        Ok(())
    }

    fn apply(&mut self, record: Record) -> Result<(), &'static str> {
        if let Record::Config(resource, name, None) = &record {
            self.deleted_configs
                .insert((resource.clone(), name.clone()));
        }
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

fn changes_topic_configs(record: &Record) -> bool {
    matches!(
        record,
        Record::Config((TOPIC, _), ..) | Record::Topic(_, None)
    )
}
