//! The result of a finished backup, kept in its `dmq.io/result` annotation.
//!
//! Velero and `kubectl replace --force` recreate a resource with its annotations but without its
//! status. Without the record, the backup would run again and hold a later state under its old
//! name.

use dmq_crd::backup::{BackupPhase, Destination};
use dmq_crd::names::annotation;
use dmq_crd::{DmqMetadataBackup, DmqMetadataBackupStatus};
use kube::ResourceExt as _;
use serde::{Deserialize, Serialize};

/// The value of the annotation, as JSON. Later releases must be able to read it.
#[derive(Debug, Deserialize, Serialize)]
pub(crate) struct Record {
    /// The backup's name. A copy of the resource under another name is a new backup.
    pub(crate) name: String,
    /// The backup's `spec.clusterName`. A copy that names another quorum is a new backup too.
    pub(crate) cluster: String,
    /// The ID of the quorum's [`Origin`](super::ownership::Origin), if known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) quorum: Option<String>,
    /// The quorum's default destination, if the file was written there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) destination: Option<Destination>,
    pub(crate) status: DmqMetadataBackupStatus,
}

impl Record {
    /// Returns the backup's record, unless it describes another backup or another run.
    pub(crate) fn of(backup: &DmqMetadataBackup) -> Option<Self> {
        let text = backup.annotations().get(annotation::RESULT)?;
        let record: Self = serde_json::from_str(text).ok()?;
        let is_result = if backup.is_finished() {
            backup.status.as_ref() == Some(&record.status)
        } else {
            let phase = record.status.phase;
            matches!(phase, Some(BackupPhase::Completed | BackupPhase::Failed))
        };
        let is_same =
            record.name == backup.name_any() && record.cluster == backup.spec.cluster_name;
        (is_result && is_same).then_some(record)
    }
}

/// Fills in a lost status, so that readers need not wait for the backup controller to write it.
pub(crate) fn with_recorded_status(mut backup: DmqMetadataBackup) -> DmqMetadataBackup {
    if let Some(record) = Record::of(&backup) {
        backup.status = Some(record.status);
    }
    backup
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const COMPLETED: &str =
        r#"{"name": "now", "cluster": "meta", "status": {"phase": "Completed", "index": 7}}"#;

    fn status_with(name: &str, record: &str, status: &Value) -> Value {
        let backup = json!({
            "metadata": {"name": name, "annotations": {"dmq.io/result": record}},
            "spec": {"clusterName": "meta"}, "status": status,
        });
        json!(with_recorded_status(serde_json::from_value(backup).unwrap()).status)
    }

    #[test]
    fn record_replaces_a_lost_or_unfinished_status() {
        for status in [Value::Null, json!({"phase": "Running"})] {
            let expected = json!({"phase": "Completed", "index": 7});
            assert_eq!(status_with("now", COMPLETED, &status), expected);
        }
    }

    #[test]
    fn record_of_another_backup_or_run_is_ignored() {
        assert_eq!(status_with("copy", COMPLETED, &Value::Null), Value::Null);
        let other_quorum = COMPLETED.replace("meta", "other");
        assert_eq!(status_with("now", &other_quorum, &Value::Null), Value::Null);
        let rerun = json!({"phase": "Completed", "index": 9});
        assert_eq!(status_with("now", COMPLETED, &rerun), rerun);
    }

    #[test]
    fn invalid_record_is_ignored() {
        let running = COMPLETED.replace("Completed", "Running");
        let truncated = (0..COMPLETED.len()).map(|length| &COMPLETED[..length]);
        for record in truncated.chain([running.as_str(), "null", "[]"]) {
            assert_eq!(status_with("now", record, &Value::Null), Value::Null);
        }
    }
}
