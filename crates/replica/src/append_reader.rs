//! Reads the entries for an append from disk when they are no longer cached.

use std::ops::RangeInclusive;

use dmq_log::{Disk, LogReader};
use dmq_raft::{LogIndex, Message, MessageBody};

/// Fills an append with entries from the log. Returns `None` if the log no longer has them; the
/// caller then drops the message and sends the driver [`crate::DriverInput::Unreachable`].
///
/// The log may have changed since the core sent the message. By the Log Matching property, if the
/// last entry matches, so do all earlier ones.
pub fn fill<D: Disk>(
    reader: &LogReader<D>,
    mut message: Message,
    range: &RangeInclusive<LogIndex>,
) -> Option<Message> {
    let found = reader.read(range.clone(), usize::MAX).ok()?;
    let MessageBody::Append {
        prev,
        last,
        entries,
        ..
    } = &mut message.body
    else {
        return None;
    };
    let first = found.first()?.index;
    let complete = first == prev.index.next() && found.last()?.id() == *last;
    if !complete {
        return None;
    }
    *entries = found;
    Some(message)
}
