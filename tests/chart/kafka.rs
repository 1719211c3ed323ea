//! Renders the `dmq-kafka` chart. `e2e::kafka::chart` installs it.

use std::process::Command;

use dmq_crd::DmqMetadataCluster;
use dmq_harness::checkout;
use dmq_harness::kube::chart;
use serde_json::{Value, json};

use super::{helm, lost, objects, typed};

fn rendered(values: &Value) -> Result<String, String> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), values.to_string()).unwrap();
    let (chart, values) = (chart("dmq-kafka"), file.path().to_str().unwrap());
    helm(&[
        "template",
        "kafka",
        &chart,
        "--kube-version=1.29.0",
        "--values",
        values,
    ])
}

fn object(values: &Value, kind: &str, name: &str) -> Value {
    objects(&rendered(values).unwrap())[&(kind.to_owned(), format!("default/{name}"))].clone()
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn output_is_repeatable_and_the_quorum_has_no_unknown_field() {
    let values = json!({
        "scram": {"enabled": true}, "tls": {"secretName": "tls"}, "external": {"enabled": true},
        "quorum": {"config": {"log.level": "debug"}},
    });
    assert_eq!(rendered(&values).unwrap(), rendered(&values).unwrap());
    let quorum = object(&values, "DmqMetadataCluster", "kafka-meta");
    assert_eq!(
        lost(&quorum, &typed::<DmqMetadataCluster>(&quorum), ""),
        [""; 0]
    );
    let config = &quorum["spec"]["config"];
    assert_eq!(
        [&config["log.level"], &config["kafka.sizes.listener"]],
        ["debug", "INTERNAL"]
    );
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn property_replaces_the_pods_but_scaling_does_not() {
    let template =
        |values: &Value| object(values, "StatefulSet", "kafka")["spec"]["template"].clone();
    let values = json!({"properties": {"log.segment.bytes": 1_073_741_824, "a": "x: \"y\"", "b": 0.5, "c": false}});
    assert_eq!(template(&json!({})), template(&json!({"replicas": 5})));
    assert_ne!(template(&json!({})), template(&values));
    // Pods that have not been replaced yet read this too.
    let shared = |values: &Value| object(values, "ConfigMap", "kafka");
    assert_eq!(shared(&json!({})), shared(&values));
    let annotations = &template(&values)["metadata"]["annotations"];
    let text = annotations["dmq.io/server-properties"].as_str().unwrap();
    let expected = "a=x: \"y\"\nb=0.5\nc=false\nlog.segment.bytes=1073741824";
    assert!(text.trim_end().ends_with(expected), "{text}");
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn each_broker_gets_its_own_load_balancer() {
    let external = json!({"enabled": true, "type": "LoadBalancer", "host": "k{id}.example", "annotations": {"dns": "k{id}.example"}});
    let service = object(
        &json!({"external": external}),
        "Service",
        "kafka-2-external",
    );
    assert_eq!(service["metadata"]["annotations"]["dns"], "k2.example");
    assert_eq!(
        service["spec"]["ports"],
        json!([{"name": "external", "port": 9094}])
    );
}

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn unsafe_or_unknown_value_is_rejected_with_its_name() {
    for (values, expected) in [
        (json!({"replicas": 2}), "replicas"),
        (
            json!({"properties": {"super.users": "User:a"}}),
            "super.users",
        ),
        (
            json!({"quorum": {"kafka": {"superUsers": ["User:a"]}}}),
            "superUsers",
        ),
        (
            json!({"quorum": {"config": {"kafka.listener-name": "A"}}}),
            "kafka.listener-name is set",
        ),
        (
            json!({"scram": {"enabled": true}, "properties": {"authorizer.class.name": ""}}),
            "authorizer.class.name is set",
        ),
        (json!({"replica": 3}), "replica"),
        (
            json!({"properties": {"node.id": 1}}),
            "node.id is set by the chart",
        ),
        (
            json!({"properties": {"min.insync.replicas": "1"}}),
            "can lose records",
        ),
        (json!({"properties": {"a": "b\nnode.id=1"}}), "properties/a"),
        (json!({"external": {"host": "$(id)"}}), "external/host"),
        (
            json!({"external": {"enabled": true, "type": "LoadBalancer"}}),
            "must contain {id}",
        ),
    ] {
        let error = rendered(&values).unwrap_err();
        assert!(error.contains(expected), "{values}: {error}");
    }
}

/// What Kubernetes does not let an upgrade change, and what clients and the stored data depend on.
const STABLE_FIELDS: [&str; 9] = [
    "/spec/selector",
    "/spec/serviceName",
    "/spec/podManagementPolicy",
    "/spec/volumeClaimTemplates",
    "/spec/clusterIP",
    "/spec/ports",
    "/spec/storage",
    "/spec/store",
    "/metadata/annotations/dmq.io~1kafka-passwords",
];

#[test]
#[ignore = "needs Helm: cargo xtask test chart"]
fn release_5_values_render_the_same_names_and_immutable_fields() {
    let golden = checkout().join("tests/golden/release-5");
    let directory = tempfile::tempdir().unwrap();
    let copy = directory.path().join("dmq-kafka");
    let mut cp = Command::new("cp");
    cp.args(["-R", &chart("dmq-kafka")]).arg(&copy);
    assert!(cp.status().unwrap().success());
    // `helm upgrade --reuse-values` also replaces the new chart's defaults.
    std::fs::copy(
        golden.join("dmq-kafka-values.yaml"),
        copy.join("values.yaml"),
    )
    .unwrap();
    let released = objects(&std::fs::read_to_string(golden.join("dmq-kafka.yaml")).unwrap());
    assert!(!released.is_empty());
    for chart in [copy.to_str().unwrap(), &chart("dmq-kafka")] {
        let values = "--set=scram.enabled=true,external.enabled=true,tls.secretName=tls";
        let text = helm(&["template", "kafka", chart, "--kube-version=1.29.0", values]);
        let now = objects(&text.unwrap());
        for (key, before) in &released {
            assert!(now.contains_key(key), "{key:?} is missing");
            for field in STABLE_FIELDS {
                assert_eq!(
                    now[key].pointer(field),
                    before.pointer(field),
                    "{key:?} {field}"
                );
            }
        }
    }
}
