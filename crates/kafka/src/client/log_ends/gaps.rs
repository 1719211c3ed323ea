//! Finds the gap that a power cut can leave in a log.
//!
//! Kafka flushes a segment only after it has created the next one, and its log recovery accepts a
//! segment that ends early. The log's end offset then counts records that are gone.
//!
//! No request returns where segments start, so the search fetches single batches at doubling
//! distances from the end. That finds every gap that is at least as long as what follows it, which
//! is at most what reached the disk while the older segment was being flushed.

use dmq_metadata::LeaderEpoch;
use dmq_metadata::longest_log::Gap;

use crate::frame::FrameError;
use crate::length_check::Reader;

/// How far from the end a gap is looked for, in offsets.
const DEPTH: u64 = 1 << 16;
/// The first record format whose batches state their first offset and their epoch.
const MAGIC: u8 = 2;

/// The header of the first batch that a fetch returns.
#[derive(Clone, Copy, Debug)]
pub(super) struct Batch {
    pub(super) start: u64,
    pub(super) end: u64,
    pub(super) epoch: Option<LeaderEpoch>,
    pub(super) bytes: usize,
}

impl Batch {
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, FrameError> {
        let offset = u64::from_be_bytes(reader.array()?);
        let bytes = u32::from_be_bytes(reader.array()?) as usize;
        let epoch = u32::try_from(i32::from_be_bytes(reader.array()?));
        let [magic] = reader.array()?;
        let _checksum_and_attributes: [u8; 6] = reader.array()?;
        let last_delta = u32::from_be_bytes(reader.array()?);
        // An older format has the last offset. Kafka 4 cannot write it, so all before it is flushed.
        let (start, last, epoch) = if magic < MAGIC {
            (0, offset, None)
        } else {
            (offset, offset.saturating_add(last_delta.into()), epoch.ok())
        };
        Ok(Self {
            start,
            end: last.saturating_add(1),
            epoch: epoch.map(LeaderEpoch),
            bytes,
        })
    }
}

/// The search in one log.
#[derive(Debug)]
pub(super) struct GapSearch {
    /// The first offset on the broker's own disk.
    start: u64,
    /// The lowest offset to probe.
    floor: u64,
    /// The end of the log, or else the start of the earliest gap so far.
    end: u64,
    step: Step,
    pub(super) found: Option<Gap>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// Probes the offset at this distance from the end.
    Probe(u64),
    /// Bisects for the start of a hole, which is between `earliest.offset` and `latest`.
    Bisect {
        earliest: Gap,
        latest: u64,
        resumes_at: u64,
    },
}

impl GapSearch {
    /// Compaction leaves holes too, but always keeps the batch at the end of a log.
    pub(super) fn new(start: u64, end: u64, is_compacted: bool) -> Self {
        let depth = if is_compacted { 1 } else { DEPTH };
        Self {
            start,
            floor: end.saturating_sub(depth).max(start),
            end,
            step: Step::Probe(1),
            found: None,
        }
    }

    /// Returns the offset to fetch next, or `None` when the search is complete.
    pub(super) fn offset(&self) -> Option<u64> {
        match self.step {
            Step::Probe(distance) => {
                let offset = self.end.checked_sub(distance);
                offset.filter(|offset| *offset >= self.floor)
            }
            Step::Bisect {
                earliest, latest, ..
            } => Some(earliest.offset.midpoint(latest)),
        }
    }

    /// Handles the first batch that ends after [`Self::offset`], if the log has one.
    pub(super) fn advance(&mut self, batch: Option<Batch>) {
        let Some(offset) = self.offset() else {
            return;
        };
        let (earliest, latest, resumes_at) = match (self.step, batch) {
            (Step::Probe(_), Some(batch)) if batch.start <= offset => {
                return self.probe_below(batch.start);
            }
            (Step::Probe(_), _) => {
                let earliest = Gap {
                    epoch: None,
                    offset: self.start,
                    records_end: self.end,
                };
                let next = batch.map_or(self.end, |batch| batch.start);
                (earliest, offset, next.min(self.end))
            }
            (
                Step::Bisect {
                    latest, resumes_at, ..
                },
                Some(batch),
            ) if batch.start < resumes_at => {
                let earliest = Gap {
                    epoch: batch.epoch,
                    // The bounds make every search end, whatever a broker returns.
                    offset: batch.end.clamp(offset + 1, latest),
                    records_end: self.end,
                };
                (earliest, latest, resumes_at)
            }
            (
                Step::Bisect {
                    earliest,
                    resumes_at,
                    ..
                },
                _,
            ) => (earliest, offset, resumes_at),
        };
        if earliest.offset < latest {
            self.step = Step::Bisect {
                earliest,
                latest,
                resumes_at,
            };
            return;
        }
        // Probes hit a shorter hole only by chance. It must not count against one replica while it
        // goes unnoticed in another.
        if resumes_at - earliest.offset >= self.end - resumes_at {
            let last = if resumes_at < self.end {
                self.end
            } else {
                earliest.offset
            };
            let records_end = self.found.map_or(last, |later| later.records_end);
            self.found = Some(Gap {
                records_end,
                ..earliest
            });
            self.end = earliest.offset;
        }
        self.probe_below(earliest.offset);
    }

