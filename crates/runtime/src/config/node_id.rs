//! Resolves the node ID, which is either set directly or derived from the pod ordinal.

use dmq_metadata::NodeId;
use dmq_settings::table::{ID_MAX, NODE_ID, NODE_ID_BASE, POD_INDEX};

use super::ConfigError;
use super::values::{Values, narrow};

/// Returns the node ID. Setting it both ways is an error, since one of them is probably a leftover.
pub(super) fn node_id(values: &Values<'_>) -> Result<NodeId, ConfigError> {
    let named = values.optional(NODE_ID)?;
    let index = values.optional(POD_INDEX)?;
    let base = values.optional(NODE_ID_BASE)?;
    match (named, index, base) {
        (Some(id), None, None) => Ok(NodeId(narrow(id))),
        (Some(id), _, _) => {
            let rule = format!("no value when `{POD_INDEX}` or `{NODE_ID_BASE}` is set");
            Err(values.invalid(NODE_ID, id, rule))
        }
        (None, Some(index), base) => {
            let base = base.unwrap_or(0);
            match base + index + 1 {
                id @ 1..=ID_MAX => Ok(NodeId(narrow(id))),
                id => {
                    let ids = NODE_ID.rule();
                    let rule = format!(
                        "an index that gives a valid node ID ({ids}), but `{NODE_ID_BASE}` \
                         ({base}) + index + 1 is {id}"
                    );
                    Err(values.invalid(POD_INDEX, index, rule))
                }
            }
        }
        (None, None, _) => Err(ConfigError::Missing {
            key: NODE_ID.path,
            rule: "a whole number from 1 to 2147483647 (or set `dmq.kraft.pod-index` instead)",
        }),
    }
}

/// Builds the error for an invalid node ID, attributed to the key that it came from.
pub(super) fn invalid_node_id(values: &Values<'_>, id: NodeId, rule: String) -> ConfigError {
    match values.optional(POD_INDEX) {
        Ok(Some(index)) => {
            let rule = format!(
                "an index that maps to {rule}, but this one maps to node id {}",
                id.0
            );
            values.invalid(POD_INDEX, index, rule)
        }
        _ => values.invalid(NODE_ID, id.0, rule),
    }
}
