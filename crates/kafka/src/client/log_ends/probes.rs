//! The requests of the [`GapSearch`]es on one broker.

use std::collections::BTreeMap;

use dmq_metadata::longest_log::{LogEnd, Question};
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::{BrokerId, FetchRequest, ListOffsetsRequest};

use super::gaps::{Batch, GapSearch};
use super::wire::{self, ByTopic, Fetched};
use crate::client::{ClientError, error_code};
use crate::length_check::Reader;

/// A replica that moves to another log directory fetches as this. Unlike a consumer, it may read
/// beyond the high watermark, and unlike a follower, it may read from a broker that does not lead.
const FUTURE_REPLICA: BrokerId = BrokerId(-3);
/// Leaves out the records that only tiered storage has.
const EARLIEST_LOCAL: i64 = -4;
/// A response exceeds this only if its first batch does.
const FETCH_BYTES: usize = 1 << 20;
/// What a partition may return, until the size of its batches is known.
const FIRST_PROBE_BYTES: usize = 16 << 10;
const PROBE_BYTES_MIN: usize = 1 << 10;
const GROWTH_FACTOR: usize = 4;

/// A log whose end is known, but not whether it has a gap.
#[derive(Debug)]
pub(super) struct Unchecked {
    pub(super) question: Question,
    pub(super) leader_epoch: i32,
    pub(super) end: LogEnd,
    pub(super) is_compacted: bool,
}

#[derive(Debug)]
struct Probe {
    topic: String,
    log: Unchecked,
    search: GapSearch,
    /// A broker returns nothing for a larger batch, unless it is the first of the response.
    bytes: usize,
}

#[derive(Debug, Default)]
pub(super) struct Probes {
    /// The logs whose start has yet to be asked for.
    unstarted: ByTopic<Unchecked>,
    /// The first logs finish before later ones start, on every broker alike. A comparison that runs
    /// out of time has then finished some partitions, rather than a part of each.
    queue: BTreeMap<Question, Probe>,
    /// How often a fetch has exceeded a whole quota.
    shrinks: u32,
}

impl Probes {
    pub(super) fn add(&mut self, topic: &str, log: Unchecked) {
        wire::insert(&mut self.unstarted, topic, log.question, log);
    }

    pub(super) fn list_starts(&self) -> Option<ListOffsetsRequest> {
        let epoch = |log: &Unchecked| log.leader_epoch;
        (!self.unstarted.is_empty())
            .then(|| wire::list_offsets(&self.unstarted, EARLIEST_LOCAL, epoch))
    }

    pub(super) fn fetch(&self) -> Option<FetchRequest> {
        let mut asked = ByTopic::new();
        for probe in self.queue.values().take(self.next_count()) {
            wire::insert(&mut asked, &probe.topic, probe.log.question, probe);
        }
        let partition = |probe: &&Probe| {
            let offset = probe.search.offset().unwrap_or_default();
            FetchPartition::default()
                .with_current_leader_epoch(probe.log.leader_epoch)
                .with_fetch_offset(offset.cast_signed())
                .with_partition_max_bytes(i32::try_from(probe.bytes).unwrap_or(i32::MAX))
        };
        let bytes = i32::try_from(FETCH_BYTES).unwrap_or(i32::MAX);
        let request = wire::fetch(&asked, partition).with_replica_id(FUTURE_REPLICA);
        (!asked.is_empty()).then(|| request.with_max_bytes(bytes))
    }

    pub(super) fn expects_fetch(&self) -> bool {
        self.unstarted.is_empty()
    }

    pub(super) fn shrink(&mut self) {
        self.shrinks = self.shrinks.saturating_add(1);
    }

    /// Reads a response from its list of topics, and returns the logs whose search is complete. A
    /// log with an error is dropped, so that the next inquiry starts it over.
    pub(super) fn receive(
        &mut self,
        topics: usize,
        reader: &mut Reader<'_>,
    ) -> Result<Vec<(Question, LogEnd)>, ClientError> {
        let probes = if self.expects_fetch() {
            self.read_batches(topics, reader)?
        } else {
            self.read_starts(topics, reader)?
        };
        let mut ends = Vec::new();
        for probe in probes {
            if probe.search.offset().is_some() {
                self.queue.insert(probe.log.question, probe);
            } else {
                let gap = probe.search.found;
                ends.push((
                    probe.log.question,
                    LogEnd {
                        gap,
                        ..probe.log.end
                    },
                ));
            }
        }
        Ok(ends)
    }

    /// Returns how many probes fit into the next fetch.
    fn next_count(&self) -> usize {
        let limit = FETCH_BYTES / GROWTH_FACTOR.saturating_pow(self.shrinks);
        let mut total = 0;
        let fitting = self.queue.values().take_while(|probe| {
            total += probe.bytes;
            total <= limit
        });
        fitting.count().max(1).min(self.queue.len())
    }

    fn read_starts(
        &mut self,
        topics: usize,
        reader: &mut Reader<'_>,
    ) -> Result<Vec<Probe>, ClientError> {
        let mut probes = Vec::new();
        let mut asked = std::mem::take(&mut self.unstarted);
        wire::read_partitions(topics, reader, &mut asked, |topic, log, reader| {
            let error = error_code(reader)?;
            if let (None, Some(start)) = (error, wire::read_offset(reader)?) {
                probes.push(Probe {
                    topic: topic.to_owned(),
                    search: GapSearch::new(start, log.end.offset, log.is_compacted),
                    log,
                    bytes: FIRST_PROBE_BYTES,
                });
            }
            Ok(())
        })?;
        Ok(probes)
    }

    fn read_batches(
        &mut self,
        topics: usize,
        reader: &mut Reader<'_>,
    ) -> Result<Vec<Probe>, ClientError> {
        let mut asked = BTreeMap::new();
        let count = self.next_count();
        for (_, probe) in std::iter::from_fn(|| self.queue.pop_first()).take(count) {
            let topic = probe.topic.clone();
            wire::insert(&mut asked, &topic, probe.log.question, probe);
        }
        let mut results = Vec::new();
        let mut is_cut = false;
        let outcome = wire::read_partitions(topics, reader, &mut asked, |_, probe, reader| {
            let error = error_code(reader)?;
            let (batch, length) = Fetched::read_first_batch(reader)?;
            is_cut = length > reader.remaining();
            results.extend(error.is_none().then_some((probe, batch)));
            wire::skip_records(reader, length)
        });
        // Only the start of an enormous batch is kept, and the partitions after it are asked again.
        if !is_cut {
            outcome?;
        }
        let unread = asked.into_values().flat_map(BTreeMap::into_values);
        Ok(advance(results).chain(unread.filter(|_| is_cut)).collect())
    }
}

/// Nothing for a partition means that its log ends there only if no other has returned a batch.
fn advance(results: Vec<(Probe, Option<Batch>)>) -> impl Iterator<Item = Probe> {
    let is_empty = results.iter().all(|(_, batch)| batch.is_none());
    results.into_iter().map(move |(mut probe, batch)| {
        let wanted = batch.map_or(probe.bytes.saturating_mul(GROWTH_FACTOR), |batch| {
            batch.bytes.saturating_mul(2)
        });
        if batch.is_some() || !is_empty {
            probe.bytes = wanted.clamp(PROBE_BYTES_MIN, FETCH_BYTES);
        }
        if batch.is_some() || is_empty {
            probe.search.advance(batch);
        }
        probe
    })
}