    fn probe_below(&mut self, known: u64) {
        let distance = (self.end - known + 1).checked_next_power_of_two();
        self.step = Step::Probe(distance.unwrap_or(u64::MAX));
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use dmq_ids::Rng;

    use super::*;

    /// Returns the gap and the number of fetches. Each batch's epoch is its position.
    fn search(batches: &[Range<u64>], log: Range<u64>, is_compacted: bool) -> (Option<Gap>, u32) {
        let mut search = GapSearch::new(log.start, log.end, is_compacted);
        let mut fetches = 0;
        while let Some(offset) = search.offset() {
            assert!(log.contains(&offset), "{offset} is outside {log:?}");
            let first = batches
                .iter()
                .zip(0..)
                .find(|(batch, _)| batch.end > offset);
            search.advance(first.map(|(batch, epoch)| Batch {
                start: batch.start,
                end: batch.end,
                epoch: Some(LeaderEpoch(epoch)),
                bytes: 0,
            }));
            fetches += 1;
        }
        (search.found, fetches)
    }

    fn batches(rng: &mut Rng, start: u64) -> Vec<Range<u64>> {
        let (mut end, size_max) = (start, rng.between(1, 40));
        let batch = |_| {
            let start = end;
            end += rng.between(1, size_max);
            start..end
        };
        (0..200).map(batch).collect()
    }

    #[test]
    fn gap_is_found_exactly_if_it_is_at_least_as_long_as_what_follows() {
        let mut found = 0;
        for seed in 0..2_000 {
            let mut rng = Rng::new(seed);
            let start = rng.between(0, 1) << 33;
            let mut batches = batches(&mut rng, start);
            let log = start..batches[199].end;
            let (gap, fetches) = search(&batches, log.clone(), false);
            assert!(gap.is_none() && fetches <= 13, "seed {seed}: {fetches}");

            let first = rng.scaled(200);
            let last = first + rng.scaled(200 - first);
            let hole = batches[first as usize].start..batches[last as usize].end;
            batches.drain(first as usize..=last as usize);
            let expected = Gap {
                epoch: first.checked_sub(1).map(LeaderEpoch),
                offset: hole.start,
                records_end: if hole.end < log.end {
                    log.end
                } else {
                    hole.start
                },
            };
            let counts = hole.end - hole.start >= log.end - hole.end;
            let (gap, _) = search(&batches, log, false);
            assert_eq!(gap, counts.then_some(expected), "seed {seed}");
            found += u32::from(counts);
        }
        assert!((500..1_500).contains(&found), "{found}");
    }

    #[test]
    fn earliest_of_several_gaps_counts() {
        let (gap, _) = search(&[0..5, 30..40], 0..100, false);
        assert_eq!(gap.map(|gap| (gap.offset, gap.records_end)), Some((5, 40)));
    }

    #[test]
    fn compacted_log_has_a_gap_only_at_its_end() {
        let batches = [3..4, 90..91];
        assert_eq!(search(&batches, 0..91, true), (None, 1));
        let (gap, _) = search(&batches, 0..100, true);
        assert_eq!(gap.map(|gap| gap.offset), Some(91));
    }

    #[test]
    fn log_whose_records_have_expired_has_no_gap() {
        assert_eq!(search(&[], 70..70, false), (None, 0));
    }

    #[test]
    fn search_ends_whatever_the_broker_returns() {
        for seed in 0..500 {
            let mut rng = Rng::new(seed);
            let mut search = GapSearch::new(rng.between(0, 50), rng.between(0, 300), false);
            for _ in 0..5_000 {
                let batch = Batch {
                    start: rng.between(0, 400),
                    end: rng.between(0, 400),
                    epoch: None,
                    bytes: 0,
                };
                search.advance((!rng.once_in(4)).then_some(batch));
            }
            assert_eq!(search.offset(), None, "seed {seed}");
        }
    }
}
