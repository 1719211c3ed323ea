//! Controller registrations (KIP-919). Each field is stored as a property in the scope
//! `controllers/ID`.

use super::ids::{DirectoryId, FeatureLevel};
use super::wire::wire_struct;

/// The property names, in the same order as [`ControllerRegistration::values`].
pub(crate) const FIELDS: [&str; 4] = ["directory.id", "url", "supported.min", "supported.max"];

/// The information that a quorum member reports about itself to the controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerRegistration {
    pub directory_id: DirectoryId,
    /// The member's advertised REST URL.
    pub url: String,
    /// The lowest feature level that the member supports.
    pub level_min: FeatureLevel,
    /// The highest feature level that the member supports.
    pub level_max: FeatureLevel,
}

wire_struct! { ControllerRegistration = ControllerRegistration { directory_id, url, level_min, level_max } }

impl ControllerRegistration {
    /// Returns the property values, in the same order as `FIELDS`.
    pub(crate) fn values(&self) -> [String; 4] {
        [
            self.directory_id.0.to_string(),
            self.url.clone(),
            self.level_min.to_string(),
            self.level_max.to_string(),
        ]
    }
}
