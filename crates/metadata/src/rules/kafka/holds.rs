//! Writes the lists of held and unchecked brokers.

use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::{BrokerId, FeatureLevel};
use crate::rows::kafka::holds::{HOLDS, Hold, UNCHECKED};
use crate::rows::scope::Scope;

/// Returns the change that stores `holds`, or `None` if the image already has them.
pub(crate) fn put(image: &Image, holds: &[Hold]) -> Option<Change> {
    let text = |hold: &Hold| {
        let (broker, directory, offset) = (hold.broker, hold.directory, hold.offset);
        format!("{broker} {directory} {offset} {}", hold.cause.name())
    };
    put_list(image, HOLDS, holds.iter().map(text))
}

/// Returns the change that removes brokers from the unchecked ones, if any of them is listed.
pub(crate) fn check(image: &Image, checked: &[BrokerId]) -> Option<Change> {
    let left = image.unchecked_brokers().iter();
    let left = left.filter(|id| !checked.contains(id));
    put_list(image, UNCHECKED, left.map(ToString::to_string))
}

/// Returns the change with which a new incarnation marks every Kafka broker as unchecked.
pub(crate) fn uncheck_all(image: &Image) -> Option<Change> {
    if image.feature_level() < FeatureLevel::STORED_HOLDS {
        return None;
    }
    let brokers = image.brokers().filter(|broker| broker.kafka.is_some());
    put_list(image, UNCHECKED, brokers.map(|it| it.id.to_string()))
}

/// Returns the change that stores a list, if it differs. An empty list has no property.
pub(super) fn put_list(
    image: &Image,
    name: &str,
    items: impl Iterator<Item = String>,
) -> Option<Change> {
    let value = items.collect::<Vec<_>>().join(",");
    if image.property(&Scope::Kafka, name).unwrap_or_default() == value {
        None
    } else if value.is_empty() {
        Some(Change::DeleteProperty(Scope::Kafka.key(name)))
    } else {
        Some(Change::put(Scope::Kafka, name, value))
    }
}
