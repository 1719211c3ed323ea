//! The metadata directories that this quorum has served. A quorum that was wiped reuses its
//! predecessor's offsets and epochs, so only the directory shows whose log a broker has.
//!
//! The list must be complete to prove anything. It therefore exists only if Kafka was enabled at
//! feature level 8, and is deleted when it overflows.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::changes::Change;
use crate::ids::{DirectoryId, FeatureLevel};
use crate::image::Image;
use crate::scope::Scope;

/// The property in [`Scope::Kafka`] that lists the directories in order, separated by commas.
pub(crate) const SERVED: &str = "served.directories";
const SERVED_MAX: usize = 2_000;

impl Image {
    /// Whether this quorum is known never to have sent metadata to the directory.
    pub fn has_never_served(&self, directory: DirectoryId) -> bool {
        let served = &self.kafka().served;
        !served.is_empty() && served.binary_search(&directory).is_err()
    }
}

/// Parses the value of [`SERVED`].
pub(super) fn parse(value: &str) -> Option<Arc<[DirectoryId]>> {
    let ids = value.split(',').map(|id| id.parse().ok().map(DirectoryId));
    let ids: Option<Arc<[DirectoryId]>> = ids.collect();
    ids.filter(|ids| ids.is_sorted())
}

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
