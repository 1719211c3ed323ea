//! Golden-file tests. The expected output is plain YAML that can be passed to `kubectl apply`.

use std::fmt::Write as _;

use dmq_crd::names;
use serde_json::Value;

use super::super::{Desired, OwnedResource, cluster_id};
use super::{CASES, case_dir, cluster, settings};

fn documents(resources: &[OwnedResource]) -> String {
    resources.iter().fold(String::new(), |mut text, manifest| {
        let yaml = serde_yaml::to_string(&manifest.body).unwrap();
        write!(text, "---\n{yaml}").unwrap();
        text
    })
}

#[test]
fn owned_resources_are_up_to_date() {
    let settings = settings();
    for case in CASES {
        let cluster = cluster(case);
        let id = cluster_id(&cluster);
        let mut desired = Desired::new(&cluster, &settings, &id);
        if cluster.spec.kafka.is_some() {
            desired = desired.with_protection(super::kafka::LISTENING);
        }
        let mut resources = desired.owned_resources();
        resources.push(OwnedResource::of(
            &desired.stateful_set(cluster.spec.replicas),
        ));
        let config = desired.config_map().data.unwrap_or_default();
        let directory = std::path::absolute(case_dir(case)).unwrap();
        dmq_golden::check_file(directory.join("resources.yaml"), &documents(&resources));
        dmq_golden::check_file(directory.join("node.yaml"), &config["node.yaml"]);
    }
}

/// Finds empty maps, empty lists and nulls. Server-side apply would take ownership of such fields
/// from other managers.
fn find_empty_fields(path: &str, value: &Value, found: &mut Vec<String>) {
    // `emptyDir: {}` is meaningful to Kubernetes.
    let meant = path.ends_with(".emptyDir");
    match value {
        Value::Null => found.push(format!("{path} is null")),
        Value::Object(members) if members.is_empty() && !meant => {
            found.push(format!("{path} is an empty map"));
        }
        Value::Array(items) if items.is_empty() => found.push(format!("{path} is an empty list")),
        Value::Object(members) => members
            .iter()
            .for_each(|(key, value)| find_empty_fields(&format!("{path}.{key}"), value, found)),
        Value::Array(items) => items
            .iter()
            .for_each(|value| find_empty_fields(&format!("{path}[]"), value, found)),
        _ => {}
    }
}

#[test]
fn manifests_have_no_status_or_empty_fields() {
    let settings = settings();
    for case in CASES {
        let cluster = cluster(case);
        let desired = Desired::new(&cluster, &settings, "dmq");
        let mut resources = desired.owned_resources();
        resources.push(OwnedResource::of(&desired.stateful_set(3)));
        for manifest in resources {
            let mut found = Vec::new();
            find_empty_fields(&manifest.name, &manifest.body, &mut found);
            assert!(
                found.is_empty(),
                "{case}: {}: {found:?}",
                manifest.resource.kind
            );
            assert!(
                manifest.body.get("status").is_none(),
                "{case}: {}",
                manifest.name
            );
            assert_eq!(manifest.body["kind"], manifest.resource.kind, "{case}");
            assert_eq!(
                manifest.body["apiVersion"], manifest.resource.api_version,
                "{case}"
            );
            assert_eq!(manifest.body["metadata"]["name"], manifest.name, "{case}");
        }
    }
}

#[test]
fn derived_names_stay_within_limits_for_the_longest_cluster_name() {
    let settings = settings();
    let cluster = cluster("five");
    let name = cluster.metadata.name.clone().unwrap();
    assert_eq!(name.len(), 40, "the longest name that the CRD allows");
    let desired = Desired::new(&cluster, &settings, "dmq");
    let resources = desired.owned_resources();
    // ConfigMap names can be up to 253 characters long.
    let short = resources
        .iter()
        .filter(|manifest| manifest.resource.kind != "ConfigMap");
    let of_resources = short.map(|manifest| manifest.name.clone());
    let others = [
        names::pod(&name, 6),
        names::identity(&name),
        names::voters(&name),
        names::operator_token(&name),
        // Kubernetes derives these: the `controller-revision-hash` label and the PVC name.
        format!("{name}-7f6d5c4b3a"),
        format!("data-{}", names::pod(&name, 6)),
    ];
    for made in of_resources.chain(others) {
        assert!(made.len() <= 63, "{made} has {} characters", made.len());
    }
}
