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

/// Returns a simple diff that omits the common leading and trailing lines.
fn difference(expected: &str, found: &str) -> String {
    let (old, new): (Vec<&str>, Vec<&str>) = (expected.lines().collect(), found.lines().collect());
    let same =
        |pairs: &mut dyn Iterator<Item = (&&str, &&str)>| pairs.take_while(|(a, b)| a == b).count();
    let head = same(&mut old.iter().zip(&new));
    let rest = old.len().min(new.len()) - head;
    let tail = same(&mut old.iter().rev().zip(new.iter().rev())).min(rest);
    let lines = |sign: &str, lines: &[&str]| {
        let mark = |text: String, line: &&str| text + sign + " " + line + "\n";
        lines.iter().fold(String::new(), mark)
    };
    format!(
        "line {}:\n{}{}",
        head + 1,
        lines("-", &old[head..old.len() - tail]),
        lines("+", &new[head..new.len() - tail])
    )
}

fn compare(case: &str, file: &str, found: &str) -> Option<String> {
    let path = case_dir(case).join(file);
    if std::env::var_os("UPDATE_GOLDENS").is_some() {
        std::fs::write(&path, found).unwrap();
        return None;
    }
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    (expected != found).then(|| format!("{case}/{file}, {}", difference(&expected, found)))
}

#[test]
fn owned_resources_match_the_golden_files() {
    let settings = settings();
    let differences: Vec<String> = CASES
        .into_iter()
        .flat_map(|case| {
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
            [
                compare(case, "resources.yaml", &documents(&resources)),
                compare(case, "node.yaml", &config["node.yaml"]),
            ]
        })
        .flatten()
        .collect();
    assert!(
        differences.is_empty(),
        "{}\nIf this change is intended, rerun with UPDATE_GOLDENS=1",
        differences.join("\n")
    );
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
