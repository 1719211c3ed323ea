//! The initial state of a quorum.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::backup::Destination;
use crate::rule::{Violation, rule};

/// Initial state of the quorum. If omitted, the quorum starts empty.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct Bootstrap {
    /// Backup to initialise the quorum from. Set exactly one of `backup` or `file`. The backup is
    /// restored once, into empty volumes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore_from: Option<RestoreFrom>,
}

/// Backup to initialise the quorum from. Set exactly one of `backup` or `file`.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = source_rules)]
pub struct RestoreFrom {
    /// A `Completed` `DmqMetadataBackup` in the same namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupRef>,
    /// A backup file, for backups taken in another namespace or Kubernetes cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<BackupFile>,
    /// The last `incarnation` that the old quorum reported in `GET /quorum`, such as
    /// 2-00c0ffee00c0ffee. Required if that quorum was restored or recovered after the backup was
    /// taken; otherwise the new quorum reuses epochs that brokers have already seen. Always
    /// required if the quorum serves Kafka, except for a backup written by `kafka import` or
    /// `kafka rebuild`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 40))]
    pub last_incarnation: Option<String>,
}

fn source_rules(schema: &mut Schema) {
    rule(
        schema,
        "",
        "has(self.backup) != has(self.file)",
        Violation::Invalid("restoreFrom must set exactly one of backup or file"),
    );
    rule(
        schema,
        "lastIncarnation",
        "!has(self.lastIncarnation) || self.lastIncarnation.matches('^[1-9][0-9]{0,17}(-[0-9a-fA-F]{1,16})?$')",
        Violation::Must("be an incarnation as reported by GET /quorum, such as 2-00c0ffee00c0ffee"),
    );
}

/// Reference to a `DmqMetadataBackup` in the same namespace.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BackupRef {
    /// Name of the `DmqMetadataBackup`.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// Reference to a backup file.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = file_rules)]
pub struct BackupFile {
    /// Store that holds the file, and the credentials to read it. `prefix` is ignored.
    pub destination: Destination,
    /// Location of the file, as shown in `status.location` of its `DmqMetadataBackup`, such as
    /// `s3://my-backups/dmq/meta-1.backup`.
    #[schemars(length(min = 1, max = 1024))]
    pub location: String,
    /// Expected SHA-256 checksum of the file, as shown by `status.checksum` or `sha256sum`. If
    /// omitted, only the file's internal checksums are verified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    // Allow more than 64 characters, so that a `sha256:…` value gets the rule's clearer message.
    #[schemars(length(max = 128))]
    pub checksum: Option<String>,
}

fn file_rules(schema: &mut Schema) {
    rule(
        schema,
        "location",
        "self.location.matches('^(s3|gs|https?|claim)://[^/ ]+/[^ ]+$')",
        Violation::Must("be a full URL, such as s3://my-backups/dmq/meta-1.backup"),
    );
    rule(
        schema,
        "checksum",
        "!has(self.checksum) || self.checksum.matches('^[0-9a-fA-F]{64}$')",
        Violation::Must("be 64 hexadecimal digits"),
    );
}
