//! The registration of a member of the quorum (KIP-919). Each field is a property in the scope `controllers/ID`.

use crate::ids::{DirectoryId, FeatureLevel};
use crate::wire::wire_struct;

/// The names of the properties, in the order of [`ControllerRegistration::values`].
pub(crate) const FIELDS: [&str; 4] = ["directory.id", "url", "supported.min", "supported.max"];

/// What a member has told the controller about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerRegistration {
    /// The member's data directory.
    pub directory_id: DirectoryId,
    /// The REST address that the member advertises.
    pub url: String,
    /// The lowest feature level that the member's program supports.
    pub level_min: FeatureLevel,
    /// The highest such level.
    pub level_max: FeatureLevel,
}

wire_struct! { ControllerRegistration = ControllerRegistration { directory_id, url, level_min, level_max } }

impl ControllerRegistration {
    /// The values of the properties.
    pub(crate) fn values(&self) -> [String; 4] {
        [
            self.directory_id.0.to_string(),
            self.url.clone(),
            self.level_min.to_string(),
            self.level_max.to_string(),
        ]
    }
}
