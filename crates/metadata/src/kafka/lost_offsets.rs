//! The offsets at which each incarnation starts, and those that a recovery or restore has lost.

use std::ops::Range;
use std::sync::Arc;

use crate::changes::Change;
use crate::ids::LogIndex;
use crate::image::Image;
use crate::scope::Scope;

/// The property in [`Scope::Kafka`] that lists the lost offsets, as in `5..9,12..20`. It exists
/// only while there are any.
pub(crate) const LOST_OFFSETS: &str = "lost.offsets";
/// The same for the lost offsets of the histories that the user has rejected in a rebuild. It
/// requires feature level 8.
pub(crate) const ABANDONED_OFFSETS: &str = "abandoned.offsets";

/// Keeps offsets within Kafka's 63 bits. Leader epochs run out long before this.
const GENERATION_MAX: u64 = 1 << 22;

impl Image {
    /// Whether a broker that fetches from `offset` has read records that this history lacks.
    pub fn is_lost_offset(&self, offset: u64) -> bool {
        let mut ranges = self.kafka().lost_offsets.iter();
        ranges.any(|range| range.contains(&offset))
    }

    /// Whether `offset` is lost because the user has chosen another history. Confirming is then the
    /// next step, and another rebuild would only ask again.
    pub fn is_abandoned_offset(&self, offset: u64) -> bool {
        let mut ranges = self.kafka().abandoned_offsets.iter();
        ranges.any(|range| range.contains(&offset)) && self.is_lost_offset(offset)
    }

    /// Whether only this incarnation, or another restore of the same file, has served `offset`.
    pub fn is_current_offset(&self, offset: u64) -> bool {
        offset > 0 && offset >> 40 == self.kafka_offset() >> 40
    }

    /// Returns the offsets that were lost since the last `CONFIRM_KAFKA_RECOVERY`, in order.
    pub fn lost_offsets(&self) -> Vec<Range<u64>> {
        self.kafka().lost_offsets.to_vec()
    }
}

/// Parses the value of [`LOST_OFFSETS`] or [`ABANDONED_OFFSETS`].
pub(super) fn parse(value: &str) -> Option<Arc<[Range<u64>]>> {
    let range = |text: &str| {
        let (start, end) = text.split_once("..")?;
        Some(start.parse().ok()?..end.parse().ok()?)
    };
    value.split(',').map(range).collect()
}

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
pub(super) fn of_rebuild(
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
pub(super) fn abandon(end: u64, offsets: &[u64]) -> Option<Change> {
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
