//! The offsets at which each incarnation starts, and those that a recovery or restore has lost.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use crate::changes::Change;
use crate::ids::LogIndex;
use crate::image::Image;
use crate::scope::Scope;

/// The property in [`Scope::Kafka`] that lists the lost offsets, as in `5..9,12..20`. It exists
/// only while there are any.
pub(crate) const LOST_OFFSETS: &str = "lost.offsets";

/// Keeps offsets within Kafka's 63 bits. Leader epochs run out long before this.
const GENERATION_MAX: u64 = 1 << 22;

impl Image {
    /// Whether a broker that fetches from `offset` has read records that this history lacks.
    pub fn is_lost_offset(&self, offset: u64) -> bool {
        let mut ranges = self.kafka().lost_offsets.iter();
        ranges.any(|range| range.contains(&offset))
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

/// Parses the value of [`LOST_OFFSETS`].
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
    (start, Some(put(&lost)))
}

/// Returns the change that marks every generation before that of `offset` as lost, if there is one.
/// A broker's log does not say where those ended.
pub(super) fn before_generation(offset: u64) -> Option<Change> {
    let earlier = 1..offset >> 40 << 40;
    (!earlier.is_empty()).then(|| put(&[earlier]))
}

/// Returns the change that marks single offsets as lost, if any are in the generation that ends at
/// `end`. Those before and after it are lost anyway.
pub(super) fn including(image: &Image, end: u64, offsets: &BTreeSet<u64>) -> Option<Change> {
    let own = offsets.range(end >> 40 << 40..=end);
    let mut own = own.map(|offset| *offset..offset + 1).peekable();
    own.peek()?;
    let lost: Vec<_> = image.lost_offsets().into_iter().chain(own).collect();
    Some(put(&lost))
}

fn put(lost: &[Range<u64>]) -> Change {
    let text = |range: &Range<u64>| format!("{}..{}", range.start, range.end);
    let value = lost.iter().map(text).collect::<Vec<_>>().join(",");
    Change::put(Scope::Kafka, LOST_OFFSETS, value)
}
