//! Tests for the spec validation that the operator performs.

use dmq_crd::DmqMetadataCluster;
use serde_json::{Value, json};

use super::super::invalid;
use super::{CASES, cluster, settings};

/// Loads a test case and merges `change` into it.
fn with(case: &str, change: Value) -> DmqMetadataCluster {
    let mut object = json!(cluster(case));
    merge(&mut object, change);
    serde_json::from_value(object).unwrap()
}

fn merge(into: &mut Value, change: Value) {
    match (into, change) {
        (Value::Object(into), Value::Object(change)) => {
            for (key, value) in change {
                merge(into.entry(key).or_insert(Value::Null), value);
            }
        }
        (into, change) => *into = change,
    }
}

fn assert_invalid(cluster: &DmqMetadataCluster, words: &[&str]) {
    let messages = invalid(cluster, &settings());
    let all = |message: &String| words.iter().all(|word| message.contains(word));
    assert!(
        messages.iter().any(all),
        "no message contains {words:?}: {messages:?}"
    );
}

#[test]
fn golden_cases_are_valid() {
    for case in CASES {
        assert_eq!(invalid(&cluster(case), &settings()), [""; 0], "{case}");
    }
}

#[test]
fn invalid_name_cluster_id_or_domain_is_rejected() {
    for name in ["1meta", "a.b"] {
        let cluster = with("minimal", json!({ "metadata": { "name": name } }));
        assert_invalid(&cluster, &["metadata.name", name, "start with a letter"]);
    }
    let cluster = with("minimal", json!({ "spec": { "clusterId": "a b" } }));
    assert_invalid(&cluster, &["spec.clusterId", "'a b'", "1 to 64"]);
    let cluster = with(
        "minimal",
        json!({ "spec": { "clusterDomain": "no domain" } }),
    );
    assert_invalid(&cluster, &["spec.clusterDomain", "no domain"]);
}

#[test]
fn maintenance_window_that_never_opens_is_rejected() {
    let with_window = |schedule: &str| {
        let window =
            json!({ "maintenanceWindow": { "schedule": schedule, "durationMinutes": 60 } });
        with("minimal", json!({ "spec": { "updateStrategy": window } }))
    };
    assert_invalid(
        &with_window("0 3 31 2 *"),
        &["maintenanceWindow", "0 3 31 2 *", "a real date"],
    );
    let rare = with_window("0 3 29 2 *");
    assert_eq!(invalid(&rare, &settings()), [""; 0]);
}

#[test]
fn invalid_images_and_versions_are_rejected() {
    let spec = |spec: Value| with("minimal", json!({ "spec": spec }));
    assert_invalid(
        &spec(json!({ "version": "latest" })),
        &["spec.version", "'latest'", "0.7.0"],
    );
    assert_invalid(
        &spec(json!({ "image": { "repository": "a b" } })),
        &["spec.image", "'a b:0.1.0'"],
    );
    let sidecar = json!({ "store": { "postgres": { "sidecar": { "image": "postgres:" } } } });
    assert_invalid(
        &spec(sidecar),
        &["spec.store.postgres.sidecar.image", "'postgres:'"],
    );
}

#[test]
fn invalid_quantities_are_rejected() {
    let spec = |spec: Value| with("minimal", json!({ "spec": spec }));
    assert_invalid(
        &spec(json!({ "storage": { "size": "10GB" } })),
        &["spec.storage.size", "'10GB'"],
    );
    let sidecar =
        json!({ "store": { "postgres": { "sidecar": { "storage": { "size": "big" } } } } });
    assert_invalid(&spec(sidecar), &["storage.size", "'big'"]);
    let pod = json!({ "pod": { "resources": { "requests": { "memory": "1 GB" } } } });
    assert_invalid(
        &spec(pod),
        &["spec.pod.resources.requests.memory", "'1 GB'"],
    );
}

#[test]
fn external_postgres_template_and_host_are_validated() {
    let external = |change: Value| {
        let change = json!({ "spec": { "store": { "postgres": { "external": change } } } });
        with("external-postgres", change)
    };
    let template = |text: &str| external(json!({ "databaseTemplate": text }));
    assert_invalid(&template("dmq"), &["databaseTemplate", "'dmq'", "{id}"]);
    assert_invalid(
        &template("dmq_{id}_{pod}"),
        &["'dmq_7_{pod}'", "placeholders"],
    );
    let long = format!("{}{{id}}", "x".repeat(63));
    assert_invalid(&template(&long), &["at most 63"]);
    assert_invalid(
        &external(json!({ "host": "me@db:5432" })),
        &["external.host", "without port"],
    );
}

#[test]
fn unsupported_config_keys_and_values_are_rejected() {
    let config = |key: &str, value: &str| {
        let mut cluster = cluster("minimal");
        cluster.spec.config.insert(key.to_owned(), value.to_owned());
        cluster
    };
    assert_invalid(
        &config("server.port", "1"),
        &["spec.config[server.port]", "managed by the operator"],
    );
    let url = config("store.url", "postgres://u:secret@h/d");
    assert_invalid(&url, &["spec.config[store.url]", "'***'"]);
    assert_invalid(&config("no.such", "1"), &["spec.config[no.such]"]);
    // Only a node can parse the mapping rules.
    for key in dmq_settings::spec_config::all().filter(|it| !it.path.ends_with("rules")) {
        assert_invalid(&config(key.path, "a=b=c"), &[key.path, "'a=b=c'"]);
    }
    let key = "broker.session-timeout-ms";
    assert_invalid(&config(key, "99"), &[key, "'99'", "100 to 3600000"]);
    assert_invalid(&config(key, "9s"), &[key, "'9s'"]);
    assert_invalid(&config("log.format", "xml"), &["human or json"]);
    assert_invalid(&config("log.level", "a=b=c"), &["log.level", "'a=b=c'"]);
    assert_invalid(&config("log.level", "verbose"), &["log.level", "trace, or"]);
    assert_invalid(
        &config("dmq.kraft.raft.snapshot-interval-ms", "5"),
        &["100 to"],
    );
    assert_invalid(&config("dmq.kraft.raft.kept-entries", "-1"), &["0 to"]);
}

#[test]
fn reserved_and_duplicate_env_vars_are_rejected() {
    let env = |names: &[&str]| {
        let mut cluster = cluster("minimal");
        let variable = |name: &&str| json!({ "name": name, "value": "1" });
        let list: Value = names.iter().map(variable).collect();
        cluster.spec.pod.env = serde_json::from_value(list).unwrap();
        cluster
    };
    for name in ["DMQ_KRAFT_NODE_ID", "SERVER_PORT", "STORE_URL", "LOG_LEVEL"] {
        assert_invalid(&env(&[name]), &["spec.pod.env", name, "spec.config"]);
    }
    assert_invalid(&env(&["A", "A"]), &["spec.pod.env", "duplicate"]);
}

#[test]
fn invalid_labels_and_annotations_are_rejected() {
    let pod = |pod: Value| with("minimal", json!({ "spec": { "pod": pod } }));
    assert_invalid(
        &pod(json!({ "labels": { "team": "a b" } })),
        &["spec.pod.labels[team]", "'a b'"],
    );
    assert_invalid(
        &pod(json!({ "labels": { "a b": "c" } })),
        &["spec.pod.labels[a b]"],
    );
    let kubectls = json!({ "annotations": { "kubectl.kubernetes.io/restartedAt": "1" } });
    assert_invalid(&pod(kubectls), &["spec.pod.annotations", "restartedAt"]);
}
