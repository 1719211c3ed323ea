//! Finds where a broker's logs end, on followers and without a leader.
//!
//! `ListOffsets` returns the offset, but no request returns the epoch of the last record. A `Fetch`
//! past the end reports where its `lastFetchedEpoch` ends. If that is before the log's end, a later
//! epoch has records, so a search finds the last. Such a fetch never returns a record.
//!
//! An epoch without records must not count: a broker that restarts before it is fenced adds its
//! leader epoch to whatever is left of its log.
//!
//! A log that may have been through a power cut is then searched for [`gaps`].

mod gaps;
mod probes;
#[cfg(test)]
mod tests;
mod wire;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dmq_metadata::kafka::AclOperation;
use dmq_metadata::longest_log::{LogEnd, Question};
use dmq_metadata::{Image, LeaderEpoch, Partition, PartitionKey, TopicId};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_request::FetchPartition;
use kafka_protocol::messages::{BrokerId, FetchRequest, ListOffsetsRequest};

use self::probes::{Probes, Unchecked};
use self::wire::{ByTopic, FETCH_VERSION, Fetched, LIST_OFFSETS_VERSION};
use super::{ClientError, error_code, frame};
use crate::length_check::Reader;

const CONSUMER: BrokerId = BrokerId(-1);
const LATEST: i64 = -1;
/// The pauses after throttled fetches. A throttled fetch counts against the request quota too, so the
/// last pause outlasts the 11 s over which a broker measures its quotas by default.
const BACKOFFS: [Duration; 4] = [
    Duration::ZERO,
    Duration::from_secs(1),
    Duration::from_secs(5),
    Duration::from_secs(12),
];
/// A fetch that is throttled after the longest pause exceeds the whole quota, and shrinks this much.
const SHRINK_FACTOR: usize = 4;

/// The exchanges with one broker about a batch of partitions. Each request covers all that are
/// left, unless a quota does not allow that.
#[derive(Debug, Default)]
pub struct Inquiry {
    /// Lacks the partitions that the broker has not loaded at the current leader epoch, or denied.
    pub ends: Vec<(Question, LogEnd)>,
    /// The rights that the broker denied on each topic.
    pub denied: BTreeMap<TopicId, BTreeSet<AclOperation>>,
    /// The searches that the next request covers.
    open: ByTopic<Search>,
    /// The searches that do not fit into the next fetch.
    deferred: Vec<(String, Search)>,
    denied_searches: Vec<(String, Search)>,
    /// The partitions to search for gaps, with whether they are compacted.
    gap_searches: BTreeMap<PartitionKey, bool>,
    /// These start when no other search is open.
    probes: Probes,
    /// How many partitions a fetch may have, once a larger one has exceeded a quota.
    fetch_max: Option<usize>,
    wants_high_watermarks: bool,
    tests_rights: bool,
    has_offsets: bool,
    /// How many fetches in a row the broker has throttled.
    throttled_fetches: usize,
}

#[derive(Debug)]
struct Search {
    question: Question,
    /// The broker must have this one, which proves that it has stopped appending and truncating.
    leader_epoch: i32,
    offset: u64,
    /// The last record's epoch is at least `floor`, and below `ceiling`.
    floor: Option<u32>,
    ceiling: u32,
    /// Doubles until there is a floor. Most logs are current, but a restore skips a million epochs.
    step: u32,
}

impl Inquiry {
    /// Asks only for log end offsets, or for a leader's high watermarks. That takes one request,
    /// which needs only the right to describe the topics. The results have no epoch.
    pub fn of_offsets<'a>(
        partitions: impl IntoIterator<Item = (&'a str, PartitionKey, LeaderEpoch)>,
        wants_high_watermarks: bool,
    ) -> Self {
        let mut inquiry = Self {
            wants_high_watermarks,
            ..Self::default()
        };
        for (topic, key, leader_epoch) in partitions {
            let search = Search {
                question: key.into(),
                leader_epoch: leader_epoch.0.cast_signed(),
                offset: 0,
                floor: None,
                ceiling: 0,
                step: 1,
            };
            inquiry.keep(topic, search);
        }
        inquiry
    }

