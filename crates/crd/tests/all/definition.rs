//! Tests of the generated CRDs: size, defaults, descriptions and the committed manifests.

use dmq_crd::StoreKind;
use dmq_crd::definition::{backup_definition, definition, topic_definition, user_definition};
use dmq_crd::{DmqMetadataCluster, DmqMetadataClusterSpec};
use dmq_settings::table::{
    ELECTION_TIMEOUT_MS, HEARTBEAT_INTERVAL_MS, KAFKA_NODE_ID_BASE, SERVER_PORT, SNAPSHOT_BYTES,
};
use serde_json::{Value, json};

const COMMITTED: [&str; 4] = [
    include_str!("../../../../manifests/crds/dmqmetadataclusters.yaml"),
    include_str!("../../../../manifests/crds/dmqmetadatabackups.yaml"),
    include_str!("../../../../manifests/crds/dmqtopics.yaml"),
    include_str!("../../../../manifests/crds/dmqusers.yaml"),
];

fn json_of_definition() -> Value {
    serde_json::to_value(definition()).expect("the CRD should serialise to JSON")
}

fn schema() -> Value {
    schema_of(&json_of_definition())
}

fn schema_of(definition: &Value) -> Value {
    definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"].clone()
}

/// `kubectl apply` stores a copy of the CRD in an annotation, which is limited to 262,144 bytes.
#[test]
fn crd_is_smaller_than_110_kib() {
    let bytes = json_of_definition().to_string().len();
    assert!(bytes < 110 * 1024, "{bytes}");
}

#[test]
fn committed_crds_are_up_to_date() {
    for (committed, now) in COMMITTED.iter().zip([
        definition(),
        backup_definition(),
        topic_definition(),
        user_definition(),
    ]) {
        let committed: Value = serde_yaml::from_str(committed).unwrap();
        let now = serde_json::to_value(now).unwrap();
        assert!(same(&committed, &now), "run `cargo xtask crds --write`");
    }
}

/// Compares two JSON values, treating `7.0` and `7` as equal.
fn same(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Number(left), Value::Number(right)) => left.as_f64() == right.as_f64(),
        (Value::Array(left), Value::Array(right)) => {
            left.len() == right.len()
                && left
                    .iter()
                    .zip(right)
                    .all(|(left, right)| same(left, right))
        }
        (Value::Object(left), Value::Object(right)) => {
            left.len() == right.len()
                && left
                    .iter()
                    .all(|(key, left)| right.get(key).is_some_and(|right| same(left, right)))
        }
        _ => left == right,
    }
}

/// Helm would interpret `{{` as the start of a template action.
#[test]
fn committed_crds_contain_no_helm_delimiters() {
    assert!(!COMMITTED.concat().contains("{{"));
}

#[test]
fn missing_spec_gets_the_default_spec() {
    let spec = &schema()["properties"]["spec"];
    assert_eq!(spec["default"], json!(DmqMetadataClusterSpec::default()));
    let read: DmqMetadataClusterSpec = serde_json::from_str("{}").unwrap();
    assert_eq!(read, DmqMetadataClusterSpec::default());
    assert_eq!(read.replicas, 3);
    assert!(matches!(read.store.kind(), Some(StoreKind::Sidecar(_))));
}

#[test]
fn default_status_has_a_pending_ready_condition() {
    let status = &schema()["properties"]["status"];
    assert_eq!(status["default"], json!({}));
    assert_eq!(status["properties"]["phase"]["default"], json!("Pending"));
    let ready = &status["properties"]["conditions"]["default"][0];
    assert_eq!(ready["type"], json!("Ready"));
    assert_eq!(ready["status"], json!("Unknown"));
    let object = json!({
        "metadata": {},
        "spec": {},
        "status": {"phase": status["properties"]["phase"]["default"], "conditions": [ready]},
    });
    let read: DmqMetadataCluster = serde_json::from_value(object).unwrap();
    assert_eq!(read.status.unwrap().conditions[0].reason, "Pending");
}

#[test]
fn every_field_has_a_description() {
    let mut undocumented = Vec::new();
    for definition in [
        definition(),
        backup_definition(),
        topic_definition(),
        user_definition(),
    ] {
        let schema = schema_of(&serde_json::to_value(definition).unwrap());
        for part in ["spec", "status"] {
            find_undocumented(&schema["properties"][part], part, &mut undocumented);
        }
    }
    assert!(
        undocumented.is_empty(),
        "fields without a description: {undocumented:#?}"
    );
}

/// Fields that embed core Kubernetes types.
const EMBEDDED: [&str; 9] = [
    "affinity",
    "clients",
    "containerSecurityContext",
    "env",
    "prometheus",
    "resources",
    "securityContext",
    "tolerations",
    "topologySpreadConstraints",
];

