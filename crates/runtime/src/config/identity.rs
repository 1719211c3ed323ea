//! The subset of the configuration that identifies a node, as used by the offline commands.
//!
//! A StatefulSet gives every pod the same configuration, so the node ID can be derived from the pod
//! ordinal as `base + ordinal + 1`. The base lets several sets of pods serve one quorum.

use std::path::PathBuf;

use dmq_metadata::{ClusterId, NodeId};
use dmq_settings::table::{CLUSTER_ID, KAFKA_NODE_ID_BASE, POD_INDEX};

use super::load;
use super::node_id::node_id;
use super::sources::Sources;
use super::values::{CLUSTER_ID_RULE, Values};
use super::{ConfigError, node_dir, validate};

/// The settings that `format` needs. Excludes the address book, which may not exist yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdentityConfig {
    /// Set directly or derived from `dmq.kraft.pod-index`.
    pub node_id: NodeId,
    pub cluster_id: ClusterId,
    pub log_dir: PathBuf,
    /// Whether the ID was derived from a pod ordinal, in which case `log_dir` is a volume dedicated
    /// to this node.
    pub is_pod: bool,
}

impl IdentityConfig {
    /// Loads the settings, failing with the name of any required key that is missing.
    pub fn load(sources: &Sources) -> Result<Self, ConfigError> {
        let table = load::table(sources)?;
        let values = Values { table: &table };
        let missing = ConfigError::Missing {
            key: CLUSTER_ID.path,
            rule: CLUSTER_ID_RULE,
        };
        Ok(Self {
            node_id: node_id(&values)?,
            cluster_id: values.cluster_id()?.ok_or(missing)?,
            log_dir: values.log_dir()?,
            is_pod: table.contains_key(POD_INDEX.path),
        })
    }

    /// Resolves only the data directory, for commands that read the identity from the directory
    /// itself.
    pub fn load_node_dir(sources: &Sources) -> Result<PathBuf, ConfigError> {
        let table = load::table(sources)?;
        let values = Values { table: &table };
        Ok(node_dir(&values.log_dir()?, node_id(&values)?))
    }

    /// Returns this node's data directory.
    pub fn node_dir(&self) -> PathBuf {
        node_dir(&self.log_dir, self.node_id)
    }
}

/// The settings that `restore` needs. The cluster ID is optional because the backup contains it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreConfig {
    pub node_id: NodeId,
    /// If set, it must match the backup.
    pub cluster_id: Option<ClusterId>,
    pub log_dir: PathBuf,
    /// See [`IdentityConfig::is_pod`].
    pub is_pod: bool,
    /// `None` unless it is set explicitly.
    pub kafka_id_base: Option<i32>,
    pub store_url: String,
    pub store_credentials: dmq_store::Credentials,
}

impl RestoreConfig {
    pub fn load(sources: &Sources) -> Result<Self, ConfigError> {
        let table = load::table(sources)?;
        let values = Values { table: &table };
        let (node_id, log_dir) = (node_id(&values)?, values.log_dir()?);
        let base = i32::try_from(values.signed(KAFKA_NODE_ID_BASE)?).ok();
        Ok(Self {
            node_id,
            cluster_id: values.cluster_id()?,
            kafka_id_base: base.filter(|_| table.contains_key(KAFKA_NODE_ID_BASE.path)),
            is_pod: table.contains_key(POD_INDEX.path),
            store_url: validate::store_url(&values, node_id, &node_dir(&log_dir, node_id))?,
            store_credentials: validate::store_credentials(&values)?,
            log_dir,
        })
    }

    /// Returns this node's data directory.
    pub fn node_dir(&self) -> PathBuf {
        node_dir(&self.log_dir, self.node_id)
    }
}

#[cfg(test)]
mod tests;
