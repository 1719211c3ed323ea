//! The offsets at which each incarnation starts, and those that a recovery or restore has lost.

use std::ops::Range;

use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::LogIndex;
use crate::rows::kafka::properties::{ABANDONED_OFFSETS, LOST_OFFSETS};
use crate::rows::scope::Scope;

/// Keeps offsets within Kafka's 63 bits. Leader epochs run out long before this.
const GENERATION_MAX: u64 = 1 << 22;

/// Returns the end offset with which the image starts to serve Kafka, or starts a new incarnation,
/// at `index`. Also returns the change that marks the skipped offsets as lost, if there are any.
pub(crate) fn start_at(image: &Image, index: LogIndex) -> (u64, Option<Change>) {
    let next = image.kafka_offset().saturating_add(1);
    let generation = (index.0 >> 32).min(GENERATION_MAX);
    let start = ((generation << 40) + 1).max(next);
    if start == next {
        return (start, None);
    }
    let mut lost = image.lost_offsets();
    match lost.last_mut() {
        // A restore passes through each incarnation that it skips. A broker at the first offset of
        // one of those has loaded a snapshot that the backup knows nothing about.
        Some(last) if last.end == image.kafka_offset() && last.end % (1 << 40) == 1 => {
            last.end = start;
        }
        _ => lost.push(next..start),
    }
    (start, put(LOST_OFFSETS, &lost))
}

/// Returns the change that marks the lost offsets below `end`, at which a rebuilt state ends.
/// `ancestors` has the ends of the copies that it continues, and `abandoned` those of the others.
pub(crate) fn of_rebuild(
    end: u64,
    backup: Option<&Image>,
    ancestors: &[u64],
    abandoned: &[u64],
) -> Option<Change> {
    // A broker's log does not say where the earlier generations ended.
    let earlier = 1..generation(end).start;
    let backup = backup.filter(|backup| backup.is_current_offset(end));
    let mut lost = backup.map_or_else(|| vec![earlier], Image::lost_offsets);
    for last in ancestors {
        let seen = generation(*last).start..last + 1;
        let around = |it: Range<u64>| {
            [
                it.start..it.end.min(seen.start),
                it.start.max(seen.end)..it.end,
            ]
        };
        lost = lost.into_iter().flat_map(around).collect();
        lost.retain(|range| !range.is_empty());
    }
    // The restore marks all offsets after `end`.
    for offset in abandoned.iter().filter(|offset| **offset <= end) {
        if !lost.iter().any(|range| range.contains(offset)) {
            lost.push(*offset..offset + 1);
        }
    }
    lost.retain(|range| !range.is_empty());
    lost.sort_by_key(|range| range.start);
    put(LOST_OFFSETS, &lost)
}

/// Returns the change that records the rejected histories, given the ends of their copies. The
/// user has not seen the cost of any later offset.
pub(crate) fn abandon(end: u64, offsets: &[u64]) -> Option<Change> {
    let range = |offset: &u64| {
        if generation(end).contains(offset) {
            *offset..offset + 1
        } else {
            generation(*offset).start..offset + 1
        }
    };
    let mut ranges: Vec<_> = offsets.iter().map(range).collect();
    ranges.dedup();
    put(ABANDONED_OFFSETS, &ranges)
}

/// Returns all offsets of the generation that has `offset`.
fn generation(offset: u64) -> Range<u64> {
    let start = offset >> 40 << 40;
    start..start.saturating_add(1 << 40)
}

fn put(name: &str, ranges: &[Range<u64>]) -> Option<Change> {
    let text = |range: &Range<u64>| format!("{}..{}", range.start, range.end);
    let value = ranges.iter().map(text).collect::<Vec<_>>().join(",");
    (!ranges.is_empty()).then(|| Change::put(Scope::Kafka, name, value))
}
