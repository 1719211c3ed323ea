//! Tests of the changes to the cluster-wide configs.

use dmq_crd::names::annotation::{CLUSTER_CONFIGS, MANAGED_CONFIGS};
use serde_json::{Value, json};

use super::cluster;
use crate::brokers::configs::ConfigsState::{self, Applied, Pending};
use crate::brokers::configs::DesiredConfigs;

const STORED: [(&str, &str); 4] = [
    ("min.insync.replicas", "3"),
    ("num.partitions", "12"),
    ("delete.topic.enable", "false"),
    ("log.retention.ms", "1"),
];

fn changes(desired: &str, managed: &str, is_settled: bool) -> (Value, ConfigsState) {
    let mut cluster = cluster();
    let annotations = json!({CLUSTER_CONFIGS: desired, MANAGED_CONFIGS: managed});
    cluster.metadata.annotations = serde_json::from_value(annotations).unwrap();
    let current = STORED.map(|(name, value)| {
        let row = json!({
            "name": name, "value": value, "source": "CLUSTER_DEFAULT", "type": "", "sensitive": false,
            "synonyms": [],
        });
        serde_json::from_value(row).unwrap()
    });
    let changes = DesiredConfigs::of(&cluster)
        .unwrap()
        .changes(&current, is_settled);
    (json!(changes.request), changes.state)
}

#[test]
fn other_spelling_of_a_stored_value_causes_no_write() {
    let desired = "num.partitions = 012\r\n\ndelete.topic.enable=FALSE\n";
    assert_eq!(changes(desired, "", true), (Value::Null, Applied));
    assert!(DesiredConfigs::of(&cluster()).is_none());
}

#[test]
fn removed_config_is_reset_and_unmanaged_ones_are_kept() {
    let managed = "num.partitions,delete.topic.enable,min.insync.replicas,never.set";
    let set = json!({"num.partitions": "6", "min.insync.replicas": "2"});
    let expected = json!({"set": set, "delete": ["delete.topic.enable"]});
    assert_eq!(
        changes("num.partitions=6", managed, false),
        (expected, Applied)
    );
}

#[test]
fn removed_replication_factor_is_never_unset() {
    let (request, _) = changes("", "default.replication.factor", true);
    let set = json!({"default.replication.factor": "3"});
    assert_eq!(request, json!({"set": set, "delete": []}));
}

#[test]
fn higher_minimum_isr_and_tiered_storage_wait_for_all_brokers() {
    for (name, value) in [
        ("min.insync.replicas", "4"),
        ("remote.log.storage.system.enable", "true"),
    ] {
        let desired = format!("{name}={value}");
        assert_eq!(changes(&desired, "", false), (Value::Null, Pending));
        assert_eq!(changes(&desired, "", true).0["set"], json!({name: value}));
    }
}

#[test]
fn rollback_to_a_chart_without_the_annotation_keeps_the_configs() {
    let mut cluster = cluster();
    let annotations = json!({MANAGED_CONFIGS: "min.insync.replicas"});
    cluster.metadata.annotations = serde_json::from_value(annotations).unwrap();
    let desired = DesiredConfigs::of(&cluster).unwrap();
    assert_eq!(
        (desired.changes(&[], true).request, desired.names()),
        (None, None)
    );
}
