//! What the operator does by itself after a loss.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What the operator does by itself after a loss.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase", default)]
pub struct Recovery {
    /// When the data of a member is lost or damaged. `Manual` asks for the annotation `dmq.io/replace`. `Automatic` replaces the
    /// member by an empty one, which the others fill.
    pub member_replacement: MemberReplacement,
    /// How long a member must be away before `Automatic` gives up a volume that is on a lost machine, in seconds; 10 to 604800.
    #[schemars(range(min = 10, max = 604_800))]
    pub replace_after_seconds: i32,
}

impl Default for Recovery {
    fn default() -> Self {
        Self {
            member_replacement: MemberReplacement::default(),
            replace_after_seconds: 900,
        }
    }
}

/// Whether a member that lost its data is replaced without a request.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MemberReplacement {
    /// On request.
    #[default]
    Manual,
    /// Without a request.
    Automatic,
}
