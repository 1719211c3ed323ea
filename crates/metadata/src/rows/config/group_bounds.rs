//! The controller configs that set the range of each group config.

/// A group config, and the controller configs for its minimum and maximum. An empty name means that
/// the bound is fixed.
#[rustfmt::skip]
pub(crate) const RANGES: [(&str, &str, &str); 15] = [
    ("consumer.assignment.interval.ms", "group.consumer.min.assignment.interval.ms", "group.consumer.max.assignment.interval.ms"),
    ("consumer.heartbeat.interval.ms", "group.consumer.min.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"),
    ("consumer.session.timeout.ms", "group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms"),
    ("share.assignment.interval.ms", "group.share.min.assignment.interval.ms", "group.share.max.assignment.interval.ms"),
    ("share.delivery.count.limit", "group.share.min.delivery.count.limit", "group.share.max.delivery.count.limit"),
    ("share.heartbeat.interval.ms", "group.share.min.heartbeat.interval.ms", "group.share.max.heartbeat.interval.ms"),
    ("share.partition.max.record.locks", "group.share.min.partition.max.record.locks", "group.share.max.partition.max.record.locks"),
    ("share.record.lock.duration.ms", "group.share.min.record.lock.duration.ms", "group.share.max.record.lock.duration.ms"),
    ("share.session.timeout.ms", "group.share.min.session.timeout.ms", "group.share.max.session.timeout.ms"),
    ("streams.assignment.interval.ms", "group.streams.min.assignment.interval.ms", "group.streams.max.assignment.interval.ms"),
    ("streams.heartbeat.interval.ms", "group.streams.min.heartbeat.interval.ms", "group.streams.max.heartbeat.interval.ms"),
    ("streams.session.timeout.ms", "group.streams.min.session.timeout.ms", "group.streams.max.session.timeout.ms"),
    ("streams.num.standby.replicas", "", "group.streams.max.standby.replicas"),
    ("streams.num.warmup.replicas", "", "group.streams.max.warmup.replicas"),
    ("streams.task.offset.interval.ms", "group.streams.min.task.offset.interval.ms", ""),
];

/// Returns what to append to the rejection of a value of `name`.
pub(super) fn advice(name: &str) -> Option<String> {
    let bounds = <[&str; 2]>::from(bounds(name)?);
    let bounds: Vec<&str> = bounds.into_iter().filter(|it| !it.is_empty()).collect();
    Some(format!(
        "; to change this range, set {} on brokers/default, which needs the quorum's feature \
         level 7",
        bounds.join(" and ")
    ))
}

pub(crate) fn bounds(name: &str) -> Option<(&'static str, &'static str)> {
    let (_, min, max) = RANGES.iter().find(|(known, ..)| *known == name)?;
    Some((min, max))
}