/// Collects the paths of fields that have no description, without descending into core Kubernetes
/// types.
fn find_undocumented(schema: &Value, path: &str, undocumented: &mut Vec<String>) {
    if schema["description"].as_str().is_none_or(str::is_empty) {
        undocumented.push(path.to_owned());
    }
    let name = path.rsplit('.').next().unwrap_or_default();
    // `spec.kafka.tls` refers to the descriptions of `spec.tls.peers`.
    if EMBEDDED.contains(&name) || path == "spec.kafka.tls" {
        return;
    }
    let items = schema.pointer("/items/properties");
    for properties in [schema.get("properties"), items].into_iter().flatten() {
        for (field, schema) in properties.as_object().into_iter().flatten() {
            find_undocumented(schema, &format!("{path}.{field}"), undocumented);
        }
    }
}

/// An unquoted `cpu: 0.5` is a float, which the schema does not allow. The user should get a single
/// error, and the field's description should show the correct form.
#[test]
fn invalid_quantity_causes_one_error_and_the_format_is_documented() {
    let schema = schema();
    for resources in [
        "/properties/spec/properties/pod/properties/resources",
        "/properties/spec/properties/store/properties/postgres/properties/sidecar/properties/resources",
    ] {
        let resources = schema.pointer(resources).unwrap();
        let description = resources["description"].as_str().unwrap();
        assert!(description.contains("cpu: 500m"), "{description}");
        for amounts in ["limits", "requests"] {
            let amount = &resources["properties"][amounts]["additionalProperties"];
            assert_eq!(amount["x-kubernetes-int-or-string"], true);
            assert_eq!(amount.get("anyOf"), None, "anyOf would duplicate errors");
        }
    }
}

/// A spec field that maps to a node setting must not accept values that the node rejects.
#[test]
fn spec_fields_have_the_same_ranges_and_defaults_as_node_settings() {
    let spec = &schema()["properties"]["spec"]["properties"];
    for (field, setting, unit) in [
        ("/raft/properties/electionTimeoutMs", ELECTION_TIMEOUT_MS, 1),
        (
            "/raft/properties/heartbeatIntervalMs",
            HEARTBEAT_INTERVAL_MS,
            1,
        ),
        (
            "/raft/properties/snapshotMegabytes",
            SNAPSHOT_BYTES,
            1 << 20,
        ),
        ("/service/properties/restPort", SERVER_PORT, 1),
        ("/kafka/properties/nodeIdBase", KAFKA_NODE_ID_BASE, 1),
    ] {
        let field = spec.pointer(field).unwrap();
        let value = |name: &str| field[name].as_f64().map(|value| value * f64::from(unit));
        let text = |name: &str| value(name).map(|value| value.to_string());
        assert_eq!(text("default").as_deref(), Some(setting.default));
        let bounds = [text("minimum"), text("maximum")];
        for bound in bounds.iter().flatten() {
            assert!(setting.accepts(bound), "{setting}: {bound}");
        }
    }
}

/// Numeric fields whose upper bound is a CEL rule, so that the error can explain the limit.
const BOUNDED_BY_RULES: [&str; 2] = [
    "spec.raft.heartbeatIntervalMs",
    "spec.raft.transferTimeoutSeconds",
];

/// Unbounded fields make CEL rules too expensive and can make resources too large for etcd.
#[test]
fn strings_lists_and_maps_are_bounded() {
    let mut unbounded = Vec::new();
    bounded(&schema()["properties"]["spec"], "spec", &mut unbounded);
    let backups = schema_of(&serde_json::to_value(backup_definition()).unwrap());
    bounded(&backups["properties"]["spec"], "spec", &mut unbounded);
    for definition in [topic_definition(), user_definition()] {
        bounded(
            &schema_of(&json!(definition))["properties"]["spec"],
            "spec",
            &mut unbounded,
        );
    }
    unbounded.retain(|path| {
        !path.contains("affinity.")
            && !path.contains("Constraints.")
            && !path.contains("tolerations.")
            && !path.contains("env.")
            && !path.contains("Context.")
            && !path.contains("clients.")
            && !path.contains("prometheus.")
            && !path.ends_with("affinity")
            && !BOUNDED_BY_RULES.contains(&path.as_str())
    });
    assert!(unbounded.is_empty(), "{unbounded:#?}");
}

fn bounded(schema: &Value, path: &str, unbounded: &mut Vec<String>) {
    let is_bounded = match schema["type"].as_str() {
        Some("string") => schema.get("maxLength").is_some() || schema.get("enum").is_some(),
        Some("array") => schema.get("maxItems").is_some(),
        Some("object") => {
            schema.get("properties").is_some() || schema.get("maxProperties").is_some()
        }
        Some("integer") => schema.get("maximum").is_some() && schema.get("minimum").is_some(),
        _ => true,
    };
    if !is_bounded {
        unbounded.push(path.to_owned());
    }
    for (field, schema) in schema["properties"].as_object().into_iter().flatten() {
        bounded(schema, &format!("{path}.{field}"), unbounded);
    }
    for inner in ["items", "additionalProperties"] {
        if let Some(schema) = schema.get(inner) {
            bounded(schema, &format!("{path}.{inner}"), unbounded);
        }
    }
}
