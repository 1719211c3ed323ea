//! Which node this is: named by its id, or counted from the ordinal of its pod.
//!
//! A `StatefulSet` gives every pod the same configuration and tells each its ordinal; ids of members count
//! from 1 behind a base, so that several sets of pods can serve one quorum.

use std::path::PathBuf;

use dmq_metadata::{ClusterId, NodeId};
use dmq_settings::table::{CLUSTER_ID, POD_INDEX};

use super::load;
use super::node_id::node_id;
use super::sources::Sources;
use super::values::{CLUSTER_ID_RULE, Values};
use super::{ConfigError, node_dir, validate};

/// What `format` needs of the configuration, and no more: an address book may not exist yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdentityConfig {
    /// `dmq.kraft.node-id`, or what follows from `dmq.kraft.pod-index`.
    pub node_id: NodeId,
    /// `dmq.kraft.cluster.id`.
    pub cluster_id: ClusterId,
    /// `dmq.kraft.raft.log-dir`.
    pub log_dir: PathBuf,
    /// The id was counted from a pod's ordinal: the log directory is a volume that no other node shares.
    pub of_pod: bool,
}

impl IdentityConfig {
    /// Reads the three sources; what is not there in any of them is refused by its name.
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
            of_pod: table.contains_key(POD_INDEX.path),
        })
    }

    /// The node's directory alone, for work on one that says itself whose it is.
    pub fn load_node_dir(sources: &Sources) -> Result<PathBuf, ConfigError> {
        let table = load::table(sources)?;
        let values = Values { table: &table };
        Ok(node_dir(&values.log_dir()?, node_id(&values)?))
    }

    /// The directory that holds everything of this node.
    pub fn node_dir(&self) -> PathBuf {
        node_dir(&self.log_dir, self.node_id)
    }
}

/// What `restore` needs of the configuration. The backup says which cluster it is of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RestoreConfig {
    /// As for `format`.
    pub node_id: NodeId,
    /// `dmq.kraft.cluster.id`, if it is set.
    pub cluster_id: Option<ClusterId>,
    /// `dmq.kraft.raft.log-dir`.
    pub log_dir: PathBuf,
    /// As for `format`.
    pub of_pod: bool,
    /// `store.url`.
    pub store_url: String,
    /// `store.user`, `store.password-file`.
    pub store_credentials: dmq_store::Credentials,
}

impl RestoreConfig {
    /// Reads the three sources.
    pub fn load(sources: &Sources) -> Result<Self, ConfigError> {
        let table = load::table(sources)?;
        let values = Values { table: &table };
        let (node_id, log_dir) = (node_id(&values)?, values.log_dir()?);
        Ok(Self {
            node_id,
            cluster_id: values.cluster_id()?,
            of_pod: table.contains_key(POD_INDEX.path),
            store_url: validate::store_url(&values, node_id, &node_dir(&log_dir, node_id))?,
            store_credentials: validate::store_credentials(&values)?,
            log_dir,
        })
    }

    /// The directory that holds everything of this node.
    pub fn node_dir(&self) -> PathBuf {
        node_dir(&self.log_dir, self.node_id)
    }
}

#[cfg(test)]
mod tests;
