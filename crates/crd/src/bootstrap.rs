//! How a quorum begins.

use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::backup::Destination;
use crate::rule::{Says, rule};

/// How the quorum begins. Left out: empty.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct Bootstrap {
    /// The backup that the quorum begins with: exactly one of `backup` and `file`. It is restored once, into empty volumes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore_from: Option<RestoreFrom>,
}

/// A backup that a quorum begins with: exactly one of `backup` and `file`.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
#[schemars(transform = source_rules)]
pub struct RestoreFrom {
    /// A `DmqMetadataBackup` of the same namespace that is `Completed`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupRef>,
    /// The file of a backup that was made in another namespace or Kubernetes cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<BackupFile>,
    /// The last `incarnation` that `GET /quorum` of the old quorum showed, such as 2-00c0ffee00c0ffee. It is needed if that
    /// quorum was restored or recovered after the backup was made: otherwise epochs that brokers still know are given out again.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 40))]
    pub last_incarnation: Option<String>,
}

fn source_rules(schema: &mut Schema) {
    rule(
        schema,
        "",
        "has(self.backup) != has(self.file)",
        Says::Invalid("restoreFrom takes exactly one of backup and file"),
    );
    rule(
        schema,
        "lastIncarnation",
        "!has(self.lastIncarnation) || self.lastIncarnation.matches('^[1-9][0-9]{0,17}(-[0-9a-fA-F]{1,16})?$')",
        Says::Must("be as GET /quorum shows it, such as 2-00c0ffee00c0ffee"),
    );
}

/// A `DmqMetadataBackup` of the same namespace.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct BackupRef {
    /// Name of the `DmqMetadataBackup`.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// The file of a backup.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = file_rules)]
pub struct BackupFile {
    /// Where the file lies, with the credentials to read it. `prefix` does not matter.
    pub destination: Destination,
    /// The file, as `status.location` of its `DmqMetadataBackup` shows it, such as `s3://my-backups/dmq/meta-1.backup`.
    #[schemars(length(min = 1, max = 1024))]
    pub location: String,
    /// SHA-256 of the file, as `status.checksum` and `sha256sum` show it. Left out: only the checksums in the file itself are
    /// compared.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    // Longer than a sum, so that the rule below can name what is wrong with `sha256:…`.
    #[schemars(length(max = 128))]
    pub checksum: Option<String>,
}

fn file_rules(schema: &mut Schema) {
    rule(
        schema,
        "location",
        "self.location.matches('^(s3|gs|https|claim)://[^/ ]+/[^ ]+$')",
        Says::Must("be a whole location, such as s3://my-backups/dmq/meta-1.backup"),
    );
    rule(
        schema,
        "checksum",
        "!has(self.checksum) || self.checksum.matches('^[0-9a-fA-F]{64}$')",
        Says::Must("be 64 hexadecimal digits"),
    );
}
