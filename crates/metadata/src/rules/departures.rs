//! Records which replicas leave the ISR when a partition changes.

use crate::image::Image;
use crate::rows::departures::Departure;
use crate::rows::ids::FeatureLevel;
use crate::rows::partition::Partition;

/// Returns the departures of `new`, which is the next version of `old`.
pub(crate) fn after(image: &Image, old: &Partition, new: &Partition) -> Box<[Departure]> {
    if !image.serves_kafka() || image.feature_level() < FeatureLevel::DEPARTURES {
        return Box::default();
    }
    let members = old.isr.iter().map(|broker| Departure {
        broker: *broker,
        leader_epoch: old.leader_epoch,
    });
    let all = old.departures.iter().copied().chain(members);
    all.filter(|it| new.is_replica(it.broker) && !new.is_in_sync(it.broker))
        .collect()
}