    /// Sends both requests of a comparison once for each partition, whatever the first one returns,
    /// to find all the rights that are missing. It reports no log ends. A broker checks rights
    /// first, so it need not have loaded the partitions.
    pub fn of_rights(image: &Image, keys: &[PartitionKey]) -> Self {
        let mut inquiry = Self {
            tests_rights: true,
            ..Self::default()
        };
        for &(topic, id) in keys {
            if let Some((topic, row)) = image.topic_by_id(topic).zip(image.partition(topic, id)) {
                inquiry.add(topic.name.as_str(), row, None);
            }
        }
        inquiry
    }

    /// Adds a partition before the first request. One that has a leader can have records of the
    /// current epoch.
    pub fn add(&mut self, topic: &str, partition: &Partition, up_to: Option<LeaderEpoch>) {
        let key = partition.key();
        let has_leader = partition.leader.is_some();
        let search = Search {
            question: Question { key, up_to },
            leader_epoch: partition.leader_epoch.0.cast_signed(),
            offset: 0,
            floor: None,
            ceiling: partition.leader_epoch.0 + u32::from(has_leader),
            step: 1,
        };
        self.keep(topic, search);
    }

    /// Also searches a partition's log for a gap, which fetches some of its batches.
    pub fn find_gap(&mut self, key: PartitionKey, is_compacted: bool) {
        self.gap_searches.insert(key, is_compacted);
    }

    /// Whether the next response has records. Its start is then enough.
    pub fn expects_records(&self) -> bool {
        self.open.is_empty() && self.probes.expects_fetch()
    }

    /// Returns the next frame to send, or `None` when the inquiry is complete.
    pub fn request(&self) -> Result<Option<Vec<u8>>, ClientError> {
        let (list, fetch) = match (self.open.is_empty(), self.has_offsets) {
            (true, _) => (self.probes.list_starts(), self.probes.fetch()),
            (false, true) => (None, Some(self.fetch())),
            (false, false) => (Some(self.list_offsets()), None),
        };
        let list = list.map(|request| frame(&request, LIST_OFFSETS_VERSION));
        list.or_else(|| fetch.map(|request| frame(&request, FETCH_VERSION)))
            .transpose()
    }

    /// Handles a response without its length prefix.
    pub fn receive(&mut self, response: &[u8]) -> Result<(), ClientError> {
        let is_probing = self.open.is_empty();
        let is_fetch = if is_probing {
            self.probes.expects_fetch()
        } else {
            std::mem::replace(&mut self.has_offsets, true)
        };
        let (count, mut reader) = wire::topics(response, is_fetch)?;
        // A quota empties the response.
        if is_fetch && count == 0 {
            self.throttled_fetches += 1;
            if self.is_starved() {
                self.shrink();
            }
            return Ok(());
        }
        self.throttled_fetches = 0;
        if is_probing {
            self.ends.extend(self.probes.receive(count, &mut reader)?);
            return Ok(());
        }
        let right = if is_fetch {
            AclOperation::Read
        } else {
            AclOperation::Describe
        };
        let mut asked = std::mem::take(&mut self.open);
        wire::read_partitions(
            count,
            &mut reader,
            &mut asked,
            |topic, mut search, reader| {
                let error = error_code(reader)?;
                let has_advanced = if is_fetch {
                    search.read_epoch(error, reader)?
                } else {
                    search.read_offset(error, reader)?
                };
                let topic_id = search.question.key.0;
                if error == Some(ResponseError::TopicAuthorizationFailed) {
                    self.denied.entry(topic_id).or_default().insert(right);
                }
                if self.tests_rights && !is_fetch {
                    self.keep(topic, search);
                } else if self.denied.contains_key(&topic_id) {
                    self.denied_searches.push((topic.to_owned(), search));
                } else if has_advanced && !self.tests_rights {
                    self.continue_with(topic, search);
                }
                Ok(())
            },
        )?;
        self.refill();
        Ok(())
    }

    /// Returns how long to wait before the next request. It is zero unless that is a retry of a
    /// throttled one.
    pub fn backoff(&self) -> Duration {
        BACKOFFS[self.throttled_fetches.min(BACKOFFS.len() - 1)]
    }

    /// Whether the latest fetch was throttled although it followed the longest backoff.
    pub fn is_starved(&self) -> bool {
        self.throttled_fetches >= BACKOFFS.len()
    }

    /// Reopens the denied partitions of a complete inquiry, for a connection with other rights.
    pub fn retry_denied(&mut self) {
        self.denied.clear();
        self.has_offsets = false;
        for (topic, search) in std::mem::take(&mut self.denied_searches) {
            self.keep(&topic, search);
        }
    }

