//! Tests for task pods.

use dmq_crd::names::{self, label};
use serde_json::{Value, json};

use super::super::{Desired, Task};
use super::{CASES, cluster, settings};

fn pod(case: &str) -> Value {
    let (cluster, settings) = (cluster(case), settings());
    let task = Task {
        name: "a-task".to_owned(),
        ordinal: 2,
        command: vec!["recover".to_owned(), "--force-cluster-id=c".to_owned()],
        volumes: Vec::new(),
    };
    serde_json::to_value(Desired::new(&cluster, &settings, "c").task_pod(&task)).unwrap()
}

#[test]
fn task_pod_runs_once_and_mounts_the_volumes_of_its_member() {
    let pod = pod("sqlite");
    let spec = &pod["spec"];
    assert_eq!(spec["restartPolicy"], "OnFailure");
    assert_eq!(spec["initContainers"], Value::Null);
    let container = &spec["containers"][0];
    let expected = json!([
        "recover",
        "--force-cluster-id=c",
        "--config",
        "/etc/dmq/node.yaml"
    ]);
    assert_eq!(container["args"], expected);
    assert_eq!(container["readinessProbe"], Value::Null);
    let volumes = spec["volumes"].as_array().unwrap();
    let claims = volumes
        .iter()
        .filter_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str());
    let claims: Vec<&str> = claims.collect();
    let name = cluster("sqlite").metadata.name.unwrap();
    let expected = ["log", "data"].map(|template| names::claim(template, &name, 2));
    assert_eq!(claims, expected);
    assert_eq!(pod["metadata"]["ownerReferences"][0]["controller"], true);
}

/// Otherwise the StatefulSet would adopt the pod and Services would route clients to it.
#[test]
fn task_pod_does_not_match_the_member_selector() {
    for case in CASES {
        let pod = pod(case);
        let labels = &pod["metadata"]["labels"];
        assert_eq!(labels[label::INSTANCE], Value::Null, "{case}");
        assert_eq!(labels[label::NAME], names::APP, "{case}");
        assert_eq!(labels[label::POD_INDEX], "2", "{case}");
        let mounts = pod["spec"]["containers"][0]["volumeMounts"].as_array();
        for mount in mounts.unwrap() {
            let volumes = pod["spec"]["volumes"].as_array().unwrap();
            let is_there = volumes.iter().any(|volume| volume["name"] == mount["name"]);
            assert!(is_there, "{case}: {mount}");
        }
    }
}
