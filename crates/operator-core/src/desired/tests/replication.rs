//! Tests for the default replication factor.

use dmq_crd::DmqMetadataCluster;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;

use super::super::{Defaults, Desired, has_default_replication};
use super::create_once::identity;
use super::kafka::LISTENING;
use super::{cluster, settings};

/// What a reconcile leaves behind.
struct Owned {
    identity: ConfigMap,
    set: StatefulSet,
    for_brokers: Option<ConfigMap>,
}

impl Owned {
    fn of(cluster: &DmqMetadataCluster, has_default: bool) -> Self {
        let settings = settings();
        let desired = Desired::new(cluster, &settings, "dmq").with_protection(LISTENING);
        let desired = desired.with_defaults(Defaults {
            replication: has_default,
            ..Defaults::default()
        });
        Self {
            identity: desired.identity_config_map(&identity()),
            set: desired.stateful_set(3),
            for_brokers: desired.kafka_config_map(),
        }
    }

    fn created(cluster: &DmqMetadataCluster) -> Self {
        Self::of(cluster, has_default_replication(cluster, None, None, &[]))
    }

    fn reconciled(self, cluster: &DmqMetadataCluster, has_set: bool) -> Self {
        let set = has_set.then_some(&self.set);
        let has_default = has_default_replication(cluster, Some(&self.identity), set, &[]);
        Self {
            identity: self.identity,
            ..Self::of(cluster, has_default)
        }
    }

    /// Returns the nodes' value, and whether the brokers' file has the default.
    fn factor(&self) -> (Option<String>, bool) {
        let pod = self.set.spec.clone().unwrap().template.spec.unwrap();
        let mut variables = pod.containers[0].env.iter().flatten();
        let found = variables.find(|variable| variable.name.ends_with("REPLICATION_FACTOR"));
        let file = json!(self.for_brokers).to_string();
        (
            found.and_then(|variable| variable.value.clone()),
            file.contains("default.replication.factor=3"),
        )
    }
}

fn with_kafka() -> DmqMetadataCluster {
    let mut cluster = cluster("minimal");
    cluster.spec.kafka = Some(serde_json::from_value(json!({})).unwrap());
    cluster
}

#[test]
fn new_kafka_cluster_gets_three_replicas_unless_it_asks_for_another_number() {
    let mut cluster = with_kafka();
    for has_set in [false, true] {
        let owned = Owned::created(&cluster).reconciled(&cluster, has_set);
        assert_eq!(owned.factor(), (Some("3".to_owned()), true));
    }
    let key = "kafka.initial-replication-factor".to_owned();
    cluster.spec.config.insert(key, "1".to_owned());
    let small = Owned::created(&cluster);
    assert_eq!(small.factor(), (Some("1".to_owned()), false));
}

#[test]
fn existing_kafka_cluster_keeps_its_pods_and_its_brokers_file() {
    let mut given = with_kafka();
    let key = "kafka.initial-replication-factor".to_owned();
    given.spec.config.insert(key, "3".to_owned());
    for (cluster, has_set) in [(with_kafka(), true), (with_kafka(), false), (given, true)] {
        let before = Owned::of(&cluster, false);
        let after = Owned::of(&cluster, false).reconciled(&cluster, has_set);
        assert_eq!(after.set, before.set);
        assert_eq!(after.for_brokers, before.for_brokers);
    }
}

#[test]
fn older_quorum_gets_the_default_when_it_starts_to_serve_kafka() {
    let plain = cluster("minimal");
    let mut owned = Owned::of(&plain, false).reconciled(&plain, true);
    assert_eq!(owned.set, Owned::of(&plain, false).set);
    for _ in 0..2 {
        owned = owned.reconciled(&with_kafka(), true);
        assert_eq!(owned.factor(), (Some("3".to_owned()), true));
    }
}

#[test]
fn restored_cluster_gets_no_default() {
    let mut cluster = with_kafka();
    let bootstrap = json!({"restoreFrom": {"backup": {"name": "nightly"}}});
    cluster.spec.bootstrap = Some(serde_json::from_value(bootstrap).unwrap());
    assert_eq!(Owned::created(&cluster).factor(), (None, false));
}