    fn shrink(&mut self) {
        if self.open.is_empty() {
            return self.probes.shrink();
        }
        self.fetch_max = Some(self.open_count().div_ceil(SHRINK_FACTOR));
        for (topic, searches) in std::mem::take(&mut self.open) {
            let searches = searches.into_values().map(|search| (topic.clone(), search));
            self.deferred.extend(searches);
        }
        self.refill();
    }

    fn refill(&mut self) {
        let room = (self.fetch_max).map_or(0, |max| max.saturating_sub(self.open_count()));
        let first = self.deferred.len().saturating_sub(room);
        for (topic, search) in self.deferred.split_off(first) {
            self.keep(&topic, search);
        }
    }

    fn open_count(&self) -> usize {
        self.open.values().map(BTreeMap::len).sum()
    }

    fn continue_with(&mut self, topic: &str, search: Search) {
        if search.floor.map_or(0, |floor| floor + 1) < search.ceiling {
            return self.keep(topic, search);
        }
        let question = search.question;
        let end = LogEnd::new(search.floor.map(LeaderEpoch), search.offset);
        match self.gap_searches.get(&question.key) {
            Some(&is_compacted) if end.offset > 0 => {
                let log = Unchecked {
                    question,
                    leader_epoch: search.leader_epoch,
                    end,
                    is_compacted,
                };
                self.probes.add(topic, log);
            }
            _ => self.ends.push((question, end)),
        }
    }

    fn keep(&mut self, topic: &str, search: Search) {
        wire::insert(&mut self.open, topic, search.question, search);
    }

    fn list_offsets(&self) -> ListOffsetsRequest {
        let request = wire::list_offsets(&self.open, LATEST, |search| search.leader_epoch);
        if self.wants_high_watermarks {
            request.with_replica_id(CONSUMER)
        } else {
            request
        }
    }

    fn fetch(&self) -> FetchRequest {
        wire::fetch(&self.open, |search| {
            FetchPartition::default()
                .with_current_leader_epoch(search.leader_epoch)
                .with_fetch_offset(i64::MAX)
                .with_last_fetched_epoch(search.guess().saturating_sub(1).cast_signed())
        })
    }
}

impl Search {
    /// The next fetch finds out whether this epoch or a later one has records.
    fn guess(&self) -> u32 {
        match (self.question.up_to, self.floor) {
            (Some(epoch), _) => epoch.next().0,
            (None, Some(floor)) => floor.midpoint(self.ceiling),
            (None, None) => self.ceiling.saturating_sub(self.step),
        }
    }

    /// Returns whether the broker reported the offset.
    fn read_offset(
        &mut self,
        error: Option<ResponseError>,
        reader: &mut Reader<'_>,
    ) -> Result<bool, ClientError> {
        let (None, Some(offset)) = (error, wire::read_offset(reader)?) else {
            return Ok(false);
        };
        self.offset = offset;
        if offset == 0 {
            self.ceiling = 0;
        }
        Ok(true)
    }

    /// Returns whether the response narrowed the search.
    fn read_epoch(
        &mut self,
        error: Option<ResponseError>,
        reader: &mut Reader<'_>,
    ) -> Result<bool, ClientError> {
        let Fetched {
            log_start,
            diverging_epoch: previous_end,
        } = Fetched::read(reader)?;
        if self.question.up_to.is_some() {
            let end = previous_end.filter(|_| error.is_none());
            return Ok(end.and_then(|end| self.conclude(end)).is_some());
        }
        let (guess, log_end) = (self.guess(), self.offset.cast_signed());
        let has_records = match (error, previous_end) {
            // Epoch 0 has no predecessor to ask about.
            (None, Some((_, end))) => log_start < log_end && (guess == 0 || end < log_end),
            (Some(ResponseError::OffsetOutOfRange), _) => false,
            _ => return Ok(false),
        };
        if has_records {
            self.floor = Some(guess);
        } else {
            self.ceiling = guess;
            self.step = self.step.saturating_mul(2);
        }
        Ok(true)
    }

    /// Ends the search with the last epoch that the question covers, and the end of that epoch.
    fn conclude(&mut self, (epoch, end): (i32, i64)) -> Option<()> {
        self.offset = u64::try_from(end).ok()?;
        self.floor = Some(u32::try_from(epoch).ok()?);
        self.ceiling = 0;
        Some(())
    }
}
