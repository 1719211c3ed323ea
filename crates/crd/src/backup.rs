//! Backups: the kind `DmqMetadataBackup` for one of them, and the schedule of a quorum that makes them.

mod destination;
mod schedule;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::CustomResource;
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

pub use self::destination::{Azure, Claim, Destination, DestinationKind, Gcs, S3};
pub use self::schedule::BackupSettings;
pub(crate) use self::schedule::cron_line;
use crate::rule::{Says, rule};

/// One backup of a quorum: a file with every write that was answered before it began.
#[derive(CustomResource, JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "dmq.io",
    version = "v1alpha1",
    kind = "DmqMetadataBackup",
    plural = "dmqmetadatabackups",
    singular = "dmqmetadatabackup",
    shortname = "dmqmb",
    doc = "One backup of a DMQ metadata quorum: a file with every write that was answered before it began. The file outlives this object.",
    namespaced,
    status = "DmqMetadataBackupStatus",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterName"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(
        name = "Index",
        type_ = "integer",
        format = "int64",
        json_path = ".status.index"
    ),
    printcolumn(
        name = "Size",
        type_ = "integer",
        format = "int64",
        json_path = ".status.size"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Location",
        type_ = "string",
        json_path = ".status.location",
        priority = 1
    ),
    printcolumn(
        name = "Error",
        type_ = "string",
        json_path = ".status.error",
        priority = 1
    )
)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = rules)]
#[allow(
    clippy::duplicated_attributes,
    reason = "each column has a type of its own"
)]
pub struct DmqMetadataBackupSpec {
    /// Name of the `DmqMetadataCluster` in the same namespace. Cannot be changed.
    #[schemars(length(min = 1, max = 40))]
    pub cluster_name: String,
    /// Where the file goes. Default: `spec.backup.destination` of the `DmqMetadataCluster`. Cannot be changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination: Option<Destination>,
}

fn rules(schema: &mut Schema) {
    rule(
        schema,
        "",
        "self == oldSelf",
        Says::Forbidden("spec of a backup cannot be changed: create another DmqMetadataBackup"),
    );
}

/// What became of the backup.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct DmqMetadataBackupStatus {
    /// How far it is. Only the file of a completed backup can be used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<BackupPhase>,
    /// Length of the file in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<i64>,
    /// Log index of the last write in it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub index: Option<i64>,
    /// Raft term of that write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub term: Option<i64>,
    /// Name of the DMQ cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// SHA-256 of the file, as `sha256sum` shows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub checksum: Option<String>,
    /// The file, such as `s3://bucket/prefix/name`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<String>,
    /// When it began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When it was completed, or given up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<Time>,
    /// Why it failed, or what it waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// How far a backup is.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum BackupPhase {
    /// It has not begun.
    #[default]
    Pending,
    /// The file is being written, or written again after a failure.
    Running,
    /// The whole file is there and was read back.
    Completed,
    /// There is no file. Create another `DmqMetadataBackup` to try again.
    Failed,
}

impl DmqMetadataBackup {
    /// How far it is.
    pub fn phase(&self) -> BackupPhase {
        let status = self.status.as_ref();
        status.and_then(|status| status.phase).unwrap_or_default()
    }

    /// The first part of the uid. It tells backups of the same name apart.
    pub fn short_uid(&self) -> &str {
        let uid = self.metadata.uid.as_deref().unwrap_or_default();
        uid.split('-').next().unwrap_or_default()
    }

    /// Nothing more happens to it.
    pub fn is_finished(&self) -> bool {
        matches!(self.phase(), BackupPhase::Completed | BackupPhase::Failed)
    }
}
