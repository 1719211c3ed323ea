//! Tests for `spec.compat.dmqJava`: `services.json` and the node's flags and volumes.

use dmq_crd::DmqMetadataCluster;
use serde_json::{Value, json};

use super::super::Desired;
use super::{cluster, settings};

const NAME: &str = "meta-java-services";
const SECRET: &str = "0123456789abcdef0123456789abcdef";

fn with_java(brokers: &Value, users: Option<&str>) -> DmqMetadataCluster {
    let users = users.map(|name| json!({"name": name}));
    let java = json!({"brokers": brokers, "jwtSecret": SECRET, "usersSecretRef": users});
    let mut object = json!(cluster("minimal"));
    object["spec"]["compat"] = json!({"dmqJava": java});
    serde_json::from_value(object).unwrap()
}

fn one_broker() -> Value {
    json!([{"id": 101, "host": "broker-0.queue", "port": 8081}])
}

fn services(cluster: &DmqMetadataCluster) -> Option<Value> {
    let resources = Desired::new(cluster, &settings(), "dmq").owned_resources();
    let map = resources
        .into_iter()
        .find(|manifest| manifest.name == NAME)?
        .body;
    assert_eq!(map["kind"], "ConfigMap");
    serde_json::from_str(map["data"]["services.json"].as_str().unwrap()).unwrap()
}

fn is_deleted(cluster: &DmqMetadataCluster) -> bool {
    let absent = Desired::new(cluster, &settings(), "dmq").absent();
    absent
        .iter()
        .any(|(resource, name)| resource.kind == "ConfigMap" && name == NAME)
}

fn template(cluster: &DmqMetadataCluster) -> Value {
    let set = Desired::new(cluster, &settings(), "dmq").stateful_set(3);
    json!(set.spec.unwrap().template)
}

/// Returns the Java-related flags, volume mounts and volumes of the pod.
fn java_parts(cluster: &DmqMetadataCluster) -> [Value; 3] {
    let pod = &template(cluster)["spec"];
    let node = &pod["containers"][0];
    [&node["args"], &node["volumeMounts"], &pod["volumes"]].map(|list| {
        let items = list.as_array().unwrap().iter();
        items
            .filter(|item| item.to_string().contains("java"))
            .cloned()
            .collect()
    })
}

#[test]
fn java_compat_is_disabled_by_default() {
    let plain = cluster("minimal");
    assert_eq!(services(&plain), None);
    assert!(is_deleted(&plain));
    assert!(!template(&plain).to_string().contains("java"));
}

#[test]
fn services_json_has_exactly_the_keys_java_expects() {
    let node = |id: u32| {
        let host = format!("meta-{}.meta-raft.queue.svc.cluster.local", id - 1);
        json!({"id": id, "host": host, "port": 8080, "url": format!("http://{host}:8080")})
    };
    let expected = json!({
        "services": {
            "metadata-services": [node(1), node(2), node(3)],
            "storage-services": [{"id": 101, "host": "broker-0.queue", "port": 8081, "url": "http://broker-0.queue:8081"}],
        },
        "controller": {"electionTimeoutMs": 1000},
        "metadata": {"sync": {"syncTimeoutMs": 30_000}},
        "jwt": {"secret": SECRET, "algorithm": "HS256", "access-token-expiry-seconds": 900},
    });
    let cluster = with_java(&one_broker(), None);
    assert_eq!(services(&cluster), Some(expected));
    assert!(!is_deleted(&cluster));
}

#[test]
fn node_flags_point_to_the_mounted_files() {
    let [flags, mounts, volumes] = java_parts(&with_java(&one_broker(), Some("people")));
    let expected = json!([
        "--compat.dmq-java=true",
        "--compat.services-file=/etc/dmq-java/services.json",
        "--compat.users-file=/etc/dmq-java-users/users.yaml",
    ]);
    assert_eq!(flags, expected);
    let expected = json!([
        {"name": "java-services", "mountPath": "/etc/dmq-java", "readOnly": true},
        {"name": "java-users", "mountPath": "/etc/dmq-java-users", "readOnly": true},
    ]);
    assert_eq!(mounts, expected);
    assert_eq!(volumes[0]["name"], "java-services");
    assert_eq!(volumes[0]["configMap"]["name"], NAME);
    assert_eq!(volumes[1]["name"], "java-users");
    let users = &volumes[1]["secret"];
    assert_eq!(
        (&users["secretName"], &users["optional"]),
        (&json!("people"), &json!(true))
    );
}

#[test]
fn users_secret_is_not_mounted_unless_configured() {
    let counts =
        java_parts(&with_java(&one_broker(), None)).map(|list| list.as_array().unwrap().len());
    assert_eq!(counts, [2, 1, 1]);
}

#[test]
fn adding_a_broker_does_not_change_the_pod_template() {
    let before = template(&with_java(&json!([]), None));
    assert_eq!(template(&with_java(&one_broker(), None)), before);
    assert!(!before.to_string().contains(SECRET));
}
