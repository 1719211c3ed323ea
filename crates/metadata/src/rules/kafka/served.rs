//! The metadata directories that this quorum has served. A quorum that was wiped reuses its
//! predecessor's offsets and epochs, so only the directory shows whose log a broker has.
//!
//! The list must be complete to prove anything. It therefore exists only if Kafka was enabled at
//! feature level 8, and is deleted when it overflows.

use std::collections::BTreeSet;

use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::ids::{DirectoryId, FeatureLevel};
use crate::rows::kafka::properties::SERVED;
use crate::rows::scope::Scope;

const SERVED_MAX: usize = 2_000;

/// Returns the change that starts the list. It has the ID that clients without a directory send.
pub(crate) fn start(image: &Image) -> Option<Change> {
    (image.feature_level() >= FeatureLevel::LINEAGE)
        .then(|| put(&BTreeSet::from([DirectoryId::from_u128(0)])))
}

/// Returns the change that adds directories to the list, if it exists and lacks any of them.
pub(crate) fn add(image: &Image, directories: &[DirectoryId]) -> Option<Change> {
    if !directories.iter().any(|id| image.has_never_served(*id)) {
        return None;
    }
    let all = image.kafka().served.iter().chain(directories);
    let all: BTreeSet<DirectoryId> = all.copied().collect();
    Some(if all.len() > SERVED_MAX {
        Change::DeleteProperty(Scope::Kafka.key(SERVED))
    } else {
        put(&all)
    })
}

fn put(directories: &BTreeSet<DirectoryId>) -> Change {
    let ids: Vec<String> = directories.iter().map(ToString::to_string).collect();
    Change::put(Scope::Kafka, SERVED, ids.join(","))
}
